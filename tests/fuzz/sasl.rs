//! Responses of SASL, one a line: whatever they hold, an exchange is over after a few, nobody gets in without a proof, and
//! the password that is looked at is the one that was sent.

use auth::jwt::{ExpectedClaims, KeySet};
use auth::sasl::{Bindings, Exchange, ExchangeContext, ExchangeStep, Mechanism, NONCE_LENGTH};
use auth::{ScramVerifier, Secret};
use base64ct::{Base64UrlUnpadded, Encoding as _};
use message::{Domain, Timestamp};

use crate::corpus::{Octets, fuzz};

/// Whose keys nobody knows the password of.
const VERIFIER: &str = "SCRAM-SHA-256$4096:QUFBQUFBQUFBQUFBQUFBQQ==\
    $QUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE=:QkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkI=";

/// Messages of the longest exchange, which is that of SCRAM.
const MAX_MESSAGES: usize = 3;

#[test]
fn sasl() {
    let verifier = ScramVerifier::from_text(VERIFIER).expect("a verifier");
    fuzz("sasl", |octets, _| {
        let responses: Vec<&[u8]> = octets.split(|octet| *octet == b'\n').collect();
        for mechanism in Mechanism::ALL {
            for has_initial in [true, false] {
                exchange(mechanism, &responses, has_initial, &verifier);
            }
        }
    });
}

fn exchange(mechanism: Mechanism, responses: &[&[u8]], has_initial: bool, verifier: &ScramVerifier) {
    let mut exchange = Exchange::new(
        mechanism,
        ExchangeContext {
            default_domain: Domain::parse(b"example.org").ok(),
            bindings: Bindings {
                exporter: Some(Secret::new([5; 32])),
                end_point: None,
            },
            plus_offered: true,
        },
    );
    let mut rest = responses.iter();
    let initial = if has_initial { rest.next().copied() } else { None };
    let mut step = exchange.begin(initial);
    for _ in 0..=MAX_MESSAGES {
        step = match step {
            ExchangeStep::Challenge(challenge) => {
                // It goes out in base64, in one line of a reply.
                assert!(challenge.len() <= 370, "{:?}", Octets(challenge));
                match rest.next() {
                    Some(response) => exchange.receive(response),
                    None => return,
                }
            }
            ExchangeStep::Verifier(_) => exchange.verifier(verifier.clone(), [7; NONCE_LENGTH]),
            ExchangeStep::Password(_, password) => {
                return check_password(mechanism, responses, has_initial, &password);
            }
            ExchangeStep::Certificate(_) => return assert_eq!(mechanism, Mechanism::External),
            ExchangeStep::Token(..) => return assert!(mechanism.is_oauth()),
            ExchangeStep::Proven(claimant) => panic!("{claimant:?} is let in by {mechanism:?}"),
            ExchangeStep::Refused(..) => return,
        };
    }
    panic!("{mechanism:?} does not end");
}

/// The password is what a naive reading finds in the response that has it.
fn check_password(mechanism: Mechanism, responses: &[&[u8]], has_initial: bool, password: &Secret) {
    let expected = match mechanism {
        Mechanism::Plain => responses[0].rsplit(|octet| *octet == 0).next(),
        // Behind an initial response that has the name, or behind that of the second question.
        Mechanism::Login => responses.get(1).copied(),
        other => panic!("{other:?} wants a password"),
    };
    assert_eq!(
        Some(password.expose()),
        expected,
        "with an initial response: {has_initial}"
    );
}

/// An input is tried as it is, and with its lines as header, claims and signature.
#[test]
fn bearer_tokens() {
    let octets = |count| Base64UrlUnpadded::encode_string(&vec![0xc9; count]);
    let keys = serde_json::json!({"keys": [
        {"kid": "r", "kty": "RSA", "n": octets(256), "e": "AQAB"},
        {"kid": "e", "kty": "EC", "crv": "P-256", "x": octets(32), "y": octets(32)},
        {"kid": "o", "kty": "OKP", "crv": "Ed25519", "x": octets(32)},
    ]});
    let keys: KeySet = serde_json::from_value(keys).unwrap();
    let expected = ExpectedClaims {
        issuer: "i",
        audience: "a",
        account_claim: "email",
    };
    fuzz("tokens", |octets, _| {
        let parts = octets
            .splitn(3, |octet| *octet == b'\n')
            .map(Base64UrlUnpadded::encode_string);
        for token in [octets, Vec::from_iter(parts).join(".").as_bytes()] {
            keys.verify(token, expected, Timestamp::EPOCH).unwrap_err();
        }
    });
}
