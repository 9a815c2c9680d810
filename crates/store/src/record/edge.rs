//! Edges: rented servers that lend their public IP address to this server.

use std::net::{IpAddr, SocketAddr};

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

/// An edge: a rented server that lends its public IP address to this server. The record is created when the edge is invited,
/// before it has joined.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Edge {
    /// The address to which this server connects to reach the edge.
    pub address: SocketAddr,
    /// The key with which this server authenticates to this edge. The key is used for no other edge.
    pub key: LinkKey,
    /// The names of the listeners to open on the edge. An empty list means the listeners that listen on all addresses.
    pub listeners: Vec<String>,
    /// Whether the edge is only invited or has joined.
    pub standing: EdgeStanding,
    /// The public IP addresses of the edge; empty until the edge has joined.
    pub public_addresses: Vec<IpAddr>,
}

/// Whether an edge has joined, which decides how this server authenticates it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum EdgeStanding {
    /// The edge has not joined yet, and authenticates with the token of its invitation.
    Invited {
        /// The secret in the invitation token.
        secret: [u8; 16],
        /// The time from which the invitation token is refused.
        expires: Timestamp,
    },
    /// The edge has joined, and authenticates with its certificate.
    Joined {
        /// The BLAKE3 hash of the certificate.
        fingerprint: [u8; 32],
    },
}

/// The key and certificate with which one side of a link to an edge authenticates.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LinkKey {
    /// The private key, in PEM.
    pub private_key: String,
    /// The self-signed certificate, in PEM.
    pub certificate: String,
}

impl Edge {
    /// Creates the record of an edge whose public addresses are not known yet.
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

    /// Whether the edge's invitation has expired without being used.
    #[must_use]
    pub fn has_expired(&self, now: Timestamp) -> bool {
        matches!(self.standing, EdgeStanding::Invited { expires, .. } if expires <= now)
    }
}

impl LinkKey {
    /// Combines a private key and its certificate, both in PEM.
    #[must_use]
    pub const fn new(private_key: String, certificate: String) -> Self {
        Self {
            private_key,
            certificate,
        }
    }
}
