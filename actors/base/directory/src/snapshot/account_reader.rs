//! Reads what the directory needs of each account besides its own record. That is most of the time of loading, so a large directory
//! uses several threads.

use std::{
    collections::VecDeque,
    mem, panic,
    thread::{Scope, ScopedJoinHandle},
};

use message::{AccountId, TenantId};
use store::{key::Partition, read::directory, record::directory::Account, store::Store, view::View};

use super::DirectoryAccount;

/// Enough that each partition has many of them.
const ACCOUNTS_AT_ONCE: usize = if cfg!(test) { 2 } else { 1024 };
const MAX_THREADS: usize = 4;

type Unread = Vec<(TenantId, AccountId, Account)>;
type Read = Vec<(AccountId, DirectoryAccount)>;

pub(super) struct AccountReader<'scope, 'env> {
    scope: &'scope Scope<'scope, 'env>,
    view: &'env View,
    /// For the views of other threads. Without it, there are none.
    store: Option<&'env Store>,
    unread: Unread,
    /// Each returns its accounts unread if its view has failed.
    threads: VecDeque<ScopedJoinHandle<'scope, Result<Read, Unread>>>,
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

    /// Returns accounts that have been read meanwhile.
    pub(super) fn add(&mut self, tenant: TenantId, id: AccountId, account: Account) -> Read {
        self.unread.push((tenant, id, account));
        if self.unread.len() < ACCOUNTS_AT_ONCE {
            return Vec::new();
        }

        let mut unread = mem::take(&mut self.unread);
        let Some(store) = self.store else {
            return read(self.view, &mut unread);
        };
        self.threads.push_back(self.scope.spawn(move || {
            let view = store.snapshot();
            let accounts = read(&view, &mut unread);
            view.check_available().map(|()| accounts).or(Err(unread))
        }));

        if self.threads.len() < MAX_THREADS {
            return Vec::new();
        }
        self.join_oldest()
    }

    /// Returns the rest.
    pub(super) fn finish(mut self) -> Read {
        let mut accounts = read(self.view, &mut self.unread);
        while !self.threads.is_empty() {
            accounts.extend(self.join_oldest());
        }
        accounts
    }

    /// What a thread could not read is read with the first view, whose failure the caller notices.
    fn join_oldest(&mut self) -> Read {
        match self.threads.pop_front().map(ScopedJoinHandle::join) {
            Some(Ok(Ok(accounts))) => accounts,
            Some(Ok(Err(mut unread))) => read(self.view, &mut unread),
            Some(Err(payload)) => panic::resume_unwind(payload),
            None => Vec::new(),
        }
    }
}

/// Reads in key order, so that neighbours share a read of the disk.
fn read(view: &View, accounts: &mut Unread) -> Read {
    accounts.sort_by_cached_key(|(tenant, id, _)| (*tenant, Partition::of_account(*id), *id));
    directory::preload_accounts(view, accounts.iter().map(|(tenant, id, _)| (*tenant, *id)));

    let available = accounts.iter().take_while(|_| view.check_available().is_ok());
    available
        .map(|(tenant, id, account)| (*id, DirectoryAccount::read(view, *tenant, *id, account.clone())))
        .collect()
}
