//! Erases deleted tenants. What is left follows from the store, so an erasure can be continued at any point.

use std::time::Duration;

use directory::commit;
use message::id::TenantId;
use operation_schema::{Octets, Problem, Spec, Time, words::quoted};
use runtime::admin::{AdminContext, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Command, Erase, Proposal, Save},
    engine::StoreError,
    key::{
        SYSTEM_TENANT,
        tenant::{ERASURES, erasure},
    },
    read::{outbound::all_saved, record, tenant::next_erasure},
    record::tenant::Erasure,
    view::View,
};
use tokio::sync::Mutex;

use crate::{NamedTenant, find};

/// How long a deleted tenant can be restored.
pub(crate) const RESTORABLE: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// An erasure gives up after this many steps in a row have had no effect. A single step can fail because a concurrent delivery was
/// faster.
const MAX_FAILED_STEPS: u32 = 16;

/// The note in an erasure's report about unreferenced objects in the bucket. An erasure follows the store's records, and so cannot find
/// them.
const ORPHANS_STAY: &str = "objects that no record names, as after a restore, stay until `bucket clean`";

/// Held during a step of an erasure, so that the background actor (the tenant keeper) and an operator do not propose the same commands.
static STEP: Mutex<()> = Mutex::const_new(());

/// Erases a deleted tenant, or continues an erasure that was interrupted.
pub(crate) async fn erase(context: &AdminContext, tenant: TenantId) -> Result<ErasureRow, Problem> {
    context.propose(Command::Erase(Erase::Begin(tenant))).await?;
    erase_records(context, tenant).await?;
    // The login names of the tenant's accounts are among the records of the server.
    maintenance::sweeper::remove_leftovers(context, context.config(), tenant).await?;
    indexer::erase(context, tenant).await?;
    refusals::forget_erased(context).await?;
    let report = context
        .read(move |store| record::<Erasure>(&store.snapshot(), &erasure(tenant)))
        .await?;
    let mut report = report.ok_or_else(|| Problem::failed("the report on the erasure is missing"))?;
    if report.finished.is_none() {
        report.finished = Some(context.clock.latest());
        let save = Save::new(&ERASURES, SYSTEM_TENANT, &tenant.to_string(), &report)?;
        commit(context, Command::Save(save)).await?;
        tracing::info!(
            target: "angarium::audit",
            tenant = report.name, accounts = report.accounts, messages = report.usage.messages, "erased a tenant",
        );
        if context.store.bucket().is_some() {
            tracing::info!(target: "angarium::audit", tenant = report.name, "{ORPHANS_STAY}");
        }
    }
    Ok(report.into())
}

async fn erase_records(context: &AdminContext, tenant: TenantId) -> Result<(), Problem> {
    let mut steps_without_effect = 0;
    loop {
        let _step = STEP.lock().await;
        let commands = context
            .read(move |store| next_erasure(&store.snapshot(), tenant))
            .await?;
        if commands.is_empty() {
            return Ok(());
        }
        steps_without_effect += 1;
        let now = context.clock.latest();
        let propose = |command| {
            context
                .store
                .propose(Proposal::new(context.ids.id(), now, command))
        };
        // Propose all commands before awaiting the first answer, so that they share one disk sync.
        for answer in Vec::from_iter(commands.into_iter().map(propose)) {
            match answer.await {
                Ok(_) => steps_without_effect = 0,
                Err(_) if steps_without_effect < MAX_FAILED_STEPS => {}
                Err(why) => {
                    return Err(Problem::failed(format!(
                        "the erasure is not finished, and will be continued: {why}"
                    )));
                }
            }
        }
    }
}

/// Reads the reports on all erasures of tenants.
pub(crate) fn reports(view: &View) -> Result<Vec<(TenantId, Erasure)>, StoreError> {
    let rows = all_saved(view, &ERASURES, SYSTEM_TENANT, None, usize::MAX)?.rows;
    let parse = |(number, report): (String, _)| Some((TenantId::new(number.parse().ok()?), report));
    Ok(rows.into_iter().filter_map(parse).collect())
}

/// The report on an erasure.
#[derive(Serialize, JsonSchema)]
pub struct ErasureRow {
    tenant: String,
    deleted: Time,
    begun: Time,
    /// When the erasure was finished; null while something is left.
    finished: Option<Time>,
    domains: u32,
    accounts: u32,
    messages: u64,
    size: Octets,
}

impl From<Erasure> for ErasureRow {
    fn from(report: Erasure) -> Self {
        Self {
            tenant: report.name,
            deleted: report.deleted.into(),
            begun: report.begun.into(),
            finished: report.finished.map(Time),
            domains: report.domains,
            accounts: report.accounts,
            messages: report.usage.messages,
            size: Octets(report.usage.octets),
        }
    }
}

/// Erase a deleted tenant now, with all its domains, accounts and mail
#[derive(Deserialize, JsonSchema)]
pub struct TenantErase {
    /// Name of the tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: String,
}

impl Operation for TenantErase {
    const SPEC: Spec = Spec::permanent("tenant erase", "all its data is deleted");
    type Answer = Changed<ErasureRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let NamedTenant { id, state, plan } = find(context, &self.tenant).await?;
        let (name, accounts, messages) = (quoted(&self.tenant), state.accounts, state.usage.messages);
        if plan.deleted.is_none() {
            return Err(Problem::failed(format!(
                "the tenant {name} is not deleted: delete it first"
            )));
        }
        let mut what = format!("erase the tenant {name} with {accounts} accounts and {messages} messages");
        if context.store.bucket().is_some() {
            what = format!("{what}; {ORPHANS_STAY}");
        }

        let at = context.clone();
        call.change(what)
            .with("accounts", accounts)
            .with("messages", messages)
            .with("has_bucket", context.store.bucket().is_some())
            .touching(usize::try_from(messages.saturating_add(1)).unwrap_or(usize::MAX))
            .make(context, async move { erase(&at, id).await })
            .await
    }
}

/// List the reports on erased tenants, the newest first
#[derive(Deserialize, JsonSchema)]
pub struct TenantErasures {}

impl Operation for TenantErasures {
    const SPEC: Spec = Spec::read("tenant erasures");
    type Answer = Vec<ErasureRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let mut all = context.read(|store| reports(&store.snapshot())).await?;
        all.sort_by_key(|(_, report)| report.begun);
        Ok(all.into_iter().rev().map(|(_, report)| report.into()).collect())
    }
}
