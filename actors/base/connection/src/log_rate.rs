//! Limits the rate of a log message that any client can cause, so that a flood does not fill the log.

use std::time::Duration;

use tokio::time::Instant;

/// Allows a number of lines in each period, and counts the events that get no line.
pub(crate) struct LogRate {
    max_lines: u32,
    period: Duration,
    period_end: Instant,
    lines_in_period: u32,
    events_since_line: u64,
}

impl LogRate {
    pub(crate) fn new(max_lines: u32, period: Duration) -> Self {
        Self {
            max_lines,
            period,
            period_end: Instant::now(),
            lines_in_period: 0,
            events_since_line: 0,
        }
    }

    /// Counts an event. If the event may be logged, returns the number of events since the previous log line, including this event.
    pub(crate) fn admit(&mut self) -> Option<u64> {
        let now = Instant::now();
        if now >= self.period_end {
            self.period_end = now + self.period;
            self.lines_in_period = 0;
        }

        self.events_since_line += 1;
        if self.lines_in_period >= self.max_lines {
            return None;
        }
        self.lines_in_period += 1;
        Some(std::mem::take(&mut self.events_since_line))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_next_period_reports_the_events_that_got_no_line() {
        let mut rate = LogRate::new(2, Duration::from_secs(60));
        assert_eq!([rate.admit(), rate.admit()], [Some(1), Some(1)]);
        assert_eq!(rate.admit(), None);

        tokio::time::advance(Duration::from_secs(59)).await;
        assert_eq!(rate.admit(), None);

        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!([rate.admit(), rate.admit()], [Some(3), Some(1)]);
        assert_eq!(rate.admit(), None);
    }
}
