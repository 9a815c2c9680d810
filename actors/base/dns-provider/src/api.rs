//! The HTTP APIs of those providers for which `hosted` has no client, through `dns-update`.
//!
//! The library has no ids of records, and takes a deletion that matches nothing for a success. The module `guard` notices such a
//! deletion.

use std::time::Duration;

use config::{DnsProviderConfig, DnsProviderKind as Kind};
use dns_update::{
    DnsRecord, DnsRecordType, DnsUpdater, MXRecord, SRVRecord, TLSARecord, TlsaCertUsage, TlsaMatching,
    TlsaSelector,
};
use operation_schema::Problem;

use crate::{
    provider::{Answer, Edit, Listed, Provider, RecordSet, wrong_form},
    spelling::from_api,
};

/// These providers, or the library's clients for them, take no TLSA record.
pub(crate) const WITHOUT_TLSA: [Kind; 5] = [
    Kind::DigitalOcean,
    Kind::GoDaddy,
    Kind::Ionos,
    Kind::Linode,
    Kind::Vultr,
];

/// The timeout for one API request.
const TIME: Option<Duration> = Some(Duration::from_secs(30));

/// Makes the library's client for a provider. If the provider needs several credentials, they are the words of `secret`.
pub(crate) fn client(settings: &DnsProviderConfig, secret: &str) -> Result<DnsUpdater, Problem> {
    // Without any CA certificates on the system, `dns-update` would panic.
    if rustls_native_certs::load_native_certs().certs.is_empty() {
        return Err(Problem::failed(
            "the system has no root certificates: install ca-certificates, or mount them in /etc/ssl/certs",
        ));
    }

    let kind = settings.kind.ok_or_else(|| Problem::failed("it has no kind"))?;
    let words = Vec::from_iter(secret.split_whitespace());
    let client = match (kind, words.as_slice()) {
        (Kind::Bunny, [key]) => DnsUpdater::new_bunny(key, TIME),
        (Kind::Gandi, [token]) => DnsUpdater::new_gandiv5(token, TIME),
        (Kind::GoDaddy, [key, secret]) => DnsUpdater::new_godaddy(key, secret, TIME),
        (Kind::Infomaniak, [token]) => DnsUpdater::new_infomaniak(token, TIME),
        (Kind::Ionos, [key]) => DnsUpdater::new_ionos(key, TIME),
        (Kind::Linode, [token]) => DnsUpdater::new_linode(token, TIME),
        (Kind::Netcup, [customer, key, password]) => DnsUpdater::new_netcup(customer, key, password, TIME),
        (Kind::Porkbun, [key, secret]) => DnsUpdater::new_porkbun(key, secret, TIME),
        (Kind::PowerDns, [key]) => DnsUpdater::new_pdns(
            key,
            settings.url.as_ref().map(ToString::to_string),
            None::<&str>,
            TIME,
        ),
        (Kind::Scaleway, [token]) => DnsUpdater::new_scaleway(token, TIME),
        (Kind::Vultr, [key]) => DnsUpdater::new_vultr(key, TIME),
        _ => return Err(wrong_form(kind)),
    };
    Ok(client?)
}

impl Provider for DnsUpdater {
    fn list<'a>(&'a mut self, set: &'a RecordSet<'a>) -> Answer<'a, Vec<Listed>> {
        Box::pin(async move {
            let records = self
                .list_rrset(set.name, record_type(set.kind)?, set.zone.as_str())
                .await?;
            Ok(set.distinct_records(
                records
                    .iter()
                    .map(|record| from_api(set.kind, &record.to_string())),
            ))
        })
    }

    fn change<'a>(&'a mut self, set: &'a RecordSet<'a>, edit: &'a Edit) -> Answer<'a, ()> {
        Box::pin(async move {
            let kind = record_type(set.kind)?;
            let zone = set.zone.as_str();
            let new = edit
                .add
                .iter()
                .map(|value| record(kind, value))
                .collect::<Result<Vec<_>, _>>()?;

            // A name can have only one CNAME record, so the whole set is replaced.
            if kind == DnsRecordType::CNAME {
                return Ok(self.set_rrset(set.name, kind, set.ttl, new, zone).await?);
            }

            if !new.is_empty() {
                self.add_to_rrset(set.name, kind, set.ttl, new, zone).await?;
            }
            if !edit.delete.is_empty() {
                // List the records first, so that they are deleted in the provider's own spelling.
                let mut old = self.list_rrset(set.name, kind, zone).await?;
                old.retain(|record| edit.deletes(&from_api(set.kind, &record.to_string())));
                self.remove_from_rrset(set.name, kind, old, zone).await?;
            }
            Ok(())
        })
    }

    fn can_replace(&self) -> bool {
        false
    }
}

fn record_type(kind: &str) -> Result<DnsRecordType, Problem> {
    use DnsRecordType::{A, AAAA, CNAME, MX, SRV, TLSA, TXT};
    [A, AAAA, CNAME, MX, SRV, TLSA, TXT]
        .into_iter()
        .find(|known| known.as_str() == kind)
        .ok_or_else(|| Problem::failed("that type is not supported"))
}

fn record(kind: DnsRecordType, value: &str) -> Result<DnsRecord, Problem> {
    let words = Vec::from_iter(value.trim_end_matches('.').split(' '));
    Ok(match (kind, words.as_slice()) {
        (DnsRecordType::TXT, _) => DnsRecord::TXT(value.to_owned()),
        (DnsRecordType::A, _) => DnsRecord::A(value.parse()?),
        (DnsRecordType::AAAA, _) => DnsRecord::AAAA(value.parse()?),
        (DnsRecordType::CNAME, [host]) => DnsRecord::CNAME(host.to_string()),
        (DnsRecordType::MX, [priority, host]) => DnsRecord::MX(MXRecord {
            priority: priority.parse()?,
            exchange: host.to_string(),
        }),
        (DnsRecordType::SRV, [priority, weight, port, host]) => DnsRecord::SRV(SRVRecord {
            priority: priority.parse()?,
            weight: weight.parse()?,
            port: port.parse()?,
            target: host.to_string(),
        }),
        (DnsRecordType::TLSA, ["3", "1", "1", digest]) => DnsRecord::TLSA(TLSARecord {
            cert_usage: TlsaCertUsage::DaneEe,
            selector: TlsaSelector::Spki,
            matching: TlsaMatching::Sha256,
            cert_data: data_encoding::HEXLOWER.decode(digest.as_bytes())?,
        }),
        _ => return Err(Problem::failed(format!("{value} is not supported"))),
    })
}
