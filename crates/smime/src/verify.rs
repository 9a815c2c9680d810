//! Verifies a signature, and the certificate of its signer. RFC 5652 §5.6, RFC 8550 §4

use std::{borrow::Cow, time::Duration};

use aws_lc_rs::digest::digest;
use rustls_pki_types::{CertificateDer, TrustAnchor, UnixTime, pem::PemObject};
use webpki::{ALL_VERIFICATION_ALGS, EndEntityCert, Error, KeyUsage, VerifiedPath, anchor_from_trusted_cert};
use x509_parser::{
    asn1_rs::{Oid, oid},
    certificate::X509Certificate,
    extensions::{GeneralName, ParsedExtension},
    parse_x509_certificate,
    public_key::PublicKey,
};

use crate::{
    algorithm::Algorithms,
    signed_data::{DATA, SignedData, SignerId},
};

const CONTENT_TYPE: Oid<'_> = oid!(1.2.840.113549.1.9.3);
const MESSAGE_DIGEST: Oid<'_> = oid!(1.2.840.113549.1.9.4);
const EMAIL_PROTECTION: &[u8] = &oid!(raw 1.3.6.1.5.5.7.3.4);

/// The roots whose certificates are trusted.
#[derive(Clone, Debug, Default)]
pub struct Authorities {
    issuers: Vec<TrustAnchor<'static>>,
    /// Certificates whose key may not sign certificates, such as a person's self-signed one. Each vouches only for itself.
    individuals: Vec<(CertificateDer<'static>, TrustAnchor<'static>)>,
}

/// What a signature proves.
#[derive(Debug)]
pub enum Verdict {
    /// The signature proves nothing: it is unreadable, lacks its certificate, or has a weak or unknown algorithm.
    NotChecked,
    /// The content is not what was signed.
    Broken,
    /// The content is what the holder of this certificate has signed.
    Intact(Signer),
}

/// What a certificate says. Unless it is trusted, anybody may have written that.
#[derive(Debug)]
#[non_exhaustive]
pub struct Signer {
    /// The email addresses among the certificate's alternative names. Authorities do not vouch for one that is only in the subject.
    pub addresses: Vec<String>,
    /// The name of the certificate's issuer.
    pub issuer: Option<String>,
    /// Whether an authority vouches for the certificate.
    pub trust: Trust,
}

/// The result for the chain of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trust {
    /// The chain leads to one of the authorities, and allows signing mail.
    Trusted,
    /// The certificate was not valid at the given time.
    Expired,
    /// The chain is not trusted, for any reason other than expiry.
    Untrusted,
}

impl Authorities {
    /// Adds a certificate, and returns whether it is readable.
    pub fn add(&mut self, certificate: &CertificateDer<'_>) -> bool {
        let Ok(anchor) = anchor_from_trusted_cert(certificate) else {
            return false;
        };

        if may_issue(certificate) {
            self.issuers.push(anchor.to_owned());
        } else {
            self.individuals
                .push((certificate.clone().into_owned(), anchor.to_owned()));
        }
        true
    }

    /// The roots at which the chain of a signer's certificate may end.
    fn anchors_for(&self, signer: &CertificateDer<'_>) -> Cow<'_, [TrustAnchor<'static>]> {
        let mut anchors = Cow::Borrowed(self.issuers.as_slice());
        for (certificate, anchor) in &self.individuals {
            if certificate.as_ref() == signer.as_ref() {
                anchors.to_mut().push(anchor.clone());
            }
        }
        anchors
    }

    /// Adds the certificates of a PEM file, and returns whether it has any.
    pub fn add_file(&mut self, file: &[u8]) -> bool {
        let mut has_any = false;
        let text = file.strip_prefix(b"\xef\xbb\xbf").unwrap_or(file);
        for certificate in CertificateDer::pem_slice_iter(text).flatten() {
            has_any |= self.add(&certificate);
        }
        has_any
    }
}

/// Verifies the first signer. `content` is what the reader is shown, and `at` is in seconds since 1970.
#[must_use]
pub fn verify(signature: &[u8], content: &[u8], authorities: &Authorities, at: u64) -> Verdict {
    let at = UnixTime::since_unix_epoch(Duration::from_secs(at));
    check(signature, content, authorities, at).unwrap_or(Verdict::NotChecked)
}

fn check(signature: &[u8], content: &[u8], authorities: &Authorities, at: UnixTime) -> Option<Verdict> {
    let data = SignedData::parse(signature)?;
    let chain = Vec::from_iter(data.certificates.iter().map(|it| CertificateDer::from(it.whole)));
    let (encoded, certificate) = chain.iter().find_map(|encoded| {
        let (_, certificate) = parse_x509_certificate(encoded).ok()?;
        is_named(&certificate, &data.signer).then_some((encoded, certificate))
    })?;

    // Do not check RSA keys below 2048 bits: the library would report a correct signature of such a key as wrong.
    if matches!(certificate.public_key().parsed(), Ok(PublicKey::RSA(key)) if key.key_size() < 2048) {
        return None;
    }
    let signer = EndEntityCert::try_from(encoded).ok()?;
    if !is_intact(&data, &signer, content)? {
        return Some(Verdict::Broken);
    }

    let usage = KeyUsage::required_if_present(EMAIL_PROTECTION);
    let anchors = authorities.anchors_for(encoded);
    let trust = match signer.verify_for_usage(
        ALL_VERIFICATION_ALGS,
        &anchors,
        &chain,
        at,
        usage,
        None,
        Some(&check_issuers),
    ) {
        Ok(_) if may_sign(&certificate) => Trust::Trusted,
        Err(Error::CertExpired { .. } | Error::CertNotValidYet { .. }) => Trust::Expired,
        _ => Trust::Untrusted,
    };
    let issuer = certificate
        .issuer()
        .iter_common_name()
        .next()
        .and_then(|name| name.as_str().ok());
    Some(Verdict::Intact(Signer {
        addresses: addresses(&certificate),
        issuer: issuer.map(str::to_owned),
        trust,
    }))
}

fn is_named(certificate: &X509Certificate<'_>, id: &SignerId<'_>) -> bool {
    match *id {
        SignerId::IssuerAndSerial(issuer, serial) => {
            certificate.issuer().as_raw() == issuer && certificate.raw_serial() == serial
        }
        SignerId::KeyIdentifier(wanted) => {
            let mut extensions = certificate.iter_extensions().map(|it| it.parsed_extension());
            extensions.any(|it| matches!(it, ParsedExtension::SubjectKeyIdentifier(id) if id.0 == wanted))
        }
    }
}

/// Whether the signature matches the content; `None` if that cannot be determined.
fn is_intact(data: &SignedData<'_>, signer: &EndEntityCert<'_>, content: &[u8]) -> Option<bool> {
    let algorithms = Algorithms::of(data)?;
    let attributes = data.signed_attributes();
    if attributes.is_some() {
        let has_digest = data.attribute(&MESSAGE_DIGEST)? == digest(algorithms.digest, content).as_ref();
        if !has_digest || data.attribute(&CONTENT_TYPE)? != DATA.as_bytes() {
            return Some(false);
        }
    }

    for algorithm in algorithms.signatures {
        match signer.verify_signature(
            algorithm,
            attributes.as_deref().unwrap_or(content),
            data.signature,
        ) {
            Ok(()) => return Some(true),
            // With PSS the library takes only a salt as long as the digest, so a failure does not prove a change.
            Err(Error::InvalidSignatureForPublicKey) if !algorithms.is_pss => return Some(false),
            Err(_) => {}
        }
    }
    None
}

/// Whether the key usage of a certificate allows signing. RFC 8550 §4.4.2
fn may_sign(certificate: &X509Certificate<'_>) -> bool {
    match certificate.key_usage() {
        Ok(Some(usage)) => usage.value.digital_signature() || usage.value.non_repudiation(),
        Ok(None) => true,
        Err(_) => false,
    }
}

/// Checks that each issuer in a path may sign certificates, because the library ignores the key usage of authorities. After an error
/// here it tries the other paths.
fn check_issuers(path: &VerifiedPath<'_>) -> Result<(), Error> {
    if !path
        .intermediate_certificates()
        .all(|issuer| may_issue(&issuer.der()))
    {
        return Err(Error::UnknownIssuer);
    }
    Ok(())
}

/// Whether the key of a certificate may sign certificates. RFC 5280 §6.1.4 (n)
fn may_issue(encoded: &CertificateDer<'_>) -> bool {
    let Ok((_, certificate)) = parse_x509_certificate(encoded) else {
        return false;
    };
    match certificate.key_usage() {
        Ok(Some(usage)) => usage.value.key_cert_sign(),
        Ok(None) => true,
        Err(_) => false,
    }
}

fn addresses(certificate: &X509Certificate<'_>) -> Vec<String> {
    let mut addresses = Vec::new();
    if let Ok(Some(names)) = certificate.subject_alternative_name() {
        for name in &names.value.general_names {
            if let GeneralName::RFC822Name(address) = name {
                addresses.push((*address).to_owned());
            }
        }
    }
    addresses
}
