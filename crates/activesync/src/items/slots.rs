//! Names, numbers and addresses of a contact.
//!
//! A card has any number of lines with a property, and ActiveSync a fixed number of elements for them, here called slots. Lines
//! that get no slot are neither shown nor changed.

use calendar::{Component, Property};

use super::edit::{ItemEdit, is_same_text};
use crate::{
    Element, Tag,
    tags::{contacts as c, contacts2 as c2},
};

/// The values of TYPE that a line must have for a slot, and the slot's elements: one, or one for each field of the value.
type ContactSlot = (&'static [&'static str], &'static [Tag]);

/// The slots of each property. A line gets the first one whose types it has.
#[rustfmt::skip]
const SLOTS: &[(&str, &[ContactSlot])] = &[
    ("N", &[(&[], &[c::LastName, c::FirstName, c::MiddleName, c::Title, c::Suffix])]),
    ("ORG", &[(&[], &[c::CompanyName, c::Department])]),
    ("EMAIL", &[(&[], &[c::Email1Address]), (&[], &[c::Email2Address]), (&[], &[c::Email3Address])]),
    ("TEL", &[
        (&["HOME", "FAX"], &[c::HomeFaxNumber]), (&["WORK", "FAX"], &[c::BusinessFaxNumber]),
        (&["PAGER"], &[c::PagerNumber]), (&["X-ASSISTANT"], &[c::AssistantPhoneNumber]),
        (&["MAIN"], &[c2::CompanyMainPhone]), (&["X-MMS"], &[c2::MMS]), (&["CELL"], &[c::MobilePhoneNumber]),
        (&["HOME"], &[c::HomePhoneNumber]), (&["WORK"], &[c::BusinessPhoneNumber]),
        (&["HOME"], &[c::Home2PhoneNumber]), (&["WORK"], &[c::Business2PhoneNumber]),
        (&["CAR"], &[c::CarPhoneNumber]), (&["X-RADIO"], &[c::RadioPhoneNumber]),
    ]),
    ("ADR", &[
        (&["HOME"], &[c::HomeAddressStreet, c::HomeAddressCity, c::HomeAddressState, c::HomeAddressPostalCode,
            c::HomeAddressCountry]),
        (&["WORK"], &[c::BusinessAddressStreet, c::BusinessAddressCity, c::BusinessAddressState,
            c::BusinessAddressPostalCode, c::BusinessAddressCountry]),
        (&[], &[c::OtherAddressStreet, c::OtherAddressCity, c::OtherAddressState, c::OtherAddressPostalCode,
            c::OtherAddressCountry]),
    ]),
    ("IMPP", &[(&[], &[c2::IMAddress]), (&[], &[c2::IMAddress2]), (&[], &[c2::IMAddress3])]),
    ("TITLE", &[(&[], &[c::JobTitle])]),
    ("URL", &[(&[], &[c::WebPage])]),
    ("NICKNAME", &[(&[], &[c2::NickName])]),
    ("X-PHONETIC-FIRST-NAME", &[(&[], &[c::YomiFirstName])]),
    ("X-PHONETIC-LAST-NAME", &[(&[], &[c::YomiLastName])]),
    ("X-PHONETIC-ORG", &[(&[], &[c::YomiCompanyName])]),
    ("X-SPOUSE", &[(&[], &[c::Spouse])]),
    ("X-ASSISTANT", &[(&[], &[c::AssistantName])]),
    ("X-MANAGER", &[(&[], &[c2::ManagerName])]),
    ("X-OFFICE", &[(&[], &[c::OfficeLocation])]),
    ("X-CUSTOMER-ID", &[(&[], &[c2::CustomerId])]),
    ("X-GOVERNMENT-ID", &[(&[], &[c2::GovernmentId])]),
    ("X-ACCOUNT-NAME", &[(&[], &[c2::AccountName])]),
];
/// A slot with one of these TYPE values takes only lines of that type.
const SPECIAL: [&str; 5] = ["FAX", "PAGER", "X-ASSISTANT", "MAIN", "X-MMS"];

pub(super) fn is_slot(tag: Tag) -> bool {
    SLOTS
        .iter()
        .flat_map(|(_, slots)| *slots)
        .any(|(_, tags)| tags.contains(&tag))
}

/// For each slot, the index of the card's line that is shown in it.
fn assign(card: &Component, name: &str, slots: &[ContactSlot]) -> Vec<Option<usize>> {
    let lines = card.properties.iter().enumerate();
    let mut lines: Vec<_> = lines
        .filter(|(_, line)| line.name() == name && !line.value().is_empty())
        .collect();
    let mut places = vec![None; slots.len()];
    // Lines of an unknown type, or with all slots of their type taken, get the remaining slots in a second pass.
    for is_strict in [true, false] {
        lines.retain(|(place, line)| {
            let has = |kind: &&str| line.has_param("TYPE", kind);
            let own = slots
                .iter()
                .map(|(types, _)| *types)
                .find(|types| types.iter().all(has));
            let fits = |types: &[&str]| match (is_strict, has(&"FAX")) {
                (true, _) => own == Some(types),
                (false, true) => types.contains(&"FAX"),
                (false, false) => !types.iter().any(|kind| SPECIAL.contains(kind)),
            };
            let free = slots
                .iter()
                .zip(&mut places)
                .find(|((types, _), taken)| taken.is_none() && fits(types));
            free.map(|(_, taken)| *taken = Some(*place)).is_none()
        });
    }
    places
}

/// The number of fields in a structured property's value, and the index of the first field that has an ActiveSync element.
fn layout(name: &str) -> Option<(usize, usize)> {
    match name {
        "N" => Some((5, 0)),
        "ORG" => Some((1, 0)),
        "ADR" => Some((7, 2)),
        _ => None,
    }
}

/// Splits a vCard property into `count` texts, one for each ActiveSync element that shows a part of the property.
fn read(line: &Property, count: usize) -> Vec<String> {
    let mut values = match layout(line.name()) {
        Some((_, first)) => line.fields().into_iter().skip(first).collect(),
        None => vec![bare(line.name(), &line.text()).to_owned()],
    };
    values.resize(count, String::new());
    values
}

/// The value without the decoration that only the client or only vCard writes: a display name around an email address, `tel:` or
/// `im:`.
fn bare<'a>(name: &str, text: &'a str) -> &'a str {
    let inner = match name {
        "EMAIL" => text
            .rsplit_once('<')
            .and_then(|(_, rest)| rest.trim_end().strip_suffix('>')),
        "TEL" => text.strip_prefix("tel:"),
        "IMPP" => text.strip_prefix("im:"),
        _ => None,
    };
    inner.unwrap_or(text)
}

fn write(line: &mut Property, values: &[String]) {
    let Some((count, first)) = layout(line.name()) else {
        let text = values.concat();
        line.remove_param("VALUE");
        return match line.name() {
            "IMPP" if !text.contains(':') => line.set_value(format!("im:{text}")),
            "IMPP" | "URL" => line.set_value(text.replace('\\', "%5C")),
            _ => line.set_text(&text),
        };
    };
    // Fields that stay keep their escapes, since a comma without one separates values.
    let mut is_escaped = false;
    let raw = line.value().split(|character| {
        let is_end = character == ';' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        is_end
    });
    let mut fields: Vec<String> = raw.map(str::to_owned).collect();
    let used = values
        .iter()
        .rposition(|value| !value.is_empty())
        .map_or(0, |last| first + last + 1);
    fields.resize(fields.len().max(count).max(used), String::new());
    for ((field, old), new) in fields
        .iter_mut()
        .skip(first)
        .zip(read(line, values.len()))
        .zip(values)
    {
        if !is_same_text(&old, new) {
            Property::from_text("N", new).value().clone_into(field);
        }
    }
    line.set_value(fields.join(";"));
}

pub(super) fn show(card: &Component) -> Vec<Element> {
    let mut elements = Vec::new();
    for (name, slots) in SLOTS {
        for ((_, tags), place) in slots.iter().zip(assign(card, name, slots)) {
            let values = place
                .and_then(|place| card.properties.get(place))
                .map(|line| read(line, tags.len()));
            let values = tags.iter().zip(values.unwrap_or_default());
            elements.extend(
                values
                    .filter(|(_, text)| !text.trim().is_empty())
                    .map(|(tag, text)| tag.text(text)),
            );
        }
    }
    elements
}

pub(super) fn change(card: &mut Component, edit: &ItemEdit) {
    for (name, slots) in SLOTS {
        if slots
            .iter()
            .flat_map(|(_, tags)| *tags)
            .any(|tag| edit.is_changed(*tag))
        {
            change_lines(card, name, slots, edit);
        }
    }
}

/// Gives the slots of a property their new values. A value that moves to another slot keeps its line.
fn change_lines(card: &mut Component, name: &str, slots: &[ContactSlot], edit: &ItemEdit) {
    let text = |tag: &Tag| bare(name, edit.text(*tag).trim()).replace("\r\n", "\n");
    let wanted = slots
        .iter()
        .enumerate()
        .map(|(slot, (types, tags))| (slot, *types, Vec::from_iter(tags.iter().map(text))));
    let mut wanted: Vec<_> = wanted
        .filter(|(.., values)| values.iter().any(|it| !it.is_empty()))
        .collect();
    let assigned = assign(card, name, slots).into_iter().zip(slots).enumerate();
    let mut unused: Vec<_> = assigned
        .filter_map(|(slot, (place, (types, _)))| Some((slot, *types, place?)))
        .collect();
    for (needs_slot, needs_value) in [(true, true), (false, true), (true, false)] {
        wanted.retain(|(slot, types, values)| {
            let is_equal = |line: &Property| {
                read(line, values.len())
                    .iter()
                    .zip(values)
                    .all(|(a, b)| is_same_text(a, b))
            };
            let found = unused.iter().position(|(own, _, place)| {
                (!needs_slot || own == slot)
                    && (!needs_value || card.properties.get(*place).is_some_and(is_equal))
            });
            let Some((_, old_types, place)) = found.map(|found| unused.remove(found)) else {
                return true;
            };
            if let Some(line) = card.properties.get_mut(place) {
                change_types(line, old_types, types);
                if !needs_value {
                    write(line, values);
                }
            }
            false
        });
    }
    // Do not remove a vCard line that the client was never shown, such as an address that is only a post office box.
    unused.retain(|(slot, _, place)| {
        let shown = card.properties.get(*place).zip(slots.get(*slot));
        shown.is_some_and(|(line, (_, tags))| read(line, tags.len()).iter().any(|it| !it.trim().is_empty()))
    });
    unused.sort_by_key(|(.., place)| *place);
    let removed: Vec<_> = unused
        .iter()
        .rev()
        .map(|(.., place)| card.properties.remove(*place))
        .collect();
    // Apple stores the label of a line as another line of the same vCard group.
    let is_label_of =
        |line: &Property, gone: &Property| line.group().is_some() && line.group() == gone.group();
    card.properties.retain(|line| {
        !(line.name().starts_with("X-AB") && removed.iter().any(|gone| is_label_of(line, gone)))
    });
    for (_, types, values) in wanted {
        // Skip a value that the vCard already has: the client may have added it in one ActiveSync field (slot), while the server shows
        // it in an earlier field.
        let is_it = |line: &Property| {
            read(line, values.len()) == values && types.iter().all(|kind| line.has_param("TYPE", kind))
        };
        if card.all(name).any(is_it) {
            continue;
        }
        let mut line = Property::new(name, "");
        change_types(&mut line, &[], types);
        write(&mut line, &values);
        card.push(line);
    }
}

fn change_types(line: &mut Property, old: &[&str], new: &[&str]) {
    if old == new {
        return;
    }
    let types = line
        .params()
        .filter(|(name, _)| *name == "TYPE")
        .map(|(_, kind)| kind);
    let is_replaced = |kind: &&str| old.iter().chain(new).any(|it| it.eq_ignore_ascii_case(kind));
    let kept: Vec<String> = types
        .filter(|kind| !is_replaced(kind))
        .map(str::to_owned)
        .collect();
    line.remove_param("TYPE");
    new.iter()
        .copied()
        .chain(kept.iter().map(String::as_str))
        .for_each(|kind| line.add_param("TYPE", kind));
}
