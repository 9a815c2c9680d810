//! Contacts in CSV files, as Google, Outlook, Thunderbird and spreadsheets save them.
//!
//! `text` decodes a file, `rows` splits it, and `header` finds the separator and the row whose titles `columns` knows.
//! `card` turns each row below it into a vCard. Nothing is dropped in silence: what has no field in a card, or cannot be
//! read, goes into the card's note and is reported. [`table`] reads other files of spreadsheets in the same way.

mod card;
mod columns;
mod dates;
mod header;
mod rows;
pub mod table;
#[cfg(test)]
mod tests;
mod text;
mod thunderbird;

use std::collections::{BTreeMap, HashMap};

use calendar::Component;

use self::{
    card::Contact,
    dates::Dates,
    header::Header,
    rows::{MAX_COLUMNS, Row},
    text::quoted,
};

/// The largest file, in bytes. The 25,000 contacts that Google allows take about 5 MB.
pub const MAX_FILE: usize = 64 << 20;
/// The most non-empty rows in a file.
pub const MAX_ROWS: usize = 200_000;
/// The size limit in bytes for the cards of a file, together with the notes about them.
const MAX_OUTPUT: usize = 256 << 20;
/// How many bytes at the beginning of a file are searched for the header.
const MAX_HEAD: usize = 64 << 10;

/// The contacts of a file.
#[derive(Debug, Default)]
pub struct Converted {
    /// One vCard 3.0 for each row, in UTF-8.
    pub cards: Vec<u8>,
    /// What was changed or guessed, by row and name.
    pub notes: Vec<String>,
    /// The rows that became no card, and why.
    pub refused: Vec<(String, String)>,
}

/// Which comes first in a date such as 01/02/1990.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DateOrder {
    /// The day comes first: 01/02 is 1 February.
    DayFirst,
    /// The month comes first: 01/02 is January 2.
    MonthFirst,
}

/// Why a file has no contacts.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct CsvError(String);

/// Whether a file that begins with these bytes, up to 64 KiB, has contacts as CSV.
#[must_use]
pub fn is_contacts(head: &[u8]) -> bool {
    let text = text::decode(head.get(..MAX_HEAD).unwrap_or(head)).text;
    Header::find(&text).is_some_and(|header| header.is_convincing())
}

/// Converts a file. Without `dates`, the order of day and month must follow from the file.
///
/// # Errors
/// Fails if the file has no header with known columns, or exceeds [`MAX_FILE`] or [`MAX_ROWS`].
pub fn convert(file: &[u8], dates: Option<DateOrder>) -> Result<Converted, CsvError> {
    if file.len() > MAX_FILE {
        return Err(above_limit(&format!("{} MiB", MAX_FILE >> 20)));
    }
    let decoded = text::decode(file);
    let Some(header) = Header::find(&decoded.text) else {
        return Err(CsvError(
            "no row names the columns of contacts; add a first row with titles such as Name, Email and Phone"
                .into(),
        ));
    };
    if header.rows().nth(MAX_ROWS).is_some() {
        return Err(above_limit(&format!("{MAX_ROWS} rows")));
    }

    let mut cards = Cards {
        header: &header,
        dates: Dates::of(&header, dates),
        converted: Converted::default(),
        reported_bytes: 0,
        rows_by_content: HashMap::new(),
        rows_by_texts: HashMap::new(),
        noted_columns: BTreeMap::new(),
    };
    cards.converted.notes.extend(decoded.note);
    cards.converted.notes.extend(header.note_about_rows_above());
    for row in header.rows() {
        cards.add(&row);
        if cards.converted.cards.len() + cards.reported_bytes > MAX_OUTPUT {
            return Err(above_limit(&format!("{} MiB as vCards", MAX_OUTPUT >> 20)));
        }
    }
    Ok(cards.finish())
}

fn above_limit(limit: &str) -> CsvError {
    CsvError(format!("the file has more than {limit}; split it"))
}

/// A conversion under way.
struct Cards<'a> {
    header: &'a Header<'a>,
    dates: Dates,
    converted: Converted,
    reported_bytes: usize,
    /// The number of the first row with the same cells, by their hash. It finds duplicate rows.
    rows_by_content: HashMap<blake3::Hash, usize>,
    /// How many rows had these texts, in any columns.
    rows_by_texts: HashMap<blake3::Hash, usize>,
    /// For each column title that maps to no vCard field, the number of rows that have a value there.
    noted_columns: BTreeMap<String, usize>,
}

impl Cards<'_> {
    fn add(&mut self, row: &Row) {
        let number = row.number;
        if row.is_too_wide {
            return self.refuse(row, format!("it has more than {MAX_COLUMNS} columns"));
        }
        let contact = Contact::read(self.header, row, &self.dates);
        if contact.name.is_empty() {
            return self.refuse(
                row,
                "it has no name, company, mail address or phone number".into(),
            );
        }

        let place = format!("row {number} ({})", text::shortened(&contact.name));
        let first = *self.rows_by_content.entry(row.hash()).or_insert(number);
        if first != number {
            return self.note(format!("{place} repeats row {first}, and is imported once"));
        }
        for problem in contact.problems {
            self.note(format!("{place}: {problem}"));
        }
        for title in contact.noted_columns {
            *self.noted_columns.entry(title).or_default() += 1;
        }

        let mut card = Component::card(&self.uid(row));
        for property in contact.properties {
            card.push(property);
        }
        self.converted.cards.extend(card.to_bytes());
    }

    /// The UID of a row's card: a hash of its texts, however the file is saved and its dates are read. A changed row gets another
    /// UID, because an import skips a UID that it knows and would lose the change. Do not change the hash: contacts that are imported
    /// again would be duplicated.
    fn uid(&mut self, row: &Row) -> String {
        let mut texts = Vec::from_iter(row.cells.iter().map(|(_, text)| text.as_str()));
        texts.sort_unstable();
        let texts = texts.join("\0");

        let count = self
            .rows_by_texts
            .entry(blake3::hash(texts.as_bytes()))
            .or_default();
        *count += 1;
        format!(
            "{:.32}",
            blake3::hash(format!("{count} {texts}").as_bytes())
                .to_hex()
                .as_str()
        )
    }

    fn note(&mut self, note: String) {
        self.reported_bytes += note.len();
        self.converted.notes.push(note);
    }

    fn refuse(&mut self, row: &Row, why: String) {
        let place = format!("row {} ({})", row.number, row.excerpt());
        self.converted.refused.push((place, why));
    }

    fn finish(mut self) -> Converted {
        for (title, rows) in self.noted_columns {
            let contacts = if rows == 1 { "contact" } else { "contacts" };
            self.converted.notes.push(format!(
                "a card has no field for the column {}; it is kept in the note of {rows} {contacts}",
                quoted(&title)
            ));
        }
        self.converted
    }
}
