//! The mail servers of a domain and their addresses, in the order in which they are tried. RFC 5321 §5.1

use std::net::IpAddr;

use config::IpVersion;
use futures_util::future::join_all;
use message::{DomainName, dsn::EnhancedCode};
use net::{DnsAnswer, DnsError, Mx, Resolver, is_public};
use rand::seq::SliceRandom as _;
use rustls::pki_types::ServerName;

/// The most mail servers of a domain that are tried.
pub(crate) const MAX_HOSTS: usize = 16;
/// The most addresses of one mail server that are tried.
pub(crate) const MAX_ADDRESSES: usize = 8;

/// The settings that, besides DNS, decide which mail servers are used.
#[derive(Clone, Debug)]
pub struct RouteRules {
    /// The names of this server, to find loops.
    pub own_names: Vec<DomainName>,
    /// The public addresses of this server, to find loops.
    pub own_addresses: Vec<IpAddr>,
    /// Whether mail may be sent to addresses that are not public. Otherwise, anybody could make this server connect to
    /// machines of its own network, with an MX record.
    pub allow_private: bool,
    /// Which addresses are tried first. Many servers have no reverse name (PTR) for IPv6, and are refused.
    pub prefer: IpVersion,
}

impl RouteRules {
    /// Puts the addresses of the preferred IP version first.
    pub(crate) fn sort(&self, addresses: &mut [IpAddr]) {
        addresses.sort_by_key(|address| address.is_ipv4() != (self.prefer == IpVersion::V4));
    }
}

/// A mail server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MxHost {
    /// The name in the MX record.
    pub(crate) name: ServerName<'static>,
    /// The name that has the addresses, if the name in the MX record is an alias (CNAME).
    pub(crate) alias_of: Option<ServerName<'static>>,
    /// The server's IP addresses. There is at least one.
    pub(crate) addresses: Vec<IpAddr>,
    /// Whether DNSSEC proves the addresses.
    pub(crate) is_secure: bool,
}

impl MxHost {
    pub(crate) fn has_both_versions(&self) -> bool {
        self.addresses.iter().any(IpAddr::is_ipv4) && self.addresses.iter().any(IpAddr::is_ipv6)
    }
}

/// The mail servers of a domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MxRoute {
    /// The mail servers in the order in which they are tried. There is at least one.
    pub(crate) hosts: Vec<MxHost>,
    /// Whether DNSSEC proves that these are the servers of the domain.
    pub(crate) is_secure: bool,
    /// Why other servers of the domain are missing.
    pub(crate) failures: Vec<(ServerName<'static>, DnsError)>,
}

/// Why there is no route.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RouteError {
    /// The domain does not exist.
    #[error("the domain does not exist")]
    NoDomain,
    /// The domain accepts no mail, and says so with a null MX record (RFC 7505).
    #[error("the domain does not accept mail")]
    NullMx,
    /// None of the domain's mail servers has an address.
    #[error("the domain has no mail server with an address")]
    NoAddress,
    /// The domain's mail servers have only loopback addresses, by which parked domains say that they want no mail.
    #[error("the mail servers of the domain have no public address")]
    NoPublicAddress,
    /// The MX records lead here, but the domain is not set up here.
    #[error("this server is the mail server of the domain, but does not have the domain")]
    Loop,
    /// DNS does not work for the domain at the moment.
    #[error(transparent)]
    Dns(#[from] DnsError),
    /// The domain's mail servers are in a private network, or a DNS filter has replaced their addresses.
    #[error(
        "the mail servers of the domain have no public address; a route or outbound.allow_private lets mail go there"
    )]
    PrivateNetwork,
}

impl RouteError {
    /// The enhanced status code (RFC 3463). An error is permanent (class 5) only if the domain's own DNS says so. If this server's
    /// configuration could fix the cause, mail waits.
    #[must_use]
    pub const fn status(&self) -> EnhancedCode {
        match self {
            Self::NoDomain => EnhancedCode::new(5, 1, 2),
            Self::NullMx => EnhancedCode::new(5, 1, 10),
            Self::NoAddress | Self::NoPublicAddress => EnhancedCode::new(5, 4, 4),
            Self::PrivateNetwork => EnhancedCode::new(4, 4, 4),
            Self::Loop => EnhancedCode::new(4, 4, 6),
            Self::Dns(_) => EnhancedCode::new(4, 4, 3),
        }
    }
}

/// Finds the mail servers of a domain.
///
/// # Errors
/// [`RouteError`] if there is nothing to connect to.
pub(crate) async fn find(
    dns: &Resolver,
    domain: &DomainName,
    rules: &RouteRules,
) -> Result<MxRoute, RouteError> {
    let answer = dns.mx(domain).await?;
    if !answer.name_exists {
        return Err(RouteError::NoDomain);
    }
    let (mut records, mut is_secure) = (answer.records, answer.is_secure);
    if records.is_empty() {
        // Without MX records, the domain itself is its mail server (implicit MX), which needs no DNSSEC proof.
        let host = domain.as_str().into();
        records.push(Mx { preference: 0, host });
        is_secure = true;
    }
    if records.iter().all(|mx| mx.host.is_empty()) {
        return Err(RouteError::NullMx);
    }
    let candidates = resolve(dns, in_order(records)).await;
    let (hosts, failures) = choose(candidates, rules)?;
    Ok(MxRoute {
        hosts,
        is_secure,
        failures,
    })
}

/// The hosts that are tried: by preference, in random order among equals (which spreads the load).
fn in_order(mut records: Vec<Mx>) -> Vec<(u16, ServerName<'static>)> {
    records.shuffle(&mut rand::rng());
    records.sort_by_key(|mx| mx.preference);
    // Some domains have an IP address in their MX record. That is invalid, but other servers deliver there.
    let hosts = records.into_iter().filter_map(|mx| {
        let host = ServerName::try_from(String::from(mx.host)).ok()?;
        Some((mx.preference, host))
    });
    hosts.take(MAX_HOSTS).collect()
}

/// A mail server of the domain, before unusable servers are filtered out.
struct Candidate {
    preference: u16,
    name: ServerName<'static>,
    answer: Result<DnsAnswer<IpAddr>, DnsError>,
}

/// Looks up the addresses of all hosts at once: whether this server is among them must be known before the first is tried.
async fn resolve(dns: &Resolver, hosts: Vec<(u16, ServerName<'static>)>) -> Vec<Candidate> {
    let lookups = hosts.into_iter().map(|(preference, name)| async move {
        let answer = match &name {
            ServerName::IpAddress(address) => Ok(DnsAnswer {
                records: vec![IpAddr::from(*address)],
                is_secure: false,
                name_exists: true,
                alias_of: None,
            }),
            name => dns.addresses(&name.to_str()).await,
        };
        Candidate {
            preference,
            name,
            answer,
        }
    });
    join_all(lookups).await
}

type Choice = (Vec<MxHost>, Vec<(ServerName<'static>, DnsError)>);

/// Drops this server and all MX hosts that are not preferred to it, to avoid loops. Also drops addresses that must not be used.
fn choose(mut candidates: Vec<Candidate>, rules: &RouteRules) -> Result<Choice, RouteError> {
    let own = candidates
        .iter()
        .filter(|candidate| candidate.is_this_server(rules));
    let own = own.map(|candidate| candidate.preference).min();
    candidates.retain(|candidate| own.is_none_or(|own| candidate.preference < own));

    let mut hosts = Vec::new();
    let mut failures = Vec::new();
    let mut forbidden = Vec::new();
    for Candidate { name, answer, .. } in candidates {
        let mut answer = match answer {
            Ok(answer) => answer,
            Err(why) => {
                failures.push((name, why));
                continue;
            }
        };

        let is_forbidden = |address: &mut IpAddr| !rules.allow_private && !is_public(*address);
        forbidden.extend(answer.records.extract_if(.., is_forbidden));
        if answer.records.is_empty() {
            continue;
        }

        rules.sort(&mut answer.records);
        answer.records.truncate(MAX_ADDRESSES);
        hosts.push(MxHost {
            name,
            alias_of: answer
                .alias_of
                .and_then(|alias| ServerName::try_from(String::from(alias)).ok()),
            addresses: answer.records,
            is_secure: answer.is_secure,
        });
    }
    if !hosts.is_empty() {
        return Ok((hosts, failures));
    }
    match failures.pop() {
        Some((_, why)) => Err(why.into()),
        None if own.is_some() => Err(RouteError::Loop),
        None if forbidden.is_empty() => Err(RouteError::NoAddress),
        None if forbidden.iter().all(IpAddr::is_loopback) => Err(RouteError::NoPublicAddress),
        None => Err(RouteError::PrivateNetwork),
    }
}

impl Candidate {
    fn is_this_server(&self, rules: &RouteRules) -> bool {
        let name = self.name.to_str();
        let addresses = self.answer.as_ref().map_or(&[][..], |answer| &answer.records);
        rules
            .own_names
            .iter()
            .any(|own| own.as_str().eq_ignore_ascii_case(&name))
            || addresses
                .iter()
                .any(|address| rules.own_addresses.contains(address))
    }
}

#[cfg(test)]
mod tests;
