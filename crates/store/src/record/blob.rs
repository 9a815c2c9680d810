//! Blobs, which hold the data of messages and files, with their reference counts.

use message::id::{BlobId, MessageId};
use serde::{Deserialize, Serialize};

/// The id, size and checksum of a blob: all that is needed to read its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlobRef {
    /// The id under which the blob's record and chunks are stored.
    pub id: BlobId,
    /// Size in bytes of the message.
    pub octets: u64,
    /// The BLAKE3 hash of the message.
    pub checksum: [u8; 32],
    /// How many chunks the blob has: at least one.
    pub chunks: u32,
}

/// Placeholder for the checksum of an encrypted blob whose record was rebuilt without the key. The data is still verified,
/// because decryption authenticates each chunk.
pub(crate) const UNKNOWN_CHECKSUM: [u8; 32] = [0; 32];

impl BlobRef {
    /// Whether data with this checksum can be the blob's data. Any checksum matches if the blob's checksum is unknown.
    pub(crate) fn matches_checksum(&self, checksum: &[u8; 32]) -> bool {
        self.checksum == *checksum || self.checksum == UNKNOWN_CHECKSUM
    }

    /// Returns the blob's id if it differs from the id of `message`, and `None` if the two are equal, as they usually are. To
    /// save space, the records of messages store a blob id only if it differs.
    pub(crate) fn id_if_different_from(&self, message: MessageId) -> Option<BlobId> {
        (self.id.id() != message.id()).then_some(self.id)
    }
}

/// The stored record of a blob. The blob is deleted with its last reference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlobRow {
    /// The reference count: one for the message in the spool, one for each copy in a mailbox, and one for each other record that
    /// keeps the data.
    pub refs: u32,
    /// Size in bytes of the message.
    pub octets: u64,
    /// The BLAKE3 hash of the message.
    pub checksum: [u8; 32],
    /// How many chunks the blob has.
    pub chunks: u32,
}

impl BlobRow {
    /// The record of a blob with this number of references.
    #[must_use]
    pub const fn new(blob: &BlobRef, refs: u32) -> Self {
        Self {
            refs,
            octets: blob.octets,
            checksum: blob.checksum,
            chunks: blob.chunks,
        }
    }

    /// Converts the record into a [`BlobRef`]. The caller supplies the id, which is stored only in the record's key.
    #[must_use]
    pub const fn blob(&self, id: BlobId) -> BlobRef {
        BlobRef {
            id,
            octets: self.octets,
            checksum: self.checksum,
            chunks: self.chunks,
        }
    }
}
