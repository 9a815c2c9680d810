//! Password hashes of Dovecot, OpenLDAP and libc. They are only verified, and replaced at the first login.
//!
//! A hash contains its own cost, so that is checked when it is parsed. None takes much more than a second.

use std::num::NonZeroU32;

use argon2::password_hash::PasswordVerifier as _;
use aws_lc_rs::{digest, hmac, pbkdf2};
use data_encoding::{BASE64_NOPAD, HEXLOWER_PERMISSIVE};
use md5::{Digest as _, Md5};
use subtle::ConstantTimeEq;
use thiserror::Error;

use crate::password::Cost;

/// The longest hash, in bytes.
const MAX_TEXT: usize = 512;
/// The most rounds of SHA-crypt and PBKDF2. Passlib makes 656,000.
const MAX_ROUNDS: u32 = 1_000_000;
/// The highest cost of bcrypt, which is the logarithm of its rounds.
const MAX_BCRYPT_COST: u32 = 14;
/// The most memory that a yescrypt hash may need, in bytes. Debian uses 16 MiB.
const MAX_YESCRYPT_BYTES: u64 = 256 << 20;
/// The longest password for crypt(3) hashes, in bytes. It is limited because each round of SHA-crypt hashes the whole password.
const MAX_CRYPT_PASSWORD: usize = 256;
/// The bytes of a password that bcrypt and DES look at.
const BCRYPT_BYTES: usize = 72;
const DES_BYTES: usize = 8;
/// The number of hash characters that DES crypt makes of each eight bytes of a password.
const DES_BLOCK: usize = 11;

/// Why a hash cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum HashError {
    /// The hash does not name its scheme.
    #[error(
        "not a password hash; one that does not begin with $ needs its scheme before it, such as {{SSHA}}"
    )]
    NoScheme,
    /// The hash's scheme is not supported.
    #[error("hashes of the scheme {{{0}}} cannot be verified")]
    Unsupported(String),
    /// The hash does not have the format of its scheme.
    #[error("the hash is malformed or cut off")]
    Malformed,
    /// Verifying the hash would take too long.
    #[error("verifying this hash would take too much time or memory")]
    Cost,
}

/// A hash, parsed.
pub(crate) enum Imported<'t> {
    /// A crypt(3) hash other than yescrypt, with the number of password bytes that count if the scheme ignores the rest.
    Crypt(&'t str, Option<usize>),
    /// DES for each eight bytes, which `slappasswd -h {CRYPT}` writes on Linux.
    BigCrypt(&'t str),
    Yescrypt(&'t str),
    Argon2(&'t str),
    /// The digest of the password and the salt.
    Salted(Function, Vec<u8>, Vec<u8>),
    Pbkdf2(Derivation),
    /// The StoredKey of RFC 5802 §3.
    Scram(Derivation, hmac::Algorithm),
}

#[derive(Clone, Copy)]
pub(crate) enum Function {
    Md5,
    Sha(&'static digest::Algorithm),
}

pub(crate) struct Derivation {
    algorithm: pbkdf2::Algorithm,
    rounds: NonZeroU32,
    salt: Vec<u8>,
    output: Vec<u8>,
}

/// Splits a text such as `{SSHA}…` into the scheme, in upper case, and the rest.
pub fn split_scheme(text: &str) -> Option<(String, &str)> {
    let (scheme, rest) = text.strip_prefix('{')?.split_once('}')?;
    let is_name = (1..=32).contains(&scheme.len())
        && scheme
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    is_name.then(|| (scheme.to_ascii_uppercase(), rest))
}

impl<'t> Imported<'t> {
    pub(crate) fn parse(text: &'t str) -> Result<Self, HashError> {
        if text.len() > MAX_TEXT || !text.is_ascii() {
            return Err(HashError::Malformed);
        }
        let Some((scheme, rest)) = split_scheme(text) else {
            return if text.starts_with('$') {
                Self::crypt(text)
            } else {
                Err(HashError::NoScheme)
            };
        };

        let (name, encoding) = scheme.split_once('.').unwrap_or((&scheme, ""));
        let sha1 = Function::Sha(&digest::SHA1_FOR_LEGACY_USE_ONLY);
        let salted = |function| Self::salted(function, rest, encoding);
        match name {
            "CRYPT" | "DES-CRYPT" | "MD5-CRYPT" | "SHA256-CRYPT" | "SHA512-CRYPT" | "BLF-CRYPT" => {
                Self::crypt(rest)
            }
            "ARGON2" | "ARGON2I" | "ARGON2ID" => Self::crypt(rest),
            "MD5" if rest.starts_with("$1$") => Self::crypt(rest),
            "MD5" | "SMD5" | "PLAIN-MD5" | "LDAP-MD5" => salted(Function::Md5),
            "SHA" | "SHA1" | "SSHA" => salted(sha1),
            "SHA256" | "SSHA256" => salted(Function::Sha(&digest::SHA256)),
            "SHA384" | "SSHA384" => salted(Function::Sha(&digest::SHA384)),
            "SHA512" | "SSHA512" => salted(Function::Sha(&digest::SHA512)),
            "PBKDF2" if rest.starts_with("$1$") => Self::pbkdf2_of_dovecot(rest),
            "PBKDF2" | "PBKDF2-SHA1" => Self::pbkdf2_of_openldap(pbkdf2::PBKDF2_HMAC_SHA1, rest),
            "PBKDF2-SHA256" => Self::pbkdf2_of_openldap(pbkdf2::PBKDF2_HMAC_SHA256, rest),
            "PBKDF2-SHA512" => Self::pbkdf2_of_openldap(pbkdf2::PBKDF2_HMAC_SHA512, rest),
            "SCRAM-SHA-1" => Self::scram(
                pbkdf2::PBKDF2_HMAC_SHA1,
                hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
                rest,
            ),
            "SCRAM-SHA-256" => Self::scram(pbkdf2::PBKDF2_HMAC_SHA256, hmac::HMAC_SHA256, rest),
            _ => Err(HashError::Unsupported(scheme)),
        }
    }

    fn crypt(text: &'t str) -> Result<Self, HashError> {
        let fields: Vec<&str> = text.split('$').collect();
        let number = |digits: &str| digits.parse::<u32>().map_err(|_| HashError::Malformed);

        let (hash, output, length) = match fields.as_slice() {
            [big] if (24..=178).contains(&big.len()) && big.len() % DES_BLOCK == 2 => {
                (Self::BigCrypt(text), big, big.len())
            }
            [des] => (Self::Crypt(text, Some(DES_BYTES)), des, 13),
            ["", "1", _, output] => (Self::Crypt(text, None), output, 22),
            ["", "2a" | "2b" | "2y", cost, output] => {
                at_most(number(cost)?, MAX_BCRYPT_COST)?;
                (Self::Crypt(text, Some(BCRYPT_BYTES)), output, 53)
            }
            ["", id @ ("5" | "6"), options @ .., salt, output] if options.len() <= 1 => {
                // The verifier would take such a salt for the number of rounds, which would escape the cost check.
                if salt.starts_with("rounds=") {
                    return Err(HashError::Malformed);
                }
                for option in options {
                    let rounds = option.strip_prefix("rounds=").ok_or(HashError::Malformed)?;
                    at_most(number(rounds)?, MAX_ROUNDS)?;
                }
                (Self::Crypt(text, None), output, if *id == "5" { 43 } else { 86 })
            }
            ["", "y", parameters, _, output] => {
                check_yescrypt(parameters)?;
                (Self::Yescrypt(text), output, 43)
            }
            ["", "argon2i" | "argon2id", ..] => return check_argon2(text).map(|()| Self::Argon2(text)),
            ["", "1" | "2a" | "2b" | "2y" | "5" | "6" | "y", ..] => return Err(HashError::Malformed),
            ["", id, _, _, ..] if id.len() <= 16 => return Err(HashError::Unsupported(format!("${id}$"))),
            _ => return Err(HashError::NoScheme),
        };

        let is_digit = |c: char| c.is_ascii_alphanumeric() || c == '.' || c == '/';
        if output.len() != length || !output.chars().all(is_digit) {
            return Err(HashError::Malformed);
        }
        Ok(hash)
    }

    /// The salt is whatever follows the digest. Like Dovecot, this recognises an unsalted digest in hex by its length.
    fn salted(function: Function, text: &str, encoding: &str) -> Result<Self, HashError> {
        let length = match function {
            Function::Md5 => Md5::output_size(),
            Function::Sha(algorithm) => algorithm.output_len(),
        };
        let mut output = match encoding {
            "HEX" => hex(text)?,
            "" if text.len() == 2 * length => hex(text).or_else(|_| base64(text))?,
            "" | "B64" | "BASE64" => base64(text)?,
            _ => return Err(HashError::Malformed),
        };

        if output.len() < length {
            return Err(HashError::Malformed);
        }
        let salt = output.split_off(length);
        Ok(Self::Salted(function, output, salt))
    }

    /// Parses Dovecot's PBKDF2 format `$1$salt$rounds$hex`, which only looks like MD5-crypt.
    fn pbkdf2_of_dovecot(text: &str) -> Result<Self, HashError> {
        let ["", "1", salt, rounds, output] = text.split('$').collect::<Vec<_>>()[..] else {
            return Err(HashError::Malformed);
        };
        Derivation::new(pbkdf2::PBKDF2_HMAC_SHA1, rounds, salt.into(), hex(output)?).map(Self::Pbkdf2)
    }

    /// Parses OpenLDAP's PBKDF2 format `rounds$salt$output`, in base64 with `.` for `+`.
    fn pbkdf2_of_openldap(algorithm: pbkdf2::Algorithm, text: &str) -> Result<Self, HashError> {
        let text = text.replace('.', "+");
        let [rounds, salt, output] = text.split('$').collect::<Vec<_>>()[..] else {
            return Err(HashError::Malformed);
        };
        Derivation::new(algorithm, rounds, base64(salt)?, base64(output)?).map(Self::Pbkdf2)
    }

    /// Parses a SCRAM verifier in the format `rounds,salt,StoredKey,ServerKey`.
    fn scram(algorithm: pbkdf2::Algorithm, mac: hmac::Algorithm, text: &str) -> Result<Self, HashError> {
        let [rounds, salt, stored_key, _] = text.split(',').collect::<Vec<_>>()[..] else {
            return Err(HashError::Malformed);
        };
        let derivation = Derivation::new(algorithm, rounds, base64(salt)?, base64(stored_key)?)?;
        Ok(Self::Scram(derivation, mac))
    }

    pub(crate) fn verify(&self, password: &[u8]) -> bool {
        match self {
            // libc would end the password at a NUL.
            Self::Crypt(..) | Self::BigCrypt(_)
                if password.len() > MAX_CRYPT_PASSWORD || password.contains(&0) =>
            {
                false
            }
            Self::Crypt(text, _) => pwhash::unix::verify(password, text),
            Self::BigCrypt(text) => {
                big_crypt(password, text).is_some_and(|hash| hash.as_bytes().ct_eq(text.as_bytes()).into())
            }
            Self::Yescrypt(text) => yescrypt::Yescrypt::default()
                .verify_password(password, *text)
                .is_ok(),
            Self::Argon2(text) => crate::password::argon2_matches(text, password),
            Self::Salted(Function::Md5, output, salt) => Md5::new()
                .chain_update(password)
                .chain_update(salt)
                .finalize()
                .ct_eq(output)
                .into(),
            Self::Salted(Function::Sha(algorithm), output, salt) => {
                let mut context = digest::Context::new(algorithm);
                context.update(password);
                context.update(salt);
                context.finish().as_ref().ct_eq(output).into()
            }
            Self::Pbkdf2(derivation) => derivation.derive(password).ct_eq(&derivation.output).into(),
            Self::Scram(derivation, mac) => {
                let client_key =
                    hmac::sign(&hmac::Key::new(*mac, &derivation.derive(password)), b"Client Key");
                let stored_key = digest::digest(mac.digest_algorithm(), client_key.as_ref());
                stored_key.as_ref().ct_eq(&derivation.output).into()
            }
        }
    }

    /// Whether a match proves the whole password. If not, its end may be mistyped, and a new hash would lock its owner out.
    pub(crate) fn proves(&self, password: &[u8]) -> bool {
        match self {
            // DES also ignores the highest bit of each byte.
            Self::Crypt(_, Some(DES_BYTES)) => password.len() < DES_BYTES && password.is_ascii(),
            Self::BigCrypt(_) => password.is_ascii(),
            Self::Crypt(_, Some(counted)) => password.len() < *counted,
            _ => true,
        }
    }
}

/// Hashes a password with bigcrypt (DES crypt for each eight bytes), using the salt of the stored hash `other`. The salt of each
/// further block is the beginning of the previous block's hash.
fn big_crypt(password: &[u8], other: &str) -> Option<String> {
    let mut hash = other.get(..2)?.to_owned();
    for part in password.chunks(DES_BYTES) {
        let start = hash.len().saturating_sub(DES_BLOCK);
        let block = pwhash::unix::crypt(part, hash.get(start..start + 2)?).ok()?;
        hash.push_str(block.get(2..)?);
    }
    Some(hash)
}

impl Derivation {
    fn new(
        algorithm: pbkdf2::Algorithm,
        rounds: &str,
        salt: Vec<u8>,
        output: Vec<u8>,
    ) -> Result<Self, HashError> {
        let rounds: NonZeroU32 = rounds.parse().map_err(|_| HashError::Malformed)?;
        at_most(rounds.get(), MAX_ROUNDS)?;
        if !(16..=64).contains(&output.len()) {
            return Err(HashError::Malformed);
        }
        Ok(Self {
            algorithm,
            rounds,
            salt,
            output,
        })
    }

    fn derive(&self, password: &[u8]) -> Vec<u8> {
        let mut derived = vec![0; self.output.len()];
        pbkdf2::derive(self.algorithm, self.rounds, &self.salt, password, &mut derived);
        derived
    }
}

fn check_yescrypt(parameters: &str) -> Result<(), HashError> {
    // The three yescrypt parameters are flavour, block count and block size. libc writes no more, and further ones multiply the time.
    if parameters.len() != 3 {
        return Err(HashError::Cost);
    }
    let parsed: yescrypt::Params = parameters.parse().map_err(|_| HashError::Malformed)?;
    at_most(
        parsed.n().saturating_mul(128 * u64::from(parsed.r())),
        MAX_YESCRYPT_BYTES,
    )
}

fn check_argon2(text: &str) -> Result<(), HashError> {
    let parsed = argon2::PasswordHash::new(text).map_err(|_| HashError::Malformed)?;
    let decimal = |name: &str| parsed.params.get_decimal(name).ok_or(HashError::Malformed);
    Cost::new(decimal("m")?, decimal("t")?, decimal("p")?).map_err(|_| HashError::Cost)?;

    // Refuse a repeated parameter: its first value was checked here, but the verifier would use the last.
    if parsed.params.iter().count() != 3 {
        return Err(HashError::Malformed);
    }
    if parsed.salt.is_none() || parsed.hash.is_none_or(|output| output.len() < 16) {
        return Err(HashError::Malformed);
    }
    Ok(())
}

fn at_most<T: Ord>(cost: T, limit: T) -> Result<(), HashError> {
    if cost > limit {
        return Err(HashError::Cost);
    }
    Ok(())
}

fn hex(text: &str) -> Result<Vec<u8>, HashError> {
    HEXLOWER_PERMISSIVE
        .decode(text.as_bytes())
        .map_err(|_| HashError::Malformed)
}

fn base64(text: &str) -> Result<Vec<u8>, HashError> {
    BASE64_NOPAD
        .decode(text.trim_end_matches('=').as_bytes())
        .map_err(|_| HashError::Malformed)
}

#[cfg(test)]
mod tests;
