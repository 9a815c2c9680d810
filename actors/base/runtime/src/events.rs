//! Events that no store command causes. They reach event streams and webhooks through the store, like the others.

use message::id::TenantId;
use serde_json::{Value, json};
pub use store::record::event::EventType;
use store::{
    command::{Batch, Command, Emit, Receivers, WriteAuditEntry},
    key::SYSTEM_TENANT,
    propose::{Answer, ProposeError},
    record::{
        audit::AuditEntry,
        event::{Event, EventData, derived_id},
    },
};

use crate::node::Node;

/// Notifies event streams and webhooks of an event of a tenant, or of the server as a whole. `data` is a small object.
///
/// Returns when the event is durable for webhooks, and at once if nobody listens. A failure is logged. For an event that tells of
/// a change of the store, use [`commit_with_events`].
pub async fn emit(node: &Node, tenant: Option<TenantId>, kind: EventType, data: Value) {
    emit_to(node, new_event(node, tenant, kind, &data), Receivers::All).await;
}

/// Publishes an event like [`emit`], but only to the given receivers.
pub async fn emit_to(node: &Node, event: Event, to: Receivers) {
    let kind = event.kind.name();
    if node.store.has_events()
        && let Err(why) = Box::pin(node.propose(Command::Emit(Emit { event, to }))).await
    {
        tracing::warn!(target: "angarium::store", kind, %why, "cannot publish an event");
    }
}

/// Commits commands in one batch with the events that tell of them, so that a kill leaves both or neither.
///
/// # Errors
/// Fails if the store does not commit the commands. A rejected event is only logged, and does not prevent the commands.
pub async fn commit_with_events(node: &Node, commands: Vec<Command>, events: Vec<Event>) -> Answer {
    let plain = |commands: Vec<Command>| match <[Command; 1]>::try_from(commands) {
        Ok([command]) => command,
        Err(commands) => Command::Batch(Batch(commands)),
    };
    if !node.store.has_events() {
        return node.propose(plain(commands)).await;
    }

    let mut all = commands.clone();
    for event in events {
        all.push(Command::Emit(Emit {
            event,
            to: Receivers::All,
        }));
    }
    let why = match node.propose(Command::Batch(Batch(all))).await {
        Err(ProposeError::Rejected(why)) => why,
        answer => return answer,
    };

    let outcome = node.propose(plain(commands)).await?;
    tracing::warn!(target: "angarium::store", %why, "cannot publish an event");
    Ok(outcome)
}

/// Writes the outcome of a change to the audit log, with the event `audit.written`.
pub(crate) async fn record_outcome(node: &Node, tenant: Option<TenantId>, entry: AuditEntry) -> Answer {
    let event = new_event(node, tenant, EventType::AuditWritten, &audit_data(&entry));
    let write = Command::WriteAuditEntry(Box::new(WriteAuditEntry { entry }));
    Box::pin(commit_with_events(node, vec![write], vec![event])).await
}

/// An event that happens now.
pub fn new_event(node: &Node, tenant: Option<TenantId>, kind: EventType, data: &Value) -> Event {
    Event {
        id: derived_id(node.ids.id(), 0),
        tenant: tenant.unwrap_or(SYSTEM_TENANT),
        kind,
        data: EventData::Json(data.to_string()),
    }
}

/// The data of `audit.written`.
pub fn audit_data(entry: &AuditEntry) -> Value {
    json!({"receipt": entry.id, "who": entry.who, "what": entry.what, "outcome": entry.outcome.word()})
}
