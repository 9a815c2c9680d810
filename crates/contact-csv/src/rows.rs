//! Splits a text into rows and cells.
//!
//! The crate `csv` is not used for this: it lets a quote that is never closed swallow the following rows without a word,
//! and splits a quoted cell that a space precedes.

use crate::text::shortened;

/// The most non-empty cells in a row. Outlook has 92 columns.
pub(crate) const MAX_COLUMNS: usize = 1000;

/// A row that is not empty.
#[derive(Default)]
pub(crate) struct Row {
    /// The number of the row as a spreadsheet counts, from 1.
    pub(crate) number: usize,
    /// The non-empty cells, each with the index of its column.
    pub(crate) cells: Vec<(usize, String)>,
    /// The number of cells, empty ones included.
    pub(crate) width: usize,
    /// Whether a cell begins with a quote that does not enclose it.
    pub(crate) has_stray_quote: bool,
    pub(crate) is_too_wide: bool,
}

impl Row {
    pub(crate) fn hash(&self) -> blake3::Hash {
        let mut hasher = blake3::Hasher::new();
        for (column, text) in &self.cells {
            hasher.update(format!("{column} {} {text}", text.len()).as_bytes());
        }
        hasher.finalize()
    }

    /// The beginning of the row, to quote in a report.
    pub(crate) fn excerpt(&self) -> String {
        let texts = Vec::from_iter(self.cells.iter().take(5).map(|(_, text)| text.as_str()));
        shortened(&texts.join(", "))
    }
}

#[derive(Clone)]
pub(crate) struct Rows<'a> {
    rest: &'a str,
    separator: char,
    number: usize,
}

impl<'a> Rows<'a> {
    /// Begins to split `text` into rows. Its lines must end with LF.
    pub(crate) fn new(text: &'a str, separator: char) -> Self {
        Self {
            rest: text,
            separator,
            number: 0,
        }
    }

    /// The bytes that are not read yet.
    pub(crate) fn remaining(&self) -> usize {
        self.rest.len()
    }

    fn row(&mut self) -> Row {
        self.number += 1;
        let mut row = Row {
            number: self.number,
            ..Row::default()
        };

        loop {
            let cell = self.cell(&mut row.has_stray_quote);
            let text = plain(&cell);
            if !text.is_empty() {
                if row.cells.len() < MAX_COLUMNS {
                    row.cells.push((row.width, text.to_owned()));
                } else {
                    row.is_too_wide = true;
                }
            }
            row.width += 1;

            let mut characters = self.rest.chars();
            let end = characters.next();
            self.rest = characters.as_str();
            if end != Some(self.separator) {
                return row;
            }
        }
    }

    /// Reads up to the next separator or line end.
    fn cell(&mut self, has_stray_quote: &mut bool) -> String {
        let start = self.without_padding(self.rest);

        // Exports write ="0123" to keep Excel from reading a number.
        let opened = start.strip_prefix('"').or_else(|| start.strip_prefix("=\""));
        if let Some((text, rest)) = opened.and_then(|opened| self.enclosed(opened)) {
            self.rest = rest;
            return text.replace("\"\"", "\"");
        }

        let end = start.find([self.separator, '\n']).unwrap_or(start.len());
        let (text, rest) = start.split_at(end);
        self.rest = rest;
        *has_stray_quote |= text.starts_with('"');
        between(text, "\"", "\"").unwrap_or(text).to_owned()
    }

    /// Reads a quoted cell; `opened` is the text after its opening quote. Returns the text up to the closing quote, and the input after
    /// the cell. `None` if no closing quote ends the cell.
    fn enclosed(&self, opened: &'a str) -> Option<(&'a str, &'a str)> {
        let mut rest = opened.split_once('"')?.1;
        while let Some(behind_pair) = rest.strip_prefix('"') {
            rest = behind_pair.split_once('"')?.1;
        }
        let text = opened.get(..opened.len() - rest.len() - 1)?;

        let rest = self.without_padding(rest);
        (rest.is_empty() || rest.starts_with([self.separator, '\n'])).then_some((text, rest))
    }

    fn without_padding(&self, text: &'a str) -> &'a str {
        text.trim_start_matches(|it: char| it.is_whitespace() && it != self.separator && it != '\n')
    }
}

impl Iterator for Rows<'_> {
    type Item = Row;

    fn next(&mut self) -> Option<Row> {
        while !self.rest.is_empty() {
            let row = self.row();
            if !row.cells.is_empty() {
                return Some(row);
            }
        }
        None
    }
}

/// Trims a cell, and removes the `="…"` or the leading apostrophe that makes a spreadsheet treat it as text.
fn plain(cell: &str) -> &str {
    // Phones put invisible Unicode direction marks around a number that is copied.
    let is_invisible = |it| matches!(it, '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}');
    let cell = cell.trim_matches(|it: char| it.is_whitespace() || it.is_control() || is_invisible(it));
    let cell = between(cell, "=\"", "\"").unwrap_or(cell);

    // Before a letter, an apostrophe belongs to a name such as 't Hart.
    match cell.strip_prefix('\'') {
        Some(rest) if rest.starts_with(|it: char| it.is_ascii_digit() || "+-=@(".contains(it)) => rest,
        _ => cell,
    }
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    text.strip_prefix(start)?.strip_suffix(end)
}
