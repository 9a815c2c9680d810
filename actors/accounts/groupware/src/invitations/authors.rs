//! Who may speak for an organizer or an attendee whose address is not in From: relays, booking services, assistants and aliases.
//!
//! Every attendee knows the UID of a meeting, so what a message claims about its sender is never enough to change the event.

use std::time::Duration;

use calendar::{
    Component, Property,
    itip::{self, Method},
};
use message::EmailAddress;
use store::{
    command::{Command, Save},
    key::trail::TRACKED,
    read::outbound::saved_after,
    record::trail::Tracked,
};

use super::stored::StoredEvent;
use crate::{
    Properties, Reader, Result, User,
    scheduling::{attendees, calendar_account},
};

/// Property on an attendee's copy of a meeting. It holds the address that sent the invitation and may send updates. Empty if only the
/// organizer may.
pub(super) const SENDER: &str = "sender";
/// Property on an attendee's copy of a meeting. It holds the address whose message the user has entered into the calendar by hand.
pub(super) const TRUSTED: &str = "trusted";
/// Property on an attendee's copy of a meeting. It holds the id of the shared calendar with the original. Whoever can write there may
/// send updates.
pub(super) const PLANNED_IN: &str = "planned-in";

/// How long the sender of an invitation that was not added to the calendar is remembered.
const REMEMBERED: Duration = Duration::from_hours(400 * 24);
/// The most senders of invitations that an account remembers, not counting senders that dispute another sender of the same invitation.
const MAX_REMEMBERED: usize = 2000;

impl User {
    /// Whether a sender who is not the [author](itip::author) of a message may send the message on that author's behalf. Blocks.
    pub(super) fn speaks_for(
        &self,
        reader: &Reader<'_>,
        sender: &EmailAddress,
        message: &Component,
        stored: Option<&StoredEvent>,
    ) -> Result<bool> {
        let Some(line) = itip::author(message) else {
            return Ok(false);
        };
        let Some(author) = address_of(line).filter(|author| author.lookup_key() != sender.lookup_key())
        else {
            return Ok(false);
        };

        let is_reply = Method::of(message) == Method::Reply;
        // Some programs list all attendees in a reply. The reply then counts as the sender's own answer.
        if is_reply
            && attendees(message)
                .filter_map(address_of)
                .any(|it| it.lookup_key() == sender.lookup_key())
        {
            return Ok(false);
        }
        if !is_reply && self.plans_with_organizer(reader, sender, message, stored)? {
            return Ok(true);
        }
        let Some(stored) = stored else { return Ok(false) };

        let is_agent = if is_reply {
            is_relay_of(sender, &author)
                || (names(line, "SENT-BY", sender)
                    && self.is_assistant(reader, sender, &author, &stored.calendar)?)
        } else {
            stored.property(TRUSTED) == Some(&sender.lookup_key())
                || (self.may_act_for(reader, sender, &author)?
                    && self.has_sent_invitation(reader, sender, stored)?)
        };
        Ok(is_agent || self.other_address(reader, sender, [author])?.is_some())
    }

    /// Returns the message with the user's addresses normalised. A reply gets the address that was invited, because Outlook answers with
    /// its user's main address even if an alias was invited. An invitation keeps, of the user's addresses, only the one that it was
    /// delivered to. Blocks.
    pub(super) fn as_invited(
        &self,
        reader: &Reader<'_>,
        message: &Component,
        stored: Option<&StoredEvent>,
    ) -> Result<Component> {
        let mut message = message.clone();
        match stored {
            Some(stored) => stored.meeting.follow(&mut message),
            None => self.meeting_without_copy(reader, &message)?.follow(&mut message),
        }
        self.keep_recorded_attendee(reader, &mut message)?;
        if let Some(stored) = stored.filter(|_| Method::of(&message) == Method::Reply)
            && let Some(author) = itip::author(&message).and_then(address_of)
            && attendees(&stored.calendar)
                .filter_map(address_of)
                .all(|it| it.lookup_key() != author.lookup_key())
            && let Some(invited) = self.other_address(
                reader,
                &author,
                attendees(&stored.calendar).filter_map(address_of),
            )?
        {
            for attendee in message
                .entries_mut()
                .filter_map(|entry| entry.get_mut("ATTENDEE"))
            {
                attendee.set_value(format!("mailto:{invited}"));
            }
        }
        Ok(message)
    }

    /// The properties of a new attendee copy that record who may update it.
    pub(super) fn origin(
        &self,
        reader: &Reader<'_>,
        sender: Option<&EmailAddress>,
        message: &Component,
    ) -> Result<Properties> {
        let sender = sender.filter(|sender| !self.is_forwarder(sender, message));
        let mut properties = Properties::from([(
            SENDER.to_owned(),
            sender.map(EmailAddress::lookup_key).unwrap_or_default(),
        )]);
        properties.extend(
            self.planning_calendar(reader, message)?
                .map(|id| (PLANNED_IN.to_owned(), id)),
        );
        Ok(properties)
    }

    /// Whether the sender is an attendee or a colleague, who may merely have forwarded the invitation and so gains no right to update the
    /// event.
    fn is_forwarder(&self, sender: &EmailAddress, event: &Component) -> bool {
        self.is_colleague(sender) || is_attendee(sender, event)
    }

    fn planning_calendar(&self, reader: &Reader<'_>, message: &Component) -> Result<Option<String>> {
        let original = self.original(reader, message)?;
        let planned = original.filter(|it| it.collection.holder_of(&it.item) != it.collection.owner());
        // Others who can write to the shared calendar cannot change a private event.
        let open = planned.filter(|it| !it.calendar.entries().any(Component::is_private));
        Ok(open.map(|it| it.collection.id().to_string()))
    }

    fn plans_with_organizer(
        &self,
        reader: &Reader<'_>,
        sender: &EmailAddress,
        message: &Component,
        stored: Option<&StoredEvent>,
    ) -> Result<bool> {
        let account = calendar_account(&self.groupware.directory.snapshot(), sender);
        let Some(account) = account.filter(|_| self.is_colleague(sender)) else {
            return Ok(false);
        };

        // After a cancellation the organizer's copy no longer exists, so fall back to the shared calendar that the attendee's copy has
        // recorded.
        let is_gone = Method::of(message) == Method::Cancel && self.original(reader, message)?.is_none();
        let current = self.planning_calendar(reader, message)?;
        let recorded = stored.and_then(|it| it.property(PLANNED_IN)).filter(|_| is_gone);
        let Some(id) = current.as_deref().or(recorded) else {
            return Ok(false);
        };
        let collections = reader.as_owner(account).collections()?;
        Ok(collections
            .iter()
            .any(|collection| collection.id().to_string() == id && collection.is_writable()))
    }

    /// Whether the sender is the organizer's assistant. On this server, an assistant has access to the organizer's calendar. On other
    /// servers, an assistant is in the organizer's organisation and is not invited.
    fn is_assistant(
        &self,
        reader: &Reader<'_>,
        sender: &EmailAddress,
        attendee: &EmailAddress,
        event: &Component,
    ) -> Result<bool> {
        let is_plausible = sender.domain() == attendee.domain()
            && !spam_signals::is_free_mail(&sender.domain().to_string())
            && !is_attendee(sender, event);
        Ok((is_plausible || self.is_colleague(attendee)) && self.may_act_for(reader, sender, attendee)?)
    }

    fn has_sent_invitation(
        &self,
        reader: &Reader<'_>,
        sender: &EmailAddress,
        stored: &StoredEvent,
    ) -> Result<bool> {
        // iCloud has a relay as the organizer, and the person's own address in this parameter.
        if itip::organizer(&stored.calendar).is_some_and(|line| names(line, "EMAIL", sender)) {
            return Ok(!self.is_colleague(sender));
        }
        if self.is_forwarder(sender, &stored.calendar) {
            return Ok(false);
        }
        if let Some(known) = stored.property(SENDER) {
            return Ok(known == sender.lookup_key());
        }

        // A client has stored this copy, so it records no sender. If several addresses have sent this invitation, it is unknown which
        // one the user has accepted.
        let prefix = self.invitation_prefix(&stored.calendar);
        Ok(self.remembered(reader, &prefix, 2)? == [digest(&sender.lookup_key())])
    }

    /// Remembers who has sent a new invitation that was not entered, in case the user accepts it in a mail program. A sender who is
    /// not proven only disputes the others. Blocks.
    pub(super) fn remember_sender(
        &self,
        reader: &Reader<'_>,
        sender: Option<&EmailAddress>,
        message: &Component,
    ) -> Result<Vec<Command>> {
        if Method::of(message) != Method::Request || self.stored_event(reader, message)?.is_some() {
            return Ok(Vec::new());
        }

        let prefix = self.invitation_prefix(message);
        let is_wanted = match self.remembered(reader, &prefix, 2)?.len() {
            // Do not remember the first sender after the user has deleted the meeting: Undo would bring back an earlier invitation, which
            // that sender has not sent.
            0 if self.meeting_without_copy(reader, message)?.was_in_calendar() => false,
            0 => {
                self.remembered(reader, &self.invitations_prefix(), MAX_REMEMBERED)?
                    .len()
                    < MAX_REMEMBERED
            }
            others => others == 1,
        };
        if !is_wanted {
            return Ok(Vec::new());
        }

        let name = prefix + &digest(&sender.map(EmailAddress::lookup_key).unwrap_or_default());
        let expires = self.groupware.node.clock.latest() + REMEMBERED;
        let save = Save::new(&TRACKED, self.tenant, &name, &Tracked { expires })?;
        Ok(vec![Command::Save(save)])
    }

    /// Lists the tracked records whose names begin with `prefix`, and returns their names without the prefix.
    pub(super) fn remembered(&self, reader: &Reader<'_>, prefix: &str, limit: usize) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for row in saved_after(reader.view, &TRACKED, self.tenant, Some(prefix)).take(limit) {
            match row?.0.strip_prefix(prefix) {
                Some(rest) => names.push(rest.to_owned()),
                None => break,
            }
        }
        Ok(names)
    }

    fn invitations_prefix(&self) -> String {
        format!("{}/invitation/", self.account)
    }

    fn invitation_prefix(&self, event: &Component) -> String {
        let organizer = itip::organizer(event)
            .and_then(Property::address)
            .unwrap_or_default();
        let event = digest(&format!("{organizer} {}", event.uid().unwrap_or_default()));
        format!("{}{event}/", self.invitations_prefix())
    }
}

pub(super) fn address_of(person: &Property) -> Option<EmailAddress> {
    EmailAddress::parse_utf8(&person.address()?).ok()
}

/// iCloud sends the replies of all its users from one address.
fn is_relay_of(sender: &EmailAddress, attendee: &EmailAddress) -> bool {
    sender.lookup_key() == "noreply@email.apple.com"
        && matches!(
            &*attendee.domain().to_string(),
            "icloud.com" | "me.com" | "mac.com"
        )
}

pub(super) fn digest(text: &str) -> String {
    format!("{:.32}", blake3::hash(text.as_bytes()).to_hex().as_str())
}

fn names(person: &Property, parameter: &str, address: &EmailAddress) -> bool {
    itip::parameter_address(person, parameter) == Some(address.to_string().to_lowercase())
}

/// Whether an address is among the event's attendees, ignoring any `+tag`.
fn is_attendee(address: &EmailAddress, event: &Component) -> bool {
    let wanted = address.base().lookup_key();
    attendees(event)
        .filter_map(address_of)
        .any(|attendee| attendee.base().lookup_key() == wanted)
}
