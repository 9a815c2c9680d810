//! Invariant 2: every credential ever issued works if and only if the model says so, and grants no more than its issuer could now.
//!
//! This file has the model, which follows docs/reference/roles.md. `events` and `links` issue and end credentials, `probe` tries them
//! on the server, `restore` says what a restore does to them, `restricted` has those that open only a part of an account, and `shares`
//! has the rights to the folders of colleagues.

mod events;
mod links;
mod probe;
mod restore;
mod restricted;
mod shares;

use std::collections::BTreeSet;

pub(crate) use self::{
    probe::{Connection, check, log_in_to_imap},
    restore::after_restore,
};
use crate::{
    clock::{DAY, HOUR, MINUTE, Seconds},
    event::Kind,
    model::{Model, PersonId, State},
    people::Role,
    plan::StepId,
    secrecy::Secret,
    world::World,
};

pub(crate) const KINDS: &[Kind] = &[
    Kind::of::<events::SetPassword>(),
    Kind::of::<events::AddAppPassword>(),
    Kind::of::<events::AddToken>(),
    Kind::of::<restricted::AddRestricted>(),
    Kind::of::<events::LogIn>(),
    Kind::of::<events::StayConnected>(),
    Kind::of::<events::Revoke>(),
    Kind::of::<events::Secure>(),
    Kind::of::<links::Invite>(),
    Kind::of::<links::AcceptInvitation>(),
    Kind::of::<links::ForgetPassword>(),
    Kind::of::<links::PublishCalendar>(),
    Kind::of::<shares::ToggleShare>(),
];

/// The model and the server read their clocks at slightly different moments.
const TOLERANCE: Seconds = 2 * MINUTE;
/// The server stores the last use of a session only now and then, so a kill or a restore can lose that much of it.
const USE_GRANULARITY: Seconds = HOUR;

/// All credentials that the run has issued, and the shared folders.
#[derive(Clone, Debug, Default)]
pub(crate) struct Access {
    credentials: Vec<Credential>,
    /// The owner of an inbox, and a colleague who may read it.
    shares: BTreeSet<(PersonId, PersonId)>,
    /// Whether the run has ever shared an inbox.
    has_shared: bool,
}

#[derive(Clone, Debug)]
struct Credential {
    /// The step that has issued it.
    step: StepId,
    /// The person whose account it opens.
    owner: PersonId,
    form: Form,
    secret: String,
    /// Only an app password or a token can have one.
    restriction: Option<restricted::Restriction>,
    /// The true time at which it expires.
    expires: Option<Seconds>,
    /// Whether something has ended it for good.
    is_ended: bool,
    /// Whether the manual leaves open how long it lasts, as after a wrong clock.
    is_unsure: bool,
    /// Whether it has worked when it was last tried. `None` asks for a new trial.
    has_worked: Option<bool>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Form {
    Password,
    AppPassword,
    Token {
        id: String,
        role: Role,
    },
    /// The cookie of a web session.
    Session {
        longest_idle: Seconds,
        last_used: Seconds,
    },
    Invitation {
        /// `None` for the command line.
        maker: Option<PersonId>,
    },
    ResetLink,
    /// The path of a published calendar.
    CalendarLink {
        /// `account secure` pauses the link until its owner publishes the calendar again.
        is_paused: bool,
    },
}

impl Form {
    const fn name(&self) -> &'static str {
        match self {
            Self::Password => "a password",
            Self::AppPassword => "an app password",
            Self::Token { .. } => "a token",
            Self::Session { .. } => "a session's cookie",
            Self::Invitation { .. } => "an invitation's link",
            Self::ResetLink => "a link that resets a password",
            Self::CalendarLink { .. } => "a calendar's link",
        }
    }

    fn session(is_remembered: bool, now: Seconds) -> Self {
        Self::Session {
            longest_idle: if is_remembered { 90 * DAY } else { 12 * HOUR },
            last_used: now,
        }
    }
}

impl Credential {
    /// Whether it must work now. `None` if the manual allows both.
    fn must_work(&self, world: &World) -> Option<bool> {
        if self.is_ended || !self.is_backed(&world.model) {
            return Some(false);
        }
        let Some(mut end) = self.expires else {
            return (!self.is_unsure).then_some(true);
        };
        if self.is_unsure || world.clock.error() != 0 {
            return None;
        }

        let mut earliest_end = end;
        if let Form::Session {
            longest_idle,
            last_used,
        } = self.form
        {
            end = end.min(last_used + longest_idle);
            earliest_end = earliest_end.min(last_used + longest_idle - USE_GRANULARITY);
        }
        let now = world.now();
        (!(earliest_end - TOLERANCE..end + TOLERANCE).contains(&now)).then_some(now < end)
    }

    /// Whether its account is active, and its issuer could issue it now.
    fn is_backed(&self, model: &Model) -> bool {
        let is_backed_by_issuer = match self.form {
            Form::Token { role, .. } => model.role(self.owner) >= role,
            Form::Invitation { maker: Some(maker) } => may_set_password(model, maker, self.owner),
            Form::CalendarLink { is_paused } => !is_paused,
            _ => true,
        };
        is_backed_by_issuer && model.is_in(self.owner, State::Active)
    }
}

/// Nobody can change the account of somebody who has rights that they lack.
fn may_set_password(model: &Model, administrator: PersonId, target: PersonId) -> bool {
    let role = model.role(administrator);
    let outranks = match role {
        Role::Owner => false,
        Role::HelpDesk => model.role(target) == Role::Owner,
        Role::TenantAdmin | Role::Operator => role >= model.role(target),
    };
    outranks && model.is_in(administrator, State::Active)
}

impl Access {
    /// Has the next check try all credentials of a person.
    pub(crate) fn touch(&mut self, person: PersonId) {
        self.of(person)
            .for_each(|credential| credential.has_worked = None);
    }

    /// A suspension or deletion ends web sessions and reset links for good. The other credentials only pause.
    pub(crate) fn end_sessions(&mut self, person: PersonId) {
        self.end(person, |form| {
            matches!(form, Form::Session { .. } | Form::ResetLink)
        });
    }

    pub(crate) fn end_invitations(&mut self, person: PersonId) {
        self.end(person, |form| matches!(form, Form::Invitation { .. }));
    }

    /// Whether a link outlasts a change of the role depends on the role at the time when the recovery address was set.
    pub(crate) fn doubt_reset_links(&mut self, person: PersonId) {
        let links = self
            .of(person)
            .filter(|credential| credential.form == Form::ResetLink);
        links.for_each(|link| link.is_unsure = true);
    }

    fn of(&mut self, person: PersonId) -> impl Iterator<Item = &mut Credential> {
        self.credentials
            .iter_mut()
            .filter(move |credential| credential.owner == person)
    }

    fn end(&mut self, person: PersonId, is_meant: impl Fn(&Form) -> bool) {
        let meant = self.of(person).filter(|credential| is_meant(&credential.form));
        meant.for_each(|credential| credential.is_ended = true);
    }

    fn with_secret(&mut self, secret: &str) -> Option<&mut Credential> {
        self.credentials
            .iter_mut()
            .find(|credential| credential.secret == secret)
    }

    /// The first credential that a step has issued.
    fn issued_by(&self, step: StepId) -> Option<Credential> {
        self.credentials
            .iter()
            .find(|credential| credential.step == step)
            .cloned()
    }
}

/// Enters a credential that this step has got from the server. Nobody else may ever see it.
fn issue(world: &mut World, owner: PersonId, form: Form, secret: &str, lifetime: Option<Seconds>) {
    world
        .model
        .secrets
        .add(secret.to_owned(), Secret::new(form.name(), [], []));
    let credential = Credential {
        // The first password of a founder goes by the founder's number.
        step: if world.step == 0 { owner } else { world.step },
        owner,
        form,
        secret: secret.to_owned(),
        restriction: None,
        expires: lifetime.map(|lifetime| world.now() + lifetime),
        is_ended: false,
        is_unsure: lifetime.is_some() && world.clock.error() != 0,
        has_worked: None,
    };
    world.model.access.credentials.push(credential);
}

/// A strong password that only this step gives to this person.
pub(crate) fn new_password(world: &World, owner: PersonId) -> String {
    format!("velvet-anchor-{owner}-{}", world.marker("pass"))
}

/// Enters the new password of an account. It ends the old one, the web sessions, and the links that set a password.
pub(crate) fn note_password(world: &mut World, owner: PersonId, password: String) {
    world.model.access.end(owner, |form| {
        !matches!(
            form,
            Form::AppPassword | Form::Token { .. } | Form::CalendarLink { .. }
        )
    });
    world.model.access.touch(owner);
    issue(world, owner, Form::Password, &password, None);
    if let Some(person) = world.model.people.get_mut(&owner) {
        person.password = Some(password);
    }
}
