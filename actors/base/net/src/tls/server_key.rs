//! Extracts the public key from a server's certificate, ignoring the rest of the certificate.
//!
//! rustls reads only certificates that an authority could have issued today. Mail servers also have self-signed ones of version 1
//! or with odd extensions, of which DANE (RFC 7672 §3.1.1) and opportunistic TLS need nothing but the key.

use rustls::{
    CertificateError, DigitallySignedStruct, Error, PeerMisbehaved,
    client::danger::HandshakeSignatureValid,
    crypto::WebPkiSupportedAlgorithms,
    pki_types::{CertificateDer, SubjectPublicKeyInfoDer},
    server::ParsedCertificate,
};
use x509_parser::{
    asn1_rs::{Any, FromDer as _},
    parse_x509_certificate,
    x509::SubjectPublicKeyInfo,
};

/// The certificate's public key with its algorithm. rustls' parser is tried first, so that this is the same key whose chain rustls
/// verifies.
pub(crate) fn of(certificate: &CertificateDer<'_>) -> Result<SubjectPublicKeyInfoDer<'static>, Error> {
    ParsedCertificate::try_from(certificate)
        .map(|parsed| parsed.subject_public_key_info())
        .or_else(|why| {
            let (_, parsed) = parse_x509_certificate(certificate).map_err(|_| why)?;
            Ok(parsed.public_key().raw.to_vec().into())
        })
}

/// Verifies the signature of a handshake of TLS 1.2. rustls does that with a bare key only for TLS 1.3.
pub(super) fn verify_tls12_signature(
    message: &[u8],
    key: &SubjectPublicKeyInfoDer<'_>,
    signed: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let (_, candidates) = algorithms
        .mapping
        .iter()
        .find(|(scheme, _)| *scheme == signed.scheme)
        .ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;

    let (_, parsed) = SubjectPublicKeyInfo::from_der(key).map_err(|_| CertificateError::BadEncoding)?;
    let key_algorithm = algorithm_of(key).ok_or(CertificateError::BadEncoding)?;

    // In TLS 1.2 a scheme does not name the curve, so several algorithms may belong to it.
    let algorithm = candidates
        .iter()
        .find(|candidate| candidate.public_key_alg_id().as_ref() == key_algorithm)
        .ok_or(CertificateError::BadSignature)?;
    algorithm
        .verify_signature(&parsed.subject_public_key.data, message, signed.signature())
        .map_err(|_| CertificateError::BadSignature)?;
    Ok(HandshakeSignatureValid::assertion())
}

/// The encoded algorithm identifier of a public key: the content of the first field of SubjectPublicKeyInfo. RFC 5280 §4.1
pub(super) fn algorithm_of(key: &[u8]) -> Option<&[u8]> {
    let (_, fields) = Any::from_der(key).ok()?;
    let (_, algorithm) = Any::from_der(fields.data).ok()?;
    Some(algorithm.data)
}
