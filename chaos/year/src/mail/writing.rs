//! Mail that users write: at once, later, or as a draft.

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    MOODY_DOMAINS, SUBJECTS,
    arrival::{self, Receive},
    custody,
    dispatch::{self, Cause},
    marker,
};
use crate::{
    clock::{DAY, HOUR, MINUTE, Seconds},
    draw::Draw,
    event::{Event, Outcome},
    model::{PersonId, User},
    plan::StepId,
    violation::Invariant::Custody,
    world::{World, text},
};

/// A user writes to people at one outside domain.
#[derive(Serialize, Deserialize)]
pub(super) struct Send {
    person: PersonId,
    domain: String,
    recipients: i64,
}

impl Event for Send {
    const NAME: &str = "send";
    const PER_MONTH: u32 = 35;
    const IS_ESSENTIAL: bool = true;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            person: draw.person(),
            domain: draw.pick(&MOODY_DOMAINS)?.to_owned(),
            recipients: draw.pick(&[1, 1, 2, 6])?,
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let Some(user) = world.model.user(self.person) else {
            return Ok(Outcome::Skipped);
        };

        let recipients =
            (1..=self.recipients).map(|number| format!("pal{}-{number}@{}", world.step, self.domain));
        let recipients: Vec<String> = recipients.collect();
        for recipient in &recipients {
            dispatch::expect(world, world.step, recipient, Cause::Sent(user.id), world.now());
        }
        let recipients: Vec<&str> = recipients.iter().map(String::as_str).collect();
        submit(world, &user, &recipients, "Report", "", "").await?;
        Ok(Outcome::Done)
    }
}

/// A user writes to another one.
#[derive(Serialize, Deserialize)]
pub(super) struct SendToColleague {
    from: PersonId,
    person: PersonId,
    subject: String,
}

impl Event for SendToColleague {
    const NAME: &str = "send-to-colleague";
    const PER_MONTH: u32 = 15;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            from: draw.person(),
            person: draw.person(),
            subject: draw.pick(&SUBJECTS)?.to_owned(),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let (Some(author), Some(reader)) = (world.model.user(self.from), world.model.user(self.person))
        else {
            return Ok(Outcome::Skipped);
        };

        arrival::expect_letter(world, &reader, &self.subject);
        submit(world, &author, &[&reader.address], &self.subject, "", "").await?;
        arrival::await_letter(world, &reader).await?;
        Ok(Outcome::Done)
    }
}

/// A user answers a letter, and the mail program stores the answer in Sent.
#[derive(Serialize, Deserialize)]
pub(super) struct Reply {
    letter: StepId,
}

impl Event for Reply {
    const NAME: &str = "reply";
    const PER_MONTH: u32 = 12;

    fn generate(draw: &mut Draw) -> Option<Self> {
        let letter = draw.earlier(&[Receive::NAME])?;
        Some(Self { letter })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let copy = world.model.mail.copies.get(&self.letter);
        let Some(user) = copy.and_then(|copy| world.model.user(copy.owner)) else {
            return Ok(Outcome::Skipped);
        };

        let [recipient, _] = arrival::SENDERS;
        let fields = format!("In-Reply-To: <{}@year.example>\r\n", marker(self.letter));
        dispatch::expect(world, world.step, recipient, Cause::Sent(user.id), world.now());
        let text = submit(world, &user, &[recipient], "Re: Report", &fields, "").await?;

        arrival::expect_copy(world, world.step, user.id, "Sent");
        world.imap(&user).await?.append("Sent", text).await?;
        custody::check_account(world, &user).await?;
        Ok(Outcome::Done)
    }
}

/// A user has a letter sent later.
#[derive(Serialize, Deserialize)]
pub(super) struct Schedule {
    person: PersonId,
    domain: String,
    after: Seconds,
}

impl Event for Schedule {
    const NAME: &str = "schedule";
    const PER_MONTH: u32 = 12;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            person: draw.person(),
            domain: draw.pick(&MOODY_DOMAINS)?.to_owned(),
            after: draw.pick(&[50 * MINUTE, 9 * HOUR, 2 * DAY, 7 * DAY])?,
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        // Under a wrong clock, nobody knows which time the user means.
        let Some(user) = world.model.user(self.person).filter(|_| world.clock.error() == 0) else {
            return Ok(Outcome::Skipped);
        };

        let recipient = format!("pal{}@{}", world.step, self.domain);
        let due = world.now() + self.after;
        dispatch::expect(world, world.step, &recipient, Cause::Scheduled(user.id), due);
        submit(
            world,
            &user,
            &[&recipient],
            "Lunch",
            "",
            &format!(" HOLDFOR={}", self.after),
        )
        .await?;
        Ok(Outcome::Done)
    }
}

/// Sends the letter of this step, and returns its text.
async fn submit(
    world: &mut World,
    user: &User,
    recipients: &[&str],
    subject: &str,
    fields: &str,
    parameters: &str,
) -> Result<String> {
    let text = world.compose(
        &marker(world.step),
        &user.address,
        &recipients.join(", "),
        subject,
        fields,
    );
    let path = format!("<{}>{parameters}", user.address);
    let reply = world.submit(user, &path, recipients, &text).await?;
    world.verify(
        Custody,
        "the mail of a user is accepted",
        reply.starts_with("250"),
        || format!("that of {} gets {reply}", user.address),
    )?;
    Ok(text)
}

/// The app saves a draft several times. Each version replaces the one before.
#[derive(Serialize, Deserialize)]
pub(super) struct Autosave {
    person: PersonId,
}

impl Event for Autosave {
    const NAME: &str = "autosave";
    const PER_MONTH: u32 = 4;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            person: draw.person(),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let Some(user) = world.model.user(self.person) else {
            return Ok(Outcome::Skipped);
        };

        let mailboxes = world
            .jmap(&user, "Mailbox/query", json!({"filter": {"role": "drafts"}}))
            .await?;
        let drafts = text(&mailboxes, "/ids/0")?;
        let marker = marker(world.step);
        let mut previous: Vec<Value> = Vec::new();
        for version in 1..=4 {
            // All versions are the same letter, so the model sees a duplicate if an undelete brings one back.
            let draft = json!({
                "mailboxIds": {drafts: true},
                "keywords": {"$draft": true, "$seen": true},
                "messageId": [format!("{marker}@year.example")],
                "from": [{"email": user.address}],
                "subject": marker,
                "textBody": [{"partId": "text", "type": "text/plain"}],
                "bodyValues": {"text": {"value": "More words. ".repeat(version)}},
            });
            let change = json!({"create": {"draft": draft}, "destroy": previous});
            let saved = world.jmap(&user, "Email/set", change).await?;
            let id = saved.pointer("/created/draft/id");
            previous = vec![
                id.with_context(|| format!("the draft is not saved: {saved}"))?
                    .clone(),
            ];
        }

        arrival::expect_copy(world, world.step, user.id, "Drafts");
        custody::check_account(world, &user).await?;
        Ok(Outcome::Done)
    }
}
