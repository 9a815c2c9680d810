//! Zones by name, from a VTIMEZONE, and as a yearly rule.

use calendar::jiff::{Timestamp, civil::Weekday, tz::TimeZone};
use calendar::{Component, Daylight, Onset, When, YearlyZone, Zones, named_zone, vtimezone, windows_name};

use super::{instant, parse};

#[test]
fn names() {
    for name in [
        "europe/berlin",
        "W. Europe Standard Time",
        "/mozilla.org/20050126_1/Europe/Berlin",
    ] {
        assert_eq!(named_zone(name).unwrap().iana_name(), Some("Europe/Berlin"));
    }
    assert!(
        ["Etc/Unknown", "../etc/passwd", "/", ""]
            .iter()
            .all(|name| named_zone(name).is_none())
    );
    for (windows, _) in include_str!("../../src/windows_zones.txt")
        .lines()
        .filter_map(|line| line.split_once('='))
    {
        assert_eq!(windows_name(&named_zone(windows).expect(windows)), Some(windows));
    }
    assert_eq!(
        windows_name(&named_zone("Europe/Vienna").unwrap()),
        Some("W. Europe Standard Time")
    );
}

#[test]
fn a_zone_of_outlook_follows_its_own_rules() {
    let calendar = parse(
        "BEGIN:VCALENDAR|BEGIN:VTIMEZONE|TZID:Customized Time Zone 1|\
         BEGIN:STANDARD|DTSTART:16010101T030000|TZOFFSETFROM:+0200|TZOFFSETTO:+0100|\
         RRULE:FREQ=YEARLY;INTERVAL=1;BYDAY=-1SU;BYMONTH=10|END:STANDARD|\
         BEGIN:DAYLIGHT|DTSTART:16010101T020000|TZOFFSETFROM:+0100|TZOFFSETTO:+0200|\
         RRULE:FREQ=YEARLY;INTERVAL=1;BYDAY=-1SU;BYMONTH=3|END:DAYLIGHT|END:VTIMEZONE|END:VCALENDAR",
    );
    let zones = Zones::of(&calendar);
    for local in [
        "20260101T120000",
        "20260329T023000",
        "20261025T023000",
        "25000101T120000",
        "25000701T120000",
    ] {
        let [own, berlin] =
            ["Customized Time Zone 1", "Europe/Berlin"].map(|tzid| When::parse(local, Some(tzid)).unwrap());
        assert_eq!(zones.instant(&own), zones.instant(&berlin), "{local}");
    }
}

#[test]
fn a_generated_vtimezone_has_all_changes() {
    let changes = |zone: &TimeZone| {
        let [start, end] =
            ["20050101", "20600101"].map(|date| Timestamp::from_second(instant(date)).unwrap());
        let later = zone
            .following(start)
            .take_while(|change| change.timestamp() < end);
        let mut changes = vec![(start, zone.to_offset(start))];
        changes.extend(later.map(|change| (change.timestamp(), change.offset())));
        changes.dedup_by_key(|change| change.1);
        changes
    };
    let names = "UTC Europe/Dublin America/New_York Australia/Lord_Howe Asia/Jerusalem Africa/Cairo Africa/Casablanca \
        America/Nuuk America/Sao_Paulo Pacific/Apia";
    for name in names.split(' ') {
        let (zone, mut calendar) = (named_zone(name).unwrap(), Component::calendar());
        calendar.components.push(vtimezone("Own", &zone, 2005));
        assert_eq!(
            changes(&Zones::first(&calendar).unwrap()),
            changes(&zone),
            "{name}"
        );
    }
    assert_eq!(
        vtimezone("Own", &named_zone("Europe/Berlin").unwrap(), 2020)
            .components
            .len(),
        2
    );
}

#[test]
fn yearly_rules() {
    let onset = |month, week, hour: i32| Onset {
        month,
        week,
        weekday: Weekday::Sunday,
        second: hour * 3600,
    };
    let zone = |standard, start, end| YearlyZone {
        standard,
        daylight: Some(Daylight {
            offset: standard + 3600,
            start,
            end,
        }),
    };
    let berlin = zone(3600, onset(3, 5, 2), onset(10, 5, 3));
    let cases = [
        ("Europe/Berlin", berlin),
        ("Australia/Sydney", zone(36_000, onset(10, 1, 2), onset(4, 1, 3))),
        (
            "Asia/Kolkata",
            YearlyZone {
                standard: 19_800,
                daylight: None,
            },
        ),
    ];
    for (name, rules) in cases {
        // In 2021, the last Sunday of March was also the fourth.
        assert_eq!(YearlyZone::of(&named_zone(name).unwrap(), 2021), rules);
        assert_eq!(rules.name("Tokyo Standard Time", 2021).unwrap(), name);
    }
    assert_eq!(
        berlin.name("Romance Standard Time", 2021).unwrap(),
        "Europe/Paris"
    );
    let fourth = zone(3600, onset(3, 4, 2), onset(9, 1, 3));
    assert_eq!(
        (
            YearlyZone::of(&fourth.zone().unwrap(), 2021),
            fourth.name("", 2021)
        ),
        (fourth, None)
    );
    assert!(zone(0, onset(13, 1, 0), onset(1, 1, 0)).zone().is_none());
}
