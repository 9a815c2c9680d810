//! A TLS connection to another node, and its frames: the length in four bytes, a status in one, and the payload.

use std::{
    io::{self, ErrorKind},
    net::{Shutdown, SocketAddr},
    sync::Arc,
    time::Duration,
};

use bytes::{Buf, BufMut as _, Bytes};
use rustls::{ClientConfig, ServerConfig, pki_types::ServerName};
use socket2::{SockRef, Socket, TcpKeepalive};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

/// The largest frame, in bytes, for greetings, heartbeats, requests to join, their answers, and errors.
pub(crate) const MAX_SMALL_FRAME: usize = 64 << 10;

/// The timeout for the TLS handshake and the first frame.
pub(crate) const HANDSHAKE_LIMIT: Duration = Duration::from_secs(5);

/// A node that does not answer for this long counts as unreachable.
pub(crate) const SILENCE_LIMIT: Duration = Duration::from_secs(5);

/// The time for TCP to connect: enough to repeat one lost SYN. After that a new attempt is faster than the kernel's backoff.
const CONNECT_LIMIT: Duration = Duration::from_millis(1500);

/// The size of the read buffer. Without it, rustls would read only 4 KiB with each system call.
const READ_BUFFER: usize = 64 << 10;

/// The status byte of a frame with a normal payload.
pub(crate) const OK: u8 = 0;
/// The status byte of a frame whose payload is an error message.
pub(crate) const FAILED: u8 = 1;

/// What a stream is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Raft,
    Heartbeat,
    Actors,
    Snapshot,
    Join,
}

impl Purpose {
    pub(crate) const ALL: [Self; 5] = [
        Self::Raft,
        Self::Heartbeat,
        Self::Actors,
        Self::Snapshot,
        Self::Join,
    ];

    /// The stream's protocol name in ALPN (RFC 7301), with the version of its protocol.
    pub(crate) const fn alpn(self) -> &'static [u8] {
        match self {
            Self::Raft => b"angarium-raft/1",
            Self::Heartbeat => b"angarium-heartbeat/1",
            Self::Actors => b"angarium-actors/1",
            Self::Snapshot => b"angarium-snapshot/1",
            Self::Join => b"angarium-join/1",
        }
    }
}

/// A handle that closes a connection while any task reads or writes it. Dropping the handle closes the connection, too.
pub(crate) struct Closer(Socket);

impl Closer {
    pub(crate) fn close(&self) {
        // The error is ignored: `shutdown` fails if the connection is closed already.
        let _ = self.0.shutdown(Shutdown::Both);
    }
}

impl Drop for Closer {
    fn drop(&mut self) {
        self.close();
    }
}

/// A connection to another node. It cannot be used any more after a call that failed or was cancelled.
pub struct PeerStream {
    pub(crate) tls: Box<TlsStream<BufReader<TcpStream>>>,
    pub(crate) closer: Arc<Closer>,
}

impl PeerStream {
    /// Connects to a server that has this name in its certificate.
    pub(crate) async fn connect(
        address: SocketAddr,
        name: &str,
        mut config: ClientConfig,
        purpose: Purpose,
    ) -> io::Result<Self> {
        config.alpn_protocols = vec![purpose.alpn().to_vec()];
        let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
        let socket = prepare(timeout(CONNECT_LIMIT, TcpStream::connect(address)).await??)?;
        let handshake = TlsConnector::from(Arc::new(config)).connect(name, socket);
        Self::new(handshake.await?.into())
    }

    pub(crate) async fn accept(socket: TcpStream, config: Arc<ServerConfig>) -> io::Result<(Self, Purpose)> {
        let tls = TlsAcceptor::from(config).accept(prepare(socket)?).await?;
        let name = tls.get_ref().1.alpn_protocol();
        let purpose = Purpose::ALL.into_iter().find(|it| Some(it.alpn()) == name);
        let purpose = purpose.ok_or_else(|| io::Error::other("the client has named no protocol"))?;
        Ok((Self::new(tls.into())?, purpose))
    }

    fn new(tls: TlsStream<BufReader<TcpStream>>) -> io::Result<Self> {
        Ok(Self {
            closer: Arc::new(Closer(SockRef::from(tls.get_ref().0.get_ref()).try_clone()?)),
            tls: Box::new(tls),
        })
    }

    /// Sends a frame.
    pub async fn send(&mut self, payload: &[u8]) -> io::Result<()> {
        self.write(OK, payload).await
    }

    /// Receives a frame. A frame above the limit is an error, and is not read.
    pub async fn receive(&mut self, max_octets: usize) -> io::Result<Bytes> {
        self.receive_answer(max_octets).await?
    }

    pub(crate) async fn send_answer(&mut self, answer: io::Result<Bytes>) -> io::Result<()> {
        match answer {
            Ok(payload) => self.write(OK, &payload).await,
            Err(why) => self.write(FAILED, why.to_string().as_bytes()).await,
        }
    }

    /// Receives the answer to a call. The inner error was sent by the other node, and leaves the stream usable.
    pub(crate) async fn receive_answer(&mut self, max_octets: usize) -> io::Result<io::Result<Bytes>> {
        let mut header = [0; 5];
        self.tls
            .read_exact(&mut header)
            .await
            .map_err(|why| match why.kind() {
                ErrorKind::UnexpectedEof => closed(),
                _ => why,
            })?;
        let [length @ .., status] = header;
        let length = u32::from_be_bytes(length) as usize;
        check_size(length, if status == OK { max_octets } else { MAX_SMALL_FRAME })?;
        let mut payload = Vec::with_capacity(length).limit(length);
        while payload.has_remaining_mut() {
            if self.tls.read_buf(&mut payload).await? == 0 {
                return Err(closed());
            }
        }
        Ok(answer_of(status, payload.into_inner()))
    }

    /// Waits until the other node closes the stream or sends something. It may be cancelled.
    pub(crate) async fn interrupted(&mut self) {
        let _ = self.tls.fill_buf().await;
    }

    async fn write(&mut self, status: u8, payload: &[u8]) -> io::Result<()> {
        let [a, b, c, d] = u32::try_from(payload.len())
            .map_err(io::Error::other)?
            .to_be_bytes();
        let header = [a, b, c, d, status];
        self.tls
            .write_all_buf(&mut Buf::chain(header.as_slice(), payload))
            .await?;
        self.tls.flush().await
    }
}

fn prepare(socket: TcpStream) -> io::Result<BufReader<TcpStream>> {
    socket.set_nodelay(true)?;
    // TCP keepalive ends connections that the other node has given up during a partition.
    let keepalive = TcpKeepalive::new()
        .with_time(SILENCE_LIMIT)
        .with_interval(SILENCE_LIMIT);
    SockRef::from(&socket).set_tcp_keepalive(&keepalive)?;
    Ok(BufReader::with_capacity(READ_BUFFER, socket))
}

pub(crate) fn answer_of(status: u8, payload: Vec<u8>) -> io::Result<Bytes> {
    match status {
        OK => Ok(payload.into()),
        _ => Err(io::Error::other(String::from_utf8_lossy(&payload))),
    }
}

pub(crate) fn check_size(octets: usize, limit: usize) -> io::Result<()> {
    if octets > limit {
        let why = format!("a message of {octets} octets exceeds the limit of {limit}");
        return Err(io::Error::new(ErrorKind::InvalidData, why));
    }
    Ok(())
}

pub(crate) fn closed() -> io::Error {
    io::Error::new(ErrorKind::UnexpectedEof, "the connection was closed")
}
