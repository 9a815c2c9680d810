//! AES-256-GCM for many small values. The output, with sizes in bytes, is `number of the key (1) · nonce (12) · ciphertext ·
//! tag (16)`.
//!
//! The key's number and the nonce come from a keyed hash of the value and its context. So different values get different
//! nonces, without any state that a restore or a cloned machine could repeat. Choosing among 256 keys extends the nonce to 104
//! bits. The price is that two copies of a store reveal whether a record has the same value in both.

use std::fmt;

use aws_lc_rs::aead::{Aad, LessSafeKey, NONCE_LEN, Nonce};

use crate::cipher::AesKey;

const HEAD_BYTES: usize = 1 + NONCE_LEN;
const TAG_BYTES: usize = 16;

/// Encrypts and decrypts values, with keys that are derived from the root key.
pub struct Sealer {
    /// A fingerprint of the root key. It tells a record that was encrypted under another root key from a damaged record.
    pub(super) id: [u8; 4],
    nonce_key: [u8; 32],
    /// The 256 AES keys. They are expanded in advance, because expanding a key takes longer than decrypting a record.
    keys: Vec<LessSafeKey>,
}

impl Sealer {
    /// The number of bytes by which an encrypted value is longer than its plain text.
    pub const ADDED_BYTES: usize = HEAD_BYTES + TAG_BYTES;

    pub(crate) fn new(root: AesKey) -> Self {
        let [a, b, c, d, ..] = blake3::derive_key("angarium sealing id 1", &root.0);
        let seed = blake3::derive_key("angarium sealing keys 1", &root.0);
        let key = |number| AesKey(blake3::keyed_hash(&seed, &[number]).into()).expanded();
        Self {
            id: [a, b, c, d],
            nonce_key: blake3::derive_key("angarium sealing nonces 1", &root.0),
            keys: (0..=u8::MAX).map(key).collect(),
        }
    }

    /// Encrypts `clear` and appends the result to `to`. The result can only be decrypted with the same `context`.
    #[expect(clippy::expect_used, reason = "a value is far below the limit of 64 GiB")]
    pub fn seal(&self, context: &[u8], clear: &[u8], to: &mut Vec<u8>) {
        let mut head = [0; HEAD_BYTES];
        blake3::Hasher::new_keyed(&self.nonce_key)
            .update(&(context.len() as u64).to_be_bytes())
            .update(context)
            .update(clear)
            .finalize_xof()
            .fill(&mut head);
        to.extend_from_slice(&head);

        let start = to.len();
        to.extend_from_slice(clear);
        let (key, nonce) = self.key_and_nonce(head);
        let tag = key.seal_in_place_separate_tag(nonce, Aad::from(context), to.split_at_mut(start).1);
        to.extend_from_slice(tag.expect("a short text").as_ref());
    }

    /// Decrypts a value. Returns `None` if the value was encrypted with another key or context, or has been altered.
    #[must_use]
    pub fn open(&self, context: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        let (head, rest) = sealed.split_first_chunk()?;
        let (text, tag) = rest.split_last_chunk::<TAG_BYTES>()?;
        let (key, nonce) = self.key_and_nonce(*head);

        let mut clear = vec![0; text.len()];
        key.open_separate_gather(nonce, Aad::from(context), text, tag, &mut clear)
            .ok()?;
        Some(clear)
    }

    #[expect(clippy::indexing_slicing, reason = "there is a key for each number")]
    fn key_and_nonce(&self, [number, nonce @ ..]: [u8; HEAD_BYTES]) -> (&LessSafeKey, Nonce) {
        (
            &self.keys[usize::from(number)],
            Nonce::assume_unique_for_key(nonce),
        )
    }
}

impl fmt::Debug for Sealer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sealer(..)")
    }
}
