//! Edges: rented servers that lend their public IP address to this server.

use std::net::{IpAddr, SocketAddr};

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

/// An edge: a rented server that lends its public IP address to this server. The record is created when the edge is invited,
/// before it has joined.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Edge {
    /// The address to which this server connects to reach the edge, the rented server that lends its public IP address.
    pub address: SocketAddr,
    /// The private key and certificate with which this server authenticates to this edge (a rented front server). They are used
    /// for no other edge.
    pub key: LinkKey,
    /// The names of the configured listeners whose ports the edge (a rented front server) opens on behalf of this server. An
    /// empty list means all listeners that are bound to the wildcard address.
    pub listeners: Vec<String>,
    /// Whether the edge (a rented front server) has only been invited, or has used its invitation and joined.
    pub standing: EdgeStanding,
    /// The public IP addresses that the edge (a rented front server) lends to this server; empty until the edge has joined.
    pub public_addresses: Vec<IpAddr>,
}

/// Whether an edge (a rented front server) has used its invitation yet, which decides how this server authenticates the edge.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum EdgeStanding {
    /// The edge (a rented front server) has not joined yet, and authenticates with the token of its invitation.
    Invited {
        /// The secret in the invitation token.
        secret: [u8; 16],
        /// The time from which the invitation token is refused.
        expires: Timestamp,
    },
    /// The edge (a rented front server) has joined, and authenticates with its certificate.
    Joined {
        /// The BLAKE3 hash of the certificate.
        fingerprint: [u8; 32],
    },
}

/// The private key and certificate with which one side authenticates on the TLS link between this server and an edge (a rented
/// front server).
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LinkKey {
    /// The private key, in PEM.
    pub private_key: String,
    /// The self-signed certificate, in PEM.
    pub certificate: String,
}

impl Edge {
    /// Creates the record of an edge (a rented front server) whose public IP addresses are not known yet.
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

    /// Whether the invitation for this edge (a rented front server) has expired without being used.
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
