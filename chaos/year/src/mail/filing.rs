//! What users do with the mail that they have.

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use serde_json::json;
use testkit::Imap;

use super::{
    FOLDERS,
    arrival::Receive,
    custody::{self, Whereabouts},
    is_letter, marker, settings,
    writing::SendToColleague,
};
use crate::{
    clock::{DAY, HOUR, Seconds, date},
    draw::Draw,
    event::{Event, Outcome},
    model::{PersonId, User},
    plan::StepId,
    world::{World, text},
};

/// The default of `store.undelete_mail`.
const UNDELETE_TIME: Seconds = 14 * DAY;

const LETTERS: &[&str] = &[Receive::NAME, SendToColleague::NAME];

/// A letter that its owner has opened.
struct Opened {
    user: User,
    /// A connection on which its folder is selected.
    imap: Imap,
    folder: String,
    uid: u32,
}

/// `None` unless the letter is in a folder of a user, and not snoozed.
async fn open(world: &mut World, letter: StepId) -> Result<Option<Opened>> {
    let copy = world.model.mail.copies.get(&letter);
    let copy = copy.filter(|copy| matches!(copy.whereabouts, Whereabouts::In(_)));
    let Some(user) = copy.and_then(|copy| world.model.user(copy.owner)) else {
        return Ok(None);
    };

    let messages = custody::check_account(world, &user).await?;
    let Some(stored) = messages.into_iter().find(|it| is_letter(&it.text, letter)) else {
        return Ok(None);
    };

    let mut imap = world.imap(&user).await?;
    imap.ok(&format!("SELECT {}", stored.folder)).await?;
    Ok(Some(Opened {
        user,
        imap,
        folder: stored.folder,
        uid: stored.uid,
    }))
}

/// Records where a letter must be now, and checks that.
async fn expect(world: &mut World, user: &User, letter: StepId, whereabouts: Whereabouts) -> Result<Outcome> {
    if let Some(copy) = world.model.mail.copies.get_mut(&letter) {
        copy.whereabouts = whereabouts;
    }
    custody::check_account(world, user).await?;
    Ok(Outcome::Done)
}

async fn has_folder(imap: &mut Imap, folder: &str) -> Result<bool> {
    Ok(imap
        .ok(&format!("LIST \"\" {folder}"))
        .await?
        .text()
        .contains("* LIST"))
}

/// A user moves a letter into a folder.
#[derive(Serialize, Deserialize)]
pub(super) struct Move {
    letter: StepId,
    folder: String,
}

impl Event for Move {
    const NAME: &str = "move";
    const PER_MONTH: u32 = 15;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            letter: draw.earlier(LETTERS)?,
            folder: draw.pick(&FOLDERS)?.to_owned(),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let opened = open(world, self.letter).await?;
        let Some(Opened {
            user, mut imap, uid, ..
        }) = opened.filter(|it| it.folder != self.folder)
        else {
            return Ok(Outcome::Skipped);
        };

        if !has_folder(&mut imap, &self.folder).await? {
            imap.ok(&format!("CREATE {}", self.folder)).await?;
        }
        imap.ok(&format!("UID MOVE {uid} {}", self.folder)).await?;
        expect(world, &user, self.letter, Whereabouts::In(self.folder)).await
    }
}

/// A user deletes a letter, past the trash.
#[derive(Serialize, Deserialize)]
pub(super) struct Delete {
    letter: StepId,
}

impl Event for Delete {
    const NAME: &str = "delete-mail";
    const PER_MONTH: u32 = 15;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            letter: draw.earlier(LETTERS)?,
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let Some(Opened {
            user, mut imap, uid, ..
        }) = open(world, self.letter).await?
        else {
            return Ok(Outcome::Skipped);
        };

        let at = world.now();
        imap.ok(&format!("UID STORE {uid} +FLAGS.SILENT (\\Deleted)"))
            .await?;
        imap.ok(&format!("UID EXPUNGE {uid}")).await?;
        expect(world, &user, self.letter, Whereabouts::Deleted { at }).await
    }
}

/// An administrator brings back all deleted mail of somebody who has deleted a letter.
#[derive(Serialize, Deserialize)]
pub(super) struct Undelete {
    letter: StepId,
}

impl Event for Undelete {
    const NAME: &str = "undelete-mail";
    const OPERATIONS: &[&str] = &["mail undelete"];
    const PER_MONTH: u32 = 4;

    fn generate(draw: &mut Draw) -> Option<Self> {
        let deletion = draw.earlier_step(&[Delete::NAME])?;
        serde_json::from_value(deletion.with).ok()
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let copy = world.model.mail.copies.get(&self.letter);
        let copy = copy.filter(|copy| matches!(copy.whereabouts, Whereabouts::Deleted { .. }));
        let Some(user) = copy.and_then(|copy| world.model.user(copy.owner)) else {
            return Ok(Outcome::Skipped);
        };

        // `mail undelete` is refused once all deleted mail has expired. If it is refused wrongly, `check_account` below fails.
        let answer = world.ask(&format!("mail undelete {}", user.address)).await?;
        ensure!(
            answer.exit == 0 || answer.error.contains("there is no such deleted mail"),
            "mail undelete has failed: {}",
            answer.error
        );

        // A legal hold keeps deleted mail for longer.
        let now = world.now();
        for copy in world
            .model
            .mail
            .copies
            .values_mut()
            .filter(|it| it.owner == user.id)
        {
            if let Whereabouts::Deleted { at } = copy.whereabouts {
                let is_kept = now + HOUR < at + UNDELETE_TIME;
                copy.whereabouts = if is_kept {
                    Whereabouts::Anywhere
                } else {
                    Whereabouts::Perhaps
                };
            }
        }
        custody::check_account(world, &user).await?;
        Ok(Outcome::Done)
    }
}

/// A user has a letter leave the inbox for a while.
#[derive(Serialize, Deserialize)]
pub(super) struct Snooze {
    letter: StepId,
    lasts: Seconds,
}

impl Event for Snooze {
    const NAME: &str = "snooze";
    const PER_MONTH: u32 = 8;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            letter: draw.earlier(LETTERS)?,
            lasts: draw.pick(&[3 * HOUR, DAY, 6 * DAY])?,
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let opened = open(world, self.letter).await?;
        let Some(Opened { user, .. }) = opened.filter(|it| it.folder == "INBOX" && world.clock.error() == 0)
        else {
            return Ok(Outcome::Skipped);
        };

        let filter = json!({"filter": {"header": ["Message-ID", marker(self.letter)]}});
        let emails = world.jmap(&user, "Email/query", filter).await?;
        let until = world.now() + self.lasts;
        let snooze = json!({"emailId": text(&emails, "/ids/0")?, "until": date(until).to_string()});
        let answer = world
            .jmap(&user, "Snooze/set", json!({"create": {"snooze": snooze}}))
            .await?;
        text(&answer, "/created/snooze/id")?;
        expect(world, &user, self.letter, Whereabouts::Snoozed { until }).await
    }
}

/// A user renames a folder. The rules for that folder follow it.
#[derive(Serialize, Deserialize)]
pub(super) struct RenameFolder {
    person: PersonId,
    from: String,
    to: String,
}

impl Event for RenameFolder {
    const NAME: &str = "rename-folder";
    const PER_MONTH: u32 = 12;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            person: draw.person(),
            from: draw.pick(&FOLDERS)?.to_owned(),
            to: draw.pick(&["Bills", "Clients", "Old", "Older"])?.to_owned(),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let Some(user) = world.model.user(self.person) else {
            return Ok(Outcome::Skipped);
        };
        let mut imap = world.imap(&user).await?;
        if !has_folder(&mut imap, &self.from).await? || has_folder(&mut imap, &self.to).await? {
            return Ok(Outcome::Skipped);
        }

        imap.ok(&format!("RENAME {} {}", self.from, self.to)).await?;
        settings::of(world, user.id).follow_folder(&self.from, &self.to);
        let old = Whereabouts::In(self.from);
        for copy in world.model.mail.copies.values_mut() {
            if copy.owner == user.id && copy.whereabouts == old {
                copy.whereabouts = Whereabouts::In(self.to.clone());
            }
        }
        custody::check_account(world, &user).await?;
        Ok(Outcome::Done)
    }
}
