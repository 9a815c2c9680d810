//! What other servers and mail clients discover about a domain: its MTA-STS policy, and the host names at which they fetch such
//! data.

use config::{Config, MtaStsMode, Protocol, TlsMode};
use message::TenantId;
use net::{DnsError, Resolver};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    key::zone::ENFORCEMENTS,
    record::{directory::Domain, zone::Enforcement},
};

/// The MTA-STS policy of a domain whose policies the command `domain enforce` has not made strict. RFC 8461 §3.2
pub fn mta_sts_policy(config: &Config) -> String {
    mta_sts_policy_with(config, Enforcement::default())
}

/// Reads whether the command `domain enforce` has made a domain's MTA-STS and DMARC policies strict. A record left by an earlier
/// domain of the same name is ignored.
pub async fn enforcement(node: &Node, tenant: TenantId, domain: &Domain) -> Result<Enforcement, Problem> {
    let saved = node
        .read_saved(ENFORCEMENTS, tenant, domain.name.as_str())
        .await?;
    Ok(saved
        .filter(|saved| saved.domain_created == domain.created)
        .unwrap_or_default())
}

/// The MTA-STS mode of a domain. `domain enforce` raises `testing` to `enforce`. With `web.mta_sts` set to `none`, the operator
/// withdraws the policies of all domains.
pub fn mta_sts_mode(config: &Config, enforcement: Enforcement) -> MtaStsMode {
    if enforcement.mta_sts && config.web.mta_sts == MtaStsMode::Testing {
        return MtaStsMode::Enforce;
    }
    config.web.mta_sts
}

/// The text of a domain's MTA-STS policy. RFC 8461 §3.2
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

/// The public host name and port of the web listener with TLS. `None` if no such listener is reachable from outside.
pub fn web_host(config: &Config) -> Option<(&str, u16)> {
    let web = config
        .listeners
        .values()
        .filter(|listener| listener.protocol == Protocol::Web);
    if let Some(url) = &config.web.url {
        if web.count() == 0 {
            return None;
        }
        return Some((&url.host, url.port));
    }

    let secure = web.filter(|listener| listener.tls == TlsMode::Implicit);
    let public = secure
        .flat_map(|listener| &listener.bind)
        .find(|address| !address.ip().is_loopback())?;
    Some((config.server.hostname.as_str(), public.port()))
}

/// Looks up where a DNS name points. If all IP addresses of `name` are also addresses of `host`, that is as good as a CNAME record, and
/// the result is just `host`. Otherwise the result is the IP addresses of `name`, if any. `host` ends with a dot, as in a zone file.
///
/// # Errors
/// Fails if DNS does not answer.
pub async fn targets(resolver: &Resolver, name: &str, host: &str) -> Result<Vec<String>, DnsError> {
    let found = resolver.addresses(name).await?.records;
    let own = resolver.addresses(host.trim_end_matches('.')).await?.records;

    if !found.is_empty() && found.iter().all(|address| own.contains(address)) {
        return Ok(vec![host.to_owned()]);
    }
    Ok(found.iter().map(ToString::to_string).collect())
}
