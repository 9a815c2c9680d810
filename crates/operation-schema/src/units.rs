//! Values with units. They are numbers and strings in JSON; the `format` in their schema says how they are printed.

use std::{borrow::Cow, time::Duration};

use message::time::Timestamp;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Serialize, Serializer};
use serde_json::{Value, json};

/// A size in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Octets(pub u64);

/// A duration, in milliseconds in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Milliseconds(pub Duration);

/// A time, as in RFC 3339 in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Time(pub Timestamp);

/// A page of a longer list.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Page<T> {
    /// The items of this page.
    pub items: Vec<T>,
    /// The value of `after` for the next page; null on the last page.
    pub next: Option<String>,
}

/// The record of a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = describe_code)]
pub struct Receipt {
    /// Identifies the change in the audit log.
    pub id: String,
    /// When the change was requested.
    pub at: Time,
    /// What was changed.
    pub what: String,
    /// How many items were changed.
    pub touches: u64,
    /// The command that undoes the change; null if it cannot be undone.
    pub undo: Option<String>,
    /// Whether the change was only checked.
    pub dry_run: bool,
}

/// Adds `code` and `parameters` to the JSON schema of a receipt (the record of a change). The crate `runtime` adds these two members to
/// the JSON; a node of an older version sends neither.
fn describe_code(receipt: &mut Schema) {
    let Some(Value::Object(properties)) = receipt.get_mut("properties") else {
        return;
    };

    let code = json!({"description": "The operation that has made the change, such as `account_add`.", "type": "string"});
    let parameters = json!({
        "description": "The facts of the change: names, switches and numbers, but no secrets.",
        "type": "object",
        "additionalProperties": true,
    });
    properties.insert("code".to_owned(), code);
    properties.insert("parameters".to_owned(), parameters);
}

impl Serialize for Milliseconds {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match u64::try_from(self.0.as_micros()).unwrap_or(u64::MAX) {
            micros if micros.is_multiple_of(1000) => serializer.serialize_u64(micros / 1000),
            _ => serializer.serialize_f64(self.0.as_secs_f64() * 1000.0),
        }
    }
}

impl Serialize for Time {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl From<Duration> for Milliseconds {
    fn from(duration: Duration) -> Self {
        Self(duration)
    }
}

impl From<Timestamp> for Time {
    fn from(time: Timestamp) -> Self {
        Self(time)
    }
}

macro_rules! schema {
    ($type:ident, $json:literal, $format:literal) => {
        impl JsonSchema for $type {
            fn schema_name() -> Cow<'static, str> {
                stringify!($type).into()
            }

            fn inline_schema() -> bool {
                true
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!({"type": $json, "format": $format})
            }
        }
    };
}

schema!(Octets, "integer", "octets");
schema!(Milliseconds, "number", "milliseconds");
schema!(Time, "string", "date-time");
