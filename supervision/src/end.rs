//! The reasons for which the run of an actor ends, and the switch that kills a run.

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use crate::crash::{CrashKind, Subject};
use crate::mailbox::Mailbox;

/// The reason why a run of an actor ended.
pub(crate) enum End {
    /// The actor stopped by itself, or its supervisor stopped it.
    Stopped,
    Crashed {
        kind: CrashKind,
        text: String,
        subject: Option<Subject>,
    },
}

impl End {
    pub(crate) fn killed(reason: &str) -> Self {
        Self::Crashed {
            kind: CrashKind::Killed,
            text: reason.to_owned(),
            subject: None,
        }
    }
}

/// Kills one run of an actor, even before the run has a mailbox.
#[derive(Default)]
pub(crate) struct KillSwitch(Mutex<RunState>);

#[derive(Default)]
pub(crate) struct RunState {
    pub(crate) mailbox: Option<Arc<Mailbox>>,
    /// Why the run ends. Only the first reason is kept.
    pub(crate) end: Option<End>,
}

impl KillSwitch {
    /// Kills the run. Returns whether `end` is the reason that will be reported, which it is if the run had no other reason
    /// yet.
    pub(crate) fn kill(&self, end: End) -> bool {
        let mut state = self.state();
        let is_first = state.end.is_none();
        state.end.get_or_insert(end);
        if let Some(mailbox) = &state.mailbox {
            mailbox.kill();
        }
        is_first
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, RunState> {
        self.0.lock()
    }
}
