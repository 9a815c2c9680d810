//! Cases in `cases.txt`: an object, what a client is shown, what it sends, and the lines that change.

use std::fmt::Write;

use calendar::{Component, When, YearlyZone, check_calendar, check_card, named_zone};

use super::{
    ItemClass, ItemContext, change_instance, invitation, parse_time, remove_instance, supported,
    times::{parse_zone, zone_blob},
};
use crate::{Element, SyncOptions, Tag, Version, tags::airsync};

/// Reads `Name=text | Name{ | Child=text | }`. A name is in the first of the namespaces that has it.
fn elements<'a>(words: &mut impl Iterator<Item = &'a str>, namespaces: &[&str]) -> Vec<Element> {
    let mut found = Vec::new();
    while let Some(word) = words.next().filter(|word| *word != "}") {
        let (name, text) = word.split_once(['=', '{']).unwrap_or((word, ""));
        let find = |namespace: &&str| {
            Tag::all()
                .find(|(tag, space, own)| (space == namespace && *own == name) || format!("{tag:?}") == name)
        };
        let (tag, ..) = namespaces.iter().find_map(find).expect(word);
        found.push(match text.strip_prefix("zone ") {
            _ if word.ends_with('{') => tag.with(elements(words, namespaces)),
            Some(zone) => {
                let zone = named_zone(zone).unwrap_or_else(|| jiff::tz::TimeZone::posix(zone).unwrap());
                tag.text(zone_blob(&zone, 2026))
            }
            None => tag.text(text.replace("\\n", "\n").replace("\\r", "\r")),
        });
    }
    found
}

/// Whether the wanted elements are among these. An empty one may also be missing.
fn contains(all: &[Element], wanted: &[Element]) -> bool {
    wanted.iter().all(|wanted| {
        let mut same = all.iter().filter(|it| it.tag == wanted.tag).peekable();
        (same.peek().is_none() && *wanted == wanted.tag.empty())
            || same.any(|it| match wanted.children() {
                [] => it == wanted,
                children => contains(it.children(), children),
            })
    })
}

/// The unfolded lines of the entries, without time stamps.
fn lines(object: &Component) -> Vec<String> {
    let mut object = object.clone();
    object.components.retain(|part| part.name() != "VTIMEZONE");
    let text = object.to_text().replace("\r\n ", "");
    let is_stamp = |line: &&str| line.ends_with(":20260301T000000Z");
    text.lines()
        .filter(|line| !is_stamp(line))
        .map(str::to_owned)
        .collect()
}

fn difference(before: &Component, after: &Component) -> Vec<String> {
    let (mut old, mut changes) = (lines(before), Vec::new());
    for line in lines(after) {
        match old.iter().position(|known| *known == line) {
            Some(place) => drop(old.remove(place)),
            None => changes.push(format!("+{line}")),
        }
    }
    changes.extend(old.iter().map(|line| format!("-{line}")));
    changes.sort();
    changes
}

fn context(version: Version) -> ItemContext {
    ItemContext {
        version,
        options: SyncOptions::default(),
        supported: 0,
        addresses: vec!["me@example.org".into(), "alias@example.org".into()],
        zone: jiff::tz::TimeZone::UTC,
        now: parse_time("20260301T000000Z").unwrap(),
    }
}

/// Whatever a client was shown, it can send back.
fn assert_round_trip(class: ItemClass, object: &Component) {
    for version in [Version::V14_1, Version::V16_1] {
        let context = ItemContext {
            supported: u64::MAX,
            now: 1_800_000_000,
            ..context(version)
        };
        let Some(shown) = class.show(object, &context) else {
            continue;
        };
        let mut again = object.clone();
        assert_eq!(
            class.change(&mut again, &airsync::ApplicationData.with(shown), &context),
            Ok(false)
        );
        assert_eq!(again.to_text(), object.to_text(), "{version:?}");
    }
}

fn run(case: &str) -> Result<(), String> {
    let mut rows = case.lines().skip(1).filter(|row| !row.is_empty()).peekable();
    let (class, name, namespaces) = match case.split(':').next().unwrap() {
        "event" => (ItemClass::Event, "VEVENT", ["Calendar", "AirSyncBase", "Email"]),
        "task" => (ItemClass::Task, "VTODO", ["Tasks", "AirSyncBase", ""]),
        "note" => (ItemClass::Note, "VJOURNAL", ["Notes", "AirSyncBase", ""]),
        _ => (ItemClass::Contact, "", ["Contacts", "Contacts2", "AirSyncBase"]),
    };
    let stored: String = std::iter::from_fn(|| rows.next_if(|row| row.starts_with("  ")))
        .flat_map(|row| row.trim().split(" | "))
        .fold(String::new(), |text, line| text + line + "\r\n");
    let text = match class {
        ItemClass::Contact => format!("BEGIN:VCARD\r\n{stored}END:VCARD\r\n"),
        _ => format!(
            "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:{name}\r\nUID:u\r\n{stored}END:{name}\r\nEND:VCALENDAR\r\n"
        ),
    };
    let mut object = Component::parse(text.as_bytes()).unwrap();
    let mut context = context(Version::V14_1);
    while let Some(row) = rows.next() {
        assert_round_trip(class, &object);
        let (verb, rest) = row.split_once(' ').unwrap_or((row, ""));
        let (id, rest) = if verb.ends_with("instance") {
            rest.split_once(' ').unwrap_or((rest, ""))
        } else {
            ("", rest)
        };
        let words = || rest.split(" | ").filter(|word| !word.is_empty());
        let data = || airsync::ApplicationData.with(elements(&mut words(), &namespaces));
        let before = object.clone();
        let result = match verb {
            "version" => {
                context.version = if rest == "16.1" {
                    Version::V16_1
                } else {
                    Version::V14_1
                };
                continue;
            }
            "zone" => {
                context.zone = named_zone(rest).unwrap();
                continue;
            }
            "options" | "supported" => {
                (context.options, context.supported) = (SyncOptions::parse(&data()), supported(&data()));
                continue;
            }
            "hidden" if class.show(&object, &context).is_none() => continue,
            "shows" => match class.show(&object, &context).unwrap() {
                shown if contains(&shown, data().children()) => continue,
                shown => return Err(format!("{row}\n{shown:?}")),
            },
            "add" => class
                .create("u", &data(), &context)
                .map(|new| (object = new, false).1),
            "change" => class.change(&mut object, &data(), &context),
            "instance" => change_instance(&mut object, id, &data(), &context).map(|()| false),
            "delete-instance" => remove_instance(&mut object, id, &context).map(|()| false),
            _ => return Err(row.to_owned()),
        };
        let mut found = difference(&before, &object);
        match result {
            Ok(resend) => found.extend(resend.then(|| "!resend".to_owned())),
            Err(why) => (found, object) = (vec![format!("!{why}")], before),
        }
        found.retain(|line| !line.starts_with("+PRODID"));
        let wanted = std::iter::from_fn(|| rows.next_if(|row| row.starts_with("  ")));
        let mut wanted: Vec<_> = wanted.flat_map(|row| row.trim().split(" | ")).collect();
        wanted.sort_unstable();
        found.sort_unstable();
        if found != wanted {
            return Err(format!("{row}\n  {}", found.join(" | ")));
        }
        let stored = Component::parse(&object.to_bytes()).unwrap();
        match class {
            ItemClass::Contact => drop(check_card(&stored).unwrap()),
            _ => drop(check_calendar(&stored).unwrap()),
        }
        let zones = object.main().and_then(|main| main.get("DTSTART")?.param("TZID"));
        if verb == "add"
            && zones.is_some_and(|id| !object.children("VTIMEZONE").any(|zone| zone.is("TZID", id)))
        {
            return Err(format!("{row}\nhas no VTIMEZONE"));
        }
    }
    assert_round_trip(class, &object);
    Ok(())
}

#[test]
fn cases() {
    let mut failures = String::new();
    for case in include_str!("cases.txt").split("\n== ").skip(1) {
        if let Err(why) = run(case) {
            writeln!(failures, "== {}\n{why}\n", case.lines().next().unwrap()).unwrap();
        }
    }
    assert!(failures.is_empty(), "{failures}");
}

#[test]
fn zones_are_read_and_written_as_windows_does() {
    // Pacific Time, from Exchange.
    let pacific = "4AEAACgARwBNAFQALQAwADgAOgAwADAAKQAgAFAAYQBjAGkAZgBpAGMAIABUAGkAbQBlACAAKABVAFMAIAAmACAAQwAAAAsAAAABAAIAAAAAAAAAAAAAACgARwBNAFQALQAwADgAOgAwADAAKQAgAFAAYQBjAGkAZgBpAGMAIABUAGkAbQBlACAAKABVAFMAIAAmACAAQwAAAAMAAAACAAIAAAAAAAAAxP///w==";
    let (rules, _) = parse_zone(pacific).unwrap();
    assert_eq!(
        rules,
        YearlyZone::of(&named_zone("America/Los_Angeles").unwrap(), 2026)
    );
    for name in [
        "Europe/Berlin",
        "Australia/Lord_Howe",
        "Asia/Kathmandu",
        "America/Santiago",
        "UTC",
    ] {
        let zone = named_zone(name).unwrap();
        let (rules, _) = parse_zone(&zone_blob(&zone, 2026)).unwrap();
        assert_eq!(rules, YearlyZone::of(&zone, 2026), "{name}");
    }
}

#[test]
fn meeting_messages_are_marked() {
    // The example of MS-ASEMAIL §4.3.
    let id = "BAAAAIIA4AB0xbcQGoLgCAAAAAAAAAAAAAAAAAAAAAAAAAAAMwAAAHZDYWwtVWlkAQAAAHs4MTQxMkQzQy0yQTI0LTRFOUQtQjIwRS0xMUY3QkJFOTI3OTl9AA==";
    let uid = "{81412D3C-2A24-4E9D-B20E-11F7BBE92799}";
    let of_instance = super::invitation::global_object_id(uid, When::parse("20040916", None).as_ref());
    assert_eq!(of_instance, id.replacen("CAAAAAAA", "CAfUCRAA", 1));
    for (method, status, class) in [
        ("REQUEST", "NEEDS-ACTION", Some("IPM.Schedule.Meeting.Request")),
        ("CANCEL", "ACCEPTED", Some("IPM.Schedule.Meeting.Canceled")),
        ("REPLY", "ACCEPTED", Some("IPM.Schedule.Meeting.Resp.Pos")),
        ("REPLY", "TENTATIVE", Some("IPM.Schedule.Meeting.Resp.Tent")),
        ("REPLY", "DECLINED", Some("IPM.Schedule.Meeting.Resp.Neg")),
        ("PUBLISH", "ACCEPTED", None),
    ] {
        let text = format!(
            "BEGIN:VCALENDAR\nMETHOD:{method}\nBEGIN:VEVENT\nUID:{uid}\nDTSTART;TZID=Europe/Berlin:20260302T100000\n\
             RRULE:FREQ=DAILY;COUNT=2\nORGANIZER:mailto:o@example.org\nATTENDEE;PARTSTAT={status}:mailto:me@example.org\n\
             END:VEVENT\nEND:VCALENDAR\n"
        );
        let found = invitation(
            &Component::parse(text.as_bytes()).unwrap(),
            &context(Version::V14_1),
        );
        assert_eq!(found.as_ref().map(|(class, _)| *class), class);
        let wanted = format!(
            "StartTime=2026-03-02T09:00:00.000Z | InstanceType=1 | GlobalObjId={id} | Recurrences{{ | Recurrence{{ | Occurrences=2"
        );
        let wanted = elements(&mut wanted.split(" | "), &["Email"]);
        assert!(found.is_none_or(|(_, request)| contains(request.children(), &wanted)));
    }
}
