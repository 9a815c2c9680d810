//! Answers the requests of other nodes. openraft trusts its input, so what no correct node would send is refused here.

use std::{io, sync::Arc};

use bytes::Bytes;
use message::id::NodeId;
use openraft::raft::{AppendEntriesRequest, AppendError, TransferLeaderRequest, VoteRequest};
use tokio::time::{Instant, sleep};

use crate::{
    encoding::{
        AppendAnswer, Ballot, Request, Types, VoteAnswer, decode, encode, log_id, position, to_entry,
    },
    log::{LogPosition, LogRecord, MAX_RECORD_OCTETS},
    network::MAX_MESSAGE_OCTETS,
    shared::{Contact, RaftFailure, Shared, Submitted},
};

/// The most terms that a request may be ahead. This is more elections than a node can have missed: one every two seconds for three
/// weeks.
const MAX_TERMS_AHEAD: u64 = 1_000_000;
/// The largest log index that is accepted, so that incrementing an index cannot overflow.
const MAX_INDEX: u64 = 1 << 62;

pub(crate) async fn answer(shared: &Shared, from: NodeId, request: &[u8]) -> io::Result<Bytes> {
    require(request.len() <= MAX_MESSAGE_OCTETS, "the request is too large")?;
    let request = decode(request)?;
    check(shared, from, &request).inspect_err(|error| {
        tracing::warn!(target: "angarium::cluster", node = %from, %error, "refused a request of another node");
    })?;
    match request {
        Request::Append {
            vote,
            previous,
            committed,
            records,
            is_heartbeat,
        } => {
            let request = AppendEntriesRequest {
                vote: vote.vote(),
                prev_log_id: previous.map(log_id),
                leader_commit: committed.map(log_id),
                entries: records.into_iter().map(to_entry).collect::<Result<_, _>>()?,
            };
            encode(&tokio::select! {
                biased;
                answer = append(shared, request) => answer?,
                Some(answer) = confirm_leader(shared, vote), if is_heartbeat => answer,
            })
        }
        Request::Vote {
            vote,
            last,
            is_pre_vote,
            is_handover,
        } => {
            let mut request = VoteRequest::new(vote.vote(), last.map(log_id));
            if is_handover {
                request.leadership_transfer_from = handing_over(shared, vote).map(Ballot::vote);
            }
            encode(&cast_vote(shared, request, is_pre_vote).await?)
        }
        Request::Handover { vote, to, last } => {
            let request = TransferLeaderRequest::new(vote.vote(), to, last.map(log_id));
            let handled = shared.raft.handle_transfer_leader(request).await;
            encode(&handled.map_err(io::Error::other)?.map_err(io::Error::other)?)
        }
        Request::Purged { vote, index } => encode(&require_applied(shared, vote, index)?),
        Request::ReadIndex => encode(&shared.read_index().await?),
        Request::Propose { term, origin, tasks } => {
            let tasks = shared
                .local
                .store
                .replica()
                .decode(&tasks, (shared.settings.now)());
            let Ok(tasks) = tasks.map(Arc::new) else {
                return encode(&false);
            };
            shared.submit(Submitted { term, origin, tasks })?;
            encode(&true)
        }
    }
}

fn check(shared: &Shared, from: NodeId, request: &Request) -> io::Result<()> {
    let (vote, is_of_leader, positions) = match request {
        Request::Append {
            vote,
            previous,
            committed,
            records,
            ..
        } => {
            check_records(*vote, *previous, records)?;
            (vote, true, [*previous, *committed])
        }
        Request::Vote { vote, last, .. } => (vote, false, [*last, None]),
        Request::Handover { vote, last, .. } => (vote, true, [*last, None]),
        Request::Purged { vote, .. } => (vote, true, [None, None]),
        Request::ReadIndex => return Ok(()),
        Request::Propose { origin, .. } => {
            return require(origin.node == from, "it is in the name of another node");
        }
    };
    let own = Ballot::from(shared.metrics(|it| it.vote));
    require(
        vote.node == from && from != shared.local.node,
        "it is in the name of another node",
    )?;
    require(vote.is_elected == is_of_leader, "its vote is of the wrong kind")?;
    require(
        vote.term.saturating_sub(own.term) <= MAX_TERMS_AHEAD,
        "its term is too far ahead",
    )?;
    let is_rival = vote.is_elected && own.is_elected && vote.term == own.term && vote.node != own.node;
    require(!is_rival, "its term has another leader")?;
    let mut positions = positions.into_iter().flatten();
    require(
        positions.all(|it| it.term <= vote.term && it.index < MAX_INDEX),
        "it names an entry that cannot exist",
    )
}

fn check_records(vote: Ballot, mut previous: Option<LogPosition>, records: &[LogRecord]) -> io::Result<()> {
    for LogRecord { position, data, .. } in records {
        require(data.len() <= MAX_RECORD_OCTETS, "an entry is too large")?;
        let is_next = previous.is_some_and(|previous| {
            previous.index.checked_add(1) == Some(position.index)
                && (previous.term..=vote.term).contains(&position.term)
        });
        require(is_next, "its entries are out of order")?;
        previous = Some(*position);
    }
    Ok(())
}

fn require(condition: bool, otherwise: &'static str) -> io::Result<()> {
    condition.then_some(()).ok_or_else(|| io::Error::other(otherwise))
}

async fn append(shared: &Shared, request: AppendEntriesRequest<Types>) -> io::Result<AppendAnswer> {
    // Note the contact before the entries are synced, so that a node with a slow disk still has a leader.
    note_contact(
        shared,
        request.vote.into(),
        request.leader_commit.map_or(0, |id| id.index),
    );

    let last = request
        .entries
        .last()
        .map(|entry| entry.log_id)
        .or(request.prev_log_id);
    let outcome = shared.raft.append_entries(request).await;
    match outcome.map_err(io::Error::other)? {
        Ok(matched) if matched == last => Ok(AppendAnswer::Appended(shared.local.last().index)),
        Ok(_) => Err(io::Error::other("not all entries were appended")),
        Err(AppendError::Conflict { .. }) => Ok(AppendAnswer::Conflict),
        Err(AppendError::HigherVote(vote)) => Ok(AppendAnswer::Outvoted(vote.into())),
    }
}

/// Answers a heartbeat while the log is being synced. openraft would wait for that, and a slow disk would end the lease.
async fn confirm_leader(shared: &Shared, leader: Ballot) -> Option<AppendAnswer> {
    sleep(shared.settings.heartbeat / 10).await;
    // This call is queued after the heartbeat, so the heartbeat has already renewed the lease.
    let vote = shared
        .raft
        .with_raft_state(|state| *state.vote_ref())
        .await
        .ok()?;
    (vote == leader.vote()).then(|| AppendAnswer::Appended(shared.local.last().index))
}

fn note_contact(shared: &Shared, leader: Ballot, committed: u64) {
    let mut contact = shared.contact.lock();
    if contact.is_none_or(|old| old.leader.term <= leader.term) {
        let committed = contact.map_or(0, |old| old.committed).max(committed);
        *contact = Some(Contact {
            leader,
            committed,
            at: Instant::now(),
        });
    }
}

/// The leader that is handing its leadership over to `candidate`, if this node follows that leader. A successor stands in the next term,
/// and a term has one leader, so the request need not name it. A delayed handover of an earlier leader does not end the lease of a later
/// one.
fn handing_over(shared: &Shared, candidate: Ballot) -> Option<Ballot> {
    let leader = Ballot::from(shared.metrics(|it| it.vote));
    (leader.is_elected && leader.term + 1 == candidate.term).then_some(leader)
}

async fn cast_vote(
    shared: &Shared,
    request: VoteRequest<Types>,
    is_pre_vote: bool,
) -> io::Result<VoteAnswer> {
    let answer = match is_pre_vote {
        true => shared.raft.pre_vote(request).await,
        false => shared.raft.vote(request).await,
    };
    let answer = answer.map_err(io::Error::other)?;
    Ok(VoteAnswer {
        vote: answer.vote.into(),
        last: answer.last_log_id.map(position),
        is_granted: answer.vote_granted,
    })
}

/// Asks for a rebuild unless the store has the entries that the leader has purged.
fn require_applied(shared: &Shared, leader: Ballot, purged: u64) -> io::Result<()> {
    require(
        leader.term >= shared.metrics(|it| it.current_term),
        "its term has ended",
    )?;
    let applied = shared.local.last().index;
    if applied < purged {
        let why = format!("this node has entry {applied}, but the leader's log begins after entry {purged}");
        shared.fail(RaftFailure::NeedsSnapshot(why));
    }
    require(applied >= purged, "this node is rebuilding its store")
}
