//! Decides how much log is kept for nodes that copy the store. Nothing here does I/O.
//!
//! A copy of the store is useless without all log entries after it. So the copy's source keeps these entries until the receiver has
//! caught up, and names the oldest in its reports. The other nodes hold them too, because any of them may lead by then.

use std::{collections::BTreeMap, sync::Weak, time::Duration};

use message::id::NodeId;
use tokio::time::Instant;

use crate::survey::Report;

/// The time in which a receiver must install its copy, open it and report.
const START_LIMIT: Duration = Duration::from_mins(10);
/// How long log entries stay held for a copy of the store after the copy's receiver or source has stopped reporting.
const SILENCE_LIMIT: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(crate) struct LogHolds {
    /// The log entries that are kept from being purged (holds), for each node that copies this node's store.
    own: BTreeMap<NodeId, Hold>,
    /// The log entries that other nodes have reported as held, because their own stores are being copied.
    reported: BTreeMap<NodeId, Hold>,
}

struct Hold {
    /// The log entries after this index must be kept.
    after: u64,
    until: Instant,
    /// A weak reference that lives as long as the store is being transferred. Until then, the log entries stay held without a time limit.
    transfer: Weak<()>,
}

impl Hold {
    fn new(after: u64, until: Instant) -> Self {
        Self {
            after,
            until,
            transfer: Weak::new(),
        }
    }

    fn is_sending(&self) -> bool {
        self.transfer.strong_count() > 0
    }
}

impl LogHolds {
    /// At a start, keeps the log until these nodes have said whether they are the source of a copy.
    pub(crate) fn await_reports(&mut self, others: impl Iterator<Item = NodeId>, purged: u64, now: Instant) {
        let holds = others.map(|node| (node, Hold::new(purged, now + SILENCE_LIMIT)));
        self.reported.extend(holds);
    }

    /// Keeps the log entries that follow a copy of the store from being purged, for as long as `transfer` exists. So a failed transfer
    /// holds no entries.
    pub(crate) fn begin_copy(&mut self, receiver: NodeId, after: u64, transfer: Weak<()>, now: Instant) {
        let hold = Hold {
            after,
            until: now,
            transfer,
        };
        self.own.insert(receiver, hold);
    }

    /// Records that the node `receiver` has got its whole copy of the store. The log entries that follow the copy are kept for
    /// `START_LIMIT` longer, so that the node can install the copy, start and report.
    pub(crate) fn end_copy(&mut self, receiver: NodeId, now: Instant) {
        if let Some(hold) = self.own.get_mut(&receiver) {
            hold.until = now + START_LIMIT;
        }
    }

    /// Updates the held log entries from another node's report. `retained_after` is the index after which the log would be kept without
    /// any holds.
    pub(crate) fn hear(&mut self, node: NodeId, report: &Report, retained_after: u64, now: Instant) {
        let until = now + SILENCE_LIMIT;
        match report.holds_log_after {
            Some(after) => self.reported.insert(node, Hold::new(after, until)),
            None => self.reported.remove(&node),
        };

        // The receiver's report counts only if the receiver has started with the copied store. Any other report dates from before the
        // copy.
        let has_started = |hold: &Hold| !hold.is_sending() && report.applied >= hold.after;
        if !self.own.get(&node).is_some_and(has_started) {
            return;
        }
        if report.is_current && report.applied >= retained_after {
            self.own.remove(&node);
        } else {
            self.own.insert(node, Hold::new(report.applied, until));
        }
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        self.own.retain(|_, hold| hold.is_sending() || now < hold.until);
        self.reported.retain(|_, hold| now < hold.until);
    }

    /// The lowest log index after which this node holds entries for copies of its own store. The node reports this index. The holds of
    /// others are left out, or two nodes would renew them for each other for ever.
    pub(crate) fn oldest_own(&self) -> Option<u64> {
        self.own.values().map(|hold| hold.after).min()
    }

    /// The index after which the log must be kept. A hold on entries that are purged already helps nobody.
    pub(crate) fn oldest(&self, purged: u64) -> Option<u64> {
        let holds = self.own.values().chain(self.reported.values());
        holds
            .map(|hold| hold.after)
            .filter(|after| *after >= purged)
            .min()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    const OTHER: NodeId = NodeId::new(2);

    #[test]
    fn a_transfer_may_take_any_time_and_a_failed_one_holds_nothing() {
        let mut holds = LogHolds::default();
        let transfer = Arc::new(());
        holds.begin_copy(OTHER, 10, Arc::downgrade(&transfer), Instant::now());
        holds.expire(Instant::now() + START_LIMIT * 100);
        assert_eq!(holds.oldest(10), Some(10));
        assert_eq!(holds.oldest(11), None);

        drop(transfer);
        holds.expire(Instant::now());
        assert_eq!(holds.oldest(0), None);
    }

    #[test]
    fn a_hold_follows_its_receiver_until_the_retention_is_enough() {
        let mut holds = LogHolds::default();
        let now = Instant::now();
        holds.begin_copy(OTHER, 10, Weak::new(), now);
        holds.end_copy(OTHER, now);
        for (applied, is_current, retained_after, held) in [
            (9, true, 0, Some(10)),
            (20, false, 0, Some(20)),
            (30, true, 40, Some(30)),
            (40, true, 40, None),
        ] {
            let report = Report {
                applied,
                is_current,
                ..Report::default()
            };
            holds.hear(OTHER, &report, retained_after, now);
            holds.expire(now);
            assert_eq!(holds.oldest_own(), held);
        }
    }

    #[test]
    fn silent_nodes_lose_their_holds() {
        let mut holds = LogHolds::default();
        let now = Instant::now();
        holds.await_reports([OTHER].into_iter(), 5, now);
        holds.begin_copy(OTHER, 10, Weak::new(), now);
        holds.end_copy(OTHER, now);
        assert_eq!(holds.oldest_own(), Some(10));
        for (later, held) in [
            (Duration::ZERO, Some(5)),
            (SILENCE_LIMIT, Some(10)),
            (START_LIMIT, None),
        ] {
            holds.expire(now + later);
            assert_eq!(holds.oldest(0), held);
        }
    }
}
