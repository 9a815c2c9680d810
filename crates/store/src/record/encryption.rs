//! The encryption of message data.

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

/// A marker record whose presence means that the store's message data is encrypted. The record is not secret, and so is part of
/// every backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EncryptionMark {
    /// When encryption was turned on.
    pub since: Timestamp,
}

/// A key that is encrypted with another key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrappedKey {
    /// When the key was wrapped.
    pub at: Timestamp,
    /// The nonce, the encrypted key and the authentication tag, concatenated.
    pub octets: Vec<u8>,
}
