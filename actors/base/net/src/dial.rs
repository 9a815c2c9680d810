//! Connects to an address of another server.

use std::{
    fmt::Debug,
    io::{self, ErrorKind},
    net::{IpAddr, SocketAddr},
    path::Path,
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpSocket, UnixStream},
    time::timeout,
};

/// How long a server may take to accept a connection.
const CONNECT_TIME: Duration = Duration::from_secs(20);

/// An open connection: of TCP, or to a Unix socket.
pub type Socket = Box<dyn SocketStream>;

/// The traits that a stream needs to be used as a [`Socket`].
pub trait SocketStream: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin {}

impl<S: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin> SocketStream for S {}

/// Connects to `to` from one of the local addresses in `sources`. If `sources` is empty, the system chooses.
///
/// # Errors
/// Fails with the system's error, or when the connection times out.
pub async fn dial(to: SocketAddr, sources: &[IpAddr]) -> io::Result<Socket> {
    let socket = match to {
        SocketAddr::V4(_) => TcpSocket::new_v4(),
        SocketAddr::V6(_) => TcpSocket::new_v6(),
    }?;
    if !sources.is_empty() {
        let source = sources.iter().find(|source| source.is_ipv4() == to.is_ipv4());
        let source = source.ok_or_else(|| {
            let why = "no source address has this version of the Internet Protocol";
            io::Error::new(ErrorKind::AddrNotAvailable, why)
        })?;
        socket.bind(SocketAddr::new(*source, 0))?;
    }
    let Ok(connected) = timeout(CONNECT_TIME, socket.connect(to)).await else {
        return Err(io::Error::new(ErrorKind::TimedOut, "no answer"));
    };
    let stream = connected?;
    stream.set_nodelay(true)?;
    Ok(Box::new(stream))
}

/// Connects to a Unix socket.
pub async fn dial_socket(path: &Path) -> io::Result<Socket> {
    match UnixStream::connect(path).await {
        Ok(stream) => Ok(Box::new(stream)),
        Err(why) => Err(io::Error::new(why.kind(), format!("{}: {why}", path.display()))),
    }
}
