//! Evaluates SPF as a receiver would after a plan, before any record is changed.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::{Mutex, PoisonError},
};

use futures_util::future::join_all;
use message::Timestamp;
use operation_schema::Problem;
use sender_auth::{AuthResult, Client, Dns, DnsFailure, DnsRecord, DnsRecords, RecordType, check_spf};
use store::record::zone::Publication;

use super::terms;
use crate::publish::hosts::own_addresses;

/// SPF's limit on DNS lookups. A sender whose evaluation needs more gets an error. RFC 7208 §4.6.4
pub(super) const MAX_LOOKUPS: usize = 10;
/// The limit for lookups that find nothing. For a sender with IPv6, each host without an AAAA record is such a lookup.
pub(super) const MAX_VOID_LOOKUPS: usize = 2;

/// Addresses that no SPF record names, so that all terms are evaluated.
const STRANGERS: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(240, 0, 0, 1)),
    IpAddr::V6(Ipv6Addr::new(0x100, 0, 0, 0, 0, 0, 0, 1)),
];
/// How many domains are evaluated at the same time.
const DOMAINS_AT_ONCE: usize = 32;

/// The hosts that a plan adds to the MX records of a domain, and deletes there.
#[derive(Clone, Copy, Default)]
pub(super) struct MxChange<'m> {
    pub(super) added: &'m [String],
    pub(super) deleted: &'m [String],
}

/// The present DNS, with the planned records in place of the published ones.
pub(super) struct Forecast<'f, D> {
    pub(super) dns: &'f D,
    /// The name that gets `record` as its SPF record, and whose MX records change.
    pub(super) name: &'f str,
    pub(super) record: &'f str,
    /// The stored state of the A and AAAA records that this server publishes for itself.
    pub(super) hosts: &'f Publication,
    pub(super) mx: MxChange<'f>,
    pub(super) now: Timestamp,
}

impl<D: Dns> Dns for Forecast<'_, D> {
    async fn lookup(&self, name: &str, kind: RecordType) -> Result<DnsRecords, DnsFailure> {
        let addresses = own_addresses(self.hosts, name);
        let records = match kind {
            RecordType::Txt if name == self.name => vec![DnsRecord::Text(self.record.into())],
            RecordType::Mx if name == self.name => self.mx_records().await?,
            RecordType::A | RecordType::Aaaa if !addresses.is_empty() => addresses
                .into_iter()
                .filter(|address| address.is_ipv4() == (kind == RecordType::A))
                .map(DnsRecord::Address)
                .collect(),
            _ => return self.dns.lookup(name, kind).await,
        };
        Ok(Some(records.into()))
    }
}

impl<D: Dns> Forecast<'_, D> {
    async fn mx_records(&self) -> Result<Vec<DnsRecord>, DnsFailure> {
        let published = self.dns.lookup(self.name, RecordType::Mx).await?;
        let mut records = published.unwrap_or_default().to_vec();
        for host in self.mx.deleted.iter().chain(self.mx.added) {
            records.retain(|record| *record != DnsRecord::Name(host.clone()));
        }
        records.extend(self.mx.added.iter().cloned().map(DnsRecord::Name));
        Ok(records)
    }

    /// The result of SPF for mail of a domain from an address.
    pub(super) async fn result(&self, domain: &str, address: IpAddr) -> AuthResult {
        self.trace(domain, address).await.result
    }

    async fn trace(&self, domain: &str, address: IpAddr) -> Trace {
        let tracer = Tracer {
            forecast: self,
            trace: Mutex::default(),
        };
        let result = evaluate(&tracer, domain, address, self.now).await;
        let mut trace = tracer.trace.into_inner().unwrap_or_else(PoisonError::into_inner);

        // Strict receivers, such as those with pyspf, also count each host of a term `mx` that has no address.
        trace.result = if trace.void_lookups > MAX_VOID_LOOKUPS {
            AuthResult::PermError
        } else {
            result
        };
        trace
    }

    /// The first of these domains whose SPF evaluation has an error in the simulated DNS `after` that it does not have now.
    pub(super) async fn find_harm(&self, after: &Self, domains: &[String]) -> Option<String> {
        for group in domains.chunks(DOMAINS_AT_ONCE) {
            let mut checks = Vec::new();
            for domain in group {
                checks.push(self.is_harmed(after, domain));
            }
            let verdicts = join_all(checks).await;
            if let Some(index) = verdicts.iter().position(|is_harmed| *is_harmed) {
                return group.get(index).cloned();
            }
        }
        None
    }

    async fn is_harmed(&self, after: &Self, domain: &str) -> bool {
        // Compare with the old SPF record under the new MX records. An error for unlisted senders that the new MX records alone cause
        // costs no mail, and must not stop the move.
        let with_old_record = Forecast {
            record: self.record,
            ..*after
        };

        for stranger in STRANGERS {
            let trace = after.trace(domain, stranger).await;
            if !trace.reads_planned_name || trace.result != AuthResult::PermError {
                continue;
            }
            if with_old_record.result(domain, stranger).await != AuthResult::PermError {
                return true;
            }

            // Even if unlisted senders already get an SPF error, the senders of the terms before that error may pass today. Check that
            // the change gives none of them an error.
            for sender in self.trace(domain, stranger).await.senders {
                if sender.is_ipv4() == stranger.is_ipv4()
                    && self.result(domain, sender).await == AuthResult::Pass
                    && after.result(domain, sender).await == AuthResult::PermError
                {
                    return true;
                }
            }
        }
        false
    }
}

/// What one evaluation of SPF has met.
#[derive(Default)]
struct Trace {
    result: AuthResult,
    /// Whether the evaluation has looked up the name whose records change.
    reads_planned_name: bool,
    void_lookups: usize,
    /// The addresses in all answers and SPF records.
    senders: Vec<IpAddr>,
}

/// Records the DNS lookups of one SPF evaluation.
struct Tracer<'t, D> {
    forecast: &'t Forecast<'t, D>,
    trace: Mutex<Trace>,
}

impl<D: Dns> Dns for Tracer<'_, D> {
    async fn lookup(&self, name: &str, kind: RecordType) -> Result<DnsRecords, DnsFailure> {
        let answer = self.forecast.lookup(name, kind).await?;
        let records = answer.as_deref().unwrap_or_default();

        let mut trace = self.trace.lock().unwrap_or_else(PoisonError::into_inner);
        trace.reads_planned_name |= name == self.forecast.name;
        if records.is_empty() && kind != RecordType::Txt {
            trace.void_lookups += 1;
        }
        for record in records {
            match record {
                DnsRecord::Address(address) => trace.senders.push(*address),
                DnsRecord::Text(text) => trace
                    .senders
                    .extend(terms::addresses(&String::from_utf8_lossy(text))),
                DnsRecord::Name(_) => {}
            }
        }
        Ok(answer)
    }
}

/// DNS with one SPF record. Every other lookup fails for the moment, so a permanent error can only come from that record.
struct LoneRecord<'r> {
    name: &'r str,
    text: &'r str,
}

impl Dns for LoneRecord<'_> {
    async fn lookup(&self, name: &str, kind: RecordType) -> Result<DnsRecords, DnsFailure> {
        if name != self.name || !matches!(kind, RecordType::Txt) {
            return Err(DnsFailure);
        }
        Ok(Some([DnsRecord::Text(self.text.as_bytes().to_vec())].into()))
    }
}

/// Whether an SPF record has valid syntax. One syntax error makes the whole record invalid. RFC 7208 §4.6
pub(super) async fn is_well_formed(name: &str, text: &str, now: Timestamp) -> bool {
    let result = evaluate(&LoneRecord { name, text }, name, Ipv4Addr::BROADCAST.into(), now).await;
    !matches!(result, AuthResult::PermError | AuthResult::None)
}

async fn evaluate(dns: &impl Dns, name: &str, address: IpAddr, now: Timestamp) -> AuthResult {
    let client = Client {
        address,
        helo: name,
        sender: "",
        receiver: name,
        now,
    };
    check_spf(dns, &client).await.outcome
}

/// Counts the lookups of all terms, also of those that an evaluation does not reach because of a macro or a broken `include`.
pub(super) async fn needs_too_many_lookups(dns: &impl Dns, record: &str) -> Result<bool, Problem> {
    let mut count = 0;
    let mut pending = terms::lookups(record);
    while let Some((mechanism, name)) = pending.pop() {
        count += 1;
        if count > MAX_LOOKUPS {
            return Ok(true);
        }
        // A name with a macro depends on the message.
        if !matches!(mechanism.as_str(), "include" | "redirect") || name.contains('%') {
            continue;
        }

        let answer = dns.lookup(&name, RecordType::Txt).await;
        for record in answer
            .map_err(|DnsFailure| unanswered(&name))?
            .unwrap_or_default()
            .iter()
        {
            if let DnsRecord::Text(text) = record
                && text.to_ascii_lowercase().starts_with(b"v=spf1 ")
            {
                pending.extend(terms::lookups(&String::from_utf8_lossy(text)));
            }
        }
    }
    Ok(false)
}

pub(super) fn unanswered(name: &str) -> Problem {
    Problem::failed(format!(
        "the DNS lookup of {name} has failed, so the effect of the SPF record is unknown: try again"
    ))
}
