//! The HTTP APIs of providers, through `dns-update`.

use std::time::Duration;

use config::{DnsProviderConfig, DnsProviderKind as Kind};
use dns_update::{
    DnsRecord, DnsRecordType, DnsUpdater, MXRecord, SRVRecord, TLSARecord, TlsaCertUsage, TlsaMatching,
    TlsaSelector, providers::route53::Route53Config,
};
use operation_schema::Problem;

use crate::{Answer, Provider, RecordSet, canonical};

/// The library cannot give these a TLSA record.
pub(crate) const WITHOUT_TLSA: [Kind; 5] = [
    Kind::DigitalOcean,
    Kind::GoDaddy,
    Kind::Ionos,
    Kind::Linode,
    Kind::Vultr,
];

/// For one request.
const TIME: Option<Duration> = Some(Duration::from_secs(30));

/// Credentials with several parts are the words of one secret.
pub(crate) fn client(settings: &DnsProviderConfig, secret: &str) -> Result<DnsUpdater, Problem> {
    // The library would panic.
    if rustls_native_certs::load_native_certs().certs.is_empty() {
        return Err(Problem::failed(
            "the system has no root certificates: install ca-certificates, or mount them in /etc/ssl/certs",
        ));
    }

    let kind = settings.kind.ok_or_else(|| Problem::failed("it has no kind"))?;
    let words = Vec::from_iter(secret.split_whitespace());
    let client = match (kind, words.as_slice()) {
        (Kind::Bunny, [key]) => DnsUpdater::new_bunny(key, TIME),
        (Kind::Cloudflare, [token]) => DnsUpdater::new_cloudflare(token, TIME),
        (Kind::Desec, [token]) => DnsUpdater::new_desec(token, TIME),
        (Kind::DigitalOcean, [token]) => DnsUpdater::new_digitalocean(token, TIME),
        (Kind::Gandi, [token]) => DnsUpdater::new_gandiv5(token, TIME),
        (Kind::GoDaddy, [key, secret]) => DnsUpdater::new_godaddy(key, secret, TIME),
        (Kind::Hetzner, [token]) => DnsUpdater::new_hetzner(token, TIME),
        (Kind::Infomaniak, [token]) => DnsUpdater::new_infomaniak(token, TIME),
        (Kind::Ionos, [key]) => DnsUpdater::new_ionos(key, TIME),
        (Kind::Linode, [token]) => DnsUpdater::new_linode(token, TIME),
        (Kind::Netcup, [customer, key, password]) => DnsUpdater::new_netcup(customer, key, password, TIME),
        (Kind::Ovh, [endpoint, key, secret, consumer]) => {
            let endpoint = endpoint.parse().map_err(|_| wrong_form(kind))?;
            DnsUpdater::new_ovh(key, secret, consumer, endpoint, TIME)
        }
        (Kind::Porkbun, [key, secret]) => DnsUpdater::new_porkbun(key, secret, TIME),
        (Kind::PowerDns, [key]) => DnsUpdater::new_pdns(
            key,
            settings.url.as_ref().map(ToString::to_string),
            None::<&str>,
            TIME,
        ),
        (Kind::Route53, [key, secret]) => DnsUpdater::new_route53(Route53Config {
            access_key_id: key.to_string(),
            secret_access_key: secret.to_string(),
            session_token: None,
            region: None,
            hosted_zone_id: None,
            private_zone_only: None,
            endpoint: None,
        }),
        (Kind::Scaleway, [token]) => DnsUpdater::new_scaleway(token, TIME),
        (Kind::Vultr, [key]) => DnsUpdater::new_vultr(key, TIME),
        _ => return Err(wrong_form(kind)),
    };
    Ok(client?)
}

fn wrong_form(kind: Kind) -> Problem {
    let form = match kind {
        Kind::GoDaddy | Kind::Porkbun | Kind::Route53 => "KEY SECRET",
        Kind::Netcup => "CUSTOMER KEY PASSWORD",
        Kind::Ovh => "ovh-eu|ovh-ca|ovh-us APPLICATION-KEY APPLICATION-SECRET CONSUMER-KEY",
        _ => "the token alone",
    };
    Problem::failed(format!("the secret for {kind} must be {form}"))
}

impl Provider for DnsUpdater {
    fn list<'a>(&'a self, set: &'a RecordSet<'a>) -> Answer<'a, Vec<String>> {
        Box::pin(async move {
            let records = self
                .list_rrset(set.name, record_type(set.kind)?, set.zone.as_str())
                .await?;
            Ok(records
                .iter()
                .map(|record| canonical(set.kind, &record.to_string()))
                .collect())
        })
    }

    fn change<'a>(
        &'a self,
        set: &'a RecordSet<'a>,
        add: &'a [String],
        delete: &'a [String],
    ) -> Answer<'a, ()> {
        Box::pin(async move {
            let kind = record_type(set.kind)?;
            let zone = set.zone.as_str();
            let new = add
                .iter()
                .map(|value| record(kind, value))
                .collect::<Result<Vec<_>, _>>()?;

            // A name can have only one alias.
            if kind == DnsRecordType::CNAME {
                return Ok(self.set_rrset(set.name, kind, set.ttl, new, zone).await?);
            }

            if !new.is_empty() {
                self.add_to_rrset(set.name, kind, set.ttl, new, zone).await?;
            }
            if !delete.is_empty() {
                // In the provider's own spelling.
                let mut old = self.list_rrset(set.name, kind, zone).await?;
                old.retain(|record| delete.contains(&canonical(set.kind, &record.to_string())));
                self.remove_from_rrset(set.name, kind, old, zone).await?;
            }
            Ok(())
        })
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
