//! Any table with a row of titles, as a spreadsheet saves it.

use crate::{header::declared_separator, rows::Rows, text};

/// Rows in which the titles are looked for.
const MAX_ROWS_BEFORE_TITLES: usize = 20;

/// The text of a file in any usual character set, and a note if that was guessed.
#[must_use]
pub fn decode(file: &[u8]) -> (String, Option<String>) {
    let decoded = text::decode(file);
    (decoded.text, decoded.note)
}

/// A row that is not empty.
#[derive(Debug)]
pub struct TableRow {
    /// The number of the row in the spreadsheet, from 1.
    pub number: usize,
    /// The cells that are not empty, each with its column from 0.
    pub cells: Vec<(usize, String)>,
    /// Whether a quote is not closed, so that the cells may be wrong.
    pub is_broken: bool,
}

/// Parses a CSV file. Returns the header row, which is found by a column title that `is_wanted_title` accepts, and the rows below it.
#[must_use]
pub fn read(file: &str, is_wanted_title: impl Fn(&str) -> bool) -> Option<(TableRow, Vec<TableRow>)> {
    let (text, _) = decode(file.as_bytes());
    let (separators, text) = match declared_separator(&text) {
        Some((separator, rest)) => (vec![separator], rest),
        None => (vec![',', ';', '\t', '|'], text.as_str()),
    };

    let tables = separators.into_iter().filter_map(|separator| {
        let mut rows = Rows::new(text, separator).map(|row| TableRow {
            number: row.number,
            cells: row.cells,
            is_broken: row.has_stray_quote || row.is_too_wide,
        });
        let is_titles = |row: &TableRow| row.cells.iter().any(|(_, title)| is_wanted_title(title));
        let titles = rows.by_ref().take(MAX_ROWS_BEFORE_TITLES).find(is_titles)?;
        Some((titles, rows))
    });

    // If several separators give equally many titles, the first separator wins: `max_by_key` takes the last of the reversed list.
    let (titles, rows) = tables.rev().max_by_key(|(titles, _)| titles.cells.len())?;
    Some((titles, rows.collect()))
}
