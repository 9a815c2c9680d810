//! Changes of more messages than one command can write.
//!
//! The stored steps of a job always lead to a state in which it is done wholly or not at all, whoever runs them. A move or a
//! deletion stores all its steps first, so it is completed. A copy stores the steps that undo it, and forgets them with its last
//! command: a client without an answer copies again, which must not double the messages.

use std::ops::Range;

use message::{id::CommandId, mailbox::Uid};
use serde::{Deserialize, Serialize};

use super::{CopyMessages, Expunge, MAX_COPIED, import::USUAL_COPY_OCTETS};
use crate::{
    apply::{Outcome, Rejected, Transaction, bounded},
    key::{bulk::step as step_key, mailbox::MailboxKey},
    record::bulk::{BulkRemoval, BulkStep},
};

/// The steps of a job must fit into one transaction, with five bytes for each UID.
pub const MAX_BULK_STEPS: usize = 3000;

/// One command of a job.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Bulk {
    /// An id that the proposer has made for the job.
    pub job: CommandId,
    /// What the command does.
    pub action: BulkAction,
}

/// What a command of a job does. Steps are numbered from 0.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum BulkAction {
    /// Stores steps.
    Plan(Vec<BulkStep>),
    /// Runs a step and forgets it. `Stale` if it is not stored.
    Run(u32),
    /// Copies messages, and stores the step that undoes that. `Stale` once the first step has been run.
    Copy(u32, CopyMessages),
    /// Forgets steps without running them.
    Forget(Range<u32>),
}

impl Bulk {
    pub(super) fn octets(&self) -> usize {
        match &self.action {
            BulkAction::Plan(steps) => steps.iter().map(|it| size_of_val(it.uids.as_slice())).sum(),
            BulkAction::Run(_) | BulkAction::Copy(..) => MAX_COPIED * USUAL_COPY_OCTETS,
            BulkAction::Forget(_) => 0,
        }
    }

    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        match &self.action {
            BulkAction::Plan(steps) => {
                bounded("steps", steps.len(), MAX_BULK_STEPS)?;
                for (number, step) in (0..).zip(steps) {
                    bounded("messages", step.uids.len(), MAX_COPIED)?;
                    tx.put(step_key(self.job, number), step)?;
                }
                Ok(Outcome::Done)
            }
            BulkAction::Run(number) => {
                let key = step_key(self.job, *number);
                let step = tx.get(&key, Rejected::Stale("the change was taken over"))?;
                tx.delete(key);
                run(step, tx)
            }
            BulkAction::Copy(number, copy) => self.copy(*number, copy, tx),
            BulkAction::Forget(numbers) => {
                bounded("steps", numbers.len(), MAX_BULK_STEPS)?;
                for number in numbers.clone() {
                    tx.delete(step_key(self.job, number));
                }
                Ok(Outcome::Done)
            }
        }
    }

    fn copy(&self, number: u32, copy: &CopyMessages, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        // The leader of a cluster may have taken the proposer for dead.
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

fn run(step: BulkStep, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
    let BulkStep {
        mailbox,
        uids,
        removal,
    } = step;
    let uids = match removal {
        BulkRemoval::MoveTo(to, rights) => {
            let moving = CopyMessages {
                from: mailbox,
                to,
                uids,
                remove: true,
                rights,
            };
            return moving.apply(tx);
        }
        BulkRemoval::Expunge => return expunge(mailbox, uids).apply(tx),
        BulkRemoval::UndoCopyOf(source, originals) => {
            // The messages of a deleted mailbox are removed later than its state.
            let has_source = tx.exists(&source.state())?;
            let mut spare = Vec::new();
            for (copy, original) in uids.into_iter().zip(originals) {
                if has_source && tx.exists(&source.message(original))? {
                    spare.push(copy);
                }
            }
            spare
        }
    };
    expunge(mailbox, uids).for_good(tx)
}

const fn expunge(mailbox: MailboxKey, uids: Vec<Uid>) -> Expunge {
    Expunge {
        mailbox,
        uids,
        only_deleted: false,
    }
}
