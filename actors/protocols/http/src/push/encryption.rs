//! The cryptography of Web Push: only the client can read a message (RFC 8291), and the push service can verify who has sent it
//! (RFC 8292).

use std::{collections::BTreeMap, time::Duration};

use aws_lc_rs::{
    aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey},
    agreement::{ECDH_P256, EphemeralPrivateKey, UnparsedPublicKey, agree_ephemeral},
    hmac,
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _},
};
use config::WebhookUrl;
use data_encoding::BASE64URL_NOPAD;
use message::Timestamp;
use parking_lot::Mutex;
use store::record::collection::PushKey;

/// A message is one record of at most this size. RFC 8291 §4
const RECORD_SIZE: u32 = 4096;
/// How long a signature is valid; RFC 8292 §2 allows a day.
const SIGNATURE_LIFETIME: Duration = Duration::from_secs(12 * 60 * 60);
/// How long one signature is used, in seconds. Apple asks senders not to make a new one more than once an hour.
const SIGNATURE_PERIOD: u64 = 4 * 60 * 60;
/// The most signatures in the cache. One is needed for each tenant and push service.
const MAX_SIGNATURES: usize = 4096;

/// The cache of `Authorization` values, by public key and claims. A cache is needed because ECDSA makes a different signature each
/// time.
static SIGNATURES: Mutex<BTreeMap<(String, String), String>> = Mutex::new(BTreeMap::new());

/// Encrypts a text into the body of a push message; `None` if the client's key is invalid.
pub(super) fn encrypt(public_key: &[u8], secret: &[u8; 16], text: &[u8]) -> Option<Vec<u8>> {
    let private = EphemeralPrivateKey::generate(&ECDH_P256, &SystemRandom::new()).ok()?;
    let public = private.compute_public_key().ok()?;
    let client = UnparsedPublicKey::new(&ECDH_P256, public_key);
    let info = [b"WebPush: info\0", public_key, public.as_ref()].concat();
    let material = agree_ephemeral(private, client, (), |shared| {
        derive::<32>(secret, shared, &info).ok_or(())
    })
    .ok()?;
    let salt: [u8; 16] = rand::random();
    let key = derive::<16>(&salt, &material, b"Content-Encoding: aes128gcm\0")?;
    let nonce = Nonce::assume_unique_for_key(derive(&salt, &material, b"Content-Encoding: nonce\0")?);
    // 2 marks the last record. RFC 8188 §2
    let mut record = [text, &[2]].concat();
    let key = LessSafeKey::new(UnboundKey::new(&AES_128_GCM, &key).ok()?);
    key.seal_in_place_append_tag(nonce, Aad::empty(), &mut record)
        .ok()?;
    let key_length = [u8::try_from(public.as_ref().len()).ok()?];
    Some(
        [
            &salt[..],
            &RECORD_SIZE.to_be_bytes(),
            &key_length,
            public.as_ref(),
            &record,
        ]
        .concat(),
    )
}

/// HKDF with SHA-256, for at most one block. RFC 5869
fn derive<const N: usize>(salt: &[u8], material: &[u8], info: &[u8]) -> Option<[u8; N]> {
    let mac = |key: &[u8], data: &[u8]| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), data);
    let block = mac(mac(salt, material).as_ref(), &[info, &[1]].concat());
    block.as_ref().first_chunk().copied()
}

/// The key with which messages are signed.
pub struct VapidKey(EcdsaKeyPair);

impl VapidKey {
    pub(super) fn generate() -> Option<PushKey> {
        let key = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &SystemRandom::new());
        Some(PushKey(key.ok()?.as_ref().to_vec()))
    }

    pub(super) fn new(key: &PushKey) -> Option<Self> {
        let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &key.0);
        pair.ok().map(Self)
    }

    /// The public key, in base64url.
    #[must_use]
    pub fn public(&self) -> String {
        BASE64URL_NOPAD.encode(self.0.public_key().as_ref())
    }

    /// The value of `Authorization` for a push resource. Neither a URL nor a host name has characters that JSON escapes.
    pub(super) fn authorization(&self, url: &WebhookUrl, hostname: &str, now: Timestamp) -> Option<String> {
        let (scheme, usual_port) = if url.has_tls {
            ("https", ":443")
        } else {
            ("http", ":80")
        };
        let authority = url.authority.trim_end_matches(usual_port);
        let end = now.as_secs() / SIGNATURE_PERIOD * SIGNATURE_PERIOD + SIGNATURE_LIFETIME.as_secs();
        let claims = format!(r#"{{"aud":"{scheme}://{authority}","exp":{end},"sub":"https://{hostname}"}}"#);

        let name = (self.public(), claims);
        let mut signatures = SIGNATURES.lock();
        if let Some(known) = signatures.get(&name) {
            return Some(known.clone());
        }
        if signatures.len() >= MAX_SIGNATURES {
            signatures.clear();
        }
        let signed = self.sign(&name.1)?;
        signatures.insert(name, signed.clone());
        Some(signed)
    }

    fn sign(&self, claims: &str) -> Option<String> {
        let parts =
            [r#"{"typ":"JWT","alg":"ES256"}"#, claims].map(|part| BASE64URL_NOPAD.encode(part.as_bytes()));
        let signed = parts.join(".");
        let signature = self.0.sign(&SystemRandom::new(), signed.as_bytes()).ok()?;
        Some(format!(
            "vapid t={signed}.{}, k={}",
            BASE64URL_NOPAD.encode(signature.as_ref()),
            self.public()
        ))
    }
}
