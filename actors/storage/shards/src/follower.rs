//! Applies the entries of a shard on this node, in their order. The owner sends them; what is lost on the way is read from the log.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use bytes::Bytes;
use message::id::NodeId;
use parking_lot::Mutex;
use store::engine::StoreError;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use crate::{
    LOG, MAIN, Progress, ShardDatabase, ShardWriter, Shards,
    handle::blocking,
    log::{Entry, decode},
};

/// How often the log is read. That also shows whether the database answers, and whether the shard has an owner.
const INTERVAL: Duration = Duration::from_millis(200);

/// A shard as this node knows it.
pub(crate) struct Shard {
    pub(crate) name: String,
    pub(crate) database: Box<dyn ShardDatabase>,
    pub(crate) position: watch::Sender<Position>,
    pub(crate) health: Mutex<Health>,
    /// That of the last claim of this node.
    pub(crate) writer: Mutex<Option<Weak<dyn ShardWriter>>>,
    /// Held while an entry is applied.
    applying: Mutex<()>,
    /// How many reads of the log have begun.
    reads: AtomicU64,
    /// The number and the result of the last one. Locked during a read, so that all who wait share the next.
    last_read: tokio::sync::Mutex<(u64, Result<(), StoreError>)>,
}

/// The last entry that was applied.
#[derive(Clone, Debug, Default)]
pub(crate) struct Position {
    pub(crate) commits: u64,
    pub(crate) epoch: u64,
    pub(crate) owner: Option<NodeId>,
    pub(crate) sequence: u64,
    /// The last batch of this process that was answered, by its number.
    pub(crate) answers: Option<(u64, Bytes)>,
    /// How often entries were skipped, because the log no longer had them.
    pub(crate) gaps: u64,
}

pub(crate) struct Health {
    /// When the database last answered.
    pub(crate) answered: Instant,
    /// Why it did not since.
    pub(crate) outage: Option<String>,
    /// Why a batch of this node was refused, if nothing was committed since.
    pub(crate) refusal: Option<String>,
    /// Since when no node has the lock.
    pub(crate) unowned_since: Option<Instant>,
}

impl Shard {
    /// Begins at the end of the log. Blocks.
    pub(crate) fn open((name, database): (String, Box<dyn ShardDatabase>)) -> Result<Self, StoreError> {
        let progress = database.progress(None)?;
        let position = Position {
            commits: progress.commits,
            epoch: progress.epoch,
            owner: progress.owner,
            ..Position::default()
        };
        let health = Health {
            answered: Instant::now(),
            outage: None,
            refusal: None,
            unowned_since: (!progress.is_locked).then(Instant::now),
        };

        Ok(Self {
            name,
            database,
            position: watch::Sender::new(position),
            health: Mutex::new(health),
            writer: Mutex::default(),
            applying: Mutex::default(),
            reads: AtomicU64::new(0),
            last_read: tokio::sync::Mutex::new((0, Ok(()))),
        })
    }

    /// The writer of this node, while no other one can have taken over.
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
            // It reports a failure itself.
            drop(self.catch_up_with(shard).await);

            let sequence = self.sequence();
            if shard == MAIN && sequence != saved {
                saved = sequence;
                let link = self.link.clone();
                drop(tokio::task::spawn_blocking(move || link.save_sequence()).await);
            }
        }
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
        let result = self.read_log(index);

        let mut health = shard.health.lock();
        match &result {
            Ok(()) => {
                health.answered = Instant::now();
                if health.outage.take().is_some() {
                    tracing::warn!(target: LOG, shard = shard.name, "the database is available again");
                    // The reads of subscribers may have failed.
                    self.link.publish_gap();
                }
            }
            Err(StoreError::Poisoned(why)) => self.link.poison(format!("shard {}: {why}", shard.name)),
            Err(why) => {
                let why = match why {
                    StoreError::Unavailable(why) => why.clone(),
                    why => why.to_string(),
                };
                if health.outage.replace(why.clone()).as_ref() != Some(&why) {
                    tracing::error!(target: LOG, shard = shard.name, why, "the database is unavailable; clients get temporary errors");
                }
            }
        }
        result
    }

    fn read_log(&self, index: usize) -> Result<(), StoreError> {
        let shard = self.set.shard(index);
        let mut goal = None;
        loop {
            let applied = shard.commits();
            let progress = shard.database.progress(Some(applied))?;
            if progress.commits < applied {
                return Err(lost_commits(shard, applied, &progress));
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

    /// Goes on after entries that cannot be read, and has everything read again that depends on them.
    fn skip_to(&self, index: usize, progress: &Progress) -> Result<(), StoreError> {
        let shard = self.set.shard(index);
        // While entries are missing, none can be applied beside this.
        self.set.reload(index)?;
        self.link.reload()?;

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
        // A failure has ended the store.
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

        // Last, so that callers find their changes in the feed when they are answered.
        shard.position.send_modify(|position| {
            position.commits = entry.number;
            position.epoch = entry.epoch;
            position.owner = Some(entry.owner);
            position.sequence = entry.sequence;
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

        // Such a node would leave the tenant out of everything that it reads.
        let mut names = entry.residences.iter().filter_map(|(_, it)| it.stage.other());
        if let Some(StoreError::Poisoned(why)) = names.find_map(|name| self.set.index_of(name).err()) {
            self.link.poison(why);
        }

        self.set.change_layout(index, |layout| {
            // It is newer if it was just read again.
            if layout.version < entry.layout_version {
                layout.version = entry.layout_version;
                for (tenant, residence) in &entry.residences {
                    layout.set(*tenant, residence.clone());
                }
            }
        });
    }

    fn sequence(&self) -> u64 {
        let shards = self.set.indexes().map(|index| self.set.shard(index));
        shards.map(|shard| shard.position.borrow().sequence).sum()
    }
}

/// A node with a new data directory could not tell, so the database itself is marked.
fn lost_commits(shard: &Shard, applied: u64, progress: &Progress) -> StoreError {
    let why = format!(
        "the database has lost data: it had confirmed {applied} commits, and then had {}",
        progress.commits
    );
    if let Err(error) = shard.database.mark_lost(&why) {
        tracing::error!(target: LOG, shard = shard.name, %error, "cannot mark the database for the other nodes");
    }
    StoreError::Poisoned(why)
}
