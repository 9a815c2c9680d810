//! Finds out from the supervision tree what a queue is doing with a message.

use std::time::Duration;

use message::{DomainName, id::MessageId};
use serde::{Deserialize, Serialize};
use supervision::{Phase, Row, Running, Value};

use crate::attempt::crash_subject;

/// The state of a queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum QueueState {
    /// It does not run.
    Stopped {
        /// The reason.
        reason: String,
        /// What to do.
        advice: String,
    },
    /// A delivery actor is handling the message.
    Delivering {
        /// The path of the actor.
        actor: String,
        /// For how long, if that is known.
        time: Option<Duration>,
    },
    /// It runs.
    Running {
        /// Whether all delivery actors are busy.
        is_busy: bool,
        /// The number of recipients that wait for one.
        waiting: u64,
    },
}

impl QueueState {
    /// There is no server.
    pub(super) fn not_running() -> Self {
        Self::Stopped {
            reason: "the server is not running".to_owned(),
            advice: "start the server".to_owned(),
        }
    }

    /// This actor has crashed.
    pub(super) fn down(actor: &str) -> Self {
        Self::Stopped {
            reason: format!("{actor} is not running"),
            advice: format!("see crash list; then actor restart {actor}"),
        }
    }

    /// An administrator has suspended this actor.
    pub(super) fn suspended(actor: &str) -> Self {
        Self::Stopped {
            reason: format!("{actor} is suspended"),
            advice: format!("actor resume {actor}"),
        }
    }

    /// The same state with the name of its node, because commands about actors must be run there.
    pub(super) fn on_node(self, name: &str) -> Self {
        match self {
            Self::Stopped { reason, advice } => Self::Stopped {
                reason: format!("{reason} on the node {name}"),
                advice: format!("{advice} --node {name}"),
            },
            Self::Delivering { actor, time } => Self::Delivering {
                actor: format!("{actor} --node {name}"),
                time,
            },
            Self::Running { .. } => self,
        }
    }

    /// The state of the local queue of a tenant with regard to a message. `branch` is the path of the tenant.
    pub(super) async fn local(running: &Running, branch: &str, message: MessageId) -> Self {
        let mut deliveries = running
            .tree(&format!("{branch}/queues/local/deliveries"))
            .into_iter();
        if let Some(row) = deliveries.find(|row| row.subject == Some(crash_subject(message))) {
            return Self::Delivering {
                actor: row.path,
                time: row.oldest,
            };
        }

        let is_idle = |row: &Row| row.phase == Phase::Idle;
        if running.tree_to(branch, 0).iter().all(is_idle) {
            // It is started for the message.
            return Self::Running {
                is_busy: false,
                waiting: 0,
            };
        }

        let queue = format!("{branch}/queues/local/queue");
        match running.tree(&queue).first() {
            Some(row) if row.suspended => return Self::suspended(&queue),
            Some(row) if row.phase == Phase::Up => {}
            _ => return Self::down(&queue),
        }

        // If it is busy or was just restarted, it does not answer, and the number is not known.
        let state = running.inspect(&queue).await.unwrap_or_default();
        let count = |name: &str| state.value(name).and_then(Value::as_u64).unwrap_or(0);
        Self::Running {
            is_busy: count("assigned") >= count("workers").max(1),
            waiting: count("waiting"),
        }
    }

    /// The state of the queue of a domain on other servers with regard to a message.
    pub(super) async fn remote(
        running: &Running,
        branch: &str,
        message: MessageId,
        domain: &DomainName,
    ) -> Self {
        let queues = format!("{branch}/queues");
        let queue = format!("{queues}/remote/{domain}");
        for path in [&format!("{queues}/scheduler"), &queue] {
            match running.tree_to(path, 0).first() {
                Some(row) if row.suspended => return Self::suspended(path),
                Some(row) if row.phase == Phase::Parked => return Self::down(path),
                _ => {}
            }
        }

        // It only runs while it has something to do.
        let state = running.inspect(&queue).await.unwrap_or_default();
        let id = message.to_string();
        let delivering = state.value("delivering").and_then(Value::as_array);
        if delivering.is_some_and(|ids| ids.iter().any(|it| it.as_str() == Some(&id))) {
            return Self::Delivering {
                actor: queue,
                time: None,
            };
        }

        let waiting = state.value("waiting").and_then(Value::as_u64).unwrap_or(0);
        Self::Running {
            is_busy: waiting > 0,
            waiting,
        }
    }
}
