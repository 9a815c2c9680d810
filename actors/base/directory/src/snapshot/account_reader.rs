//! Reads the records that the directory needs for each account besides the account record: INBOX, quota, profile and scripts. These
//! reads take most of the loading time, so a large directory uses several threads.

use std::{
    collections::VecDeque,
    mem, panic,
    thread::{Scope, ScopedJoinHandle},
};

use message::{AccountId, TenantId};
use store::{key::Partition, read::directory, record::directory::Account, store::Store, view::View};

use super::DirectoryAccount;

/// How many accounts one thread reads at a time. A step of loading has more batches than threads, so that the caller indexes the
/// first batches while the later ones are read.
const ACCOUNTS_PER_BATCH: usize = if cfg!(test) { 2 } else { 512 };
const MAX_THREADS: usize = 4;

type UnreadAccounts = Vec<(TenantId, AccountId, Account)>;
type LoadedAccounts = Vec<(AccountId, DirectoryAccount)>;

pub(super) struct AccountReader<'scope, 'env> {
    scope: &'scope Scope<'scope, 'env>,
    view: &'env View,
    /// The store from which each worker thread takes its own read snapshot. If `None`, no threads are started.
    store: Option<&'env Store>,
    unread: UnreadAccounts,
    /// The running worker threads, oldest first. If a thread's database read fails, the thread returns its batch of accounts as the
    /// error.
    threads: VecDeque<ScopedJoinHandle<'scope, Result<LoadedAccounts, UnreadAccounts>>>,
}

impl<'scope, 'env> AccountReader<'scope, 'env> {
    pub(super) const fn new(
        scope: &'scope Scope<'scope, 'env>,
        view: &'env View,
        store: Option<&'env Store>,
    ) -> Self {
        Self {
            scope,
            view,
            store,
            unread: Vec::new(),
            threads: VecDeque::new(),
        }
    }

    /// Adds an account to the current batch. Returns the accounts of a batch that has been read meanwhile, if any.
    pub(super) fn add(&mut self, tenant: TenantId, id: AccountId, account: Account) -> LoadedAccounts {
        self.unread.push((tenant, id, account));
        if self.unread.len() < ACCOUNTS_PER_BATCH {
            return Vec::new();
        }

        let mut unread = mem::take(&mut self.unread);
        let Some(store) = self.store else {
            return read_batch(self.view, &mut unread);
        };
        self.threads.push_back(self.scope.spawn(move || {
            let view = store.snapshot();
            let accounts = read_batch(&view, &mut unread);
            view.check_available().map(|()| accounts).or(Err(unread))
        }));

        if self.threads.len() < MAX_THREADS {
            return Vec::new();
        }
        self.join_oldest()
    }

    /// Reads the last batch, and yields the accounts that `add` has not returned yet. The iterator waits for each thread only when it
    /// needs that thread's accounts.
    pub(super) fn finish(mut self) -> impl Iterator<Item = (AccountId, DirectoryAccount)> {
        let last_batch = read_batch(self.view, &mut self.unread);
        let from_threads = (0..self.threads.len()).flat_map(move |_| self.join_oldest());
        last_batch.into_iter().chain(from_threads)
    }

    /// Waits for the oldest worker thread, and returns its accounts. If the thread's database read failed, reads the batch again
    /// through the caller's own snapshot of the store, so that the caller notices a repeated failure.
    fn join_oldest(&mut self) -> LoadedAccounts {
        match self.threads.pop_front().map(ScopedJoinHandle::join) {
            Some(Ok(Ok(accounts))) => accounts,
            Some(Ok(Err(mut unread))) => read_batch(self.view, &mut unread),
            Some(Err(payload)) => panic::resume_unwind(payload),
            None => Vec::new(),
        }
    }
}

/// Reads a batch of accounts in key order, so that neighbouring records share one disk read.
fn read_batch(view: &View, accounts: &mut UnreadAccounts) -> LoadedAccounts {
    accounts.sort_by_cached_key(|(tenant, id, _)| (*tenant, Partition::of_account(*id), *id));
    directory::preload_accounts(view, accounts.iter().map(|(tenant, id, _)| (*tenant, *id)));

    let available = accounts.iter().take_while(|_| view.check_available().is_ok());
    available
        .map(|(tenant, id, account)| (*id, DirectoryAccount::read(view, *tenant, *id, account.clone())))
        .collect()
}
