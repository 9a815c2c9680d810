//! Reports of the latest crashes, and how often actors have crashed on the same subject.

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::{Mutex, MutexGuard};
use serde::Serialize;
use tokio::sync::Notify;

/// Crash reports that are kept for the whole tree.
pub const CRASH_REPORTS: usize = 256;

/// Subjects whose crashes are counted. A new one replaces the one with the oldest crash.
pub const CRASH_SUBJECTS: usize = 4096;

/// The longest text of a crash in bytes: a panic may print a whole message.
pub const CRASH_TEXT: usize = 1024;

/// What an actor message is about, such as an email or an account. It is shown in the tree while the message is
/// handled, and in crash reports. Crashes are counted by subject, to find an email on which deliveries crash.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Subject {
    /// `"message"`, `"account"` or `"connection"`.
    pub kind: &'static str,
    /// Its id.
    pub id: u128,
}

impl Subject {
    /// From kind and id.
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

/// The kind of a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum CrashKind {
    /// A function of the actor returned an error.
    Error,
    /// A panic.
    Panic,
    /// `pre_start` failed, panicked, or took too long.
    Start,
    /// Killed by an administrator, or at a deadline.
    Killed,
}

/// A crash.
#[derive(Clone, Debug, PartialEq)]
pub struct CrashReport {
    /// The path of the actor.
    pub path: String,
    /// Its class.
    pub class: &'static str,
    /// Its kind.
    pub kind: CrashKind,
    /// The error, the message of the panic, or why it was killed.
    pub text: String,
    /// The subject of the message that it was handling.
    pub subject: Option<Subject>,
    /// How long the actor had been running.
    pub alive: Duration,
    /// The time.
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

/// The crashes of a tree.
#[derive(Debug, Default)]
pub(crate) struct Crashes(Mutex<CrashHistory>, Notify);

#[derive(Debug, Default)]
struct CrashHistory {
    latest: VecDeque<Arc<CrashReport>>,
    /// The crashes of each subject, and the number of the last one.
    subjects: HashMap<Subject, (u32, u64)>,
    number: u64,
    /// How many of the latest reports were not taken yet.
    untaken: usize,
}

impl Crashes {
    /// Adds a report. A kill does not count for the subject, because the message did not cause it.
    pub(crate) fn add(&self, report: Arc<CrashReport>) {
        let mut inner = self.inner();
        if let (Some(subject), true) = (report.subject, report.kind != CrashKind::Killed) {
            inner.count(subject);
        }
        if inner.latest.len() >= CRASH_REPORTS {
            inner.latest.pop_front();
        }
        inner.latest.push_back(report);
        inner.untaken = inner.latest.len().min(inner.untaken + 1);
        self.1.notify_waiters();
    }

    /// Waits for the oldest report that was not taken yet.
    pub(crate) async fn take(&self) -> Arc<CrashReport> {
        loop {
            let added = self.1.notified();
            if let Some(report) = self.inner().take() {
                return report;
            }
            added.await;
        }
    }

    pub(crate) fn of(&self, subject: Subject) -> u32 {
        self.inner().subjects.get(&subject).map_or(0, |(count, _)| *count)
    }

    pub(crate) fn forget(&self, subject: Subject) {
        self.inner().subjects.remove(&subject);
    }

    /// The latest reports, the newest last.
    pub(crate) fn latest(&self) -> Vec<Arc<CrashReport>> {
        self.inner().latest.iter().cloned().collect()
    }

    fn inner(&self) -> MutexGuard<'_, CrashHistory> {
        self.0.lock()
    }
}

impl CrashHistory {
    fn take(&mut self) -> Option<Arc<CrashReport>> {
        self.untaken = self.untaken.checked_sub(1)?;
        self.latest.iter().nth_back(self.untaken).cloned()
    }

    fn count(&mut self, subject: Subject) {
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

/// Limits a text to [`CRASH_TEXT`] bytes.
pub(crate) fn cut(mut text: String) -> String {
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

    use super::{CRASH_REPORTS, CRASH_SUBJECTS, CRASH_TEXT, CrashKind, CrashReport, Crashes, Subject, cut};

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
        let crashes = Crashes::default();
        let subject = Subject::new("message", 7);
        for (kind, expected) in [
            (CrashKind::Panic, 1),
            (CrashKind::Killed, 1),
            (CrashKind::Error, 2),
            (CrashKind::Start, 3),
        ] {
            crashes.add(report(kind, Some(7)));
            assert_eq!(crashes.of(subject), expected, "{kind:?}");
        }
        assert_eq!(crashes.of(Subject::new("account", 7)), 0);
        crashes.forget(subject);
        assert_eq!(crashes.of(subject), 0);
        assert_eq!(crashes.latest().len(), 4);
    }

    #[test]
    fn forgets_the_subject_with_the_oldest_crash() {
        let crashes = Crashes::default();
        for id in 0..CRASH_SUBJECTS as u128 {
            crashes.add(report(CrashKind::Panic, Some(id)));
        }
        crashes.add(report(CrashKind::Panic, Some(0)));
        crashes.add(report(CrashKind::Panic, Some(u128::MAX)));
        let of = |id| crashes.of(Subject::new("message", id));
        assert_eq!((of(0), of(1), of(2), of(u128::MAX)), (2, 0, 1, 1));
        assert_eq!(crashes.latest().len(), CRASH_REPORTS);
    }

    #[test]
    fn limits_the_text() {
        assert_eq!(cut("short".to_owned()), "short");
        let text = cut("ä".repeat(CRASH_TEXT));
        assert!(text.len() <= CRASH_TEXT + '…'.len_utf8() && text.ends_with("ä…"));
    }

    #[test]
    fn is_shown_with_its_kind() {
        let report = report(CrashKind::Start, None);
        assert_eq!(report.to_string(), "failed start: boom");
    }
}
