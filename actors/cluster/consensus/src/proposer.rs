//! Sends the store commands (tasks) of this node to the leader, one batch at a time, so that they keep their order.

use std::{io, sync::Arc, time::Duration};

use store::{
    propose::ProposeError,
    replica::{PendingTasks, TaskAnswers, TaskList},
};
use tokio::time::sleep;

use crate::{
    encoding::{Ballot, BatchOrigin, Request},
    network::Lane,
    shared::{Shared, Submitted, TICK},
    state_machine::Applied,
};

/// The interval at which an unanswered batch is resent. The leader drops batches that it cannot append, and ignores duplicates.
const REPEAT: Duration = Duration::from_millis(500);

/// How long a batch waits for its answers while there is a leader.
const ANSWER_LIMIT: Duration = Duration::from_secs(60);

pub(crate) async fn run(shared: Arc<Shared>) -> io::Result<()> {
    let replica = shared.local.store.replica();
    let (mut pending, mut number) = (PendingTasks::default(), 0);
    loop {
        replica.take(&mut pending).await;
        while !pending.is_empty() {
            let Some(leader) = shared.elected().await else {
                pending.fail(&ProposeError::Overloaded);
                break;
            };
            number += 1;
            let origin = BatchOrigin {
                node: shared.local.node,
                run: shared.local.run,
                number,
                has_subscribers: replica.has_subscribers(),
            };
            let Some(answers) = propose(&shared, leader, origin, pending.list()).await? else {
                pending.fail(&ProposeError::Unknown);
                break;
            };
            pending.answer(answers);
        }
    }
}

/// Sends a batch to the leader. Returns the answers to the tasks that were committed; the others never will be. `None` if the
/// outcome is unknown.
async fn propose(
    shared: &Shared,
    leader: Ballot,
    origin: BatchOrigin,
    tasks: TaskList,
) -> io::Result<Option<TaskAnswers>> {
    let decided = |applied: &Applied| match &applied.answers {
        Some((number, answers)) if *number == origin.number => Some(answers.clone()),
        _ => (applied.position.last.term > leader.term).then(TaskAnswers::default),
    };
    let leaderless = async {
        while shared.elected().await.is_some() {
            sleep(TICK).await;
        }
    };
    let mut applied = shared.local.applied.subscribe();
    tokio::select! {
        biased;
        _ = applied.wait_for(|applied| decided(applied).is_some()) => {}
        refused = send_repeatedly(shared, leader, origin, Arc::new(tasks)) => refused?,
        () = leaderless => {}
        () = sleep(ANSWER_LIMIT) => {}
    }
    Ok(decided(&applied.borrow()))
}

/// Keeps resending a batch. Returns only if the leader will never accept it.
async fn send_repeatedly(
    shared: &Shared,
    leader: Ballot,
    origin: BatchOrigin,
    tasks: Arc<TaskList>,
) -> io::Result<()> {
    let term = leader.term;
    let encoded = (leader.node != origin.node).then(|| tasks.encode()).transpose();
    let request = encoded
        .map_err(io::Error::other)?
        .map(|tasks| Request::Propose { term, origin, tasks });
    loop {
        let tasks = Arc::clone(&tasks);
        let sent = match &request {
            Some(request) => shared.network.call(leader.node, Lane::Proposals, request).await,
            None => shared.submit(Submitted { term, origin, tasks }).map(|()| true),
        };
        match sent {
            Ok(true) => sleep(REPEAT).await,
            Ok(false) => {
                tracing::error!(target: "angarium::cluster", "the leader cannot decode changes of this node; compare their versions");
                return Ok(());
            }
            Err(error) => {
                tracing::debug!(target: "angarium::cluster", %error, "cannot send changes to the leader");
                shared.changed().await;
            }
        }
    }
}
