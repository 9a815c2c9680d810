//! Entries and messages as they are stored and sent. None contains a type of openraft, so updating it changes no format.

use std::{collections::BTreeSet, fmt, io};

use bytes::Bytes;
use message::id::NodeId;
use openraft::{
    EmptyNode, EntryPayload, LogId, Vote,
    impls::leader_id_std::LeaderId,
    type_config::alias::{CommittedLeaderIdOf, EntryOf, LogIdOf, VoteOf},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use store::replica::{EvaluatedGroup, TaskAnswers};

use crate::log::{Log, LogPosition, LogRecord};

openraft::declare_raft_types!(
    /// The types for openraft. There is one leader for each term, as in the Raft paper. Node addresses are left to the transport.
    pub(crate) Types:
        D = Encoded,
        R = (),
        NodeId = NodeId,
        Node = EmptyNode,
        LeaderId = LeaderId<u64, NodeId>,
);

/// The format version, which is the first byte of everything that is encoded.
const VERSION: u8 = 1;

const BLANK: u8 = 0;
const CONTENT: u8 = 1;
const MEMBERS: u8 = 2;

/// An encoded [`Content`]. It is never printed, because it contains mail.
#[derive(Clone)]
pub(crate) struct Encoded(pub(crate) Bytes);

/// The content of a log entry, other than Raft's own entries.
#[derive(Serialize, Deserialize)]
pub(crate) enum Content {
    /// The writes of a group of batches, and the answers for each batch.
    Group(EvaluatedGroup, Vec<(BatchOrigin, TaskAnswers)>),
    /// A marker entry with an id. Nodes that wait for this id take a view of their store at this entry, so that the stores can be
    /// compared.
    Mark(u64),
}

/// Which process has sent a batch of store commands to the leader.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct BatchOrigin {
    pub(crate) node: NodeId,
    /// Identifies the process on that node, so that batches from before a restart can be told apart.
    pub(crate) run: u64,
    /// The batch's sequence number within its process.
    pub(crate) number: u64,
    /// Whether the sending node has subscribers to event streams.
    pub(crate) has_subscribers: bool,
}

/// Voters and learners.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Members {
    /// The set of voters. There are two sets during a change of members (joint consensus).
    pub(crate) voters: Vec<BTreeSet<NodeId>>,
    pub(crate) all: BTreeSet<NodeId>,
}

/// A vote for a node.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Ballot {
    /// The term of the election.
    pub term: u64,
    /// The candidate.
    pub node: NodeId,
    /// Whether the candidate has won the election.
    pub is_elected: bool,
}

/// What one node asks of another.
#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    /// Answered with [`AppendAnswer`].
    Append {
        vote: Ballot,
        previous: Option<LogPosition>,
        committed: Option<LogPosition>,
        records: Vec<LogRecord>,
        /// Whether this is a heartbeat. The answer to a heartbeat only confirms the leader, not that anything is durable.
        is_heartbeat: bool,
    },
    /// Answered with [`VoteAnswer`].
    Vote {
        vote: Ballot,
        last: Option<LogPosition>,
        is_pre_vote: bool,
        is_handover: bool,
    },
    /// The leader asks a node to start an election at once.
    Handover {
        vote: Ballot,
        to: NodeId,
        last: Option<LogPosition>,
    },
    /// Tells a follower that the leader has purged its log up to this index. Succeeds once the store of the receiver has applied that
    /// index.
    Purged { vote: Ballot, index: u64 },
    /// Asks the leader for Raft's read index: the log index that a node must have applied before it reads.
    ReadIndex,
    /// Forwards store commands to the leader, which may commit them in this term only. Answered with whether they could be decoded.
    Propose {
        term: u64,
        origin: BatchOrigin,
        tasks: Bytes,
    },
}

#[derive(Serialize, Deserialize)]
pub(crate) enum AppendAnswer {
    /// The entries were appended. The value is the last index that the node's store has applied.
    Appended(u64),
    Conflict,
    Outvoted(Ballot),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct VoteAnswer {
    pub(crate) vote: Ballot,
    pub(crate) last: Option<LogPosition>,
    pub(crate) is_granted: bool,
}

pub(crate) fn encode(value: &impl Serialize) -> io::Result<Bytes> {
    // Counting first costs less than copying megabytes each time that the buffer grows.
    let size = postcard::serialized_size(value).map_err(io::Error::other)?;
    let mut octets = Vec::with_capacity(1 + size);
    octets.push(VERSION);
    Ok(postcard::serialize_with_flavor(value, octets)
        .map_err(io::Error::other)?
        .into())
}

pub(crate) fn decode<T: DeserializeOwned>(octets: &[u8]) -> io::Result<T> {
    match octets {
        [VERSION, rest @ ..] => postcard::from_bytes(rest).map_err(io::Error::other),
        _ => Err(io::Error::other("written by a newer version of angarium")),
    }
}

pub(crate) fn log_id(position: LogPosition) -> LogIdOf<Types> {
    LogId::new(CommittedLeaderIdOf::<Types>::new(position.term), position.index)
}

pub(crate) fn position(id: LogIdOf<Types>) -> LogPosition {
    LogPosition {
        term: id.leader_id.term,
        index: id.index,
    }
}

pub(crate) fn to_record(entry: EntryOf<Types>) -> io::Result<LogRecord> {
    let (kind, data) = match entry.payload {
        EntryPayload::Blank => (BLANK, Bytes::new()),
        EntryPayload::Normal(Encoded(data)) => (CONTENT, data),
        EntryPayload::Membership(membership) => (MEMBERS, encode(&Members::from(&membership))?),
    };
    let position = position(entry.log_id);
    Ok(LogRecord { position, kind, data })
}

pub(crate) fn to_entry(record: LogRecord) -> io::Result<EntryOf<Types>> {
    let payload = match record.kind {
        BLANK => EntryPayload::Blank,
        CONTENT => EntryPayload::Normal(Encoded(record.data)),
        MEMBERS => EntryPayload::Membership(decode::<Members>(&record.data)?.into()),
        kind => return Err(io::Error::other(format!("unknown kind of entry: {kind}"))),
    };
    let log_id = log_id(record.position);
    Ok(openraft::Entry { log_id, payload })
}

type Membership = openraft::Membership<NodeId, EmptyNode>;

impl From<&Membership> for Members {
    fn from(membership: &Membership) -> Self {
        Self {
            voters: membership.get_joint_config().clone(),
            all: membership.nodes().map(|(node, _)| *node).collect(),
        }
    }
}

impl From<Members> for Membership {
    fn from(members: Members) -> Self {
        Self::new_with_defaults(members.voters, members.all)
    }
}

impl From<Vote<LeaderId<u64, NodeId>>> for Ballot {
    fn from(vote: Vote<LeaderId<u64, NodeId>>) -> Self {
        Self {
            term: vote.leader_id.term,
            node: vote.leader_id.voted_for,
            is_elected: vote.committed,
        }
    }
}

impl Ballot {
    /// For a simulation: the vote that the sender of a request has cast; if an answer is given, the vote of the node that answers.
    pub fn on_the_wire(request: &[u8], answer: Option<&[u8]>) -> io::Result<Option<Self>> {
        Ok(match (decode(request)?, answer) {
            (
                Request::Vote {
                    is_pre_vote: true, ..
                },
                _,
            ) => None,
            (Request::Vote { vote, .. }, Some(answer)) => {
                decode::<VoteAnswer>(answer)?.is_granted.then_some(vote)
            }
            (Request::Vote { vote, .. } | Request::Append { vote, .. }, None) => Some(vote),
            _ => None,
        })
    }

    /// The vote that is saved in a log.
    pub fn saved_in(log: &Log) -> io::Result<Option<Self>> {
        log.vote().map(|vote| decode(&vote)).transpose()
    }

    pub(crate) fn vote(self) -> VoteOf<Types> {
        let mut vote = VoteOf::<Types>::new(self.term, self.node);
        vote.committed = self.is_elected;
        vote
    }
}

impl fmt::Display for Encoded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} octets", self.0.len())
    }
}

impl fmt::Debug for Encoded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
