//! A contact as a vCard. MS-ASCNTC
//!
//! A card has any number of lines with a property, and ActiveSync a fixed number of elements for them, here called slots. Lines
//! that get no slot are neither shown nor changed.

use base64ct::{Base64, Encoding};
use calendar::{Component, Property, When};
use jiff::{civil::Date, tz::TimeZone};

use super::{
    edit::{ItemContext, ItemEdit, ItemError, is_same_text},
    fields,
    times::{local, nearest_day, parse_time},
};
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
/// Slots of these types take no line of another type.
const SPECIAL: [&str; 5] = ["FAX", "PAGER", "X-ASSISTANT", "MAIN", "X-MMS"];
/// The property of each date in vCard 3.0 and in 4.0.
const DATES: [(Tag, [&str; 2]); 2] = [
    (c::Birthday, ["BDAY"; 2]),
    (c::Anniversary, ["X-ANNIVERSARY", "ANNIVERSARY"]),
];
/// Stands for an unknown year on Apple's devices.
const NO_YEAR: i16 = 1604;
const FILE_AS: &str = "X-EVOLUTION-FILE-AS";

pub(super) fn is_slot(tag: Tag) -> bool {
    SLOTS
        .iter()
        .flat_map(|(_, slots)| *slots)
        .any(|(_, tags)| tags.contains(&tag))
}

/// For each slot the place of its line in the card.
fn assign(card: &Component, name: &str, slots: &[ContactSlot]) -> Vec<Option<usize>> {
    let lines = card.properties.iter().enumerate();
    let mut lines: Vec<_> = lines
        .filter(|(_, line)| line.name() == name && !line.value().is_empty())
        .collect();
    let mut places = vec![None; slots.len()];
    // Lines of an unknown type, or with all slots of their type taken, get what is left.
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

/// The number of fields of a property's value, and the first that has an element.
fn layout(name: &str) -> Option<(usize, usize)> {
    match name {
        "N" => Some((5, 0)),
        "ORG" => Some((1, 0)),
        "ADR" => Some((7, 2)),
        _ => None,
    }
}

/// The texts of a slot's elements.
fn read(line: &Property, count: usize) -> Vec<String> {
    let mut values = match layout(line.name()) {
        Some((_, first)) => line.fields().into_iter().skip(first).collect(),
        None => vec![bare(line.name(), &line.text()).to_owned()],
    };
    values.resize(count, String::new());
    values
}

/// A value without what only one side writes.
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

pub(super) fn show(card: &Component, context: &ItemContext) -> Vec<Element> {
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
    // Phones make the name of its parts, which a card need not have.
    let full_name = card.text("FN").unwrap_or_default();
    let is_name = |it: &Element| [c::FirstName, c::LastName].contains(&it.tag) || it.text() == full_name;
    if !elements.iter().any(is_name) && card.text(FILE_AS).as_ref() != Some(&full_name) {
        elements.push(c::FirstName.text(&full_name));
    }
    elements.push(c::FileAs.text(card.text(FILE_AS).unwrap_or(full_name)));
    for (tag, names) in DATES {
        // As Exchange does: at this time, nearly all zones have the same day.
        elements.extend(date(card, names).map(|date| tag.text(format_args!("{date}T11:59:00.000Z"))));
    }
    elements.extend(
        card.all("PHOTO")
            .find_map(picture)
            .map(|data| c::Picture.text(data)),
    );
    elements.push(fields::list([c::Categories, c::Category], card, "CATEGORIES"));
    elements.push(fields::list([c::Children, c::Child], card, "X-CHILDREN"));
    elements.push(fields::body(card, "NOTE", context));
    elements
}

fn date(card: &Component, names: [&str; 2]) -> Option<Date> {
    let text = names.into_iter().find_map(|name| card.value(name))?;
    let digits = text.split('T').next()?.replace('-', "");
    let digits = if text.starts_with("--") {
        format!("{NO_YEAR}{digits}")
    } else {
        digits
    };
    Some(When::parse(&digits, None)?.civil().date())
}

/// The base64 of a picture that is in the card. One at a URL is never fetched.
fn picture(line: &Property) -> Option<String> {
    let data = match line.value().strip_prefix("data:") {
        Some(uri) => uri.split_once("base64")?.1.trim_start_matches(['\\', ',']),
        None => line.value(),
    };
    let data: String = data.split_whitespace().collect();
    Base64::decode_vec(&data)
        .is_ok_and(|octets| !octets.is_empty())
        .then_some(data)
}

pub(super) fn change(card: &mut Component, edit: &ItemEdit, context: &ItemContext) -> Result<(), ItemError> {
    let before = card.clone();
    let is_4 = card.is("VERSION", "4.0");
    for (name, slots) in SLOTS {
        if slots
            .iter()
            .flat_map(|(_, tags)| *tags)
            .any(|tag| edit.is_changed(*tag))
        {
            change_lines(card, name, slots, edit);
        }
    }
    for (tag, names) in DATES {
        change_date(card, edit, tag, names, is_4)?;
    }
    let sent: String = edit.text(c::Picture).split_whitespace().collect();
    if sent != edit.shown.text_of(c::Picture).unwrap_or_default() {
        let octets = Base64::decode_vec(&sent).map_err(|_| ItemError::Invalid(c::Picture))?;
        let kind = if octets.starts_with(b"\x89PNG") {
            "png"
        } else {
            "jpeg"
        };
        match (sent.is_empty(), is_4) {
            (true, _) => card.remove("PHOTO"),
            (_, true) => card.set(Property::new("PHOTO", format!("data:image/{kind};base64,{sent}"))),
            _ => card.set(
                Property::new("PHOTO", &sent)
                    .with_param("ENCODING", "b")
                    .with_param("TYPE", kind.to_uppercase()),
            ),
        }
    }
    fields::change_list(c::Categories, card, "CATEGORIES", edit);
    fields::change_list(c::Children, card, "X-CHILDREN", edit);
    fields::change_body(card, "NOTE", edit);
    if *card != before || edit.is_changed(c::FileAs) {
        change_names(card, &before, edit);
    }
    if *card != before {
        card.set(Property::from_when("REV", &When::utc(context.now)));
    }
    Ok(())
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
    unused.sort_by_key(|(.., place)| *place);
    let removed: Vec<_> = unused
        .iter()
        .rev()
        .map(|(.., place)| card.properties.remove(*place))
        .collect();
    // Apple's label of a line is another line of its group.
    let is_label_of =
        |line: &Property, gone: &Property| line.group().is_some() && line.group() == gone.group();
    card.properties.retain(|line| {
        !(line.name().starts_with("X-AB") && removed.iter().any(|gone| is_label_of(line, gone)))
    });
    for (_, types, values) in wanted {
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

/// A card needs FN, and in version 3.0 also N.
fn change_names(card: &mut Component, before: &Component, edit: &ItemEdit) {
    let is_company = before
        .get("ORG")
        .is_some_and(|org| org.fields().first() == before.text("FN").as_ref());
    let is_new = card.get("N") != before.get("N") || (is_company && edit.is_changed(c::CompanyName));
    if is_new || (card.get("FN").is_none() && card.get("N").is_none()) {
        let parts =
            [c::Title, c::FirstName, c::MiddleName, c::LastName, c::Suffix].map(|tag| edit.text(tag).trim());
        let name = Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(" ");
        let others =
            [c::CompanyName, c::FileAs, c::Email1Address, c::MobilePhoneNumber].map(|tag| edit.text(tag));
        let name = [name.as_str()]
            .into_iter()
            .chain(others)
            .find(|name| !name.is_empty());
        match card.get_mut("FN") {
            Some(line) => line.set_text(name.unwrap_or_default()),
            None => card.push(Property::from_text("FN", name.unwrap_or_default())),
        }
        if card.get("N").is_none() {
            card.push(Property::new("N", ";;;;"));
        }
    }
    if let Some(file_as) = edit.changed(c::FileAs) {
        let is_implied = card.text("FN").as_deref() == Some(file_as) && !card.is("N", ";;;;");
        card.set_text(FILE_AS, if is_implied { "" } else { file_as });
    }
}

/// A plain date: with a time, iOS drops it.
fn change_date(
    card: &mut Component,
    edit: &ItemEdit,
    tag: Tag,
    names: [&str; 2],
    is_4: bool,
) -> Result<(), ItemError> {
    let new = match edit.text(tag) {
        "" => None,
        text => Some(nearest_day(local(
            parse_time(text).ok_or(ItemError::Invalid(tag))?,
            &TimeZone::UTC,
        ))),
    };
    if !edit.is_changed(tag) || new == date(card, names) {
        return Ok(());
    }
    names.into_iter().for_each(|name| card.remove(name));
    let [name_3, name_4] = names;
    card.properties
        .extend(new.map(|date| match (is_4, date.year() == NO_YEAR) {
            (true, true) => Property::new(name_4, date.strftime("--%m%d").to_string()),
            (true, false) => Property::new(name_4, date.strftime("%Y%m%d").to_string()),
            (false, true) => Property::new(name_3, date.to_string()).with_param("X-APPLE-OMIT-YEAR", "1604"),
            (false, false) => Property::new(name_3, date.to_string()),
        }));
    Ok(())
}
