//! Checks a database, and creates or migrates the schema `angarium` in it.

use store::engine::remote::{OLDEST_RECORD_FORMAT, RECORD_FORMAT};

use crate::{DatabaseError, connection::Connection};

/// The migrations of the schema. A schema's version is the number of migrations that it has had. A released migration never
/// changes.
const MIGRATIONS: [&str; 2] = [include_str!("schema/1.sql"), include_str!("schema/2.sql")];

/// The oldest supported version of PostgreSQL: the first with `idle_session_timeout`, which takes the lock from a frozen node.
const MIN_SERVER_VERSION: i32 = 140_000;

/// Refuses a database that a power cut can destroy. Returns other ways in which it could lose acknowledged commits.
pub(crate) async fn check_durability(connection: &Connection) -> Result<Vec<&'static str>, DatabaseError> {
    let sql = "SELECT current_setting('server_version_num')::integer AS version,
        current_setting('fsync')::boolean AS syncs,
        current_setting('neon.timeline_id', true) IS NOT NULL AS is_neon,
        current_setting('full_page_writes')::boolean AS writes_full_pages,
        current_setting('synchronous_standby_names') <> '' AS has_standby";
    let server = connection.client.query_one(sql, &[]).await?;
    let is_true = |name| server.try_get::<_, bool>(name);

    if server.try_get::<_, i32>("version")? < MIN_SERVER_VERSION {
        return Err(DatabaseError::unsuitable("PostgreSQL 14 or later is required"));
    }
    if !is_true("syncs")? && is_true("is_neon")? {
        return Err(DatabaseError::unsuitable(
            "Neon is not supported: it runs with fsync = off, and its own way of making commits durable cannot be checked from here",
        ));
    }
    if !is_true("syncs")? {
        return Err(DatabaseError::unsuitable(
            "it has fsync = off, so a power cut would lose accepted mail",
        ));
    }

    let mut risks = Vec::new();
    if !is_true("writes_full_pages")? {
        risks.push("full_page_writes is off, which is safe only on storage that never tears a page");
    }
    if !is_true("has_standby")? {
        risks.push(
            "synchronous_standby_names is empty, so a failover is safe only if the storage is replicated",
        );
    }
    Ok(risks)
}

pub(crate) fn warn_of(shard: &str, risks: &[&str]) {
    for why in risks {
        tracing::warn!(target: "angarium::store", shard, why, "the database could lose accepted mail");
    }
}

/// The version of the schema, or 0 without one. Refuses what a later program has written.
pub(crate) async fn version(connection: &Connection) -> Result<usize, DatabaseError> {
    if connection
        .query("SELECT WHERE to_regclass('shard') IS NOT NULL", &[])
        .await?
        .is_empty()
    {
        return Ok(0);
    }

    let shard = connection
        .client
        .query_one("SELECT schema_version, record_format FROM shard", &[])
        .await?;
    let version = shard.try_get::<_, i32>(0)? as usize;
    let format = shard.try_get::<_, i32>(1)?.cast_unsigned();
    if version > MIGRATIONS.len() || !(OLDEST_RECORD_FORMAT..=RECORD_FORMAT).contains(&format) {
        return Err(DatabaseError::Unusable(format!(
            "it has schema {version} and store format {format}: run the version that wrote it"
        )));
    }
    Ok(version)
}

pub(crate) async fn is_current(connection: &Connection) -> Result<bool, DatabaseError> {
    Ok(version(connection).await? == MIGRATIONS.len())
}

pub(crate) async fn require_right_to_create(connection: &Connection) -> Result<(), DatabaseError> {
    let sql = "SELECT WHERE coalesce(
        (SELECT has_schema_privilege(oid, 'CREATE') AND has_schema_privilege(oid, 'USAGE') FROM pg_namespace WHERE nspname = 'angarium'),
        has_database_privilege(current_database(), 'CREATE'))";
    if connection.query(sql, &[]).await?.is_empty() {
        return Err(DatabaseError::unsuitable(
            "the role may not create tables: make it the owner of the database, or of a schema angarium",
        ));
    }
    Ok(())
}

/// Makes versions that cannot read the newest format of the store refuse the database.
pub(crate) async fn raise_format(connection: &Connection) -> Result<(), DatabaseError> {
    let sql = "UPDATE shard SET record_format = $1 WHERE record_format < $1 RETURNING record_format";
    let raised = connection.query(sql, &[&RECORD_FORMAT.cast_signed()]).await?;
    if !raised.is_empty() {
        tracing::info!(target: "angarium::store", format = RECORD_FORMAT, "converted the store; earlier versions no longer open it");
    }
    Ok(())
}

/// Whether the database has records, and this version would make earlier versions refuse it.
pub(crate) async fn needs_conversion(connection: &Connection) -> Result<bool, DatabaseError> {
    match version(connection).await? {
        0 => Ok(false),
        version if version < MIGRATIONS.len() => Ok(true),
        _ => {
            let sql = "SELECT FROM shard WHERE record_format < $1";
            let older = connection.query(sql, &[&RECORD_FORMAT.cast_signed()]).await?;
            Ok(!older.is_empty())
        }
    }
}

/// Brings the schema up to date. Each migration is one transaction. The caller must hold the writer's lock.
pub(crate) async fn migrate(connection: &Connection) -> Result<(), DatabaseError> {
    if !is_current(connection).await? {
        require_right_to_create(connection).await?;
    }

    // IF NOT EXISTS would need the right to create schemas, also when an administrator has created this one.
    if connection
        .query("SELECT FROM pg_namespace WHERE nspname = 'angarium'", &[])
        .await?
        .is_empty()
    {
        connection.execute("CREATE SCHEMA angarium").await?;
    }

    for (version, migration) in (1..).zip(MIGRATIONS).skip(version(connection).await?) {
        connection
            .execute(&format!(
                "{migration} UPDATE shard SET schema_version = {version}"
            ))
            .await?;
        tracing::info!(target: "angarium::store", version, "migrated the schema of the database");
    }
    Ok(())
}
