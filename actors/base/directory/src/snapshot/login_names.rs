//! Finds the account of an additional login name, such as `web7_carol`.
//!
//! The ordinary ways to name an account take precedence: its address, its former address, or a name without a domain in
//! `auth.default_domain`. This is decided at each login. So an additional name cannot shadow an account, not even one that is
//! created later.

use auth::LoginName;
use icu_normalizer::ComposingNormalizerBorrowed;
use message::{AccountId, Domain, EmailAddress};
use rpds::HashTrieMapSync;
use store::{
    key::{Key, SYSTEM_TENANT, logins::LOGIN_NAMES},
    record::logins::LoginNameOwner,
    view::View,
};

use super::{DirectorySnapshot, validity::read_or_strictest};

/// Converts an additional login name to the form in which it is stored and compared.
pub(crate) fn normalise(name: &str) -> String {
    if let Ok(address) = EmailAddress::parse_utf8(name) {
        return address.lookup_key();
    }

    // Normalise to NFC before and after lower-casing, as for a local part, because lower-casing may decompose a letter.
    let nfc = ComposingNormalizerBorrowed::new_nfc();
    nfc.normalize(&nfc.normalize(name).to_lowercase()).into_owned()
}

/// The additional login names of all tenants, including names of deleted accounts. These records are read before any tenant is
/// loaded.
#[derive(Clone, Default)]
pub(super) struct LoginNameIndex {
    owners: HashTrieMapSync<String, LoginNameOwner>,
    /// The additional login names of each account, sorted.
    by_account: HashTrieMapSync<AccountId, Vec<String>>,
}

impl LoginNameIndex {
    /// Re-reads the record with this key if it is a login name record, and ignores other keys. Does blocking I/O.
    pub(super) fn update(&mut self, view: &View, key: &Key) {
        let Some((SYSTEM_TENANT, name)) = LOGIN_NAMES.parse(&key.bytes) else {
            return;
        };
        self.remove(&name);

        if let Some(owner) = read_or_strictest::<LoginNameOwner>(view, key, None) {
            let mut names = self.by_account.get(&owner.account).cloned().unwrap_or_default();
            names.push(name.clone());
            names.sort_unstable();
            self.by_account.insert_mut(owner.account, names);
            self.owners.insert_mut(name, owner);
        }
    }

    fn remove(&mut self, name: &str) {
        let Some(owner) = self.owners.get(name).copied() else {
            return;
        };
        self.owners.remove_mut(name);

        let mut names = self.by_account.get(&owner.account).cloned().unwrap_or_default();
        names.retain(|other| other != name);
        if names.is_empty() {
            self.by_account.remove_mut(&owner.account);
        } else {
            self.by_account.insert_mut(owner.account, names);
        }
    }

    /// The store keys of all records in this index.
    pub(super) fn keys(&self) -> impl Iterator<Item = Key> {
        self.owners
            .keys()
            .map(|name| LOGIN_NAMES.named(SYSTEM_TENANT, name))
    }
}

impl DirectorySnapshot {
    /// The account that a client means by a login name, even if the account is suspended.
    pub fn account_of_login(&self, name: &LoginName) -> Option<AccountId> {
        let by_address = name.address().and_then(|address| self.account(address));
        by_address.or_else(|| self.account_of_additional_name(name))
    }

    fn account_of_additional_name(&self, name: &LoginName) -> Option<AccountId> {
        let owner = self.login_name_owner(name.given())?;
        // A login name that looks like an address stops working if another tenant has since added the domain of that address.
        let is_of_other_tenant = self
            .tenant_of_name(name.given())
            .is_some_and(|tenant| tenant != owner.tenant);

        if is_of_other_tenant || self.tenant(owner.account) != Some(owner.tenant) {
            return None;
        }
        Some(owner.account)
    }

    /// Replaces an additional login name by the address of its account. Returns any other name unchanged.
    pub(crate) fn with_address_of_owner(&self, name: LoginName) -> LoginName {
        if name
            .address()
            .is_some_and(|address| self.account(address).is_some())
        {
            return name;
        }

        let account = self.account_of_additional_name(&name);
        match account.and_then(|account| self.address(account)) {
            Some(address) => name.standing_for(address),
            None => name,
        }
    }

    /// Parses a name as a login would, adding the default domain to a name without one.
    pub(crate) fn login_name(&self, given: &str) -> LoginName {
        let default_domain = self.default_domain.clone().map(Domain::Name);
        LoginName::new(given, default_domain.as_ref())
    }

    /// The tenant and account to which an additional login name is assigned. The account may have been deleted.
    pub(crate) fn login_name_owner(&self, given: &str) -> Option<LoginNameOwner> {
        if self.login_names.owners.is_empty() {
            return None;
        }
        self.login_names.owners.get(&normalise(given)).copied()
    }

    /// The additional login names of an account, sorted.
    pub fn login_names_of(&self, account: AccountId) -> &[String] {
        self.login_names
            .by_account
            .get(&account)
            .map_or(&[], Vec::as_slice)
    }

    /// All additional login names with their owners, in no particular order. An owner's account may have been deleted.
    pub(crate) fn all_login_names(&self) -> impl Iterator<Item = (&String, &LoginNameOwner)> {
        self.login_names.owners.iter()
    }

    /// The additional login names that stop working when `address` is given to the account `holder`, or to a new account if
    /// `holder` is `None`.
    pub(crate) fn login_names_hidden_by(
        &self,
        address: &EmailAddress,
        holder: Option<AccountId>,
    ) -> Vec<String> {
        let mut names = vec![address.lookup_key()];
        if address.domain().name() == self.default_domain.as_ref() {
            names.push(address.local().folded());
        }

        names.retain(|name| {
            let owner = self.account_of_additional_name(&self.login_name(name));
            owner.is_some() && owner != holder
        });
        names
    }
}
