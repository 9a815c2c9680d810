//! The first use of a shard: at the start of a node, or later if its database was down then.
//!
//! A shard that is not open has an outage, so nothing reads it or commits to it. Its layout is unknown. No tenant is looked for in
//! the wrong place because of that: every tenant begins in the main shard, and each shard remembers where its tenants have gone.

use std::{
    io,
    sync::{Arc, atomic::Ordering::SeqCst, mpsc},
    thread,
    time::Instant,
};

use store::{engine::StoreError, shard::ShardLink};

use super::ShardSet;
use crate::{
    GRACE, MAIN, Progress, Shards,
    follower::{NO_ANSWER, Shard},
};

impl ShardSet {
    /// Opens the main shard, and those others that answer in time. Blocks.
    pub(super) fn open_available(self: &Arc<Self>) -> Result<(), StoreError> {
        let mut results = vec![(MAIN, Ok(self.main.database.progress(None)?))];

        // All shards are asked at once, and a thread that waits for a frozen server is left behind.
        let mut answers = Vec::new();
        for index in self.indexes().skip(1) {
            let (sender, answer) = mpsc::channel();
            let set = Arc::clone(self);
            #[expect(
                clippy::disallowed_methods,
                reason = "the store is opened before there are actors; after a panic the shard counts as unavailable, and its follower opens it"
            )]
            thread::Builder::new()
                .name("open shard".to_owned())
                .spawn(move || drop(sender.send(set.shard(index).database.progress(None))))
                .map_err(|error| StoreError::Unavailable(error.to_string()))?;
            answers.push((index, answer));
        }

        let deadline = Instant::now() + GRACE;
        for (index, answer) in answers {
            let result = answer.recv_timeout(deadline.saturating_duration_since(Instant::now()));
            results.push((
                index,
                result.unwrap_or_else(|_| Err(StoreError::Unavailable(NO_ANSWER.to_owned()))),
            ));
        }

        // Record the results only after the wait, which would otherwise count as silence of the shards that have answered.
        for (index, progress) in results {
            let shard = self.shard(index);
            match progress.and_then(|progress| self.begin_at(index, &progress)) {
                Ok(()) => shard.is_open.store(true, SeqCst),
                Err(StoreError::Unavailable(reason)) if index != MAIN => shard.report_outage(&reason),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Begins to follow a shard at the end of its log. Blocks.
    fn begin_at(&self, index: usize, progress: &Progress) -> Result<(), StoreError> {
        self.reload(index)?;

        let shard = self.shard(index);
        shard.position.send_modify(|position| {
            position.commits = progress.commits;
            position.epoch = progress.epoch;
            position.owner = progress.owner;
        });
        let mut health = shard.health.lock();
        health.answered = tokio::time::Instant::now();
        health.unowned_since = (!progress.is_locked).then_some(health.answered);
        Ok(())
    }

    /// Checks that no open shard has lost commands, by comparing its count of commands with the count that this node has saved in its
    /// data directory. Returns the saved count for all shards together. Blocks.
    pub(crate) fn check_marks(&self, link: &ShardLink) -> Result<u64, StoreError> {
        if self.others.is_empty() {
            return Ok(0);
        }

        for shard in self.indexes().map(|index| self.shard(index)) {
            *shard.mark.lock() = link
                .open_mark(&shard.name)
                .map_err(|error| unreadable_mark(&error))?;
            if !shard.is_open.load(SeqCst) {
                continue;
            }
            if let Some(loss) = loss_in(shard) {
                return Err(StoreError::Poisoned(format!(
                    "shard {}: {loss}; when all shards answer, continue without the lost data with \
                     `angarium check store --accept-truncation`",
                    shard.name
                )));
            }
            shard.save_mark();
        }
        link.saved_sequence().map_err(|error| unreadable_mark(&error))
    }
}

impl Shards {
    /// Opens a shard that was down at the start, with the checks that the start had to leave out. Blocks.
    pub(crate) fn open_late(&self, index: usize) -> Result<(), StoreError> {
        let shard = self.set.shard(index);
        self.set.begin_at(index, &shard.database.progress(None)?)?;
        if let Some(loss) = loss_in(shard) {
            return Err(shard.mark_lost(loss));
        }

        // An earlier version has saved only the total count of commands in the data directory, which can be checked only when the last
        // shard opens. The lock makes sure that exactly one shard is the last.
        let expected = self.sequence_at_start.lock();
        let mut others = self.indexes().filter(|other| *other != index);
        let is_last = others.all(|other| self.set.shard(other).is_open.load(SeqCst));
        if is_last && let Some(loss) = loss_between(*expected, self.sequence()) {
            return Err(shard.mark_lost(loss));
        }

        shard.lacks_keys.store(true, SeqCst);
        shard.is_open.store(true, SeqCst);
        drop(expected);
        self.set.find_outdated();
        self.link.set_sequence(self.sequence());
        Ok(())
    }
}

fn loss_in(shard: &Shard) -> Option<String> {
    let expected = shard.mark.lock().sequence();
    loss_between(expected, shard.position.borrow().sequence)
}

fn loss_between(expected: u64, found: u64) -> Option<String> {
    (found < expected).then(|| {
        format!("the database has lost data: command {expected} was durable, but the newest one is {found}")
    })
}

fn unreadable_mark(error: &io::Error) -> StoreError {
    StoreError::Unreadable(format!("the marks in the data directory: {error}"))
}
