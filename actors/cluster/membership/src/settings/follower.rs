//! The actor that applies the shared settings when another node has changed them, and compares this node's file with them.
//!
//! Permanent. It compares the record in use with that in the store, so a restart loses nothing.

use std::{sync::Arc, time::Duration};

use runtime::{
    admin::AdminContext,
    cluster::Cluster as _,
    reload::{Loaded, Loader, reloader},
};
use supervision::{Actor, ActorError, Address, Context, Inspection, Timer};
use tokio::time::Instant;

use super::MemberSettings;

/// How often the record is read.
const INTERVAL: Duration = Duration::from_millis(250);

/// How often this node's file is compared, and a record that could not be applied is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The most characters of a problem's description, which is sent with every heartbeat.
const MAX_PROBLEM: usize = 500;

/// The actor that applies changes of the shared settings. The struct also holds the actor's arguments.
#[derive(Clone)]
pub struct SettingsFollower {
    /// The configuration of this node.
    pub settings: Arc<MemberSettings>,
    /// The actor that switches to a new configuration.
    pub reloader: Address<reloader::Msg>,
    /// Tells whether the supervision tree has started. Before that, the reloader refuses requests.
    pub context: AdminContext,
}

/// The state of the [`SettingsFollower`].
pub struct State {
    args: SettingsFollower,
    compared: Option<Instant>,
    timer: Timer,
}

impl Actor for SettingsFollower {
    const CLASS: &'static str = "cluster_settings";
    type Msg = ();
    type Args = Self;
    type State = State;

    async fn pre_start(ctx: &Context<()>, args: Self) -> Result<State, ActorError> {
        Ok(State {
            args,
            compared: None,
            timer: ctx.after(INTERVAL, ()),
        })
    }

    async fn handle(ctx: &Context<()>, (): (), state: &mut State) -> Result<(), ActorError> {
        let (args, mut pause) = (&state.args, INTERVAL);
        let is_due = state.compared.is_none_or(|at| at.elapsed() >= RETRY_INTERVAL);
        let is_outdated = args.context.running().is_ok() && args.blocking(is_outdated).await?;
        if is_outdated && let Err(why) = args.follow().await {
            args.report(Some(format!(
                "cannot apply the shared settings: {why:.MAX_PROBLEM$}"
            )));
            pause = RETRY_INTERVAL;
        } else if is_outdated || is_due {
            args.report(args.blocking(MemberSettings::compare).await?);
            state.compared = Some(Instant::now());
        }
        state.timer = ctx.after(pause, ());
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        let problem = &state.args.settings.cluster.changing.settings_problem;
        Inspection::default().with("problem", problem.borrow().clone())
    }
}

impl SettingsFollower {
    async fn blocking<T: Send + 'static>(&self, work: fn(&MemberSettings) -> T) -> Result<T, ActorError> {
        let settings = Arc::clone(&self.settings);
        self.context.reads.run(move || work(&settings)).await
    }

    async fn follow(&self) -> Result<(), String> {
        let loader = Arc::new(StoreLoader(Arc::clone(&self.settings)));
        let follow = |reply| reloader::Msg::Follow { loader, reply };
        let answer = self.reloader.call(reloader::CALL_LIMIT, follow).await;
        let answer = answer.map_err(|_| "the reloader does not answer")?;
        for line in answer.map_err(|outcome| outcome.errors().join("; "))?.lines() {
            tracing::info!(target: "angarium::reload", "{line}");
        }
        tracing::info!(target: "angarium::reload", "shared settings applied");
        Ok(())
    }

    fn report(&self, problem: Option<String>) {
        let reported = &self.settings.cluster.changing.settings_problem;
        if reported.send_replace(problem.clone()) != problem
            && let Some(problem) = problem
        {
            tracing::warn!(target: "angarium::reload", "this node {problem}");
        }
    }
}

fn is_outdated(settings: &MemberSettings) -> bool {
    match settings.stored() {
        Ok(None) => settings.cluster.has_lease(),
        Ok(stored) => stored != settings.state().applied,
        // An unreadable record counts as changed, so that the attempt to apply it reports the error.
        Err(_) => true,
    }
}

/// Takes the shared settings from the store, and does not read this node's file again. The store of a new cluster has none, and gets
/// those of its first node.
struct StoreLoader(Arc<MemberSettings>);

impl Loader for StoreLoader {
    fn load(&self) -> Result<Loaded, Vec<String>> {
        let (stored, mut own) = (self.0.stored()?, self.0.state().own.clone());
        own.warnings.clear();
        let shared = stored.clone().map_or_else(|| self.0.proposal(&own, None), Ok)?;
        self.0.offer(own, stored, shared)
    }

    fn commit(&self, loaded: &Loaded) -> Result<(), Vec<String>> {
        self.0.commit(loaded)
    }
}
