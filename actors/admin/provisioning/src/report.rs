//! What a synchronisation or an import has done, or would do.

use operation_schema::Exit;
use runtime::admin::Changed;
use schemars::JsonSchema;
use serde::Serialize;

/// The most lines in each list of a report.
const MAX_LINES: usize = 1000;

/// The result of a synchronisation or an import, or its plan.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
pub struct SyncReport {
    pub(crate) added: u64,
    pub(crate) changed: u64,
    pub(crate) suspended: u64,
    pub(crate) unchanged: u64,
    pub(crate) failed: u64,
    /// The first 1,000 changes.
    pub(crate) changes: Vec<String>,
    /// What was left out and why; the first 1,000.
    pub(crate) problems: Vec<String>,
    pub(crate) notes: Vec<String>,
}

/// What a step does to its account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Added,
    Changed,
    Suspended,
}

impl SyncReport {
    pub(crate) fn count(&mut self, effect: Effect, what: &str) {
        match effect {
            Effect::Added => self.added += 1,
            Effect::Changed => self.changed += 1,
            Effect::Suspended => self.suspended += 1,
        }
        if self.changes.len() < MAX_LINES {
            self.changes.push(what.to_owned());
        }
    }

    pub(crate) fn fail(&mut self, place: &str, why: &str) {
        self.failed += 1;
        if self.problems.len() < MAX_LINES {
            self.problems
                .push(format!("{place:.200}: {why}").replace(char::is_control, " "));
        }
    }

    /// Adds the problems and remarks from reading the source to this report, before those of the plan.
    pub(crate) fn after(mut self, reading: Self) -> Self {
        self.failed += reading.failed;
        self.problems.splice(..0, reading.problems);
        self.problems.truncate(MAX_LINES);
        self.notes.splice(..0, reading.notes);
        self
    }

    pub(crate) const fn writes(&self) -> u64 {
        self.added + self.changed + self.suspended
    }

    pub(crate) fn summary(&self) -> String {
        let Self {
            added,
            changed,
            suspended,
            unchanged,
            failed,
            ..
        } = self;
        format!(
            "{added} added, {changed} changed, {suspended} suspended, {unchanged} unchanged, {failed} problems"
        )
    }

    pub(crate) fn exit(changed: &Changed<Self>) -> Exit {
        if changed.answer.as_ref().is_some_and(|report| report.failed > 0) {
            Exit::FAILED
        } else {
            Exit::DONE
        }
    }
}
