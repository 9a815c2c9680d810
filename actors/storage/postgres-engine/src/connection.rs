//! Connections to the database. One thread serves all their sockets, so any other thread may block until a query has ended.

mod hosts;
mod login;
mod pooler;
mod stream;

use std::{collections::HashMap, thread, time::Duration};

use parking_lot::Mutex;
use supervision::Essential;
use tokio::{
    runtime::{Builder, Handle, RuntimeFlavor},
    sync::oneshot,
    task::{block_in_place, coop::unconstrained},
    time::{sleep, timeout},
};
use tokio_postgres::{Client, Row, SimpleQueryMessage, Statement, error::SqlState, types::ToSql};

use crate::{
    DatabaseError, UrlSource,
    error::is_worth_repeating,
    url::{DatabaseUrl, Host},
};

/// The settings of each database session. They override what the administrator has set for the role or the database. Every
/// statement should use the primary key, also one that was planned while its table was empty. Not every version has all of the
/// timeouts.
///
/// `default_transaction_read_only` is left alone: providers set it to keep a disk from filling up.
const SESSION_SETTINGS: &str = "
    SELECT set_config(name, '0', false)
        FROM unnest(ARRAY['statement_timeout', 'lock_timeout', 'transaction_timeout', 'idle_session_timeout',
            'idle_in_transaction_session_timeout']) AS name
        WHERE current_setting(name, true) IS NOT NULL;
    SET exit_on_error = off;
    SET search_path = angarium;
    SET synchronous_commit = on;
    SET default_transaction_isolation = 'read committed';
    SET plan_cache_mode = force_generic_plan;
    SET enable_indexscan = on;
    SET enable_seqscan = off;
    SET enable_bitmapscan = off;
    SET max_parallel_workers_per_gather = 0;
    SET jit = off;
    SET client_min_messages = warning;
    SET tcp_keepalives_idle = 60;
    SET tcp_keepalives_interval = 10";

/// Begins a snapshot. The savepoint lets a failed read be retried in the same snapshot.
pub(crate) const BEGIN_SNAPSHOT: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SAVEPOINT reading";
const RESUME_SNAPSHOT: &str = "ROLLBACK TO SAVEPOINT reading";

/// The pauses before a statement is retried, in milliseconds. They are far below the silence that costs a writer its lock.
const RETRY_PAUSES: [u64; 4] = [10, 30, 100, 300];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Any,
    /// A connection for reads. There are many, and they are opened after a fully checked connection. So they skip the test for a
    /// pooler, which needs a second session, and do not look for a writable host.
    Reading,
}

/// Makes connections, and waits for their work.
pub(crate) struct Connector {
    url: UrlSource,
    last_host: Mutex<Option<Host>>,
    pub(crate) timeout: Duration,
    pub(crate) runtime: Handle,
    /// The connector's thread ends when this sender is dropped.
    _stop: oneshot::Sender<()>,
}

pub(crate) struct Connection {
    pub(crate) client: Client,
    host: Host,
    announced_process_id: Option<i32>,
    prepared: Mutex<HashMap<String, Statement>>,
    /// Owns the socket, which is closed when this is dropped.
    _task: ConnectionTask,
}

/// A task that serves one connection, and ends when this is dropped.
#[expect(
    clippy::disallowed_types,
    reason = "connections belong to the store, which outlives all actors; a panic ends one connection, which is then replaced"
)]
pub(crate) type ConnectionTask = tokio::task::JoinSet<()>;

impl Connector {
    pub(crate) fn new(url: UrlSource, timeout: Duration) -> Result<Self, DatabaseError> {
        let runtime = Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(DatabaseError::unusable)?;
        let handle = runtime.handle().clone();
        let (stop, stopped) = oneshot::channel();
        #[expect(
            clippy::disallowed_methods,
            reason = "connections belong to the store, which outlives all actors"
        )]
        thread::Builder::new()
            .name("postgres".to_owned())
            .spawn(move || {
                let _essential = Essential::new("the thread of the connections to PostgreSQL");
                runtime.block_on(stopped)
            })
            .map_err(DatabaseError::unusable)?;

        Ok(Self {
            url,
            last_host: Mutex::default(),
            timeout,
            runtime: handle,
            _stop: stop,
        })
    }

    /// Connects to the primary, which may be read-only.
    pub(crate) async fn connect(&self) -> Result<Connection, DatabaseError> {
        self.connect_for(Purpose::Any).await
    }

    pub(crate) async fn connect_reader(&self) -> Result<Connection, DatabaseError> {
        self.connect_for(Purpose::Reading).await
    }

    async fn connect_for(&self, purpose: Purpose) -> Result<Connection, DatabaseError> {
        let url = DatabaseUrl::parse(&(self.url)().map_err(DatabaseError::Unusable)?)?;
        let last_host = self.last_host.lock().clone();

        // The search ends before the caller's time does, so that the error can say what each host has answered.
        let time = self.timeout * 9 / 10;
        let connection = Box::pin(hosts::find_primary(&url, last_host.as_ref(), purpose, time)).await?;

        *self.last_host.lock() = Some(connection.host.clone());
        Ok(connection)
    }

    /// Whether a later connection has found the primary at another address.
    pub(crate) fn has_moved_from(&self, connection: &Connection) -> bool {
        self.last_host.lock().as_ref() != Some(&connection.host)
    }

    /// Blocks until the work has ended, or its time is over. After a timeout, its connection must be dropped.
    pub(crate) fn wait<T>(
        &self,
        work: impl Future<Output = Result<T, DatabaseError>>,
    ) -> Result<T, DatabaseError> {
        let wait = || {
            let _runtime = self.runtime.enter();
            // The caller may be a task that has used up its budget, and cannot yield here.
            pollster::block_on(unconstrained(timeout(self.timeout, work)))
        };

        // A few small reads are made on tokio's workers, whose other tasks must not wait for the network.
        let result = match Handle::try_current().map(|it| it.runtime_flavor()) {
            Ok(RuntimeFlavor::MultiThread) => block_in_place(wait),
            _ => wait(),
        };
        result
            .map_err(|_| DatabaseError::Unreachable("no answer within store.postgres_timeout".to_owned()))?
    }
}

impl Connection {
    /// Runs a statement, which is prepared at its first use. The statement is retried after a temporary error that has rolled it
    /// back.
    ///
    /// A `COMMIT` must not be pipelined behind the statement, or the retry would run outside of its transaction.
    pub(crate) async fn query(
        &self,
        sql: &str,
        parameters: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, DatabaseError> {
        let mut error = match self.query_once(sql, parameters).await {
            Ok(rows) => return Ok(rows),
            Err(error) => error,
        };

        for pause in RETRY_PAUSES {
            if error.code() == Some(&SqlState::IN_FAILED_SQL_TRANSACTION) {
                self.execute(RESUME_SNAPSHOT).await?;
            } else if is_worth_repeating(&error) {
                sleep(Duration::from_millis(pause)).await;
            } else {
                break;
            }

            match self.query_once(sql, parameters).await {
                Ok(rows) => return Ok(rows),
                Err(next) => error = next,
            }
        }
        Err(error.into())
    }

    async fn query_once(
        &self,
        sql: &str,
        parameters: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, tokio_postgres::Error> {
        let known = self.prepared.lock().get(sql).cloned();
        let statement = match known {
            Some(statement) => statement,
            None => {
                let statement = self.client.prepare(sql).await?;
                self.prepared.lock().insert(sql.to_owned(), statement.clone());
                statement
            }
        };
        self.client.query(&statement, parameters).await
    }

    /// Returns the one value of a query. Nothing is prepared, so this works through any pooler.
    async fn query_text(&self, sql: &str) -> Result<String, DatabaseError> {
        for message in self.client.simple_query(sql).await? {
            if let SimpleQueryMessage::Row(row) = message
                && let Some(value) = row.try_get(0)?
            {
                return Ok(value.to_owned());
            }
        }
        Err(DatabaseError::unusable(
            "the server does not answer as PostgreSQL does",
        ))
    }

    /// Runs statements without parameters.
    pub(crate) async fn execute(&self, sql: &str) -> Result<(), DatabaseError> {
        Ok(self.client.batch_execute(sql).await?)
    }
}
