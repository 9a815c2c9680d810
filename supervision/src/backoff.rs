//! Exponential backoff, for all retries in the project: a delay that doubles after each failure, up to a limit.

use std::time::Duration;

/// Computes the delay before a retry.
///
/// A loop calls [`Self::next_wait`] after each failure, and [`Self::reset`] after a success. Code that stores its number of
/// failures asks [`Self::wait_after`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
    failures: u32,
}

impl Backoff {
    /// Waits `first` after one failure, and twice as long after each further one, but never more than `longest`.
    pub const fn new(first: Duration, longest: Duration) -> Self {
        Self {
            first,
            longest,
            failures: 0,
        }
    }

    /// The delay after `failures` consecutive failures. Zero failures give a delay of zero.
    pub fn wait_after(&self, failures: u32) -> Duration {
        let Some(doublings) = failures.checked_sub(1) else {
            return Duration::ZERO;
        };
        let factor = 2_u32.saturating_pow(doublings);
        self.first.saturating_mul(factor).min(self.longest)
    }

    /// Counts a failure, and returns the delay before the next retry.
    pub fn next_wait(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        self.wait_after(self.failures)
    }

    /// Resets the count of failures, so that the next delay is the shortest again.
    pub const fn reset(&mut self) {
        self.failures = 0;
    }
}

/// Makes `wait` longer or shorter at random, by at most `fraction` of its length, so that clients that failed together do not
/// retry together. With a fraction of 0.1, ten seconds become nine to eleven.
pub fn with_jitter(wait: Duration, fraction: f64) -> Duration {
    debug_assert!((0.0..=1.0).contains(&fraction));
    let factor = 1.0 + fraction * rand::random_range(-1.0..=1.0);
    Duration::try_from_secs_f64(wait.as_secs_f64() * factor).unwrap_or(wait)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Backoff, with_jitter};

    #[test]
    fn waits_double_up_to_the_limit_and_begin_again_after_a_reset() {
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
        let waits = [(); 5].map(|()| backoff.next_wait().as_secs());
        assert_eq!(waits, [1, 2, 4, 5, 5]);

        backoff.reset();
        assert_eq!(backoff.next_wait(), Duration::from_secs(1));
        assert_eq!(backoff.wait_after(0), Duration::ZERO);
        assert_eq!(backoff.wait_after(u32::MAX), Duration::from_secs(5));
    }

    #[test]
    fn jitter_stays_within_its_fraction_and_never_overflows() {
        let wait = Duration::from_secs(10);
        let waits = [(); 200].map(|()| with_jitter(wait, 0.1));
        assert!(
            waits
                .iter()
                .all(|wait| (9000..=11_000).contains(&wait.as_millis()))
        );
        assert!(waits.iter().any(|jittered| *jittered < wait));
        assert!(waits.iter().any(|jittered| *jittered > wait));

        assert!(with_jitter(Duration::MAX, 0.5) > wait);
    }
}
