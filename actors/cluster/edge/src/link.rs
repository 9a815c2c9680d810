//! Many streams on one connection, by [yamux](https://github.com/hashicorp/yamux/blob/master/spec.md).
//!
//! A slow reader stops only its own stream, because each has its own window. A fast stream cannot fill the queues of the network:
//! its window does not grow, and the streams take turns.

use std::{
    convert::Infallible,
    future::poll_fn,
    io,
    task::{Context, Poll},
    time::Duration,
};

use socket2::SockRef;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream, duplex, split},
    net::TcpStream,
    sync::{mpsc, oneshot},
};
use tokio_util::compat::{Compat, FuturesAsyncReadCompatExt as _, TokioAsyncReadCompatExt as _};
use yamux::{Config, Connection, DEFAULT_CREDIT, Mode};

use crate::wire::{closed, within};

/// The most client connections on one edge.
pub(crate) const MAX_CLIENTS: usize = 8192;

/// The most connections from one edge to other mail servers.
pub(crate) const MAX_OUTGOING: usize = 1024;

/// The most streams on a link. Beyond this, yamux ends the link. Both sides close streams above their own limits, and this number
/// leaves room for those streams.
const MAX_STREAMS: usize = 2 * MAX_OUTGOING + MAX_CLIENTS;

/// A link on which nothing has arrived for this long counts as dead, because a NAT drops a connection silently.
const SILENCE_LIMIT: Duration = Duration::from_secs(15);

/// The size of each buffer in front of the socket. It is small, because buffered bytes delay the next command of every session.
const BUFFER_BYTES: usize = 32 << 10;

/// The bytes of one connection.
pub(crate) type Stream = Compat<yamux::Stream>;

type Multiplexer = Connection<Compat<DuplexStream>>;

/// Opens streams on a link.
#[derive(Clone)]
pub(crate) struct Opener(mpsc::UnboundedSender<oneshot::Sender<Stream>>);

impl Opener {
    pub(crate) async fn open(&self) -> io::Result<Stream> {
        let (reply, stream) = oneshot::channel();
        self.0.send(reply).map_err(|_| closed())?;
        stream.await.map_err(|_| closed())
    }
}

/// A multiplexed connection between the mail server (home) and an edge. Its streams move data only while it [runs](Self::run), and end
/// when it is dropped.
pub(crate) struct Link {
    mode: Mode,
    requests: mpsc::UnboundedReceiver<oneshot::Sender<Stream>>,
    /// A request for a new stream, which waits until the other side has accepted the earlier streams.
    waiting: Option<oneshot::Sender<Stream>>,
}

/// Sets the options of the link's socket.
pub(crate) fn prepare(socket: &TcpStream) -> io::Result<()> {
    socket.set_nodelay(true)?;
    // Limit unsent data in the kernel. Otherwise megabytes of a download queue up there, and no other stream can overtake them.
    SockRef::from(socket).set_tcp_notsent_lowat(BUFFER_BYTES as u32)
}

impl Link {
    pub(crate) fn new(mode: Mode) -> (Self, Opener) {
        let (sender, requests) = mpsc::unbounded_channel();
        let link = Self {
            mode,
            requests,
            waiting: None,
        };
        (link, Opener(sender))
    }

    /// Runs until the link fails. `accept` gets each stream that the other side opens.
    pub(crate) async fn run(
        mut self,
        socket: impl AsyncRead + AsyncWrite,
        mut accept: impl FnMut(Stream),
    ) -> io::Result<Infallible> {
        let mut config = Config::default();
        config.set_max_connection_receive_window(None);
        config.set_max_num_streams(MAX_STREAMS);
        config.set_max_connection_receive_window(Some(MAX_STREAMS * DEFAULT_CREDIT as usize));

        // yamux flushes after each frame. The pipe collects the frames of all streams for one write to the socket.
        let (near_end, far_end) = duplex(BUFFER_BYTES);
        let mut multiplexer = Connection::new(near_end.compat(), config, self.mode);
        let (from_pipe, to_pipe) = split(far_end);
        let (from_socket, to_socket) = split(socket);

        tokio::select! {
            biased;
            failed = pump(from_socket, to_pipe) => failed,
            error = poll_fn(|context| self.poll(context, &mut multiplexer, &mut accept)) => Err(error),
            failed = pump(from_pipe, to_socket) => failed,
        }
    }

    fn poll(
        &mut self,
        context: &mut Context<'_>,
        multiplexer: &mut Multiplexer,
        accept: &mut impl FnMut(Stream),
    ) -> Poll<io::Error> {
        while let Some(reply) = self.next_request(context) {
            match multiplexer.poll_new_outbound(context) {
                Poll::Ready(Ok(stream)) => drop(reply.send(stream.compat())),
                Poll::Ready(Err(error)) => return Poll::Ready(io::Error::other(error)),
                Poll::Pending => {
                    self.waiting = Some(reply);
                    break;
                }
            }
        }

        loop {
            match std::task::ready!(multiplexer.poll_next_inbound(context)) {
                Some(Ok(stream)) => accept(stream.compat()),
                Some(Err(error)) => return Poll::Ready(io::Error::other(error)),
                None => return Poll::Ready(closed()),
            }
        }
    }

    fn next_request(&mut self, context: &mut Context<'_>) -> Option<oneshot::Sender<Stream>> {
        if self.waiting.is_some() {
            return self.waiting.take();
        }
        match self.requests.poll_recv(context) {
            Poll::Ready(request) => request,
            Poll::Pending => None,
        }
    }
}

/// Copies one direction of the link. Heartbeats see to it that there always is something to copy.
async fn pump(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> io::Result<Infallible> {
    let mut buffer = Vec::with_capacity(BUFFER_BYTES);
    loop {
        within(SILENCE_LIMIT, receive(&mut from, &mut buffer)).await?;
        within(SILENCE_LIMIT, send(&mut to, &buffer)).await?;
    }
}

/// Replaces the content of `buffer` with the next bytes. A link never ends by agreement, so its end is an error.
async fn receive(from: &mut (impl AsyncRead + Unpin), buffer: &mut Vec<u8>) -> io::Result<()> {
    buffer.clear();
    match from.read_buf(buffer).await {
        Ok(0) => Err(closed()),
        Ok(_) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(closed()),
        Err(error) => Err(error),
    }
}

async fn send(to: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    to.write_all(bytes).await?;
    to.flush().await
}
