//! Notices that commits wait for a synchronous standby which is absent.
//!
//! PostgreSQL lets such a commit wait without a limit, also after its client has gone, and its session keeps the writer's lock. So
//! the shard seems to have an owner, and no node gets an error that names the cause. The session is left alone: no other writer
//! could commit either, and the wait ends when the standby returns.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::{DatabaseError, connection::Connection};

pub(super) const NO_STANDBY: &str = "commits wait for the synchronous standby";

const INTERVAL: Duration = Duration::from_secs(2);

/// The query for the statement that has waited longest for the standby. A role needs no privilege to see its own sessions.
const OLDEST_WAITER: &str = "SELECT pid || ' ' || query_start FROM pg_stat_activity
    WHERE datname = current_database() AND wait_event = 'SyncRep' AND query_start < now() - interval '3 seconds'
    ORDER BY query_start LIMIT 1";

#[derive(Default)]
pub(super) struct StandbyWatch(Mutex<LastCheck>);

#[derive(Default)]
struct LastCheck {
    at: Option<Instant>,
    /// Identifies the statement that had waited longest.
    waiter: Option<String>,
    is_absent: bool,
}

impl StandbyWatch {
    pub(super) fn is_absent(&self) -> bool {
        self.0.lock().is_absent
    }

    /// Asks the database if a check is due, and logs a change.
    pub(super) async fn check(&self, connection: &Connection, shard: &str) -> Result<(), DatabaseError> {
        let is_recent = self.0.lock().at.is_some_and(|at| at.elapsed() < INTERVAL);
        if is_recent && !self.is_absent() {
            return Ok(());
        }

        let rows = match connection.query(OLDEST_WAITER, &[]).await {
            // A refusal is only logged: an administrator may have revoked access to `pg_stat_activity`, and mail does not depend on
            // this check.
            Err(DatabaseError::Refused(reason)) => {
                tracing::debug!(target: "angarium::store", shard, reason, "cannot check the synchronous standby");
                Vec::new()
            }
            rows => rows?,
        };
        let waiter: Option<String> = rows.first().map(|row| row.try_get(0)).transpose()?;

        // A slow statement may have begun its wait just now, so two checks must find it.
        let mut last = self.0.lock();
        let is_absent = waiter.is_some() && waiter == last.waiter;
        if is_absent && !last.is_absent {
            tracing::error!(target: "angarium::store", shard, "{NO_STANDBY}; clients get temporary errors");
        } else if last.is_absent && !is_absent {
            tracing::warn!(target: "angarium::store", shard, "commits no longer wait for the synchronous standby");
        }

        *last = LastCheck {
            at: Some(Instant::now()),
            waiter,
            is_absent,
        };
        Ok(())
    }
}
