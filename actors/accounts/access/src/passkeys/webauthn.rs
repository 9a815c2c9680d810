//! The checks of WebAuthn level 3 §7 on the JSON forms of a browser's answers. No attestation is asked for.

use aws_lc_rs::{
    digest::{SHA256, digest},
    signature::{
        ECDSA_P256_SHA256_ASN1, ED25519, ParsedPublicKey, RSA_PKCS1_2048_8192_SHA256, VerificationAlgorithm,
    },
};
use data_encoding::BASE64URL_NOPAD;
use serde::Deserialize;
use serde_json::Value;
use store::record::access::Passkey;

use super::cose;

/// The COSE identifiers of the supported signature algorithms, in the order of preference.
pub(super) const ALGORITHMS: [i32; 3] = [ES256, EDDSA, RS256];
const ES256: i32 = -7;
const EDDSA: i32 = -8;
const RS256: i32 = -257;

const USER_PRESENT: u8 = 1;
const USER_VERIFIED: u8 = 1 << 2;
const HAS_CREDENTIAL: u8 = 1 << 6;

/// The longest credential id, in bytes. WebAuthn §7.1
const MAX_ID: usize = 1023;
/// The largest public key, in bytes: enough for RSA with 8192 bits.
const MAX_KEY: usize = 1100;

/// Why an answer is not accepted.
type Refusal = &'static str;

const MALFORMED: Refusal = "expected the JSON form of a PublicKeyCredential";

/// The site that the browser has asked for.
pub struct RelyingParty {
    /// The host without its port. A passkey works only there.
    pub host: String,
    /// The origins that the browser may report for our pages.
    pub origins: Vec<String>,
}

/// Bytes, which JSON has in base64url.
#[derive(Deserialize, Default)]
#[serde(try_from = "String")]
struct Binary(Vec<u8>);

impl TryFrom<String> for Binary {
    type Error = data_encoding::DecodeError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        BASE64URL_NOPAD
            .decode(text.trim_end_matches('=').as_bytes())
            .map(Self)
    }
}

#[derive(Deserialize)]
struct Answer<R> {
    id: Binary,
    response: R,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RegistrationResponse {
    #[serde(rename = "clientDataJSON")]
    client_data: Binary,
    attestation_object: Option<Binary>,
    // Browsers add this field and the following ones for convenience. Password managers leave them out, or empty.
    authenticator_data: Option<Binary>,
    public_key: Option<Binary>,
    public_key_algorithm: Option<i32>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AssertionResponse {
    #[serde(rename = "clientDataJSON")]
    client_data: Binary,
    authenticator_data: Binary,
    signature: Binary,
    user_handle: Binary,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ClientData {
    #[serde(rename = "type")]
    kind: String,
    challenge: Binary,
    origin: String,
    #[serde(default)]
    cross_origin: bool,
}

/// Checks the browser's `clientDataJSON`, and returns the challenge.
fn check_client_data(json: &[u8], kind: &str, party: &RelyingParty) -> Result<Vec<u8>, Refusal> {
    let data: ClientData = serde_json::from_slice(json).map_err(|_| MALFORMED)?;
    if data.kind != kind {
        return Err("the answer is of the wrong type");
    }
    if data.cross_origin || !party.origins.contains(&data.origin) {
        return Err("the answer was given to another site");
    }
    Ok(data.challenge.0)
}

/// The authenticator data of a response. WebAuthn §6.1
struct AuthenticatorData<'d> {
    flags: u8,
    counter: u32,
    rest: &'d [u8],
}

impl<'d> AuthenticatorData<'d> {
    fn check(data: &'d [u8], party: &RelyingParty) -> Result<Self, Refusal> {
        let (host_hash, rest) = data.split_first_chunk::<32>().ok_or(MALFORMED)?;
        let (&flags, rest) = rest.split_first().ok_or(MALFORMED)?;
        let (counter, rest) = rest.split_first_chunk::<4>().ok_or(MALFORMED)?;

        if host_hash.as_slice() != digest(&SHA256, party.host.as_bytes()).as_ref() {
            return Err("the passkey is for another host");
        }
        if flags & USER_PRESENT == 0 || flags & USER_VERIFIED == 0 {
            return Err("the device has not verified its user");
        }
        Ok(Self {
            flags,
            counter: u32::from_be_bytes(*counter),
            rest,
        })
    }

    /// The id of a new credential, and what follows it: its key. §6.5.1
    fn credential(&self) -> Option<(&'d [u8], &'d [u8])> {
        if self.flags & HAS_CREDENTIAL == 0 {
            return None;
        }
        let (_model, rest) = self.rest.split_first_chunk::<16>()?;
        let (length, rest) = rest.split_first_chunk::<2>()?;
        rest.split_at_checked(usize::from(u16::from_be_bytes(*length)))
    }
}

fn parse_key(algorithm: i32, key: &[u8]) -> Result<ParsedPublicKey, Refusal> {
    let algorithm: &'static dyn VerificationAlgorithm = match algorithm {
        ES256 => &ECDSA_P256_SHA256_ASN1,
        EDDSA => &ED25519,
        RS256 => &RSA_PKCS1_2048_8192_SHA256,
        _ => return Err("the algorithm is none of ES256, EdDSA and RS256"),
    };
    if key.len() > MAX_KEY {
        return Err("the public key is too long");
    }
    ParsedPublicKey::new(algorithm, key).map_err(|_| "the public key does not fit its algorithm")
}

/// A newly registered passkey from the browser. It has passed all checks except that of the challenge.
pub(super) struct Registration {
    pub(super) id: Vec<u8>,
    pub(super) challenge: Vec<u8>,
    pub(super) algorithm: i32,
    pub(super) public_key: Vec<u8>,
    pub(super) counter: u32,
}

impl Registration {
    pub(super) fn check(credential: &Value, party: &RelyingParty) -> Result<Self, Refusal> {
        let answer = Answer::<RegistrationResponse>::deserialize(credential);
        let Answer { id, response } = answer.map_err(|_| MALFORMED)?;

        let challenge = check_client_data(&response.client_data.0, "webauthn.create", party)?;
        let data = match response.attestation_object.filter(|it| !it.0.is_empty()) {
            Some(attestation) => cose::authenticator_data(&attestation.0).ok_or(MALFORMED)?,
            None => response.authenticator_data.unwrap_or_default().0,
        };
        let data = AuthenticatorData::check(&data, party)?;

        let found = data
            .credential()
            .filter(|(own, _)| *own == id.0 && (1..=MAX_ID).contains(&own.len()));
        let (_, key) = found.ok_or("the id is not that of the new credential")?;
        let beside = response
            .public_key_algorithm
            .zip(response.public_key.map(|it| it.0));
        let (algorithm, public_key) = cose::public_key(key)
            .or(beside)
            .ok_or("the answer has no public key")?;
        parse_key(algorithm, &public_key)?;

        Ok(Self {
            id: id.0,
            challenge,
            algorithm,
            public_key,
            counter: data.counter,
        })
    }
}

/// The browser's response to a login. It has passed all checks that need neither the challenge nor the stored passkey.
pub(super) struct Assertion {
    pub(super) id: Vec<u8>,
    pub(super) challenge: Vec<u8>,
    pub(super) user_handle: Vec<u8>,
    pub(super) counter: u32,
    signed: Vec<u8>,
    signature: Vec<u8>,
}

impl Assertion {
    pub(super) fn check(credential: &Value, party: &RelyingParty) -> Result<Self, Refusal> {
        let answer = Answer::<AssertionResponse>::deserialize(credential);
        let Answer { id, response } = answer.map_err(|_| MALFORMED)?;

        let challenge = check_client_data(&response.client_data.0, "webauthn.get", party)?;
        let counter = AuthenticatorData::check(&response.authenticator_data.0, party)?.counter;
        let mut signed = response.authenticator_data.0;
        signed.extend(digest(&SHA256, &response.client_data.0).as_ref());

        Ok(Self {
            id: id.0,
            challenge,
            user_handle: response.user_handle.0,
            counter,
            signed,
            signature: response.signature.0,
        })
    }

    pub(super) fn verify(&self, passkey: &Passkey) -> Result<(), Refusal> {
        let key = parse_key(passkey.algorithm, &passkey.public_key)?;
        if key.verify_sig(&self.signed, &self.signature).is_err() {
            return Err("the signature is wrong");
        }

        // Passkeys that are synchronised between devices always send 0 as their signature counter. §6.1.1
        if passkey.counter > 0 && self.counter <= passkey.counter {
            return Err("the counter of the passkey has not grown; it may have been copied");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::{
        encoding::AsDer as _,
        rand::SystemRandom,
        rsa::KeySize,
        signature::{
            ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair as _, RSA_PKCS1_SHA256,
            RsaKeyPair,
        },
    };
    use message::time::Timestamp;
    use serde_json::json;

    use super::*;

    const HOST: &str = "mail.example.org";
    const ORIGIN: &str = "https://mail.example.org";
    const VERIFIED: u8 = USER_PRESENT | USER_VERIFIED;

    fn party() -> RelyingParty {
        RelyingParty {
            host: HOST.to_owned(),
            origins: vec![ORIGIN.to_owned()],
        }
    }

    fn client_data(kind: &str, origin: &str, is_framed: bool) -> String {
        json!({"type": kind, "challenge": "AQID", "origin": origin, "crossOrigin": is_framed}).to_string()
    }

    fn authenticator_data(host: &str, flags: u8) -> Vec<u8> {
        [digest(&SHA256, host.as_bytes()).as_ref(), &[flags, 0, 0, 0, 5]].concat()
    }

    fn assertion(client_data: &str, data: &[u8]) -> Result<Assertion, Refusal> {
        let response = json!({
            "clientDataJSON": BASE64URL_NOPAD.encode(client_data.as_bytes()),
            "authenticatorData": BASE64URL_NOPAD.encode(data),
            "signature": "",
            "userHandle": "AA",
        });
        Assertion::check(&json!({"id": "AA", "response": response}), &party())
    }

    #[test]
    fn type_origin_host_and_flags_are_checked() {
        let client = client_data("webauthn.get", ORIGIN, false);
        let data = authenticator_data(HOST, VERIFIED);
        let accepted = assertion(&client, &data).unwrap();
        assert_eq!((accepted.challenge, accepted.counter), (vec![1, 2, 3], 5));

        for wrong in [
            client_data("webauthn.create", ORIGIN, false),
            client_data("webauthn.get", "https://www.mail.example.org", false),
            client_data("webauthn.get", "http://mail.example.org", false),
            client_data("webauthn.get", ORIGIN, true),
        ] {
            assert!(assertion(&wrong, &data).is_err(), "{wrong}");
        }
        for wrong in [
            authenticator_data("example.org", VERIFIED),
            authenticator_data(HOST, USER_PRESENT),
            authenticator_data(HOST, USER_VERIFIED),
            data[..36].to_vec(),
        ] {
            assert!(assertion(&client, &wrong).is_err(), "{wrong:?}");
        }
    }

    /// The key that is stored for a registration with only the fields that the standard demands.
    fn registered(algorithm: i32, key_type: i128, parts: &[(i128, &[u8])]) -> Vec<u8> {
        use cbor4ii::core::{
            Value::{Bytes, Integer, Map, Text},
            enc::Encode as _,
            utils::BufWriter,
        };

        let mut key = vec![
            (Integer(1), Integer(key_type)),
            (Integer(3), Integer(algorithm.into())),
        ];
        key.extend(
            parts
                .iter()
                .map(|(label, bytes)| (Integer(*label), Bytes(bytes.to_vec()))),
        );
        let mut data = authenticator_data(HOST, VERIFIED | HAS_CREDENTIAL);
        data.extend([0; 17].into_iter().chain([1, 0]));
        let mut data = BufWriter::new(data);
        Map(key).encode(&mut data).unwrap();

        let mut attestation = BufWriter::new(Vec::new());
        Map(vec![(Text("authData".into()), Bytes(data.into_inner()))])
            .encode(&mut attestation)
            .unwrap();
        let client = client_data("webauthn.create", ORIGIN, false).to_string();
        let response = json!({
            "clientDataJSON": BASE64URL_NOPAD.encode(client.as_bytes()),
            "attestationObject": BASE64URL_NOPAD.encode(attestation.buffer()),
        });

        let party = RelyingParty {
            host: HOST.to_owned(),
            origins: vec![ORIGIN.to_owned()],
        };
        let registration = Registration::check(&json!({"id": "AA", "response": response}), &party).unwrap();
        assert_eq!(registration.algorithm, algorithm);
        registration.public_key
    }

    #[test]
    fn signatures_of_all_algorithms_and_the_counter_are_checked() {
        let client = client_data("webauthn.get", ORIGIN, false);
        let mut answer = assertion(&client, &authenticator_data(HOST, VERIFIED)).unwrap();
        let signed = answer.signed.clone();
        let random = SystemRandom::new();

        let ecdsa = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_ASN1_SIGNING).unwrap();
        let eddsa = Ed25519KeyPair::generate().unwrap();
        let rsa = RsaKeyPair::generate(KeySize::Rsa2048).unwrap();
        let mut rsa_signature = vec![0; rsa.public_modulus_len()];
        rsa.sign(&RSA_PKCS1_SHA256, &random, &signed, &mut rsa_signature)
            .unwrap();

        let point = ecdsa.public_key().as_ref();
        let components = aws_lc_rs::rsa::PublicKeyComponents::<Vec<u8>>::from(rsa.public_key());
        let mut from_cose = [
            registered(ES256, 2, &[(-2, &point[1..33]), (-3, &point[33..])]),
            registered(EDDSA, 1, &[(-2, eddsa.public_key().as_ref())]),
            registered(RS256, 3, &[(-1, &components.n), (-2, &components.e)]),
        ]
        .into_iter();

        for (algorithm, key, signature) in [
            (
                ES256,
                ecdsa.public_key().as_der(),
                ecdsa.sign(&random, &signed).unwrap().as_ref().to_vec(),
            ),
            (
                EDDSA,
                eddsa.public_key().as_der(),
                eddsa.sign(&signed).as_ref().to_vec(),
            ),
            (RS256, rsa.public_key().as_der(), rsa_signature),
        ] {
            let mut passkey = Passkey {
                id: vec![0],
                name: "phone".to_owned(),
                host: HOST.to_owned(),
                algorithm,
                public_key: key.unwrap().as_ref().to_vec(),
                counter: 4,
                created: Timestamp::from_secs(0),
                last_used: None,
            };
            answer.signature = signature;
            assert_eq!(answer.verify(&passkey), Ok(()), "{algorithm}");
            passkey.public_key = from_cose.next().unwrap();
            assert_eq!(answer.verify(&passkey), Ok(()), "{algorithm}");

            passkey.counter = 5;
            assert!(answer.verify(&passkey).unwrap_err().contains("counter"));

            answer.signature[20] ^= 1;
            assert_eq!(answer.verify(&passkey), Err("the signature is wrong"));
        }
    }
}
