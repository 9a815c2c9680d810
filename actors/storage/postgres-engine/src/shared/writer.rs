//! The connection on which the owner of a shard commits. It has one epoch, and never connects again.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use message::id::NodeId;
use parking_lot::Mutex;
use shards::{CommitError, ShardWriter, SortedWrites};
use store::{engine::StoreError, key::Key};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use super::SharedDatabase;
use crate::{
    DatabaseError,
    cache::RecordCache,
    connection::{Connection, Connector},
    locks::lock_writer,
    schema,
};

/// The database takes the lock from a node that is silent for three seconds.
const SETTINGS: &str =
    "SET idle_session_timeout = '3s'; SET tcp_user_timeout = '3s'; SET statement_timeout = 0";

/// So it still has the lock this long after it has sent something that was answered.
const LEASE: Duration = Duration::from_secs(2);

const HEARTBEAT: Duration = Duration::from_millis(500);
const TRIM_INTERVAL: Duration = Duration::from_secs(10);

/// A node that misses five minutes reads its state again.
const TRIM: &str = "DELETE FROM log WHERE number < coalesce(
    (SELECT number FROM log WHERE at > now() - interval '5 minutes' ORDER BY number LIMIT 1),
    (SELECT max(number) + 1 FROM log))";

pub(super) struct EpochWriter {
    connector: Arc<Connector>,
    session: Arc<Session>,
    epoch: i64,
    commits: AtomicI64,
    cache: RecordCache,
    _heartbeat: JoinSet<()>,
}

struct Session {
    connection: Connection,
    /// When the last heartbeat was sent that got an answer.
    confirmed: Mutex<Instant>,
    has_failed: AtomicBool,
}

impl EpochWriter {
    pub(super) fn claim(database: &SharedDatabase, node: NodeId) -> Result<Self, DatabaseError> {
        let connector = Arc::clone(&database.connector);
        let cache = RecordCache::new(database.cache_bytes)?;
        let known = database.status.commits.load(SeqCst);

        let (session, row) = connector.wait(async {
            let connection = connector.connect().await?;
            // Each time, because a failover leads to another server.
            schema::check_durability(&connection).await?;
            connection.execute(SETTINGS).await?;
            lock_writer(&connection).await?;

            // New commits would hide a loss from the followers.
            let sql = "UPDATE shard SET epoch = epoch + 1, owner = $1
                WHERE cluster = $2 AND name = $3 AND commits >= $4 AND loss IS NULL RETURNING epoch, commits";
            let sent = Instant::now();
            let identity = &database.identity;
            let owner = i64::from(node.get());
            let row = connection
                .query(sql, &[&owner, &identity.cluster, &identity.name, &known])
                .await?
                .pop();

            let session = Session {
                connection,
                confirmed: Mutex::new(sent),
                has_failed: AtomicBool::new(false),
            };
            Ok((Arc::new(session), row))
        })?;
        let row = row.ok_or_else(|| DatabaseError::unusable("it has lost commits, or is another shard"))?;

        let mut heartbeat = JoinSet::new();
        heartbeat.spawn_on(beat(Arc::clone(&session), connector.timeout), &connector.runtime);
        Ok(Self {
            epoch: row.try_get(0)?,
            commits: row.try_get::<_, i64>(1)?.into(),
            connector,
            session,
            cache,
            _heartbeat: heartbeat,
        })
    }

    fn wait<T>(&self, work: impl Future<Output = Result<T, DatabaseError>>) -> Result<T, DatabaseError> {
        let result = self.connector.wait(work);
        if result
            .as_ref()
            .is_err_and(|why| !matches!(why, DatabaseError::Refused(_)))
        {
            self.session.has_failed.store(true, SeqCst);
        }
        result
    }
}

/// Keeps the lock, also while the committer works on a large command.
async fn beat(session: Arc<Session>, limit: Duration) {
    let mut trimmed = Instant::now();
    loop {
        sleep(HEARTBEAT).await;
        let sent = Instant::now();
        let mut sql = "SELECT";
        if trimmed.elapsed() >= TRIM_INTERVAL {
            trimmed = sent;
            sql = TRIM;
        }

        match timeout(limit, session.connection.execute(sql)).await {
            Ok(Ok(()) | Err(DatabaseError::Refused(_))) => *session.confirmed.lock() = sent,
            _ => return session.has_failed.store(true, SeqCst),
        }
    }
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
        let values = self.wait(self.session.connection.get_many(keys))?;
        self.cache
            .extend(keys.iter().cloned().zip(values.iter().cloned()));
        Ok(values)
    }

    fn commit(&self, writes: SortedWrites, entry: &[u8]) -> Result<(), CommitError> {
        let before = self.commits.load(SeqCst);
        match self.wait(
            self.session
                .connection
                .commit(self.epoch, before, &writes, Some(entry)),
        ) {
            Ok(true) => {}
            Ok(false) => return Err(CommitError::Lost("another node has taken over".to_owned())),
            Err(DatabaseError::Refused(why)) => return Err(CommitError::Refused(why)),
            Err(why) => return Err(CommitError::Lost(why.to_string())),
        }

        self.commits.store(before + 1, SeqCst);
        self.cache.extend(writes);
        Ok(())
    }

    fn has_lease(&self) -> bool {
        self.is_open() && self.session.confirmed.lock().elapsed() < LEASE
    }

    fn is_open(&self) -> bool {
        !self.session.has_failed.load(SeqCst) && !self.session.connection.client.is_closed()
    }
}
