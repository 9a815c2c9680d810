//! The event in a mail as JSON, with what the calendar has of it and what the user can do.

use calendar::{
    Budget, Component, Length, Property, When, Zones,
    itip::{self, COMMENT_PARAMETER, Proposal, ProposalState},
    recurrence_instant,
};
use groupware::{
    Reader, Result, User,
    invitations::{CalendarPart, MailReview, MailStanding, Method, Obstacle, Participation},
    scheduling::calendar_account,
};
use jmap::utc_date;
use message::{EmailAddress, Timestamp};
use serde_json::{Value, json};

/// The most attendees that are shown.
const MAX_ATTENDEES: usize = 200;

/// The time of an event. Times are in UTC, and the end of whole days is the day after the last.
struct Period {
    start: String,
    end: String,
    is_all_day: bool,
}

impl Period {
    fn of(entry: &Component, zones: &Zones) -> Option<Self> {
        let start = entry.when("DTSTART").or_else(|| entry.when("DUE"))?;
        let usual = Length::from_seconds(if start.is_date() { 24 * 60 * 60 } else { 0 });
        let length = entry.value("DURATION").and_then(Length::parse).unwrap_or(usual);
        let end = entry
            .when("DTEND")
            .map_or_else(|| zones.after(&start, length), |end| zones.instant(&end));
        Some(Self::between(&start, end, zones))
    }

    fn between(start: &When, end: i64, zones: &Zones) -> Self {
        let show = |instant: i64| match zones.at(instant, start) {
            When::Date(day) => day.to_string(),
            _ => utc_date(Timestamp::from_secs(instant.try_into().unwrap_or(0))),
        };
        Self {
            start: show(zones.instant(start)),
            end: show(end),
            is_all_day: start.is_date(),
        }
    }

    fn to_json(&self) -> Value {
        json!({"start": self.start, "end": self.end, "isAllDay": self.is_all_day})
    }
}

/// Describes the event in a mail as JSON. `None` if neither the mail nor the calendar has a time for the event. Blocks.
pub(super) fn describe(user: &User, reader: &Reader<'_>, part: &CalendarPart) -> Result<Option<Value>> {
    let part = &user.with_regular_instance_ids(reader, part)?;
    let Some(event) = part.calendar.main() else {
        return Ok(None);
    };
    let zones = Zones::of(&part.calendar);
    let stored = user.copy_of(reader, &part.calendar)?;
    let copy = stored
        .as_ref()
        .and_then(|stored| same_instance(stored, event, &zones));
    let stored_period = stored.as_ref().zip(copy.as_ref());
    let stored_period = stored_period.and_then(|(stored, copy)| Period::of(copy, &Zones::of(stored)));

    // Answers and cancellations need not repeat the time and the title.
    let own_period = Period::of(event, &zones);
    let Some(period) = own_period.as_ref().or(stored_period.as_ref()) else {
        return Ok(None);
    };
    let title = event.text("SUMMARY").or_else(|| copy.as_ref()?.text("SUMMARY"));

    // The user's reply for another time of the event does not count as a reply to this message.
    let MailReview {
        standing,
        obstacle,
        is_current,
        ..
    } = user.review(reader, part)?;
    let is_request = part.method == Method::Request;
    let own = copy.as_ref().filter(|_| is_current || !is_request);
    let own = own.and_then(|copy| own_attendee(user, copy));

    // An outdated invitation must be entered into the calendar explicitly first, so that no reply moves the meeting back by
    // mistake.
    let can_enter = obstacle.as_ref().is_some_and(Obstacle::can_be_overruled);
    let is_blocked = match obstacle {
        None => false,
        Some(Obstacle::NotNewer) if stored.is_some() => !is_current,
        Some(_) => !can_enter,
    };
    let is_recurring = event.get("RRULE").is_some() || event.get("RDATE").is_some();
    let is_one_event = !is_recurring && event.name() == "VEVENT" && part.calendar.entries().count() == 1;

    let (standing, reason) = match &standing {
        MailStanding::Entered => ("entered", None),
        MailStanding::Absent => ("absent", None),
        MailStanding::OtherSender => ("otherSender", None),
        MailStanding::NotApplicable(reason) => ("notApplicable", Some(reason)),
        _ => ("notEntered", None),
    };
    let person = |it: &Property| json!({"name": it.param("CN"), "email": it.address()});
    let attendees = event.all("ATTENDEE").take(MAX_ATTENDEES);
    let attendees =
        attendees.map(|it| json!({"name": it.param("CN"), "email": it.address(), "status": status(it)}));

    Ok(Some(json!({
        "method": match part.method {
            Method::Request | Method::Cancel | Method::Reply | Method::Publish => kind(part),
            _ => "other".to_owned(),
        },
        "kind": kind(part),
        "title": title,
        "location": event.text("LOCATION"),
        "start": period.start,
        "end": period.end,
        "isAllDay": period.is_all_day,
        "isRecurring": is_recurring,
        "isInstance": event.get("RECURRENCE-ID").is_some(),
        "repeat": event.value("RRULE"),
        "organizer": itip::organizer(&part.calendar).map(person),
        "attendees": Vec::from_iter(attendees),
        "comment": comment(part, event),
        "stored": stored_period.as_ref().map(Period::to_json),
        "calendar": standing,
        "reason": reason,
        "obstacle": obstacle.as_ref().map(obstacle_name),
        "status": own.map_or_else(|| "needs-action".to_owned(), status),
        "ownProposal": own.and_then(Proposal::of).map(own_proposal),
        "proposal": user.proposal_state(reader, part)?.map(state_name),
        "canEnter": can_enter,
        "canAnswer": is_request && !is_blocked,
        "canPropose": is_request && is_one_event && itip::allows_proposals(event),
    })))
}

/// The stored event's entry for the instance that the entry of a message is about.
fn same_instance(stored: &Component, entry: &Component, zones: &Zones) -> Option<Component> {
    let Some(id) = entry.when("RECURRENCE-ID") else {
        return stored.main().cloned();
    };
    let id = recurrence_instant(id, stored.master(), zones);
    let found = calendar::instance(stored, &Zones::of(stored), id, &mut Budget::default());
    Some(found.ok()??.to_component())
}

/// The ATTENDEE property of an entry that names the user. May block.
fn own_attendee<'a>(user: &User, entry: &'a Component) -> Option<&'a Property> {
    let directory = user.groupware.directory.snapshot();
    entry.all("ATTENDEE").find(|attendee| {
        let address = attendee
            .address()
            .and_then(|it| EmailAddress::parse_utf8(&it).ok());
        address.is_some_and(|it| {
            calendar_account(&directory, &it) == Some(user.account) || user.is_mask_of(user.account, &it)
        })
    })
}

fn kind(part: &CalendarPart) -> String {
    if itip::declines_proposal(&part.calendar) {
        return "declinecounter".to_owned();
    }
    part.method.name().to_lowercase()
}

/// The note in an answer, or in the refusal of a proposal. Google Calendar puts it into ATTENDEE.
fn comment(part: &CalendarPart, entry: &Component) -> Option<String> {
    if !part.method.is_answer() && !itip::declines_proposal(&part.calendar) {
        return None;
    }
    let from = part.from.as_ref().map(ToString::to_string);
    let of_attendee =
        itip::proposer(&part.calendar, from.as_deref()).and_then(|it| it.param(COMMENT_PARAMETER));
    let comment = entry.text("COMMENT").or_else(|| of_attendee.map(str::to_owned))?;
    Some(comment.trim().to_owned())
}

fn status(attendee: &Property) -> String {
    Participation::of(attendee).name().to_lowercase()
}

fn own_proposal(proposal: Proposal) -> Value {
    let [start, _] = proposal.time.whens();
    let period = Period::between(&start, proposal.time.end, &Zones::of(&Component::calendar()));
    json!({"start": period.start, "end": period.end, "isAllDay": period.is_all_day, "isDeclined": proposal.is_declined})
}

fn obstacle_name(obstacle: &Obstacle) -> &'static str {
    match obstacle {
        Obstacle::Unconfirmed => "unconfirmed",
        Obstacle::UnknownSender => "unknownSender",
        Obstacle::OtherSender => "otherSender",
        Obstacle::NewOrganizer => "newOrganizer",
        Obstacle::NotNewer => "notNewer",
        Obstacle::NotInvited => "notInvited",
        Obstacle::Range => "range",
        Obstacle::OwnMeeting => "ownMeeting",
        Obstacle::OtherAddress => "otherAddress",
        _ => "inapplicable",
    }
}

fn state_name(state: ProposalState) -> &'static str {
    match state {
        ProposalState::Accepted => "accepted",
        ProposalState::Declined => "declined",
        ProposalState::ForSeries => "forSeries",
        _ => "open",
    }
}
