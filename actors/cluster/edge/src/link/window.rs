//! Estimates how many bytes may be in flight on the link: enough to fill the line, and too few to build a long queue.
//!
//! The estimate follows the queueing delay in the direction of sending, as LEDBAT does (RFC 6817). That delay is the one-way delay
//! of a probe, less the one-way delay on an empty line. So the clocks of the two sides need not agree, and the two
//! directions do not compete for one allowance of delay.

use std::time::Duration;

use tokio::time::Instant;

/// The window of a new link, in bytes.
const INITIAL_WINDOW: u64 = 128 << 10;

/// The smallest window. It keeps the link moving while other traffic fills the router's queue.
const MIN_WINDOW: u64 = 32 << 10;

/// The largest window: 1,000 Mbit/s with a round trip of 130 ms.
const MAX_WINDOW: u64 = 16 << 20;

/// The least queueing delay to aim at. Less than this cannot be told from the jitter of radio links and of busy machines.
const MIN_TARGET: Duration = Duration::from_millis(10);

/// The factor by which the bytes in flight may grow in a round trip while the line has no queue.
const GROWTH: u64 = 4;

/// The delays that a probe has met.
#[derive(Clone, Copy)]
pub(super) struct Delays {
    pub(super) round_trip: Duration,
    /// The time of arrival by the other side's clock, less the time of sending by this side's clock, in seconds.
    pub(super) one_way: f64,
}

impl Delays {
    fn min(self, other: Self) -> Self {
        Self {
            round_trip: self.round_trip.min(other.round_trip),
            one_way: self.one_way.min(other.one_way),
        }
    }
}

/// A time in which every probe has met too long a queue.
struct Congestion {
    since: Instant,
    /// The largest window that one of those probes has suggested.
    window: u64,
}

/// The congestion window of one direction of the link.
pub(super) struct Window {
    /// The window that the line has proved to carry, in bytes.
    proven: u64,
    /// A larger window that is being tried, until a probe meets too long a queue.
    trial: u64,
    congestion: Option<Congestion>,
    /// The least delays of the present period and of the period before. `None` until the first probe has returned.
    least: Option<[Delays; 2]>,
}

impl Window {
    pub(super) fn new() -> Self {
        Self {
            proven: INITIAL_WINDOW,
            trial: 0,
            congestion: None,
            least: None,
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.proven.max(self.trial).min(MAX_WINDOW)
    }

    /// The time that `bytes` take if a whole window is spread evenly over a round trip.
    pub(super) fn time_for(&self, bytes: usize) -> Duration {
        let round_trip = self.base().map_or(Duration::ZERO, |base| base.round_trip);
        round_trip.mul_f64(bytes as f64 / self.bytes() as f64)
    }

    /// Starts a period with the delays of a probe that was sent on an empty line. Older periods are forgotten, so that a longer
    /// route, or a lasting queue of other traffic, is not taken for the link's own queue.
    pub(super) fn start_period(&mut self, delays: Delays) {
        let previous = self.least.map_or(delays, |[present, _]| present);
        self.least = Some([delays, previous]);
    }

    /// Adjusts the window to the delays of a probe that was sent behind `in_flight` bytes.
    pub(super) fn adjust(&mut self, in_flight: u64, delays: Delays, now: Instant) {
        let [present, previous] = self.least.get_or_insert([delays; 2]);
        *present = present.min(delays);
        let base = present.min(*previous);

        // Split the queueing delay by direction. The round trip bounds it, whatever the other side's clock does.
        let both_queues = delays.round_trip - base.round_trip;
        let queue = Duration::from_secs_f64((delays.one_way - base.one_way).min(both_queues.as_secs_f64()));
        let return_queue = both_queues.saturating_sub(queue);
        let target = MIN_TARGET.max(base.round_trip / 3);

        // The line has delivered `in_flight` bytes in this round trip. Suggest what it delivers in a round trip with the target's
        // queue. The return queue counts only up to the target, or the two directions would drive each other's windows up.
        let wanted_round_trip = base.round_trip + target + return_queue.min(target);
        let ratio = wanted_round_trip.div_duration_f64(delays.round_trip.max(Duration::from_micros(1)));
        let suggested = ((in_flight as f64 * ratio) as u64).clamp(MIN_WINDOW, MAX_WINDOW);

        // Most of the window was in flight and has met no queue, so the line may be much faster than is known.
        if both_queues < target / 2 && in_flight >= self.proven * 2 / 3 {
            self.trial = self.trial.max(GROWTH * in_flight);
        } else if queue > target {
            self.trial = 0;
        }

        if queue <= target || suggested >= self.proven {
            self.proven = self.proven.max(suggested);
            self.congestion = None;
        } else if in_flight >= MIN_WINDOW {
            // Fewer bytes than the smallest window have not caused the queue, and tell nothing about the line's speed.
            self.shrink_if_lasting(suggested, base.round_trip + target, now);
        }
    }

    /// Shrinks the window once the queue has been too long for `patience`. A shorter delay is jitter, or a packet that TCP sent again.
    fn shrink_if_lasting(&mut self, suggested: u64, patience: Duration, now: Instant) {
        let congestion = self.congestion.get_or_insert(Congestion {
            since: now,
            window: 0,
        });
        congestion.window = congestion.window.max(suggested);
        if now - congestion.since >= patience {
            self.proven = congestion.window;
            self.congestion = None;
        }
    }

    /// The delays on an empty line.
    fn base(&self) -> Option<Delays> {
        self.least.map(|[present, previous]| present.min(previous))
    }
}
