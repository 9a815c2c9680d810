//! A client changes an event: finds its previous version, and the account for which it is scheduled.

use bytes::Bytes;
use calendar::{Component, Property, itip};
use message::AccountId;

use super::{Meeting, Scheduled, Scheduling, groups};
use crate::{
    Collection, Item, Precondition, Reader, Result, Sending, User, WriteOptions, target::WriteTarget,
};

/// How many RELATED-TO lines of a new series are followed to find the series from which it was split off.
const MAX_RELATIONS: usize = 4;

/// The change of an item that has an organizer, before or afterwards.
struct EventChange {
    user: User,
    collection: Collection,
    uid: String,
    old: Option<Item>,
    new: Option<Bytes>,
    /// The UID of the series from which the server has split off the new item.
    split_from: Option<String>,
    /// Whether the attendees' latest answers must be merged in, because the client may not have seen them.
    merges: bool,
    sends: bool,
}

impl User {
    /// Works out the scheduling mail and records that a client's change of an item causes. `new` is the valid item with its data;
    /// `None` removes it.
    pub(crate) async fn schedule(
        &self,
        target: &WriteTarget,
        new: Option<(&Item, &Bytes)>,
        options: &WriteOptions,
    ) -> Result<Scheduled> {
        // Only items with an ORGANIZER have a Schedule-Tag.
        let old = target.item.as_ref().filter(|item| item.schedule_tag.is_some());
        let Some(scheduled) = old.or(new
            .map(|(item, _)| item)
            .filter(|item| item.schedule_tag.is_some()))
        else {
            return Ok(Scheduled::default());
        };

        let change = EventChange {
            user: self.clone(),
            collection: target.collection.clone(),
            uid: scheduled.uid.clone().unwrap_or_default(),
            old: old.cloned(),
            new: new.map(|(_, data)| data.clone()),
            split_from: target.split_from.clone(),
            merges: matches!(options.condition, Precondition::ScheduleTag(_)),
            sends: options.sending == Sending::Send,
        };
        // An imported meeting needs no record until it changes.
        if !change.sends && change.old.is_none() {
            return Ok(Scheduled::default());
        }
        self.read(move |reader| change.schedule(reader)).await
    }
}

impl EventChange {
    fn schedule(&self, reader: &Reader<'_>) -> Result<Scheduled> {
        let written = self.new.as_deref().map(Component::parse).transpose()?;
        let mut old = match &self.old {
            Some(item) => readable(reader, &self.collection, item)?,
            None => None,
        };
        let mut others = reader.copies(&self.uid)?;
        others.retain(|(collection, item)| {
            collection.key != self.collection.key && item.schedule_tag.is_some()
        });

        // Replace the former addresses of renamed accounts first, or a renamed organizer is not recognised.
        let former_holder = self
            .old
            .as_ref()
            .map_or(self.collection.owner(), |item| self.collection.holder_of(item));
        let mut meeting = self.meeting(reader, former_holder, self.old.as_ref().zip(old.as_mut()))?;
        let mut new = followed(&meeting, written.as_ref());
        let holder = self.holder(&others, old.as_ref(), new.as_ref());

        // Many clients move an event by storing it in the other calendar and then removing it.
        let mut old_item = self.old.as_ref();
        match others
            .iter()
            .find(|(collection, item)| collection.holder_of(item) == holder)
        {
            Some(_) if written.is_none() => return Ok(Scheduled::default()),
            Some((collection, item)) if self.old.is_none() => {
                old = readable(reader, collection, item)?;
                old_item = Some(item);
            }
            _ => {}
        }
        if holder != former_holder || old_item.is_some() != self.old.is_some() {
            meeting = self.meeting(reader, holder, old_item.zip(old.as_mut()))?;
            new = followed(&meeting, written.as_ref());
        }
        if let (None, Some(rest)) = (&old, &written)
            && let Some(earlier) = self.earlier_part(reader, rest)?
        {
            meeting.continue_from(earlier);
            new = followed(&meeting, written.as_ref());
        }
        if let (None, Some(new)) = (&old, &new) {
            meeting.begin(new);
        }

        let mut scheduled = Scheduled::default();
        if self.sends || self.merges {
            scheduled = self.apply_rules(reader, holder, &mut meeting, old, new.as_mut())?;
        }
        scheduled.record = match &new {
            Some(new) => meeting.save_with(reader, new)?,
            None => meeting.save_without_copy()?,
        };
        if new != written {
            scheduled.data = new.map(|new| new.to_bytes().into());
        }
        Ok(scheduled)
    }

    /// Reads the holder's record of the meeting. Former addresses of renamed accounts in the `old` version are replaced by the present
    /// ones.
    fn meeting(
        &self,
        reader: &Reader<'_>,
        holder: AccountId,
        old: Option<(&Item, &mut Component)>,
    ) -> Result<Meeting> {
        match old {
            Some((item, old)) => Meeting::of_copy(&self.user, reader, holder, item, old),
            None => Meeting::without_copy(&self.user, reader, holder, &self.uid),
        }
    }

    /// The record of the series in this calendar that a new event continues under another UID. A client that splits a series by itself
    /// can name the earlier part in RELATED-TO.
    fn earlier_part(&self, reader: &Reader<'_>, rest: &Component) -> Result<Option<Meeting>> {
        let related = recurring_master(rest)
            .into_iter()
            .flat_map(|master| master.all("RELATED-TO"));
        let related = related.take(MAX_RELATIONS).map(Property::text);

        for uid in self.split_from.clone().into_iter().chain(related) {
            let Some(item) = reader.item_by_uid(&self.collection, &uid)? else {
                continue;
            };
            if self.collection.hides(&item) {
                continue;
            }

            let series = readable(reader, &self.collection, &item)?;
            let is_series =
                |event: &Component| self.split_from.is_some() || recurring_master(event).is_some();
            if let Some(mut series) = series.filter(is_series) {
                let holder = self.collection.holder_of(&item);
                return Meeting::of_copy(&self.user, reader, holder, &item, &mut series).map(Some);
            }
        }
        Ok(None)
    }

    /// Completes the new version of the event, drafts the scheduling mail about the change, and updates the meeting's record accordingly.
    fn apply_rules(
        &self,
        reader: &Reader<'_>,
        holder: AccountId,
        meeting: &mut Meeting,
        mut old: Option<Component>,
        mut new: Option<&mut Component>,
    ) -> Result<Scheduled> {
        let is_planned = holder != self.collection.owner();
        let mut scheduling = Scheduling::new(&self.user, holder);
        scheduling.use_people_of(meeting);
        scheduling.sends_as_owner = !is_planned || holder == self.user.account;
        if let Some(new) = new.as_deref_mut() {
            self.complete(&scheduling, old.as_mut(), new)?;
        }

        let mut scheduled = Scheduled::default();
        if self.sends {
            let history = &mut meeting.history;
            scheduling.rule(|user| history.before_change(old.as_mut(), new.as_deref_mut(), user));
            let mut messages = scheduling.messages(reader.view, old.as_ref(), new.as_deref_mut())?;
            history.keep_in_order(&mut messages, new.as_deref_mut());
            scheduling.rule(|user| history.after_change(old.as_ref(), new.as_deref(), &messages, user));
            scheduled.drafts = scheduling.mail(reader.view, messages, new)?;
        }
        if is_planned {
            scheduled.planner = Some(self.collection.planner_mark(holder));
        }
        Ok(scheduled)
    }

    /// The account that sends and receives the event's invitations and replies. `others` are the event's copies in other calendars.
    fn holder(
        &self,
        others: &[(Collection, Item)],
        old: Option<&Component>,
        new: Option<&Component>,
    ) -> AccountId {
        let owner = self.collection.owner();
        let known = match &self.old {
            Some(item) => Some(self.collection.holder_of(item)),
            None => others
                .iter()
                .find(|(collection, _)| collection.owner() == owner)
                .map(|(collection, item)| collection.holder_of(item)),
        };
        let Some(event) = old.or(new) else { return owner };
        if let Some(planner) = known.filter(|holder| *holder != owner)
            && Scheduling::new(&self.user, planner).organizes(event)
        {
            return planner;
        }

        // The owner's copy of a meeting stays the owner's, also if its organizer changes it.
        let is_invitation = old.is_some_and(|old| Scheduling::new(&self.user, owner).attendee(old).is_some());
        let is_own = Scheduling::new(&self.user, self.user.account).organizes(event)
            || self.is_organized_by_group(event);
        if is_own && !is_invitation {
            self.user.account
        } else {
            owner
        }
    }

    /// Clients name the owner of a calendar as the organizer. A group without a mailbox could not collect the answers.
    fn is_organized_by_group(&self, event: &Component) -> bool {
        let owner = self.collection.owner();
        let of_owner = Scheduling::new(&self.user, owner);
        let organizer = itip::organizer(event).and_then(Property::address);
        of_owner.directory.group(owner).is_some()
            && organizer.is_some_and(|address| {
                of_owner.directory.account(&address) == Some(owner) && !of_owner.owns(&address)
            })
    }

    /// Adds what the client could not know: who organizes for a group, the members of invited groups, and the latest answers.
    fn complete(
        &self,
        scheduling: &Scheduling<'_>,
        mut old: Option<&mut Component>,
        new: &mut Component,
    ) -> Result<()> {
        let directory = &scheduling.directory;
        if self.is_organized_by_group(new)
            && let Some(address) = directory.address(scheduling.owner)
        {
            for entry in new.entries_mut() {
                entry.set(Property::new("ORGANIZER", format!("mailto:{address}")));
            }
        }

        if self.sends && scheduling.organizes(new) {
            // Expand the groups in the old version too. Otherwise a group that is still an attendee there would get a cancellation.
            if let Some(old) = &mut old {
                groups::expand(directory, self.user.tenant, old, None)?;
            }
            groups::expand(directory, self.user.tenant, new, old.as_deref())?;
        }

        if self.merges
            && let Some(old) = old
        {
            scheduling.rule(|user| itip::merge_answers(old, new, user))?;
        }
        Ok(())
    }
}

fn recurring_master(event: &Component) -> Option<&Component> {
    event.master().filter(|master| master.get("RRULE").is_some())
}

/// Returns the event that a client has written, with the present addresses of renamed accounts, and with RECURRENCE-IDs corrected as in
/// [`readable`].
fn followed(meeting: &Meeting, written: Option<&Component>) -> Option<Component> {
    let mut event = written?.clone();
    meeting.follow(&mut event);
    calendar::mend_instance_ids(&mut event, None);
    Some(event)
}

/// Parses a stored item. Returns `None` if it is not valid iCalendar, so that such an item can still be replaced and removed.
fn readable(reader: &Reader<'_>, collection: &Collection, item: &Item) -> Result<Option<Component>> {
    let mut event = Component::parse(&reader.data(collection, item)?).ok();
    // Earlier releases stored instances with midnight as their RECURRENCE-ID. Correcting that must not count as a change of the
    // meeting.
    if let Some(event) = &mut event {
        calendar::mend_instance_ids(event, None);
    }
    Ok(event)
}
