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
            /// All types.
            pub const ALL: &[Self] = &[$(Self::$type),+];

            /// Its name in the API.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$type => $name,)+
                }
            }
        }
    };
}

// Their positions are stored: new ones come last.
types! {
    /// The messages of a mailbox, or the mailboxes of an account, have changed.
    MailboxChanged = "mailbox.changed";
    /// Incoming mail was accepted.
    MessageReceived = "message.received";
    /// A message has reached a mailbox or the next server.
    MessageDelivered = "message.delivered";
    /// An attempt has failed and will be repeated.
    MessageDeferred = "message.deferred";
    /// A message cannot be delivered.
    MessageBounced = "message.bounced";
    /// The queue has changed. Not for webhooks, which change the queue themselves.
    QueueChanged = "queue.changed";
    /// An actor has crashed.
    ActorCrashed = "actor.crashed";
    /// A tenant has nearly reached a limit.
    LimitNear = "limit.near";
    /// A certificate expires soon.
    CertificateExpiring = "certificate.expiring";
    /// A backup was taken.
    BackupDone = "backup.done";
    /// The outcome of a change was written to the audit log.
    AuditWritten = "audit.written";
    /// An administrator tests a webhook.
    WebhookTest = "webhook.test";
    /// The items of a collection, or the collections or devices of an account, have changed.
    CollectionChanged = "collection.changed";
}

/// An event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Its id, which has its time.
    pub id: Id,
    /// Its tenant; [`SYSTEM_TENANT`](crate::key::SYSTEM_TENANT) for the server as a whole.
    pub tenant: TenantId,
    /// Its type.
    pub kind: EventType,
    /// What has happened.
    pub data: EventData,
}

/// The data of an event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventData {
    /// A JSON object.
    Json(String),
    /// Something has happened to a message.
    Message(Box<MessageFacts>),
    /// A mailbox of this account has changed; without one, its list of mailboxes.
    Mailbox(AccountId, Option<MailboxFacts>),
}

/// What an event tells about a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageFacts {
    /// The message.
    pub message: MessageId,
    /// The envelope sender.
    pub from: ReversePath,
    /// The account that submitted it, if the event is about its delivery.
    pub sender: Option<AccountId>,
    /// The recipients that are concerned, with their accounts.
    pub to: Vec<(EmailAddress, Option<AccountId>)>,
    /// Its size.
    pub octets: u64,
    /// Where it was stored.
    pub appended: Option<Appended>,
    /// How the attempt has ended otherwise.
    pub settlement: Option<Settlement>,
    /// Its subject, once it was read for a webhook.
    pub subject: Option<String>,
    /// The beginning of its text, once it was read for a webhook that wants it.
    pub text: Option<String>,
}

/// The new state of a mailbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailboxFacts {
    /// The mailbox.
    pub mailbox: MailboxId,
    /// The MODSEQ of the change.
    pub modseq: ModSeq,
    /// Its messages.
    pub messages: u64,
    /// Those without `\Seen`.
    pub unseen: u32,
}

/// An id that follows from another one and a number. It has the same time and node, but no counter, which would show how busy
/// other tenants are.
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
