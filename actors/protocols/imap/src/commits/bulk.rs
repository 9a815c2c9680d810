//! COPY and MOVE of more messages than one command takes. If the session ends halfway, the server undoes the copy or completes the
//! move.

use std::sync::Arc;

use imap::{ImapError, Result, backend::CopiedUids};
use mailbox::content::unavailable;
use runtime::bulk::BulkJob;
use store::{
    command::{Batch, BulkAction, Command, CopyMessages, MAX_BULK_STEPS, MAX_COPIED},
    read::bulk::obstacle_to_move,
    record::bulk::{BulkRemoval, BulkStep},
};

use super::{Commits, add_copies};
use crate::errors::not_committed;

const MAX_MESSAGES: usize = MAX_BULK_STEPS * MAX_COPIED;

impl Commits {
    /// The job of this turn. A repeated turn has that of the crashed one.
    pub(super) fn job(&self) -> Result<Option<Arc<BulkJob>>> {
        if self.lost.is_none() {
            let job = BulkJob::begin(&self.node).map_err(unavailable)?;
            self.proposed()?.job = job.map(Arc::new);
        }
        Ok(self.proposed()?.job.clone())
    }

    pub(super) async fn copy_many(&mut self, job: &BulkJob, all: CopyMessages) -> Result<CopiedUids> {
        if all.uids.len() > MAX_MESSAGES {
            return Err(ImapError::No(
                format!("[LIMIT] messages: at most {MAX_MESSAGES}").into(),
            ));
        }
        if all.remove {
            return self.move_in_steps(job, &all).await;
        }

        let mut begun = Vec::new();
        let result = self.copy_in_steps(job, &all, &mut begun).await;
        // The turn of a killed actor leaves this to its successor.
        if result.is_err() && self.proposed().is_ok() {
            let undone = job.run(&self.node, begun).await;
            undone.map_err(|why| self.unconfirmed(not_committed(why)))?;
        }
        result
    }

    /// `begun` gets the numbers of the steps that may be stored.
    async fn copy_in_steps(
        &mut self,
        job: &BulkJob,
        all: &CopyMessages,
        begun: &mut Vec<u32>,
    ) -> Result<CopiedUids> {
        let mut copied = CopiedUids::default();
        let count = all.uids.len().div_ceil(MAX_COPIED) as u32;
        for (number, uids) in (0..count).zip(all.uids.chunks(MAX_COPIED)) {
            self.require_space()?;
            self.require_quota(all, uids)?;

            let uids = uids.to_vec();
            let mut commands = vec![job.command(BulkAction::Copy(number, CopyMessages { uids, ..*all }))];
            if number + 1 == count {
                commands.push(job.command(BulkAction::Forget(0..count)));
            }
            begun.push(number);
            let outcome = self.commit(Command::Batch(Batch(commands)), MAX_COPIED).await?;
            add_copies(&mut copied, outcome)?;
        }
        Ok(copied)
    }

    async fn move_in_steps(&mut self, job: &BulkJob, all: &CopyMessages) -> Result<CopiedUids> {
        if self.lost.is_none() {
            let obstacle = obstacle_to_move(&self.node.store.snapshot(), all).map_err(unavailable)?;
            if let Some(why) = obstacle {
                return Err(not_committed(why.into()));
            }
        }

        let mut steps = Vec::new();
        for uids in all.uids.chunks(MAX_COPIED) {
            steps.push(BulkStep {
                mailbox: all.from,
                uids: uids.to_vec(),
                removal: BulkRemoval::MoveTo(all.to, all.rights),
            });
        }
        let count = steps.len() as u32;
        self.commit(job.command(BulkAction::Plan(steps)), 0).await?;

        let mut moved = CopiedUids::default();
        for number in 0..count {
            let step = || job.command(BulkAction::Run(number));
            let mut outcome = self.commit(step(), MAX_COPIED).await;
            // A repeated turn goes on where the crashed one has ended.
            if matches!(outcome, Err(ImapError::Crashed)) && self.lost.take().is_some() {
                outcome = self.commit(step(), MAX_COPIED).await;
            }
            add_copies(&mut moved, outcome?)?;
        }
        Ok(moved)
    }
}
