//! Keys of the records of edges, which are rented servers that lend their public IP address to this server. The records belong to
//! the whole server, so use [`SYSTEM_TENANT`](super::SYSTEM_TENANT).

use super::{Table, tables};
use crate::record::edge::Edge;

tables! {
    /// The edges (rented servers that lend their public IP address to this server), by the IP address at which this server
    /// connects to them.
    EDGES: Table<String, Edge> = (Spool, b'G');
}
