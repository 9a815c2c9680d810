//! Two-phase commit, for a task that needs keys of several shards: a new domain with its name, or mail for a tenant of another shard.
//!
//! The shard of the task's tenant is the *coordinator*, and the others are *participants*. The caller's node sends the requests.
//!
//! 1. **Plan.** The node tries the task on a snapshot, to learn which keys it needs.
//! 2. **Prepare.** Each participant locks its keys durably, and returns their values.
//! 3. **Decide.** The coordinator evaluates the task with those values. One commit has its own writes and the *decision*, which
//!    holds the writes of the participants. This is the commit point.
//! 4. **Finish.** Each participant makes its writes, and unlocks.
//! 5. **Forget.** The coordinator deletes the decision, and publishes the changes.
//!
//! [`Recovery`](crate::Recovery) ends the transactions of a dead node by *presumed abort*: one with a decision is finished, and one
//! without is aborted. A participant never unlocks by itself, so its keys stay locked while the coordinator's database is down.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::{join_all, try_join_all};
use message::id::TenantId;
use parking_lot::Mutex;
use store::{
    engine::{Snapshot, StoreError},
    key::Key,
    propose::ProposeError,
    shard::{KeyHome, Reply, Task},
};
use tokio::{
    sync::{OwnedMutexGuard, oneshot},
    time::{Instant, sleep, timeout_at},
};

use crate::{
    LOG, MAIN, Shards,
    engine::ShardedSnapshot,
    handle::blocking,
    records::{Decision, Lock, LockMode, TransactionId},
    request::{PreparedKey, Request, Response},
};

/// A task whose keys are still locked by others after this time gets a temporary error.
const LIMIT: Duration = Duration::from_secs(10);

/// The longest pause before another attempt. It is random, so that two conflicting transactions do not collide again.
const MAX_PAUSE: Duration = Duration::from_millis(40);

struct Plan {
    coordinator: usize,
    /// The keys of each other shard.
    participants: BTreeMap<usize, Vec<(Key, LockMode)>>,
}

impl Plan {
    /// The first tenant that has a key written by a participant.
    fn written_tenant(&self) -> Option<TenantId> {
        for (key, mode) in self.participants.values().flatten() {
            if *mode == LockMode::Write
                && let KeyHome::Tenant(tenant) = KeyHome::of(key)
            {
                return Some(tenant);
            }
        }
        None
    }
}

type Turn = Arc<tokio::sync::Mutex<()>>;

/// Lets the transactions of one node and coordinator that write to the same tenant run one after the other. Every message for a
/// tenant writes the tenant's daily usage record. In parallel, such transactions would refuse each other, and keep that key from
/// the tenant's own commands.
#[derive(Default)]
pub(crate) struct TransactionTurns(Mutex<HashMap<(usize, TenantId), Turn>>);

impl TransactionTurns {
    async fn wait(&self, coordinator: usize, tenant: TenantId) -> OwnedMutexGuard<()> {
        let turn = Arc::clone(self.0.lock().entry((coordinator, tenant)).or_default());
        turn.lock_owned().await
    }
}

impl Shards {
    /// Runs a task as a two-phase commit. `caller` only shows whether the task is withdrawn.
    pub(crate) async fn transact(
        &self,
        task: &Arc<Task>,
        bytes: usize,
        caller: &oneshot::Sender<Reply>,
    ) -> Reply {
        let deadline = Instant::now() + LIMIT;
        let mut turn = None;
        while Instant::now() < deadline && !task.is_withdrawn(caller) {
            let (this, tried) = (self.clone(), Arc::clone(task));
            match blocking(move || this.plan(&tried)).await {
                Ok(plan) => {
                    if turn.is_none()
                        && let Some(tenant) = plan.written_tenant()
                    {
                        let waiting = self.transaction_turns.wait(plan.coordinator, tenant);
                        turn = timeout_at(deadline, waiting).await.ok();
                        if turn.is_none() || task.is_withdrawn(caller) {
                            break;
                        }
                    }
                    if let Some(reply) = self.attempt(task, bytes, plan).await? {
                        return reply;
                    }
                }
                Err(_) if self.indexes().any(|shard| self.status(shard).outage.is_some()) => break,
                Err(why) => {
                    tracing::debug!(target: LOG, %why, "cannot read the keys of a change that spans shards")
                }
            }
            sleep(MAX_PAUSE.mul_f64(rand::random())).await;
        }
        Err(ProposeError::Overloaded)
    }

    /// Tries a task on a snapshot, to learn which keys it needs in which shards. Blocks.
    fn plan(&self, task: &Task) -> Result<Plan, StoreError> {
        let trial = Trial {
            snapshot: Mutex::new(ShardedSnapshot::new(Arc::clone(&self.set))),
            values: Mutex::default(),
        };
        self.link
            .load_for([task].into_iter(), &|key| trial.cached(key), &|keys| {
                trial.load(keys)
            });

        let keys = Mutex::new(BTreeMap::new());
        let effect = self.link.evaluate(task, &|key| {
            if !self.set.mirrored.read().contains_key(key) {
                keys.lock()
                    .insert(key.clone(), (KeyHome::of(key), LockMode::Read));
            }
            trial.get(key)
        });
        let mut keys = keys.into_inner();
        keys.extend(
            effect
                .writes
                .iter()
                .map(|it| (it.0.clone(), (KeyHome::of_write(it), LockMode::Write))),
        );

        let snapshot = trial.snapshot.into_inner();
        snapshot.check_available()?;
        let mut participants = BTreeMap::<_, Vec<_>>::new();
        for (key, (home, mode)) in keys {
            if let KeyHome::Tenant(tenant) = home {
                participants
                    .entry(snapshot.shard_of(tenant)?)
                    .or_default()
                    .push((key, mode));
            }
        }

        let coordinator = match task.tenant() {
            Some(tenant) => snapshot.shard_of(tenant)?,
            None => participants
                .iter()
                .max_by_key(|(_, keys)| keys.len())
                .map_or(MAIN, |(shard, _)| *shard),
        };
        participants.remove(&coordinator);
        Ok(Plan {
            coordinator,
            participants,
        })
    }

    /// Makes one attempt at a transaction. `None` if nothing was changed, and another attempt may succeed.
    async fn attempt(
        &self,
        task: &Arc<Task>,
        bytes: usize,
        plan: Plan,
    ) -> Result<Option<Reply>, ProposeError> {
        let id = rand::random();
        let epoch = self.status(plan.coordinator).epoch;

        let locking = plan
            .participants
            .iter()
            .map(|(shard, keys)| self.prepare(id, plan.coordinator, *shard, keys));
        let prepared: Result<Option<Vec<_>>, _> = join_all(locking).await.into_iter().collect();
        let response = match prepared {
            Ok(Some(prepared)) => {
                let prepared = prepared.into_iter().flatten().collect();
                let task = Arc::clone(task);
                self.ask(
                    plan.coordinator,
                    Request::Decide {
                        id,
                        epoch,
                        task,
                        prepared,
                    },
                    bytes,
                )
                .await
            }
            Ok(None) => Ok(Response::Busy),
            Err(_) => Err(ProposeError::Overloaded),
        };

        match response {
            Ok(Response::Decided(reply, decision)) => {
                if let Err(why) = self.complete(id, plan.coordinator, decision).await {
                    tracing::warn!(target: LOG, %why, "a change that spans shards is committed, and will be completed later");
                }
                Ok(Some(reply))
            }
            // The transaction may have been decided, so its locks must stay.
            Err(ProposeError::Unknown) => Err(ProposeError::Unknown),
            undecided => {
                join_all(
                    plan.participants
                        .keys()
                        .map(|shard| self.ask(*shard, Request::Finish(id, Vec::new()), 0)),
                )
                .await;
                undecided.map(|_| None)
            }
        }
    }

    /// Asks a participant to lock its keys. `None` if it cannot lock all of them now.
    async fn prepare(
        &self,
        id: TransactionId,
        coordinator: usize,
        shard: usize,
        keys: &[(Key, LockMode)],
    ) -> Result<Option<Vec<PreparedKey>>, ProposeError> {
        let lock = Lock {
            coordinator: self.name(coordinator).to_owned(),
            keys: keys.to_vec(),
        };
        let bytes = keys.iter().map(|(key, _)| key.bytes.len()).sum();
        let Response::Values(values) = self.ask(shard, Request::Prepare(id, lock), bytes).await? else {
            return Ok(None);
        };

        let mut prepared = Vec::new();
        for ((key, mode), value) in keys.iter().cloned().zip(values) {
            let shard = self.name(shard).to_owned();
            prepared.push(PreparedKey {
                shard,
                key,
                mode,
                value,
            });
        }
        Ok(Some(prepared))
    }

    /// Takes the steps after a decision. They can be repeated.
    pub(crate) async fn complete(
        &self,
        id: TransactionId,
        coordinator: usize,
        decision: Decision,
    ) -> Result<(), ProposeError> {
        let unlock = async |(shard, writes): (String, _)| {
            let shard = self.set.index_of(&shard).or(Err(ProposeError::Overloaded))?;
            self.ask(shard, Request::Finish(id, writes), 0).await
        };
        try_join_all(decision.writes.into_iter().map(unlock)).await?;
        self.ask(coordinator, Request::Forget(id), 0).await.map(drop)
    }
}

/// Records which keys a task reads when it is tried on a snapshot.
struct Trial {
    snapshot: Mutex<ShardedSnapshot>,
    values: Mutex<HashMap<Key, Option<Bytes>>>,
}

impl Trial {
    /// A key of which every shard has its own copy counts as absent in this trial run, and is left to the coordinator.
    fn cached(&self, key: &Key) -> Option<Option<Bytes>> {
        match KeyHome::of(key) {
            KeyHome::AnyShard => Some(None),
            KeyHome::Tenant(_) => self.values.lock().get(key).cloned(),
        }
    }

    fn load(&self, keys: &[Key]) -> Result<(), StoreError> {
        let snapshot = self.snapshot.lock();
        snapshot.preload(&mut keys.iter().cloned());
        for key in keys {
            self.values.lock().insert(key.clone(), snapshot.get(key)?);
        }
        Ok(())
    }

    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.cached(key).map_or_else(|| self.snapshot.lock().get(key), Ok)
    }
}
