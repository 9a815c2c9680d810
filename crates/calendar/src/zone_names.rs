//! Guesses the zone of a name that no standard defines: an offset, a name that Outlook shows, or a name with a prefix.

use std::{collections::HashMap, sync::LazyLock};

use jiff::tz::{Offset, TimeZone};

use crate::{YearlyZone, named_zone, zone::windows_zones};

/// The offset in a name must be that of its city in one of these years. Old programs have old offsets.
const YEARS: [i16; 3] = [2025, 2012, 2005];
const CONTINENTS: [&str; 8] = [
    "Africa",
    "America",
    "Asia",
    "Atlantic",
    "Australia",
    "Europe",
    "Indian",
    "Pacific",
];

/// Words that name a zone only if they are the whole name. CST, IST and BST have several meanings.
#[rustfmt::skip]
const ABBREVIATIONS: [(&str, &str); 9] = [
    ("America/New_York", "eastern edt et"),
    ("America/Chicago", "central cdt ct"),
    ("America/Denver", "mountain mdt mt"),
    ("America/Los_Angeles", "pacific pst pdt pt"),
    ("Europe/Berlin", "cest mez mesz"),
    ("Europe/Athens", "eest"),
    ("Asia/Tokyo", "jst"),
    ("Pacific/Auckland", "nzst nzdt"),
    ("UTC", "z utc gmt"),
];

/// Places and regions in the names that Outlook and others show, unless the database has a zone named after them.
#[rustfmt::skip]
const PLACES: [(&str, &str); 22] = [
    ("America/New_York", "Eastern Time"),
    ("America/Chicago", "Central Time"),
    ("America/Denver", "Mountain Time"),
    ("America/Los_Angeles", "Pacific Time"),
    ("America/Halifax", "Atlantic Time"),
    ("America/Anchorage", "Alaska"),
    ("America/Phoenix", "Arizona"),
    ("America/Indiana/Indianapolis", "Indiana"),
    ("America/Regina", "Saskatchewan"),
    ("America/St_Johns", "Newfoundland"),
    ("America/Sao_Paulo", "Brasilia,Brasília"),
    ("Pacific/Honolulu", "Hawaii"),
    ("Pacific/Auckland", "Wellington"),
    ("Europe/Berlin", "Central Europe,Central European Time,Central European Summer Time,Bern,Wien,Mitteleuropäische Zeit,\
        Mitteleuropäische Sommerzeit,Westeuropäische Normalzeit"),
    ("Europe/London", "Edinburgh,British Summer Time,Londres"),
    ("Europe/Athens", "Eastern European Time,Athen"),
    ("Europe/Moscow", "St. Petersburg,Moskau"),
    ("Asia/Kolkata", "Chennai,Mumbai,New Delhi"),
    ("Asia/Shanghai", "Beijing"),
    ("Asia/Tokyo", "Osaka,Japan Standard Time"),
    ("Australia/Sydney", "Australian Eastern Time,Australian Eastern Standard Time"),
    ("UTC", "Coordinated Universal Time,UTC"),
];

/// The names of zones by the [`loose_name`] of a place.
static BY_PLACE: LazyLock<HashMap<String, String>> = LazyLock::new(|| {
    let mut by_place = HashMap::new();
    for name in jiff::tz::db().available() {
        let name = name.as_str();
        let place = name.rsplit('/').next().unwrap_or_default();
        let is_city = name.split_once('/').is_some_and(|it| CONTINENTS.contains(&it.0));
        if is_city && !matches!(place, "North" | "South" | "West" | "Victoria" | "Center") {
            by_place
                .entry(loose_name(place))
                .or_insert_with(|| name.to_owned());
            by_place.insert(loose_name(name), name.to_owned());
        }
    }
    for (zone, places) in PLACES {
        by_place.extend(
            places
                .split(',')
                .map(|place| (loose_name(place), zone.to_owned())),
        );
    }
    for (windows, zone) in windows_zones() {
        for season in ["Standard", "Daylight", "Summer"] {
            by_place.insert(loose_name(&windows.replace("Standard", season)), zone.to_owned());
        }
    }
    by_place
});

/// A name without case, spaces and punctuation. The sign of a number stays.
pub(crate) fn loose_name(name: &str) -> String {
    let has_number = name.contains(|it: char| it.is_ascii_digit());
    let is_kept = |it: &char| it.is_alphanumeric() || (has_number && matches!(it, '+' | '-'));
    name.chars()
        .filter(is_kept)
        .flat_map(char::to_lowercase)
        .collect()
}

/// The zone that a name most likely means, if [`named_zone`] does not know it.
pub(crate) fn guess_zone(name: &str) -> Option<TimeZone> {
    let name = name.trim_matches(|it: char| it.is_whitespace() || it == '"' || it == '\'');
    let loose = loose_name(name);
    let abbreviated = ABBREVIATIONS
        .iter()
        .find(|it| it.1.split(' ').any(|word| word == loose));
    let whole = abbreviated
        .map(|it| it.0)
        .or_else(|| BY_PLACE.get(&loose).map(String::as_str));
    if let Some(zone) = named_zone(whole.unwrap_or(name)) {
        return Some(zone);
    }

    let offsets = stated_offsets(name);
    let Some(&offset) = offsets.first() else {
        let prefixed = name.contains('/').then(|| with_prefix(name)).flatten();
        return prefixed.or_else(|| places(name).next());
    };

    let has_offset = |zone: &TimeZone| {
        let mut rules = YEARS.iter().map(|year| YearlyZone::of(zone, *year));
        rules.any(|it| it.standard == offset || it.daylight.is_some_and(|it| it.offset == offset))
    };
    if let Some(zone) = places(name).find(has_offset) {
        return Some(zone);
    }
    match offsets[..] {
        [standard, daylight] if standard != daylight => with_offsets(standard, daylight),
        _ => fixed(offset),
    }
}

/// Finds a time zone name with a prefix, such as `Europe/Vaduz` in `posix/Europe/Vaduz`. The last segment alone is not tried, because
/// it could be any word.
fn with_prefix(name: &str) -> Option<TimeZone> {
    let mut suffixes = name
        .match_indices('/')
        .filter_map(|(index, _)| name.get(index + 1..));
    suffixes.find_map(|suffix| named_zone(suffix).filter(|_| suffix.contains('/')))
}

/// The zones of the places in a name.
fn places(name: &str) -> impl Iterator<Item = TimeZone> {
    let parts = name.split([',', '/', '(', ')', ';', ':', '[', ']']);
    let parts = parts.map(|part| loose_name(part.trim_matches(|it: char| !it.is_alphabetic())));
    // In "UTC+1" the word is a part of the offset.
    let has_offset = name.contains(['+', '-']) || name.starts_with('(');
    let parts = parts.filter(move |part| !(has_offset && part == "utc"));
    parts.take(12).filter_map(|part| named_zone(BY_PLACE.get(&part)?))
}

/// The offsets after GMT or UTC, or at the beginning, in seconds east. Unlike in `Etc/GMT+1`, plus is east.
fn stated_offsets(name: &str) -> Vec<i32> {
    let name = name
        .to_ascii_uppercase()
        .replace("UTC", "GMT")
        .replace('\u{2212}', "-");
    if name.contains("ETC/GMT") {
        return Vec::new();
    }

    let mut offsets = Vec::new();
    for (index, part) in name.split("GMT").enumerate() {
        match parse_offset(part.trim_start_matches([' ', '('])) {
            Some((offset, _)) => offsets.push(offset),
            None if index > 0 && part.starts_with(')') && name.starts_with('(') => offsets.push(0),
            None => {}
        }
    }
    offsets
}

/// Reads `+1`, `+0100`, `-03:30` or `+01.00`, and returns the seconds and the rest of the text.
pub(crate) fn parse_offset(text: &str) -> Option<(i32, &str)> {
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let text = text.strip_prefix(['+', '-'])?.trim_start();
    let length = text.find(|it: char| !it.is_ascii_digit() && it != ':' && it != '.');
    let (number, rest) = text.split_at(length.unwrap_or(text.len()));

    let (hours, minutes) = match number.split_once([':', '.']) {
        Some(parts) => parts,
        None if number.len() <= 2 => (number, "00"),
        None => number.split_at(number.len() - 2),
    };
    let hours = hours.parse::<i32>().ok().filter(|hours| *hours <= 14)?;
    let minutes = match minutes {
        "00" => 0,
        "30" => 30,
        "45" => 45,
        _ => return None,
    };
    Some((sign * (hours * 3600 + minutes * 60), rest))
}

/// The best-known zone with these offsets in winter and summer.
fn with_offsets(standard: i32, daylight: i32) -> Option<TimeZone> {
    let mut known = windows_zones().filter_map(|it| named_zone(it.1));
    known.find(|zone| {
        let rules = YearlyZone::of(zone, YEARS[0]);
        rules.standard == standard && rules.daylight.is_some_and(|it| it.offset == daylight)
    })
}

fn fixed(offset: i32) -> Option<TimeZone> {
    let named = (offset % 3600 == 0).then(|| named_zone(&format!("Etc/GMT{:+}", -offset / 3600)));
    named
        .flatten()
        .or_else(|| Offset::from_seconds(offset).ok().map(TimeZone::fixed))
}
