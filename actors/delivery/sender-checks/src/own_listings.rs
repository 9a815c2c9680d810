//! Asks the configured block lists about the addresses from which this server sends.

use std::{collections::BTreeSet, net::IpAddr};

use config::{Config, RouteKind};
use futures_util::future::join_all;
use sender_auth::{Dns, RecordType};

use crate::{
    dns::LazyResolver,
    dns_lists::{entry_of, is_listed},
    reputation::addresses,
};

/// What the DNS block lists have answered about this server's addresses.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct OwnListings {
    /// The name of a list, and an address that is on it.
    pub listed: Vec<(String, IpAddr)>,
    /// Why the result is incomplete.
    pub unchecked: BTreeSet<String>,
}

/// Asks the block lists about this server's addresses. `None` if no block list is configured, or if no mail is sent directly.
pub async fn look_up(config: &Config) -> Option<OwnListings> {
    let lists = Vec::from_iter(
        config
            .dns_lists
            .iter()
            .filter(|(_, list)| !list.links && (list.weight > 0 || list.points > 0)),
    );
    let sends_directly =
        !config.routes.contains_key("*") || config.routes.values().any(|route| route.kind == RouteKind::Mx);
    if lists.is_empty() || !sends_directly {
        return None;
    }

    let resolver = LazyResolver::new(config);
    let mut found = OwnListings::default();
    let own = own_addresses(
        &resolver.within(config.inbound.dns_timeout),
        config,
        &mut found.unchecked,
    )
    .await;

    for address in own {
        let dns = resolver.within(config.inbound.dns_timeout);
        let entry = entry_of(address);
        let answers = join_all(lists.iter().map(|(_, list)| is_listed(&dns, list, &entry))).await;
        for ((name, _), answer) in lists.iter().zip(answers) {
            match answer {
                Ok(true) => found.listed.push(((*name).clone(), address)),
                Ok(false) => {}
                Err(_) => {
                    found.unchecked.insert(format!("{name} does not answer"));
                }
            }
        }
    }
    Some(found)
}

/// The public addresses from which this server sends. Behind NAT, only the host name of a source resolves to the address that
/// others see.
async fn own_addresses(
    dns: &impl Dns,
    config: &Config,
    unchecked: &mut BTreeSet<String>,
) -> BTreeSet<IpAddr> {
    let mut all = BTreeSet::new();
    for source in config.mail_sources() {
        let mut own = source.addresses;
        for kind in [RecordType::A, RecordType::Aaaa] {
            match addresses(dns, source.name.as_str(), kind).await {
                Ok(published) => own.extend(published),
                Err(_) => {
                    unchecked.insert(format!("{} cannot be looked up", source.name));
                }
            }
        }

        if own.is_empty() {
            unchecked.insert(format!("{} has no known address", source.name));
        }
        all.extend(own);
    }
    all
}
