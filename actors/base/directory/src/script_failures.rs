//! Remembers which accounts have a failing Sieve script, for the command `today`. The delivering node keeps this in memory. The
//! details are in the delivery log (trail) of each message.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use message::{AccountId, MessageId, Timestamp};
use parking_lot::Mutex;

const RETENTION: Duration = Duration::from_hours(24);
const MAX_ACCOUNTS: usize = 1000;

/// The time and the message of each account's last script failure. Clones share the data.
#[derive(Clone, Default)]
pub struct ScriptFailures(Arc<Mutex<BTreeMap<AccountId, (Timestamp, MessageId)>>>);

impl ScriptFailures {
    /// Records that the Sieve scripts of an account have failed for a message.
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

    /// The accounts whose scripts have failed within the last 24 hours, each with the last message for which they failed.
    #[must_use]
    pub fn recent(&self, now: Timestamp) -> Vec<(AccountId, MessageId)> {
        let all = self.0.lock();
        let recent = all.iter().filter(|(_, (at, _))| now.since(*at) < RETENTION);
        recent
            .map(|(account, (_, message))| (*account, *message))
            .collect()
    }
}
