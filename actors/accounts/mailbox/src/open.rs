//! What the actor of a mailbox shares with its readers. Like the state of a connection it outlives a crash of the actor, so
//! nobody has to register again, and a reader or a watcher needs no message.

use std::{
    collections::HashMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::SeqCst},
    },
};

use arc_swap::ArcSwapOption;
use parking_lot::{Mutex, RwLock};
use store::key::mailbox::MailboxKey;
use supervision::Address;

use crate::{Lease, Msg, budget::Budget, views::StampedView, watchers::Watchers};

type Index = RwLock<HashMap<MailboxKey, Weak<OpenMailbox>>>;

/// The mailboxes of this node that have an actor, a view, a watcher or a lock. Clones of this handle share the same table.
#[derive(Clone, Default)]
pub struct OpenMailboxes {
    index: Arc<Index>,
    pub(crate) budget: Arc<Budget>,
}

pub(crate) struct OpenMailbox {
    pub(crate) key: MailboxKey,
    /// The published view. Only the actor publishes one, but the memory budget may evict it.
    pub(crate) view: ArcSwapOption<StampedView>,
    /// The sessions that wait for a change, under the id of the mailbox.
    pub(crate) watchers: Watchers,
    /// The last lease that the actor has granted.
    pub(crate) lease: Mutex<Weak<Lease>>,
    /// The address of the mailbox's actor, while the actor is running.
    pub(crate) actor: ArcSwapOption<Address<Msg>>,
    /// Whether a [`Msg::Changed`] waits for the actor. One is enough for any number of changes.
    pub(crate) is_notified: AtomicBool,
    /// When the mailbox was last read, by the logical clock of the memory budget.
    pub(crate) last_use: AtomicU64,
    /// The highest UID that a session has claimed as `\Recent`. The value reaches the store a little later.
    pub(crate) recent: AtomicU32,
    index: Weak<Index>,
}

impl OpenMailboxes {
    /// Reports a committed change of a mailbox. It starts no actor.
    pub fn changed(&self, key: MailboxKey) {
        if let Some(mailbox) = self.get(key) {
            mailbox.changed();
        }
    }

    /// Reports that a mailbox was deleted.
    pub fn deleted(&self, key: MailboxKey) {
        let Some(mailbox) = self.get(key) else {
            return;
        };
        // The lease is revoked here, not by the actor, which may die before it gets the message.
        mailbox.revoke_lease();
        self.budget.remove(key.mailbox.id());
        mailbox.changed();
    }

    /// Reports that changes of any mailbox may have been missed.
    pub fn missed(&self) {
        let all: Vec<_> = self.index.read().values().filter_map(Weak::upgrade).collect();
        for mailbox in all {
            mailbox.changed();
            if mailbox.lock_holder().is_some() {
                mailbox.cast(Msg::Missed);
            }
        }
    }

    pub(crate) fn get(&self, key: MailboxKey) -> Option<Arc<OpenMailbox>> {
        self.index.read().get(&key)?.upgrade()
    }

    pub(crate) fn get_or_open(&self, key: MailboxKey) -> Arc<OpenMailbox> {
        let mut index = self.index.write();
        if let Some(mailbox) = index.get(&key).and_then(Weak::upgrade) {
            return mailbox;
        }

        let mailbox = Arc::new(OpenMailbox {
            key,
            view: ArcSwapOption::empty(),
            watchers: Watchers::default(),
            lease: Mutex::default(),
            actor: ArcSwapOption::empty(),
            is_notified: AtomicBool::new(false),
            last_use: AtomicU64::new(0),
            recent: AtomicU32::new(0),
            index: Arc::downgrade(&self.index),
        });
        index.insert(key, Arc::downgrade(&mailbox));
        mailbox
    }
}

impl OpenMailbox {
    /// The lease that locks the mailbox.
    pub(crate) fn lock_holder(&self) -> Option<Arc<Lease>> {
        let lease = self.lease.lock().upgrade()?;
        lease.holds(self).then_some(lease)
    }

    pub(crate) fn revoke_lease(&self) {
        if let Some(lease) = self.lock_holder() {
            lease.revoke();
        }
    }

    /// Sends a message that may be lost; `false` if no actor runs.
    fn cast(&self, msg: Msg) -> bool {
        let actor = self.actor.load();
        actor.as_ref().is_some_and(|actor| actor.cast(msg).is_ok())
    }

    fn changed(&self) {
        // Without watchers the view can wait for its next reader.
        if self.watchers.count() == 0 || self.is_notified.swap(true, SeqCst) {
            return;
        }

        // An actor that takes the message wakes the watchers, at the latest when it dies. If no actor runs, the watchers are woken from
        // here, and their next read starts one.
        if !self.cast(Msg::Changed) {
            self.is_notified.store(false, SeqCst);
            self.watchers.wake_all();
        }
    }
}

impl Drop for OpenMailbox {
    fn drop(&mut self) {
        let Some(index) = self.index.upgrade() else {
            return;
        };
        let mut index = index.write();
        // Remove the table's entry only if it is dead, because the mailbox may have been opened again already.
        if index
            .get(&self.key)
            .is_some_and(|entry| entry.strong_count() == 0)
        {
            index.remove(&self.key);
        }
    }
}
