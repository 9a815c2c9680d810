//! The one connection that commits to a database. A writer has one epoch, and never connects again.
//!
//! Its advisory lock keeps other writers waiting. The database ends the connection, and so frees the lock, when the heartbeat
//! stops. Safety depends on neither: each writer takes a new epoch, and a commit of an earlier epoch changes nothing.

use std::{
    pin::pin,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicI64, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use parking_lot::Mutex;
use shards::{CommitError, ShardWriter, SortedWrites};
use store::{engine::StoreError, key::Key};
use supervision::{catching, report_panic};
use tokio::time::{sleep, timeout};
use tokio_postgres::Row;

use crate::{
    DatabaseError,
    cache::RecordCache,
    connection::{Connection, ConnectionTask, Connector},
    schema,
};

/// The database takes the lock from a node that is silent for three seconds.
const SETTINGS: &str = "SET idle_session_timeout = '3s'; SET tcp_user_timeout = '3s'";

/// How long the writer can be sure of its lock after it has sent something that was answered. It is shorter than the database's
/// timeout.
const LEASE: Duration = Duration::from_secs(2);

pub(crate) const HEARTBEAT: Duration = Duration::from_millis(500);
const TRIM_INTERVAL: Duration = Duration::from_secs(10);

/// Deletes old entries of the log. A node that misses five minutes of entries reads its state again.
const TRIM: &str = "DELETE FROM log WHERE number < coalesce(
    (SELECT number FROM log WHERE at > now() - interval '5 minutes' ORDER BY number LIMIT 1),
    (SELECT max(number) + 1 FROM log))";

/// What this process knows of a database. It outlives the writers, and the readers check it.
#[derive(Default)]
pub(crate) struct Status {
    pub(crate) epoch: AtomicI64,
    /// How many commits the database has confirmed since it was created.
    pub(crate) commits: AtomicI64,
    /// Why the database cannot be read.
    pub(crate) outage: Mutex<Option<String>>,
    /// Why the database refuses changes.
    pub(crate) refusal: Mutex<Option<String>>,
}

pub(crate) struct EpochWriter {
    /// The ways in which the database server could lose commits.
    pub(crate) risks: Vec<&'static str>,
    connector: Arc<Connector>,
    session: Arc<Session>,
    epoch: i64,
    commits: AtomicI64,
    cache: RecordCache,
    _heartbeat: ConnectionTask,
}

struct Session {
    connection: Connection,
    /// When the last heartbeat was sent that got an answer.
    confirmed: Mutex<Instant>,
    failure: OnceLock<String>,
}

impl Status {
    pub(crate) fn check(&self) -> Result<(), StoreError> {
        match &*self.outage.lock() {
            Some(why) => Err(StoreError::Unavailable(why.clone())),
            None => Ok(()),
        }
    }
}

impl EpochWriter {
    /// Connects a new writer. `begin_epoch` takes the lock and raises the epoch. It returns the epoch and the number of commits, or
    /// `None` if this process must not write. That commit waits for the synchronous standby, which then has all earlier ones too.
    pub(crate) fn claim(
        connector: &Arc<Connector>,
        cache_bytes: u64,
        begin_epoch: impl AsyncFnOnce(&Connection) -> Result<Option<Row>, DatabaseError>,
    ) -> Result<Option<Self>, DatabaseError> {
        connector.wait(async {
            let connection = connector.connect().await?;
            // Check durability at each claim, because a failover leads to another server.
            let risks = schema::check_durability(&connection).await?;
            connection.execute(SETTINGS).await?;

            let sent = Instant::now();
            let Some(shard) = begin_epoch(&connection).await? else {
                return Ok(None);
            };

            let session = Arc::new(Session {
                connection,
                confirmed: Mutex::new(sent),
                failure: OnceLock::new(),
            });
            Ok(Some(Self {
                risks,
                epoch: shard.try_get(0)?,
                commits: shard.try_get::<_, i64>(1)?.into(),
                connector: Arc::clone(connector),
                cache: RecordCache::new(cache_bytes)?,
                _heartbeat: ConnectionTask::from_iter([beat_or_fail(
                    Arc::clone(&session),
                    connector.timeout,
                )]),
                session,
            }))
        })
    }

    pub(crate) fn read(&self, keys: &[Key]) -> Result<Vec<Option<Bytes>>, DatabaseError> {
        let values = self.wait(self.session.connection.get_many(keys))?;
        self.cache
            .extend(keys.iter().cloned().zip(values.iter().cloned()));
        Ok(values)
    }

    /// Commits writes. `entry` is the entry for the log, which only other nodes need.
    pub(crate) fn write(&self, writes: SortedWrites, entry: Option<&[u8]>) -> Result<(), CommitError> {
        let before = self.commits.load(SeqCst);
        match self.wait(self.session.connection.commit(self.epoch, before, &writes, entry)) {
            Ok(true) => {}
            Ok(false) => return Err(CommitError::Lost("another node has taken over".to_owned())),
            Err(DatabaseError::Refused(reason)) => return Err(CommitError::Refused(reason)),
            Err(error) => return Err(CommitError::Lost(error.to_string())),
        }

        self.commits.store(before + 1, SeqCst);
        self.cache.extend(writes);
        Ok(())
    }

    pub(crate) fn clear(&self) -> Result<(), DatabaseError> {
        self.cache.clear();
        self.wait(self.session.connection.truncate())
    }

    /// Why a statement got no answer.
    pub(crate) fn failure(&self) -> Option<String> {
        self.session.failure.get().cloned()
    }

    fn wait<T>(&self, work: impl Future<Output = Result<T, DatabaseError>>) -> Result<T, DatabaseError> {
        let result = self.connector.wait(work);
        if let Err(error) = &result
            && !matches!(error, DatabaseError::Refused(_))
        {
            self.session.failure.get_or_init(|| error.to_string());
        }
        result
    }
}

/// Reports a read-only database as unreachable, so that the caller waits for it and connects again.
pub(crate) async fn require_writable(connection: &Connection) -> Result<(), DatabaseError> {
    let sql = "SELECT WHERE current_setting('transaction_read_only')::boolean";
    if connection.query(sql, &[]).await?.is_empty() {
        return Ok(());
    }
    Err(DatabaseError::Unreachable(
        "it is read-only (default_transaction_read_only)".to_owned(),
    ))
}

/// Ends the writer if its heartbeat panics. Otherwise commits would keep the connection open, while the lease is never renewed.
async fn beat_or_fail(session: Arc<Session>, limit: Duration) {
    if let Err(panic) = catching(pin!(beat(&session, limit))).await {
        session
            .failure
            .get_or_init(|| "the heartbeat has panicked".to_owned());
        report_panic("heartbeat to PostgreSQL", panic);
    }
}

/// Sends the heartbeats that keep the lock, also while the committer works on a large command.
async fn beat(session: &Session, limit: Duration) {
    let mut trimmed = Instant::now();
    let failure = loop {
        sleep(HEARTBEAT).await;
        let sent = Instant::now();
        let mut sql = "SELECT";
        if trimmed.elapsed() >= TRIM_INTERVAL {
            trimmed = sent;
            sql = TRIM;
        }

        match timeout(limit, session.connection.execute(sql)).await {
            Ok(Ok(()) | Err(DatabaseError::Refused(_))) => *session.confirmed.lock() = sent,
            Ok(Err(_)) if session.connection.client.is_closed() => return,
            Ok(Err(error)) => break error.to_string(),
            Err(_) => break "no answer within store.postgres_timeout".to_owned(),
        }
    };
    session.failure.get_or_init(|| failure);
}

impl ShardWriter for EpochWriter {
    fn epoch(&self) -> u64 {
        self.epoch.cast_unsigned()
    }

    fn commits(&self) -> u64 {
        self.commits.load(SeqCst).cast_unsigned()
    }

    fn cached(&self, key: &Key) -> Option<Option<Bytes>> {
        self.cache.get(key)
    }

    fn load(&self, keys: &[Key]) -> Result<Vec<Option<Bytes>>, StoreError> {
        Ok(self.read(keys)?)
    }

    fn commit(&self, writes: SortedWrites, entry: &[u8]) -> Result<(), CommitError> {
        self.write(writes, Some(entry))
    }

    fn has_lease(&self) -> bool {
        self.is_open() && self.session.confirmed.lock().elapsed() < LEASE
    }

    fn is_open(&self) -> bool {
        self.session.failure.get().is_none() && !self.session.connection.client.is_closed()
    }
}
