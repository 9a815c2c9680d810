//! The tables for the encryption keys of message data, and for the marker records that say how far the store is encrypted.

use super::{Key, SYSTEM_TENANT, Table, tables, tenant::ONLY};
use crate::record::encryption::{EncryptionMark, WrappedKey};

/// The name of the record that holds the store's root encryption key, encrypted ("wrapped") with the master key.
pub const MASTER: &str = "master";
/// The name of the record that holds the store's root encryption key, encrypted ("wrapped") with the recovery key.
pub const RECOVERY: &str = "recovery";
/// The name of the marker record that says that the store encrypts ("seals") its records as well as its message data.
pub const SEALED: &str = "sealed";
/// The name of the marker record that says that encryption is complete: the data that was stored before the encryption of records
/// began (see [`SEALED`]) has been encrypted too.
pub const COMPLETE: &str = "complete";

tables! {
    /// Marker records for the stages of encryption, in [`SYSTEM_TENANT`]. They are written in this order: [`mark`] (message data
    /// is encrypted), [`SEALED`] (records are encrypted too), and [`COMPLETE`] (all older data is encrypted).
    ENCRYPTION_MARKS: Table<String, EncryptionMark> = (Directory, b'X');
    /// Wrapped encryption keys: each tenant's key under [`ONLY`], and the root key in [`SYSTEM_TENANT`] under [`MASTER`] and
    /// [`RECOVERY`].
    WRAPPED_KEYS: Table<String, WrappedKey> = (Directory, b'x');
}

/// Returns the key of the marker record whose presence means that the store encrypts message data.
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
