//! Reads for the removal of deleted and expired records.

use message::{
    id::{CommandId, TenantId},
    time::Timestamp,
};

use super::Range;
use crate::{
    command::{MAX_EXPUNGED, MAX_SWEEP, Reap, ReapStep},
    engine::StoreError,
    key::{
        Partition, SYSTEM_TENANT,
        mailbox::{BLOB_TOMBSTONES, MESSAGES, MailboxKey, TOMBSTONES, VANISHED},
        once::RESULTS,
    },
    view::View,
};

/// How many tombstones are read to find one that has records left. More than one are needed only if records
/// are damaged.
const TOMBSTONES_READ: usize = 64;

/// The next step of removing what deletions left; `None` when nothing is left.
pub fn next_reap(view: &View, tenant: TenantId) -> Result<Option<Reap>, StoreError> {
    let range = TOMBSTONES.range(tenant, Partition::OF_TENANT);
    for (mailbox, rest) in TOMBSTONES.page(view, &range, TOMBSTONES_READ)?.rows {
        let key = MailboxKey::new(tenant, rest.owner, mailbox);
        if let Some(step) = mailbox_step(view, &key)? {
            return Ok(Some(Reap { tenant, step }));
        }
    }
    let range = BLOB_TOMBSTONES.range(tenant, Partition::OF_TENANT);
    let blobs = BLOB_TOMBSTONES.page(view, &range, TOMBSTONES_READ)?.rows;
    let step = blobs.first().map(|(blob, _)| ReapStep::Chunks(*blob));
    Ok(step.map(|step| Reap { tenant, step }))
}

fn mailbox_step(view: &View, key: &MailboxKey) -> Result<Option<ReapStep>, StoreError> {
    let (account, mailbox) = (key.account, key.mailbox);
    let keys = Range::prefix(&key.all(&MESSAGES)).keys(view, MESSAGES.space, MAX_EXPUNGED)?;
    let uids = keys.iter().filter_map(|key| MESSAGES.parse(key));
    let uids: Vec<_> = uids.map(|(_, (_, uid))| uid).collect();
    if !uids.is_empty() {
        return Ok(Some(ReapStep::Messages {
            account,
            mailbox,
            uids,
        }));
    }
    let keys = Range::prefix(&key.all(&VANISHED)).keys(view, VANISHED.space, MAX_SWEEP)?;
    let modseqs = keys.iter().filter_map(|key| VANISHED.parse(key));
    let modseqs: Vec<_> = modseqs.map(|(_, (_, modseq))| modseq).collect();
    Ok((!modseqs.is_empty()).then_some(ReapStep::Vanished {
        account,
        mailbox,
        modseqs,
    }))
}

/// At most `limit` outcomes of commands from before a time, the oldest first.
pub fn results_before(view: &View, time: Timestamp, limit: usize) -> Result<Vec<CommandId>, StoreError> {
    let range = RESULTS.range(SYSTEM_TENANT, Partition::OF_TENANT);
    let keys = range.keys(view, RESULTS.space, limit)?;
    let ids = keys.iter().filter_map(|key| RESULTS.parse(key)).map(|(_, id)| id);
    Ok(ids.take_while(|id| id.id().timestamp() < time).collect())
}
