//! Mail with a calendar part.

use calendar::Component;
use calendar::itip::{self, CalendarUser, MailText};
use groupware::invitations::calendar_part;

use crate::corpus::fuzz;

const STORED: &str = "BEGIN:VCALENDAR|VERSION:2.0|BEGIN:VEVENT|UID:e|DTSTAMP:20270101T000000Z|\
    DTSTART;TZID=Europe/Berlin:20270104T100000|DURATION:PT1H|RRULE:FREQ=WEEKLY;COUNT=5|SUMMARY:Plan|\
    ORGANIZER:mailto:ann@x|ATTENDEE:mailto:bob@x|END:VEVENT|END:VCALENDAR|";

/// Only organizer and attendees change an event, and nobody adds an alarm. The input is also a client's new version.
#[test]
fn invitations() {
    let stored = Component::parse(STORED.replace('|', "\r\n").as_bytes()).unwrap();
    fuzz("invitations", |octets, _| {
        let Some(part) = calendar_part(octets) else {
            return;
        };
        let from = part.from.map(|from| from.to_string()).unwrap_or_default();
        for (owner, other) in [("ann@x", "bob@x"), ("bob@x", "ann@x")] {
            let user = CalendarUser {
                owns: &|address| address == owner,
                sent_by: None,
                now: 1_800_000_000,
            };
            if let Ok(changed) = itip::receive(Some(&stored), &part.calendar, &from, user) {
                assert_eq!(from, other);
                assert!(changed.entries().all(|it| it.children("VALARM").count() == 0));
                assert_eq!(changed.uid(), stored.uid());
            }
            let mut new = part.calendar.clone();
            drop(itip::merge_answers(&stored, &mut new, user));
            for message in itip::schedule(Some(&stored), Some(&mut new), user).unwrap_or_default() {
                assert_eq!(message.from, owner);
                assert!(!MailText::of(&message).subject.contains(['\r', '\n']));
            }
        }
    });
}
