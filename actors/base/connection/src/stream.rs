//! The socket of a connection, with or without TLS.

use std::{
    cell::RefCell,
    future::poll_fn,
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use message::Timestamp;
use socket2::{SockRef, TcpKeepalive};
use tokio::{
    io::{AsyncRead, AsyncWriteExt, Interest, ReadBuf},
    net::TcpStream,
};
use tokio_rustls::{LazyConfigAcceptor, rustls::server::Acceptor, server::TlsStream};
use x509_parser::{certificate::X509Certificate, prelude::FromDer as _};

use crate::{Handshake, tls::ListenerTls};

/// The most bytes of one read. All connections of a thread share the buffer, so that idle ones have none.
const READ_SIZE: usize = 64 << 10;

thread_local! {
    pub(crate) static READ_BUFFER: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_SIZE]);
}

/// TCP keepalive: the idle time before the first probe, and the interval between probes.
const KEEPALIVE: TcpKeepalive = TcpKeepalive::new()
    .with_time(Duration::from_secs(150))
    .with_interval(Duration::from_secs(15));
/// How long a client may acknowledge nothing while data or probes are sent. The default of Linux is 15 minutes.
#[cfg(target_os = "linux")]
const UNACKNOWLEDGED_LIMIT: Duration = Duration::from_secs(240);

/// Lets the kernel close the connection of a client that is gone, such as a phone that has changed its network.
///
/// # Errors
/// When the options of the socket cannot be set.
pub fn keep_alive(socket: &TcpStream) -> io::Result<()> {
    let socket = SockRef::from(socket);
    // Unix sockets need no keepalive. They carry the clients of an edge (a rented server that relays connections) and of sendmail, and
    // their other end is on this machine.
    if socket.local_addr()?.is_unix() {
        return Ok(());
    }

    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(UNACKNOWLEDGED_LIMIT))?;
    socket.set_tcp_keepalive(&KEEPALIVE)
}

pub(crate) enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
    /// No socket is left, because the TLS handshake has failed.
    Closed,
}

impl Stream {
    /// Reads from the client and appends that to the unread input; `None` when the client has closed its end.
    pub(crate) async fn read(&mut self, unread: &Bytes) -> io::Result<Option<Bytes>> {
        poll_fn(|context| READ_BUFFER.with_borrow_mut(|buffer| self.poll_read(context, buffer, unread))).await
    }

    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut [u8],
        unread: &Bytes,
    ) -> Poll<io::Result<Option<Bytes>>> {
        let mut buffer = ReadBuf::new(buffer);
        ready!(match self {
            Self::Plain(socket) => Pin::new(socket).poll_read(context, &mut buffer),
            Self::Tls(stream) => Pin::new(stream).poll_read(context, &mut buffer),
            Self::Closed => Poll::Ready(Ok(())),
        })?;
        let received = Some(buffer.filled()).filter(|it| !it.is_empty());
        Poll::Ready(Ok(received.map(|it| [unread, it].concat().into())))
    }

    fn socket(&self) -> Option<&TcpStream> {
        match self {
            Self::Plain(socket) => Some(socket),
            Self::Tls(stream) => Some(stream.get_ref().0),
            Self::Closed => None,
        }
    }

    /// Makes the kernel send a delayed ACK now (TCP_QUICKACK). If that fails, the ACK is just sent later.
    pub(crate) fn acknowledge(&self) {
        #[cfg(target_os = "linux")]
        if let Some(socket) = self.socket() {
            drop(SockRef::from(socket).set_tcp_quickack(true));
        }
    }

    /// Whether the client has closed its end, even if there is unread input before that.
    pub(crate) async fn is_disconnected(&self) -> bool {
        let Some(socket) = self.socket() else {
            return true;
        };
        tokio::select! {
            biased;
            ready = socket.ready(Interest::READABLE) => ready.is_ok_and(|ready| ready.is_read_closed()),
            () = std::future::ready(()) => false,
        }
    }

    /// Sends all of `output`.
    pub(crate) async fn write(&mut self, output: &[u8]) -> io::Result<()> {
        match self {
            Self::Plain(socket) => socket.write_all(output).await,
            Self::Tls(stream) => {
                stream.write_all(output).await?;
                stream.flush().await
            }
            Self::Closed => Err(io::ErrorKind::NotConnected.into()),
        }
    }

    /// Accepts a TLS handshake.
    pub(crate) async fn start_tls(&mut self, tls: &ListenerTls) -> io::Result<Handshake> {
        let Self::Plain(socket) = std::mem::replace(self, Self::Closed) else {
            return Err(io::Error::other("the connection uses TLS already"));
        };
        let start = LazyConfigAcceptor::new(Acceptor::default(), socket).await?;
        let (stream, certificate) = tls.accept(start).await?;
        let handshake = Handshake::of(stream.get_ref().1, &certificate);
        *self = Self::Tls(Box::new(stream));
        Ok(handshake)
    }

    /// The end of the validity of the certificate that the client has presented.
    pub(crate) fn client_certificate_expires(&self) -> Option<Timestamp> {
        let Self::Tls(stream) = self else { return None };
        let (_, session) = stream.get_ref();

        let (_, certificate) = X509Certificate::from_der(session.peer_certificates()?.first()?).ok()?;
        let seconds = certificate.validity().not_after.timestamp();
        Some(Timestamp::from_secs(seconds.try_into().ok()?))
    }

    /// Sends the end of the stream.
    pub(crate) async fn close(&mut self) -> io::Result<()> {
        match self {
            Self::Plain(socket) => socket.shutdown().await,
            Self::Tls(stream) => stream.shutdown().await,
            Self::Closed => Ok(()),
        }
    }
}
