//! Connections to the database. One thread serves all their sockets, so any other thread may block until a query has ended.

use std::{collections::HashMap, thread, time::Duration};

use parking_lot::Mutex;
use tokio::{
    runtime::{Builder, Handle, RuntimeFlavor},
    sync::oneshot,
    task::{JoinSet, block_in_place, coop::unconstrained},
    time::timeout,
};
use tokio_postgres::{Client, Row, Statement, types::ToSql};

use crate::{DatabaseError, UrlSource, tls, url::DatabaseUrl};

/// These override what the administrator has set for the role or the database. Every statement should use the primary key, also
/// one that was planned while its table was empty.
const SESSION_SETTINGS: &str = "
    SET search_path = angarium;
    SET synchronous_commit = on;
    SET default_transaction_isolation = 'read committed';
    SET plan_cache_mode = force_generic_plan;
    SET enable_seqscan = off;
    SET enable_bitmapscan = off;
    SET max_parallel_workers_per_gather = 0;
    SET jit = off;
    SET client_min_messages = warning;
    SET tcp_keepalives_idle = 60;
    SET tcp_keepalives_interval = 10";

/// Makes connections, and waits for their work.
pub(crate) struct Connector {
    url: UrlSource,
    pub(crate) timeout: Duration,
    pub(crate) runtime: Handle,
    /// The thread ends when this is dropped.
    _stop: oneshot::Sender<()>,
}

pub(crate) struct Connection {
    pub(crate) client: Client,
    prepared: Mutex<HashMap<String, Statement>>,
    /// Owns the socket, which is closed when this is dropped.
    _task: JoinSet<Result<(), tokio_postgres::Error>>,
}

impl Connector {
    pub(crate) fn new(url: UrlSource, timeout: Duration) -> Result<Self, DatabaseError> {
        let runtime = Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(DatabaseError::unusable)?;
        let handle = runtime.handle().clone();
        let (stop, stopped) = oneshot::channel();
        thread::Builder::new()
            .name("postgres".to_owned())
            .spawn(move || runtime.block_on(stopped))
            .map_err(DatabaseError::unusable)?;

        Ok(Self {
            url,
            timeout,
            runtime: handle,
            _stop: stop,
        })
    }

    pub(crate) async fn connect(&self) -> Result<Connection, DatabaseError> {
        let url = DatabaseUrl::parse(&(self.url)().map_err(DatabaseError::Unusable)?)?;
        let tls = tls::client(url.verification, url.authorities.as_deref())?;
        let (client, socket) = url.config.connect(tls).await?;
        let task = JoinSet::from_iter([socket]);

        client.batch_execute(SESSION_SETTINGS).await?;
        Ok(Connection {
            client,
            prepared: Mutex::default(),
            _task: task,
        })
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
    /// Runs a statement, which is prepared at its first use.
    pub(crate) async fn query(
        &self,
        sql: &str,
        parameters: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, DatabaseError> {
        let known = self.prepared.lock().get(sql).cloned();
        let statement = match known {
            Some(statement) => statement,
            None => {
                let statement = self.client.prepare(sql).await?;
                self.prepared.lock().insert(sql.to_owned(), statement.clone());
                statement
            }
        };
        Ok(self.client.query(&statement, parameters).await?)
    }

    /// Runs statements without parameters.
    pub(crate) async fn execute(&self, sql: &str) -> Result<(), DatabaseError> {
        Ok(self.client.batch_execute(sql).await?)
    }
}
