//! The members of a cluster and their shared settings. Which members vote is in the replicated log.

use std::net::SocketAddr;

use std::collections::BTreeMap;

use message::{id::NodeId, time::Timestamp};
use serde::{Deserialize, Serialize};

/// The members of a cluster, and what admits new ones. It has no effect in the store of a node alone.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// The certificate of the cluster's authority in PEM.
    pub authority: String,
    /// Its private key in PEM.
    pub authority_key: String,
    /// The newest format that may be written. All members support it.
    pub format_level: u32,
    /// The highest number that a node has had. Numbers are never used again.
    pub last_number: u16,
    /// The members, by number.
    pub members: Vec<ClusterMember>,
    /// The tokens with which nodes can join.
    pub tokens: Vec<StoredJoinToken>,
}

impl Roster {
    /// The member with a number.
    #[must_use]
    pub fn member(&self, number: NodeId) -> Option<&ClusterMember> {
        self.members.iter().find(|member| member.number == number)
    }

    /// Whether this number was given out, and its node is not a member.
    #[must_use]
    pub fn is_removed(&self, number: NodeId) -> bool {
        number.get() <= self.last_number && self.member(number).is_none()
    }
}

/// A node of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterMember {
    /// Its number, which is in its certificate and in the ids that it makes.
    pub number: NodeId,
    /// Its name for administrators.
    pub name: String,
    /// The address at which the others reach it.
    pub address: SocketAddr,
    /// What an administrator has asked of it.
    pub mode: MemberMode,
}

/// What an administrator has asked of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberMode {
    /// It serves clients.
    Active,
    /// It replicates and votes, but takes no new sessions.
    Draining,
    /// The leader is to remove it.
    Leaving,
}

/// A token with which nodes can join.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredJoinToken {
    /// The hash of its secret.
    pub hash: [u8; 32],
    /// When it expires.
    pub expires: Timestamp,
    /// How many more nodes it admits.
    pub joins: u32,
}

/// The part of the configuration that all members share.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedSettings {
    /// Values in TOML, by the name of the setting.
    pub values: BTreeMap<String, String>,
    /// Certificates for listeners, by section: `tls` or `certificates.NAME`.
    pub certificates: BTreeMap<String, SharedCertificate>,
}

/// A certificate that a member has read from its files.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedCertificate {
    /// That member.
    pub node: NodeId,
    /// The certificate and its chain in PEM.
    pub chain: Vec<u8>,
    /// The private key in PEM.
    pub key: Vec<u8>,
}
