//! Edges: rented servers that lend their public address to this one.

use std::net::{IpAddr, SocketAddr};

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

/// An edge, from its invitation on.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Edge {
    /// Where this server connects to.
    pub address: SocketAddr,
    /// With this key this server proves itself to this edge, and to no other.
    pub key: LinkKey,
    /// The names of those to open there; if there are none, those that listen on all addresses.
    pub listeners: Vec<String>,
    /// Whether it has joined.
    pub standing: EdgeStanding,
    /// Those at which the world sees it; none until it has joined.
    pub public_addresses: Vec<IpAddr>,
}

/// How an edge is recognised.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum EdgeStanding {
    /// By its token.
    Invited {
        /// The secret in the token.
        secret: [u8; 16],
        /// From then on the token is refused.
        expires: Timestamp,
    },
    /// By its certificate.
    Joined {
        /// The BLAKE3 hash of the certificate.
        fingerprint: [u8; 32],
    },
}

/// What one side of a link proves itself with.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LinkKey {
    /// In PEM.
    pub private_key: String,
    /// Self-signed, in PEM.
    pub certificate: String,
}

impl Edge {
    /// One whose public addresses are not known yet.
    #[must_use]
    pub const fn new(
        address: SocketAddr,
        key: LinkKey,
        listeners: Vec<String>,
        standing: EdgeStanding,
    ) -> Self {
        Self {
            address,
            key,
            listeners,
            standing,
            public_addresses: Vec::new(),
        }
    }

    /// Whether its token was not used in time.
    #[must_use]
    pub fn has_expired(&self, now: Timestamp) -> bool {
        matches!(self.standing, EdgeStanding::Invited { expires, .. } if expires <= now)
    }
}

impl LinkKey {
    /// Both are in PEM.
    #[must_use]
    pub const fn new(private_key: String, certificate: String) -> Self {
        Self {
            private_key,
            certificate,
        }
    }
}
