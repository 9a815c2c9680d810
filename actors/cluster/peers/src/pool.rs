//! Requests and answers over a pool of streams to one node.
//!
//! A stream carries one call at a time, and the caller's task does the I/O. So no call waits behind another, and nothing is queued
//! for a node that does not read. A call that is given up closes its stream: after a partition the next one dials again, and does
//! not wait for TCP to retransmit.

use std::{io, sync::Arc};

use bytes::Bytes;
use futures_util::FutureExt as _;
use message::id::NodeId;
use parking_lot::Mutex;
use supervision::boxed;
use tokio::sync::{Semaphore, oneshot};

use crate::{
    endpoint::LocalEndpoint,
    stream::{PeerStream, Purpose, check_size},
};

/// The most calls in progress in one pool, and also the most handshakes. Further ones wait.
const MAX_CALLS: usize = 32;

/// The most idle streams that are kept for later calls.
const MAX_IDLE: usize = 8;

pub(crate) struct StreamPool {
    endpoint: Arc<LocalEndpoint>,
    to: NodeId,
    purpose: Purpose,
    idle: Mutex<Vec<PeerStream>>,
    calls: Semaphore,
    handshakes: Arc<Semaphore>,
}

impl StreamPool {
    pub(crate) fn new(endpoint: &Arc<LocalEndpoint>, to: NodeId, purpose: Purpose) -> Arc<Self> {
        Arc::new(Self {
            endpoint: Arc::clone(endpoint),
            to,
            purpose,
            idle: Mutex::default(),
            calls: Semaphore::new(MAX_CALLS),
            handshakes: Arc::new(Semaphore::new(MAX_CALLS)),
        })
    }

    /// Sends a request, and returns the answer. There is no timeout here: the caller sets the deadline.
    pub(crate) async fn call(self: &Arc<Self>, request: &[u8], max_octets: usize) -> io::Result<Bytes> {
        check_size(request.len(), max_octets)?;
        let _permit = self.calls.acquire().await.map_err(io::Error::other)?;
        let mut stream = match self.take() {
            Some(stream) => stream,
            None => self.dial().await?,
        };
        let exchange = async {
            stream.send(request).await?;
            stream.receive_answer(max_octets).await
        };
        // If the other host was restarted, the idle streams are broken, too.
        let answer = exchange.await.inspect_err(|_| self.idle.lock().clear())?;
        self.keep(stream);
        answer
    }

    /// An idle stream that the other node has not closed.
    fn take(&self) -> Option<PeerStream> {
        loop {
            let mut stream = self.idle.lock().pop()?;
            if stream.interrupted().now_or_never().is_none() {
                return Some(stream);
            }
        }
    }

    fn keep(&self, stream: PeerStream) {
        let mut idle = self.idle.lock();
        if idle.len() < MAX_IDLE {
            idle.push(stream);
        }
    }

    /// Dials in a task: if the handshake takes longer than the caller waits, the next caller gets the stream.
    async fn dial(self: &Arc<Self>) -> io::Result<PeerStream> {
        let permit = Arc::clone(&self.handshakes).acquire_owned().await;
        let pool = Arc::clone(self);
        let (sender, receiver) = oneshot::channel();

        #[expect(
            clippy::disallowed_methods,
            reason = "the stream is for the pool, which outlives the caller; a panic fails only this call"
        )]
        tokio::spawn(boxed(async move {
            if let Err(Ok(stream)) = sender.send(pool.endpoint.dial(pool.to, pool.purpose).await) {
                pool.keep(stream);
            }
            drop(permit);
        }));
        receiver.await.map_err(io::Error::other)?
    }
}
