//! Chooses the clock for each decision of the queue, so that a wrong clock neither sends nor bounces mail early. There are two
//! clocks: the system time, and the *steady time*, which does not follow sudden jumps of the system time.
//!
//! | decision | clock |
//! |---|---|
//! | retries and pauses | the system time |
//! | the end of HOLDFOR | the steady time, from which the hold was also counted, as if it had not been set back since |
//! | the end of HOLDUNTIL | the earlier of the two times |
//! | the date for filters and vacation replies | the steady time |
//! | delay notices and expiry | the earlier of the two times, counted from the later of the two at the arrival |
//!
//! Both clocks can also be wrong together, for example at the first start of a server. Mail then gets an arrival time that later
//! turns out to be impossible, and its age is estimated from the number of its attempts instead.

use std::time::Duration;

use config::Config;
use message::{envelope::Hold, time::Timestamp};
use runtime::clock::{Clock, SetBack};
use store::record::spool::{SpoolMessage, SpoolRecipient};

/// The most by which the clock of another cluster node may be ahead of ours. A node that is further ahead accepts no mail.
pub(crate) const MAX_CLOCK_OFFSET: Duration = Duration::from_secs(60);

/// If the system time and the steady time (which ignores jumps of the clock) differ by at most this much, they count as equal. The
/// two clocks cannot be read at exactly the same instant.
const CLOCK_READ_TOLERANCE: Duration = Duration::from_secs(1);

/// A running queue bounces mail within this time after its expiry, because no retry interval and no pause lasts much longer than a
/// day.
const MAX_OVERDUE: Duration = Duration::from_hours(2 * 24);

/// The system time and the steady time (which ignores clock jumps) at one moment. The two are equal unless the system clock has
/// jumped and is not trusted yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueTime {
    system: Timestamp,
    steady: Timestamp,
    /// The last time that the steady clock was set back. It is `None` once the steady clock has caught up with its earlier value.
    set_back: Option<SetBack>,
}

impl QueueTime {
    /// Reads the current system time and steady time (which ignores clock jumps) from `clock`.
    #[must_use]
    pub fn of(clock: &Clock) -> Self {
        let mut time = Self::new(clock.timestamp(), clock.steady());
        if time.latest().since(time.earliest()) <= CLOCK_READ_TOLERANCE {
            time.system = time.steady;
        }

        time.set_back = clock.last_set_back().filter(|it| time.steady < it.from);
        time
    }

    /// Creates a reading from a given system time and steady time (which ignores clock jumps).
    #[must_use]
    pub const fn new(system: Timestamp, steady: Timestamp) -> Self {
        Self {
            system,
            steady,
            set_back: None,
        }
    }

    /// Creates a reading in which the system time and the steady time (which ignores clock jumps) agree.
    #[must_use]
    pub const fn certain(now: Timestamp) -> Self {
        Self::new(now, now)
    }

    /// The wall-clock time of the operating system, including any jumps.
    #[must_use]
    pub const fn system(self) -> Timestamp {
        self.system
    }

    /// The steady time, which does not follow sudden jumps of the system clock.
    #[must_use]
    pub const fn steady(self) -> Timestamp {
        self.steady
    }

    /// The earlier of the system time and the steady time (which ignores clock jumps). Use it where acting too early would do harm.
    #[must_use]
    pub fn earliest(self) -> Timestamp {
        self.system.min(self.steady)
    }

    /// The later of the system time and the steady time (which ignores clock jumps). Use it to date records that must not expire
    /// too early.
    #[must_use]
    pub fn latest(self) -> Timestamp {
        self.system.max(self.steady)
    }

    /// Whether the system clock has jumped ahead of the steady time (which ignores clock jumps).
    #[must_use]
    pub fn is_ahead(self) -> bool {
        self.system > self.steady
    }

    /// Whether the system clock has fallen behind the steady time (which ignores clock jumps).
    #[must_use]
    pub fn is_behind(self) -> bool {
        self.system < self.steady
    }

    /// Whether the offset between the system time and the steady time has changed since the reading `earlier`, because the clock
    /// jumped, was corrected, or its jump was accepted.
    #[must_use]
    pub fn has_shifted_since(self, earlier: Self) -> bool {
        let lead = |time: Self| i128::from(time.system.as_millis()) - i128::from(time.steady.as_millis());
        lead(self).abs_diff(lead(earlier)) > CLOCK_READ_TOLERANCE.as_millis()
    }

    /// Whether all scheduled messages are compared with the same current time, so that [`Self::for_hold`] need not be called for
    /// each. That may not be so after a clock has jumped.
    #[must_use]
    pub fn is_same_for_all_holds(self) -> bool {
        !self.is_behind() && self.set_back.is_none()
    }

    /// The current time to compare with the send time of scheduled mail (HOLDFOR or HOLDUNTIL, RFC 4865). `arrived` is when the
    /// message was accepted, which began the hold.
    #[must_use]
    pub fn for_hold(self, hold: Hold, arrived: Timestamp) -> Timestamp {
        if let Hold::Until(_) = hold {
            return self.earliest();
        }

        // An arrival time that now lies in the future was recorded before the steady clock was set back. A small distance proves
        // nothing: it may come from a small correction, or from the clock of another node.
        let is_in_future = arrived > self.steady + 2 * MAX_CLOCK_OFFSET;
        let is_from_before = |it: &SetBack| is_in_future && arrived <= it.from;
        match self.set_back.filter(is_from_before) {
            Some(set_back) => self.steady + set_back.by,
            None => self.steady,
        }
    }

    /// Whether a message's arrival time must come from a wrong clock: it lies in the future, or so far back that the message would
    /// have bounced long ago.
    pub(crate) fn is_misdated(self, message: &SpoolMessage, config: &Config) -> bool {
        let is_in_future = message.arrived > self.latest() + MAX_CLOCK_OFFSET;
        is_in_future || self.earliest().since(message.first_due()) > config.outbound.expire + MAX_OVERDUE
    }

    /// How long the queue has been trying to deliver a message to a recipient.
    pub(crate) fn time_spent_trying(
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

    /// The time at which a recipient will bounce if it is still undelivered. The result is for display only.
    pub(crate) fn expiry(
        self,
        message: &SpoolMessage,
        recipient: &SpoolRecipient,
        config: &Config,
    ) -> Timestamp {
        let expire = config.outbound.expire;
        if self.is_misdated(message, config) {
            return self.system + expire.saturating_sub(self.time_spent_trying(message, recipient, config));
        }
        message.first_due() + expire
    }
}

/// The total of the retry intervals after `attempts` failed attempts. The last entry of `waits` repeats.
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
