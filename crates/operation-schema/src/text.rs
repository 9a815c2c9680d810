//! The text of an answer, made from its JSON and its schema.

use std::fmt::Write as _;

use serde_json::{Map, Value};
use unicode_width::UnicodeWidthStr as _;

pub use crate::cell::{cell, duration, size};
use crate::{Exit, cell::printable, command::not_null, table};

/// How an answer is printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Style {
    /// For a program or a file: rows without headings, and with tabs between cells.
    Plain,
    /// For a terminal.
    Terminal {
        /// The width of the terminal, in columns.
        width: usize,
        /// Whether the terminal shows colours.
        colour: bool,
    },
}

/// Marks a type whose items are printed as a list of fields, because they are too long for a table.
pub const RECORDS: &str = "x-records";

/// Names the only field of a type that is printed, with its line breaks and tabs, so that it can be saved as a file.
pub const DOCUMENT: &str = "x-document";

/// Marks a field that is for programs, and is left out of the text.
const JSON_ONLY: &str = "x-json-only";

/// Marks a field with a machine-readable code for the text of another field. It is left out of tables too, so that their columns keep
/// their places.
pub(crate) const CODE: &str = "x-code";

/// The text of an answer with this schema.
#[must_use]
pub fn answer(value: &Value, schema: &Value, style: Style) -> String {
    answer_with_exit(value, schema, style, Exit::DONE)
}

/// The text of an answer for a command that has ended with this exit code. A change that has partly failed is not called done.
#[must_use]
pub fn answer_with_exit(value: &Value, schema: &Value, style: Style, exit: Exit) -> String {
    let schema = not_null(schema);
    if let Some(text) = schema[DOCUMENT].as_str().and_then(|field| value[field].as_str()) {
        let line = |line: &str| line.split('\t').map(printable).collect::<Vec<_>>().join("\t") + "\n";
        return text.lines().map(line).collect();
    }
    match value {
        Value::Null => String::new(),
        Value::Array(items) => list(items, &schema["items"], style),
        Value::Object(fields) => object(fields, schema, style, exit),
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

/// Formats a JSON object as text: simple values first, then tables, then the receipt (the summary of a change for the audit log).
fn object(fields: &Map<String, Value>, schema: &Value, style: Style, exit: Exit) -> String {
    let properties = &schema["properties"];
    let is_complex = |name: &str, value: &Value| {
        let schema = not_null(&properties[name]);
        value.is_object() || !not_null(&schema["items"])["properties"].is_null()
    };
    let mut text = String::new();
    let shown = || {
        fields.iter().filter(|(name, _)| {
            [JSON_ONLY, CODE]
                .iter()
                .all(|mark| properties[name].get(mark).is_none())
        })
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
        // The field `items` of a page is the whole answer, so it is printed even if it is empty.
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
        text += &self::receipt(receipt, errors.is_some_and(|errors| !errors.is_empty()), exit);
    }
    text
}

/// Whether a field is left out of the text: an empty list, a null `receipt` (the record of a change), or the cursor `next`, since the
/// client prints how to get the next page.
fn is_left_out(name: &str, value: &Value) -> bool {
    let is_empty = value.as_array().is_some_and(Vec::is_empty);
    is_empty || name == "next" || (name == "receipt" && value.is_null())
}

fn receipt(receipt: &Map<String, Value>, has_failed: bool, exit: Exit) -> String {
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
    let undo = text("undo").map_or_else(String::new, |undo| format!("; undo: {undo}"));
    let id = text("id").unwrap_or_default();
    let outcome = if exit == Exit::DONE { "done" } else { "incomplete" };
    format!("{outcome}: {what}{touches}\nreceipt {id}{undo}\n")
}

#[cfg(test)]
mod tests;
