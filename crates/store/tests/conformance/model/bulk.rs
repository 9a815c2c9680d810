//! Jobs that copy, move or delete messages in steps, in the model.

use message::time::Timestamp;
use store::{
    apply::Outcome,
    command::*,
    record::bulk::{BulkRemoval, BulkStep},
};

use super::{Model, Refusal, at_most};

impl Model {
    pub(super) fn bulk(&mut self, command: &Bulk, at: Timestamp) -> Result<Outcome, Refusal> {
        let job = command.job;
        match &command.action {
            BulkAction::Plan(steps) => {
                for (number, step) in (0..).zip(steps) {
                    at_most(step.uids.len(), 512)?;
                    self.bulk_steps.insert((job, number), step.clone());
                }
                Ok(Outcome::Done)
            }
            BulkAction::Run(number) => {
                let step = self.bulk_steps.remove(&(job, *number)).ok_or("Stale")?;
                self.run_step(step, at)
            }
            BulkAction::Copy(number, copy) => {
                if *number != 0 && !self.bulk_steps.contains_key(&(job, 0)) {
                    return Err("Stale");
                }

                let copied = self.copy(copy, at)?;
                let (originals, copies) = copied.uids.iter().copied().unzip();
                let undo = BulkStep {
                    mailbox: copy.to,
                    uids: copies,
                    removal: BulkRemoval::UndoCopyOf(copy.from, originals),
                };
                self.bulk_steps.insert((job, *number), undo);
                Ok(Outcome::Copied(copied))
            }
            BulkAction::Forget(numbers) => {
                at_most(numbers.len(), 3000)?;
                self.bulk_steps
                    .retain(|(of, number), _| *of != job || !numbers.contains(number));
                Ok(Outcome::Done)
            }
        }
    }

    fn run_step(&mut self, step: BulkStep, at: Timestamp) -> Result<Outcome, Refusal> {
        match step.removal {
            BulkRemoval::Expunge => {
                let expunge = Expunge {
                    mailbox: step.mailbox,
                    uids: step.uids,
                    only_deleted: false,
                };
                self.expunge(&expunge, at)
            }
            BulkRemoval::MoveTo(to, rights) => {
                let moving = CopyMessages {
                    from: step.mailbox,
                    to,
                    uids: step.uids,
                    remove: true,
                    rights,
                };
                self.copy(&moving, at).map(Outcome::Copied)
            }
            BulkRemoval::UndoCopyOf(source, originals) => {
                // A copy whose original is gone may be the last one, and stays.
                let pairs = step.uids.into_iter().zip(originals);
                let spare = pairs.filter(|(_, original)| self.message(&source, *original).is_some());
                let uids = spare.map(|(copy, _)| copy).collect();
                self.take(step.mailbox, uids, at)
            }
        }
    }
}
