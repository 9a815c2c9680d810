//! The mail that a change of an event causes (RFC 6638, RFC 6047). It is accepted into the spool in the same command as the
//! change, so that it is neither lost nor sent twice, and it counts as mail of the user who makes the change.

mod change;
mod copies;
pub(crate) mod groups;
mod mail;
mod masks;
mod meeting;
pub(crate) mod people;

use std::{collections::HashMap, sync::Arc};

use bytes::Bytes;
use calendar::{
    CalendarError, Component, Property,
    itip::{self, CalendarUser, ItipError, ItipMessage, Method},
};
use directory::{DirectorySnapshot, Resolution};
use message::{AccountId, EmailAddress, Timestamp};
use store::{command::Command, record::spool::Route, view::View};

use self::people::People;
pub(crate) use self::{copies::PLANNER, mail::MailDraft, meeting::Meeting};
pub use self::{
    mail::Mailing,
    people::{is_restoration_of, restoration_mark},
};
use crate::{
    error::{GroupwareError, Result},
    outgoing,
    user::User,
};

/// The most dates that an invitation may exclude from its series, add to it or change. A daily meeting has this many instances in 27
/// years. Each is compared for each recipient.
const MAX_EXCEPTIONS: usize = 10_000;

/// Seconds by which a reply can be stamped ahead of the clock. A later stamp is from a wrong clock, or was written by a client.
const MAX_REPLY_LEAD: i64 = 3600;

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

/// The only account that gets the mail of an address, if the address is the account's own, an alias or an identity. Catch-alls do not
/// count.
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

/// The attendees of all instances.
pub(crate) fn attendees(event: &Component) -> impl Iterator<Item = &Property> {
    event.entries().flat_map(|entry| entry.all("ATTENDEE"))
}

/// Returns a recipient's address as the message spells it. Addresses are compared in lower case, but an organizer's address may be the
/// case-sensitive token of a relay.
fn as_written(message: &ItipMessage, to: &str) -> String {
    let organizer = itip::organizer(&message.calendar).and_then(|line| line.value().split_once(':'));
    organizer
        .map(|(_, address)| address)
        .filter(|address| address.eq_ignore_ascii_case(to))
        .unwrap_or(to)
        .to_owned()
}

/// A user who changes a calendar: the owner, or a delegate.
pub(crate) struct Scheduling<'a> {
    user: &'a User,
    owner: AccountId,
    directory: Arc<DirectorySnapshot>,
    now: Timestamp,
    /// False if the user is not the owner's delegate, but changes a meeting that the owner has only planned in a calendar that both can
    /// write to.
    sends_as_owner: bool,
    /// Which account each address in the meeting stands for. If `None`, the owner's saved record of the meeting is read when mail is
    /// written.
    people: Option<People>,
}

/// The result of scheduling a change of an event: the data to store, and the invitations or replies to send.
#[derive(Default)]
pub(crate) struct Scheduled {
    /// What to store, if it is not what the client has sent.
    pub(crate) data: Option<Bytes>,
    pub(crate) drafts: Vec<MailDraft>,
    /// The value for the item's property [`PLANNER`], which names the account that has planned the event in another's calendar.
    pub(crate) planner: Option<String>,
    /// Saves the record of the meeting, if that has changed.
    pub(crate) record: Option<Command>,
}

/// Whether mail gets to an attendee.
enum Recipient {
    Routed(Box<mail::Routed>),
    /// No mail can be sent to the attendee. The value is the SCHEDULE-STATUS that gives the reason.
    Undeliverable(&'static str),
}

impl<'a> Scheduling<'a> {
    pub(crate) fn new(user: &'a User, owner: AccountId) -> Self {
        Self {
            user,
            owner,
            directory: user.groupware.directory.snapshot(),
            now: user.groupware.node.clock.timestamp(),
            sends_as_owner: true,
            people: None,
        }
    }

    /// Takes the mapping from addresses to accounts from the record of a stored meeting. That record has the mapping even if it has never
    /// been saved.
    pub(crate) fn use_people_of(&mut self, meeting: &Meeting) {
        self.people = Some(meeting.people.clone());
    }

    /// Whether an address is one of the owner's. May block.
    pub(crate) fn owns(&self, address: &str) -> bool {
        EmailAddress::parse_utf8(address).is_ok_and(|address| {
            calendar_account(&self.directory, &address) == Some(self.owner)
                || self.user.is_mask_of(self.owner, &address)
        })
    }

    pub(crate) fn organizes(&self, event: &Component) -> bool {
        itip::organizer(event)
            .and_then(Property::address)
            .is_some_and(|address| self.owns(&address))
    }

    /// The address with which the owner is invited. If there are several, a masked address is preferred.
    pub(crate) fn attendee(&self, event: &Component) -> Option<String> {
        let mut addresses = attendees(event).filter_map(Property::address);
        self.invited_mask(event)
            .or_else(|| addresses.find(|address| self.owns(address)))
    }

    /// The address of the user, if that is not the owner.
    fn delegate(&self) -> Option<&EmailAddress> {
        let address = self.directory.address(self.user.account);
        address.filter(|_| self.user.account != self.owner)
    }

    /// Calls a scheduling function of [`itip`] with the calendar's owner as the calendar user.
    pub(crate) fn rule<T>(&self, rule: impl FnOnce(CalendarUser<'_>) -> T) -> T {
        rule(CalendarUser {
            owns: &|address| self.owns(address),
            sent_by: self.delegate().map(ToString::to_string).as_deref(),
            now: self.now.as_secs().cast_signed(),
        })
    }

    /// Writes the mail for a change, and records its delivery status in `new`. Blocks.
    pub(crate) fn drafts(
        &self,
        view: &View,
        old: Option<&Component>,
        mut new: Option<&mut Component>,
    ) -> Result<Vec<MailDraft>> {
        let messages = self.messages(view, old, new.as_deref_mut())?;
        self.mail(view, messages, new)
    }

    /// The messages that a change causes. Adjusts `new` to them. Blocks.
    fn messages(
        &self,
        view: &View,
        old: Option<&Component>,
        mut new: Option<&mut Component>,
    ) -> Result<Vec<ItipMessage>> {
        let masked_old = self.keep_mask(view, old, new.as_deref_mut())?;
        let old = masked_old.as_ref().or(old);

        if let Some(new) = new.as_deref() {
            let mut organizers = new
                .entries()
                .filter_map(|entry| entry.get("ORGANIZER")?.address());
            if organizers.any(|organizer| self.owns(&organizer)) {
                check_exceptions(new)?;
            }
        }

        // The new reply gets a DTSTAMP later than the last recorded reply, because an organizer ignores a reply with an older stamp.
        // The copy itself may not have that stamp.
        let invitation = old.or(new.as_deref()).filter(|event| !self.organizes(event));
        let last_reply = match invitation.and_then(Component::uid) {
            Some(uid) => Meeting::last_reply(self.user, view, self.owner, &uid)?,
            None => None,
        };
        Ok(self.rule(|user| {
            let last_reply = last_reply.filter(|last| *last < user.now + MAX_REPLY_LEAD);
            let now = last_reply.map_or(user.now, |last| user.now.max(last.saturating_add(1)));
            itip::schedule(old, new, CalendarUser { now, ..user })
        })?)
    }

    /// Writes the mail for messages, and records in `new` the delivery status for each recipient. Blocks.
    pub(crate) fn mail(
        &self,
        view: &View,
        mut messages: Vec<ItipMessage>,
        new: Option<&mut Component>,
    ) -> Result<Vec<MailDraft>> {
        let Some(first) = messages.first() else {
            return Ok(Vec::new());
        };
        let uid = first.calendar.uid().unwrap_or_default();
        let people = match &self.people {
            Some(people) => people.clone(),
            None => People::read(self.user, view, self.owner, &uid)?,
        };

        for message in &mut messages {
            self.check_author(message)?;
        }

        let mut drafts = Vec::new();
        let mut statuses = HashMap::new();
        for message in &messages {
            let mut recipients = Vec::new();
            for to in &message.to {
                let status = match self.recipient(view, &people, &as_written(message, to))? {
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
                if recipients.is_empty() {
                    continue;
                }
                if let Some(mask) = self.mask_of(message) {
                    drafts.push(self.masked_draft(view, message, &mask, recipients)?);
                } else {
                    let author = if self.sends_as_owner {
                        self.owner
                    } else {
                        self.user.account
                    };
                    let sender = self.delegate().filter(|_| self.sends_as_owner);
                    drafts.push(MailDraft::new(
                        message,
                        self.directory.name(author),
                        sender,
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

    /// Adds the author's display name, and checks From by the same rule as submitted mail. If the account may not send as that address,
    /// the account's own address sends, and is named in SENT-BY. A reply keeps an alias, because the organizer accepts it only from the
    /// address that was invited.
    fn check_author(&self, message: &mut ItipMessage) -> Result<()> {
        if self.mask_of(message).is_some() {
            return Ok(());
        }

        let method = Method::of(&message.calendar);
        if let Some(name) = self.directory.name(self.owner) {
            let role = if method.is_answer() {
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

        if !self.sends_as_owner
            && let Some(writer) = self.delegate()
        {
            message.from = writer.to_string();
            return Ok(());
        }

        let Ok(alias) = EmailAddress::parse_utf8(&message.from) else {
            return Ok(());
        };
        if method.is_answer() || self.directory.may_send_as(self.owner, &alias) {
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
    fn recipient(&self, view: &View, people: &People, to: &str) -> Result<Recipient> {
        if people.is_vacated(&to.to_lowercase()) {
            return Ok(Recipient::Undeliverable(itip::STATUS_INVALID_USER));
        }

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
