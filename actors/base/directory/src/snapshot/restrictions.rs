//! Whether an account may send, and from which networks its passwords work.

use std::net::IpAddr;

use message::{AccountId, TenantId};
use rpds::HashTrieMapSync;
use store::{
    key::{Key, logins::ACCOUNT_RESTRICTIONS},
    read,
    record::{ban::Network, credential::Fingerprint, directory::AppPassword, logins::AccountRestrictions},
    view::View,
};

use super::DirectorySnapshot;

#[derive(Clone)]
enum CachedRestrictions {
    Readable(AccountRestrictions),
    /// The record of the restrictions cannot be read. It may have held any restriction, so the account cannot send, and none of its
    /// passwords works.
    Unreadable,
}

/// The sending ban and the allowed networks of each account. Accounts without restrictions have no entry.
#[derive(Clone, Default)]
pub(super) struct RestrictionIndex(HashTrieMapSync<AccountId, (TenantId, CachedRestrictions)>);

impl RestrictionIndex {
    /// Re-reads the record with this key if it holds an account's restrictions, and ignores other keys. Does blocking I/O.
    pub(super) fn update(&mut self, view: &View, key: &Key) {
        let Some((tenant, name)) = ACCOUNT_RESTRICTIONS.parse(&key.bytes) else {
            return;
        };
        let Ok(account) = name.parse::<AccountId>() else {
            return;
        };

        match read::record(view, key) {
            Ok(Some(restrictions)) => self
                .0
                .insert_mut(account, (tenant, CachedRestrictions::Readable(restrictions))),
            Ok(None) => {
                self.0.remove_mut(&account);
            }
            Err(error) => {
                tracing::error!(target: "angarium::directory", %account, %error, "cannot read the restrictions of the account; refusing its passwords and its mail until `account set` replaces them");
                self.0
                    .insert_mut(account, (tenant, CachedRestrictions::Unreadable));
            }
        }
    }

    /// The store keys of all records in this index.
    pub(super) fn keys(&self) -> impl Iterator<Item = Key> {
        self.0
            .iter()
            .map(|(account, (tenant, _))| ACCOUNT_RESTRICTIONS.named(*tenant, &account.to_string()))
    }

    fn of_account(&self, account: AccountId) -> Option<&CachedRestrictions> {
        self.0.get(&account).map(|(_, known)| known)
    }
}

impl DirectorySnapshot {
    /// Whether an administrator has banned an account from sending.
    pub fn is_sending_banned(&self, account: AccountId) -> bool {
        match self.restrictions.of_account(account) {
            Some(CachedRestrictions::Readable(restrictions)) => restrictions.is_sending_banned,
            Some(CachedRestrictions::Unreadable) => true,
            None => false,
        }
    }

    /// The networks from which an account's main password works. An empty list allows all networks.
    pub fn password_networks(&self, account: AccountId) -> &[Network] {
        match self.restrictions.of_account(account) {
            Some(CachedRestrictions::Readable(restrictions)) => &restrictions.password_networks,
            Some(CachedRestrictions::Unreadable) | None => &[],
        }
    }

    /// The networks from which an app password works. An empty list allows all networks.
    pub(crate) fn app_password_networks(&self, account: AccountId, password: &AppPassword) -> &[Network] {
        let Some(CachedRestrictions::Readable(restrictions)) = self.restrictions.of_account(account) else {
            return &[];
        };

        let wanted = Fingerprint::of(&password.hash);
        let mut limited = restrictions.app_password_networks.iter();
        let found = limited.find(|(fingerprint, _)| *fingerprint == wanted);
        found.map_or(&[], |(_, networks)| networks)
    }

    /// Whether a password of an account may be used from the IP address `client`. If `app_password` is `None`, the account's main
    /// password is checked.
    pub fn password_works_from(
        &self,
        account: AccountId,
        app_password: Option<&AppPassword>,
        client: IpAddr,
    ) -> bool {
        if matches!(
            self.restrictions.of_account(account),
            Some(CachedRestrictions::Unreadable)
        ) {
            return false;
        }

        let networks = match app_password {
            Some(password) => self.app_password_networks(account, password),
            None => self.password_networks(account),
        };
        networks.is_empty() || networks.iter().any(|network| network.contains(client))
    }
}
