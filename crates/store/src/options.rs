//! The tuning options with which a store is opened.

use std::time::Duration;

/// The sizes, limits and recovery switches of a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Bytes of a message in one chunk, before compression: from [`MIN_CHUNK_OCTETS`] to [`MAX_CHUNK_OCTETS`].
    pub chunk_octets: usize,
    /// How the chunks of new messages are compressed.
    pub compression: Compression,
    /// The size in bytes of the cache for data that was read from disk.
    pub cache_octets: u64,
    /// How many commands may share one sync.
    pub max_group: usize,
    /// How many bytes of commands may share one sync.
    pub max_group_octets: usize,
    /// How many commands may wait for the committer; more are refused.
    pub max_queue: usize,
    /// How many bytes of commands may wait for the committer.
    pub max_queue_octets: usize,
    /// The free disk space in bytes that must remain after a new message is accepted.
    pub reserve_octets: u64,
    /// The size in bytes of a reserve file, which is deleted when the disk is full so that the store can be opened; 0 for no
    /// such file.
    pub reserve_file_octets: u64,
    /// Opens the store even if commands that were already acknowledged as durable are missing from it.
    pub accept_truncation: bool,
    /// The age of the backup from which the store was just restored, if it was. Opening then skips the IMAP UIDs and MODSEQs
    /// that clients may have seen since the backup was taken.
    pub backup_age: Option<Duration>,
}

/// How messages are compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// Messages are stored uncompressed.
    None,
    /// Messages are compressed with zstd at the given level.
    Zstd(i32),
}

/// The smallest allowed size of a chunk, in bytes.
pub const MIN_CHUNK_OCTETS: usize = 64 << 10;
/// The largest allowed size of a chunk, in bytes.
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
