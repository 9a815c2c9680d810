//! Waits for changes of a mailbox, as IMAP's IDLE does.

use std::{collections::HashMap, sync::Arc, task::Wake, time::Duration};

use mailbox::views::Subscription;
use message::{AccountId, MailboxId};
use operation_schema::Problem;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use crate::{MailService, account::MailAccount};

/// The most requests that may wait for the mail of one account at the same time.
const MAX_WAITING: usize = 32;

/// How many requests wait for the mail of each account.
#[derive(Default)]
pub struct WaitingRequests(Mutex<HashMap<AccountId, usize>>);

impl WaitingRequests {
    fn lock(&self) -> MutexGuard<'_, HashMap<AccountId, usize>> {
        self.0.lock()
    }
}

/// Notices every change of a mailbox until it is dropped, also while nobody waits.
pub(crate) struct MailboxWatch<'a> {
    account: &'a MailAccount,
    signal: Arc<ChangeSignal>,
    _subscription: Subscription,
}

#[derive(Default)]
struct ChangeSignal(Notify);

impl Wake for ChangeSignal {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

impl<'a> MailboxWatch<'a> {
    pub(crate) fn begin(account: &'a MailAccount, mailbox: MailboxId) -> Result<Self, Problem> {
        match account.service.waiting.lock().entry(account.id).or_default() {
            MAX_WAITING.. => {
                let why = format!("{MAX_WAITING} requests wait for mail of this account already");
                return Err(Problem::too_many(why, Duration::from_secs(1)));
            }
            count => *count += 1,
        }
        let signal = Arc::<ChangeSignal>::default();
        let MailService { views, watchers, .. } = &account.service;
        let subscription = views.subscribe(account.key(mailbox), Arc::clone(&signal).into(), watchers);
        Ok(Self {
            account,
            signal,
            _subscription: subscription,
        })
    }

    /// Waits until the mailbox has changed since the last call.
    pub(crate) async fn changed(&self) {
        self.signal.0.notified().await;
    }
}

impl Drop for MailboxWatch<'_> {
    fn drop(&mut self) {
        let mut waiting = self.account.service.waiting.lock();
        if let Some(count @ 2..) = waiting.remove(&self.account.id) {
            waiting.insert(self.account.id, count - 1);
        }
    }
}
