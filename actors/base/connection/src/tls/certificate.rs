//! A certificate chain with its key, parsed once.

use std::sync::Arc;

use aws_lc_rs::digest;
use message::{address::DomainName, time::Timestamp};
use rustls::{
    InconsistentKeys, SignatureAlgorithm,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::ClientHello,
    sign::CertifiedKey,
};
use x509_parser::{
    certificate::X509Certificate, error::X509Error, extensions::GeneralName, prelude::FromDer as _,
    signature_algorithm::RsaSsaPssParams, x509::AlgorithmIdentifier,
};

use super::{TlsError, offer, provider};

/// A certificate chain with its key. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Certificate(Arc<ParsedCertificate>);

#[derive(Debug)]
struct ParsedCertificate {
    certified_key: Arc<CertifiedKey>,
    names: Vec<Box<str>>,
    end_point: Option<Box<[u8]>>,
    from: Timestamp,
    until: Timestamp,
    is_self_signed: bool,
}

/// Whether a certificate is valid at some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Validity {
    /// The certificate is valid.
    Valid,
    /// The certificate becomes valid only at this time.
    NotYet(Timestamp),
    /// The certificate expired at this time.
    Expired(Timestamp),
}

/// Compares the chains. The same certificate has the same key.
impl PartialEq for Certificate {
    fn eq(&self, other: &Self) -> bool {
        self.0.certified_key.cert == other.0.certified_key.cert
    }
}

impl Certificate {
    /// Reads a certificate chain and its key, both in PEM.
    ///
    /// # Errors
    /// [`TlsError`] if either cannot be read, or the key does not belong to the certificate.
    pub fn read(chain: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        let [chain, key] = [chain, key].map(config::text::regular_pem);
        let chain: Vec<CertificateDer<'static>> = CertificateDer::pem_slice_iter(&chain)
            .collect::<Result<_, _>>()
            .map_err(|_| TlsError::Certificate)?;
        let first = chain.first().ok_or(TlsError::NoCertificate)?.clone();
        let (_, leaf) = X509Certificate::from_der(&first).map_err(|_| TlsError::Malformed)?;
        let key = PrivateKeyDer::from_pem_slice(&key).map_err(|_| {
            // An encrypted key is marked in its PEM label (PKCS #8), or in the header Proc-Type (the older format of OpenSSL).
            let marks = [b" ENCRYPTED", b",ENCRYPTED"];
            let is_encrypted = marks
                .iter()
                .any(|mark| memchr::memmem::find(&key, *mark).is_some());
            if is_encrypted {
                TlsError::EncryptedKey
            } else {
                TlsError::Key
            }
        })?;
        let certified_key = CertifiedKey::from_der(chain, key, &provider()).map_err(|why| match why {
            rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => TlsError::Mismatch,
            why => TlsError::Unusable(why),
        })?;
        let validity = leaf.validity();
        Ok(Self(Arc::new(ParsedCertificate {
            certified_key: Arc::new(certified_key),
            names: names(&leaf),
            end_point: end_point(&first, &leaf.signature_algorithm),
            from: timestamp(validity.not_before.timestamp()),
            until: timestamp(validity.not_after.timestamp()),
            is_self_signed: is_self_signed(&leaf),
        })))
    }

    /// The certificate's DNS names in lower case: `mx.example.org`, `*.example.org`. The common name is not one of them (RFC 9525
    /// §2).
    #[must_use]
    pub fn names(&self) -> &[Box<str>] {
        &self.0.names
    }

    /// Whether the certificate is valid for this host name, which must be in lower case.
    #[must_use]
    pub fn covers(&self, name: &str) -> bool {
        let wildcard = wildcard_for(name);
        self.names()
            .iter()
            .any(|own| **own == *name || wildcard.as_deref() == Some(own))
    }

    /// Whether the certificate is valid, not yet valid or expired at this time.
    #[must_use]
    pub fn validity(&self, at: Timestamp) -> Validity {
        match &*self.0 {
            parsed if at < parsed.from => Validity::NotYet(parsed.from),
            parsed if at > parsed.until => Validity::Expired(parsed.until),
            _ => Validity::Valid,
        }
    }

    /// The start and the end of the certificate's validity period.
    #[must_use]
    pub fn period(&self) -> (Timestamp, Timestamp) {
        (self.0.from, self.0.until)
    }

    /// The first certificate of the chain, in DER.
    #[must_use]
    pub fn der(&self) -> &[u8] {
        self.0.certified_key.cert.first().map_or(&[], |first| first)
    }

    /// All certificates of the chain, in the order in which clients get them.
    #[must_use]
    pub fn chain(&self) -> &[CertificateDer<'static>] {
        &self.0.certified_key.cert
    }

    /// The channel binding `tls-server-end-point`; not defined for signatures without a hash (Ed25519). RFC 5929 §4.1
    #[must_use]
    pub fn end_point(&self) -> Option<&[u8]> {
        self.0.end_point.as_deref()
    }

    /// Whether the certificate's key is an RSA key.
    #[must_use]
    pub fn is_rsa(&self) -> bool {
        self.0.certified_key.key.algorithm() == SignatureAlgorithm::RSA
    }

    /// Whether the certificate is signed with its own key, so that clients trust it only if they were told to.
    #[doc(hidden)]
    #[must_use]
    pub fn is_self_signed(&self) -> bool {
        self.0.is_self_signed
    }

    pub(super) fn certified_key(&self) -> &Arc<CertifiedKey> {
        &self.0.certified_key
    }

    /// Whether a client supports the certificate's type of key.
    pub(super) fn is_supported_by(&self, hello: &ClientHello<'_>) -> bool {
        offer::accepts_key(hello, &*self.0.certified_key.key)
    }
}

/// The wildcard name that is valid for a host name; it stands for exactly one label. RFC 9525 §6.3
pub(super) fn wildcard_for(name: &str) -> Option<String> {
    name.split_once('.').map(|(_, rest)| format!("*.{rest}"))
}

/// A private authority may have the same subject as the certificates that it issues, so the signature decides. If its algorithm is
/// unknown, equal names suffice.
fn is_self_signed(leaf: &X509Certificate<'_>) -> bool {
    leaf.subject() == leaf.issuer()
        && !matches!(
            leaf.verify_signature(None),
            Err(X509Error::SignatureVerificationError)
        )
}

/// The valid DNS names of a certificate.
fn names(leaf: &X509Certificate<'_>) -> Vec<Box<str>> {
    let extension = leaf.subject_alternative_name().ok().flatten();
    let general = extension.iter().flat_map(|names| &names.value.general_names);
    general
        .filter_map(|name| match name {
            GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
            _ => None,
        })
        .filter(|name| {
            let rest = name.strip_prefix("*.").unwrap_or(name);
            DomainName::parse(rest.as_bytes()).is_ok()
        })
        .map(String::into_boxed_str)
        .collect()
}

/// The hash of a certificate with the algorithm of its signature, but SHA-256 instead of MD5 and SHA-1.
fn end_point(certificate: &[u8], signature: &AlgorithmIdentifier<'_>) -> Option<Box<[u8]>> {
    let hash = match signature.algorithm.to_id_string().as_str() {
        // RSA (RFC 8017 §A.2.4) with MD5, SHA-1, SHA-256; ECDSA (RFC 5758 §3.2) with SHA-1, SHA-256.
        "1.2.840.113549.1.1.4"
        | "1.2.840.113549.1.1.5"
        | "1.2.840.113549.1.1.11"
        | "1.2.840.10045.4.1"
        | "1.2.840.10045.4.3.2" => &digest::SHA256,
        "1.2.840.113549.1.1.12" | "1.2.840.10045.4.3.3" => &digest::SHA384,
        "1.2.840.113549.1.1.13" | "1.2.840.10045.4.3.4" => &digest::SHA512,
        // RSASSA-PSS names its hash in the parameters. RFC 4055 §3.1
        "1.2.840.113549.1.1.10" => {
            let parameters = RsaSsaPssParams::try_from(signature.parameters.as_ref()?).ok()?;
            match parameters.hash_algorithm_oid().to_id_string().as_str() {
                "1.3.14.3.2.26" | "2.16.840.1.101.3.4.2.1" => &digest::SHA256,
                "2.16.840.1.101.3.4.2.2" => &digest::SHA384,
                "2.16.840.1.101.3.4.2.3" => &digest::SHA512,
                _ => return None,
            }
        }
        _ => return None,
    };
    Some(digest::digest(hash, certificate).as_ref().into())
}

/// Converts seconds since 1970. Earlier times become 1970.
fn timestamp(seconds: i64) -> Timestamp {
    Timestamp::from_secs(u64::try_from(seconds).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    fn pair(names: &[&str], algorithm: &'static rcgen::SignatureAlgorithm) -> (String, String) {
        let key = KeyPair::generate_for(algorithm).unwrap();
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let mut params = CertificateParams::new(names).unwrap();
        params.not_before = date_time_ymd(2020, 1, 1);
        params.not_after = date_time_ymd(2030, 1, 1);
        let made = params.self_signed(&key).unwrap();
        (made.pem(), key.serialize_pem())
    }

    fn read((chain, key): &(String, String)) -> Result<Certificate, TlsError> {
        Certificate::read(chain.as_bytes(), key.as_bytes())
    }

    #[test]
    fn no_certificate_of_a_chain_from_windows_is_skipped() {
        let (first, key) = pair(&["localhost"], &rcgen::PKCS_ECDSA_P256_SHA256);
        let (second, _) = pair(&["authority"], &rcgen::PKCS_ECDSA_P256_SHA256);
        let clean = read(&(format!("{first}{second}"), key.clone())).unwrap();
        let utf16 = |text: &str| Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));

        for chain in [
            format!("\u{feff}{first}\u{feff}{second}")
                .replace('\n', "\r\n")
                .into_bytes(),
            format!("{first}{second}")
                .replace('\n', " \n\u{a0} ")
                .into_bytes(),
            format!("{}{second}", first.trim_end()).into_bytes(),
            utf16(&format!("\u{feff}{first}{second}")),
        ] {
            assert!(Certificate::read(&chain, &utf16(&key)).unwrap() == clean);
            assert_eq!(crate::tls::roots(&chain).unwrap().len(), 2);
        }
    }

    #[test]
    fn errors_name_the_cause() {
        let (certificate, key) = pair(&["localhost"], &rcgen::PKCS_ECDSA_P256_SHA256);
        let (_, other) = pair(&["localhost"], &rcgen::PKCS_ECDSA_P256_SHA256);
        let why = |certificate: &str, key: &str| {
            Certificate::read(certificate.as_bytes(), key.as_bytes())
                .map(|_| ())
                .unwrap_err()
        };
        assert!(matches!(why("", &key), TlsError::NoCertificate));
        assert!(matches!(why(&certificate, ""), TlsError::Key));
        assert!(matches!(why(&certificate, &other), TlsError::Mismatch));
        let broken = "-----BEGIN CERTIFICATE-----\n!!!\n-----END CERTIFICATE-----\n";
        assert!(matches!(why(broken, &key), TlsError::Certificate));
        let empty = "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n";
        assert!(matches!(why(empty, &key), TlsError::Malformed));
        let encrypted = key.replace(" PRIVATE", " ENCRYPTED PRIVATE");
        assert!(matches!(why(&certificate, &encrypted), TlsError::EncryptedKey));
    }

    #[test]
    fn covers_its_names_and_one_label_for_a_wildcard() {
        let names = ["MX.example.org", "*.example.net", "not a name"];
        let certificate = read(&pair(&names, &rcgen::PKCS_ECDSA_P256_SHA256)).unwrap();
        let own: Vec<&str> = certificate.names().iter().map(|name| &**name).collect();
        assert_eq!(own, ["mx.example.org", "*.example.net"]);
        for (name, is_covered) in [
            ("mx.example.org", true),
            ("a.example.net", true),
            ("example.net", false),
            ("a.b.example.net", false),
            ("example.org", false),
            ("", false),
        ] {
            assert_eq!(certificate.covers(name), is_covered, "{name}");
        }
    }

    #[test]
    fn is_valid_between_two_times() {
        let certificate = read(&pair(&["localhost"], &rcgen::PKCS_ED25519)).unwrap();
        let (from, until) = (timestamp(1_577_836_800), timestamp(1_893_456_000));
        for (seconds, expected) in [
            (1_577_836_799, Validity::NotYet(from)),
            (1_577_836_800, Validity::Valid),
            (1_893_456_000, Validity::Valid),
            (1_893_456_001, Validity::Expired(until)),
        ] {
            assert_eq!(certificate.validity(timestamp(seconds)), expected);
        }
    }

    #[test]
    fn hashes_the_end_point_like_the_signature() {
        for (algorithm, octets) in [
            (&rcgen::PKCS_ECDSA_P256_SHA256, Some(32)),
            (&rcgen::PKCS_ECDSA_P384_SHA384, Some(48)),
            (&rcgen::PKCS_ED25519, None),
        ] {
            let certificate = read(&pair(&["localhost"], algorithm)).unwrap();
            assert_eq!(certificate.end_point().map(<[u8]>::len), octets);
        }
        let certificate = read(&pair(&["localhost"], &rcgen::PKCS_ECDSA_P256_SHA256)).unwrap();
        let leaf = &certificate.certified_key().cert[0];
        let hash = digest::digest(&digest::SHA256, leaf);
        assert_eq!(certificate.end_point(), Some(hash.as_ref()));
    }
}
