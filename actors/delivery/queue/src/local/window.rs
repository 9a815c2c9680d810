//! The active window of the local queue: the due recipients that are held in memory, and the delivery actor that handles each
//! recipient. This is a plain data structure without actors or clocks.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use message::id::MessageId;
use store::command::Spooled;

use crate::attempt::DueRecipient;

/// A due recipient that is handed to an idle delivery actor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Assignment {
    /// The number of the delivery actor that gets the recipient.
    pub(super) worker: u32,
    pub(super) recipient: DueRecipient,
    /// How many delivery actors have died while handling this message.
    pub(super) crashes: u32,
    /// The envelope of the message, if the message was just accepted and is still in memory.
    pub(super) spooled: Option<Arc<Spooled>>,
}

/// A bounded set of due recipients. Each recipient is in the window at most once, so no two deliveries handle the same recipient.
#[derive(Debug)]
pub(super) struct ActiveWindow {
    limit: usize,
    /// All due recipients that are held in memory, whether waiting or assigned to a delivery actor, with their message's envelope
    /// if it is in memory.
    recipients: HashMap<DueRecipient, Option<Arc<Spooled>>>,
    waiting: VecDeque<DueRecipient>,
    assigned: HashMap<u32, DueRecipient>,
    free: Vec<u32>,
    crashes: HashMap<MessageId, u32>,
    has_overflowed: bool,
}

impl ActiveWindow {
    /// Creates an empty in-memory set that holds at most `limit` due recipients.
    pub(super) fn new(limit: usize) -> Self {
        Self {
            limit,
            recipients: HashMap::new(),
            waiting: VecDeque::new(),
            assigned: HashMap::new(),
            free: Vec::new(),
            crashes: HashMap::new(),
            has_overflowed: false,
        }
    }

    /// Adds a recipient to the in-memory set of due recipients, unless the set has that recipient already or is full.
    pub(super) fn add(&mut self, recipient: DueRecipient, spooled: Option<Arc<Spooled>>) {
        if self.recipients.contains_key(&recipient) {
            return;
        }
        if self.recipients.len() >= self.limit {
            self.has_overflowed = true;
            return;
        }
        self.recipients.insert(recipient, spooled);
        self.waiting.push_back(recipient);
    }

    /// Marks a newly started delivery actor as idle. If its predecessor died during an attempt, returns that attempt's recipient.
    /// The recipient goes to the back of the queue, so that a message that crashes deliveries does not delay other mail.
    pub(super) fn mark_worker_ready(&mut self, worker: u32) -> Option<DueRecipient> {
        let interrupted = self.assigned.remove(&worker);
        if let Some(recipient) = interrupted {
            *self.crashes.entry(recipient.message).or_default() += 1;
            self.waiting.push_back(recipient);
        }
        if !self.free.contains(&worker) {
            self.free.push(worker);
        }
        interrupted
    }

    /// Removes a recipient whose attempt has finished, and marks its delivery actor as idle. Returns `false` if the recipient was
    /// not assigned to that actor.
    pub(super) fn finish_assignment(&mut self, worker: u32, recipient: DueRecipient) -> bool {
        if self.assigned.get(&worker) != Some(&recipient) {
            return false;
        }

        self.assigned.remove(&worker);
        self.recipients.remove(&recipient);
        self.crashes.remove(&recipient.message);
        self.free.push(worker);
        true
    }

    /// Takes an idle delivery actor out of service, so that it gets no more recipients. Returns `false` if the actor is not idle.
    pub(super) fn retire_idle_worker(&mut self, worker: u32) -> bool {
        let Some(index) = self.free.iter().position(|free| *free == worker) else {
            return false;
        };
        self.free.swap_remove(index);
        true
    }

    /// Keeps only the waiting recipients whose message satisfies `is_wanted`. Recipients that are being delivered stay.
    pub(super) fn retain_waiting(&mut self, is_wanted: impl Fn(MessageId) -> bool) {
        for recipient in std::mem::take(&mut self.waiting) {
            if is_wanted(recipient.message) {
                self.waiting.push_back(recipient);
            } else {
                self.recipients.remove(&recipient);
                self.crashes.remove(&recipient.message);
            }
        }
    }

    /// Changes how many due recipients may be held in memory. Recipients beyond the new capacity are not dropped.
    pub(super) fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
    }

    /// Assigns the longest-waiting recipient to an idle delivery actor, if both exist.
    pub(super) fn assign_next_recipient(&mut self) -> Option<Assignment> {
        let worker = *self.free.last()?;
        let recipient = self.waiting.pop_front()?;
        let spooled = self.recipients.get(&recipient)?.clone();

        self.free.pop();
        self.assigned.insert(worker, recipient);
        let crashes = self.crashes.get(&recipient.message).copied().unwrap_or(0);
        Some(Assignment {
            worker,
            recipient,
            crashes,
            spooled,
        })
    }

    /// Returns whether, since the last call, a due recipient could not be added because the in-memory set was full. Resets that
    /// flag.
    pub(super) fn take_overflow_flag(&mut self) -> bool {
        std::mem::take(&mut self.has_overflowed)
    }

    /// The maximum number of due recipients that are held in memory.
    pub(super) const fn limit(&self) -> usize {
        self.limit
    }

    /// Whether the in-memory set of recipients is at most half full, so that reading more due recipients from the store is
    /// worthwhile.
    pub(super) fn is_at_most_half_full(&self) -> bool {
        self.recipients.len() <= self.limit / 2
    }

    /// Whether no recipient is waiting or being delivered.
    pub(super) fn is_empty(&self) -> bool {
        self.recipients.is_empty()
    }

    /// The number of recipients that wait for a delivery actor.
    pub(super) fn waiting_count(&self) -> usize {
        self.waiting.len()
    }

    /// The number of recipients that are being delivered.
    pub(super) fn assigned_count(&self) -> usize {
        self.assigned.len()
    }
}

#[cfg(test)]
mod tests {
    use message::id::Id;
    use store::record::spool::RecipientNumber;

    use super::*;

    fn recipient(message: u8) -> DueRecipient {
        DueRecipient {
            message: MessageId::new(Id::from_bytes([message; 16])),
            number: RecipientNumber::new(0),
        }
    }

    /// The next assignment: worker, recipient and crashes.
    fn assign(window: &mut ActiveWindow) -> Option<(u32, DueRecipient, u32)> {
        window
            .assign_next_recipient()
            .map(|it| (it.worker, it.recipient, it.crashes))
    }

    #[test]
    fn a_recipient_is_assigned_once_at_a_time() {
        let (mut window, one) = (ActiveWindow::new(10), recipient(1));
        window.mark_worker_ready(1);
        window.mark_worker_ready(2);
        window.add(one, None);
        window.add(one, None);
        assert!(!window.finish_assignment(2, one), "it was not assigned");
        assert_eq!(assign(&mut window), Some((2, one, 0)));
        window.add(one, None);
        assert_eq!(assign(&mut window), None);
        assert!(!window.finish_assignment(1, one) && !window.finish_assignment(2, recipient(2)));
        assert!(window.finish_assignment(2, one));
        window.add(one, None);
        assert_eq!(assign(&mut window), Some((2, one, 0)));
    }

    #[test]
    fn a_message_that_crashes_deliveries_waits_behind_the_others() {
        let (mut window, one, two) = (ActiveWindow::new(10), recipient(1), recipient(2));
        window.mark_worker_ready(1);
        window.add(one, None);
        window.add(two, None);
        assert_eq!(assign(&mut window), Some((1, one, 0)));
        assert_eq!(window.mark_worker_ready(1), Some(one));
        assert_eq!(assign(&mut window), Some((1, two, 0)));
        assert!(window.finish_assignment(1, two));
        assert_eq!(assign(&mut window), Some((1, one, 1)));
        assert_eq!(window.mark_worker_ready(1), Some(one));
        assert_eq!(assign(&mut window), Some((1, one, 2)));
        assert!(window.finish_assignment(1, one));
        window.add(one, None);
        assert_eq!(assign(&mut window), Some((1, one, 0)));
    }

    #[test]
    fn a_retired_worker_gets_no_more_recipients() {
        let (mut window, one, two) = (ActiveWindow::new(10), recipient(1), recipient(2));
        window.mark_worker_ready(1);
        window.mark_worker_ready(2);
        window.add(one, None);
        window.add(two, None);
        assert_eq!(assign(&mut window), Some((2, one, 0)));
        assert!(window.retire_idle_worker(1) && !window.retire_idle_worker(1));
        assert!(!window.retire_idle_worker(2), "it is busy");
        assert_eq!(assign(&mut window), None);
        assert!(window.finish_assignment(2, one));
        assert_eq!(assign(&mut window), Some((2, two, 0)));
    }

    #[test]
    fn only_waiting_recipients_are_left_to_another_node() {
        let mut window = ActiveWindow::new(10);
        window.mark_worker_ready(1);
        for message in 1..=3 {
            window.add(recipient(message), None);
        }
        assert_eq!(assign(&mut window), Some((1, recipient(1), 0)));

        window.retain_waiting(|message| message == recipient(3).message);
        assert!(window.finish_assignment(1, recipient(1)));
        assert_eq!(assign(&mut window), Some((1, recipient(3), 0)));
        assert!(window.finish_assignment(1, recipient(3)) && window.is_empty());
    }

    #[test]
    fn a_full_window_reports_an_overflow_once() {
        let mut window = ActiveWindow::new(2);
        window.mark_worker_ready(1);
        for message in 1..=3 {
            window.add(recipient(message), None);
        }
        assert!(!window.is_at_most_half_full() && window.take_overflow_flag());
        assert!(!window.take_overflow_flag());
        let (worker, recipient, _) = assign(&mut window).unwrap();
        assert!(window.finish_assignment(worker, recipient) && window.is_at_most_half_full());
    }
}
