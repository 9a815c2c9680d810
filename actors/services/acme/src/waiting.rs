//! When a name is tried again, if DNS lacks the name or the order of its certificate has failed.

use std::{collections::HashMap, time::Duration};

use message::time::Timestamp;
use store::record::acme::AcmeCertificate;
use tokio::time::Instant;

use crate::presence::Absence;

const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// How often all names are checked.
pub(crate) const INTERVAL: Duration = Duration::from_secs(10 * 60);
/// The shortest pause between two lookups of a name.
pub(crate) const SHORTEST_PAUSE: Duration = Duration::from_secs(2);
/// The wait after the first failed order of a name.
pub(crate) const FIRST_RETRY: Duration = MINUTE;
/// Let's Encrypt allows five failures an hour for a name. This many attempts are made quickly, which leaves one failure for
/// `certificate renew NAME`.
const QUICK_ATTEMPTS: u32 = 4;
/// The time between later attempts that stays below Let's Encrypt's limit of five failures an hour.
const SAFE_DISTANCE: Duration = Duration::from_secs(15 * 60);

/// The names that need a certificate, and are not in DNS yet.
#[derive(Default)]
pub(crate) struct WaitingNames {
    names: HashMap<String, WaitingName>,
    /// Counts the announced changes of DNS records, so that a lookup from before a change cannot delay the next lookup.
    changes: u64,
}

struct WaitingName {
    absence: Absence,
    since: Instant,
    next_lookup: Instant,
    /// Whether the name's next DNS lookup should happen before the next check of all names. Not all do, because most domains never
    /// publish some of their optional names.
    is_urgent: bool,
}

impl WaitingNames {
    /// Forgets the backoff of all names, so that the next round looks them all up.
    pub(crate) fn forget_all(&mut self) {
        self.names.clear();
        self.changes += 1;
    }

    pub(crate) fn forget(&mut self, name: &str) {
        self.names.remove(name);
    }

    pub(crate) fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.names.retain(|name, _| is_kept(name));
    }

    /// If the name is due for a DNS lookup, returns the current count of DNS changes, which the caller passes to [`Self::record`] as its
    /// ticket.
    pub(crate) fn begin_lookup(&self, name: &str) -> Option<u64> {
        let waiting = self.names.get(name);
        let is_due = waiting.is_none_or(|waiting| waiting.next_lookup <= Instant::now());
        is_due.then_some(self.changes)
    }

    /// Records that a lookup has not found a name. `is_required` tells that the name is in the configuration.
    pub(crate) fn record(&mut self, ticket: u64, name: &str, absence: Absence, is_required: bool) {
        if ticket != self.changes {
            return;
        }

        let now = Instant::now();
        let since = self.names.get(name).map_or(now, |waiting| waiting.since);
        let waited = now - since;
        let is_recent = waited < INTERVAL;
        let pause = if is_required || (absence.is_spreading && is_recent) {
            pause_for_expected_name(waited)
        } else {
            waited.clamp(SHORTEST_PAUSE * 2, INTERVAL)
        };

        let waiting = WaitingName {
            absence,
            since,
            next_lookup: now + pause,
            is_urgent: is_required || is_recent,
        };
        self.names.insert(name.to_owned(), waiting);
    }

    /// The time until the next lookup that cannot wait for the next check of all names.
    pub(crate) fn pause(&self) -> Option<Duration> {
        let urgent = self.names.values().filter(|waiting| waiting.is_urgent);
        let next = urgent.map(|waiting| waiting.next_lookup).min()?;
        Some(next.saturating_duration_since(Instant::now()))
    }

    /// Why a name waits, and whether the name has waited longer than name servers usually need to follow each other.
    pub(crate) fn absence(&self, name: &str) -> Option<(Absence, bool)> {
        let waiting = self.names.get(name)?;
        Some((waiting.absence.clone(), waiting.since.elapsed() >= INTERVAL))
    }
}

/// The pause before the next lookup of a name that somebody is waiting for.
pub(crate) fn pause_for_expected_name(waited: Duration) -> Duration {
    (waited / 8).clamp(SHORTEST_PAUSE, MINUTE)
}

/// The wait after `attempts` failed orders in a row: 1, 4, 16 and 64 minutes, and so on up to a day.
pub(crate) fn wait_after_failures(attempts: u32) -> Duration {
    let factor = 4_u32.saturating_pow(attempts.saturating_sub(1));
    FIRST_RETRY.saturating_mul(factor).min(DAY)
}

/// Whether a failed order may be repeated before its time, because the operator has corrected something. A longer wait that the
/// authority has demanded makes the last attempt seem to lie in the future, and so is kept.
pub(crate) fn may_retry_early(record: &AcmeCertificate, now: Timestamp) -> bool {
    let last_attempt = record.next_attempt - wait_after_failures(record.attempts);
    let distance = if record.attempts < QUICK_ATTEMPTS {
        Duration::ZERO
    } else {
        SAFE_DISTANCE
    };
    record.error.is_some() && last_attempt + distance <= now
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Timestamp = Timestamp::from_secs(1_800_000_000);

    fn failed(attempts: u32, at: Timestamp) -> AcmeCertificate {
        AcmeCertificate {
            is_of_domain: false,
            key: String::new(),
            chain: None,
            directory: String::new(),
            renew_at: None,
            next_attempt: at + wait_after_failures(attempts),
            attempts,
            error: Some("refused".to_owned()),
            next_key: None,
            next_key_published: None,
        }
    }

    #[test]
    fn four_orders_fail_in_the_first_hour() {
        let minutes = [1, 2, 3, 4, 99].map(|attempts| wait_after_failures(attempts).as_secs() / 60);
        assert_eq!(minutes, [1, 4, 16, 64, 24 * 60]);
    }

    #[test]
    fn an_early_retry_respects_the_limits_of_the_authority() {
        assert!(may_retry_early(&failed(3, START), START));
        assert!(!may_retry_early(&failed(4, START), START + MINUTE));
        assert!(may_retry_early(&failed(6, START), START + SAFE_DISTANCE));

        let mut throttled = failed(1, START);
        throttled.next_attempt = START + DAY;
        assert!(!may_retry_early(&throttled, START + SAFE_DISTANCE));
    }

    #[test]
    fn a_lookup_from_before_a_change_of_dns_delays_nothing() {
        let mut waiting = WaitingNames::default();
        let ticket = waiting.begin_lookup("a.test").unwrap();
        waiting.forget_all();
        waiting.record(ticket, "a.test", Absence::everywhere(String::new()), true);
        assert!(waiting.absence("a.test").is_none());

        let ticket = waiting.begin_lookup("a.test").unwrap();
        waiting.record(ticket, "a.test", Absence::everywhere(String::new()), true);
        assert!(waiting.pause().is_some_and(|pause| pause <= SHORTEST_PAUSE));
    }
}
