//! DNS for the checks: cached, and with one deadline for many lookups.
//!
//! DNSSEC of these lookups is left to the servers in `outbound.dns`.

use std::{sync::OnceLock, time::Duration};

use config::Config;
use hickory_resolver::proto::rr::{self, Name, RData};
use net::{DnsSettings, Resolver};
use sender_auth::{Dns, DnsFailure, DnsRecord, DnsRecords, RecordType};
use telemetry::INBOUND_LOOKUPS_FAILED;
use tokio::time::{Instant, timeout_at};

/// The most DNS lookups of a listener at the same time. The limit is high, because senders can name zones that never answer.
const MAX_LOOKUPS: usize = 1024;
/// How long a DNS server may take for a query, as in the C library.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// A resolver that is made for the first lookup. It leaves DNSSEC to the DNS server, and shares neither cache nor limit with
/// outgoing mail.
pub(crate) struct LazyResolver {
    settings: DnsSettings,
    resolver: OnceLock<Resolver>,
}

/// Lookups that fail when a deadline has passed.
pub(crate) struct TimedDns<'r> {
    resolver: &'r LazyResolver,
    deadline: Instant,
}

impl LazyResolver {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            settings: DnsSettings {
                timeout: QUERY_TIMEOUT,
                ..DnsSettings::of(config)
            },
            resolver: OnceLock::new(),
        }
    }

    pub(crate) fn within(&self, limit: Duration) -> TimedDns<'_> {
        TimedDns {
            resolver: self,
            deadline: Instant::now() + limit,
        }
    }

    fn get(&self) -> Option<&Resolver> {
        self.resolver.get().or_else(|| {
            let made = Resolver::new(&self.settings, false)
                .inspect_err(|why| {
                    tracing::error!(target: "angarium::smtp", %why, "cannot check senders; see outbound.dns");
                })
                .ok()?;
            Some(self.resolver.get_or_init(|| made.with_max_lookups(MAX_LOOKUPS)))
        })
    }
}

impl Dns for TimedDns<'_> {
    async fn lookup(&self, name: &str, kind: RecordType) -> Result<DnsRecords, DnsFailure> {
        let dns = SenderDns(self.resolver.get().ok_or(DnsFailure)?);
        let answer = timeout_at(self.deadline, dns.lookup(name, kind))
            .await
            .unwrap_or(Err(DnsFailure));
        answer.inspect_err(|_| INBOUND_LOOKUPS_FAILED.count(1))
    }
}

/// Lets SPF, DKIM and DMARC use any resolver.
pub struct SenderDns<'r>(pub &'r Resolver);

impl Dns for SenderDns<'_> {
    async fn lookup(&self, name: &str, kind: RecordType) -> Result<DnsRecords, DnsFailure> {
        let Ok(labels) = Name::from_labels(name.split('.').map(str::as_bytes)) else {
            // A name that cannot be parsed cannot exist in DNS.
            return Ok(None);
        };
        let kind = match kind {
            RecordType::Txt => rr::RecordType::TXT,
            RecordType::A => rr::RecordType::A,
            RecordType::Aaaa => rr::RecordType::AAAA,
            RecordType::Mx => rr::RecordType::MX,
            RecordType::Ptr => rr::RecordType::PTR,
        };
        let read = |data: &RData| record(data).filter(|_| data.record_type() == kind);
        let answer = self
            .0
            .records(labels, kind, false, read)
            .await
            .map_err(|_| DnsFailure)?;
        Ok(answer.name_exists.then(|| answer.records.into()))
    }
}

fn record(data: &RData) -> Option<DnsRecord> {
    let name = |name: &Name| DnsRecord::Name(name.to_ascii().trim_end_matches('.').to_ascii_lowercase());
    match data {
        RData::TXT(txt) => Some(DnsRecord::Text(txt.txt_data.concat())),
        RData::MX(mx) => Some(name(&mx.exchange)),
        RData::PTR(ptr) => Some(name(&ptr.0)),
        other => other.ip_addr().map(DnsRecord::Address),
    }
}
