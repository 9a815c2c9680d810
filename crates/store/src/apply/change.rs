//! Notifications of committed changes, for the subscribers of the change feed. They are only hints: a subscriber that has missed
//! some notifications reads the store again.

use std::sync::Arc;

use message::{
    address::{DomainName, EmailAddress},
    id::{AccountId, MailboxId, MessageId, TenantId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use crate::{
    key::{Key, filter::ModelKey, mailbox::MailboxKey},
    record::{
        ban::{Ban, Network},
        event::Event,
        filter::Training,
        mailbox::{Flags, MailboxState, Uid},
        spool::{Destination, Priority, RecipientNumber, Spooled},
    },
};

/// A notification on the change feed about a committed change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the fields are named after their types")]
pub enum Change {
    /// A tenant was created, deleted or changed.
    Tenant(TenantId),
    /// A domain was created, deleted or changed.
    Domain(TenantId, DomainName),
    /// An account was created, deleted or changed.
    Account(TenantId, AccountId),
    /// An address was created, deleted or changed.
    Address(TenantId, EmailAddress),
    /// A role, token, session or second factor was saved or deleted.
    Access(Key),
    /// A message was accepted into the mail queue (spool). All its recipients are scheduled for delivery.
    Accepted(Arc<Spooled>),
    /// A recipient was scheduled for its next delivery attempt.
    Deferred {
        tenant: TenantId,
        message: MessageId,
        recipient: RecipientNumber,
        destination: Destination,
        priority: Priority,
        due: Timestamp,
    },
    /// Deliveries to a remote domain are paused until `until`. That time is not in the future if the pause has ended.
    Paused {
        tenant: TenantId,
        domain: DomainName,
        until: Timestamp,
    },
    /// A recipient of a queued message was put on hold. No delivery is attempted until an administrator releases the recipient.
    Held {
        tenant: TenantId,
        message: MessageId,
        recipient: RecipientNumber,
    },
    /// A recipient has left the spool (the mail queue). The message leaves the spool when `pending`, the number of remaining
    /// recipients, is 0.
    RecipientDone {
        tenant: TenantId,
        message: MessageId,
        recipient: RecipientNumber,
        pending: u16,
    },
    /// An administrator removed recipients of a message from the spool.
    Removed { tenant: TenantId, message: MessageId },
    /// An event was published for the event streams.
    Event(Arc<Event>),
    /// The messages of a mailbox changed.
    Mailbox(MailboxChange),
    /// An account's list of mailboxes changed: a mailbox that the account owns or has rights to was created, deleted or renamed,
    /// or got another ACL or other metadata; or the account's own subscriptions or metadata changed.
    MailboxList { tenant: TenantId, account: AccountId },
    /// A network was banned, or is not banned any more.
    Ban(Network, Option<Ban>),
    /// The training data or the settings of a spam filter model changed.
    Training(ModelKey, Box<Training>),
    /// A mailbox, a collection (such as a calendar) or a message's data of this tenant was deleted, and left a deletion marker
    /// (tombstone). The background cleanup has to remove the remaining records of the deleted object.
    Tombstone(TenantId),
    /// A collection (a calendar, address book or file folder) or its items changed, or the collection was deleted.
    Collection(MailboxKey),
    /// An account's list of collections (calendars, address books, file folders) changed: one that the account owns or has access
    /// to was created, deleted or changed. Also sent when the account's ActiveSync devices changed.
    CollectionList { tenant: TenantId, account: AccountId },
    /// The JMAP email submissions, snoozed messages or sender identities of an account changed.
    Outbox { tenant: TenantId, account: AccountId },
    /// The JMAP push subscriptions with this key were saved or deleted.
    Subscriptions(Key),
}

/// A change of the messages of a mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailboxChange {
    /// The tenant that the mailbox belongs to.
    pub tenant: TenantId,
    /// The mailbox whose messages changed.
    pub mailbox: MailboxId,
    /// The mailbox's counters after the change.
    pub state: MailboxState,
    /// The kind of change, such as an append or an expunge. The change's MODSEQ is `state.highest_modseq`.
    pub what: MailboxEvent,
}

/// What happened in a mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the fields are named after their types")]
pub enum MailboxEvent {
    /// A message was appended.
    Appended {
        uid: Uid,
        message: MessageId,
        size: u64,
        flags: Flags,
    },
    /// The flags of these messages changed.
    FlagsChanged(Vec<Uid>),
    /// These messages were expunged.
    Expunged(Vec<Uid>),
    /// The mailbox was deleted.
    Deleted,
}
