//! The messages of the link: JSON after its length in two bytes. Unknown fields are ignored, so the versions may differ.
//!
//! | where | first | answer |
//! |---|---|---|
//! | after the handshake | [`Greeting`] from the edge | an [`Answer`] |
//! | a stream that the edge opens | [`Client`] | an [`Answer`], and then the bytes of the connection |
//! | a stream that home opens | [`Request::Connect`] | the same |
//! | one stream that home opens at the start | [`Request::Heartbeats`], and each [`Heartbeat`] | a [`Report`] for each |

use std::{
    io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// The pause between heartbeats. They also keep the NAT mapping of the link alive.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);

/// How long a side waits for a message that the other sends at once.
pub(crate) const ANSWER_TIME: Duration = Duration::from_secs(15);

/// The most characters of a text from the other side that are kept.
const MAX_TEXT: usize = 255;

#[derive(Serialize, Deserialize)]
pub(crate) enum Greeting {
    Hello {
        /// The proof of the token's secret. Only an edge that has not finished joining sends it.
        proof: Option<[u8; 32]>,
        /// The source addresses of the edge's outgoing mail.
        addresses: Vec<IpAddr>,
    },
    /// The edge already has a working link to another process with the mail server's key.
    Occupied,
}

/// The answer to a request: success, or the reason for the refusal.
pub(crate) type Answer = Result<(), String>;

/// Announces to the mail server (home) that a client has connected to the edge.
#[derive(Serialize, Deserialize)]
pub(crate) struct Client {
    pub(crate) listener: String,
    pub(crate) address: SocketAddr,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    Heartbeats,
    /// Asks the edge to connect to a mail server.
    Connect(SocketAddr),
}

/// A heartbeat from the mail server (home) to the edge. Each heartbeat names all ports, so a reload needs no message of its own, and a
/// port that was in use is tried again.
#[derive(Serialize, Deserialize)]
pub(crate) struct Heartbeat {
    pub(crate) hostname: String,
    pub(crate) ports: Vec<Port>,
    pub(crate) address_limit: AddressLimit,
}

/// How many connections the mail server (home) allows one IP address.
#[derive(Serialize, Deserialize)]
pub(crate) struct AddressLimit {
    /// The most connections of one address; 0 means no limit.
    pub(crate) connections: usize,
    #[serde(default)]
    pub(crate) network: NetworkLimit,
    /// The networks that are exempt from the limits for addresses and for networks.
    pub(crate) exempt: Vec<String>,
}

/// How many connections the mail server (home) allows a network, and the prefix lengths that define a network.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct NetworkLimit {
    /// The most connections of one network; 0 means no limit.
    pub(crate) connections: usize,
    pub(crate) ipv4_prefix: u32,
    pub(crate) ipv6_prefix: u32,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) ports: Vec<PortReport>,
    /// The number of open connections on the edge, including those whose session on the mail server has ended.
    pub(crate) clients: usize,
}

/// A port that the edge is to open.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Port {
    pub(crate) listener: String,
    /// The port number. With 0, the edge chooses.
    pub(crate) number: u16,
    /// Whether the port's clients are mail servers, which understand a 421 in clear text.
    pub(crate) is_for_servers: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PortReport {
    pub(crate) listener: String,
    pub(crate) number: u16,
    /// Why the port is not open; `None` if it is open.
    pub(crate) error: Option<String>,
}

pub(crate) async fn send(to: &mut (impl AsyncWrite + Unpin), message: &impl Serialize) -> io::Result<()> {
    let json = serde_json::to_vec(message)?;
    let length = u16::try_from(json.len()).map_err(io::Error::other)?;
    to.write_all(&[&length.to_be_bytes()[..], &json].concat()).await?;
    to.flush().await
}

/// Reads one message, and no byte beyond it.
pub(crate) async fn receive<M: DeserializeOwned>(from: &mut (impl AsyncRead + Unpin)) -> io::Result<M> {
    let read = async {
        let mut json = vec![0; from.read_u16().await?.into()];
        from.read_exact(&mut json).await?;
        Ok::<_, io::Error>(json)
    };
    let json = read.await.map_err(|error| match error.kind() {
        io::ErrorKind::UnexpectedEof => closed(),
        _ => error,
    })?;

    // Serde's error is dropped, because it would quote untrusted input from the other side.
    serde_json::from_slice(&json).map_err(|_| {
        io::Error::new(
            io::ErrorKind::InvalidData,
            "the other side has sent an unknown message",
        )
    })
}

pub(crate) fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "the link was closed")
}

/// Awaits an exchange, and fails if it takes longer than `limit`.
pub(crate) async fn within<T>(
    limit: Duration,
    exchange: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    match tokio::time::timeout(limit, exchange).await {
        Ok(result) => result,
        Err(_) => Err(io::Error::new(
            io::ErrorKind::TimedOut,
            format!("no answer in {} s", limit.as_secs()),
        )),
    }
}

/// A text from the other side, made fit for a log line, a terminal and a reply of SMTP.
pub(crate) fn plain(text: &str) -> String {
    let characters = text.chars().take(MAX_TEXT);
    characters
        .map(|it| if it.is_ascii_graphic() { it } else { ' ' })
        .collect()
}
