use aws_lc_rs::digest::{SHA256, digest};
use base64ct::{Base64, Encoding as _};
use message::{DomainName, time::Timestamp};
use proptest::prelude::*;

use super::canonical::{BodyHasher, append_field};
use super::*;

#[test]
fn keys_sign_after_being_stored() {
    let domain = "example.org".parse().unwrap();
    let message = b"From: a@example.org\r\nSubject: x\r\n\ty\r\n\r\ntext\r\n";
    for algorithm in [Algorithm::Rsa, Algorithm::Ed25519] {
        let key = SigningKey::parse(&SigningKey::generate(algorithm).unwrap()).unwrap();
        assert_eq!(key.algorithm(), algorithm);
        let identity = SignatureIdentity {
            domain: &domain,
            selector: &"one".parse().unwrap(),
            key: &key,
        };
        let sign = |chunk: usize| {
            let mut signer = MessageSigner::new();
            message.chunks(chunk).for_each(|chunk| signer.feed(chunk));
            signer.finish(&[identity], Timestamp::EPOCH).unwrap()
        };
        let field = sign(1000);
        assert_eq!(sign(1), field);
        assert!(
            field.starts_with("DKIM-Signature: v=1;") && field.ends_with("\r\n"),
            "{field}"
        );
        assert!(field.contains("h=From:From:Reply-To:Subject:Subject:"), "{field}");
        assert!(field.split("\r\n").all(|line| line.len() <= 78), "{field}");
    }
}

const MESSAGE: &str = "From: a@example.org\r\nSubject: x\r\n\r\ntext  \r\n\r\n";

/// A domain that signs, seals and verifies.
struct Domain {
    name: DomainName,
    key: SigningKey,
}

impl Domain {
    fn new(algorithm: Algorithm) -> Self {
        Self {
            name: "example.org".parse().unwrap(),
            key: SigningKey::parse(&SigningKey::generate(algorithm).unwrap()).unwrap(),
        }
    }

    fn identity(&self) -> SignatureIdentity<'_> {
        SignatureIdentity {
            domain: &self.name,
            selector: &self.name,
            key: &self.key,
        }
    }

    /// The message as it is forwarded after this result for its chain.
    fn forward(&self, message: &str, status: &str) -> String {
        let message =
            format!("Authentication-Results: mx.test;\r\n\tspf=pass;\r\n\tarc={status}\r\n{message}");
        signer(&message).seal(&self.identity(), Timestamp::EPOCH).unwrap() + &message
    }

    fn verify(&self, header: &SignedHeader<'_>, signature: &Signature<'_>) -> Result<(), SignatureFault> {
        header.check(signature, Timestamp::EPOCH)?(self.key.record().as_bytes())
    }

    /// How many sets the chain has, if it is valid.
    fn valid_sets(&self, message: &str) -> Option<usize> {
        let message = received(message);
        let header = message.header();
        let signatures = header.arc_signatures()?;
        let is_valid = signatures.iter().all(|it| self.verify(&header, it).is_ok());
        is_valid.then_some(signatures.len().saturating_sub(1))
    }
}

fn signer(message: &str) -> MessageSigner {
    let mut signer = MessageSigner::new();
    signer.feed(message.as_bytes());
    signer
}

fn received(message: &str) -> ReceivedMessage {
    let mut verifier = MessageVerifier::new();
    verifier.feed(message.as_bytes());
    verifier.finish()
}

#[test]
fn each_forwarder_extends_the_chain_until_it_is_full() {
    let domain = Domain::new(Algorithm::Ed25519);
    let mut message = domain.forward(MESSAGE, "none");
    assert!(message.contains("ARC-Authentication-Results: i=1; mx.test;\r\n\tspf=pass;\r\n\tarc=none\r\n"));
    for (old, new) in [
        ("text", "test"),
        ("Subject: x", "Subject: y"),
        ("spf=pass", "spf=fail"),
    ] {
        assert_eq!(domain.valid_sets(&message.replace(old, new)), None, "{new}");
    }

    for sets in 1..4 {
        assert_eq!(domain.valid_sets(&message), Some(sets), "{message}");
        message = domain.forward(&(message + "a footer\r\n"), "pass");
    }
    for _ in 0..50 {
        message = domain.forward(&message, "pass");
    }
    assert_eq!(message.matches("ARC-Seal:").count(), 50);
}

#[test]
fn a_broken_chain_is_ended_once() {
    let domain = Domain::new(Algorithm::Ed25519);
    let broken = domain.forward(MESSAGE, "none") + "a footer\r\n";
    let ended = domain.forward(&broken, "fail");
    assert!(
        ended.starts_with("ARC-Seal: i=2; a=ed25519-sha256; cv=fail;"),
        "{ended}"
    );
    assert_eq!(domain.valid_sets(&ended), None);
    assert_eq!(domain.forward(&ended, "fail").matches("ARC-Seal:").count(), 2);
}

#[test]
fn nothing_is_sealed_that_was_not_verified() {
    let domain = Domain::new(Algorithm::Ed25519);
    assert_eq!(
        signer(MESSAGE)
            .seal(&domain.identity(), Timestamp::EPOCH)
            .unwrap(),
        ""
    );

    let sealed = domain.forward(MESSAGE, "none");
    for (message, status) in [(MESSAGE, "pass"), (MESSAGE, "temperror"), (&sealed, "none")] {
        assert!(
            domain
                .forward(message, status)
                .starts_with("Authentication-Results:"),
            "{status}"
        );
    }
}

#[test]
fn a_length_must_be_that_of_the_whole_body() {
    use SignatureFault::{Mismatch, Unusable};

    let domain = Domain::new(Algorithm::Ed25519);
    let partial = Err(Unusable("a part of the body is not signed"));
    for (form, signed, length, appended, expected) in [
        ("relaxed", "text\r\n", "6", "", Ok(())),
        ("simple", "text  \r\n", "8", "", Ok(())),
        ("relaxed", "text\r\n", "6", "\r\n", Ok(())),
        ("relaxed", "text\r\n", "6", "Pay here\r\n", partial),
        ("relaxed", "", "0", "", partial),
        (
            "relaxed",
            "text\r\n",
            "7",
            "",
            Err(Mismatch("body is shorter than signed")),
        ),
        (
            "relaxed",
            "test\r\n",
            "6",
            "",
            Err(Mismatch("body hash does not match")),
        ),
        (
            "relaxed",
            "text\r\n",
            "-6",
            "",
            Err(Unusable("malformed signature")),
        ),
    ] {
        let hash = Base64::encode_string(digest(&SHA256, signed.as_bytes()).as_ref());
        let mut tags = domain
            .identity()
            .tags("v=1;", &format!("c=relaxed/{form};"), Timestamp::EPOCH);
        tags.push(format!("l={length}; h=from; bh={hash};"));
        let field = domain
            .identity()
            .signed_field("DKIM-Signature", &tags, b"from:a@example.org\r\n");

        let message = received(&(field.unwrap() + MESSAGE + appended));
        let header = message.header();
        assert_eq!(
            domain.verify(&header, &header.signatures()[0]),
            expected,
            "{form} {length} {appended}"
        );
    }
}

#[test]
fn of_two_signatures_that_of_rsa_is_kept() {
    let [rsa, other] = [Algorithm::Rsa, Algorithm::Ed25519].map(|algorithm| {
        signer(MESSAGE)
            .finish(&[Domain::new(algorithm).identity()], Timestamp::EPOCH)
            .unwrap()
    });
    let field = "TLS-Required: No\r\n";
    for (fields, expected) in [
        (format!("{rsa}{other}"), rsa.clone()),
        (format!("{field}{other}{rsa}"), format!("{field}{rsa}")),
        (other.clone(), other),
        (String::new(), String::new()),
    ] {
        assert_eq!(with_one_signature(fields.as_bytes()), expected.as_bytes());
    }
}

/// RFC 6376 §3.4.5
#[test]
fn the_example_of_the_rfc_is_reproduced() {
    let mut header = Vec::new();
    append_field(b"a", b" X\r\n", &mut header);
    append_field(b"b", b" Y\t\r\n\tZ  \r\n", &mut header);
    assert_eq!(header, b"a:X\r\nb:Y Z\r\n");
    let mut body = BodyHasher::new();
    body.feed(b" C \r\nD \t E\r\n\r\n\r\n");
    assert_eq!(body.finish().as_ref(), digest(&SHA256, b" C\r\nD E\r\n").as_ref());
}

/// The canonical form line by line, as RFC 6376 §3.4.4 describes it.
fn canonical_body(body: &str) -> String {
    let lines = body.split("\r\n").map(|line| {
        let words: Vec<_> = line.split([' ', '\t']).collect();
        let (first, rest) = words.split_first().unwrap();
        let rest = rest.iter().filter(|word| !word.is_empty());
        rest.fold((*first).to_owned(), |line, word| line + " " + word)
    });
    let text = lines.collect::<Vec<_>>().join("\r\n");
    let text = text.trim_end_matches("\r\n");
    if text.is_empty() {
        String::new()
    } else {
        format!("{text}\r\n")
    }
}

proptest! {
    #[test]
    fn bodies_are_hashed_in_any_chunks(body in "([ \t\r\na]|\r\n){0,40}", chunk in 1_usize..9) {
        let mut hasher = BodyHasher::new();
        body.as_bytes().chunks(chunk).for_each(|chunk| hasher.feed(chunk));
        let (hash, expected) = (hasher.finish(), digest(&SHA256, canonical_body(&body).as_bytes()));
        prop_assert_eq!(hash.as_ref(), expected.as_ref(), "{:?}", canonical_body(&body));
    }
}
