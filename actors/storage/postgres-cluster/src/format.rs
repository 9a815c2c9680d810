//! Begins to write the newest format of the store when all nodes can read it.

use std::time::Duration;

use operation_schema::Problem;
use store::engine::remote::RECORD_FORMAT;
use tokio::{task::spawn_blocking, time::sleep};

use crate::{
    LOG,
    node::{SharedNode, main_database},
};

/// Longer than the time between two reports.
const INTERVAL: Duration = Duration::from_secs(1);

/// A node that has been silent for so long is not waited for.
const GONE_AFTER: Duration = Duration::from_hours(1);

pub(crate) async fn raise_when_all_are_upgraded(node: &SharedNode) {
    let mut is_raised = false;
    loop {
        // They are asked once more afterwards: an older version may have started just before the database began to refuse it.
        if are_all_upgraded(node) {
            if is_raised {
                node.node.store.allow_newest_format(true);
                return;
            }
            match raise(node).await {
                Ok(()) => is_raised = true,
                // The follower of the main shard reports an outage.
                Err(error) => tracing::debug!(target: LOG, %error, "cannot raise the format of the database"),
            }
        }
        sleep(INTERVAL).await;
    }
}

fn are_all_upgraded(node: &SharedNode) -> bool {
    let roster = node.roster();
    let mut members = roster.0.iter().filter(|member| member.silent_for < GONE_AFTER);
    members.all(|member| member.report.store_format >= RECORD_FORMAT)
}

/// The main shard is enough, because no node starts without it.
async fn raise(node: &SharedNode) -> Result<(), Problem> {
    let store = node.node.store.clone();
    spawn_blocking(move || Ok(main_database(&store)?.raise_format()?)).await?
}
