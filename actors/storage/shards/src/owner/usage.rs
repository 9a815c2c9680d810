//! The number and size of the objects in the bucket. Each shard counts what its own commands have added and removed, so a count may
//! be negative after a move. The counts wrap around, and only their sum has a meaning.

use bytes::Bytes;
use store::{
    engine::StoreError,
    record::{self, bucket::BucketUsage},
};

/// The dummy count of bucket objects and bytes that commands read, from which their change is derived. Commands saturate at zero and at
/// the largest number, and this value is far from both.
const MIDDLE: u64 = 1 << 63;

pub(super) fn shown_to_commands() -> Result<Option<Bytes>, StoreError> {
    encode(BucketUsage {
        objects: MIDDLE,
        octets: MIDDLE,
    })
}

/// Adds to the count of a shard what a command has changed of [`shown_to_commands`]. Adding the middle a second time cancels it,
/// because the sum wraps around.
pub(super) fn add_change(stored: Option<Bytes>, written: Option<Bytes>) -> Result<Option<Bytes>, StoreError> {
    sum(vec![stored, written, shown_to_commands()?])
}

/// Adds up encoded counts. A damaged count is left out, as commands would leave it out.
pub(crate) fn sum(counts: Vec<Option<Bytes>>) -> Result<Option<Bytes>, StoreError> {
    let counts = counts
        .iter()
        .flatten()
        .filter_map(|it| record::decode::<BucketUsage>(it).ok());
    let sum = counts.reduce(|sum, count| BucketUsage {
        objects: sum.objects.wrapping_add(count.objects),
        octets: sum.octets.wrapping_add(count.octets),
    });
    sum.map_or(Ok(None), encode)
}

fn encode(usage: BucketUsage) -> Result<Option<Bytes>, StoreError> {
    let encoded = record::encode(&usage).map_err(|why| StoreError::Unreadable(why.to_string()))?;
    Ok(Some(encoded))
}
