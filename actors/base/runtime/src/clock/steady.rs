//! The steady time, and the rules for when it follows the system's time. This module reads no clock: callers pass in the readings.
//!
//! The steady time runs with the machine's uptime. When the system's time jumps away from it, either may be the true one, so the
//! clock is in doubt until the system's time returns, has lasted a day, or is accepted by an administrator.

#[cfg(test)]
mod tests;

use std::time::Duration;

use message::time::Timestamp;
use operation_schema::text::duration;
use serde::{Deserialize, Serialize};

/// A change of the system's time up to this size is a correction, not a jump.
pub(super) const TOLERANCE: Duration = Duration::from_secs(60);

/// How long a new time must last before it is believed. An administrator has this long to correct it.
pub(super) const TRIAL: Duration = Duration::from_hours(24);

/// Small corrections may add up to this much within one [`CORRECTION_PERIOD`], so that a series of them cannot amount to an
/// unnoticed jump.
const MAX_CORRECTIONS: Duration = Duration::from_secs(120);
const CORRECTION_PERIOD: Duration = Duration::from_hours(1);

/// After a boot, a system time up to this far after the last known time is taken for the downtime.
const USUAL_DOWNTIME: Duration = Duration::from_hours(1);

/// A saved steady time is replaced at this age. After a power cut, its age counts as downtime.
const MAX_SAVED_AGE: Duration = Duration::from_mins(5);

/// 1 January 2025. This software did not exist before, so an earlier time is that of a clock that was never set.
const FIRST_PLAUSIBLE: Timestamp = Timestamp::from_secs(1_735_689_600);

/// The two clocks of the machine at one moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    pub(super) system: Timestamp,
    /// Milliseconds since the boot, including those in suspend.
    pub(super) uptime_millis: u64,
}

/// The system's time has jumped, and it is not known yet whether to the right time or away from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Doubt {
    /// The time that the system's clock shows.
    pub system: Timestamp,
    /// What the time would be without the jump.
    pub steady: Timestamp,
    /// How long the system's time has been this far off.
    pub lasted: Duration,
    /// Whether `steady` lacks the unknown time for which the machine was off.
    pub lacks_downtime: bool,
}

impl Doubt {
    /// Whether the system's time is later than the steady time.
    #[must_use]
    pub fn is_ahead(&self) -> bool {
        self.system > self.steady
    }

    /// The distance between the two times.
    #[must_use]
    pub fn difference(&self) -> Duration {
        self.system.since(self.steady).max(self.steady.since(self.system))
    }

    /// The difference in words: `2h05m ahead of the expected time`.
    #[must_use]
    pub fn describe_difference(&self) -> String {
        // Half a second is added, so that a jump of five minutes is not shown as 4m59s.
        let difference = duration(self.difference() + Duration::from_millis(500));
        let direction = if self.is_ahead() { "ahead of" } else { "behind" };
        format!("{difference} {direction} the expected time")
    }

    /// The time left until the system's time is trusted, at most a day. `None` for a date before this software existed.
    #[must_use]
    pub fn believed_in(&self) -> Option<Duration> {
        (self.system >= FIRST_PLAUSIBLE).then(|| TRIAL.saturating_sub(self.lasted))
    }
}

/// The steady time has moved back, because an earlier time of the system was believed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SetBack {
    /// The steady time just before the move.
    pub from: Timestamp,
    /// How far it has moved.
    pub by: Duration,
}

/// How a reading of the clocks has changed the state of trust in the system's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// The system's time has jumped, for the first time or again.
    Jumped(Doubt),
    /// The system's time is near the steady time again.
    Returned,
    /// The steady time has moved to the system's.
    Believed(Reason),
}

/// Why the system's time is believed after a jump.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    LastedADay,
    UsualDowntime,
    Synchronised,
    FirstPlausibleTime,
    Accepted,
}

/// The probation of a clock jump: the difference between the system's and the steady time is accepted once it has lasted a day.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Trial {
    /// The system's time minus the steady time, when the trial began.
    ahead_millis: i64,
    lasted: Duration,
}

impl Trial {
    /// Whether the system's time is still off by at least as much, in the same direction.
    ///
    /// A difference that grows does not end the trial. Each night grows it on a machine that is switched off at night, and that
    /// machine would never finish a trial otherwise.
    fn holds_at(self, ahead_millis: i64) -> bool {
        let has_grown = ahead_millis.signum() == self.ahead_millis.signum()
            && ahead_millis.unsigned_abs() >= self.ahead_millis.unsigned_abs();
        has_grown || self.is_about(ahead_millis)
    }

    fn is_about(self, ahead_millis: i64) -> bool {
        is_within(ahead_millis.saturating_sub(self.ahead_millis), TOLERANCE)
    }
}

/// The steady time as of the last reading. It is stored in this form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SteadyTime {
    time: Timestamp,
    uptime_millis: u64,
    /// The probation of a clock jump; `None` while the system's time is trusted.
    trial: Option<Trial>,
    /// The machine was off for an unknown time, which `time` lacks, and the system's time has not been believed since.
    lacks_downtime: bool,
    /// How long `time` has run since it was taken from the system without a trial.
    age: Duration,
    /// The sum of the small corrections in the current period, and how long that period has lasted.
    corrected_millis: i64,
    correction_period: Duration,
    #[serde(default)]
    last_set_back: Option<SetBack>,
}

impl SteadyTime {
    /// Starts at the system's time, because nothing else is known.
    pub(super) const fn starting(reading: Reading) -> Self {
        Self {
            time: reading.system,
            uptime_millis: reading.uptime_millis,
            trial: None,
            lacks_downtime: false,
            age: Duration::ZERO,
            corrected_millis: 0,
            correction_period: Duration::ZERO,
            last_set_back: None,
        }
    }

    /// Prepares a stored state for the first reading of a new process. Within one boot, the uptime tells how long no server ran.
    pub(super) const fn resume(&mut self, reading: Reading, is_same_boot: bool) {
        if !is_same_boot || reading.uptime_millis < self.uptime_millis {
            self.uptime_millis = reading.uptime_millis;
            self.lacks_downtime = true;
        }
    }

    pub(super) const fn time(&self) -> Timestamp {
        self.time
    }

    pub(super) const fn last_set_back(&self) -> Option<SetBack> {
        self.last_set_back
    }

    pub(super) fn has_run_for_a_day(&self) -> bool {
        self.age >= TRIAL
    }

    /// The unresolved clock jump at the last reading, if there is one. `system` is the system's time of that reading.
    pub(super) fn doubt(&self, system: Timestamp) -> Option<Doubt> {
        self.trial.map(|trial| Doubt {
            system,
            steady: self.time,
            lasted: trial.lasted,
            lacks_downtime: self.lacks_downtime,
        })
    }

    /// Whether this state should replace a saved one: the saved state is old, or the clock was corrected or has jumped since.
    pub(super) fn outdates(&self, saved: &Self) -> bool {
        let elapsed = Duration::from_millis(self.uptime_millis.saturating_sub(saved.uptime_millis));
        let was_corrected = !is_within(self.ahead_millis(saved.time + elapsed), Duration::from_secs(1));
        let jump = |state: &Self| state.trial.map(|trial| trial.ahead_millis);
        elapsed >= MAX_SAVED_AGE || was_corrected || jump(self) != jump(saved)
    }

    /// Advances to a reading. Afterwards the steady time equals the system's, or the clock is in doubt.
    pub(super) fn observe(&mut self, reading: Reading) -> Option<Change> {
        self.advance_to(reading.uptime_millis);
        let system = reading.system;
        let ahead_millis = self.ahead_millis(system);

        let corrected_millis = self.corrected_millis.saturating_add(ahead_millis);
        if is_within(ahead_millis, TOLERANCE) && is_within(corrected_millis, MAX_CORRECTIONS) {
            let was_in_doubt = self.trial.is_some();
            self.corrected_millis = corrected_millis;
            self.follow(system);
            return was_in_doubt.then_some(Change::Returned);
        }

        if self.time < FIRST_PLAUSIBLE && system >= FIRST_PLAUSIBLE {
            return Some(self.believe(system, Reason::FirstPlausibleTime));
        }
        if self.lacks_downtime && ahead_millis > 0 && is_within(ahead_millis, USUAL_DOWNTIME) {
            return Some(self.believe(system, Reason::UsualDowntime));
        }

        match self.trial {
            Some(trial) if trial.holds_at(ahead_millis) => self.continue_trial(trial, system),
            _ => self.begin_trial(system),
        }
    }

    /// Takes note that the system's time comes from a time server. That explains only the downtime before a boot: a time server can
    /// be wrong too, so it excuses no jump of a clock that was believed before.
    pub(super) fn note_synchronised(&mut self, system: Timestamp) -> Option<Change> {
        (self.lacks_downtime && system > self.time).then(|| self.believe(system, Reason::Synchronised))
    }

    /// Takes an administrator's word that the system's time is right.
    pub(super) fn accept(&mut self, system: Timestamp) -> Option<Change> {
        let was_in_doubt = self.trial.is_some();
        let change = self.believe(system, Reason::Accepted);
        was_in_doubt.then_some(change)
    }

    fn advance_to(&mut self, uptime_millis: u64) {
        let elapsed = Duration::from_millis(uptime_millis.saturating_sub(self.uptime_millis));
        self.uptime_millis = uptime_millis;
        self.time = self.time + elapsed;
        self.age = self.age.saturating_add(elapsed);
        if let Some(trial) = &mut self.trial {
            trial.lasted = trial.lasted.saturating_add(elapsed);
        }

        self.correction_period = self.correction_period.saturating_add(elapsed);
        if self.correction_period >= CORRECTION_PERIOD {
            self.correction_period = Duration::ZERO;
            self.corrected_millis = 0;
        }
    }

    fn begin_trial(&mut self, system: Timestamp) -> Option<Change> {
        self.trial = Some(Trial {
            ahead_millis: self.ahead_millis(system),
            lasted: Duration::ZERO,
        });
        self.doubt(system).map(Change::Jumped)
    }

    fn continue_trial(&mut self, trial: Trial, system: Timestamp) -> Option<Change> {
        if trial.lasted < TRIAL || system < FIRST_PLAUSIBLE {
            return None;
        }
        if trial.is_about(self.ahead_millis(system)) {
            return Some(self.believe(system, Reason::LastedADay));
        }

        // Only the first part of the difference has lasted a day. The rest gets a trial of its own.
        let believed =
            Timestamp::from_millis(self.time.as_millis().saturating_add_signed(trial.ahead_millis));
        self.note_move_to(believed);
        self.time = believed;
        self.begin_trial(system)
    }

    fn believe(&mut self, system: Timestamp, reason: Reason) -> Change {
        match reason {
            Reason::LastedADay | Reason::Accepted => self.age = self.age.max(TRIAL),
            Reason::Synchronised | Reason::FirstPlausibleTime => self.age = Duration::ZERO,
            Reason::UsualDowntime => {}
        }
        self.note_move_to(system);
        self.follow(system);
        Change::Believed(reason)
    }

    /// Remembers when the steady time moves back, so that a period that began before the move can still end on time.
    fn note_move_to(&mut self, believed: Timestamp) {
        let by = self.time.since(believed);
        if by > TOLERANCE {
            self.last_set_back = Some(SetBack { from: self.time, by });
        }
    }

    const fn follow(&mut self, system: Timestamp) {
        self.time = system;
        self.trial = None;
        self.lacks_downtime = false;
    }

    const fn ahead_millis(&self, system: Timestamp) -> i64 {
        system
            .as_millis()
            .wrapping_sub(self.time.as_millis())
            .cast_signed()
    }
}

fn is_within(millis: i64, limit: Duration) -> bool {
    Duration::from_millis(millis.unsigned_abs()) <= limit
}
