//! This node among the others. The handle belongs to the process, like the store.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::SocketAddr,
    ops::Deref,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use message::id::{Id, NodeId};
use operation_schema::Problem;
use parking_lot::Mutex;
use peers::PeerNetwork;
use postgres_engine::{NodeRow, SharedDatabase};
use runtime::{
    cluster::{Cluster, NodeState, RemoteAnswer, RemoteService},
    node::Node,
    share::WorkShare,
};
use shards::{GRACE, MAIN, OtherNodes, ShardedEngine, Shards};
use store::{engine::remote::RECORD_FORMAT, options::Options, store::Store};
use supervision::blocking;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use crate::{
    LOG,
    balance::Candidate,
    format,
    roster::{NodeStage, Report, Roster},
    settings::NodeSettings,
    workers::workers,
};

/// The service that carries batches and entries.
pub(crate) const SERVICE: &str = "shards";

/// A node is not fit for a shard whose database has not answered it for this long.
const UNFIT_AFTER: Duration = Duration::from_secs(2);

/// No connections are kept to a node that has been silent for this long.
const DISCONNECT_AFTER: Duration = Duration::from_secs(30);

/// How long a node that stops waits for others to take its shards. The leader first ends its deliveries.
const HANDOVER_LIMIT: Duration = Duration::from_secs(12);

/// This node. Copies share everything.
#[derive(Clone)]
pub struct SharedNode(pub(crate) Arc<NodeParts>);

/// What a [`SharedNode`] consists of.
pub struct NodeParts {
    /// The store, clock and other services of the process. The field `cluster` is not set, because that would be a reference cycle.
    pub(crate) node: Node,
    pub(crate) shards: Shards,
    pub(crate) peers: PeerNetwork,
    pub(crate) others: Arc<Others>,
    pub(crate) address: SocketAddr,
    pub(crate) process: i64,
    pub(crate) hostname: String,
    pub(crate) first_id: Id,
    pub(crate) settings: Arc<NodeSettings>,
    pub(crate) stage: Mutex<NodeStage>,
    /// Set while the leader ends its work, before it releases the main shard.
    pub(crate) is_handing_over: AtomicBool,
    /// Whether this node knows that the database refuses the start of versions with an earlier store format.
    pub(crate) is_format_raised: AtomicBool,
    /// When this node last was the leader, or could reach it.
    pub(crate) led_at: Mutex<Instant>,
    pub(crate) state: watch::Sender<NodeState>,
    pub(crate) share: watch::Sender<WorkShare>,
}

/// The other nodes. The shards are started before there is a network, because its authority is in the store.
pub(crate) struct Others {
    pub(crate) own: NodeId,
    pub(crate) roster: ArcSwap<Roster>,
    pub(crate) peers: OnceLock<PeerNetwork>,
}

impl Deref for SharedNode {
    type Target = NodeParts;

    fn deref(&self) -> &NodeParts {
        &self.0
    }
}

impl SharedNode {
    /// The store, clock and other services of the process, with this cluster attached and with ids that carry this node's number.
    #[must_use]
    pub fn node(&self) -> Node {
        let mut node = self.node.clone();
        node.cluster = Some(Arc::new(self.clone()));
        node
    }

    /// The shards as this node knows them.
    #[must_use]
    pub fn shards(&self) -> &Shards {
        &self.shards
    }

    /// Applies the store's options after a reload.
    pub fn configure(&self, options: &Options) {
        self.shards.configure(options);
    }

    /// Whether this node has the lowest number of those that it hears from. This picks one node even when no database is available.
    #[must_use]
    pub fn is_first_reachable(&self) -> bool {
        let roster = self.roster();
        let mut before = roster.0.iter().filter(|member| member.number < self.number());
        !before.any(|member| self.others.is_reachable(member.number))
    }

    pub(crate) fn roster(&self) -> Arc<Roster> {
        self.others.roster.load_full()
    }

    /// Whether this node owns a shard, or can reach its owner.
    pub(crate) fn reaches_owner(&self, shard: usize) -> bool {
        let owner = self.shards.status(shard).owner;
        self.shards.owned_epoch(shard).is_some() || owner.is_some_and(|owner| self.others.is_reachable(owner))
    }

    fn is_fit_for(&self, shard: usize) -> bool {
        let others = self.others.all();
        let heard = others
            .iter()
            .filter(|node| self.others.is_reachable(**node))
            .count();
        let hears_half = 2 * (heard + 1) > others.len();

        // After a network partition into two halves, only the half with the leader serves clients.
        let is_connected = hears_half && (shard == MAIN || self.led_at.lock().elapsed() < UNFIT_AFTER);
        let status = self.shards.status(shard);
        let has_database = status.outage.is_none() && status.silent_for < UNFIT_AFTER;
        is_connected && has_database && *self.stage.lock() == NodeStage::Running
    }

    /// The shards for whose tenants this node can deliver mail. A shard that is between two owners counts.
    fn works_on(&self) -> Vec<String> {
        if self.state.borrow().unready.is_some() {
            return Vec::new();
        }

        let mut names = Vec::new();
        for shard in self.shards.indexes() {
            let status = self.shards.status(shard);
            let has_database = status.outage.is_none() && status.silent_for < GRACE;
            if has_database && (status.owner.is_none() || self.reaches_owner(shard)) {
                names.push(self.shards.name(shard).to_owned());
            }
        }
        names
    }

    /// The nodes that are fit to own a shard. A dead node must not get a shard, so nodes that are late with their report are left
    /// out.
    pub(crate) fn candidates(&self, shard: usize) -> Vec<Candidate> {
        let name = self.shards.name(shard);
        let roster = self.roster();
        let others = roster.alive().filter(|member| {
            member.number != self.number()
                && member.silent_for < UNFIT_AFTER
                && member.report.fit_for.iter().any(|it| it == name)
        });
        let own = self.is_fit_for(shard).then(|| self.number());

        let owners = Vec::from_iter(self.shards.indexes().map(|shard| self.shards.status(shard).owner));
        let candidate = |number| Candidate {
            owned: owners.iter().filter(|owner| **owner == Some(number)).count(),
            number,
        };
        others
            .map(|member| member.number)
            .chain(own)
            .map(candidate)
            .collect()
    }

    /// Saves the report of this node, and reads those of the others.
    pub(crate) async fn exchange_reports(&self) -> Result<(), Problem> {
        let shards = &self.shards;
        let name = |shard| shards.name(shard).to_owned();
        let stage = *self.stage.lock();
        let report = Report {
            hostname: self.hostname.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            store_format: RECORD_FORMAT,
            format_level: runtime::cluster::FORMAT_LEVEL,
            stage,
            first_id: Some(self.first_id),
            settings: Some(self.settings.digest()),
            shards: shards.indexes().map(name).collect(),
            fit_for: shards
                .indexes()
                .filter(|shard| self.is_fit_for(*shard))
                .map(name)
                .collect(),
            has_subscribers: self.node.store.replica().has_subscribers(),
            works_on: Some(self.works_on()),
            refusals: shards
                .indexes()
                .filter_map(|shard| Some((name(shard), shards.status(shard).refusal?)))
                .collect(),
        };
        let own = NodeRow {
            number: self.number(),
            address: self.address,
            process: self.process,
            report: serde_json::to_string(&report)?,
            silent_for: Duration::ZERO,
        };

        // Do not use the thread pool for store reads: client sessions could delay the report there.
        let store = self.node.store.clone();
        let rows = blocking(move || Ok::<_, Problem>(main_database(&store)?.report(&own)?)).await?;
        if rows
            .iter()
            .any(|row| row.number == self.number() && row.process != self.process)
        {
            let why = format!(
                "another node has started with cluster.address = \"{}\"",
                self.address
            );
            self.node.store.shard_link().poison(why);
        }

        self.set_roster(Roster::of(&rows));
        Ok(())
    }

    fn set_roster(&self, roster: Roster) {
        let wanted = roster
            .0
            .iter()
            .filter(|member| member.silent_for < DISCONNECT_AFTER);
        let wanted = BTreeMap::from_iter(wanted.map(|member| (member.number, member.address)));
        let removed = BTreeSet::from_iter(
            self.peers
                .addresses()
                .into_keys()
                .filter(|node| !wanted.contains_key(node)),
        );
        self.peers.set_members(wanted, removed);

        let has_subscribers = roster
            .alive()
            .any(|it| it.number != self.number() && it.report.has_subscribers);
        self.shards.set_remote_subscribers(has_subscribers);
        self.others.roster.store(Arc::new(roster));
    }

    /// Tells the rest of the server the state of this node.
    pub(crate) fn publish(&self) {
        self.state.send_if_modified(|state| {
            let main = self.shards.status(MAIN);
            // No node can own a database that refuses changes, but all can read it.
            if self.reaches_owner(MAIN) || main.refusal.is_some() {
                *self.led_at.lock() = Instant::now();
            }
            let unready = if main.silent_for > GRACE {
                Some("the database is unavailable")
            } else {
                (self.led_at.lock().elapsed() > GRACE).then_some("no leader")
            };

            let new = NodeState {
                leader: main.owner,
                leading: self
                    .shards
                    .owned_epoch(MAIN)
                    .filter(|_| !self.is_handing_over.load(SeqCst)),
                unready: unready.map(str::to_owned),
                is_space_low: false,
                members: self
                    .roster()
                    .alive()
                    .map(|it| (it.number, it.name.clone()))
                    .collect(),
            };
            self.publish_share(&new);
            std::mem::replace(state, new) != *state
        });
    }

    fn publish_share(&self, state: &NodeState) {
        // The reports are out of date while this node cannot read them, so the node also uses its own observations.
        let mut workers = workers(&self.roster(), state.leader);
        workers.retain(|worker| {
            if *worker == self.number() {
                state.unready.is_none()
            } else {
                self.others.is_reachable(*worker)
            }
        });

        let new = WorkShare::new(self.number(), state.leading.is_some(), workers);
        self.share
            .send_if_modified(|share| std::mem::replace(share, new) != *share);
    }

    /// The first step of a graceful shutdown: passes this node's shards on, as far as other nodes can take them.
    pub async fn begin_shutdown(&self) {
        *self.stage.lock() = NodeStage::Stopping;

        let deadline = Instant::now() + HANDOVER_LIMIT;
        let must_pass =
            |shard| self.shards.owned_epoch(shard).is_some() && !self.candidates(shard).is_empty();
        while self.shards.indexes().any(must_pass) && Instant::now() < deadline {
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// The last step of a shutdown, after the actors have ended and before the store is closed.
    pub async fn shutdown(&self) {
        *self.stage.lock() = NodeStage::Stopped;
        if !matches!(
            tokio::time::timeout(UNFIT_AFTER, self.exchange_reports()).await,
            Ok(Ok(()))
        ) {
            tracing::warn!(target: LOG, "cannot tell the other nodes that this one stops; they will take it for dead");
        }
        self.shards.shutdown().await;
        self.peers.close();
    }
}

/// The database that has the table of the nodes.
pub(crate) fn main_database(store: &Store) -> Result<&SharedDatabase, Problem> {
    let main = store
        .remote_engine::<ShardedEngine>()
        .and_then(ShardedEngine::main);
    main.ok_or_else(|| Problem::failed("the store is not in PostgreSQL"))
}

impl OtherNodes for Others {
    fn all(&self) -> Vec<NodeId> {
        let roster = self.roster.load();
        roster
            .alive()
            .map(|member| member.number)
            .filter(|node| *node != self.own)
            .collect()
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        self.peers.get().is_some_and(|peers| peers.heard(node).is_some())
    }

    fn lacking(&self, shard: &str) -> Option<String> {
        let roster = self.roster.load();
        let lacking = roster
            .alive()
            .find(|member| !member.report.shards.iter().any(|it| it == shard));
        lacking.map(|member| member.name.clone())
    }

    fn call(&self, to: NodeId, request: Bytes, limit: Duration) -> BoxFuture<'static, io::Result<Bytes>> {
        match self.peers.get() {
            Some(peers) => peers.call_service(to, SERVICE, request, limit),
            None => Box::pin(async { Err(io::ErrorKind::NotConnected.into()) }),
        }
    }
}

impl Cluster for SharedNode {
    fn number(&self) -> NodeId {
        self.others.own
    }

    fn state(&self) -> watch::Receiver<NodeState> {
        self.state.subscribe()
    }

    fn shares(&self) -> Option<watch::Receiver<WorkShare>> {
        Some(self.share.subscribe())
    }

    fn has_older_nodes(&self) -> bool {
        !format::are_all_upgraded(self)
    }

    fn lowest_format_level(&self) -> u32 {
        format::lowest_format_level(self)
    }

    fn has_lease(&self) -> bool {
        self.shards.has_lease(MAIN)
    }

    fn catch_up(&self) -> RemoteAnswer<()> {
        let shards = self.shards.clone();
        Box::pin(async move { shards.catch_up().await.map_err(io::Error::other) })
    }

    fn call(
        &self,
        to: NodeId,
        service: &'static str,
        request: Bytes,
        limit: Duration,
    ) -> RemoteAnswer<Bytes> {
        self.peers.call_service(to, service, request, limit)
    }

    fn serve(&self, service: &'static str, handler: RemoteService) {
        self.peers.serve(service, handler);
    }
}
