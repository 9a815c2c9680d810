//! The clock. Protocol code and store commands get the time from their callers, which read it here.
//!
//! Deadlines use the clock of tokio, which tests can pause. Wall time is that of the system, or in tests that of tokio.
//!
//! The system's time can be wrong, so there is a second one that does not follow jumps: [`Clock::steady`]. While the two differ,
//! either may be the true one. Every component that stores a time or waits for one keeps three rules:
//!
//! 1. What cannot be undone (sending scheduled mail, bouncing or deleting for age) waits until its deadline is not after
//!    [`Clock::earliest`].
//! 2. The start of a period whose end cannot be undone is stamped with [`Clock::latest`], so that a clock that is behind does not
//!    shorten the period.
//! 3. A retry or other follow-up that was scheduled by a wrong clock is rescheduled: see [`is_due`]. A time that a user chose is
//!    never moved.

pub mod keeper;
mod machine;
pub mod operations;
pub mod record;
mod steady;

use std::{
    panic::{RefUnwindSafe, UnwindSafe},
    sync::atomic::{AtomicI64, Ordering},
    time::{Duration, SystemTime},
};

use message::time::{Tick, Timestamp};
use parking_lot::Mutex;
use tokio::time::Instant;

use self::steady::{Change, Reading, Reason, SteadyTime, TOLERANCE, TRIAL};
pub use self::steady::{Doubt, SetBack};

/// A reading is repeated if the uptime has moved by more than this while the system's time was read.
const MAX_READING_MILLIS: u64 = 100;
const MAX_READING_ATTEMPTS: usize = 3;

/// The steady time (a wall time that ignores jumps of the system's clock), shared between clocks. `None` until the clock is first read.
type SharedSteadyTime = Mutex<Option<SteadyTime>>;

/// The steady time (a wall time that ignores jumps of the system's clock) of every [`Clock::system`] in this process.
static STEADY_TIME: SharedSteadyTime = Mutex::new(None);

/// Whether an action that the server has scheduled for itself, such as a retry, is due now.
///
/// The action is due when its time has come. It is also due when it lies further ahead than `longest_wait`, the longest interval
/// that its component ever schedules: then the clock was ahead when it was scheduled, or is behind now. `now` is
/// [`Clock::timestamp`].
#[must_use]
pub fn is_due(planned: Timestamp, longest_wait: Duration, now: Timestamp) -> bool {
    planned <= now || planned.since(now) > longest_wait.saturating_add(TOLERANCE)
}

/// Gives the time for deadlines and the wall time.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Instant,
    wall: Wall,
}

impl Clock {
    /// The clock of a running server.
    pub fn system() -> Self {
        Self {
            start: Instant::now(),
            wall: Wall::System,
        }
    }

    /// A clock whose wall time starts at `at` and follows the clock of tokio.
    pub fn starting(at: Timestamp) -> Self {
        Self {
            start: Instant::now(),
            wall: Wall::Following(at),
        }
    }

    /// A clock whose wall time differs from that of the system by `millis` milliseconds. Tests change the difference.
    pub fn set_by(millis: &'static AtomicI64) -> Self {
        // A clock is copied freely, so its state lives as long as the process. Tests make few such clocks.
        let clock = Self {
            start: Instant::now(),
            wall: Wall::SetBy(millis, Box::leak(Box::default())),
        };
        // The first reading starts the steady time, which ignores clock jumps. Each later change of `millis` then counts as such a jump.
        clock.steady();
        clock
    }

    /// The current time, for deadlines.
    pub fn tick(&self) -> Tick {
        Tick::ZERO + self.start.elapsed()
    }

    /// The time that the system says: for what is shown, can be undone, or must match the outside world.
    pub fn timestamp(&self) -> Timestamp {
        let system = || Timestamp::from(SystemTime::now());
        match self.wall {
            Wall::System => system(),
            Wall::SetBy(offset, _) => Timestamp::from_millis(
                system()
                    .as_millis()
                    .saturating_add_signed(offset.load(Ordering::Relaxed)),
            ),
            Wall::Following(at) => at + self.start.elapsed(),
        }
    }

    /// The time that does not follow jumps. It equals [`Self::timestamp`] unless the system's clock has jumped, and the new time is
    /// not trusted yet.
    pub fn steady(&self) -> Timestamp {
        self.both_times().1
    }

    /// The earlier of the system's time and the steady time, which ignores clock jumps. An irreversible action waits until this time has
    /// reached its deadline.
    pub fn earliest(&self) -> Timestamp {
        let (system, steady) = self.both_times();
        system.min(steady)
    }

    /// The later of the system's time and the steady time, which ignores clock jumps. Use it as the start of a period whose end cannot be
    /// undone.
    pub fn latest(&self) -> Timestamp {
        let (system, steady) = self.both_times();
        system.max(steady)
    }

    /// The jump of the system's clock that is not trusted yet, if there is one: the difference between the system's time and the steady
    /// time.
    pub fn doubt(&self) -> Option<Doubt> {
        let (system, state) = self.observe()?;
        state.doubt(system)
    }

    /// The last occasion on which the steady time (the wall time that ignores untrusted clock jumps) has moved back, if it ever has.
    pub fn last_set_back(&self) -> Option<SetBack> {
        let state = *self.steady_time()?.lock();
        state?.last_set_back()
    }

    /// Whether the steady time (the wall time that ignores clock jumps) has run for a day, counted across restarts, or an administrator
    /// has accepted it.
    ///
    /// At the first start in a data directory, the steady time is the system's, which may be wrong without any jump being seen.
    pub fn has_run_for_a_day(&self) -> bool {
        match self.observe() {
            Some((_, state)) => state.has_run_for_a_day(),
            None => self.start.elapsed() >= TRIAL,
        }
    }

    /// Declares that the system's time is right. Returns the clock jump that this accepts, if there was one.
    pub fn accept(&self) -> Option<Doubt> {
        let mut ended = None;
        self.observe_and(|state, system| {
            ended = state.doubt(system);
            state.accept(system)
        });
        ended
    }

    /// A deadline in the clock of tokio; none for [`Tick::MAX`].
    pub fn instant(&self, deadline: Tick) -> Option<Instant> {
        if deadline == Tick::MAX {
            return None;
        }
        self.start
            .checked_add(Duration::from_micros(deadline.as_micros()))
    }

    /// Trusts a forward jump across the last boot as downtime, if a time server has set the system's clock. Blocks.
    fn ask_about_synchronisation(&self) {
        if machine::is_synchronised() {
            self.observe_and(SteadyTime::note_synchronised);
        }
    }

    /// Reads the system's time and the steady time, which ignores clock jumps, at the same moment.
    fn both_times(&self) -> (Timestamp, Timestamp) {
        if let Some((system, state)) = self.observe() {
            return (system, state.time());
        }
        let now = self.timestamp();
        (now, now)
    }

    fn observe(&self) -> Option<(Timestamp, SteadyTime)> {
        self.observe_and(|_, _| None)
    }

    /// Advances the steady time to now, applies `decide` to it, and logs what has changed. Returns the system's time and the new
    /// state; none for a clock that follows tokio, which cannot jump.
    fn observe_and(
        &self,
        decide: impl FnOnce(&mut SteadyTime, Timestamp) -> Option<Change>,
    ) -> Option<(Timestamp, SteadyTime)> {
        // The clocks are read under the lock, so that the state gets its readings in order.
        let mut shared = self.steady_time()?.lock();
        let reading = self.read();
        let state = shared.get_or_insert_with(|| SteadyTime::starting(reading));
        let changes = [state.observe(reading), decide(state, reading.system)];
        let state = *state;
        drop(shared);

        changes.into_iter().flatten().for_each(log_change);
        Some((reading.system, state))
    }

    fn steady_time(&self) -> Option<&'static SharedSteadyTime> {
        match self.wall {
            Wall::System => Some(&STEADY_TIME),
            Wall::SetBy(_, steady_time) => Some(steady_time),
            Wall::Following(_) => None,
        }
    }

    /// Reads the system's time and the uptime. A suspend between the two would look like a jump, so the reading is then repeated.
    fn read(&self) -> Reading {
        let mut attempts = 1;
        loop {
            let uptime_millis = machine::uptime_millis();
            let system = self.timestamp();
            let took_millis = machine::uptime_millis().saturating_sub(uptime_millis);
            if took_millis <= MAX_READING_MILLIS || attempts == MAX_READING_ATTEMPTS {
                return Reading {
                    system,
                    uptime_millis,
                };
            }
            attempts += 1;
        }
    }
}

fn log_change(change: Change) {
    match change {
        Change::Jumped(doubt) => tracing::warn!(
            target: "angarium",
            system = %doubt.system,
            expected = %doubt.steady,
            "the system's clock has jumped; what cannot be undone waits until it is due by both times",
        ),
        Change::Returned => {
            tracing::info!(target: "angarium", "the system's clock is back at the expected time")
        }
        Change::Believed(reason) => {
            let reason = match reason {
                Reason::LastedADay => "it has lasted a day",
                Reason::UsualDowntime => "the machine was off for at most an hour",
                Reason::Synchronised => "it comes from a time server, and the machine was off",
                Reason::FirstPlausibleTime => "the clock had not been set before",
                Reason::Accepted => "an administrator has accepted it",
            };
            tracing::info!(target: "angarium", reason, "the new time of the system's clock is believed");
        }
    }
}

/// The source of the wall time.
#[derive(Clone, Copy, Debug)]
enum Wall {
    System,
    Following(Timestamp),
    SetBy(&'static AtomicI64, &'static SharedSteadyTime),
}

// Released versions of `Clock` are unwind safe, but the mutex in `Wall::SetBy` is not. A panic leaves its steady time valid.
impl UnwindSafe for Wall {}
impl RefUnwindSafe for Wall {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_visit_is_due_at_its_time_or_if_a_wrong_clock_has_planned_it() {
        let now = Timestamp::from_secs(10_000);
        let is_due_at = |secs| is_due(Timestamp::from_secs(secs), Duration::from_secs(600), now);
        let planned = [9_999, 10_000, 10_001, 10_660, 10_661];
        assert_eq!(planned.map(is_due_at), [true, true, false, false, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn both_times_follow_the_clock_of_tokio() {
        let clock = Clock::starting(Timestamp::from_millis(1_000));
        tokio::time::advance(Duration::from_secs(3)).await;
        assert_eq!(clock.tick(), Tick::from_micros(3_000_000));
        assert_eq!(clock.timestamp(), Timestamp::from_millis(4_000));
        let instant = clock.instant(Tick::from_micros(5_000_000)).unwrap();
        assert_eq!(instant - Instant::now(), Duration::from_secs(2));
        assert_eq!(clock.instant(Tick::MAX), None);
    }
}
