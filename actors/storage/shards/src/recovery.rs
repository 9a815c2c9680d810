//! Ends the transactions and moves that a node has left, and deletes the old records of tenants that have moved. One node is enough
//! for this, and two do no harm: owners check each step.

use std::{collections::HashMap, time::Duration};

use futures_util::future::join_all;
use message::id::TenantId;
use store::propose::ProposeError;
use supervision::Tasks;
use tokio::{
    task::AbortHandle,
    time::{Instant, timeout},
};

use crate::{
    LOG, Shards,
    handle::blocking,
    placement::{Residence, Stage},
    records::{self, DECISIONS, Decision, LOCKS, Lock, TransactionId},
    request::{MoveStep, Request, Response},
    tenant_rows::TenantRows,
};

/// A transaction takes milliseconds. A transaction that lasts this long counts as abandoned by its node.
const ABANDONED_AFTER: Duration = Duration::from_secs(2);

/// How long a round waits for a shard, which must not delay the others for long.
const ROUND_LIMIT: Duration = Duration::from_secs(2);

/// Ends interrupted transactions and moves, in rounds.
pub struct Recovery {
    shards: Shards,
    /// When each open transaction was first seen.
    seen: HashMap<TransactionId, Instant>,
    /// The tasks that delete old records. Each round joins those that have ended, so a task's panic is raised again in the actor
    /// that runs the rounds.
    purges: Tasks,
    purging: HashMap<(usize, TenantId), AbortHandle>,
}

/// A transaction that has a record in a shard.
struct Open {
    id: TransactionId,
    coordinator: usize,
    /// The index of the shard that has the transaction's record.
    shard: usize,
}

impl Recovery {
    /// Makes a recovery that has seen no transaction yet.
    #[must_use]
    pub fn new(shards: Shards) -> Self {
        Self {
            shards,
            seen: HashMap::new(),
            purges: Tasks::nested(),
            purging: HashMap::new(),
        }
    }

    /// Takes the next steps. What fails is tried again in the next round.
    pub async fn round(&mut self) {
        self.round_after(ABANDONED_AFTER).await;
    }

    /// Like [`Self::round`], but ends the transactions that have been open for `age`.
    pub(crate) async fn round_after(&mut self, age: Duration) {
        if self.shards.indexes().len() == 1 {
            return;
        }
        self.recover_moves().await;

        let reads = self
            .shards
            .indexes()
            .map(|shard| timeout(ROUND_LIMIT, open_in(&self.shards, shard)));
        let open = Vec::from_iter(join_all(reads).await.into_iter().flatten().flatten());
        let seen = open
            .iter()
            .map(|it| (it.id, self.seen.get(&it.id).copied().unwrap_or_else(Instant::now)));
        self.seen = seen.collect();

        let abandoned = open
            .iter()
            .filter(|it| self.seen.get(&it.id).is_some_and(|at| at.elapsed() >= age));
        join_all(abandoned.map(|it| timeout(ROUND_LIMIT, conclude(&self.shards, it)))).await;
    }

    async fn recover_moves(&mut self) {
        while self.purges.try_join_next().is_some() {}
        self.purging.retain(|_, purge| !purge.is_finished());

        let placement = self.shards.set.placement.load_full();
        let mut steps = Vec::new();
        for (shard, layout) in placement.0.iter().enumerate() {
            for (tenant, residence) in layout
                .unsettled
                .iter()
                .filter_map(|it| Some((*it, layout.get(*it)?)))
            {
                if let Stage::Purging(_) = residence.stage {
                    let purge = || {
                        self.purges.spawn(
                            "purge",
                            purge(self.shards.clone(), shard, tenant, residence.number),
                        )
                    };
                    self.purging.entry((shard, tenant)).or_insert_with(purge);
                } else {
                    steps.push(timeout(
                        ROUND_LIMIT,
                        advance(&self.shards, shard, tenant, residence),
                    ));
                }
            }
        }
        join_all(steps).await;
    }
}

async fn open_in(shards: &Shards, shard: usize) -> Vec<Open> {
    let shards = shards.clone();
    let read = move || {
        let snapshot = shards.set.shard(shard).database.snapshot();
        let mut open = Vec::new();
        for (id, lock) in records::read_all::<Lock>(&*snapshot, LOCKS)? {
            let coordinator = shards.set.index_of(&lock.coordinator)?;
            open.push(Open {
                id,
                coordinator,
                shard,
            });
        }

        let decided = records::read_all::<Decision>(&*snapshot, DECISIONS)?.into_iter();
        open.extend(decided.map(|(id, _)| Open {
            id,
            coordinator: shard,
            shard,
        }));
        Ok(open)
    };
    // A failed read is ignored, because the follower reports a shard that is down.
    blocking(read).await.unwrap_or_default()
}

async fn conclude(shards: &Shards, open: &Open) -> Result<(), ProposeError> {
    let Response::Decision(decision) = shards.ask(open.coordinator, Request::Resolve(open.id), 0).await?
    else {
        return Ok(());
    };

    let is_committed = decision.is_some();
    match decision {
        Some(decision) => shards.complete(open.id, open.coordinator, decision).await?,
        None => drop(
            shards
                .ask(open.shard, Request::Finish(open.id, Vec::new()), 0)
                .await?,
        ),
    }
    tracing::info!(target: LOG, is_committed, "ended an interrupted change that spans shards");
    Ok(())
}

/// Takes the next step of an interrupted move. Only the source decides a move, so a target waits until the source's log shows the
/// decision.
async fn advance(shards: &Shards, shard: usize, tenant: TenantId, residence: &Residence) -> Option<()> {
    let number = residence.number;
    let other = shards.set.index_of(residence.stage.other()?).ok()?;

    let step = match residence.stage {
        Stage::Leaving(_) => MoveStep::CancelIfSilent,
        Stage::Sent(_) => {
            return shards
                .complete_move(tenant, number, shard, other)
                .await
                .ok()
                .map(drop);
        }
        _ => {
            let source = shards.set.placement.load().residence(other, tenant)?.clone();
            let is_cancelled =
                source.number > number || (source.number == number && source.stage == Stage::Here);
            is_cancelled.then_some(MoveStep::Discard)?
        }
    };
    shards
        .ask(shard, Request::Move(tenant, number, step), 0)
        .await
        .ok()
        .map(drop)
}

async fn purge(shards: Shards, shard: usize, tenant: TenantId, number: u32) {
    let step = async |step, bytes| {
        let response = shards
            .ask(shard, Request::Move(tenant, number, step), bytes)
            .await;
        matches!(response, Ok(Response::Done))
    };

    let mut rows = TenantRows::new(tenant, shard);
    loop {
        let keys = match rows.next(&shards).await {
            Ok(Some(page)) => Vec::from_iter(page.into_iter().map(|(key, _)| key)),
            Ok(None) => break,
            Err(_) => return,
        };
        let bytes = keys.iter().map(|key| key.bytes.len()).sum();
        if !keys.is_empty() && !step(MoveStep::Purge(keys), bytes).await {
            return;
        }
    }

    if step(MoveStep::Purged, 0).await {
        tracing::info!(target: LOG, %tenant, shard = shards.name(shard), "deleted the records that a move has left");
    }
}
