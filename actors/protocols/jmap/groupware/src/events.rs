//! What JMAP adds to an Event of JSCalendar, for reading and for writing.

use calendar::{
    Component, Zones,
    jiff::{Timestamp, tz::TimeZone},
    named_zone,
};
use groupware::{Collection, TIME_ZONE, scheduling::calendar_account};
use jmap::{JmapError, JsonObject, MethodArguments};
use jmap_server::JmapCall;
use message::EmailAddress;
use serde_json::{Value, json};

use crate::error::{Result, invalid};

/// The longest period, in days, over which instances or busy times are computed.
pub(crate) const MAX_DAYS: i64 = 400;
const ORGANIZER: &str = "organizerCalendarAddress";
const OVERRIDES: &str = "recurrenceOverrides";
/// Properties that are refused, because they are not supported or belong to JSCalendar 1.0. They would be stored without having any
/// effect.
const REFUSED: [&str; 7] = [
    "method",
    "isDraft",
    "hideAttendees",
    "recurrenceRules",
    "excludedRecurrenceRules",
    "replyTo",
    "timeZones",
];
/// The per-user properties of an event. Changing them does not raise `sequence`.
const PERSONAL: [&str; 7] = [
    "sequence",
    "updated",
    "keywords",
    "color",
    "freeBusyStatus",
    "useDefaultAlerts",
    "alerts",
];

pub(crate) fn utc_text(instant: i64) -> Value {
    Timestamp::from_second(instant)
        .ok()
        .map(|it| it.to_string())
        .into()
}

pub(crate) fn utc_argument(args: &mut MethodArguments, name: &str) -> Result<Option<i64>> {
    let parse = |text: String| text.parse::<Timestamp>().map(Timestamp::as_second);
    let instant = args.take(name)?.map(parse).transpose();
    Ok(instant.map_err(|_| JmapError::invalid_arguments(format!("{name} is not a time in UTC")))?)
}

pub(crate) fn zone_argument(args: &mut MethodArguments) -> Result<TimeZone> {
    let zone = args
        .take::<String>("timeZone")?
        .map_or(Some(TimeZone::UTC), |name| named_zone(&name));
    Ok(zone.ok_or_else(|| JmapError::invalid_arguments("the time zone is not known"))?)
}

/// The name of the zone that a calendar has for floating times.
pub(crate) fn calendar_zone(calendar: &Collection) -> Option<String> {
    let zone = Zones::first(&Component::parse(calendar.property(TIME_ZONE)?.as_bytes()).ok()?)?;
    zone.iana_name()
        .filter(|it| named_zone(it).is_some())
        .map(str::to_owned)
}

pub(crate) fn mail_address(uri: &Value) -> Option<EmailAddress> {
    let (_, address) = uri
        .as_str()?
        .split_once(':')
        .filter(|it| it.0.eq_ignore_ascii_case("mailto"))?;
    EmailAddress::parse_utf8(address).ok()
}

fn is_owner(call: &JmapCall, uri: &Value) -> bool {
    mail_address(uri).is_some_and(|it| calendar_account(&call.directory(), &it) == Some(call.account))
}

pub(crate) fn is_origin(call: &JmapCall, event: &JsonObject) -> bool {
    event.get(ORGANIZER).is_none_or(|it| is_owner(call, it))
}

pub(crate) fn add_period(event: &mut JsonObject, floating: &TimeZone) {
    if let Ok((start, end)) = jscalendar::event_period(event, floating) {
        event.extend([
            ("utcStart".into(), utc_text(start)),
            ("utcEnd".into(), utc_text(end)),
        ]);
    }
}

/// The further arguments of `CalendarEvent/get`.
pub(crate) struct EventSelection {
    pub zone: TimeZone,
    overrides: (Option<i64>, Option<i64>),
    reduces_participants: bool,
}

impl EventSelection {
    pub(crate) fn parse(args: &mut MethodArguments) -> Result<Self> {
        Ok(Self {
            zone: zone_argument(args)?,
            overrides: (
                utc_argument(args, "recurrenceOverridesAfter")?,
                utc_argument(args, "recurrenceOverridesBefore")?,
            ),
            reduces_participants: args.flag("reduceParticipants")?,
        })
    }

    pub(crate) fn apply(&self, call: &JmapCall, event: &mut JsonObject) {
        let is_shown = |it: &Value| {
            it.pointer("/roles/owner").is_some() || is_owner(call, &it["calendarAddress"]) || it.is_null()
        };
        let mut hidden = std::collections::HashSet::new();
        if let Some(Value::Object(all)) = event
            .get_mut("participants")
            .filter(|_| self.reduces_participants)
        {
            all.retain(|id, it| is_shown(it) || !hidden.insert(id.clone()));
        }
        let zone = event
            .get("timeZone")
            .and_then(|it| named_zone(it.as_str()?))
            .unwrap_or(self.zone.clone());
        let Some(Value::Object(overrides)) = event.get_mut(OVERRIDES) else {
            return;
        };
        let range = self.overrides.0.unwrap_or(i64::MIN)..self.overrides.1.unwrap_or(i64::MAX);
        let instant = |id: &str| Some(zone.to_timestamp(id.parse().ok()?).ok()?.as_second());
        overrides.retain(|id, _| instant(id).is_none_or(|it| range.contains(&it)));
        for patch in overrides
            .values_mut()
            .filter_map(Value::as_object_mut)
            .filter(|_| self.reduces_participants)
        {
            patch.retain(
                |pointer, value| match (&*Vec::from_iter(pointer.split('/')), value) {
                    (["participants"], Value::Object(all)) => {
                        all.retain(|_, it| is_shown(it));
                        true
                    }
                    (["participants", id], value) => !hidden.contains(*id) && is_shown(value),
                    (["participants", id, ..], _) => !hidden.contains(*id),
                    _ => true,
                },
            );
        }
    }
}

/// Checks an event that is to be stored in a calendar, and sets what the server must set. `old` is empty for a new one.
pub(crate) fn complete(
    call: &JmapCall,
    calendar: &Collection,
    old: &JsonObject,
    new: &mut JsonObject,
) -> Result<()> {
    for flag in ["isDraft", "hideAttendees", "useDefaultAlerts", "showWithoutTime"] {
        if new.get(flag).is_some_and(|it| it == false) {
            new.remove(flag);
        }
    }
    if let Some(name) = REFUSED
        .iter()
        .find(|it| new.contains_key(**it) && new.get(**it) != old.get(**it))
    {
        return Err(invalid(name, "it is not supported"));
    }
    if !call.is_own() && new.get("privacy").is_some_and(|it| it != "public") {
        return Err(invalid(
            "privacy",
            "only the owner of a calendar can have private events in it",
        ));
    }
    for (utc, local) in [("utcStart", "start"), ("utcEnd", "duration")] {
        if new.contains_key(utc) && new.get(local) != old.get(local) {
            return Err(invalid(utc, &format!("it cannot be set together with {local}")));
        }
    }
    jscalendar::set_event_period(new, calendar_zone(calendar).as_deref().unwrap_or("Etc/UTC"))?;
    if addresses(new).next().is_some() && !new.contains_key(ORGANIZER) {
        let own = addresses(new).find(|it| is_owner(call, it)).cloned();
        let own = own.or_else(|| Some(format!("mailto:{}", call.directory().address(call.account)?).into()));
        new.insert(ORGANIZER.into(), own.ok_or(JmapError::not_found())?);
    }
    let now = utc_text(call.now().as_secs().cast_signed());
    if old.is_empty() {
        let given = new
            .get("created")
            .filter(|it| it.as_str() <= now.as_str())
            .cloned();
        new.insert("created".into(), given.unwrap_or(now.clone()));
        new.entry("updated").or_insert(now.clone());
    }
    if is_origin(call, new) && old != new {
        let mut names = old
            .keys()
            .chain(new.keys())
            .filter(|it| !PERSONAL.contains(&it.as_str()));
        let is_revised = !old.is_empty() && names.any(|it| old.get(it) != new.get(it));
        let [before, given] = [old, &*new].map(|it| it.get("sequence").and_then(Value::as_u64).unwrap_or(0));
        if is_revised && given <= before {
            // The largest INTEGER of iCalendar cannot be raised. RFC 5545 §3.3.8
            let next = i32::try_from(before + 1).unwrap_or(i32::MAX);
            new.insert("sequence".into(), json!(next));
        }
        new.insert("updated".into(), now);
    }
    Ok(())
}

fn addresses(event: &JsonObject) -> impl Iterator<Item = &Value> {
    let participants = event
        .get("participants")
        .and_then(Value::as_object)
        .into_iter()
        .flatten();
    participants.filter_map(|(_, it)| it.get("calendarAddress"))
}

/// Checks that mail can reach all who are told about a change.
pub(crate) fn check_recipients(call: &JmapCall, event: &JsonObject) -> Result<()> {
    let is_reachable = |uri: &Value| mail_address(uri).is_some();
    let participants = event
        .get("participants")
        .and_then(Value::as_object)
        .into_iter()
        .flatten();
    // Apple's servers name people by `urn:uuid:`, with the address beside it.
    let mut recipients = participants
        .filter(|(_, it)| it.get("email").is_none())
        .filter_map(|(_, it)| it.get("calendarAddress"));
    match is_origin(call, event) && !recipients.all(is_reachable) {
        true => Err(JmapError::new("noSupportedScheduleMethods")
            .because("only mailto: is supported")
            .into()),
        false => Ok(()),
    }
}
