//! The training of the spam filter in the model.

use std::collections::BTreeMap;

use bytes::Bytes;
use message::id::{CommandId, MessageId};
use store::{
    apply::Outcome,
    command::{Train, TrainingChange},
    key::filter::ModelKey,
    record::filter::{Label, LabelSource, TrainingEvent},
};

use super::{Model, Refusal, at_most};

#[derive(Clone, Default)]
pub(crate) struct Training {
    pub(crate) revision: Option<CommandId>,
    pub(crate) is_shared: bool,
    pub(crate) events: BTreeMap<MessageId, TrainingEvent>,
    /// How many implicit labels each sender has caused. All commands are of one day.
    implicit: BTreeMap<u32, usize>,
}

impl Model {
    pub(super) fn train(&mut self, command: &Train, id: CommandId) -> Result<Outcome, Refusal> {
        let ModelKey { tenant, account } = command.model;
        if matches!(command.change, TrainingChange::Forget(_)) {
            if !self.trainings.contains_key(&(tenant, account)) {
                return Ok(Outcome::Done);
            }
        } else if command.model != ModelKey::SERVER {
            self.account(tenant, account)?;
        }

        let training = self.trainings.entry((tenant, account)).or_default();
        training.revision = Some(id);
        match &command.change {
            TrainingChange::Learn(messages) => {
                for (message, label, tokens) in messages {
                    at_most(tokens.len(), 4096)?;
                    training.learn(*message, *label, tokens.clone());
                }
            }
            TrainingChange::Forget(messages) => training.events.retain(|id, _| !messages.contains(id)),
            TrainingChange::Share(is_shared) => training.is_shared = *is_shared,
        }
        Ok(Outcome::Done)
    }
}

impl Training {
    fn learn(&mut self, message: MessageId, label: Label, tokens: Bytes) {
        let known = self.events.get(&message).map(|event| event.label);
        if known.is_some_and(|known| known.is_spam == label.is_spam) {
            return;
        }
        if let LabelSource::Implicit { sender } = label.source {
            let count = self.implicit.entry(sender).or_default();
            if known.is_some() || *count == 5 {
                return;
            }
            *count += 1;
        }

        let is_moved_back =
            label.source == LabelSource::Move && known.is_some_and(|it| it.source == LabelSource::Move);
        if !is_moved_back {
            self.events.insert(
                message,
                TrainingEvent {
                    label,
                    replaced: known,
                    tokens,
                },
            );
        } else if let Some(label) = self.events.remove(&message).unwrap().replaced {
            self.events.insert(
                message,
                TrainingEvent {
                    label,
                    replaced: None,
                    tokens,
                },
            );
        }
    }
}
