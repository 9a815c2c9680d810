//! How a process without other nodes stays the owner of its database: it replaces each writer that has ended.
//!
//! The database counts the commits. After a lost reply, the next writer's epoch fences that commit, and the count then tells whether
//! it was made. Any other count means that acknowledged commits are lost, and the process ends.

use std::{
    sync::{
        Arc, OnceLock, Weak,
        atomic::Ordering::SeqCst,
        mpsc::{Receiver, RecvTimeoutError},
    },
    thread,
};

use bytes::Bytes;
use parking_lot::Mutex;
use shards::{CommitError, ShardWriter as _, SortedWrites};
use store::{
    engine::{StoreError, remote::StoreLink},
    key::Key,
};

use crate::{
    DatabaseError,
    connection::{Connection, Connector},
    locks::{Sharing, lock_presence, lock_writer},
    schema,
    shared::identity,
    writer::{EpochWriter, HEARTBEAT, Status, require_writable},
};

/// The database's timeouts for the writer's session. They are longer than for a shard, because a takeover by a spare ends this
/// process.
const TIMEOUTS: &str = "SET idle_session_timeout = '4s'; SET tcp_user_timeout = '10s'";

const TAKEN_OVER: &str = "another process has taken over the database, or it was restored to an earlier time";

pub(crate) struct SoleOwner {
    connector: Arc<Connector>,
    cache_bytes: u64,
    /// The random number that marks the database as this process's.
    process: i64,
    /// Locked during each commit and claim.
    state: Mutex<State>,
    /// A second reference to the writer in `state`, so that the writer's cache can be read while a commit has `state` locked.
    current: Mutex<Weak<EpochWriter>>,
    pub(crate) status: Arc<Status>,
    pub(crate) store: OnceLock<StoreLink>,
}

enum State {
    Writing(Arc<EpochWriter>),
    Disconnected,
    /// The writer's connection has ended during a commit, so it is not known yet whether that commit was made.
    InDoubt,
    /// This process must never write again.
    Ended(String),
}

impl SoleOwner {
    pub(crate) fn take_over(connector: Arc<Connector>, cache_bytes: u64) -> Result<Self, DatabaseError> {
        let process: i64 = rand::random();
        let writer = EpochWriter::claim(&connector, cache_bytes, async |connection| {
            require_writable(connection).await?;
            lock(connection).await?;
            schema::migrate(connection).await?;
            identity::require_whole_store(connection).await?;
            schema::raise_format(connection).await?;
            let sql = "UPDATE shard SET epoch = epoch + 1, owner = $1 RETURNING epoch, commits";
            Ok(connection.query(sql, &[&process]).await?.pop())
        })?;

        let owner = Self {
            connector,
            cache_bytes,
            process,
            state: Mutex::new(State::Disconnected),
            current: Mutex::default(),
            status: Arc::default(),
            store: OnceLock::new(),
        };
        owner.install(&mut owner.state.lock(), writer.ok_or(DatabaseError::Locked)?);
        Ok(owner)
    }

    /// Notices when an outage begins or ends while nothing is written. Returns when the sender is dropped.
    pub(crate) fn watch(&self, stop: &Receiver<()>) {
        while stop.recv_timeout(HEARTBEAT) == Err(RecvTimeoutError::Timeout) {
            // A failure is in the status and in the log.
            drop(self.writer(&mut self.state.lock()));
        }
    }

    pub(crate) fn cached(&self, key: &Key) -> Option<Option<Bytes>> {
        let writer = self.current.lock().upgrade()?;
        writer.cached(key)
    }

    /// Runs a statement that is safe to repeat. The committer reads here, so that it never waits for the pool.
    pub(crate) fn query<T>(
        &self,
        query: impl FnOnce(&EpochWriter) -> Result<T, DatabaseError>,
    ) -> Result<T, StoreError> {
        self.status.check()?;
        let mut state = self.state.lock();
        match query(&*self.writer(&mut state)?) {
            Err(DatabaseError::Refused(reason)) => Err(self.note_refusal(reason)),
            result => Ok(result?),
        }
    }

    /// Commits writes. Returns only when the result is known, or the store is closed.
    pub(crate) fn commit(&self, writes: SortedWrites) -> Result<(), StoreError> {
        self.status.check()?;
        let mut state = self.state.lock();
        let result = self.writer(&mut state)?.write(writes, None);
        match result {
            Ok(()) => {
                self.status.commits.fetch_add(1, SeqCst);
                *self.status.refusal.lock() = None;
                Ok(())
            }
            Err(CommitError::Refused(reason)) => Err(self.note_refusal(reason)),
            Err(CommitError::Lost(reason)) => self.settle(&mut state, reason),
        }
    }

    /// Reconnects after a lost reply, and finds out whether the last commit was made. If no store is attached yet, only one attempt is
    /// made, because nobody could stop the wait.
    fn settle(&self, state: &mut State, reason: String) -> Result<(), StoreError> {
        let before = self.status.commits.load(SeqCst);
        *state = State::InDoubt;
        let outage = self.begin_outage(reason);

        while let Err(error) = self.claim_again(state) {
            let StoreError::Unavailable(reason) = error else {
                return Err(error);
            };
            if self.store.get().is_none_or(StoreLink::is_closing) {
                return Err(self.end(
                    format!("the database has not confirmed a commit: {reason}"),
                    state,
                ));
            }
            thread::sleep(HEARTBEAT);
        }

        let is_committed = self.status.commits.load(SeqCst) > before;
        tracing::warn!(target: "angarium::store", is_committed, "the database has settled a commit whose reply was lost");
        if is_committed { Ok(()) } else { Err(outage) }
    }

    fn writer(&self, state: &mut State) -> Result<Arc<EpochWriter>, StoreError> {
        match state {
            State::Writing(writer) if writer.is_open() => return Ok(Arc::clone(writer)),
            State::Ended(reason) => return Err(self.end(reason.clone(), state)),
            State::Writing(writer) => {
                // A connection that was only closed is replaced without any client noticing.
                if let Some(reason) = writer.failure() {
                    self.begin_outage(reason);
                }
                *state = State::Disconnected;
            }
            State::Disconnected | State::InDoubt => {}
        }
        self.claim_again(state)
    }

    fn claim_again(&self, state: &mut State) -> Result<Arc<EpochWriter>, StoreError> {
        let confirmed = self.status.commits.load(SeqCst);
        let mut is_readable = false;
        let claimed = EpochWriter::claim(&self.connector, self.cache_bytes, async |connection| {
            // Check the owner before waiting for the lock, because a new owner would keep the lock for ever.
            let sql = "SELECT commits >= $2 FROM shard WHERE owner = $1";
            let Some(shard) = connection.query(sql, &[&self.process, &confirmed]).await?.pop() else {
                return Ok(None);
            };
            is_readable = shard.try_get(0)?;

            lock(connection).await?;
            let sql = "UPDATE shard SET epoch = epoch + 1 WHERE owner = $1 RETURNING epoch, commits";
            Ok(connection.query(sql, &[&self.process]).await?.pop())
        });
        let writer = match claimed {
            Ok(Some(writer)) => writer,
            Ok(None) => return Err(self.end(TAKEN_OVER.to_owned(), state)),
            Err(DatabaseError::Refused(reason)) if is_readable => return Err(self.begin_read_only(reason)),
            Err(error) => return Err(self.begin_outage(error.to_string())),
        };

        let sent = confirmed + i64::from(matches!(state, State::InDoubt));
        let found = writer.commits().cast_signed();
        if !(confirmed..=sent).contains(&found) {
            let reason = format!(
                "the database has lost data: it had confirmed {confirmed} commits, and now has {found}"
            );
            return Err(self.end(reason, state));
        }
        Ok(self.install(state, writer))
    }

    fn install(&self, state: &mut State, writer: EpochWriter) -> Arc<EpochWriter> {
        let writer = Arc::new(writer);
        schema::warn_of("main", &writer.risks);
        self.status.epoch.store(writer.epoch().cast_signed(), SeqCst);
        self.status.commits.store(writer.commits().cast_signed(), SeqCst);
        *self.current.lock() = Arc::downgrade(&writer);
        *state = State::Writing(Arc::clone(&writer));

        let had_outage = self.status.outage.lock().take().is_some();
        let had_refusal = self.status.refusal.lock().take().is_some();
        if had_outage || had_refusal {
            tracing::warn!(target: "angarium::store", epoch = writer.epoch(), "the database is available again");
            self.store.get().into_iter().for_each(StoreLink::resume);
        }
        writer
    }

    fn begin_outage(&self, reason: String) -> StoreError {
        if self.status.outage.lock().replace(reason.clone()).as_ref() != Some(&reason) {
            tracing::error!(target: "angarium::store", why = reason, "the database is unavailable; clients get temporary errors");
        }
        self.store.get().into_iter().for_each(StoreLink::pause);
        StoreError::Unavailable(reason)
    }

    /// Lets clients read a database that grants no epoch, because it is read-only or full.
    fn begin_read_only(&self, reason: String) -> StoreError {
        let had_outage = self.status.outage.lock().take().is_some();
        if let Some(store) = self.store.get() {
            if had_outage {
                // Resuming the store tells its subscribers to repeat the reads that failed during the outage.
                store.resume();
            }
            store.pause();
        }
        self.note_refusal(reason)
    }

    fn note_refusal(&self, reason: String) -> StoreError {
        if self.status.refusal.lock().replace(reason.clone()).as_ref() != Some(&reason) {
            tracing::error!(target: "angarium::store", why = reason, "the database refuses changes; clients get temporary errors");
        }
        StoreError::Unavailable(reason)
    }

    fn end(&self, reason: String, state: &mut State) -> StoreError {
        *state = State::Ended(reason.clone());
        *self.status.outage.lock() = Some(reason.clone());
        if let Some(store) = self.store.get().filter(|store| !store.is_closing()) {
            store.poison(reason.clone());
        }
        StoreError::Poisoned(reason)
    }
}

/// Takes the database's locks, which keep spare servers, commands and nodes with `cluster.address` out.
async fn lock(connection: &Connection) -> Result<(), DatabaseError> {
    connection.execute(TIMEOUTS).await?;
    lock_presence(connection, Sharing::Alone).await?;
    lock_writer(connection).await
}
