//! Events and webhooks. The command that causes an event publishes the event on the change feed, and adds a recipient to the
//! spool for each webhook that subscribes to it. This happens only if [`Proposal::has_events`](super::Proposal::has_events) is
//! set.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use message::{
    address::{EmailAddress, ReversePath},
    envelope::{BodyKind, MailOptions, RecipientOptions},
    id::{AccountId, MessageId, TenantId},
};
use serde::{Deserialize, Serialize};

use super::{
    Addressee, DEFAULT_TENANT, Spooled,
    references::{add_blob, add_reference},
};
use crate::{
    apply::{Appended, Change, Outcome, Rejected, Transaction, change::MailboxEvent, check_limit},
    chunk,
    key::{
        SYSTEM_TENANT,
        spool::{DueKey, message as message_key, recipient as recipient_key},
        webhook::webhooks as webhooks_key,
    },
    record::{
        blob::BlobRef,
        collection::{AccessLevel, CollectionRow, CollectionState},
        event::{Event, EventData, EventType, MailboxFacts, MessageFacts, derived_id},
        reason::ReasonKind,
        spool::{
            Due, MAX_RECIPIENTS, ON_RELEASE, Priority, RecipientNumber, Route, SpoolMessage, SpoolRecipient,
        },
        trail::{MAX_TRAIL_RECIPIENTS, Settlement},
        webhook::{MAX_WEBHOOKS, Webhook, WebhookRoute, Webhooks, queue_of},
    },
};

/// Maximum size in bytes of the JSON of an event.
pub const MAX_EVENT_OCTETS: usize = 8 << 10;

/// Adds, changes or deletes a webhook.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetWebhook {
    /// The webhook's tenant; [`SYSTEM_TENANT`] for a webhook that gets the events of the server and of all tenants.
    pub owner: TenantId,
    /// The webhook as the caller has read it; `None` to add a webhook. The command is `Stale` if the stored webhook differs.
    pub before: Option<Webhook>,
    /// The new settings of the webhook; `None` deletes it.
    pub after: Option<Webhook>,
}

impl SetWebhook {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let key = webhooks_key(self.owner);
        let Webhooks(mut all) = tx.find_undamaged(&key)?.unwrap_or_default();

        let id = self
            .before
            .as_ref()
            .or(self.after.as_ref())
            .map(|webhook| &webhook.id);
        let place = all.iter().position(|webhook| Some(&webhook.id) == id);
        if place.map(|place| all.remove(place)) != self.before {
            return Err(Rejected::Stale("the webhook was changed meanwhile"));
        }

        if let Some(after) = &self.after {
            queue_of(&after.id).ok_or(Rejected::NotPermitted("not the id of a webhook"))?;
            all.insert(place.unwrap_or(all.len()), after.clone());
        }

        // The limit is one higher to leave room for the webhook from the configuration file.
        check_limit("webhooks", all.len(), MAX_WEBHOOKS + 1)?;
        if all.is_empty() {
            tx.delete(key);
        } else {
            tx.put(key, &Webhooks(all))?;
        }
        Ok(Outcome::Done)
    }
}

/// Publishes an event to webhooks and event streams, without changing other data. Used for events that no other command causes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Emit {
    /// The event to publish.
    pub event: Event,
    /// The streams and webhooks that get the event.
    pub to: Receivers,
}

/// Who gets an event.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Receivers {
    /// Event streams, and the webhooks that subscribe to the event's type.
    All,
    /// Only event streams.
    Streams,
    /// Only the webhook with this tenant and id.
    Webhook(TenantId, String),
}

impl Emit {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let event = self.event.clone();
        if let EventData::Json(json) = &event.data {
            check_limit("event", json.len(), MAX_EVENT_OCTETS)?;
        }
        match &self.to {
            Receivers::All => publish_event(event, None, tx)?,
            Receivers::Streams => tx.notify(Change::Event(Arc::new(event))),
            Receivers::Webhook(owner, id) => spool_for_webhooks(
                *owner,
                vec![build_webhook_recipient(*owner, id, &event)?],
                None,
                tx,
            )?,
        }
        Ok(Outcome::Done)
    }
}

/// Publishes `message.received` if a message that was just accepted is incoming mail. A submission that its sender can still
/// cancel is announced later, when it is released.
pub(super) fn publish_received(spooled: &Spooled, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    if spooled.due == ON_RELEASE {
        return Ok(());
    }

    let is_from_outside = spooled.arrival.login.is_none() && spooled.arrival.peer.is_some();
    let to = spooled.recipients.iter().map(|to| (&to.address, &to.route));
    publish_received_for(spooled.tenant, spooled.message, to, is_from_outside, tx)
}

/// Publishes `message.received` for those recipients in `to` for whom the message is incoming mail.
pub(super) fn publish_received_for<'r>(
    tenant: TenantId,
    id: MessageId,
    to: impl Iterator<Item = (&'r EmailAddress, &'r Route)>,
    is_from_outside: bool,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    if !tx.has_events {
        return Ok(());
    }

    let incoming = to.filter(|(_, route)| match route {
        Route::Local(_) | Route::Discard | Route::List => true,
        Route::Remote(_) | Route::Forward { .. } => is_from_outside,
        // Recipients with these routes cause no `message.received` event here. Mail for another tenant causes the event in that
        // tenant, when its copy is accepted there.
        Route::Tenant(_) | Route::Webhook(_) | Route::Archive(_) | Route::Members { .. } => false,
    });
    let to = Vec::from_iter(incoming.map(|(address, route)| (address.clone(), local_account(route))));
    if to.is_empty() {
        return Ok(());
    }

    let mut message: SpoolMessage = tx.get(&message_key(tenant, id), Rejected::NoSuchMessage)?;
    let facts = MessageFacts {
        message: id,
        from: message.reverse_path.clone(),
        sender: None,
        to,
        octets: message.octets,
        appended: None,
        settlement: None,
        subject: None,
        text: None,
    };

    let event = new_event(
        tenant,
        EventType::MessageReceived,
        EventData::Message(Box::new(facts)),
        tx,
    );
    publish_event(event, Some((id, &mut message)), tx)
}

/// Publishes the event that reports the result of a delivery attempt. Each webhook call is queued as a further recipient of the
/// message, so the message may have more pending recipients afterwards.
pub(super) fn publish_attempt(
    tenant: TenantId,
    (id, message): (MessageId, &mut SpoolMessage),
    recipient: &SpoolRecipient,
    (appended, settlement): (Option<Appended>, Option<&Settlement>),
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    if !tx.has_events {
        return Ok(());
    }

    let kind = match (&recipient.route, settlement) {
        // An administrator has released or held a message that was scheduled for later sending. Its sender can no longer cancel
        // it, and no event will be published at the scheduled time, so `message.received` is published now.
        (
            Route::Local(_) | Route::Discard | Route::List,
            Some(Settlement::Deferred { why, .. } | Settlement::Held { why }),
        ) if recipient.awaits_release() && why.kind == ReasonKind::Operator => EventType::MessageReceived,
        (Route::Webhook(_) | Route::Archive(_) | Route::Members { .. }, _)
        | (_, Some(Settlement::Held { .. })) => return Ok(()),
        // Mail from outside that is passed on to another tenant causes no event in this tenant.
        (Route::Tenant(_), _) if message.login.is_none() => return Ok(()),
        // For mail in quarantine, the event `message.received` is published only when the mail is released.
        (_, Some(Settlement::Deferred { .. })) if recipient.is_quarantined() && message.login.is_none() => {
            EventType::MessageReceived
        }
        // An administrator has released or rescheduled the recipient. No attempt has failed, so there is no event.
        (_, Some(Settlement::Deferred { why, .. })) if why.kind == ReasonKind::Operator => return Ok(()),
        (_, Some(Settlement::Deferred { .. })) => EventType::MessageDeferred,
        (_, Some(Settlement::Bounced { .. })) => EventType::MessageBounced,
        (_, Some(Settlement::Delivered { .. }) | None) => EventType::MessageDelivered,
    };

    let facts = MessageFacts {
        message: id,
        from: message.reverse_path.clone(),
        sender: message.login,
        to: vec![(recipient.address.clone(), local_account(&recipient.route))],
        octets: message.octets,
        appended,
        settlement: settlement.filter(|_| kind != EventType::MessageReceived).cloned(),
        subject: None,
        text: None,
    };

    let event = new_event(tenant, kind, EventData::Message(Box::new(facts)), tx);
    publish_event(event, Some((id, message)), tx)
}

/// Publishes `mailbox.changed` once for each mailbox, and each list of mailboxes, that a command has changed.
pub(crate) fn publish_mailbox_changes(tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    let mut last = BTreeMap::new();
    for change in tx.changes() {
        match change {
            Change::Mailbox(changed) if changed.what != MailboxEvent::Deleted => {
                let state = &changed.state;
                let facts = MailboxFacts {
                    mailbox: changed.mailbox,
                    modseq: state.highest_modseq,
                    messages: state.usage.messages,
                    unseen: state.unseen,
                };
                last.insert((changed.tenant, state.owner, Some(changed.mailbox)), Some(facts));
            }
            Change::MailboxList { tenant, account } => {
                last.insert((*tenant, *account, None), None);
            }
            _ => {}
        }
    }

    for ((tenant, account, _), facts) in last {
        let event = new_event(
            tenant,
            EventType::MailboxChanged,
            EventData::Mailbox(account, facts),
            tx,
        );
        publish_event(event, None, tx)?;
    }
    Ok(())
}

/// Publishes `collection.changed` for each collection that a command has changed, once to each account that may read the
/// collection, and once for each changed list of collections.
pub(crate) fn publish_collection_changes(tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    let mut last = BTreeMap::new();
    for change in tx.changes() {
        match change {
            Change::Collection(key) if !last.contains_key(&(key.tenant, key.account, Some(key.mailbox))) => {
                let row: Option<CollectionRow> = tx.find_undamaged(&key.collection_key())?;
                let state: Option<CollectionState> = tx.find_undamaged(&key.collection_state_key())?;
                let Some((row, state)) = row.zip(state) else {
                    continue;
                };
                let facts = MailboxFacts {
                    mailbox: key.mailbox,
                    modseq: state.modseq,
                    messages: state.items.into(),
                    unseen: 0,
                };
                let readers = row
                    .shares
                    .iter()
                    .filter(|(_, share)| share.access >= AccessLevel::Read);
                for &account in readers.map(|(account, _)| account).chain([&row.owner]) {
                    last.insert((key.tenant, account, Some(key.mailbox)), Some(facts));
                }
            }
            Change::CollectionList { tenant, account } => {
                last.insert((*tenant, *account, None), None);
            }
            _ => {}
        }
    }

    for ((tenant, account, _), facts) in last {
        let data = EventData::Mailbox(account, facts);
        let event = new_event(tenant, EventType::CollectionChanged, data, tx);
        publish_event(event, None, tx)?;
    }
    Ok(())
}

const fn local_account(route: &Route) -> Option<AccountId> {
    match route {
        Route::Local(account) => Some(*account),
        _ => None,
    }
}

fn new_event(tenant: TenantId, kind: EventType, data: EventData, tx: &Transaction<'_>) -> Event {
    let id = derived_id(tx.id.id(), tx.changes().len());
    Event {
        id,
        tenant,
        kind,
        data,
    }
}

/// Sends an event to the change feed, and queues it for each subscribed webhook of the event's tenant and of the server. `mail`
/// is the spooled message that the event is about, if any.
fn publish_event(
    event: Event,
    mail: Option<(MessageId, &mut SpoolMessage)>,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    let tenant = event.tenant;
    let mut recipients = Vec::new();
    let of_tenant = Some(tenant).filter(|tenant| *tenant != SYSTEM_TENANT);
    for owner in of_tenant.into_iter().chain([SYSTEM_TENANT]) {
        let Webhooks(all) = tx.find_undamaged(&webhooks_key(owner))?.unwrap_or_default();
        for webhook in all {
            if webhook.disabled.is_none() && webhook.events.contains(&event.kind) {
                recipients.push(build_webhook_recipient(owner, &webhook.id, &event)?);
            }
        }
    }

    tx.notify(Change::Event(Arc::new(event)));
    if recipients.is_empty() {
        return Ok(());
    }

    // A webhook call is queued as a recipient in the spool. The webhooks are added to the message that the event is about if it
    // has room for more recipients, or else to a new message.
    match mail {
        Some((id, message)) if usize::from(message.recipients) + recipients.len() <= MAX_RECIPIENTS => {
            add_recipients(tenant, id, message, &recipients, tx)
        }
        mail => spool_for_webhooks(tenant, recipients, mail.map(|(id, message)| (id, &*message)), tx),
    }
}

fn build_webhook_recipient(owner: TenantId, webhook: &str, event: &Event) -> Result<Addressee, Rejected> {
    let malformed = Rejected::NotPermitted("not the id of a webhook");
    let queue = queue_of(webhook).ok_or(malformed.clone())?;
    let original = format!("{}@{queue}", event.kind.name());
    let mut event = event.clone();
    if let EventData::Message(facts) = &mut event.data {
        facts.to.truncate(MAX_TRAIL_RECIPIENTS);
    }
    Ok(Addressee {
        address: EmailAddress::parse(original.as_bytes()).map_err(|_| malformed)?,
        original,
        route: Route::Webhook(Box::new(WebhookRoute { owner, queue, event })),
        options: RecipientOptions::default(),
    })
}

/// Adds recipients to a message in the spool, and schedules them for immediate delivery.
pub(super) fn add_recipients(
    tenant: TenantId,
    id: MessageId,
    message: &mut SpoolMessage,
    recipients: &[Addressee],
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    for addressee in recipients {
        let due = DueKey {
            destination: addressee.route.destination(),
            priority: message.priority,
            due: tx.at,
            message: id,
            recipient: RecipientNumber::new(message.recipients),
        };
        message.recipients += 1;
        message.pending += 1;
        tx.put(
            recipient_key(tenant, id, due.recipient),
            &addressee.to_pending_recipient(due.due),
        )?;
        schedule_delivery(tenant, due, tx)?;
    }
    tx.put(message_key(tenant, id), message)
}

/// Schedules a delivery attempt: adds the recipient to the index of recipients by due time, and notifies the recipient's delivery
/// queue.
pub(super) fn schedule_delivery(
    tenant: TenantId,
    key: DueKey,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    tx.put(key.key(tenant), &Due)?;
    tx.notify(Change::Deferred {
        tenant,
        message: key.message,
        recipient: key.recipient,
        destination: key.destination,
        priority: key.priority,
        due: key.due,
    });
    Ok(())
}

/// Queues webhook calls by adding a message to the mail queue whose only recipients are those webhooks. The new message is empty,
/// or shares the data of `mail`, the message that the event is about, which has no room for more recipients.
fn spool_for_webhooks(
    tenant: TenantId,
    recipients: Vec<Addressee>,
    mail: Option<(MessageId, &SpoolMessage)>,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    // Server-wide events belong to the pseudo-tenant `SYSTEM_TENANT`, which has no mail queue. So their webhook calls use the
    // queue of the default tenant.
    let tenant = if tenant == SYSTEM_TENANT {
        DEFAULT_TENANT
    } else {
        tenant
    };

    let id = MessageId::new(derived_id(tx.id.id(), tx.changes().len()));
    match mail {
        Some((id, mail)) => add_reference(tenant, mail.blob(id), tx)?,
        None => {
            let blob = BlobRef {
                id: id.id().into(),
                octets: 0,
                checksum: *blake3::hash(&[]).as_bytes(),
                chunks: 1,
            };
            add_blob(tenant, &blob, chunk::encode(&[], chunk::Packing::None, None), tx)?;
        }
    }

    let mut message = SpoolMessage {
        reverse_path: ReversePath::Null,
        body: BodyKind::SevenBit,
        other_blob: mail.map(|(id, mail)| mail.blob(id)),
        octets: mail.map_or(0, |(_, mail)| mail.octets),
        arrived: tx.at,
        login: None,
        priority: Priority::Normal,
        recipients: 0,
        pending: 0,
        options: MailOptions::default(),
        signatures: Bytes::new(),
        screening: Default::default(),
    };
    add_recipients(tenant, id, &mut message, &recipients, tx)
}
