//! What an import has done, by the names of the items.

use std::fmt::Display;

use operation_schema::Exit;
use runtime::admin::Changed;
use schemars::JsonSchema;
use serde::Serialize;

use super::known::KnownItems;

/// The most reasons for refusals in a report, and the most notes.
const MAX_LINES: usize = 1_000;

/// The result of an import.
#[derive(Default, Serialize, JsonSchema)]
pub struct ImportReport {
    imported: u64,
    /// Items that the collection has. They were left as they are.
    already_there: u64,
    refused: u64,
    /// The first items that were refused, and why.
    reasons: Vec<String>,
    /// The names of the collections that have the items.
    collections: Vec<String>,
    /// What was changed, guessed or left out.
    notes: Vec<String>,
    /// The collections that have the items, each with its counts.
    by_collection: Vec<CollectionRow>,
    #[serde(skip)]
    unlisted_notes: u64,
    /// The cache of known items. It is kept from file to file, so that a folder of cards does not read the address book for each.
    #[serde(skip)]
    pub(super) known: KnownItems,
}

/// A collection in a report.
#[derive(Default, Serialize, JsonSchema)]
struct CollectionRow {
    collection: String,
    imported: u64,
    already_there: u64,
}

impl ImportReport {
    /// Whether an item or a file was refused.
    #[must_use]
    pub const fn has_failures(&self) -> bool {
        self.refused > 0
    }

    /// Whether there is nothing to tell: no item, no refusal and no note.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.items() == 0 && self.notes.is_empty()
    }

    pub(super) const fn items(&self) -> u64 {
        self.imported + self.already_there + self.refused
    }

    pub(super) const fn imported(&self) -> u64 {
        self.imported
    }

    pub(super) fn count(&mut self, collection: &str, is_new: bool) {
        self.imported += u64::from(is_new);
        self.already_there += u64::from(!is_new);
        if !self.collections.iter().any(|it| it == collection) {
            self.collections.push(collection.to_owned());
            self.by_collection.push(CollectionRow {
                collection: collection.to_owned(),
                ..CollectionRow::default()
            });
        }
        if let Some(row) = self
            .by_collection
            .iter_mut()
            .find(|row| row.collection == collection)
        {
            row.imported += u64::from(is_new);
            row.already_there += u64::from(!is_new);
        }
    }

    pub(crate) fn refuse(&mut self, what: impl Display, why: impl Display) {
        self.refused += 1;
        if self.reasons.len() < MAX_LINES {
            self.reasons.push(line(what, why));
        }
    }

    pub(super) fn note(&mut self, what: impl Display, note: impl Display) {
        if self.notes.len() < MAX_LINES {
            self.notes.push(line(what, note));
            return;
        }

        self.unlisted_notes += 1;
        self.notes.truncate(MAX_LINES);
        self.notes.push(format!("and {} more notes", self.unlisted_notes));
    }

    pub(crate) const fn exit(changed: &Changed<Self>) -> Exit {
        match &changed.answer {
            Some(report) if report.has_failures() => Exit::FAILED,
            _ => Exit::DONE,
        }
    }
}

fn line(what: impl Display, text: impl Display) -> String {
    let line = format!("{:.300}: {:.400}", what.to_string(), text.to_string());
    line.replace(char::is_control, " ")
}
