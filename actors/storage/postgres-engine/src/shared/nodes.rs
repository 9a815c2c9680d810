//! The table of the nodes, in the main shard. Its times are those of the database, so the clocks of the nodes do not matter.

use std::{net::SocketAddr, time::Duration};

use message::id::NodeId;

use super::SharedDatabase;
use crate::{DatabaseError, connection::Connection};

/// Removes the nodes that have been silent for an hour.
const FORGET: &str = "DELETE FROM node WHERE seen < now() - interval '1 hour'";

/// Registers a returning node. A node at the address of an earlier one gets its number, and so continues its maintenance job.
const RETURN: &str =
    "UPDATE node SET process = $2, seen = now(), report = '' WHERE address = $1 RETURNING number";

const ENTER: &str = "WITH next AS (UPDATE shard SET last_node = last_node % 65535 + 1 RETURNING last_node)
    INSERT INTO node (number, address, process) SELECT last_node, $1, $2 FROM next ON CONFLICT DO NOTHING RETURNING number";

const REPORT: &str = "INSERT INTO node (number, address, process, report) VALUES ($1, $2, $3, $4)
    ON CONFLICT (number) DO UPDATE SET seen = now(), report = excluded.report WHERE node.process = excluded.process";

const ALL: &str =
    "SELECT number, address, process, report, extract(epoch FROM now() - seen)::float8 AS silent
    FROM node ORDER BY number";

/// A node that is running, or was within the last hour.
#[derive(Clone, Debug)]
pub struct NodeRow {
    /// The node's number, which is part of the ids that the node makes.
    pub number: NodeId,
    /// The address at which the other nodes reach this node.
    pub address: SocketAddr,
    /// The random number of the node's process.
    pub process: i64,
    /// The node's latest report about itself; empty while it starts.
    pub report: String,
    /// The time since the node's latest report.
    pub silent_for: Duration,
}

impl SharedDatabase {
    /// Enters a process in the table, and returns the number of its node. Blocks.
    ///
    /// # Errors
    /// If the database does not answer.
    pub fn register(&self, address: SocketAddr, process: i64) -> Result<NodeId, DatabaseError> {
        let address = address.to_string();
        self.on_follower(async |connection| {
            connection.execute(FORGET).await?;
            let mut found = connection.query(RETURN, &[&address, &process]).await?.pop();
            loop {
                if let Some(row) = found {
                    return Ok(NodeId::new(row.try_get::<_, i32>(0)? as u16));
                }
                found = connection.query(ENTER, &[&address, &process]).await?.pop();
            }
        })
    }

    /// Saves the report of a node unless another process has its number now, and returns all nodes. Blocks.
    ///
    /// # Errors
    /// If the database does not answer.
    pub fn report(&self, own: &NodeRow) -> Result<Vec<NodeRow>, DatabaseError> {
        let connect = async {
            let connection = self.connector.connect().await?;
            // Reports need not be durable: the next report replaces one that is lost.
            connection.execute("SET synchronous_commit = off").await?;
            Ok(connection)
        };

        self.on(&self.reporter, connect, async |connection| {
            let number = i32::from(own.number.get());
            connection
                .query(
                    REPORT,
                    &[&number, &own.address.to_string(), &own.process, &own.report],
                )
                .await?;
            let mut nodes = all(connection).await?;

            if nodes
                .extract_if(.., |node| node.silent_for > Duration::from_hours(1))
                .count()
                > 0
            {
                connection.execute(FORGET).await?;
            }
            Ok(nodes)
        })
    }
}

async fn all(connection: &Connection) -> Result<Vec<NodeRow>, DatabaseError> {
    let mut nodes = Vec::new();
    for row in connection.query(ALL, &[]).await? {
        nodes.push(NodeRow {
            number: NodeId::new(row.try_get::<_, i32>("number")? as u16),
            address: row
                .try_get::<_, &str>("address")?
                .parse()
                .map_err(DatabaseError::unusable)?,
            process: row.try_get("process")?,
            report: row.try_get("report")?,
            silent_for: Duration::try_from_secs_f64(row.try_get("silent")?).unwrap_or_default(),
        });
    }
    Ok(nodes)
}
