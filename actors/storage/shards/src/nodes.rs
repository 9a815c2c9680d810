//! The other nodes, and what is sent to them.

use std::{io, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use message::id::NodeId;
use serde::{Deserialize, Serialize};

use crate::{
    Shards,
    log::{Origin, decode, encode},
    request::{Batch, Request},
};

/// The nodes that use the same databases.
pub trait OtherNodes: Send + Sync {
    /// The numbers of the other nodes that are alive.
    fn all(&self) -> Vec<NodeId>;

    /// Whether a request to a node is likely to arrive.
    fn is_reachable(&self, node: NodeId) -> bool;

    /// The name of a node that is not configured for this shard, if there is one.
    fn lacking(&self, shard: &str) -> Option<String>;

    /// Gives a request to [`Shards::answer`] of a node. After an error, it may have been handled or not.
    fn call(&self, to: NodeId, request: Bytes, limit: Duration) -> BoxFuture<'static, io::Result<Bytes>>;
}

/// What a node sends to another one, after the name of a shard.
#[derive(Serialize, Deserialize)]
pub(crate) enum Message {
    /// To the owner, which answers with a [`Verdict`](crate::request::Verdict). Each request is encoded.
    Propose {
        origin: Origin,
        epoch: u64,
        requests: Vec<Bytes>,
    },
    /// New log entries, which the shard's owner sends to the other nodes.
    Entries(Vec<Bytes>),
}

impl Shards {
    /// Answers a request of another node.
    ///
    /// # Errors
    /// Fails if the request cannot be decoded, or names an unknown shard.
    pub async fn answer(&self, request: &[u8]) -> io::Result<Bytes> {
        let (name, message): (String, Message) = decode(request).map_err(io::Error::other)?;
        let shard = self.set.index_of(&name).map_err(io::Error::other)?;

        match message {
            Message::Propose {
                origin,
                epoch,
                requests,
            } => {
                let requests = requests.iter().map(|it| Request::decode(it).map(Arc::new));
                let requests = requests.collect::<Result<_, _>>().map_err(io::Error::other)?;
                let batch = Batch {
                    origin,
                    epoch,
                    requests,
                };
                encode(&self.submit(shard, batch).await).map_err(io::Error::other)
            }
            Message::Entries(entries) => {
                // What follows a missing entry is read from the log.
                if !entries.iter().all(|entry| self.apply(shard, entry)) {
                    self.catch_up_with(shard).await.map_err(io::Error::other)?;
                }
                Ok(Bytes::new())
            }
        }
    }

    pub(crate) fn send(
        &self,
        to: NodeId,
        shard: usize,
        message: &Message,
        limit: Duration,
    ) -> BoxFuture<'static, io::Result<Bytes>> {
        match encode(&(self.name(shard), message)) {
            Ok(request) => self.nodes.call(to, request, limit),
            Err(why) => Box::pin(async move { Err(io::Error::other(why)) }),
        }
    }
}
