//! The state of each edge, for `edge list` and `today`.

use std::net::IpAddr;

use message::Timestamp;
use operation_schema::{Problem, Time};
use runtime::admin::AdminContext;
use schemars::JsonSchema;
use serde::Serialize;
use store::record::edge::{Edge, EdgeStanding};

use super::{Edges, peer::PeerState, records};
use crate::link::MAX_CLIENTS;

/// This many consecutive clients without a public address suggest that the edge does not see its clients' real addresses.
const SUSPICIOUS_PRIVATE_CLIENTS: u32 = 3;

/// How an edge stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum EdgeState {
    /// Its token has not been used yet.
    Invited,
    /// Its token was not used in time.
    Expired,
    /// The link works.
    Connected,
    /// There is no link.
    Disconnected,
}

/// An edge.
#[derive(Debug, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct EdgeRow {
    /// The address at which this server connects to it.
    #[schemars(with = "String")]
    pub edge: IpAddr,
    /// "invited" (its token has not been used yet), "expired", "connected" or "disconnected".
    pub state: EdgeState,
    /// When the link came up or was lost; null if the edge has not joined, or the server is stopped.
    pub since: Option<Time>,
    /// The ports that it has opened.
    pub ports: Vec<u16>,
    /// Its addresses, which the host name of this server needs in DNS.
    #[schemars(with = "Vec<String>")]
    pub addresses: Vec<IpAddr>,
    /// Open connections of clients and other servers.
    pub clients: usize,
    /// The time of the last heartbeat there and back.
    pub round_trip_ms: Option<u64>,
    /// Why there is no link, or why a port is not open.
    pub error: Option<String>,
}

/// All edges, in the order in which outgoing mail tries them.
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn list(context: &AdminContext) -> Result<Vec<EdgeRow>, Problem> {
    let now = context.clock.timestamp();
    let running = context.service::<Edges>().ok();

    let mut rows = Vec::new();
    for record in records::all(context).await? {
        let mut row = EdgeRow::of(&record, now);
        if let Some(peer) = running.and_then(|edges| edges.peer(row.edge)) {
            row.add_link(&peer.state.lock());
        } else if context.cluster.is_some() {
            row.error = Some("a node of a cluster cannot use an edge".to_owned());
        } else if running.is_none() {
            row.error = Some("this server is stopped".to_owned());
        }
        rows.push(row);
    }
    Ok(rows)
}

impl EdgeRow {
    fn of(record: &Edge, now: Timestamp) -> Self {
        let state = match record.standing {
            EdgeStanding::Invited { .. } if record.has_expired(now) => EdgeState::Expired,
            EdgeStanding::Invited { .. } => EdgeState::Invited,
            _ => EdgeState::Disconnected,
        };
        Self {
            edge: record.address.ip(),
            state,
            since: None,
            ports: Vec::new(),
            addresses: record.public_addresses.clone(),
            clients: 0,
            round_trip_ms: None,
            error: None,
        }
    }

    fn add_link(&mut self, peer: &PeerState) {
        if self.state == EdgeState::Disconnected {
            self.since = Some(peer.since.into());
        }
        let Some(link) = &peer.link else {
            let port = peer.record.address.port();
            self.error = peer.error.as_ref().map(|error| format!("port {port}: {error}"));
            return;
        };

        let mut errors = Vec::new();
        for port in &link.ports {
            match &port.error {
                None => self.ports.push(port.number),
                Some(error) => errors.push(format!("port {} is not open: {error}", port.number)),
            }
        }
        if self.addresses.is_empty() {
            errors.push("it has no known public address: add it by that".to_owned());
        }
        if peer.private_clients >= SUSPICIOUS_PRIVATE_CLIENTS {
            errors.push(format!(
                "its last {} clients had private addresses, and were refused: a proxy or a container's network must not hide them",
                peer.private_clients
            ));
        }
        if let Some(server) = peer.cannot_reach {
            errors.push(format!(
                "it has not reached the mail server {server}, which another edge has: its provider may block port 25"
            ));
        }
        if link.clients >= MAX_CLIENTS {
            errors.push(format!("it has {MAX_CLIENTS} clients, and refuses further ones"));
        }
        if link.ports.is_empty() {
            errors.push("this server has no listener to open there".to_owned());
        }

        self.state = EdgeState::Connected;
        self.ports.sort_unstable();
        self.clients = link.clients;
        self.round_trip_ms = Some(link.round_trip.as_millis() as u64);
        self.error = Some(errors.join("; ")).filter(|errors| !errors.is_empty());
    }
}
