//! What the deliveries of a queue remember, so that they do not repeat each other's work.

use std::{
    collections::{HashSet, VecDeque},
    sync::Arc,
};

use message::{AccountId, MessageId};
use parking_lot::Mutex;
use spam::SharedSample;
use tokio::sync::OnceCell;

use super::scan::Content;

const MAX_ACCOUNTS: usize = 10_000;

/// The recipients of a message are due together, so few are enough. Most take some KiB, and the worst about a MiB.
const MAX_MESSAGES: usize = 16;

/// What the first delivery of a message finds out for the others, which wait for it.
#[derive(Clone, Default)]
pub(super) struct SharedAnalysis {
    pub(super) content: Arc<OnceCell<Arc<Content>>>,
    pub(super) sample: SharedSample,
}

/// The accounts and messages of the last deliveries.
#[derive(Clone, Default)]
pub struct RecentDeliveries {
    /// The committer has their counters in memory.
    accounts: Arc<Mutex<HashSet<AccountId>>>,
    /// The one that was used last comes first.
    messages: Arc<Mutex<VecDeque<(MessageId, SharedAnalysis)>>>,
}

/// The name of [`RecentDeliveries`] in version 1.0.
pub type RecentAccounts = RecentDeliveries;

impl RecentDeliveries {
    /// Says whether the account is new.
    pub(super) fn add_account(&self, account: AccountId) -> bool {
        let mut accounts = self.accounts.lock();
        if accounts.len() >= MAX_ACCOUNTS {
            accounts.clear();
        }
        accounts.insert(account)
    }

    pub(super) fn shared(&self, message: MessageId) -> SharedAnalysis {
        let mut messages = self.messages.lock();
        let position = messages.iter().position(|(id, _)| *id == message);
        let known = position.and_then(|position| messages.remove(position));
        let shared = known.map(|(_, shared)| shared).unwrap_or_default();

        messages.push_front((message, shared.clone()));
        messages.truncate(MAX_MESSAGES);
        shared
    }
}
