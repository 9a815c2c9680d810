//! Reads and edits the text of an SPF record. Pure.

use std::net::IpAddr;

/// A mail server whose MX record is deleted, and that must stay a sender.
pub(super) struct OldServer {
    pub(super) host: String,
    /// The server's IP addresses. Empty if the lookup has failed.
    pub(super) addresses: Vec<IpAddr>,
}

/// How a term names a server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Naming {
    /// With `a:`, which costs a lookup.
    ByName,
    /// With `ip4:` and `ip6:`.
    ByAddress,
}

/// The terms of the SPF record that this server suggests, without the version and `-all`.
pub(super) fn senders(record: &str) -> Vec<&str> {
    record.split(' ').skip(1).filter(|term| *term != "-all").collect()
}

/// The host of a term `a` in the record of `name`; `None` for other terms.
pub(super) fn host_of<'t>(term: &'t str, name: &'t str) -> Option<&'t str> {
    if term == "a" {
        return Some(name);
    }
    term.strip_prefix("a:").filter(|host| !host.contains(['/', '%']))
}

/// The term for an address. `prefix_lengths` is the end of a term `a` or `mx`, such as `/24//64`. RFC 7208 §5.6
pub(super) fn address_term(address: IpAddr, prefix_lengths: &str) -> String {
    let (of_ipv4, of_ipv6) = prefix_lengths.split_once("//").unwrap_or((prefix_lengths, ""));
    match address {
        IpAddr::V4(_) => format!("ip4:{address}{of_ipv4}"),
        IpAddr::V6(_) if of_ipv6.is_empty() => format!("ip6:{address}"),
        IpAddr::V6(_) => format!("ip6:{address}/{of_ipv6}"),
    }
}

/// The version and the terms before `all`. Receivers never reach the terms after it.
fn effective(record: &str) -> impl Iterator<Item = &str> {
    record
        .split_whitespace()
        .take_while(|term| !unqualified(term).eq_ignore_ascii_case("all"))
}

fn unqualified(term: &str) -> &str {
    term.trim_start_matches(['+', '-', '~', '?'])
}

/// The first effective term that names this sender, with any qualifier.
fn find_term<'r>(record: &'r str, sender: &str) -> Option<&'r str> {
    effective(record).find(|term| unqualified(term).eq_ignore_ascii_case(unqualified(sender)))
}

pub(super) fn has_term(record: &str, sender: &str) -> bool {
    find_term(record, sender).is_some()
}

/// The term for this sender, if its qualifier keeps the sender from passing.
pub(super) fn excluding_term<'r>(record: &'r str, sender: &str) -> Option<&'r str> {
    find_term(record, sender).filter(|term| *term != sender && term.starts_with(['-', '~', '?']))
}

/// The mechanism and the name of each term that costs a lookup, in lower case. RFC 7208 §4.6.4
pub(super) fn lookups(record: &str) -> Vec<(String, String)> {
    let mut lookups = Vec::new();
    for term in effective(record) {
        let term = unqualified(term).to_ascii_lowercase();
        let (mechanism, name) = term.split_once([':', '=', '/']).unwrap_or((&term, ""));
        if matches!(mechanism, "include" | "redirect" | "a" | "mx" | "ptr" | "exists") {
            lookups.push((mechanism.to_owned(), name.trim_end_matches('.').to_owned()));
        }
    }
    lookups
}

/// An address of each term `ip4:` and `ip6:`.
pub(super) fn addresses(record: &str) -> Vec<IpAddr> {
    let values = effective(record).filter_map(|term| term.split_once(':'));
    values
        .filter_map(|(_, network)| network.split('/').next()?.parse().ok())
        .collect()
}

/// Whether the SPF record `new` equals `old` except for further terms of the kinds that a merge adds.
pub(super) fn only_adds_senders(old: &str, new: &str, senders: &[&str]) -> bool {
    let mut old_terms = old.split_whitespace().peekable();
    let mut has_more = false;
    for term in new.split_whitespace() {
        if old_terms.next_if_eq(&term).is_some() {
            continue;
        }
        let names_server = ["a:", "ip4:", "ip6:"].iter().any(|kind| term.starts_with(kind));
        if !names_server && !senders.contains(&term) {
            return false;
        }
        has_more = true;
    }
    has_more && old_terms.next().is_none()
}

/// The position and the prefix lengths of the term that allows the domain's own MX hosts.
fn own_mx_term(record: &str, domain: &str) -> Option<(usize, String)> {
    effective(record).enumerate().find_map(|(index, term)| {
        let term = term.trim_start_matches('+').to_ascii_lowercase();
        let (mechanism, prefix_lengths) = term.split_at(term.find('/').unwrap_or(term.len()));
        let is_own_mx =
            mechanism == "mx" || mechanism.trim_end_matches('.').strip_prefix("mx:") == Some(domain);
        is_own_mx.then(|| (index, prefix_lengths.to_owned()))
    })
}

pub(super) fn has_own_mx_term(record: &str, domain: &str) -> bool {
    own_mx_term(record, domain).is_some()
}

/// Adds the servers after the term that allows the domain's own MX hosts, or first if the record has no such term.
pub(super) fn with_old_servers(record: &str, domain: &str, servers: &[OldServer], naming: Naming) -> String {
    let (index, prefix_lengths) = own_mx_term(record, domain).unwrap_or_default();

    let mut senders = Vec::new();
    for server in servers {
        let by_name = format!("a:{}{prefix_lengths}", server.host);
        if naming == Naming::ByName || server.addresses.is_empty() || has_term(record, &by_name) {
            senders.push(by_name);
            continue;
        }
        for &address in &server.addresses {
            senders.push(address_term(address, &prefix_lengths));
        }
    }
    insert_after(record, index, &Vec::from_iter(senders.iter().map(String::as_str)))
}

/// Adds senders as the first terms, where no `all` hides them.
pub(in crate::publish) fn with_senders(record: &str, senders: &[&str]) -> String {
    insert_after(record, 0, senders)
}

/// The record without a term, which must be spelled exactly so.
pub(super) fn without_term(record: &str, term: &str) -> String {
    if !record.split_whitespace().any(|other| other == term) {
        return record.to_owned();
    }
    Vec::from_iter(record.split_whitespace().filter(|other| *other != term)).join(" ")
}

/// Adds those senders that the record lacks, after the word at `index`.
fn insert_after(record: &str, index: usize, senders: &[&str]) -> String {
    let mut record = record.to_owned();
    for sender in senders.iter().rev() {
        if !has_term(&record, sender) {
            let mut terms = Vec::from_iter(record.split_whitespace());
            terms.insert(index + 1, sender);
            record = terms.join(" ");
        }
    }
    record
}
