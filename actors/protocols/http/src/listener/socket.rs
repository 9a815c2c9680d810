//! What HTTP/1 and HTTP/2 have in common: the socket that hyper gets, and how long hyper may keep it.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::oneshot,
};

use super::{GRACE, State};

/// The largest header of a request, and the most output that waits for a response, in bytes.
pub(super) const MAX_BUFFER: u32 = 32 << 10;

/// Answers requests until the client is too slow or the listener ends. Requests in progress are then still completed.
pub(super) async fn drive<C: Future<Output = hyper::Result<()>>>(
    mut connection: Pin<&mut C>,
    shut_down: fn(Pin<&mut C>),
    state: &State,
) -> io::Result<()> {
    let limit = state.listener.site.load().config.web.timeout;
    tokio::select! {
        biased;
        ended = &mut connection => return outcome(ended, state),
        () = state.activity.stalled(limit) => {}
        () = state.activity.draining() => {}
    }
    shut_down(connection.as_mut());
    tokio::select! {
        biased;
        ended = connection => outcome(ended, state),
        () = state.activity.stalled(GRACE) => Err(io::ErrorKind::TimedOut.into()),
    }
}

/// Converts hyper's result for a connection. An HTTP/1 client ends a long-polling request by closing the connection, so that is no
/// failure.
fn outcome(ended: hyper::Result<()>, state: &State) -> io::Result<()> {
    match ended {
        Err(why) if why.is_incomplete_message() && state.activity.waiting.is_set() => Ok(()),
        ended => ended.map_err(io::Error::other),
    }
}

pub(super) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Duplex for S {}

type SocketReturn = oneshot::Sender<Box<dyn Duplex>>;

/// The socket while hyper or a WebSocket has it. It returns to the task when it is dropped, so that an upgraded connection
/// still counts for the limits. Its input ends when the task does.
pub(super) struct LentSocket {
    lent: Option<(Box<dyn Duplex>, SocketReturn)>,
}

impl LentSocket {
    pub(super) fn new(socket: Box<dyn Duplex>, back: SocketReturn) -> Self {
        Self {
            lent: Some((socket, back)),
        }
    }

    fn socket(&mut self) -> io::Result<Pin<&mut Box<dyn Duplex>>> {
        let (socket, _) = self.lent.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        Ok(Pin::new(socket))
    }
}

impl Drop for LentSocket {
    fn drop(&mut self) {
        if let Some((socket, back)) = self.lent.take() {
            drop(back.send(socket));
        }
    }
}

impl AsyncRead for LentSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self
            .lent
            .as_mut()
            .is_some_and(|(_, back)| back.poll_closed(context).is_ready())
        {
            return Poll::Ready(Ok(()));
        }
        self.socket()?.poll_read(context, buffer)
    }
}

impl AsyncWrite for LentSocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.socket()?.poll_write(context, data)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket()?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket()?.poll_shutdown(context)
    }
}
