//! Keys of edges. All are those of the whole server: use [`SYSTEM_TENANT`](super::SYSTEM_TENANT).

use super::{Table, tables};
use crate::record::edge::Edge;

tables! {
    /// By the IP address of the link.
    EDGES: Table<String, Edge> = (Spool, b'G');
}
