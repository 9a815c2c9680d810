//! The training of the spam filter.

use bytes::Bytes;
use message::id::MessageId;
use serde::{Deserialize, Serialize};

use crate::{
    apply::{Change, Outcome, Rejected, Transaction, check_limit},
    key::{filter::ModelKey, mailbox::account_state},
    record::filter::{Label, LabelSource, Training, TrainingEvent},
};

/// How many messages one command may learn or forget.
pub const MAX_TRAINED: usize = 1000;
/// Maximum size in bytes of the spam filter's tokens for one message.
pub const MAX_TOKEN_OCTETS: usize = 4096;

/// Changes the training data from which a model of the spam filter is computed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Train {
    /// The spam model to train: that of an account, or that of the server.
    pub model: ModelKey,
    /// The change to the training data: messages to learn or forget, or whether the account shares its training with the
    /// server-wide model.
    pub change: TrainingChange,
}

/// A change of the training data of a spam model.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum TrainingChange {
    /// Labels messages as spam or ham; each message comes with its tokens. An explicit label replaces an earlier label. Moving a
    /// message back, into or out of Junk, restores the label from before the first move. An implicit label (inferred from actions
    /// such as reading) is skipped if the message already has a label, or if a daily limit is reached.
    Learn(Vec<(MessageId, Label, Bytes)>),
    /// Deletes the training examples (label and tokens) of these messages.
    Forget(Vec<MessageId>),
    /// Gives or withdraws the account's consent that the server-wide model uses its training examples.
    Share(bool),
}

impl Train {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let model = self.model;
        let needs_account = model != ModelKey::SERVER && !matches!(self.change, TrainingChange::Forget(_));
        if needs_account && !tx.exists(&account_state(model.tenant, model.account))? {
            return Err(Rejected::NoSuchAccount);
        }

        let stored: Option<Training> = tx.find_undamaged(&model.training_key())?;
        let mut training = stored.clone().unwrap_or_default();
        match &self.change {
            TrainingChange::Learn(messages) => {
                check_limit("messages", messages.len(), MAX_TRAINED)?;
                for message in messages {
                    self.learn(message, &mut training, tx)?;
                }
            }
            TrainingChange::Forget(messages) => {
                check_limit("messages", messages.len(), MAX_TRAINED)?;
                for message in messages {
                    self.replace_training_example(*message, None, &mut training, tx)?;
                }
                // Do not create a training record just to forget messages: the model's tenant may have been erased.
                if stored.is_none() {
                    return Ok(Outcome::Done);
                }
            }
            TrainingChange::Share(is_shared) => training.is_shared = *is_shared,
        }

        training.revision = Some(tx.id);
        tx.put(model.training_key(), &training)?;
        tx.notify(Change::Training(model, Box::new(training)));
        Ok(Outcome::Done)
    }

    fn learn(
        &self,
        (message, label, tokens): &(MessageId, Label, Bytes),
        training: &mut Training,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        check_limit("tokens", tokens.len(), MAX_TOKEN_OCTETS)?;
        let event = |label, replaced| TrainingEvent {
            label,
            replaced,
            tokens: tokens.clone(),
        };

        let old: Option<TrainingEvent> = tx.find_undamaged(&self.model.training_event_key(*message))?;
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
        self.replace_training_example(*message, new, training, tx)
    }

    /// Replaces or deletes the training example (label and tokens) of a message, and updates the counts of spam and ham.
    fn replace_training_example(
        &self,
        message: MessageId,
        new: Option<TrainingEvent>,
        training: &mut Training,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        let key = self.model.training_event_key(message);
        if let Some(old) = tx.find_undamaged::<TrainingEvent>(&key)? {
            training.adjust_label_count(old.label, -1);
        }
        let Some(new) = new else {
            tx.delete(key);
            return Ok(());
        };
        training.adjust_label_count(new.label, 1);
        tx.put(key, &new)
    }
}
