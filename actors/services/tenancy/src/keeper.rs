//! The tenant keeper: once a minute and after a reload it applies changed tiers, sends notices and digests, records usage,
//! deletes for good the tenants and accounts that have waited long enough, and continues erasures of accounts.
//! On a follower of a cluster it only records the API calls of this node.
//!
//! Supervised by `/` (permanent). What is to be done follows from the store, so a crash loses only the counts of API calls that the
//! actor is writing.

use std::{collections::BTreeSet, pin::pin, sync::Arc, time::Duration};

use config::Config;
use directory::{Directory, commit};
use message::{
    id::{AccountId, TenantId},
    time::Timestamp,
};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    command::{Command, Erase, MAX_SWEEP, Save},
    key::{
        SYSTEM_TENANT,
        retention::ACCOUNT_ERASURES,
        tenant::{DAYS, ERASURES, day_name},
    },
    read::{ReadError, outbound::all_saved, retention::holds, tenant::next_erasure},
    record::tenant::{Day, TenantPlan},
    store::Store,
    view::View,
};
use supervision::{
    Actor, ActorError, Context, Drained, Inspection, Settings, Tasks, Timer, catching, report_panic,
};
use tokio::time::Instant;

use crate::{
    account_erasure::{self, erasures},
    erasure::{RESTORABLE, erase, reports},
    notices, quarantine, quota_warnings, set_plan,
    tiers::follow_tier,
    undelete, usage,
};

/// The time between rounds.
const INTERVAL: Duration = Duration::from_secs(60);

/// Digests of the quarantine are looked for in only one of this many rounds, because that reads the whole queue.
const DIGEST_ROUNDS: u64 = 60;

/// How long after an erasure the keeper looks for records that sessions and deliveries were still writing.
const RECHECK_TIME: Duration = Duration::from_secs(24 * 60 * 60);

/// Messages to the keeper, from its timer.
pub enum Msg {
    /// Run a round over all tenants, with settings that may have changed.
    Configured,
    /// Run the periodic round over all tenants.
    Round,
}

/// Arguments of the keeper.
#[derive(Clone)]
pub struct Args {
    /// The administration context, with the services of the running server.
    pub context: AdminContext,
    /// The directory, which lists the tenants and their accounts.
    pub directory: Directory,
}

/// The actor that does the periodic housekeeping for all tenants.
pub struct TenantKeeper;

/// The state of the tenant keeper.
pub struct State {
    args: Args,
    rounds: u64,
    /// The task that removes data, which may take long.
    remover: Tasks,
    timer: Timer,
}

impl Actor for TenantKeeper {
    const CLASS: &'static str = "tenant_keeper";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        Ok(State {
            args,
            rounds: 0,
            remover: ctx.tasks(),
            timer: ctx.after(Duration::ZERO, Msg::Configured),
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        // Wait until the directory is loaded, because each task of a round needs all accounts of a tenant.
        if state.args.directory.is_loading() {
            state.timer = ctx.after(Duration::from_secs(1), msg);
            return Ok(());
        }

        let config = ctx.settings().shared_of::<Config>();
        let is_leading = state.args.context.is_leading();
        if is_leading {
            let Args { context, directory } = &state.args;
            log_failure(
                "keep deleted mail",
                undelete::follow_settings(context, directory).await,
            );
            state.apply_plan(&config, matches!(msg, Msg::Configured)).await;
        }
        // Skip these writes in the first round. A start writes as little as possible, because the disk may be full.
        if state.rounds > 0 {
            let Args { context, directory } = &state.args;
            log_failure("record usage", usage::record_api_calls(context, directory).await);
            if is_leading {
                log_failure("record usage", usage::record_sizes(context, directory).await);
                log_failure("check quotas", quota_warnings::send_due(context, directory).await);
            }
            if is_leading && config.inbound.self_release && state.rounds % DIGEST_ROUNDS == 1 {
                let sent =
                    quarantine::send_digests(context, &directory.snapshot(), quarantine::DIGEST_INTERVAL)
                        .await;
                log_failure("send digests of the quarantine", sent);
            }
        }
        if is_leading {
            log_failure("find expired data", state.remove_expired(config).await);
        }
        state.rounds += 1;
        state.timer = ctx.after(INTERVAL, Msg::Round);
        Ok(())
    }

    async fn configure(ctx: &Context<Msg>, _: &Settings, state: &mut State) -> Result<(), ActorError> {
        state.timer = ctx.after(Duration::ZERO, Msg::Configured);
        Ok(())
    }

    async fn drain(_: &Context<Msg>, _: Instant, state: &mut State) -> Result<Drained, ActorError> {
        let Args { context, directory } = &state.args;
        log_failure("record usage", usage::record_api_calls(context, directory).await);
        Ok(Drained::Now)
    }

    fn inspect(state: &State) -> Inspection {
        Inspection::default()
            .with("rounds", state.rounds)
            .with("removing", !state.remover.is_empty())
    }
}

/// Logs a task of a round that has failed. The next round tries again.
fn log_failure<T>(task: &str, result: Result<T, impl Into<Problem>>) {
    if let Err(why) = result.map_err(Into::into) {
        tracing::warn!(target: "angarium::directory", %why, "cannot {task} of tenants");
    }
}

impl State {
    /// Copies changed limits and features from the configured tiers into each tenant's stored plan, and sends the notices about limits
    /// that are due.
    async fn apply_plan(&self, config: &Config, is_new: bool) {
        let (context, directory) = (&self.args.context, self.args.directory.snapshot());
        for (&id, tenant) in directory
            .tenants()
            .iter()
            .filter(|(id, tenant)| tenant.plan.deleted.is_none() && context.store.is_available(**id))
        {
            if !directory.is_loaded(id) {
                continue;
            }
            let plan = TenantPlan::clone(&tenant.plan);
            match follow_tier(plan.clone(), config) {
                Ok(after) if after != plan => {
                    log_failure("apply tiers", commit(context, set_plan(id, plan, after)).await)
                }
                Err(why) if is_new => {
                    tracing::warn!(target: "angarium::directory", tenant = tenant.name, %why, "the tenant keeps its last limits");
                }
                Ok(_) | Err(_) => {}
            }
            if !tenant.plan.limits.is_empty() {
                log_failure(
                    "check limits",
                    notices::send_due(context, &directory, id, &tenant.name).await,
                );
            }
        }
    }

    async fn remove_expired(&mut self, config: Arc<Config>) -> Result<(), Problem> {
        if self.remover.running() > 0 {
            return Ok(());
        }
        let Args { context, directory } = self.args.clone();
        let now = context.clock.earliest();
        let is_clock_proven = context.clock.has_run_for_a_day();
        let read = context.read(move |store| {
            // The tenants of a shard that is down have their turn when it is back.
            let view = store.snapshot().skip_unavailable();
            let mut removal = Removal::default();
            // A server may have had a wrong clock since its first start, so it removes nothing for its age on its first day.
            if is_clock_proven {
                removal = expired(store, &view, &directory, &config, now)?;
                removal.purges = undelete::expired_accounts(&view, &directory, &config, now)?;
            }
            for &tenant in directory.snapshot().tenants().keys() {
                if !store.is_available(tenant) {
                    continue;
                }
                let unfinished = erasures(&view, tenant)?
                    .into_iter()
                    .filter(|(_, it)| it.finished.is_none());
                removal
                    .accounts
                    .extend(unfinished.map(|(account, _)| (tenant, account)));
            }
            for (tenant, report) in reports(&view)? {
                if !store.is_available(tenant) {
                    continue;
                }
                let is_recent = |finished| now.since(finished) < RECHECK_TIME;
                let has_rest = || next_erasure(&view, tenant).map_or(true, |rest| !rest.is_empty());
                if report
                    .finished
                    .is_none_or(|finished| is_recent(finished) && has_rest())
                {
                    removal.tenants.insert(tenant);
                }
            }
            Ok::<_, Problem>(removal)
        });
        let removal = read.await?;
        if !removal.is_empty() {
            self.remover.spawn("removal", async move {
                // After a panic the next round tries again. A restarted keeper would meet the same data at once, until the root gives up.
                if let Err(panic) = catching(pin!(removal.run(context))).await {
                    report_panic("removal of expired data", panic);
                }
            });
        }
        Ok(())
    }
}

/// The tenants, accounts and records that a round of housekeeping is to remove.
#[derive(Default)]
struct Removal {
    tenants: BTreeSet<TenantId>,
    accounts: Vec<(TenantId, AccountId)>,
    /// The commands that delete accounts permanently.
    purges: Vec<Command>,
    records: Vec<Save>,
}

impl Removal {
    fn is_empty(&self) -> bool {
        self.tenants.is_empty()
            && self.accounts.is_empty()
            && self.purges.is_empty()
            && self.records.is_empty()
    }

    async fn run(self, context: AdminContext) {
        // Begin the erasures of all tenants at once. A tenant that waited for its turn could be restored and deleted again meanwhile.
        let mut begun = Vec::new();
        for tenant in self.tenants {
            let answer = context.propose(Command::Erase(Erase::Begin(tenant))).await;
            log_failure("erase data", answer.map(|_| begun.push(tenant)));
        }
        for tenant in begun {
            log_failure("erase data", erase(&context, tenant).await);
        }
        for (tenant, account) in self.accounts {
            log_failure(
                "erase accounts",
                account_erasure::resume(&context, tenant, account).await,
            );
        }
        for purge in self.purges {
            log_failure("delete accounts", commit(&context, purge).await);
        }
        for delete in self.records {
            log_failure("remove old records", context.propose(Command::Save(delete)).await);
        }
    }
}

/// Finds the deleted tenants, daily usage records and erasure reports that have been kept for long enough, and can be removed. Blocks.
fn expired(
    store: &Store,
    view: &View,
    directory: &Directory,
    config: &Config,
    now: Timestamp,
) -> Result<Removal, ReadError> {
    let mut removal = Removal::default();
    let oldest_kept = day_name(Day(Day::of(now).0.saturating_sub(usage::KEPT_DAYS)));
    for (&id, tenant) in directory.snapshot().tenants().iter() {
        if !store.is_available(id) {
            continue;
        }
        if tenant
            .plan
            .deleted
            .is_some_and(|deleted| now.since(deleted) >= RESTORABLE)
            && holds(view, id).is_ok_and(|holds| holds.0.is_empty())
        {
            removal.tenants.insert(id);
        }
        for (account, erasure) in erasures(view, id)? {
            if erasure
                .finished
                .is_some_and(|at| now.since(at) > config.store.audit_retention)
            {
                removal
                    .records
                    .push(Save::delete(&ACCOUNT_ERASURES, id, &account.to_string()));
            }
        }
        let oldest = all_saved(view, &DAYS, id, None, 1)?.rows.pop();
        let old = oldest.filter(|(name, _)| *name < oldest_kept);
        removal
            .records
            .extend(old.map(|(name, _)| Save::delete(&DAYS, id, &name)));
    }
    for (tenant, report) in reports(view)? {
        if report
            .finished
            .is_some_and(|finished| now.since(finished) > config.store.audit_retention.max(RECHECK_TIME))
        {
            removal
                .records
                .push(Save::delete(&ERASURES, SYSTEM_TENANT, &tenant.to_string()));
        }
    }
    removal.records.truncate(MAX_SWEEP);
    Ok(removal)
}
