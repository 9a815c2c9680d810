//! Keys that other programs have made: their files, and RSA keys with less than 2048 bits, which many sites still have in DNS.

use aws_lc_rs::digest::{SHA256, digest};
use base64ct::{Base64, Encoding as _};
use rsa::{
    Pkcs1v15Sign, PrivateKey,
    pkcs1::DecodeRsaPrivateKey as _,
    pkcs8::{DecodePrivateKey as _, EncodePrivateKey as _, EncodePublicKey as _},
    traits::PublicKeyParts as _,
};
use thiserror::Error;

use super::{KeyError, SigningKey};

/// The DigestInfo of SHA-256, up to the hash. RFC 8017 §9.2
const SHA256_PREFIX: [u8; 19] = [
    0x30, 0x31, 0x30, 0x0d, 0x06, 0x09, 0x60, 0x86, 0x48, 0x01, 0x65, 0x03, 0x04, 0x02, 0x01, 0x05, 0x00,
    0x04, 0x20,
];

/// The PKCS #8 of an Ed25519 key, up to its seed. RFC 8410 §10.3
const ED25519_PREFIX: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// Why a file has no key that can sign.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum KeyFileError {
    /// The key is encrypted with a passphrase.
    #[error("the key has a passphrase; remove it with: openssl pkey -in FILE")]
    Encrypted,
    /// The file has the public key, not the private key.
    #[error("this is the public key; give the private one")]
    Public,
    /// The file has no key in a known format.
    #[error("expected a private key of RSA (1024 to 8192 bits) or Ed25519, in PEM")]
    Unknown,
}

impl SigningKey {
    /// Converts a key file to the stored form. The file has PEM with PKCS #1 or PKCS #8, or bare base64, as OpenDKIM and rspamd also
    /// use.
    pub fn import(file: &str) -> Result<Vec<u8>, KeyFileError> {
        if file.contains("ENCRYPTED") {
            return Err(KeyFileError::Encrypted);
        }
        // The file may also have certificates.
        let body = match file.split_once("PRIVATE KEY-----") {
            Some((_, rest)) => rest.split("-----").next().unwrap_or_default(),
            None if file.contains("PUBLIC KEY") || file.contains("v=DKIM1") => {
                return Err(KeyFileError::Public);
            }
            None => file,
        };
        let der = Base64::decode_vec(&String::from_iter(body.split_whitespace()))
            .map_err(|_| KeyFileError::Unknown)?;

        let stored = match (PrivateKey::from_pkcs1_der(&der), der.split_first_chunk::<32>()) {
            (Ok(key), _) => key
                .to_pkcs8_der()
                .map_err(|_| KeyFileError::Unknown)?
                .as_bytes()
                .to_vec(),
            // The seed of Ed25519, alone or with the public key.
            (Err(_), Some((seed, rest))) if matches!(rest.len(), 0 | 32) => {
                [ED25519_PREFIX.as_slice(), seed].concat()
            }
            (Err(_), _) => der,
        };
        Self::parse(&stored).map_err(|_| KeyFileError::Unknown)?;
        Ok(stored)
    }
}

/// An RSA key of less than 2048 bits, which aws-lc refuses. Verifiers must accept it. RFC 8301 §3.2
pub(super) struct ShortKey {
    key: PrivateKey,
    pub(super) bits: u32,
    pub(super) public_key_info: Vec<u8>,
}

impl ShortKey {
    pub(super) fn parse(stored: &[u8]) -> Result<Self, KeyError> {
        let key = PrivateKey::from_pkcs8_der(stored).map_err(|_| KeyError)?;
        let bits = key.n().bit_width();
        if !(1024..2048).contains(&bits) {
            return Err(KeyError);
        }

        let public_key_info = key
            .to_public_key()
            .to_public_key_der()
            .map_err(|_| KeyError)?
            .into_vec();
        Ok(Self {
            key,
            bits,
            public_key_info,
        })
    }

    /// Signs `data`. The library uses RSA blinding, so that timing reveals nothing about the key.
    pub(super) fn sign(&self, data: &[u8]) -> Result<Vec<u8>, KeyError> {
        let digest_info = [&SHA256_PREFIX, digest(&SHA256, data).as_ref()].concat();
        let signed = self.key.sign(Pkcs1v15Sign::new_unprefixed(), &digest_info);
        signed.map_err(|_| KeyError)
    }
}

impl std::fmt::Debug for ShortKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "an RSA key of {} bits", self.bits)
    }
}
