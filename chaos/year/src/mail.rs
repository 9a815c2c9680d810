//! The mail of the firm: what users do with it, and where each message must be.
//!
//! A *letter* is a message that a step has written. Its Message-ID has the step's marker. The model follows each letter's copies in
//! accounts (`custody`), and its ways to other servers (`dispatch`).

mod arrival;
mod connected;
pub(crate) mod custody;
pub(crate) mod dispatch;
mod filing;
mod settings;
mod writing;

use std::collections::BTreeMap;

use anyhow::{Context, Result};

pub(crate) use self::connected::{Provider, check_fetching};
use self::{custody::Copy, dispatch::Dispatch, settings::Settings};
use crate::{
    clock::Seconds,
    event::Kind,
    model::{PersonId, User},
    plan::StepId,
    world::World,
};

pub(crate) const KINDS: &[Kind] = &[
    Kind::of::<arrival::Receive>(),
    Kind::of::<arrival::ReceiveForged>(),
    Kind::of::<arrival::AddAlias>(),
    Kind::of::<arrival::ReceiveAtAlias>(),
    Kind::of::<writing::Send>(),
    Kind::of::<writing::SendToColleague>(),
    Kind::of::<writing::Reply>(),
    Kind::of::<writing::Schedule>(),
    Kind::of::<writing::Autosave>(),
    Kind::of::<filing::Move>(),
    Kind::of::<filing::Delete>(),
    Kind::of::<filing::Undelete>(),
    Kind::of::<filing::Snooze>(),
    Kind::of::<filing::RenameFolder>(),
    Kind::of::<settings::AddRule>(),
    Kind::of::<settings::DeleteRule>(),
    Kind::of::<settings::Forward>(),
    Kind::of::<settings::StopForwarding>(),
    Kind::of::<settings::GoOnVacation>(),
    Kind::of::<settings::EndVacation>(),
    Kind::of::<connected::Connect>(),
    Kind::of::<connected::Disconnect>(),
    Kind::of::<connected::ReceiveAtProvider>(),
    Kind::of::<connected::RefuseLogin>(),
];

const SUBJECTS: [&str; 3] = ["Invoice", "Lunch", "Report"];
pub(crate) const FOLDERS: [&str; 3] = ["Bills", "Clients", "Projects"];

/// The domains whose mail server may misbehave.
pub(crate) const MOODY_DOMAINS: [&str; 2] = ["remote.example", "provider.example"];

/// The model's part about mail.
#[derive(Clone, Debug, Default)]
pub(crate) struct MailModel {
    /// By the step that has written the letter. A letter is in one account at most.
    pub(crate) copies: BTreeMap<StepId, Copy>,
    dispatches: Vec<Dispatch>,
    settings: BTreeMap<PersonId, Settings>,
    /// The outside target of each alias, by the step that has added the alias.
    aliases: BTreeMap<StepId, String>,
    connections: BTreeMap<StepId, connected::Connection>,
}

impl MailModel {
    /// Whether the account has kept all its new mail since this time, instead of only forwarding it.
    pub(crate) fn keeps_all_since(&self, person: PersonId, time: Seconds) -> bool {
        self.settings
            .get(&person)
            .is_none_or(|it| it.keeps_all_since(time))
    }

    /// Whether the account forwards its new mail now.
    pub(crate) fn is_forwarding(&self, person: PersonId) -> bool {
        let settings = self.settings.get(&person);
        settings.is_some_and(|it| it.forwarding.is_some())
    }
}

/// Catches up with what administrators have done to accounts.
pub(crate) async fn catch_up(world: &mut World) -> Result<()> {
    settings::catch_up(world).await
}

pub(crate) async fn delete_aliases(world: &mut World) -> Result<()> {
    for step in std::mem::take(&mut world.model.mail.aliases).into_keys() {
        world
            .run(&format!("alias delete {}", arrival::alias(step)))
            .await?;
    }
    Ok(())
}

/// A message in an account, as IMAP shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stored {
    pub(crate) folder: String,
    pub(crate) uid: u32,
    pub(crate) text: String,
}

/// All messages in the user's own folders.
pub(crate) async fn read_account(world: &World, user: &User) -> Result<Vec<Stored>> {
    let mut imap = world.imap(user).await?;
    let listing = imap.ok("LIST \"\" % RETURN (STATUS (MESSAGES))").await?.text();

    let mut messages = Vec::new();
    for line in listing.lines().filter(|line| !line.ends_with("(MESSAGES 0)")) {
        let Some((folder, _)) = line
            .strip_prefix("* STATUS ")
            .and_then(|rest| rest.rsplit_once(" ("))
        else {
            continue;
        };

        imap.ok(&format!("EXAMINE {folder}")).await?;
        for reply in imap.ok("UID FETCH 1:* (BODY.PEEK[])").await?.data {
            let reply = String::from_utf8_lossy(&reply);
            let Some((head, text)) = reply.split_once("}\r\n") else {
                continue;
            };
            let uid = head.split("UID ").nth(1).and_then(|rest| rest.split(' ').next());
            messages.push(Stored {
                folder: folder.trim_matches('"').to_owned(),
                uid: uid.with_context(|| format!("no UID in {head}"))?.parse()?,
                text: text.to_owned(),
            });
        }
    }
    imap.ok("LOGOUT").await?;
    Ok(messages)
}

/// The marker of the letter of a step.
fn marker(step: StepId) -> String {
    format!("text{step:04}x")
}

/// Whether a message is the letter of a step, and not a bounce or an answer that names it.
fn is_letter(text: &str, step: StepId) -> bool {
    has_field(text, "Message-ID", step)
}

/// Whether a field of a message's own header names the letter of a step.
fn has_field(text: &str, name: &str, step: StepId) -> bool {
    let header = text.split("\r\n\r\n").next().unwrap_or_default();
    let field = format!("{name}: <{}@", marker(step));
    header.lines().any(|line| line.starts_with(&field))
}
