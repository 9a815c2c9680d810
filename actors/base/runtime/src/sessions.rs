//! Operations on sessions, as the sessions themselves report them.

use std::{net::SocketAddr, ops::ControlFlow, sync::Arc, time::Duration};

use message::id::{AccountId, ConnectionId};
use operation_schema::{Problem, Server, Spec, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use supervision::{Inspection, Row, Running, Tasks, Value, blocking};
use tokio::{
    sync::Semaphore,
    time::{Instant, interval},
};

use crate::admin::{AdminContext, Call, Changed, Notes, Operation};

/// The most sessions that are asked for their state at the same time, and in total.
const ASKED_AT_ONCE: usize = 64;
const MAX_ASKED: usize = 20_000;

/// The default number of sessions that are listed.
const LISTED: u64 = 1000;

/// How long a session may take to end gracefully.
const END_LIMIT: Duration = Duration::from_secs(5);

/// The interval for polling whether sessions have ended.
const END_POLL: Duration = Duration::from_millis(20);

/// List the open sessions: who is connected, since when, and what they do
#[derive(Deserialize, JsonSchema)]
pub struct Who {
    /// Only of this listener
    #[schemars(extend("format" = "listener"))]
    listener: Option<String>,
    /// Only of this account
    #[schemars(extend("format" = "account"))]
    account: Option<String>,
    /// Only from this IP address
    #[schemars(extend("format" = "ip"))]
    peer: Option<String>,
    /// How many (default: 1000)
    limit: Option<u64>,
}

/// A session.
#[derive(Serialize, JsonSchema)]
pub struct SessionRow {
    session: String,
    listener: String,
    class: &'static str,
    peer: Option<String>,
    account: Option<String>,
    /// Whether the account is suspended: the session ends at its next command.
    suspended: Option<bool>,
    tls: Option<bool>,
    since: Option<Time>,
    restarts: u32,
    state: Option<String>,
    #[serde(skip)]
    path: String,
    #[serde(skip)]
    account_id: Option<AccountId>,
}

impl SessionRow {
    fn of(row: Row, state: &Inspection) -> Self {
        let text = |name: &str| {
            let text = state.value(name).and_then(Value::as_str);
            text.filter(|text| !text.is_empty()).map(str::to_owned)
        };
        let listener = row.path.split('/').nth(2).unwrap_or_default();
        let session = row.path.rsplit('/').next().unwrap_or_default();
        // Ids contain the time at which they were made.
        let connection: Option<ConnectionId> = session.parse().ok();
        Self {
            session: session.to_owned(),
            listener: listener.to_owned(),
            class: row.class,
            peer: text("peer"),
            account: text("login").or_else(|| text("account")),
            suspended: state.value("suspended").and_then(Value::as_bool),
            tls: state.value("tls").and_then(Value::as_bool),
            since: connection.map(|id| id.id().timestamp().into()),
            restarts: row.restarts,
            state: text("state"),
            account_id: text("account").and_then(|id| id.parse().ok()),
            path: row.path,
        }
    }

    fn is_from(&self, address: &str) -> bool {
        self.peer.as_ref().is_some_and(|peer| {
            let ip = peer.parse().map(|peer: SocketAddr| peer.ip().to_string());
            peer == address || ip.as_deref() == Ok(address)
        })
    }
}

impl Operation for Who {
    const SPEC: Spec = Spec::read("who").on(Server::Running);
    type Answer = Vec<SessionRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let limit = self.limit.unwrap_or(LISTED) as usize;
        // A filter by account or peer must ask all sessions, not only as many as are listed.
        let asked = match self.account.is_some() || self.peer.is_some() {
            true => MAX_ASKED,
            false => limit.min(MAX_ASKED),
        };
        let mut sessions = sessions(context, self.listener.as_deref(), asked).await?;
        sessions.retain(|session| self.account.is_none() || session.account == self.account);
        sessions.retain(|session| self.peer.as_ref().is_none_or(|peer| session.is_from(peer)));
        sessions.truncate(limit);
        Ok(sessions)
    }
}

/// The sessions of a listener, or all, in the order of their paths.
async fn sessions(
    context: &AdminContext,
    listener: Option<&str>,
    limit: usize,
) -> Result<Vec<SessionRow>, Problem> {
    let running = context.running()?;
    let prefix = match listener {
        Some(name) => format!("/listeners/{name}"),
        None => "/listeners".to_owned(),
    };
    // Listing 100,000 connections takes a while, and the shell has only one thread, so this runs on a blocking thread.
    let tree = running.clone();
    let rows = blocking(move || {
        let mut rows = Vec::new();
        tree.survey(&prefix, usize::MAX, |row| {
            if row.class.ends_with("_session") {
                rows.push(row);
            }
            match rows.len() < limit {
                true => ControlFlow::Continue(()),
                false => ControlFlow::Break(()),
            }
        });
        rows
    })
    .await;

    let permits = Arc::new(Semaphore::new(ASKED_AT_ONCE));
    let mut asked = Tasks::nested();
    for row in rows {
        let (running, permits) = (running.clone(), Arc::clone(&permits));
        asked.spawn_for_result("session state", async move {
            let _permit = permits.acquire_owned().await;
            let state = running.inspect(&row.path).await.unwrap_or_default();
            SessionRow::of(row, &state)
        });
    }

    let mut sessions = Vec::new();
    while let Some(session) = asked.join_next().await {
        sessions.push(session);
    }
    sessions.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(sessions)
}

/// End sessions gracefully, and by force after five seconds
#[derive(Deserialize, JsonSchema)]
pub struct Kick {
    /// Id of a session, address of an account, or IP address of a client
    #[schemars(extend("format" = "session"))]
    session: String,
    /// End them at once, whatever they do
    #[serde(default)]
    now: bool,
}

impl Operation for Kick {
    const SPEC: Spec =
        Spec::permanent("kick", "the client may connect again; ban keeps it out").on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let wanted = self.session;
        let mut sessions = sessions(context, None, MAX_ASKED).await?;
        sessions.retain(|session| {
            session.session == wanted || session.account.as_ref() == Some(&wanted) || session.is_from(&wanted)
        });
        if sessions.is_empty() {
            return Err(Problem::not_found(format!(
                "no session has this id, account or IP address: {wanted}"
            )));
        }
        let paths: Vec<String> = sessions.into_iter().map(|session| session.path).collect();
        let (running, now) = (context.running()?, self.now);
        let change = call
            .change(format!("end the sessions of {wanted}"))
            .touching(paths.len())
            .even_unrecorded();
        let work = async move {
            let notes = match end(&running, paths, now).await {
                0 => Vec::new(),
                count => vec![format!("{count} sessions were ended by force")],
            };
            Ok(Notes { notes })
        };
        change.make(context, work).await
    }
}

/// Tells the sessions of some accounts to end, without waiting for that. Returns how many there were.
pub async fn end_those_of(context: &AdminContext, is_meant: &(dyn Fn(AccountId) -> bool + Sync)) -> usize {
    // A server that does not run has no sessions.
    let (Ok(running), Ok(sessions)) = (context.running(), sessions(context, None, MAX_ASKED).await) else {
        return 0;
    };
    let deadline = Instant::now() + END_LIMIT;
    let theirs = sessions
        .iter()
        .filter(|session| session.account_id.is_some_and(is_meant));
    theirs
        .filter(|session| running.dismiss(&session.path, deadline).is_ok())
        .count()
}

/// Tells all connections and event streams to end, without waiting for that.
pub fn end_all(running: &Running) {
    let deadline = Instant::now() + END_LIMIT;
    for row in ["/listeners", "/web/streams"]
        .into_iter()
        .flat_map(|path| running.tree(path))
    {
        // Dismissing fails for supervisors and acceptors, which are meant to stay.
        let _ = running.dismiss(&row.path, deadline);
    }
}

/// Ends sessions; returns how many did not end gracefully.
async fn end(running: &Running, mut paths: Vec<String>, now: bool) -> usize {
    if !now {
        let deadline = Instant::now() + END_LIMIT;
        paths.retain(|path| running.dismiss(path, deadline).is_ok());
        let mut polls = interval(END_POLL);
        while !paths.is_empty() && Instant::now() < deadline {
            polls.tick().await;
            paths.retain(|path| !running.tree(path).is_empty());
        }
    }
    paths.retain(|path| running.expel(path).is_ok());
    paths.len()
}
