//! Takes the tasks of the store, and puts each into the lane (the queue of requests) of its tenant's shard.
//!
//! The tasks of one tenant keep their order, also while it moves: they stay in one lane until its shard turns one away, and are then
//! parked together for a moment.

mod lanes;

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use message::{id::TenantId, time::Timestamp};
use store::{
    command::{Batch, Command, DEFAULT_TENANT, Sweep, SweepRows},
    key::SYSTEM_TENANT,
    propose::ProposeError,
    shard::{Queued, Reply, Task},
};
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};

pub(crate) use self::lanes::{Caller, Lanes, Waiting};
use crate::{
    LOG, MAIN, Shards,
    request::{Request, Response},
};

/// How long a tenant's tasks are set aside (parked) after a shard has turned one of them away.
const PARK_TIME: Duration = Duration::from_millis(10);

/// How long a task for all shards waits for a shard other than the main one. Such a task can be retried, and must not hang because
/// one shard does.
const OTHER_SHARD_LIMIT: Duration = Duration::from_secs(1);

/// How far the clock of a node, which is in the ids of its commands, may be behind.
const CLOCK_SKEW: Duration = Duration::from_mins(1);

/// A token that each task holds until the task is answered. A task that must follow all earlier ones waits until the last copy is
/// gone.
pub(crate) type Era = Arc<oneshot::Sender<()>>;

/// A caller of the store.
pub(crate) struct StoreCaller {
    pub(crate) reply: oneshot::Sender<Reply>,
    _era: Era,
}

impl StoreCaller {
    fn answer(self, reply: Reply) {
        // The result of sending is ignored, because the caller may have stopped waiting.
        drop(self.reply.send(reply));
    }
}

fn new_era() -> (Era, oneshot::Receiver<()>) {
    let (era, ended) = oneshot::channel();
    (Arc::new(era), ended)
}

impl Shards {
    /// Routes each task of the store to the lane (the queue of requests) of its shard. Runs until the store is closed, and its last tasks
    /// are answered.
    pub(crate) async fn route(self) {
        let (mut era, mut ended) = new_era();
        loop {
            let tasks = self.link.take().await;
            if tasks.is_empty() {
                break;
            }

            for Queued { task, reply, octets } in tasks {
                let earlier = matches!(task, Task::Barrier | Task::Outcome(_) | Task::Recall(_)).then(|| {
                    let earlier;
                    (era, earlier) = new_era();
                    std::mem::replace(&mut ended, earlier)
                });
                let caller = StoreCaller {
                    reply,
                    _era: Arc::clone(&era),
                };

                let Some(earlier) = earlier else {
                    self.dispatch(Arc::new(task), octets, caller);
                    continue;
                };
                let this = self.clone();
                self.spawn(async move {
                    drop(earlier.await);
                    this.dispatch(Arc::new(task), octets, caller);
                });
            }
        }

        drop(era);
        drop(ended.await);
        self.lanes.is_finished.send_replace(true);
    }

    fn dispatch(&self, task: Arc<Task>, bytes: usize, caller: StoreCaller) {
        if is_for_all_shards(&task) {
            let this = self.clone();
            self.spawn(async move { caller.answer(this.ask_all(task).await) });
            return;
        }

        let tenant = task.tenant().unwrap_or(SYSTEM_TENANT);
        let waiting = Waiting::new(Request::Task(task), bytes, Caller::Store(tenant, caller));
        self.lanes.push_for(tenant, waiting, || self.set.guess(tenant));
    }

    async fn ask_all(&self, task: Arc<Task>) -> Reply {
        let is_question = matches!(*task, Task::Outcome(_));
        let ask = async |shard| {
            let asked = self.ask(shard, Request::Local(Arc::clone(&task)), 0);
            let response = if shard == MAIN || is_question {
                asked.await?
            } else {
                timeout(OTHER_SHARD_LIMIT, asked)
                    .await
                    .or(Err(ProposeError::Unknown))??
            };
            match response {
                Response::Reply(reply) => reply,
                _ => Err(ProposeError::Overloaded),
            }
        };

        let mut replies = join_all(self.indexes().map(ask)).await;
        if is_question {
            // If any shard has a stored outcome of the command, that is the answer. "No outcome" is the answer only if all shards say so.
            replies.sort_by_key(|reply| (!matches!(reply, Ok(Some(_))), reply.is_ok()));
        }
        replies.into_iter().next().unwrap_or(Err(ProposeError::Unknown))
    }

    /// Sends a request to the owner of a shard. `bytes` is its size, if that is large.
    pub(crate) async fn ask(
        &self,
        shard: usize,
        request: Request,
        bytes: usize,
    ) -> Result<Response, ProposeError> {
        let (reply, response) = oneshot::channel();
        self.lanes
            .push(shard, Waiting::new(request, bytes, Caller::Shards(reply)));
        response.await.unwrap_or(Err(ProposeError::Unknown))
    }

    /// Gives each request of a batch its response. Requests without a response have not been evaluated, and wait again.
    pub(crate) fn respond(&self, shard: usize, mut batch: Vec<Waiting>, responses: Vec<Response>) {
        let unanswered = batch.split_off(responses.len().min(batch.len()));
        self.lanes.put_back(shard, unanswered);

        let mut turned_away = Vec::new();
        for (waiting, response) in batch.into_iter().zip(responses) {
            match (&waiting.caller, response) {
                (Caller::Store(..), Response::Busy | Response::Elsewhere) => turned_away.push(waiting),
                (_, response) => self.finish(waiting, response),
            }
        }

        for tenant in self.lanes.park(shard, turned_away) {
            let this = self.clone();
            self.spawn(async move {
                sleep(PARK_TIME).await;
                this.lanes.unpark(tenant, this.set.guess(tenant));
            });
        }
    }

    fn finish(&self, waiting: Waiting, response: Response) {
        let caller = match waiting.caller {
            Caller::Shards(reply) => return drop(reply.send(Ok(response))),
            Caller::Store(_, caller) => caller,
        };
        let Some(task) = waiting.request.task() else {
            return;
        };

        match (response, created_tenant(task)) {
            (Response::Reply(reply @ Ok(_)), Some((tenant, created))) => {
                let this = self.clone();
                self.spawn(async move {
                    this.place(tenant, created).await;
                    caller.answer(reply);
                });
            }
            (Response::Reply(reply @ Err(ProposeError::Rejected(_))), _) if task.tenant().is_none() => {
                let (this, task) = (self.clone(), Arc::clone(task));
                self.spawn(async move { caller.answer(this.unless_repeated(&task, reply).await) });
            }
            (Response::Reply(reply), _) => caller.answer(reply),
            _ => {
                let (this, task) = (self.clone(), Arc::clone(task));
                self.spawn(async move {
                    let reply = this.transact(&task, waiting.bytes, &caller.reply).await;
                    caller.answer(this.unless_repeated(&task, reply).await);
                });
            }
        }
    }

    /// A command that names no tenant has its outcome in the shard whose records it has changed. A retry of it may be routed to
    /// another shard, so a rejection holds only if no shard has an outcome.
    async fn unless_repeated(&self, task: &Task, reply: Reply) -> Reply {
        match (task, &reply) {
            (Task::Propose(proposal), Err(ProposeError::Rejected(_))) if task.tenant().is_none() => {
                let first = self.ask_all(Arc::new(Task::Outcome(proposal.id))).await?;
                first.map_or(reply, |outcome| Ok(Some(outcome)))
            }
            _ => reply,
        }
    }

    /// Moves a new tenant to its shard. A new tenant begins in the main shard, where its name is claimed, and moves while it is
    /// empty.
    async fn place(&self, tenant: TenantId, created: Timestamp) {
        let Some(shard) = self
            .next_place(tenant)
            .filter(|shard| *shard != self.shard_of(tenant))
        else {
            return;
        };

        let shard = self.name(shard);
        if let Err(why) = self
            .move_since(tenant, shard, created - CLOCK_SKEW, &|_| {})
            .await
        {
            tracing::warn!(target: LOG, %tenant, shard, %why, "cannot place a new tenant; it stays where it is until `tenant move`");
        }
    }

    /// The shard for the next new tenant, chosen round-robin. A process starts at the number of its first tenant, which is random,
    /// so that not all processes begin with the same shard.
    fn next_place(&self, tenant: TenantId) -> Option<usize> {
        let mut next = self.turn.lock();
        let turn = next.unwrap_or_else(|| tenant.get().saturating_sub(DEFAULT_TENANT.get()) as usize);
        *next = Some(turn + 1);
        self.placement
            .get(turn.checked_rem(self.placement.len())?)
            .copied()
    }
}

/// The tenant that a task creates, and the time in its id. The default tenant stays in the main shard.
fn created_tenant(task: &Task) -> Option<(TenantId, Timestamp)> {
    let Task::Propose(proposal) = task else {
        return None;
    };
    let first = match &proposal.command {
        Command::Batch(Batch(commands)) => commands.first()?,
        command => command,
    };
    match first {
        Command::CreateTenant(created) if created.tenant != DEFAULT_TENANT => {
            Some((created.tenant, proposal.id.id().timestamp()))
        }
        _ => None,
    }
}

/// Whether a task must be sent to every shard. Each shard has the outcomes of its own commands.
fn is_for_all_shards(task: &Task) -> bool {
    match task {
        Task::Barrier | Task::Outcome(_) => true,
        Task::Propose(proposal) => matches!(
            proposal.command,
            Command::Sweep(Sweep {
                rows: SweepRows::Results(_),
                ..
            })
        ),
        _ => false,
    }
}
