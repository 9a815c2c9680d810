//! The actor of one edge: keeps the link to it.
//!
//! Supervised by `/edges/peers` (transient). If it dies, the link and all connections through it are closed, and its successor
//! connects again. It ends when the edge is removed.

use std::{future::pending, net::IpAddr, sync::Arc, time::Duration};

use message::Timestamp;
use parking_lot::Mutex;
use runtime::admin::AdminContext;
use store::record::edge::{Edge, EdgeStanding};
use supervision::{Actor, ActorError, Address, Backoff, Context, Inspection, Tasks};
use telemetry::{EDGE_LINKS_LOST, EDGE_LINKS_WANTED};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use super::{Edges, session};
use crate::{LOG, link::Opener, wire::PortReport};

/// The first and the longest pause between attempts to connect. A link that lasts beyond the longest pause resets them.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(4);

/// What is known about an edge. This state outlives the edge's actor.
pub(super) struct Peer {
    name: IpAddr,
    pub(super) state: Mutex<PeerState>,
    is_removed: watch::Sender<bool>,
}

pub(super) struct PeerState {
    pub(super) record: Edge,
    pub(super) link: Option<LinkFacts>,
    /// When the link came up or was lost, or else when the server started.
    pub(super) since: Timestamp,
    /// Why there is no link.
    pub(super) error: Option<String>,
    /// The number of consecutive clients that had no public address.
    pub(super) private_clients: u32,
    /// The address of a mail server that this edge failed to reach, although another edge then reached it. It is cleared when this edge
    /// reaches any mail server.
    pub(super) cannot_reach: Option<IpAddr>,
}

/// The state of a working link to an edge: one that has answered a heartbeat.
pub(super) struct LinkFacts {
    pub(super) opener: Opener,
    pub(super) ports: Vec<PortReport>,
    pub(super) round_trip: Duration,
    pub(super) clients: usize,
}

impl Peer {
    pub(super) fn new(record: Edge, now: Timestamp) -> Self {
        Self {
            name: record.address.ip(),
            state: Mutex::new(PeerState {
                record,
                link: None,
                since: now,
                error: None,
                private_clients: 0,
                cannot_reach: None,
            }),
            is_removed: watch::Sender::new(false),
        }
    }

    pub(super) const fn name(&self) -> IpAddr {
        self.name
    }

    pub(super) fn record(&self) -> Edge {
        self.state.lock().record.clone()
    }

    pub(super) fn has_joined(&self) -> bool {
        matches!(self.state.lock().record.standing, EdgeStanding::Joined { .. })
    }

    pub(super) fn opener(&self) -> Option<Opener> {
        Some(self.state.lock().link.as_ref()?.opener.clone())
    }

    pub(super) fn remove(&self) {
        self.is_removed.send_replace(true);
    }

    pub(super) fn note_client(&self, address: IpAddr) {
        let mut state = self.state.lock();
        state.private_clients = if net::is_public(address) {
            0
        } else {
            state.private_clients.saturating_add(1)
        };
    }

    pub(super) fn set_link(&self, facts: LinkFacts, now: Timestamp) {
        let mut state = self.state.lock();
        if state.link.replace(facts).is_none() {
            state.since = now;
            state.cannot_reach = None;
        }
        state.error = None;
    }

    /// Records that the link is down. Returns whether it was up before.
    fn lose_link(&self, error: String, now: Timestamp) -> bool {
        let mut state = self.state.lock();
        let had_link = state.link.take().is_some();
        if had_link {
            state.since = now;
            EDGE_LINKS_LOST.count(1);
        }
        state.error = Some(error);
        had_link
    }
}

#[derive(Clone)]
pub(super) struct Args {
    pub(super) context: AdminContext,
    pub(super) edges: Edges,
    pub(super) peer: Arc<Peer>,
}

/// The message from the actor's task that the edge was removed.
pub(super) struct Removed;

pub(super) struct PeerActor;

pub(super) struct State {
    args: Args,
    _task: Tasks,
}

impl Drop for State {
    fn drop(&mut self) {
        let Args { context, peer, .. } = &self.args;
        peer.lose_link("its actor has ended".to_owned(), context.clock.timestamp());
    }
}

impl Actor for PeerActor {
    const CLASS: &'static str = "edge";
    type Msg = Removed;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Removed>, args: Args) -> Result<State, ActorError> {
        let mut task = ctx.tasks();
        task.spawn("link", keep_link_until_removed(args.clone(), ctx.address()));
        Ok(State { args, _task: task })
    }

    async fn handle(ctx: &Context<Removed>, _: Removed, _: &mut State) -> Result<(), ActorError> {
        ctx.stop();
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        let state = state.args.peer.state.lock();
        Inspection::default()
            .with("address", state.record.address.to_string())
            .with("connected", state.link.is_some())
            .with(
                "clients",
                state.link.as_ref().map_or(0, |link| link.clients as u64),
            )
            .with("private_clients", state.private_clients)
            .with("error", state.error.clone().unwrap_or_default())
    }
}

async fn keep_link_until_removed(args: Args, actor: Address<Removed>) {
    let mut is_removed = args.peer.is_removed.subscribe();
    let link = async {
        keep_link(args).await;
        // The edge's join token has expired. The actor must keep running, or the actor that starts one for each edge would start it
        // again.
        pending::<()>().await;
    };
    tokio::select! {
        biased;
        _ = is_removed.wait_for(|is_removed| *is_removed) => {}
        () = link => {}
    }

    // Use a call, because a call waits until the actor has started, while a cast (a message without a reply) could be lost.
    let _ = actor.call::<()>(Duration::MAX, |_| Removed).await;
}

/// Keeps the link up, reconnecting after each failure. Returns only when the join token has expired unused.
async fn keep_link(args: Args) {
    let Args { context, peer, .. } = &args;
    let mut wanted = EDGE_LINKS_WANTED.share(0);
    let mut backoff = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE);
    let mut logged = String::new();

    while !peer.record().has_expired(context.clock.timestamp()) {
        wanted.set(peer.has_joined().into());
        let began = Instant::now();
        let Err(error) = session::run(&args, &mut wanted).await;

        // Not every error is logged: nobody listens on the edge until `edge join` has run, and an outage repeats the same error.
        let error = error.to_string();
        let had_link = peer.lose_link(error.clone(), context.clock.timestamp());
        if had_link || (peer.has_joined() && error != logged) {
            tracing::warn!(target: LOG, edge = %peer.name, %error, "no link to the edge");
            logged = error;
        }

        if had_link && began.elapsed() > LONGEST_PAUSE {
            backoff.reset();
        }
        sleep(backoff.next_wait()).await;
    }
}
