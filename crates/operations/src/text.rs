//! The text of an answer, made from its JSON and its schema.

use std::{fmt::Write as _, time::Duration};

use serde_json::{Map, Value};
use unicode_width::UnicodeWidthStr as _;

use crate::{command::not_null, table};

/// How an answer is printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Style {
    /// For a program or a file: rows without headings, and with tabs between cells.
    Plain,
    /// For a terminal.
    Terminal {
        /// Its width.
        width: usize,
        /// Whether it shows colours.
        colour: bool,
    },
}

/// Marks a type whose items are printed as a list of fields, because they are too long for a table.
pub const RECORDS: &str = "x-records";

/// Names the only field of a type that is printed, with its line breaks and tabs, so that it can be saved as a file.
pub const DOCUMENT: &str = "x-document";

/// Marks a field that is for programs, and is left out of the text.
const JSON_ONLY: &str = "x-json-only";

/// The text of an answer with this schema.
#[must_use]
pub fn answer(value: &Value, schema: &Value, style: Style) -> String {
    let schema = not_null(schema);
    if let Some(text) = schema[DOCUMENT].as_str().and_then(|field| value[field].as_str()) {
        let line = |line: &str| line.split('\t').map(printable).collect::<Vec<_>>().join("\t") + "\n";
        return text.lines().map(line).collect();
    }
    match value {
        Value::Null => String::new(),
        Value::Array(items) => list(items, &schema["items"], style),
        Value::Object(fields) => object(fields, schema, style),
        other => format!("{}\n", cell(other, schema)),
    }
}

fn list(items: &[Value], schema: &Value, style: Style) -> String {
    let schema = not_null(schema);
    if schema["properties"].is_null() {
        return items
            .iter()
            .map(|item| format!("{}\n", cell(item, schema)))
            .collect();
    }
    if schema[RECORDS] == true {
        let records: Vec<String> = items.iter().map(|item| answer(item, schema, style)).collect();
        return records.join("\n");
    }
    match style {
        Style::Plain => table::plain(items, schema),
        Style::Terminal { width, colour } => table::fitted(items, schema, width, colour),
    }
}

/// Prints values first, then tables, then the receipt of a change.
fn object(fields: &Map<String, Value>, schema: &Value, style: Style) -> String {
    let properties = &schema["properties"];
    let is_complex = |name: &str, value: &Value| {
        let schema = not_null(&properties[name]);
        value.is_object() || !not_null(&schema["items"])["properties"].is_null()
    };
    let mut text = String::new();
    let shown = || {
        fields
            .iter()
            .filter(|(name, _)| properties[name].get(JSON_ONLY).is_none())
    };
    let simple: Vec<(&String, &Value)> = shown()
        .filter(|(name, value)| !is_complex(name, value) && !is_left_out(name, value))
        .collect();
    let width = simple.iter().map(|(name, _)| name.width()).max().unwrap_or(0);
    for (name, value) in simple {
        let schema = not_null(&properties[name]);
        let lines = match value {
            Value::Array(items) if !items.is_empty() => items
                .iter()
                .map(|item| cell(item, not_null(&schema["items"])))
                .collect(),
            value => vec![cell(value, schema)],
        };
        for (number, line) in lines.iter().enumerate() {
            let name = if number == 0 {
                name.replace('_', " ")
            } else {
                String::new()
            };
            let _ = match style {
                Style::Plain => writeln!(text, "{name}\t{line}"),
                Style::Terminal { .. } => writeln!(text, "{name:width$}  {line}"),
            };
        }
    }
    for (name, value) in shown().filter(|(name, value)| is_complex(name, value)) {
        let inner = answer(value, &properties[name], style);
        let is_empty = value.as_array().is_some_and(Vec::is_empty);
        // The items of a page are the whole answer.
        let is_only = name == "items";
        if name == "receipt" || (is_empty && !is_only) {
            continue;
        }
        if !is_only && matches!(style, Style::Terminal { .. }) {
            let blank = if text.is_empty() { "" } else { "\n" };
            let _ = writeln!(text, "{blank}{}:", name.replace('_', " "));
        }
        text += &inner;
    }
    if let Some(Value::Object(receipt)) = fields.get("receipt") {
        let errors = fields.get("errors").and_then(Value::as_array);
        text += &self::receipt(receipt, errors.is_some_and(|errors| !errors.is_empty()));
    }
    text
}

/// The client prints how to get the next page.
fn is_left_out(name: &str, value: &Value) -> bool {
    let is_empty = value.as_array().is_some_and(Vec::is_empty);
    is_empty || name == "next" || (name == "receipt" && value.is_null())
}

fn receipt(receipt: &Map<String, Value>, has_failed: bool) -> String {
    let text = |name: &str| receipt.get(name).and_then(Value::as_str).map(printable);
    let what = text("what").unwrap_or_default();
    if has_failed {
        return format!("failed: {what}\n");
    }
    let touches = match receipt.get("touches").and_then(Value::as_u64).unwrap_or(0) {
        0 | 1 => String::new(),
        touches => format!(" ({touches} items)"),
    };
    if receipt.get("dry_run") == Some(&Value::Bool(true)) {
        return format!("would {what}{touches}; nothing was changed\n");
    }
    let undo = match text("undo") {
        Some(undo) => format!("undo: {undo}"),
        None => "cannot be undone".to_owned(),
    };
    let id = text("id").unwrap_or_default();
    format!("done: {what}{touches}\nreceipt {id}; {undo}\n")
}

/// A value in one line.
#[must_use]
pub fn cell(value: &Value, schema: &Value) -> String {
    let schema = not_null(schema);
    match (value, schema["format"].as_str()) {
        (Value::Null, _) => "-".to_owned(),
        (Value::Bool(true), _) => "yes".to_owned(),
        (Value::Bool(false), _) => "no".to_owned(),
        (Value::Number(number), Some("octets")) => size(number.as_u64().unwrap_or(0)),
        (Value::Number(number), Some("milliseconds")) => {
            let seconds = number.as_f64().unwrap_or(0.0) / 1000.0;
            duration(Duration::try_from_secs_f64(seconds).unwrap_or_default())
        }
        (Value::String(text), Some("date-time")) => time(text),
        (Value::String(text), _) if text.is_empty() => "-".to_owned(),
        (Value::String(text), _) => printable(text),
        (Value::Array(items), _) if items.is_empty() => "-".to_owned(),
        (Value::Array(items), _) => {
            let items: Vec<String> = items.iter().map(|item| cell(item, &schema["items"])).collect();
            items.join(" ")
        }
        (other, _) => printable(&other.to_string()),
    }
}

/// Rounds to two digits or units: `12ms`, `1.5s`, `2h05m`.
#[must_use]
pub fn duration(duration: Duration) -> String {
    let us = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
    let secs = us / 1_000_000;
    match us {
        0..1_000 => format!("{us}us"),
        1_000..10_000 => format!("{}.{}ms", us / 1_000, us % 1_000 / 100),
        10_000..1_000_000 => format!("{}ms", us / 1_000),
        1_000_000..10_000_000 => format!("{secs}.{}s", us % 1_000_000 / 100_000),
        _ => match secs {
            0..100 => format!("{secs}s"),
            100..3_600 => format!("{}m{:02}s", secs / 60, secs % 60),
            3_600..172_800 => format!("{}h{:02}m", secs / 3_600, secs % 3_600 / 60),
            _ => format!("{}d{:02}h", secs / 86_400, secs % 86_400 / 3_600),
        },
    }
}

/// Rounds to two or three digits: `1.4MiB`.
#[must_use]
pub fn size(octets: u64) -> String {
    const UNITS: [&str; 5] = ["KiB", "MiB", "GiB", "TiB", "PiB"];
    if octets < 1024 {
        return format!("{octets}B");
    }
    let (mut tenths, mut unit) = (octets.saturating_mul(10) / 1024, 0);
    while tenths >= 10_240 && unit + 1 < UNITS.len() {
        tenths /= 1024;
        unit += 1;
    }
    let unit = UNITS.get(unit).copied().unwrap_or_default();
    match tenths {
        0..100 => format!("{}.{}{unit}", tenths / 10, tenths % 10),
        _ => format!("{}{unit}", tenths / 10),
    }
}

/// Shortens a time of RFC 3339 to seconds.
fn time(text: &str) -> String {
    match text.split_once('.') {
        Some((whole, _)) => format!("{}Z", whole.replace('T', " ")),
        None => printable(text),
    }
}

/// Replaces characters that control a terminal, because answers contain text from clients.
fn printable(text: &str) -> String {
    let is_control = |c: char| {
        c.is_control()
            || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{2028}' | '\u{2029}')
    };
    text.chars()
        .map(|c| if is_control(c) { '\u{fffd}' } else { c })
        .collect()
}

#[cfg(test)]
mod tests;
