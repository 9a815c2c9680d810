//! The promises of replication, checked on what nodes send, what their logs recover, and what their stores contain.

use std::{collections::BTreeMap, sync::atomic::Ordering::Relaxed};

use anyhow::{Context as _, Result, bail, ensure};
use consensus::{Ballot, log::Log, snapshot_position};
use message::id::NodeId;
use store::verify::verify;

use crate::world::World;

#[derive(Default)]
pub(crate) struct RaftPromises {
    /// By term.
    leaders: BTreeMap<u64, NodeId>,
    /// The digest of the records at each index.
    digests: BTreeMap<u64, u64>,
    nodes: BTreeMap<NodeId, ReplicaHistory>,
}

#[derive(Default)]
pub(crate) struct ReplicaHistory {
    /// The highest index that its store ever had. After a power cut, the keyspaces agree only from there on.
    pub(crate) highest: u64,
    /// The index that its store had at the last check.
    applied: u64,
    /// The last committed entry that its log has synced.
    synced: u64,
    /// Its candidate in each term.
    votes: BTreeMap<u64, NodeId>,
}

impl ReplicaHistory {
    pub(crate) fn rebuilt(&mut self, highest: u64) {
        (self.highest, self.applied, self.synced) = (highest, 0, 0);
    }
}

impl RaftPromises {
    pub(crate) fn of(&mut self, node: NodeId) -> &mut ReplicaHistory {
        self.nodes.entry(node).or_default()
    }

    /// The node that was elected last.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.leaders.values().next_back().copied()
    }

    /// The highest index that any node has applied.
    pub(crate) fn newest(&self) -> u64 {
        self.digests.keys().next_back().copied().unwrap_or(0)
    }

    pub(crate) fn check_recovered(&mut self, node: NodeId, log: &Log) -> Result<()> {
        let (history, saved) = (self.of(node), Ballot::saved_in(log)?);
        if let Some((&term, &candidate)) = history.votes.last_key_value() {
            let is_kept =
                |it: Ballot| it.term > term || it.term == term && (it.is_elected || it.node == candidate);
            ensure!(
                saved.is_some_and(is_kept),
                "a vote is forgotten: node {node}, term {term}, {saved:?}"
            );
        }
        let (last, synced) = (log.last().map_or(0, |last| last.index), history.synced);
        ensure!(
            last >= synced,
            "a log goes back: that of node {node} had synced entry {synced}, and ends at {last}"
        );
        Ok(())
    }
}

impl World {
    pub(crate) fn note_vote(&mut self, voter: NodeId, vote: Option<Ballot>) -> Result<()> {
        let Some(Ballot {
            term,
            node,
            is_elected,
        }) = vote
        else {
            return Ok(());
        };
        match self.raft.of(voter).votes.insert(term, node) {
            Some(other) => ensure!(other == node, "a node votes twice: node {voter} in term {term}"),
            None => self.note(voter, format_args!("votes for {node} in term {term}")),
        }
        match is_elected.then(|| self.raft.leaders.insert(term, node)) {
            Some(Some(other)) => ensure!(other == node, "two leaders: {node} and {other} in term {term}"),
            Some(None) => self.note_and_count(node, "elections won"),
            None => {}
        }
        Ok(())
    }

    /// Follows all blocking work, because nothing else changes a store or a disk.
    pub(crate) fn check_replica(&mut self, node: NodeId) -> Result<()> {
        let machine = &self.machines[&node];
        let process = machine.process.as_ref().context("no process")?;
        let (store, digest) = (process.store.clone(), machine.engine.digest.load(Relaxed));
        let (index, newest) = (snapshot_position(&store.snapshot())?.0, self.raft.newest());
        let history = self.raft.of(node);
        if let Some(last) = process
            .log
            .last()
            .filter(|_| process.server.is_some() && process.log.unsynced_octets() == 0)
        {
            history.synced = history.synced.max(index.min(last.index)).min(last.index);
        }
        let before = std::mem::replace(&mut history.applied, index);
        if before == index || index < history.highest || (before == 0 && index <= newest) {
            return Ok(());
        }
        history.highest = index;
        self.note(node, format_args!("applies entry {index}: {digest:016x}"));
        let first = *self.raft.digests.entry(index).or_insert(digest);
        ensure!(first == digest, "replicas differ: node {node} at entry {index}");
        if index > newest {
            self.count("entries");
            self.mail.check(&store)?;
        }
        Ok(())
    }

    /// Whether three voters run, and have all entries.
    pub(crate) fn is_settled(&self) -> bool {
        self.machines.values().all(|machine| {
            let status = machine.server().map(|server| server.consensus.status());
            status.is_some_and(|it| {
                it.is_current && it.applied == self.raft.newest() && it.voters.len() == 3 && !it.is_joint
            })
        })
    }

    pub(crate) fn check_at_end(&mut self, node: NodeId) -> Result<()> {
        let server = self.machines[&node].server().context("no server")?;
        let mut findings = Vec::new();
        verify(&server.node.store.snapshot(), |finding| {
            findings.push(finding.to_string())
        })?;
        if let Some(finding) = findings.first() {
            bail!("a store is inconsistent: node {node}: {finding}");
        }
        self.mail.check(&server.node.store)?;
        server.check_crashes()
    }
}
