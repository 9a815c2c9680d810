//! Compares certificates with TLSA records. RFC 7672 §3

use aws_lc_rs::digest;
use hickory_resolver::proto::rr::rdata::{
    TLSA,
    tlsa::{CertUsage, Matching, Selector},
};
use rustls::pki_types::CertificateDer;

use super::server_key;

/// Whether one of the TLSA records with this usage matches the certificate.
pub(super) fn matches(records: &[TLSA], usage: CertUsage, certificate: &CertificateDer<'_>) -> bool {
    let key = server_key::of(certificate);
    records
        .iter()
        .filter(|record| record.cert_usage == usage)
        .any(|record| {
            let selected: &[u8] = match (record.selector, &key) {
                (Selector::Full, _) => certificate,
                (Selector::Spki, Ok(key)) => key,
                _ => return false,
            };
            match record.matching {
                Matching::Raw => record.cert_data == selected,
                Matching::Sha256 => record.cert_data == digest::digest(&digest::SHA256, selected).as_ref(),
                Matching::Sha512 => record.cert_data == digest::digest(&digest::SHA512, selected).as_ref(),
                _ => false,
            }
        })
}

/// The CA certificates that TLSA records contain in full. Servers need not send these certificates.
pub(super) fn anchors(records: &[TLSA]) -> impl Iterator<Item = CertificateDer<'_>> {
    records
        .iter()
        .filter(|record| {
            record.cert_usage == CertUsage::DaneTa
                && record.selector == Selector::Full
                && record.matching == Matching::Raw
        })
        .map(|record| CertificateDer::from_slice(&record.cert_data))
}
