//! Passwords, app passwords, tokens, web sessions and connections: how they begin, and how they are ended.

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use testkit::Http;

use super::{
    Connection, Form, issue, links, log_in_to_imap, new_password, note_password, probe::browser,
    restricted::AddRestricted,
};
use crate::{
    clock::{DAY, HOUR},
    draw::Draw,
    event::{Event, Outcome},
    model::{PersonId, User},
    people::Role,
    plan::StepId,
    violation::{Invariant, Unsupported},
    world::{World, text},
};

/// The lifetimes of app passwords and tokens, in days.
pub(super) const LIFETIMES: [i64; 3] = [1, 5, 90];

/// Logs in to the web pages, and returns the cookies of the session.
async fn begin_session(world: &mut World, user: &User, is_remembered: bool) -> Result<String> {
    let mut body = json!({"address": user.address, "password": user.password});
    if let Some(fields) = body.as_object_mut().filter(|_| is_remembered) {
        fields.insert("remember".to_owned(), true.into());
    }

    let response = browser(world)?.post("/api/v1/session", body).await?;
    if response.text().contains("unknown field") {
        return Err(Unsupported("remembered devices".to_owned()).into());
    }
    let rule = "a valid password logs in to the web pages";
    world.verify(Invariant::Access, rule, response.status == 200, || {
        format!("{} gets {}", user.address, response.text())
    })?;

    let fields = response.headers.get_all("set-cookie").into_iter();
    let cookies = fields.filter_map(|field| field.to_str().ok()?.split(';').next());
    Ok(cookies.collect::<Vec<_>>().join("; "))
}

async fn log_out(session: &Http) -> Result<u16> {
    Ok(session.json("DELETE", "/api/v1/session", json!({})).await?.status)
}

/// Makes one request of the REST API that must succeed, in a web session of its own.
pub(super) async fn in_browser(
    world: &mut World,
    user: &User,
    method: &str,
    path: &str,
    body: Value,
) -> Result<Value> {
    let cookies = begin_session(world, user, false).await?;
    let session = browser(world)?.cookie(&cookies);
    let response = session.json(method, &format!("/api/v1{path}"), body).await?;
    log_out(&session).await?;

    let rule = "a new web session has the rights of its person";
    world.verify(Invariant::Access, rule, response.status < 300, || {
        format!("{method} {path} by {} gets {}", user.address, response.text())
    })?;
    response.json()
}

#[derive(Serialize, Deserialize)]
pub(super) struct SetPassword {
    who: PersonId,
}

impl Event for SetPassword {
    const NAME: &str = "set-password";
    const OPERATIONS: &[&str] = &["account password"];
    const PER_MONTH: u32 = 8;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self { who: draw.person() })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let Some(address) = world.model.address(self.who) else {
            return Ok(Outcome::Skipped);
        };

        set_password(world, self.who, &address).await?;
        Ok(Outcome::Done)
    }
}

pub(super) async fn set_password(world: &mut World, owner: PersonId, address: &str) -> Result<()> {
    let password = new_password(world, owner);
    let line = format!("account password {address}");
    world.run_with(&line, json!({"password": password})).await?;
    note_password(world, owner, password);
    Ok(())
}

#[derive(Serialize, Deserialize)]
pub(super) struct AddAppPassword {
    who: PersonId,
    /// Without them it does not expire.
    days: Option<i64>,
}

impl Event for AddAppPassword {
    const NAME: &str = "add-app-password";
    const OPERATIONS: &[&str] = &["account app-password add"];
    const PER_MONTH: u32 = 10;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            who: draw.person(),
            days: draw.pick(&LIFETIMES).filter(|_| draw.chance(60)),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let Some(address) = world.model.address(self.who) else {
            return Ok(Outcome::Skipped);
        };

        let mut line = format!("account app-password add {address} phone-{}", world.step);
        line.extend(self.days.map(|days| format!(" --expires {days}d")));
        let answer = world.run(&line).await?;

        let lifetime = self.days.map(|days| days * DAY);
        issue(
            world,
            self.who,
            Form::AppPassword,
            text(&answer, "/app_password")?,
            lifetime,
        );
        Ok(Outcome::Done)
    }
}

/// Somebody makes a token with their present role in the browser, or the operator makes one for their account.
#[derive(Serialize, Deserialize)]
pub(super) struct AddToken {
    who: PersonId,
    days: i64,
    in_browser: bool,
}

impl Event for AddToken {
    const NAME: &str = "add-token";
    const OPERATIONS: &[&str] = &["token add"];
    const PER_MONTH: u32 = 12;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            who: draw.person(),
            days: draw.pick(&LIFETIMES)?,
            in_browser: draw.chance(70),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let Some(user) = world.model.user(self.who) else {
            return Ok(Outcome::Skipped);
        };

        let (name, expires) = (format!("script-{}", world.step), format!("{}d", self.days));
        let (answer, role) = if self.in_browser {
            let body = json!({"name": name, "expires": expires});
            let answer = in_browser(world, &user, "POST", "/tokens", body).await?;
            (answer, world.model.role(self.who))
        } else {
            let line = format!("token add {name} --account {} --expires {expires}", user.address);
            (world.run(&line).await?, Role::Owner)
        };

        let id = text(&answer, "/id")?.to_owned();
        let lifetime = Some(self.days * DAY);
        issue(
            world,
            self.who,
            Form::Token { id, role },
            text(&answer, "/token")?,
            lifetime,
        );
        Ok(Outcome::Done)
    }
}

/// Begins a web session, and keeps its cookie.
#[derive(Serialize, Deserialize)]
pub(super) struct LogIn {
    who: PersonId,
    is_remembered: bool,
}

impl Event for LogIn {
    const NAME: &str = "log-in";
    const PER_MONTH: u32 = 14;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            who: draw.person(),
            is_remembered: draw.chance(60),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let Some(user) = world.model.user(self.who) else {
            return Ok(Outcome::Skipped);
        };

        let cookies = begin_session(world, &user, self.is_remembered).await?;
        let form = Form::session(self.is_remembered, world.now());
        let lifetime = if self.is_remembered { 365 * DAY } else { 30 * DAY };
        // The other cookie is only the proof for sensitive operations.
        let mut cookies = cookies.split("; ");
        let cookie = cookies.find(|cookie| cookie.starts_with("angarium="));
        issue(
            world,
            self.who,
            form,
            cookie.context("a login without a cookie")?,
            Some(lifetime),
        );
        Ok(Outcome::Done)
    }
}

/// A mail program logs in with a password or an app password, and keeps its connection.
#[derive(Serialize, Deserialize)]
pub(super) struct StayConnected {
    /// The step that has issued the credential, or a founder for their first password.
    credential: StepId,
    hours: i64,
}

impl Event for StayConnected {
    const NAME: &str = "stay-connected";
    const PER_MONTH: u32 = 16;

    fn generate(draw: &mut Draw) -> Option<Self> {
        let issued = draw.earlier(&[AddAppPassword::NAME, SetPassword::NAME]);
        Some(Self {
            credential: issued
                .filter(|_| draw.chance(70))
                .unwrap_or_else(|| draw.person()),
            hours: draw.between(24, 120),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let credential = world.model.access.issued_by(self.credential);
        let Some(credential) = credential.filter(|credential| credential.must_work(world) == Some(true))
        else {
            return Ok(Outcome::Skipped);
        };

        let address = world.model.address(credential.owner).context("no account")?;
        let imap = log_in_to_imap(world, &address, &credential.secret).await?;
        world.verify(
            Invariant::Access,
            "a valid credential works",
            imap.is_some(),
            || format!("the server refuses {credential:?}"),
        )?;

        let connection = Connection {
            imap: imap.context("no connection")?,
            secret: credential.secret,
            start: world.server.starts,
            until: world.now() + self.hours * HOUR,
        };
        world.connections.push(connection);
        Ok(Outcome::Done)
    }
}

/// Removes an app password, deletes a token, logs out, or ends the link of a calendar.
#[derive(Serialize, Deserialize)]
pub(super) struct Revoke {
    /// The step that has issued the credential.
    credential: StepId,
}

impl Event for Revoke {
    const NAME: &str = "revoke";
    const OPERATIONS: &[&str] = &[
        "account app-password remove",
        "token delete",
        "collection unpublish",
    ];
    const PER_MONTH: u32 = 20;

    fn generate(draw: &mut Draw) -> Option<Self> {
        let kind = draw.pick(&[
            AddAppPassword::NAME,
            AddToken::NAME,
            AddRestricted::NAME,
            LogIn::NAME,
            links::PublishCalendar::NAME,
        ])?;
        let credential = draw.earlier(&[kind])?;
        Some(Self { credential })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let credential = world.model.access.issued_by(self.credential);
        let Some(credential) = credential.filter(|credential| credential.must_work(world) == Some(true))
        else {
            return Ok(Outcome::Skipped);
        };

        let address = world.model.address(credential.owner).context("no account")?;
        let line = match &credential.form {
            Form::AppPassword => Some(format!(
                "account app-password remove {address} phone-{}",
                credential.step
            )),
            Form::Token { id, .. } => Some(format!("token delete {id}")),
            Form::CalendarLink { .. } => Some(format!("collection unpublish {address} Calendar")),
            Form::Session { .. } => None,
            Form::Password | Form::Invitation { .. } | Form::ResetLink => return Ok(Outcome::Skipped),
        };
        match line {
            Some(line) => drop(world.run(&line).await?),
            None => drop(log_out(&browser(world)?.cookie(&credential.secret)).await?),
        }

        let stored = world.model.access.with_secret(&credential.secret);
        stored.context("an unknown credential")?.is_ended = true;
        world.model.access.touch(credential.owner);
        Ok(Outcome::Done)
    }
}

/// Ends everything that a thief may hold. The owner gets a link for a new password.
#[derive(Serialize, Deserialize)]
pub(super) struct Secure {
    who: PersonId,
    uses_link_at_once: bool,
}

impl Event for Secure {
    const NAME: &str = "secure";
    const OPERATIONS: &[&str] = &["account secure"];
    const PER_MONTH: u32 = 4;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            who: draw.person(),
            uses_link_at_once: draw.chance(80),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let Some(user) = world.model.user(self.who) else {
            return Ok(Outcome::Skipped);
        };

        let answer = world.run(&format!("account secure {}", user.address)).await?;
        for credential in &mut world.model.access.credentials {
            match &mut credential.form {
                Form::CalendarLink { is_paused } if credential.owner == self.who => *is_paused = true,
                Form::Invitation { maker } if *maker == Some(self.who) => credential.is_ended = true,
                _ => credential.is_ended |= credential.owner == self.who,
            }
        }
        let person = world.model.people.get_mut(&self.who).context("no such person")?;
        person.password = None;
        person.is_disturbed = true;

        let code = links::code_of(text(&answer, "/link")?)?;
        issue(
            world,
            self.who,
            Form::Invitation { maker: None },
            code,
            Some(7 * DAY),
        );
        if self.uses_link_at_once {
            links::accept(world, self.who, code).await?;
        }
        Ok(Outcome::Done)
    }
}
