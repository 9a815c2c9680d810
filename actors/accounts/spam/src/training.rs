//! Writes and reads training events.

use std::cmp::Reverse;

use bytes::Bytes;
use message::MessageId;
use operation_schema::Problem;
use runtime::node::Node;
use spam_classifier::MAX_OF_CLASS;
use store::{
    command::{Command, MAX_TRAINED, Proposal, Train, TrainingChange},
    key::filter::ModelKey,
    read::filter::{events, next_forget, training},
    record::filter::{Label, TrainingEvent},
    view::View,
};

/// How many training events of a class are kept. This is more than a model uses, so that undoing a move brings back the events that the
/// move displaced.
pub(crate) const KEPT_OF_CLASS: usize = MAX_OF_CLASS + MAX_TRAINED;
/// Events beyond the number that is kept are deleted once this many of them have accumulated.
const MAX_SURPLUS: usize = 100;
/// The most training events of a model that are read.
pub(crate) const MAX_EVENTS: usize = 3 * KEPT_OF_CLASS;

pub(crate) type Events = Vec<(MessageId, TrainingEvent)>;
/// A message with its label and its tokens.
pub(crate) type Labelled = (MessageId, Label, Bytes);

/// The events for good mail and those for spam, the newest first. Blocks.
pub(crate) fn by_class(view: &View, model: ModelKey, limit: usize) -> Result<[Events; 2], Problem> {
    let mut events = events(view, model, limit)?;
    events.sort_by_key(|(_, event)| Reverse(event.label.at));
    Ok(events
        .into_iter()
        .partition(|(_, event)| !event.label.is_spam)
        .into())
}

pub(crate) async fn train(node: &Node, model: ModelKey, change: TrainingChange) -> Result<(), Problem> {
    let proposal = Proposal::new(
        node.ids.id(),
        node.clock.timestamp(),
        Command::Train(Train { model, change }),
    );
    let read = node.read(|store| {
        store.read_ahead(&proposal);
        proposal
    });
    node.store.propose(read.await?).await?;
    Ok(())
}

/// Learns messages, and deletes the oldest events if there are too many.
pub(crate) async fn learn(node: &Node, model: ModelKey, messages: &[Labelled]) -> Result<(), Problem> {
    for batch in messages.chunks(MAX_TRAINED) {
        train(node, model, TrainingChange::Learn(batch.to_vec())).await?;
        let surplus = node
            .read(move |store| surplus(&store.snapshot(), model))
            .await??;
        for batch in surplus.chunks(MAX_TRAINED) {
            train(node, model, TrainingChange::Forget(batch.to_vec())).await?;
        }
    }
    Ok(())
}

fn surplus(view: &View, model: ModelKey) -> Result<Vec<MessageId>, Problem> {
    let training = training(view, model)?;
    if (training.ham.max(training.spam) as usize) < KEPT_OF_CLASS + MAX_SURPLUS {
        return Ok(Vec::new());
    }
    let classes = by_class(view, model, MAX_EVENTS)?.into_iter();
    let oldest = classes.flat_map(|events| events.into_iter().skip(KEPT_OF_CLASS));
    Ok(oldest.map(|(message, _)| message).collect())
}

/// Deletes all events of a model.
pub(crate) async fn forget(node: &Node, model: ModelKey) -> Result<(), Problem> {
    while let Some(next) = node
        .read(move |store| next_forget(&store.snapshot(), model))
        .await??
    {
        train(node, model, next.change).await?;
    }
    Ok(())
}
