//! Reads of the records that assign an account's messages to threads.

use std::{
    cmp::Reverse,
    collections::{HashMap, HashSet},
};

use message::id::{AccountId, TenantId, ThreadId};

use super::{ReadError, mailbox};
use crate::{
    command::{Batch, Command, MAX_BATCH, Save},
    engine::StoreError,
    key::{
        Key,
        mailbox::MailboxKey,
        threads::{KNOWN_THREADS, THREAD_MERGES, ThreadTable},
    },
    record::{
        Record,
        mailbox::{ModSeq, Uid},
        threads::ThreadMerge,
    },
    view::View,
};

/// A snapshot of which conversation threads of an account were merged. It maps each merged thread to the root thread that it is a
/// part of.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MergedThreads(HashMap<ThreadId, ThreadId>);

impl MergedThreads {
    /// Reads the thread merges of an account that had happened by the MODSEQ `at`.
    pub fn read(view: &View, tenant: TenantId, account: AccountId, at: ModSeq) -> Result<Self, StoreError> {
        let mut merges: Vec<(ThreadId, ThreadMerge)> = Vec::new();
        for row in THREAD_MERGES.records(view, THREAD_MERGES.of_account(tenant, account)) {
            let ((_, thread), merge) = row?;
            if merge.at <= at {
                merges.push((thread, merge));
            }
        }

        // Process the newest merge first. A thread that was a merge's target can only be merged away later, so the final thread
        // that each target belongs to is then already known.
        merges.sort_unstable_by_key(|(_, merge)| Reverse(merge.at));
        let mut merged = Self::default();
        for (thread, merge) in merges {
            merged.0.insert(thread, merged.root(merge.into.id));
        }
        Ok(merged)
    }

    /// Returns the thread into which a stored thread was merged, or `thread` itself if it was not merged.
    #[must_use]
    pub fn root(&self, thread: ThreadId) -> ThreadId {
        self.0.get(&thread).copied().unwrap_or(thread)
    }

    /// Compares two snapshots of which conversation threads were merged. For each thread that is a part of one thread in `self`
    /// and of another in `other`, returns the ids of both those threads.
    #[must_use]
    pub fn differences(&self, other: &Self) -> HashSet<ThreadId> {
        let mut roots = HashSet::new();
        for &thread in self.0.keys().chain(other.0.keys()) {
            if self.root(thread) != other.root(thread) {
                roots.extend([self.root(thread), other.root(thread)]);
            }
        }
        roots
    }
}

/// Finds the first account that has a record in `table`, one of the two tables that assign messages to threads, after the key
/// `after`. The account may no longer exist.
pub fn next_account<R: Record>(
    view: &View,
    table: &ThreadTable<R>,
    tenant: TenantId,
    after: Option<&[u8]>,
) -> Result<Option<AccountId>, StoreError> {
    let first = view.first_key(table.tenant_range(tenant).after(after))?;
    Ok(first
        .and_then(|key| table.parse(&key.bytes))
        .map(|(_, (account, _))| account))
}

/// Builds a command that deletes the next records of a deleted account from a thread table; `None` if none are left.
pub fn forget_account<R: Record>(
    view: &View,
    table: &ThreadTable<R>,
    tenant: TenantId,
    account: AccountId,
) -> Result<Option<Command>, StoreError> {
    let keys = view.keys(table.of_account(tenant, account)).take(MAX_BATCH);
    Ok(build_delete_command(keys.collect::<Result<_, _>>()?))
}

/// Builds a command that deletes the next batch of records about conversation threads that no longer have messages: their known
/// Message-IDs and their merges. Returns `None` if there are no such records. This function reads all messages of the account.
pub fn forget_empty_threads(
    view: &View,
    tenant: TenantId,
    account: AccountId,
) -> Result<Option<Command>, ReadError> {
    let merged = MergedThreads::read(view, tenant, account, ModSeq::new(u64::MAX))?;
    let mut used = HashSet::new();
    for (_, id) in mailbox::names(view, tenant, account)? {
        let key = MailboxKey::new(tenant, account, id);
        mailbox::each_message(view, key, Uid::new(0)..=Uid::new(u32::MAX), |_, message| {
            used.insert(merged.root(message.thread));
        })?;
        // The threads of expunged messages count as still in use. JMAP needs their merge records to compute the ids of the
        // deleted emails that it reports to clients.
        for record in mailbox::vanished_after(view, key, ModSeq::new(0)) {
            let (_, vanished) = record?;
            used.extend(
                vanished
                    .messages
                    .iter()
                    .map(|message| merged.root(message.thread)),
            );
        }
    }

    let mut keys = Vec::new();
    for row in KNOWN_THREADS.records(view, KNOWN_THREADS.of_account(tenant, account)) {
        let ((_, hash), thread) = row?;
        if !used.contains(&merged.root(thread.id)) {
            keys.push(KNOWN_THREADS.entry(tenant, account, hash));
        }
        if keys.len() == MAX_BATCH {
            break;
        }
    }

    let merges = merged
        .0
        .iter()
        .filter(|(_, root)| !used.contains(root))
        .take(MAX_BATCH - keys.len());
    keys.extend(merges.map(|(thread, _)| THREAD_MERGES.entry(tenant, account, *thread)));
    Ok(build_delete_command(keys))
}

fn build_delete_command(keys: Vec<Key>) -> Option<Command> {
    if keys.is_empty() {
        return None;
    }

    let commands = keys
        .into_iter()
        .map(Save::delete_key)
        .map(Command::Save)
        .collect();
    Some(Command::Batch(Batch(commands)))
}
