//! A contact as a vCard. MS-ASCNTC

use base64ct::{Base64, Encoding};
use calendar::{Component, Property, When};
use jiff::{civil::Date, tz::TimeZone};

use super::{
    edit::{ItemContext, ItemEdit, ItemError},
    fields, slots,
    times::{local, nearest_day, parse_time},
};
use crate::{Element, Tag, tags::contacts as c};

/// The tag of each date of a contact, with the name of its property in vCard 3.0 and in 4.0.
const DATES: [(Tag, [&str; 2]); 2] = [
    (c::Birthday, ["BDAY"; 2]),
    (c::Anniversary, ["X-ANNIVERSARY", "ANNIVERSARY"]),
];
/// The year that Apple's devices write for a date whose year is unknown.
const NO_YEAR: i16 = 1604;
const FILE_AS: &str = "X-EVOLUTION-FILE-AS";

pub(super) fn show(card: &Component, context: &ItemContext) -> Vec<Element> {
    let mut elements = slots::show(card);
    // Phones build the displayed name from first and last name, but a card may have only the full name (FN).
    let full_name = card.text("FN").unwrap_or_default();
    let is_name = |it: &Element| [c::FirstName, c::LastName].contains(&it.tag) || it.text() == full_name;
    if !elements.iter().any(is_name) && card.text(FILE_AS).as_ref() != Some(&full_name) {
        elements.push(c::FirstName.text(&full_name));
    }
    elements.push(c::FileAs.text(card.text(FILE_AS).unwrap_or(full_name)));
    for (tag, names) in DATES {
        // Dates are sent with the time 11:59 UTC, as Exchange does: nearly all time zones then have the same day.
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

/// The base64 of a picture that is in the card. A picture at a URL is never fetched.
fn picture(line: &Property) -> Option<String> {
    // A phone sends the picture back with each change, so it must fit into a request. A picture that is not sent stays in the card.
    if line.value().len() > crate::wbxml::MAX_OCTETS * 3 / 4 {
        return None;
    }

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
    slots::change(card, edit);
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

/// Updates the name properties after a client's edit. A card needs FN, and in version 3.0 also N.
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

/// Applies a client's change of a birthday or anniversary. It is stored as a plain date, because iOS drops a date with a time.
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
