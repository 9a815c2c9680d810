//! A database as a shard that several nodes use.
//!
//! One connection follows the log, and so notices an outage. A node that owns the shard has a `writer` too. In the main shard, a
//! third connection keeps the table of the `nodes`.

pub(crate) mod identity;
mod known;
mod nodes;
mod standby;

use std::sync::{Arc, LazyLock, atomic::Ordering::SeqCst};

use bytes::Bytes;
use message::id::NodeId;
use parking_lot::Mutex;
use shards::{Progress, ShardDatabase, ShardWriter};
use store::{
    engine::{DiskUse, Snapshot, StoreError},
    key::Key,
};

pub use self::nodes::NodeRow;
use self::{
    identity::Identity,
    standby::{NO_STANDBY, StandbyWatch},
};
use crate::{
    DatabaseError, PostgresOptions,
    connection::{Connection, Connector},
    locks::{Sharing, WRITER, lock_presence, lock_writer},
    readers::Readers,
    schema,
    snapshot::PostgresSnapshot,
    writer::{EpochWriter, Status, require_writable},
};

/// The session settings of the follower's connection. It times out, so that a frozen node cannot keep a command-line tool out for
/// ever.
const FOLLOWER_SETTINGS: &str = "SET idle_session_timeout = '15s'; SET statement_timeout = 0";

/// The query for a shard's progress. Its shared lock ends with the statement, and is granted only if no writer has the exclusive
/// one.
static PROGRESS: LazyLock<String> = LazyLock::new(|| {
    format!(
        "SELECT cluster, name, loss, commits, epoch, owner, NOT pg_try_advisory_xact_lock_shared({WRITER}) AS is_locked,
            ARRAY(SELECT entry FROM log WHERE number > $1 ORDER BY number LIMIT 64) AS entries
        FROM shard WHERE is_only"
    )
});

/// A commit that waits for the standby, which then has all earlier commits, too. It is needed because a commit whose connection has
/// ended is visible even if the standby lacks it.
const CONFIRM: &str = "SELECT pg_logical_emit_message(true, 'angarium', '')";

/// The database of one shard.
pub struct SharedDatabase {
    connector: Arc<Connector>,
    readers: Arc<Readers>,
    status: Arc<Status>,
    identity: Identity,
    sharing: Sharing,
    cache_bytes: u64,
    follower: Mutex<Option<Connection>>,
    reporter: Mutex<Option<Connection>>,
    standby: StandbyWatch,
}

impl SharedDatabase {
    /// Opens the main shard, and creates or migrates its schema. Blocks.
    ///
    /// # Errors
    /// Fails if the database cannot be used, is another shard, or lists shards that are not among `others`.
    pub fn open_main(
        options: PostgresOptions,
        sharing: Sharing,
        name: &str,
        others: &[&str],
    ) -> Result<Self, DatabaseError> {
        Self::open(options, sharing, async |connection| {
            require_writable(connection).await?;
            identity::of_main(connection, name, others).await
        })
    }

    /// Opens a further shard of this main one. A new shard must be an empty database. Blocks.
    ///
    /// # Errors
    /// Fails if the database cannot be used, or is not the shard with this name.
    pub fn open_other(&self, options: PostgresOptions, name: &str) -> Result<Self, DatabaseError> {
        let known = self.on_follower(async |main| identity::other_shards(main).await)?;
        let is_known = known.iter().any(|it| it == name);
        let wanted = Identity {
            cluster: self.identity.cluster.clone(),
            name: name.to_owned(),
        };

        let adopt = async |connection: &Connection| identity::of_other(connection, wanted, is_known).await;
        let other = Self::open(options, self.sharing, adopt)?;
        if !is_known {
            self.on_follower(async |main| identity::add_shard(main, name).await)?;
        }
        Ok(other)
    }

    fn open(
        options: PostgresOptions,
        sharing: Sharing,
        identify: impl AsyncFnOnce(&Connection) -> Result<Identity, DatabaseError>,
    ) -> Result<Self, DatabaseError> {
        let connector = Arc::new(Connector::new(options.url, options.timeout)?);
        let (follower, identity) = connector.wait(async {
            let follower = connect_follower(&connector, sharing).await?;
            let risks = schema::check_durability(&follower).await?;
            if !schema::is_current(&follower).await? {
                let migrator = connector.connect().await?;
                require_writable(&migrator).await?;
                lock_writer(&migrator).await?;
                schema::migrate(&migrator).await?;
            }

            let identity = identify(&follower).await?;
            schema::warn_of(&identity.name, &risks);
            Ok((follower, identity))
        })?;

        let status = Arc::new(Status::default());
        Ok(Self {
            readers: Arc::new(Readers::new(
                Arc::clone(&connector),
                Arc::clone(&status),
                options.readers,
            )?),
            connector,
            status,
            identity,
            sharing,
            cache_bytes: options.cache_bytes,
            follower: Mutex::new(Some(follower)),
            reporter: Mutex::default(),
            standby: StandbyWatch::default(),
        })
    }

    /// Lets nodes use the database again after it has lost commits. Blocks.
    ///
    /// # Errors
    /// Fails if the database does not answer.
    pub fn accept_loss(&self) -> Result<(), DatabaseError> {
        self.on_follower(async |it| it.execute("UPDATE shard SET loss = NULL").await)
    }

    /// Makes versions that cannot read the newest format of the store refuse to start. Blocks.
    ///
    /// # Errors
    /// If the database does not answer, or takes no changes.
    pub fn raise_format(&self) -> Result<(), DatabaseError> {
        // Use a separate connection, because the statement may wait for the committer and for the standby.
        self.connector
            .wait(async { schema::raise_format(&self.connector.connect().await?).await })
    }

    fn on_follower<T>(
        &self,
        query: impl AsyncFnOnce(&Connection) -> Result<T, DatabaseError>,
    ) -> Result<T, DatabaseError> {
        self.on(
            &self.follower,
            connect_follower(&self.connector, self.sharing),
            query,
        )
    }

    /// Runs work on the connection in `slot`, and connects if there is none. After a failure the connection is closed, because its
    /// state is not known.
    fn on<T>(
        &self,
        slot: &Mutex<Option<Connection>>,
        connect: impl Future<Output = Result<Connection, DatabaseError>>,
        query: impl AsyncFnOnce(&Connection) -> Result<T, DatabaseError>,
    ) -> Result<T, DatabaseError> {
        let mut slot = slot.lock();
        let open = slot.take().filter(|it| !it.client.is_closed());
        let (connection, answer) = self.connector.wait(async {
            let connection = match open {
                Some(connection) => connection,
                None => connect.await?,
            };
            let answer = query(&connection).await?;
            Ok((connection, answer))
        })?;

        *slot = Some(connection);
        Ok(answer)
    }

    /// Reads the shard's progress. The inner error says why the database must not be used.
    async fn read_progress(
        &self,
        connection: &Connection,
        after: Option<u64>,
    ) -> Result<Result<Progress, String>, DatabaseError> {
        self.standby.check(connection, &self.identity.name).await?;

        let first = after.map_or(i64::MAX, u64::cast_signed);
        let Some(row) = connection.query(&PROGRESS, &[&first]).await?.pop() else {
            return Ok(Err("the table `shard` is empty".to_owned()));
        };
        if let Err(why) = identity::check(&row, &self.identity)? {
            return Ok(Err(why));
        }

        let entries: Vec<&[u8]> = row.try_get("entries")?;
        let progress = Progress {
            commits: row.try_get::<_, i64>("commits")?.cast_unsigned(),
            epoch: row.try_get::<_, i64>("epoch")?.cast_unsigned(),
            owner: u16::try_from(row.try_get::<_, i64>("owner")?)
                .ok()
                .map(NodeId::new),
            is_locked: row.try_get("is_locked")?,
            entries: entries.into_iter().map(Bytes::copy_from_slice).collect(),
        };
        if after.is_some_and(|after| progress.commits < after) {
            // A read-only host that is behind may be a former primary, which proves no loss.
            require_writable(connection).await?;
        }
        if after.is_none_or(|after| progress.commits > after) {
            // Fail at once while the standby is absent: each attempt would leave one more waiting session behind.
            if self.standby.is_absent() {
                return Err(DatabaseError::Unreachable(NO_STANDBY.to_owned()));
            }
            connection.execute(CONFIRM).await?;
        }
        Ok(Ok(progress))
    }
}

async fn connect_follower(connector: &Connector, sharing: Sharing) -> Result<Connection, DatabaseError> {
    let connection = connector.connect().await?;
    connection.execute(FOLLOWER_SETTINGS).await?;
    lock_presence(&connection, sharing).await?;
    Ok(connection)
}

impl ShardDatabase for SharedDatabase {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.readers.query(async |connection| connection.get(key).await)
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        Box::new(PostgresSnapshot::new(Arc::clone(&self.readers)))
    }

    fn progress(&self, after: Option<u64>) -> Result<Progress, StoreError> {
        let result = self.on_follower(async |it| self.read_progress(it, after).await);
        *self.status.outage.lock() = match &result {
            Ok(checked) => checked.as_ref().err().cloned(),
            Err(why) => Some(why.to_string()),
        };

        let progress = result?.map_err(StoreError::Poisoned)?;
        self.status
            .commits
            .fetch_max(progress.commits.cast_signed(), SeqCst);
        // Take over the database's epoch (the number of its current writer) only after a new commit: until then the epoch is not
        // confirmed, and a failover may undo it.
        if progress.commits > after.unwrap_or(0) {
            self.status.epoch.store(progress.epoch.cast_signed(), SeqCst);
        }
        Ok(progress)
    }

    fn claim(&self, node: NodeId) -> Result<Option<Arc<dyn ShardWriter>>, StoreError> {
        let Identity { cluster, name } = &self.identity;
        let owner = i64::from(node.get());
        let known = self.status.commits.load(SeqCst);
        let claimed = EpochWriter::claim(&self.connector, self.cache_bytes, async |connection| {
            // This no-op update tests that the database is writable. Taking the lock first would make the shard seem owned for a
            // moment.
            connection
                .execute("UPDATE shard SET epoch = epoch WHERE false")
                .await?;
            lock_writer(connection).await?;
            // Claiming the shard fails if its database lacks commits that this node has seen, because new commits would hide a loss from
            // the followers.
            let sql = "UPDATE shard SET epoch = epoch + 1, owner = $1
                WHERE cluster = $2 AND name = $3 AND commits >= $4 AND loss IS NULL RETURNING epoch, commits";
            Ok(connection
                .query(sql, &[&owner, cluster, name, &known])
                .await?
                .pop())
        });

        *self.status.refusal.lock() = match &claimed {
            Err(DatabaseError::Refused(reason)) => Some(reason.clone()),
            _ => None,
        };
        match claimed {
            Ok(None) => Err(DatabaseError::unusable("it has lost commits, or is another shard").into()),
            Ok(Some(writer)) => {
                self.status.epoch.store(writer.epoch().cast_signed(), SeqCst);
                Ok(Some(Arc::new(writer)))
            }
            Err(DatabaseError::Locked) => Ok(None),
            Err(why) => Err(why.into()),
        }
    }

    fn refusal(&self) -> Option<String> {
        self.status.refusal.lock().clone()
    }

    fn has_standby(&self) -> Result<bool, StoreError> {
        self.readers
            .query(async |connection| connection.has_standby().await)
    }

    fn awaits_standby(&self) -> bool {
        self.standby.is_absent()
    }

    fn mark_lost(&self, why: &str) -> Result<(), StoreError> {
        // Mark the loss without waiting for a standby, which a database that has just failed over may lack.
        let sql = "UPDATE shard SET loss = $1 WHERE set_config('synchronous_commit', 'local', true) <> ''";
        self.on_follower(async |it| it.query(sql, &[&why]).await)?;
        Ok(())
    }

    fn disk_use(&self) -> Result<DiskUse, StoreError> {
        let spaces = self.readers.query(async |connection| connection.sizes().await)?;
        Ok(DiskUse { spaces, journals: 0 })
    }
}
