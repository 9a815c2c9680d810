//! Writes the history of the host names, from which [`HostNames`] is derived: a new name goes live when DNS and its certificate are
//! ready, and an earlier name is forgotten when nothing has led to it for a while.
//!
//! The history is one record, which only the leader's task writes. A crash before a write only delays that step.

use std::{collections::HashMap, net::IpAddr, time::Duration};

use config::Config;
use connection::tls::Validity;
use directory::{
    Directory,
    dns::{Lookups, has_records},
    host_names::{HostNames, first_history},
};
use message::DomainName;
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    key::{SYSTEM_TENANT, zone::HOST_NAMES},
    record::zone::HostNameHistory,
};
use tokio::time::Instant;

use crate::{inventory, presence};

/// How long resolvers may remember a record that was deleted. Few keep one for more than a day, whatever its TTL.
const RECORD_EXPIRY: Duration = Duration::from_secs(2 * 24 * 60 * 60);
/// How often an earlier name is looked up.
const SIGHTING_INTERVAL: Duration = Duration::from_secs(60 * 60);
/// Lookups in a row that must miss an earlier name before it is forgotten. The lookups span six hours, which is longer than
/// resolvers remember an absence (RFC 2308 §5), in case the name servers cannot be asked directly.
const MISSES_TO_FORGET: u32 = 7;

/// The lookups that have missed each earlier name since it was last seen. Forgetting a name cannot be undone, so the lookups are
/// timed by the monotonic clock, which does not jump. A restart begins the count again.
pub(crate) type Misses = HashMap<DomainName, MissedLookups>;

pub(crate) struct MissedLookups {
    count: u32,
    last: Instant,
}

/// Updates the history of host names: activates new names that are ready, and forgets earlier names that are unused. Returns whether a
/// new name is still waiting.
pub(crate) async fn advance(context: &AdminContext, misses: &mut Misses) -> Result<bool, Problem> {
    let config = context.config();
    if !has_records(&config) {
        return Ok(false);
    }

    let stored = context.read_saved(HOST_NAMES, SYSTEM_TENANT, "").await?;
    let history = match &stored {
        Some(history) => Some(history.clone()),
        None => first_history(context, &config).await?,
    };
    let Some(mut history) = history else {
        return Ok(false);
    };
    let names = HostNames::of(&history, &config);
    let now = context.clock.latest();

    history.live.retain(|name| config.hostnames().contains(name));
    for name in &names.earlier {
        history.earlier.entry(name.clone()).or_insert(now);
    }

    let mut is_waiting = false;
    for name in &names.new {
        if !is_ready(context, &config, name, &names.earlier).await? {
            is_waiting = true;
            continue;
        }
        history.live.insert(name.clone());
        history.earlier.remove(name);
        // The earlier host names have received the mail until now, so mark them as in use at this time.
        history.earlier.values_mut().for_each(|in_use| *in_use = now);
        history.earlier_mx_until = history.earlier_mx_until.max(now + config.web.mta_sts_max_age);
        tracing::info!(target: "angarium::tls", %name, "a new host name is ready for mail");
    }

    misses.retain(|name, _| names.new.is_empty() && names.earlier.contains(name));
    if !is_waiting {
        for name in &names.earlier {
            watch_earlier_name(context, &config, &mut history, misses, name).await?;
        }
    }

    if stored.as_ref() != Some(&history) {
        context
            .save(HOST_NAMES, SYSTEM_TENANT, "", Some(&history))
            .await?;
    }
    Ok(is_waiting)
}

async fn is_ready(
    context: &AdminContext,
    config: &Config,
    name: &DomainName,
    earlier: &[DomainName],
) -> Result<bool, Problem> {
    // The new name waits for its certificate only if the server orders certificates, or has had a trusted one for an earlier name.
    let mut needs_certificate = config.acme.enabled;
    for earlier_name in earlier {
        needs_certificate |= has_certificate(context, earlier_name)?;
    }
    if needs_certificate && !has_certificate(context, name)? {
        return Ok(false);
    }

    Ok(presence::require_address(config, name.as_str()).await.is_ok())
}

/// Whether the listeners have a valid certificate for a name, other than the self-signed one.
fn has_certificate(context: &AdminContext, name: &DomainName) -> Result<bool, Problem> {
    let now = context.clock.timestamp();
    let files = inventory::files(context)?.into_iter();
    let mut certificates = files
        .filter(|(_, is_self_signed)| !is_self_signed)
        .map(|(certificate, _)| certificate)
        .chain(inventory::installed(context, name.as_str()));
    Ok(certificates
        .any(|certificate| certificate.covers(name.as_str()) && certificate.validity(now) == Validity::Valid))
}

/// Records that an earlier name is still in use, or forgets the name. While DNS does not answer, the name stays.
async fn watch_earlier_name(
    context: &AdminContext,
    config: &Config,
    history: &mut HostNameHistory,
    misses: &mut Misses,
    name: &DomainName,
) -> Result<(), Problem> {
    let last_seen = history.earlier.get(name);
    let unseen_for = last_seen.map_or(Duration::ZERO, |seen| context.clock.earliest().since(*seen));
    let missed = misses.get(name);
    if unseen_for < SIGHTING_INTERVAL
        || missed.is_some_and(|missed| missed.last.elapsed() < SIGHTING_INTERVAL)
    {
        return Ok(());
    }
    let count = missed.map_or(1, |missed| missed.count + 1);

    let Some(leads_here) = Box::pin(shares_an_address(config, name)).await else {
        return Ok(());
    };
    if leads_here || Box::pin(is_in_an_mx_record(context, config, name)).await? {
        misses.remove(name);
        history.earlier.insert(name.clone(), context.clock.latest());
        return Ok(());
    }

    let last = Instant::now();
    misses.insert(name.clone(), MissedLookups { count, last });
    if count >= MISSES_TO_FORGET && unseen_for >= RECORD_EXPIRY {
        history.earlier.remove(name);
        tracing::info!(target: "angarium::tls", %name, "an earlier host name is no longer in use");
    }
    Ok(())
}

/// Whether a name has an address of this machine or of a present host name. `None` if that cannot be decided, because no present name
/// has an address.
async fn shares_an_address(config: &Config, name: &DomainName) -> Option<bool> {
    let addresses = served_addresses(config, name).await?;

    let mut own = Vec::new();
    for host in config.hostnames() {
        own.extend(served_addresses(config, host).await?);
    }
    leads_here(&addresses, &own, net::is_local)
}

/// Whether one of `addresses` is local, or among `own`, the addresses of the present host names. `None` if `own` is needed and empty.
fn leads_here(addresses: &[IpAddr], own: &[IpAddr], is_local: impl Fn(IpAddr) -> bool) -> Option<bool> {
    // A name that was parked on loopback leads no client here.
    if addresses
        .iter()
        .any(|address| !address.is_loopback() && !address.is_unspecified() && is_local(*address))
    {
        return Some(true);
    }

    if own.is_empty() {
        return None;
    }
    Some(own.iter().any(|address| addresses.contains(address)))
}

/// The addresses that any name server has for a name. `None` if none answers.
async fn served_addresses(config: &Config, name: &DomainName) -> Option<Vec<IpAddr>> {
    let lookups = presence::name_servers(config, name.as_str()).await.ok()?;
    let mut addresses = None;
    for resolver in lookups.resolvers() {
        if let Ok(answer) = resolver.addresses(name.as_str()).await {
            addresses.get_or_insert_with(Vec::new).extend(answer.records);
        }
    }
    addresses
}

/// Whether an MX record of a domain has this host name. An MTA-STS policy that lacks such a name would stop mail, wherever the name
/// leads. RFC 8461 §4.1
async fn is_in_an_mx_record(
    context: &AdminContext,
    config: &Config,
    name: &DomainName,
) -> Result<bool, Problem> {
    let domains = Vec::from_iter(context.service::<Directory>()?.snapshot().domain_names().cloned());
    for domain in &domains {
        let lookups = Lookups::new(domain, config).await?;
        for resolver in lookups.resolvers() {
            // A domain whose DNS stays broken gets no mail anyway, and must not keep the name for ever.
            let answer = resolver.mx(domain).await;
            if answer.is_ok_and(|answer| answer.records.iter().any(|mx| *mx.host == *name.as_str())) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_name_on_a_second_address_of_the_machine_is_in_use() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let machine = ["192.0.2.10", "192.0.2.11", "127.0.0.1", "0.0.0.0"].map(ip);
        let is_local = |address| machine.contains(&address);
        // The second address is that of a router with NAT.
        let present = ["192.0.2.10", "203.0.113.1"].map(ip);

        for (address, expected) in [
            ("192.0.2.10", true),
            ("192.0.2.11", true),
            ("203.0.113.1", true),
            ("198.51.100.5", false),
            ("127.0.0.1", false),
            ("0.0.0.0", false),
        ] {
            let found = leads_here(&[ip(address)], &present, is_local);
            assert_eq!(found, Some(expected), "{address}");
        }
        assert_eq!(leads_here(&[ip("192.0.2.11")], &[], is_local), Some(true));
        assert_eq!(leads_here(&[ip("198.51.100.5")], &[], is_local), None);
    }
}
