//! `domain publish` and `domain release`. They use the operator's credentials, so no tenant may call them.

use std::net::IpAddr;

use config::Config;
use directory::{find_domain, host_names::HostNames};
use message::DomainName;
use operation_schema::{Exit, Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::sync::OwnedMutexGuard;

use super::{Mandate, Planner, Publishing, plan::ZoneChanges, read, renaming, save};

/// Publish the DNS records of a domain at its provider, keep them right, and rotate its DKIM keys
#[derive(Deserialize, JsonSchema)]
pub struct DomainPublish {
    /// Name of the domain
    domain: Arg<DomainName>,
    /// Move the mail here: replace the MX and other records that lead to another mail server
    #[serde(default)]
    mx: bool,
    /// The public IP addresses of this host, with commas between them; they replace its others
    address: Option<String>,
}

impl Operation for DomainPublish {
    const SPEC: Spec = Spec::permanent(
        "domain publish",
        "replaced records are only in its answer and in the log",
    );
    type Answer = Changed<ZoneChanges>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let (tenant, domain) = find_domain(context, &self.domain).await?;
        let server = context.of_tenant(None);
        let config = context.config();
        require_provider(&config, &domain.name)?;
        let addresses = self.addresses(&config)?;
        let mandate = if self.mx {
            Mandate::MoveMail
        } else {
            Mandate::Publish
        };

        let lock = lock(context).await;
        let mut planner = Planner::new(&server, &config, mandate, &addresses);
        let of_hosts = Box::pin(planner.plan_hosts()).await?;
        let of_domain = Box::pin(planner.plan_domain(tenant, &domain, &of_hosts.publication)).await?;
        let has_mail = of_domain.publication.has_mail;
        let remark = Box::pin(planner.confirm_location(&of_hosts.publication, has_mail)).await?;
        drop(planner);

        let names = HostNames::read(&server, &config).await?;
        let mut remarks = renaming::notes(&names, context.clock.timestamp());
        remarks.extend(remark);

        let mut planned = ZoneChanges::default();
        of_hosts.describe(&mut planned);
        of_domain.describe(&mut planned);
        planned.kept.extend_from_slice(&remarks);

        let work = async move {
            let _lock = lock;
            let mut planner = Planner::new(&server, &config, mandate, &addresses);
            let mut outcome = ZoneChanges::default();
            let changes_addresses = of_hosts.changes_addresses();
            planner.remember_named_addresses().await?;
            planner.carry_out(of_hosts, &mut outcome).await?;

            // Mail must not be moved to a host without its address.
            if changes_addresses && !outcome.errors.is_empty() {
                return Err(Problem::failed(outcome.errors.join("; ")));
            }
            planner.carry_out(of_domain, &mut outcome).await?;
            outcome.kept.extend(remarks);

            if let Ok(renewals) = server.service::<acme::Renewals>() {
                renewals.retry_failed_orders(&server).await?;
            }
            Ok(outcome)
        };
        let change = call.change(format!(
            "publish the DNS records of {}, and keep them right",
            domain.name
        ));
        let mut changed = change.touching(planned.changes.len()).make(context, work).await?;
        changed.answer.get_or_insert(planned);
        Ok(changed)
    }

    fn exit(changed: &Self::Answer) -> Exit {
        if changed
            .answer
            .as_ref()
            .is_some_and(|outcome| !outcome.errors.is_empty())
        {
            Exit::FAILED
        } else {
            Exit::DONE
        }
    }
}

impl DomainPublish {
    fn addresses(&self, config: &Config) -> Result<Vec<IpAddr>, Problem> {
        let Some(list) = &self.address else {
            return Ok(Vec::new());
        };

        let mut addresses = Vec::new();
        for text in list.split(',').map(str::trim) {
            match text.parse::<IpAddr>() {
                Ok(address) if net::is_public(address) || config.outbound.allow_private => {
                    addresses.push(address.to_canonical())
                }
                _ => {
                    return Err(
                        Problem::usage(format!("{text:?} is not a public IP address")).in_field("address")
                    );
                }
            }
        }
        Ok(addresses)
    }
}

/// Stop changing the DNS records of a domain and rotating its keys; the records stay
#[derive(Deserialize, JsonSchema)]
pub struct DomainRelease {
    /// Name of the domain
    domain: Arg<DomainName>,
}

impl Operation for DomainRelease {
    const SPEC: Spec = Spec::change("domain release", "domain publish");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let name = self.domain.0;
        let server = context.of_tenant(None);
        if read(&server, name.as_str()).await?.is_none() {
            return Err(Problem::not_found(format!(
                "the server does not publish the records of {name}"
            )));
        }

        let change = call
            .change(format!("stop changing the DNS records of {name}"))
            .undone_by(format!("domain publish {name}"));
        let work = async move {
            let _lock = lock(&server).await;
            save(&server, name.as_str(), None).await?;
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}

fn require_provider(config: &Config, name: &DomainName) -> Result<(), Problem> {
    if config.dns_provider(name.as_str()).is_none() {
        return Err(Problem::failed(format!(
            "no section dns_providers has the zone of {name}: add one, or publish the records by hand (`domain dns`)"
        )));
    }
    Ok(())
}

/// Takes the lock for publishing. `None` on a stopped server, where nothing else publishes.
async fn lock(context: &AdminContext) -> Option<OwnedMutexGuard<()>> {
    let publishing = context.service::<Publishing>().ok()?.clone();
    Some(publishing.0.lock_owned().await)
}
