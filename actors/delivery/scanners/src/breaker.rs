//! The circuit breaker of a scanner: messages do not wait for a scanner that keeps failing.
//!
//! An error that a scanner reports about one message must not open the breaker, or a few such messages would stop all mail.

use std::time::Duration;

use telemetry::{SCANNERS_BREAKERS_OPEN, metric::GaugeShare};
use tokio::time::Instant;

use crate::ScanError;

/// Failures in a row that open the breaker.
pub(crate) const MAX_FAILURES: u32 = 5;
/// While the breaker is open, one message is let through at this interval to test the scanner.
const PAUSE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct CircuitBreaker {
    failures: u32,
    /// The time of the next test, while the breaker is open.
    open: Option<(Instant, GaugeShare)>,
    /// Why the last scan has failed, if it has.
    pub(crate) failure: Option<String>,
}

impl CircuitBreaker {
    pub(crate) const fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// Whether a scan may begin.
    pub(crate) fn admits(&mut self, now: Instant) -> bool {
        match &mut self.open {
            Some((test, _)) if now < *test => return false,
            Some((test, _)) => *test = now + PAUSE,
            None => {}
        }
        true
    }

    pub(crate) fn record(&mut self, error: Option<&ScanError>, now: Instant) {
        self.failures = match error {
            Some(ScanError::Local(_)) => return,
            Some(ScanError::Unavailable(_)) => self.failures.saturating_add(1),
            Some(ScanError::Declined(_)) | None => 0,
        };
        self.failure = error.map(ToString::to_string);
        self.open = (self.failures >= MAX_FAILURES).then(|| (now + PAUSE, SCANNERS_BREAKERS_OPEN.share(1)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn opens_after_failures_in_a_row_and_closes_after_one_test() {
        let (mut breaker, now) = (CircuitBreaker::default(), Instant::now());
        for error in [ScanError::declined("no"), ScanError::malformed("?")] {
            for _ in 0..MAX_FAILURES {
                assert!(breaker.admits(now));
                breaker.record(Some(&error), now);
            }
        }
        assert!(!breaker.admits(now + PAUSE / 2));
        assert!(breaker.admits(now + PAUSE));
        assert!(!breaker.admits(now + PAUSE));
        breaker.record(None, now + PAUSE);
        assert!(breaker.admits(now + PAUSE));
        assert_eq!(breaker.failure, None);
    }
}
