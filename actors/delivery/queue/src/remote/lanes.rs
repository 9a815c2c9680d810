//! The two waiting lists ("lanes") in which a remote queue's messages wait for a delivery, so that submitted mail never waits
//! behind forwarded mail.
//!
//! The store's index of due recipients does not say whether a message is forwarded. So each message begins in the main lane, and
//! the delivery that reads it hands it back if it is forwarded. This way submitted mail is read only once.

use std::{
    collections::{HashSet, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
};

use message::MessageId;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Lane {
    /// The waiting list for mail that local users have submitted, and for messages that have not been classified yet.
    #[default]
    Main,
    /// The waiting list for forwarded mail and for the [other mail that outsiders can trigger](super::traffic), such as bounces.
    Forwarded,
}

/// A shared flag that is set while a delivery waits for a connection. Each of a queue's two waiting lists (submitted and forwarded
/// mail) has such a flag, and only one of its deliveries waits at a time, so that the queues for the same provider take turns.
#[derive(Clone, Default)]
pub(super) struct ConnectingFlag(Arc<AtomicBool>);

impl ConnectingFlag {
    pub(super) fn get(&self) -> bool {
        self.0.load(SeqCst)
    }

    pub(super) fn set(&self, is_connecting: bool) {
        self.0.store(is_connecting, SeqCst);
    }
}

/// A FIFO queue, without duplicates, of the due messages of one kind (submitted or forwarded) that no delivery has taken yet.
#[derive(Default)]
pub(super) struct WaitingMessages {
    order: VecDeque<MessageId>,
    members: HashSet<MessageId>,
    pub(super) connecting: ConnectingFlag,
}

impl WaitingMessages {
    pub(super) fn len(&self) -> usize {
        self.order.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    pub(super) fn contains(&self, message: MessageId) -> bool {
        self.members.contains(&message)
    }

    /// Whether another delivery may start for this waiting list: messages are waiting, and no delivery is still connecting.
    pub(super) fn may_start_delivery(&self) -> bool {
        !self.is_empty() && !self.connecting.get()
    }

    pub(super) fn push_front(&mut self, message: MessageId) {
        if self.members.insert(message) {
            self.order.push_front(message);
        }
    }

    pub(super) fn push_back(&mut self, message: MessageId) {
        if self.members.insert(message) {
            self.order.push_back(message);
        }
    }

    /// Removes up to `most` messages for one delivery. A delivery gets only a quarter of the waiting messages, so that further
    /// deliveries can use more connections in parallel.
    pub(super) fn take_delivery_batch(&mut self, most: usize) -> Vec<MessageId> {
        let count = self.len().div_ceil(4).min(most);
        let messages: Vec<_> = self.order.drain(..count).collect();
        for message in &messages {
            self.members.remove(message);
        }
        messages
    }

    pub(super) fn clear(&mut self) {
        self.order.clear();
        self.members.clear();
    }
}
