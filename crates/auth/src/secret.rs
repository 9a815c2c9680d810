//! Octets that are wiped when dropped and never printed.

use std::fmt;

use zeroize::Zeroizing;

/// A password, a key, or a message that may contain one.
#[derive(Clone)]
pub struct Secret(Zeroizing<Vec<u8>>);

impl Secret {
    /// Takes ownership of the bytes. Copies that the caller keeps are not wiped.
    pub fn new(octets: impl Into<Vec<u8>>) -> Self {
        Self(Zeroizing::new(octets.into()))
    }

    /// The secret bytes, which the caller must not log.
    pub fn expose(&self) -> &[u8] {
        &self.0
    }

    /// The length of the secret, in bytes.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether the secret is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}
