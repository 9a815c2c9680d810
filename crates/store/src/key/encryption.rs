//! The store keys under which the encryption keys for message data, and the marks of encryption, are stored.

use super::{Key, SYSTEM_TENANT, Table, tables, tenant::ONLY};
use crate::record::encryption::{EncryptionMark, WrappedKey};

/// The name of the record with the root key, wrapped by the master key.
pub const MASTER: &str = "master";
/// The name of the record with the root key, wrapped by the recovery key.
pub const RECOVERY: &str = "recovery";
/// The name of the mark of a store that encrypts ("seals") its records as well as its message data.
pub const SEALED: &str = "sealed";
/// The name of the mark that all data written before the [`SEALED`] mark has been encrypted.
pub const COMPLETE: &str = "complete";

tables! {
    /// The stages of encryption, in [`SYSTEM_TENANT`]: first the [`mark`] is written, then [`SEALED`], then [`COMPLETE`].
    ENCRYPTION_MARKS: Table<String, EncryptionMark> = (Directory, b'X');
    /// Wrapped encryption keys: each tenant's key under [`ONLY`], and the root key in [`SYSTEM_TENANT`] under [`MASTER`] and
    /// [`RECOVERY`].
    WRAPPED_KEYS: Table<String, WrappedKey> = (Directory, b'x');
}

/// Returns the key of the mark that the store encrypts message data.
#[must_use]
pub fn mark() -> Key {
    ENCRYPTION_MARKS.named(SYSTEM_TENANT, ONLY)
}

pub(crate) fn sealed_marker_key() -> Key {
    ENCRYPTION_MARKS.named(SYSTEM_TENANT, SEALED)
}

pub(crate) fn all_encrypted_marker_key() -> Key {
    ENCRYPTION_MARKS.named(SYSTEM_TENANT, COMPLETE)
}
