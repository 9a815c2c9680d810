//! Applies a message to the user's copy of its event.

use calendar::{
    Component, MAX_ATTENDEES, Property,
    itip::{self, Authority, Method},
};
use message::EmailAddress;

use super::{
    authors::{TRUSTED, address_of},
    obstacles::names_other_organizer,
    stored::StoredEvent,
};
use crate::{
    GroupwareError, Reader, Result, User,
    scheduling::{Scheduling, groups},
};

/// Property on an attendee's copy of a meeting. It records that the invitation did not list the user, so its cancellation will not
/// either.
pub(super) const JOINED: &str = "joined";

impl User {
    /// Returns the event with a message applied, if the sender may change the event.
    pub(super) fn receive(
        &self,
        reader: &Reader<'_>,
        stored: Option<&StoredEvent>,
        message: &Component,
        from: &EmailAddress,
    ) -> Result<Component> {
        let message = &self.as_invited(reader, message, stored)?;
        if self.is_from_next_holder(reader, stored, message, from)? {
            return Err(GroupwareError::Forbidden(
                "in this meeting, its sender's address is that of a deleted account",
            ));
        }
        if itip::declines_proposal(message) {
            return self.receive_decline(reader, stored, message, from);
        }

        // A proven organizer can hand the meeting over to a new organizer. A relay that sends for the organizer cannot, because strangers
        // may send through it too.
        let is_handed_over = stored.is_some_and(|stored| {
            names_other_organizer(stored, message)
                && stored.meeting.has_organizer(from)
                && stored.property(TRUSTED) != Some(&from.lookup_key())
        });
        if !is_handed_over && self.speaks_for(reader, from, message, stored)? {
            return self.apply(stored, message, None);
        }

        let is_proven =
            Method::of(message) != Method::Reply && stored.is_some_and(|it| it.meeting.has_organizer(from));
        let calendar = if is_proven {
            self.apply_with(stored, message, Authority::Organizer)?
        } else {
            self.apply(stored, message, Some(from))?
        };
        if Method::of(message) != Method::Reply
            && let Some(organizer) = organizer_of(&calendar)
            && !self.may_act_for(reader, from, &organizer)?
        {
            return Err(GroupwareError::Forbidden(
                "its sender may not write to a calendar of the organizer",
            ));
        }
        Ok(calendar)
    }

    /// Returns the event with a message from an address applied. Without an address, the message is taken to be from the person that it
    /// names.
    pub(super) fn apply(
        &self,
        stored: Option<&StoredEvent>,
        message: &Component,
        from: Option<&EmailAddress>,
    ) -> Result<Component> {
        let sender = match from {
            Some(from) => from.to_string().to_lowercase(),
            None => itip::author(message)
                .and_then(Property::address)
                .unwrap_or_default(),
        };
        self.apply_with(stored, message, Authority::Sender(&sender))
    }

    /// Returns the event with a message applied, on the given `authority`. Fails if the message is not for this user's copy.
    pub(super) fn apply_with(
        &self,
        stored: Option<&StoredEvent>,
        message: &Component,
        authority: Authority<'_>,
    ) -> Result<Component> {
        if let Some(stored) = stored {
            self.check_recipient(stored, message)?;
        }

        let mut message = message.clone();
        if Method::of(&message) != Method::Reply {
            if stored.is_some_and(|stored| stored.collection.holder_of(&stored.item) != self.account) {
                return Err(GroupwareError::Forbidden(
                    "the organizer keeps this event in the recipient's calendar",
                ));
            }
            if self.is_invited_indirectly(stored, &message) {
                // An update that does not list the user must not add another of the user's addresses to the event.
                let scheduling = Scheduling::new(self, self.account);
                let own = self
                    .groupware
                    .directory
                    .snapshot()
                    .address(self.account)
                    .map(ToString::to_string);
                if let Some(address) = stored
                    .and_then(|stored| scheduling.attendee(&stored.calendar))
                    .or(own)
                {
                    scheduling.rule(|user| itip::join(&mut message, &address, user));
                }
            }
        }

        let history = stored
            .map(|stored| stored.meeting.history.clone())
            .unwrap_or_default();
        let old = stored.map(|stored| &stored.calendar);
        Ok(Scheduling::new(self, self.account)
            .rule(|user| itip::receive_with(old, &message, authority, &history, user))?)
    }

    /// Whether a message is for the user, although it may name only a group or a mailing list.
    fn is_invited_indirectly(&self, stored: Option<&StoredEvent>, message: &Component) -> bool {
        let scheduling = Scheduling::new(self, self.account);
        if scheduling.attendee(message).is_some() {
            return false;
        }
        if let Some(stored) = stored
            && scheduling.attendee(&stored.calendar).is_some()
            && (Method::of(message) == Method::Request || stored.property(JOINED).is_some())
        {
            return true;
        }

        let directory = self.groupware.directory.snapshot();
        let main = message
            .main()
            .into_iter()
            .flat_map(|entry| entry.all("ATTENDEE"))
            .take(MAX_ATTENDEES);
        let own = directory
            .address(self.account)
            .map(|address| address.to_string().to_lowercase())
            .unwrap_or_default();
        main.filter_map(|attendee| groups::members(&directory, self.tenant, attendee))
            .any(|members| members.accounts.contains(&own))
    }
}

pub(super) fn organizer_of(event: &Component) -> Option<EmailAddress> {
    address_of(itip::organizer(event)?)
}
