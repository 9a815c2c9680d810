//! One VEVENT as an Event of JSCalendar, without its recurrence.

use calendar::{Component, Length, Property};
use serde_json::{Value, json};

use crate::{
    entries::{EntryLine, read_entries, read_links, unique_id, wanted_entries},
    error::{Result, invalid},
    field::{
        LineEditor,
        LineField::{self, Constant, Content, Custom, Param, Params},
        LineSyntax, SingleLine,
        ValueFormat::{Flag, Instant, Number, Text, Token, Uri, Words},
        read_singles, resource,
    },
    json::{JsObject, digest, filled, keys_of, put, string},
    jsprop,
    times::{EventZones, read_times, write_times},
};

const SYNTAX: LineSyntax = LineSyntax::Calendar;
const RELATIONS: (&str, &str) = ("RELATED-TO", "RELTYPE");
const ORGANIZER: &str = "organizerCalendarAddress";

#[rustfmt::skip]
const SINGLES: &[SingleLine] = &[
    ("uid", "UID", Text),
    ("title", "SUMMARY", Text),
    ("description", "DESCRIPTION", Text),
    ("created", "CREATED", Instant),
    ("updated", "DTSTAMP", Instant),
    ("sequence", "SEQUENCE", Number(i32::MAX as u64)),
    ("priority", "PRIORITY", Number(9)),
    ("color", "COLOR", Text),
    ("privacy", "CLASS", Words(&[("PUBLIC", "public"), ("PRIVATE", "private"), ("CONFIDENTIAL", "secret")])),
    ("freeBusyStatus", "TRANSP", Words(&[("OPAQUE", "busy"), ("TRANSPARENT", "free")])),
    ("status", "STATUS", Words(&[("CONFIRMED", "confirmed"), ("TENTATIVE", "tentative"), ("CANCELLED", "cancelled")])),
    (ORGANIZER, "ORGANIZER", Uri),
];

const NAME: LineField = Param("name", "CN", Text);
const CONTENT_TYPE: LineField = Param("contentType", "FMTTYPE", Text);
/// The participant roles of iCalendar and JSCalendar, in the order of their precedence.
#[rustfmt::skip]
const ROLES: [(&str, &str); 4] = [
    ("CHAIR", "chair"), ("REQ-PARTICIPANT", "required"), ("OPT-PARTICIPANT", "optional"), ("NON-PARTICIPANT", "informational"),
];

#[rustfmt::skip]
const ENTRIES: &[EntryLine] = &[
    ("locations", "LOCATION", &[Content("name", Text)]),
    ("virtualLocations", "CONFERENCE", &[
        Custom("uri", |line| Content("uri", Uri).read(line), |line, uri, syntax| {
            line.set_param("VALUE", "URI");
            Content("uri", Uri).write(line, uri, syntax)
        }),
        Param("name", "LABEL", Text),
        Params("features", "FEATURE", &[
            ("AUDIO", "audio"), ("CHAT", "chat"), ("FEED", "feed"), ("MODERATOR", "moderator"), ("PHONE", "phone"),
            ("SCREEN", "screen"), ("VIDEO", "video"),
        ]),
    ]),
    ("links", "ATTACH", &[
        resource("href"), Constant("rel", "enclosure"), CONTENT_TYPE, Param("title", "FILENAME", Text),
        Param("size", "SIZE", Number(u64::MAX)),
    ]),
    ("links", "IMAGE", &[resource("href"), Constant("rel", "icon"), CONTENT_TYPE]),
    ("links", "URL", &[Content("href", Uri)]),
    ("participants", "ATTENDEE", &[
        Content("calendarAddress", Uri), NAME, Param("email", "EMAIL", Text),
        Param("kind", "CUTYPE", Words(&[
            ("INDIVIDUAL", "individual"), ("GROUP", "group"), ("ROOM", "location"), ("RESOURCE", "resource"),
        ])),
        Custom("roles", |line| Params("roles", "ROLE", &ROLES).read(line), write_role),
        Param("participationStatus", "PARTSTAT", Token), Param("expectReply", "RSVP", Flag),
        Params("delegatedTo", "DELEGATED-TO", &[]), Params("delegatedFrom", "DELEGATED-FROM", &[]),
        Params("memberOf", "MEMBER", &[]),
    ]),
];

const ALERT: &[SingleLine] = &[
    (
        "action",
        "ACTION",
        Words(&[("DISPLAY", "display"), ("EMAIL", "email")]),
    ),
    ("acknowledged", "ACKNOWLEDGED", Instant),
];

/// The Event of a master or an override.
pub(crate) fn read_entry(entry: &Component, zones: &EventZones) -> JsObject {
    jsprop::read(entry, read_lines(entry, zones))
}

fn read_lines(entry: &Component, zones: &EventZones) -> JsObject {
    let mut object =
        JsObject::from_iter([("@type".into(), "Event".into()), ("version".into(), "2.0".into())]);
    read_singles(entry, SINGLES, &mut object);
    if entry.is_private() {
        object.entry("privacy").or_insert_with(|| "private".into());
    }
    read_times(entry, zones, &mut object);
    read_entries(entry, ENTRIES, SYNTAX, &mut object);
    read_links(entry, RELATIONS, &mut object);
    read_owner(entry, &mut object);
    put(&mut object, "alerts", filled(read_alerts(entry).0));
    object
}

/// Changes a master or an override so that it corresponds to the JSCalendar Event `new`.
pub(crate) fn write_entry(entry: &mut Component, zones: &EventZones, new: &JsObject) -> Result<()> {
    let old = &read_entry(entry, zones);
    // An organizer who does not attend has no ATTENDEE.
    let owner = owner_of(new).filter(|(_, participant)| {
        let attends = |it: &Value| {
            ["participationStatus", "expectReply"]
                .iter()
                .any(|name| it.get(name).is_some())
        };
        let has_line = entry
            .all("ATTENDEE")
            .any(|line| is_address(participant, line.value()));
        participant.get("roles") == Some(&json!({ "owner": true })) && !attends(participant) && !has_line
    });
    let mut attendees = new.clone();
    if let (Some((id, _)), Some(Value::Object(all))) = (owner, attendees.get_mut("participants")) {
        all.remove(id);
    }
    let mut editor = LineEditor {
        component: entry,
        old,
        new: &attendees,
        syntax: SYNTAX,
    };
    editor.write_singles(SINGLES)?;
    if editor.changes("description") {
        // Remove the formatted copies of the description, or Outlook and others would go on showing the old text.
        ["X-ALT-DESC", "STYLED-DESCRIPTION"]
            .into_iter()
            .for_each(|name| editor.component.remove(name));
        editor
            .component
            .all_mut("DESCRIPTION")
            .for_each(|line| line.remove_param("ALTREP"));
    }
    write_times(&mut editor, zones)?;
    editor.write_entries(ENTRIES)?;
    editor.write_keywords()?;
    editor.write_relations(RELATIONS)?;
    write_alerts(&mut editor)?;
    if let (Some((id, participant)), Some(line)) = (owner_of(new), entry.get_mut("ORGANIZER")) {
        let before = owner_of(old);
        if before.and_then(|it| it.1.get("name")) != participant.get("name") {
            NAME.write(line, participant.get("name"), SYNTAX)
                .ok_or_else(|| invalid("participants"))?;
        }
        if owner.is_some() && (line.param("JSID").is_some() || SYNTAX.implied_id(line) != *id) {
            line.set_param("JSID", id);
        }
    }
    jsprop::write(entry, &read_lines(entry, zones), new)
}

fn is_address(participant: &Value, address: &str) -> bool {
    let own = participant.get("calendarAddress").and_then(Value::as_str);
    own.is_some_and(|own| own.eq_ignore_ascii_case(address.trim()))
}

/// The participant who is the organizer.
fn owner_of(event: &JsObject) -> Option<(&String, &Value)> {
    let (address, participants) = (string(event, ORGANIZER)?, event.get("participants")?.as_object()?);
    participants.iter().find(|(_, it)| is_address(it, address))
}

fn read_owner(entry: &Component, object: &mut JsObject) -> Option<()> {
    let (line, address) = (entry.get("ORGANIZER")?, object.get(ORGANIZER)?.clone());
    let attendee = owner_of(object).map(|(id, _)| id.clone());
    let participants = object
        .entry("participants")
        .or_insert_with(|| json!({}))
        .as_object_mut()?;
    let id =
        attendee.unwrap_or_else(|| unique_id(line.param("JSID"), || SYNTAX.implied_id(line), participants));
    let owner = participants
        .entry(id)
        .or_insert_with(|| json!({ "calendarAddress": address }))
        .as_object_mut()?;
    if let Some(name) = NAME.read(line) {
        owner.entry("name").or_insert(name);
    }
    let roles = owner
        .entry("roles")
        .or_insert_with(|| json!({}))
        .as_object_mut()?;
    roles.insert("owner".into(), true.into()).map(drop)
}

fn write_role(line: &mut Property, roles: Option<&Value>, _: LineSyntax) -> Option<()> {
    let roles = keys_of(roles)?;
    match ROLES.iter().find(|role| roles.contains(&role.1)) {
        Some(role) => line.set_param("ROLE", role.0),
        None => line.remove_param("ROLE"),
    }
    Some(())
}

fn read_trigger(line: &Property) -> Option<Value> {
    let Some(offset) = Length::parse(line.value()) else {
        return Some(json!({ "@type": "AbsoluteTrigger", "when": Content("when", Instant).read(line)? }));
    };
    let mut trigger = JsObject::from_iter([("offset".into(), offset.to_string().into())]);
    put(
        &mut trigger,
        "relativeTo",
        line.has_param("RELATED", "END").then(|| "end".into()),
    );
    Some(trigger.into())
}

fn write_trigger(trigger: &Value) -> Option<Property> {
    if let Some(when) = trigger.get("when") {
        return Some(Property::new("TRIGGER", Instant.write(when)?).with_param("VALUE", "DATE-TIME"));
    }
    let line = Property::new(
        "TRIGGER",
        Length::parse(trigger.get("offset")?.as_str()?)?.to_string(),
    );
    match trigger.get("relativeTo").map_or(Some("start"), Value::as_str)? {
        "start" => Some(line),
        "end" => Some(line.with_param("RELATED", "END")),
        _ => None,
    }
}

/// The alerts, and for each subcomponent the id of its alert, if it is one.
fn read_alerts(entry: &Component) -> (JsObject, Vec<Option<String>>) {
    let mut alerts = JsObject::new();
    let ids = entry.components.iter().map(|alarm| {
        // Apple's clients write ACTION:NONE for an event that has no alarm.
        let line = alarm
            .get("TRIGGER")
            .filter(|_| alarm.name() == "VALARM" && !alarm.is("ACTION", "NONE"))?;
        let mut alert = JsObject::from_iter([("trigger".into(), read_trigger(line)?)]);
        read_singles(alarm, ALERT, &mut alert);
        let id = unique_id(alarm.value("JSID"), || implied_alert_id(alarm), &alerts);
        alerts.insert(id.clone(), alert.into());
        Some(id)
    });
    let ids = ids.collect();
    (alerts, ids)
}

fn implied_alert_id(alarm: &Component) -> String {
    format!(
        "{:08x}",
        digest(alarm.value("UID").or(alarm.value("TRIGGER")).unwrap_or_default())
    )
}

fn write_alerts(editor: &mut LineEditor<'_>) -> Result<()> {
    if !editor.changes("alerts") {
        return Ok(());
    }
    let (wanted, (old, ids)) = (wanted_entries(editor, "alerts")?, read_alerts(editor.component));
    let existing = std::mem::take(&mut editor.component.components)
        .into_iter()
        .zip(ids);
    let added = wanted.keys().filter(|id| !old.contains_key(*id)).map(|id| {
        let alarm = Component::new("VALARM").with(Property::new("DESCRIPTION", "Reminder"));
        (alarm, Some(id.clone()))
    });
    for (mut alarm, id) in existing.chain(added) {
        if let Some(id) = id {
            let Some(Value::Object(new)) = wanted.get(&id) else {
                continue;
            };
            let none = JsObject::new();
            let old = old.get(&id).and_then(Value::as_object).unwrap_or(&none);
            let editor = LineEditor {
                component: &mut alarm,
                old,
                new,
                syntax: SYNTAX,
            };
            write_alert(editor, &id).ok_or_else(|| invalid("alerts"))?;
        }
        editor.component.components.push(alarm);
    }
    Ok(())
}

fn write_alert(mut editor: LineEditor<'_>, id: &str) -> Option<()> {
    editor.write_singles(ALERT).ok()?;
    let trigger = write_trigger(editor.new.get("trigger")?)?;
    if editor.changes("trigger") {
        editor.component.set(trigger);
    }
    let alarm = editor.component;
    if alarm.get("ACTION").is_none() {
        alarm.set_value("ACTION", "DISPLAY");
    }
    if alarm.is("ACTION", "EMAIL") && alarm.get("SUMMARY").is_none() {
        alarm.set_value("SUMMARY", "Reminder");
    }
    if alarm.get("JSID").is_some() || implied_alert_id(alarm) != id {
        alarm.set_value("JSID", id);
    }
    Some(())
}
