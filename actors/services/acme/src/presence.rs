//! Whether the name servers have a name yet.
//!
//! The authority may ask any name server of a zone, remembers an absence, and counts each failed order against a limit. So a name is
//! looked up at each name server before its certificate is ordered.

use std::net::IpAddr;

use config::Config;
use directory::{discovery::targets, dns::Lookups};
use message::DomainName;
use net::{DnsError, Resolver};

use crate::inventory;

/// Why no certificate can be ordered for a host name yet: DNS lacks the name, or gives a wrong answer for it.
#[derive(Clone, Debug)]
pub(crate) struct Absence {
    /// Some name servers have the name, so the others will probably follow soon.
    pub(crate) is_spreading: bool,
    /// A sentence for the operator.
    pub(crate) reason: String,
}

impl Absence {
    pub(crate) const fn everywhere(reason: String) -> Self {
        Self {
            is_spreading: false,
            reason,
        }
    }
}

impl From<DnsError> for Absence {
    fn from(error: DnsError) -> Self {
        Self::everywhere(error.to_string())
    }
}

/// Finds the name servers above a name. The resolver is not asked for the name itself, because the resolver would remember an absence.
pub(crate) async fn name_servers(config: &Config, name: &str) -> Result<Lookups, Absence> {
    let parent = name.split_once('.').map(|(_, parent)| parent);
    let zone = parent.filter(|parent| parent.contains('.')).unwrap_or(name);
    let Ok(zone) = zone.parse::<DomainName>() else {
        return Err(Absence::everywhere(format!("{name} is not a name in DNS")));
    };
    Ok(Lookups::new(&zone, config).await?)
}

/// Each name server with its name, or the resolver if no name server can be reached.
fn each_server(lookups: &Lookups) -> Vec<(&str, &Resolver)> {
    if lookups.each.is_empty() {
        return vec![("the resolver", &lookups.any)];
    }
    let servers = lookups.each.iter();
    servers
        .map(|(name, resolver)| (name.as_str(), resolver))
        .collect()
}

/// Succeeds if all name servers have an address for a name of the configuration, and none contradicts the others. Whether that
/// address is ours cannot be seen behind NAT or a proxy.
pub(crate) async fn require_address(config: &Config, name: &str) -> Result<(), Absence> {
    let lookups = name_servers(config, name).await?;
    let mut first_answer: Vec<IpAddr> = Vec::new();
    let mut behind = Vec::new();
    let mut failure = None;

    for (server, resolver) in each_server(&lookups) {
        match resolver.addresses(name).await {
            Ok(answer) if answer.records.is_empty() => behind.push(server),
            Ok(answer) if first_answer.is_empty() => first_answer = answer.records,
            // A load balancer may show each client a different subset of its addresses.
            Ok(answer)
                if answer
                    .records
                    .iter()
                    .any(|address| first_answer.contains(address)) => {}
            Ok(_) => {
                return Err(Absence {
                    is_spreading: true,
                    reason: format!("the name servers have different addresses for {name}"),
                });
            }
            Err(error) => {
                behind.push(server);
                failure = Some(error);
            }
        }
    }

    if !first_answer.is_empty() {
        return require_none_behind(name, &behind);
    }
    Err(match failure {
        Some(error) => error.into(),
        None => Absence::everywhere(format!("{name} has no address in DNS: publish its A record")),
    })
}

/// Succeeds if all name servers give a name only addresses of a host name of this server.
pub(crate) async fn require_leading_here(config: &Config, name: &str) -> Result<(), Absence> {
    let lookups = name_servers(config, name).await?;
    let servers = each_server(&lookups);

    let mut behind = Vec::new();
    for (server, resolver) in &servers {
        if !leads_here(config, resolver, name).await {
            behind.push(*server);
        }
    }

    if behind.len() == servers.len() {
        return Err(Absence::everywhere(format!(
            "{name} does not lead to this server in DNS"
        )));
    }
    require_none_behind(name, &behind)
}

async fn leads_here(config: &Config, resolver: &Resolver, name: &str) -> bool {
    for host in inventory::hosts(config) {
        if targets(resolver, name, &host)
            .await
            .is_ok_and(|found| found == [host])
        {
            return true;
        }
    }
    false
}

/// Fails while some name servers have the TXT record of a challenge, and others lack it. If no server has the record, it may be in
/// a zone or a view that this machine does not see.
pub(crate) async fn require_same_challenge(
    lookups: &Lookups,
    record_name: &str,
    text: &str,
) -> Result<(), Absence> {
    let mut behind = Vec::new();
    for (server, resolver) in &lookups.each {
        let answer = resolver.txt(record_name, true).await;
        if !answer.is_ok_and(|answer| answer.records.iter().any(|record| record == text)) {
            behind.push(server.as_str());
        }
    }

    if behind.len() == lookups.each.len() {
        return Ok(());
    }
    require_none_behind(record_name, &behind)
}

fn require_none_behind(name: &str, behind: &[&str]) -> Result<(), Absence> {
    if behind.is_empty() {
        return Ok(());
    }
    Err(Absence {
        is_spreading: true,
        reason: format!(
            "not all name servers have {name} yet: waiting for {}",
            behind.join(", ")
        ),
    })
}
