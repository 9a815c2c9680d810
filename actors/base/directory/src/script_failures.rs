//! Which accounts have a Sieve script that fails, for `today`. The node that delivers keeps this in memory; trails have the rest.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use message::{AccountId, MessageId, Timestamp};
use parking_lot::Mutex;

const RETENTION: Duration = Duration::from_hours(24);
const MAX_ACCOUNTS: usize = 1000;

/// The last failure of each account. Copies share them.
#[derive(Clone, Default)]
pub struct ScriptFailures(Arc<Mutex<BTreeMap<AccountId, (Timestamp, MessageId)>>>);

impl ScriptFailures {
    /// Notes that the scripts of an account have failed for a message.
    pub fn note(&self, account: AccountId, message: MessageId, now: Timestamp) {
        let mut all = self.0.lock();
        all.retain(|_, (at, _)| now.since(*at) < RETENTION);
        if all.len() < MAX_ACCOUNTS || all.contains_key(&account) {
            all.insert(account, (now, message));
        }
    }

    /// Forgets the failure of an account whose scripts were changed.
    pub fn forget(&self, account: AccountId) {
        self.0.lock().remove(&account);
    }

    /// Those of the last 24 hours, each with its last message.
    #[must_use]
    pub fn recent(&self, now: Timestamp) -> Vec<(AccountId, MessageId)> {
        let all = self.0.lock();
        let recent = all.iter().filter(|(_, (at, _))| now.since(*at) < RETENTION);
        recent
            .map(|(account, (_, message))| (*account, *message))
            .collect()
    }
}
