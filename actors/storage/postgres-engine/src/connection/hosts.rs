//! Finds the primary among the hosts of a URL and their addresses.
//!
//! The kernel of a frozen host still accepts connections, and so does a proxy in front of a dead database. So each address has a
//! time limit for everything up to the answers to the first queries, and leaves time for the addresses after it.

use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

use tokio::{net::lookup_host, time::timeout};

use super::{Connection, Purpose, SESSION_SETTINGS, login::log_in, pooler};
use crate::{
    DatabaseError,
    url::{DatabaseUrl, Host},
};

const STATE: &str = "SELECT CASE WHEN pg_is_in_recovery() THEN 'standby'
    WHEN current_setting('transaction_read_only')::boolean THEN 'read-only' ELSE 'writable' END";

enum Found {
    /// The host is a name with these addresses, which are still to be tried.
    Addresses(Vec<Host>),
    Writable(Connection),
    /// The primary is read-only. Hosted databases make it so when its disk fills.
    ReadOnly(Connection),
}

/// Connects to the primary. `last` is the host of the last connection. It is tried first, because after a failover an earlier host
/// may be frozen, or may still take itself for the primary.
pub(super) async fn find_primary(
    url: &DatabaseUrl,
    last: Option<&Host>,
    purpose: Purpose,
    time: Duration,
) -> Result<Connection, DatabaseError> {
    let started = Instant::now();
    let mut untried = VecDeque::from(last_first(url.hosts.clone(), last));
    let mut read_only = None;
    let mut failures = Vec::new();

    while let Some(host) = untried.pop_front() {
        let share = time.saturating_sub(started.elapsed()) / (untried.len() as u32 + 1);
        let limit = share.min(url.connect_timeout);
        let result = match timeout(limit, try_host(url, &host, purpose)).await {
            Ok(result) => result,
            Err(_) => Err(DatabaseError::Unreachable(
                "no answer within connect_timeout or store.postgres_timeout".to_owned(),
            )),
        };

        match result {
            Ok(Found::Addresses(addresses)) => {
                for address in last_first(addresses, last).into_iter().rev() {
                    untried.push_front(address);
                }
            }
            Ok(Found::Writable(connection)) => return Ok(connection),
            Ok(Found::ReadOnly(connection)) => {
                if purpose == Purpose::Reading && last == Some(&host) {
                    return Ok(connection);
                }

                // Another host that is read-only may be a former primary, which would look like a loss of commits.
                if last.is_some_and(|last| !has_same_name(last, &host)) {
                    failures.push((
                        host,
                        DatabaseError::Unreachable("the server is read-only".to_owned()),
                    ));
                } else if read_only.is_none() {
                    read_only = Some(connection);
                }
            }
            Err(error) => failures.push((host, error)),
        }
    }
    read_only.ok_or_else(|| summarise(failures))
}

fn last_first(mut hosts: Vec<Host>, last: Option<&Host>) -> Vec<Host> {
    if let Some(last) = last {
        hosts.sort_by_key(|host| (host != last, !has_same_name(host, last)));
    }
    hosts
}

fn has_same_name(one: &Host, other: &Host) -> bool {
    one.name == other.name && one.port == other.port
}

async fn try_host(url: &DatabaseUrl, host: &Host, purpose: Purpose) -> Result<Found, DatabaseError> {
    if host.address.is_none() && !host.is_unix_socket() {
        let mut addresses = Vec::new();
        for address in lookup_host((host.name.clone(), host.port)).await? {
            addresses.push(Host {
                address: Some(address.ip()),
                ..host.clone()
            });
        }
        return Ok(Found::Addresses(addresses));
    }

    let connection = log_in(url, host).await?;
    let state = connection.query_text(STATE).await?;
    if state == "standby" {
        // A standby may lack what was just acknowledged, so it is not even read.
        return Err(DatabaseError::Unreachable("the server is a standby".to_owned()));
    }

    if purpose == Purpose::Any {
        pooler::require_own_session(url, &connection).await?;
    }
    connection.execute(SESSION_SETTINGS).await?;

    if state == "read-only" {
        return Ok(Found::ReadOnly(connection));
    }
    Ok(Found::Writable(connection))
}

/// Names the failure of each host. A failure that the operator must fix, such as a wrong password, comes first and decides the
/// kind.
fn summarise(mut failures: Vec<(Host, DatabaseError)>) -> DatabaseError {
    failures.sort_by_key(|(_, error)| match error {
        DatabaseError::Unsuitable(_) => 0,
        DatabaseError::Unusable(_) => 1,
        _ => 2,
    });
    let text = Vec::from_iter(failures.iter().map(|(host, error)| format!("{host}: {error}"))).join("; ");
    match failures.first() {
        Some((_, DatabaseError::Unsuitable(_))) => DatabaseError::Unsuitable(text),
        Some((_, DatabaseError::Unusable(_))) => DatabaseError::Unusable(text),
        _ => DatabaseError::Unreachable(text),
    }
}
