//! The owner of a shard: takes the batches of all nodes, has its committer commit them in groups, and sends the entries to the others.
//!
//! An owner is valid for one epoch. Whenever a commit's outcome is in doubt, the owner ends, and the next owner's epoch settles
//! what the log has.

mod committer;
mod group;
mod locks;
mod moves;
pub(crate) mod usage;

use std::{collections::HashMap, sync::Arc, time::Duration};

use bytes::Bytes;
use message::id::NodeId;
use store::engine::StoreError;
use supervision::Tasks;
use tokio::{
    sync::{
        broadcast::{self, error::RecvError},
        mpsc, oneshot,
    },
    task::AbortHandle,
    time::timeout,
};

use self::committer::Committer;
use crate::{
    LOG, Shards,
    handle::blocking,
    nodes::Message,
    request::{Batch, Verdict},
};

/// How long a step waits for a batch.
const STEP_TIME: Duration = Duration::from_millis(100);

/// The most entries that may wait to be sent to one node. A node that misses some reads them from the log.
const MAX_UNSENT: usize = 256;
const SEND_BYTES: usize = 4 << 20;
const SEND_LIMIT: Duration = Duration::from_secs(2);

type Submitted = (Batch, oneshot::Sender<Verdict>);

/// The channel to the owner of a shard on this node.
pub(crate) struct Inbox {
    epoch: u64,
    /// The batches for the owner. The channel needs no bound, because each node has one batch at a time.
    batches: mpsc::UnboundedSender<Submitted>,
}

/// The ownership of a shard, which ends when this is dropped.
pub struct Owner {
    shards: Shards,
    shard: usize,
    epoch: u64,
    /// `None` during a commit, and after a step was cancelled.
    committer: Option<Committer>,
    batches: mpsc::UnboundedReceiver<Submitted>,
    entries: broadcast::Sender<Bytes>,
    senders: Tasks,
    sending_to: HashMap<NodeId, AbortHandle>,
}

impl Shards {
    /// Makes this node the owner of a shard, unless another one is.
    ///
    /// # Errors
    /// Fails if the shard's database is unavailable.
    pub async fn claim(&self, shard: usize) -> Result<Option<Owner>, StoreError> {
        self.claim_with_tasks(shard, Tasks::nested()).await
    }

    /// As [`Self::claim`], for an actor. The tasks that send the owner's entries to the other nodes run in `senders`.
    ///
    /// # Errors
    /// If the shard's database is unavailable.
    pub async fn claim_with_tasks(&self, shard: usize, senders: Tasks) -> Result<Option<Owner>, StoreError> {
        let this = self.clone();
        let claimed = blocking(move || this.set.shard(shard).database.claim(this.node)).await;
        if let Some(reason) = self.set.shard(shard).database.refusal() {
            self.note_refusal(shard, &reason);
        }
        let Some(writer) = claimed? else {
            return Ok(None);
        };
        // Catch up with the log first: commands depend on the encryption keys and flag records that earlier entries announce.
        self.catch_up_with(shard).await?;

        let (sender, batches) = mpsc::unbounded_channel();
        let inbox = Inbox {
            epoch: writer.epoch(),
            batches: sender,
        };
        *self.set.shard(shard).writer.lock() = Some(Arc::downgrade(&writer));
        let this = self.clone();
        let mut owner = Owner {
            shards: self.clone(),
            shard,
            epoch: writer.epoch(),
            committer: Some(blocking(move || Committer::new(this, shard, writer)).await?),
            batches,
            entries: broadcast::Sender::new(MAX_UNSENT),
            senders,
            sending_to: HashMap::new(),
        };
        if let Some(slot) = self.inboxes.get(shard) {
            *slot.lock() = Some(inbox);
        }

        // Commit an empty first entry. It tells all nodes that any batch sent to an earlier owner is either in the log by now, or will
        // never be.
        owner.commit(Vec::new()).await?;
        self.set.shard(shard).health.lock().unowned_since = None;
        Ok(Some(owner))
    }

    /// Keeps the reason for the status and the alerts, until the next entry is applied.
    pub(crate) fn note_refusal(&self, shard: usize, reason: &str) {
        let shard = self.set.shard(shard);
        if shard.health.lock().refusal.replace(reason.to_owned()).as_deref() != Some(reason) {
            tracing::error!(target: LOG, shard = shard.name, why = reason, "changes are not committed; clients get temporary errors");
        }
    }

    /// The epoch in which this node owns a shard, if it does.
    #[must_use]
    pub fn owned_epoch(&self, shard: usize) -> Option<u64> {
        let inbox = self.inboxes.get(shard)?.lock();
        let inbox = inbox.as_ref().filter(|inbox| !inbox.batches.is_closed())?;
        (inbox.epoch == self.set.shard(shard).position.borrow().epoch).then_some(inbox.epoch)
    }

    /// Whether the database has confirmed this node as the owner so recently that no other can have taken over.
    #[must_use]
    pub fn has_lease(&self, shard: usize) -> bool {
        self.owned_epoch(shard).is_some() && self.set.shard(shard).leased_writer().is_some()
    }

    /// Gives a batch to the owner on this node, and waits until the owner has tried to commit it.
    pub(crate) async fn submit(&self, shard: usize, batch: Batch) -> Verdict {
        let (reply, verdict) = oneshot::channel();
        let is_taken = self.inboxes.get(shard).is_some_and(|inbox| match &*inbox.lock() {
            Some(inbox) if inbox.epoch == batch.epoch => inbox.batches.send((batch, reply)).is_ok(),
            _ => false,
        });

        if !is_taken {
            return Verdict::NotOwner;
        }
        verdict.await.unwrap_or(Verdict::Unknown)
    }
}

impl Owner {
    /// The epoch in which this owner commits.
    #[must_use]
    pub const fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Commits the batches that wait, or that come within a moment.
    ///
    /// # Errors
    /// Fails with the reason why this node no longer owns the shard.
    pub async fn step(&mut self) -> Result<(), StoreError> {
        let mut batches = Vec::new();
        drop(timeout(STEP_TIME, self.batches.recv_many(&mut batches, usize::MAX)).await);

        if self.shards.owned_epoch(self.shard) != Some(self.epoch) {
            return Err(StoreError::Unavailable("another node has taken over".to_owned()));
        }
        if !self.committer.as_ref().is_some_and(Committer::is_open) {
            return Err(StoreError::Unavailable("the connection has ended".to_owned()));
        }
        if batches.is_empty() {
            return Ok(());
        }
        self.commit(batches).await
    }

    async fn commit(&mut self, batches: Vec<Submitted>) -> Result<(), StoreError> {
        self.follow_nodes();
        let committer = self.committer.take();
        let mut committer =
            committer.ok_or_else(|| StoreError::Unavailable("a commit was interrupted".to_owned()))?;
        let entries = self.entries.clone();

        let commit = move || {
            // Sending an entry fails if there are no other nodes, which does not matter.
            committer.commit_all(batches, &|entry| drop(entries.send(entry)))?;
            Ok(committer)
        };
        self.committer = Some(blocking(commit).await?);
        Ok(())
    }

    /// Starts and ends tasks so that each other node has one task that sends it the entries.
    fn follow_nodes(&mut self) {
        let nodes = self.shards.nodes.all();
        for (_, task) in self.sending_to.extract_if(|node, _| !nodes.contains(node)) {
            task.abort();
        }
        while self.senders.try_join_next().is_some() {}

        for node in nodes {
            self.sending_to.entry(node).or_insert_with(|| {
                let entries = self.entries.subscribe();
                self.senders.spawn(
                    "entries",
                    send_entries(self.shards.clone(), self.shard, node, entries),
                )
            });
        }
    }
}

async fn send_entries(shards: Shards, shard: usize, node: NodeId, mut entries: broadcast::Receiver<Bytes>) {
    loop {
        let mut unsent = match entries.recv().await {
            Ok(entry) => vec![entry],
            Err(RecvError::Lagged(_)) => continue,
            Err(RecvError::Closed) => return,
        };
        while unsent.iter().map(Bytes::len).sum::<usize>() < SEND_BYTES
            && let Ok(entry) = entries.try_recv()
        {
            unsent.push(entry);
        }

        if shards.nodes.is_reachable(node)
            && let Err(why) = shards
                .send(node, shard, &Message::Entries(unsent), SEND_LIMIT)
                .await
        {
            tracing::debug!(target: LOG, %node, %why, "cannot send entries; the node will read them from the log");
        }
    }
}
