//! Webhooks, and events for them.

use message::id::TenantId;
use store::{
    command::*,
    record::{
        event::{Event, EventData, EventType},
        webhook::Webhook,
    },
};

use super::{Generator, Seed, pick::text};
use crate::model::Model;

/// Events that only `Emit` causes.
const EVENTS: [EventType; 3] = [
    EventType::LimitNear,
    EventType::BackupDone,
    EventType::WebhookTest,
];

impl Generator {
    pub(super) fn event(&mut self, [kind, a, b, c, d, e]: Seed, model: &Model) -> Command {
        let owner = TenantId::new(u32::from(a % 3));
        let id = if b < 235 {
            format!("hook{}", b % 2)
        } else {
            "not an id".to_owned()
        };

        if kind < 128 {
            let event = Event {
                id: self.new_id(),
                tenant: TenantId::new(u32::from(c % 3)),
                kind: EVENTS[usize::from(d % 3)],
                data: EventData::Json(text(e, 8 << 10)),
            };
            let to = match kind % 5 {
                0 => Receivers::Streams,
                1 => Receivers::Webhook(owner, id),
                _ => Receivers::All,
            };
            return Command::Emit(Emit { event, to });
        }

        let new = Webhook {
            id,
            url: format!("https://hooks.test/{e}"),
            is_private: false,
            events: EVENTS[usize::from(d % 3)..].to_vec(),
            has_text: false,
            secret: vec![e; 32],
            old_secret: None,
            disabled: (d > 200).then(|| "it fails".to_owned()),
            created: self.now(),
        };
        let before = match c % 8 {
            0 => None,
            1 => Some(new.clone()),
            _ => model
                .webhooks
                .get(&owner)
                .into_iter()
                .flatten()
                .find(|known| known.id == new.id)
                .cloned(),
        };
        Command::SetWebhook(Box::new(SetWebhook {
            owner,
            before,
            after: (e > 60).then_some(new),
        }))
    }
}
