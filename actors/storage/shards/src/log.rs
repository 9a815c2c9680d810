//! The entry that each commit adds to the log of its shard. Entries are kept for some minutes.

use bytes::Bytes;
use message::id::{NodeId, TenantId};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use store::engine::{StoreError, Write};

use crate::placement::Residence;

/// What all nodes learn of a commit.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The number of the commit, from 1.
    pub(crate) number: u64,
    pub(crate) epoch: u64,
    pub(crate) owner: NodeId,
    /// The number of commands that the shard has committed so far.
    pub(crate) sequence: u64,
    /// For each batch in the commit, the encoded responses to the requests that were evaluated, which are the first ones of the batch.
    pub(crate) answers: Vec<(Origin, Bytes)>,
    /// Encoded lists for the change feed.
    pub(crate) changes: Vec<Bytes>,
    /// The writes to records that every node keeps in memory, such as encryption keys and webhooks.
    pub(crate) announced: Vec<Write>,
    pub(crate) residences: Vec<(TenantId, Residence)>,
    /// The version that the shard's records of tenant moves (its layout) have after this entry's `residences` are applied.
    pub(crate) layout_version: u64,
}

/// Where a batch comes from.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Origin {
    /// The random number of the process.
    pub(crate) process: u64,
    /// The batch's sequence number among the batches of that process for one shard.
    pub(crate) number: u64,
    /// Whether the process has streams of events, for which all nodes must make events.
    pub(crate) has_subscribers: bool,
}

pub(crate) fn encode(value: &impl Serialize) -> Result<Bytes, StoreError> {
    let encoded = postcard::to_vec(value).map_err(|why| StoreError::Unreadable(why.to_string()))?;
    Ok(encoded.into())
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, StoreError> {
    postcard::from_bytes(bytes)
        .map_err(|why| StoreError::Unreadable(format!("{why}; do all nodes have the same version?")))
}
