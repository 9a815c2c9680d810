//! Reads of the spam filter's training data. Damaged records count as absent.

use message::id::MessageId;

use super::undamaged;
use crate::{
    command::{MAX_TRAINED, Train, TrainingChange},
    engine::StoreError,
    key::filter::{ModelKey, TRAINING_EVENTS, TRAININGS, inverted},
    record::filter::{Training, TrainingEvent},
    view::View,
};

/// Reads the counters and settings of a spam model; the defaults if it was never trained.
pub fn training(view: &View, model: ModelKey) -> Result<Training, StoreError> {
    Ok(undamaged(view, &model.training_key())?.unwrap_or_default())
}

/// Calls `each` with the counters and settings of every spam model.
pub fn each_training(view: &View, mut each: impl FnMut(ModelKey, Training)) -> Result<(), StoreError> {
    for row in TRAININGS.records_of_all_tenants(view)? {
        let (tenant, name, training) = row?;
        if let Ok(account) = name.parse() {
            each(ModelKey { tenant, account }, training);
        }
    }
    Ok(())
}

/// Reads the training example (label and tokens) that a spam model has for a message.
pub fn event(view: &View, model: ModelKey, message: MessageId) -> Result<Option<TrainingEvent>, StoreError> {
    undamaged(view, &model.training_event_key(message))
}

/// Reads at most `limit` training examples (labelled messages) of a spam model, the newest message first.
pub fn events(
    view: &View,
    model: ModelKey,
    limit: usize,
) -> Result<Vec<(MessageId, TrainingEvent)>, StoreError> {
    let page = TRAINING_EVENTS.page(view, model.training_events_prefix().into_range(), limit)?;
    let events = page
        .rows
        .into_iter()
        .map(|((_, message), event)| (inverted(message), event));
    Ok(events.collect())
}

/// Builds a command that deletes the next training examples of a spam model, including damaged ones; `None` if none are left.
pub fn next_forget(view: &View, model: ModelKey) -> Result<Option<Train>, StoreError> {
    let ids = TRAINING_EVENTS.ids(view, model.training_events_prefix().into_range(), MAX_TRAINED)?;
    let messages: Vec<_> = ids.into_iter().map(|(_, message)| inverted(message)).collect();
    if messages.is_empty() {
        return Ok(None);
    }
    Ok(Some(Train {
        model,
        change: TrainingChange::Forget(messages),
    }))
}
