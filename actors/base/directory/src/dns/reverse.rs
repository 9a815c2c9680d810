//! Checks reverse DNS (PTR records) for the IP addresses from which mail is sent. Large providers refuse mail from an address whose
//! reverse name does not resolve back to that address.

use std::net::IpAddr;

use config::MailSource;
use net::{DnsError, Resolver};

use super::{DnsRow, DnsState};

/// The most IP addresses of one sending host whose reverse DNS is checked.
const MAX_CHECKED_IP_ADDRESSES: usize = 8;

/// Checks reverse DNS for a host from which we send mail. Returns a row for each IP address, or one row that says why no address could
/// be checked.
pub(super) async fn check_reverse_dns(
    resolver: Result<Resolver, DnsError>,
    source: MailSource,
) -> Vec<DnsRow> {
    let host = source.name.as_str();
    let lookup = async {
        let resolver = resolver?;
        let published = resolver.addresses(host).await?.records;
        Ok::<_, DnsError>((resolver, published))
    };
    let (resolver, published) = match lookup.await {
        Ok(found) => found,
        Err(error) => return vec![ptr_row(host, host, DnsState::NotChecked, Some(error.to_string()))],
    };

    // If we send from a private IP address, other servers see the address of a NAT gateway instead. Our host name should resolve to
    // that gateway, so check the addresses that DNS has for the host name.
    let mut addresses = source.addresses;
    if addresses.is_empty() || addresses.iter().any(is_private) {
        addresses.clone_from(&published);
    }
    if addresses.is_empty() {
        let detail = format!("{host} has no address: publish its A or AAAA record first");
        return vec![ptr_row(host, host, DnsState::NotChecked, Some(detail))];
    }

    let mut rows = Vec::new();
    for address in addresses.into_iter().take(MAX_CHECKED_IP_ADDRESSES) {
        let (state, detail) = match resolver.ptr(address).await {
            Ok(answer) => compare(host, address, &answer.records, &published),
            Err(error) => (DnsState::NotChecked, Some(error.to_string())),
        };
        rows.push(ptr_row(&Resolver::reverse_name(address), host, state, detail));
    }
    rows
}

/// Checks forward-confirmed reverse DNS. `names` are the PTR records of `address`, and `published` are the IP addresses of `host`.
pub(super) fn compare(
    host: &str,
    address: IpAddr,
    names: &[Box<str>],
    published: &[IpAddr],
) -> (DnsState, Option<String>) {
    // Many providers set no PTR record for IPv6, and mail that is sent from such an address bounces.
    let way_out = if address.is_ipv6() {
        "; or send only over IPv4, with that address alone in outbound.sources"
    } else {
        ""
    };
    if names.is_empty() {
        let advice = format!("the provider of the address {address} sets it{way_out}");
        return (DnsState::Missing, Some(advice));
    }
    if !names.iter().any(|name| name.eq_ignore_ascii_case(host)) {
        return (
            DnsState::Different,
            Some(format!(
                "the PTR record points to {}; ask the provider of {address} to change it to {host}{way_out}",
                names.join(", ")
            )),
        );
    }
    if !published.contains(&address) {
        let detail =
            format!("the PTR record is right, but {host} has no A or AAAA record with the address {address}");
        return (DnsState::Different, Some(detail));
    }
    (DnsState::Published, None)
}

fn ptr_row(name: &str, host: &str, state: DnsState, detail: Option<String>) -> DnsRow {
    DnsRow {
        name: name.to_owned(),
        kind: "PTR",
        state: state.text(),
        state_code: state,
        value: format!("{host}."),
        detail,
        // The zone file gets only a comment, because a PTR record does not belong in the domain's zone.
        line: format!("; the reverse name (PTR) of the address of {host}, at {name}"),
    }
}

const fn is_private(address: &IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.is_private(),
        IpAddr::V6(address) => address.is_unique_local(),
    }
}
