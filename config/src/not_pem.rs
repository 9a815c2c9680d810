//! Recognises certificate and key files that are not in PEM format, so that the error can say how to convert them.

/// The tag of a SEQUENCE in ASN.1.
const SEQUENCE: u8 = 0x30;
/// The tag of an OBJECT IDENTIFIER in ASN.1.
const IDENTIFIER: u8 = 0x06;

/// Describes the format of a file that has no usable PEM certificate or key, with the command that converts it. `None` for an unknown
/// format.
pub fn describe_not_pem(content: &[u8]) -> Option<&'static str> {
    let Some(fields) = sequence_content(content) else {
        let has_bundle = String::from_utf8_lossy(content).contains("-----BEGIN PKCS7-----");
        return has_bundle.then_some(
            "the file is a bundle in PKCS #7; convert it with: openssl pkcs7 -print_certs -in FILE -out NEW.pem",
        );
    };

    // The first field tells the forms apart: an INTEGER with the version, an identifier, or another SEQUENCE.
    Some(match (fields, sequence_content(fields)) {
        ([0x02, 1, 3, ..], _) => {
            "the file is in PKCS #12 (PFX), not PEM; convert it with: openssl pkcs12 -nodes -in FILE -out NEW.pem"
        }
        ([0x02, 1, 0 | 1, ..], _) | (_, Some([IDENTIFIER, ..])) => {
            "the key is in DER, not PEM; convert it with: openssl pkey -inform DER -in FILE -out NEW.pem"
        }
        ([IDENTIFIER, ..], _) => {
            "the file is a bundle in PKCS #7; convert it with: openssl pkcs7 -print_certs -inform DER -in FILE -out NEW.pem"
        }
        // A certificate's inner SEQUENCE begins with its version (tag 0xa0), or, if it has none, with its serial number (tag 0x02).
        (_, Some([0xa0 | 0x02, ..])) => {
            "the certificate is in DER, not PEM; convert it with: openssl x509 -inform DER -in FILE -out NEW.pem"
        }
        _ => return None,
    })
}

/// The bytes after the tag and the length of a SEQUENCE. X.690 §8.1.3
fn sequence_content(bytes: &[u8]) -> Option<&[u8]> {
    match bytes {
        [SEQUENCE, 0..=0x80, rest @ ..] => Some(rest),
        [SEQUENCE, length, rest @ ..] => rest.get(usize::from(length & 0x7f)..),
        _ => None,
    }
}
