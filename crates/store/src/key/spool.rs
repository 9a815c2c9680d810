//! Keys of the spool (the mail queue): its messages, their recipients, and the index of recipients by the time of their next
//! delivery attempt.

use message::{
    address::DomainName,
    id::{MessageId, TenantId},
    time::Timestamp,
};

use super::{Key, KeyPart, KeyRange, Partition, Table, tables, take_bytes};
use crate::record::spool::{
    Destination, Due, Pause, Priority, RecipientNumber, RecipientState, SpoolMessage, SpoolRecipient,
};

tables! {
    /// The queued messages, each of which has at least one recipient that is not delivered yet.
    MESSAGES: Table<MessageId, SpoolMessage> = (Spool, b'm');
    /// The recipients of queued messages that are not delivered yet, by message and recipient number.
    RECIPIENTS: Table<(MessageId, RecipientNumber), SpoolRecipient> = (Spool, b'r');
    /// The "due index": all queued recipients that are not on hold, sorted by destination, priority and time of the next delivery
    /// attempt.
    DUE: Table<DueKey, Due> = (Spool, b'q');
    /// The backoff ("pause") for each remote domain whose mail servers cannot be reached.
    PAUSES: Table<DomainName, Pause> = (Spool, b'p');
}

/// Returns the key of the record that pauses deliveries to an unreachable remote domain.
#[must_use]
pub fn pause(tenant: TenantId, domain: &DomainName) -> Key {
    PAUSES.key(tenant, Partition::OF_TENANT, &[domain.as_str().as_bytes()])
}

/// Returns the key of a message in the spool.
#[must_use]
pub fn message(tenant: TenantId, message: MessageId) -> Key {
    MESSAGES.key(tenant, Partition::of_message(message), &[message.as_bytes()])
}

/// Returns the key of a pending recipient of a message in the spool.
#[must_use]
pub fn recipient(tenant: TenantId, message: MessageId, recipient: RecipientNumber) -> Key {
    let parts: [&[u8]; 2] = [message.as_bytes(), &recipient.get().to_be_bytes()];
    RECIPIENTS.key(tenant, Partition::of_message(message), &parts)
}

/// Returns the range of keys of all recipients of a queued message that are not delivered yet.
pub(crate) fn recipients_range(tenant: TenantId, message: MessageId) -> KeyRange {
    RECIPIENTS
        .key(tenant, Partition::of_message(message), &[message.as_bytes()])
        .into_range()
}

/// An entry of the "due index", which lists the queued recipients that are not on hold, sorted by destination, priority and time
/// of the next delivery attempt.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct DueKey {
    /// The delivery queue that serves the recipient.
    pub destination: Destination,
    /// The message's priority. Entries with a higher priority sort first.
    pub priority: Priority,
    /// When the next attempt is due.
    pub due: Timestamp,
    /// The id of the queued message.
    pub message: MessageId,
    /// The number of the recipient within the message.
    pub recipient: RecipientNumber,
}

impl DueKey {
    /// Returns a recipient's entry in the index of recipients by due time; `None` for a held recipient, which has no entry.
    pub(crate) fn for_recipient(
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

    /// Encodes this entry as its key in the index of queued recipients by the time of their next delivery attempt.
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

    /// Returns the key prefix for one delivery queue, storage partition and priority in the index of recipients by due time. In a
    /// key, the time of the next delivery attempt follows this prefix.
    pub(crate) fn priority_prefix(
        tenant: TenantId,
        partition: Partition,
        destination: &Destination,
        priority: Priority,
    ) -> Vec<u8> {
        let mut bytes = Self::queue_prefix(tenant, partition, destination);
        bytes.push(priority as u8);
        bytes
    }

    /// Returns the key prefix for one delivery queue in one storage partition, in the index of recipients by due time.
    pub(crate) fn queue_prefix(tenant: TenantId, partition: Partition, destination: &Destination) -> Vec<u8> {
        let text = destination.as_str();
        DUE.key(tenant, partition, &[&[text.len() as u8], text.as_bytes()])
            .bytes
    }
}

impl KeyPart for DueKey {
    fn read(rest: &mut &[u8]) -> Option<Self> {
        let [length] = take_bytes(rest)?;
        let destination = rest.split_off(..usize::from(length))?;
        let [priority] = take_bytes(rest)?;
        Some(Self {
            destination: Destination::parse(std::str::from_utf8(destination).ok()?)?,
            priority: Priority::from_octet(priority)?,
            due: KeyPart::read(rest)?,
            message: KeyPart::read(rest)?,
            recipient: KeyPart::read(rest)?,
        })
    }
}
