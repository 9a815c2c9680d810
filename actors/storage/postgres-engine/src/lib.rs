//! The records of the store in PostgreSQL (docs/operate/postgresql.md).
//!
//! The engine belongs to the process, like the store. The `writer` has the one connection that writes, and with it the lock of the
//! database. A `snapshot` is a transaction on a connection of the `readers`.
//!
//! A [`SharedDatabase`] is the same database as a shard that several nodes use. It is read in the same way.

mod cache;
mod connection;
mod error;
mod locks;
mod readers;
mod scan;
mod schema;
mod shared;
mod snapshot;
mod statements;
mod tls;
mod url;
mod writer;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use store::{
    engine::{
        DiskUse, Engine, Group, Snapshot, StoreError,
        remote::{RemoteEngine, StoreLink},
    },
    key::Key,
};

use self::{
    cache::RecordCache,
    connection::Connector,
    readers::Readers,
    snapshot::PostgresSnapshot,
    writer::{Heartbeat, Writer},
};

pub use self::{
    error::DatabaseError,
    locks::Sharing,
    shared::{NodeRow, SharedDatabase},
};

/// Gives the URL. It is asked for each new connection, because the password may change.
pub type UrlSource = Box<dyn Fn() -> Result<String, String> + Send + Sync>;

/// How the database is used.
pub struct PostgresOptions {
    /// As libpq takes it.
    pub url: UrlSource,
    /// The most connections for reads. Writes take one more.
    pub readers: usize,
    /// The limit for connecting, for a query, and for the wait for a free connection.
    pub timeout: Duration,
    /// The size of the write-through cache (`store.cache`).
    pub cache_bytes: u64,
}

/// A database that this process has locked.
pub struct PostgresEngine {
    writer: Arc<Writer>,
    readers: Arc<Readers>,
    cache: RecordCache,
    _heartbeat: Heartbeat,
}

impl PostgresEngine {
    /// Locks the database, and creates or migrates its schema. Blocks.
    ///
    /// # Errors
    /// Also if another process has the lock, or the database does not sync its commits.
    pub fn open(options: PostgresOptions) -> Result<Self, DatabaseError> {
        let connector = Arc::new(Connector::new(options.url, options.timeout)?);
        let writer = Arc::new(Writer::claim(Arc::clone(&connector))?);
        Ok(Self {
            readers: Arc::new(Readers::new(connector, writer.status(), options.readers)?),
            cache: RecordCache::new(options.cache_bytes)?,
            _heartbeat: Heartbeat::start(Arc::clone(&writer))?,
            writer,
        })
    }

    /// Checks that this version can use the database, without locking or changing it. Blocks.
    ///
    /// # Errors
    /// If it cannot, or the database does not answer.
    pub fn check(options: PostgresOptions) -> Result<(), DatabaseError> {
        let connector = Connector::new(options.url, options.timeout)?;
        connector.wait(async {
            let connection = connector.connect().await?;
            schema::check_durability(&connection).await?;
            schema::version(&connection).await.map(drop)
        })
    }
}

impl Engine for PostgresEngine {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        if let Some(value) = self.cache.get(key) {
            return Ok(value);
        }
        self.readers.query(async |connection| connection.get(key).await)
    }

    /// Every group is synced. Otherwise a failover could lose chunks, and a later command accept their message.
    fn write(&self, group: Group) -> Result<(), StoreError> {
        let writes = BTreeMap::from_iter(group.writes);
        self.writer.commit(&writes)?;
        self.cache.extend(writes);
        Ok(())
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        Box::new(PostgresSnapshot::new(Arc::clone(&self.readers)))
    }

    fn remote(&self) -> Option<&dyn RemoteEngine> {
        Some(self)
    }

    fn disk_use(&self) -> DiskUse {
        let spaces = self.readers.query(async |connection| connection.sizes().await);
        let spaces = spaces.unwrap_or_else(|why| {
            tracing::warn!(target: "angarium::store", %why, "cannot read the sizes of the tables");
            Vec::new()
        });
        DiskUse { spaces, journals: 0 }
    }
}

impl RemoteEngine for PostgresEngine {
    fn attach(&self, store: StoreLink) {
        self.writer.attach(store);
    }

    fn cached(&self, key: &Key) -> Option<Option<Bytes>> {
        self.cache.get(key)
    }

    fn load(&self, keys: &[Key]) -> Result<Vec<Option<Bytes>>, StoreError> {
        let values = self
            .writer
            .query(async |connection| connection.get_many(keys).await)?;
        self.cache
            .extend(keys.iter().cloned().zip(values.iter().cloned()));
        Ok(values)
    }

    fn clear(&self) -> Result<(), StoreError> {
        self.cache.clear();
        self.writer.query(async |connection| connection.truncate().await)
    }

    fn outage(&self) -> Option<String> {
        self.writer.status().outage.lock().clone()
    }

    fn refusal(&self) -> Option<String> {
        self.writer.status().refusal.lock().clone()
    }
}
