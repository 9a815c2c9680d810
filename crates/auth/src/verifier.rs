//! What the server stores for SCRAM-SHA-256 (RFC 5802 §3, RFC 7677).
//!
//! Nobody can log in with such a verifier, but passwords can be guessed at the cost of its iterations, which is far below that of an
//! Argon2id hash. It is not stored with `auth.scram = false`.

mod decoys;

use std::fmt;
use std::num::NonZeroU32;

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64ct::{Base64, Encoding};
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq;
use thiserror::Error;
use zeroize::Zeroizing;

pub use decoys::{DECOY_KEY_LENGTH, Decoys};

use crate::password::MAX_PASSWORD;
use crate::saslprep;
use crate::secret::Secret;

/// Octets of the salt of a new verifier.
pub const SCRAM_SALT_LENGTH: usize = 16;
/// The fewest SCRAM iterations. RFC 7677 §4
pub const ITERATIONS_MINIMUM: u32 = 4096;
/// The most SCRAM iterations: one or two seconds on a slow phone.
pub const ITERATIONS_LIMIT: u32 = 1_000_000;

/// The length of a SHA-256 hash, in bytes.
pub(crate) const KEY_LENGTH: usize = 32;
type ScramKey = Zeroizing<[u8; KEY_LENGTH]>;
/// The beginning of the text form.
const SCHEME: &str = "SCRAM-SHA-256";
/// The shortest salt that is accepted in a stored verifier, in bytes.
const SALT_LENGTH_MINIMUM: usize = 8;
const SALT_LENGTH_LIMIT: usize = 64;
/// Characters of the longest text that is parsed.
const TEXT_LENGTH_LIMIT: usize = 256;

/// Salt, iterations, StoredKey and ServerKey. It is serialised as text.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ScramVerifier {
    iterations: NonZeroU32,
    salt: Box<[u8]>,
    stored_key: ScramKey,
    server_key: ScramKey,
}

impl ScramVerifier {
    /// The verifier of a password. `salt` must be random.
    pub fn create(
        password: &Secret,
        salt: [u8; SCRAM_SALT_LENGTH],
        iterations: u32,
    ) -> Result<Self, VerifierError> {
        Self::derive(password, &salt, iterations).map(|(_, verifier)| verifier)
    }

    /// ClientKey, which only the client has, and the verifier. RFC 5802 §3
    pub(crate) fn derive(
        password: &Secret,
        salt: &[u8],
        iterations: u32,
    ) -> Result<(ScramKey, Self), VerifierError> {
        let iterations = bounded(iterations)?;
        let prepared = saslprep::for_scram(password).ok_or(VerifierError::Password)?;
        if prepared.len() > MAX_PASSWORD {
            return Err(VerifierError::Password);
        }
        let salted = salted_password(&prepared, salt, iterations);
        let client_key = Zeroizing::new(hmac(&*salted, b"Client Key"));
        let verifier = Self {
            iterations,
            salt: salt.into(),
            stored_key: Zeroizing::new(hash(&*client_key)),
            server_key: Zeroizing::new(hmac(&*salted, b"Server Key")),
        };
        Ok((client_key, verifier))
    }

    /// Parses `SCRAM-SHA-256$<iterations>:<salt>$<StoredKey>:<ServerKey>`. RFC 5803 §3
    pub fn from_text(text: &str) -> Result<Self, VerifierError> {
        if text.len() > TEXT_LENGTH_LIMIT {
            return Err(VerifierError::Format);
        }
        let mut parts = text.split('$');
        let (Some(SCHEME), Some(cost), Some(keys), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(VerifierError::Format);
        };
        let (iterations, salt) = cost.split_once(':').ok_or(VerifierError::Format)?;
        let (stored_key, server_key) = keys.split_once(':').ok_or(VerifierError::Format)?;
        if !iterations.bytes().all(|octet| octet.is_ascii_digit()) {
            return Err(VerifierError::Format);
        }
        let iterations = bounded(iterations.parse().map_err(|_| VerifierError::Format)?)?;
        let salt = Base64::decode_vec(salt).map_err(|_| VerifierError::Format)?;
        if !(SALT_LENGTH_MINIMUM..=SALT_LENGTH_LIMIT).contains(&salt.len()) {
            return Err(VerifierError::Format);
        }
        Ok(Self {
            iterations,
            salt: salt.into(),
            stored_key: key(stored_key)?,
            server_key: key(server_key)?,
        })
    }

    /// The text that [`ScramVerifier::from_text`] parses.
    pub fn to_text(&self) -> String {
        let [salt, stored_key, server_key] =
            [&*self.salt, &*self.stored_key, &*self.server_key].map(Base64::encode_string);
        format!("{SCHEME}${}:{salt}${stored_key}:{server_key}", self.iterations)
    }

    /// Whether the verifier was made from `password`. Only for passwords that are not secret: the comparison is not in constant time.
    pub fn is_of(&self, password: &Secret) -> bool {
        Self::derive(password, &self.salt, self.iterations()).is_ok_and(|(_, other)| other == *self)
    }

    /// The number of iterations that the client must compute.
    pub const fn iterations(&self) -> u32 {
        self.iterations.get()
    }

    /// The salt that is sent to the client.
    pub fn salt(&self) -> &[u8] {
        &self.salt
    }

    /// Makes the SCRAM verifier for a suspended account. It keeps the salt and iteration count, which clients see, but has the keys of
    /// the fake verifier `decoy`, so no password matches.
    pub fn barred(&self, decoy: &Self) -> Self {
        Self {
            iterations: self.iterations,
            salt: self.salt.clone(),
            stored_key: decoy.stored_key.clone(),
            server_key: decoy.server_key.clone(),
        }
    }

    /// Whether the proof shows that the client has ClientKey. RFC 5802 §3
    pub(crate) fn accepts(&self, auth_message: &[u8], proof: &[u8; KEY_LENGTH]) -> bool {
        let signature = self.client_signature(auth_message);
        let mut client_key = Zeroizing::new([0; KEY_LENGTH]);
        for ((key, proven), signed) in client_key.iter_mut().zip(proof).zip(signature) {
            *key = proven ^ signed;
        }
        bool::from(hash(&*client_key).ct_eq(&*self.stored_key))
    }

    /// ClientSignature of RFC 5802 §3.
    pub(crate) fn client_signature(&self, auth_message: &[u8]) -> [u8; KEY_LENGTH] {
        hmac(&*self.stored_key, auth_message)
    }

    /// ServerSignature of RFC 5802 §3.
    pub(crate) fn server_signature(&self, auth_message: &[u8]) -> [u8; KEY_LENGTH] {
        hmac(&*self.server_key, auth_message)
    }
}

impl fmt::Debug for ScramVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScramVerifier")
            .field("iterations", &self.iterations)
            .finish_non_exhaustive()
    }
}

impl From<ScramVerifier> for String {
    fn from(verifier: ScramVerifier) -> Self {
        verifier.to_text()
    }
}

impl TryFrom<String> for ScramVerifier {
    type Error = VerifierError;

    fn try_from(text: String) -> Result<Self, VerifierError> {
        Self::from_text(&text)
    }
}

/// Why a verifier cannot be made or parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum VerifierError {
    /// SASLprep forbids the password, or it is empty or too long.
    #[error("the password has characters that SASLprep forbids (RFC 4013)")]
    Password,
    /// Iterations out of bounds.
    #[error("the iterations are not from {ITERATIONS_MINIMUM} to {ITERATIONS_LIMIT}")]
    Iterations,
    /// The text is not a verifier.
    #[error("not a SCRAM-SHA-256 verifier")]
    Format,
}

pub(crate) fn hmac(key: &[u8], octets: &[u8]) -> [u8; KEY_LENGTH] {
    copied(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), octets).as_ref())
}

fn hash(octets: &[u8]) -> [u8; KEY_LENGTH] {
    copied(digest::digest(&digest::SHA256, octets).as_ref())
}

fn copied(octets: &[u8]) -> [u8; KEY_LENGTH] {
    octets.first_chunk().copied().unwrap_or_default()
}

fn salted_password(password: &Secret, salt: &[u8], iterations: NonZeroU32) -> ScramKey {
    let mut salted = Zeroizing::new([0; KEY_LENGTH]);
    pbkdf2::derive(
        pbkdf2::PBKDF2_HMAC_SHA256,
        iterations,
        salt,
        password.expose(),
        &mut *salted,
    );
    salted
}

fn bounded(iterations: u32) -> Result<NonZeroU32, VerifierError> {
    NonZeroU32::new(iterations)
        .filter(|iterations| (ITERATIONS_MINIMUM..=ITERATIONS_LIMIT).contains(&iterations.get()))
        .ok_or(VerifierError::Iterations)
}

fn key(text: &str) -> Result<ScramKey, VerifierError> {
    let octets = Zeroizing::new(Base64::decode_vec(text).map_err(|_| VerifierError::Format)?);
    <[u8; KEY_LENGTH]>::try_from(octets.as_slice())
        .map(Zeroizing::new)
        .map_err(|_| VerifierError::Format)
}

#[cfg(test)]
mod tests;
