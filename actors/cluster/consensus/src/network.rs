//! Sends Raft's requests to other nodes.

use std::{io, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use message::id::NodeId;
use openraft::{
    EmptyNode, RaftNetworkFactory,
    errors::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::{RPCOption, v2::RaftNetworkV2},
    raft::{
        AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
    type_config::alias::{SnapshotOf, VoteOf},
};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::{
    encoding::{AppendAnswer, Request, Types, VoteAnswer, decode, encode, log_id, position, to_record},
    state_machine::ReplicatedStore,
};

/// The largest request or answer, in bytes.
pub const MAX_MESSAGE_OCTETS: usize = 32 << 20;

/// The timeout for a request. One second is added for each MiB of the request.
const CALL_LIMIT: Duration = Duration::from_secs(2);

/// Kinds of requests that must not wait for each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Lane {
    /// Entries of the log.
    Entries,
    /// Votes, heartbeats and read indexes.
    Control,
    /// Store commands that a follower forwards to the leader.
    Proposals,
}

/// The network between the nodes. It may delay, lose, repeat and reorder requests.
pub trait Transport: Send + Sync + 'static {
    /// Sends a request to another node, where [`Consensus::handle`](crate::Consensus::handle) answers it. The caller sets the
    /// deadline.
    fn call(&self, to: NodeId, lane: Lane, request: Bytes) -> BoxFuture<'static, io::Result<Bytes>>;
}

#[derive(Clone)]
pub(crate) struct Network {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) local: Arc<ReplicatedStore>,
}

/// The connection to one node for one [`Lane`].
pub(crate) struct Link {
    network: Network,
    to: NodeId,
    lane: Lane,
    /// The last log index that the other node's store is known to have applied.
    applied: u64,
}

impl Network {
    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        to: NodeId,
        lane: Lane,
        request: &Request,
    ) -> io::Result<T> {
        let request = encode(request)?;
        let limit = CALL_LIMIT + Duration::from_secs(request.len() as u64 >> 20);
        decode(&timeout(limit, self.transport.call(to, lane, request)).await??)
    }

    fn link(&self, to: NodeId, lane: Lane) -> Link {
        Link {
            network: self.clone(),
            to,
            lane,
            applied: 0,
        }
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, to: NodeId, _: &EmptyNode) -> Link {
        self.link(to, Lane::Entries)
    }

    async fn new_heartbeat_client(&mut self, to: NodeId, _: &EmptyNode) -> Link {
        self.link(to, Lane::Control)
    }
}

fn failed(why: &str) -> RPCError<Types> {
    Unreachable::new(&io::Error::other(why)).into()
}

impl Link {
    async fn call<T: DeserializeOwned>(&self, lane: Lane, request: Request) -> Result<T, Unreachable<Types>> {
        let answer = self.network.call(self.to, lane, &request).await;
        answer.map_err(|error| Unreachable::new(&error))
    }

    async fn ask_for_vote(
        &self,
        request: VoteRequest<Types>,
        is_pre_vote: bool,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let request = Request::Vote {
            vote: request.vote.into(),
            last: request.last_log_id.map(position),
            is_pre_vote,
            is_handover: request.leadership_transfer_from.is_some(),
        };
        let VoteAnswer {
            vote,
            last,
            is_granted,
        } = self.call(Lane::Control, request).await?;
        Ok(VoteResponse::new(vote.vote(), last.map(log_id), is_granted))
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = ();

    async fn append_entries(
        &mut self,
        mut request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let previous = request.prev_log_id;
        let last = request.entries.last().map(|entry| entry.log_id).or(previous);

        let purging = self.network.local.purging.lock().map(|position| position.index);
        if request
            .entries
            .first()
            .is_some_and(|first| Some(first.log_id.index) <= purging)
        {
            // openraft would postpone the purge for as long as a slow node still reads these entries.
            return Err(failed("the node is further behind than the log is kept"));
        }
        // After the other node's store was rebuilt from a snapshot, openraft sends the log from its start. Leave out entries that the
        // node has applied; it only has to confirm them.
        let known = request
            .entries
            .last()
            .map(|last| last.log_id)
            .filter(|last| last.index <= self.applied);
        if known.is_some() {
            (request.prev_log_id, request.entries) = (known, Vec::new());
        }
        let records: io::Result<_> = request.entries.into_iter().map(to_record).collect();
        let request = Request::Append {
            vote: request.vote.into(),
            previous: request.prev_log_id.map(position),
            committed: request.leader_commit.map(position),
            records: records.map_err(|error| Unreachable::new(&error))?,
            is_heartbeat: self.lane == Lane::Control,
        };
        Ok(match self.call(self.lane, request).await? {
            AppendAnswer::Appended(applied) => {
                self.applied = applied;
                Ok(last)
            }
            AppendAnswer::Conflict if known.is_some() => {
                self.applied = 0;
                return Err(failed("the node has lost entries"));
            }
            AppendAnswer::Conflict => Err(AppendError::Conflict {
                log_id: previous
                    .ok_or_else(|| failed("the node reports a conflict before the first entry"))?,
                hint: None,
            }),
            AppendAnswer::Outvoted(vote) => Err(AppendError::HigherVote(vote.vote())),
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask_for_vote(request, false).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask_for_vote(request, true).await
    }

    /// Tells the node that it needs a snapshot, but sends no data. openraft repeats this call until the node has rebuilt its store.
    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, ()>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let request = Request::Purged {
            vote: vote.into(),
            index: snapshot.meta.last_log_id.map_or(0, |id| id.index),
        };
        self.call::<()>(Lane::Control, request).await?;
        Ok(SnapshotResponse::new(vote))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        let request = Request::Handover {
            vote: (*request.from_leader()).into(),
            to: *request.to_node_id(),
            last: request.last_log_id().copied().map(position),
        };
        self.call::<()>(Lane::Control, request).await?;
        Ok(Ok(()))
    }
}
