//! Recognises a pooler that does not give each client a session of its own. Our locks, settings and prepared statements would then
//! go to other clients. The test leaves nothing behind in the pool.

use super::{Connection, login::log_in};
use crate::{DatabaseError, error::SHARED_SESSIONS, url::DatabaseUrl};

/// How often the test is repeated. One round is enough for an idle pool; in a busy pool, a client may get the same session again by
/// chance.
const ROUNDS: usize = 8;

pub(super) async fn require_own_session(
    url: &DatabaseUrl,
    connection: &Connection,
) -> Result<(), DatabaseError> {
    // A pooler announces an invented process id at the login.
    let own_id = process_id(connection).await?;
    if connection.announced_process_id == Some(own_id) {
        return Ok(());
    }

    // Open a second connection. A pooler hands out either the most recently used session, which this connection then shares, or its
    // sessions in rotation.
    let other = log_in(url, &connection.host).await?;
    let other_id = process_id(&other).await?;
    for _ in 0..ROUNDS {
        if own_id == other_id
            || process_id(connection).await? != own_id
            || process_id(connection).await? != own_id
            || process_id(&other).await? != other_id
        {
            return Err(DatabaseError::unsuitable(SHARED_SESSIONS));
        }
    }
    Ok(())
}

async fn process_id(connection: &Connection) -> Result<i32, DatabaseError> {
    let id = connection.query_text("SELECT pg_backend_pid()").await?;
    id.parse::<i32>().map_err(DatabaseError::unusable)
}
