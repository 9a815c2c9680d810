//! What the checks do differently when the server is behind edges (public relay nodes): the world sees their addresses, and port 25 is
//! reached only through them.

use std::{borrow::Cow, net::IpAddr};

use config::{Config, MailSource};
use directory::dns::{DnsRow, DnsState};
use net::Resolver;

use super::Verdict;

/// The configuration in which mail leaves from the addresses of the edges, as receivers see it.
pub(super) fn seen_from_outside<'c>(config: &'c Config, edges: &[IpAddr]) -> Cow<'c, Config> {
    if edges.is_empty() {
        return Cow::Borrowed(config);
    }

    let mut config = config.clone();
    if config.outbound.sources.is_empty() {
        config.outbound.sources.push(config.usual_source());
    }
    let of_routes = config.routes.values_mut().flat_map(|route| &mut route.sources);
    for MailSource { addresses, .. } in config.outbound.sources.iter_mut().chain(of_routes) {
        if addresses.is_empty() {
            addresses.extend(edges);
        }
    }
    Cow::Owned(config)
}

/// The A and AAAA records that the host name needs.
pub(super) async fn address_records(dns: Option<&Resolver>, host: &str, edges: &[IpAddr]) -> Vec<DnsRow> {
    let published = match dns.filter(|_| !edges.is_empty()) {
        Some(dns) => dns.addresses(host).await.ok().map(|answer| answer.records),
        None => None,
    };
    let foreign = published
        .iter()
        .flatten()
        .find(|address| !edges.contains(address));

    let mut rows = Vec::new();
    for address in edges {
        let state = match &published {
            None => DnsState::NotChecked,
            Some(_) if foreign.is_some() => DnsState::Different,
            Some(published) if published.contains(address) => DnsState::Published,
            Some(_) => DnsState::Missing,
        };
        let kind = if address.is_ipv4() { "A" } else { "AAAA" };
        let mut row = DnsRow::with_state(host.to_owned(), kind, address.to_string(), state);
        row.detail =
            foreign.map(|foreign| format!("{foreign} is published, and is no edge: delete that record"));
        rows.push(row);
    }
    rows
}

/// A failing verdict, unless the host name has exactly the addresses of the edges (the public relay nodes). `None` if it has them.
pub(super) async fn wrong_address(dns: &Resolver, host: &str, edges: &[IpAddr]) -> Option<Verdict> {
    let rows = address_records(Some(dns), host, edges).await;
    let row = rows.iter().find(|row| row.state_code.is_wrong())?;

    Some(Verdict::fails(match &row.detail {
        Some(detail) => format!("for {host}, {detail}"),
        None => format!("{host} lacks the address {} of an edge: publish it", row.value),
    }))
}
