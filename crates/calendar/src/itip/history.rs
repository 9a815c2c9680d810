//! What has been sent and received about a meeting. The stored copy cannot tell: clients delete it, store an earlier version
//! again, and raise its SEQUENCE with every save. Only the organizer counts revisions (RFC 5545 §3.8.7.4), and the server must see
//! to it that they rise (RFC 6638 §3.2.5).

use std::collections::BTreeSet;

use super::{
    CalendarUser, ItipMessage, Method, REPLIED_PARAMETER,
    comparison::{ComparedEvent, sequence},
    is_server_scheduled, organizer,
    organizer::ask_again,
    set_sequence, set_stamp,
};
use crate::{Component, Property, When, Zones};

/// The revision (SEQUENCE and DTSTAMP) that an organizer's messages about a meeting have reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Revision {
    /// SEQUENCE of the master.
    pub series: u32,
    /// The highest SEQUENCE of any instance.
    pub highest: u32,
    /// The latest DTSTAMP, in Unix seconds.
    pub stamp: i64,
}

impl Revision {
    /// A revision with these fields.
    pub const fn new(series: u32, highest: u32, stamp: i64) -> Self {
        Self {
            series,
            highest,
            stamp,
        }
    }

    pub(super) fn of(calendar: &Component) -> Self {
        let zones = Zones::of(calendar);
        let stamps = calendar.entries().map(|entry| stamp(entry, &zones));
        Self {
            series: calendar.master().map_or(0, sequence),
            highest: calendar.entries().map(sequence).max().unwrap_or(0),
            stamp: stamps.max().unwrap_or(0),
        }
    }

    fn including(self, calendar: &Component) -> Self {
        let other = Self::of(calendar);
        Self {
            series: self.series.max(other.series),
            highest: self.highest.max(other.highest),
            stamp: self.stamp.max(other.stamp),
        }
    }
}

/// One user's history of one meeting. With an empty history, only the stored copy counts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct History {
    /// The latest revision that the user has sent as the organizer.
    pub sent: Option<Revision>,
    /// Whether the user has cancelled their own meeting by deleting it.
    pub is_withdrawn: bool,
    /// Whether the attendees still know the user, as their organizer, by a former address.
    pub is_organizer_renamed: bool,
    /// The latest revision that the user has received as an attendee, and the address in its ORGANIZER.
    pub received: Option<(String, Revision)>,
    /// Whether the received messages have cancelled the whole meeting.
    pub is_cancelled: bool,
    /// DTSTAMP of the last reply that the user has sent as an attendee.
    pub replied_at: Option<i64>,
}

impl History {
    /// Adjusts both versions of a client's change for [`schedule`](super::schedule), so that the messages about the change
    /// supersede all earlier ones.
    pub fn before_change(
        &self,
        old: Option<&mut Component>,
        new: Option<&mut Component>,
        user: CalendarUser<'_>,
    ) {
        match (old, new) {
            (None, Some(new)) if !is_organized(new, user) => self.restore_invitation(new),
            (old, new) => self.supersede_sent(
                old.filter(|old| is_organized(old, user)),
                new.filter(|new| is_organized(new, user)),
                user,
            ),
        }
    }

    /// Gives the messages that [`schedule`](super::schedule) has made for an organizer's change a later DTSTAMP than all earlier
    /// messages.
    ///
    /// Their DTSTAMP would be too early if the server's clock was ahead for an earlier message, or is behind now. A new title or
    /// place does not raise SEQUENCE, so the attendees would ignore such an update as outdated. RFC 5546 §2.1.5
    pub fn keep_in_order(&self, messages: &mut [ItipMessage], new: Option<&mut Component>) {
        let mut updates = Vec::from_iter(messages.iter_mut().map(|message| &mut message.calendar));
        updates.retain(|calendar| matches!(Method::of(calendar), Method::Request | Method::Cancel));

        let earliest = updates.iter().map(|calendar| Revision::of(calendar).stamp).min();
        let Some((sent, earliest)) = self.sent.zip(earliest) else {
            return;
        };
        if earliest > sent.stamp {
            return;
        }

        // Shift all stamps by the same amount, so that a request stays later than the cancellations of the same change.
        let shift = sent.stamp - earliest + 1;
        for calendar in updates.into_iter().chain(new) {
            let shifted = Revision::of(calendar).stamp + shift;
            calendar.entries_mut().for_each(|entry| set_stamp(entry, shifted));
        }
    }

    /// Records in the history the messages that [`schedule`](super::schedule) has made for a change.
    pub fn after_change(
        &mut self,
        old: Option<&Component>,
        new: Option<&Component>,
        messages: &[ItipMessage],
        user: CalendarUser<'_>,
    ) {
        let own_old = old.filter(|old| is_organized(old, user));
        let own_new = new.filter(|new| is_organized(new, user));
        if own_old.is_none() && own_new.is_none() {
            let replies = messages.iter().filter(|it| Method::of(&it.calendar).is_answer());
            let latest = replies.map(|it| Revision::of(&it.calendar).stamp).max();
            self.replied_at = self.replied_at.max(latest);
            return;
        }

        // A meeting that was cancelled before it was deleted: the attendees have already had their cancellation.
        let is_over = |old: &&Component| old.main().is_some_and(|main| main.is("STATUS", "CANCELLED"));
        let cancelled = own_old.filter(is_over).filter(|_| own_new.is_none());
        for told in messages.iter().map(|it| &it.calendar).chain(cancelled) {
            self.sent = Some(self.sent.unwrap_or_default().including(told));
        }
        self.is_withdrawn = own_new.is_none() && (cancelled.is_some() || !messages.is_empty());
        self.is_organizer_renamed &= own_new.is_none();
    }

    /// Records an invitation, an update or a cancellation, if `copy` has its version. `copy` is the message itself if the user has
    /// deleted the meeting.
    pub fn note_received(&mut self, message: &Component, copy: &Component) {
        let is_of_organizer = matches!(Method::of(message), Method::Request | Method::Cancel);
        let Some(address) = organizer(copy)
            .and_then(Property::address)
            .filter(|_| is_of_organizer)
        else {
            return;
        };
        // A copy can keep the version of a series' cancellation only in a master entry, which it may lack.
        let cancels_series = Method::of(message) == Method::Cancel && message.master().is_some();
        let has_ended_instances = cancels_series && copy.master().is_none() && is_cancelled(copy);
        if !has_ended_instances && versions(message).is_disjoint(&versions(copy)) {
            return;
        }

        let known = match self.received_from(copy) {
            Some(known) => known,
            None if counts_own_saves(copy) => Revision::default(),
            None => Revision::of(copy),
        };
        let mut revision = known.including(message);
        // The user may have chosen to apply an older message. The series then goes back to that message's SEQUENCE, however high a
        // forged one was.
        if let Some(master) = message.master() {
            revision.series = sequence(master);
        }
        // The version numbers of a forged message also stop counting once the stored series no longer has them.
        let is_stored = copy.get("METHOD").is_none();
        if is_stored && copy.master().is_some() {
            let kept = Revision::of(copy).including(message);
            revision.highest = revision.highest.min(kept.highest);
            revision.stamp = revision.stamp.min(kept.stamp);
        }

        self.received = Some((address, revision));
        self.is_cancelled = is_cancelled(copy);
    }

    /// Records the last reply that an attendee's copy knows of. The copy may be deleted, or replaced by an earlier one.
    pub fn note_replies(&mut self, copy: &Component) {
        let zones = Zones::of(copy);
        let stamps = copy.entries().filter_map(|entry| {
            let stamp = entry.get("ORGANIZER")?.param(REPLIED_PARAMETER)?;
            Some(zones.instant(&When::parse(stamp, None)?))
        });
        self.replied_at = self.replied_at.max(stamps.max());
    }

    /// Whether a message about a meeting that is in no calendar any more is older than what the organizer has sent since.
    pub fn is_late(&self, message: &Component) -> bool {
        let Some(received) = self.received_from(message) else {
            return false;
        };
        let given = Revision::of(message);
        if message.master().is_none() {
            return self.is_cancelled && given.stamp <= received.stamp;
        }

        let version = (given.series, given.stamp);
        let known = (received.series, received.stamp);
        version < known || (self.is_cancelled && version == known)
    }

    /// Whether a message is older than an update or a cancellation of the whole series, for a copy that has only single instances.
    pub(super) fn is_behind_series(&self, message: &Component) -> bool {
        // If the recorded SEQUENCE of the series is 0, all messages so far may have been about instances, and these say nothing about
        // the series.
        let Some(received) = self.received_from(message).filter(|it| it.series > 0) else {
            return false;
        };
        if self.is_cancelled {
            return self.is_late(message);
        }
        message
            .master()
            .is_some_and(|master| sequence(master) < received.series)
    }

    /// Lowers the versions that an attendee's client has raised in the stored copy, so that they do not shut out the organizer.
    pub(super) fn discount_saves(&self, stored: &mut ComparedEvent<'_>, message: &ComparedEvent<'_>) {
        let Some(copy) = stored.calendar else { return };
        let received = self.received_from(copy);
        let counts_saves = counts_own_saves(copy);
        let is_raised = counts_saves || received.is_some_and(|it| Revision::of(copy).series > it.series);

        for (key, entry) in &mut stored.entries {
            let for_master = message.entries.values().next().filter(|_| key.is_none());
            let Some(arriving) = message.entries.get(key).or(for_master) else {
                continue;
            };

            // A client may also have applied a real update that this server has not seen. Such an update is ahead in both SEQUENCE
            // and DTSTAMP.
            let (sequence, stamp) = entry.version;
            let is_ahead = sequence >= arriving.version.0 && stamp >= arriving.version.1;
            match received {
                Some(received) if counts_saves || !is_ahead => {
                    let limit = match key {
                        None => received.series,
                        // The history has no SEQUENCE for each instance, so DTSTAMP decides.
                        Some(_) if is_raised => received.series.max(arriving.version.0).min(received.highest),
                        Some(_) => received.highest,
                    };
                    entry.version = (sequence.min(limit), stamp.min(received.stamp));
                }
                // The organizer's own SEQUENCE is unknown, so DTSTAMP decides.
                None if counts_saves => entry.version.0 = sequence.min(arriving.version.0),
                _ => {}
            }
        }
    }

    /// The latest revision that was received from the organizer of an event. Another organizer with the same UID counts anew.
    fn received_from(&self, event: &Component) -> Option<Revision> {
        let (address, revision) = self.received.as_ref()?;
        (organizer(event)?.address().as_ref() == Some(address)).then_some(*revision)
    }

    /// Sends the organizer's whole meeting again if the attendees have a later version, or know another ORGANIZER.
    fn supersede_sent(
        &self,
        mut old: Option<&mut Component>,
        mut new: Option<&mut Component>,
        user: CalendarUser<'_>,
    ) {
        let sent = self.sent.unwrap_or_default();
        // The next messages are stamped after the old version, or after the new one if that is the only one.
        if let Some(stamped) = old.as_deref_mut().or(new.as_deref_mut()) {
            raise_stamps(stamped, sent.stamp);
        }

        let mut both = old.as_deref().into_iter().chain(new.as_deref());
        let series = both.find_map(Component::master).map(sequence);
        let is_behind = old.is_none() || self.is_withdrawn || series.is_some_and(|it| it < sent.series);
        let is_superseded = self.sent.is_some() && is_behind;
        if !is_superseded && !self.is_organizer_renamed {
            return;
        }

        // Another ORGANIZER needs a higher SEQUENCE too. RFC 5546 §3.2.2.4
        let highest = old.as_deref().map_or(sent, |old| sent.including(old)).highest;
        for version in old.into_iter().chain(new.as_deref_mut()) {
            for entry in version.entries_mut() {
                set_sequence(entry, sequence(entry).max(highest.saturating_add(1)));
            }
        }

        let entries = new.into_iter().flat_map(Component::entries_mut);
        let attendees = entries.flat_map(|entry| entry.all_mut("ATTENDEE"));
        for attendee in attendees.filter(|it| !user.is(it) && is_server_scheduled(it)) {
            attendee.set_param("SCHEDULE-FORCE-SEND", "REQUEST");
            // The cancellation has ended the answers in the attendees' copies.
            if self.is_withdrawn {
                ask_again(attendee);
            }
        }
    }

    /// Handles an attendee who stores a meeting again after deleting it.
    fn restore_invitation(&self, new: &mut Component) {
        if self.is_cancelled && self.is_late(new) {
            for entry in new.entries_mut() {
                entry.set_value("STATUS", "CANCELLED");
                entry.components.retain(|child| child.name() != "VALARM");
            }
            return;
        }

        // The organizer has had a reply, usually the refusal of the deletion. The restored answer replaces it, even if that is no answer.
        let Some(replied_at) = self.replied_at else {
            return;
        };
        for organizer in new.entries_mut().filter_map(|entry| entry.get_mut("ORGANIZER")) {
            organizer.set_param("SCHEDULE-FORCE-SEND", "REPLY");
            organizer.set_param(REPLIED_PARAMETER, When::utc(replied_at).to_string());
        }
    }
}

fn is_organized(event: &Component, user: CalendarUser<'_>) -> bool {
    organizer(event).is_some_and(|line| user.is(line))
}

fn is_cancelled(event: &Component) -> bool {
    event.entries().all(|entry| entry.is("STATUS", "CANCELLED"))
}

/// Whether an attendee's copy is that of a client that schedules by itself. Outlook CalDav Synchronizer does, and raises SEQUENCE
/// with every save.
fn counts_own_saves(copy: &Component) -> bool {
    organizer(copy).is_some_and(|line| !is_server_scheduled(line))
}

fn stamp(entry: &Component, zones: &Zones) -> i64 {
    entry.when("DTSTAMP").map_or(0, |when| zones.instant(&when))
}

/// SEQUENCE and DTSTAMP of all entries.
fn versions(event: &Component) -> BTreeSet<(u32, i64)> {
    let zones = Zones::of(event);
    event
        .entries()
        .map(|entry| (sequence(entry), stamp(entry, &zones)))
        .collect()
}

fn raise_stamps(event: &mut Component, least: i64) {
    let zones = Zones::of(event);
    for entry in event.entries_mut().filter(|entry| stamp(entry, &zones) < least) {
        set_stamp(entry, least);
    }
}
