//! The synchroniser: reads each LDAP directory at its interval, and after a reload.
//!
//! Supervised by `/` (permanent), on the leader. Its death loses nothing: each run compares the whole directory with the store.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use config::{Config, DirectoryConfig};
use directory::current_snapshot;
use message::{TenantId, Timestamp};
use operation_schema::Problem;
use parking_lot::Mutex;
use runtime::{admin::AdminContext, node::NamedLock};
use supervision::{Actor, ActorError, Context, Inspection, Settings, Tasks, Timer};
use tokio::time::Instant;

use crate::{
    apply::{self, Feed},
    entry::Source,
    ldap,
    plan::Plan,
    report::SyncReport,
};

/// How often the synchroniser checks whether a directory is due.
const TICK: Duration = Duration::from_secs(1);

/// The last run for a directory.
#[derive(Clone)]
pub struct LastRun {
    /// When the run ended.
    pub at: Timestamp,
    /// A summary of what the run has changed. `None` if it has failed.
    pub summary: Option<String>,
    /// Why the run has failed, or the first thing that it has left out.
    pub problem: Option<String>,
}

/// The last runs on this node, by the name of the directory. Clones of this handle share the same table.
#[derive(Clone, Default)]
pub struct Synchronisations(Arc<Mutex<BTreeMap<String, LastRun>>>);

impl Synchronisations {
    /// The last run for a directory, if there was one.
    #[must_use]
    pub fn of(&self, name: &str) -> Option<LastRun> {
        self.0.lock().get(name).cloned()
    }
}

/// A run that has read its directory and made its plan. Until it is dropped, no other one for this directory begins.
pub(crate) struct Run {
    feed: Arc<Feed>,
    plan: Plan,
    /// What was wrong with the answer of the directory.
    reading: SyncReport,
    _lock: NamedLock,
}

impl Run {
    pub(crate) async fn begin(
        context: &AdminContext,
        name: &str,
        config: DirectoryConfig,
    ) -> Result<Self, Problem> {
        let lock = context.lock(&format!("directory {name}")).await?;
        let tenant = tenant_of(context, &config).await?;
        let max_suspended_percent = config.max_suspended_percent;
        let objects = ldap::fetch(&config).await.map_err(Problem::unavailable)?;
        let now = context.clock.timestamp();
        let mut reading = context
            .node
            .read(move |_| objects.understand(&config, now))
            .await?;

        if let Some(why) = &reading.partial {
            let mut first = SyncReport::default();
            first.fail(
                name,
                &format!("the answer is partial, so nobody is suspended for being absent: {why}"),
            );
            reading.report = reading.report.after(first);
        }
        let source = Source::Directory {
            name: name.to_owned(),
            tenant,
            is_complete: reading.partial.is_none(),
            unusable: reading.unusable,
            disabled: reading.disabled,
            max_suspended_percent,
        };
        let feed = Arc::new(Feed {
            source,
            entries: reading.entries,
        });
        let plan = apply::plan(context, &feed).await?;
        Ok(Self {
            feed,
            plan,
            reading: reading.report,
            _lock: lock,
        })
    }

    pub(crate) fn preview(&self) -> SyncReport {
        self.plan.preview().after(self.reading.clone())
    }

    pub(crate) async fn finish(self, context: &AdminContext) -> Result<SyncReport, Problem> {
        Ok(apply::apply_until_settled(context, &self.feed, self.plan)
            .await?
            .after(self.reading))
    }
}

async fn tenant_of(context: &AdminContext, config: &DirectoryConfig) -> Result<TenantId, Problem> {
    let snapshot = current_snapshot(context).await?;
    let mut found = None;
    for domain in &config.domains {
        let tenant = snapshot.tenant_of_domain(domain);
        let tenant = tenant.ok_or_else(|| {
            Problem::failed(format!(
                "{domain} is not a local domain; add it first (`domain add`)"
            ))
        })?;
        snapshot.require_loaded(tenant)?;
        if found.replace(tenant).is_some_and(|other| other != tenant) {
            return Err(Problem::failed("its domains belong to several tenants"));
        }
    }
    found.ok_or_else(|| Problem::failed("it has no domains"))
}

/// Stores the result of a synchronisation for `directory status`, and logs its changes and any new problem.
pub(crate) fn record(context: &AdminContext, name: &str, result: Result<&SyncReport, &Problem>) {
    let last = LastRun {
        at: context.clock.timestamp(),
        summary: result.ok().map(SyncReport::summary),
        problem: result.map_or_else(
            |why| Some(why.message.clone()),
            |report| report.problems.first().cloned(),
        ),
    };
    for change in result.iter().flat_map(|report| &report.changes) {
        tracing::info!(target: "angarium::directory", directory = name, change, "synchronised");
    }

    let all = context.service::<Synchronisations>().ok();
    let before = all.and_then(|all| all.0.lock().insert(name.to_owned(), last.clone()));
    if let Some(why) = last
        .problem
        .filter(|why| before.and_then(|it| it.problem).as_ref() != Some(why))
    {
        tracing::warn!(target: "angarium::directory", directory = name, why, "a directory is not fully synchronised");
    }
}

/// The message to the synchroniser, from its timer.
pub enum Msg {
    /// Begin the runs that are due.
    Tick,
}

/// The actor that synchronises the LDAP directories.
pub struct Synchroniser;

/// The state of the synchroniser.
pub struct State {
    context: AdminContext,
    /// When the next run for each directory begins; `None` while one is going on.
    due: BTreeMap<String, Option<Instant>>,
    /// The running synchronisations. Each task returns the name of its directory.
    runs: Tasks<String>,
    timer: Timer,
}

impl Actor for Synchroniser {
    const CLASS: &'static str = "synchroniser";
    type Msg = Msg;
    type Args = AdminContext;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, context: AdminContext) -> Result<State, ActorError> {
        Ok(State {
            context,
            due: BTreeMap::new(),
            runs: ctx.tasks(),
            timer: ctx.after(Duration::ZERO, Msg::Tick),
        })
    }

    async fn handle(ctx: &Context<Msg>, Msg::Tick: Msg, state: &mut State) -> Result<(), ActorError> {
        let (config, now) = (ctx.settings().shared_of::<Config>(), Instant::now());
        while let Some(name) = state.runs.try_join_next() {
            let interval = config
                .directory
                .get(&name)
                .map_or(TICK, |directory| directory.interval);
            state.due.insert(name, Some(now + interval));
        }

        for (name, directory) in &config.directory {
            let due = state.due.entry(name.clone()).or_insert(Some(now));
            if due.take_if(|at| *at <= now).is_some() {
                let work = run(state.context.clone(), name.clone(), directory.clone());
                state.runs.spawn_for_result("synchronisation", work);
            }
        }
        if !config.directory.is_empty() || !state.runs.is_empty() {
            state.timer = ctx.after(TICK, Msg::Tick);
        }
        Ok(())
    }

    async fn configure(ctx: &Context<Msg>, _: &Settings, state: &mut State) -> Result<(), ActorError> {
        state.due.retain(|_, due| due.is_none());
        state.timer = ctx.after(Duration::ZERO, Msg::Tick);
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        Inspection::default().with("running", state.runs.len())
    }
}

async fn run(context: AdminContext, name: String, config: DirectoryConfig) -> String {
    let result = async { Run::begin(&context, &name, config).await?.finish(&context).await }.await;
    record(&context, &name, result.as_ref());
    name
}
