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

/// Of an attendee's copy: the address that has sent the invitation, and may send its updates. Empty if only the organizer may.
pub(super) const SENDER: &str = "sender";
/// Of an attendee's copy: the id of the shared calendar with the original. Whoever can write there may send updates.
const PLANNED_IN: &str = "planned-in";

/// How long the sender of an invitation that was not entered is remembered.
const REMEMBERED: Duration = Duration::from_hours(400 * 24);

impl User {
    /// Whether a sender who is not the [author](itip::author) of a message speaks for that person. Blocks.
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
        // Some programs list all attendees in a reply. Then it is the sender's own.
        if is_reply && is_attendee(sender, message) {
            return Ok(false);
        }
        if !is_reply && self.plans_with_organizer(reader, sender, message, stored)? {
            return Ok(true);
        }
        let Some(stored) = stored else { return Ok(false) };

        let is_agent = if is_reply {
            names(line, "SENT-BY", sender) && self.is_assistant(reader, sender, &author, &stored.calendar)?
        } else {
            self.has_sent_invitation(reader, sender, stored)?
        };
        Ok(is_agent || self.other_address(reader, sender, [author])?.is_some())
    }

    /// Outlook answers with the main address of its user, also where an alias was invited. This puts the invited address into
    /// such a reply. Blocks.
    pub(super) fn as_invited(
        &self,
        reader: &Reader<'_>,
        message: &Component,
        stored: Option<&StoredEvent>,
    ) -> Result<Component> {
        let mut message = message.clone();
        if let Some(stored) = stored.filter(|_| Method::of(&message) == Method::Reply)
            && let Some(author) = itip::author(&message).and_then(address_of)
            && !is_attendee(&author, &stored.calendar)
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

    /// What a new copy records about who may update it.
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

    /// An attendee or a colleague who passes an invitation on gains no say in it.
    fn is_forwarder(&self, sender: &EmailAddress, event: &Component) -> bool {
        self.is_colleague(sender) || is_attendee(sender, event)
    }

    fn planning_calendar(&self, reader: &Reader<'_>, message: &Component) -> Result<Option<String>> {
        let original = self.original(reader, message)?;
        let planned = original.filter(|it| it.collection.holder_of(&it.item) != it.collection.owner());
        Ok(planned.map(|it| it.collection.id().to_string()))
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

        // After a cancellation the original is gone.
        let current = self.planning_calendar(reader, message)?;
        let recorded = stored
            .and_then(|it| it.property(PLANNED_IN))
            .filter(|_| Method::of(message) == Method::Cancel);
        let Some(id) = current.as_deref().or(recorded) else {
            return Ok(false);
        };
        let collections = reader.as_owner(account).collections()?;
        Ok(collections
            .iter()
            .any(|collection| collection.id().to_string() == id && collection.is_writable()))
    }

    /// Here an assistant has access to the calendar. Elsewhere it is in the same organisation, and not invited itself.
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
            return Ok(true);
        }
        if let Some(known) = stored.property(SENDER) {
            return Ok(known == sender.lookup_key());
        }

        // A client has stored it. If several have sent such an invitation, it is unknown whose the user has accepted.
        let prefix = self.invitation_prefix(&stored.calendar);
        let mut senders = Vec::new();
        for row in saved_after(reader.view, &TRACKED, self.tenant, Some(&prefix)).take(2) {
            senders.extend(row?.0.strip_prefix(&prefix).map(str::to_owned));
        }
        Ok(senders == [digest(&sender.lookup_key())] && !self.is_forwarder(sender, &stored.calendar))
    }

    /// Remembers who has sent an invitation that was not entered, in case the user accepts it in a mail program.
    pub(super) fn remember_sender(&self, sender: &EmailAddress, message: &Component) -> Result<Command> {
        let name = self.invitation_prefix(message) + &digest(&sender.lookup_key());
        let expires = self.groupware.node.clock.timestamp() + REMEMBERED;
        Ok(Command::Save(Save::new(
            &TRACKED,
            self.tenant,
            &name,
            &Tracked { expires },
        )?))
    }

    fn invitation_prefix(&self, event: &Component) -> String {
        let organizer = itip::organizer(event)
            .and_then(Property::address)
            .unwrap_or_default();
        let event = digest(&format!("{organizer} {}", event.uid().unwrap_or_default()));
        format!("{}/invitation/{event}/", self.account)
    }
}

pub(super) fn address_of(person: &Property) -> Option<EmailAddress> {
    EmailAddress::parse_utf8(&person.address()?).ok()
}

fn digest(text: &str) -> String {
    format!("{:.32}", blake3::hash(text.as_bytes()).to_hex().as_str())
}

fn names(person: &Property, parameter: &str, address: &EmailAddress) -> bool {
    itip::parameter_address(person, parameter) == Some(address.to_string().to_lowercase())
}

fn is_attendee(address: &EmailAddress, event: &Component) -> bool {
    let wanted = Some(address.to_string().to_lowercase());
    attendees(event).any(|attendee| attendee.address() == wanted)
}
