//! Reads the store that a restore replaces (the "newer" store), to learn which credentials were revoked since the backup.
//!
//! The newer store may be damaged, and may be the evidence of a break-in, so it is never written to. The files of a data
//! directory are read as [salvage](crate::salvage) reads them, and only the records about access are kept, in memory.
//!
//! A record that is missing in the newer store counts as revoked. So a store is refused unless it descends from the backup's
//! state: the store of another server, or a store that was restored from an earlier backup, would seem to have deleted accounts
//! that it never had.

use std::{
    cell::RefCell,
    collections::BTreeSet,
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;

use crate::{
    disk::Lock,
    engine::{
        Engine as _, Group, Snapshot, StoreError, Write,
        fjall::{files, journal::Journals},
        memory::MemoryEngine,
        sequence,
    },
    format::current_equivalent_format,
    key::{
        AnyTable, Key, Keyspace, SYSTEM_TENANT,
        access::{CREDENTIALS, PASSKEYS, ROLES, SECOND_FACTORS},
        collection::{COLLECTION_STATES, COLLECTIONS, DEVICES},
        credential::ACCESS_EPOCHS,
        directory::{ACCOUNTS, DECOY_KEYS, TENANTS, decoy_key},
        encryption::{ENCRYPTION_MARKS, WRAPPED_KEYS},
        logins::ACCOUNT_RESTRICTIONS,
        mailbox::MailboxKey,
        people::{DELETED_ACCOUNTS, PROFILES},
        recovery::RECOVERIES,
        retention::{ACCOUNT_ERASURES, LEGAL_HOLDS},
        tenant::PLANS,
        trail::AUDIT,
    },
    layout::{Layout, OpenError},
    mark::Mark,
    open::remote::restoring_key,
    record::mailbox::Uid,
    store::Store,
    view::View,
};

/// The tables with accounts, credentials and other access rights that are loaded into [`NewerRecords::view`].
const ACCESS_TABLES: &[&dyn AnyTable] = &[
    &ACCESS_EPOCHS,
    &ACCOUNT_ERASURES,
    &ACCOUNT_RESTRICTIONS,
    &ACCOUNTS,
    &COLLECTION_STATES,
    &COLLECTIONS,
    &CREDENTIALS,
    &DECOY_KEYS,
    &DELETED_ACCOUNTS,
    &DEVICES,
    &ENCRYPTION_MARKS,
    &LEGAL_HOLDS,
    &PASSKEYS,
    &PLANS,
    &PROFILES,
    &RECOVERIES,
    &ROLES,
    &SECOND_FACTORS,
    &TENANTS,
    &WRAPPED_KEYS,
];

/// Why a store cannot be used to learn which credentials were revoked since a backup.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NewerStoreError {
    /// The directory or database is empty.
    #[error("it has no store")]
    Missing,
    /// The data directory belongs to a store whose records are in a database.
    #[error("its records are in PostgreSQL")]
    InDatabase,
    /// The store has an old format, so its records would have to be converted first.
    #[error("it has the format of an earlier version")]
    OldFormat,
    /// The store is damaged, so records about accounts or credentials may be lost.
    #[error("it is damaged ({0})")]
    Damaged(String),
    /// The store belongs to another server: its random identity record differs from that in the backup.
    #[error("it is the store of another server than the backup")]
    OtherServer,
    /// The store has fewer commands than the backup.
    #[error("it is older than the backup: it has {found} changes, and the backup has {backup}")]
    Older {
        /// The sequence number of the store's newest command.
        found: u64,
        /// The sequence number of the backup's newest command.
        backup: u64,
    },
    /// The store never had the state of the backup, for example because it was restored from an earlier backup.
    #[error("it does not continue the backup: its audit log lacks the backup's last entry")]
    OtherHistory,
    /// The store's data directory cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The store's records cannot be read, for example because the master key is missing.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The store that a restore is about to replace, which may have changes from after the backup. It is read to learn which
/// credentials were revoked since; nothing has been read yet.
pub struct NewerStore(StoreLocation);

enum StoreLocation {
    /// A local store. The lock keeps a server from changing its files.
    Directory {
        dir: PathBuf,
        _lock: Option<Lock>,
    },
    Database(Box<dyn Snapshot>),
}

/// The records of accounts, credentials and other access rights, read from the store that a restore replaces. They show what was
/// revoked since the backup.
#[non_exhaustive]
pub struct NewerRecords {
    /// An in-memory snapshot of those records of the replaced store that decide access: tenants, accounts, profiles, credentials,
    /// devices, legal holds and collections (such as calendars), plus the users' files that the caller has asked for.
    pub view: View,
    /// Describes each part of the store that could not be read, although accounts and credentials could.
    pub gaps: Vec<String>,
}

impl NewerStore {
    /// Locks the store in a data directory for reading. Blocks.
    ///
    /// # Errors
    /// Fails if the directory has no store that this version reads without a conversion, or if a server has the store open.
    pub fn in_directory(dir: &Path) -> Result<Self, NewerStoreError> {
        let layout = Layout::of(dir);
        if layout.is_remote() {
            return Err(NewerStoreError::InDatabase);
        }
        let format = layout.read_format()?.ok_or(NewerStoreError::Missing)?;
        if current_equivalent_format(format).is_none() {
            return Err(NewerStoreError::OldFormat);
        }

        let lock = File::open(&layout.lock).ok().map(Lock::try_take).transpose();
        let lock = lock.map_err(|_| OpenError::InUse {
            path: layout.lock.clone(),
            pid: None,
        })?;
        Ok(Self(StoreLocation::Directory {
            dir: dir.to_owned(),
            _lock: lock,
        }))
    }

    /// Wraps a snapshot of a store whose records are in a database.
    #[must_use]
    pub fn in_database(snapshot: Box<dyn Snapshot>) -> Self {
        Self(StoreLocation::Database(snapshot))
    }

    /// Reads the records of accounts, credentials and other access rights, and the records of the items in `files`. `restored` is
    /// the unchanged store from the backup, and `backup` is its sequence number. The keys of `restored` also decrypt the newer
    /// store. Blocks.
    ///
    /// # Errors
    /// Fails if the records cannot be read, or if the store does not descend from the backup.
    pub fn read(
        self,
        restored: &Store,
        backup: u64,
        files: &[(MailboxKey, Uid)],
    ) -> Result<NewerRecords, NewerStoreError> {
        let mut gaps = Vec::new();
        let snapshot = match self.0 {
            StoreLocation::Directory { ref dir, .. } => read_directory(&Layout::of(dir), files, &mut gaps)?,
            StoreLocation::Database(snapshot) => snapshot,
        };

        // Choose the encryption keys for reading the store that the restore replaces. A store's root key never changes, so the
        // backup's root key works even after a change of the master key. But if encryption was turned on only after the backup,
        // the replaced store's own root key has to be decrypted.
        let keyring = &restored.core().keyring;
        let keyring = if keyring.is_unlocked() {
            Arc::clone(keyring)
        } else {
            Arc::new(keyring.with_empty_cache())
        };
        let view = View::new(snapshot, Arc::default(), keyring, None);

        require_descent_from_backup(&view, &restored.snapshot(), backup)?;
        require_intact_records(&view)?;
        Ok(NewerRecords { view, gaps })
    }
}

fn read_directory(
    layout: &Layout,
    files: &[(MailboxKey, Uid)],
    gaps: &mut Vec<String>,
) -> Result<Box<dyn Snapshot>, NewerStoreError> {
    let unreadable =
        |error: io::Error| StoreError::Unreadable(format!("{}: {error}", layout.store.display()));
    let journals = Journals::check(&layout.store).map_err(unreadable)?;
    if journals.is_empty() {
        return Err(NewerStoreError::Damaged("its journals are missing".to_owned()));
    }
    if let Some(damage) = journals.damage {
        return Err(NewerStoreError::Damaged(damage));
    }

    let file_keys = BTreeSet::from_iter(files.iter().map(|(collection, id)| collection.item_key(*id)));
    let is_wanted = |key: &Key| {
        key.space == Keyspace::Meta
            || AUDIT.has(key)
            || ACCESS_TABLES.iter().any(|table| table.has(key))
            || file_keys.contains(key)
    };
    let engine = MemoryEngine::default();
    let mut keep = |(key, value): Write| {
        if !is_wanted(&key) {
            return Ok(());
        }
        // Drop the values of audit log entries. Only their keys are needed, to check that this store descends from the backup.
        let value = value.map(|value| if AUDIT.has(&key) { Bytes::new() } else { value });
        engine.write(Group::new(vec![(key, value)], false))
    };

    let mut spaces = vec![
        Keyspace::Meta,
        Keyspace::Directory,
        Keyspace::Mailbox,
        Keyspace::Trail,
    ];
    if !files.is_empty() {
        spaces.push(Keyspace::Summary);
    }
    for space in spaces {
        let losses = RefCell::new(Vec::new());
        let lost = |what: String| losses.borrow_mut().push(what);
        files::read_tables(&layout.store, space, &is_wanted, &mut keep, &lost)?;

        let Some(first) = losses.into_inner().into_iter().next() else {
            continue;
        };
        if matches!(space, Keyspace::Meta | Keyspace::Directory) {
            return Err(NewerStoreError::Damaged(first));
        }
        gaps.push(first);
    }
    // Reports of unreadable parts are ignored here, because the journals were checked for damage above. Only an unfinished write
    // at their end can be skipped, and such a write was never acknowledged.
    files::read_journals(&layout.store, &mut keep, &|_| {})?;

    let newest = sequence::decode(engine.get(&sequence::key())?)?;
    let promised = Mark::read(&layout.mark).unwrap_or(0);
    if newest < promised {
        gaps.push(format!("its last {} changes", promised - newest));
    }
    Ok(engine.snapshot())
}

/// Fails unless the store `newer` descends from the backup, which means that it once had exactly the state of `restored`.
/// `backup` is the backup's sequence number.
fn require_descent_from_backup(newer: &View, restored: &View, backup: u64) -> Result<(), NewerStoreError> {
    let found = sequence::decode(newer.get(&sequence::key())?)?;
    if found == 0 || newer.has(&restoring_key())? {
        return Err(NewerStoreError::Missing);
    }

    // The secret for fake SCRAM salts ("decoy key") serves as the identity of a store: a store gets this random record at its
    // first start, and never changes it.
    let identity = restored.get(&decoy_key())?;
    if identity.is_some() && newer.get(&decoy_key())? != identity {
        return Err(NewerStoreError::OtherServer);
    }
    if found < backup {
        return Err(NewerStoreError::Older { found, backup });
    }

    // After a restore, a store reuses sequence numbers for other changes, but it never reuses the ids in its audit log. So look
    // for the backup's last audit entry in the newer store.
    let audit_log = AUDIT.tenant_range(SYSTEM_TENANT);
    let is_continued = match restored.first_key(audit_log.clone())? {
        Some(last_entry) if newer.has(&last_entry)? => true,
        // The store that the restore replaces lacks the backup's last audit log entry. That is harmless only if the entry has
        // expired, in which case no older entry is left either. The log is sorted newest first, so older entries have greater
        // keys.
        Some(last_entry) => {
            let older = newer.first_key(audit_log.starting(last_entry.bytes))?;
            identity.is_some() && older.is_none()
        }
        None => identity.is_some(),
    };
    if !is_continued {
        return Err(NewerStoreError::OtherHistory);
    }
    Ok(())
}

/// Fails if any record of accounts, credentials or other access rights is damaged. Most reads treat a damaged record as missing,
/// which here would revoke a valid credential.
fn require_intact_records(newer: &View) -> Result<(), NewerStoreError> {
    for table in ACCESS_TABLES {
        for row in table.rows(newer)? {
            let (key, value) = row?;
            let checked = table.check_row(&key, &value);
            checked.map_err(|damaged| NewerStoreError::Damaged(damaged.to_string()))?;
        }
    }
    Ok(())
}
