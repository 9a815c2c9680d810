//! Backups, and the three ways to restore one: the whole store, one folder, and onto a new machine.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::start;
use crate::{
    checks,
    clock::Seconds,
    draw::Draw,
    event::{Event, Outcome},
    mail::custody::{self, Whereabouts},
    model::{Model, PersonId},
    neutrality::Snapshot,
    violation::Invariant::Neutrality,
    world::{World, list, text},
};

/// The directory of the backups, beside the data directory.
const DIRECTORY: &str = "backups";

/// The backup that was made last.
#[derive(Clone)]
pub(crate) struct Backup {
    name: String,
    /// The true time.
    at: Seconds,
    /// The time of the server's clock, which `backup list` and `today` show.
    pub(crate) dated: Seconds,
    model: Model,
}

/// Makes a backup, which must stay when older ones are deleted.
async fn back_up(world: &mut World) -> Result<()> {
    // The model must know what the server has done by the time of the backup.
    world.settle().await?;
    checks::check(world, checks::Moment::Hop).await?;

    let directory = world.server.path(DIRECTORY).display().to_string();
    let made = world.run(&format!("backup {directory} --keep 3")).await?;

    // The result begins with "backup NAME of".
    let name = text(&made, "/result")?
        .split(' ')
        .nth(1)
        .context("a backup without a name")?
        .to_owned();

    let kept = world.run(&format!("backup list {directory}")).await?;
    let is_kept = list(&kept, "/items")?
        .iter()
        .any(|it| it.get("name").is_some_and(|listed| *listed == name));
    world.verify(Neutrality, "a new backup is kept", is_kept, || {
        format!("{name} is not among {kept}")
    })?;

    world.operator.last_backup = Some(Backup {
        name,
        at: world.now(),
        dated: world.now() + world.clock.error(),
        model: world.model.clone(),
    });
    Ok(())
}

/// Follows the manual: stops the server, moves its data directory away, and restores without naming a backup.
/// Returns the answer of `restore`.
async fn restore(world: &mut World, backup: &Backup, is_old_store_lost: bool) -> Result<Value> {
    world.server.stop().await?;
    let old = world.server.path("data.old");
    if old.exists() {
        fs::remove_dir_all(&old)?;
    }
    fs::rename(world.server.program.home.data(), &old)?;
    if is_old_store_lost {
        fs::remove_dir_all(&old)?;
    }

    let directory = world.server.path(DIRECTORY);
    let output = world
        .execute(&format!("restore {} --json", directory.display()), "")
        .await?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "restore has failed: {errors}");
    world.tally.operations.insert("restore".to_owned());

    let answer: Value = serde_json::from_slice(&output.stdout).context("restore prints no JSON")?;
    let taken = text(&answer, "/result")?;
    let is_last = taken.starts_with(&format!("restore backup {} ", backup.name));
    world.verify(Neutrality, "a restore takes the last backup", is_last, || {
        format!("that is {}, and it says: {taken}", backup.name)
    })?;
    start(world).await?;
    Ok(answer)
}

/// The operator's job makes a backup.
#[derive(Serialize, Deserialize)]
pub(super) struct BackUp;

impl Event for BackUp {
    const NAME: &str = "backup";
    const OPERATIONS: &[&str] = &["backup"];
    const PER_MONTH: u32 = 20;
    const IS_ESSENTIAL: bool = true;

    fn generate(_: &mut Draw) -> Option<Self> {
        Some(Self)
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        back_up(world).await?;
        Ok(Outcome::Done)
    }
}

/// The store goes back to the last backup.
#[derive(Serialize, Deserialize)]
pub(super) struct RestoreStore {
    /// Otherwise the restore can read the newer store, and keeps ended what was ended there.
    is_disk_lost: bool,
}

impl Event for RestoreStore {
    const NAME: &str = "restore-store";
    const OPERATIONS: &[&str] = &["restore"];
    const PER_MONTH: u32 = 2;

    fn generate(draw: &mut Draw) -> Option<Self> {
        draw.earlier(&[BackUp::NAME])?;
        Some(Self {
            is_disk_lost: draw.chance(50),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        // A new data directory has no record of the time, so the server would have to believe a wrong clock.
        let Some(backup) = world
            .operator
            .last_backup
            .clone()
            .filter(|_| world.clock.error() == 0)
        else {
            return Ok(Outcome::Skipped);
        };

        let transfers = world.peer.state().transfers.len();
        let report = restore(world, &backup, self.is_disk_lost).await?;
        world.outside.allow_another_retry(backup.at, world.now());

        let lost = std::mem::replace(&mut world.model, backup.model);
        crate::mail::dispatch::after_restore(world, transfers);
        checks::after_restore(world, &lost, &report).await?;
        custody::check_all(world).await?;
        Ok(Outcome::Done)
    }
}

/// The server moves to a new machine by a backup.
#[derive(Serialize, Deserialize)]
pub(super) struct MoveServer;

impl Event for MoveServer {
    const NAME: &str = "move-server";
    const OPERATIONS: &[&str] = &["backup", "restore"];
    const PER_MONTH: u32 = 1;

    fn generate(_: &mut Draw) -> Option<Self> {
        Some(Self)
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        if world.clock.error() != 0 {
            return Ok(Outcome::Skipped);
        }

        let before = Snapshot::take_before_start(world).await?;
        back_up(world).await?;
        let backup = world.operator.last_backup.clone().context("no backup")?;
        restore(world, &backup, false).await?;
        before
            .verify_unchanged(world, "a backup and its restore change nothing")
            .await?;
        Ok(Outcome::Done)
    }
}

/// An administrator brings back what a user's inbox had in the last backup.
#[derive(Serialize, Deserialize)]
pub(super) struct RestoreInbox {
    person: PersonId,
}

impl Event for RestoreInbox {
    const NAME: &str = "restore-inbox";
    const OPERATIONS: &[&str] = &["account restore"];
    const PER_MONTH: u32 = 3;

    fn generate(draw: &mut Draw) -> Option<Self> {
        draw.earlier(&[BackUp::NAME])?;
        Some(Self {
            person: draw.person(),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let (Some(user), Some(backup)) = (world.model.user(self.person), world.operator.last_backup.clone())
        else {
            return Ok(Outcome::Skipped);
        };
        let Some(then) = backup.model.user(user.id) else {
            return Ok(Outcome::Skipped);
        };

        let directory = world.server.path(DIRECTORY).display().to_string();
        world
            .run(&format!(
                "account restore {} {directory} --folder INBOX",
                then.address
            ))
            .await?;

        let inbox = Whereabouts::In("INBOX".to_owned());
        let copies = &mut world.model.mail.copies;
        for (step, old) in &backup.model.mail.copies {
            let copy = copies.get_mut(step);
            let Some(copy) = copy.filter(|_| old.owner == user.id && old.whereabouts == inbox) else {
                continue;
            };

            if matches!(copy.whereabouts, Whereabouts::Deleted { .. }) {
                copy.whereabouts = inbox.clone();
            } else if copy.whereabouts != inbox {
                // A letter that was moved comes back too. The model follows no letter that an account has twice.
                copies.remove(step);
            }
        }
        custody::check_account(world, &user).await?;
        Ok(Outcome::Done)
    }
}
