//! AES-256-GCM for chunks and for keys. Encrypted data is stored as nonce (12 bytes) · ciphertext · tag (16 bytes).

use std::fmt;

use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    rand::{SecureRandom as _, SystemRandom},
};
use message::id::{BlobId, TenantId};

use crate::engine::StoreError;

/// The bytes that encryption adds to the plain text: the nonce and the authentication tag.
pub(crate) const ENCRYPTION_OVERHEAD_BYTES: usize = NONCE_LEN + 16;

/// Why chunks cannot be encrypted or decrypted. None of these errors means damage: the chunks can be read once the key is back.
#[derive(Clone, Debug, thiserror::Error)]
pub enum EncryptionError {
    /// The configuration has no master key, or its source does not answer.
    #[error("the master key is not available: {0}")]
    NoMasterKey(String),
    /// The store's root key was encrypted with another master key than the configured one.
    #[error(
        "encryption.master_key is not the key of this store: put the right one back, or run `encryption recover`"
    )]
    WrongMasterKey,
    /// The key that was given to `encryption recover` does not decrypt the root key.
    #[error("this is neither the recovery key nor the previous master key of this store")]
    WrongRecoveryKey,
    /// The tenant's encryption key is missing: the tenant was erased before this store was restored from a backup, or the key's
    /// record is lost.
    #[error("the key that encrypted this data of tenant {0} was erased or lost")]
    NoTenantKey(TenantId),
    /// The operating system cannot provide random numbers.
    #[error("cannot make a random key")]
    NoRandom,
    /// The records that hold the keys cannot be read from the store.
    #[error(transparent)]
    Store(#[from] StoreError),
}

pub(crate) fn random<const N: usize>() -> Result<[u8; N], EncryptionError> {
    let mut octets = [0; N];
    let filled = SystemRandom::new().fill(&mut octets);
    filled.map(|()| octets).map_err(|_| EncryptionError::NoRandom)
}

/// A 256-bit key for AES-GCM.
#[derive(Clone, Copy)]
pub(crate) struct AesKey(pub(crate) [u8; 32]);

impl fmt::Debug for AesKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AesKey(..)")
    }
}

#[expect(
    clippy::expect_used,
    reason = "the key has 256 bits, and a chunk is far below the limit of 64 GiB"
)]
impl AesKey {
    /// Derives an AES key from a master key or a recovery key. Those secrets are random, so a fast hash is enough.
    pub(crate) fn of_secret(secret: &str) -> Self {
        Self(blake3::derive_key(
            "angarium wrapping key 1",
            secret.trim().as_bytes(),
        ))
    }

    /// Derives the key of one blob from its tenant's key. With a key for each blob, no key encrypts enough chunks for two
    /// random nonces to collide.
    pub(crate) fn of_blob(self, blob: BlobId) -> Self {
        Self(*blake3::keyed_hash(&self.0, blob.as_bytes()).as_bytes())
    }

    pub(crate) fn expanded(self) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &self.0).expect("a key for AES-256"))
    }

    /// Encrypts `plain` and appends the result to `to`. The result can only be decrypted with the same `context`.
    pub(crate) fn encrypt(self, nonce: [u8; NONCE_LEN], context: &[u8], plain: &[u8], to: &mut Vec<u8>) {
        to.extend_from_slice(&nonce);
        let start = to.len();
        to.extend_from_slice(plain);
        let nonce = Nonce::assume_unique_for_key(nonce);
        let text = to.split_at_mut(start).1;
        let tag = self
            .expanded()
            .seal_in_place_separate_tag(nonce, Aad::from(context), text);
        to.extend_from_slice(tag.expect("a short text").as_ref());
    }

    /// Decrypts data. Returns `None` if the data was encrypted with another key or context, or has been altered.
    pub(crate) fn decrypt(self, context: &[u8], encrypted: &[u8]) -> Option<Vec<u8>> {
        let (nonce, text) = encrypted.split_first_chunk()?;
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let mut text = text.to_vec();
        let opened = self
            .expanded()
            .open_in_place(nonce, Aad::from(context), &mut text);
        let length = opened.ok()?.len();
        text.truncate(length);
        Some(text)
    }
}
