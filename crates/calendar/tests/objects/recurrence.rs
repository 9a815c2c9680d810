//! Rules, exceptions, overrides and their limits.

use calendar::{
    Budget, CalendarError, Component, Rrule, When, Zones, check_calendar, exclude_instance, instances,
    override_instance,
};

use super::{event, instant, print, range};

/// The start and the minutes of each instance.
fn listed(calendar: &Component, within: &str) -> String {
    let found = instances(
        calendar,
        &Zones::of(calendar),
        range(within),
        &mut Budget::default(),
    )
    .unwrap();
    let outline = check_calendar(calendar).unwrap();
    assert!(
        found
            .iter()
            .all(|instance| outline.start <= instance.start && instance.end <= outline.end)
    );
    let found = found.iter().map(|instance| {
        format!(
            "{}+{}",
            When::utc(instance.start),
            (instance.end - instance.start) / 60
        )
    });
    found.collect::<Vec<_>>().join(" ").replace("00Z", "")
}

#[test]
fn examples_of_the_rfc() {
    for line in include_str!("rfc5545.txt")
        .lines()
        .filter(|line| !line.starts_with('#'))
    {
        let (rule, times) = line.split_once(' ').unwrap();
        let parsed = Rrule::parse(rule).unwrap();
        assert_eq!(Rrule::parse(&parsed.to_string()).unwrap(), parsed);
        let (mut date, mut time, mut expected) = ("0".repeat(8), "", Vec::new());
        for word in times.trim_end_matches(" .").split(' ') {
            let day;
            (day, time) = word.split_once('T').unwrap_or((word, time));
            date.replace_range(8 - day.len().., day);
            expected.push(When::parse(&format!("{date}T{time}00"), Some("America/New_York")).unwrap());
        }
        let calendar = event(&format!(
            "DTSTART;TZID=America/New_York:{}|RRULE:{rule}",
            expected[0]
        ));
        let zones = Zones::of(&calendar);
        // Each later beginning skips periods.
        for (index, first) in expected.iter().enumerate() {
            let mut within = range("/");
            within.start = zones.instant(first);
            if !line.ends_with('.') {
                within.end = zones.instant(expected.last().unwrap()) + 1;
            }
            let found = instances(&calendar, &zones, within, &mut Budget::default()).unwrap();
            let found: Vec<_> = found.into_iter().map(|instance| instance.start_when).collect();
            assert_eq!(found, expected[index..], "{rule}");
        }
    }
}

#[test]
fn exceptions_overrides_and_changes_of_the_clock() {
    let daily = "DTSTART;TZID=Europe/Berlin:20260327T100000|DURATION:PT1H|RRULE:FREQ=DAILY;COUNT=4";
    let cases = [
        (
            "DAILY|EXDATE:20260327T090000Z,20260328T100000|EXDATE;VALUE=DATE:20260329",
            "/",
            "20260330T0800+60",
        ),
        (
            "DAILY|EXRULE:FREQ=WEEKLY;BYDAY=SA,SU",
            "/",
            "20260327T0900+60 20260330T0800+60",
        ),
        (
            "DAILY|RDATE;VALUE=PERIOD:20260101T000000Z/P9D|RDATE:20260328T090000Z",
            "20260105/20260329",
            "20260101T0000+12960 20260327T0900+60 20260328T0900+60",
        ),
        (
            "DAILY||RECURRENCE-ID:20260328T090000Z|SEQUENCE:3|DTSTART:20270101T000000Z",
            "20260328/",
            "20260329T0800+60 20260330T0800+60 20270101T0000+0",
        ),
        (
            "DAILY||RECURRENCE-ID;RANGE=THISANDFUTURE:20260328T090000Z|DTSTART;TZID=Europe/Berlin:20260428T120000|\
            DURATION:PT5M||RECURRENCE-ID:20260329T080000Z|DTSTART:20260329T070000Z",
            "20260328/",
            "20260329T0700+0 20260428T1000+5 20260430T1000+5",
        ),
        (
            "RECURRENCE-ID:20260328T090000Z|DTSTART:20260328T100000Z",
            "/",
            "20260328T1000+0",
        ),
        // The skipped hour, the repeated hour, and a day of 23 hours.
        (
            "DTSTART;TZID=Europe/Berlin:20260329T013000|RRULE:FREQ=HOURLY;COUNT=3",
            "/",
            "20260329T0030+0 20260329T0130+0",
        ),
        (
            "DTSTART;TZID=Europe/Berlin:20261018T023000|RRULE:FREQ=WEEKLY",
            "20261025/20261026",
            "20261025T0030+0",
        ),
        (
            "DTSTART;TZID=Europe/Berlin:20260328T120000|DURATION:P1D",
            "/",
            "20260328T1100+1380",
        ),
        // All day: UNTIL includes its day, and Outlook names an instance by its midnight.
        (
            "DTSTART;VALUE=DATE:20260101|DTEND;VALUE=DATE:20260101|RRULE:FREQ=DAILY;UNTIL=20260102||\
            RECURRENCE-ID;TZID=Asia/Tokyo:20260101T000000|DTSTART;VALUE=DATE:20260105",
            "/",
            "20260102T0000+1440 20260105T0000+1440",
        ),
    ];
    for (lines, within, expected) in cases {
        let lines = lines
            .strip_prefix("DAILY")
            .map_or(lines.to_owned(), |rest| format!("{daily}{rest}"));
        assert_eq!(listed(&event(&lines), within), expected, "{lines}");
    }
}

#[test]
fn single_instances_are_changed_and_removed() {
    let mut calendar =
        event("DTSTART;TZID=Asia/Tokyo:20260101T090000|DTEND:20260101T010000Z|RRULE:FREQ=DAILY;COUNT=3");
    let (zones, second) = (Zones::of(&calendar), instant("20260102"));
    assert!(
        override_instance(&mut calendar, &zones, second + 1)
            .unwrap()
            .is_none()
    );
    override_instance(&mut calendar, &zones, second)
        .unwrap()
        .unwrap()
        .set_text("SUMMARY", "x");
    assert_eq!(
        print(override_instance(&mut calendar, &zones, second).unwrap().unwrap()),
        "BEGIN:VEVENT|UID:u|DTSTART;TZID=Asia/Tokyo:20260102T090000|DTEND:20260102T010000Z|\
         RECURRENCE-ID;TZID=Asia/Tokyo:20260102T090000|SUMMARY:x|END:VEVENT|"
    );
    exclude_instance(&mut calendar, &zones, second);
    assert_eq!(listed(&calendar, "/"), "20260101T0000+60 20260103T0000+60");
}

#[test]
fn every_rule_ends() {
    let refused = || Err(CalendarError::TooManyInstances);
    // Whether it may be stored, and its instances in one minute of 2026.
    let cases = [
        ("FREQ=SECONDLY", refused(), Ok(60)),
        (
            "FREQ=SECONDLY;COUNT=99999999999",
            refused(),
            Err(CalendarError::TooManyInstances),
        ),
        ("FREQ=SECONDLY;BYMONTH=2;BYMONTHDAY=29;BYDAY=MO", refused(), Ok(0)),
        ("FREQ=SECONDLY;INTERVAL=2;BYSECOND=1", refused(), Ok(0)),
        ("FREQ=MINUTELY;INTERVAL=52", refused(), Ok(0)),
        ("FREQ=SECONDLY;COUNT=10000", Ok(()), Ok(0)),
        ("FREQ=HOURLY", Ok(()), Ok(1)),
        ("FREQ=SECONDLY;BYMONTH=2;BYMONTHDAY=30", Ok(()), Ok(0)),
        ("FREQ=DAILY;COUNT=4000000000", Ok(()), Ok(1)),
        (
            "FREQ=YEARLY;INTERVAL=4000000000;BYWEEKNO=-53;BYSETPOS=366",
            Ok(()),
            Ok(0),
        ),
    ];
    for (rule, stored, count) in cases {
        let calendar = event(&format!("DTSTART:19700101T000000Z|RRULE:{rule}"));
        assert_eq!(check_calendar(&calendar).map(|_| ()), stored, "{rule}");
        let found = instances(
            &calendar,
            &Zones::of(&calendar),
            range("20260101/20260101T000100"),
            &mut Budget::default(),
        );
        assert_eq!(found.map(|found| found.len()), count, "{rule}");
    }
    for rule in [
        "",
        "COUNT=1",
        "FREQ=DAILY;INTERVAL=0",
        "FREQ=DAILY;BYDAY=é",
        "FREQ=DAILY;BYMONTH=0",
        "FREQ=YEARLY;RSCALE=HEBREW",
    ] {
        assert!(Rrule::parse(rule).is_err(), "{rule}");
    }
}
