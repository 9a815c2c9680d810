//! Notices accounts into which much mail was copied, by an import, an adoption or an IMAP client such as imapsync.
//!
//! Deliveries do not count: an account that only receives mail may never be searched. What is noticed here can be lost, and is then
//! made up for when a client uses the account.

use std::{collections::HashMap, time::Duration};

use store::{
    apply::{Change, change::MailboxEvent},
    feed::{Changes, Feed},
};
use supervision::Address;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::{Msg, Owner, work::Occasion};

/// An account counts as being imported once this many messages were stored in it.
pub(crate) const MIN_MESSAGES: u32 = 100;
/// An import has ended when it has stored nothing for this long.
const QUIET: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Imports {
    /// How many messages were stored in each account since its last import.
    stored: HashMap<Owner, u32>,
    /// When each running import has last stored a message.
    running: HashMap<Owner, Instant>,
}

impl Imports {
    /// Counts the messages that one command has stored.
    pub(crate) fn count(&mut self, changes: &[Change]) {
        let is_delivery = |change| matches!(change, &Change::RecipientDone { .. });
        if changes.iter().any(is_delivery) {
            return;
        }

        for change in changes {
            if let Change::Mailbox(changed) = change
                && matches!(changed.what, MailboxEvent::Appended { .. })
            {
                let owner = (changed.tenant, changed.state.owner);
                let stored = self.stored.entry(owner).or_default();
                *stored = stored.saturating_add(1);
                if *stored >= MIN_MESSAGES {
                    self.running.insert(owner, Instant::now());
                }
            }
        }
    }

    /// Returns the accounts whose imports have ended, and forgets them.
    pub(crate) fn take_ended(&mut self, now: Instant) -> Vec<Owner> {
        let ended = self.running.extract_if(|_, last| now - *last >= QUIET);
        let ended = Vec::from_iter(ended.map(|(owner, _)| owner));
        for owner in &ended {
            self.stored.remove(owner);
        }
        ended
    }
}

/// Follows the change feed, and tells the indexer of each import that ends. Runs until the store is closed.
pub(crate) async fn watch(mut changes: Changes, indexer: Address<Msg>) {
    let mut imports = Imports::default();
    let mut checks = interval(QUIET / 4);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);

    loop {
        tokio::select! {
            feed = changes.next() => match feed {
                Some(Feed::Committed(group)) => {
                    for committed in group.iter() {
                        imports.count(&committed.changes);
                    }
                }
                Some(Feed::Lagged(_)) => {}
                None => return,
            },
            _ = checks.tick(), if !imports.running.is_empty() => {
                for owner in imports.take_ended(Instant::now()) {
                    let _ = indexer.cast(Msg::ExpectSearch(owner, Occasion::Import));
                }
            }
        }
    }
}
