//! Runs operations on other nodes. The node that has the client checks its rights, starts the operation, and then polls for the
//! output. The operation is cancelled when the polls end, as if its client had disconnected.

use std::{collections::HashMap, future::ready, pin::pin, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use message::id::{NodeId, TenantId};
use operation_schema::{Exit, Problem, protocol::JsonAnswer};
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use supervision::{Tasks, boxed, catching, report_panic};
use tokio::{
    sync::{mpsc, oneshot},
    time::{sleep, timeout},
};

use super::{AdminContext, Call, Caller, Output};

const START_SERVICE: &str = "operation start";
const POLL_SERVICE: &str = "operation poll";

/// How long a poll waits for output.
const POLL_TIME: Duration = Duration::from_secs(1);

/// How long each of the two nodes waits for the other.
const SILENCE_LIMIT: Duration = Duration::from_secs(35);

/// The most operations that a node runs for others at the same time.
const MAX_RUNNING: usize = 256;

/// The answer to a poll takes no further lines once it has this many bytes.
const BATCH_BYTES: usize = 256 << 10;

/// How an operation ends.
pub type OperationResult = Result<(Exit, JsonAnswer), Problem>;

/// A function that runs an operation, given by its name, on this node.
pub type RunByName =
    for<'a> fn(&'a AdminContext, &'a Call, &'a str, &'a Map<String, Value>) -> BoxFuture<'a, OperationResult>;

#[derive(Serialize, Deserialize)]
struct RemoteCall {
    operation: String,
    request: Map<String, Value>,
    /// The only tenant that the operation may see.
    tenant: Option<TenantId>,
    caller: Caller,
    line: String,
    reason: Option<String>,
    is_dry_run: bool,
}

#[derive(Serialize, Deserialize)]
enum Polled {
    Lines(Vec<String>),
    End(OperationResult),
}

/// Runs an operation on a node.
///
/// # Errors
/// Fails if the operation fails, or the node does not answer.
pub async fn run_on(
    node: NodeId,
    context: &AdminContext,
    call: &Call,
    operation: &str,
    request: Map<String, Value>,
) -> OperationResult {
    let remote = RemoteCall {
        operation: operation.to_owned(),
        request,
        tenant: context.store.tenant(),
        caller: call.caller.clone(),
        line: call.line.clone(),
        reason: call.reason.clone(),
        is_dry_run: call.is_dry_run,
    };
    let started = context
        .ask::<Result<u64, Problem>>(node, START_SERVICE, &remote, SILENCE_LIMIT)
        .await;
    let id =
        started.map_err(|why| Problem::unavailable(format!("the other node does not answer: {why}")))??;
    loop {
        let polled = context
            .ask::<Option<Polled>>(node, POLL_SERVICE, &id, SILENCE_LIMIT)
            .await;
        match polled.map_err(|why| ContactLost(why.to_string()))? {
            Some(Polled::Lines(lines)) => {
                for line in lines {
                    call.output.relay(line).await?;
                }
            }
            Some(Polled::End(result)) => return result,
            None => return Err(ContactLost("it has given up the operation".to_owned()).into()),
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("lost contact with the other node, where a change may have been made: {0}")]
struct ContactLost(String);

/// Lets other nodes run operations on this one.
pub fn serve(context: &AdminContext, run: RunByName) {
    let operations = Arc::new(ServedOperations {
        context: context.clone(),
        run,
        running: Mutex::default(),
    });
    let polled = Arc::clone(&operations);
    context.serve(START_SERVICE, move |remote| {
        ready(Arc::clone(&operations).start(remote))
    });
    context.serve(POLL_SERVICE, move |id| Arc::clone(&polled).poll(id));
}

type PollReply = oneshot::Sender<Polled>;

struct ServedOperations {
    context: AdminContext,
    run: RunByName,
    running: Mutex<HashMap<u64, mpsc::Sender<PollReply>>>,
}

impl ServedOperations {
    fn running(&self) -> MutexGuard<'_, HashMap<u64, mpsc::Sender<PollReply>>> {
        self.running.lock()
    }

    fn start(self: Arc<Self>, remote: RemoteCall) -> Result<u64, Problem> {
        let mut running = self.running();
        running.retain(|_, polls| !polls.is_closed());
        if running.len() >= MAX_RUNNING {
            return Err(Problem::unavailable(
                "the other node is running too many operations",
            ));
        }
        let (id, (sender, polls)) = (rand::random(), mpsc::channel(1));
        running.insert(id, sender);
        #[expect(
            clippy::disallowed_methods,
            reason = "the operation outlives the request that starts it, and ends when the polls end"
        )]
        tokio::spawn(boxed(answer_polls(
            self.context.of_tenant(remote.tenant),
            self.run,
            remote,
            polls,
        )));
        Ok(id)
    }

    async fn poll(self: Arc<Self>, id: u64) -> Option<Polled> {
        let (reply, answer) = oneshot::channel();
        self.running().get(&id)?.try_send(reply).ok()?;
        answer.await.ok()
    }
}

/// Runs an operation for another node, and answers that node's polls with the output. The operation begins only with the first poll, so
/// nothing is changed if the answer to the start request is lost.
async fn answer_polls(
    context: AdminContext,
    run: RunByName,
    remote: RemoteCall,
    mut polls: mpsc::Receiver<PollReply>,
) {
    let (output, mut lines) = Output::channel();
    let call = Call {
        caller: remote.caller,
        line: remote.line,
        reason: remote.reason,
        is_dry_run: remote.is_dry_run,
        output,
        bodies: None,
    };
    let mut operation = Some(async move {
        let running = async { run(&context, &call, &remote.operation, &remote.request).await };
        catching(pin!(running)).await.unwrap_or_else(|panic| {
            report_panic("operation for another node", panic.clone());
            Err(Problem::failed(format!("internal error: {panic}")))
        })
    });

    let mut task = Tasks::nested();
    let mut result = None;
    while let Ok(Some(reply)) = timeout(SILENCE_LIMIT, polls.recv()).await {
        if let Some(operation) = operation.take() {
            task.spawn_for_result("operation", operation);
        }
        let mut batch = Vec::new();
        if result.is_none() {
            tokio::select! {
                Some(line) = lines.recv() => batch.push(line),
                ended = task.join_next() => result = ended,
                () = sleep(POLL_TIME) => {}
            }
        }
        while batch.iter().map(String::len).sum::<usize>() < BATCH_BYTES
            && let Ok(line) = lines.try_recv()
        {
            batch.push(line);
        }
        if let Some(ended) = result.take_if(|_| batch.is_empty()) {
            return drop(reply.send(Polled::End(ended)));
        }
        drop(reply.send(Polled::Lines(batch)));
    }
}
