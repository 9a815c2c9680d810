//! The address with which the user takes part in a meeting is the address that its invitation came to.
//!
//! The sender writes the list of attendees. If the user answered as any own address in that list, one invitation to a masked address
//! could test a thousand guesses of its owner.

use calendar::{
    Component, Property,
    itip::{self, Method},
};
use message::{EmailAddress, delivery::DeliveredTo, mask};

use super::{authors::address_of, receiving::organizer_of, stored::StoredEvent};
use crate::{GroupwareError, Reader, Result, User, scheduling::Scheduling};

/// Properties of a message's VCALENDAR that carry the address to which the mail was delivered, because `CalendarPart` is released and
/// cannot get a field. They are never stored or sent: the rules of scheduling take only entries and time zones out of a message.
const MASK: &str = "X-ANGARIUM-MASK";
const RECIPIENT: &str = "X-ANGARIUM-RECIPIENT";

/// Records in a scheduling message the address to which its mail was delivered, replacing any value that the sender has put there.
/// Nothing is recorded for the address of a connected account (at another provider), because no calendar has such an address.
pub(super) fn record(message: &mut Component, delivered_to: Option<&DeliveredTo>) {
    message.remove(MASK);
    message.remove(RECIPIENT);
    match delivered_to {
        Some(DeliveredTo::Mask(mask)) => message.set_text(MASK, mask.to_string()),
        Some(DeliveredTo::Address(address)) => message.set_text(RECIPIENT, address.to_string()),
        _ => {}
    }
}

fn recorded(message: &Component) -> Option<DeliveredTo> {
    let address = |name| EmailAddress::parse_utf8(&message.text(name)?).ok();
    address(MASK)
        .map(DeliveredTo::Mask)
        .or_else(|| address(RECIPIENT).map(DeliveredTo::Address))
}

/// The lookup key of a masked (disposable) address, without any `+tag`. `None` for other addresses.
fn mask_key(address: &EmailAddress) -> Option<String> {
    mask::untagged(address).map(|mask| mask.lookup_key())
}

impl User {
    /// The address from which the user replies to a scheduling message. Blocks.
    pub(super) fn answering_address(&self, reader: &Reader<'_>, message: &Component) -> Result<EmailAddress> {
        let directory = self.groupware.directory.snapshot();
        let own = directory.address(self.account).ok_or(GroupwareError::NotFound)?;
        let Some(delivered_to) = recorded(message) else {
            return Ok(own.clone());
        };

        // The user may write as a team, but answers its invitations as a person.
        let sender = directory.answer_sender(reader.view, self.account, self.account, &delivered_to)?;
        if Scheduling::new(self, self.account).owns(&sender.to_string()) {
            Ok(sender)
        } else if delivered_to.mask().is_some() {
            Err(GroupwareError::Forbidden(
                "the masked address is another account's",
            ))
        } else {
            Ok(own.clone())
        }
    }

    /// Removes the user's other addresses from the attendees of an invitation or a cancellation, leaving the address to which it was
    /// delivered. Blocks.
    pub(super) fn keep_recorded_attendee(&self, reader: &Reader<'_>, message: &mut Component) -> Result<()> {
        let Some(delivered_to) = recorded(message) else {
            return Ok(());
        };
        if !matches!(Method::of(message), Method::Request | Method::Cancel) {
            return Ok(());
        }
        let scheduling = Scheduling::new(self, self.account);
        let was_listed = scheduling.attendee(message).is_some();
        let recipient = self.answering_address(reader, message)?;
        let is_main = self.groupware.directory.snapshot().address(self.account) == Some(&recipient);

        // If the mail came to the main address, keep the user's aliases: a colleague or another server may have passed on an alias's
        // invitation, whose organizer accepts a reply only from that alias. That reveals nothing, because the sender knows the main
        // address already.
        let stays = |address: &EmailAddress| match mask_key(address) {
            Some(mask) => mask == recipient.lookup_key(),
            None => is_main || address.lookup_key() == recipient.lookup_key(),
        };
        let is_other_own = |line: &Property| {
            line.name() == "ATTENDEE"
                && address_of(line).is_some_and(|it| !stays(&it) && scheduling.owns(&it.to_string()))
        };
        for entry in message.entries_mut() {
            entry.properties.retain(|line| !is_other_own(line));
        }

        // For a masked address, the result must not reveal whether the sender has guessed the owner's real address.
        if was_listed || delivered_to.mask().is_some() {
            scheduling.rule(|user| itip::join(message, &recipient.lookup_key(), user));
        }
        Ok(())
    }

    /// Refuses a message about a meeting that the user has under another address, if one of the two is a masked (disposable) address.
    /// Applying the message would show the sender that both addresses have one calendar.
    pub(super) fn check_recipient(&self, stored: &StoredEvent, message: &Component) -> Result<()> {
        let Some(delivered_to) = recorded(message) else {
            return Ok(());
        };
        let scheduling = Scheduling::new(self, self.account);
        let own = if scheduling.organizes(&stored.calendar) {
            organizer_of(&stored.calendar)
        } else {
            let attendee = scheduling.attendee(&stored.calendar);
            attendee.and_then(|address| EmailAddress::parse_utf8(&address).ok())
        };

        if own.as_ref().and_then(mask_key) != delivered_to.mask().and_then(mask_key) {
            return Err(GroupwareError::Forbidden(
                "your calendar has this meeting under another of your addresses, and one of the two is masked",
            ));
        }
        Ok(())
    }
}
