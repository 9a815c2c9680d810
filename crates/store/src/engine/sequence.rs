//! The record with the sequence number of the newest command. The record is written with every group of commands. At each start
//! it is compared with the number in the [file `mark`](crate::mark), to detect lost commands.

use bytes::Bytes;
use invariant::Invariant;
use serde::{Deserialize, Serialize};

use super::{StoreError, Write};
use crate::{
    key::{Key, Keyspace},
    record::{self, Record},
};

/// The key of the record that holds the sequence number.
pub(crate) const KEY: &[u8] = b"sequence";
/// The key of the record with a cluster replica's position in the replicated log. The replica writes this record with each group
/// of commands, and syncs many groups at once later.
pub(crate) const APPLIED_KEY: &[u8] = b"applied";

#[derive(Serialize, Deserialize)]
struct Sequence(u64);

impl Record for Sequence {
    const NAME: &'static str = "sequence";
}

pub(crate) fn key() -> Key {
    Key::new(Keyspace::Meta, KEY.to_vec())
}

pub(crate) fn build_write(sequence: u64) -> Write {
    let value = record::encode(&Sequence(sequence)).expect_or_default("a number can be encoded");
    (key(), Some(value))
}

/// Decodes the sequence number from its record. A missing record means 0.
pub(crate) fn decode(value: Option<Bytes>) -> Result<u64, StoreError> {
    let sequence = value.map(|value| record::decode(&value)).transpose();
    let sequence = sequence.map_err(|error| StoreError::Unreadable(error.to_string()))?;
    Ok(sequence.map_or(0, |Sequence(sequence)| sequence))
}
