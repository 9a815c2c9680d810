//! Publishes records at DNS providers: first a plan is made, which changes nothing, and then it is carried out.
//!
//! Unless the operator asks, no MX is moved and no foreign record is deleted. A record is stored as our own before it is added, and
//! forgotten after it is deleted, so the next plan completes a change that a crash has interrupted.
//!
//! `domain` and `hosts` make plans, if the `conditions` hold, by the `rules` for what is there already. `rotation` replaces DKIM keys.
//! `location` notices a move to another machine, and `renaming` orders the records of a new host name. `old_policy` warns
//! of the MTA-STS policy of the previous mail server, and `policy_host` takes over the name that serves that policy.

mod conditions;
mod domain;
mod hosts;
mod location;
mod old_policy;
pub(crate) mod operations;
pub(crate) mod plan;
mod policy_host;
pub(crate) mod renaming;
pub(crate) mod rotation;
mod rules;
mod spf;

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use config::Config;
use dns_provider::DnsProviders;
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    key::{SYSTEM_TENANT, zone::PUBLICATIONS},
    read::outbound::saved_after,
    record::zone::Publication,
};
use tokio::sync::Mutex;

/// The key under which the server's own A, AAAA and TLSA records are stored among the published domains. All domains share these records.
pub(crate) const HOSTS: &str = ".";

/// The lock that is held from reading a domain's publication (the stored state of its published DNS records) until that state is saved.
/// Clones share the same lock.
#[derive(Clone, Default)]
pub struct Publishing(pub(crate) Arc<Mutex<()>>);

/// Which changes of DNS records a plan is allowed to make.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mandate {
    /// An unattended run, which must not change where the domain's mail goes.
    Maintain,
    /// The plan may add the first MX record, and the addresses of the host.
    Publish,
    /// The plan may also replace the records that lead to another mail server.
    MoveMail,
}

/// Plans changes of DNS records, and carries them out at the DNS providers.
pub(crate) struct Planner<'p> {
    context: &'p AdminContext,
    config: &'p Config,
    providers: DnsProviders<'p>,
    mandate: Mandate,
    /// The IP addresses that the operator has named for this host.
    addresses: &'p [IpAddr],
}

impl<'p> Planner<'p> {
    pub(crate) fn new(
        context: &'p AdminContext,
        config: &'p Config,
        mandate: Mandate,
        addresses: &'p [IpAddr],
    ) -> Self {
        Self {
            context,
            config,
            providers: DnsProviders::new(config),
            mandate,
            addresses,
        }
    }
}

pub(crate) async fn all(context: &AdminContext) -> Result<BTreeMap<String, Publication>, Problem> {
    context
        .read(|store| {
            saved_after(&store.snapshot(), &PUBLICATIONS, SYSTEM_TENANT, None).collect::<Result<_, _>>()
        })
        .await
}

pub(crate) async fn read(context: &AdminContext, key: &str) -> Result<Option<Publication>, Problem> {
    context.read_saved(PUBLICATIONS, SYSTEM_TENANT, key).await
}

pub(crate) async fn save(
    context: &AdminContext,
    key: &str,
    publication: Option<&Publication>,
) -> Result<(), Problem> {
    if read(context, key).await?.as_ref() == publication {
        return Ok(());
    }
    context.save(PUBLICATIONS, SYSTEM_TENANT, key, publication).await
}

/// The published domains whose records could not be kept up to date, each with the reason. A failure of the server's own address records
/// is reported under the first domain.
pub async fn failures(context: &AdminContext) -> Result<Vec<(String, String)>, Problem> {
    let config = context.config();
    let mut publications = all(context).await?;
    let mut of_hosts = publications.remove(HOSTS).and_then(|hosts| hosts.error);

    let mut failures = Vec::new();
    for (domain, publication) in publications {
        if config.dns_provider(&domain).is_none() {
            failures.push((
                domain,
                "no section dns_providers has its zone; add one, or run domain release".to_owned(),
            ));
        } else if let Some(error) = publication.error.or_else(|| of_hosts.take()) {
            failures.push((domain, error));
        }
    }
    Ok(failures)
}
