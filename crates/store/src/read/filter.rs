//! Reads of what the spam filter has learned. Damaged records count as absent.

use message::id::MessageId;

use super::undamaged;
use crate::{
    command::{MAX_TRAINED, Train, TrainingChange},
    engine::StoreError,
    key::filter::{ModelKey, TRAINING_EVENTS, TRAININGS, inverted},
    record::filter::{Training, TrainingEvent},
    view::View,
};

/// The state of a model.
pub fn training(view: &View, model: ModelKey) -> Result<Training, StoreError> {
    Ok(undamaged(view, &model.training())?.unwrap_or_default())
}

/// Calls `each` with the state of every model.
pub fn each_training(view: &View, mut each: impl FnMut(ModelKey, Training)) -> Result<(), StoreError> {
    for row in TRAININGS.all(view)? {
        let (tenant, name, training) = row?;
        if let Ok(account) = name.parse() {
            each(ModelKey { tenant, account }, training);
        }
    }
    Ok(())
}

/// The event of a message.
pub fn event(view: &View, model: ModelKey, message: MessageId) -> Result<Option<TrainingEvent>, StoreError> {
    undamaged(view, &model.event(message))
}

/// At most `limit` events of a model, by descending id of the message.
pub fn events(
    view: &View,
    model: ModelKey,
    limit: usize,
) -> Result<Vec<(MessageId, TrainingEvent)>, StoreError> {
    let rows = TRAINING_EVENTS
        .page(view, model.events().into_range(), limit)?
        .rows;
    Ok(rows
        .into_iter()
        .map(|((_, message), event)| (inverted(message), event))
        .collect())
}

/// A command that deletes some events of a model, also damaged ones; `None` if none are left.
pub fn next_forget(view: &View, model: ModelKey) -> Result<Option<Train>, StoreError> {
    let ids = TRAINING_EVENTS.ids(view, model.events().into_range(), MAX_TRAINED)?;
    let messages: Vec<_> = ids.into_iter().map(|(_, message)| inverted(message)).collect();
    Ok((!messages.is_empty()).then_some(Train {
        model,
        change: TrainingChange::Forget(messages),
    }))
}
