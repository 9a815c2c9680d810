//! Begins to write the newest format of the store when all nodes can read it.

use std::{sync::atomic::Ordering::SeqCst, time::Duration};

use operation_schema::Problem;
use runtime::cluster::FORMAT_LEVEL;
use store::engine::remote::RECORD_FORMAT;
use supervision::blocking;

use crate::{
    LOG,
    node::{SharedNode, main_database},
};

/// The pause between two calls of [`write_what_all_can_read`]. It is longer than the time between two reports.
pub(crate) const INTERVAL: Duration = Duration::from_secs(1);

/// A node that has been silent for this long is not waited for.
const GONE_AFTER: Duration = Duration::from_hours(1);

/// Allows the newest format of the store while all nodes can read it. Raising the database's format only keeps an older version
/// from starting: an older node that was frozen or cut off can still return.
pub(crate) async fn write_what_all_can_read(node: SharedNode) {
    let is_raised = node.is_format_raised.load(SeqCst);
    // The nodes are checked again after the format was raised: an older version may have started just before the database began to
    // refuse it.
    let are_upgraded = are_all_upgraded(&node);
    node.node.store.allow_newest_format(is_raised && are_upgraded);

    if are_upgraded && !is_raised {
        match raise(&node).await {
            Ok(()) => node.is_format_raised.store(true, SeqCst),
            // Only logged at `debug`, because the follower of the main shard reports an outage.
            Err(error) => tracing::debug!(target: LOG, %error, "cannot raise the format of the database"),
        }
    }
}

pub(crate) fn are_all_upgraded(node: &SharedNode) -> bool {
    let roster = node.roster();
    let mut members = roster.0.iter().filter(|member| member.silent_for < GONE_AFTER);
    members.all(|member| member.report.store_format >= RECORD_FORMAT)
}

pub(crate) fn lowest_format_level(node: &SharedNode) -> u32 {
    let roster = node.roster();
    let members = roster.0.iter().filter(|member| member.silent_for < GONE_AFTER);
    let levels = members.map(|member| member.report.format_level);
    levels.fold(FORMAT_LEVEL, u32::min)
}

/// Raises the format in the database. The main shard is enough, because no node starts without it.
async fn raise(node: &SharedNode) -> Result<(), Problem> {
    let store = node.node.store.clone();
    blocking(move || Ok(main_database(&store)?.raise_format()?)).await
}
