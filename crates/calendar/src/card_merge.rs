//! Merges two cards of one person. It works on lines, so that it also keeps those that only another program understands.

use std::collections::HashMap;

use crate::{CalendarError, Component, Property, Result, card_in_version_3};

/// The most lines of both cards together. It is limited because each line is compared with all others.
const MAX_LINES: usize = 1000;
/// The most lines that the second vCard of a merge may have. Adding one line may rewrite all the card's text, so this limit and the
/// limit on text size bound the work. Photos and the like are only moved, not rewritten.
const MAX_ADDED_LINES: usize = 200;
const MAX_TEXT_BYTES: usize = 64 << 10;
const MEDIA: [&str; 4] = ["PHOTO", "LOGO", "SOUND", "KEY"];
/// Values longer than this are compared literally, without normalising their spelling.
const MAX_NORMALIZED_BYTES: usize = 256;
/// Properties that describe the card itself, not the person.
const ABOUT_CARD: [&str; 6] = ["VERSION", "UID", "PRODID", "REV", "CREATED", "X-ABUID"];
/// Properties that a card may have at most once. RFC 6350 §6, RFC 6474 §2
const SINGLE: [&str; 7] = [
    "BDAY",
    "ANNIVERSARY",
    "GENDER",
    "KIND",
    "BIRTHPLACE",
    "DEATHDATE",
    "DEATHPLACE",
];
/// The vCard parameters that are ignored when looking for duplicates: two lines that differ only in these parameters count as equal.
const MINOR_PARAMS: [&str; 5] = ["TYPE", "PREF", "PROP-ID", "PID", "VALUE"];
/// Apple's property that holds the label for the other lines of its vCard group.
const LABEL: &str = "X-ABLABEL";
/// Apple's line with the country of the address in its group.
const COUNTRY: &str = "X-ABADR";

/// Merges the vCard `other` into `card`. A second name becomes a nickname, and a second birthday becomes a line in the NOTE property.
///
/// # Errors
/// Fails if the cards have too many lines, or too much text.
pub fn merge_cards(mut card: Component, mut other: Component) -> Result<Component> {
    if card.properties.len() + other.properties.len() > MAX_LINES
        || other.properties.len() > MAX_ADDED_LINES
        || text_bytes(&card) + text_bytes(&other) > MAX_TEXT_BYTES
    {
        return Err(CalendarError::TooLarge);
    }
    if card.value("VERSION") != other.value("VERSION") {
        card = card_in_version_3(&card.to_bytes()).unwrap_or(card);
        other = card_in_version_3(&other.to_bytes()).unwrap_or(other);
    }
    rename_groups(&card, &mut other);
    rename_ids(&card, &mut other);

    // The address or number that the card prefers stays the preferred one.
    for line in &mut other.properties {
        if card.get(line.name()).is_some() {
            remove_preference(line);
        }
    }

    for line in other.properties {
        let is_empty = line.value().trim_matches([';', ' ']).is_empty() && line.param("LABEL").is_none();
        if is_empty || ABOUT_CARD.contains(&line.name()) {
            continue;
        }
        match line.name() {
            "FN" => add_full_name(&mut card, line),
            "N" => add_name(&mut card, line),
            "NOTE" => add_note(&mut card, &line.text()),
            "CATEGORIES" => add_categories(&mut card, &line),
            _ => add_line(&mut card, line),
        }
    }
    card.components.extend(other.components);
    Ok(card)
}

fn text_bytes(card: &Component) -> usize {
    let mut bytes = 0;
    for line in &card.properties {
        bytes += line.name().len() + line.group().map_or(0, str::len);
        bytes += line
            .params()
            .map(|(name, value)| name.len() + value.len())
            .sum::<usize>();
        if !MEDIA.contains(&line.name()) {
            bytes += line.value().len();
        }
    }
    bytes
}

/// Both cards may have a group `item1`. The group of `other` gets a free name, or the name of an equal group of `card`.
fn rename_groups(card: &Component, other: &mut Component) {
    let mut names = HashMap::new();
    for line in &other.properties {
        if let Some(group) = line.group()
            && ![LABEL, COUNTRY].contains(&line.name())
            && let Some(known) = card.properties.iter().find(|known| is_same(known, line))
            && let Some(known_group) = known.group()
            && label(card, known_group) == label(other, group)
        {
            names.insert(group.to_owned(), known_group.to_owned());
        }
    }

    let taken = Vec::from_iter(
        card.properties
            .iter()
            .filter_map(Property::group)
            .map(str::to_lowercase),
    );
    let mut free = (1..=MAX_LINES)
        .map(|number| format!("item{number}"))
        .filter(|name| !taken.contains(name));
    for line in &mut other.properties {
        if let Some(group) = line.group() {
            let name = names
                .entry(group.to_owned())
                .or_insert_with(|| free.next().unwrap_or_default());
            *line = line.clone().with_group(name);
        }
    }
}

fn label<'c>(card: &'c Component, group: &str) -> Option<&'c str> {
    card.all(LABEL)
        .find(|line| line.group() == Some(group))
        .map(Property::value)
}

/// Both cards may use one PROP-ID for different lines. The JSPROP lines that refer to it follow the change. RFC 9555 §3.2.1
fn rename_ids(card: &Component, other: &mut Component) {
    let mut renamed = HashMap::new();
    for line in &other.properties {
        if let Some(id) = line.param("PROP-ID")
            && card
                .all(line.name())
                .any(|known| known.param("PROP-ID") == Some(id) && !is_same(known, line))
        {
            renamed.insert(id.to_owned(), format!("{id}-{}", card.properties.len()));
        }
    }

    for line in &mut other.properties {
        if let Some(id) = line.param("PROP-ID").and_then(|id| renamed.get(id)) {
            line.set_param("PROP-ID", id);
        }
        let pointer = line.param("JSPTR").unwrap_or_default().to_owned();
        let mut steps = Vec::from_iter(pointer.trim_start_matches('/').split('/'));
        if let Some(step) = steps.get_mut(1)
            && let Some(id) = renamed.get(*step)
        {
            *step = id.as_str();
            line.set_param("JSPTR", steps.join("/"));
        }
    }
}

fn remove_preference(line: &mut Property) {
    line.remove_param("PREF");
    let before = line.clone();
    line.remove_param("TYPE");
    for (name, value) in before.params() {
        if name == "TYPE" && !value.eq_ignore_ascii_case("PREF") {
            line.add_param(name, value);
        }
    }
}

/// Normalises a line's value, so that different spellings of one value compare equal.
fn normalized(line: &Property) -> String {
    let value = line.value().trim();
    match line.name() {
        "EMAIL" => value.to_lowercase(),
        "TEL" => value
            .trim_start_matches("tel:")
            .replace([' ', '-', '.', '/', '(', ')'], ""),
        "BDAY" | "ANNIVERSARY" => value.replace('-', ""),
        _ => value.trim_end_matches(';').to_owned(),
    }
}

fn is_same(known: &Property, line: &Property) -> bool {
    if known.name() != line.name() {
        return false;
    }
    let is_short = known.value().len().max(line.value().len()) <= MAX_NORMALIZED_BYTES;
    let has_same_value = known.value() == line.value() || (is_short && normalized(known) == normalized(line));
    has_same_value && major_params(known).eq(major_params(line))
}

fn major_params(line: &Property) -> impl Iterator<Item = (&str, &str)> {
    line.params().filter(|(name, _)| !MINOR_PARAMS.contains(name))
}

fn add_line(card: &mut Component, line: Property) {
    for known in &mut card.properties {
        let has_other_group =
            known.group().is_some() && line.group().is_some() && known.group() != line.group();
        if has_other_group || !is_same(known, &line) {
            continue;
        }

        for (name, value) in line.params() {
            if name == "TYPE" && !known.has_param(name, value) {
                known.add_param(name, value);
            }
        }
        if let Some(group) = line.group() {
            *known = known.clone().with_group(group);
        }
        return;
    }

    if !SINGLE.contains(&line.name()) {
        card.push(line);
    } else if card.value(line.name()).is_none_or(str::is_empty) {
        card.set(line);
    } else {
        add_note(card, &format!("{}: {}", line.name(), line.text()));
    }
}

fn add_full_name(card: &mut Component, line: Property) {
    let known = card.text("FN").unwrap_or_default();
    let name = line.text();
    if known.trim().is_empty() || is_address(card, &known) {
        card.set(line);
    } else if known.to_lowercase() != name.to_lowercase() && !is_address(card, &name) {
        add_line(card, Property::from_text("NICKNAME", name));
    }
}

/// Whether `name` is just an email address of the card. Programs use the address as the name of a contact that has none.
fn is_address(card: &Component, name: &str) -> bool {
    card.all("EMAIL")
        .any(|line| line.value().eq_ignore_ascii_case(name))
}

fn add_name(card: &mut Component, line: Property) {
    let known = card.get("N").map(Property::fields).unwrap_or_default();
    let mut parts = line.fields();
    if has_all_parts(&known, &parts) {
        return;
    }

    if has_all_parts(&parts, &known) {
        card.set(line);
    } else {
        parts.retain(|part| !part.is_empty());
        add_note(card, &parts.join(", "));
    }
}

fn has_all_parts(name: &[String], parts: &[String]) -> bool {
    let mut parts = parts.iter().enumerate();
    parts.all(|(place, part)| part.is_empty() || name.get(place) == Some(part))
}

/// Appends text to the card's note. A second NOTE is avoided, because most programs show only one.
fn add_note(card: &mut Component, text: &str) {
    let known = card.text("NOTE").unwrap_or_default();
    if !format!("\n{known}\n").contains(&format!("\n{text}\n")) {
        card.set_text("NOTE", format!("{known}\n{text}").trim_start());
    }
}

fn add_categories(card: &mut Component, line: &Property) {
    let mut all = Vec::from_iter(card.all("CATEGORIES").chain([line]).flat_map(Property::list));
    all.sort();
    all.dedup();
    card.set(Property::from_list("CATEGORIES", &all));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From lines between bars.
    fn card(lines: &str) -> Component {
        let text = format!("BEGIN:VCARD|VERSION:3.0|{lines}|END:VCARD|");
        Component::parse(text.replace('|', "\r\n").as_bytes()).unwrap()
    }

    #[test]
    fn only_media_may_be_large() {
        let long = "g".repeat(MAX_TEXT_BYTES);
        for lines in [
            format!("{long}.TEL:1"),
            format!("NOTE:{long}"),
            ["NOTE:a"; MAX_ADDED_LINES].join("|"),
        ] {
            assert!(matches!(
                merge_cards(card("TEL:1"), card(&lines)),
                Err(CalendarError::TooLarge)
            ));
        }
        merge_cards(card("TEL:1"), card(&format!("PHOTO:{long}"))).unwrap();
    }

    #[test]
    fn nothing_is_lost_or_doubled() {
        for (first, second, expected) in [
            ("UID:a", "UID:b|X-PET:Rex", "UID:a|X-PET:Rex"),
            ("TEL:+1 23", "TEL;TYPE=CELL:+1-23", "TEL;TYPE=CELL:+1 23"),
            ("EMAIL:a@x", "EMAIL;TYPE=pref:b@x", "EMAIL:a@x|EMAIL:b@x"),
            ("FN:Bob", "FN:Robert", "FN:Bob|NICKNAME:Robert"),
            ("FN:a@x|EMAIL:a@x", "FN:Ada", "FN:Ada|EMAIL:a@x"),
            ("N:Frey;;;;", "N:Frey;Tom;;;", "N:Frey;Tom;;;"),
            ("N:Frey;;;;", "N:Roth;;;;", "N:Frey;;;;|NOTE:Roth"),
            ("BDAY:1980-01-02", "BDAY:19800102", "BDAY:1980-01-02"),
            ("BDAY:1980|NOTE:a", "BDAY:1981", "BDAY:1980|NOTE:a\\nBDAY: 1981"),
            ("CATEGORIES:a,b", "CATEGORIES:c,b", "CATEGORIES:a,b,c"),
            (
                "TEL:1",
                "x.TEL:1|x.X-ABLABEL:Boat",
                "item1.TEL:1|item1.X-ABLABEL:Boat",
            ),
            (
                "item1.TEL:1|item1.X-ABLABEL:Boat",
                "item1.TEL:2|item1.X-ABLABEL:Boat",
                "item1.TEL:1|item1.X-ABLABEL:Boat|item2.TEL:2|item2.X-ABLABEL:Boat",
            ),
            (
                "TEL;PROP-ID=p:1",
                "TEL;PROP-ID=p:2|JSPROP;JSPTR=phones/p/x:1",
                "TEL;PROP-ID=p:1|TEL;PROP-ID=p-2:2|JSPROP;JSPTR=phones/p-2/x:1",
            ),
        ] {
            assert_eq!(merge_cards(card(first), card(second)).unwrap(), card(expected));
            assert_eq!(
                merge_cards(card(expected), card(expected)).unwrap(),
                card(expected)
            );
        }
    }
}
