//! Notices accounts that store and delete much mail, so that what they have deleted is bounded between two rounds too.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use message::id::{AccountId, TenantId};
use parking_lot::Mutex;
use store::{
    apply::{Change, change::MailboxEvent},
    feed::{Changes, Feed},
};
use supervision::Address;
use tokio::{sync::Notify, time::sleep};

use super::{Msg, expunged::LEAST_SIZE};

/// An account is examined at its first deletion after it has stored this many bytes.
const NOTABLE_BYTES: u64 = 1 << 20;

/// The sweeper is woken no more often than this.
const PAUSE: Duration = Duration::from_secs(2);

/// The accounts that the sweeper should examine.
pub(super) type Notable = Arc<Mutex<BTreeSet<(TenantId, AccountId)>>>;

/// Follows the change feed for accounts with much turnover, and wakes the sweeper for them. Runs until the store is closed.
pub(super) async fn watch(changes: Changes, notable: Notable, sweeper: Address<Msg>) {
    let found = Notify::new();
    let waking = async {
        loop {
            found.notified().await;
            sleep(PAUSE).await;
            // The result of the cast is ignored: this task ends with the actor, so the actor is still running.
            let _ = sweeper.cast(Msg::Sweep);
        }
    };
    tokio::select! {
        () = count(changes, &notable, &found) => {}
        () = waking => {}
    }
}

async fn count(mut changes: Changes, notable: &Notable, found: &Notify) {
    let mut stored = HashMap::<AccountId, u64>::new();
    while let Some(feed) = changes.next().await {
        // A gap in the feed is ignored: the sweeper's next round finds what is missed here.
        let Feed::Committed(group) = feed else { continue };

        for change in group.iter().flat_map(|committed| &committed.changes) {
            let Change::Mailbox(changed) = change else {
                continue;
            };
            let account = changed.state.owner;
            match changed.what {
                MailboxEvent::Appended { size, .. } => {
                    *stored.entry(account).or_default() += size.max(LEAST_SIZE)
                }
                MailboxEvent::Expunged(_) | MailboxEvent::Deleted
                    if stored.get(&account) >= Some(&NOTABLE_BYTES) =>
                {
                    stored.remove(&account);
                    notable.lock().insert((changed.tenant, account));
                    found.notify_one();
                }
                _ => {}
            }
        }
    }
}
