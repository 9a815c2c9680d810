//! Sends the requests of this node to the owner of a shard, one batch at a time, so that they keep their order.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use message::id::NodeId;
use store::{engine::StoreError, propose::ProposeError};
use tokio::time::{Instant, sleep};

use crate::{
    GRACE, LOG, Shards,
    follower::Position,
    log::{Origin, decode, encode},
    nodes::Message,
    request::{Batch, Response, Verdict},
};

/// How long a batch that may have been committed waits for the log to show its outcome.
const ANSWER_LIMIT: Duration = Duration::from_secs(60);

/// The pause before a batch is sent again. The owner recognises a duplicate.
const PAUSE: Duration = Duration::from_millis(50);

/// The proposer of one shard.
struct Proposer<'s> {
    shards: &'s Shards,
    shard: usize,
    /// Since when no owner has taken a batch that was sent, and in which epoch.
    stalled: Option<(Instant, u64)>,
}

impl Shards {
    /// Sends the requests that are queued for a shard to its owner, for ever.
    pub(crate) async fn propose(self, shard: usize) {
        let mut proposer = Proposer {
            shards: &self,
            shard,
            stalled: None,
        };

        for number in 1..=u64::MAX {
            let waiting = self.lanes.take(shard).await;
            let position = self.set.shard(shard).position.borrow().clone();
            let origin = Origin {
                process: self.process,
                number,
                has_subscribers: self.link.replica().has_subscribers(),
            };
            let batch = Batch {
                origin,
                epoch: position.epoch,
                requests: waiting.iter().map(|it| Arc::clone(&it.request)).collect(),
            };

            match proposer.decide(&batch, &position).await {
                Ok(responses) => self.respond(shard, waiting, responses),
                Err(why) => self.lanes.fail(waiting, &why),
            }
        }
    }
}

impl Proposer<'_> {
    /// Sends a batch, and waits for its outcome. Returns the responses to those requests that were committed; the others never will
    /// be.
    async fn decide(&mut self, batch: &Batch, before: &Position) -> Result<Vec<Response>, ProposeError> {
        let (shards, index) = (self.shards, self.shard);
        let shard = shards.set.shard(index);
        let may_be_taken = AtomicBool::new(false);
        let decided = |now: &Position| match &now.answers {
            Some((number, responses)) if *number == batch.origin.number => {
                Some(decode(responses).or(Err(ProposeError::Unknown)))
            }
            _ if now.gaps != before.gaps && may_be_taken.load(SeqCst) => Some(Err(ProposeError::Unknown)),
            _ => (now.epoch > batch.epoch).then(|| Ok(Vec::new())),
        };

        // Fail the requests that are queued behind this batch if the database goes down, so that they need not wait for it.
        let refuse_during_outage = async {
            let deadline = Instant::now() + ANSWER_LIMIT;
            while Instant::now() < deadline {
                sleep(PAUSE * 4).await;
                if shard.health.lock().outage.is_some() {
                    shards.lanes.refuse(index);
                }
            }
        };

        let mut positions = shard.position.subscribe();
        tokio::select! {
            biased;
            _ = positions.wait_for(|now| decided(now).is_some()) => {}
            () = self.send_repeatedly(batch, before.owner, &may_be_taken) => return Err(ProposeError::Overloaded),
            () = refuse_during_outage => {}
        }

        let result = decided(&positions.borrow()).unwrap_or(Err(ProposeError::Unknown));
        if result.as_ref().is_ok_and(|responses| !responses.is_empty()) {
            self.stalled = None;
        }
        result
    }

    /// Keeps resending a batch. Returns only if the batch will never be committed. An outage and a lack of an owner are reported by
    /// others.
    async fn send_repeatedly(&mut self, batch: &Batch, owner: Option<NodeId>, may_be_taken: &AtomicBool) {
        let shard = self.shards.set.shard(self.shard);
        loop {
            let was_taken = may_be_taken.load(SeqCst);
            if !was_taken && shard.health.lock().outage.is_some() {
                return;
            }

            may_be_taken.store(true, SeqCst);
            match self.send(batch, owner).await {
                Verdict::Refused(reason) => return self.shards.note_refusal(self.shard, &reason),
                Verdict::Committed => {
                    // The batch's log entry arrives within this pause, unless the entry is lost on the way.
                    sleep(PAUSE).await;
                    drop(self.shards.catch_up_with(self.shard).await);
                    continue;
                }
                Verdict::NotOwner => may_be_taken.store(was_taken, SeqCst),
                Verdict::Unknown => {}
            }

            self.stalled.take_if(|(_, epoch)| *epoch != batch.epoch);
            let (since, _) = self.stalled.get_or_insert_with(|| (Instant::now(), batch.epoch));
            // A database that refuses changes gets no new owner, so waiting for one would only delay the clients.
            if since.elapsed() >= GRACE || shard.health.lock().refusal.is_some() {
                self.shards.lanes.refuse(self.shard);
                if !may_be_taken.load(SeqCst) {
                    return;
                }
            }
            sleep(PAUSE).await;
        }
    }

    async fn send(&self, batch: &Batch, owner: Option<NodeId>) -> Verdict {
        let shards = self.shards;
        let owner = match owner {
            Some(owner) if owner == shards.node => return shards.submit(self.shard, batch.clone()).await,
            Some(owner) if shards.nodes.is_reachable(owner) => owner,
            _ => return Verdict::NotOwner,
        };

        let requests = batch
            .requests
            .iter()
            .map(encode)
            .collect::<Result<_, StoreError>>();
        let message = match requests {
            Ok(requests) => Message::Propose {
                origin: batch.origin,
                epoch: batch.epoch,
                requests,
            },
            Err(why) => return Verdict::Refused(why.to_string()),
        };

        let answer = shards.send(owner, self.shard, &message, ANSWER_LIMIT).await;
        let verdict = answer.and_then(|answer| decode(&answer).map_err(std::io::Error::other));
        verdict.unwrap_or_else(|why| {
            tracing::debug!(target: LOG, shard = shards.name(self.shard), %why, "cannot send changes to the owner");
            Verdict::Unknown
        })
    }
}
