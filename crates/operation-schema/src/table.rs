//! Tables, with the width of the terminal.

use serde_json::Value;
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

use crate::{
    cell::cell,
    command::{has_type, not_null},
    text::CODE,
};

const BOLD: &str = "\u{1b}[1m";
const DIM: &str = "\u{1b}[2m";
const RED: &str = "\u{1b}[31m";
const RESET: &str = "\u{1b}[0m";

/// Columns of text are not narrower than this, so that most addresses stay whole.
const MIN_WIDTH: usize = 24;
/// Spaces between columns.
const GAP: usize = 2;

struct Column {
    name: String,
    cells: Vec<String>,
    is_number: bool,
    /// Whether the column may be narrowed by truncating its cells.
    is_flexible: bool,
    width: usize,
}

/// The names and schemas of the fields that get a column.
fn shown_properties(schema: &Value) -> impl Iterator<Item = (&String, &Value)> {
    let properties = schema["properties"].as_object().into_iter().flatten();
    properties.filter(|(_, property)| property.get(CODE).is_none())
}

fn columns(rows: &[Value], schema: &Value) -> Vec<Column> {
    let columns = shown_properties(schema)
        .enumerate()
        .map(|(at, (name, property))| {
            let property = not_null(property);
            let cells: Vec<String> = rows.iter().map(|row| cell(&row[name], property)).collect();
            let name = name.replace('_', " ");
            let is_number = has_type(property, "integer") || has_type(property, "number");
            Column {
                width: cells
                    .iter()
                    .map(|cell| cell.width())
                    .fold(name.width(), usize::max),
                // The first column is never truncated: it says what a row is about, often with an id.
                is_flexible: at > 0 && !is_number && property["format"] != "date-time",
                is_number,
                name,
                cells,
            }
        });
    columns.collect()
}

/// Rows for programs: without headings, and with tabs between cells.
pub(crate) fn plain(rows: &[Value], schema: &Value) -> String {
    let line = |row: &Value| {
        let cells: Vec<String> = shown_properties(schema)
            .map(|(name, property)| cell(&row[name], property))
            .collect();
        cells.join("\t") + "\n"
    };
    rows.iter().map(line).collect()
}

fn cell_at(column: &Column, row: usize) -> Option<&str> {
    column.cells.get(row).map(String::as_str)
}

/// A table for a terminal. If it is too wide, long texts are cut, and then the last columns are left out.
pub(crate) fn fitted(rows: &[Value], schema: &Value, limit: usize, colour: bool) -> String {
    let paint = |text: String, code: &str| match colour {
        true => format!("{code}{text}{RESET}"),
        false => text,
    };
    let mut columns = columns(rows, schema);
    // Find the colour of each row before columns are left out, because any column may decide it.
    let row_colour = |number| {
        columns
            .iter()
            .filter_map(|column| cell_at(column, number))
            .find_map(colour_of)
    };
    let colours: Vec<Option<&str>> = (0..rows.len()).map(row_colour).collect();
    columns.retain(|column| rows.is_empty() || column.cells.iter().any(|cell| cell != "-"));
    let left_out = fit(&mut columns, limit);
    let mut text = paint(line(&columns, |column| &column.name), BOLD) + "\n";
    for (number, colour) in colours.into_iter().enumerate() {
        let line = line(&columns, |column| cell_at(column, number).unwrap_or_default());
        text += &match colour {
            Some(colour) => paint(line, colour),
            None => line,
        };
        text.push('\n');
    }
    if rows.is_empty() {
        text += "none\n";
    }
    if !left_out.is_empty() {
        let note = format!("not shown: {} (see --json)", left_out.join(", "));
        text += &paint(truncate(&note, limit), DIM);
        text.push('\n');
    }
    text
}

/// Makes the columns fit. Returns the names of those that were left out.
fn fit(columns: &mut Vec<Column>, limit: usize) -> Vec<String> {
    let widths: Vec<usize> = columns.iter().map(|column| column.width).collect();
    let mut left_out = Vec::new();
    while !narrow(columns, limit) {
        if let [only] = columns.as_mut_slice() {
            only.width = limit;
            break;
        }
        left_out.extend(columns.pop().map(|column| column.name));
        for (column, width) in columns.iter_mut().zip(&widths) {
            column.width = *width;
        }
    }
    left_out.reverse();
    left_out
}

/// Narrows columns of text until all columns fit. Returns false if that is not possible.
fn narrow(columns: &mut [Column], limit: usize) -> bool {
    loop {
        let widths: usize = columns.iter().map(|column| column.width + GAP).sum();
        let excess = widths.saturating_sub(GAP).saturating_sub(limit);
        if excess == 0 {
            return true;
        }
        let flexible = columns
            .iter_mut()
            .filter(|it| it.is_flexible && it.width > MIN_WIDTH);
        let Some(widest) = flexible.max_by_key(|column| column.width) else {
            return false;
        };
        // Narrow the widest column in small steps, so that two wide columns end up equally wide.
        widest.width -= excess.min(4).min(widest.width - MIN_WIDTH);
    }
}

fn line<'t>(columns: &'t [Column], text: impl Fn(&'t Column) -> &'t str) -> String {
    let cell = |column| {
        let text = truncate(text(column), column.width);
        let space = " ".repeat(column.width.saturating_sub(text.width()));
        if column.is_number {
            space + &text
        } else {
            text + &space
        }
    };
    let cells: Vec<String> = columns.iter().map(cell).collect();
    cells.join(&" ".repeat(GAP)).trim_end().to_owned()
}

/// The colour of a row with this cell.
fn colour_of(cell: &str) -> Option<&'static str> {
    match cell {
        "parked" | "failed" | "damaged" | "stuck" => Some(RED),
        "idle" | "closed" | "suspended" => Some(DIM),
        _ => None,
    }
}

/// Cuts a text to a width. Of a path the end is kept.
fn truncate(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_owned();
    }
    let mut taken = 0;
    let fits = |character: &char| {
        taken += character.width().unwrap_or(0);
        taken < width
    };
    if text.starts_with('/') {
        let end: String = text.chars().rev().take_while(fits).collect();
        return format!("\u{2026}{}", end.chars().rev().collect::<String>());
    }
    format!("{}\u{2026}", text.chars().take_while(fits).collect::<String>())
}
