//! Blobs: the data of messages, in chunks that are compressed, and optionally encrypted, independently.
//!
//! Full chunks are written as they come, without a sync. The last one, for most messages the only one, is
//! part of the command that refers to the blob, and the sync of that command covers all chunks. Chunks that
//! no command refers to are deleted.

mod base64_runs;
mod bucket;
pub(crate) mod chunk;
pub(crate) mod cipher;
mod compression;
mod direct;
pub(crate) mod key_changes;
pub(crate) mod keyring;
mod pending;
mod reader;
mod writer;

use bytes::Bytes;
use message::id::BlobId;
use serde::{Deserialize, Serialize};

pub use self::{
    bucket::{Bucket, BucketError, DirectUpload, LoadedObject, OBJECTS_AT_ONCE},
    chunk::has_checksum as is_intact_chunk,
    cipher::EncryptionError,
    key_changes::NewRecoveryKey,
    keyring::MasterKeySource,
    pending::PendingBlob,
    reader::{BlobReader, LocatedChunk},
    writer::BlobWriter,
};
pub(crate) use self::{
    direct::HeldChunks,
    keyring::{Keyring, is_encrypted, key_records},
    reader::locate,
};
pub use crate::record::blob::BlobRef;
use crate::{engine::StoreError, record::trail::Headline};

/// A complete blob, for the command that refers to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedBlob {
    /// The reference.
    pub blob: BlobRef,
    /// The last chunk in its stored form.
    pub last_chunk: Bytes,
    /// From the first chunk, for the history of the message.
    pub headline: Headline,
}

/// Why a blob cannot be written or read.
#[derive(Clone, Debug, thiserror::Error)]
pub enum BlobError {
    /// Too many chunks and commands are waiting.
    #[error("the store is overloaded, its disk is full, or its cluster or database is unavailable")]
    Overloaded,
    /// The disk is nearly full.
    #[error("not enough free space")]
    Full,
    /// The store has failed or was closed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The chunk is in a bucket, which does not return it now.
    #[error(transparent)]
    Bucket(#[from] BucketError),
    /// The key is not available now.
    #[error(transparent)]
    Encryption(#[from] EncryptionError),
    /// A chunk does not exist.
    #[error("chunk {chunk} of blob {id} is missing")]
    Missing {
        /// The blob.
        id: BlobId,
        /// The number of the chunk.
        chunk: u32,
    },
    /// A chunk is damaged.
    #[error("chunk {chunk} of blob {id} is damaged: {why}")]
    Damaged {
        /// The blob.
        id: BlobId,
        /// The number of the chunk.
        chunk: u32,
        /// The damage.
        why: &'static str,
    },
    /// The message is larger than the caller allows.
    #[error("blob {id} has {octets} octets, more than {limit}")]
    TooLarge {
        /// The blob.
        id: BlobId,
        /// Its size.
        octets: u64,
        /// The limit.
        limit: u64,
    },
}
