//! Which shard of which store a database is. A wrong URL must be refused: the mail of its tenants would seem to be gone.

use tokio_postgres::Row;

use crate::{DatabaseError, connection::Connection};

const IDENTITY: &str = "SELECT cluster, name, loss, other_shards FROM shard";

pub(crate) struct Identity {
    pub(crate) cluster: String,
    pub(crate) name: String,
}

/// Fails unless the database holds a whole store, for a process that has only this database.
pub(crate) async fn require_whole_store(connection: &Connection) -> Result<(), DatabaseError> {
    let row = connection.client.query_one(IDENTITY, &[]).await?;
    let others: Vec<String> = row.try_get("other_shards")?;
    let name: Option<&str> = row.try_get("name")?;

    let why = match (name, row.try_get::<_, Option<&str>>("loss")?) {
        _ if !others.is_empty() => format!(
            "it has further shards ({}): set cluster.address and shards",
            others.join(", ")
        ),
        (Some(name), _) if name != "main" => format!("it is the shard {name} of a store, not its main one"),
        (_, Some(loss)) => {
            format!("{loss}; set cluster.address, and run `angarium check store --accept-truncation`")
        }
        _ => return Ok(()),
    };
    Err(DatabaseError::Unusable(why))
}

pub(super) async fn of_main(
    connection: &Connection,
    name: &str,
    others: &[&str],
) -> Result<Identity, DatabaseError> {
    connection
        .query("UPDATE shard SET name = $1 WHERE name IS NULL", &[&name])
        .await?;
    let row = connection.client.query_one(IDENTITY, &[]).await?;
    let identity = Identity {
        cluster: row.try_get("cluster")?,
        name: name.to_owned(),
    };
    check_name(&row, &identity)?.map_err(DatabaseError::Unusable)?;

    let known: Vec<&str> = row.try_get("other_shards")?;
    match known.iter().find(|known| !others.contains(known)) {
        Some(missing) => Err(missing_shard(missing)),
        None => Ok(identity),
    }
}

pub(crate) fn missing_shard(name: &str) -> DatabaseError {
    DatabaseError::Unusable(format!(
        "the store has a shard {name}, but shards.{name}.postgres is not set"
    ))
}

/// Checks the identity of a further shard. Marks a new shard before the main one lists it, so that an interrupted start can be
/// repeated.
pub(super) async fn of_other(
    connection: &Connection,
    wanted: Identity,
    is_known: bool,
) -> Result<Identity, DatabaseError> {
    if !is_known {
        let sql = "UPDATE shard SET cluster = $1, name = $2 WHERE name IS NULL AND commits = 0";
        connection.query(sql, &[&wanted.cluster, &wanted.name]).await?;
    }

    let row = connection.client.query_one(IDENTITY, &[]).await?;
    match check_name(&row, &wanted)? {
        Ok(()) => Ok(wanted),
        Err(why) if is_known => Err(DatabaseError::Unusable(why)),
        Err(why) => Err(DatabaseError::Unusable(format!(
            "{why}; a new shard needs an empty database"
        ))),
    }
}

pub(super) async fn other_shards(main: &Connection) -> Result<Vec<String>, DatabaseError> {
    Ok(main
        .client
        .query_one(IDENTITY, &[])
        .await?
        .try_get("other_shards")?)
}

pub(super) async fn add_shard(main: &Connection, name: &str) -> Result<(), DatabaseError> {
    let sql = "UPDATE shard SET other_shards = other_shards || $1::text WHERE $1 <> ALL(other_shards)";
    main.query(sql, &[&name]).await.map(drop)
}

/// Checks a row of the table `shard` against the wanted identity. The inner error says why the database must not be used.
pub(super) fn check(row: &Row, wanted: &Identity) -> Result<Result<(), String>, DatabaseError> {
    if let Some(loss) = row.try_get::<_, Option<&str>>("loss")? {
        return Ok(Err(format!(
            "{loss}; stop all nodes, and continue without the lost data with `angarium check store --accept-truncation`"
        )));
    }
    check_name(row, wanted)
}

pub(crate) fn check_name(row: &Row, wanted: &Identity) -> Result<Result<(), String>, DatabaseError> {
    let cluster: &str = row.try_get("cluster")?;
    Ok(match row.try_get::<_, Option<&str>>("name")? {
        Some(name) if name == wanted.name && cluster == wanted.cluster => Ok(()),
        Some(name) if cluster == wanted.cluster => {
            Err(format!("it is the shard {name}, not {}", wanted.name))
        }
        Some(name) => Err(format!("it is the shard {name} of another store")),
        None => Err(format!("it is not the shard {} of this store", wanted.name)),
    })
}
