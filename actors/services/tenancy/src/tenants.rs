//! Operations that add, limit and show tenants.

use config::Feature;
use directory::{commit, make, tenants::prepare};
use message::{id::TenantId, time::Timestamp};
use operation_schema::{Octets, Problem, Spec, Time, words::quoted};
use runtime::admin::{AdminContext, Call, Changed, DEFAULT_TENANT, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Command, CreateTenant},
    read::{self, ReadError},
    record::{
        directory::Tenant,
        state::{Limits, TenantState},
        tenant::{Resource, TenantPlan},
    },
    view::View,
};

use crate::{
    NamedTenant,
    erasure::RESTORABLE,
    find, set_plan,
    tiers::{TierOptions, options},
};

/// Add a tenant: an organisation with domains and accounts of its own
#[derive(Deserialize, JsonSchema)]
pub struct TenantAdd {
    /// Name of the tenant
    #[schemars(extend("format" = "name"))]
    tenant: String,
    #[serde(flatten)]
    options: TierOptions,
}

impl Operation for TenantAdd {
    const SPEC: Spec = Spec::change("tenant add", "tenant delete");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let name = self.tenant;
        check_name(&name)?;
        if find(context, &name).await.is_ok() {
            return Err(Problem::failed(format!("there is already a tenant {name:?}")));
        }
        let plan = self
            .options
            .applied_to(TenantPlan::default(), &context.config())?;
        let change = call
            .change(format!("add the tenant {name}"))
            .undone_by(format!("tenant delete {name}"));
        // The tenant's number is random, so that the number of an erased tenant, whose report remains, is not used again.
        let tenant = TenantId::new(rand::random_range(DEFAULT_TENANT.get() + 1..=u32::MAX));
        let create = CreateTenant {
            tenant,
            name,
            limits: Limits::default(),
            // Allow no accounts until the tenant has its plan, so that a crash cannot leave a tenant without limits.
            max_accounts: Some(0),
        };
        let at = context.clone();
        let work = async move {
            // The store of a server that never ran has no default tenant yet, whose name must stay free.
            prepare(&at).await?;
            commit(&at, Command::CreateTenant(create)).await?;
            commit(&at, set_plan(tenant, TenantPlan::default(), plan)).await?;
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}

/// The name is a part of paths in the supervision tree and a word on the command line.
fn check_name(name: &str) -> Result<(), Problem> {
    let is_permitted = |octet: u8| octet.is_ascii_alphanumeric() || b"-_.".contains(&octet);
    if name.bytes().all(is_permitted) && name.starts_with(|first: char| first.is_ascii_alphanumeric()) {
        return Ok(());
    }
    let why = format!("{name:?}: the name of a tenant has letters, digits, and - _ . after the first");
    Err(Problem::usage(why).in_field("tenant"))
}

/// Change the tier of a tenant, or single values of it; what is not given stays as it is
#[derive(Deserialize, JsonSchema)]
pub struct TenantLimit {
    /// Name of the tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: String,
    #[serde(flatten)]
    options: TierOptions,
}

impl Operation for TenantLimit {
    const SPEC: Spec = Spec::change("tenant limit", "tenant limit");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let NamedTenant { id, plan, .. } = find(context, &self.tenant).await?;
        let after = self.options.applied_to(plan.clone(), &context.config())?;
        let (name, changed) = (quoted(&self.tenant), options(&plan, &after));
        if changed.is_empty() {
            return Err(Problem::usage(
                "nothing to change: give another tier, limit or list of features",
            ));
        }
        let change = call
            .change(format!(
                "change the limits of the tenant {name} (`{}`)",
                changed.trim_start()
            ))
            .undone_by(format!("tenant limit {name}{}", options(&after, &plan)));
        make(change, context, set_plan(id, plan, after)).await
    }
}

/// A tenant with its usage and limits. A limit is null if there is none.
#[derive(Serialize, JsonSchema)]
pub struct TenantRow {
    tenant: String,
    accounts: u32,
    domains: u32,
    messages: u64,
    size: Octets,
    limit_accounts: Option<u32>,
    limit_messages: Option<u64>,
    limit_size: Option<Octets>,
    created: Time,
    tier: Option<String>,
    /// One of active, restricted, suspended and deleted.
    status: &'static str,
    refuses_mail: bool,
    /// Until when a deleted tenant can be restored.
    erased_after: Option<Time>,
    /// Messages sent today.
    sent: u64,
    limit_sent: Option<u64>,
    limit_domains: Option<u64>,
    limit_deliveries: Option<u64>,
    features: Vec<&'static str>,
    /// The values that do not follow the tier.
    adjusted: Vec<&'static str>,
}

fn row(
    view: &View,
    id: TenantId,
    record: Tenant,
    state: &TenantState,
    now: Timestamp,
) -> Result<TenantRow, ReadError> {
    let plan = read::tenant::plan(view, id)?;
    let features = Feature::ALL.map(Feature::word).into_iter();
    let adjusted = plan.adjusted.iter().map(|resource| resource.word());
    Ok(TenantRow {
        tenant: record.name,
        accounts: state.accounts,
        domains: state.domains,
        messages: state.usage.messages,
        size: Octets(state.usage.octets),
        limit_accounts: state.max_accounts,
        limit_messages: state.limits.messages,
        limit_size: state.limits.octets.map(Octets),
        created: record.created.into(),
        status: plan.status().word(),
        refuses_mail: plan.status().refuses_mail(),
        erased_after: plan.deleted.map(|deleted| Time(deleted + RESTORABLE)),
        sent: read::tenant::day(view, id, now)?.unwrap_or_default().all_sent(),
        limit_sent: plan.limit(Resource::Sent),
        limit_domains: plan.limit(Resource::Domains),
        limit_deliveries: plan.limit(Resource::Deliveries),
        features: features.filter(|feature| plan.has(feature)).collect(),
        adjusted: adjusted
            .chain(plan.has_adjusted_features.then_some("features"))
            .collect(),
        tier: plan.tier,
    })
}

/// List the tenants with their usage and limits
#[derive(Deserialize, JsonSchema)]
pub struct TenantList {}

impl Operation for TenantList {
    const SPEC: Spec = Spec::read("tenant list");
    type Answer = Vec<TenantRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let now = context.clock.timestamp();
        context
            .read(move |store| {
                let (view, mut rows) = (store.snapshot(), Vec::new());
                for (id, tenant) in read::directory::tenants(&view)? {
                    // Skip a tenant without a state record. `check store` reports that damage.
                    if let Some(state) = read::directory::tenant_state(&view, id)? {
                        rows.push(row(&view, id, tenant, &state, now)?);
                    }
                }
                rows.sort_by(|a, b| a.tenant.cmp(&b.tenant));
                Ok::<_, ReadError>(rows)
            })
            .await
    }
}

/// Show the usage and limits of a tenant
#[derive(Deserialize, JsonSchema)]
pub struct TenantShow {
    /// Name of the tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: String,
}

impl Operation for TenantShow {
    const SPEC: Spec = Spec::read("tenant show");
    type Answer = TenantRow;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<TenantRow, Problem> {
        let found = directory::tenants::find(context, &self.tenant).await?;
        let now = context.clock.timestamp();
        context
            .read(move |store| row(&store.snapshot(), found.id, found.record, &found.state, now))
            .await
    }
}
