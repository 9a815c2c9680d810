//! Jobs that change more messages than one command can. [`store::command::bulk`] says how they stay all-or-nothing.
//!
//! Whoever works on a job holds a lock with its name. Steps without a lock were left by a connection, an actor or a process that
//! has ended, and [`finish_abandoned`] runs them.

use message::id::CommandId;
use operation_schema::Problem;
use store::{
    apply::Rejected,
    command::{Bulk, BulkAction, Command},
    engine::StoreError,
    propose::ProposeError,
    read::bulk::{jobs, steps},
};

use crate::node::{NamedLock, Node};

/// The cluster format level from which all nodes understand the commands of bulk jobs.
const FORMAT_LEVEL: u32 = 4;

/// A bulk job, which copies, moves or deletes many messages in steps. This node holds the job's lock until the value is dropped.
#[derive(Debug)]
pub struct BulkJob {
    id: CommandId,
    _lock: NamedLock,
}

impl BulkJob {
    /// Begins a job, which has no steps yet; `None` in a cluster whose nodes are not all upgraded. Blocks.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn begin(node: &Node) -> Result<Option<Self>, StoreError> {
        if !node.has_format_level(FORMAT_LEVEL)? {
            return Ok(None);
        }
        let id = node.ids.id();
        Ok(node
            .lock_here(&lock_name(id))
            .map(|lock| Self { id, _lock: lock }))
    }

    /// Wraps an action in a store command of this bulk job.
    pub fn command(&self, action: BulkAction) -> Command {
        Command::Bulk(Box::new(Bulk { job: self.id, action }))
    }

    /// Runs the steps with these numbers. A step that can never succeed is dropped, and its messages stay where they are; the
    /// result is then the reason for its rejection.
    ///
    /// # Errors
    /// Fails on a temporary error. The remaining steps stay stored.
    pub async fn run(&self, node: &Node, numbers: Vec<u32>) -> Result<Option<Rejected>, ProposeError> {
        let mut skipped = None;
        for number in numbers {
            match node.propose(self.command(BulkAction::Run(number))).await {
                Ok(_) | Err(ProposeError::Rejected(Rejected::Stale(_))) => {}
                Err(ProposeError::Rejected(why)) if is_final(&why) => {
                    node.propose(self.command(BulkAction::Forget(number..number + 1)))
                        .await?;
                    skipped = Some(why);
                }
                Err(why) => return Err(why),
            }
        }

        if let Some(why) = &skipped {
            tracing::warn!(target: "angarium::store", job = %self.id, %why, "some messages of a large change stay where they are");
        }
        Ok(skipped)
    }

    /// Runs all stored steps, as [`Self::run`] does.
    ///
    /// # Errors
    /// Fails on a temporary error. The remaining steps stay stored.
    pub async fn finish(&self, node: &Node) -> Result<Option<Rejected>, Problem> {
        let id = self.id;
        let numbers = node
            .try_read(move |store| steps(&store.of_tenant(None).snapshot(), id))
            .await?;
        Ok(self.run(node, numbers).await?)
    }
}

fn is_final(why: &Rejected) -> bool {
    matches!(
        why,
        Rejected::NoSuchTenant
            | Rejected::NoSuchAccount
            | Rejected::NoSuchMailbox
            | Rejected::OverQuota { .. }
            | Rejected::TooLarge { .. }
            | Rejected::NotPermitted(_)
            | Rejected::Damaged(_)
            | Rejected::Broken(_)
    )
}

fn lock_name(job: CommandId) -> String {
    format!("bulk {job}")
}

/// Finishes the bulk jobs whose connection, actor or process has ended. A failure is logged, and leaves the job for the next call.
pub async fn finish_abandoned(node: &Node) {
    let all = match node.try_read(|store| jobs(&store.snapshot())).await {
        Ok(all) => all,
        Err(why) => {
            tracing::error!(target: "angarium::store", %why, "cannot look for interrupted changes");
            return;
        }
    };

    for job in all {
        if let Err(why) = take_over(node, job).await {
            tracing::warn!(target: "angarium::store", %job, %why, "cannot finish an interrupted change yet");
        }
    }
}

async fn take_over(node: &Node, id: CommandId) -> Result<(), Problem> {
    let Some(lock) = node.try_lock(&lock_name(id)).await? else {
        return Ok(());
    };

    let job = BulkJob { id, _lock: lock };
    job.finish(node).await?;
    tracing::info!(target: "angarium::store", job = %id, "completed or undid an interrupted change of many messages");
    Ok(())
}
