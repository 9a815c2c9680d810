//! Generates the ids that are stored.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use message::{
    id::{Id, NodeId},
    time::Timestamp,
};

use crate::clock::Clock;

/// How far ids may be ahead of the clock after the clock was set back.
const MAX_AHEAD_MILLIS: u64 = 60 * 60 * 1000;

/// Generates unique ids that sort by time. Copies share one counter.
#[derive(Clone, Debug)]
pub struct IdGenerator {
    clock: Clock,
    node: NodeId,
    last: Arc<Last>,
}

impl IdGenerator {
    /// A generator for this node.
    pub fn new(clock: Clock, node: NodeId) -> Self {
        let last = Last {
            millis: AtomicU64::new(0),
            counter: AtomicU64::new(0),
        };
        Self {
            clock,
            node,
            last: Arc::new(last),
        }
    }

    /// A new id of any kind. Trails, uploads and results expire by the time in their ids, so that time is [`Clock::latest`].
    pub fn id<T: From<Id>>(&self) -> T {
        // Ids stay in order when the clock is corrected a little. If it was far ahead, they follow it back: otherwise records with
        // these ids would not expire until that time.
        let now = self.clock.latest().as_millis();
        let mut millis = self.last.millis.fetch_max(now, Ordering::Relaxed).max(now);
        if millis - now > MAX_AHEAD_MILLIS {
            self.last.millis.store(now, Ordering::Relaxed);
            millis = now;
        }
        // The counter orders ids of the same millisecond. The random half distinguishes processes of the same node.
        let counter = self.last.counter.fetch_add(1, Ordering::Relaxed) << 32;
        let tail = counter | u64::from(rand::random::<u32>());
        T::from(Id::compose(Timestamp::from_millis(millis), self.node, tail))
    }
}

#[derive(Debug)]
struct Last {
    millis: AtomicU64,
    counter: AtomicU64,
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicI64;

    use message::id::MessageId;

    use super::*;

    #[test]
    fn ids_stay_in_order_unless_the_clock_was_far_ahead() {
        static SET_BY: AtomicI64 = AtomicI64::new(0);
        const YEAR: i64 = 365 * 24 * 60 * 60 * 1000;
        let ids = IdGenerator::new(Clock::set_by(&SET_BY), NodeId::new(3));
        let id_at = |set_by| -> Id {
            SET_BY.store(set_by, Ordering::Relaxed);
            ids.id()
        };
        let ahead = id_at(YEAR);
        assert!(id_at(YEAR - 10_000) > ahead);
        assert!(id_at(0) < ahead);
    }

    #[test]
    fn a_clock_that_is_behind_does_not_make_ids_old() {
        static SET_BY: AtomicI64 = AtomicI64::new(0);
        let ids = IdGenerator::new(Clock::set_by(&SET_BY), NodeId::new(3));
        let before: Id = ids.id();

        SET_BY.store(-365 * 24 * 60 * 60 * 1000, Ordering::Relaxed);
        assert!(ids.id::<Id>() > before);
    }

    #[tokio::test(start_paused = true)]
    async fn ids_of_one_millisecond_are_distinct_and_ordered() {
        let ids = IdGenerator::new(Clock::starting(Timestamp::from_millis(7)), NodeId::new(3));
        let ids: Vec<MessageId> = (0..1_000).map(|_| ids.id()).collect();
        assert!(ids.is_sorted_by(|a, b| a < b));
        assert!(ids.iter().all(|id| id.id().node() == NodeId::new(3)));
        assert!(
            ids.iter()
                .all(|id| id.id().timestamp() == Timestamp::from_millis(7))
        );
    }
}
