//! Reads for the removal of deleted and expired records.

use message::{
    id::{CommandId, TenantId},
    time::Timestamp,
};

use crate::{
    command::{MAX_EXPUNGED, MAX_SWEEP, Reap, ReapStep},
    engine::StoreError,
    key::{
        SYSTEM_TENANT,
        collection::{COLLECTION_TOMBSTONES, item_tables},
        mailbox::{BLOB_TOMBSTONES, MESSAGES, MailboxKey, TOMBSTONES, VANISHED},
        once::RESULTS,
    },
    view::View,
};

/// The most tombstones (records of deleted mailboxes or blobs) that garbage collection reads to find one with data left to
/// remove. The first tombstone is enough unless records are damaged.
const MAX_TOMBSTONES_READ: usize = 64;

/// Builds the next command that removes the remains of a tenant's deleted mailboxes, collections and blobs; `None` when nothing
/// is left.
pub fn next_reap(view: &View, tenant: TenantId) -> Result<Option<Reap>, StoreError> {
    let range = TOMBSTONES.tenant_range(tenant);
    for (mailbox, rest) in TOMBSTONES.page(view, range, MAX_TOMBSTONES_READ)?.rows {
        let key = MailboxKey::new(tenant, rest.owner, mailbox);
        if let Some(step) = find_next_mailbox_cleanup_step(view, &key)? {
            return Ok(Some(Reap { tenant, step }));
        }
    }

    let range = COLLECTION_TOMBSTONES.tenant_range(tenant);
    if let Some((id, rest)) = COLLECTION_TOMBSTONES.records(view, range).next().transpose()? {
        let key = MailboxKey::new(tenant, rest.owner, id);
        let records = item_tables()
            .into_iter()
            .flat_map(|table| view.keys(key.range_in(&table)));
        let step = ReapStep::Collection(id, records.take(MAX_SWEEP).collect::<Result<_, _>>()?);
        return Ok(Some(Reap { tenant, step }));
    }

    let range = BLOB_TOMBSTONES.tenant_range(tenant);
    let blobs = BLOB_TOMBSTONES.page(view, range, MAX_TOMBSTONES_READ)?.rows;
    let step = blobs.first().map(|(blob, _)| ReapStep::Chunks(*blob));
    Ok(step.map(|step| Reap { tenant, step }))
}

fn find_next_mailbox_cleanup_step(view: &View, key: &MailboxKey) -> Result<Option<ReapStep>, StoreError> {
    let MailboxKey { account, mailbox, .. } = *key;
    let ids = MESSAGES.ids(view, key.range_in(&MESSAGES), MAX_EXPUNGED)?;
    let uids: Vec<_> = ids.into_iter().map(|(_, uid)| uid).collect();
    if !uids.is_empty() {
        return Ok(Some(ReapStep::Messages {
            account,
            mailbox,
            uids,
        }));
    }

    let ids = VANISHED.ids(view, key.range_in(&VANISHED), MAX_SWEEP)?;
    let modseqs: Vec<_> = ids.into_iter().map(|(_, modseq)| modseq).collect();
    if modseqs.is_empty() {
        return Ok(None);
    }
    Ok(Some(ReapStep::Vanished {
        account,
        mailbox,
        modseqs,
    }))
}

/// Lists the ids of at most `limit` commands from before `time` whose outcomes are stored, the oldest first.
pub fn results_before(view: &View, time: Timestamp, limit: usize) -> Result<Vec<CommandId>, StoreError> {
    let range = RESULTS.tenant_range(SYSTEM_TENANT);
    let ids = RESULTS.ids(view, range, limit)?.into_iter();
    Ok(ids.take_while(|id| id.id().timestamp() < time).collect())
}
