//! An account's record of a meeting: the revisions that it has sent and received, the proven organizers, and which account each
//! address stands for. The record is saved in the same command as the item, and outlives it by [`MEETING_RETENTION`].
//!
//! It is saved without a condition, because the version of the item already keeps two changes of one meeting apart. An imported
//! meeting, or one of an earlier release, has no record until it changes.

use std::collections::BTreeSet;

use calendar::{
    Component,
    itip::{self, History, Revision},
};
use message::{AccountId, EmailAddress};
use store::{
    command::{Command, Save},
    key::meetings::{MEETINGS, meeting_name},
    read::outbound::saved,
    record::meetings::{MEETING_RETENTION, MEETINGS_FORMAT_LEVEL, MeetingRecord, MeetingRevision},
    view::View,
};

use super::{
    Scheduling,
    people::{self, People},
};
use crate::{Item, Reader, Result, User};

/// The most proven organizers that are remembered for one meeting. Beyond that, the earliest are forgotten.
const MAX_ORGANIZERS: usize = 8;
/// Bytes of the longest mail address.
const MAX_ADDRESS_BYTES: usize = 320;

/// An account's record of a meeting as it was read, with the changes that are to be saved.
#[derive(Clone)]
pub(crate) struct Meeting {
    user: User,
    /// The account that holds this copy of the meeting. The user may be its delegate.
    holder: AccountId,
    uid: String,
    saved: Option<MeetingRecord>,
    pub(crate) history: History,
    organizers: Vec<String>,
    pub(super) people: People,
}

impl Meeting {
    /// Reads an account's record of a meeting that is in none of its calendars. Blocks.
    pub(crate) fn without_copy(
        user: &User,
        reader: &Reader<'_>,
        holder: AccountId,
        uid: &str,
    ) -> Result<Self> {
        let saved = saved(reader.view, &MEETINGS, user.tenant, &meeting_name(holder, uid))?;
        let people = People::new(user, saved.iter().flat_map(|record| &record.people));

        let mut history = saved.as_ref().map(history_of).unwrap_or_default();
        let mut organizers = saved.as_ref().map(|it| it.organizers.clone()).unwrap_or_default();
        let received_from = history.received.as_mut().map(|(address, _)| address);
        for address in organizers.iter_mut().chain(received_from) {
            if let Some(present) = people.present_address(address) {
                *address = present;
            }
        }

        Ok(Self {
            user: user.clone(),
            holder,
            uid: uid.to_owned(),
            saved,
            history,
            organizers,
            people,
        })
    }

    /// The record of a stored meeting. `copy` is the content of the item, and gets the present addresses of renamed accounts. Blocks.
    pub(crate) fn of_copy(
        user: &User,
        reader: &Reader<'_>,
        holder: AccountId,
        item: &Item,
        copy: &mut Component,
    ) -> Result<Self> {
        let mut meeting = Self::without_copy(user, reader, holder, item.uid.as_deref().unwrap_or_default())?;
        if meeting.saved.is_none() {
            meeting.people.recall(reader.view, copy, item.modified)?;
        }

        let before = organizer_address(copy);
        meeting.people.follow_stored(copy);
        meeting.history.note_replies(copy);
        let is_renamed = organizer_address(copy) != before;
        meeting.history.is_organizer_renamed |= is_renamed && meeting.scheduling().organizes(copy);

        meeting.prove_organizer_of(copy);
        Ok(meeting)
    }

    /// DTSTAMP of the last reply in an account's saved record of a meeting. Blocks.
    pub(super) fn last_reply(user: &User, view: &View, holder: AccountId, uid: &str) -> Result<Option<i64>> {
        let record = saved(view, &MEETINGS, user.tenant, &meeting_name(holder, uid))?;
        Ok(record.and_then(|record| history_of(&record).replied_at))
    }

    /// Whether the meeting's record says that a calendar should still have the meeting, because the user has not deleted it. If no
    /// calendar has the meeting then, it was deleted together with its calendar, and nobody was told.
    pub(crate) fn expects_copy(&self) -> bool {
        self.saved.as_ref().is_some_and(|record| !record.is_deleted)
    }

    /// Gives the renamed accounts in a version of the meeting, or in a message about it, their present addresses.
    pub(crate) fn follow(&self, event: &mut Component) {
        self.people.follow(event);
    }

    /// Whether an address stands for the holder in this meeting, although it no longer leads there.
    pub(crate) fn has_former_address(&self, address: &str) -> bool {
        let present = self.people.present_address(address);
        present.is_some_and(|present| self.scheduling().owns(&present))
    }

    /// Whether an address stands for a deleted account in this meeting, and leads to somebody else by now.
    pub(crate) fn has_next_holder(&self, address: &EmailAddress) -> bool {
        self.people.has_next_holder(address)
    }

    /// Whether a sender has organized this meeting, or was confirmed by the user.
    ///
    /// An organizer in the same tenant is recognised by any address of their account. After two renames, they may write from an
    /// alias that this attendee's copy has never seen.
    pub(crate) fn has_organizer(&self, sender: &EmailAddress) -> bool {
        let is_proven = self.organizers.iter().any(|organizer| {
            let is_same_address =
                EmailAddress::parse_utf8(organizer).is_ok_and(|it| it.lookup_key() == sender.lookup_key());
            is_same_address || self.people.is_same_account(organizer, sender)
        });
        is_proven && !self.has_next_holder(sender)
    }

    /// Whether a calendar of the holder has had this meeting. A cancellation that came before any invitation does not count.
    pub(crate) fn was_in_calendar(&self) -> bool {
        !self.organizers.is_empty() || self.history.sent.is_some()
    }

    /// Revokes the update rights of all organizers and senders who were proven so far.
    pub(crate) fn forget_organizers(&mut self) {
        self.organizers.clear();
    }

    /// Makes an address, in lower case, a proven organizer.
    pub(crate) fn prove(&mut self, address: String) {
        if address.len() > MAX_ADDRESS_BYTES || self.organizers.contains(&address) {
            return;
        }
        if self.organizers.len() >= MAX_ORGANIZERS {
            self.organizers.remove(0);
        }
        self.organizers.push(address);
    }

    /// Revokes the update rights of the organizers and senders who were proven after this one.
    pub(crate) fn forget_organizers_after(&mut self, organizer: &EmailAddress) {
        let address = organizer.to_string().to_lowercase();
        if let Some(index) = self.organizers.iter().position(|proven| *proven == address) {
            self.organizers.truncate(index + 1);
        }
    }

    /// Copies the account of each address from the `earlier` series, from which this meeting is split off. A meeting that has a
    /// stored record keeps its own accounts.
    pub(super) fn continue_from(&mut self, earlier: Self) {
        if self.saved.is_none() {
            self.people = earlier.people;
        }
    }

    /// Prepares the record for a newly stored copy of the meeting. Anybody can reuse a UID, so the organizers of a deleted meeting get no
    /// update rights in another organizer's meeting.
    pub(crate) fn begin(&mut self, copy: &Component) {
        if organizer_address(copy).is_none_or(|address| !self.organizers.contains(&address)) {
            self.organizers.clear();
        }
    }

    /// The command that saves the record together with a copy. `None` if the record has not changed. Blocks.
    pub(crate) fn save_with(mut self, reader: &Reader<'_>, copy: &Component) -> Result<Option<Command>> {
        if itip::organizer(copy).is_none() && self.saved.is_none() && self.history == History::default() {
            return Ok(None);
        }
        self.prove_organizer_of(copy);
        self.history.note_replies(copy);

        // An attendee writes only to the organizer, whose updates bring the new addresses of the others.
        let scheduling = Scheduling::new(&self.user, self.holder);
        let is_organizer = scheduling.organizes(copy);
        let addresses = people::addresses(copy)
            .into_iter()
            .filter(|address| is_organizer || scheduling.owns(address))
            .chain(organizer_address(copy))
            .chain(self.organizers.iter().cloned());
        self.people.renew(reader.view, &BTreeSet::from_iter(addresses))?;

        self.save(false)
    }

    /// The command that saves the record of a meeting that is deleted. Blocks.
    pub(crate) fn save_without_copy(self) -> Result<Option<Command>> {
        self.save(true)
    }

    fn save(self, is_deleted: bool) -> Result<Option<Command>> {
        let node = &self.user.groupware.node;
        let history = self.history;
        let received = history
            .received
            .filter(|(address, _)| address.len() <= MAX_ADDRESS_BYTES);
        let unchanged = self.saved.as_ref().filter(|saved| saved.is_deleted == is_deleted);
        let name = meeting_name(self.holder, &self.uid);
        let record = MeetingRecord {
            uid: self.uid,
            sent: history.sent.map(stored_revision),
            received: received.map(|(address, revision)| (address, stored_revision(revision))),
            is_cancelled: history.is_cancelled,
            replied_at: history.replied_at,
            is_withdrawn: history.is_withdrawn,
            is_organizer_renamed: history.is_organizer_renamed,
            organizers: self.organizers,
            people: self.people.into_stored(),
            is_deleted,
            check_at: unchanged.map_or(node.clock.latest() + MEETING_RETENTION, |saved| saved.check_at),
        };

        if self.saved.as_ref() == Some(&record) || !node.has_format_level(MEETINGS_FORMAT_LEVEL)? {
            return Ok(None);
        }
        let save = Save::new(&MEETINGS, self.user.tenant, &name, &record)?;
        Ok(Some(Command::Save(save)))
    }

    /// Records the ORGANIZER of a stored copy as a proven organizer: the copy is in the calendar only if that sender was authenticated,
    /// or the user has vouched for it.
    fn prove_organizer_of(&mut self, copy: &Component) {
        if let Some(address) = organizer_address(copy).filter(|it| !self.scheduling().owns(it)) {
            self.prove(address);
        }
    }

    fn scheduling(&self) -> Scheduling<'_> {
        Scheduling::new(&self.user, self.holder)
    }
}

impl User {
    /// The user's record of the meeting that a message is about, if no calendar has it. Blocks.
    pub(crate) fn meeting_without_copy(&self, reader: &Reader<'_>, message: &Component) -> Result<Meeting> {
        Meeting::without_copy(self, reader, self.account, &message.uid().unwrap_or_default())
    }
}

fn organizer_address(event: &Component) -> Option<String> {
    itip::organizer(event)?.address()
}

fn history_of(record: &MeetingRecord) -> History {
    let revision = |stored: MeetingRevision| Revision::new(stored.series, stored.highest, stored.stamp);

    let mut history = History::default();
    history.sent = record.sent.map(revision);
    history.received = record
        .received
        .clone()
        .map(|(address, stored)| (address, revision(stored)));
    history.is_cancelled = record.is_cancelled;
    history.replied_at = record.replied_at;
    history.is_withdrawn = record.is_withdrawn;
    history.is_organizer_renamed = record.is_organizer_renamed;
    history
}

const fn stored_revision(revision: Revision) -> MeetingRevision {
    MeetingRevision {
        series: revision.series,
        highest: revision.highest,
        stamp: revision.stamp,
    }
}
