//! Rebuilds a consistent store from a set of records of which any may be missing.
//!
//! Accounts, mailboxes, messages and the mail queue stay. Everything derived from them is computed again: names, indexes and
//! counters. A missing record that others refer to is replaced by a record with whatever is still known: an account then has no
//! password, and a mailbox that lost its name is called `Recovered-` and its id.

mod bucket;
mod collections;
mod directory;
mod holds;
mod mailboxes;
mod spool;

use std::{mem, ops::ControlFlow, time::Duration};

pub(crate) use self::holds::hold_all_tenants;
use crate::{
    engine::{Engine, Group, StoreError, Write},
    key::{
        Damaged, Key, TableId,
        blob::UPLOADS,
        bucket::BUCKET_USAGE,
        collection::{
            COLLECTION_LISTS, COLLECTION_STATES, ITEM_CHANGES, ITEM_NAMES, ITEM_UIDS, REMOVED_ITEMS,
        },
        directory::{DOMAIN_NAMES, MAINTENANCE_JOBS, TENANT_NAMES},
        expunged::EXPUNGED,
        jmap::UPLOADED_BLOBS,
        mailbox::{self, ACCOUNT_STATES, BLOB_TOMBSTONES, CHANGED, MailboxKey, SHARED, STATES, VANISHED},
        retention::{ARCHIVED, LEGAL_HOLDS},
        spool::DUE,
    },
    record::{
        Record,
        collection::CollectionState,
        encode,
        jmap::UploadedBlobs,
        mailbox::{DocumentId, MailboxState, ModSeq, Uid, UidValidity},
        state::AccountState,
    },
    verify::{Finding, verify_records},
    view::View,
};

/// How far the counters of UIDs, UIDVALIDITY, MODSEQ and document ids are advanced when their newest values may be lost, so
/// that no value that a client has seen is given to another message.
const COUNTER_ADVANCE: u32 = 1 << 20;
/// How much further the UID and MODSEQ counters are advanced for each second of a restored backup's age. So a second restore of
/// the same backup also skips the values that were used after the first restore.
const COUNTER_ADVANCE_PER_SECOND: u64 = 4;
/// The most by which a backup's age may add to the advance of the UID and MODSEQ counters, because a wrong clock can make the age
/// huge.
const MAX_COUNTER_ADVANCE_FOR_BACKUP_AGE: u64 = 1 << 29;

/// Whether a record is derived from other records, so that [`rebuild`] computes it again.
#[must_use]
pub fn is_derived(key: &Key) -> bool {
    TENANT_NAMES.has(key)
        || DOMAIN_NAMES.has(key)
        || MAINTENANCE_JOBS.has(key)
        || SHARED.has(key)
        || CHANGED.has(key)
        || VANISHED.has(key)
        || BLOB_TOMBSTONES.has(key)
        || DUE.has(key)
        || UPLOADS.has(key)
        || BUCKET_USAGE.has(key)
        || COLLECTION_LISTS.has(key)
        || ITEM_NAMES.has(key)
        || ITEM_UIDS.has(key)
        || ITEM_CHANGES.has(key)
        || REMOVED_ITEMS.has(key)
}

/// Rebuilds a consistent store from an engine's records, which must not include [derived](is_derived) records. `lost` is called
/// with a description of each thing that is missing.
pub fn rebuild(engine: &dyn Engine, lost: &dyn Fn(String)) -> Result<(), StoreError> {
    let rebuild = Rebuild { engine, lost };

    // First make sure that every remaining record has the records that it depends on.
    rebuild.remove_damaged()?;
    rebuild.recover_mailboxes()?;
    rebuild.recover_collections()?;
    rebuild.recover_accounts()?;

    // Then compute the indexes and counters, including the references to message data.
    rebuild.rebuild_directory()?;
    rebuild.rebuild_mailboxes()?;
    rebuild.rebuild_collections()?;
    rebuild.rebuild_spool()?;
    rebuild.count_references_of_uploads()?;
    rebuild.count_references_of_archives()?;
    rebuild.count_references_of_expunged()?;

    // Finally deal with the data that nothing refers to, and with the remaining tables.
    rebuild.recover_orphaned_messages()?;
    rebuild.ensure_inboxes()?;
    rebuild.remove_orphans()?;
    rebuild.rebuild_objects()?;
    rebuild.rebuild_properties()?;
    rebuild.rebuild_scripts()?;
    advance_counters(engine, Duration::ZERO)
}

/// Advances the counters of UIDs, UIDVALIDITY and MODSEQ after the newest commands were lost. Clients are then told that every
/// message which they know, but which is missing now, has vanished.
pub(crate) fn advance_counters(engine: &dyn Engine, backup_age: Duration) -> Result<(), StoreError> {
    let for_age = backup_age.as_secs().saturating_mul(COUNTER_ADVANCE_PER_SECOND);
    let advance = COUNTER_ADVANCE + for_age.min(MAX_COUNTER_ADVANCE_FOR_BACKUP_AGE) as u32;
    let rebuild = Rebuild {
        engine,
        lost: &|_| {},
    };
    let view = rebuild.view();
    let mut writer = GroupWriter::new(engine);

    for row in ACCOUNT_STATES.records_of_all_tenants(&view)? {
        let (tenant, id, row) = row?;
        let modseq = ModSeq::new(row.modseq.get().saturating_add(advance.into()));
        let state = AccountState {
            next_document: DocumentId::new(row.next_document.get().saturating_add(COUNTER_ADVANCE)),
            modseq,
            list_modseq: modseq,
            next_uid_validity: UidValidity::new(row.next_uid_validity.get().saturating_add(advance)),
            ..row
        };
        writer.put(mailbox::account_state(tenant, id), &state)?;
    }

    // Flush the accounts first, because each mailbox takes the new MODSEQ of its account.
    writer.flush()?;
    for row in STATES.records_of_all_tenants(&view)? {
        let (tenant, id, row) = row?;
        let account: Option<AccountState> = rebuild.get(&mailbox::account_state(tenant, row.owner))?;
        let modseq = account.map_or(row.highest_modseq, |account| account.modseq);
        let state = MailboxState {
            uid_next: Uid::new(row.uid_next.get().saturating_add(advance)),
            highest_modseq: modseq,
            vanished_floor: modseq,
            ..row
        };
        writer.put(MailboxKey::new(tenant, row.owner, id).state(), &state)?;
    }

    for row in COLLECTION_STATES.records_of_all_tenants(&view)? {
        let (tenant, id, row) = row?;
        let modseq = ModSeq::new(row.modseq.get().saturating_add(advance.into()));
        let state = CollectionState {
            last_id: Uid::new(row.last_id.get().saturating_add(advance)),
            modseq,
            floor: modseq,
            ..row
        };
        writer.put(
            MailboxKey::new(tenant, row.owner, id).collection_state_key(),
            &state,
        )?;
    }
    writer.flush()
}

/// Collects small records and writes them in groups, because a remote engine commits and syncs each group.
struct GroupWriter<'e> {
    engine: &'e dyn Engine,
    writes: Vec<Write>,
}

impl<'e> GroupWriter<'e> {
    const GROUP_RECORDS: usize = 1000;

    const fn new(engine: &'e dyn Engine) -> Self {
        Self {
            engine,
            writes: Vec::new(),
        }
    }

    fn put<R: Record>(&mut self, key: Key, row: &R) -> Result<(), StoreError> {
        self.writes
            .push((key, Some(encode(row).map_err(unexpected_error)?)));
        if self.writes.len() < Self::GROUP_RECORDS {
            return Ok(());
        }
        self.flush()
    }

    fn flush(&mut self) -> Result<(), StoreError> {
        if self.writes.is_empty() {
            return Ok(());
        }
        self.engine.write(Group::new(mem::take(&mut self.writes), false))
    }
}

fn advance_uid_validity(uid_validity: UidValidity) -> UidValidity {
    UidValidity::new(uid_validity.get().saturating_add(COUNTER_ADVANCE))
}

struct Rebuild<'r> {
    engine: &'r dyn Engine,
    lost: &'r dyn Fn(String),
}

impl Rebuild<'_> {
    fn view(&self) -> View {
        self.engine.snapshot().into()
    }

    fn has(&self, key: &Key) -> Result<bool, StoreError> {
        Ok(self.engine.get(key)?.is_some())
    }

    fn get<R: Record>(&self, key: &Key) -> Result<Option<R>, StoreError> {
        let octets = self.engine.get(key)?;
        Ok(octets.and_then(|octets| Damaged::check(key, &octets).ok()))
    }

    fn put<R: Record>(&self, key: &Key, row: &R) -> Result<(), StoreError> {
        let octets = encode(row).map_err(unexpected_error)?;
        let writes = vec![(key.clone(), Some(octets))];
        self.engine.write(Group::new(writes, false))
    }

    fn update<R: Record>(&self, key: &Key, change: impl FnOnce(&mut R)) -> Result<(), StoreError> {
        let Some(mut row) = self.get(key)? else {
            return Ok(());
        };
        change(&mut row);
        self.put(key, &row)
    }

    fn delete(&self, key: Key) -> Result<(), StoreError> {
        self.engine.write(Group::new(vec![(key, None)], false))
    }

    /// Removes each record of `table` whose id has no record in the table `owners`.
    fn remove_records_without_owner(&self, table: &TableId, owners: &TableId) -> Result<(), StoreError> {
        for key in table.keys(&self.view())? {
            let key = key?;
            if !self.has(&owners.related_key(&key))? {
                self.delete(key)?;
            }
        }
        Ok(())
    }

    /// Counts the references from JMAP uploads to their blobs, and drops the uploads whose data is lost.
    fn count_references_of_uploads(&self) -> Result<(), StoreError> {
        for row in UPLOADED_BLOBS.records_of_all_tenants(&self.view())? {
            let (tenant, account, UploadedBlobs(all)) = row?;
            let mut kept = Vec::new();
            for (blob, octets) in all {
                if self.add_blob_reference(tenant, blob, Some(octets))?.is_some() {
                    kept.push((blob, octets));
                }
            }
            self.put(&UPLOADED_BLOBS.named(tenant, &account), &UploadedBlobs(kept))?;
        }
        Ok(())
    }

    /// Counts the references from archived messages to their blobs, and drops the messages whose data is lost.
    fn count_references_of_archives(&self) -> Result<(), StoreError> {
        for row in ARCHIVED.records_of_all_tenants(&self.view())? {
            let (tenant, id, row) = row?;
            if self
                .add_blob_reference(tenant, row.blob, Some(row.octets))?
                .is_none()
            {
                (self.lost)(format!("archived message {id}"));
                self.delete(ARCHIVED.named(tenant, &id))?;
            }
        }
        Ok(())
    }

    /// Counts the references from deleted but restorable messages to their blobs, and drops the messages whose data is lost.
    fn count_references_of_expunged(&self) -> Result<(), StoreError> {
        for row in EXPUNGED.records_of_all_tenants(&self.view())? {
            let (tenant, name, row) = row?;
            let bytes = row.size.saturating_sub(row.prefix.len() as u64);
            if self.add_blob_reference(tenant, row.blob, Some(bytes))?.is_none() {
                self.delete(EXPUNGED.named(tenant, &name))?;
            }
        }
        Ok(())
    }

    fn remove_damaged(&self) -> Result<(), StoreError> {
        let mut deleted = Ok(());
        let mut found = |finding: Finding| {
            if let Some(key) = finding
                .key
                .clone()
                .filter(|_| finding.is_damaged && deleted.is_ok())
            {
                (self.lost)(finding.to_string());
                deleted = if LEGAL_HOLDS.has(&key) {
                    self.replace_damaged_holds(&key)
                } else {
                    self.delete(key)
                };
            }
        };
        verify_records(&self.view(), &mut found, &mut |_| ControlFlow::Continue(()))?;
        deleted
    }
}

/// Converts an error that cannot occur, because the names and records that the rebuild writes are well formed.
#[expect(clippy::needless_pass_by_value, reason = "it is given to map_err")]
fn unexpected_error(error: impl ToString) -> StoreError {
    StoreError::Unreadable(error.to_string())
}
