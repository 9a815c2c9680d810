//! The records of the store in PostgreSQL (docs/operate/postgresql.md).
//!
//! The engine belongs to the process, like the store. The `writer` has the one connection that writes, and with it the lock of the
//! database. A `snapshot` is a transaction on a connection of the `readers`.
//!
//! There are two modes, which both use the writer and the readers. They differ in who claims the next writer: with a
//! [`PostgresEngine`] the process `alone`, and with a [`SharedDatabase`] any of the nodes that use it as a shard.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod alone;
mod cache;
mod check;
mod connection;
mod error;
mod locks;
mod read_only;
mod readers;
mod scan;
mod schema;
mod shared;
mod snapshot;
mod statements;
mod tls;
mod url;
mod writer;

use std::{
    collections::BTreeMap,
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use bytes::Bytes;
use store::{
    engine::{
        DiskUse, Engine, Group, Snapshot, StoreError,
        remote::{RemoteEngine, StoreLink},
    },
    key::Key,
};
use supervision::Essential;

use self::{
    alone::SoleOwner, connection::Connector, readers::Readers, snapshot::PostgresSnapshot,
    writer::EpochWriter,
};

pub use self::{
    check::StoreCheck,
    error::DatabaseError,
    locks::Sharing,
    read_only::read_only_snapshot,
    shared::{NodeRow, SharedDatabase},
};

/// A function that returns the database's URL. It is called for each new connection, because the password may change.
pub type UrlSource = Box<dyn Fn() -> Result<String, String> + Send + Sync>;

/// How the database is used.
pub struct PostgresOptions {
    /// The database's URL or connection string, as libpq takes it.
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
    owner: Arc<SoleOwner>,
    readers: Arc<Readers>,
    /// The thread that watches the writer ends when this is dropped.
    _stop: mpsc::Sender<()>,
}

impl PostgresEngine {
    /// Locks the database, and creates or migrates its schema. Blocks.
    ///
    /// # Errors
    /// Fails if the database cannot be used. That includes another process having the lock, and a database that does not sync its
    /// commits.
    pub fn open(options: PostgresOptions) -> Result<Self, DatabaseError> {
        let connector = Arc::new(Connector::new(options.url, options.timeout)?);
        let owner = Arc::new(SoleOwner::take_over(Arc::clone(&connector), options.cache_bytes)?);
        let readers = Readers::new(connector, Arc::clone(&owner.status), options.readers)?;

        let (stop, stopped) = mpsc::channel();
        let watched = Arc::clone(&owner);
        #[expect(
            clippy::disallowed_methods,
            reason = "the writer belongs to the store, which outlives all actors"
        )]
        thread::Builder::new()
            .name("postgres-owner".to_owned())
            .spawn(move || {
                // During an outage the store takes no commands, so only this thread would connect again.
                let _essential = Essential::new("the thread that reconnects to PostgreSQL");
                watched.watch(&stopped);
            })
            .map_err(DatabaseError::unusable)?;
        Ok(Self {
            owner,
            readers: Arc::new(readers),
            _stop: stop,
        })
    }

    /// Checks that this version can use the database, without locking or changing it. Blocks.
    ///
    /// # Errors
    /// Fails if this version cannot use the database, or the database does not answer.
    pub fn check(options: PostgresOptions) -> Result<(), DatabaseError> {
        let connector = Connector::new(options.url, options.timeout)?;
        connector.wait(async {
            let connection = connector.connect().await?;
            schema::check_durability(&connection).await?;
            schema::version(&connection).await.map(drop)
        })
    }

    /// Asks whether commits are set to wait for a synchronous standby. Blocks.
    ///
    /// # Errors
    /// If the database is unavailable.
    pub fn has_standby(&self) -> Result<bool, StoreError> {
        self.readers
            .query(async |connection| connection.has_standby().await)
    }
}

impl Engine for PostgresEngine {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        if let Some(value) = self.owner.cached(key) {
            return Ok(value);
        }
        self.readers.query(async |connection| connection.get(key).await)
    }

    /// Commits a group of writes. Every group is synced. Otherwise a failover could lose chunks, and a later command accept their
    /// message.
    fn write(&self, group: Group) -> Result<(), StoreError> {
        self.owner.commit(BTreeMap::from_iter(group.writes))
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
        self.owner.store.get_or_init(|| store);
    }

    fn cached(&self, key: &Key) -> Option<Option<Bytes>> {
        self.owner.cached(key)
    }

    fn load(&self, keys: &[Key]) -> Result<Vec<Option<Bytes>>, StoreError> {
        self.owner.query(|writer| writer.read(keys))
    }

    fn clear(&self) -> Result<(), StoreError> {
        self.owner.query(EpochWriter::clear)
    }

    fn outage(&self) -> Option<String> {
        self.owner.status.outage.lock().clone()
    }

    fn refusal(&self) -> Option<String> {
        self.owner.status.refusal.lock().clone()
    }
}
