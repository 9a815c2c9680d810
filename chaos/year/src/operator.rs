//! What happens to the server as a whole: restarts, downtime, a wrong clock, backups and certificates.

pub(crate) mod backups;
pub(crate) mod certificates;

use anyhow::Result;
use serde::{Deserialize, Serialize};

use self::{backups::Backup, certificates::Certificates};
use crate::{
    clock::{DAY, HOUR, MINUTE, Seconds},
    draw::Draw,
    event::{Event, Kind, Outcome},
    hop::GRACE,
    neutrality::Snapshot,
    truthfulness,
    world::World,
};

pub(crate) const KINDS: &[Kind] = &[
    Kind::of::<Restart>(),
    Kind::of::<Downtime>(),
    Kind::of::<WrongClock>(),
    Kind::of::<backups::BackUp>(),
    Kind::of::<backups::RestoreStore>(),
    Kind::of::<backups::RestoreInbox>(),
    Kind::of::<backups::MoveServer>(),
    Kind::of::<certificates::Renew>(),
];

/// What the operator knows. A restore does not turn it back.
pub(crate) struct Operator {
    /// All clock faults so far, in their order. The last one may still last.
    pub(crate) faults: Vec<Fault>,
    /// When the server has last started.
    pub(crate) started: Seconds,
    pub(crate) last_backup: Option<Backup>,
    pub(crate) certificates: Certificates,
    /// The time of each step that was applied.
    pub(crate) step_times: Vec<Seconds>,
    /// Whether mail was held for an administrator. Nobody in the firm deletes such mail.
    pub(crate) may_have_held_mail: bool,
    /// How many bytes of the log were searched for errors.
    pub(crate) log_read: usize,
}

/// A time in which the server's wall clock is wrong.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fault {
    pub(crate) from: Seconds,
    pub(crate) until: Seconds,
    /// How far the clock is ahead.
    pub(crate) error: Seconds,
}

impl Operator {
    pub(crate) const fn new(certificates: Certificates) -> Self {
        Self {
            faults: Vec::new(),
            started: 0,
            last_backup: None,
            certificates,
            step_times: Vec::new(),
            may_have_held_mail: false,
            log_read: 0,
        }
    }

    /// The last moment for something that is due at a time. Downtime extends it.
    pub(crate) fn deadline(&self, due: Seconds) -> Seconds {
        due.max(self.started) + GRACE
    }

    /// The same for something that waits for a time of the wall clock. A fault during which it is due extends it too.
    pub(crate) fn deadline_by_wall_clock(&self, due: Seconds) -> Seconds {
        let mut deadline = self.deadline(due);
        for fault in &self.faults {
            if fault.from <= deadline {
                deadline = deadline.max(fault.until + GRACE);
            }
        }
        deadline
    }

    /// Whether the clock was wrong at some moment between two times.
    pub(crate) fn had_fault(&self, from: Seconds, until: Seconds) -> bool {
        self.faults
            .iter()
            .any(|fault| fault.from <= until && from <= fault.until)
    }

    /// The latest time that the server's clock has shown between the true times `since` and `now`.
    pub(crate) fn latest_time_shown(&self, now: Seconds, since: Seconds) -> Seconds {
        let faults = self.faults.iter().filter(|fault| fault.until >= since);
        faults
            .map(|fault| fault.until.min(now) + fault.error)
            .fold(now, Seconds::max)
    }
}

/// Starts the server, and waits until it has done what a start makes due.
pub(crate) async fn start(world: &mut World) -> Result<()> {
    world.peer.state().now = world.now();
    world.server.start(&world.clock).await?;
    world.operator.started = world.now();
    world.hop(1).await
}

/// Sets the clock right if the time of its fault is over, or in any case with `is_forced`.
pub(crate) async fn correct_clock(world: &mut World, is_forced: bool) -> Result<()> {
    let now = world.now();
    let fault = world.operator.faults.last_mut();
    let Some(fault) = fault.filter(|fault| world.clock.error() != 0 && (is_forced || fault.until <= now))
    else {
        return Ok(());
    };

    fault.until = now;
    world.outside.allow_another_retry(fault.from, now);
    world.settle().await?;
    world.clock.set_error(0)?;
    world.wake().await
}

/// The server is stopped or killed, and started again at once.
#[derive(Serialize, Deserialize)]
struct Restart {
    is_killed: bool,
}

impl Event for Restart {
    const NAME: &str = "restart";
    const PER_MONTH: u32 = 4;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            is_killed: draw.chance(50),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let before = Snapshot::take_before_start(world).await?;
        if self.is_killed {
            world.server.kill().await?;
        } else {
            world.server.stop().await?;
        }
        start(world).await?;
        before
            .verify_unchanged(world, "a restart changes nothing")
            .await?;
        Ok(Outcome::Done)
    }
}

/// The server is down for hours.
#[derive(Serialize, Deserialize)]
struct Downtime {
    lasts: Seconds,
}

impl Event for Downtime {
    const NAME: &str = "downtime";
    const PER_MONTH: u32 = 2;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            lasts: draw.between(1, 12) * HOUR,
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        // A wrong time would last for more than a day otherwise, and so be believed.
        if world.clock.error() != 0 {
            return Ok(Outcome::Skipped);
        }

        let began = world.now();
        world.server.stop().await?;
        world.clock.skip(self.lasts)?;
        world.outside.allow_another_retry(began, world.now());
        crate::outside::mend_servers(world);
        start(world).await?;
        Ok(Outcome::Done)
    }
}

/// The server's wall clock is wrong for less than a day.
#[derive(Serialize, Deserialize)]
struct WrongClock {
    /// How far it is ahead.
    error: Seconds,
    lasts: Seconds,
    /// Whether the server starts with the wrong time, as after a power cut.
    with_restart: bool,
}

impl Event for WrongClock {
    const NAME: &str = "wrong-clock";
    const PER_MONTH: u32 = 5;

    fn generate(draw: &mut Draw) -> Option<Self> {
        let distance = draw.pick(&[5 * MINUTE, 3 * HOUR, 3 * DAY, 40 * DAY, 366 * DAY, 3653 * DAY])?;
        Some(Self {
            error: distance * draw.pick(&[1, -1])?,
            lasts: draw.pick(&[2 * MINUTE, HOUR, 8 * HOUR, 22 * HOUR])?,
            with_restart: draw.chance(30),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let now = world.now();
        if world.operator.had_fault(now - GRACE, now) {
            return Ok(Outcome::Skipped);
        }

        world.operator.faults.push(Fault {
            from: now,
            until: now + self.lasts,
            error: self.error,
        });
        if self.with_restart {
            world.server.stop().await?;
            world.clock.set_error(self.error)?;
            start(world).await?;
        } else {
            world.clock.set_error(self.error)?;
            world.wake().await?;
        }

        truthfulness::expect_problem(world, "clock").await?;
        Ok(Outcome::Done)
    }
}
