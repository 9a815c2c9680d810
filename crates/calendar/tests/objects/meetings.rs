//! Splitting a series, and the link of an online meeting.

use calendar::{Budget, Component, Zones, instances, split_series};

use super::{event, range};

fn starts(series: &Component) -> Vec<(i64, i64)> {
    let found = instances(
        series,
        &Zones::of(series),
        range("/20280101T000000Z"),
        &mut Budget::default(),
    );
    found.unwrap().iter().map(|it| (it.start, it.end)).collect()
}

#[test]
fn the_parts_of_a_series_have_its_instances() {
    for text in [
        "DTSTART;TZID=Europe/Berlin:20270315T100000|DTEND;TZID=Europe/Berlin:20270315T110000|RRULE:FREQ=WEEKLY;COUNT=8\
         |EXDATE:20270322T090000Z,20270412T080000Z||RECURRENCE-ID:20270405T080000Z|DTSTART:20270405T080000Z|DURATION:PT3H",
        "DTSTART;VALUE=DATE:20270131|RRULE:FREQ=MONTHLY",
        "DTSTART:20270103T100000|RRULE:FREQ=WEEKLY;INTERVAL=2;BYDAY=SU,MO;WKST=SU;UNTIL=20270301T000000",
        "DTSTART:20270103T100000Z|RDATE:20270105T100000Z,20270107T100000Z",
    ] {
        let whole = starts(&event(text));
        for (number, (at, _)) in whole.iter().enumerate().skip(1) {
            let mut first = event(text);
            let rest = split_series(&mut first, *at, "rest").unwrap().unwrap();
            assert_eq!(
                (&*starts(&first), &*starts(&rest)),
                whole.split_at(number),
                "{text}"
            );
        }
    }
}

#[test]
fn only_the_link_of_a_meeting_joins_it() {
    for (lines, expected) in [
        (
            "CONFERENCE:tel:123|CONFERENCE:https://meet.example/a",
            Some("https://meet.example/a"),
        ),
        (
            "DESCRIPTION:<https://zoom.us/help> <https://us2.zoom.us/j/1?a=1&amp;b>",
            Some("https://us2.zoom.us/j/1?a=1&b"),
        ),
        (
            "CONFERENCE:javascript:alert(1)|LOCATION:https://evilzoom.us/j/1 https://evil.example?.zoom.us/j/1",
            None,
        ),
    ] {
        assert_eq!(event(lines).main().unwrap().conference().as_deref(), expected);
    }
}
