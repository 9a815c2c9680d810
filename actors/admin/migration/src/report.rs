//! What an export or an import has done, and what it has left out.

use std::fmt::Display;

use message::mailbox::MailboxName;
use operation_schema::{Exit, Octets};
use runtime::admin::Changed;
use schemars::JsonSchema;
use serde::Serialize;

/// The most lines of a list in a report. The log has all omissions.
pub(crate) const MAX_LINES: usize = 1000;
/// The longest line of a report, in bytes.
const MAX_LINE: usize = 500;

/// The result of an export or an import.
#[derive(Default, Serialize, JsonSchema)]
pub struct TransferReport {
    /// Messages that were copied now.
    pub(crate) copied: u64,
    /// Messages and mailboxes that could not be copied.
    failed: u64,
    /// The first messages and mailboxes that could not be copied, with the reason.
    not_copied: Vec<String>,
    /// What else is different in the copy.
    notes: Vec<String>,
    mailboxes: Vec<TransferRow>,
}

/// A mailbox in a report.
#[derive(Serialize, JsonSchema)]
struct TransferRow {
    mailbox: String,
    copied: u64,
    size: Octets,
    /// Messages that were there before.
    already_there: u64,
    /// Its name on the other side.
    other_name: String,
}

impl TransferReport {
    /// Begins a mailbox, for which the next messages are counted. Returns the number of its row.
    pub(crate) fn begin(&mut self, mailbox: &MailboxName, other_name: &str) -> usize {
        self.mailboxes.push(TransferRow {
            mailbox: mailbox.to_string(),
            copied: 0,
            size: Octets(0),
            already_there: 0,
            other_name: other_name.to_owned(),
        });
        self.last_row()
    }

    fn last_row(&self) -> usize {
        self.mailboxes.len().saturating_sub(1)
    }

    pub(crate) fn count(&mut self, messages: u64, octets: u64) {
        self.count_in(self.last_row(), messages, octets);
    }

    pub(crate) fn count_in(&mut self, row: usize, messages: u64, octets: u64) {
        self.copied += messages;
        if let Some(row) = self.mailboxes.get_mut(row) {
            row.copied += messages;
            row.size.0 += octets;
        }
    }

    pub(crate) fn count_known(&mut self) {
        self.count_known_in(self.last_row(), 1);
    }

    /// Counts messages as already there in a row of the report. A negative number takes back what was counted.
    pub(crate) fn count_known_in(&mut self, row: usize, messages: i64) {
        if let Some(row) = self.mailboxes.get_mut(row) {
            row.already_there = row.already_there.saturating_add_signed(messages);
        }
    }

    pub(crate) const fn has_failures(&self) -> bool {
        self.failed > 0
    }

    /// Names something that was not copied.
    pub(crate) fn omit(&mut self, what: impl Display, why: impl Display) {
        let line = shortened(format!("{what}: {why}"));
        tracing::warn!(target: "angarium::admin", what = line, "not copied");
        self.failed += 1;
        if self.not_copied.len() < MAX_LINES {
            self.not_copied.push(line);
        }
    }

    pub(crate) fn note(&mut self, note: String) {
        let note = shortened(note);
        if self.notes.len() > MAX_LINES || self.notes.contains(&note) {
            return;
        }
        if self.notes.len() == MAX_LINES {
            self.notes.push("further notes are left out".to_owned());
        } else {
            self.notes.push(note);
        }
    }

    pub(crate) const fn exit(changed: &Changed<Self>) -> Exit {
        match &changed.answer {
            Some(report) if report.has_failures() => Exit::FAILED,
            _ => Exit::DONE,
        }
    }
}

pub(crate) fn shortened(mut line: String) -> String {
    line.truncate(line.floor_char_boundary(MAX_LINE));
    line
}
