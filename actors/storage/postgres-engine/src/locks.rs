//! The two advisory locks of a database. Each lasts as long as its connection.

use std::time::Duration;

use tokio::time::sleep;
use tokio_postgres::error::SqlState;

use crate::{DatabaseError, connection::Connection};

/// The id of the advisory lock of the one connection that may commit. The number is "angarium" in ASCII.
pub(crate) const WRITER: &str = "x'616e67617269756d'::bigint";

/// The id of the advisory lock that every process takes while it uses the database.
const PRESENCE: &str = "x'616e67617269756e'::bigint";

/// How long to wait for a lock, because the connection that holds it may just be ending.
const WAIT: Duration = Duration::from_secs(1);
const ATTEMPTS: u32 = 20;

/// Whether a process lets others use its databases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sharing {
    /// The process has its databases to itself.
    Alone,
    /// The process is one of several nodes that serve the databases together.
    WithNodes,
}

pub(crate) async fn lock_writer(connection: &Connection) -> Result<(), DatabaseError> {
    let wait = WAIT.as_millis();
    let sql = format!("SET lock_timeout = {wait}; SELECT pg_advisory_lock({WRITER}); SET lock_timeout = 0");
    match connection.client.batch_execute(&sql).await {
        Err(why) if why.code() == Some(&SqlState::LOCK_NOT_AVAILABLE) => Err(DatabaseError::Locked),
        locked => Ok(locked?),
    }
}

/// Takes the presence lock. It does not wait in the database's lock queue, where a process that wants to be alone would keep
/// further nodes out.
pub(crate) async fn lock_presence(connection: &Connection, sharing: Sharing) -> Result<(), DatabaseError> {
    let sql = match sharing {
        Sharing::Alone => format!("SELECT WHERE pg_try_advisory_lock({PRESENCE})"),
        Sharing::WithNodes => format!("SELECT WHERE pg_try_advisory_lock_shared({PRESENCE})"),
    };

    for _ in 0..ATTEMPTS {
        if !connection.query(&sql, &[]).await?.is_empty() {
            return Ok(());
        }
        sleep(WAIT / ATTEMPTS).await;
    }
    Err(DatabaseError::Locked)
}
