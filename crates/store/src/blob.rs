//! Blobs: the data of messages, split into chunks. Each chunk is compressed, and optionally encrypted, on its own.
//!
//! Full chunks are written as they arrive, without a sync. The last chunk, which for most messages is the only chunk, is part
//! of the command that refers to the blob, and the sync of that command covers all chunks. Chunks that no command refers to are
//! deleted.
//!
//! This module forms an import cycle with `store`, `view` and the modules that they use, because the released method
//! `Bucket::upload_directly` takes a `Store`, while a `Store` and a `View` hold the `Bucket`.

mod bucket;
mod decoding;
mod direct;
mod held;
pub(crate) mod key_changes;
pub(crate) mod keyring;
mod reader;
mod writer;

use message::id::BlobId;

pub use self::{
    bucket::{Bucket, BucketError, DirectUpload, LoadedObject, OBJECTS_AT_ONCE},
    key_changes::NewRecoveryKey,
    keyring::MasterKeySource,
    reader::{BlobReader, LocatedChunk},
    writer::BlobWriter,
};
pub(crate) use self::{
    held::HeldChunks,
    keyring::{Keyring, is_encrypted, key_records},
    reader::locate,
};
use crate::engine::StoreError;
pub use crate::{
    chunk::has_checksum as is_intact_chunk,
    cipher::EncryptionError,
    pending_blob::{PendingBlob, SealedBlob},
    record::blob::BlobRef,
};

/// Why a blob cannot be written or read.
#[derive(Clone, Debug, thiserror::Error)]
pub enum BlobError {
    /// Too many writes are already waiting for the store's writer thread (the committer), or the store cannot write at the
    /// moment.
    #[error("the store is overloaded, its disk is full, or its cluster or database is unavailable")]
    Overloaded,
    /// The disk is nearly full.
    #[error("not enough free space")]
    Full,
    /// The store has failed or was closed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The chunk is in the S3 bucket, which cannot return it at the moment.
    #[error(transparent)]
    Bucket(#[from] BucketError),
    /// The encryption key is not available at the moment.
    #[error(transparent)]
    Encryption(#[from] EncryptionError),
    /// A chunk of the blob does not exist in the store.
    #[error("chunk {chunk} of blob {id} is missing")]
    Missing {
        /// The id of the blob that lacks a chunk.
        id: BlobId,
        /// The number of the missing chunk within the blob, from 0.
        chunk: u32,
    },
    /// A chunk of the blob fails its checksum or cannot be decoded.
    #[error("chunk {chunk} of blob {id} is damaged: {why}")]
    Damaged {
        /// The id of the blob with the damaged chunk.
        id: BlobId,
        /// The number of the damaged chunk within the blob, from 0.
        chunk: u32,
        /// A description of the damage.
        why: &'static str,
    },
    /// The message is larger than the caller allows.
    #[error("blob {id} has {octets} octets, more than {limit}")]
    TooLarge {
        /// The id of the blob that is too large.
        id: BlobId,
        /// The size of the blob, in bytes.
        octets: u64,
        /// The largest size that the caller allows, in bytes.
        limit: u64,
    },
}
