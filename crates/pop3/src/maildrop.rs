//! The messages of a mailbox during a session.

use std::{collections::BTreeMap, sync::Arc};

/// The messages of a mailbox when a session opened it. They are numbered from 1.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Maildrop {
    /// The UIDVALIDITY of the mailbox: the first part of the unique-ids. RFC 1939 §7
    pub uid_validity: u32,
    /// The messages.
    pub messages: Vec<ListedMessage>,
}

/// A message of a mailbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListedMessage {
    /// The UID of the message in its mailbox.
    pub uid: u32,
    /// The size of the message, in bytes.
    pub octets: u64,
}

/// An open mailbox, and which of its messages the client has deleted.
#[derive(Debug, Clone)]
pub(crate) struct OpenMaildrop {
    maildrop: Arc<Maildrop>,
    is_deleted: Arc<Vec<bool>>,
    /// The unique-ids that messages had on another server, by UID.
    pub(crate) kept_ids: Arc<BTreeMap<u32, String>>,
    /// Whether DELE is refused.
    pub(crate) is_read_only: bool,
}

impl OpenMaildrop {
    pub(crate) fn new(maildrop: Arc<Maildrop>) -> Self {
        let is_deleted = Arc::new(vec![false; maildrop.messages.len()]);
        Self {
            maildrop,
            is_deleted,
            kept_ids: Arc::default(),
            is_read_only: false,
        }
    }

    /// The messages after this number that are not deleted, with their numbers.
    pub(crate) fn messages_after(&self, number: usize) -> impl Iterator<Item = (usize, ListedMessage)> {
        let messages = self.maildrop.messages.iter().copied().zip(&*self.is_deleted);
        let numbered = (1..).zip(messages).skip(number);
        numbered.filter_map(|(number, (message, is_deleted))| (!is_deleted).then_some((number, message)))
    }

    /// The message with this number, unless it is deleted.
    pub(crate) fn message(&self, number: usize) -> Option<ListedMessage> {
        let index = number.checked_sub(1)?;
        let is_deleted = *self.is_deleted.get(index)?;
        self.maildrop.messages.get(index).copied().filter(|_| !is_deleted)
    }

    /// The number of messages and their size.
    pub(crate) fn total(&self) -> (usize, u64) {
        self.messages_after(0)
            .fold((0, 0), |(count, octets), (_, message)| {
                (count + 1, octets + message.octets)
            })
    }

    pub(crate) fn unique_id(&self, message: ListedMessage) -> String {
        match self.kept_ids.get(&message.uid) {
            Some(kept) => kept.clone(),
            None => format!("{}.{}", self.maildrop.uid_validity, message.uid),
        }
    }

    /// Marks the message with this number as deleted. Returns whether there is such a message.
    pub(crate) fn delete(&mut self, number: usize) -> bool {
        let index = number.checked_sub(1);
        let slot = index.and_then(|index| Arc::make_mut(&mut self.is_deleted).get_mut(index));
        slot.is_some_and(|is_deleted| !std::mem::replace(is_deleted, true))
    }

    pub(crate) fn undelete_all(&mut self) {
        self.is_deleted = Arc::new(vec![false; self.maildrop.messages.len()]);
    }

    /// The UIDs of the deleted messages.
    pub(crate) fn deleted(&self) -> Vec<u32> {
        let messages = self.maildrop.messages.iter().zip(&*self.is_deleted);
        messages
            .filter_map(|(message, is_deleted)| is_deleted.then_some(message.uid))
            .collect()
    }
}
