//! The statements that read and write records. Each takes one round trip.

use std::{
    collections::{BTreeMap, HashMap},
    sync::LazyLock,
};

use bytes::Bytes;
use futures_util::future::try_join_all;
use shards::SortedWrites;
use store::{
    engine::{Row, SpaceUse},
    key::{Key, Keyspace},
};
use tokio_postgres::types::ToSql;

use crate::{
    DatabaseError,
    connection::Connection,
    scan::{Columns, Direction, Span},
};

/// Writes to all tables, but only if epoch (`$1`) and number of commits (`$2`) are as the writer knows them. It is one statement,
/// so that a frozen node leaves no transaction open. The last parameter is the entry for the log, if there is one.
static COMMIT: LazyLock<String> = LazyLock::new(|| {
    let mut sql = "WITH fence AS (UPDATE shard SET commits = commits + 1 WHERE is_only AND epoch = $1 AND commits = $2 RETURNING commits)".to_owned();
    for (space, keys) in Keyspace::ALL.into_iter().zip((3..).step_by(3)) {
        let table = space.name();
        let values = keys + 1;
        let deleted = keys + 2;
        sql += &format!(
            ", put_{table} AS (
                INSERT INTO {table} SELECT unnest(${keys}::bytea[]), unnest(${values}::bytea[]) FROM fence
                ON CONFLICT (key) DO UPDATE SET value = excluded.value
            ), delete_{table} AS (DELETE FROM {table} WHERE key = ANY(${deleted}) AND EXISTS (SELECT FROM fence))"
        );
    }

    let entry = 3 + 3 * Keyspace::ALL.len();
    sql += &format!(
        ", logged AS (INSERT INTO log (number, entry) SELECT commits, ${entry}::bytea FROM fence WHERE ${entry}::bytea IS NOT NULL)"
    );
    sql + " SELECT FROM fence"
});

/// The parameters of [`COMMIT`] for one table.
#[derive(Default)]
struct TableWrites<'w> {
    keys: Vec<&'w [u8]>,
    values: Vec<&'w [u8]>,
    deleted: Vec<&'w [u8]>,
}

impl<'w> TableWrites<'w> {
    fn of(space: Keyspace, writes: &'w SortedWrites) -> Self {
        let mut table = Self::default();
        for (key, value) in writes.iter().filter(|(key, _)| key.space == space) {
            if let Some(value) = value {
                table.keys.push(&key.bytes);
                table.values.push(value);
            } else {
                table.deleted.push(&key.bytes);
            }
        }
        table
    }
}

impl Connection {
    /// Commits writes in one statement. Returns `false` if the writer is fenced. Nothing was written then.
    pub(crate) async fn commit(
        &self,
        epoch: i64,
        commits: i64,
        writes: &SortedWrites,
        entry: Option<&[u8]>,
    ) -> Result<bool, DatabaseError> {
        let tables = Keyspace::ALL.map(|space| TableWrites::of(space, writes));
        let mut parameters: Vec<&(dyn ToSql + Sync)> = vec![&epoch, &commits];
        for table in &tables {
            parameters.push(&table.keys);
            parameters.push(&table.values);
            parameters.push(&table.deleted);
        }
        parameters.push(&entry);
        Ok(!self.query(&COMMIT, &parameters).await?.is_empty())
    }

    pub(crate) async fn get(&self, key: &Key) -> Result<Option<Bytes>, DatabaseError> {
        let sql = format!("SELECT value FROM {} WHERE key = $1", key.space.name());
        let rows = self.query(&sql, &[&key.bytes]).await?;
        rows.first().map(|row| bytes(row, 0)).transpose()
    }

    pub(crate) async fn has(&self, key: &Key) -> Result<bool, DatabaseError> {
        let sql = format!("SELECT FROM {} WHERE key = $1", key.space.name());
        Ok(!self.query(&sql, &[&key.bytes]).await?.is_empty())
    }

    /// The values in the order of the keys. The queries for the tables are pipelined.
    pub(crate) async fn get_many(&self, keys: &[Key]) -> Result<Vec<Option<Bytes>>, DatabaseError> {
        let mut by_space = BTreeMap::<_, Vec<_>>::new();
        for key in keys {
            by_space.entry(key.space).or_default().push(&key.bytes);
        }

        let queries = by_space.iter().map(|(space, keys)| async move {
            let sql = format!("SELECT key, value FROM {} WHERE key = ANY($1)", space.name());
            self.query(&sql, &[keys]).await
        });
        let mut found = HashMap::new();
        for (space, rows) in by_space.keys().zip(try_join_all(queries).await?) {
            for row in rows {
                found.insert(Key::new(*space, bytes(&row, 0)?), bytes(&row, 1)?);
            }
        }
        Ok(keys.iter().map(|key| found.get(key).cloned()).collect())
    }

    /// The first rows of a span in this direction. With [`Columns::Keys`] their values are empty.
    pub(crate) async fn page(
        &self,
        span: &Span,
        columns: Columns,
        direction: Direction,
        limit: usize,
    ) -> Result<Vec<Row>, DatabaseError> {
        let table = span.space.name();
        let value = match columns {
            Columns::Keys => "''::bytea",
            Columns::Rows => "value",
        };
        let order = match direction {
            Direction::Forward => "ASC",
            Direction::Backward => "DESC",
        };

        let sql = format!(
            "SELECT key, {value} FROM {table} WHERE key >= $1 AND key < $2 ORDER BY key {order} LIMIT $3"
        );
        let rows = self
            .query(&sql, &[&span.start, &span.end, &(limit as i64)])
            .await?;
        rows.iter()
            .map(|row| Ok((bytes(row, 0)?, bytes(row, 1)?)))
            .collect()
    }

    /// The sizes of the tables with their indexes. Dead rows are left to autovacuum, and not counted as garbage.
    pub(crate) async fn sizes(&self) -> Result<Vec<SpaceUse>, DatabaseError> {
        let sql = "SELECT pg_total_relation_size(name::regclass) FROM unnest($1::text[]) AS name";
        let tables = Keyspace::ALL.map(Keyspace::name).to_vec();
        let mut sizes = Vec::new();
        for (space, row) in Keyspace::ALL.into_iter().zip(self.query(sql, &[&tables]).await?) {
            let octets = row.try_get::<_, i64>(0)?.cast_unsigned();
            sizes.push(SpaceUse {
                space,
                octets,
                garbage: 0,
            });
        }
        Ok(sizes)
    }

    /// Whether commits are set to wait for a synchronous standby.
    pub(crate) async fn has_standby(&self) -> Result<bool, DatabaseError> {
        let sql = "SELECT WHERE current_setting('synchronous_standby_names') <> ''";
        Ok(!self.query(sql, &[]).await?.is_empty())
    }

    pub(crate) async fn truncate(&self) -> Result<(), DatabaseError> {
        let tables = Keyspace::ALL.map(Keyspace::name).join(", ");
        self.execute(&format!("TRUNCATE {tables}")).await
    }
}

/// Copies the bytes of a column, because a slice would keep the whole buffer of the connection alive.
fn bytes(row: &tokio_postgres::Row, column: usize) -> Result<Bytes, DatabaseError> {
    Ok(Bytes::copy_from_slice(row.try_get(column)?))
}
