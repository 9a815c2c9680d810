//! The rules of scheduling (RFC 5546, RFC 6638): which messages a change of an event causes, and what a message changes in the
//! recipient's copy. Who may send and whether a sender is proven is decided by the caller.
//!
//! Addresses are those of [`Property::address`]: without `mailto:`, in lower case.

mod agreement;
mod answers;
mod attendee;
mod comparison;
mod history;
mod incoming;
mod kept_answers;
mod occurrences;
mod organizer;
mod personal;
mod proposals;
mod reminder;
mod tasks;
mod text;

use std::cell::LazyCell;

pub use agreement::{author, is_answerable, is_entered};
pub use answers::{EarlyAnswer, early_answer, share_answers};
pub use attendee::{answer, join, reply_through_server};
pub use history::{History, Revision};
pub use incoming::{Authority, receive, receive_with};
pub use organizer::{invite_again, merge_answers};
pub use proposals::{
    Proposal, ProposalState, ProposedTime, accept_proposal, allows_proposals, counter_as_reply,
    decline_proposal, declines_proposal, proposal_state, propose, proposer, receive_decline,
};
pub use reminder::{HourCycle, MailLocale};
pub use tasks::restore_assignment;
pub use text::MailText;

use self::{comparison::ComparedEvent, occurrences::ends_before, proposals::PROPOSAL_PARAMETER};
use crate::{CalendarError, Component, Property, When, time::DAY};

/// The parameter of ATTENDEE that holds the comment of an answer. Google Calendar uses the same.
pub const COMMENT_PARAMETER: &str = "X-RESPONSE-COMMENT";

/// The parameter that holds DTSTAMP of the last reply: of ATTENDEE for one received, so that an older reply that arrives late is
/// ignored (RFC 5546 §2.1.5), and of ORGANIZER for one sent, so that the next gets a later stamp.
const REPLIED_PARAMETER: &str = "X-REPLY-DTSTAMP";

/// SCHEDULE-STATUS of a recipient: the message is in the queue. RFC 6638 §3.2.9
pub const STATUS_SENT: &str = "1.1";
/// SCHEDULE-STATUS of a recipient whose address receives no mail.
pub const STATUS_INVALID_USER: &str = "3.7";
/// SCHEDULE-STATUS of a recipient to whom mail is not permitted.
pub const STATUS_REJECTED: &str = "5.3";

/// Why a change or a message is refused.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ItipError {
    /// An attendee has changed the named part of the event, which only the organizer may change.
    #[error("only the organizer can change {0}")]
    OrganizerOnly(&'static str),
    /// The components name different organizers.
    #[error("all instances must have the same organizer")]
    SeveralOrganizers,
    /// A message or an answer does not apply to the event, for this reason.
    #[error("{0}")]
    NotApplicable(&'static str),
    /// A message changes nothing, because it has already been applied, or a newer one has superseded it.
    #[error("it is not newer than the event in the calendar")]
    Outdated,
    /// The object is invalid or exceeds a limit.
    #[error(transparent)]
    Invalid(#[from] CalendarError),
}

type Result<T> = std::result::Result<T, ItipError>;

/// The METHOD of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// An invitation or an update.
    Request,
    /// An answer.
    Reply,
    /// A cancellation.
    Cancel,
    /// A proposal of another time.
    Counter,
    /// An event without attendees, or a file without METHOD.
    Publish,
    /// ADD, REFRESH, DECLINECOUNTER and unknown methods.
    Other,
}

impl Method {
    /// The method of a VCALENDAR.
    pub fn of(calendar: &Component) -> Self {
        if calendar.get("METHOD").is_none() {
            return Self::Publish;
        }
        let mut known = [
            Self::Request,
            Self::Reply,
            Self::Cancel,
            Self::Counter,
            Self::Publish,
        ]
        .into_iter();
        known
            .find(|method| calendar.is("METHOD", method.name()))
            .unwrap_or(Self::Other)
    }

    /// Whether an attendee sends this method to the organizer to answer an invitation.
    pub const fn is_answer(self) -> bool {
        matches!(self, Self::Reply | Self::Counter)
    }

    /// The method's name in upper case.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Request => "REQUEST",
            Self::Reply => "REPLY",
            Self::Cancel => "CANCEL",
            Self::Counter => "COUNTER",
            Self::Publish => "PUBLISH",
            Self::Other => "OTHER",
        }
    }
}

/// PARTSTAT of an attendee.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Participation {
    /// No answer yet.
    NeedsAction,
    /// The attendee takes part.
    Accepted,
    /// The attendee may take part.
    Tentative,
    /// The attendee does not take part.
    Declined,
    /// The attendee sends somebody else.
    Delegated,
    /// The attendee works on the task.
    InProcess,
    /// The attendee has completed the task.
    Completed,
}

impl Participation {
    /// The participation status of an ATTENDEE. Unknown values count as no answer. RFC 5545 §3.2.12
    pub fn of(attendee: &Property) -> Self {
        use Participation::{Accepted, Completed, Declined, Delegated, InProcess, Tentative};
        let mut known = [Accepted, Tentative, Declined, Delegated, InProcess, Completed].into_iter();
        known
            .find(|it| attendee.has_param("PARTSTAT", it.name()))
            .unwrap_or(Self::NeedsAction)
    }

    /// The value of PARTSTAT.
    pub const fn name(self) -> &'static str {
        match self {
            Self::NeedsAction => "NEEDS-ACTION",
            Self::Accepted => "ACCEPTED",
            Self::Tentative => "TENTATIVE",
            Self::Declined => "DECLINED",
            Self::Delegated => "DELEGATED",
            Self::InProcess => "IN-PROCESS",
            Self::Completed => "COMPLETED",
        }
    }
}

/// The owner of the calendar that is changed.
#[derive(Clone, Copy)]
pub struct CalendarUser<'a> {
    /// Whether an address is one of the owner's.
    pub owns: &'a dyn Fn(&str) -> bool,
    /// The address of a delegate who makes the change.
    pub sent_by: Option<&'a str>,
    /// The time, in Unix seconds.
    pub now: i64,
}

impl CalendarUser<'_> {
    fn is(&self, person: &Property) -> bool {
        person.address().is_some_and(|address| (self.owns)(&address))
    }

    /// Names the delegate, if there is one, in the owner's ORGANIZER or ATTENDEE.
    fn set_sent_by(&self, person: &mut Property) {
        match self.sent_by {
            Some(delegate) => person.set_param("SENT-BY", format!("mailto:{delegate}")),
            None => person.remove_param("SENT-BY"),
        }
    }
}

/// A message to send.
#[derive(Clone, Debug)]
pub struct ItipMessage {
    /// The sender: one of the addresses of the calendar's owner.
    pub from: String,
    /// The addresses of the recipients.
    pub to: Vec<String>,
    /// Whether the recipients were invited before, so that this is an update.
    pub is_update: bool,
    /// The VCALENDAR, with METHOD.
    pub calendar: Component,
}

impl ItipMessage {
    /// A message with these entries, without alarms and other data that is private to the owner or this server.
    fn new(method: Method, from: &str, to: Vec<String>, source: &Component, entries: Vec<Component>) -> Self {
        let mut calendar = Component::calendar().with(Property::new("METHOD", method.name()));
        calendar.components.extend(source.children("VTIMEZONE").cloned());
        calendar.components.extend(entries);
        calendar.entries_mut().for_each(remove_private);
        calendar.entries_mut().for_each(mend_sequence);
        calendar.add_missing_zones();
        Self {
            from: from.to_owned(),
            to,
            is_update: false,
            calendar,
        }
    }
}

/// The messages that a change causes; `None` is an object that does not exist. SEQUENCE, DTSTAMP and PARTSTAT in `new` are adjusted.
///
/// # Errors
/// Fails if the change is not allowed, or its messages are too large.
pub fn schedule(
    old: Option<&Component>,
    mut new: Option<&mut Component>,
    user: CalendarUser<'_>,
) -> Result<Vec<ItipMessage>> {
    let is_organized = |calendar: &Component| organizer(calendar).is_some_and(|it| user.is(it));
    let is_invited = |calendar: &Component| {
        let mut attendees = calendar.entries().flat_map(|entry| entry.all("ATTENDEE"));
        organizer(calendar).is_some() && !is_organized(calendar) && attendees.any(|it| user.is(it))
    };
    if let Some(new) = &new {
        check_organizers(new)?;
    }
    let (was_organized, was_invited) = (old.is_some_and(is_organized), old.is_some_and(is_invited));
    let mut messages = if was_invited || (!was_organized && new.as_deref().is_some_and(is_invited)) {
        attendee::schedule(old.filter(|_| was_invited), new.as_deref_mut(), user)?
    } else {
        let new = new.as_deref_mut().filter(|new| is_organized(new));
        organizer::schedule(old.filter(|_| was_organized), new, user)?
    };
    remove_past(&mut messages, old, user.now - DAY);

    // SCHEDULE-FORCE-SEND is never stored. RFC 6638 §7.2
    for entry in new.into_iter().flat_map(Component::entries_mut) {
        people(entry).for_each(|person| person.remove_param("SCHEDULE-FORCE-SEND"));
    }
    Ok(messages)
}

/// Removes the messages about instances that have ended before `time`, both in the old and in the new version of the event.
fn remove_past(messages: &mut Vec<ItipMessage>, old: Option<&Component>, time: i64) {
    let before = LazyCell::new(|| ComparedEvent::of(old));
    let was_over = LazyCell::new(|| old.is_none_or(|old| ends_before(old, time)));

    messages.retain(|message| {
        if !ends_before(&message.calendar, time) {
            return true;
        }
        let mut keys = ComparedEvent::in_series(Some(&message.calendar), old)
            .entries
            .into_keys();
        keys.any(|key| match key {
            None => !*was_over,
            Some(_) => before.end(key).is_some_and(|end| end > time),
        })
    });
}

/// Records in the sender's copy of an event whether its scheduling messages were sent: sets SCHEDULE-STATUS on each organizer or
/// attendee for whose address `status` returns a value.
pub fn set_statuses(calendar: &mut Component, status: impl Fn(&str) -> Option<&'static str>) {
    let of_organizer = organizer(calendar).and_then(Property::address);
    for person in calendar.entries_mut().flat_map(people) {
        // The delivery status of a reply goes on the ORGANIZER line, never on the organizer's own ATTENDEE line. RFC 6638 §3.2.2.3
        if person.name() == "ATTENDEE" && person.address() == of_organizer {
            continue;
        }
        if let Some(status) = person.address().and_then(|address| status(&address)) {
            person.set_param("SCHEDULE-STATUS", status);
        }
    }
}

/// ORGANIZER of a VCALENDAR.
pub fn organizer(calendar: &Component) -> Option<&Property> {
    calendar.entries().find_map(|entry| entry.get("ORGANIZER"))
}

fn check_organizers(calendar: &Component) -> Result<()> {
    let first = organizer(calendar).map(Property::address);
    let mut all = calendar.entries().flat_map(|entry| entry.all("ORGANIZER"));
    match all.all(|it| Some(it.address()) == first) {
        true => Ok(()),
        false => Err(ItipError::SeveralOrganizers),
    }
}

fn people(entry: &mut Component) -> impl Iterator<Item = &mut Property> {
    let properties = entry.properties.iter_mut();
    properties.filter(|property| matches!(property.name(), "ORGANIZER" | "ATTENDEE"))
}

/// Removes alarms, and the state that clients and servers keep in a copy.
fn remove_private(entry: &mut Component) {
    entry.components.retain(|child| child.name() != "VALARM");
    entry.properties.retain(|it| !it.name().starts_with("X-MOZ-"));
    for person in people(entry) {
        let state = ["SCHEDULE-AGENT", "SCHEDULE-STATUS", "SCHEDULE-FORCE-SEND"];
        for name in state
            .into_iter()
            .chain([COMMENT_PARAMETER, REPLIED_PARAMETER, PROPOSAL_PARAMETER])
        {
            person.remove_param(name);
        }
    }
}

/// Whether the server sends messages to this person. RFC 6638 §7.1
fn is_server_scheduled(person: &Property) -> bool {
    person.param("SCHEDULE-AGENT").is_none() || person.has_param("SCHEDULE-AGENT", "SERVER")
}

/// The address in a parameter such as SENT-BY.
pub fn parameter_address(person: &Property, name: &str) -> Option<String> {
    Property::new("ATTENDEE", person.param(name)?).address()
}

fn set_stamp(entry: &mut Component, at: i64) {
    entry.set(Property::from_when("DTSTAMP", &When::utc(at)));
}

fn set_sequence(entry: &mut Component, sequence: u32) {
    let sequence = sequence.min(comparison::MAX_SEQUENCE);
    if comparison::sequence(entry) != sequence {
        entry.set_value("SEQUENCE", sequence.to_string());
    }
}

/// Replaces a SEQUENCE that is negative, too large or no number by the value that it counts as. RFC 5545 §3.8.7.4
fn mend_sequence(entry: &mut Component) {
    let counted = comparison::sequence(entry).to_string();
    if entry.value("SEQUENCE").is_some_and(|written| written != counted) {
        entry.set_value("SEQUENCE", counted);
    }
}

#[cfg(test)]
mod tests;
