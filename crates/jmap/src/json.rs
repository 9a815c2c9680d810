//! I-JSON (RFC 7493) within limits, and the data types of RFC 8620 §1.

use std::{cell::Cell, fmt};

use message::Timestamp;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

/// An object of JSON.
pub type JsonObject = serde_json::Map<String, Value>;

/// The deepest nesting of arrays and objects in a request.
const MAX_DEPTH: usize = 64;
/// The most JSON values in a request. A value that takes two bytes in the text takes forty times as much in memory.
const MAX_VALUES: usize = 200_000;
/// What [`json_size`] counts for each value, besides its text.
pub(crate) const VALUE_SIZE: usize = 32;

/// Parses a text that a client has sent.
///
/// # Errors
/// Fails if the text is not I-JSON, or exceeds a limit.
pub fn parse_json(text: &[u8]) -> serde_json::Result<Value> {
    let (mut parser, values) = (serde_json::Deserializer::from_slice(text), &Cell::new(0));
    let value = BoundedValue { depth: 0, values }.deserialize(&mut parser)?;
    parser.end().map(|()| value)
}

#[derive(Clone, Copy)]
struct BoundedValue<'c> {
    depth: usize,
    values: &'c Cell<usize>,
}

impl<'de> DeserializeSeed<'de> for BoundedValue<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(mut self, parser: D) -> Result<Value, D::Error> {
        self.depth += 1;
        if self.depth > MAX_DEPTH || self.values.replace(self.values.get() + 1) >= MAX_VALUES {
            let why = format_args!("more than {MAX_DEPTH} levels or {MAX_VALUES} values");
            return Err(Error::custom(why));
        }
        parser.deserialize_any(self)
    }
}

macro_rules! scalars {
    ($($method:ident: $type:ty),+) => {$(
        fn $method<E>(self, value: $type) -> Result<Value, E> {
            Ok(value.into())
        }
    )+};
}

impl<'de> Visitor<'de> for BoundedValue<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    scalars!(visit_bool: bool, visit_i64: i64, visit_u64: u64, visit_f64: f64, visit_str: &str);

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        std::iter::from_fn(|| items.next_element_seed(self).transpose()).collect()
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Value, A::Error> {
        let mut object = JsonObject::new();
        while let Some(name) = members.next_key::<String>()? {
            // Refuse serde_json's private member names: when such a value is converted, its string is parsed as JSON without these
            // limits.
            let is_reserved = name.starts_with("$serde_json::");
            if is_reserved || object.insert(name, members.next_value_seed(self)?).is_some() {
                return Err(Error::custom("a name is reserved or occurs twice"));
            }
        }
        Ok(object.into())
    }
}

/// A measure of what a value takes in memory and in a response, in octets.
pub fn json_size(value: &Value) -> usize {
    let content = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(json_size).sum(),
        Value::Object(members) => members.iter().map(|(name, it)| name.len() + json_size(it)).sum(),
        _ => 0,
    };
    VALUE_SIZE + content
}

/// The segments of a JSON pointer without its first slash. RFC 6901
pub(crate) fn segments(pointer: &str) -> impl Iterator<Item = String> {
    let unescape = |segment: &str| segment.replace("~1", "/").replace("~0", "~");
    pointer.split('/').map(unescape)
}

/// Whether a text has the syntax of an id. RFC 8620 §1.2
pub fn is_id(text: &str) -> bool {
    let is_allowed = |octet: u8| octet.is_ascii_alphanumeric() || b"-_".contains(&octet);
    (1..=255).contains(&text.len()) && text.bytes().all(is_allowed)
}

/// A `UTCDate` in whole seconds. RFC 8620 §1.4
pub fn utc_date(at: Timestamp) -> String {
    at.rfc3339()
}

/// Parses a `UTCDate`. A date before 1970 becomes the beginning of that year.
pub fn parse_utc_date(text: &str) -> Option<Timestamp> {
    let (year, rest) = text.split_at_checked(4).filter(|_| text.ends_with('Z'))?;
    if year.bytes().all(|digit| digit.is_ascii_digit()) && year < "1970" {
        return Timestamp::parse_rfc3339(&format!("2000{rest}")).map(|_| Timestamp::EPOCH);
    }
    Timestamp::parse_rfc3339(text)
}
