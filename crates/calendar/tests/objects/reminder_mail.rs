//! The text of a reminder in the languages of the app.

use std::fs;

use calendar::{
    Budget, Zones, instances,
    itip::{HourCycle, MailLocale, MailText},
    named_zone,
};

use super::{event, range};

const AFTERNOON: &str = "DTSTART;TZID=Europe/Berlin:20270104T150500|DURATION:PT1H";

fn reminder(locale: &MailLocale, lines: &str) -> MailText {
    let object = event(lines);
    let zones = Zones::of(&object);
    let found = instances(&object, &zones, range("/20280101"), &mut Budget::default()).unwrap();
    MailText::reminder_in(locale, &found[0], &zones)
}

/// The line with the time, without its label.
fn period(locale: &MailLocale, lines: &str) -> String {
    let body = reminder(locale, lines).body;
    body.lines()
        .nth(2)
        .unwrap()
        .split_once(": ")
        .unwrap()
        .1
        .to_owned()
}

#[test]
fn dates_and_times_follow_language_and_region() {
    for (language, region, expected) in [
        ("", None, "Monday, 4 January 2027, 15:05 – 16:05"),
        ("xx", Some("US"), "Monday, 4 January 2027, 15:05 – 16:05"),
        ("en", Some("GB"), "Monday, 4 January 2027, 15:05 – 16:05"),
        ("en", Some("AU"), "Monday, 4 January 2027, 3:05 PM – 4:05 PM"),
        ("en", None, "Monday, January 4, 2027, 3:05 PM – 4:05 PM"),
        ("en", Some("IT"), "Monday, 4 January 2027, 15:05 – 16:05"),
        ("de", Some("US"), "Montag, 4. Januar 2027, 3:05 PM – 4:05 PM"),
        ("es", None, "lunes, 4 de enero de 2027, 15:05 – 16:05"),
        (
            "es",
            Some("MX"),
            "lunes, 4 de enero de 2027, 3:05 p. m. – 4:05 p. m.",
        ),
        ("fr", Some("CA"), "lundi 4 janvier 2027, 15:05 – 16:05"),
        ("ja", None, "2027年1月4日月曜日 15:05 – 16:05"),
        ("ar", None, "الاثنين، 4 يناير 2027، 3:05 م – 4:05 م"),
    ] {
        let shown = period(&MailLocale::new(language, region), AFTERNOON);
        assert_eq!(shown, format!("{expected} (Europe/Berlin)"));
    }

    let chosen = MailLocale::new("ja", None).with_hour_cycle(HourCycle::Twelve);
    assert_eq!(
        period(&chosen, "DTSTART:20271226T000500Z|DURATION:PT12H"),
        "2027年12月26日日曜日 午前12:05 – 午後12:05 (UTC)"
    );
}

#[test]
fn only_times_with_a_zone_are_converted() {
    let tokyo = MailLocale::default().with_zone(named_zone("Asia/Tokyo").unwrap());
    for (lines, expected) in [
        (
            AFTERNOON,
            "Monday, 4 January 2027, 23:05 – Tuesday, 5 January 2027, 00:05 (Asia/Tokyo)",
        ),
        (
            "DTSTART:20270104T200000Z",
            "Tuesday, 5 January 2027, 05:00 (Asia/Tokyo)",
        ),
        (
            "DTSTART:20270104T200000|DURATION:PT1H",
            "Monday, 4 January 2027, 20:00 – 21:00",
        ),
        ("DTSTART;VALUE=DATE:20270104", "Monday, 4 January 2027 (All day)"),
        (
            "DTSTART;VALUE=DATE:20270104|DURATION:P2D",
            "Monday, 4 January 2027 – Tuesday, 5 January 2027 (All day)",
        ),
    ] {
        assert_eq!(period(&tokyo, lines), expected);
    }
}

#[test]
fn each_language_of_the_app_has_the_words_of_its_catalogue() {
    let catalogues = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../ui/languages")).unwrap();
    let paths = catalogues.map(|entry| entry.unwrap().path());
    // The catalogues of the console are in a directory beside those of the app.
    let paths = Vec::from_iter(paths.filter(|path| path.is_file()));
    assert!(!paths.is_empty());

    for path in paths {
        let language = path.file_stem().unwrap().to_str().unwrap();
        let locale = MailLocale::new(language, None);
        assert_eq!(
            locale.language(),
            language,
            "add it to itip/reminder/languages.rs"
        );

        let lines = "DTSTART;VALUE=DATE:20270104|LOCATION:1|CONFERENCE:https://meet.example/a";
        let MailText { subject, body } = reminder(&locale, lines);
        let catalogue = fs::read_to_string(&path).unwrap();
        for english in [
            "Reminder",
            "No title",
            "When",
            "All day",
            "Location",
            "Join the meeting",
        ] {
            let (_, rest) = catalogue.split_once(&format!("\n  \"{english}\": \"")).unwrap();
            let (word, _) = rest.split_once('"').unwrap();
            assert!(
                subject.contains(word) || body.contains(word),
                "{language}: {word}"
            );
        }
    }
}
