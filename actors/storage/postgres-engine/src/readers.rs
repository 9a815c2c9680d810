//! The pool of connections for reads. A connection is used only in the epoch in which it was made, so that after a failover
//! nothing is read from the old primary.

use std::{
    sync::{Arc, atomic::Ordering::SeqCst},
    time::{Duration, Instant},
};

use deadpool::managed::{Manager, Metrics, Object, Pool, PoolError, QueueMode, RecycleError, RecycleResult};
use store::engine::StoreError;
use tokio::time::{sleep, timeout};

use crate::{
    DatabaseError,
    connection::{Connection, Connector},
    writer::Status,
};

/// The session settings of readers. The timeout ends the snapshots of a frozen node, which would delay vacuum for ever.
const READER_SETTINGS: &str = "SET idle_in_transaction_session_timeout = '15min'";

/// The pause after the database has turned a new connection away.
const CONNECT_PAUSE: Duration = Duration::from_millis(100);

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
        let connection = self.connector.connect_reader().await?;
        connection.execute(READER_SETTINGS).await?;

        // Without a statement timeout, the server would go on with a query that nobody waits for.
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
        if idle.connection.client.is_closed()
            || self.connector.has_moved_from(&idle.connection)
            || idle.epoch != self.status.epoch.load(SeqCst)
        {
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
    fn take(&self) -> Result<Reader, StoreError> {
        let ReaderManager { connector, status } = self.0.manager();
        status.check()?;

        let mut cause = "all store.postgres_connections are in use".to_owned();
        let result = connector.wait(async {
            loop {
                match self.0.get().await {
                    // A database at its limit of connections accepts no new connection, so wait for one of ours to return to the
                    // pool.
                    Err(PoolError::Backend(error))
                        if error.is_temporary() && self.0.status().size > 0 && status.check().is_ok() =>
                    {
                        cause = error.to_string()
                    }
                    result => return Ok(result),
                }
                sleep(CONNECT_PAUSE).await;
            }
        });

        match result {
            Ok(Ok(reader)) => Ok(reader),
            Ok(Err(PoolError::Backend(error))) => Err(error.into()),
            Ok(Err(error)) => Err(StoreError::Unavailable(error.to_string())),
            Err(error) => Err(StoreError::Unavailable(format!("{error}, or {cause}"))),
        }
    }

    /// Runs a query outside of a transaction.
    pub(crate) fn query<T>(
        &self,
        query: impl AsyncFn(&Connection) -> Result<T, DatabaseError>,
    ) -> Result<T, StoreError> {
        Ok(self.first_query(query)?.1)
    }

    /// Takes a connection, and runs a query on it. If the connection turns out to be lost, the query is repeated on a new one.
    pub(crate) fn first_query<T>(
        &self,
        query: impl AsyncFn(&Connection) -> Result<T, DatabaseError>,
    ) -> Result<(Reader, T), StoreError> {
        let connector = &self.0.manager().connector;
        let reader = self.take()?;
        let started = Instant::now();
        let error = match connector.wait(query(&reader.connection)) {
            Ok(answer) => return Ok((reader, answer)),
            Err(error) => error,
        };

        drop(Object::take(reader));
        if !error.is_temporary() {
            return Err(error.into());
        }

        // A firewall or a proxy that has lost one idle connection has probably lost the others.
        drop(self.0.retain(|_, _| false));
        if started.elapsed() >= connector.timeout {
            return Err(error.into());
        }
        self.query_on(self.take()?, query)
    }

    /// Runs a query on a given connection. After a failure the connection is closed, because its state is not known.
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

    /// Ends a reader's transaction without waiting for it. The connection returns to the pool when its transaction has ended.
    pub(crate) fn end_transaction(&self, reader: Reader) {
        let connector = &self.0.manager().connector;
        let limit = connector.timeout;
        #[expect(
            clippy::disallowed_methods,
            reason = "a snapshot is dropped on any thread, and its transaction must end although nobody waits"
        )]
        connector.runtime.spawn(async move {
            let ended = timeout(limit, reader.connection.execute("COMMIT")).await;
            if !matches!(ended, Ok(Ok(()))) {
                drop(Object::take(reader));
            }
        });
    }
}
