//! S/MIME signatures and OpenPGP keys. Their files are in hexadecimal digits.

use base64ct::{Base64, Encoding as _};
use openpgp::PublicKey;
use smime::{Authorities, Trust, Verdict};

use crate::corpus::fuzz;

/// Skips other characters, so that every changed input reaches the parser.
fn from_hex(text: &[u8]) -> Vec<u8> {
    let digits = Vec::from_iter(text.iter().filter_map(|byte| char::from(*byte).to_digit(16)));
    digits
        .chunks(2)
        .map(|pair| pair.iter().fold(0, |byte, digit| byte << 4 | *digit as u8))
        .collect()
}

fn armored(packets: &[u8]) -> String {
    let text = Base64::encode_string(packets);
    format!("-----BEGIN PGP PUBLIC KEY BLOCK-----\n\n{text}\n-----END PGP PUBLIC KEY BLOCK-----\n")
}

#[test]
fn smime_signatures() {
    fuzz("smime", |text, _| {
        let signature = from_hex(text);
        let content = smime::content(&signature).unwrap_or_else(|| b"Hello".to_vec());

        if let Verdict::Intact(signer) =
            smime::verify(&signature, &content, &Authorities::default(), 1_800_000_000)
        {
            assert_eq!(content, b"Hello");
            assert_ne!(signer.trust, Trust::Trusted);
        }
    });
}

#[test]
fn openpgp_keys() {
    fuzz("openpgp", |text, _| {
        let Ok(key) = PublicKey::parse(&armored(&from_hex(text))) else {
            return;
        };

        for address in key.addresses() {
            let published = PublicKey::parse(&armored(&key.only_for(&address))).unwrap();
            assert_eq!(published.fingerprint, key.fingerprint);
            assert!(
                published
                    .addresses()
                    .all(|other| other.lookup_key() == address.lookup_key())
            );
        }
    });
}
