//! Operations on actors: the supervision tree, single actors, and crashes.
//!
//! `tree`, `stuck` and `crash` read counters and ask no actor, so they answer whatever the actors are doing.

use std::{cmp::Reverse, time::Duration};

use message::time::Timestamp;
use operation_schema::{Milliseconds, Problem, Server, Spec, Time, words::quoted};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use supervision::{ControlError, CrashKind, Phase, Row, Running, blocking};

use crate::admin::{AdminContext, Arg, Call, Changed, Notes, Operation, Word};

/// The default number of crashes that are listed.
const CRASHES: u64 = 50;

/// The default wait after which `stuck` lists an actor. The sender of such an old message is about to time out.
const STUCK: Duration = Duration::from_secs(5);

/// The path of an actor. The first slash may be left out.
#[derive(Clone, Debug)]
pub struct ActorPath(pub String);

impl Word for ActorPath {
    const FORMAT: &'static str = "actor";

    fn parse(word: &str) -> Result<Self, String> {
        match word.trim_matches('/') {
            "" if !word.starts_with('/') => {
                Err("expected the path of an actor, such as /store/sweeper".to_owned())
            }
            path => Ok(Self(format!("/{path}"))),
        }
    }
}

/// An actor.
#[derive(Serialize, JsonSchema)]
pub struct ActorRow {
    /// The actor's path in the supervision tree.
    pub path: String,
    class: &'static str,
    phase: &'static str,
    /// Why the actor does not run.
    reason: Option<String>,
    since: Option<Time>,
    restarts: u32,
    /// Messages that wait in the actor's mailbox.
    depth: u64,
    /// How long the oldest message in the actor's mailbox has waited.
    oldest: Option<Milliseconds>,
    handled: u64,
    /// The mean time to handle a message, and the longest.
    mean: Milliseconds,
    longest: Milliseconds,
    last_failure: Option<String>,
}

impl From<Row> for ActorRow {
    fn from(row: Row) -> Self {
        Self {
            phase: phase(&row),
            reason: None,
            path: row.path,
            class: row.class,
            since: row.started.map(|at| Timestamp::from(at).into()),
            restarts: row.restarts,
            depth: row.depth,
            oldest: row.oldest.map(Into::into),
            handled: row.handled,
            mean: row.mean.into(),
            longest: row.longest.into(),
            last_failure: row.failure.map(|failure| failure.to_string()),
        }
    }
}

impl ActorRow {
    /// The row for an actor that is not running, and is started on demand.
    pub fn idle(path: String, class: &'static str, phase: &'static str, reason: String) -> Self {
        Self {
            path,
            class,
            phase,
            reason: Some(reason),
            since: None,
            restarts: 0,
            depth: 0,
            oldest: None,
            handled: 0,
            mean: Duration::ZERO.into(),
            longest: Duration::ZERO.into(),
            last_failure: None,
        }
    }
}

/// The phase of an actor in one word.
pub fn phase(row: &Row) -> &'static str {
    match row.phase {
        Phase::Up if row.suspended => "suspended",
        Phase::Idle => "idle",
        Phase::Waiting => "waiting",
        Phase::Starting => "starting",
        Phase::Up => "up",
        Phase::Draining => "draining",
        Phase::Passivating => "passivating",
        Phase::Parked => "parked",
        Phase::Closed => "closed",
    }
}

/// The error for a path without an actor.
pub fn nothing_at(path: &str) -> Problem {
    Problem::not_found(format!("there is no actor {path}; tree lists them"))
}

/// Show an actor with its state
#[derive(Deserialize, JsonSchema)]
pub struct ActorShow {
    /// Path of the actor
    path: Arg<ActorPath>,
}

/// Everything about an actor.
#[derive(Serialize, JsonSchema)]
pub struct ActorDetails {
    #[serde(flatten)]
    row: ActorRow,
    /// What the message that the actor is handling is about.
    subject: Option<String>,
    /// The actor's state as the actor reports it; null if it does not answer.
    state: Option<serde_json::Value>,
    notes: Vec<String>,
}

impl Operation for ActorShow {
    const SPEC: Spec = Spec::read("actor").on(Server::Running);
    type Answer = ActorDetails;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<ActorDetails, Problem> {
        let (running, path) = (context.running()?, self.path.0.0);
        let is_it = |row: &Row| row.path.trim_end_matches('/') == path.trim_end_matches('/');
        let found = running.tree_to(&path, 0).into_iter().find(is_it);
        let row = found.ok_or_else(|| nothing_at(&path))?;
        let (state, notes) = match running.inspect(&row.path).await {
            Ok(inspection) => (Some(serde_json::to_value(&inspection)?), Vec::new()),
            Err(why) => (None, vec![format!("it does not report its state: {why}")]),
        };
        Ok(ActorDetails {
            subject: row.subject.map(|subject| subject.to_string()),
            row: row.into(),
            state,
            notes,
        })
    }
}

type ControlAction = fn(&Running, &str) -> Result<(), ControlError>;

/// Applies a control action, such as suspend or restart, to an actor. For a supervisor, this includes all actors below it.
async fn control(
    context: &AdminContext,
    call: &Call,
    path: ActorPath,
    verb: &str,
    undo: Option<&str>,
    control: ControlAction,
) -> Result<Changed, Problem> {
    let (running, path) = (context.running()?, path.0);
    if path == "/" {
        return Err(Problem::failed(
            "this would end the server; send it SIGTERM instead",
        ));
    }
    let touches = running.tree(&path).len();
    if touches == 0 {
        return Err(nothing_at(&path));
    }
    let mut change = call
        .change(format!("{verb} {path}"))
        .touching(touches)
        .even_unrecorded();
    if let Some(undo) = undo {
        change = change.undone_by(format!("actor {undo} {}", quoted(&path)));
    }
    let work = async move {
        control(&running, &path)?;
        Ok(Notes::default())
    };
    change.make(context, work).await
}

macro_rules! controls {
    ($($(#[$doc:meta])+ $name:ident: $word:literal, $spec:expr, $undo:expr, $control:path;)+) => {$(
        $(#[$doc])+
        #[derive(Deserialize, JsonSchema)]
        pub struct $name {
            /// Path of the actor
            path: Arg<ActorPath>,
        }

        impl Operation for $name {
            const SPEC: Spec = $spec.on(Server::Running);
            type Answer = Changed;

            async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
                control(context, call, self.path.0, $word, $undo, $control).await
            }
        }
    )+};
}

const STARTED_AGAIN: &str = "its supervisor starts it again";

controls! {
    /// Suspend an actor: it handles no messages until it is resumed
    ActorSuspend: "suspend", Spec::change("actor suspend", "actor resume"), Some("resume"), Running::suspend;
    /// Resume an actor that was suspended
    ActorResume: "resume", Spec::change("actor resume", "actor suspend"), Some("suspend"), Running::resume;
    /// Stop an actor gracefully and start it again, with all below it
    ActorRestart: "restart", Spec::permanent("actor restart", STARTED_AGAIN), None, Running::restart;
    /// Kill an actor at once, whatever it is doing; this counts as a crash, and six crashes within 30 s among the children of / end the server
    ActorKill: "kill", Spec::permanent("actor kill", STARTED_AGAIN), None, Running::kill;
}

/// List the actors whose oldest message has waited long
#[derive(Deserialize, JsonSchema)]
pub struct Stuck {
    /// How long (default: 5s)
    older_than: Option<Arg<Duration>>,
}

impl Operation for Stuck {
    const SPEC: Spec = Spec::read("stuck").on(Server::Running);
    type Answer = Vec<ActorRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let running = context.running()?;
        let limit = self.older_than.map_or(STUCK, |limit| limit.0);
        let mut rows = blocking(move || running.stuck(limit)).await;
        rows.sort_by_key(|row| Reverse(row.oldest));
        Ok(rows.into_iter().map(Into::into).collect())
    }
}

/// List the latest crashes of actors, the newest first
#[derive(Deserialize, JsonSchema)]
pub struct CrashList {
    /// Only of this actor and those below it
    path: Option<Arg<ActorPath>>,
    /// How many (default: 50)
    limit: Option<u64>,
}

/// A crash.
#[derive(Serialize, JsonSchema)]
pub struct CrashRow {
    crash: String,
    at: Time,
    path: String,
    kind: &'static str,
    error: String,
    /// What the message was about.
    subject: Option<String>,
    class: &'static str,
    /// How long the actor had been running.
    uptime: Milliseconds,
}

/// The crashes, the newest first. A crash's number is its time in milliseconds; further crashes in the same millisecond get a
/// suffix such as `-2`.
fn crashes(running: &Running) -> Vec<CrashRow> {
    let (mut rows, mut before, mut count) = (Vec::new(), Timestamp::EPOCH, 0_u32);
    for report in running.crash_reports() {
        let at = Timestamp::from(report.at);
        count = if at == before { count + 1 } else { 1 };
        before = at;
        let millis = at.as_millis();
        rows.push(CrashRow {
            crash: match count {
                1 => millis.to_string(),
                more => format!("{millis}-{more}"),
            },
            at: at.into(),
            path: report.path.to_string(),
            kind: match report.kind {
                CrashKind::Error => "error",
                CrashKind::Panic => "panic",
                CrashKind::Start => "failed start",
                CrashKind::Killed => "killed",
            },
            error: report.text.to_string(),
            subject: report.subject.map(|subject| subject.to_string()),
            class: report.class,
            uptime: report.alive.into(),
        });
    }
    rows.reverse();
    rows
}

impl Operation for CrashList {
    const SPEC: Spec = Spec::read("crash list").on(Server::Running);
    type Answer = Vec<CrashRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let path = self.path.map(|path| path.0.0).unwrap_or_default();
        let path = path.trim_end_matches('/');
        let mut crashes = crashes(&context.running()?);

        // A panic that no actor owns has the name of its thread instead of a path, and is listed with the whole tree.
        if !path.is_empty() {
            crashes.retain(|crash| {
                let rest = crash.path.strip_prefix(path);
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            });
        }
        crashes.truncate(self.limit.unwrap_or(CRASHES) as usize);
        Ok(crashes)
    }
}

/// Show everything about a crash
#[derive(Deserialize, JsonSchema)]
pub struct CrashShow {
    /// Its number, from crash list
    #[schemars(extend("format" = "crash"))]
    crash: String,
}

impl Operation for CrashShow {
    const SPEC: Spec = Spec::read("crash show").on(Server::Running);
    type Answer = CrashRow;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<CrashRow, Problem> {
        let mut crashes = crashes(&context.running()?).into_iter();
        crashes
            .find(|crash| crash.crash == self.crash)
            .ok_or_else(|| Problem::not_found(format!("crash {} is unknown or has expired", self.crash)))
    }
}
