//! Calls to a remote actor of another node, with `ractor_cluster`.
//!
//! For each connection the `server` starts a remote actor that knows the client from its certificate. `ractor_cluster` shows every
//! such actor to all nodes and does not say where a message comes from, so the actor takes only messages with the random ticket that
//! its own `client` was given. The library has no limits and does not detect dead nodes: both sides add permits and deadlines.

mod client;
mod server;
mod session;

use std::time::Duration;

use consensus::MAX_MESSAGE_OCTETS;
use ractor::RpcReplyPort;
use ractor_cluster::RactorClusterMessage;
use serde::{Deserialize, Serialize};

pub(crate) use self::{client::RemoteClient, server::serve};

/// The most bytes of unanswered requests on one connection.
const MAX_PENDING_OCTETS: usize = 2 * MAX_MESSAGE_OCTETS;

/// The most unanswered requests on one connection.
const MAX_PENDING: usize = 1024;

/// The longest time that a call may take.
const MAX_CALL_LIMIT: Duration = Duration::from_hours(24);

/// The first frame from the server, before `ractor_cluster` gets the stream.
#[derive(Serialize, Deserialize)]
struct Invitation {
    actor: u64,
    ticket: u128,
}

#[derive(RactorClusterMessage)]
enum RemoteMsg {
    /// Ticket, service, time limit in milliseconds, and request. The last byte of the reply is its status.
    #[rpc]
    Call(u128, String, u64, Vec<u8>, RpcReplyPort<Vec<u8>>),
}

/// The number of bytes that a request counts towards [`MAX_PENDING_OCTETS`]. A minimum size also limits the number of requests.
fn permits(request: &[u8]) -> u32 {
    request
        .len()
        .clamp(MAX_PENDING_OCTETS / MAX_PENDING, MAX_PENDING_OCTETS) as u32
}
