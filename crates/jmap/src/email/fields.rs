//! Writes header fields from their parsed forms. No value can end its field or add another. RFC 8621 §4.1.2

use message::{
    EmailAddress,
    ascii::ascii_identifier,
    compose::{display_name, encoded_words, text_field},
};
use serde::Deserialize;
use serde_json::Value;
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::header::{HeaderForm, HeaderProperty, is_special, quoted, zone};
use crate::{JmapError, JsonObject};

/// The longest line in bytes, CRLF excluded. RFC 5322 §2.1.1
const MAX_LINE: usize = 998;

#[derive(Deserialize)]
struct DraftAddress {
    name: Option<String>,
    email: Option<String>,
}

#[derive(Deserialize)]
struct AddressGroup {
    name: Option<String>,
    addresses: Vec<DraftAddress>,
}

/// Header fields, at most one property for each name.
#[derive(Default)]
pub(super) struct DraftHeader(Vec<(String, String)>);

impl DraftHeader {
    /// Collects the header properties of an object. Fails if one of the properties is no header field. `parse` knows their names.
    pub(super) fn of(
        object: &JsonObject,
        parse: impl Fn(&str) -> Option<HeaderProperty<'_>>,
    ) -> Result<Self, JmapError> {
        let mut header = Self::default();
        for (name, value) in object.iter().filter(|(_, value)| !value.is_null()) {
            let invalid = |why| JmapError::invalid_property(name, why);
            let property = parse(name).ok_or_else(|| invalid("this property cannot be set"))?;
            let values = match value {
                Value::Array(values) if property.is_all => values.as_slice(),
                _ if property.is_all => return Err(invalid("expected an array")),
                value => std::slice::from_ref(value),
            };
            let fields = values
                .iter()
                .map(|value| field(property.field, property.form, value));
            let fields = Option::<String>::from_iter(fields);
            let fields = fields.ok_or_else(|| invalid("the value is not valid for this header field"))?;
            header.add(name, property.field, fields)?;
        }
        Ok(header)
    }

    /// Adds the whole fields that a property stands for.
    pub(super) fn add(&mut self, property: &str, name: &str, fields: String) -> Result<(), JmapError> {
        if self.has(name) {
            return Err(JmapError::invalid_property(
                property,
                format!("another property sets {name}, too"),
            ));
        }
        self.0
            .extend((!fields.is_empty()).then(|| (name.to_owned(), fields)));
        Ok(())
    }

    /// Adds a field whose value is written as it is.
    pub(super) fn add_raw(&mut self, property: &str, name: &str, value: &str) -> Result<(), JmapError> {
        let field = checked(format!("{name}: {value}\r\n"));
        let invalid = || JmapError::invalid_property(property, "the value does not fit into a header field");
        self.add(property, name, field.ok_or_else(invalid)?)
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| name.as_str())
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.names().any(|other| other.eq_ignore_ascii_case(name))
    }

    /// Removes a field and returns its unfolded value.
    pub(super) fn take(&mut self, name: &str) -> Option<String> {
        let position = self.names().position(|other| other.eq_ignore_ascii_case(name))?;
        let (_, field) = self.0.remove(position);
        Some(field.split_once(':')?.1.replace("\r\n", "").trim().to_owned())
    }

    pub(super) fn text(&self) -> String {
        self.0.iter().map(|(_, fields)| fields.as_str()).collect()
    }
}

/// Formats a whole header field from its parsed form. An empty list gives no field.
fn field(name: &str, form: HeaderForm, value: &Value) -> Option<String> {
    let bracketed = |item: &Value| {
        let is_unfit = |it: char| it.is_whitespace() || it.is_control() || matches!(it, '<' | '>');
        let item = item
            .as_str()
            .filter(|item| !item.is_empty() && !item.contains(is_unfit))?;
        Some(format!("<{}>", ascii_identifier(item)))
    };
    let list = |item: &dyn Fn(&Value) -> Option<String>, separator| {
        let items: Vec<_> = value.as_array()?.iter().map(item).collect::<Option<_>>()?;
        let items = Vec::from_iter(items.into_iter().filter(|item| !item.is_empty()));
        match items.is_empty() {
            true => Some(String::new()),
            false => checked(format!("{name}: {}\r\n", items.join(separator))),
        }
    };
    match form {
        HeaderForm::Raw => checked(format!("{name}:{}\r\n", value.as_str()?)),
        HeaderForm::Text => match line(value.as_str()?)? {
            // Text with `=?` would be mistaken for an encoded word (RFC 2047), so it is encoded itself.
            text if text.contains("=?") => checked(format!("{name}: {}\r\n", encoded_words(text))),
            text => checked(text_field(name, text)),
        },
        HeaderForm::Addresses => list(&|item| DraftAddress::deserialize(item).ok()?.write(), ",\r\n "),
        HeaderForm::GroupedAddresses => list(&|item| AddressGroup::deserialize(item).ok()?.write(), ",\r\n "),
        HeaderForm::MessageIds => list(&bracketed, "\r\n "),
        HeaderForm::Urls => list(&bracketed, ",\r\n "),
        HeaderForm::Date => Some(format!("{name}: {}\r\n", date(value.as_str()?)?)),
    }
}

/// Returns the text if it is exactly one well-formed header field: each further line is folded and not blank, and none is too long.
fn checked(field: String) -> Option<String> {
    let mut lines = field.strip_suffix("\r\n")?.split("\r\n").enumerate();
    let is_valid = lines.all(|(index, line)| {
        let is_folded = line.starts_with([' ', '\t']) && !line.trim_ascii().is_empty();
        line.len() <= MAX_LINE && !line.contains(['\r', '\n', '\0']) && (index == 0 || is_folded)
    });
    is_valid.then_some(field)
}

fn line(text: &str) -> Option<&str> {
    (!text.contains(|it: char| it.is_control() && it != '\t')).then_some(text.trim())
}

impl DraftAddress {
    /// Formats the address for a header. A draft may have text that is not a valid address yet. That is quoted, so that it cannot be
    /// read as several addresses. RFC 8621 §4.1.2.3
    fn write(&self) -> Option<String> {
        let name = display_name(line(self.name.as_deref().unwrap_or_default())?);
        let email = line(self.email.as_deref().unwrap_or_default())?;
        // Write the domain in ASCII (punycode), so that the message reaches servers without SMTPUTF8.
        if !email.is_ascii()
            && let Ok(address) = EmailAddress::parse_utf8(email)
            && !address.needs_utf8()
        {
            return Some(format!("{name}<{address}>"));
        }

        let is_plain = !email.starts_with('@') && email.splitn(2, '@').all(|half| !half.contains(is_special));
        match is_plain || EmailAddress::parse_utf8(email).is_ok() {
            true => Some(format!("{name}<{email}>")),
            false => Some(format!("{name}<{}>", quoted(email))),
        }
    }
}

impl AddressGroup {
    fn write(&self) -> Option<String> {
        let addresses: Vec<_> = self
            .addresses
            .iter()
            .map(DraftAddress::write)
            .collect::<Option<_>>()?;
        Some(match line(self.name.as_deref().unwrap_or_default())? {
            "" => addresses.join(",\r\n "),
            name => format!("{}: {};", display_name(name), addresses.join(",\r\n ")),
        })
    }
}

/// Converts an RFC 3339 date to the format of RFC 5322 §3.3, in the same time zone.
fn date(text: &str) -> Option<String> {
    let date = OffsetDateTime::parse(text, &Rfc3339)
        .ok()
        .filter(|date| date.year() >= 1900)?;
    let (weekday, month) = (date.weekday().to_string(), date.month().to_string());
    let (day, year, (hour, minute, second)) = (date.day(), date.year(), date.to_hms());
    let zone = zone(date.offset(), "");
    Some(format!(
        "{weekday:.3}, {day:02} {month:.3} {year} {hour:02}:{minute:02}:{second:02} {zone}"
    ))
}
