//! Commits a task that needs keys of several shards, such as a new domain with its name, or mail for a tenant of another shard.
//!
//! 1. The node of the caller tries the task on a snapshot, which shows its keys.
//! 2. The other shards lock theirs, and return the values.
//! 3. The *home* shard evaluates the task with them. One commit has its own writes, and a *decision* with those of the others.
//! 4. The others make their writes, and unlock.
//! 5. The home forgets the decision, and publishes the changes.
//!
//! Every step is durable, so [`Tidier`](crate::Tidier) ends what a dead node has begun: it is done if there is a decision, and
//! otherwise never.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::{join_all, try_join_all};
use parking_lot::Mutex;
use store::{
    engine::{Snapshot, StoreError},
    key::Key,
    propose::ProposeError,
    shard::{KeyHome, Reply, Task},
};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep},
};

use crate::{
    LOG, MAIN, Shards,
    engine::ShardedSnapshot,
    handle::blocking,
    records::{Decision, Lock, LockMode, TransactionId},
    request::{Loan, Request, Response},
};

/// A task whose keys are still locked by others after this time gets a temporary error.
const LIMIT: Duration = Duration::from_secs(10);

/// The longest pause before another attempt. It is random, so that two transactions do not meet again.
const MAX_PAUSE: Duration = Duration::from_millis(40);

struct Plan {
    home: usize,
    /// The keys of each other shard.
    lenders: BTreeMap<usize, Vec<(Key, LockMode)>>,
}

impl Shards {
    /// `caller` only shows whether the task is withdrawn.
    pub(crate) async fn transact(
        &self,
        task: &Arc<Task>,
        bytes: usize,
        caller: &oneshot::Sender<Reply>,
    ) -> Reply {
        let deadline = Instant::now() + LIMIT;
        while Instant::now() < deadline && !task.is_withdrawn(caller) {
            let (this, tried) = (self.clone(), Arc::clone(task));
            match blocking(move || this.plan(&tried)).await {
                Ok(plan) => {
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

    /// Blocks.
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
        let mut lenders = BTreeMap::<_, Vec<_>>::new();
        for (key, (home, mode)) in keys {
            if let KeyHome::Tenant(tenant) = home {
                lenders
                    .entry(snapshot.home(tenant)?)
                    .or_default()
                    .push((key, mode));
            }
        }

        let home = match task.tenant() {
            Some(tenant) => snapshot.home(tenant)?,
            None => lenders
                .iter()
                .max_by_key(|(_, keys)| keys.len())
                .map_or(MAIN, |(shard, _)| *shard),
        };
        lenders.remove(&home);
        Ok(Plan { home, lenders })
    }

    /// `None` if nothing was changed, and another attempt may succeed.
    async fn attempt(
        &self,
        task: &Arc<Task>,
        bytes: usize,
        plan: Plan,
    ) -> Result<Option<Reply>, ProposeError> {
        let id = rand::random();
        let epoch = self.status(plan.home).epoch;

        let locking = plan
            .lenders
            .iter()
            .map(|(shard, keys)| self.borrow(id, plan.home, *shard, keys));
        let loans: Result<Option<Vec<_>>, _> = join_all(locking).await.into_iter().collect();
        let response = match loans {
            Ok(Some(loans)) => {
                let loans = loans.into_iter().flatten().collect();
                let task = Arc::clone(task);
                self.ask(
                    plan.home,
                    Request::Decide {
                        id,
                        epoch,
                        task,
                        loans,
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
                if let Err(why) = self.complete(id, plan.home, decision).await {
                    tracing::warn!(target: LOG, %why, "a change that spans shards is committed, and will be completed later");
                }
                Ok(Some(reply))
            }
            // It may be decided, so the locks must stay.
            Err(ProposeError::Unknown) => Err(ProposeError::Unknown),
            undecided => {
                join_all(
                    plan.lenders
                        .keys()
                        .map(|shard| self.ask(*shard, Request::Unlock(id, Vec::new()), 0)),
                )
                .await;
                undecided.map(|_| None)
            }
        }
    }

    /// `None` if the shard cannot lend all keys now.
    async fn borrow(
        &self,
        id: TransactionId,
        home: usize,
        shard: usize,
        keys: &[(Key, LockMode)],
    ) -> Result<Option<Vec<Loan>>, ProposeError> {
        let lock = Lock {
            home: self.name(home).to_owned(),
            keys: keys.to_vec(),
        };
        let bytes = keys.iter().map(|(key, _)| key.bytes.len()).sum();
        let Response::Values(values) = self.ask(shard, Request::Lock(id, lock), bytes).await? else {
            return Ok(None);
        };

        let loan = |((key, mode), value)| Loan {
            shard: self.name(shard).to_owned(),
            key,
            mode,
            value,
        };
        Ok(Some(keys.iter().cloned().zip(values).map(loan).collect()))
    }

    /// Takes the steps after a decision. They can be repeated.
    pub(crate) async fn complete(
        &self,
        id: TransactionId,
        home: usize,
        decision: Decision,
    ) -> Result<(), ProposeError> {
        let unlock = async |(shard, writes): (String, _)| {
            let shard = self.set.index_of(&shard).or(Err(ProposeError::Overloaded))?;
            self.ask(shard, Request::Unlock(id, writes), 0).await
        };
        try_join_all(decision.writes.into_iter().map(unlock)).await?;
        self.ask(home, Request::Forget(id), 0).await.map(drop)
    }
}

/// What a task reads on trial.
struct Trial {
    snapshot: Mutex<ShardedSnapshot>,
    values: Mutex<HashMap<Key, Option<Bytes>>>,
}

impl Trial {
    /// What each shard has for itself is left to the home.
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
