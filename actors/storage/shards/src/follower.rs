//! Applies the entries of a shard on this node, in their order. The owner sends them; what is lost on the way is read from the log.

use std::{
    pin::pin,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use bytes::Bytes;
use message::id::NodeId;
use parking_lot::Mutex;
use store::{
    engine::{Snapshot as _, StoreError},
    shard::ShardMark,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

use crate::{
    GRACE, LOG, MAIN, Progress, ShardDatabase, ShardWriter, Shards,
    engine::ShardedSnapshot,
    handle::blocking,
    log::{Entry, decode},
};

/// How often the log is read. That also shows whether the database answers, and whether the shard has an owner.
const INTERVAL: Duration = Duration::from_millis(200);

/// The reason for the outage of a frozen database.
pub(crate) const NO_ANSWER: &str = "it does not answer";

/// A shard as this node knows it.
pub(crate) struct Shard {
    pub(crate) name: String,
    pub(crate) database: Box<dyn ShardDatabase>,
    pub(crate) position: watch::Sender<Position>,
    pub(crate) health: Mutex<Health>,
    /// False until the shard's log position and its records of tenant moves (its layout) have been read and checked.
    pub(crate) is_open: AtomicBool,
    /// Whether the shard was restored to a time before a move that another shard records.
    pub(crate) is_outdated: AtomicBool,
    /// Whether the shard was down when the encryption keys of all tenants were read.
    pub(crate) lacks_keys: AtomicBool,
    pub(crate) mark: Mutex<ShardMark>,
    /// The writer from this node's last claim of the shard.
    pub(crate) writer: Mutex<Option<Weak<dyn ShardWriter>>>,
    /// Held while an entry is applied.
    applying: Mutex<()>,
    /// How many reads of the log have begun.
    reads: AtomicU64,
    /// The number and the result of the last read of the log. It is locked during a read, so that all waiting callers share the
    /// next read.
    last_read: tokio::sync::Mutex<(u64, Result<(), StoreError>)>,
}

/// The last entry that was applied.
#[derive(Clone, Debug, Default)]
pub(crate) struct Position {
    pub(crate) commits: u64,
    pub(crate) epoch: u64,
    pub(crate) owner: Option<NodeId>,
    pub(crate) sequence: u64,
    /// The number of this process's last batch of requests that was answered, and the encoded responses.
    pub(crate) answers: Option<(u64, Bytes)>,
    /// How often entries were skipped, because the log no longer had them.
    pub(crate) gaps: u64,
}

pub(crate) struct Health {
    /// When the database last answered.
    pub(crate) answered: Instant,
    /// Why the database has not answered since `answered`.
    pub(crate) outage: Option<String>,
    /// Why a batch of this node was refused, if nothing was committed since.
    pub(crate) refusal: Option<String>,
    /// Since when no node has the lock.
    pub(crate) unowned_since: Option<Instant>,
}

impl Shard {
    /// A shard that is not open yet.
    pub(crate) fn new((name, database): (String, Box<dyn ShardDatabase>)) -> Self {
        let health = Health {
            answered: Instant::now(),
            outage: None,
            refusal: None,
            unowned_since: None,
        };

        Self {
            name,
            database,
            position: watch::Sender::default(),
            is_open: AtomicBool::new(false),
            is_outdated: AtomicBool::new(false),
            lacks_keys: AtomicBool::new(false),
            mark: Mutex::default(),
            health: Mutex::new(health),
            writer: Mutex::default(),
            applying: Mutex::default(),
            reads: AtomicU64::new(0),
            last_read: tokio::sync::Mutex::new((0, Ok(()))),
        }
    }

    pub(crate) fn report_outage(&self, reason: &str) {
        let before = self.health.lock().outage.replace(reason.to_owned());
        if before.as_deref() != Some(reason) {
            tracing::error!(target: LOG, shard = self.name, why = reason, "the database is unavailable; clients get temporary errors");
        }
    }

    /// Records in the database itself that it has lost commits, because a node with a new data directory could not notice the loss.
    /// Returns the error that ends this node.
    pub(crate) fn mark_lost(&self, loss: String) -> StoreError {
        if let Err(error) = self.database.mark_lost(&loss) {
            tracing::error!(target: LOG, shard = self.name, %error, "cannot mark the database for the other nodes");
        }
        StoreError::Poisoned(loss)
    }

    /// Saves the shard's count of committed commands in the data directory, so that a later start notices if the shard has lost commands.
    /// Blocks.
    pub(crate) fn save_mark(&self) {
        let sequence = self.position.borrow().sequence;
        self.mark.lock().advance(sequence);
    }

    /// The writer of this node, while no other writer can have taken over.
    pub(crate) fn leased_writer(&self) -> Option<Arc<dyn ShardWriter>> {
        let writer = self.writer.lock().as_ref()?.upgrade();
        writer.filter(|writer| writer.has_lease())
    }

    fn commits(&self) -> u64 {
        self.position.borrow().commits
    }
}

impl Shards {
    /// Reads the log of a shard, for ever.
    pub(crate) async fn follow(self, shard: usize) {
        let mut saved = 0;
        loop {
            sleep(INTERVAL).await;
            self.poll_log(shard).await;

            let sequence = self.sequence();
            if shard == MAIN && sequence != saved {
                saved = sequence;
                self.save_marks().await;
            }
        }
    }

    /// Writes the numbers of commands to the data directory: their sum, and that of each shard.
    pub(crate) async fn save_marks(&self) {
        let this = self.clone();
        let saving = supervision::blocking(move || {
            this.link.save_sequence();
            for shard in this.indexes() {
                this.set.shard(shard).save_mark();
            }
        });
        saving.await;
    }

    /// Reads the log once. The read reports its own failure.
    async fn poll_log(&self, index: usize) {
        let mut read = pin!(self.catch_up_with(index));
        if timeout(GRACE, &mut read).await.is_ok() {
            return;
        }

        // Report the outage now, without waiting for the read to fail: until then, the clients of a frozen shard would occupy threads
        // that the other tenants need.
        if index != MAIN && self.set.check_available(index).is_ok() {
            self.set.shard(index).report_outage(NO_ANSWER);
        }
        drop(read.await);
    }

    /// Waits until this node has applied all that was committed to a shard before the call.
    pub(crate) async fn catch_up_with(&self, index: usize) -> Result<(), StoreError> {
        let shard = self.set.shard(index);
        let earlier = shard.reads.load(SeqCst);

        let mut last = shard.last_read.lock().await;
        if last.0 <= earlier {
            let number = shard.reads.fetch_add(1, SeqCst) + 1;
            let this = self.clone();
            *last = (number, blocking(move || this.read_log_and_report(index)).await);
        }
        last.1.clone()
    }

    fn read_log_and_report(&self, index: usize) -> Result<(), StoreError> {
        let shard = self.set.shard(index);
        let result = self.open_and_read_log(index);

        match &result {
            Ok(()) => {
                let mut health = shard.health.lock();
                health.answered = Instant::now();
                if health.outage.take().is_some() {
                    tracing::warn!(target: LOG, shard = shard.name, "the database is available again");
                    // Announce a gap in the change feed, because the reads of subscribers may have failed during the outage.
                    self.link.publish_gap();
                }
            }
            Err(StoreError::Poisoned(why)) => self.link.poison(format!("shard {}: {why}", shard.name)),
            Err(StoreError::Unavailable(reason) | StoreError::Unreadable(reason)) => {
                shard.report_outage(reason)
            }
            Err(error) => shard.report_outage(&error.to_string()),
        }
        result
    }

    /// Opens the shard if needed, reads its log, and loads missing encryption keys. All this must succeed before its outage counts as
    /// ended.
    fn open_and_read_log(&self, index: usize) -> Result<(), StoreError> {
        let shard = self.set.shard(index);
        if !shard.is_open.load(SeqCst) {
            self.open_late(index)?;
        }
        self.read_log(index)?;

        if shard.lacks_keys.swap(false, SeqCst) {
            let reloaded = self.reload_keys(index);
            reloaded.inspect_err(|_| shard.lacks_keys.store(true, SeqCst))?;
        }
        Ok(())
    }

    /// Reads the encryption keys in this shard and in all that are available. The others are read when they return.
    fn reload_keys(&self, index: usize) -> Result<(), StoreError> {
        self.link.reload_from(|| {
            let mut snapshot = ShardedSnapshot::including(Arc::clone(&self.set), index);
            snapshot.skip_unavailable();
            for skipped in self.indexes().filter(|other| snapshot.is_down(*other)) {
                self.set.shard(skipped).lacks_keys.store(true, SeqCst);
            }
            Box::new(snapshot)
        })
    }

    fn read_log(&self, index: usize) -> Result<(), StoreError> {
        let shard = self.set.shard(index);
        let mut goal = None;
        loop {
            let applied = shard.commits();
            let progress = shard.database.progress(Some(applied))?;
            if progress.commits < applied {
                return Err(shard.mark_lost(format!(
                    "the database has lost data: it had confirmed {applied} commits, and then had {}",
                    progress.commits
                )));
            }

            let mut health = shard.health.lock();
            let unowned_since = health.unowned_since.unwrap_or_else(Instant::now);
            health.unowned_since = (!progress.is_locked).then_some(unowned_since);
            drop(health);

            let is_whole = progress.entries.iter().all(|entry| self.apply(index, entry));
            if !is_whole || (progress.entries.is_empty() && progress.commits > applied) {
                self.skip_to(index, &progress)?;
            }
            if shard.commits() >= *goal.get_or_insert(progress.commits) {
                return Ok(());
            }
        }
    }

    /// Skips log entries that cannot be read any more, and reloads all state in memory that those entries would have updated.
    fn skip_to(&self, index: usize, progress: &Progress) -> Result<(), StoreError> {
        let shard = self.set.shard(index);
        // No entry can be applied concurrently with this reload, because entries are missing.
        self.set.reload(index)?;
        self.reload_keys(index)?;

        let _applying = shard.applying.lock();
        tracing::info!(target: LOG, shard = shard.name, "this node has missed changes, and reads its state again");
        self.link.publish_gap();
        shard.position.send_modify(|position| {
            position.gaps += 1;
            if position.commits < progress.commits {
                position.commits = progress.commits;
                position.epoch = progress.epoch;
                position.owner = progress.owner;
            }
        });
        self.link.set_sequence(self.sequence());
        Ok(())
    }

    /// Applies an entry, unless that was done. `false` if it cannot be decoded, or entries before it are missing.
    pub(crate) fn apply(&self, index: usize, entry: &[u8]) -> bool {
        // A shard that is opened later begins at the end of its log, and does not need the entry.
        if !self.set.shard(index).is_open.load(SeqCst) {
            return true;
        }
        decode(entry).is_ok_and(|entry| self.apply_decoded(index, &entry))
    }

    pub(crate) fn apply_decoded(&self, index: usize, entry: &Entry) -> bool {
        let shard = self.set.shard(index);
        let _applying = shard.applying.lock();
        let applied = shard.commits();
        if entry.number != applied + 1 {
            return entry.number <= applied;
        }

        shard.health.lock().refusal = None;
        self.update_placement(index, entry);
        if !entry.announced.is_empty() {
            let mut mirrored = self.set.mirrored.write();
            for (key, value) in &entry.announced {
                mirrored
                    .entry(key.clone())
                    .and_modify(|known| known.clone_from(value));
            }
        }
        // The result is ignored: a failure to publish has already ended the store.
        drop(self.link.publish(&entry.announced, &entry.changes));

        let is_own = |process| process == self.process;
        if entry
            .answers
            .iter()
            .any(|(it, _)| it.has_subscribers && !is_own(it.process))
        {
            self.set_remote_subscribers(true);
        }
        let answers = entry.answers.iter().rfind(|(origin, _)| is_own(origin.process));

        // Update the position last, so that callers find their changes in the feed when they are answered.
        shard.position.send_modify(|position| {
            position.commits = entry.number;
            position.epoch = entry.epoch;
            position.owner = Some(entry.owner);
            // Keep the higher count of commands: the count in memory is newer than the entry's if it was just read from the database.
            position.sequence = position.sequence.max(entry.sequence);
            if let Some((origin, responses)) = answers {
                position.answers = Some((origin.number, responses.clone()));
            }
        });
        self.link.set_sequence(self.sequence());
        true
    }

    fn update_placement(&self, index: usize, entry: &Entry) {
        if entry.residences.is_empty() {
            return;
        }

        // A node that does not know a shard named in the entry must stop. It would leave the tenant out of everything that it
        // reads.
        let mut names = entry.residences.iter().filter_map(|(_, it)| it.stage.other());
        if let Some(StoreError::Poisoned(why)) = names.find_map(|name| self.set.index_of(name).err()) {
            self.link.poison(why);
        }

        self.set.change_layout(index, |layout| {
            // Skip the entry's tenant moves if the shard's records of moves in memory (its layout) are newer, because they were just read
            // again.
            if layout.version < entry.layout_version {
                layout.version = entry.layout_version;
                for (tenant, residence) in &entry.residences {
                    layout.set(*tenant, residence.clone());
                }
            }
        });
    }

    pub(crate) fn sequence(&self) -> u64 {
        let shards = self.set.indexes().map(|index| self.set.shard(index));
        shards.map(|shard| shard.position.borrow().sequence).sum()
    }
}
