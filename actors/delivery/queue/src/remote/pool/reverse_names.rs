//! Avoids sending from an IP address of this server that has no reverse DNS (PTR), if there is an address of the other IP version.
//!
//! A receiving site's refusal counts for that site alone, and for an hour. Our own DNS lookup of the addresses counts for all
//! sites. An avoided address is only tried last, so mail still leaves from it if the other IP version does not work.

use std::{collections::HashMap, net::IpAddr, time::Duration};

use config::{IpVersion, MailSource};
use message::Timestamp;
use mx::{ConnectAttempt, Connector, ServerChoice};
use net::{DnsError, Resolver, default_sources, is_public};
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};

use super::ConnectionPool;
use crate::{remote::target::Target, replies::RefusalCause};

/// How long the result of the reverse DNS lookups for our own addresses is cached.
const REVERSE_DNS_CACHE_LIFETIME: Duration = Duration::from_mins(10);

/// How long mail waits for the reverse DNS lookup of our own address. Reverse zones are often delegated to servers that never
/// answer.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// How many PTR names of one IP address are resolved to confirm them.
const MAX_PTR_NAMES: usize = 4;

/// The result of the reverse DNS check for one of our IP addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReverseDnsStatus {
    /// The address has a PTR name that resolves back to the address (forward-confirmed reverse DNS).
    Confirmed,
    Missing,
    /// DNS does not answer, or our public IP address is not known.
    Unknown,
}

/// A cache that holds, for each source of outgoing mail (an EHLO name with its local IP addresses), the IP version to avoid because
/// its reverse DNS is missing, and the time of the lookup.
#[derive(Default)]
pub(super) struct CheckedSources(Mutex<HashMap<MailSource, (Option<IpVersion>, Instant)>>);

pub(in crate::remote) const fn version_of(address: IpAddr) -> IpVersion {
    match address {
        IpAddr::V4(_) => IpVersion::V4,
        IpAddr::V6(_) => IpVersion::V6,
    }
}

impl ConnectionPool {
    /// Reorders a connection attempt so that the IP version for which our own address lacks reverse DNS is tried last.
    pub(in crate::remote) async fn avoid_missing_reverse_name(
        &self,
        connector: &Connector,
        target: &Target,
        attempt: &mut ConnectAttempt<'_>,
        now: Timestamp,
    ) {
        let Some(peer) = attempt.address_of_server_with_both_versions() else {
            return;
        };

        // Check our reverse DNS only for direct delivery over the Internet. Smart hosts and servers in a private network do not
        // check it.
        let mut missing_in_dns = None;
        if matches!(target.server, ServerChoice::Domain(_)) && is_public(peer) {
            missing_in_dns =
                Box::pin(self.find_ip_version_to_avoid(&connector.private_dns, &target.source)).await;
        }

        let refusals = self.authentication_refusals();
        let is_refused = |host: &str, version| {
            let own = self.own_address_text(&target.source, version, peer);
            refusals.was_refused_recently(host, RefusalCause::ReverseName, &own, now)
        };
        attempt.try_last(|host| {
            if refusals.is_empty() || refusals.refusals_by_provider_of(host).is_empty() {
                return missing_in_dns;
            }
            match (is_refused(host, IpVersion::V4), is_refused(host, IpVersion::V6)) {
                (true, false) => Some(IpVersion::V4),
                (false, true) => Some(IpVersion::V6),
                (true, true) | (false, false) => missing_in_dns,
            }
        });
    }

    /// Our IP address as the server at `peer` sees it, or a description of that address if NAT or an edge (a front proxy that lends
    /// us its IP address) hides it from us.
    pub(in crate::remote) fn own_address_text(
        &self,
        source: &MailSource,
        version: IpVersion,
        peer: IpAddr,
    ) -> String {
        let own = if is_public(peer) {
            self.public_address(source, version)
        } else {
            find_address_of_version(&source.addresses, version)
        };
        match (own, version) {
            (Some(address), _) => address.to_string(),
            (None, IpVersion::V4) => format!("the IPv4 address of {}", source.name),
            (None, IpVersion::V6) => format!("the IPv6 address of {}", source.name),
        }
    }

    /// The public IP address from which a mail source (an EHLO name with its local IP addresses) reaches the Internet, if that
    /// address is known.
    fn public_address(&self, source: &MailSource, version: IpVersion) -> Option<IpAddr> {
        let address = if !source.addresses.is_empty() {
            find_address_of_version(&source.addresses, version)
        } else if self.edges().one_by_one().is_empty() {
            find_address_of_version(&default_sources(), version)
        } else {
            None
        };
        address.filter(|address| is_public(*address))
    }

    /// Returns the IP version that a mail source (an EHLO name with its local IP addresses) should avoid because its reverse DNS is
    /// missing. The result is cached.
    async fn find_ip_version_to_avoid(&self, dns: &Resolver, source: &MailSource) -> Option<IpVersion> {
        // The lock is held during the DNS lookups, so that only one delivery makes them.
        let mut checked = self.0.checked_sources.0.lock().await;
        if let Some((missing, at)) = checked.get(source)
            && at.elapsed() < REVERSE_DNS_CACHE_LIFETIME
        {
            return *missing;
        }

        let (v4, v6) = tokio::join!(
            check_reverse_name(dns, self.public_address(source, IpVersion::V4)),
            check_reverse_name(dns, self.public_address(source, IpVersion::V6)),
        );
        let missing = version_to_avoid(v4, v6);
        if let Some(version) = missing {
            tracing::info!(target: "angarium::outbound", %source, %version, "an address has no reverse name, so its IP version is tried last");
        }
        checked.insert(source.clone(), (missing, Instant::now()));
        missing
    }
}

fn find_address_of_version(addresses: &[IpAddr], version: IpVersion) -> Option<IpAddr> {
    let mut addresses = addresses.iter().copied();
    addresses.find(|address| version_of(*address) == version)
}

/// Chooses the IP version to avoid from the reverse DNS of our two addresses. Providers are stricter with IPv6, so mail moves to
/// IPv6 only if that address is confirmed.
const fn version_to_avoid(v4: ReverseDnsStatus, v6: ReverseDnsStatus) -> Option<IpVersion> {
    match (v4, v6) {
        (ReverseDnsStatus::Missing, ReverseDnsStatus::Confirmed) => Some(IpVersion::V4),
        (ReverseDnsStatus::Confirmed | ReverseDnsStatus::Unknown, ReverseDnsStatus::Missing) => {
            Some(IpVersion::V6)
        }
        _ => None,
    }
}

async fn check_reverse_name(dns: &Resolver, address: Option<IpAddr>) -> ReverseDnsStatus {
    let Some(address) = address else {
        return ReverseDnsStatus::Unknown;
    };
    match timeout(LOOKUP_TIMEOUT, has_confirmed_name(dns, address)).await {
        Ok(Ok(true)) => ReverseDnsStatus::Confirmed,
        Ok(Ok(false)) => ReverseDnsStatus::Missing,
        Ok(Err(_)) | Err(_) => ReverseDnsStatus::Unknown,
    }
}

/// Checks forward-confirmed reverse DNS for an address, as receiving servers do ("iprev", RFC 8601 §3).
async fn has_confirmed_name(dns: &Resolver, address: IpAddr) -> Result<bool, DnsError> {
    let names = dns.ptr(address).await?.records;
    for name in names.iter().take(MAX_PTR_NAMES) {
        if dns.addresses(name).await?.records.contains(&address) {
            return Ok(true);
        }
    }
    Ok(false)
}
