//! The index of what each restricted app password and token may do. A restricted credential that is missing from this index may do
//! nothing.

use std::sync::Arc;

use message::{AccountId, TenantId, Timestamp};
use rpds::HashTrieMapSync;
use store::{
    key::{Key, restriction::RESTRICTED_CREDENTIALS},
    record::{
        credential::{CredentialRef, CredentialSource, Fingerprint},
        directory::{AppPassword, Protocol},
        restriction::RestrictedCredentials,
    },
    view::View,
};

use super::{DirectorySnapshot, access_index::IndexedCredential, validity::read_or_strictest};
use crate::credential_access::Access;

struct RestrictedEntry {
    source: CredentialSource,
    protocols: Vec<Protocol>,
    access: Access,
}

/// The restricted credentials of each account. Accounts without any have no entry.
#[derive(Clone, Default)]
pub(super) struct RestrictedCredentialIndex(HashTrieMapSync<AccountId, (TenantId, Arc<[RestrictedEntry]>)>);

impl RestrictedCredentialIndex {
    /// Re-reads the record with this key if it holds an account's restricted credentials, and ignores other keys. Does
    /// blocking I/O.
    pub(super) fn update(&mut self, view: &View, key: &Key) {
        let Some((tenant, name)) = RESTRICTED_CREDENTIALS.parse(&key.bytes) else {
            return;
        };
        let Ok(account) = name.parse::<AccountId>() else {
            return;
        };

        self.0.remove_mut(&account);
        if let Some(RestrictedCredentials(credentials)) = read_or_strictest(view, key, None) {
            let entries = credentials.into_iter().map(|credential| RestrictedEntry {
                source: credential.source,
                protocols: credential.protocols,
                access: credential.restriction.into(),
            });
            self.0.insert_mut(account, (tenant, entries.collect()));
        }
    }

    /// The store keys of all records in this index.
    pub(super) fn keys(&self) -> impl Iterator<Item = Key> {
        self.0
            .iter()
            .map(|(account, (tenant, _))| RESTRICTED_CREDENTIALS.named(*tenant, &account.to_string()))
    }

    fn find(&self, account: AccountId, source: &CredentialSource) -> Option<&RestrictedEntry> {
        let (_, entries) = self.0.get(&account)?;
        entries.iter().find(|entry| entry.source == *source)
    }

    fn of_app_password(&self, account: AccountId, password: &AppPassword) -> Option<&RestrictedEntry> {
        self.find(
            account,
            &CredentialSource::AppPassword(Fingerprint::of(&password.hash)),
        )
    }
}

impl DirectorySnapshot {
    /// What a credential may do within its account. An app password or a token that no longer exists may do nothing.
    #[must_use]
    pub fn access_of(&self, credential: &CredentialRef) -> Access {
        match &credential.source {
            CredentialSource::Token(id) => self.access_of_stored(id),
            CredentialSource::AppPassword(fingerprint) => {
                let access = credential.account.and_then(|account| {
                    self.access_of_app_password(account, self.app_password(account, *fingerprint)?)
                });
                access.unwrap_or_else(Access::nothing)
            }
            CredentialSource::Password(_)
            | CredentialSource::Session(_)
            | CredentialSource::Certificate(_)
            | CredentialSource::External
            | CredentialSource::Local => Access::FULL,
            _ => Access::nothing(),
        }
    }

    /// What the token or web session with this id may do within its account. An unknown id may do nothing.
    #[must_use]
    pub fn access_of_stored(&self, id: &str) -> Access {
        let stored = self.access.credentials.get(id);
        let access = stored.and_then(|stored| self.access_of_token(stored));
        access.unwrap_or_else(Access::nothing)
    }

    /// What a token may do within its account. `None` if the token is restricted, and its restriction is missing or damaged.
    #[must_use]
    pub fn access_of_token(&self, token: &IndexedCredential) -> Option<Access> {
        if !token.record.is_restricted() {
            return Some(Access::FULL);
        }

        let source = CredentialSource::Token(token.id.clone());
        let entry = self.restricted.find(token.record.grant.account()?, &source)?;
        Some(entry.access.clone())
    }

    /// What an app password may do within its account. `None` if the password is restricted, and its restriction is missing or
    /// damaged.
    #[must_use]
    pub fn access_of_app_password(&self, account: AccountId, password: &AppPassword) -> Option<Access> {
        if !password.is_restricted() {
            return Some(Access::FULL);
        }
        Some(self.restricted.of_app_password(account, password)?.access.clone())
    }

    /// The app password of an account whose hash has this fingerprint.
    pub(crate) fn app_password(&self, account: AccountId, fingerprint: Fingerprint) -> Option<&AppPassword> {
        let mut passwords = self.credentials(account)?.app_passwords.iter();
        passwords.find(|known| Fingerprint::of(&known.hash) == fingerprint)
    }

    /// The protocols to which a restricted app password logs in.
    pub(crate) fn restricted_protocols(&self, account: AccountId, password: &AppPassword) -> &[Protocol] {
        let entry = self.restricted.of_app_password(account, password);
        entry.map_or(&[], |entry| &entry.protocols)
    }

    /// Whether an app password, restricted or not, is valid for a login to `protocol` at the time `now`.
    pub(crate) fn app_password_allows_login(
        &self,
        account: AccountId,
        password: &AppPassword,
        protocol: Protocol,
        now: Timestamp,
    ) -> bool {
        if !password.is_restricted() {
            return password.opens(protocol, now);
        }

        // Unlike an unrestricted app password, a restricted password for IMAP does not also work for ManageSieve, because a Sieve
        // script could copy mail that the password may not read into a folder that it may read.
        password.expires.is_none_or(|end| now < end)
            && self.restricted_protocols(account, password).contains(&protocol)
    }
}
