//! Keeps an account that gets the address of a renamed or deleted account from inheriting that account's meetings.
//!
//! Other servers do not learn of the change. They go on writing to the former address, which another account may have now.

use calendar::{Component, itip};
use directory::rename::former_holders;
use message::EmailAddress;
use store::{
    key::meetings::{MEETINGS, meeting_name},
    read::outbound::saved,
};

use super::{authors::address_of, receiving::organizer_of, stored::StoredEvent};
use crate::{
    GroupwareError, Reader, Result, User,
    scheduling::{
        Scheduling, attendees, is_restoration_of,
        people::{addresses, deleted_holders},
    },
};

impl User {
    /// The renamed account whose meeting a message is about, if the message has reached this user only because the user now has that
    /// account's former address. Fails if the meeting is that of a deleted account. Blocks.
    pub(super) fn former_holder(
        &self,
        reader: &Reader<'_>,
        message: &Component,
        from: &EmailAddress,
    ) -> Result<Option<Self>> {
        // Colleagues already send their messages to current addresses, so no former holder can be meant.
        if self.is_colleague(from) {
            return Ok(None);
        }

        let scheduling = Scheduling::new(self, self.account);
        for address in addresses(message).into_iter().filter(|it| scheduling.owns(it)) {
            let Ok(parsed) = EmailAddress::parse_utf8(&address) else {
                continue;
            };
            for former in former_holders(reader.view, self.tenant, &parsed)? {
                let Ok(user) = self.groupware.user(former.account) else {
                    continue;
                };
                let as_former = reader.as_owner(former.account);
                let meeting = match user.stored_event(&as_former, message)? {
                    Some(stored) => stored.meeting,
                    None => user.meeting_without_copy(&as_former, message)?,
                };

                // If this user has accepted the meeting, the user has a copy of their own, and updates go to that copy instead of the
                // former holder's.
                if meeting.has_former_address(&address) && self.stored_event(reader, message)?.is_none() {
                    return Ok(Some(user));
                }
            }

            if self.stored_event(reader, message)?.is_none()
                && self.is_for_deleted_holder(reader, &parsed, message)?
            {
                return Err(GroupwareError::Forbidden(
                    "it is about a meeting of the deleted account that had this address",
                ));
            }
        }
        Ok(None)
    }

    /// Whether a deleted account that had an address has a record of the meeting that a message is about. Blocks.
    fn is_for_deleted_holder(
        &self,
        reader: &Reader<'_>,
        address: &EmailAddress,
        message: &Component,
    ) -> Result<bool> {
        let directory = self.groupware.directory.snapshot();
        let deleted = deleted_holders(reader.view, self.tenant)?.remove(&address.base().lookup_key());
        let renamed = former_holders(reader.view, self.tenant, address)?;
        let holders = deleted.into_iter().flatten().map(|(_, account)| account);

        let uid = message.uid().unwrap_or_default();
        for account in holders.chain(renamed.iter().map(|former| former.account)) {
            let is_user = is_restoration_of(self.account, account);
            if directory.address(account).is_none()
                && !is_user
                && saved(reader.view, &MEETINGS, self.tenant, &meeting_name(account, &uid))?.is_some()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a message's sender or author uses an address that belonged to a deleted account in this meeting, and belongs to somebody
    /// else now. Blocks.
    pub(super) fn is_from_next_holder(
        &self,
        reader: &Reader<'_>,
        stored: Option<&StoredEvent>,
        message: &Component,
        from: &EmailAddress,
    ) -> Result<bool> {
        let meeting = match stored {
            Some(stored) => &stored.meeting,
            None => &self.meeting_without_copy(reader, message)?,
        };
        let author = itip::author(message).and_then(address_of);
        Ok(meeting.has_next_holder(from) || author.is_some_and(|author| meeting.has_next_holder(&author)))
    }

    /// Whether the user, who organizes `original`, or the owner of the attendee's `copy` is in the meeting only through an address that
    /// was taken over from a deleted account. Blocks.
    pub(super) fn involves_next_holder(
        &self,
        reader: &Reader<'_>,
        original: &Component,
        copy: &StoredEvent,
    ) -> Result<bool> {
        if organizer_of(&copy.calendar).is_some_and(|organizer| copy.meeting.has_next_holder(&organizer)) {
            return Ok(true);
        }

        let meeting = self.meeting_without_copy(reader, original)?;
        let holder = copy.collection.holder_of(&copy.item);
        let mut invited = attendees(original)
            .filter(|attendee| self.colleague(attendee) == Some(holder))
            .filter_map(address_of);
        Ok(invited.all(|address| meeting.has_next_holder(&address)))
    }
}
