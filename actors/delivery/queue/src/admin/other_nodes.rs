//! Lets queue commands ask the node that delivers a message, in clusters whose nodes [divide local delivery](runtime::share) among
//! them.

use std::{future::ready, time::Duration};

use message::id::{MessageId, NodeId};
use runtime::admin::AdminContext;
use store::key::Partition;
use supervision::Running;

use super::queue_state::QueueState;
use crate::attempt::crash_count_key;

const STATE_SERVICE: &str = "local_queue_state";
const RESET_CRASHES_SERVICE: &str = "forgive_crashes";

const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// Registers the services by which other nodes ask about this node's local deliveries and reset its crash counts.
pub fn serve(admin: &AdminContext) {
    if !admin.divides_work() {
        return;
    }

    let context = admin.clone();
    admin.serve(STATE_SERVICE, move |(branch, message): (String, MessageId)| {
        let running = context.running();
        async move {
            match running {
                Ok(running) => QueueState::inspect_local_queue(&running, &branch, message).await,
                Err(_) => QueueState::not_running(),
            }
        }
    });

    let context = admin.clone();
    admin.serve(RESET_CRASHES_SERVICE, move |message: MessageId| {
        if let Ok(running) = context.running() {
            running.forgive(crash_count_key(message));
        }
        ready(())
    });
}

/// Tells the other nodes to reset their counts of the crashes that a message has caused.
pub(super) async fn reset_crash_counts(context: &AdminContext, message: MessageId) {
    if context.divides_work() {
        context
            .ask_others::<()>(RESET_CRASHES_SERVICE, &message, ANSWER_TIMEOUT)
            .await;
    }
}

/// Finds out what the local queue responsible for a message is doing, asking another node if necessary. `branch` is the tenant's
/// supervision path.
pub(super) async fn ask_local_queue_state(
    context: &AdminContext,
    running: &Running,
    branch: &str,
    message: MessageId,
) -> QueueState {
    let Some((number, name)) = delivering_node(context, message) else {
        return QueueState::inspect_local_queue(running, branch, message).await;
    };

    let answer = if number == context.number() {
        Ok(QueueState::inspect_local_queue(running, branch, message).await)
    } else {
        context
            .ask(number, STATE_SERVICE, &(branch, message), ANSWER_TIMEOUT)
            .await
    };
    match answer {
        Ok(state) if context.others().is_empty() => state,
        Ok(state) => state.with_node_name(&name),
        Err(error) => QueueState::Stopped {
            reason: format!("the node {name} has to deliver it, and cannot be asked: {error}"),
            advice: "see shard list; another node takes over from one that has failed".to_owned(),
        },
    }
}

/// The number and name of the node that delivers a message. Returns `None` if nodes do not divide the work, or if the message is in
/// no node's share of the work.
fn delivering_node(context: &AdminContext, message: MessageId) -> Option<(NodeId, String)> {
    if !context.divides_work() {
        return None;
    }

    let worker = context.share().worker_of(Partition::of_message(message));
    let state = context.cluster_state(Clone::clone)?;
    let wanted = worker.or(state.leader)?;
    state.members.into_iter().find(|(number, _)| *number == wanted)
}
