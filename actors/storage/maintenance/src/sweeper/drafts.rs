//! Forgets [replaced drafts](crate::replaced_drafts) within seconds, because each of them may hold a copy of large attachments.
//!
//! A draft that is missed here, as during a restart, is still left out of the deleted mail, and expires with it.

use std::{collections::BTreeMap, time::Duration};

use message::id::{AccountId, TenantId};
use operation_schema::Problem;
use parking_lot::Mutex;
use runtime::node::Node;
use store::{
    apply::{Change, change::MailboxEvent},
    command::{Command, ForgetExpunged, MAX_EXPUNGED},
    feed::{Changes, Feed},
};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

use crate::replaced_drafts::{SAME_SAVE, replaced_drafts};

/// The wait after a change, so that the new version and the deletion of one save are examined together.
const PAUSE: Duration = Duration::from_secs(1);

/// Messages that were deleted within this time are examined. It covers [`SAME_SAVE`] and a sweeper that is behind.
const RECENT: Duration = Duration::from_mins(2);

/// An account that has deleted a message lately.
struct Watched {
    last_deletion: Instant,
    /// Whether the account has deleted or added a message since it was examined.
    is_due: bool,
}

type WatchedAccounts = Mutex<BTreeMap<(TenantId, AccountId), Watched>>;

/// Follows the change feed, and forgets replaced drafts. Runs until the store is closed.
pub(super) async fn watch(node: Node, changes: Changes) {
    let watched = WatchedAccounts::default();
    let found = Notify::new();

    let forgetting = async {
        loop {
            found.notified().await;
            sleep(PAUSE).await;
            for (tenant, account) in take_due(&watched) {
                if let Err(error) = forget(&node, tenant, account).await {
                    tracing::warn!(target: "angarium::store", %account, %error, "cannot remove replaced drafts; they expire like deleted mail");
                }
            }
        }
    };
    tokio::select! {
        () = note_changes(changes, &watched, &found) => {}
        () = forgetting => {}
    }
}

async fn note_changes(mut changes: Changes, watched: &WatchedAccounts, found: &Notify) {
    while let Some(feed) = changes.next().await {
        let Feed::Committed(group) = feed else { continue };

        for change in group.iter().flat_map(|committed| &committed.changes) {
            let Change::Mailbox(changed) = change else {
                continue;
            };
            let account = (changed.tenant, changed.state.owner);
            match changed.what {
                MailboxEvent::Expunged(_) => {
                    let deletion = Watched {
                        last_deletion: Instant::now(),
                        is_due: true,
                    };
                    watched.lock().insert(account, deletion);
                    found.notify_one();
                }
                // Some clients delete the previous version before they add the new one, so an addition is examined too.
                MailboxEvent::Appended { .. } => {
                    if let Some(deletion) = watched.lock().get_mut(&account) {
                        deletion.is_due = true;
                        found.notify_one();
                    }
                }
                _ => {}
            }
        }
    }
}

/// The accounts to examine now. Those whose last deletion can get no successor any more are not watched further.
fn take_due(watched: &WatchedAccounts) -> Vec<(TenantId, AccountId)> {
    let mut due = Vec::new();
    watched.lock().retain(|account, deletion| {
        if std::mem::take(&mut deletion.is_due) {
            due.push(*account);
        }
        deletion.last_deletion.elapsed() <= SAME_SAVE
    });
    due
}

async fn forget(node: &Node, tenant: TenantId, account: AccountId) -> Result<(), Problem> {
    let since = node.clock.timestamp() - RECENT;
    let read = node.try_read(move |store| {
        let view = store.snapshot();
        let replaced = replaced_drafts(store, &view, tenant, account, since)?;
        Ok::<_, Problem>(Vec::from_iter(replaced))
    });

    for part in read.await?.chunks(MAX_EXPUNGED) {
        let names = part.to_vec();
        node.propose(Command::ForgetExpunged(ForgetExpunged { tenant, names }))
            .await?;
    }
    Ok(())
}
