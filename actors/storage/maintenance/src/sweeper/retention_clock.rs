//! Decides whether the wall clock is reliable enough to remove records for their age.
//!
//! If the clock jumps ahead, all records seem old. After a start, and after every jump, nothing is removed until the clock has run
//! for a day, unless the message trail shows that the server used the same time a day ago.
//!
//! The newest time in the store would be no proof, because a server with a wrong clock writes that too.

use std::time::Duration;

use message::time::{Tick, Timestamp};
use store::{read::trail, view::View};

/// How long the clock must have run after a jump: an administrator has this long to correct it.
const TRIAL: Duration = Duration::from_secs(24 * 60 * 60);

/// Corrections of the wall clock up to this are not jumps.
const TOLERANCE: Duration = Duration::from_secs(60 * 60);

/// Compares the wall clock with the monotonic clock. Its state is lost when its actor dies, as after a start.
///
/// Kept for compatibility. The server uses [`runtime::clock::Clock::earliest`] and [`runtime::clock::Clock::has_run_for_a_day`].
#[derive(Clone, Copy, Default)]
pub struct RetentionClock {
    /// The wall clock and the monotonic clock at the last clock jump.
    wall: Timestamp,
    tick: Tick,
    /// When the wall clock becomes reliable.
    trusted: Tick,
}

impl RetentionClock {
    /// Whether records that are old by the wall clock may be removed. Blocks.
    pub fn is_trusted(&mut self, wall: Timestamp, tick: Tick, snapshot: &View) -> bool {
        let expected = self.wall + tick.since(self.tick);
        if wall.since(expected) > TOLERANCE || expected.since(wall) > TOLERANCE {
            let a_day_ago = wall - TRIAL;
            let has_run = trail::tenants(snapshot).is_ok_and(|tenants| {
                tenants.into_iter().any(|tenant| {
                    let first = trail::first_from(snapshot, tenant, a_day_ago - TRIAL);
                    matches!(first, Ok(Some(first)) if first < a_day_ago)
                })
            });
            *self = Self {
                wall,
                tick,
                trusted: if has_run { tick } else { tick + TRIAL },
            };
            if !has_run {
                tracing::warn!(
                    target: "angarium::store",
                    clock = %wall,
                    "the clock may have jumped ahead; expired records are kept until it has run for a day",
                );
            }
        }
        tick >= self.trusted
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use fixture::Fixture;

    #[tokio::test]
    async fn a_clock_is_trusted_after_running_for_a_day() {
        const HOUR: Duration = Duration::from_secs(60 * 60);
        let fixture = Fixture::new().await;
        let came = fixture.clock.timestamp();
        fixture.accept(fixture.account, came, came).await;
        let snapshot = fixture.store.snapshot();
        let mut clock = RetentionClock::default();
        let year = HOUR * 24 * 365;
        // Hours since the start, the wall clock, and whether it is trusted.
        for (hours, wall, expected) in [
            // Not set yet.
            (0, Timestamp::EPOCH, true),
            // Set by NTP; the trail has a message from a day and a half ago.
            (1, came + HOUR * 36, true),
            (2, came + HOUR * 37, true),
            // Jumps ahead and is corrected.
            (3, came + HOUR * 38 + year, false),
            (4, came + HOUR * 39, true),
            // Jumps ahead for good.
            (5, came + HOUR * 40 + year, false),
            (28, came + HOUR * 63 + year, false),
            (29, came + HOUR * 64 + year, true),
            // Jumps again.
            (30, came + HOUR * 65 + year * 2, false),
        ] {
            let tick = Tick::ZERO + HOUR * hours;
            let trusted = clock.is_trusted(wall, tick, &snapshot);
            assert_eq!(trusted, expected, "after {hours} hours, at {wall}");
        }
    }
}
