//! Tries credentials and open connections on the server, and compares the outcome with the model.

use anyhow::{Context, Result, bail, ensure};
use serde_json::json;
use testkit::{Http, HttpResponse, Imap};

use super::{Credential, Form, restricted, shares};
use crate::{checks::Moment, clock::Seconds, people::Role, violation::Invariant, world::World};

/// An IMAP connection that a mail program keeps open.
pub(crate) struct Connection {
    pub(super) imap: Imap,
    /// The password or app password with which it has logged in.
    pub(super) secret: String,
    /// The start of the server that has accepted it.
    pub(super) start: u32,
    /// The true time at which the mail program closes it.
    pub(super) until: Seconds,
}

/// Tries the credentials whose fate has changed since their last trial, and each week all of them.
pub(crate) async fn check(world: &mut World, moment: Moment) -> Result<()> {
    allow_for_wrong_clock(world);
    check_connections(world).await?;

    let tries_all = matches!(moment, Moment::Week | Moment::End);
    let credentials = world.model.access.credentials.iter();
    let due = credentials.filter(|credential| {
        let must_work = credential.must_work(world);
        tries_all || (must_work.is_some() && must_work != credential.has_worked)
    });
    for credential in due.cloned().collect::<Vec<_>>() {
        check_credential(world, &credential).await?;
    }

    if tries_all {
        shares::check_all(world).await?;
    }
    Ok(())
}

/// A wrong clock misdates the use of a session. And a server that starts with a clock that is ahead cannot tell that from a long
/// downtime, so it may remove whatever has expired by that clock. All other credentials must work again after the correction.
fn allow_for_wrong_clock(world: &mut World) {
    let error = world.clock.error();
    if error == 0 {
        return;
    }

    let believed_now = world.now() + error;
    let has_started_wrong = world
        .operator
        .had_fault(world.operator.started, world.operator.started);
    for credential in &mut world.model.access.credentials {
        let seems_expired = credential.expires.is_some_and(|end| end <= believed_now);
        credential.is_unsure |=
            matches!(credential.form, Form::Session { .. }) || (has_started_wrong && seems_expired);
    }
}

async fn check_connections(world: &mut World) -> Result<()> {
    for mut connection in std::mem::take(&mut world.connections) {
        if connection.start != world.server.starts || connection.until < world.now() {
            continue;
        }

        let credential = world.model.access.with_secret(&connection.secret);
        let credential = credential.context("a connection without a credential")?.clone();
        let reply = connection.imap.command("NOOP").await;
        let is_open = reply.as_ref().is_ok_and(|reply| reply.is_ok());

        let rule = "a connection lasts as long as the credential that has opened it";
        let holds = credential.must_work(world).is_none_or(|must| must == is_open);
        world.verify(Invariant::Access, rule, holds, || {
            format!(
                "NOOP gets {:?} after a login with {credential:?}",
                reply.map(|reply| reply.text())
            )
        })?;
        if is_open {
            world.connections.push(connection);
        }
    }
    Ok(())
}

async fn check_credential(world: &mut World, credential: &Credential) -> Result<()> {
    let works = works(world, credential).await?;
    match credential.must_work(world) {
        Some(true) => world.verify(Invariant::Access, "a valid credential works", works, || {
            format!("the server refuses {credential:?}")
        })?,
        Some(false) => world.verify(
            Invariant::Access,
            rule_for_ended(&credential.form),
            !works,
            || format!("the server accepts {credential:?}"),
        )?,
        None => {}
    }
    if works {
        check_rights(world, credential).await?;
    }
    if works && let Some(restriction) = &credential.restriction {
        restricted::check(world, credential, restriction).await?;
    }

    let now = world.now();
    let stored = world.model.access.with_secret(&credential.secret);
    let stored = stored.context("an unknown credential")?;
    stored.has_worked = Some(works);
    if let Form::Session { last_used, .. } = &mut stored.form
        && works
    {
        *last_used = now;
    }
    Ok(())
}

/// Each form has a rule of its own, so that the shrinker does not slip from one fault to another.
const fn rule_for_ended(form: &Form) -> &'static str {
    match form {
        Form::Password | Form::AppPassword => "a password that has ended is refused",
        Form::Token { .. } => "a token that has ended is refused",
        Form::Session { .. } => "a web session that has ended is refused",
        Form::Invitation { .. } | Form::ResetLink => "a link that has ended sets no password",
        Form::CalendarLink { .. } => "a link that has ended shows no calendar",
    }
}

/// Tries a credential without using it up. That of a deleted account is tried at its last address, whoever has that now.
async fn works(world: &World, credential: &Credential) -> Result<bool> {
    // A restore has removed the people who were hired after its backup.
    let owner = world.model.people.get(&credential.owner);
    let address = owner.map_or("ann@example.org", |owner| &owner.address);
    let (web, secret) = (browser(world)?, &credential.secret);

    let response = match credential.form {
        Form::Password | Form::AppPassword => {
            return Ok(log_in_to_imap(world, address, secret).await?.is_some());
        }
        Form::Token { .. } if credential.restriction.is_some() => {
            let path = format!("/api/v1/accounts/{address}/mailboxes");
            present(&web, credential).get(&path).await?
        }
        Form::Token { .. } | Form::Session { .. } => {
            let path = format!("/api/v1/accounts/{address}");
            present(&web, credential).get(&path).await?
        }
        Form::Invitation { .. } => {
            // Only a valid invitation gets as far as the refusal of this weak password.
            let body = json!({"invitation": secret, "password": "a"});
            let response = web.post("/api/v1/session/invitation", body).await?;
            if response.status == 422 {
                return Ok(true);
            }
            response
        }
        Form::ResetLink => web.post("/api/v1/session/reset", json!({"link": secret})).await?,
        Form::CalendarLink { .. } => web.get(secret).await?,
    };
    is_granted(&response)
}

/// A token or session that works lists all accounts only while its person is an administrator.
async fn check_rights(world: &mut World, credential: &Credential) -> Result<()> {
    let role = match credential.form {
        Form::Token { role, .. } => role,
        Form::Session { .. } => world.model.role(credential.owner),
        _ => return Ok(()),
    };
    if role != Role::Owner {
        return Ok(());
    }

    let response = present(&browser(world)?, credential)
        .get("/api/v1/accounts")
        .await?;
    let rule = "a credential grants no more than its issuer could grant now";
    world.verify(Invariant::Access, rule, !is_granted(&response)?, || {
        format!("all accounts are listed for {credential:?}")
    })
}

/// A temporary error is neither a success nor a refusal.
pub(super) fn is_granted(response: &HttpResponse) -> Result<bool> {
    match response.status {
        200 => Ok(true),
        401 | 403 | 404 => Ok(false),
        status => bail!("a credential gets {status}: {}", response.text()),
    }
}

fn present(web: &Http, credential: &Credential) -> Http {
    match credential.form {
        Form::Token { .. } => web.bearer(&credential.secret),
        _ => web.cookie(&credential.secret),
    }
}

/// A client that sends what a browser sends from the server's own pages.
pub(super) fn browser(world: &World) -> Result<Http> {
    Ok(world.web()?.header("sec-fetch-site", "same-origin"))
}

/// `None` if the login is refused.
pub(crate) async fn log_in_to_imap(world: &World, address: &str, password: &str) -> Result<Option<Imap>> {
    let mut imap = Imap::connect(world.server.process()?.of("imap")?).await?;
    let reply = imap.command(&format!("LOGIN {address} \"{password}\"")).await?;
    if reply.is_ok() {
        return Ok(Some(imap));
    }

    let is_refusal = reply.status.starts_with("NO [AUTHENTICATIONFAILED]");
    ensure!(is_refusal, "a login as {address} gets {}", reply.status);
    Ok(None)
}
