//! Converts cards to version 3.0 (RFC 2426), which CardDAV requires and all clients read.

use crate::{Component, Property, card_name, mend};

/// The year that Apple's programs write for a date without one.
const NO_YEAR: &str = "1604";
/// Bytes at the beginning of a card in which its version is expected. In 4.0 it must be the second line.
const HEAD: usize = 64;

/// A stored card in version 3.0; `None` if it has that version.
///
/// Properties that only 4.0 has are kept, so that they survive an edit by the client.
pub fn card_in_version_3(data: &[u8]) -> Option<Component> {
    let head = data.get(..HEAD).unwrap_or(data);
    if memchr::memmem::find(head, b"\nVERSION:3.0").is_some()
        || Component::parse(data).ok()?.is("VERSION", "3.0")
    {
        return None;
    }

    let (mut card, _) = mend::read(data).ok()?;
    if card.is("VERSION", "4.0") {
        card.properties.iter_mut().for_each(downgrade);
        complete(&mut card);
    }
    Some(card)
}

/// Converts a card of version 2.1 whose backslashes were read by the rules of that version (RFC 2426 §5).
pub(crate) fn upgrade(card: &mut Component) {
    for property in &mut card.properties {
        property.octets = None;
        if property.has_param("ENCODING", "BASE64") || property.has_param("ENCODING", "b") {
            property.set_param("ENCODING", "b");
            property.set_value(property.value().replace([' ', '\t'], ""));
            continue;
        }
        property.remove_param("ENCODING");
        if property.has_param("VALUE", "URL") {
            property.set_param("VALUE", "uri");
        }

        // vCard 2.1 does not escape commas, so the value is escaped anew.
        let escaped = match property.name() {
            "N" | "ADR" | "ORG" => Property::from_fields("", &property.fields()),
            "FN" | "NOTE" | "TITLE" | "ROLE" | "LABEL" => Property::from_text("", property.text()),
            "GEO" => Property::new("", property.value().replace(',', ";")),
            _ => continue,
        };
        property.set_value(escaped.value());
    }

    // Drop the empty AGENT property that announces an embedded card. That card is converted to text below.
    card.properties
        .retain(|it| it.name() != "AGENT" || !it.value().trim().is_empty());
    for agent in std::mem::take(&mut card.components) {
        card.push(Property::from_text("AGENT", agent.to_text()));
    }
    complete(card);
}

/// Sets a vCard's VERSION to 3.0, and adds the properties FN and N if they are missing, because that version requires them.
fn complete(card: &mut Component) {
    card.set(Property::new("VERSION", "3.0"));
    if card.text("FN").is_none_or(|name| name.trim().is_empty()) {
        card.set(Property::from_text("FN", card_name(card)));
    }
    if card.get("N").is_none() {
        card.push(Property::new("N", ";;;;"));
    }
}

/// Writes a property of version 4.0 as Apple's programs do in 3.0 (RFC 6350, appendix A).
fn downgrade(property: &mut Property) {
    if property.param("PREF") == Some("1") {
        property.remove_param("PREF");
        property.add_param("TYPE", "pref");
    }

    let value = property.value().to_owned();
    match property.name() {
        "KIND" if value.eq_ignore_ascii_case("group") => {
            *property = Property::new("X-ADDRESSBOOKSERVER-KIND", "group")
        }
        "MEMBER" => *property = Property::new("X-ADDRESSBOOKSERVER-MEMBER", value),
        "TEL" => {
            property.remove_param("VALUE");
            property.set_value(without_scheme(&value, "tel:").unwrap_or(&value));
        }
        "GEO" => {
            if let Some(place) = without_scheme(&value, "geo:").and_then(|it| it.split(';').next()) {
                let numbers = Vec::from_iter(place.split(',').take(2).map(|it| it.trim_end_matches('\\')));
                property.remove_param("VALUE");
                property.set_value(numbers.join(";"));
            }
        }
        "PHOTO" | "LOGO" | "SOUND" | "KEY" => downgrade_media(property),
        "BDAY" => downgrade_date(property),
        _ => {}
    }
}

fn without_scheme<'a>(uri: &'a str, scheme: &str) -> Option<&'a str> {
    let (first, rest) = uri.split_at_checked(scheme.len())?;
    first.eq_ignore_ascii_case(scheme).then_some(rest)
}

fn downgrade_media(property: &mut Property) {
    let uri = property.text();
    let Some((media_type, data)) = without_scheme(&uri, "data:").and_then(|it| it.split_once(";base64,"))
    else {
        if property.param("ENCODING").is_none() && property.param("VALUE").is_none() {
            property.set_param("VALUE", "uri");
        }
        return;
    };

    property.remove_param("VALUE");
    property.remove_param("MEDIATYPE");
    property.set_param("ENCODING", "b");
    if let Some((_, format)) = media_type.split_once('/') {
        property.set_param("TYPE", format.to_ascii_uppercase());
    }
    property.set_value(data);
}

fn downgrade_date(property: &mut Property) {
    let value = property.value().trim();
    let has_no_year = value.starts_with("--");
    let year = if has_no_year { NO_YEAR } else { "" };
    let digits = format!("{year}{}", value.replace('-', ""));
    let Some(crate::When::Date(date)) = crate::When::parse(&digits, None) else {
        return;
    };

    property.remove_param("VALUE");
    property.set_value(date.to_string());
    if has_no_year {
        property.set_param("X-APPLE-OMIT-YEAR", NO_YEAR);
    }
}
