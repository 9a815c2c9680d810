//! Reads a database that this process has not locked, and must not change: the store that a restore replaces.

use std::sync::Arc;

use store::engine::Snapshot;

use crate::{
    DatabaseError, PostgresOptions, connection::Connector, readers::Readers, schema,
    snapshot::PostgresSnapshot,
};

/// A snapshot of a store that has only this database. Nothing is locked, created or migrated. Blocks.
///
/// # Errors
/// If the database does not answer, lacks the schema of this version, or is one of several shards.
pub fn read_only_snapshot(options: PostgresOptions) -> Result<Box<dyn Snapshot>, DatabaseError> {
    let connector = Arc::new(Connector::new(options.url, options.timeout)?);
    connector.wait(async {
        let connection = connector.connect().await?;
        if !schema::is_current(&connection).await? {
            return Err(DatabaseError::unusable("it has no store of this version"));
        }

        // Refuse a store with several shards: the tenants of the other shards would seem to be erased.
        let sql = "SELECT FROM shard WHERE cardinality(other_shards) > 0 OR name <> 'main'";
        if !connection.query(sql, &[]).await?.is_empty() {
            return Err(DatabaseError::unusable("it is one of several shards"));
        }
        Ok(())
    })?;

    let readers = Readers::new(connector, Arc::default(), 1)?;
    Ok(Box::new(PostgresSnapshot::new(Arc::new(readers))))
}
