//! A stream of the link, whose writes wait for the [`Pacer`].

use std::{
    io,
    pin::Pin,
    sync::Weak,
    task::{Context, Poll, ready},
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::oneshot,
};
use tokio_util::compat::{Compat, FuturesAsyncReadCompatExt as _};

use super::pacer::{Pacer, TURN_BYTES};

/// The bytes of one connection.
#[derive(Debug)]
pub(crate) struct Stream {
    inner: Compat<yamux::Stream>,
    /// Empty if the link is not paced, or has ended.
    pacer: Weak<Pacer>,
    turn: Turn,
}

/// The right to one write. It excludes no other stream, so a stream that cannot use its turn delays nobody.
#[derive(Debug)]
enum Turn {
    NotAsked,
    Waiting(oneshot::Receiver<()>),
    Granted,
}

impl Stream {
    pub(super) fn new(inner: yamux::Stream, pacer: Weak<Pacer>) -> Self {
        Self {
            inner: inner.compat(),
            pacer,
            turn: Turn::NotAsked,
        }
    }

    fn poll_turn(&mut self, context: &mut Context<'_>, bytes: usize) -> Poll<()> {
        if let Turn::NotAsked = self.turn
            && let Some(pacer) = self.pacer.upgrade()
            && let Some(turn) = pacer.ask_for_turn(bytes)
        {
            self.turn = Turn::Waiting(turn);
        }
        if let Turn::Waiting(turn) = &mut self.turn {
            // An error means that the link has ended, which the write then reports.
            let _ = ready!(Pin::new(turn).poll(context));
        }

        self.turn = Turn::Granted;
        Poll::Ready(())
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(context, buffer)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let bytes = bytes.get(..TURN_BYTES).unwrap_or(bytes);
        ready!(self.poll_turn(context, bytes.len()));
        let written = ready!(Pin::new(&mut self.inner).poll_write(context, bytes))?;

        self.turn = Turn::NotAsked;
        if let Some(pacer) = self.pacer.upgrade() {
            pacer.count_written(written);
        }
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(context)
    }
}
