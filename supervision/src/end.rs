//! The reasons for which one run (execution) of an actor ends, and the handle with which a run is killed.

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use crate::crash::{CrashKind, Subject};
use crate::mailbox::Mailbox;

/// Why one execution of an actor, from its start to its end, has ended.
pub(crate) enum EndReason {
    /// The actor stopped by itself, or its supervisor stopped it.
    Stopped,
    Crashed {
        kind: CrashKind,
        text: String,
        subject: Option<Subject>,
    },
}

impl EndReason {
    pub(crate) fn killed(reason: &str) -> Self {
        Self::Crashed {
            kind: CrashKind::Killed,
            text: reason.to_owned(),
            subject: None,
        }
    }
}

/// A handle that kills one run (execution) of an actor. It works even while the actor is starting and has no mailbox yet.
#[derive(Default)]
pub(crate) struct KillSwitch(Mutex<RunState>);

#[derive(Default)]
pub(crate) struct RunState {
    pub(crate) mailbox: Option<Arc<Mailbox>>,
    /// Why this execution of the actor ends. Only the first reason is kept.
    pub(crate) end: Option<EndReason>,
}

impl KillSwitch {
    /// Kills the actor, with `end` as the reason. Returns `false` if the actor was already ending for another reason, which is then
    /// reported instead.
    pub(crate) fn kill(&self, end: EndReason) -> bool {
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
