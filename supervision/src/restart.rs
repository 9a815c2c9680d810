//! Decides when and how often children are restarted. The functions read no clock: the time is an argument.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use tokio::time::Instant;

use crate::backoff::Backoff;
use crate::slot::Slot;

/// The restart policy of a child.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    /// The child is restarted whenever it ends.
    Permanent,
    /// The child is restarted after a crash, but not after it has stopped by itself.
    Transient,
    /// The child is never restarted.
    Temporary,
}

impl Restart {
    /// Whether this policy restarts a child that has ended. `crashed` is false if the child stopped by itself.
    pub(crate) fn should_restart(self, crashed: bool) -> bool {
        match self {
            Self::Permanent => true,
            Self::Transient => crashed,
            Self::Temporary => false,
        }
    }
}

/// The restart intensity: the number of restarts that are allowed in a period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Intensity {
    /// The maximum number of restarts within `period`.
    pub restarts: u32,
    /// The length of the sliding window in which restarts are counted.
    pub period: Duration,
}

impl Intensity {
    /// Allows at most `restarts` restarts within any `period`.
    pub const fn new(restarts: u32, period: Duration) -> Self {
        Self { restarts, period }
    }
}

impl Default for Intensity {
    /// Allows three restarts in ten seconds.
    fn default() -> Self {
        Self::new(3, Duration::from_secs(10))
    }
}

/// The times of the restarts within the current sliding window.
#[derive(Debug, Default)]
pub(crate) struct RecentRestarts(VecDeque<Instant>);

impl RecentRestarts {
    /// Counts a restart and returns its number within the period, from 1. Returns `None` if the restart would exceed the limit.
    pub(crate) fn count_if_within_limit(&mut self, intensity: Intensity, now: Instant) -> Option<u32> {
        self.0
            .retain(|at| now.saturating_duration_since(*at) < intensity.period);
        let count = u32::try_from(self.0.len()).ok()?.checked_add(1)?;
        if count > intensity.restarts {
            return None;
        }
        self.0.push_back(now);
        Some(count)
    }
}

/// The upper bounds of the restart delays: 20 ms for the second restart in a period, doubling up to 30 s.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(30));

/// The delay before a restart, where `restart` is 1 for the first restart within the sliding window, 2 for the second, and so on. The
/// first restart is immediate. Later delays lie between 50 % and 100 % of an exponential backoff. The jitter depends on the child's
/// name, so that children that crashed together do not restart together.
fn restart_delay(restart: u32, name: &str) -> Duration {
    let half = BACKOFF.wait_after(restart.saturating_sub(1)) / 2;
    let mut hasher = DefaultHasher::new();
    (name, restart).hash(&mut hasher);
    let jitter = half.mul_f64(f64::from(hasher.finish() as u16) / f64::from(u16::MAX));
    half + jitter
}

/// Logs that a child will be restarted, and returns the delay before the restart.
pub(crate) fn log_restart_and_get_delay(restart: u32, slot: &Slot) -> Duration {
    let wait = restart_delay(restart, &slot.name);
    tracing::warn!(
        path = slot.path(),
        restart,
        wait_ms = wait.as_millis(),
        "restarting"
    );
    wait
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::Instant;

    use super::{Intensity, RecentRestarts, restart_delay};

    #[test]
    fn counts_restarts_of_the_period() {
        // A row has the number of restarts allowed in 1,000 ms, and a list of crashes. A crash is its time in ms and the
        // expected number of the restart, or 0 if the restart is refused.
        type Row<'a> = (u32, &'a [(u64, u32)]);
        let table: [Row<'_>; 6] = [
            (0, &[(0, 0)]),
            (1, &[(0, 1), (999, 0), (1000, 1), (2000, 1)]),
            (3, &[(0, 1), (1, 2), (2, 3), (3, 0)]),
            (3, &[(0, 1), (400, 2), (800, 3), (1000, 3), (1100, 0), (1400, 3)]),
            (2, &[(0, 1), (600, 2), (1200, 2), (1800, 2)]),
            (2, &[(0, 1), (10_000, 1), (10_001, 2), (10_002, 0)]),
        ];
        let start = Instant::now();
        for (allowed, failures) in table {
            let intensity = Intensity::new(allowed, Duration::from_millis(1000));
            let mut restarts = RecentRestarts::default();
            for (at, expected) in failures {
                let count = restarts.count_if_within_limit(intensity, start + Duration::from_millis(*at));
                assert_eq!(
                    count.unwrap_or(0),
                    *expected,
                    "{allowed} allowed, {at} ms of {failures:?}"
                );
            }
        }
    }

    #[test]
    fn delays_double_up_to_a_limit() {
        for (restart, longest) in [
            (2, 20),
            (3, 40),
            (7, 640),
            (13, 30_000),
            (40, 30_000),
            (u32::MAX, 30_000),
        ] {
            let longest = Duration::from_millis(longest);
            for name in ["a", "b", "c"] {
                let wait = restart_delay(restart, name);
                assert!(
                    wait >= longest / 2 && wait <= longest,
                    "restart {restart}: {wait:?}"
                );
            }
            assert_ne!(restart_delay(restart, "a"), restart_delay(restart, "b"));
        }
        assert_eq!(
            (restart_delay(0, "a"), restart_delay(1, "a")),
            (Duration::ZERO, Duration::ZERO)
        );
    }
}
