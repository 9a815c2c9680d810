//! Invitations, answers, proposals and cancellations in mail, so that a client shows them with its buttons. MS-ASEMAIL §2.2.2.48

use base64ct::{Base64, Encoding};
use calendar::{
    Component, When,
    itip::{self, Method, ProposedTime},
};

use super::{
    attendees::{self, ACCEPTED, DECLINED, TENTATIVE},
    edit::{ItemContext, has_content},
    event, fields,
    pattern::{OF_MAIL, RecurrencePattern},
    times::{EventClock, extended},
};
use crate::{
    Element, Version,
    tags::{calendar as cal, email, email2},
};

/// Like [`invitation_from`] for an unknown sender. Kept for compatibility.
pub fn invitation(object: &Component, context: &ItemContext) -> Option<(&'static str, Element)> {
    invitation_from(object, None, context)
}

/// `MessageClass` and `MeetingRequest` for the calendar part of a message. `from` is the address of its sender, in lower case.
pub fn invitation_from(
    object: &Component,
    from: Option<&str>,
    context: &ItemContext,
) -> Option<(&'static str, Element)> {
    let entry = object.main().filter(|entry| entry.name() == "VEVENT")?;
    let is_update = entry.value("SEQUENCE").is_some_and(|sequence| sequence != "0");
    let (class, message_type) = match object.value("METHOD")?.to_ascii_uppercase().as_str() {
        "REQUEST" => ("IPM.Schedule.Meeting.Request", 1 + u8::from(is_update)),
        "CANCEL" => ("IPM.Schedule.Meeting.Canceled", 0),
        "REPLY" => match attendees::status(entry.get("ATTENDEE")?) {
            ACCEPTED => ("IPM.Schedule.Meeting.Resp.Pos", 0),
            TENTATIVE => ("IPM.Schedule.Meeting.Resp.Tent", 0),
            DECLINED => ("IPM.Schedule.Meeting.Resp.Neg", 0),
            _ => return None,
        },
        "COUNTER" => match attendees::status(itip::proposer(object, from)?) {
            ACCEPTED => ("IPM.Schedule.Meeting.Resp.Pos", 0),
            DECLINED => ("IPM.Schedule.Meeting.Resp.Neg", 0),
            _ => ("IPM.Schedule.Meeting.Resp.Tent", 0),
        },
        _ => return None,
    };
    let clock = EventClock::new(object, None, context);
    let time = |when: &When| extended(clock.instant(when));
    let uid = entry.uid()?;
    let id = entry.when("RECURRENCE-ID");

    // DTSTART and DTEND of a COUNTER are the proposed times. Not every program adds those of the meeting.
    let is_proposal = Method::of(object) == Method::Counter;
    let proposed = ProposedTime::of_message(object).filter(|_| is_proposal);
    let original = entry
        .when("X-MS-OLK-ORIGINALSTART")
        .zip(entry.when("X-MS-OLK-ORIGINALEND"));
    let (start, end) = original.filter(|_| is_proposal).or_else(|| clock.span(entry))?;

    let zone = clock.zone(&start);
    let series = RecurrencePattern::of(entry, &start, &zone).map(|it| it.show(&OF_MAIL, &start, &zone));
    let wants_no_answer = entry
        .all("ATTENDEE")
        .any(|it| context.is_owner(it) && it.has_param("RSVP", "FALSE"));
    // A time can be proposed for one instance, but not for a whole series.
    let takes_no_proposal = !itip::allows_proposals(entry) || series.is_some();
    let elements = [
        email::AllDayEvent.flag(start.is_date()),
        email::StartTime.text(time(&start)),
        email::DtStamp.text(time(&entry.when("DTSTAMP").unwrap_or_else(|| start.clone()))),
        email::EndTime.text(time(&end)),
        email::InstanceType.text(if id.is_some() {
            3
        } else {
            u8::from(series.is_some())
        }),
        event::location(email::Location, entry, context),
        email::Organizer.text(entry.get("ORGANIZER")?.address()?),
        email::RecurrenceId.text(id.as_ref().map(time).unwrap_or_default()),
        email::ResponseRequested.flag(message_type > 0 && !wants_no_answer),
        email::Recurrences.with([series]),
        fields::sensitivity(email::Sensitivity, entry),
        email::BusyStatus.text(if entry.is("TRANSP", "TRANSPARENT") { 0 } else { 2 }),
        email::TimeZone.text(clock.blob(entry, &start, context.now)),
        match context.version >= Version::V16_0 {
            true => cal::UID.text(uid),
            false => email::GlobalObjId.text(global_object_id(&uid, id.as_ref())),
        },
        email::DisallowNewTimeProposal.flag(takes_no_proposal),
        email2::MeetingMessageType.text(message_type),
    ];
    let mut request = email::MeetingRequest.with(elements.into_iter().filter(has_content));
    request.extend(attendees::proposed_times(proposed, context));
    Some((class, request))
}

/// Builds the `GlobalObjId`, from which the client gets the UID by which it finds the event in its calendar. MS-ASEMAIL §2.2.2.37
pub(super) fn global_object_id(uid: &str, instance: Option<&When>) -> String {
    let mut id = b"\x04\0\0\0\x82\0\xE0\0\x74\xC5\xB7\x10\x1A\x82\xE0\x08".to_vec();
    id.extend(instance.map(When::civil).map_or([0; 4], |day| {
        let [high, low] = day.year().to_be_bytes();
        [high, low, day.month() as u8, day.day() as u8]
    }));
    let data = [b"vCal-Uid\x01\0\0\0", uid.as_bytes(), b"\0"].concat();
    id.extend([0; 16]);
    id.extend((data.len() as u32).to_le_bytes());
    id.extend(data);
    Base64::encode_string(&id)
}
