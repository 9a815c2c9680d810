//! Remembers refused senders, recipients and messages, for `angarium find` and the console.
//!
//! Anybody can cause a refusal, so refusals are kept out of the store: there each would cost a sync, and in a cluster a round of
//! replication. Each node keeps its own refusals in a bounded table in memory (`table.rs`), which [`RefusalKeeper`] copies to a
//! file (`file.rs`). A search asks all nodes (`query.rs`).
//!
//! After an adoption, `watch.rs` picks out the refusals of what worked on the old site.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod erasure;
mod file;
mod keeper;
mod log_limit;
mod query;
mod refusal;
mod table;
mod watch;

use std::{
    io,
    path::Path,
    sync::{Arc, OnceLock},
};

use directory::Directory;
use message::Timestamp;
use operation_schema::Problem;
use parking_lot::Mutex;
use runtime::{admin::AdminContext, node::Node};
use supervision::Address;

pub use self::{
    erasure::forget_erased,
    keeper::{Msg, RefusalKeeper},
    query::{RefusalList, RefusalPage, RefusalRow},
    refusal::{Owner, Refusal, Stage, escaped},
    watch::{Finding, MirrorWatch, WatchReport},
};
use self::{
    file::RefusalFile,
    log_limit::LogLimit,
    table::{Seen, Table},
    watch::{Watch, WatchedLogins},
};

/// The refusals of this node. Copies share everything.
#[derive(Clone)]
pub struct Refusals(Arc<Shared>);

struct Shared {
    table: Mutex<Table>,
    /// This lock is held during disk I/O, so sessions never take it. Lock order: `file`, then `table`.
    file: Mutex<RefusalFile>,
    log_limit: Mutex<LogLimit>,
    keeper: OnceLock<Address<Msg>>,
    watch: Watch,
}

impl Refusals {
    /// The refusals of the node with this data directory. [`RefusalKeeper`] reads those of earlier runs.
    #[must_use]
    pub fn new(data: &Path) -> Self {
        Self(Arc::new(Shared {
            table: Mutex::default(),
            file: Mutex::new(RefusalFile::new(data)),
            log_limit: Mutex::default(),
            keeper: OnceLock::new(),
            watch: Watch::new(data),
        }))
    }

    /// Remembers a refusal, or counts it if it is known. Never waits for the disk.
    pub fn add(&self, node: &Node, refusal: Refusal) {
        let mut table = self.0.table.lock();
        let was_saved = table.is_saved();
        table.add(refusal, node.ids.id(), node.clock.latest());
        drop(table);

        if was_saved {
            self.ask_for_save();
        }
    }

    fn ask_for_save(&self) {
        if let Some(keeper) = self.0.keeper.get() {
            // If the message is lost because the `RefusalKeeper` is restarting, that actor saves the refusals at its next tick, within a
            // minute.
            let _ = keeper.cast(Msg::Changed);
        }
    }

    /// Whether the rate limit allows a log line for this refusal. If not, the refusal is counted, and a later line reports the count.
    #[must_use]
    pub fn may_log(&self, refusal: &Refusal) -> bool {
        self.0.log_limit.lock().admit(refusal)
    }

    /// Answers the refusal queries and erasure requests of other cluster nodes, and starts to observe the logins on this node.
    pub fn serve(&self, context: &AdminContext) {
        query::serve(context, self);
        erasure::serve(context, self);

        if let Ok(directory) = context.service::<Directory>() {
            directory.login_observer.set(WatchedLogins {
                refusals: self.clone(),
                clock: context.clock,
            });
        }
    }

    /// The refusals of the running server, or else those that the stopped server has left in its file.
    async fn of(context: &AdminContext) -> Result<Self, Problem> {
        if let Ok(running) = context.service::<Self>() {
            return Ok(running.clone());
        }

        let refusals = Self::new(&context.config().server.data);
        context.read(move |_| refusals.load().map(|()| refusals)).await
    }

    /// Reads the file, unless that was done before. Blocks.
    fn load(&self) -> io::Result<()> {
        let mut file = self.0.file.lock();
        file.read_once(|refusal, seen| self.0.table.lock().restore(refusal, seen))
    }

    /// Writes the new and changed refusals to the file, or rewrites the file if it has grown too long. Returns the number of lines
    /// written. Blocks.
    fn save(&self) -> io::Result<usize> {
        let mut file = self.0.file.lock();
        let mut table = self.0.table.lock();
        let changed = table.take_changed();

        if file.has_room(changed.len(), table.len()) {
            drop(table);
            file.append(&changed).map(|()| changed.len())
        } else {
            let all = table.entries();
            drop(table);
            file.replace(&all).map(|()| all.len())
        }
    }

    /// Removes refusals from memory and from the file. Blocks.
    fn forget(&self, is_meant: impl Fn(&Refusal, &Seen) -> bool) -> io::Result<()> {
        let mut file = self.0.file.lock();
        let mut meant = self.entries();
        meant.retain(|(refusal, seen)| is_meant(refusal, seen));

        let mut table = self.0.table.lock();
        table.remove(&meant);
        // The file can also have lines of refusals that a flood has pushed out of the table.
        if meant.is_empty() && table.is_saved() && file.is_exact(table.len()) {
            return Ok(());
        }

        table.take_changed();
        let all = table.entries();
        drop(table);
        file.replace(&all)
    }

    /// A copy of the table, which can be searched while sessions add to it.
    fn entries(&self) -> Vec<table::Entry> {
        self.0.table.lock().entries()
    }
}

/// The cut-off time of the retention: refusals that were last seen before this time have expired.
fn expiry(context: &AdminContext) -> Timestamp {
    context.clock.earliest() - context.config().store.trail_retention
}

#[cfg(test)]
mod tests;
