//! Encrypts the passwords of connected accounts, from which mail is fetched. This is independent of the store's own encryption.

use message::id::Id;

use crate::{
    cipher::{AesKey, EncryptionError, random},
    record::fetching::PasswordKey,
};

impl PasswordKey {
    /// Generates a random key for encrypting the passwords of external accounts from which mail is fetched.
    pub fn random() -> Result<Self, EncryptionError> {
        random().map(Self)
    }

    /// Derives the key from the value of the setting `fetch.key`. That value is random, so a fast hash is enough.
    #[must_use]
    pub fn of_secret(secret: &str) -> Self {
        Self(blake3::derive_key(
            "angarium connected accounts 1",
            secret.trim().as_bytes(),
        ))
    }

    /// Encrypts the password of a connected account. `source` is that account's id, to which the result is bound.
    pub fn seal(&self, source: Id, password: &[u8]) -> Result<Vec<u8>, EncryptionError> {
        let mut sealed = Vec::new();
        AesKey(self.0).encrypt(random()?, &source.to_bytes(), password, &mut sealed);
        Ok(sealed)
    }

    /// Decrypts a password. Returns `None` if it was encrypted with another key or for another `source`.
    #[must_use]
    pub fn unseal(&self, source: Id, sealed: &[u8]) -> Option<Vec<u8>> {
        AesKey(self.0).decrypt(&source.to_bytes(), sealed)
    }
}
