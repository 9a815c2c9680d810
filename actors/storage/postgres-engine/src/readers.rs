//! The pool of connections for reads. A connection is used only in the epoch in which it was made, so that after a failover
//! nothing is read from the old primary.

use std::sync::{Arc, atomic::Ordering::SeqCst};

use deadpool::managed::{Manager, Metrics, Object, Pool, PoolError, QueueMode, RecycleError, RecycleResult};
use store::engine::StoreError;
use tokio::time::timeout;

use crate::{
    DatabaseError,
    connection::{Connection, Connector},
    writer::Status,
};

/// Ends the snapshots of a frozen node, which would delay vacuum for ever.
const READER_SETTINGS: &str = "SET idle_in_transaction_session_timeout = '15min'";

/// A connection, which returns to the pool when it is dropped.
pub(crate) type Reader = Object<ReaderManager>;

pub(crate) struct Readers(Pool<ReaderManager>);

pub(crate) struct ReaderManager {
    connector: Arc<Connector>,
    status: Arc<Status>,
}

pub(crate) struct EpochConnection {
    connection: Connection,
    epoch: i64,
}

impl Manager for ReaderManager {
    type Type = EpochConnection;
    type Error = DatabaseError;

    async fn create(&self) -> Result<EpochConnection, DatabaseError> {
        let connection = self.connector.connect().await?;
        connection.execute(READER_SETTINGS).await?;

        // Without this, the server would go on with a query that nobody waits for.
        let limit = self.connector.timeout.as_millis();
        connection
            .execute(&format!("SET statement_timeout = {limit}"))
            .await?;

        // A new primary that has lost commits may be reachable before the writer has noticed.
        let epoch = self.status.epoch.load(SeqCst);
        let commits = self.status.commits.load(SeqCst);
        let sql = "SELECT FROM shard WHERE epoch >= $1 AND commits >= $2";
        if connection.query(sql, &[&epoch, &commits]).await?.is_empty() {
            return Err(DatabaseError::unusable(
                "the server that answers lacks the latest commits",
            ));
        }
        Ok(EpochConnection { connection, epoch })
    }

    async fn recycle(&self, idle: &mut EpochConnection, _: &Metrics) -> RecycleResult<DatabaseError> {
        if idle.connection.client.is_closed() || idle.epoch != self.status.epoch.load(SeqCst) {
            return Err(RecycleError::message("outdated"));
        }
        Ok(())
    }
}

impl Readers {
    pub(crate) fn new(
        connector: Arc<Connector>,
        status: Arc<Status>,
        size: usize,
    ) -> Result<Self, DatabaseError> {
        let pool = Pool::builder(ReaderManager { connector, status })
            .max_size(size)
            .queue_mode(QueueMode::Lifo)
            .build();
        pool.map(Self).map_err(DatabaseError::unusable)
    }

    /// Waits for a connection. During an outage it fails at once.
    pub(crate) fn take(&self) -> Result<Reader, StoreError> {
        let ReaderManager { connector, status } = self.0.manager();
        status.check()?;

        match connector.wait(async { Ok(self.0.get().await) }) {
            Ok(Ok(reader)) => Ok(reader),
            Ok(Err(PoolError::Backend(why))) => Err(why.into()),
            Ok(Err(why)) => Err(StoreError::Unavailable(why.to_string())),
            Err(why) => Err(StoreError::Unavailable(format!(
                "{why}, or all store.postgres_connections are in use"
            ))),
        }
    }

    /// Runs a query outside of a transaction.
    pub(crate) fn query<T>(
        &self,
        query: impl AsyncFnOnce(&Connection) -> Result<T, DatabaseError>,
    ) -> Result<T, StoreError> {
        let (_, answer) = self.query_on(self.take()?, query)?;
        Ok(answer)
    }

    /// After a failure the connection is closed, because its state is not known.
    pub(crate) fn query_on<T>(
        &self,
        reader: Reader,
        query: impl AsyncFnOnce(&Connection) -> Result<T, DatabaseError>,
    ) -> Result<(Reader, T), StoreError> {
        match self.0.manager().connector.wait(query(&reader.connection)) {
            Ok(answer) => Ok((reader, answer)),
            Err(why) => {
                drop(Object::take(reader));
                Err(why.into())
            }
        }
    }

    /// Does not wait. The connection returns to the pool when its transaction has ended.
    pub(crate) fn end_transaction(&self, reader: Reader) {
        let connector = &self.0.manager().connector;
        let limit = connector.timeout;
        connector.runtime.spawn(async move {
            let ended = timeout(limit, reader.connection.execute("COMMIT")).await;
            if !matches!(ended, Ok(Ok(()))) {
                drop(Object::take(reader));
            }
        });
    }
}
