//! Lookups in DNS lists of addresses and of domains, and their test entries. RFC 5782 §5

use std::{fmt, net::IpAddr};

use config::{Config, DnsList};
use futures_util::future::join_all;
use sender_auth::{Dns, DnsFailure, RecordType, reverse_name};
use telemetry::INBOUND_LISTS_FAILED;
use tokio::time::timeout;

use crate::{dns::LazyResolver, reputation::addresses};

/// What is wrong with a DNS block list or allow list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListFault {
    /// The list has the test entry that no list may have, so it lists everything. That happens when its owner has shut it down.
    ListsEverything,
    /// The list lacks the test entry that every list must have.
    LacksTestEntry,
    /// The list does not answer, or answers with an error code.
    NoAnswer,
}

impl ListFault {
    /// Whether the list's listings are ignored because of this fault. Private lists with a weight often have no test entry.
    #[must_use]
    pub fn disables(self, list: &DnsList) -> bool {
        self != Self::LacksTestEntry || list.points > 0
    }
}

impl fmt::Display for ListFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ListsEverything => "lists everything",
            Self::LacksTestEntry => "lacks its test entry",
            Self::NoAnswer => "does not answer, or refuses this DNS server",
        })
    }
}

/// The configured lists that fail their test entries.
pub async fn faulty_lists(config: &Config) -> Vec<(&String, ListFault)> {
    let resolver = LazyResolver::new(config);
    let dns = resolver.within(config.inbound.dns_timeout);
    let faults = join_all(config.dns_lists.values().map(|list| fault(&dns, list))).await;

    let named = config.dns_lists.keys().zip(faults);
    named.filter_map(|(name, fault)| Some((name, fault?))).collect()
}

async fn fault(dns: &impl Dns, list: &DnsList) -> Option<ListFault> {
    let [always, never] = if list.links {
        ["test", "invalid"]
    } else {
        ["2.0.0.127", "1.0.0.127"]
    };
    let always = list.test_entry.as_deref().unwrap_or(always);

    let (always, never) = tokio::join!(codes(dns, list, always), codes(dns, list, never));
    match (always, never) {
        // Some lists answer an entry that they take for malformed with an error code.
        (_, Ok(codes)) if !codes.is_empty() => Some(ListFault::ListsEverything),
        (Err(DnsFailure), _) => Some(ListFault::NoAnswer),
        (Ok(codes), _) => codes.is_empty().then_some(ListFault::LacksTestEntry),
    }
}

/// The name under which a DNS list has an IP address, without the list's zone.
pub(crate) fn entry_of(address: IpAddr) -> String {
    let name = reverse_name(address);
    name.trim_end_matches(".in-addr.arpa")
        .trim_end_matches(".ip6.arpa")
        .to_owned()
}

/// Whether a list has an entry. The test entries are looked up only after a hit, because lists limit the number of queries.
pub(crate) async fn is_listed(dns: &impl Dns, list: &DnsList, entry: &str) -> Result<bool, DnsFailure> {
    let is_wanted =
        |code: &IpAddr| list.codes.is_empty() || list.codes.iter().any(|codes| codes.contains(*code));
    if !codes(dns, list, entry).await?.iter().any(is_wanted) {
        return Ok(false);
    }

    match fault(dns, list).await.filter(|fault| fault.disables(list)) {
        None => Ok(true),
        Some(ListFault::NoAnswer) => Err(DnsFailure),
        Some(ListFault::ListsEverything | ListFault::LacksTestEntry) => {
            INBOUND_LISTS_FAILED.count(1);
            Ok(false)
        }
    }
}

/// The answers of a list for an entry; none if it is not listed.
async fn codes(dns: &impl Dns, list: &DnsList, entry: &str) -> Result<Vec<IpAddr>, DnsFailure> {
    let name = format!("{entry}.{}", list.zone.as_ref().ok_or(DnsFailure)?.as_str());
    let lookup = timeout(list.timeout, addresses(dns, &name, RecordType::A));
    let codes = lookup.await.map_err(|_| DnsFailure)??;

    // A few lists give a meaning to an error code; then it is configured as a single address.
    let is_configured = |code: IpAddr| {
        list.codes
            .iter()
            .any(|codes| codes.contains(code) && codes.prefix() == 32)
    };
    if codes
        .iter()
        .any(|code| is_error_code(*code) && !is_configured(*code))
    {
        return Err(DnsFailure);
    }
    Ok(codes)
}

/// Whether a list's answer is an error code instead of a listing. Lists send such codes when they refuse a resolver or a key.
/// Addresses outside 127.0.0.0/8 come from expired zones, and from resolvers that redirect unknown names.
const fn is_error_code(code: IpAddr) -> bool {
    match code {
        IpAddr::V4(code) => {
            !code.is_loopback() || matches!(code.octets(), [_, 255, 255, _] | [_, 0, 0, 0 | 1 | 255])
        }
        IpAddr::V6(_) => true,
    }
}
