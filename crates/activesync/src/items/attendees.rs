//! The organizer and the attendees of an event. Their answers come only from `MeetingResponse` and from replies by mail.

use std::collections::{BTreeMap, BTreeSet};

use calendar::{
    CalendarError, Component, MAX_ATTENDEES, Property,
    itip::{Proposal, ProposedTime},
};
use message::EmailAddress;

use super::{
    edit::{ItemContext, ItemEdit, ItemError},
    times::compact,
};
use crate::{
    Element, Version,
    tags::{calendar as cal, meeting},
};

/// The property with which an organizer forbids proposals of another time. MS-OXCICAL
const DISALLOW_COUNTER: &str = "X-MICROSOFT-DISALLOW-COUNTER";

/// Values of `AttendeeStatus` and `ResponseType`.
pub(super) const TENTATIVE: u8 = 2;
pub(super) const ACCEPTED: u8 = 3;
pub(super) const DECLINED: u8 = 4;
pub(super) const NOT_RESPONDED: u8 = 5;

pub(super) fn status(attendee: &Property) -> u8 {
    let known = [
        ("TENTATIVE", TENTATIVE),
        ("ACCEPTED", ACCEPTED),
        ("DECLINED", DECLINED),
        ("DELEGATED", DECLINED),
    ];
    let found = known
        .into_iter()
        .find(|(word, _)| attendee.has_param("PARTSTAT", word));
    found.map_or(NOT_RESPONDED, |(_, status)| status)
}

/// `AttendeeType`: required, optional or a resource.
fn kind(attendee: &Property) -> u8 {
    let has = |name, words: [&str; 2]| words.iter().any(|word| attendee.has_param(name, word));
    if has("CUTYPE", ["ROOM", "RESOURCE"]) {
        return 3;
    }
    1 + u8::from(has("ROLE", ["OPT-PARTICIPANT", "NON-PARTICIPANT"]))
}

fn set_kind(attendee: &mut Property, wanted: u8) {
    if kind(attendee) == 3 {
        attendee.remove_param("CUTYPE");
    }
    match wanted {
        2 => attendee.set_param("ROLE", "OPT-PARTICIPANT"),
        3 => attendee.set_param("CUTYPE", "RESOURCE"),
        _ => attendee.set_param("ROLE", "REQ-PARTICIPANT"),
    }
}

/// The address of an attendee for the client's list of attendees. Clients show the organizer separately, so it is not listed.
fn listed(line: &Property, organizer: Option<&String>) -> Option<String> {
    let address = (line.name() == "ATTENDEE").then(|| line.address())??;
    (Some(&address) != organizer).then_some(address)
}

/// Applies the organizer's `DisallowNewTimeProposal`.
pub(super) fn change_proposal_rule(entry: &mut Component, edit: &ItemEdit, context: &ItemContext) {
    if entry.get("ORGANIZER").is_none() || context.is_invited(entry) {
        return;
    }
    match edit.changed_number(cal::DisallowNewTimeProposal, 0) {
        None => {}
        Some(0) => entry.remove(DISALLOW_COUNTER),
        Some(_) => entry.set_value(DISALLOW_COUNTER, "TRUE"),
    }
}

/// `ProposedStartTime` and `ProposedEndTime`, which only version 16.1 has. MS-ASCMD §2.2.3.140, §2.2.3.141
pub(super) fn proposed_times(time: Option<ProposedTime>, context: &ItemContext) -> Vec<Element> {
    match time {
        Some(time) if context.version >= Version::V16_1 => vec![
            meeting::ProposedStartTime.text(compact(time.start)),
            meeting::ProposedEndTime.text(compact(time.end)),
        ],
        _ => Vec::new(),
    }
}

pub(super) fn show(entry: &Component, context: &ItemContext) -> Element {
    let organizer = entry.get("ORGANIZER").and_then(Property::address);
    cal::Attendees.with(entry.all("ATTENDEE").map(|attendee| {
        let address = listed(attendee, organizer.as_ref())?;
        let mut shown = cal::Attendee.with([
            cal::Email.text(&address),
            cal::Name.text(attendee.param("CN").unwrap_or(&address)),
            cal::AttendeeStatus.text(status(attendee)),
            cal::AttendeeType.text(kind(attendee)),
        ]);

        let proposal = Proposal::of(attendee).filter(|proposal| !proposal.is_declined);
        shown.extend(proposed_times(proposal.map(|proposal| proposal.time), context));
        Some(shown)
    }))
}

pub(super) fn change(entry: &mut Component, edit: &ItemEdit, context: &ItemContext) -> Result<(), ItemError> {
    if !edit.is_changed(cal::Attendees) || context.is_invited(entry) {
        return Ok(());
    }
    let sent = edit.value(cal::Attendees).map_or(&[][..], Element::children);
    if sent.len() > MAX_ATTENDEES {
        return Err(CalendarError::TooManyAttendees.into());
    }
    let address = |attendee: &Element| {
        attendee
            .text_of(cal::Email)
            .unwrap_or_default()
            .trim()
            .to_lowercase()
    };
    let wanted: BTreeMap<_, _> = sent
        .iter()
        .map(|attendee| (address(attendee), attendee))
        .collect();
    let organizer = entry.get("ORGANIZER").and_then(Property::address);
    let mut known = BTreeSet::from_iter(organizer.clone());
    entry.properties.retain_mut(|line| {
        let Some(address) = listed(line, organizer.as_ref()) else {
            return true;
        };
        let attendee = wanted.get(&address);
        if let Some(new) = attendee
            .and_then(|it| it.number(cal::AttendeeType))
            .filter(|new| *new != kind(line))
        {
            set_kind(line, new);
        }
        known.insert(address);
        attendee.is_some()
    });
    let added: Vec<_> = sent
        .iter()
        .filter(|attendee| known.insert(address(attendee)))
        .collect();
    if !added.is_empty() && entry.get("ORGANIZER").is_none() {
        // Before version 16.0, a client also adds meetings that somebody else organizes, and names their organizer.
        let named = edit.sent.text_of(cal::OrganizerEmail);
        let named = named.filter(|it| !it.is_empty() && context.version < Version::V16_0);
        let organizer = named
            .or(context.addresses.first().map(String::as_str))
            .unwrap_or_default();
        entry.push(person(
            "ORGANIZER",
            organizer,
            edit.sent.text_of(cal::OrganizerName),
        )?);
    }
    for attendee in added {
        let mut line = person("ATTENDEE", &address(attendee), attendee.text_of(cal::Name))?;
        set_kind(&mut line, attendee.number(cal::AttendeeType).unwrap_or(1));
        entry.push(match context.is_owner(&line) && !context.is_invited(entry) {
            true => line.with_param("PARTSTAT", "ACCEPTED"),
            false => line
                .with_param("PARTSTAT", "NEEDS-ACTION")
                .with_param("RSVP", "TRUE"),
        });
    }
    Ok(())
}

fn person(property: &str, address: &str, name: Option<&str>) -> Result<Property, ItemError> {
    EmailAddress::parse_utf8(address).map_err(|_| ItemError::Invalid(cal::Email))?;
    let line = Property::new(property, format!("mailto:{address}"));
    Ok(match name.filter(|name| !name.is_empty() && *name != address) {
        Some(name) => line.with_param("CN", name),
        None => line,
    })
}
