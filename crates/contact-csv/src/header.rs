//! Finds the separator and the row that names the columns.

use std::collections::BTreeMap;

use crate::{
    MAX_HEAD,
    columns::{AddressPart, Column, Field, key},
    rows::{Row, Rows},
    thunderbird,
};

/// The cell separators that are tried, in this order, unless a first line such as `sep=;` names one.
const SEPARATORS: [char; 8] = [',', ';', '\t', '|', ':', '^', '~', ' '];
/// The most rows among which the header is looked for, empty ones excluded.
const MAX_ROWS_ABOVE: usize = 30;
/// Column titles that show that a table is not an address book, although it names people: saved passwords, and Outlook's calendar in
/// three languages.
const FOREIGN_TITLES: [&str; 4] = ["password", "starttime", "beginntum", "heurededebut"];

pub(crate) struct Header<'a> {
    row: Row,
    columns: BTreeMap<usize, Column>,
    above: Vec<Row>,
    below: Rows<'a>,
}

impl<'a> Header<'a> {
    /// Finds the header: the row with the most known column titles, with the separator that gives the most.
    pub(crate) fn find(text: &'a str) -> Option<Self> {
        let (separators, text) = match declared_separator(text) {
            Some((separator, rest)) => (vec![separator], rest),
            None => (SEPARATORS.to_vec(), text),
        };

        let mut best: Option<Self> = None;
        for separator in separators {
            // Space is the last resort as a separator, because any sentence could be taken for column titles.
            if separator == ' ' && best.is_some() {
                break;
            }
            let mut rows = Rows::new(text, separator);
            let mut above = 0;
            while above <= MAX_ROWS_ABOVE
                && text.len() - rows.remaining() < MAX_HEAD
                && let Some(row) = rows.next()
            {
                let mut header = Self::new(row, rows.clone());
                let is_prose = separator == ' ' && header.known() < header.columns.len();
                let is_better = best.as_ref().is_none_or(|best| header.known() > best.known());
                if is_better && !is_prose && header.names_people() {
                    header.above = Rows::new(text, separator).take(above).collect();
                    best = Some(header);
                }
                above += 1;
            }
        }
        best
    }

    fn new(row: Row, below: Rows<'a>) -> Self {
        let columns = row
            .cells
            .iter()
            .map(|(index, title)| (*index, Column::titled(title)));
        let mut header = Self {
            columns: thunderbird::columns(&row).map_or_else(|| columns.collect(), BTreeMap::from_iter),
            row,
            above: Vec::new(),
            below,
        };
        header.settle_titles_with_two_meanings();
        header
    }

    fn settle_titles_with_two_meanings(&mut self) {
        // Beside a first name, "Name" and "Nom" are the last name. Beside a last name, "Name" is the first.
        let missing = match (self.has(Field::Given), self.has(Field::Family)) {
            (true, false) => Field::Family,
            (false, true) => Field::Given,
            _ => Field::FullName,
        };
        self.replace_first(Field::Name, missing);

        // The French Outlook has "Titre" twice: before the name, and for the job.
        if self
            .columns
            .values()
            .filter(|it| it.field == Field::Title)
            .count()
            > 1
            || self.has(Field::Job)
        {
            self.replace_first(Field::Title, Field::Prefix);
        }

        // The German Thunderbird has "Geburtstag" for the day alone.
        if self.has(Field::BirthMonth) && !self.has(Field::BirthDay) && self.has(Field::BirthYear) {
            self.replace_first(Field::Birthday, Field::BirthDay);
        }

        // Thunderbird's "Home Address" is the street. Outlook's has all parts, and a column for the street beside it.
        let streets = self
            .columns
            .values()
            .filter(|it| it.field == Field::Address(AddressPart::Street));
        let with_street = Vec::from_iter(streets.map(|it| it.group));
        for column in self.columns.values_mut() {
            if column.field == Field::Address(AddressPart::Whole) && !with_street.contains(&column.group) {
                column.field = Field::Address(AddressPart::Street);
            }
        }
    }

    fn replace_first(&mut self, old: Field, new: Field) {
        if let Some(column) = self.columns.values_mut().find(|it| it.field == old) {
            column.field = new;
        }
    }

    fn has(&self, field: Field) -> bool {
        self.columns.values().any(|column| column.field == field)
    }

    fn known(&self) -> usize {
        self.columns
            .values()
            .filter(|it| it.field != Field::Unknown)
            .count()
    }

    fn has_name(&self) -> bool {
        let names = [Field::FullName, Field::Given, Field::Family, Field::Company];
        names.into_iter().any(|field| self.has(field))
    }

    fn has_mail_or_phone(&self) -> bool {
        self.has(Field::Email)
            || self
                .columns
                .values()
                .any(|it| matches!(it.field, Field::Phone(_)))
    }

    fn names_people(&self) -> bool {
        let has_address = self.has(Field::Address(AddressPart::Street));
        let has_details = has_address || self.has(Field::Birthday);

        // A row with an address, such as "Email: jo@example.org", is a line of a filled form and not a header.
        let has_values = self.row.cells.iter().any(|(_, title)| title.contains('@'));
        let has_both_names = self.has(Field::Given) && self.has(Field::Family);
        !has_values && (self.has_mail_or_phone() || has_both_names || (self.has_name() && has_details))
    }

    /// Whether a file of unknown kind with this header should be taken for contacts.
    pub(crate) fn is_convincing(&self) -> bool {
        let mut keys = self.row.cells.iter().map(|(_, title)| key(title));
        if keys.any(|key| FOREIGN_TITLES.contains(&key.as_str())) {
            return false;
        }

        // A single known title counts only if no rows are above it: further down, one word can be in any text.
        let is_mostly_known = self.known() * 2 >= self.columns.len();
        let stands_out = self.known() > 1 || self.above.is_empty();
        (self.has_name() && self.has_mail_or_phone()) || (is_mostly_known && stands_out)
    }

    pub(crate) fn column(&self, index: usize) -> Option<&Column> {
        self.columns.get(&index)
    }

    /// The number of cells in the header, empty ones included.
    pub(crate) fn width(&self) -> usize {
        self.row.width
    }

    /// The data rows below the header row. Rows that repeat the header are skipped.
    pub(crate) fn rows(&self) -> impl Iterator<Item = Row> {
        self.below.clone().filter(|row| row.cells != self.row.cells)
    }

    pub(crate) fn note_about_rows_above(&self) -> Option<String> {
        let excerpts = Vec::from_iter(self.above.iter().map(Row::excerpt));
        let number = self.row.number;
        (!excerpts.is_empty()).then(|| {
            format!(
                "the header is row {number}; skipped above it: {}",
                excerpts.join(" / ")
            )
        })
    }
}

/// The separator that Excel's `sep=;` names, and the text after that line.
pub(crate) fn declared_separator(text: &str) -> Option<(char, &str)> {
    let (line, rest) = text.split_once('\n')?;
    let (word, value) = line.trim_start_matches('"').split_at_checked(4)?;
    let separator = value.chars().next().filter(|it| *it != '"')?;
    word.eq_ignore_ascii_case("sep=").then_some((separator, rest))
}
