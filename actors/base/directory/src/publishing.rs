//! The messages of the directory actor, and the functions with which a writer waits until sessions see its change.

use std::time::Duration;

use operation_schema::Problem;
use runtime::{condition::Condition, node::Node};
use store::{apply::Change, command::Command, feed::Feed, propose::Answer};
use supervision::{Address, Reply};

/// The longest time that an operation waits for sessions to see its change.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(5);

/// Messages to the directory actor.
pub enum Msg {
    /// These directory records have changed in the store, and must be read again.
    Changed(Vec<Change>),
    /// The store's change feed has dropped changes, so the whole directory must be read again.
    Missed,
    /// Asks for a reply once sessions see the changes of all messages that were sent before this one.
    Publish(Reply<()>),
    /// Asks for a reply once sessions see all changes that the local store has now.
    CatchUp(Reply<()>),
}

/// Commits a store command, and waits until the directory's snapshot, which sessions read, includes its changes. This is
/// [`crate::commit`] for callers outside an operation.
///
/// # Errors
/// Fails if the store rejects the command or cannot be written.
pub async fn publish(node: &Node, keeper: Option<&Address<Msg>>, command: Command) -> Answer {
    publish_if(node, keeper, None, command).await
}

/// Like [`publish`], but the command takes effect only if `condition` holds, when one is given.
///
/// # Errors
/// Fails if the store rejects the command or cannot be written.
pub async fn publish_if(
    node: &Node,
    keeper: Option<&Address<Msg>>,
    condition: Option<&Condition>,
    command: Command,
) -> Answer {
    let mut changes = node.store.changes();
    let outcome = node.propose_if(condition, command).await?;
    if let Some(keeper) = keeper {
        while let Some(ready) = changes.ready() {
            send_changes(keeper, ready);
        }
        let _ = keeper.call(PUBLISH_TIMEOUT, Msg::Publish).await;
    }
    Ok(outcome)
}

/// Waits until the local store and the snapshot have all changes that any node has acknowledged so far.
pub(crate) async fn catch_up(node: &Node, keeper: &Address<Msg>) -> Result<(), Problem> {
    node.catch_up().await?;
    let published = keeper.call(PUBLISH_TIMEOUT, Msg::CatchUp).await;
    published.map_err(|_| Problem::unavailable("the directory of this node is not up to date"))
}

/// Takes one event of the store's change feed, and sends those of its changes that affect the directory to the directory actor.
pub(crate) fn send_changes(keeper: &Address<Msg>, feed: Feed) {
    let message = match feed {
        Feed::Committed(group) => {
            let changes = group.iter().flat_map(|committed| &committed.changes);
            let changes: Vec<Change> = changes
                .filter(|change| affects_directory(change))
                .cloned()
                .collect();
            if changes.is_empty() {
                return;
            }
            Msg::Changed(changes)
        }
        Feed::Lagged(_) => Msg::Missed,
    };
    // A lost message does no harm: the actor is then being restarted, and will read the whole directory.
    let _ = keeper.cast(message);
}

const fn affects_directory(change: &Change) -> bool {
    matches!(
        change,
        Change::Tenant(_)
            | Change::Domain(..)
            | Change::Account(..)
            | Change::Address(..)
            | Change::Access(_)
    )
}
