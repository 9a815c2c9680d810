//! The mail that a change of an event causes (RFC 6638, RFC 6047). It is accepted into the spool in the same command as the
//! change, so that it is neither lost nor sent twice, and it counts as mail of the user who makes the change.

mod copies;
mod mail;

use std::{collections::HashMap, sync::Arc};

use bytes::Bytes;
use calendar::{
    CalendarError, Component,
    itip::{self, CalendarUser, ItipError, ItipMessage, Method},
};
use directory::{DirectorySnapshot, Resolution};
use message::{AccountId, EmailAddress, Timestamp};
use store::{
    record::{collection::Item, spool::Route},
    view::View,
};

pub(crate) use self::mail::MailDraft;
pub use self::mail::Mailing;
use crate::{
    error::{GroupwareError, Result},
    outgoing,
    target::{Precondition, Sending, WriteOptions, WriteTarget},
    user::User,
};

/// Dates that an invitation excludes from its series, adds to it or changes: a daily meeting has as many in 27 years. Each is
/// compared for each recipient.
const MAX_EXCEPTIONS: usize = 10_000;

pub(crate) fn check_exceptions(invitation: &Component) -> Result<(), CalendarError> {
    let mut exceptions = 0;
    for entry in invitation.entries() {
        for name in ["EXDATE", "RDATE", "RECURRENCE-ID"] {
            exceptions += entry.all(name).flat_map(|line| line.value().split(',')).count();
        }
    }

    if exceptions > MAX_EXCEPTIONS {
        return Err(CalendarError::Resource(format!(
            "an invitation has at most {MAX_EXCEPTIONS} exceptions, and this has {exceptions}; split the series"
        )));
    }
    Ok(())
}

impl From<ItipError> for GroupwareError {
    fn from(error: ItipError) -> Self {
        let precondition = match error {
            ItipError::Invalid(why) => return why.into(),
            ItipError::OrganizerOnly(_) => "allowed-attendee-scheduling-object-change",
            ItipError::SeveralOrganizers => "same-organizer-in-all-components",
            ItipError::NotApplicable(_) | ItipError::Outdated => "valid-scheduling-message",
        };
        let why = error.to_string();
        Self::Scheduling { precondition, why }
    }
}

/// The only account that gets the mail of an address, if that is its own, an alias or an identity. Catch-alls do not count.
pub fn calendar_account(directory: &DirectorySnapshot, address: &EmailAddress) -> Option<AccountId> {
    let Resolution::Local(_, routes) = directory.resolve(address) else {
        return None;
    };
    let [(_, Route::Local(account))] = *routes.as_slice() else {
        return None;
    };

    let is_named = [address, &address.base()]
        .iter()
        .any(|name| directory.local_user(name).is_some());
    (is_named || directory.may_send_as(account, address)).then_some(account)
}

/// A user who changes a calendar: the owner, or a delegate.
pub(crate) struct Scheduling<'a> {
    user: &'a User,
    owner: AccountId,
    directory: Arc<DirectorySnapshot>,
    now: Timestamp,
}

/// A change with its mail.
#[derive(Default)]
pub(crate) struct Scheduled {
    /// What to store, if it is not what the client has sent.
    pub(crate) data: Option<Bytes>,
    pub(crate) drafts: Vec<MailDraft>,
}

/// Whether mail gets to an attendee.
enum Recipient {
    Routed(Box<mail::Routed>),
    /// With the SCHEDULE-STATUS that says why not.
    Undeliverable(&'static str),
}

impl<'a> Scheduling<'a> {
    pub(crate) fn new(user: &'a User, owner: AccountId) -> Self {
        Self {
            user,
            owner,
            directory: user.groupware.directory.snapshot(),
            now: user.groupware.node.clock.timestamp(),
        }
    }

    /// Whether an address is one of the owner's.
    pub(crate) fn owns(&self, address: &str) -> bool {
        EmailAddress::parse_utf8(address)
            .is_ok_and(|address| calendar_account(&self.directory, &address) == Some(self.owner))
    }

    /// The address of the user, if that is not the owner.
    fn delegate(&self) -> Option<&EmailAddress> {
        let address = self.directory.address(self.user.account);
        address.filter(|_| self.user.account != self.owner)
    }

    /// Applies a rule of [`itip`] for the owner.
    pub(crate) fn rule<T>(&self, rule: impl FnOnce(CalendarUser<'_>) -> T) -> T {
        rule(CalendarUser {
            owns: &|address| self.owns(address),
            sent_by: self.delegate().map(ToString::to_string).as_deref(),
            now: self.now.as_secs().cast_signed(),
        })
    }

    /// Writes the mail for a change, and records that in `new`. Blocks.
    pub(crate) fn drafts(
        &self,
        view: &View,
        old: Option<&Component>,
        mut new: Option<&mut Component>,
    ) -> Result<Vec<MailDraft>> {
        if let Some(new) = new.as_deref() {
            let mut organizers = new
                .entries()
                .filter_map(|entry| entry.get("ORGANIZER")?.address());
            if organizers.any(|organizer| self.owns(&organizer)) {
                check_exceptions(new)?;
            }
        }

        let mut messages = self.rule(|user| itip::schedule(old, new.as_deref_mut(), user))?;
        for message in &mut messages {
            self.check_author(message)?;
        }

        let mut drafts = Vec::new();
        let mut statuses = HashMap::new();
        for message in &messages {
            let mut recipients = Vec::new();
            for to in &message.to {
                let status = match self.recipient(view, to)? {
                    Recipient::Routed(routed) => {
                        recipients.push(*routed);
                        itip::STATUS_SENT
                    }
                    Recipient::Undeliverable(status) => status,
                };
                statuses.insert(to.as_str(), status);
            }

            // One address that needs SMTPUTF8 must not keep the message from the servers of the others.
            let (international, ascii): (Vec<_>, _) =
                recipients.into_iter().partition(|(to, ..)| to.needs_utf8());
            for recipients in [ascii, international] {
                if !recipients.is_empty() {
                    let name = self.directory.name(self.owner);
                    drafts.push(MailDraft::new(
                        message,
                        name,
                        self.delegate(),
                        recipients,
                        self.now,
                    )?);
                }
            }
        }

        if let Some(new) = new {
            itip::set_statuses(new, |address| statuses.get(address).copied());
        }
        Ok(drafts)
    }

    /// Names the author, and applies the rule of submission to From. In place of an address that the account may not send as, the account's address sends, as SENT-BY.
    /// A reply keeps the alias, because the organizer takes it only from the address that was invited.
    fn check_author(&self, message: &mut ItipMessage) -> Result<()> {
        let method = Method::of(&message.calendar);
        if let Some(name) = self.directory.name(self.owner) {
            let role = if method == Method::Reply {
                "ATTENDEE"
            } else {
                "ORGANIZER"
            };
            for entry in message.calendar.entries_mut() {
                let own = entry
                    .all_mut(role)
                    .filter(|line| line.address().as_ref() == Some(&message.from));
                own.filter(|line| line.param("CN").is_none())
                    .for_each(|line| line.set_param("CN", name));
            }
        }

        let Ok(alias) = EmailAddress::parse_utf8(&message.from) else {
            return Ok(());
        };
        if method == Method::Reply || self.directory.may_send_as(self.owner, &alias) {
            return Ok(());
        }

        let own = self
            .directory
            .address(self.owner)
            .ok_or(GroupwareError::NotFound)?;
        for entry in message.calendar.entries_mut() {
            for organizer in entry.all_mut("ORGANIZER") {
                if organizer.address().as_ref() != Some(&message.from) {
                    continue;
                }

                // Recipients do not trust a SENT-BY of another domain.
                if method == Method::Request && alias.domain() != own.domain() {
                    return Err(GroupwareError::Scheduling {
                        precondition: "allowed-organizer-scheduling-object-change",
                        why: format!("the account may not send as {alias}: use {own} as the organizer"),
                    });
                }
                organizer.set_param("SENT-BY", format!("mailto:{own}"));
            }
        }

        message.from = own.to_string();
        Ok(())
    }

    /// Finds the route to an attendee.
    fn recipient(&self, view: &View, to: &str) -> Result<Recipient> {
        let routed = EmailAddress::parse_utf8(to).ok().and_then(|to| {
            let (route, leaving) = outgoing::route(&self.user.groupware.directory, &to)?;
            Some((to, route, leaving))
        });
        let Some((to, mut route, leaving)) = routed else {
            return Ok(Recipient::Undeliverable(itip::STATUS_INVALID_USER));
        };
        if outgoing::is_suppressed(view, self.user.tenant, &to, self.now)? {
            return Ok(Recipient::Undeliverable(itip::STATUS_REJECTED));
        }

        // Colleagues share the data of one message; `Route::Tenant` would copy it for each.
        if route == Route::Tenant(self.user.tenant) {
            route = calendar_account(&self.directory, &to).map_or(route, Route::Local);
        }
        Ok(Recipient::Routed(Box::new((to, route, leaving))))
    }
}

impl User {
    /// What a client's change of an item causes. `new` is the valid item with its data; `None` removes it.
    pub(crate) async fn schedule(
        &self,
        target: &WriteTarget,
        new: Option<(&Item, &Bytes)>,
        options: &WriteOptions,
    ) -> Result<Scheduled> {
        // Only items with an ORGANIZER have a Schedule-Tag.
        let old = target.item.clone().filter(|item| item.schedule_tag.is_some());
        let is_scheduled = old.is_some() || new.is_some_and(|(item, _)| item.schedule_tag.is_some());
        // With this condition the client may not have seen the latest answers.
        let merges = matches!(options.condition, Precondition::ScheduleTag(_));
        let sends = options.sending == Sending::Send;
        if !is_scheduled || !(sends || merges) {
            return Ok(Scheduled::default());
        }

        let user = self.clone();
        let collection = target.collection.clone();
        let uid = new
            .map(|(item, _)| item)
            .or(old.as_ref())
            .and_then(|item| item.uid.clone());
        let new = new.map(|(_, data)| data.clone());
        self.read(move |reader| {
            let scheduling = Scheduling::new(&user, collection.owner());

            // Many clients move an event by storing it in the other calendar and then removing it.
            let mut copies = reader
                .copies(collection.owner(), &uid.unwrap_or_default())?
                .into_iter();
            let other =
                copies.find(|(holder, item)| holder.key != collection.key && item.schedule_tag.is_some());
            if new.is_none() && other.is_some() {
                return Ok(Scheduled::default());
            }

            let old = old.map(|item| (collection, item)).or(other);
            let old = old
                .map(|(collection, item)| reader.data(&collection, &item))
                .transpose()?;
            // An object that cannot be read any more can still be replaced and removed.
            let old = old.and_then(|old| Component::parse(&old).ok());

            let written = new.map(|new| Component::parse(&new)).transpose()?;
            let mut new = written.clone();
            if merges
                && let Some(old) = &old
                && let Some(new) = &mut new
            {
                scheduling.rule(|user| itip::merge_answers(old, new, user))?;
            }
            let drafts = if sends {
                scheduling.drafts(reader.view, old.as_ref(), new.as_mut())?
            } else {
                Vec::new()
            };

            let is_changed = new != written;
            let data = new.filter(|_| is_changed).map(|new| new.to_bytes().into());
            Ok(Scheduled { data, drafts })
        })
        .await
    }
}
