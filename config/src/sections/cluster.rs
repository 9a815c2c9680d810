//! The section `cluster`.

use std::{net::SocketAddr, time::Duration};

use message::DomainName;

use crate::{
    section::section,
    values::{
        byte_size::ByteSize,
        duration::{MINUTE, SECOND},
    },
};

section! {
    /// Replication between the nodes of a cluster. Applies after "angarium cluster init" or "angarium cluster join"; see
    /// docs/operate/cluster.md. Use the same times on all nodes. With store.postgres, only hostnames, address and bind apply.
    pub struct ClusterConfig: Node {
        /// The server.hostname of every node. They get certificates by ACME, and are in MX and SPF records and MTA-STS policies.
        hostnames: Vec<DomainName> = Vec::new() => Shared;

        /// With store.postgres: the IP address and port at which the other nodes reach this one. All nodes that set it serve the
        /// databases together. Without it, one node does.
        address: Option<SocketAddr> = None => Restart;

        /// The IP address and port on which this node listens for the others, if that is not the address at which they reach it.
        bind: Option<SocketAddr> = None => Restart;

        /// How often the leader contacts the other nodes. Must be well above the round-trip time between them.
        heartbeat: Duration = Duration::from_millis(250), Duration::from_millis(20)..=SECOND => Restart;

        /// How long a node waits for the leader before it starts an election. At least two heartbeats.
        election_timeout: Duration = Duration::from_millis(750), Duration::from_millis(100)..=MINUTE => Restart;

        /// How much of the replicated log is kept. A node that has missed more copies the store of another one.
        log_retention: ByteSize = ByteSize::gib(4), ByteSize::mib(1)..=ByteSize::gib(1024) => Restart;
    }
}

section! {
    /// A further database for tenants, beside that of store.postgres, which is the shard "main". All nodes need the same shards.
    pub struct ShardConfig: Node {
        /// The URL of the database, or a reference to it, as for store.postgres. Required.
        postgres: Option<String> = None => Restart;
    }
}
