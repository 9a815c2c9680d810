//! Which time decides what in the queue, so that a wrong clock neither sends nor returns mail early.
//!
//! | what | goes by |
//! |---|---|
//! | retries and pauses | the system's time |
//! | the end of HOLDFOR | the steady time, from which the hold was also counted, as if it had not been set back since |
//! | the end of HOLDUNTIL | the earlier of the two |
//! | the date for filters and vacation replies | the steady time |
//! | notices of delay, and expiry | the earlier of the two, counted from the later one at the arrival |
//!
//! A clock can also be wrong without any doubt, for example at the first start of a server. Mail then gets a time of arrival that
//! turns out to be impossible, and its age is told from its attempts instead.

use std::time::Duration;

use config::Config;
use message::{envelope::Hold, time::Timestamp};
use runtime::clock::{Clock, SetBack};
use store::record::spool::{SpoolMessage, SpoolRecipient};

/// The most by which the clock of another cluster node may be ahead of ours. A node that is further ahead accepts no mail.
pub(crate) const MAX_CLOCK_OFFSET: Duration = Duration::from_secs(60);

/// Two readings of the clock that are at most this far apart are of the same moment.
const CLOCK_READ_TOLERANCE: Duration = Duration::from_secs(1);

/// A running queue returns mail within this time after its expiry, because no retry and no pause lasts much over a day.
const MAX_OVERDUE: Duration = Duration::from_hours(2 * 24);

/// The system's time and the steady time at one moment. They are equal unless the clock is in doubt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueTime {
    system: Timestamp,
    steady: Timestamp,
    /// The last setting back of the steady time; `None` once the steady time has reached its earlier value again.
    set_back: Option<SetBack>,
}

impl QueueTime {
    /// Reads the clock.
    #[must_use]
    pub fn of(clock: &Clock) -> Self {
        let mut time = Self::new(clock.timestamp(), clock.steady());
        if time.latest().since(time.earliest()) <= CLOCK_READ_TOLERANCE {
            time.system = time.steady;
        }

        time.set_back = clock.last_set_back().filter(|it| time.steady < it.from);
        time
    }

    /// A moment at which the two times are as given.
    #[must_use]
    pub const fn new(system: Timestamp, steady: Timestamp) -> Self {
        Self {
            system,
            steady,
            set_back: None,
        }
    }

    /// A moment at which the clock is not in doubt.
    #[must_use]
    pub const fn certain(now: Timestamp) -> Self {
        Self::new(now, now)
    }

    /// What the system says.
    #[must_use]
    pub const fn system(self) -> Timestamp {
        self.system
    }

    /// The time that does not follow jumps.
    #[must_use]
    pub const fn steady(self) -> Timestamp {
        self.steady
    }

    /// The earlier of the two times.
    #[must_use]
    pub fn earliest(self) -> Timestamp {
        self.system.min(self.steady)
    }

    /// The later of the two times.
    #[must_use]
    pub fn latest(self) -> Timestamp {
        self.system.max(self.steady)
    }

    /// Whether the system's time is later than the steady time.
    #[must_use]
    pub fn is_ahead(self) -> bool {
        self.system > self.steady
    }

    /// Whether the system's time is earlier than the steady time.
    #[must_use]
    pub fn is_behind(self) -> bool {
        self.system < self.steady
    }

    /// Whether the system's time has jumped, was corrected or was accepted since an earlier reading.
    #[must_use]
    pub fn has_shifted_since(self, earlier: Self) -> bool {
        let lead = |time: Self| i128::from(time.system.as_millis()) - i128::from(time.steady.as_millis());
        lead(self).abs_diff(lead(earlier)) > CLOCK_READ_TOLERANCE.as_millis()
    }

    /// Whether [`Self::for_hold`] is the same for all mail.
    #[must_use]
    pub fn is_same_for_all_holds(self) -> bool {
        !self.is_behind() && self.set_back.is_none()
    }

    /// The time that must reach the end of a sender's hold before the mail leaves. `arrived` is when the hold has begun.
    #[must_use]
    pub fn for_hold(self, hold: Hold, arrived: Timestamp) -> Timestamp {
        if let Hold::Until(_) = hold {
            return self.earliest();
        }

        // An arrival that now lies in the future was dated before the steady time was set back. A small distance proves nothing:
        // it may come from a small correction, or from the clock of another node.
        let is_in_future = arrived > self.steady + 2 * MAX_CLOCK_OFFSET;
        let is_from_before = |it: &SetBack| is_in_future && arrived <= it.from;
        match self.set_back.filter(is_from_before) {
            Some(set_back) => self.steady + set_back.by,
            None => self.steady,
        }
    }

    /// Whether the time of a message's arrival cannot be what a running queue with a right clock has seen.
    pub(crate) fn is_misdated(self, message: &SpoolMessage, config: &Config) -> bool {
        let is_in_future = message.arrived > self.latest() + MAX_CLOCK_OFFSET;
        is_in_future || self.earliest().since(message.first_due()) > config.outbound.expire + MAX_OVERDUE
    }

    /// How long the queue has been trying to deliver a message to a recipient.
    pub(crate) fn tried_for(
        self,
        message: &SpoolMessage,
        recipient: &SpoolRecipient,
        config: &Config,
    ) -> Duration {
        if self.is_misdated(message, config) {
            return sum_of_waits(&config.queue.retry, recipient.attempts);
        }
        self.earliest().since(message.first_due())
    }

    /// When a recipient expires, for people to read.
    pub(crate) fn expiry(
        self,
        message: &SpoolMessage,
        recipient: &SpoolRecipient,
        config: &Config,
    ) -> Timestamp {
        let expire = config.outbound.expire;
        if self.is_misdated(message, config) {
            return self.system + expire.saturating_sub(self.tried_for(message, recipient, config));
        }
        message.first_due() + expire
    }
}

/// The time that the waits after so many failed attempts take. The last of `waits` repeats.
fn sum_of_waits(waits: &[Duration], attempts: u32) -> Duration {
    let listed: Duration = waits.iter().take(attempts as usize).sum();
    let repetitions = attempts.saturating_sub(waits.len() as u32);
    let last = waits.last().copied().unwrap_or_default();
    listed.saturating_add(last.saturating_mul(repetitions))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

    use super::*;

    const NOW: Timestamp = Timestamp::from_secs(1_800_000_000);
    const HOUR: Duration = Duration::from_hours(1);

    #[test]
    fn the_last_wait_counts_for_each_further_attempt() {
        let sums = [0, 1, 2, 4].map(|attempts| sum_of_waits(&[HOUR, 4 * HOUR], attempts));
        assert_eq!(sums, [0, 1, 5, 13].map(|hours| hours * HOUR));
    }

    #[test]
    fn a_duration_goes_by_the_steady_time_and_a_date_by_the_earlier_one() {
        let holds = [Hold::For(10), Hold::Until(0)];
        let (ahead, behind) = (QueueTime::new(NOW + HOUR, NOW), QueueTime::new(NOW - HOUR, NOW));

        assert_eq!(holds.map(|hold| ahead.for_hold(hold, NOW)), [NOW, NOW]);
        assert_eq!(holds.map(|hold| behind.for_hold(hold, NOW)), [NOW, NOW - HOUR]);
    }

    #[test]
    fn only_a_hold_from_before_the_time_was_set_back_goes_by_the_old_time() {
        static OFFSET: AtomicI64 = AtomicI64::new(0);
        let clock = Clock::set_by(&OFFSET);
        let before = clock.steady();
        OFFSET.store(-10 * 3_600_000, Relaxed);
        clock.accept();

        let time = QueueTime::of(&clock);
        assert!(time.for_hold(Hold::For(10), before) >= before);
        for arrived in [time.steady(), time.steady() + MAX_CLOCK_OFFSET, before + HOUR] {
            assert_eq!(time.for_hold(Hold::For(10), arrived), time.steady());
        }
    }

    #[test]
    fn only_a_change_of_the_difference_is_a_shift() {
        let ahead = QueueTime::new(NOW + HOUR, NOW);

        assert!(!QueueTime::new(NOW + 2 * HOUR, NOW + HOUR).has_shifted_since(ahead));
        assert!(QueueTime::certain(NOW).has_shifted_since(ahead));
        assert!(QueueTime::certain(NOW + HOUR).has_shifted_since(ahead));
    }
}
