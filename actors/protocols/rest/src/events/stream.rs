//! An event stream: its task sends a client the events that it may see.
//!
//! Supervised by `/web/streams` (temporary). When it dies, the response or the WebSocket ends; the client continues after its last id.

use directory::{Directory, credentials::connections::CredentialEnd};
use http_listener::{login::Credential, streams::StreamKind};
use message::id::Id;
use operation_schema::{Scope, Scopes};
use runtime::{admin::Caller, clock::Clock};
use serde_json::{Value, json};
use store::record::event::{EventData, EventType};
use webhooks::events::to_json;

use super::hub::{Notice, Subscription};

pub(super) struct EventStream;

impl StreamKind for EventStream {
    const CLASS: &'static str = "event_stream";
}

/// The events of one client.
pub(super) struct EventSource {
    pub(super) subscription: Subscription,
    pub(super) credential: Credential,
    pub(super) end_of_credential: CredentialEnd,
    pub(super) directory: Directory,
    pub(super) clock: Clock,
    /// If set, the stream gets only the events of the actor with this path, and of the actors below it.
    pub(super) path: Option<String>,
}

impl EventSource {
    /// The next event with its id; `None` when the hub has ended or the credential is no longer valid. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<(Id, Value)> {
        loop {
            let notice = tokio::select! {
                () = self.end_of_credential.wait() => return None,
                notice = self.subscription.next() => notice?,
            };
            let caller = self.credential.current()?;
            let caller = self.as_owner(&notice).unwrap_or(caller);
            let (id, kind) = match notice {
                Notice::Ready(id) => (id, "ready"),
                Notice::Reset(id) => (id, "reset"),
                Notice::Event(event) if !may_see(caller.scopes, event.kind) => continue,
                Notice::Event(event) => match to_json(&event, &caller.reach, &self.directory.snapshot()) {
                    Some(json) if self.has_path(&json) => return Some((event.id, json)),
                    _ => continue,
                },
            };
            let at = self.clock.timestamp().to_string();
            return Some((
                id,
                json!({"id": id, "type": kind, "at": at, "tenant": null, "data": {}}),
            ));
        }
    }

    /// For an event about the caller's own calendars or address books, the caller with the rights of their owner. An administrator's
    /// session has no scopes for anybody else's calendars.
    fn as_owner(&self, notice: &Notice) -> Option<Caller> {
        let Notice::Event(event) = notice else { return None };
        let (EventType::CollectionChanged, EventData::Mailbox(account, _)) = (event.kind, &event.data) else {
            return None;
        };
        self.credential
            .as_owner_of(self.directory.snapshot().address(*account)?)
    }

    fn has_path(&self, event: &Value) -> bool {
        self.path.as_ref().is_none_or(|wanted| {
            let path = event.pointer("/data/path").and_then(Value::as_str);
            let rest = path.and_then(|path| path.strip_prefix(wanted.trim_end_matches('/')));
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        })
    }
}

/// Whether these scopes may see a type of event. An event needs a scope with which the same data could be read.
pub(super) const fn may_see(scopes: Scopes, kind: EventType) -> bool {
    use EventType::*;
    match kind {
        MailboxChanged => scopes.has(Scope::MailRead) || scopes.has(Scope::AccountsRead),
        CollectionChanged => scopes.has(Scope::MailRead),
        MessageReceived | MessageDelivered | MessageDeferred | MessageBounced => {
            scopes.has(Scope::MailRead) || scopes.has(Scope::TrailsRead)
        }
        QueueChanged => scopes.has(Scope::QueueRead),
        ActorCrashed | CertificateExpiring | BackupDone => scopes.has(Scope::ServerRead),
        LimitNear => scopes.has(Scope::TenantsRead),
        AuditWritten => scopes.has(Scope::AuditRead),
        WebhookTest => false,
    }
}
