//! The training of the spam filter.

use bytes::Bytes;
use message::id::MessageId;
use serde::{Deserialize, Serialize};

use crate::{
    apply::{Change, Outcome, Rejected, Transaction, bounded},
    key::{filter::ModelKey, mailbox::account_state},
    record::filter::{Label, LabelSource, Training, TrainingEvent},
};

/// How many messages one command may learn or forget.
pub const MAX_TRAINED: usize = 1000;
/// Octets of the tokens of a message.
pub const MAX_TOKEN_OCTETS: usize = 4096;

/// Changes what a model is computed from.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Train {
    /// The model.
    pub model: ModelKey,
    /// The change.
    pub change: TrainingChange,
}

/// A change of the training of a model.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum TrainingChange {
    /// Labels messages, given with their tokens. An explicit label replaces an earlier one, and a move that reverses a move
    /// restores what was before. An implicit label is skipped if the message has one, or above the limits of the day.
    Learn(Vec<(MessageId, Label, Bytes)>),
    /// Deletes the events of these messages.
    Forget(Vec<MessageId>),
    /// Gives or withdraws the consent to the model of the server.
    Share(bool),
}

impl Train {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let model = self.model;
        let needs_account = model != ModelKey::SERVER && !matches!(self.change, TrainingChange::Forget(_));
        if needs_account && !tx.exists(&account_state(model.tenant, model.account))? {
            return Err(Rejected::NoSuchAccount);
        }
        let stored: Option<Training> = tx.find_undamaged(&model.training())?;
        let mut training = stored.clone().unwrap_or_default();
        match &self.change {
            TrainingChange::Learn(messages) => {
                bounded("messages", messages.len(), MAX_TRAINED)?;
                for message in messages {
                    self.learn(message, &mut training, tx)?;
                }
            }
            TrainingChange::Forget(messages) => {
                bounded("messages", messages.len(), MAX_TRAINED)?;
                for message in messages {
                    self.replace(*message, None, &mut training, tx)?;
                }
                // Its tenant may have been erased.
                if stored.is_none() {
                    return Ok(Outcome::Done);
                }
            }
            TrainingChange::Share(is_shared) => training.is_shared = *is_shared,
        }
        training.revision = Some(tx.id);
        tx.put(model.training(), &training)?;
        tx.notify(Change::Training(model, Box::new(training)));
        Ok(Outcome::Done)
    }

    fn learn(
        &self,
        (message, label, tokens): &(MessageId, Label, Bytes),
        training: &mut Training,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        bounded("tokens", tokens.len(), MAX_TOKEN_OCTETS)?;
        let event = |label, replaced| TrainingEvent {
            label,
            replaced,
            tokens: tokens.clone(),
        };
        let old: Option<TrainingEvent> = tx.find_undamaged(&self.model.event(*message))?;
        let new = match (label.source, old) {
            (LabelSource::Implicit { .. }, Some(_)) => return Ok(()),
            (LabelSource::Implicit { sender }, None) if !training.count_implicit(sender, tx.at) => {
                return Ok(());
            }
            (_, Some(old)) if old.label.is_spam == label.is_spam => return Ok(()),
            (LabelSource::Move, Some(old)) if old.label.source == LabelSource::Move => {
                old.replaced.map(|label| event(label, None))
            }
            (_, old) => Some(event(*label, old.map(|old| old.label))),
        };
        self.replace(*message, new, training, tx)
    }

    fn replace(
        &self,
        message: MessageId,
        new: Option<TrainingEvent>,
        training: &mut Training,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        let key = self.model.event(message);
        if let Some(old) = tx.find_undamaged::<TrainingEvent>(&key)? {
            training.count(old.label, -1);
        }
        let Some(new) = new else {
            tx.delete(key);
            return Ok(());
        };
        training.count(new.label, 1);
        tx.put(key, &new)
    }
}
