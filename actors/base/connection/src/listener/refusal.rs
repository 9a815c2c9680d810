//! Refuses connections: one write to the client, and log messages at a limited rate, so that a flood costs little.

use std::{
    io::Write as _,
    net::{IpAddr, Shutdown},
    time::Duration,
};

use limits::Exceeded;
use parking_lot::Mutex;
use telemetry::LIMITS_REFUSED_ROOM;
use tokio::net::TcpStream;

use crate::log_rate::LogRate;

/// The shortest time between two log messages about refused connections.
const LOG_EVERY: Duration = Duration::from_secs(10);

/// What a protocol replies to refused clients; complete lines.
#[derive(Clone, Copy, Debug, Default)]
pub struct RefusalReplies {
    /// A connection limit or rate limit is reached.
    pub too_busy: &'static [u8],
    /// The address is banned.
    pub banned: &'static [u8],
    /// The listener is closing, or this node of a cluster is not ready.
    pub unavailable: &'static [u8],
}

/// Why a connection was refused.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(super) enum RefusalReason {
    /// The connection limit of the listener or the server is reached.
    #[error("too many connections")]
    ConnectionLimit,
    /// The client exceeds a limit for its address, or is banned.
    #[error(transparent)]
    Client(Exceeded),
    /// The listener is closing.
    #[error("the listener is closing")]
    Closing,
}

impl RefusalReplies {
    /// Refuses a client in the same way as a closing listener, so that it tries another node.
    pub fn refuse_unready(self, stream: TcpStream) {
        self.refuse(stream, RefusalReason::Closing);
    }

    /// Writes the refusal and closes the connection. This never blocks: the send buffer of a new socket has room for a line.
    pub(super) fn refuse(self, stream: TcpStream, why: RefusalReason) {
        let Ok(mut stream) = stream.into_std() else {
            return;
        };
        let reply = match why {
            RefusalReason::Client(Exceeded::Banned) => self.banned,
            RefusalReason::Client(_) | RefusalReason::ConnectionLimit => self.too_busy,
            RefusalReason::Closing => self.unavailable,
        };
        drop(stream.write(reply));
        drop(stream.shutdown(Shutdown::Write));
    }
}

/// Counts refused connections and logs them.
pub(super) struct RefusalLog(Mutex<RefusalCount>);

struct RefusalCount {
    refused: u64,
    rate: LogRate,
}

impl RefusalLog {
    pub(super) fn new() -> Self {
        Self(Mutex::new(RefusalCount {
            refused: 0,
            rate: LogRate::new(1, LOG_EVERY),
        }))
    }

    pub(super) fn add(&self, peer: IpAddr, why: RefusalReason) {
        if matches!(why, RefusalReason::ConnectionLimit) {
            LIMITS_REFUSED_ROOM.count(1);
        }
        let mut count = self.0.lock();
        count.refused += 1;
        let Some(refused) = count.rate.admit() else {
            return;
        };
        drop(count);
        tracing::warn!(target: "angarium::security", %peer, %why, count = refused, "connections refused; peer and why are of the last one");
    }

    pub(super) fn refused(&self) -> u64 {
        self.0.lock().refused
    }
}
