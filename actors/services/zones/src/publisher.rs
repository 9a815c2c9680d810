//! The actor that keeps the records of published domains right.
//!
//! Supervised by `/` (permanent); in a cluster it runs on the leader. If it dies, only its schedule is lost: it compares all zones
//! again. A former leader that has not ended yet makes the same changes as the new one.

use std::{collections::HashMap, mem, time::Duration};

use config::Config;
use directory::{Directory, discovery, host_names::HostNames};
use message::{DomainName, TenantId};
use operation_schema::{Problem, ProblemKind};
use runtime::admin::AdminContext;
use store::{read::directory::find_domain, record::directory::Domain};
use supervision::{Actor, ActorError, Backoff, Context, Settings, Tasks, Timer};
use tokio::time::Instant;

use crate::publish::{self, HOSTS, Mandate, Planner, Publishing, plan::ZoneChanges, rotation};

/// How often the store is read for new keys and policies. The interval grows by this much for each hundred domains.
const TICK: Duration = Duration::from_secs(2);
/// The pause after a first failure. The pause doubles with each further failure, up to the interval of the provider.
const RETRY: Duration = Duration::from_secs(10 * 60);

/// The timer message: start the next comparison with DNS, unless one is still running.
pub struct Tick;

/// The actor that keeps the DNS records of published domains up to date.
pub struct DnsPublisher;

/// The state of the DNS publisher.
pub struct State {
    context: AdminContext,
    /// The timer for the next round. `None` while no DNS providers are configured.
    timer: Option<Timer>,
    /// The latest round, which returns the schedule for the next.
    round: Tasks<Schedule>,
    has_new_settings: bool,
}

/// The last comparison with DNS for each published domain, and for the server's own records, by the key under which they are stored.
type Schedule = HashMap<String, Comparison>;

struct Comparison {
    /// The values, such as DKIM keys and policies, with which the comparison was made. A change of them triggers a new comparison.
    inputs: Vec<String>,
    next: Instant,
    /// How many comparisons in a row have failed.
    failures: u32,
    /// The configuration section of a DNS provider that has reached its request limit, and the time until which none of its zones is
    /// compared.
    throttled: Option<(String, Instant)>,
}

impl Actor for DnsPublisher {
    const CLASS: &'static str = "dns_publisher";
    type Msg = Tick;
    type Args = AdminContext;
    type State = State;

    async fn pre_start(ctx: &Context<Tick>, context: AdminContext) -> Result<State, ActorError> {
        Ok(State {
            context,
            timer: Some(ctx.after(TICK, Tick)),
            round: ctx.tasks(),
            has_new_settings: false,
        })
    }

    async fn handle(ctx: &Context<Tick>, Tick: Tick, state: &mut State) -> Result<(), ActorError> {
        let mut schedule = state.round.try_join_next().unwrap_or_default();
        if state.context.config().dns_providers.is_empty() {
            state.timer = None;
            return Ok(());
        }

        state.timer = Some(ctx.after(TICK * (1 + schedule.len() as u32 / 100), Tick));
        if !state.round.is_empty() {
            return Ok(());
        }
        if mem::take(&mut state.has_new_settings) {
            schedule.clear();
        }

        let context = state.context.clone();
        state.round.spawn_for_result("round", async move {
            if let Err(error) = round(&context, &mut schedule).await {
                tracing::error!(target: "angarium::directory", %error, "cannot keep the DNS records");
            }
            schedule
        });
        Ok(())
    }

    async fn configure(ctx: &Context<Tick>, _: &Settings, state: &mut State) -> Result<(), ActorError> {
        state.has_new_settings = true;
        state.timer = Some(ctx.after(TICK, Tick));
        Ok(())
    }
}

/// Compares with DNS the records of each published domain that is due for a check, or whose keys or policies have changed.
async fn round(context: &AdminContext, schedule: &mut Schedule) -> Result<(), Problem> {
    let publications = publish::all(context).await?;
    schedule.retain(|key, _| publications.contains_key(key));
    if publications.keys().all(|key| key == HOSTS) {
        return Ok(());
    }

    for key in publications.keys() {
        if is_in_unavailable_shard(context, key) {
            continue;
        }

        let _lock = context.service::<Publishing>()?.0.lock().await;
        let config = context.config();
        let Some(subject) = Subject::read(context, key).await? else {
            publish::save(context, key, None).await?;
            continue;
        };
        let inputs = subject.inputs(context, &config).await?;
        if !context.is_leading()
            || schedule
                .get(key)
                .is_some_and(|last| last.inputs == inputs && Instant::now() < last.next)
        {
            continue;
        }

        let name = if key == HOSTS {
            config.server.hostname.as_str()
        } else {
            key
        };
        let provider = config.dns_provider(name);
        let section = provider.map_or("", |(_, section, _)| section);
        if is_throttled(schedule, section) {
            continue;
        }

        let compared = Box::pin(subject.maintain(context, &config)).await;
        let mut comparison = Comparison {
            inputs,
            next: Instant::now(),
            failures: 0,
            throttled: None,
        };
        let interval = provider.map_or(RETRY, |(.., settings)| settings.interval);
        match &compared {
            Ok(()) => comparison.next += interval,
            Err(Problem {
                kind: ProblemKind::TooMany(seconds),
                ..
            }) => {
                comparison.next += Duration::from_secs(*seconds);
                comparison.throttled = Some((section.to_owned(), comparison.next));
            }
            Err(_) => {
                comparison.failures = schedule.get(key).map_or(0, |last| last.failures) + 1;
                comparison.next +=
                    Backoff::new(RETRY.min(interval), interval).wait_after(comparison.failures);
            }
        }
        schedule.insert(key.clone(), comparison);

        if let Err(error) = compared
            && let Some(mut publication) = publish::read(context, key).await?
        {
            tracing::warn!(target: "angarium::directory", name, %error, "cannot publish DNS records");
            publication.error = Some(error.message);
            publish::save(context, key, Some(&publication)).await?;
        }
    }
    Ok(())
}

/// Whether the DNS provider of a configuration section has asked for a pause. A provider's request limits apply to all zones of the
/// account.
fn is_throttled(schedule: &Schedule, section: &str) -> bool {
    let mut throttled = schedule.values().filter_map(|last| last.throttled.as_ref());
    throttled.any(|(other, until)| other == section && Instant::now() < *until)
}

/// Whether a domain is in a shard that is down. Such a domain has its turn when the shard is back, and must not hold up the domains
/// after it.
fn is_in_unavailable_shard(context: &AdminContext, key: &str) -> bool {
    let Ok(directory) = context.service::<Directory>() else {
        return false;
    };
    let name = key.parse::<DomainName>().ok();
    let tenant = name.and_then(|name| directory.snapshot().tenant_of_domain(&name));
    tenant.is_some_and(|tenant| !context.store.is_available(tenant))
}

/// Whose DNS records are published: those of the server's own host names, or those of a domain.
enum Subject {
    Hosts,
    Domain(TenantId, Domain),
}

impl Subject {
    /// Reads whose DNS records are stored under `key`. `None` if the domain was released or deleted: whoever adds the domain again does
    /// not inherit the operator's consent to publishing.
    async fn read(context: &AdminContext, key: &str) -> Result<Option<Self>, Problem> {
        if key == HOSTS {
            return Ok(Some(Self::Hosts));
        }

        let name: DomainName = key.parse()?;
        let found = context
            .read(move |store| find_domain(&store.snapshot(), &name))
            .await?;
        Ok(match (found, publish::read(context, key).await?) {
            (Some((tenant, domain)), Some(publication)) if publication.domain_created == domain.created => {
                Some(Self::Domain(tenant, domain))
            }
            _ => None,
        })
    }

    /// The values, such as keys and addresses, that these DNS records depend on, besides the settings.
    async fn inputs(&self, context: &AdminContext, config: &Config) -> Result<Vec<String>, Problem> {
        let mut inputs = Vec::new();
        match self {
            Self::Hosts => {
                inputs.extend(net::default_sources().iter().map(ToString::to_string));
                for host in config.hostnames() {
                    inputs.extend(acme::own_tlsa_records(context, host.as_str()).await?);
                }
            }
            Self::Domain(tenant, domain) => {
                inputs.push(format!("{:?}", HostNames::read(context, config).await?));
                inputs.push(format!(
                    "{:?}",
                    discovery::enforcement(context, *tenant, domain).await?
                ));
                inputs.extend(
                    domain
                        .dkim_keys
                        .iter()
                        .map(|key| format!("{} {}", key.selector, key.created)),
                );
            }
        }
        Ok(inputs)
    }

    async fn maintain(&self, context: &AdminContext, config: &Config) -> Result<(), Problem> {
        let mut planner = Planner::new(context, config, Mandate::Maintain, &[]);
        let plan = match self {
            Self::Hosts => planner.plan_hosts().await?,
            Self::Domain(tenant, domain) => {
                let hosts = publish::read(context, HOSTS).await?.unwrap_or_default();
                planner.plan_domain(*tenant, domain, &hosts).await?
            }
        };

        // An unattended run reports A and AAAA records that point to another machine, and does not replace them.
        let mut location = Ok(None);
        if let Self::Hosts = self {
            let has_mail = publish::all(context)
                .await?
                .values()
                .any(|domain| domain.has_mail);
            location = Box::pin(planner.confirm_location(&plan.publication, has_mail)).await;
        }

        let mut outcome = ZoneChanges::default();
        planner.carry_out(plan, &mut outcome).await?;

        // The provider may have taken minutes, in which an administrator has changed the keys.
        if let Self::Domain(_, before) = self
            && let Some(Self::Domain(tenant, domain)) = Self::read(context, before.name.as_str()).await?
        {
            rotation::advance(context, config, tenant, &domain).await?;
        }
        match (outcome.errors.first(), outcome.retry_after) {
            (Some(error), Some(pause)) => Err(Problem::too_many(error, pause)),
            (Some(error), None) => Err(Problem::failed(error)),
            (None, _) => location.map(drop),
        }
    }
}
