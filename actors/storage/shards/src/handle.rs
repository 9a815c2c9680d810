//! The handle to the shards of a node. It belongs to the process, like the store: no crash of an actor loses an answer.

use std::{
    ops::{Deref, Range},
    pin::pin,
    sync::{Arc, atomic::Ordering::SeqCst},
    time::Duration,
};

use futures_util::future::join_all;
use message::id::{NodeId, TenantId};
use parking_lot::Mutex;
use store::{
    engine::{DiskUse, StoreError},
    options::Options,
    shard::ShardLink,
    store::Store,
};
use supervision::{catching, report_panic};
use tokio::time::{Instant, timeout};

use crate::{
    OtherNodes, ShardedEngine, engine::ShardSet, owner::Inbox, placement::Stage, router::Lanes,
    transaction::TransactionTurns,
};

/// The index of the main shard.
pub const MAIN: usize = 0;

/// How long changes wait for a shard that has no owner, or whose owner cannot be reached.
pub const GRACE: Duration = Duration::from_secs(5);

/// How long [`Shards::catch_up`] waits for a shard other than the main one, whose outage must not stop all tenants.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(2);

/// How long this node believes a log entry which says that another node has event streams. After this time, that node's own report says
/// so.
const SUBSCRIBERS_TIME: Duration = Duration::from_secs(5);

/// The shards of a store, as one node uses them. Copies share everything.
#[derive(Clone)]
pub struct Shards(Arc<ShardParts>);

/// What [`Shards`] consists of.
pub struct ShardParts {
    pub(crate) set: Arc<ShardSet>,
    pub(crate) link: ShardLink,
    pub(crate) node: NodeId,
    /// A random number that distinguishes this process's batches from those of an earlier process.
    pub(crate) process: u64,
    pub(crate) nodes: Arc<dyn OtherNodes>,
    /// The shards for new tenants.
    pub(crate) placement: Vec<usize>,
    /// Round-robin index into `placement`, for the next new tenant.
    pub(crate) turn: Mutex<Option<usize>>,
    pub(crate) lanes: Lanes,
    pub(crate) transaction_turns: TransactionTurns,
    /// For each shard, the channel to its owner, if the owner is on this node.
    pub(crate) inboxes: Vec<Mutex<Option<Inbox>>>,
    /// The total count of committed commands in all shards, as saved in the data directory when this node started.
    pub(crate) sequence_at_start: Mutex<u64>,
    subscribers_heard: Mutex<Option<Instant>>,
    /// The background tasks; `None` after the shutdown.
    tasks: Mutex<Option<ProcessTasks>>,
}

#[expect(
    clippy::disallowed_types,
    reason = "these tasks hold the answers to commands, which must outlive every actor; a panic poisons the store, and so ends the process"
)]
type ProcessTasks = tokio::task::JoinSet<()>;

/// A shard as a node sees it.
#[derive(Clone, Debug)]
pub struct ShardStatus {
    /// The node that has the lock, if one has.
    pub owner: Option<NodeId>,
    /// The shard's epoch, which grows with each change of the owner.
    pub epoch: u64,
    /// The number of the shard's commits that this node has applied.
    pub commits: u64,
    /// The time since the database last answered.
    pub silent_for: Duration,
    /// The time since a node last had the lock, if none has.
    pub unowned_for: Option<Duration>,
    /// Why the database cannot be used.
    pub outage: Option<String>,
    /// Why a change of this node was refused, if nothing was committed since.
    pub refusal: Option<String>,
}

impl Deref for Shards {
    type Target = ShardParts;

    fn deref(&self) -> &ShardParts {
        &self.0
    }
}

impl Shards {
    /// Begins to follow the shards of a store, and to send its commands to their owners. New tenants are placed on the shards that
    /// `placement` names, or on all if it is empty.
    ///
    /// # Errors
    /// If the store has no [`ShardedEngine`], a name is unknown, or a shard has lost commands that this node has seen.
    pub fn start(
        store: &Store,
        node: NodeId,
        nodes: Arc<dyn OtherNodes>,
        placement: &[String],
    ) -> Result<Self, StoreError> {
        let engine = store.remote_engine::<ShardedEngine>();
        let engine = engine.ok_or_else(|| StoreError::Unreadable("the store has no shards".to_owned()))?;
        let set = Arc::clone(&engine.0);
        let placement = match placement {
            [] => set.indexes().collect(),
            names => names
                .iter()
                .map(|name| set.index_of(name))
                .collect::<Result<_, _>>()?,
        };

        let link = store.shard_link();
        let sequence_at_start = set.check_marks(&link)?;

        let shards = Self(Arc::new(ShardParts {
            link,
            sequence_at_start: Mutex::new(sequence_at_start),
            node,
            process: rand::random(),
            nodes,
            placement,
            turn: Mutex::default(),
            lanes: Lanes::new(set.indexes().len(), &store.options()),
            inboxes: set.indexes().map(|_| Mutex::default()).collect(),
            transaction_turns: TransactionTurns::default(),
            subscribers_heard: Mutex::default(),
            tasks: Mutex::new(Some(ProcessTasks::new())),
            set,
        }));
        for shard in shards.indexes() {
            shards.spawn(shards.clone().follow(shard));
            shards.spawn(shards.clone().propose(shard));
        }
        store.replica().open_queue();
        shards.spawn(shards.clone().route());
        Ok(shards)
    }

    /// Runs a task until the shutdown. A panic in the task is a bug, which ends the store.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let guard = PanicGuard(self.link.clone());
        if let Some(tasks) = &mut *self.tasks.lock() {
            while tasks.try_join_next().is_some() {}
            tasks.spawn(async move {
                task.await;
                drop(guard);
            });
        }
    }

    /// Ends the background tasks. Changes that are not answered yet fail.
    pub async fn shutdown(&self) {
        self.link.replica().close_queue();
        let tasks = self.tasks.lock().take();
        if let Some(mut tasks) = tasks {
            tasks.shutdown().await;
        }
        self.lanes.close();

        // Save the shards' counts of committed commands now: the follower saves them only now and then, and they are needed to detect a
        // restore, which often follows a stop.
        self.save_marks().await;
    }

    /// Applies new limits on waiting commands after a reload.
    pub fn configure(&self, options: &Options) {
        self.lanes.configure(options);
    }

    /// The indexes of the shards on this node. Other nodes know them by name.
    #[must_use]
    pub fn indexes(&self) -> Range<usize> {
        self.set.indexes()
    }

    /// The name of a shard.
    #[must_use]
    pub fn name(&self, shard: usize) -> &str {
        &self.set.shard(shard).name
    }

    /// The shard that has a tenant.
    #[must_use]
    pub fn shard_of(&self, tenant: TenantId) -> usize {
        self.set.guess(tenant)
    }

    /// The shard to which a tenant is being moved.
    #[must_use]
    pub fn target_of(&self, tenant: TenantId) -> Option<String> {
        match &self
            .set
            .placement
            .load()
            .residence(self.shard_of(tenant), tenant)?
            .stage
        {
            Stage::Leaving(target) | Stage::Sent(target) => Some(target.clone()),
            _ => None,
        }
    }

    /// The state of a shard.
    #[must_use]
    pub fn status(&self, shard: usize) -> ShardStatus {
        let shard = self.set.shard(shard);
        let position = shard.position.borrow().clone();
        let health = shard.health.lock();
        ShardStatus {
            owner: position.owner.filter(|_| health.unowned_since.is_none()),
            epoch: position.epoch,
            commits: position.commits,
            silent_for: health.answered.elapsed(),
            unowned_for: health.unowned_since.map(|since| since.elapsed()),
            outage: health.outage.clone(),
            refusal: health.refusal.clone(),
        }
    }

    /// Asks whether the commits of a shard are set to wait for a synchronous standby. Blocks.
    ///
    /// # Errors
    /// Fails if the shard's database is unavailable.
    pub fn has_standby(&self, shard: usize) -> Result<bool, StoreError> {
        self.set.check_available(shard)?;
        self.set.shard(shard).database.has_standby()
    }

    /// Whether the commits of a shard wait for a synchronous standby that does not answer.
    #[must_use]
    pub fn awaits_standby(&self, shard: usize) -> bool {
        self.set.shard(shard).database.awaits_standby()
    }

    /// Whether a shard was restored to a time before a move of a tenant, while the other shards were not.
    #[must_use]
    pub fn is_outdated(&self, shard: usize) -> bool {
        self.set.shard(shard).is_outdated.load(SeqCst)
    }

    /// The space that the records of a shard take. Blocks.
    ///
    /// # Errors
    /// Fails if the shard's database is unavailable.
    pub fn disk_use(&self, shard: usize) -> Result<DiskUse, StoreError> {
        self.set.shard(shard).database.disk_use()
    }

    /// Waits until the change feed has everything that was committed before the call, except to shards that do not answer.
    ///
    /// # Errors
    /// Fails if the main shard does not answer.
    pub async fn catch_up(&self) -> Result<(), StoreError> {
        let answering = self
            .indexes()
            .skip(1)
            .filter(|shard| self.set.check_available(*shard).is_ok())
            .filter(|shard| self.status(*shard).silent_for < CATCH_UP_LIMIT);
        let others = answering.map(|shard| timeout(CATCH_UP_LIMIT, self.catch_up_with(shard)));
        let (main, _) = tokio::join!(self.catch_up_with(MAIN), join_all(others));
        main
    }

    /// Says whether other nodes have streams of events.
    pub fn set_remote_subscribers(&self, has_any: bool) {
        let mut heard = self.subscribers_heard.lock();
        if has_any {
            *heard = Some(Instant::now());
        }
        let is_recent = heard.is_some_and(|at| at.elapsed() < SUBSCRIBERS_TIME);
        self.link.replica().set_remote_subscribers(is_recent);
    }
}

/// Runs work on a thread that may block. A panic is reported, and fails only this work: one tenant's command or record may be the
/// cause, and must not end every node that meets it. An owner whose commit fails in this way gives up its shard.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> Result<T, StoreError> {
    match catching(pin!(supervision::blocking(work))).await {
        Ok(result) => result,
        Err(panic) => {
            let error = StoreError::Unavailable(format!("work on a shard has panicked: {panic}"));
            report_panic("work on a shard", panic);
            Err(error)
        }
    }
}

struct PanicGuard(ShardLink);

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.poison("a task of the shards has crashed".to_owned());
        }
    }
}
