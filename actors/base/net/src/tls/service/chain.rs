//! Path validation (RFC 5280 §6) for the server certificates that rustls does not take. Authorities with name constraints are
//! not followed here.

use rustls::{
    CertificateError, Error,
    crypto::WebPkiSupportedAlgorithms,
    pki_types::{CertificateDer, UnixTime},
};
use x509_parser::{
    asn1_rs::{Any, FromDer as _},
    certificate::X509Certificate,
    extensions::ParsedExtension,
    parse_x509_certificate,
    x509::X509Version,
};

use crate::tls::server_key;

/// The most intermediate certificates in a chain. This limit also ends a chain that loops.
const MAX_INTERMEDIATES: u32 = 6;

pub(super) fn parse(certificate: &[u8]) -> Result<X509Certificate<'_>, CertificateError> {
    match parse_x509_certificate(certificate) {
        Ok(([], parsed)) => Ok(parsed),
        _ => Err(CertificateError::BadEncoding),
    }
}

/// Whether a server certificate has version 1 or is marked as a CA, which rustls refuses. `openssl x509 -req` makes certificates of
/// version 1, and `openssl req -x509` marks each as an authority.
pub(super) fn is_irregular(server: &X509Certificate<'_>) -> bool {
    server.version() == X509Version::V1 || server.is_ca()
}

/// Whether a certificate has name constraints. One that cannot be parsed is assumed to have them.
pub(super) fn constrains_names(certificate: &CertificateDer<'_>) -> bool {
    !parse(certificate).is_ok_and(|parsed| matches!(parsed.name_constraints(), Ok(None)))
}

/// Checks that a server may present this certificate now.
pub(super) fn check_server(certificate: &X509Certificate<'_>, now: UnixTime) -> Result<(), CertificateError> {
    check_usable(certificate, now)?;
    for extension in certificate.extensions() {
        if let ParsedExtension::NSCertType(kind) = extension.parsed_extension()
            && !kind.ssl_server()
        {
            return Err(CertificateError::InvalidPurpose);
        }
    }

    match certificate.key_usage() {
        Ok(None) => Ok(()),
        Ok(Some(usage))
            if usage.value.digital_signature()
                || usage.value.key_encipherment()
                || usage.value.key_agreement() =>
        {
            Ok(())
        }
        _ => Err(CertificateError::InvalidPurpose),
    }
}

/// Whether a trusted certificate may vouch for servers now. Old authorities have no basic constraints.
pub(super) fn may_issue(certificate: &X509Certificate<'_>, now: UnixTime) -> bool {
    let is_authority = match (certificate.basic_constraints(), certificate.key_usage()) {
        (Err(_), _) | (_, Err(_)) => false,
        (_, Ok(Some(usage))) if !usage.value.key_cert_sign() => false,
        (Ok(Some(constraints)), _) => constraints.value.ca,
        (Ok(None), Ok(Some(_))) => true,
        (Ok(None), Ok(None)) => {
            certificate.version() == X509Version::V1
                && certificate.subject().as_raw() == certificate.issuer().as_raw()
        }
    };
    is_authority && check_usable(certificate, now).is_ok()
}

/// The checks that are the same for servers and their authorities.
fn check_usable(certificate: &X509Certificate<'_>, now: UnixTime) -> Result<(), CertificateError> {
    let now = now.as_secs().cast_signed();
    if now < certificate.validity().not_before.timestamp() {
        return Err(CertificateError::NotValidYet);
    }
    if now > certificate.validity().not_after.timestamp() {
        return Err(CertificateError::Expired);
    }

    for extension in certificate.extensions() {
        let is_unknown = matches!(
            extension.parsed_extension(),
            ParsedExtension::UnsupportedExtension { .. } | ParsedExtension::ParseError { .. }
        );
        if extension.critical && is_unknown {
            return Err(CertificateError::UnhandledCriticalExtension);
        }
    }

    match certificate.extended_key_usage() {
        Ok(None) => Ok(()),
        Ok(Some(usage)) if usage.value.server_auth => Ok(()),
        _ => Err(CertificateError::InvalidPurpose),
    }
}

/// Follows the issuers from the server's certificate to a trusted one.
pub(super) fn verify(
    server: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    trusted: &[CertificateDer<'_>],
    now: UnixTime,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<(), Error> {
    let mut current = parse(server)?;
    for depth in 0..=MAX_INTERMEDIATES {
        if find_issuer(&current, trusted, depth, now, algorithms).is_some() {
            return Ok(());
        }
        match find_issuer(&current, intermediates, depth, now, algorithms) {
            // Only a trusted authority may lack basic constraints, or any server could issue certificates.
            Some(issuer) if issuer.is_ca() => current = issuer,
            _ => break,
        }
    }
    Err(CertificateError::UnknownIssuer.into())
}

/// Finds the issuer of a certificate among the candidates. `depth` is the number of intermediates between the issuer and the
/// server.
fn find_issuer<'a>(
    certificate: &X509Certificate<'_>,
    candidates: &'a [CertificateDer<'_>],
    depth: u32,
    now: UnixTime,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Option<X509Certificate<'a>> {
    for candidate in candidates {
        let Ok(issuer) = parse(candidate) else {
            continue;
        };
        let max_depth = match issuer.basic_constraints() {
            Ok(Some(constraints)) => constraints.value.path_len_constraint,
            _ => None,
        };

        if issuer.subject().as_raw() == certificate.issuer().as_raw()
            && may_issue(&issuer, now)
            && !constrains_names(candidate)
            && max_depth.is_none_or(|max| depth <= max)
            && has_signed(&issuer, certificate, algorithms)
        {
            return Some(issuer);
        }
    }
    None
}

fn has_signed(
    issuer: &X509Certificate<'_>,
    certificate: &X509Certificate<'_>,
    algorithms: &WebPkiSupportedAlgorithms,
) -> bool {
    let key = issuer.public_key();
    let Some(key_algorithm) = server_key::algorithm_of(key.raw) else {
        return false;
    };
    let Some(signature_algorithm) = signature_algorithm_of(certificate.as_raw()) else {
        return false;
    };

    let signed = certificate.tbs_certificate.as_ref();
    let signature = &certificate.signature_value.data;
    algorithms.all.iter().any(|algorithm| {
        algorithm.public_key_alg_id().as_ref() == key_algorithm
            && algorithm.signature_alg_id().as_ref() == signature_algorithm
            && algorithm
                .verify_signature(&key.subject_public_key.data, signed, signature)
                .is_ok()
    })
}

/// The encoded signature algorithm of a certificate: the content of its second field. RFC 5280 §4.1
fn signature_algorithm_of(certificate: &[u8]) -> Option<&[u8]> {
    let fields = Any::from_der(certificate).ok()?.1.data;
    let after_first = Any::from_der(fields).ok()?.0;
    Some(Any::from_der(after_first).ok()?.1.data)
}
