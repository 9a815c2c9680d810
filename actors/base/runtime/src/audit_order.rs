//! Makes receipts: the ids of audit log entries, by which that log is sorted. Each new id is higher than all ids in the log, whatever the
//! clock says.

use std::time::Duration;

use message::id::{Id, ReceiptId};
use store::read::audit;
use tokio::time::timeout;

use crate::node::Node;

/// How long the search for the highest id in the audit log may take. A reload must succeed also while the database does not answer.
const READ_LIMIT: Duration = Duration::from_secs(5);

/// The id (receipt) for a new entry of the audit log. If the log cannot be read, that is logged, and the clock alone places the entry.
pub async fn next_receipt(node: &Node) -> ReceiptId {
    let newest = match read_newest_receipt(node).await {
        Ok(newest) => newest,
        Err(error) => {
            tracing::warn!(target: "angarium::audit", why = error, "cannot read the audit log, so a new entry is sorted by its time");
            None
        }
    };

    // An audit entry expires by the time in its id, so use the latest plausible time: a clock that is behind must not make the entry
    // expire early.
    let unique: Id = node.ids.id();
    let mut time = node.clock.latest();
    if let Some(newest) = newest {
        time = time.max(newest.id().timestamp() + Duration::from_millis(1));
    }
    ReceiptId::new(Id::compose(time, unique.node(), unique.tail()))
}

async fn read_newest_receipt(node: &Node) -> Result<Option<ReceiptId>, String> {
    let read = node.read(|store| audit::newest_receipt(&store.snapshot()));
    let answered = timeout(READ_LIMIT, read)
        .await
        .map_err(|error| error.to_string())?;
    let newest = answered.map_err(|error| error.to_string())?;
    newest.map_err(|error| error.to_string())
}
