//! The members of a cluster and their shared settings. Which members may vote is stored in the replicated log instead.

use std::net::SocketAddr;

use std::collections::BTreeMap;

use message::{id::NodeId, time::Timestamp};
use serde::{Deserialize, Serialize};

/// The members of a cluster, and the certificate authority and tokens that admit new members. A standalone server ignores this
/// record.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// The certificate of the cluster's certificate authority, in PEM.
    pub authority: String,
    /// The private key of the cluster's certificate authority, in PEM.
    pub authority_key: String,
    /// The cluster's format level: the newest version of the stored data format that nodes may write. All members support this
    /// version.
    pub format_level: u32,
    /// The highest node number that was ever assigned. Numbers are never reused.
    pub last_number: u16,
    /// The members, sorted by node number.
    pub members: Vec<ClusterMember>,
    /// The tokens with which nodes can join.
    pub tokens: Vec<StoredJoinToken>,
}

impl Roster {
    /// Returns the member with this node number.
    #[must_use]
    pub fn member(&self, number: NodeId) -> Option<&ClusterMember> {
        self.members.iter().find(|member| member.number == number)
    }

    /// Whether this node number was assigned, but its node is no longer a member.
    #[must_use]
    pub fn is_removed(&self, number: NodeId) -> bool {
        number.get() <= self.last_number && self.member(number).is_none()
    }
}

/// A node of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterMember {
    /// The node's number, which is part of its certificate and of the ids that it generates.
    pub number: NodeId,
    /// The node's name for administrators.
    pub name: String,
    /// The address at which the other nodes reach this node.
    pub address: SocketAddr,
    /// Whether an administrator wants the node active, draining or removed.
    pub mode: MemberMode,
}

/// The mode that an administrator has set for a cluster member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberMode {
    /// The node serves clients.
    Active,
    /// The node replicates and votes, but takes no new client sessions.
    Draining,
    /// The cluster's leader is to remove the node.
    Leaving,
}

/// A token with which nodes can join the cluster.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredJoinToken {
    /// The hash of the token's secret.
    pub hash: [u8; 32],
    /// When the token expires.
    pub expires: Timestamp,
    /// How many more nodes the token admits.
    pub joins: u32,
}

/// The part of the configuration that all members share.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedSettings {
    /// Values in TOML, by the name of the setting.
    pub values: BTreeMap<String, String>,
    /// Certificates for listeners, by section of the configuration: `tls` or `certificates.NAME`.
    pub certificates: BTreeMap<String, SharedCertificate>,
}

/// A TLS certificate that one cluster member has read from its files, and shares with the others.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedCertificate {
    /// The member that has read the certificate from its files.
    pub node: NodeId,
    /// The certificate and its chain in PEM.
    pub chain: Vec<u8>,
    /// The private key in PEM.
    pub key: Vec<u8>,
}
