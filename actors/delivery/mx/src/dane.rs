//! DANE for SMTP (RFC 7672): TLSA records say which certificate a mail server has.

use aws_lc_rs::digest;
use hickory_resolver::proto::rr::rdata::{
    TLSA,
    tlsa::{CertUsage, Matching, Selector},
};
use net::{DnsError, Resolver};
use rustls::pki_types::ServerName;

use crate::route::MxHost;

/// The most TLSA records of a host that are used. Each may cost a hash of every certificate.
const MAX_RECORDS: usize = 32;

/// The TLSA records of a host.
pub(crate) struct Tlsa {
    /// The TLSA base domain: the host's name or, if that is an alias, the name of its target (RFC 7672 §2.2.2).
    pub(crate) base: ServerName<'static>,
    /// The records that are usable for SMTP. If there are none, TLS is required, but the certificate is not checked (RFC 7672
    /// §2.2).
    pub(crate) usable: Vec<TLSA>,
}

/// Looks up the TLSA records of a host. `None` if it does not use DANE.
///
/// Only hosts whose addresses are signed with DNSSEC are asked: the DNS servers of many others do not answer such queries (§2.2.2).
///
/// # Errors
/// Fails with [`DnsError`] if the lookup fails. The host must then not be used, since an attacker can suppress the answer.
pub(crate) async fn look_up(dns: &Resolver, host: &MxHost, port: u16) -> Result<Option<Tlsa>, DnsError> {
    if !host.is_secure {
        return Ok(None);
    }
    for base in host.alias_of.iter().chain([&host.name]) {
        let answer = dns.tlsa(&base.to_str(), port).await?;
        if answer.is_secure {
            let usable = answer.records.into_iter().filter(is_usable_tlsa);
            return Ok(Some(Tlsa {
                base: base.clone(),
                usable: usable.take(MAX_RECORDS).collect(),
            }));
        }
    }
    Ok(None)
}

/// Whether senders use a TLSA record. PKIX-TA(0) and PKIX-EE(1) have no meaning for SMTP (§3.1.3).
pub fn is_usable_tlsa(record: &TLSA) -> bool {
    matches!(record.cert_usage, CertUsage::DaneTa | CertUsage::DaneEe)
        && matches!(record.selector, Selector::Full | Selector::Spki)
        && match record.matching {
            Matching::Raw => true,
            Matching::Sha256 => record.cert_data.len() == digest::SHA256_OUTPUT_LEN,
            Matching::Sha512 => record.cert_data.len() == digest::SHA512_OUTPUT_LEN,
            _ => false,
        }
}
