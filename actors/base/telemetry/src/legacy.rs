//! Counters under their names from before 1.0 (`docs/reference/old-spellings.md`). Each copies the value of a current counter
//! whenever it is read.

use crate::{
    metric::{Counter, CounterFamily, Metric, Unit, Values},
    names,
};

static DEFERRED: Counter = Counter::new();
static BOUNCED: Counter = Counter::new();
static HELD: Counter = Counter::new();
static UPKEEP_DONE: Counter = Counter::new();
static UPKEEP_FAILED: Counter = Counter::new();
static QUARANTINED: Counter = Counter::new();

static TABLE: [Metric; 6] = [
    old("queue.recipients.deferred", &DEFERRED),
    old("queue.recipients.bounced", &BOUNCED),
    old("queue.recipients.held", &HELD),
    old("store.upkeep.done", &UPKEEP_DONE),
    old("store.upkeep.failed", &UPKEEP_FAILED),
    old("store.records.quarantined", &QUARANTINED),
];

const fn old(name: &'static str, counter: &'static Counter) -> Metric {
    Metric {
        name,
        unit: Unit::Count,
        about: "A name from before version 1.0.",
        values: Values::Counter(counter),
    }
}

/// The old names with their present values, and then all of today's metrics.
pub(crate) fn all_metrics() -> impl Iterator<Item = &'static Metric> {
    let sum = |family: &CounterFamily| family.all().map(|(_, counter)| counter.total()).sum();
    DEFERRED.reached(sum(&names::QUEUE_DEFERRED));
    BOUNCED.reached(sum(&names::QUEUE_BOUNCED));
    HELD.reached(sum(&names::QUEUE_HELD));
    UPKEEP_DONE.reached(names::STORE_MAINTENANCE_DONE.total());
    UPKEEP_FAILED.reached(names::STORE_MAINTENANCE_FAILED.total());
    QUARANTINED.reached(names::STORE_RECORDS_DAMAGED.total());

    TABLE.iter().chain(names::TABLE)
}

#[cfg(test)]
mod tests {
    use crate::{QUEUE_HELD, STORE_MAINTENANCE_FAILED, prometheus::render};

    #[test]
    fn old_names_have_the_values_of_their_successors() {
        QUEUE_HELD.count("crashed", 2);
        QUEUE_HELD.count("operator", 3);
        STORE_MAINTENANCE_FAILED.count(7);

        let text = render();
        assert!(text.contains("\nangarium_queue_recipients_held_total 5\n"));
        assert!(text.contains("\nangarium_store_upkeep_failed_total 7\n"));
    }
}
