//! Counts events in a window of time, in twelve bytes.
//!
//! The counter has two buckets, each as long as the window: the current one, and the previous one, of which the part that is still
//! in the window counts. This estimate is off by a factor of two at most.

use std::time::Duration;

use message::time::Tick;

/// A counter of events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SlidingWindow {
    /// The number of the current bucket; 0 if it was never used.
    bucket: u32,
    current: u32,
    previous: u32,
}

/// A time as a bucket and the position in it.
#[derive(Clone, Copy, Debug)]
pub(super) struct WindowTime {
    bucket: u32,
    /// Microseconds since the bucket began.
    passed: u64,
    /// Microseconds of the window.
    length: u64,
}

impl WindowTime {
    /// Splits `now` into a bucket number and a position, for a window of this length. The window is at least a millisecond.
    pub(super) fn new(now: Tick, length: Duration) -> Self {
        let length = u64::try_from(length.as_micros()).unwrap_or(u64::MAX).max(1_000);
        let bucket = now.as_micros() / length;
        Self {
            // With the shortest window the number overflows after fifty days; then counting starts again.
            bucket: (bucket % u64::from(u32::MAX)) as u32 + 1,
            passed: now.as_micros() % length,
            length,
        }
    }

    /// The part of `count` events that is still inside the sliding window after `age` has passed, rounded up.
    pub(super) fn decay(self, count: u32, age: Duration) -> u32 {
        let left = u128::from(self.length).saturating_sub(age.as_micros());
        let left = (u128::from(count) * left).div_ceil(u128::from(self.length));
        u32::try_from(left).unwrap_or(u32::MAX)
    }
}

impl SlidingWindow {
    /// The events in the window that ends now.
    pub(super) fn count(self, now: WindowTime) -> u32 {
        let Self {
            current, previous, ..
        } = self.at(now);
        let left = u128::from(now.length - now.passed.min(now.length));
        let previous = u128::from(previous) * left / u128::from(now.length);
        current.saturating_add(u32::try_from(previous).unwrap_or(u32::MAX))
    }

    /// Counts more events and returns the count.
    pub(super) fn add(&mut self, now: WindowTime, events: u32) -> u32 {
        *self = self.at(now);
        self.current = self.current.saturating_add(events);
        self.count(now)
    }

    /// Whether another event stays within the limit; 0 means no limit.
    pub(super) fn has_room(self, now: WindowTime, limit: u32) -> bool {
        limit == 0 || self.count(now) < limit
    }

    /// How long it takes until there is room for another event, if no more are counted. The limit is not 0.
    pub(super) fn wait(self, now: WindowTime, limit: u32) -> Duration {
        let Self {
            current, previous, ..
        } = self.at(now);
        // How much of a bucket's time may remain in the window, so that its decayed `events` stay below `room`.
        let left = |room: u32, events: u32| {
            let left = (u128::from(room) * u128::from(now.length) - 1) / u128::from(events.max(1));
            u64::try_from(left).unwrap_or(u64::MAX).min(now.length)
        };
        let since_begin = match limit.saturating_sub(current) {
            0 => 2 * now.length - left(limit, current),
            room => now.length - left(room, previous),
        };
        Duration::from_micros(since_begin.saturating_sub(now.passed))
    }

    pub(super) fn is_empty(self, now: WindowTime) -> bool {
        let now = self.at(now);
        now.current == 0 && now.previous == 0
    }

    /// Returns the counter advanced to the time bucket of `now`.
    const fn at(self, now: WindowTime) -> Self {
        match now.bucket.checked_sub(self.bucket) {
            Some(0) => self,
            // Another thread read the clock after this one, but has already moved the counter to the next bucket.
            None if self.bucket - now.bucket == 1 => self,
            Some(1) => Self {
                bucket: now.bucket,
                current: 0,
                previous: self.current,
            },
            // The events are old, or the length of the window has changed.
            Some(_) | None => Self {
                bucket: now.bucket,
                current: 0,
                previous: 0,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    fn at(seconds: u64) -> WindowTime {
        WindowTime::new(Tick::from_micros(seconds * 1_000_000), MINUTE)
    }

    #[test]
    fn counts_the_part_of_the_previous_bucket_that_is_in_the_window() {
        for (added, read, expected) in [
            (0, 0, 60),
            (0, 59, 60),
            (0, 60, 60),
            (0, 75, 45),
            (0, 90, 30),
            (0, 119, 1),
            (0, 120, 0),
            (59, 61, 59),
            (0, 100_000, 0),
        ] {
            let mut window = SlidingWindow::default();
            window.add(at(added), 60);
            assert_eq!(window.count(at(read)), expected, "{added} {read}");
            assert_eq!(window.is_empty(at(read)), read >= 120, "{added} {read}");
        }
    }

    /// In any minute at most twice the limit is allowed, and a steady sender just below the limit is not restricted.
    #[test]
    fn limits_events_at_any_rate() {
        const LIMIT: u32 = 60;
        for period in [1_u64, 7, 250, 999, 1_000, 1_001, 5_000] {
            let mut window = SlidingWindow::default();
            let mut allowed = Vec::new();
            for step in 0..200_000 / period {
                let now = Tick::from_micros(step * period * 1_000);
                let time = WindowTime::new(now, MINUTE);
                if window.has_room(time, LIMIT) {
                    window.add(time, 1);
                    allowed.push(now);
                }
            }
            for from in &allowed {
                let until = *from + MINUTE;
                let in_a_minute = allowed.iter().filter(|at| *at >= from && **at < until).count();
                assert!(in_a_minute <= 2 * LIMIT as usize, "{period} {in_a_minute}");
            }
            if period > 1_050 {
                assert_eq!(allowed.len() as u64, 200_000 / period, "{period}");
            }
        }
    }

    #[test]
    fn says_when_there_is_room_again() {
        for (added, events, asked, expected) in [
            // 60 * 1/6 = 10 are left after 50 s of the next bucket.
            (0, 60, 30, 80),
            (0, 60, 70, 40),
            (0, 10, 30, 30),
            (30, 1000, 30, 90),
            (0, 9, 30, 0),
        ] {
            let mut window = SlidingWindow::default();
            window.add(at(added), events);
            let wait = window.wait(at(asked), 10);
            assert!(
                wait.as_secs().abs_diff(expected) <= 1,
                "{added} {events} {asked}: {wait:?}"
            );
            let later = WindowTime::new(
                Tick::from_micros(asked * 1_000_000) + wait + Duration::from_millis(1),
                MINUTE,
            );
            assert!(window.has_room(later, 10), "{added} {events} {asked}: {wait:?}");
        }
    }

    #[test]
    fn accepts_times_out_of_order_changed_lengths_and_large_numbers() {
        let mut window = SlidingWindow::default();
        for (seconds, events) in [(59, 5), (60, 1), (59, 1)] {
            window.add(at(seconds), events);
        }
        assert_eq!(window.count(at(60)), 7);
        let mut window = SlidingWindow::default();
        window.add(at(100_000), u32::MAX);
        window.add(at(100_000), u32::MAX);
        assert_eq!(window.count(at(100_000)), u32::MAX);
        assert!(!window.has_room(at(100_000), u32::MAX));
        let hour = WindowTime::new(Tick::from_micros(100_000 * 1_000_000), 60 * MINUTE);
        assert_eq!(window.count(hour), 0);
        let end = WindowTime::new(Tick::MAX, Duration::ZERO);
        assert_eq!(SlidingWindow::default().add(end, 1), 1);
    }
}
