//! Signing keys, how they are stored, and the DNS record that publishes them.

use std::fmt;

use aws_lc_rs::encoding::AsDer as _;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::KeySize;
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _, RSA_PKCS1_SHA256, RsaKeyPair};
use base64ct::{Base64, Encoding as _};
use thiserror::Error;

mod imported;

pub use self::imported::KeyFileError;
use self::imported::ShortKey;

/// How a message is signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Algorithm {
    /// RSA with 2048 bits, which every verifier supports.
    Rsa,
    /// Smaller and faster, but unknown to many verifiers: sign with an RSA key, too. RFC 8463
    Ed25519,
}

/// Writes the algorithm as in the signature's tag `a`. RFC 6376 §3.5
impl fmt::Display for Algorithm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Rsa => "rsa-sha256",
            Self::Ed25519 => "ed25519-sha256",
        })
    }
}

/// A key cannot be made, read or used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("not a private key of RSA (1024 to 8192 bits) or Ed25519 in PKCS #8")]
pub struct KeyError;

/// A private key.
#[derive(Debug)]
pub struct SigningKey(KeyPair);

#[derive(Debug)]
enum KeyPair {
    Rsa {
        pair: Box<RsaKeyPair>,
        /// SubjectPublicKeyInfo, as the DNS record has it. RFC 5280 §4.1
        public_key_info: Vec<u8>,
    },
    ShortRsa(Box<ShortKey>),
    Ed25519(Box<Ed25519KeyPair>),
}

impl SigningKey {
    /// Makes a key and returns it as it is stored: PKCS #8 in DER. An RSA key takes a few tenths of a second of CPU time.
    pub fn generate(algorithm: Algorithm) -> Result<Vec<u8>, KeyError> {
        match algorithm {
            Algorithm::Rsa => {
                let pair = RsaKeyPair::generate(KeySize::Rsa2048).map_err(|_| KeyError)?;
                let stored = pair.as_der().map_err(|_| KeyError)?;
                Ok(stored.as_ref().to_vec())
            }
            Algorithm::Ed25519 => {
                let stored = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).map_err(|_| KeyError)?;
                Ok(stored.as_ref().to_vec())
            }
        }
    }

    /// Reads a stored key. Keys that other programs made in PKCS #8 can be used, too.
    pub fn parse(stored: &[u8]) -> Result<Self, KeyError> {
        if let Ok(pair) = Ed25519KeyPair::from_pkcs8_maybe_unchecked(stored) {
            return Ok(Self(KeyPair::Ed25519(Box::new(pair))));
        }

        let Ok(pair) = RsaKeyPair::from_pkcs8(stored) else {
            return Ok(Self(KeyPair::ShortRsa(Box::new(ShortKey::parse(stored)?))));
        };
        let public_key_info = pair.public_key().as_der().map_err(|_| KeyError)?;
        Ok(Self(KeyPair::Rsa {
            public_key_info: public_key_info.as_ref().to_vec(),
            pair: Box::new(pair),
        }))
    }

    /// The signature algorithm of the key.
    pub const fn algorithm(&self) -> Algorithm {
        match self.0 {
            KeyPair::Rsa { .. } | KeyPair::ShortRsa(_) => Algorithm::Rsa,
            KeyPair::Ed25519(_) => Algorithm::Ed25519,
        }
    }

    /// The key's size in bits, if it is an RSA key with less than the 2048 that RFC 8301 recommends.
    pub fn short_bits(&self) -> Option<u32> {
        match &self.0 {
            KeyPair::ShortRsa(key) => Some(key.bits),
            KeyPair::Rsa { .. } | KeyPair::Ed25519(_) => None,
        }
    }

    /// The text of the TXT record at `<selector>._domainkey.<domain>`, which ends with the public key. Divide it into strings of
    /// at most 255 octets; verifiers join them. RFC 6376 §3.6.2.2
    pub fn record(&self) -> String {
        let (kind, key) = match &self.0 {
            KeyPair::Rsa { public_key_info, .. } => ("rsa", public_key_info.as_slice()),
            KeyPair::ShortRsa(key) => ("rsa", key.public_key_info.as_slice()),
            KeyPair::Ed25519(pair) => ("ed25519", pair.public_key().as_ref()),
        };
        format!("v=DKIM1; k={kind}; p={}", Base64::encode_string(key))
    }

    /// Signs `data`. Ed25519 signs the SHA-256 hash of `data`. RFC 8463 §3
    pub(crate) fn sign(&self, data: &[u8]) -> Result<Vec<u8>, KeyError> {
        match &self.0 {
            KeyPair::Rsa { pair, .. } => {
                let mut signature = vec![0; pair.public_modulus_len()];
                pair.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), data, &mut signature)
                    .map_err(|_| KeyError)?;
                Ok(signature)
            }
            KeyPair::ShortRsa(key) => key.sign(data),
            KeyPair::Ed25519(pair) => {
                let hash = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, data);
                Ok(pair.sign(hash.as_ref()).as_ref().to_vec())
            }
        }
    }
}
