//! What other servers and mail programs are told about a domain: its MTA-STS policy, and the names at which they ask.

use config::{Config, MtaStsMode, Protocol, TlsMode};
use message::TenantId;
use net::{DnsError, Resolver};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    key::zone::ENFORCEMENTS,
    record::{directory::Domain, zone::Enforcement},
};

/// The MTA-STS policy of a domain that is not enforced by itself. RFC 8461 §3.2
pub fn mta_sts_policy(config: &Config) -> String {
    mta_sts_policy_with(config, Enforcement::default())
}

/// What `domain enforce` has set for a domain.
pub async fn enforcement(node: &Node, tenant: TenantId, domain: &Domain) -> Result<Enforcement, Problem> {
    let saved = node
        .read_saved(ENFORCEMENTS, tenant, domain.name.as_str())
        .await?;
    Ok(saved
        .filter(|saved| saved.domain_created == domain.created)
        .unwrap_or_default())
}

/// The mode of a domain. With `none`, the operator withdraws the policies of all.
pub fn mta_sts_mode(config: &Config, enforcement: Enforcement) -> MtaStsMode {
    if enforcement.mta_sts && config.web.mta_sts == MtaStsMode::Testing {
        return MtaStsMode::Enforce;
    }
    config.web.mta_sts
}

/// The MTA-STS policy of a domain.
pub fn mta_sts_policy_with(config: &Config, enforcement: Enforcement) -> String {
    let web = &config.web;
    let mut policy = format!(
        "version: STSv1\r\nmode: {}\r\n",
        mta_sts_mode(config, enforcement)
    );
    for host in config.hostnames().into_iter().chain(&web.mta_sts_mx) {
        policy += &format!("mx: {host}\r\n");
    }
    policy + &format!("max_age: {}\r\n", web.mta_sts_max_age.as_secs())
}

/// The host name and port at which others reach a web listener with TLS, if they do.
pub fn web_host(config: &Config) -> Option<(&str, u16)> {
    let web = config
        .listeners
        .values()
        .filter(|listener| listener.protocol == Protocol::Web);
    if let Some(url) = &config.web.url {
        return (web.count() > 0).then_some((&url.host, url.port));
    }
    let secure = web.filter(|listener| listener.tls == TlsMode::Implicit);
    let public = secure
        .flat_map(|listener| &listener.bind)
        .find(|address| !address.ip().is_loopback())?;
    Some((config.server.hostname.as_str(), public.port()))
}

/// Where a name leads: nowhere, to `host` (with a dot, as in a zone file), or to other addresses. A name with only addresses
/// of the host is as good as a CNAME record.
///
/// # Errors
/// When DNS does not answer.
pub async fn targets(resolver: &Resolver, name: &str, host: &str) -> Result<Vec<String>, DnsError> {
    let found = resolver.addresses(name).await?.records;
    let own = resolver.addresses(host.trim_end_matches('.')).await?.records;
    Ok(
        match !found.is_empty() && found.iter().all(|address| own.contains(address)) {
            true => vec![host.to_owned()],
            false => found.iter().map(ToString::to_string).collect(),
        },
    )
}
