//! Cleans up after a process that has died: closes audit entries that have no outcome, and finishes bulk jobs on many messages.

use message::{
    id::{ReceiptId, TenantId},
    time::{Tick, Timestamp},
};
use store::{
    engine::StoreError,
    key::trail::{AuditKey, TENANT_AUDIT},
    read::{audit, directory},
    record::audit::{AuditEntry, AuditOutcome},
};

use crate::{bulk, events::record_outcome, node::Node};

/// The most audit entries that are examined, beginning with the newest: far more than there can be changes in progress.
const EXAMINED: usize = 1024;

/// The number of audit entries that are read at once. An entry has up to 200 KiB.
const PAGE: usize = 32;

/// Marks the audit entries of changes that the previous process did not finish, except maintenance, which continues. To be called at the
/// start, before any change; in a cluster, when the node has caught up. Blocks while it reads.
///
/// # Errors
/// When the audit log cannot be read.
pub async fn end(node: &Node) -> Result<(), StoreError> {
    // Finish abandoned bulk jobs before any client can see one half done. In a cluster, the leader does this.
    if node.cluster.is_none() {
        Box::pin(bulk::finish_abandoned(node)).await;
    }

    let now = node.clock.timestamp();
    let started = now - node.clock.tick().since(Tick::ZERO);
    let is_own = |entry: &AuditEntry| {
        node.cluster.is_none() || (entry.id.id().node() == node.number() && entry.at < started)
    };
    for begun in begun(node)?.into_iter().filter(is_own) {
        let entry = ended(begun, now);
        tracing::warn!(
            target: "angarium::audit",
            receipt = %entry.id, who = entry.who, line = entry.line, outcome = entry.outcome.word(),
            "the server died during a change, which may have been made"
        );
        if let Err(why) = record_outcome(node, tenant_of(node, entry.id)?, entry).await {
            // A full disk must not keep a server from starting; the next start tries again.
            tracing::error!(target: "angarium::audit", %why, "cannot write the audit log");
            break;
        }
    }
    Ok(())
}

/// The tenant in whose context a change was made.
fn tenant_of(node: &Node, receipt: ReceiptId) -> Result<Option<TenantId>, StoreError> {
    let snapshot = node.store.snapshot();
    for (tenant, _) in directory::tenants(&snapshot)? {
        if snapshot.has(&TENANT_AUDIT.named(tenant, &AuditKey(receipt).name()))? {
            return Ok(Some(tenant));
        }
    }
    Ok(None)
}

fn begun(node: &Node) -> Result<Vec<AuditEntry>, StoreError> {
    let snapshot = node.store.snapshot();
    // If the record of the maintenance job is damaged, the job does not continue.
    let continuing = directory::maintenance_job(&snapshot, node.number())
        .ok()
        .flatten()
        .map(|job| job.receipt);
    let mut begun = Vec::new();
    let mut older_than: Option<ReceiptId> = None;
    for _ in 0..EXAMINED / PAGE {
        let page = audit::newest(&snapshot, older_than, PAGE)?;
        let entries = page.rows.into_iter();
        begun.extend(entries.filter(|it| it.outcome == AuditOutcome::Begun && Some(it.id) != continuing));
        if page.next.is_none() {
            break;
        }
        older_than = page.next;
    }
    Ok(begun)
}

fn ended(entry: AuditEntry, now: Timestamp) -> AuditEntry {
    AuditEntry {
        outcome: AuditOutcome::Unknown,
        ended: Some(now),
        detail: format!(
            "the process died before the outcome was recorded\n{}",
            entry.detail
        ),
        ..entry
    }
    .fitting()
}
