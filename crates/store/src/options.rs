//! Options of a store.

use std::time::Duration;

/// Options of a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Octets of a message in one chunk, before compression: from [`MIN_CHUNK_OCTETS`] to [`MAX_CHUNK_OCTETS`].
    pub chunk_octets: usize,
    /// The compression of messages.
    pub compression: Compression,
    /// Memory for data that was read from disk.
    pub cache_octets: u64,
    /// How many commands may share one sync.
    pub max_group: usize,
    /// How many octets of commands may share one sync.
    pub max_group_octets: usize,
    /// How many commands may wait for the committer; more are refused.
    pub max_queue: usize,
    /// How many octets of commands may wait for the committer.
    pub max_queue_octets: usize,
    /// Free disk space that new messages must leave.
    pub reserve_octets: u64,
    /// The size of a file that is deleted when the disk is full, so that the store can be opened; 0 for none.
    pub reserve_file_octets: u64,
    /// Opens the store even if durable commands are lost.
    pub accept_truncation: bool,
    /// Set if the store was just restored from a backup. Skips the UIDs and MODSEQs that clients may have seen since that was taken.
    pub backup_age: Option<Duration>,
}

/// How messages are compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// Not at all.
    None,
    /// With zstd at this level.
    Zstd(i32),
}

/// The smallest size of chunks.
pub const MIN_CHUNK_OCTETS: usize = 64 << 10;
/// The largest size of chunks.
pub const MAX_CHUNK_OCTETS: usize = 256 << 10;

impl Default for Options {
    fn default() -> Self {
        Self {
            chunk_octets: 128 << 10,
            compression: Compression::Zstd(1),
            cache_octets: 32 << 20,
            max_group: 512,
            max_group_octets: 8 << 20,
            max_queue: 8192,
            max_queue_octets: 64 << 20,
            reserve_octets: 256 << 20,
            reserve_file_octets: 64 << 20,
            accept_truncation: false,
            backup_age: None,
        }
    }
}
