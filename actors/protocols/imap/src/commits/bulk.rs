//! COPY and MOVE of more messages than fit into one store command. If the session ends halfway, the server undoes the copy or
//! completes the move.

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
use crate::errors::commit_error;

const MAX_MESSAGES_PER_BULK_JOB: usize = MAX_BULK_STEPS * MAX_COPIED;

impl Commits {
    /// Begins the job that tracks a COPY or MOVE over several store commands. If the IMAP command is being run again after a
    /// crash of the session, returns the job of the first attempt.
    pub(super) fn begin_or_resume_bulk_job(&self) -> Result<Option<Arc<BulkJob>>> {
        if self.lost.is_none() {
            let job = BulkJob::begin(&self.node).map_err(unavailable)?;
            self.lock_journal()?.job = job.map(Arc::new);
        }
        Ok(self.lock_journal()?.job.clone())
    }

    pub(super) async fn copy_or_move_in_batches(
        &mut self,
        job: &BulkJob,
        all: CopyMessages,
    ) -> Result<CopiedUids> {
        if all.uids.len() > MAX_MESSAGES_PER_BULK_JOB {
            return Err(ImapError::No(
                format!("[LIMIT] messages: at most {MAX_MESSAGES_PER_BULK_JOB}").into(),
            ));
        }
        if all.remove {
            return self.move_in_steps(job, &all).await;
        }

        let mut begun = Vec::new();
        let result = self.copy_in_steps(job, &all, &mut begun).await;

        // Undo a failed copy, unless this session actor was killed, which makes `lock_journal` fail. The restarted actor then deals
        // with the copy.
        if result.is_err() && self.lock_journal().is_ok() {
            let undone = job.run(&self.node, begun).await;
            undone.map_err(|error| self.unconfirmed_in_cluster(commit_error(error)))?;
        }
        result
    }

    /// Copies the messages in batches. The number of each batch is added to `begun` before it is proposed, so that the caller can
    /// undo it.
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
            if let Some(error) = obstacle {
                return Err(commit_error(error.into()));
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

            // When MOVE is run again after a crash of the session, the outcomes of its batches are only looked up. `Crashed` means that
            // this batch was not committed before the crash, so from here on really commit the batches.
            if matches!(outcome, Err(ImapError::Crashed)) && self.lost.take().is_some() {
                outcome = self.commit(step(), MAX_COPIED).await;
            }
            add_copies(&mut moved, outcome?)?;
        }
        Ok(moved)
    }
}
