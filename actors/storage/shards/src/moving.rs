//! Moves a tenant to another shard while it is used.
//!
//! The source notes which keys are written. All records are copied, and then the written keys are copied again, until few are left.
//! Then the source holds the tenant's writes while the rest is copied, and decides the move with one commit. Objects in the bucket
//! stay where they are. The outcomes of commands are copied too, or the target would apply a repeated command again.
//!
//! If this node dies, the hold ends by itself, and [`Recovery`](crate::Recovery) cancels the move or completes it.

use std::{collections::BTreeSet, mem, sync::atomic::Ordering::SeqCst, time::Duration};

use message::{id::TenantId, time::Timestamp};
use store::{
    engine::{StoreError, Write},
    key::{Key, Keyspace},
    propose::ProposeError,
};
use tokio::time::{Instant, sleep};

use crate::{
    Shards,
    handle::blocking,
    log::decode,
    records::{ChangedKeys, changed_range},
    request::{MoveStep, Request, Response},
    tenant_rows::{PAGE_BYTES, TenantRows, bytes_of},
};

/// How often the changed keys are copied, which also shows the source that the move goes on.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// How often the writes are held before the move is given up, and the pause between two attempts.
const MAX_HOLDS: usize = 10;
const HOLD_PAUSE: Duration = Duration::from_secs(2);

/// How long a move waits for the target to delete what an earlier one has left there.
const PURGE_WAIT: Duration = Duration::from_secs(30);

const POLL: Duration = Duration::from_millis(10);

/// A move that is done.
#[derive(Clone, Copy, Debug)]
pub struct Moved {
    /// The number of records that were copied. A record that was copied twice counts twice.
    pub records: u64,
    /// How long the tenant's writes waited.
    pub held: Duration,
}

/// Why a tenant was not moved, or may not have been.
#[derive(Clone, Debug, thiserror::Error)]
pub enum MoveError {
    /// Nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// The tenant stays where it was.
    #[error("the move was cancelled: {0}")]
    Cancelled(String),
    /// The cluster completes or cancels the move by itself.
    #[error("the move was interrupted in its last step, and is completed or undone within a minute: {0}")]
    Interrupted(String),
}

impl From<StoreError> for MoveError {
    fn from(why: StoreError) -> Self {
        Self::Cancelled(why.to_string())
    }
}

impl From<ProposeError> for MoveError {
    fn from(why: ProposeError) -> Self {
        Self::Cancelled(why.to_string())
    }
}

struct Move<'m> {
    shards: &'m Shards,
    tenant: TenantId,
    number: u32,
    source: usize,
    target: usize,
    /// No command of the tenant has an id from before this time, so older command outcomes need not be copied.
    since: Timestamp,
    records: u64,
    /// During a move, the source stores a list of the tenant's changed keys for each commit. This is the key of the last list that was
    /// copied.
    cursor: Option<Key>,
    /// The store keys of the source's lists of changed keys that have been copied, but not yet deleted there.
    copied: Vec<Key>,
    progress: &'m (dyn Fn(u64) + Sync),
}

/// One round of copying: the tenant's keys that were written since the previous round, with their newest values.
struct Round {
    lists: Vec<Key>,
    writes: Vec<Write>,
    is_last: bool,
}

impl Shards {
    /// Checks that a tenant can be moved to a shard, and returns that shard's index.
    ///
    /// # Errors
    /// Fails with [`MoveError::Refused`] if the tenant cannot be moved there.
    pub fn check_move(&self, tenant: TenantId, shard: &str) -> Result<usize, MoveError> {
        // All shards must be open, because an unopened shard may be the only one that shows that another is outdated.
        let mut shards = self.indexes().map(|index| self.set.shard(index));
        if let Some(unopened) = shards.find(|shard| !shard.is_open.load(SeqCst)) {
            return Err(MoveError::Refused(format!(
                "the shard {} has been unavailable since this node started",
                unopened.name
            )));
        }
        self.check_target(tenant, shard)
    }

    /// The checks that apply to the placement of a new tenant too.
    fn check_target(&self, tenant: TenantId, shard: &str) -> Result<usize, MoveError> {
        // No move is allowed while a shard is outdated: a move would overwrite the records that show the loss.
        if let Some(outdated) = self.set.outdated_shards().first() {
            return Err(MoveError::Refused(format!(
                "the shard {outdated} is from before a move of a tenant; restore all shards to the same time"
            )));
        }

        let why = match (
            self.set.index_of(shard),
            self.target_of(tenant),
            self.nodes.lacking(shard),
        ) {
            (Err(_), ..) => format!("there is no shard {shard:?}"),
            (_, Some(target), _) => format!("the tenant is being moved to the shard {target}"),
            (Ok(target), ..) if target == self.shard_of(tenant) => {
                format!("the tenant is in the shard {shard} already")
            }
            (_, _, Some(node)) => format!(
                "the node {node} cannot use the shard {shard}: configure it there, and restart that node"
            ),
            (Ok(target), None, None) => return Ok(target),
        };
        Err(MoveError::Refused(why))
    }

    /// Moves a tenant to a shard. `progress` is told how many records are copied. Dropping the future cancels the move.
    ///
    /// # Errors
    /// Fails with [`MoveError`]. The tenant is then still complete in one shard.
    pub async fn move_tenant(
        &self,
        tenant: TenantId,
        shard: &str,
        progress: &(dyn Fn(u64) + Sync),
    ) -> Result<Moved, MoveError> {
        self.catch_up().await?;
        self.check_move(tenant, shard)?;
        self.move_since(tenant, shard, Timestamp::EPOCH, progress).await
    }

    /// Moves a tenant that has no command from before `since`, so that older outcomes need not be copied.
    pub(crate) async fn move_since(
        &self,
        tenant: TenantId,
        shard: &str,
        since: Timestamp,
        progress: &(dyn Fn(u64) + Sync),
    ) -> Result<Moved, MoveError> {
        self.catch_up().await?;
        let target = self.check_target(tenant, shard)?;
        let source = self.shard_of(tenant);
        self.wait_for_purge(tenant, target).await?;

        let last = self
            .set
            .placement
            .load()
            .residence(source, tenant)
            .map_or(0, |it| it.number);
        let mut moving = Move {
            shards: self,
            tenant,
            number: last + 1,
            source,
            target,
            since,
            records: 0,
            cursor: None,
            copied: Vec::new(),
            progress,
        };
        if !matches!(
            moving.ask(source, MoveStep::Leave(shard.to_owned())).await?,
            Response::Done
        ) {
            return Err(MoveError::Refused("the tenant is being moved already".to_owned()));
        }

        let moved = moving.run().await;
        if let Err(MoveError::Cancelled(_)) = moved {
            // If this fails too, the source cancels the move when it has been silent for long.
            drop(moving.ask(source, MoveStep::Cancel).await);
        }
        moved
    }

    async fn wait_for_purge(&self, tenant: TenantId, target: usize) -> Result<(), MoveError> {
        let deadline = Instant::now() + PURGE_WAIT;
        let is_unsettled = || {
            self.set
                .placement
                .load()
                .0
                .get(target)
                .is_some_and(|it| it.unsettled.contains(&tenant))
        };

        while is_unsettled() {
            if Instant::now() >= deadline {
                let why = "that shard is still deleting what an earlier move of the tenant has left; try again later";
                return Err(MoveError::Refused(why.to_owned()));
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    /// Takes the steps after the source has decided a move. They can be repeated.
    pub(crate) async fn complete_move(
        &self,
        tenant: TenantId,
        number: u32,
        source: usize,
        target: usize,
    ) -> Result<Instant, ProposeError> {
        let arrived = self
            .ask(target, Request::Move(tenant, number, MoveStep::Arrive), 0)
            .await?;
        if !matches!(arrived, Response::Done) {
            return Err(ProposeError::Overloaded);
        }

        let resumed = Instant::now();
        // The tenant already lives in the target shard, so a failure only delays the deletion of its old records in the source.
        drop(
            self.ask(source, Request::Move(tenant, number, MoveStep::Release), 0)
                .await,
        );
        Ok(resumed)
    }
}

impl Move<'_> {
    async fn run(&mut self) -> Result<Moved, MoveError> {
        let source = self.shards.name(self.source).to_owned();
        self.require(self.target, MoveStep::Expect(source)).await?;

        let mut rows = TenantRows::new(self.tenant, self.source).with_outcomes(self.since);
        let mut last_round = Instant::now();
        while let Some(page) = rows.next(self.shards).await? {
            self.import(page).await?;
            if last_round.elapsed() >= ROUND_INTERVAL {
                self.copy_changed().await?;
                self.report().await?;
                last_round = Instant::now();
            }
        }

        for _ in 0..MAX_HOLDS {
            while !self.copy_changed().await? {
                self.report().await?;
            }
            if let Some(held) = self.switch().await? {
                let records = self.records;
                return Ok(Moved { records, held });
            }
            self.report().await?;
            sleep(HOLD_PAUSE).await;
        }
        Err(MoveError::Cancelled(
            "the last changes could not be copied while the writes were held".to_owned(),
        ))
    }

    /// Holds the tenant's writes, copies the rest, and decides the move. Returns how long the writes were held; `None` if the hold
    /// ended before the move was decided.
    async fn switch(&mut self) -> Result<Option<Duration>, MoveError> {
        let attempt = rand::random();
        let start = Instant::now();

        // Retry until the source pauses the tenant's writes. It does so only after the transactions that have locked keys of the tenant
        // have ended.
        while !matches!(
            self.ask(self.source, MoveStep::Hold(attempt)).await?,
            Response::Done
        ) {
            if start.elapsed() >= ROUND_INTERVAL {
                return Ok(None);
            }
            sleep(POLL).await;
        }
        while !self.copy_changed().await? {}

        let interrupted = |why: ProposeError| MoveError::Interrupted(why.to_string());
        match self.ask(self.source, MoveStep::Send(attempt)).await {
            Ok(Response::Done) => {}
            Ok(_) => return Ok(None),
            Err(ProposeError::Overloaded) => return Err(ProposeError::Overloaded.into()),
            Err(why) => return Err(interrupted(why)),
        }

        let completed = self
            .shards
            .complete_move(self.tenant, self.number, self.source, self.target);
        Ok(Some(completed.await.map_err(interrupted)? - start))
    }

    /// Copies the next changed keys. Returns whether no changed keys are left.
    async fn copy_changed(&mut self) -> Result<bool, MoveError> {
        let (shards, tenant, source) = (self.shards.clone(), self.tenant, self.source);
        let cursor = self.cursor.clone();
        let round = blocking(move || read_round(&shards, source, tenant, cursor.as_ref())).await?;

        self.import(round.writes).await?;
        self.cursor = round.lists.last().cloned().or(self.cursor.take());
        self.copied.extend(round.lists);
        Ok(round.is_last)
    }

    async fn report(&mut self) -> Result<(), MoveError> {
        let copied = mem::take(&mut self.copied);
        self.require(self.source, MoveStep::Copied(copied)).await
    }

    async fn import(&mut self, writes: Vec<Write>) -> Result<(), MoveError> {
        if writes.is_empty() {
            return Ok(());
        }

        self.records += writes.len() as u64;
        self.require(self.target, MoveStep::Import(writes)).await?;
        (self.progress)(self.records);
        Ok(())
    }

    async fn require(&self, shard: usize, step: MoveStep) -> Result<(), MoveError> {
        match self.ask(shard, step).await? {
            Response::Done => Ok(()),
            _ => Err(MoveError::Cancelled(format!(
                "the shard {} has given it up",
                self.shards.name(shard)
            ))),
        }
    }

    async fn ask(&self, shard: usize, step: MoveStep) -> Result<Response, ProposeError> {
        let bytes = match &step {
            MoveStep::Import(writes) => bytes_of(writes),
            _ => 0,
        };
        self.shards
            .ask(shard, Request::Move(self.tenant, self.number, step), bytes)
            .await
    }
}

/// Reads the next lists of changed keys at the source, with the newest values of these keys. Blocks.
fn read_round(
    shards: &Shards,
    source: usize,
    tenant: TenantId,
    cursor: Option<&Key>,
) -> Result<Round, StoreError> {
    let snapshot = shards.set.shard(source).database.snapshot();
    let range = changed_range(tenant).after(cursor.map(|key| key.bytes.as_slice()));

    let mut lists = Vec::new();
    let mut keys = BTreeSet::new();
    let mut bytes = 0;
    for row in snapshot.rows(&range) {
        let (list, value) = row?;
        let changed: ChangedKeys = decode(&value)?;
        lists.push(Key::new(Keyspace::Meta, list));
        keys.extend(changed.keys);

        bytes += changed.bytes;
        if bytes >= PAGE_BYTES {
            break;
        }
    }

    snapshot.preload(&mut keys.iter().cloned());
    let writes = keys
        .into_iter()
        .map(|key| snapshot.get(&key).map(|value| (key, value)));
    Ok(Round {
        lists,
        writes: writes.collect::<Result<_, _>>()?,
        is_last: bytes < PAGE_BYTES,
    })
}
