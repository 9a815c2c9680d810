//! The encryption of the passwords of connected accounts, which does not depend on whether the store is sealed.

use message::id::Id;

use crate::{
    blob::{
        EncryptionError,
        cipher::{AesKey, random},
    },
    record::fetching::PasswordKey,
};

impl PasswordKey {
    /// A new key.
    pub fn random() -> Result<Self, EncryptionError> {
        random().map(Self)
    }

    /// The key for the value of `fetch.key`. That value is random, so a fast hash is enough.
    #[must_use]
    pub fn of_secret(secret: &str) -> Self {
        Self(blake3::derive_key(
            "angarium connected accounts 1",
            secret.trim().as_bytes(),
        ))
    }

    /// Encrypts the password of a source.
    pub fn seal(&self, source: Id, password: &[u8]) -> Result<Vec<u8>, EncryptionError> {
        let mut sealed = Vec::new();
        AesKey(self.0).encrypt(random()?, &source.to_bytes(), password, &mut sealed);
        Ok(sealed)
    }

    /// `None` if the password was sealed with another key or for another source.
    #[must_use]
    pub fn unseal(&self, source: Id, sealed: &[u8]) -> Option<Vec<u8>> {
        AesKey(self.0).decrypt(&source.to_bytes(), sealed)
    }
}
