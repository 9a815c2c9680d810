//! Webhooks and emitted events in the model. It does not know the events that other commands cause.

use std::collections::BTreeMap;

use message::{
    address::DomainName,
    id::{Id, TenantId},
    time::Timestamp,
};
use store::{
    apply::{Change, Outcome},
    blob::BlobRef,
    command::{DEFAULT_TENANT, Emit, Proposal, Receivers, SetWebhook},
    key::SYSTEM_TENANT,
    record::{
        event::{Event, EventData, derived_id},
        spool::{Priority, RecipientNumber, RecipientState, Route},
        webhook::WebhookRoute,
    },
};

use super::{Model, Recipient, Refusal, Spooled, at_most};

impl Model {
    pub(super) fn set_webhook(&mut self, command: &SetWebhook) -> Result<Outcome, Refusal> {
        let mut all = self.webhooks.remove(&command.owner).unwrap_or_default();
        let mut place = all.len();
        if let Some(before) = &command.before {
            place = all.iter().position(|known| known == before).ok_or("Stale")?;
            all.remove(place);
        }
        if let Some(after) = &command.after {
            if all.iter().any(|known| known.id == after.id) {
                return Err("Stale");
            }
            queue(&after.id)?;
            all.insert(place, after.clone());
        }

        if !all.is_empty() {
            self.webhooks.insert(command.owner, all);
        }
        Ok(Outcome::Done)
    }

    pub(super) fn emit(&mut self, command: &Emit, proposal: &Proposal) -> Result<Outcome, Refusal> {
        let event = &command.event;
        if let EventData::Json(json) = &event.data {
            at_most(json.len(), 8 << 10)?;
        }
        if !matches!(command.to, Receivers::Webhook(..)) {
            self.announced.push(Change::Event(event.clone().into()));
        }

        let (tenant, routes) = match &command.to {
            Receivers::All => (event.tenant, self.subscribers(event)?),
            Receivers::Streams => (event.tenant, Vec::new()),
            Receivers::Webhook(owner, id) => (*owner, vec![route(*owner, id, event)?]),
        };
        if !routes.is_empty() {
            let id = derived_id(proposal.id.id(), self.announced.len());
            self.spool_event(tenant, id, routes, proposal.at)?;
        }
        Ok(Outcome::Done)
    }

    /// The webhooks that want an event: those of its tenant, then those of the server.
    fn subscribers(&self, event: &Event) -> Result<Vec<Route>, Refusal> {
        let mut routes = Vec::new();
        for (owner, webhooks) in self.webhooks.iter().rev() {
            let may_see = [event.tenant, SYSTEM_TENANT].contains(owner);
            for webhook in webhooks {
                if may_see && webhook.disabled.is_none() && webhook.events.contains(&event.kind) {
                    routes.push(route(*owner, &webhook.id, event)?);
                }
            }
        }
        Ok(routes)
    }

    /// Queues an empty message for webhooks.
    fn spool_event(
        &mut self,
        owner: TenantId,
        id: Id,
        routes: Vec<Route>,
        at: Timestamp,
    ) -> Result<(), Refusal> {
        let tenant = if owner == SYSTEM_TENANT {
            DEFAULT_TENANT
        } else {
            owner
        };
        let blob = BlobRef {
            id: id.into(),
            octets: 0,
            checksum: blake3::hash(b"").into(),
            chunks: 1,
        };
        self.add_blob(tenant, &blob)?;

        let mut recipients = BTreeMap::new();
        for (number, route) in (0..).zip(routes) {
            let recipient = Recipient {
                route,
                options: Default::default(),
                state: RecipientState::Due(at),
                attempts: 0,
            };
            recipients.insert(RecipientNumber::new(number), recipient);
        }
        let spooled = Spooled {
            tenant,
            blob,
            priority: Priority::Normal,
            options: Default::default(),
            recipients,
        };
        self.spool.insert(id.into(), spooled);
        Ok(())
    }
}

fn route(owner: TenantId, webhook: &str, event: &Event) -> Result<Route, Refusal> {
    Ok(Route::Webhook(Box::new(WebhookRoute {
        owner,
        queue: queue(webhook)?,
        event: event.clone(),
    })))
}

fn queue(webhook: &str) -> Result<DomainName, Refusal> {
    DomainName::parse(format!("{webhook}.webhook.invalid").as_bytes()).or(Err("NotPermitted"))
}
