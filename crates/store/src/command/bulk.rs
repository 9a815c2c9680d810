//! Jobs that copy, move or delete more messages than one command can write.
//!
//! Running the stored steps of a job always leaves the job either completely done or completely undone, whichever node runs
//! them. A move or a deletion stores all its steps first, so an interrupted job is completed. A copy stores the steps that undo
//! it, and deletes these steps with its last command. An interrupted copy is undone because a client that got no answer copies
//! again, which must not duplicate the messages.

use std::ops::Range;

use message::{id::CommandId, mailbox::Uid};
use serde::{Deserialize, Serialize};

use super::{CopyMessages, Expunge, MAX_COPIED, import::USUAL_COPY_OCTETS};
use crate::{
    apply::{Outcome, Rejected, Transaction, check_limit},
    key::{bulk::step as step_key, mailbox::MailboxKey},
    record::bulk::{BulkRemoval, BulkStep},
};

/// The most steps that a bulk job may have. All steps must fit into one transaction, with five bytes for each UID.
pub const MAX_BULK_STEPS: usize = 3000;

/// One command of a bulk job, which copies, moves or deletes many messages.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Bulk {
    /// The id of the job, chosen by the caller and shared by all commands of the job.
    pub job: CommandId,
    /// Whether this command stores, runs or deletes steps of the job, or copies messages.
    pub action: BulkAction,
}

/// The action of one command of a bulk job, which copies, moves or deletes many messages in several steps. A job's steps are
/// numbered from 0.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum BulkAction {
    /// Stores the steps of a large move or deletion without running them, so that an interrupted job can be completed later.
    Plan(Vec<BulkStep>),
    /// Runs the job's step with this number, and then deletes the step. The command is rejected as `Stale` if the step is not
    /// stored.
    Run(u32),
    /// Copies messages as a part of a large copy, and stores under this step number how to undo that part. The command is
    /// rejected as `Stale` if the whole copy is already being undone, which shows in step 0 being gone.
    Copy(u32, CopyMessages),
    /// Deletes the steps with these numbers without running them.
    Forget(Range<u32>),
}

impl Bulk {
    pub(super) fn octets(&self) -> usize {
        match &self.action {
            BulkAction::Plan(steps) => steps.iter().map(|step| size_of_val(step.uids.as_slice())).sum(),
            BulkAction::Run(_) | BulkAction::Copy(..) => MAX_COPIED * USUAL_COPY_OCTETS,
            BulkAction::Forget(_) => 0,
        }
    }

    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        match &self.action {
            BulkAction::Plan(steps) => {
                check_limit("steps", steps.len(), MAX_BULK_STEPS)?;
                for (number, step) in (0..).zip(steps) {
                    check_limit("messages", step.uids.len(), MAX_COPIED)?;
                    tx.put(step_key(self.job, number), step)?;
                }
                Ok(Outcome::Done)
            }
            BulkAction::Run(number) => {
                let key = step_key(self.job, *number);
                let step = tx.get(&key, Rejected::Stale("the change was taken over"))?;
                tx.delete(key);
                run_step(step, tx)
            }
            BulkAction::Copy(number, copy) => self.copy_and_store_undo_step(*number, copy, tx),
            BulkAction::Forget(numbers) => {
                check_limit("steps", numbers.len(), MAX_BULK_STEPS)?;
                for number in numbers.clone() {
                    tx.delete(step_key(self.job, number));
                }
                Ok(Outcome::Done)
            }
        }
    }

    fn copy_and_store_undo_step(
        &self,
        number: u32,
        copy: &CopyMessages,
        tx: &mut Transaction<'_>,
    ) -> Result<Outcome, Rejected> {
        // Each part of a large copy stores a step that undoes it. If step 0 is gone, the undoing has begun, and no more messages
        // may be copied. This happens when the cluster's leader considers the copying node dead.
        if number > 0 && !tx.exists(&step_key(self.job, 0))? {
            return Err(Rejected::Stale("the copy is being undone"));
        }

        let outcome = copy.apply(tx)?;
        if let Outcome::Copied(copied) = &outcome {
            let (originals, uids): (Vec<Uid>, Vec<Uid>) = copied.uids.iter().copied().unzip();
            let undo = BulkStep {
                mailbox: copy.to,
                uids,
                removal: BulkRemoval::UndoCopyOf(copy.from, originals),
            };
            tx.put(step_key(self.job, number), &undo)?;
        }
        Ok(outcome)
    }
}

fn run_step(step: BulkStep, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
    let BulkStep {
        mailbox,
        uids,
        removal,
    } = step;

    let uids = match removal {
        BulkRemoval::MoveTo(to, rights) => {
            let move_messages = CopyMessages {
                from: mailbox,
                to,
                uids,
                remove: true,
                rights,
            };
            return move_messages.apply(tx);
        }
        BulkRemoval::Expunge => return build_expunge(mailbox, uids).apply(tx),
        BulkRemoval::UndoCopyOf(source, originals) => {
            // Undoing a copy deletes a copied message only if its original still exists. The source mailbox is checked too,
            // because the message records of a deleted mailbox stay for a while after the mailbox is gone.
            let has_source = tx.exists(&source.state())?;
            let mut redundant_copies = Vec::new();
            for (copy, original) in uids.into_iter().zip(originals) {
                if has_source && tx.exists(&source.message(original))? {
                    redundant_copies.push(copy);
                }
            }
            redundant_copies
        }
    };

    build_expunge(mailbox, uids).apply_permanently(tx)
}

const fn build_expunge(mailbox: MailboxKey, uids: Vec<Uid>) -> Expunge {
    Expunge {
        mailbox,
        uids,
        only_deleted: false,
    }
}
