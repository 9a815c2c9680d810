//! Keys of the history of messages, and of the audit log.

use message::{
    id::{Id, MessageId, NodeId, ReceiptId, TenantId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{Key, KeyPart, KeyRange, Partition, SYSTEM_TENANT, Table, tables, take_bytes};
use crate::record::{
    audit::{AuditEntry, AuditReference},
    spool::RecipientNumber,
    trail::{OtlpPosition, Tracked, TrailStep},
};

tables! {
    /// The delivery history of messages, with one record for each event ("step"), such as the acceptance or a delivery attempt.
    STEPS: Table<TrailKey, TrailStep> = (Trail, b'h');
    /// Records that only have an expiry time, by which many features remember a fact for a while. The record's name states the
    /// fact. Examples are the senders and messages that Sieve's `vacation` and `duplicate` remember (named by the account, a
    /// slash and a digest); the messages that `queue import` has imported; accounts under suspicion; notices and calendar
    /// reminders that were sent; and, in [`SYSTEM_TENANT`], the digests of the delivery routes in use.
    TRACKED: Table<String, Tracked> = (Trail, b'd');
    /// How far the histories of messages were exported as OTLP traces: in [`SYSTEM_TENANT`], under the empty name
    /// [`ONLY`](super::tenant::ONLY).
    OTLP_POSITION: Table<String, OtlpPosition> = (Trail, b'o');
    /// The audit log, the newest entry first.
    AUDIT: Table<AuditKey, AuditEntry> = (Trail, b'u');
    /// For each tenant, references to the entries of the server-wide audit log that the tenant may see, by [`AuditKey::name`].
    TENANT_AUDIT: Table<String, AuditReference> = (Trail, b'v');
}

/// Identifies one entry ("step") in the delivery history of a message, such as its acceptance or a delivery attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TrailKey {
    /// The message to whose delivery history this entry belongs.
    pub message: MessageId,
    /// The recipient that the history entry is about; `None` for an entry about the message as a whole.
    pub recipient: Option<RecipientNumber>,
    /// The number of the entry in the delivery history. Each recipient's delivery attempts count from 1. Number 0 is the
    /// message's acceptance or, for a recipient, the description of what its filters did.
    pub step: u32,
}

impl TrailKey {
    /// Identifies the first entry of a message's delivery history, which records the message's acceptance.
    #[must_use]
    pub const fn accepted(message: MessageId) -> Self {
        Self {
            message,
            recipient: None,
            step: 0,
        }
    }

    /// Identifies the entry with the number `step` in the delivery history of one recipient of a message.
    #[must_use]
    pub const fn of_recipient(message: MessageId, recipient: RecipientNumber, step: u32) -> Self {
        Self {
            message,
            recipient: Some(recipient),
            step,
        }
    }

    /// Encodes the key under which this entry of a delivery history is stored.
    #[must_use]
    pub fn key(&self, tenant: TenantId) -> Key {
        // Recipients are stored as their number plus 1, so that 0 means the message as a whole. No recipient has the number
        // u16::MAX.
        let recipient = self.recipient.map_or(0, |number| number.get().saturating_add(1));
        let parts: [&[u8]; 3] = [
            self.message.as_bytes(),
            &recipient.to_be_bytes(),
            &self.step.to_be_bytes(),
        ];
        STEPS.key(tenant, Partition::of_message(self.message), &parts)
    }
}

impl KeyPart for TrailKey {
    fn read(rest: &mut &[u8]) -> Option<Self> {
        Some(Self {
            message: KeyPart::read(rest)?,
            recipient: u16::from_be_bytes(take_bytes(rest)?)
                .checked_sub(1)
                .map(RecipientNumber::new),
            step: KeyPart::read(rest)?,
        })
    }
}

/// Returns the range of keys of all entries in a message's delivery history.
pub(crate) fn history_range(tenant: TenantId, message: MessageId) -> KeyRange {
    STEPS
        .key(tenant, Partition::of_message(message), &[message.as_bytes()])
        .into_range()
}

/// The id of an audit log entry, as a part of a key. Ids begin with a timestamp, and keys can be read only in ascending order. So
/// the key has all bits of the id inverted, which makes the newest entry come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditKey(pub ReceiptId);

impl AuditKey {
    /// Returns the id as a text that sorts like the key, with the newest entry first.
    #[must_use]
    pub fn name(self) -> String {
        format!("{:032x}", !u128::from_be_bytes(self.0.to_bytes()))
    }
}

impl KeyPart for AuditKey {
    fn read(rest: &mut &[u8]) -> Option<Self> {
        let octets = take_bytes::<16>(rest)?.map(|octet| !octet);
        Some(Self(ReceiptId::from_bytes(octets)))
    }
}

/// Returns the key of the audit log entry with this id. The id is called a receipt, because the administrator gets it for the
/// operation.
#[must_use]
pub fn audit(receipt: ReceiptId) -> Key {
    let octets = receipt.to_bytes().map(|octet| !octet);
    AUDIT.key(SYSTEM_TENANT, Partition::OF_TENANT, &[&octets])
}

/// Returns the first key that an audit entry from before `time` can have.
pub(crate) fn first_audit_key_before(time: Timestamp) -> Key {
    // Audit keys sort newest first. So the lowest possible id at `time` gives the last key of all entries from `time` or later,
    // and older entries begin directly after that key.
    let mut key = audit(ReceiptId::new(Id::compose(time, NodeId::new(0), 0)));
    key.bytes.push(0);
    key
}
