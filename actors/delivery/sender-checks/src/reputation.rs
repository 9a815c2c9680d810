//! What DNS says about a client: block lists and allow lists (RFC 5782), its reverse name (RFC 8601 §3), its name in EHLO.

use std::{collections::BTreeMap, net::IpAddr};

use config::{DnsList, InboundAction, InboundConfig};
use futures_util::future::{OptionFuture, join_all};
use message::DomainName;
use sender_auth::{Client, Dns, DnsFailure, DnsRecord, RecordType, reverse_name};
use spam_signals::Points;
use telemetry::{
    INBOUND_CLIENTS_BAD_HELO, INBOUND_CLIENTS_BLOCKED, INBOUND_CLIENTS_UNNAMED, INBOUND_LISTS_FAILED,
};

use crate::{
    dns_lists::{entry_of, is_listed},
    policy::FailedCheck,
};

/// The most reverse DNS names of an address that are tried, as in RFC 7208 §4.6.4.
const MAX_REVERSE_NAMES: usize = 10;

/// Whether a client passes a check, if that can be found out.
type Checked = Result<bool, DnsFailure>;

#[derive(Debug, Default)]
pub(crate) struct Reputation {
    /// The checks that the client has failed. Certain failures come before those that a DNS error may have caused.
    pub(crate) failed: Vec<FailedCheck>,
    /// The results of the checks, for the message's trail (its history in the store).
    pub(crate) notes: Vec<String>,
    /// Whether the allow lists outweigh the block lists.
    pub(crate) is_allowed: bool,
    /// The client's forward-confirmed reverse DNS name.
    pub(crate) name: Option<String>,
    /// Whether DNS has confirmed that the client has no reverse name.
    pub(crate) is_unnamed: bool,
    /// The scoring DNS lists that list the client, each with its points.
    pub(crate) listings: Vec<(String, Points)>,
}

impl Reputation {
    /// Runs the DNS checks of a client. Makes no lookup for a check that is off. With `wants_name` the reverse name is looked up
    /// even if no check needs it.
    pub(crate) async fn check(
        dns: &impl Dns,
        settings: &InboundConfig,
        lists: &BTreeMap<String, DnsList>,
        client: &Client<'_>,
        wants_name: bool,
    ) -> Self {
        let wants_name = wants_name || settings.reverse_name.is_some() || settings.greylisting;
        let entry = entry_of(client.address);
        let of_addresses = lists.values().filter(|list| !list.links);
        let (listings, name, helo) = tokio::join!(
            join_all(of_addresses.map(|list| is_listed(dns, list, &entry))),
            OptionFuture::from(wants_name.then(|| confirmed_name(dns, client.address))),
            OptionFuture::from(settings.helo.map(|_| has_valid_helo(dns, client))),
        );
        let mut reputation = Self::default();
        reputation.weigh(settings, lists, listings);
        let named = name.map(|found| {
            reputation.name = found?;
            reputation.is_unnamed = reputation.name.is_none();
            Ok(reputation.name.is_some())
        });
        if let Some((action, checked)) = settings.reverse_name.zip(named) {
            INBOUND_CLIENTS_UNNAMED.count(matches!(checked, Ok(false)).into());
            reputation.record(
                "iprev",
                checked,
                action,
                "7.25",
                "no reverse name leads back to the client",
            );
        }
        if let Some((action, checked)) = settings.helo.zip(helo) {
            INBOUND_CLIENTS_BAD_HELO.count(matches!(checked, Ok(false)).into());
            reputation.record(
                "helo",
                checked,
                action,
                "7.1",
                "the name in EHLO is not a valid name of the client",
            );
        }
        reputation.failed.sort_by_key(|failed| !failed.is_certain);
        reputation
    }

    fn weigh(&mut self, settings: &InboundConfig, lists: &BTreeMap<String, DnsList>, listings: Vec<Checked>) {
        let (mut score, mut unknown_credit) = (0, 0);
        let (mut blocking, mut notes) = (Vec::new(), String::new());
        for ((name, list), listing) in lists.iter().filter(|(_, list)| !list.links).zip(listings) {
            match listing {
                Ok(false) => {}
                Ok(true) if list.points > 0 => self
                    .listings
                    .push((name.clone(), Points::tenths(10 * list.points))),
                Ok(true) => {
                    score += list.weight;
                    blocking.extend((list.weight > 0).then_some(name.as_str()));
                    notes += &format!(" {name}={:+}", list.weight);
                }
                Err(DnsFailure) => {
                    INBOUND_LISTS_FAILED.count(1);
                    unknown_credit += list.weight.min(0);
                    notes += &format!(" {name}=temperror");
                }
            }
        }
        if !notes.is_empty() {
            self.notes.push(format!("DNS lists:{notes}"));
        }
        self.is_allowed = score < 0;
        if score >= settings.block_threshold {
            INBOUND_CLIENTS_BLOCKED.count(1);
            let why = format!("the client is listed by {}", blocking.join(", "));
            let mut failed = FailedCheck::new(settings.blocked, "7.1", why);
            failed.is_certain = score + unknown_credit >= settings.block_threshold;
            self.failed.push(failed);
        }
    }

    fn record(
        &mut self,
        check: &str,
        checked: Checked,
        action: InboundAction,
        status: &'static str,
        why: &str,
    ) {
        let outcome = match checked {
            Ok(true) => "pass",
            Ok(false) => "fail",
            Err(DnsFailure) => "temperror",
        };
        self.notes.push(format!("{check}={outcome}"));
        if !matches!(checked, Ok(true)) && !self.is_allowed {
            let mut failed = FailedCheck::new(action, status, why.to_owned());
            failed.is_certain = checked.is_ok();
            self.failed.push(failed);
        }
    }
}

pub(crate) async fn addresses(
    dns: &impl Dns,
    name: &str,
    kind: RecordType,
) -> Result<Vec<IpAddr>, DnsFailure> {
    let records = dns.lookup(name, kind).await?.unwrap_or_default();
    let address = |record: &DnsRecord| match record {
        DnsRecord::Address(address) => Some(*address),
        _ => None,
    };
    Ok(records.iter().filter_map(address).collect())
}

async fn confirmed_name(dns: &impl Dns, client: IpAddr) -> Result<Option<String>, DnsFailure> {
    let kind = if client.is_ipv4() {
        RecordType::A
    } else {
        RecordType::Aaaa
    };
    let records = dns
        .lookup(&reverse_name(client), RecordType::Ptr)
        .await?
        .unwrap_or_default();
    let mut otherwise = Ok(None);
    for record in records.iter().take(MAX_REVERSE_NAMES) {
        let DnsRecord::Name(name) = record else { continue };
        match addresses(dns, name, kind).await {
            Ok(found) if found.contains(&client) => return Ok(Some(name.clone())),
            Ok(_) => {}
            Err(failure) => otherwise = Err(failure),
        }
    }
    otherwise
}

/// Whether the client's EHLO name is valid. The name need not resolve to the client's address: a mismatch is no reason to refuse
/// mail. RFC 5321 §4.1.4
async fn has_valid_helo(dns: &impl Dns, client: &Client<'_>) -> Checked {
    let name = client.helo.trim_end_matches('.').to_ascii_lowercase();
    if let Some(literal) = name.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        return Ok(literal.trim_start_matches("ipv6:").parse() == Ok(client.address));
    }
    let is_name =
        name.contains('.') && name.parse::<IpAddr>().is_err() && DomainName::parse(name.as_bytes()).is_ok();
    Ok(is_name && name != client.receiver && dns.lookup(&name, RecordType::A).await?.is_some())
}

#[cfg(test)]
mod tests {
    use message::Timestamp;
    use sender_auth::DnsRecords;

    use super::*;

    /// 192.0.2.1 is `mail.test`; the name of 192.0.2.2 does not lead back. A list named `a-b-c-d` answers a.b.c.d.
    struct TestDns;

    impl Dns for TestDns {
        async fn lookup(&self, name: &str, _: RecordType) -> Result<DnsRecords, DnsFailure> {
            let record = match name.strip_prefix("1.2.0.192.").unwrap_or(name) {
                "silent.test" => std::future::pending().await,
                "servfail.test" | "3.2.0.192.in-addr.arpa" => return Err(DnsFailure),
                "in-addr.arpa" | "2.2.0.192.in-addr.arpa" => Some(DnsRecord::Name("mail.test".into())),
                "mail.test" | "mx.test" => Some(DnsRecord::Address([192, 0, 2, 1].into())),
                list => list
                    .trim_end_matches(".test")
                    .replace('-', ".")
                    .parse()
                    .ok()
                    .map(DnsRecord::Address),
            };
            Ok(record.map(|record| [record].into()))
        }
    }

    /// The codes of the refusal, with lists of these names, weights and codes.
    async fn refusal(last_octet: u8, helo: &str, lists: &[(&str, i32, &str)]) -> String {
        let action = Some(InboundAction::Reject);
        let settings = InboundConfig {
            block_threshold: 2,
            reverse_name: action,
            helo: action,
            ..InboundConfig::default()
        };
        let lists = lists.iter().map(|&(name, weight, codes)| {
            let (zone, codes) = (
                Some(format!("{name}.test").parse().unwrap()),
                Vec::from_iter(codes.parse()),
            );
            (
                name.to_owned(),
                DnsList {
                    zone,
                    weight,
                    codes,
                    ..DnsList::default()
                },
            )
        });
        let address = [192, 0, 2, last_octet].into();
        let client = Client {
            address,
            helo,
            sender: "",
            receiver: "mx.test",
            now: Timestamp::EPOCH,
        };
        let found = Reputation::check(&TestDns, &settings, &lists.collect(), &client, false).await;
        found.failed.first().map_or_else(String::new, |failed| {
            failed.refusal().wire()[..10].trim_end().to_owned()
        })
    }

    #[tokio::test(start_paused = true)]
    async fn lists_are_weighed_and_errors_are_no_listings() {
        let check = async |lists: &[_]| refusal(1, "mail.test", lists).await;
        assert_eq!(check(&[("127-0-0-2", 1, "")]).await, "");
        assert_eq!(
            check(&[("127-0-0-2", 1, ""), ("127-0-0-3", 1, ""), ("silent", 1, "")]).await,
            "550 5.7.1"
        );
        assert_eq!(check(&[("127-0-0-2", 2, ""), ("127-0-0-3", -1, "")]).await, "");
        assert_eq!(
            check(&[("127-0-0-2", 2, ""), ("silent", -1, "")]).await,
            "451 4.4.3"
        );
        assert_eq!(check(&[("127-0-0-2", 2, "127.0.0.4/30")]).await, "");
        assert_eq!(check(&[("127-0-0-5", 2, "127.0.0.4/30")]).await, "550 5.7.1");
        assert_eq!(check(&[("127-0-0-1", 2, "127.0.0.1")]).await, "550 5.7.1");
        for list in [
            "127-255-255-254",
            "127-0-0-1",
            "127-0-0-255",
            "203-0-113-1",
            "servfail",
            "unlisted",
        ] {
            for codes in ["", "127.0.0.0/8"] {
                assert_eq!(check(&[(list, 2, codes)]).await, "", "{list}");
            }
        }
        assert_eq!(refusal(1, "pc", &[("127-0-0-2", -1, "")]).await, "");
    }

    #[tokio::test]
    async fn names_are_checked() {
        for (last_octet, helo, expected) in [
            (1, "Mail.Test.", ""),
            (1, "[192.0.2.1]", ""),
            (1, "[192.0.2.9]", "550 5.7.1"),
            (1, "192.0.2.1", "550 5.7.1"),
            (1, "MX.test", "550 5.7.1"),
            (1, "unknown.test", "550 5.7.1"),
            (1, "servfail.test", "451 4.4.3"),
            (2, "mail.test", "550 5.7.25"),
            (3, "mail.test", "451 4.4.3"),
            (3, "pc", "550 5.7.1"),
            (4, "mail.test", "550 5.7.25"),
        ] {
            assert_eq!(
                refusal(last_octet, helo, &[]).await,
                expected,
                "{last_octet} {helo}"
            );
        }
    }
}
