//! The certificates in a `ca_file`: authorities, or the own certificates of servers.

use rustls::{
    client::verify_server_name,
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
};
use x509_parser::parse_x509_certificate;

use super::TlsFailure;

/// Whether a trusted certificate may issue others. rustls would let any trusted certificate do that. Old CA certificates have no
/// basic constraints.
pub(super) fn is_authority(certificate: &CertificateDer<'_>) -> bool {
    let Ok((_, parsed)) = parse_x509_certificate(certificate) else {
        return false;
    };
    parsed
        .basic_constraints()
        .is_ok_and(|constraints| constraints.is_none_or(|it| it.value.ca))
}

/// Checks the dates and the name of a known certificate that a server presents as its own. Self-signed certificates often have only
/// a common name.
pub(super) fn verify(
    certificate: &CertificateDer<'_>,
    name: &ServerName<'_>,
    now: UnixTime,
) -> Result<(), TlsFailure> {
    let (_, parsed) = parse_x509_certificate(certificate)
        .map_err(|error| TlsFailure::Untrusted(error.to_string().into()))?;
    if i128::from(parsed.validity().not_after.timestamp()) < i128::from(now.as_secs()) {
        return Err(TlsFailure::Expired);
    }

    let mut common_names = parsed
        .subject()
        .iter_common_name()
        .filter_map(|it| it.as_str().ok());
    if common_names.any(|it| it.eq_ignore_ascii_case(&name.to_str())) {
        return Ok(());
    }
    Ok(verify_server_name(
        &ParsedCertificate::try_from(certificate)?,
        name,
    )?)
}
