//! The CBOR in a new passkey: its attestation object (WebAuthn §6.5), and its public key (RFC 9053 §7, RFC 8230 §4).

use aws_lc_rs::{encoding::AsDer as _, signature::RsaPublicKeyComponents};
use cbor4ii::core::{Value, dec::Decode as _, utils::SliceReader};

const KEY_TYPE: i128 = 1;
const ALGORITHM: i128 = 3;

const OCTET_KEY_PAIR: i128 = 1;
const ELLIPTIC_CURVE: i128 = 2;
const RSA: i128 = 3;

struct Map(Vec<(Value, Value)>);

impl Map {
    /// Extensions may follow a key, so the rest is ignored.
    fn read(bytes: &[u8]) -> Option<Self> {
        match Value::decode(&mut SliceReader::new(bytes)).ok()? {
            Value::Map(members) => Some(Self(members)),
            _ => None,
        }
    }

    fn get(&self, wanted: &Value) -> Option<&Value> {
        self.0
            .iter()
            .find(|(label, _)| label == wanted)
            .map(|(_, value)| value)
    }

    fn number(&self, label: i128) -> Option<i128> {
        match self.get(&Value::Integer(label))? {
            Value::Integer(number) => Some(*number),
            _ => None,
        }
    }

    fn bytes(&self, label: i128) -> Option<&[u8]> {
        match self.get(&Value::Integer(label))? {
            Value::Bytes(bytes) => Some(bytes),
            _ => None,
        }
    }
}

pub(super) fn authenticator_data(attestation: &[u8]) -> Option<Vec<u8>> {
    match Map::read(attestation)?.get(&Value::Text("authData".to_owned()))? {
        Value::Bytes(data) => Some(data.clone()),
        _ => None,
    }
}

/// The algorithm, and the key in a form that aws-lc parses. aws-lc checks whether the key fits the algorithm.
pub(super) fn public_key(bytes: &[u8]) -> Option<(i32, Vec<u8>)> {
    let map = Map::read(bytes)?;
    let key = match map.number(KEY_TYPE)? {
        OCTET_KEY_PAIR => map.bytes(-2)?.to_vec(),
        // An uncompressed point.
        ELLIPTIC_CURVE => [&[4], map.bytes(-2)?, map.bytes(-3)?].concat(),
        RSA => {
            let modulus = map.bytes(-1)?;
            let key = RsaPublicKeyComponents {
                n: modulus.strip_prefix(&[0]).unwrap_or(modulus),
                e: map.bytes(-2)?,
            };
            key.as_der().ok()?.as_ref().to_vec()
        }
        _ => return None,
    };
    Some((map.number(ALGORITHM)?.try_into().ok()?, key))
}
