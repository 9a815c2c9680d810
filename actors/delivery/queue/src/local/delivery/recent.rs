//! Caches that the delivery actors of one local queue share, so that they do not repeat each other's work.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use message::{AccountId, MessageId};
use parking_lot::Mutex;
use spam::SharedSample;
use tokio::{sync::OnceCell, time::Instant};

use super::scan::ParsedContent;

const MAX_CACHED_ACCOUNTS: usize = 10_000;

/// For this long after a read of an account's preferences, the next read is expected to find them in memory.
const PREFERENCES_IN_MEMORY: Duration = Duration::from_secs(10);

/// How many parsed messages are cached. The recipients of a message are due together, so few entries are enough. Most entries take
/// some KiB, and the largest about a MiB.
const MAX_CACHED_MESSAGES: usize = 16;

/// The results of parsing a message and of extracting its features for the spam filter. The first delivery computes them, while the
/// deliveries to other recipients wait.
#[derive(Clone, Default)]
pub(super) struct SharedAnalysis {
    pub(super) content: Arc<OnceCell<Arc<ParsedContent>>>,
    pub(super) sample: SharedSample,
}

/// A cache of the accounts and the parsed messages of recent local deliveries. Clones share the cache.
#[derive(Clone, Default)]
pub struct RecentDeliveries {
    /// Accounts that got mail recently, whose counters the store's writer thread therefore has in memory, so that they need not be
    /// prefetched from disk.
    accounts: Arc<Mutex<HashSet<AccountId>>>,
    /// When the preferences of an account were last read, if inbox categories were off in them.
    without_categories: Arc<Mutex<HashMap<AccountId, Instant>>>,
    /// An LRU cache of message analyses, with the most recently used message first.
    messages: Arc<Mutex<VecDeque<(MessageId, SharedAnalysis)>>>,
}

/// The name that [`RecentDeliveries`] had in version 1.0, kept for compatibility.
pub type RecentAccounts = RecentDeliveries;

impl RecentDeliveries {
    /// Remembers a delivery to an account. Returns `true` if the account was not in the cache yet.
    pub(super) fn add_account(&self, account: AccountId) -> bool {
        let mut accounts = self.accounts.lock();
        if accounts.len() >= MAX_CACHED_ACCOUNTS {
            accounts.clear();
        }
        accounts.insert(account)
    }

    /// Remembers that a read of an account's preferences has just found inbox categories off.
    pub(super) fn note_categories_off(&self, account: AccountId) {
        let mut accounts = self.without_categories.lock();
        if accounts.len() >= MAX_CACHED_ACCOUNTS {
            accounts.clear();
        }
        accounts.insert(account, Instant::now());
    }

    /// Whether an account had inbox categories off moments ago. The user may have turned them on since.
    pub(super) fn had_categories_off(&self, account: AccountId) -> bool {
        let read_at = self.without_categories.lock().get(&account).copied();
        read_at.is_some_and(|read_at| read_at.elapsed() < PREFERENCES_IN_MEMORY)
    }

    pub(super) fn shared_analysis(&self, message: MessageId) -> SharedAnalysis {
        let mut messages = self.messages.lock();
        let position = messages.iter().position(|(id, _)| *id == message);
        let known = position.and_then(|position| messages.remove(position));
        let shared = known.map(|(_, shared)| shared).unwrap_or_default();

        messages.push_front((message, shared.clone()));
        messages.truncate(MAX_CACHED_MESSAGES);
        shared
    }
}
