//! The state that all actors of a tree share: settings, crash reports, and the totals of each class of actors.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::watch;

use crate::crash::{CrashKind, CrashReport, SharedCrashHistory, Subject, truncate_text};
use crate::settings::Settings;
use crate::slot::Slot;

/// The error for a supervision tree that has ended without being shut down. The text gives the reason.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Collapsed(pub String);

/// The counters of all actors of one class, summed up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClassSummary {
    /// The [`crate::Actor::CLASS`] that the actors share.
    pub class: &'static str,
    /// The number of actors in the tree, whether they run or not.
    pub actors: u64,
    /// The number of actors that are running.
    pub running: u64,
    /// The number of actors that are no longer restarted after too many crashes.
    pub parked: u64,
    /// The number of actors that an administrator has suspended.
    pub suspended: u64,
    /// The number of messages in the mailboxes of these actors.
    pub depth: u64,
    /// The age of the oldest message in any of the mailboxes.
    pub oldest: Duration,
    /// How many actors of the class were started since the tree began.
    pub started: u64,
    /// How many actors of the class have crashed or were killed.
    pub crashed: u64,
    /// How many restarts the actors of the class have had.
    pub restarted: u64,
    /// How many messages the actors of the class have handled.
    pub handled: u64,
    /// The total time spent handling messages.
    pub busy: Duration,
    /// The longest time that an actor that is still running took for one message.
    pub longest: Duration,
}

/// Where a whole tree is in its life cycle.
#[derive(Clone, Debug)]
pub(crate) enum TreePhase {
    /// Not all children have started.
    Starting,
    Started,
    /// All actors have ended.
    Ended(Result<(), Collapsed>),
}

pub(crate) struct Tree {
    pub(crate) runtime: Handle,
    settings: ArcSwap<Settings>,
    pub(crate) crashes: SharedCrashHistory,
    pub(crate) progress: watch::Sender<TreePhase>,
    /// The counters so far for each class of actors. Messages that running actors have handled are not included yet: their mailboxes
    /// count those.
    classes: Mutex<BTreeMap<&'static str, ClassSummary>>,
}

impl Tree {
    pub(crate) fn new(settings: Settings) -> Arc<Self> {
        Arc::new(Self {
            runtime: Handle::current(),
            settings: ArcSwap::from_pointee(settings),
            crashes: SharedCrashHistory::default(),
            progress: watch::Sender::new(TreePhase::Starting),
            classes: Mutex::default(),
        })
    }

    pub(crate) fn settings(&self) -> Settings {
        Settings::clone(&self.settings.load())
    }

    pub(crate) fn set_settings(&self, settings: Settings) {
        self.settings.store(Arc::new(settings));
    }

    /// Applies `change` to the summed-up counters (starts, crashes, messages) of one class of actors.
    pub(crate) fn update_class_totals(&self, class: &'static str, change: impl FnOnce(&mut ClassSummary)) {
        let mut classes = self.classes.lock();
        change(classes.entry(class).or_default());
    }

    /// Builds, logs and stores the crash report for the actor in `slot`.
    pub(crate) fn report_crash(
        &self,
        slot: &Slot,
        kind: CrashKind,
        text: String,
        subject: Option<Subject>,
        alive: Duration,
    ) -> Arc<CrashReport> {
        let report = Arc::new(CrashReport {
            path: slot.path(),
            class: slot.class,
            kind,
            text: truncate_text(text),
            subject,
            alive,
            at: SystemTime::now(),
        });
        slot.state().crash = Some(Arc::clone(&report));
        self.add_crash(&report);
        report
    }

    /// Logs a crash, counts it for its class, and adds it to the list of crash reports.
    pub(crate) fn add_crash(&self, report: &Arc<CrashReport>) {
        tracing::error!(
            target: "supervision::run",
            path = %report.path,
            class = report.class,
            kind = ?report.kind,
            subject = report.subject.map(tracing::field::display),
            alive_ms = report.alive.as_millis(),
            "crashed: {}",
            report.text,
        );
        self.update_class_totals(report.class, |totals| totals.crashed += 1);
        self.crashes.add(Arc::clone(report));
    }

    pub(crate) fn classes(&self) -> BTreeMap<&'static str, ClassSummary> {
        self.classes.lock().clone()
    }

    pub(crate) fn announce_started(&self) {
        self.progress.send_if_modified(|progress| {
            let is_first = matches!(progress, TreePhase::Starting);
            if is_first {
                *progress = TreePhase::Started;
            }
            is_first
        });
    }

    pub(crate) fn record_end(&self, crash: Option<Arc<CrashReport>>) {
        let end = crash.map_or(Ok(()), |report| Err(Collapsed(report.to_string())));
        self.progress.send_replace(TreePhase::Ended(end));
    }
}
