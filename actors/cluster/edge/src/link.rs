//! Many streams on one connection, by [yamux](https://github.com/hashicorp/yamux/blob/master/spec.md).
//!
//! Two limits apply to a stream. Its receive window, which yamux keeps, bounds the memory for a slow reader, and stops only that
//! stream. The [`pacer`] limits the bytes in flight of all streams together, so that a fast stream cannot fill the queues of the
//! network.

mod pacer;
mod stream;
#[cfg(test)]
mod tests;
mod window;

use std::{
    convert::Infallible,
    future::{pending, poll_fn},
    io,
    sync::{Arc, Weak},
    task::{Context, Poll},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream, duplex, split},
    net::TcpStream,
    sync::{mpsc, oneshot},
};
use tokio_util::compat::{Compat, FuturesAsyncReadCompatExt as _, TokioAsyncReadCompatExt as _};
use yamux::{Config, Connection, DEFAULT_CREDIT, Mode};

use self::pacer::{Pacer, answer_probes};
pub(crate) use self::stream::Stream;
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

/// The bytes by which the receive windows of all streams together may grow. A window starts at 256 KiB, and grows only while its
/// reader keeps up with the line. yamux takes the growth back only when the stream ends.
const WINDOW_GROWTH_BYTES: usize = 64 << 20;

type Multiplexer = Connection<Compat<DuplexStream>>;

/// The protocol on which the two sides of a link have agreed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// The protocol of release 1.1.0. Only receive windows that do not grow keep the queues of the network short.
    FixedWindows,
    /// The first stream that each side opens carries the probes of its [`pacer`], and receive windows grow.
    Paced,
}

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
    protocol: Protocol,
    requests: mpsc::UnboundedReceiver<oneshot::Sender<Stream>>,
    /// A request for a new stream, which waits until the other side has accepted the earlier streams.
    waiting: Option<oneshot::Sender<Stream>>,
    /// The pacer of new streams. Empty with [`Protocol::FixedWindows`].
    pacer: Weak<Pacer>,
    /// Takes the first stream that the other side opens, if that stream carries probes.
    their_probes: Option<oneshot::Sender<yamux::Stream>>,
}

/// Sets the options of the link's socket.
pub(crate) fn prepare(socket: &TcpStream) -> io::Result<()> {
    socket.set_nodelay(true)?;
    // Limit unsent data in the kernel. Otherwise megabytes of a download queue up there, and no other stream can overtake them.
    #[cfg(target_os = "linux")]
    socket2::SockRef::from(socket).set_tcp_notsent_lowat(BUFFER_BYTES as u32)?;
    Ok(())
}

impl Link {
    pub(crate) fn new(mode: Mode, protocol: Protocol) -> (Self, Opener) {
        let (sender, requests) = mpsc::unbounded_channel();
        let link = Self {
            mode,
            protocol,
            requests,
            waiting: None,
            pacer: Weak::new(),
            their_probes: None,
        };
        (link, Opener(sender))
    }

    /// Runs until the link fails. `accept` gets each stream that the other side opens.
    pub(crate) async fn run(
        mut self,
        socket: impl AsyncRead + AsyncWrite,
        mut accept: impl FnMut(Stream),
    ) -> io::Result<Infallible> {
        // yamux flushes after each frame. The pipe collects the frames of all streams for one write to the socket.
        let (near_end, far_end) = duplex(BUFFER_BYTES);
        let mut multiplexer = Connection::new(near_end.compat(), self.config(), self.mode);
        let (from_pipe, to_pipe) = split(far_end);
        let (from_socket, to_socket) = split(socket);

        let pacing = match self.protocol {
            Protocol::FixedWindows => None,
            Protocol::Paced => Some(self.start_pacing(&mut multiplexer).await?),
        };
        let pacing = async {
            match pacing {
                Some(pacing) => pacing.run().await,
                None => pending().await,
            }
        };

        tokio::select! {
            biased;
            failed = pump(from_socket, to_pipe) => failed,
            error = poll_fn(|context| self.poll(context, &mut multiplexer, &mut accept)) => Err(error),
            failed = pump(from_pipe, to_socket) => failed,
            failed = pacing => failed,
        }
    }

    fn config(&self) -> Config {
        let growth = match self.protocol {
            Protocol::FixedWindows => 0,
            Protocol::Paced => WINDOW_GROWTH_BYTES,
        };

        // Each setter checks that the total has room for all streams, so lift the total first.
        let mut config = Config::default();
        config.set_max_connection_receive_window(None);
        config.set_max_num_streams(MAX_STREAMS);
        config.set_max_connection_receive_window(Some(MAX_STREAMS * DEFAULT_CREDIT as usize + growth));
        config
    }

    /// Opens the stream for this side's probes, which must be its first stream.
    async fn start_pacing(&mut self, multiplexer: &mut Multiplexer) -> io::Result<Pacing> {
        let our_probes = poll_fn(|context| multiplexer.poll_new_outbound(context))
            .await
            .map_err(io::Error::other)?;
        let (sender, their_probes) = oneshot::channel();
        let pacer = Arc::new(Pacer::new());

        self.their_probes = Some(sender);
        self.pacer = Arc::downgrade(&pacer);
        Ok(Pacing {
            pacer,
            our_probes,
            their_probes,
        })
    }

    fn poll(
        &mut self,
        context: &mut Context<'_>,
        multiplexer: &mut Multiplexer,
        accept: &mut impl FnMut(Stream),
    ) -> Poll<io::Error> {
        while let Some(reply) = self.next_request(context) {
            match multiplexer.poll_new_outbound(context) {
                Poll::Ready(Ok(stream)) => drop(reply.send(Stream::new(stream, self.pacer.clone()))),
                Poll::Ready(Err(error)) => return Poll::Ready(io::Error::other(error)),
                Poll::Pending => {
                    self.waiting = Some(reply);
                    break;
                }
            }
        }

        loop {
            match std::task::ready!(multiplexer.poll_next_inbound(context)) {
                Some(Ok(stream)) => {
                    // A stream is announced by its first write, so tell the first by its id: 1 from the client, 2 from the server.
                    match self.their_probes.take_if(|_| stream.id().val() <= 2) {
                        Some(sender) => drop(sender.send(stream)),
                        None => accept(Stream::new(stream, self.pacer.clone())),
                    }
                }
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

/// The pacer of a link, and the streams for the probes of both sides.
struct Pacing {
    pacer: Arc<Pacer>,
    our_probes: yamux::Stream,
    their_probes: oneshot::Receiver<yamux::Stream>,
}

impl Pacing {
    async fn run(self) -> io::Result<Infallible> {
        let answering = async {
            let their_probes = self.their_probes.await.map_err(|_| closed())?;
            answer_probes(their_probes.compat()).await
        };
        tokio::select! {
            biased;
            failed = answering => failed,
            failed = self.pacer.run(self.our_probes.compat()) => failed,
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
