//! Keys of the history of messages, and of the audit log.

use message::{
    id::{Id, MessageId, NodeId, ReceiptId, TenantId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{Key, KeyPart, KeyRange, Partition, SYSTEM_TENANT, Table, tables, take};
use crate::record::{
    audit::{AuditEntry, AuditReference},
    spool::RecipientNumber,
    trail::{OtlpPosition, Tracked, TrailStep},
};

tables! {
    /// The history of messages.
    STEPS: Table<TrailKey, TrailStep> = (Trail, b'h');
    /// What `vacation` and `duplicate` of Sieve remember, by the account, a slash and a digest; what `queue import` has taken;
    /// suspect accounts; and in [`SYSTEM_TENANT`], the digests of the routes in use.
    TRACKED: Table<String, Tracked> = (Trail, b'd');
    /// How far trails were sent as traces: in [`SYSTEM_TENANT`], under [`ONLY`](super::tenant::ONLY).
    OTLP_POSITION: Table<String, OtlpPosition> = (Trail, b'o');
    /// The audit log, the newest entry first.
    AUDIT: Table<AuditKey, AuditEntry> = (Trail, b'u');
    /// The entries of the audit log that a tenant sees, by [`AuditKey::name`].
    TENANT_AUDIT: Table<String, AuditReference> = (Trail, b'v');
}

/// A step in the history of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TrailKey {
    /// The message.
    pub message: MessageId,
    /// The recipient; `None` for a step of the message as a whole.
    pub recipient: Option<RecipientNumber>,
    /// The number of the step, from 1 for each recipient; 0 when the message was accepted.
    pub step: u32,
}

impl TrailKey {
    /// The first step of every history.
    #[must_use]
    pub const fn accepted(message: MessageId) -> Self {
        Self {
            message,
            recipient: None,
            step: 0,
        }
    }

    /// A step of a recipient.
    #[must_use]
    pub const fn of_recipient(message: MessageId, recipient: RecipientNumber, step: u32) -> Self {
        Self {
            message,
            recipient: Some(recipient),
            step,
        }
    }

    /// The key.
    #[must_use]
    pub fn key(&self, tenant: TenantId) -> Key {
        // 0 is the message as a whole; no recipient has the number u16::MAX.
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
            recipient: u16::from_be_bytes(take(rest)?)
                .checked_sub(1)
                .map(RecipientNumber::new),
            step: KeyPart::read(rest)?,
        })
    }
}

/// The keys of all steps of a message.
pub(crate) fn steps(tenant: TenantId, message: MessageId) -> KeyRange {
    STEPS
        .key(tenant, Partition::of_message(message), &[message.as_bytes()])
        .into_range()
}

/// The id of an audit entry. In keys all its bits are inverted, because ids begin with their time and ranges
/// are read forwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditKey(pub ReceiptId);

impl AuditKey {
    /// A text that sorts as the key does.
    #[must_use]
    pub fn name(self) -> String {
        format!("{:032x}", !u128::from_be_bytes(self.0.to_bytes()))
    }
}

impl KeyPart for AuditKey {
    fn read(rest: &mut &[u8]) -> Option<Self> {
        let octets = take::<16>(rest)?.map(|octet| !octet);
        Some(Self(ReceiptId::from_bytes(octets)))
    }
}

/// An entry of the audit log.
#[must_use]
pub fn audit(receipt: ReceiptId) -> Key {
    let octets = receipt.to_bytes().map(|octet| !octet);
    AUDIT.key(SYSTEM_TENANT, Partition::OF_TENANT, &[&octets])
}

/// The first key that an entry from before this time can have.
pub(crate) fn audit_before(time: Timestamp) -> Key {
    // The lowest id of that time belongs to the last entry that is not older.
    let mut key = audit(ReceiptId::new(Id::compose(time, NodeId::new(0), 0)));
    key.bytes.push(0);
    key
}
