//! Keys of the spool: messages, their recipients, and the due index.

use message::{
    address::DomainName,
    id::{MessageId, TenantId},
    time::Timestamp,
};

use super::{Key, KeyPart, KeyRange, Partition, Table, tables, take};
use crate::record::spool::{
    Destination, Due, Pause, Priority, RecipientNumber, RecipientState, SpoolMessage, SpoolRecipient,
};

tables! {
    /// Messages with pending recipients.
    MESSAGES: Table<MessageId, SpoolMessage> = (Spool, b'm');
    /// Pending recipients.
    RECIPIENTS: Table<(MessageId, RecipientNumber), SpoolRecipient> = (Spool, b'r');
    /// The due index: by destination, priority and time.
    DUE: Table<DueKey, Due> = (Spool, b'q');
    /// Domains whose servers cannot be reached.
    PAUSES: Table<DomainName, Pause> = (Spool, b'p');
}

/// The pause of a domain.
#[must_use]
pub fn pause(tenant: TenantId, domain: &DomainName) -> Key {
    PAUSES.key(tenant, Partition::OF_TENANT, &[domain.as_str().as_bytes()])
}

/// A message.
#[must_use]
pub fn message(tenant: TenantId, message: MessageId) -> Key {
    MESSAGES.key(tenant, Partition::of_message(message), &[message.as_bytes()])
}

/// A recipient.
#[must_use]
pub fn recipient(tenant: TenantId, message: MessageId, recipient: RecipientNumber) -> Key {
    let parts: [&[u8]; 2] = [message.as_bytes(), &recipient.get().to_be_bytes()];
    RECIPIENTS.key(tenant, Partition::of_message(message), &parts)
}

/// The keys of all recipients of a message.
pub(crate) fn recipients(tenant: TenantId, message: MessageId) -> KeyRange {
    RECIPIENTS
        .key(tenant, Partition::of_message(message), &[message.as_bytes()])
        .into_range()
}

/// An entry of the due index.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct DueKey {
    /// The queue.
    pub destination: Destination,
    /// Which recipients are served first.
    pub priority: Priority,
    /// When the next attempt is due.
    pub due: Timestamp,
    /// The message.
    pub message: MessageId,
    /// The recipient.
    pub recipient: RecipientNumber,
}

impl DueKey {
    /// The entry of a recipient; one that is held has none.
    pub(crate) fn of(
        message: MessageId,
        number: RecipientNumber,
        priority: Priority,
        recipient: &SpoolRecipient,
    ) -> Option<Self> {
        let RecipientState::Due(due) = recipient.state else {
            return None;
        };
        Some(Self {
            destination: recipient.route.destination(),
            priority,
            due,
            message,
            recipient: number,
        })
    }

    /// The key.
    #[must_use]
    pub fn key(&self, tenant: TenantId) -> Key {
        let queue = self.destination.as_str().as_bytes();
        let parts: [&[u8]; 6] = [
            &[queue.len() as u8],
            queue,
            &[self.priority as u8],
            &self.due.as_millis().to_be_bytes(),
            self.message.as_bytes(),
            &self.recipient.get().to_be_bytes(),
        ];
        DUE.key(tenant, Partition::of_message(self.message), &parts)
    }

    /// The beginning of all keys of one priority of a queue in a partition; the time follows.
    pub(crate) fn all(
        tenant: TenantId,
        partition: Partition,
        destination: &Destination,
        priority: Priority,
    ) -> Vec<u8> {
        let mut bytes = Self::queue(tenant, partition, destination);
        bytes.push(priority as u8);
        bytes
    }

    /// The beginning of all keys of a queue in a partition.
    pub(crate) fn queue(tenant: TenantId, partition: Partition, destination: &Destination) -> Vec<u8> {
        let text = destination.as_str();
        DUE.key(tenant, partition, &[&[text.len() as u8], text.as_bytes()])
            .bytes
    }
}

impl KeyPart for DueKey {
    fn read(rest: &mut &[u8]) -> Option<Self> {
        let [length] = take(rest)?;
        let destination = rest.split_off(..usize::from(length))?;
        let [priority] = take(rest)?;
        Some(Self {
            destination: Destination::parse(std::str::from_utf8(destination).ok()?)?,
            priority: Priority::from_octet(priority)?,
            due: KeyPart::read(rest)?,
            message: KeyPart::read(rest)?,
            recipient: KeyPart::read(rest)?,
        })
    }
}
