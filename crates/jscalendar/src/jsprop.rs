//! JSPROP lines (RFC 9555 §3.2.1), which store the JSON data that no other line can express.
//!
//! Other clients keep JSPROP lines without understanding them, so they must never hide a change of another line. A JSPROP therefore
//! only adds. It replaces an array, such as the components of a name, only as long as the lines give the array whose digest it names.

use calendar::{CalendarError, Component, Property};
use serde_json::Value;

use crate::{
    error::Result,
    json::{JsObject, digest, is_short, locate, pointer},
};

const REPLACED: &str = "X-JSREPLACES";
/// The most properties of one object. Each override of a series may have to remove them all.
const MAX_PROPERTIES: usize = 100;
/// JSON properties that a JSPROP line must not set, because the server acts on them. Only regular lines may.
const RESERVED: [&str; 16] = [
    "@type",
    "duration",
    "endTimeZone",
    "id",
    "method",
    "organizerCalendarAddress",
    "privacy",
    "recurrenceId",
    "recurrenceIdTimeZone",
    "recurrenceOverrides",
    "recurrenceRule",
    "start",
    "timeZone",
    "uid",
    "utcEnd",
    "utcStart",
];

/// Whether a JSPROP line must not set this pointer. Whole alerts are reserved, too, because the alerts in an invitation are removed.
fn is_reserved(pointer: &str) -> bool {
    let name = pointer.split('/').next().unwrap_or_default();
    RESERVED.contains(&name) || (name == "alerts" && pointer.matches('/').count() < 2)
}

fn fingerprint(value: &Value) -> String {
    format!("{:08x}", digest(&value.to_string()))
}

/// Adds the data of the JSPROP lines to `object`, which was read from the other lines.
pub(crate) fn read(component: &Component, mut object: JsObject) -> JsObject {
    for line in component.all("JSPROP") {
        let pointer = line.param("JSPTR").map(|it| it.trim_start_matches('/'));
        let pointer =
            pointer.filter(|it| !is_reserved(it) && (object.len() < MAX_PROPERTIES || it.contains('/')));
        let place = pointer.and_then(|pointer| locate(&mut object, pointer));
        let (Some((parent, name)), Ok(value)) = (place, serde_json::from_str::<Value>(&line.text())) else {
            continue;
        };
        match (parent.get_mut(&name), value) {
            (_, Value::Null) => {}
            // An invitation could name a blob of its recipient, which the reply would then contain.
            (_, value) if name == "blobId" || value.to_string().contains("\"blobId\":") => {}
            (None, value) => drop(parent.insert(name, value)),
            (Some(Value::Object(given)), Value::Object(added)) => {
                added
                    .into_iter()
                    .for_each(|(name, value)| _ = given.entry(name).or_insert(value));
            }
            // Let the JSPROP replace an array only if the array still has the fingerprint that the JSPROP names. Arrays from regular
            // lines have a few short members, so larger arrays are not fingerprinted.
            (Some(given), value)
                if is_short_array(given) && line.param(REPLACED) == Some(&fingerprint(given)) =>
            {
                *given = value;
            }
            _ => {}
        }
    }
    object
}

/// Whether a value is an array that is short enough to be fingerprinted. This bounds the work if many lines name the same array.
fn is_short_array(value: &Value) -> bool {
    let is_short = |part: &Value| {
        part.get("value")
            .or(part.get("name"))
            .and_then(Value::as_str)
            .is_some_and(|it| it.len() < 256)
    };
    value
        .as_array()
        .is_some_and(|list| list.len() < 32 && list.iter().all(is_short))
}

/// Writes JSPROP lines for the data that `wanted` has beyond `given`. `given` is the JSON that the other lines express.
pub(crate) fn write(component: &mut Component, given: &JsObject, wanted: &JsObject) -> Result<()> {
    if wanted.len() > MAX_PROPERTIES {
        return Err(CalendarError::TooLarge.into());
    }
    let mut lines = Vec::new();
    remainder(&[], given, wanted, &mut lines);
    if !component.all("JSPROP").eq(&lines) {
        component.remove("JSPROP");
        lines.into_iter().for_each(|line| component.push(line));
    }
    Ok(())
}

fn remainder(path: &[&str], given: &JsObject, wanted: &JsObject, lines: &mut Vec<Property>) {
    for (name, value) in wanted
        .iter()
        .filter(|(name, value)| given.get(*name) != Some(value))
    {
        let path = [path, &[name]].concat();
        let line = || Property::from_text("JSPROP", value.to_string()).with_param("JSPTR", pointer(&path));
        match (given.get(name), value) {
            _ if path.first().is_some_and(|name| RESERVED.contains(name)) => {}
            // An empty title or map is the same as none.
            (None, _)
                if path.len() == 1 && (value == "" || value.as_object().is_some_and(JsObject::is_empty)) => {}
            (None, _) => lines.push(line()),
            (Some(Value::Object(given)), Value::Object(wanted)) if is_short(&path) => {
                remainder(&path, given, wanted, lines);
            }
            (Some(given @ Value::Array(_)), _) => lines.push(line().with_param(REPLACED, fingerprint(given))),
            _ => {}
        }
    }
}
