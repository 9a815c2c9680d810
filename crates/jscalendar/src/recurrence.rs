//! A VCALENDAR as one Event: the master, with its rule, and EXDATE, RDATE and the overrides as `recurrenceOverrides`.
//!
//! An attendee of single instances has no master. The first instance then stands in for it.

use std::collections::{BTreeMap, BTreeSet};

use calendar::{
    Budget, CalendarError, Component, Instance, Length, MAX_OBJECT_SIZE, Property, When,
    jiff::civil::DateTime,
};
use serde_json::{Value, json};

use crate::{
    error::{Result, invalid},
    event::{read_entry, write_entry},
    json::{JsObject, apply, difference, filled, normalize, put},
    rule::{read_rule, write_rule},
    times::{EventZones, StartZone, length_between, parse_local},
};

const RULE: &str = "recurrenceRule";
const OVERRIDES: &str = "recurrenceOverrides";
/// The properties that all instances share, and that an override cannot change.
const SHARED: [&str; 4] = ["@type", "uid", "privacy", "organizerCalendarAddress"];
/// The work limit for a change of the series, counted as overrides times the size of the master. It also limits the memory for the
/// pointers of all patches: a small override must name all that it lacks of a large master.
const MAX_WORK: usize = 4 * MAX_OBJECT_SIZE;

fn clock_of<'a>(entry: &Component, zones: &'a EventZones) -> Option<StartZone<'a>> {
    let start = entry.when("DTSTART").or_else(|| entry.when("RECURRENCE-ID"))?;
    Some(StartZone::new(zones, &start))
}

/// The values of an EXDATE or RDATE: the text of each, its time, and the length of a period.
fn dates<'a>(
    line: &'a Property,
    zones: &'a EventZones,
) -> impl Iterator<Item = (&'a str, When, Option<Length>)> {
    line.value().split(',').filter_map(move |text| {
        let (start, end) = text.split_once('/').unwrap_or((text, ""));
        let [start, until] = [start, end].map(|it| When::parse(it, line.param("TZID")));
        let start = start?;
        let length = Length::parse(end).or_else(|| Some(length_between(zones, &start, &until?)));
        Some((text, start, length))
    })
}

fn put_recurrence_id(event: &mut JsObject, id: &When, zones: &EventZones) {
    let clock = StartZone::new(zones, id);
    put(event, "recurrenceId", Some(clock.local(id).to_string().into()));
    put(event, "recurrenceIdTimeZone", clock.zone.map(Value::from));
}

/// Converts a VCALENDAR to a JSCalendar Event; `None` if it is not an event, or its patches would be too large.
pub fn read_event(calendar: &Component) -> Option<JsObject> {
    read_series(calendar, &EventZones::of(calendar))
}

fn read_series(calendar: &Component, zones: &EventZones) -> Option<JsObject> {
    let main = calendar.main().filter(|it| it.name() == "VEVENT")?;
    let (mut event, clock) = (read_entry(main, zones), clock_of(main, zones)?);
    let key = |when: &When| clock.local(when).to_string();
    let mut overrides = JsObject::new();
    for (_, start, length) in main.all("RDATE").flat_map(|line| dates(line, zones)) {
        overrides.insert(
            key(&start),
            length.map_or(json!({}), |it| json!({ "duration": it.to_string() })),
        );
    }
    for (_, start, _) in main.all("EXDATE").flat_map(|line| dates(line, zones)) {
        overrides.insert(key(&start), json!({ "excluded": true }));
    }
    let start = event.get("start").cloned();
    // Of several overrides of one instance, the newest counts.
    let mut entries = Vec::from_iter(calendar.entries().filter(|it| !std::ptr::eq(*it, main)));
    entries.sort_by_cached_key(|it| it.value("SEQUENCE").and_then(|it| it.trim().parse::<u32>().ok()));
    let mut room = MAX_WORK;
    for entry in entries {
        let Some(id) = entry.when("RECURRENCE-ID") else {
            continue;
        };
        let mut patch = JsObject::new();
        event.insert("start".into(), key(&id).into());
        difference(&[], &event, &read_entry(entry, zones), &mut patch);
        patch.retain(|pointer, _| !SHARED.contains(&pointer.as_str()));
        room = room.checked_sub(patch.keys().map(|pointer| pointer.len() + 100).sum())?;
        overrides.insert(key(&id), patch.into());
    }
    put(&mut event, "start", start);
    if let Some(id) = main.when("RECURRENCE-ID").filter(|_| overrides.is_empty()) {
        put_recurrence_id(&mut event, &id, zones);
    }
    put(
        &mut event,
        RULE,
        main.value("RRULE").and_then(|rule| read_rule(rule, &clock)),
    );
    put(&mut event, OVERRIDES, filled(overrides));
    Some(event)
}

/// The Event of one instance.
pub fn read_instance(calendar: &Component, instance: &Instance<'_>) -> JsObject {
    InstanceReader::of(calendar).read(instance)
}

/// Converts many instances of one object.
pub struct InstanceReader(EventZones);

impl InstanceReader {
    /// Makes a reader for the instances of `calendar`. It scans the whole object for its time zones.
    pub fn of(calendar: &Component) -> Self {
        Self(EventZones::of(calendar))
    }

    /// The Event of one instance.
    pub fn read(&self, instance: &Instance<'_>) -> JsObject {
        let zones = &self.0;
        zones.forget_names();

        let mut event = read_entry(&instance.to_component(), zones);
        if let Some(id) = &instance.recurrence_id {
            put_recurrence_id(&mut event, id, zones);
        }
        event
    }
}

/// Changes the instance with the original start `recurrence_id` so that it corresponds to the Event `new`.
pub fn write_instance(calendar: &mut Component, recurrence_id: i64, new: &JsObject) -> Result<()> {
    let zones = &EventZones::of(calendar);
    let entry = calendar::override_instance(calendar, zones, recurrence_id)?.ok_or_else(|| invalid("id"))?;
    let old = read_entry(entry, zones);
    if let Some(name) = SHARED
        .iter()
        .chain(&[RULE, OVERRIDES])
        .find(|it| old.get(**it) != new.get(**it))
    {
        return Err(invalid(name));
    }
    write_entry(entry, zones, new)?;
    calendar.add_missing_zones();
    Ok(())
}

/// Changes a VCALENDAR, which may be empty, so that it corresponds to the Event `new`.
pub fn write_event(calendar: &mut Component, new: &JsObject) -> Result<()> {
    let zones = &EventZones::of(calendar);
    let old = read_series(calendar, zones).unwrap_or_default();
    if calendar.main().is_none() {
        calendar.components.push(Component::new("VEVENT"));
    }
    let main = calendar.main_mut().ok_or_else(|| invalid("@type"))?;
    let old_clock = clock_of(main, zones);
    let mut base = new.clone();
    base.retain(|name, _| name != RULE && name != OVERRIDES);
    write_entry(main, zones, &base)?;
    let clock = clock_of(main, zones).ok_or_else(|| invalid("start"))?;
    let old_clock = old_clock.as_ref().unwrap_or(&clock);
    let has_moved =
        clock.like.with_civil(DateTime::default()) != old_clock.like.with_civil(DateTime::default());
    if old.is_empty() && new.contains_key("recurrenceId") {
        main.set(Property::from_when(
            "RECURRENCE-ID",
            &recurrence_id(new).ok_or_else(|| invalid("recurrenceId"))?,
        ));
    }
    match new.get(RULE) {
        rule if rule == old.get(RULE) && !has_moved => {}
        Some(rule) => {
            let text = write_rule(rule, &clock.like, zones).filter(|_| main.get("RECURRENCE-ID").is_none());
            main.set_value("RRULE", text.ok_or_else(|| invalid(RULE))?);
        }
        None => main.remove("RRULE"),
    }
    let series = SeriesChange {
        zones,
        old_clock,
        clock: &clock,
        has_moved,
        old: &old,
        new,
        base,
    };
    let patches = series.patches()?;
    if main.get("RECURRENCE-ID").is_none() {
        series.write_dates(main, &patches)?;
    }
    series.write_overrides(calendar, &patches)?;
    calendar.add_missing_zones();
    Ok(())
}

fn recurrence_id(event: &JsObject) -> Option<When> {
    let time = parse_local(event.get("recurrenceId")?.as_str()?)?;
    Some(match event.get("recurrenceIdTimeZone") {
        Some(zone) if zone == "Etc/UTC" => When::Utc(time),
        Some(zone) => When::Zoned(time, zone.as_str()?.to_owned()),
        None if event.get("showWithoutTime").is_some_and(|it| it == true) => When::Date(time.date()),
        None => When::Floating(time),
    })
}

/// The patch of each overridden instance; `None` for an excluded one.
type Patches<'a> = BTreeMap<DateTime, Option<&'a JsObject>>;

struct SeriesChange<'a> {
    zones: &'a EventZones,
    old_clock: &'a StartZone<'a>,
    clock: &'a StartZone<'a>,
    /// Whether the start has changed its zone or form. All properties that name instances must then follow.
    has_moved: bool,
    old: &'a JsObject,
    new: &'a JsObject,
    /// The wanted Event (`new`) without its recurrence properties.
    base: JsObject,
}

impl<'a> SeriesChange<'a> {
    fn patches(&self) -> Result<Patches<'a>> {
        let Some(overrides) = self.new.get(OVERRIDES) else {
            return Ok(Patches::new());
        };
        let patches = overrides.as_object().and_then(|overrides| {
            let patches = overrides.iter().map(|(key, patch)| {
                let is_excluded = patch.get("excluded").is_some_and(|it| it == true);
                let id = self.clock.like.with_civil(parse_local(key)?).civil();
                Some((id, (!is_excluded).then_some(patch.as_object()?)))
            });
            patches.collect()
        });
        patches.ok_or_else(|| invalid(OVERRIDES))
    }

    fn old_patch(&self, id: DateTime) -> Option<&Value> {
        self.old.get(OVERRIDES)?.get(id.to_string())
    }

    /// Writes EXDATE, and RDATE for the instances that the rule does not generate.
    fn write_dates(&self, master: &mut Component, patches: &Patches<'_>) -> Result<()> {
        let mut listed = BTreeSet::new();
        master.properties.retain_mut(|line| {
            if !["EXDATE", "RDATE"].contains(&line.name()) {
                return true;
            }
            let kept = dates(line, self.zones).filter(|(_, when, length)| {
                let id = self.old_clock.local(when);
                let is_wanted = patches.get(&id).is_some_and(|patch| match (line.name(), patch) {
                    ("RDATE", Some(patch)) => length.is_none() || patch.contains_key("duration"),
                    (name, patch) => name == "EXDATE" && patch.is_none(),
                });
                is_wanted && !self.has_moved && listed.insert(id)
            });
            let kept = kept.map(|it| it.0).collect::<Vec<_>>().join(",");
            line.set_value(&kept);
            !kept.is_empty()
        });
        let mut rule_only = Component::calendar();
        let lines = ["DTSTART", "RRULE"].into_iter().flat_map(|name| master.all(name));
        rule_only
            .components
            .push(lines.cloned().fold(Component::new("VEVENT"), Component::with));
        let is_same_rule = !self.has_moved
            && ["start", RULE]
                .iter()
                .all(|it| self.old.get(*it) == self.new.get(*it));
        let mut budget = Budget::default();
        for (id, patch) in patches.iter().filter(|(id, _)| !listed.contains(id)) {
            let when = self.clock.like.with_civil(*id);
            let was_instance =
                is_same_rule && self.old_patch(*id).is_some_and(|it| it.get("excluded").is_none());
            if patch.is_none() {
                master.push(Property::from_when("EXDATE", &when));
            } else if !was_instance
                && calendar::instance(&rule_only, self.zones, self.zones.instant(&when), &mut budget)?
                    .is_none()
            {
                master.push(Property::from_when("RDATE", &when));
            }
        }
        Ok(())
    }

    /// Writes every override anew from the master and its patch, so that it follows the changes of the master.
    fn write_overrides(&self, calendar: &mut Component, patches: &Patches<'_>) -> Result<()> {
        let Some(main) = calendar
            .main()
            .filter(|_| calendar.entries().count() > 1 || !patches.is_empty())
        else {
            return Ok(());
        };
        let (mut template, main_id) = (main.clone(), main.when("RECURRENCE-ID"));
        template
            .properties
            .retain(|line| !["RRULE", "RDATE", "EXRULE", "EXDATE"].contains(&line.name()));
        if patches.values().flatten().count() * template.to_bytes().len() > MAX_WORK {
            return Err(CalendarError::TooLarge.into());
        }
        let mut written = BTreeSet::new();
        for mut entry in std::mem::take(&mut calendar.components) {
            if let Some(when) = entry
                .when("RECURRENCE-ID")
                .filter(|it| Some(it) != main_id.as_ref())
            {
                let id = self.old_clock.local(&when);
                let Some(Some(patch)) = patches.get(&id).filter(|_| written.insert(id)) else {
                    continue;
                };
                self.write_override(&mut entry, id, patch, self.has_moved && main_id.is_none())?;
            }
            calendar.components.push(entry);
        }
        for (id, patch) in patches.iter().filter(|(id, _)| !written.contains(id)) {
            // An unchanged instance that comes from a PERIOD in RDATE needs no override, because the PERIOD already states its
            // duration.
            let is_period = |patch: &JsObject| {
                !self.has_moved && self.old_patch(*id).and_then(Value::as_object) == Some(patch)
            };
            if let Some(patch) = patch.filter(|it| !it.is_empty() && !is_period(it)) {
                let mut entry = template.clone();
                self.write_override(&mut entry, *id, patch, true)?;
                calendar.components.push(entry);
            }
        }
        Ok(())
    }

    fn write_override(
        &self,
        entry: &mut Component,
        id: DateTime,
        patch: &JsObject,
        sets_id: bool,
    ) -> Result<()> {
        let mut wanted = self.base.clone();
        wanted.insert("start".into(), id.to_string().into());
        let is_allowed = |name: &String| !SHARED.contains(&name.as_str()) && !name.starts_with("recurrence");
        apply(&mut wanted, patch)
            .filter(|()| patch.keys().all(is_allowed))
            .ok_or_else(|| invalid(OVERRIDES))?;
        normalize(&mut wanted);
        // Other clients can give a single instance its own value of a shared property, which a patch cannot express. Keep such
        // values.
        let mut own = read_entry(entry, self.zones);
        for name in SHARED
            .iter()
            .filter(|it| self.old.get(**it) == self.new.get(**it))
        {
            put(&mut wanted, name, own.remove(*name));
        }
        if sets_id {
            entry.set(Property::from_when(
                "RECURRENCE-ID",
                &self.clock.like.with_civil(id),
            ));
        }
        write_entry(entry, self.zones, &wanted).map_err(|_| invalid(OVERRIDES))
    }
}
