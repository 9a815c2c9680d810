//! Events: notifications for event streams and webhooks.

use message::{
    address::{EmailAddress, ReversePath},
    id::{AccountId, Id, MailboxId, MessageId, TenantId},
};
use serde::{Deserialize, Serialize};

use super::{mailbox::ModSeq, outcome::Appended, settlement::Settlement};

macro_rules! types {
    ($($(#[$comment:meta])* $type:ident = $name:literal;)+) => {
        /// The type of an event.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum EventType {$(
            $(#[$comment])*
            $type,
        )+}

        impl EventType {
            /// All event types.
            pub const ALL: &[Self] = &[$(Self::$type),+];

            /// Returns the event type's name in the API, such as `message.received`.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$type => $name,)+
                }
            }
        }
    };
}

// Event types are stored by their position in this list, so add new types at the end.
types! {
    /// The messages of a mailbox, or the mailboxes of an account, have changed.
    MailboxChanged = "mailbox.changed";
    /// Incoming mail was accepted.
    MessageReceived = "message.received";
    /// A message has reached a mailbox or the next server.
    MessageDelivered = "message.delivered";
    /// A delivery attempt has failed and will be retried.
    MessageDeferred = "message.deferred";
    /// A message cannot be delivered.
    MessageBounced = "message.bounced";
    /// The mail queue has changed. Webhooks do not get this event, because their own calls change the queue.
    QueueChanged = "queue.changed";
    /// An actor (a supervised part of the server, such as a connection or a queue) has crashed.
    ActorCrashed = "actor.crashed";
    /// A tenant has nearly reached a limit.
    LimitNear = "limit.near";
    /// A certificate expires soon.
    CertificateExpiring = "certificate.expiring";
    /// A backup was taken.
    BackupDone = "backup.done";
    /// The outcome of an administrator's operation was written to the audit log.
    AuditWritten = "audit.written";
    /// An administrator tests a webhook.
    WebhookTest = "webhook.test";
    /// The items of a collection (such as a calendar or address book) have changed, or an account's list of collections or of
    /// ActiveSync devices has changed.
    CollectionChanged = "collection.changed";
}

/// A notification for event streams and webhooks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The event's id, which contains the time of the event.
    pub id: Id,
    /// The tenant that the event concerns; [`SYSTEM_TENANT`](crate::key::SYSTEM_TENANT) for the server as a whole.
    pub tenant: TenantId,
    /// The event's type, by which webhooks subscribe.
    pub kind: EventType,
    /// The details of the event.
    pub data: EventData,
}

/// The data of an event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventData {
    /// The details as a JSON object.
    Json(String),
    /// Something has happened to a message.
    Message(Box<MessageFacts>),
    /// A mailbox of this account has changed; with `None`, the account's list of mailboxes has changed.
    Mailbox(AccountId, Option<MailboxFacts>),
}

/// The details of an event about a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageFacts {
    /// The id of the message in the spool.
    pub message: MessageId,
    /// The envelope sender.
    pub from: ReversePath,
    /// The account that submitted the message, if the event is about its delivery.
    pub sender: Option<AccountId>,
    /// The recipients that the event concerns, each with its account if it is local.
    pub to: Vec<(EmailAddress, Option<AccountId>)>,
    /// The size of the message in bytes.
    pub octets: u64,
    /// The mailbox and UID, if the message was stored in a mailbox.
    pub appended: Option<Appended>,
    /// The result of the delivery attempt, if the message was not stored in a mailbox.
    pub settlement: Option<Settlement>,
    /// The message's subject. It is `None` until the message is read for a webhook.
    pub subject: Option<String>,
    /// The beginning of the message's text. It is `None` until the message is read for a webhook that wants the text.
    pub text: Option<String>,
}

/// The new state of a mailbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailboxFacts {
    /// The mailbox or collection that has changed.
    pub mailbox: MailboxId,
    /// The MODSEQ of the change.
    pub modseq: ModSeq,
    /// The number of messages in the mailbox, or of items in the collection.
    pub messages: u64,
    /// The number of messages without `\Seen`.
    pub unseen: u32,
}

/// Derives an id from another id and a number. The new id has the same timestamp and node number as `from`. Its last part is a
/// hash instead of the node's usual id counter, because that counter would reveal how busy other tenants are.
#[must_use]
pub fn derived_id(from: Id, number: usize) -> Id {
    let mut hasher = blake3::Hasher::new();
    hasher
        .update(from.as_bytes())
        .update(&(number as u64).to_be_bytes());
    let mut tail = [0; 8];
    hasher.finalize_xof().fill(&mut tail);
    Id::compose(from.timestamp(), from.node(), u64::from_be_bytes(tail))
}
