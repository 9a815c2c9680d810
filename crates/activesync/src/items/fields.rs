//! What several classes have in common: bodies, categories, sensitivity, reminders and time stamps.

use calendar::{Component, Length, Property, When};
use search::html_to_text;

use super::edit::{ItemContext, ItemEdit, is_same_text};
use crate::{BodyType, Element, Tag, tags::base};

/// The HTML form of a description, as Outlook writes it. MS-OXCICAL
const HTML: &str = "X-ALT-DESC";

pub(super) fn text(tag: Tag, entry: &Component, name: &str) -> Element {
    tag.text(entry.text(name).unwrap_or_default())
}

pub(super) fn change_text(tag: Tag, entry: &mut Component, name: &str, edit: &ItemEdit) {
    if let Some(text) = edit.changed(tag) {
        entry.set_text(name, text);
    }
}

pub(super) fn body(entry: &Component, name: &str, context: &ItemContext) -> Element {
    let text = entry.text(name).unwrap_or_default();
    let html = context
        .options
        .size(BodyType::Html)
        .and_then(|_| entry.text(HTML));
    // Other programs change the plain text and leave the HTML as it was, so the HTML is used only if it still matches the text.
    match html.filter(|html| is_text_of(html, &text)) {
        Some(html) => context
            .options
            .body(BodyType::Html, html.clone().into_bytes(), html.len()),
        None => context.options.text_body(&text),
    }
}

pub(super) fn change_body(entry: &mut Component, name: &str, edit: &ItemEdit) {
    let Some(body) = edit.sent.child(base::Body) else {
        return;
    };
    let Some(data) = body
        .text_of(base::Data)
        .or(body.children().is_empty().then_some(""))
    else {
        return;
    };
    let shown = edit.shown.child(base::Body);
    let is_as_shown = shown
        .and_then(|it| it.text_of(base::Data))
        .is_some_and(|it| is_same_text(it, data));
    let text = body_text(body).or(data.is_empty().then(String::new));
    let Some(text) = text.filter(|_| !is_as_shown && body.flag(base::Truncated) != Some(true)) else {
        return;
    };
    let is_format_change = is_html(body) && shown.is_some_and(is_html);
    if !is_format_change && is_same_text(&text, &entry.text(name).unwrap_or_default()) {
        return;
    }
    entry.set_text(name, &text);
    // Thunderbird keeps its HTML in this parameter, and would go on showing it.
    entry.all_mut(name).for_each(|line| line.remove_param("ALTREP"));
    entry.remove(HTML);
    if is_html(body) && !text.is_empty() {
        entry.push(Property::from_text(HTML, data).with_param("FMTTYPE", "text/html"));
    }
}

fn is_html(body: &Element) -> bool {
    body.number(base::Type) == Some(BodyType::Html as u8)
}

/// The text of a client's `Body`, unless that is RTF.
pub fn body_text(body: &Element) -> Option<String> {
    let data = body
        .text_of(base::Data)
        .filter(|_| body.number(base::Type) != Some(3_u8))?;
    Some(if is_html(body) {
        html_to_text(data)
    } else {
        data.replace("\r\n", "\n")
    })
}

/// Whether `text` is the plain-text form of `html`. White space does not count: each program lays out lines and tables in its own
/// way.
fn is_text_of(html: &str, text: &str) -> bool {
    let visible = |text: &str| text.replace(char::is_whitespace, "");
    visible(&html_to_text(html)) == visible(text)
}

/// All values of a property with a list, such as CATEGORIES.
pub(super) fn list([outer, inner]: [Tag; 2], entry: &Component, name: &str) -> Element {
    let values = entry.all(name).flat_map(Property::list);
    outer.with(
        values
            .filter(|value| !value.trim().is_empty())
            .map(|value| inner.text(value)),
    )
}

pub(super) fn change_list(outer: Tag, entry: &mut Component, name: &str, edit: &ItemEdit) {
    if !edit.is_changed(outer) {
        return;
    }
    match edit.value(outer) {
        Some(list) => entry.set(Property::from_list(
            name,
            &Vec::from_iter(list.children().iter().map(Element::text)),
        )),
        None => entry.remove(name),
    }
}

pub(super) fn sensitivity(tag: Tag, entry: &Component) -> Element {
    tag.text(
        match entry.value("CLASS").map(str::to_ascii_uppercase).as_deref() {
            None | Some("PUBLIC") => 0,
            Some("CONFIDENTIAL") => 3,
            // An unknown value of CLASS is treated as PRIVATE. RFC 5545 §3.8.1.3
            Some(_) => 2,
        },
    )
}

pub(super) fn change_sensitivity(tag: Tag, entry: &mut Component, edit: &ItemEdit) {
    match edit.changed_number(tag, 0) {
        Some(0) => entry.set_value("CLASS", "PUBLIC"),
        Some(3) => entry.set_value("CLASS", "CONFIDENTIAL"),
        Some(_) => entry.set_value("CLASS", "PRIVATE"),
        None => {}
    }
}

/// The alarms that a device raises itself: the index of each among the entry's components, and its time.
pub(super) fn alarms(
    entry: &Component,
    start: Option<i64>,
    end: Option<i64>,
) -> impl Iterator<Item = (usize, i64)> {
    entry
        .components
        .iter()
        .enumerate()
        .filter_map(move |(place, alarm)| {
            let is_local = alarm.is("ACTION", "DISPLAY") || alarm.is("ACTION", "AUDIO");
            let trigger = alarm.get("TRIGGER").filter(|_| is_local)?;
            let base = if trigger.has_param("RELATED", "END") {
                end
            } else {
                start
            };
            let time = match Length::parse(trigger.value()) {
                Some(length) => base?.checked_add(length.total_seconds())?,
                None => super::times::parse_time(trigger.value())?,
            };
            Some((place, time))
        })
}

/// Changes, adds or removes the one alarm that the client knows.
pub(super) fn set_alarm(entry: &mut Component, place: Option<usize>, trigger: Option<Property>) {
    match (place.and_then(|place| entry.components.get_mut(place)), trigger) {
        (Some(alarm), Some(trigger)) => alarm.set(trigger),
        (None, Some(trigger)) => entry.components.push(
            Component::new("VALARM")
                .with(Property::new("ACTION", "DISPLAY"))
                .with(Property::new("DESCRIPTION", "Reminder"))
                .with(trigger),
        ),
        (_, None) => drop(place.map(|place| entry.components.remove(place))),
    }
}

/// If `entry` differs from `before`, sets its LAST-MODIFIED to the current time, and its DTSTAMP too unless somebody else organizes it.
pub(super) fn stamp(entry: &mut Component, before: &Component, context: &ItemContext) {
    if entry == before {
        return;
    }
    let now = When::utc(context.now);
    entry.set(Property::from_when("LAST-MODIFIED", &now));
    // The organizer's DTSTAMP decides whether the next update is newer. RFC 5546 §2.1.5
    if !context.is_invited(entry) {
        entry.set(Property::from_when("DTSTAMP", &now));
    }
}
