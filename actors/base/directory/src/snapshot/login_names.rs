//! Finds the account of a further login name.
//!
//! Whatever logs in without such names comes first: the address of an account, its former address, or a name without a domain in
//! `auth.default_domain`. This is decided at each login. So a further name cannot hide an account, not even one that is created later.

use auth::LoginName;
use icu_normalizer::ComposingNormalizerBorrowed;
use message::{AccountId, Domain, EmailAddress};
use rpds::HashTrieMapSync;
use store::{
    key::{Key, SYSTEM_TENANT, logins::LOGIN_NAMES},
    record::logins::LoginNameOwner,
    view::View,
};

use super::{DirectorySnapshot, validity::read_or};

/// The form in which a further login name is stored and compared.
pub(crate) fn normalise(name: &str) -> String {
    if let Ok(address) = EmailAddress::parse_utf8(name) {
        return address.lookup_key();
    }

    // As for a local part: NFC before and after, because lower-casing may decompose a letter.
    let nfc = ComposingNormalizerBorrowed::new_nfc();
    nfc.normalize(&nfc.normalize(name).to_lowercase()).into_owned()
}

/// The further login names of all tenants, including those of deleted accounts. They are read before any tenant is loaded.
#[derive(Clone, Default)]
pub(super) struct LoginNameIndex {
    owners: HashTrieMapSync<String, LoginNameOwner>,
    /// The names of each account, sorted.
    by_account: HashTrieMapSync<AccountId, Vec<String>>,
}

impl LoginNameIndex {
    /// Reads a record again, if it is that of a login name. Blocks.
    pub(super) fn update(&mut self, view: &View, key: &Key) {
        let Some((SYSTEM_TENANT, name)) = LOGIN_NAMES.parse(&key.bytes) else {
            return;
        };
        self.remove(&name);

        if let Some(owner) = read_or::<LoginNameOwner>(view, key, None) {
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

    /// The keys of all records in this index.
    pub(super) fn keys(&self) -> impl Iterator<Item = Key> {
        self.owners
            .keys()
            .map(|name| LOGIN_NAMES.named(SYSTEM_TENANT, name))
    }
}

impl DirectorySnapshot {
    /// The account that a client means by a name, even if the account is suspended.
    pub fn account_of_login(&self, name: &LoginName) -> Option<AccountId> {
        let by_address = name.address().and_then(|address| self.account(address));
        by_address.or_else(|| self.account_of_further_name(name))
    }

    fn account_of_further_name(&self, name: &LoginName) -> Option<AccountId> {
        let owner = self.login_name_owner(name.given())?;
        // Another tenant may have added the domain of the name since.
        let is_of_other_tenant = self
            .tenant_of_name(name.given())
            .is_some_and(|tenant| tenant != owner.tenant);

        if is_of_other_tenant || self.tenant(owner.account) != Some(owner.tenant) {
            return None;
        }
        Some(owner.account)
    }

    /// Replaces a further login name by the address of its account. Any other name stays as it is.
    pub(crate) fn with_address_of_owner(&self, name: LoginName) -> LoginName {
        if name
            .address()
            .is_some_and(|address| self.account(address).is_some())
        {
            return name;
        }

        let account = self.account_of_further_name(&name);
        match account.and_then(|account| self.address(account)) {
            Some(address) => name.standing_for(address),
            None => name,
        }
    }

    /// A name as a login would read it, with the default domain.
    pub(crate) fn login_name(&self, given: &str) -> LoginName {
        let default_domain = self.default_domain.clone().map(Domain::Name);
        LoginName::new(given, default_domain.as_ref())
    }

    /// Whom the record of a further login name names. That account may be deleted.
    pub(crate) fn login_name_owner(&self, given: &str) -> Option<LoginNameOwner> {
        if self.login_names.owners.is_empty() {
            return None;
        }
        self.login_names.owners.get(&normalise(given)).copied()
    }

    /// The further login names of an account, sorted.
    pub fn login_names_of(&self, account: AccountId) -> &[String] {
        self.login_names
            .by_account
            .get(&account)
            .map_or(&[], Vec::as_slice)
    }

    /// All further login names, in no order. Their accounts may be deleted.
    pub(crate) fn all_login_names(&self) -> impl Iterator<Item = (&String, &LoginNameOwner)> {
        self.login_names.owners.iter()
    }

    /// The further login names that stop working when this address is given to the account `holder`, or to a new account.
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
            let owner = self.account_of_further_name(&self.login_name(name));
            owner.is_some() && owner != holder
        });
        names
    }
}
