//! The reloader: replaces the configuration, one reload at a time.
//!
//! Supervised by `/` (permanent). The configuration in use belongs to the process and is not lost with the actor. A reload that has
//! begun to switch is finished even if the reloader dies; its caller learns that the outcome is unknown.

use std::{
    sync::{Arc, PoisonError},
    time::Duration,
};

use operation_schema::Problem;
use parking_lot::{Mutex, MutexGuard};
use store::{
    command::{Command, WriteAuditEntry},
    record::audit::{AuditEntry, AuditOutcome},
};
use supervision::{Actor, ActorError, Address, CallError, Context, Reply, Settings, Tasks};
use telemetry::{
    RELOAD_REQUESTS_DONE, RELOAD_REQUESTS_FAILED, RELOAD_REQUESTS_PLANNED, RELOAD_REQUESTS_TIME,
};
use tokio::time::{Instant, timeout};

use super::{
    ConfigChanges, ConfigSubscriber, Loaded, Loader, ReloadOutcome, Reloaded,
    saved::{CheckedEdit, EditEffect, SettingEdit, refusal},
};
use crate::{admin::AdminContext, audit_order::next_receipt};

/// How long a caller may wait: for reloads before its own, and for slow sources.
pub const CALL_LIMIT: Duration = Duration::from_secs(300);

/// How long a reload waits until every actor has taken the new settings. A busy actor takes them later.
const CONFIGURE_LIMIT: Duration = Duration::from_secs(10);

/// How long a reload waits for the audit log. The wait is limited because a reload may be what makes the store writable again.
const RECORD_LIMIT: Duration = Duration::from_secs(10);

/// Messages to the reloader.
pub enum Msg {
    /// Read the configuration again and use it.
    Reload {
        /// Who asks, and whether the configuration is to be used or only compared.
        request: ReloadRequest,
        /// Where the result goes.
        reply: Reply<Reloaded>,
    },
    /// Use the configuration of another loader, without an entry in the audit log: another node has reloaded and written one, or
    /// a certificate has changed.
    Follow {
        /// Where the configuration comes from.
        loader: Arc<dyn Loader>,
        /// Where the changes go, or the reason why the old configuration stays.
        reply: Reply<Result<ConfigChanges, ReloadOutcome>>,
    },
    /// Change one saved setting. The caller writes the audit log.
    Edit {
        /// The setting and its value.
        edit: SettingEdit,
        /// Whether the edit is only checked, and not applied.
        is_plan: bool,
        /// Where the edit's effect goes, or the reason why the old value stays.
        reply: Reply<Result<EditEffect, Problem>>,
    },
}

/// A request for a reload.
#[derive(Clone, Debug)]
pub struct ReloadRequest {
    /// Who asks: an administrator or a signal.
    pub who: String,
    /// The command line, as the audit log shows it.
    pub line: String,
    /// The reason, if one was given.
    pub reason: Option<String>,
    /// Whether only the changes are to be shown.
    pub is_plan: bool,
}

/// Asks for a reload and waits until it is finished.
///
/// # Errors
/// When the reloader is not running, or does not finish in time.
pub async fn request(reloader: &Address<Msg>, request: ReloadRequest) -> Result<Reloaded, Problem> {
    let message = |reply| Msg::Reload { request, reply };
    match reloader.call(CALL_LIMIT, message).await {
        Ok(reloaded) => Ok(reloaded),
        Err(CallError::Unavailable) => Err(Problem::failed("the reloader is not running; try again")),
        Err(CallError::Unknown) => Err(Problem::failed(
            "the reload did not finish in time; the audit log shows its outcome",
        )),
    }
}

/// Changes a saved setting and waits until it is in use, or only checks the change.
///
/// # Errors
/// Fails if the edit is refused, so that the old value stays, or if its outcome is unknown.
pub async fn edit(reloader: &Address<Msg>, edit: SettingEdit, is_plan: bool) -> Result<EditEffect, Problem> {
    let message = |reply| Msg::Edit { edit, is_plan, reply };
    match reloader.call(CALL_LIMIT, message).await {
        Ok(edited) => edited,
        Err(CallError::Unavailable) => Err(Problem::failed("the reloader is not running; try again")),
        Err(CallError::Unknown) => Err(Problem::failed(
            "the reloader did not answer; `setting list` shows the value in use",
        )),
    }
}

/// Arguments of the reloader.
#[derive(Clone)]
pub struct Args {
    /// Where configurations come from.
    pub loader: Arc<dyn Loader>,
    /// The configuration in use.
    pub in_use: Arc<Mutex<InUse>>,
    /// The parts of the process, other than actors, that depend on the configuration, in the order in which they switch.
    pub subscribers: Arc<[ConfigSubscriber]>,
    /// The store, the supervision tree, the clock.
    pub context: AdminContext,
}

/// The configuration in use.
pub struct InUse {
    loaded: Loaded,
    /// When the reload that loaded this configuration began. A late reload from a crashed reloader must not replace the
    /// configuration of a newer reload.
    reload: Option<Instant>,
}

impl From<Loaded> for InUse {
    fn from(loaded: Loaded) -> Self {
        Self { loaded, reload: None }
    }
}

/// A loader that returns the configuration in use unchanged. A reload with this loader reads only the files that the settings name again.
impl Loader for Mutex<InUse> {
    fn load(&self) -> Result<Loaded, Vec<String>> {
        Ok(self.lock().loaded.clone())
    }
}

/// Loads the configuration in use from a `std::sync::Mutex`, the lock type that version 1.0 had.
impl Loader for std::sync::Mutex<InUse> {
    fn load(&self) -> Result<Loaded, Vec<String>> {
        Ok(self.lock().unwrap_or_else(PoisonError::into_inner).loaded.clone())
    }
}

/// The actor that replaces the configuration.
pub struct Reloader;

/// The reloader's state: the arguments, and tasks that reply when all actors have the new settings. The reloader cannot wait for
/// that, because it must take the new settings itself.
pub struct State {
    args: Args,
    replies: Tasks,
}

impl Actor for Reloader {
    const CLASS: &'static str = "reloader";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        let replies = ctx.tasks();
        Ok(State { args, replies })
    }

    async fn handle(_: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Reload { request, reply } => state.reload(request, reply).await,
            Msg::Follow { loader, reply } => reply.send(state.follow(loader).await),
            Msg::Edit { edit, is_plan, reply } => state.edit(edit, is_plan, reply).await,
        }
        Ok(())
    }
}

impl State {
    /// Switches to the configuration of another loader. Does not wait until the actors have taken it.
    async fn follow(&self, loader: Arc<dyn Loader>) -> Result<ConfigChanges, ReloadOutcome> {
        let began = Instant::now();
        let args = Args {
            loader,
            ..self.args.clone()
        };

        let mut changes = ConfigChanges::default();
        let switched = args.reload(began, false, &mut changes).await;
        switched.map(|_| changes)
    }

    /// Checks an edit, switches to it, and starts the task that replies.
    async fn edit(&mut self, edit: SettingEdit, is_plan: bool, reply: Reply<Result<EditEffect, Problem>>) {
        let began = Instant::now();
        let checked = match self.args.check(edit).await {
            Ok(checked) => checked,
            Err(why) => return reply.send(Err(why)),
        };
        let effect = checked.effect.clone();
        if is_plan {
            return reply.send(Ok(effect));
        }

        let args = Args {
            loader: Arc::new(checked),
            ..self.args.clone()
        };
        let mut changes = ConfigChanges::default();
        let configured = match args.reload(began, false, &mut changes).await {
            Ok(configured) => configured,
            Err(outcome) => return reply.send(Err(refusal(outcome.errors()))),
        };
        for line in changes.lines() {
            tracing::info!(target: "angarium::reload", "{line}");
        }

        self.replies.spawn("reply", async move {
            wait_for_actors(configured).await;
            reply.send(Ok(effect));
        });
    }

    /// Reloads, and starts the task that logs the result and replies.
    async fn reload(&mut self, request: ReloadRequest, reply: Reply<Reloaded>) {
        let began = Instant::now();
        let mut args = self.args.clone();
        let secrets = super::secrets::refuse_unreadable(&args.in_use().loaded.sourced.config);
        args.subscribers = args.subscribers.iter().cloned().chain([secrets]).collect();

        let mut reloaded = Reloaded {
            id: next_receipt(&args.context).await,
            at: args.context.clock.timestamp(),
            changes: ConfigChanges::default(),
            outcome: ReloadOutcome::Done,
            took: Duration::ZERO,
        };

        let configured = match args.reload(began, request.is_plan, &mut reloaded.changes).await {
            Ok(configured) => Some(configured),
            Err(outcome) => {
                reloaded.outcome = outcome;
                None
            }
        };

        self.replies.spawn("reply", async move {
            if let Some(configured) = configured {
                wait_for_actors(configured).await;
            }

            reloaded.took = began.elapsed();
            if !request.is_plan {
                log(&reloaded, &request);
                args.record(&reloaded, request).await;
            }
            count(&reloaded);
            reply.send(reloaded);
        });
    }
}

async fn wait_for_actors(configured: impl Future<Output = ()>) {
    if timeout(CONFIGURE_LIMIT, configured).await.is_err() {
        tracing::warn!(target: "angarium::reload", "some actors are busy and take the new settings later");
    }
}

impl Args {
    fn in_use(&self) -> MutexGuard<'_, InUse> {
        self.in_use.lock()
    }

    /// Loads the configuration, notes its changes and switches to it. An error says why the old one stays.
    async fn reload(
        &self,
        began: Instant,
        is_plan: bool,
        changes: &mut ConfigChanges,
    ) -> Result<impl Future<Output = ()> + Send + use<>, ReloadOutcome> {
        let next = self.load().await.map_err(ReloadOutcome::Invalid)?;
        *changes = ConfigChanges::between(&self.in_use().loaded, &next);
        if is_plan {
            return Err(ReloadOutcome::Planned);
        }

        self.switch(began, next).await.map_err(ReloadOutcome::Refused)
    }

    async fn load(&self) -> Result<Loaded, Vec<String>> {
        let loader = Arc::clone(&self.loader);
        let loaded = self.context.reads.run(move || loader.load()).await;
        loaded.unwrap_or_else(|why| Err(vec![why.to_string()]))
    }

    async fn check(&self, edit: SettingEdit) -> Result<CheckedEdit, Problem> {
        let args = self.clone();
        let checked = self.context.reads.run(move || {
            let in_use = args.in_use().loaded.sourced.clone();
            edit.check(&*args.loader, &in_use)
        });
        checked.await.unwrap_or_else(|why| Err(refusal(&[why])))
    }

    /// Prepares everything that may fail, then switches. Once begun, the switch is finished, whatever happens to the reloader. The
    /// returned future waits until every actor has taken the new settings.
    async fn switch(
        &self,
        reload: Instant,
        next: Loaded,
    ) -> Result<impl Future<Output = ()> + Send + use<>, Vec<String>> {
        let running = self.context.running().map_err(|why| vec![why.to_string()])?;
        let args = self.clone();

        let switched = self.context.reads.run(move || {
            let mut in_use = args.in_use();
            if in_use.reload > Some(reload) {
                return Err(vec!["a later reload was faster".to_owned()]);
            }

            // Settings that need a restart keep the values with which the process has started.
            let sourced = next
                .sourced
                .clone()
                .with_restart_settings_of(&in_use.loaded.sourced);
            let config = Arc::new(sourced.config.clone());

            // All subscribers prepare before any switches, so that an error changes nothing.
            let mut switches = Vec::new();
            let mut errors = Vec::new();
            for subscriber in &*args.subscribers {
                match subscriber(&config) {
                    Ok(switch) => switches.push(switch),
                    Err(why) => errors.extend(why),
                }
            }
            if !errors.is_empty() {
                return Err(errors);
            }
            args.loader.commit(&next)?;

            // Nothing can fail from here on.
            for switch in switches {
                switch();
            }
            args.context.explain(sourced.values.clone());
            *in_use = InUse {
                loaded: Loaded { sourced, ..next },
                reload: Some(reload),
            };
            Ok(running.configure(Settings::shared(config)))
        });
        switched.await.unwrap_or_else(|why| Err(vec![why.to_string()]))
    }

    /// Writes the reload to the audit log.
    async fn record(&self, reloaded: &Reloaded, request: ReloadRequest) {
        let errors = reloaded.outcome.errors();
        let entry = AuditEntry {
            id: reloaded.id,
            at: reloaded.at,
            who: request.who,
            line: request.line,
            reason: request.reason,
            touches: reloaded.changes.settings.len() as u64,
            what: "reload the configuration".to_owned(),
            inverse: None,
            outcome: match errors.first() {
                None => AuditOutcome::Done,
                Some(first) => AuditOutcome::Failed(format!("{}: {first}", reloaded.outcome.word())),
            },
            ended: Some(reloaded.at + reloaded.took),
            detail: [errors, &reloaded.changes.lines()].concat().join("\n"),
        };
        let entry = entry.fitting();

        let recorded = self
            .context
            .propose(Command::WriteAuditEntry(Box::new(WriteAuditEntry { entry })));
        let why = match timeout(RECORD_LIMIT, recorded).await {
            Ok(Ok(_)) => return,
            Ok(Err(why)) => why.to_string(),
            Err(elapsed) => elapsed.to_string(),
        };
        tracing::warn!(target: "angarium::reload", receipt = %reloaded.id, why, "cannot write the audit log");
    }
}

fn log(reloaded: &Reloaded, request: &ReloadRequest) {
    let id = reloaded.id;
    let who = request.who.as_str();

    for line in reloaded.changes.lines() {
        tracing::info!(target: "angarium::reload", receipt = %id, "{line}");
    }
    let errors = reloaded.outcome.errors();
    for error in errors {
        tracing::error!(target: "angarium::reload", receipt = %id, "{error}");
    }

    if errors.is_empty() {
        tracing::info!(target: "angarium::reload", receipt = %id, who, took = ?reloaded.took, "configuration reloaded");
    } else {
        tracing::error!(target: "angarium::reload", receipt = %id, who, "configuration not reloaded; the old one stays in use");
    }
}

fn count(reloaded: &Reloaded) {
    let counter = match reloaded.outcome {
        ReloadOutcome::Done => &RELOAD_REQUESTS_DONE,
        ReloadOutcome::Planned => &RELOAD_REQUESTS_PLANNED,
        ReloadOutcome::Invalid(_) | ReloadOutcome::Refused(_) => &RELOAD_REQUESTS_FAILED,
    };
    counter.count(1);
    RELOAD_REQUESTS_TIME.took(reloaded.took);
}
