//! Wakes sessions that wait for changes. A wake-up carries no data: the session reads what has changed, so it does no harm when several
//! wake-ups are merged into one.
//!
//! Each open mailbox has watchers of its own, which its actor wakes: IMAP IDLE, and requests that wait for a message. The server
//! has one more set, which the change feed wakes, for those who wait for a whole account or for collections: JMAP push, IMAP NOTIFY
//! and the Ping of ActiveSync. They must hear of mailboxes that nobody has open, and must not open thousands.

use std::{collections::BTreeMap, sync::Arc, task::Waker};

use message::Id;
use parking_lot::{Mutex, MutexGuard};

/// The sessions that wait, by the id of a mailbox or an account. Clones of this handle share the same table.
#[derive(Clone, Default)]
pub struct Watchers(Arc<Mutex<WatcherTable>>);

#[derive(Default)]
struct WatcherTable {
    wakers: BTreeMap<(Id, u64), Waker>,
    last_number: u64,
}

impl Watchers {
    /// Wakes the sessions that watch a mailbox or an account.
    pub fn wake(&self, id: Id) {
        self.table()
            .wakers
            .range((id, 0)..=(id, u64::MAX))
            .for_each(|(_, waker)| waker.wake_by_ref());
    }

    /// Wakes all waiting sessions, when changes may have been missed.
    pub fn wake_all(&self) {
        self.table().wakers.values().for_each(Waker::wake_by_ref);
    }

    pub(crate) fn count(&self) -> usize {
        self.table().wakers.len()
    }

    /// Registers a session, which watches nothing yet.
    pub fn watch(&self, waker: Waker) -> SessionWatch {
        let mut table = self.table();
        table.last_number += 1;
        SessionWatch {
            watchers: self.clone(),
            number: table.last_number,
            waker,
            ids: Vec::new(),
        }
    }

    fn table(&self) -> MutexGuard<'_, WatcherTable> {
        self.0.lock()
    }
}

/// What one session watches, until it is dropped.
pub struct SessionWatch {
    watchers: Watchers,
    number: u64,
    waker: Waker,
    ids: Vec<Id>,
}

impl SessionWatch {
    /// Watches these mailboxes and accounts from now on.
    pub fn set(&mut self, ids: Vec<Id>) {
        if ids == self.ids {
            return;
        }
        let wakers = &mut self.watchers.table().wakers;
        for id in std::mem::replace(&mut self.ids, ids) {
            wakers.remove(&(id, self.number));
        }
        wakers.extend(self.ids.iter().map(|id| ((*id, self.number), self.waker.clone())));
    }
}

impl Drop for SessionWatch {
    fn drop(&mut self) {
        self.set(Vec::new());
    }
}
