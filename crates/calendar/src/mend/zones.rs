//! Gives each time the zone that its writer meant, where the object does not define it.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{civil::DateTime, tz::TimeZone};

use super::Repairs;
use crate::{
    Component, Property, Rrule, When, YearlyZone, Zones, named_zone, vtimezone,
    zone::REGULAR_YEAR,
    zone_names::{guess_zone, loose_name},
};

const TIMES: [&str; 6] = ["DTSTART", "DTEND", "DUE", "RECURRENCE-ID", "RDATE", "EXDATE"];
/// The most unknown names in one object for which a zone is searched.
const MAX_GUESSES: usize = 32;
/// The most VTIMEZONEs in one object whose rules are compared with the IANA zone that their name resembles. Each comparison has a work
/// budget of its own.
const MAX_MISSPELT: usize = 2;

fn is_floating(property: &Property) -> bool {
    matches!(property.whens().first(), Some(When::Floating(_)))
}

/// If only the start or only the end has a time zone, gives that zone to the other. Returns whether it has changed the entry.
pub(super) fn complete_zone(entry: &mut Component, repairs: &mut Repairs) -> bool {
    let end = if entry.name() == "VTODO" { "DUE" } else { "DTEND" };
    let (name, tzid) = match (entry.when("DTSTART"), entry.when(end)) {
        (Some(When::Zoned(_, tzid)), Some(When::Floating(_))) => (end, tzid),
        (Some(When::Floating(_)), Some(When::Zoned(_, tzid))) => ("DTSTART", tzid),
        _ => return false,
    };

    for time in entry.all_mut(name) {
        time.set_param("TZID", &tzid);
    }
    repairs.routine("only its start or its end had a time zone, which was taken for both");
    true
}

/// Applies X-WR-TIMEZONE, with which Apple and Google name the zone of a whole file. Returns whether it has an effect.
pub(crate) fn apply_file_zone(
    calendar: &mut Component,
    file_zone: Option<&str>,
    repairs: &mut Repairs,
) -> bool {
    let Some(tzid) = file_zone
        .map(str::trim)
        .filter(|it| (1..=100).contains(&it.len()))
    else {
        return false;
    };

    let mut is_applied = false;
    for entry in calendar.entries_mut() {
        if !entry.get("DTSTART").or(entry.get("DUE")).is_some_and(is_floating) {
            continue;
        }
        for time in entry
            .properties
            .iter_mut()
            .filter(|it| TIMES.contains(&it.name()) && is_floating(it))
        {
            time.set_param("TZID", tzid);
        }
        repairs.routine(format!(
            "times without a zone are in {tzid}, as X-WR-TIMEZONE says"
        ));
        is_applied = true;
    }

    if repeat_in_zone(calendar, tzid).is_some() {
        repairs.routine(format!(
            "a series in UTC follows the clocks of {tzid}, as X-WR-TIMEZONE says"
        ));
        is_applied = true;
    }
    if is_applied {
        calendar.remove("X-WR-TIMEZONE");
    }
    is_applied
}

/// Converts a recurring event from UTC to the time zone `tzid`, because Google Calendar repeats such an event in local time. `None` if
/// that changes nothing, or if the event's own data shows that it does repeat in UTC.
fn repeat_in_zone(calendar: &mut Component, tzid: &str) -> Option<()> {
    let master = calendar.master()?;
    let start = master.when("DTSTART").filter(|it| matches!(it, When::Utc(_)))?;
    let rule = Rrule::parse(master.value("RRULE")?).ok()?;
    let zone = named_zone(tzid)?;
    let zones = Zones::of(&Component::calendar());
    let in_zone = |utc: &When| zones.at(utc.local(), &When::Zoned(utc.civil(), tzid.to_owned()));

    let (utc, local) = (start.civil(), in_zone(&start).civil());
    let is_same_day = utc.date() == local.date();
    if is_same_day && YearlyZone::of(&zone, utc.year()).daylight.is_none() {
        return None;
    }

    let has_utc_day =
        rule.by_day.iter().any(|day| day.1 == utc.weekday()) || rule.by_month_day.contains(&utc.day().into());
    let ids = calendar.entries().filter_map(|entry| entry.when("RECURRENCE-ID"));
    let named = Vec::from_iter(
        master
            .all("EXDATE")
            .flat_map(Property::whens)
            .chain(ids)
            .chain(rule.until),
    );
    let ignores_clocks = |when: When| {
        matches!(when, When::Utc(time) if time.time() == utc.time())
            && in_zone(&when).civil().time() != local.time()
    };
    if (has_utc_day && !is_same_day) || !rule.by_hour.is_empty() || named.into_iter().any(ignores_clocks) {
        return None;
    }

    let master = calendar.master_mut()?;
    for name in ["DTSTART", "DTEND", "DUE"] {
        if let Some(time @ When::Utc(_)) = master.when(name) {
            master.set(Property::from_when(name, &in_zone(&time)));
        }
    }
    Some(())
}

/// Renames a VTIMEZONE that looks like an IANA zone but has other rules, so that its own definition is used. Google does not
/// recognise "Europe/lisbon" as an IANA name, and defines it as another zone.
fn rename_redefined(calendar: &mut Component, repairs: &mut Repairs) {
    let misspelt = calendar
        .components
        .iter_mut()
        .filter(|it| it.name() == "VTIMEZONE")
        .filter_map(|definition| {
            let tzid = definition.text("TZID")?;
            let named = named_zone(&tzid)?;
            let iana = named.iana_name()?;
            let is_misspelt = iana != tzid && iana.eq_ignore_ascii_case(&tzid);
            is_misspelt.then_some((definition, tzid, named))
        });

    let mut renamed = BTreeMap::new();
    for (definition, tzid, named) in misspelt.take(MAX_MISSPELT) {
        let name = format!("{tzid} (redefined)");
        let mut own = definition.clone();
        own.set(Property::from_text("TZID", &name));
        let mut alone = Component::calendar();
        alone.components.push(own.clone());

        let offset = |zone: &TimeZone| YearlyZone::of(zone, REGULAR_YEAR).standard;
        if Zones::first(&alone).is_some_and(|defined| offset(&defined) != offset(&named)) {
            repairs.routine(format!(
                "the time zone “{tzid}” follows its definition, which contradicts its name"
            ));
            *definition = own;
            renamed.insert(tzid, name);
        }
    }
    rename(calendar, &renamed);
}

fn rename(calendar: &mut Component, renamed: &BTreeMap<String, String>) {
    for property in calendar.entries_mut().flat_map(|entry| &mut entry.properties) {
        if let Some(name) = property.param("TZID").and_then(|tzid| renamed.get(tzid)) {
            property.set_param("TZID", name);
        }
    }
}

/// Finds a zone for each TZID that is neither known nor defined. Returns whether it has changed one.
pub(crate) fn resolve(calendar: &mut Component, file_zone: Option<&str>, repairs: &mut Repairs) -> bool {
    rename_redefined(calendar, repairs);

    let times = calendar.entries().flat_map(|entry| &entry.properties);
    let zoned = times
        .filter(|it| it.param("TZID").is_some())
        .filter_map(|it| it.whens().into_iter().next());
    let tzids: BTreeSet<String> = zoned.filter_map(|when| when.tzid().map(str::to_owned)).collect();
    let defined = calendar
        .children("VTIMEZONE")
        .filter_map(|zone| zone.text("TZID"));
    let defined: BTreeMap<String, String> = defined.map(|tzid| (loose_name(&tzid), tzid)).collect();

    for tzid in tzids.iter().filter(|it| matches!(it.as_str(), "EST" | "MST")) {
        if !defined.contains_key(&loose_name(tzid)) {
            repairs.routine(format!(
                "the time zone {tzid} has no definition and was read without summer time"
            ));
        }
    }
    let unnamed = Vec::from_iter(tzids.into_iter().filter(|tzid| named_zone(tzid).is_none()));
    if unnamed.is_empty() {
        return false;
    }

    let zones = Zones::of(calendar);
    let is_known = |tzid: &str| {
        zones
            .fixed_zone(&When::Zoned(DateTime::default(), tzid.to_owned()))
            .is_some()
    };
    let mut renamed = BTreeMap::new();
    for (number, tzid) in unnamed.into_iter().filter(|tzid| !is_known(tzid)).enumerate() {
        let unknown = format!("the time zone “{tzid:.100}” is unknown and has no definition");
        if let Some(same) = defined.get(&loose_name(&tzid)).filter(|it| is_known(it)) {
            repairs.routine(format!("the time zone “{tzid:.100}” was read as “{same:.100}”"));
            renamed.insert(tzid, same.clone());
        } else if let Some(zone) = (number < MAX_GUESSES).then(|| guess_zone(&tzid)).flatten() {
            let name = define(calendar, &zone);
            repairs.routine(format!(
                "the time zone “{tzid:.100}” has no definition and was read as {}",
                describe(&zone)
            ));
            renamed.insert(tzid, name);
        } else if let Some(name) = file_zone
            .map(str::trim)
            .filter(|it| it.len() <= 100 && is_known(it))
        {
            repairs.add(format!("{unknown}; X-WR-TIMEZONE, {name}, was taken for it"));
            renamed.insert(tzid, name.to_owned());
        } else {
            repairs.add(format!(
                "{unknown}; its times are shown as they are written, in any zone"
            ));
        }
    }

    rename(calendar, &renamed);
    !renamed.is_empty()
}

/// The TZID for a zone. A zone without a name in the database gets a VTIMEZONE.
fn define(calendar: &mut Component, zone: &TimeZone) -> String {
    if let Some(name) = zone.iana_name() {
        return name.to_owned();
    }

    let name = offset_name(zone).replace(':', "");
    if !calendar.children("VTIMEZONE").any(|it| it.is("TZID", &name)) {
        calendar.components.insert(0, vtimezone(&name, zone, 1970));
    }
    name
}

/// Names a time zone for the user. `Etc/GMT-1` would mislead: it is east of Greenwich.
fn describe(zone: &TimeZone) -> String {
    match zone.iana_name().filter(|name| !name.starts_with("Etc/")) {
        Some(name) => name.to_owned(),
        None => format!("{}, without summer time", offset_name(zone)),
    }
}

fn offset_name(zone: &TimeZone) -> String {
    let minutes = crate::zone::offset_at(zone, 0) / 60;
    let sign = if minutes < 0 { '-' } else { '+' };
    format!("UTC{sign}{:02}:{:02}", minutes.abs() / 60, minutes.abs() % 60)
}
