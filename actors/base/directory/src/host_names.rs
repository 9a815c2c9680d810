//! Tracks the old and new names of the server while its host name changes.
//!
//! A name that is added to the configuration is *new* until it has a certificate, and an address record at all name servers. No DNS
//! record may send mail or mail clients to a new name. A name that is removed from the configuration is *earlier* while DNS still
//! points the name to this server. An earlier name stays in the MTA-STS policies, and keeps its certificate.
//!
//! Both states are derived from the configuration and a stored history, so they hold from the moment of a reload or a restart. The
//! crate `acme` watches DNS and the certificates, and writes the history.

use std::collections::BTreeSet;

use config::Config;
use message::{DomainName, time::Timestamp};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    key::{
        SYSTEM_TENANT,
        acme::ACME_CERTIFICATES,
        zone::{HOST_NAMES, PUBLICATIONS},
    },
    read::outbound::saved_after,
    record::zone::HostNameHistory,
};

use crate::dns::has_records;

/// The data format version that all nodes must support before the history of host names is stored.
const FORMAT_LEVEL: u32 = 10;

/// Builds the initial history of host names, for a store that has none yet. `None` while the cluster has a node that does not know the
/// table `HOST_NAMES`. Such a node would report the record as corrupt, and would serve different MTA-STS policies than the other nodes.
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn first_history(
    context: &AdminContext,
    config: &Config,
) -> Result<Option<HostNameHistory>, Problem> {
    let server = context.of_tenant(None);
    let node = context.of_tenant(None).node;
    if !server.read(move |_| node.has_format_level(FORMAT_LEVEL)).await? {
        return Ok(None);
    }

    // Do not trust the configuration alone: the restart that upgraded the program may also have changed the host name.
    let mut live = published_names(&server).await?;
    live.extend(former_names_from_certificates(&server, config).await?);
    // A new server has no earlier host names to migrate from, so its configured names count as in use at once.
    if live.is_empty() {
        live.extend(config.hostnames().into_iter().cloned());
    }
    Ok(Some(HostNameHistory {
        live,
        ..HostNameHistory::default()
    }))
}

/// This server's host names at the time when the DNS records of its domains were last published.
async fn published_names(server: &AdminContext) -> Result<BTreeSet<DomainName>, Problem> {
    let publications = server
        .read(|store| {
            saved_after(&store.snapshot(), &PUBLICATIONS, SYSTEM_TENANT, None).collect::<Result<Vec<_>, _>>()
        })
        .await?;
    let names = publications
        .iter()
        .flat_map(|(_, publication)| &publication.hostnames);
    Ok(names.filter_map(|name| name.parse().ok()).collect())
}

/// Infers former host names of this server from its ACME certificates: returns the names that have a certificate but are not a name
/// of a mail domain, of `web.url` or in `acme.names`. Empty if a certificate was ever ordered for the current host name.
async fn former_names_from_certificates(
    server: &AdminContext,
    config: &Config,
) -> Result<BTreeSet<DomainName>, Problem> {
    if !config.acme.enabled || config.tls.certificate.is_some() {
        return Ok(BTreeSet::new());
    }
    let certificates = server
        .read(|store| {
            saved_after(&store.snapshot(), &ACME_CERTIFICATES, SYSTEM_TENANT, None)
                .collect::<Result<Vec<_>, _>>()
        })
        .await?;

    let mut names = BTreeSet::new();
    for (name, certificate) in &certificates {
        if name == config.server.hostname.as_str() {
            return Ok(BTreeSet::new());
        }
        let is_of_web = config
            .web
            .url
            .iter()
            .any(|url| url.host.eq_ignore_ascii_case(name));
        let is_listed = config.acme.names.iter().any(|listed| listed.as_str() == name);
        let was_issued = certificate.chain.is_some();
        if was_issued && !certificate.is_of_domain && !is_of_web && !is_listed {
            names.extend(name.parse::<DomainName>().ok());
        }
    }
    Ok(names)
}

/// The host names that the server is changing to (`new`) and changing from (`earlier`). Both lists are empty on a server whose
/// names have never changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HostNames {
    /// Configured names that still lack an address record in DNS, or a certificate.
    pub new: Vec<DomainName>,
    /// Names that have left the configuration, and that senders or mail clients may still use.
    pub earlier: Vec<DomainName>,
    /// Until this time, a sending server may have cached an MTA-STS policy that allows only the server's former host names. RFC
    /// 8461 §3.2
    pub earlier_mx_until: Timestamp,
}

impl HostNames {
    /// Finds the new and the earlier host names, by comparing the configuration with the stored history.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub async fn read(context: &AdminContext, config: &Config) -> Result<Self, Problem> {
        if !has_records(config) {
            return Ok(Self::default());
        }

        let server = context.of_tenant(None);
        let history = match server.read_saved(HOST_NAMES, SYSTEM_TENANT, "").await? {
            Some(history) => Some(history),
            None => Box::pin(first_history(context, config)).await?,
        };
        Ok(history.map_or_else(Self::default, |history| Self::of(&history, config)))
    }

    /// Finds the new and the earlier host names, by comparing the configuration with a history that the caller has read.
    #[must_use]
    pub fn of(history: &HostNameHistory, config: &Config) -> Self {
        let configured = config.hostnames();
        let new = configured.iter().filter(|name| !history.live.contains(**name));

        // A name without a dot, such as the default `localhost`, has never been in public DNS.
        let mut earlier = Vec::from_iter(history.live.iter().chain(history.earlier.keys()).cloned());
        earlier.retain(|name| !configured.contains(name) && name.as_str().contains('.'));
        earlier.sort();
        earlier.dedup();

        Self {
            new: new.map(|name| (*name).clone()).collect(),
            earlier,
            earlier_mx_until: history.earlier_mx_until,
        }
    }

    /// Returns a copy of the configuration with the server's former host names added to `web.mta_sts_mx`, so that MTA-STS policies
    /// and DNS checks allow those names.
    #[must_use]
    pub fn allowing_earlier(&self, config: &Config) -> Config {
        let mut config = config.clone();
        for name in &self.earlier {
            if !config.web.mta_sts_mx.contains(name) {
                config.web.mta_sts_mx.push(name.clone());
            }
        }
        config
    }

    /// If the value of an MX, SRV or CNAME record points to a host name that this server is changing to, returns that name.
    #[must_use]
    pub fn new_target(&self, kind: &str, value: &str) -> Option<&DomainName> {
        if !matches!(kind, "MX" | "SRV" | "CNAME") {
            return None;
        }
        let target = value.rsplit(' ').next()?.trim_end_matches('.');
        self.new.iter().find(|name| name.as_str() == target)
    }

    /// Whether the MX records for the server's former host names must stay, because senders may have cached an MTA-STS policy that
    /// allows only those names.
    #[must_use]
    pub fn needs_earlier_mx(&self, now: Timestamp) -> bool {
        !self.new.is_empty() || now < self.earlier_mx_until
    }
}

#[cfg(test)]
mod tests {
    use config::Profile;

    use super::*;
    use crate::discovery::mta_sts_policy;

    fn named(hostname: &str) -> Config {
        let mut config = Config::of(Profile::Production);
        config.server.hostname = hostname.parse().unwrap();
        config
    }

    #[test]
    fn the_policy_keeps_the_earlier_name_before_the_history_is_written_again() {
        let mut history = HostNameHistory::default();
        history.live.insert("old.example.org".parse().unwrap());
        assert_eq!(
            HostNames::of(&history, &named("old.example.org")),
            HostNames::default()
        );

        let config = named("new.example.org");
        let names = HostNames::of(&history, &config);
        let policy = mta_sts_policy(&names.allowing_earlier(&config));
        assert!(policy.contains("mx: new.example.org\r\nmx: old.example.org\r\n"));

        assert!(names.needs_earlier_mx(Timestamp::from_secs(1_800_000_000)));
        assert!(names.new_target("MX", "10 new.example.org.").is_some());
        assert!(names.new_target("MX", "10 renew.example.org.").is_none());
        assert!(names.new_target("PTR", "new.example.org.").is_none());
    }
}
