//! Password hashes: Argon2id in the PHC string format, or [imported](crate::imported) ones.
//!
//! A stored hash contains its own cost, so whoever can write one could demand any amount of work. The cost is checked when a
//! hash is parsed.

mod memory;

use std::fmt;

use argon2::{Algorithm, Argon2, Params, Version};
use base64ct::{Base64Unpadded, Encoding};
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq as _;
use thiserror::Error;

pub use self::memory::release_spare_memory;
use crate::{
    imported::{HashError, Imported},
    secret::Secret,
};

/// Octets of the longest password.
pub const MAX_PASSWORD: usize = 1024;
/// Octets of the salt of a new hash (RFC 9106 §3.1).
pub const SALT_LENGTH: usize = 16;

/// Characters of the longest hash that is parsed.
const MAX_TEXT: usize = 256;
/// The shortest salt, in bytes. RFC 9106 §3.1
const MIN_SALT: usize = 8;
/// Octets of the shortest output: a shorter one could be guessed.
const MIN_OUTPUT: usize = 16;

/// The cost of a hash. The default is what OWASP recommends for Argon2id: 19 MiB, two passes, one lane.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cost {
    memory_kib: u32,
    passes: u32,
    lanes: u32,
}

impl Cost {
    const MAX_MEMORY_KIB: u32 = 256 * 1024;
    const MAX_PASSES: u32 = 16;
    const MAX_LANES: u32 = 16;
    /// The upper limit for memory times passes, in KiB: about a second of one core.
    const MAX_WORK_KIB: u32 = 1024 * 1024;
    /// Argon2 needs at least this much memory for each lane (RFC 9106 §3.1).
    const MIN_MEMORY_KIB_PER_LANE: u32 = 8;

    /// Fails if a parameter, or memory times passes, is out of bounds.
    pub const fn new(memory_kib: u32, passes: u32, lanes: u32) -> Result<Self, PasswordError> {
        let is_valid = 1 <= lanes
            && lanes <= Self::MAX_LANES
            && 1 <= passes
            && passes <= Self::MAX_PASSES
            && Self::MIN_MEMORY_KIB_PER_LANE * lanes <= memory_kib
            && memory_kib <= Self::MAX_MEMORY_KIB
            && memory_kib * passes <= Self::MAX_WORK_KIB;
        if !is_valid {
            return Err(PasswordError::Cost);
        }
        Ok(Self {
            memory_kib,
            passes,
            lanes,
        })
    }
}

impl Default for Cost {
    fn default() -> Self {
        Self {
            memory_kib: 19 * 1024,
            passes: 2,
            lanes: 1,
        }
    }
}

/// The hash of a password, with a valid cost. Only an imported one begins with its scheme in braces. Not printed by `Debug`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct PasswordHash(String);

impl PasswordHash {
    /// Hashes a password. `salt` must be random.
    pub fn create(password: &Secret, salt: [u8; SALT_LENGTH], cost: Cost) -> Result<Self, PasswordError> {
        if password.is_empty() {
            return Err(PasswordError::Empty);
        }
        if password.len() > MAX_PASSWORD {
            return Err(PasswordError::TooLong);
        }
        let params = Params::new(cost.memory_kib, cost.passes, cost.lanes, None);
        let params = params.map_err(|_| PasswordError::Cost)?;
        let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);

        let mut output = [0; Params::DEFAULT_OUTPUT_LEN];
        compute(&argon2, password.expose(), &salt, &mut output).map_err(|_| PasswordError::Cost)?;
        Ok(Self::from_parts(cost, &salt, &output))
    }

    /// Writes the PHC string of an Argon2id hash.
    fn from_parts(cost: Cost, salt: &[u8], output: &[u8]) -> Self {
        let Cost {
            memory_kib,
            passes,
            lanes,
        } = cost;
        let salt = Base64Unpadded::encode_string(salt);
        let output = Base64Unpadded::encode_string(output);
        Self(format!(
            "$argon2id$v=19$m={memory_kib},t={passes},p={lanes}${salt}${output}"
        ))
    }

    /// Parses a PHC string: `$argon2id$v=19$m=19456,t=2,p=1$<salt>$<output>`.
    pub fn from_phc(text: &str) -> Result<Self, PasswordError> {
        if text.len() > MAX_TEXT {
            return Err(PasswordError::Format);
        }
        let parsed = argon2::PasswordHash::new(text).map_err(|_| PasswordError::Format)?;
        let decimal = |name: &str| parsed.params.get_decimal(name).ok_or(PasswordError::Format);
        Cost::new(decimal("m")?, decimal("t")?, decimal("p")?)?;
        let is_valid = parsed.algorithm == Algorithm::Argon2id.ident()
            && parsed.version == Some(Version::V0x13.into())
            && parsed.params.iter().count() == 3
            && parsed.salt.is_some_and(|salt| salt.len() >= MIN_SALT)
            && parsed.hash.is_some_and(|output| output.len() >= MIN_OUTPUT);
        if !is_valid {
            return Err(PasswordError::Format);
        }
        Ok(Self(text.to_owned()))
    }

    /// Parses a hash that other software has made.
    pub fn import(text: &str) -> Result<Self, HashError> {
        Imported::parse(text)?;
        let scheme = if text.starts_with('{') { "" } else { "{CRYPT}" };
        Ok(Self(format!("{scheme}{text}")))
    }

    /// Parses the text of a hash of either kind.
    pub fn from_stored(text: &str) -> Result<Self, PasswordError> {
        if text.starts_with('{') {
            Self::import(text).map_err(|_| PasswordError::Format)
        } else {
            Self::from_phc(text)
        }
    }

    /// Whether other software has made the hash. Such software did not prepare the password with SASLprep.
    pub fn is_imported(&self) -> bool {
        self.0.starts_with('{')
    }

    /// Whether this hash is imported and can safely be replaced by a new hash of `password`, which it has just verified.
    pub fn may_be_replaced(&self, password: &Secret) -> bool {
        self.is_imported() && Imported::parse(&self.0).is_ok_and(|hash| hash.proves(password.expose()))
    }

    /// The PHC string, or the text of an imported hash.
    pub fn to_phc(&self) -> &str {
        &self.0
    }

    /// A hash that no password matches. Verify it for an account that does not exist, so that the answer takes as long.
    pub fn decoy(salt: [u8; SALT_LENGTH], cost: Cost) -> Self {
        Self::from_parts(cost, &salt, blake3::hash(&salt).as_bytes())
    }

    /// Whether the password is the one that was hashed. It takes the same time for every password of valid length.
    pub fn verify(&self, password: &Secret) -> bool {
        let is_valid = (1..=MAX_PASSWORD).contains(&password.len());
        if self.is_imported() {
            return is_valid && Imported::parse(&self.0).is_ok_and(|hash| hash.verify(password.expose()));
        }

        is_valid && argon2_matches(&self.0, password.expose())
    }
}

/// Verifies a password against a hash of any variant of Argon2. The caller must have checked the cost in `text`.
pub(crate) fn argon2_matches(text: &str, password: &[u8]) -> bool {
    let Ok(hash) = argon2::PasswordHash::new(text) else {
        return false;
    };
    let (Ok(params), Some(salt), Some(expected)) = (Params::try_from(&hash), hash.salt, hash.hash) else {
        return false;
    };
    let algorithm = Algorithm::try_from(hash.algorithm.as_str());
    let version = hash.version.map_or(Ok(Version::V0x13), Version::try_from);
    let (Ok(algorithm), Ok(version)) = (algorithm, version) else {
        return false;
    };

    let argon2 = Argon2::new(algorithm, version, params);
    let mut output = vec![0; expected.len()];
    compute(&argon2, password, &salt, &mut output).is_ok() && output.ct_eq(expected.as_bytes()).into()
}

/// Computes an Argon2 hash in memory that is wiped afterwards. The library would free its own memory without wiping it.
fn compute(argon2: &Argon2<'_>, password: &[u8], salt: &[u8], output: &mut [u8]) -> argon2::Result<()> {
    memory::with_blocks(argon2.params().block_count(), |blocks| {
        argon2.hash_password_into_with_memory(password, salt, output, blocks)
    })
}

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash(…)")
    }
}

impl From<PasswordHash> for String {
    fn from(hash: PasswordHash) -> Self {
        hash.0
    }
}

impl TryFrom<String> for PasswordHash {
    type Error = PasswordError;

    fn try_from(text: String) -> Result<Self, PasswordError> {
        Self::from_stored(&text)
    }
}

/// Why a password or a stored hash is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum PasswordError {
    /// The password is empty.
    #[error("the password is empty")]
    Empty,
    /// The password exceeds [`MAX_PASSWORD`].
    #[error("the password is longer than {MAX_PASSWORD} octets")]
    TooLong,
    /// The text is not an Argon2id hash in the PHC format.
    #[error("not an argon2id hash of version 19 in the PHC format")]
    Format,
    /// The cost is out of bounds.
    #[error("the cost of the password hash is out of bounds")]
    Cost,
}

#[cfg(test)]
mod tests;
