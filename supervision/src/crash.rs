//! Reports of the latest crashes, and how often actors have crashed on the same subject, such as one email.

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::{Mutex, MutexGuard};
use serde::Serialize;
use tokio::sync::Notify;

/// How many of the latest crash reports are kept for the whole tree.
pub const CRASH_REPORTS: usize = 256;

/// The maximum number of subjects (such as emails or accounts) for which crashes are counted. A further subject evicts the subject
/// whose last crash is oldest.
pub const CRASH_SUBJECTS: usize = 4096;

/// The text of a crash report is truncated to this many bytes, because a panic may print a whole email.
pub const CRASH_TEXT: usize = 1024;

/// The thing that an actor's message is about, such as an email or an account. The subject is shown in the tree while the
/// message is handled, and in crash reports. Crashes are counted by subject, to find an email on which deliveries crash.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Subject {
    /// The type of the subject: `"message"`, `"account"` or `"connection"`.
    pub kind: &'static str,
    /// The id of the message, account or connection.
    pub id: u128,
}

impl Subject {
    /// Makes a subject from its type, such as `"message"`, and its id.
    pub const fn new(kind: &'static str, id: u128) -> Self {
        Self { kind, id }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{:032x}", self.kind, self.id)
    }
}

impl fmt::Debug for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The cause of an actor's crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum CrashKind {
    /// A function of the actor returned an error.
    Error,
    /// The actor or one of its tasks panicked.
    Panic,
    /// `pre_start` failed, panicked, or took too long.
    Start,
    /// The actor was killed by an administrator, or for missing a deadline.
    Killed,
}

/// The report of one crash of an actor.
#[derive(Clone, Debug, PartialEq)]
pub struct CrashReport {
    /// The path of the crashed actor in the tree.
    pub path: String,
    /// The [`crate::Actor::CLASS`] of the crashed actor.
    pub class: &'static str,
    /// Whether the crash was an error, a panic, a failed start or a kill.
    pub kind: CrashKind,
    /// The error, the panic message, or the reason for the kill.
    pub text: String,
    /// What the message that the actor was handling at the crash was about, such as an email or an account.
    pub subject: Option<Subject>,
    /// How long the actor had been running.
    pub alive: Duration,
    /// When the crash happened, by the system clock.
    pub at: SystemTime,
}

impl fmt::Display for CrashReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            CrashKind::Error => "error",
            CrashKind::Panic => "panic",
            CrashKind::Start => "failed start",
            CrashKind::Killed => "killed",
        };
        write!(f, "{kind}: {}", self.text)
    }
}

/// The crash history of a supervision tree, shared by all its actors.
#[derive(Debug, Default)]
pub(crate) struct SharedCrashHistory {
    history: Mutex<CrashHistory>,
    /// Notified when a report was added.
    added: Notify,
}

#[derive(Debug, Default)]
struct CrashHistory {
    latest: VecDeque<Arc<CrashReport>>,
    /// For each subject (such as an email or an account): how often handling it has caused a crash, and the serial number of its last
    /// crash.
    subjects: HashMap<Subject, (u32, u64)>,
    /// The serial number of the last crash that concerned a subject, such as an email or an account.
    number: u64,
    /// How many reports at the end of `latest` have not been returned by `next_report` yet.
    untaken: usize,
}

impl SharedCrashHistory {
    /// Adds a crash report, and counts the crash for its subject (such as the email that was being handled). A kill is not counted,
    /// because the subject did not cause the kill.
    pub(crate) fn add(&self, report: Arc<CrashReport>) {
        let mut history = self.history();
        if let Some(subject) = report.subject
            && report.kind != CrashKind::Killed
        {
            history.count_crash(subject);
        }

        if history.latest.len() >= CRASH_REPORTS {
            history.latest.pop_front();
        }
        history.latest.push_back(report);
        history.untaken = history.latest.len().min(history.untaken + 1);
        self.added.notify_waiters();
    }

    /// Waits for the oldest crash report that no earlier call has returned.
    pub(crate) async fn next_report(&self) -> Arc<CrashReport> {
        loop {
            let added = self.added.notified();
            if let Some(report) = self.history().take_next_report() {
                return report;
            }
            added.await;
        }
    }

    pub(crate) fn crash_count(&self, subject: Subject) -> u32 {
        self.history()
            .subjects
            .get(&subject)
            .map_or(0, |(count, _)| *count)
    }

    pub(crate) fn forget(&self, subject: Subject) {
        self.history().subjects.remove(&subject);
    }

    /// The latest crash reports, the newest last.
    pub(crate) fn latest(&self) -> Vec<Arc<CrashReport>> {
        self.history().latest.iter().cloned().collect()
    }

    fn history(&self) -> MutexGuard<'_, CrashHistory> {
        self.history.lock()
    }
}

impl CrashHistory {
    fn take_next_report(&mut self) -> Option<Arc<CrashReport>> {
        self.untaken = self.untaken.checked_sub(1)?;
        self.latest.iter().nth_back(self.untaken).cloned()
    }

    /// Counts a crash that happened while `subject`, such as an email, was handled. If the table is full, first evicts the subject
    /// whose last crash is oldest.
    fn count_crash(&mut self, subject: Subject) {
        if self.subjects.len() >= CRASH_SUBJECTS && !self.subjects.contains_key(&subject) {
            let oldest = self.subjects.iter().min_by_key(|(_, (_, last))| *last);
            if let Some(oldest) = oldest.map(|(subject, _)| *subject) {
                self.subjects.remove(&oldest);
            }
        }

        self.number += 1;
        let (count, last) = self.subjects.entry(subject).or_default();
        *count = count.saturating_add(1);
        *last = self.number;
    }
}

/// Truncates a text to [`CRASH_TEXT`] bytes, and marks the truncation with an ellipsis.
pub(crate) fn truncate_text(mut text: String) -> String {
    if text.len() > CRASH_TEXT {
        text.truncate(text.floor_char_boundary(CRASH_TEXT));
        text.push('…');
    }
    text
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::{Duration, SystemTime};

    use super::{
        CRASH_REPORTS, CRASH_SUBJECTS, CRASH_TEXT, CrashKind, CrashReport, SharedCrashHistory, Subject,
        truncate_text,
    };

    fn report(kind: CrashKind, subject: Option<u128>) -> Arc<CrashReport> {
        Arc::new(CrashReport {
            path: "/store/sweeper".to_owned(),
            class: "store_sweeper",
            kind,
            text: "boom".to_owned(),
            subject: subject.map(|id| Subject::new("message", id)),
            alive: Duration::from_millis(1500),
            at: SystemTime::UNIX_EPOCH + Duration::from_secs(2),
        })
    }

    #[test]
    fn counts_crashes_by_subject_but_not_kills() {
        let crashes = SharedCrashHistory::default();
        let subject = Subject::new("message", 7);
        for (kind, expected) in [
            (CrashKind::Panic, 1),
            (CrashKind::Killed, 1),
            (CrashKind::Error, 2),
            (CrashKind::Start, 3),
        ] {
            crashes.add(report(kind, Some(7)));
            assert_eq!(crashes.crash_count(subject), expected, "{kind:?}");
        }
        assert_eq!(crashes.crash_count(Subject::new("account", 7)), 0);
        crashes.forget(subject);
        assert_eq!(crashes.crash_count(subject), 0);
        assert_eq!(crashes.latest().len(), 4);
    }

    #[test]
    fn forgets_the_subject_with_the_oldest_crash() {
        let crashes = SharedCrashHistory::default();
        for id in 0..CRASH_SUBJECTS as u128 {
            crashes.add(report(CrashKind::Panic, Some(id)));
        }
        crashes.add(report(CrashKind::Panic, Some(0)));
        crashes.add(report(CrashKind::Panic, Some(u128::MAX)));
        let of = |id| crashes.crash_count(Subject::new("message", id));
        assert_eq!((of(0), of(1), of(2), of(u128::MAX)), (2, 0, 1, 1));
        assert_eq!(crashes.latest().len(), CRASH_REPORTS);
    }

    #[test]
    fn limits_the_text() {
        assert_eq!(truncate_text("short".to_owned()), "short");
        let text = truncate_text("ä".repeat(CRASH_TEXT));
        assert!(text.len() <= CRASH_TEXT + '…'.len_utf8() && text.ends_with("ä…"));
    }

    #[test]
    fn is_shown_with_its_kind() {
        let report = report(CrashKind::Start, None);
        assert_eq!(report.to_string(), "failed start: boom");
    }
}
