//! Finds out what a queue is doing with a message right now, by inspecting the running queue and delivery actors.

use std::time::Duration;

use message::{DomainName, id::MessageId};
use serde::{Deserialize, Serialize};
use supervision::{Phase, Row, Running, Value};

use crate::attempt::crash_count_key;

/// What a queue actor is currently doing with regard to one message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum QueueState {
    /// The queue is not running, so it delivers nothing.
    Stopped {
        /// A sentence that says why the queue is not running.
        reason: String,
        /// The command or action with which an administrator gets the queue running again.
        advice: String,
    },
    /// A delivery actor is handling the message.
    Delivering {
        /// The supervision path of the actor that is delivering the message.
        actor: String,
        /// How long the delivery has been running, if that is known.
        time: Option<Duration>,
    },
    /// The queue is running, but is not delivering this message at the moment.
    Running {
        /// Whether all delivery actors are busy.
        is_busy: bool,
        /// The number of recipients that wait for a free delivery actor.
        waiting: u64,
    },
}

impl QueueState {
    /// The state of every queue while the server is not running.
    pub(super) fn not_running() -> Self {
        Self::Stopped {
            reason: "the server is not running".to_owned(),
            advice: "start the server".to_owned(),
        }
    }

    /// The state of a queue whose actor at the path `actor` has crashed and is down.
    pub(super) fn down(actor: &str) -> Self {
        Self::Stopped {
            reason: format!("{actor} is not running"),
            advice: format!("see crash list; then actor restart {actor}"),
        }
    }

    /// The state of a queue whose actor at the path `actor` was suspended by an administrator.
    pub(super) fn suspended(actor: &str) -> Self {
        Self::Stopped {
            reason: format!("{actor} is suspended"),
            advice: format!("actor resume {actor}"),
        }
    }

    /// Adds the name of the queue's cluster node to the explanation and the advice, because commands about actors must be run on
    /// that node.
    pub(super) fn with_node_name(self, name: &str) -> Self {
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

    /// Finds out what a tenant's local queue is doing with a message. `branch` is the tenant's supervision path.
    pub(super) async fn inspect_local_queue(running: &Running, branch: &str, message: MessageId) -> Self {
        let mut deliveries = running
            .tree(&format!("{branch}/queues/local/deliveries"))
            .into_iter();
        if let Some(row) = deliveries.find(|row| row.subject == Some(crash_count_key(message))) {
            return Self::Delivering {
                actor: row.path,
                time: row.oldest,
            };
        }

        let is_idle = |row: &Row| row.phase == Phase::Idle;
        if running.tree_to(branch, 0).iter().all(is_idle) {
            // The actors of an idle tenant are stopped, but its queue counts as running, because they are started as soon as the
            // message is due.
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

        // A queue actor that is busy or has just restarted does not answer the request for its state. Its counts of deliveries and
        // waiting recipients then default to zero.
        let state = running.inspect(&queue).await.unwrap_or_default();
        let count = |name: &str| state.value(name).and_then(Value::as_u64).unwrap_or(0);
        Self::Running {
            is_busy: count("assigned") >= count("workers").max(1),
            waiting: count("waiting"),
        }
    }

    /// Finds out what the queue of a remote domain is doing with a message. `branch` is the tenant's supervision path.
    pub(super) async fn inspect_remote_queue(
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

        // It is normal that the queue actor does not answer, because a remote queue runs only while it has mail to send.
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
