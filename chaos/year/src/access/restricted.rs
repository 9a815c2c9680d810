//! Restricted app passwords and tokens. They begin and end like the others, and whatever happens to their account and its folders,
//! they open only what their restriction names.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    Credential, Form,
    events::LIFETIMES,
    issue, log_in_to_imap,
    probe::{browser, is_granted},
};
use crate::{
    clock::DAY,
    draw::Draw,
    event::{Event, Outcome},
    mail::FOLDERS,
    model::{PersonId, User},
    people::Role,
    violation::Invariant,
    world::{World, list, text},
};

const OPENS_NO_MORE: &str = "a restricted credential reads the folders of its restriction, and no others";
const CHANGES_NO_MORE: &str = "a restricted credential does nothing that its restriction does not name";

/// What a restricted credential may do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Restriction {
    ReadOnly,
    /// By its id, which a rename keeps, and a new folder of the same name does not get.
    Folder(String),
    DraftsOnly,
    SendOnly,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Preset {
    ReadOnly,
    /// By its name at the time of the step.
    Folder(String),
    DraftsOnly,
    SendOnly,
}

/// The operator makes a restricted app password or token for a program.
#[derive(Serialize, Deserialize)]
pub(super) struct AddRestricted {
    who: PersonId,
    preset: Preset,
    is_token: bool,
    days: i64,
}

impl Event for AddRestricted {
    const NAME: &str = "add-restricted";
    const OPERATIONS: &[&str] = &["account app-password add", "token add"];
    const PER_MONTH: u32 = 12;

    fn generate(draw: &mut Draw) -> Option<Self> {
        let folder = draw.pick(&FOLDERS)?.to_owned();
        let preset = draw.pick(&[
            Preset::ReadOnly,
            Preset::Folder("INBOX".to_owned()),
            Preset::Folder(folder),
            Preset::DraftsOnly,
            Preset::SendOnly,
        ])?;

        Some(Self {
            who: draw.person(),
            // A token that only sends has no request by which it could be tried without sending.
            is_token: draw.chance(40) && !matches!(preset, Preset::SendOnly),
            preset,
            days: draw.pick(&LIFETIMES)?,
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let Some(User { address, .. }) = world.model.user(self.who) else {
            return Ok(Outcome::Skipped);
        };

        let (options, restriction) = match self.preset {
            Preset::ReadOnly => ("--read-only".to_owned(), Restriction::ReadOnly),
            Preset::DraftsOnly => ("--drafts".to_owned(), Restriction::DraftsOnly),
            Preset::SendOnly => (format!("--send-from {address}"), Restriction::SendOnly),
            Preset::Folder(name) => {
                let folders = folders(world, &address).await?;
                let Some(folder) = folders.into_iter().find(|folder| folder.name == name) else {
                    return Ok(Outcome::Skipped);
                };
                (format!("--folder {name}"), Restriction::Folder(folder.id))
            }
        };

        let step = world.step;
        let command = if self.is_token {
            format!("token add script-{step} --account {address}")
        } else {
            format!("account app-password add {address} phone-{step}")
        };
        let answer = world
            .run(&format!("{command} {options} --expires {}d", self.days))
            .await?;

        let (form, secret) = if self.is_token {
            let id = text(&answer, "/id")?.to_owned();
            (
                Form::Token {
                    id,
                    role: Role::Owner,
                },
                text(&answer, "/token")?,
            )
        } else {
            (Form::AppPassword, text(&answer, "/app_password")?)
        };
        issue(world, self.who, form, secret, Some(self.days * DAY));
        let issued = world.model.access.with_secret(secret);
        issued.context("an unknown credential")?.restriction = Some(restriction);
        Ok(Outcome::Done)
    }
}

struct Folder {
    id: String,
    name: String,
}

/// The folders of an account, as the operator sees them.
async fn folders(world: &mut World, address: &str) -> Result<Vec<Folder>> {
    let answer = world.run(&format!("mail mailboxes {address}")).await?;

    let mut folders = Vec::new();
    for row in list(&answer, "")? {
        folders.push(Folder {
            id: text(row, "/id")?.to_owned(),
            name: text(row, "/name")?.to_owned(),
        });
    }
    Ok(folders)
}

/// Tries what a working credential must and must not be able to do. If the server is right, nothing changes.
pub(super) async fn check(
    world: &mut World,
    credential: &Credential,
    restriction: &Restriction,
) -> Result<()> {
    let Some(address) = world.model.address(credential.owner) else {
        return Ok(());
    };
    let all = folders(world, &address).await?;

    let expected = all.iter().filter(|folder| match restriction {
        Restriction::ReadOnly => true,
        Restriction::Folder(id) => folder.id == *id,
        Restriction::DraftsOnly | Restriction::SendOnly => false,
    });
    let expected: BTreeSet<String> = expected.map(|folder| folder.name.clone()).collect();

    let readable = if credential.form == Form::AppPassword {
        try_password(world, credential, &address, &all).await?
    } else {
        try_token(world, credential, &address).await?
    };
    world.verify(Invariant::Access, OPENS_NO_MORE, readable == expected, || {
        format!("{credential:?} reads {readable:?} instead of {expected:?}")
    })
}

/// Tries to create a folder and to send. Returns the names of the folders that the password reads.
async fn try_password(
    world: &mut World,
    credential: &Credential,
    address: &str,
    folders: &[Folder],
) -> Result<BTreeSet<String>> {
    let imap = log_in_to_imap(world, address, &credential.secret).await?;
    let mut imap = imap.context("the password has just worked")?;
    let mut readable = BTreeSet::new();
    for Folder { name, .. } in folders {
        let reply = imap.command(&format!("EXAMINE \"{name}\"")).await?;
        // An empty mailbox with this UIDVALIDITY stands in for a hidden INBOX.
        let is_stand_in =
            reply.code("UIDVALIDITY").as_deref() == Some("404") && reply.text().contains("* 0 EXISTS");
        if reply.is_ok() && !is_stand_in {
            readable.insert(name.clone());
        }
    }

    let created = imap.command("CREATE Intruder").await?;
    world.verify(Invariant::Access, CHANGES_NO_MORE, !created.is_ok(), || {
        format!("{credential:?} creates a folder")
    })?;

    // The account may send with any tag, but no restriction names one.
    let sender = if credential.restriction == Some(Restriction::SendOnly) {
        address.replace('@', "+other@")
    } else {
        address.to_owned()
    };
    let user = User {
        id: credential.owner,
        address: address.to_owned(),
        password: credential.secret.clone(),
    };
    let reply = world.submit(&user, &format!("<{sender}>"), &[], "").await?;
    world.verify(
        Invariant::Access,
        CHANGES_NO_MORE,
        reply.starts_with("550 5.7.1"),
        || format!("MAIL from {sender} with {credential:?} leads to {reply}"),
    )?;
    Ok(readable)
}

/// Tries to make an app password. Returns the names of the folders that the token reads.
async fn try_token(world: &mut World, credential: &Credential, address: &str) -> Result<BTreeSet<String>> {
    let web = browser(world)?.bearer(&credential.secret);

    let path = format!("/api/v1/accounts/{address}/app-passwords");
    let made = web.post(&path, json!({"name": "intruder"})).await?;
    world.verify(Invariant::Access, CHANGES_NO_MORE, made.status == 403, || {
        format!(
            "{credential:?} asks for an app password, and gets {}",
            made.text()
        )
    })?;

    let response = web.get(&format!("/api/v1/accounts/{address}/mailboxes")).await?;
    if !is_granted(&response)? {
        return Ok(BTreeSet::new());
    }
    let answer = response.json()?;
    let names = list(&answer, "/items")?.iter().map(|row| text(row, "/name"));
    names.map(|name| Ok(name?.to_owned())).collect()
}
