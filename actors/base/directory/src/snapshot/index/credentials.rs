//! The index of tokens and sessions by account and by creator. A server has about as many sessions as accounts, so a scan would be
//! slow.

use message::{AccountId, TenantId};
use store::{
    key::{
        Key,
        access::{CREDENTIALS, SECOND_FACTORS},
    },
    record::access::Maker,
    view::View,
};

use super::{IndexEdit, SortedSet, hash};
use crate::snapshot::{DirectorySnapshot, access_index::IndexedCredential};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CredentialSet {
    Tokens,
    ActingAs(Option<AccountId>),
    MadeLocally,
    MadeByAccount(AccountId),
    /// Credentials that another token or session has created. The number is the hash of the creator's id.
    MadeByCredential(u64),
}

impl CredentialSet {
    fn made_by(maker: &Maker) -> Self {
        match maker {
            Maker::Account(_, account) => Self::MadeByAccount(*account),
            Maker::Local => Self::MadeLocally,
            Maker::Credential(id) => Self::MadeByCredential(hash(id)),
        }
    }
}

impl DirectorySnapshot {
    /// Re-reads the record of a role, token, session or second factor, and updates the indexes. Does blocking I/O.
    pub(in crate::snapshot) fn update_access(&mut self, view: &View, key: &Key) {
        self.index_access(IndexEdit::Remove, key);
        self.access.update(view, key);
        self.index_access(IndexEdit::Add, key);
    }

    /// Rebuilds the indexes of credentials and second factors. Call this after the field `access` was replaced as a whole.
    pub(in crate::snapshot) fn index_all_access(&mut self) {
        let access = self.access.clone();
        self.index.credentials = SortedSet::default();
        for id in access.credentials.keys() {
            self.index_credential(IndexEdit::Add, id);
        }
        for account in &access.second_factors {
            self.index_second_factor(IndexEdit::Remove, *account);
        }
    }

    /// Forgets the credentials of an erased tenant.
    pub(in crate::snapshot) fn remove_credentials(&mut self, tenant: TenantId) {
        for credential in self.access.credentials.clone().values() {
            if credential.tenant == tenant {
                self.index_credential(IndexEdit::Remove, &credential.id);
            }
        }
        self.access.remove_tenant(tenant);
    }

    fn index_access(&mut self, edit: IndexEdit, key: &Key) {
        if let Some((_, id)) = CREDENTIALS.parse(&key.bytes) {
            self.index_credential(edit, &id);
        } else if let Some((_, name)) = SECOND_FACTORS.parse(&key.bytes)
            && let Ok(account) = name.parse()
        {
            self.index_second_factor(edit, account);
        }
    }

    fn index_credential(&mut self, edit: IndexEdit, id: &str) {
        let Some(IndexedCredential { record, .. }) = self.access.credentials.get(id) else {
            return;
        };

        let mut sets = vec![
            CredentialSet::ActingAs(record.grant.account()),
            CredentialSet::made_by(&record.maker),
        ];
        if record.is_token() {
            sets.push(CredentialSet::Tokens);
        }
        for set in sets {
            self.index.credentials.edit(edit, (set, id.to_owned()));
        }
    }

    fn credentials_in(&self, set: CredentialSet) -> Vec<&IndexedCredential> {
        let ids = self.index.visits.count(self.index.credentials.values_of(set));
        ids.filter_map(|id| self.access.credentials.get(id)).collect()
    }

    /// The tokens and sessions of all tenants.
    pub fn all_credentials(&self) -> Vec<&IndexedCredential> {
        self.index
            .visits
            .count(self.access.credentials.values())
            .collect()
    }

    /// The tokens of all tenants.
    pub fn tokens(&self) -> Vec<&IndexedCredential> {
        self.credentials_in(CredentialSet::Tokens)
    }

    /// The tokens and sessions that act as the owner of `account`. For `None`, returns those that act as an administrator.
    pub fn credentials_acting_as(&self, account: Option<AccountId>) -> Vec<&IndexedCredential> {
        self.credentials_in(CredentialSet::ActingAs(account))
    }

    /// The tokens and sessions that `maker` has created.
    pub fn credentials_made_by(&self, maker: &Maker) -> Vec<&IndexedCredential> {
        let mut found = self.credentials_in(CredentialSet::made_by(maker));
        found.retain(|credential| credential.record.maker == *maker);
        found
    }

    /// The web sessions that act as the owner of an account.
    pub fn sessions_of(&self, account: AccountId) -> Vec<&IndexedCredential> {
        let mut found = self.credentials_acting_as(Some(account));
        found.retain(|credential| credential.record.is_session());
        found
    }
}
