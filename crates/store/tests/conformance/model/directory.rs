//! Tenants, domains, accounts and aliases in the model.

use std::collections::{BTreeMap, BTreeSet};

use message::{address::EmailAddress, id::TenantId, time::Timestamp};
use store::{
    apply::Outcome,
    command::*,
    key::{mailbox::MailboxKey, outbox::PREFERENCES},
    record::{
        directory::{DkimKey, MAX_APP_PASSWORDS, MAX_DKIM_KEYS, MAX_IDENTITIES},
        outbox::UndoStatus,
        tenant::Resource,
    },
};

use super::{Account, Model, Refusal, Tenant};

impl Model {
    pub(super) fn create_tenant(&mut self, command: &CreateTenant) -> Result<Outcome, Refusal> {
        if command.tenant.get() == 0 || command.name.is_empty() {
            return Err("NotPermitted");
        }
        let taken = self.tenants.values().any(|tenant| tenant.name == command.name);
        if taken || self.tenants.contains_key(&command.tenant) {
            return Err("Exists");
        }
        let (name, limits, max_accounts) = (command.name.clone(), command.limits, command.max_accounts);
        self.tenants.insert(
            command.tenant,
            Tenant {
                name,
                limits,
                max_accounts,
                floor: 1,
            },
        );
        Ok(Outcome::Done)
    }

    pub(super) fn delete_tenant(&mut self, command: &DeleteTenant) -> Result<Outcome, Refusal> {
        if command.tenant == DEFAULT_TENANT {
            return Err("NotPermitted");
        }
        let tenant = self.tenants.get(&command.tenant).ok_or("NoSuchTenant")?;
        if tenant.name != command.name {
            return Err("Stale");
        }
        if self.domain_count(command.tenant) > 0 || self.account_count(command.tenant) > 0 {
            return Err("NotEmpty");
        }
        self.tenants.remove(&command.tenant);
        self.webhooks.remove(&command.tenant);
        Ok(Outcome::Done)
    }

    pub(super) fn create_domain(&mut self, command: &CreateDomain) -> Result<Outcome, Refusal> {
        if !self.tenants.contains_key(&command.tenant) {
            return Err("NoSuchTenant");
        }
        self.check_active(command.tenant)?;
        if self.is_used_up(
            command.tenant,
            Resource::Domains,
            self.domain_count(command.tenant),
        ) {
            return Err("TenantLimit");
        }
        if self.domains.contains_key(command.name.as_str()) {
            return Err("Exists");
        }
        self.domains
            .insert(command.name.as_str().to_owned(), command.tenant);
        self.catch(command.name.as_str(), command.catch_all.as_ref());
        Ok(Outcome::Done)
    }

    pub(super) fn set_catch_all(&mut self, command: &SetCatchAll) -> Result<Outcome, Refusal> {
        if self.domains.get(command.name.as_str()) != Some(&command.tenant) {
            return Err("NoSuchDomain");
        }
        self.catch(command.name.as_str(), command.catch_all.as_ref());
        Ok(Outcome::Done)
    }

    fn catch(&mut self, domain: &str, all: Option<&EmailAddress>) {
        match all {
            Some(address) => self.catch_alls.insert(domain.to_owned(), address.clone()),
            None => self.catch_alls.remove(domain),
        };
    }

    pub(super) fn delete_domain(&mut self, command: &DeleteDomain) -> Result<Outcome, Refusal> {
        if !self.tenants.contains_key(&command.tenant) {
            return Err("NoSuchTenant");
        }
        if self.domains.get(command.name.as_str()) != Some(&command.tenant) {
            return Err("NoSuchDomain");
        }
        let end = format!("@{}", command.name.as_str());
        let used = self
            .addresses(command.tenant)
            .iter()
            .any(|address| address.ends_with(&end));
        if used {
            return Err("NotEmpty");
        }
        self.domains.remove(command.name.as_str());
        self.catch(command.name.as_str(), None);
        self.dkim_keys.remove(command.name.as_str());
        Ok(Outcome::Done)
    }

    pub(super) fn add_dkim_key(&mut self, command: &AddDkimKey) -> Result<Outcome, Refusal> {
        let keys = self.dkim_keys(command.tenant, command.name.as_str())?;
        if keys.iter().any(|key| key.selector == command.key.selector) {
            return Err("Exists");
        }
        if keys.len() == MAX_DKIM_KEYS {
            return Err("TooLarge");
        }
        keys.push(command.key.clone());
        Ok(Outcome::Done)
    }

    pub(super) fn retire_dkim_key(&mut self, command: &RetireDkimKey) -> Result<Outcome, Refusal> {
        let keys = self.dkim_keys(command.tenant, command.name.as_str())?;
        let count = keys.len();
        keys.retain(|key| key.selector != command.selector);
        if keys.len() == count {
            return Err("NoSuchDkimKey");
        }
        Ok(Outcome::Done)
    }

    fn dkim_keys(&mut self, tenant: TenantId, domain: &str) -> Result<&mut Vec<DkimKey>, Refusal> {
        if self.domains.get(domain) != Some(&tenant) {
            return Err("NoSuchDomain");
        }
        Ok(self.dkim_keys.entry(domain.to_owned()).or_default())
    }

    pub(super) fn create_account(
        &mut self,
        command: &CreateAccount,
        at: Timestamp,
    ) -> Result<Outcome, Refusal> {
        if !command.mailboxes.iter().any(|mailbox| mailbox.name.is_inbox()) {
            return Err("NotPermitted");
        }
        let names: BTreeSet<_> = command.mailboxes.iter().map(|mailbox| &mailbox.name).collect();
        if names.len() != command.mailboxes.len() {
            return Err("Exists");
        }
        self.check_room_for_account(command.tenant)?;
        let floor = self.tenants[&command.tenant].floor;
        if self
            .addresses(command.tenant)
            .contains(&command.address.lookup_key())
        {
            return Err("Exists");
        }
        if self.accounts.contains_key(&(command.tenant, command.account)) {
            return Err("Exists");
        }
        self.owns(command.tenant, &command.address)?;
        let mut account = Account {
            address: command.address.clone(),
            password: command.password.clone(),
            app_passwords: BTreeMap::new(),
            identities: BTreeSet::new(),
            suspended: None,
            limits: command.limits,
            modseq: 1,
            list_modseq: 1,
            next_document: 0,
            next_validity: floor.max(at.as_secs() as u32),
            mailboxes: BTreeMap::new(),
            subscriptions: BTreeSet::new(),
            metadata: BTreeMap::new(),
            profile: Default::default(),
            retired: None,
            scripts: BTreeMap::new(),
            active_script: None,
            rules: None,
            outbox: None,
            envelopes: BTreeMap::new(),
            collections: BTreeMap::new(),
        };
        for mailbox in &command.mailboxes {
            account.add(mailbox);
        }
        self.accounts.insert((command.tenant, command.account), account);
        Ok(Outcome::Done)
    }

    pub(super) fn delete_account(&mut self, command: &DeleteAccount) -> Result<Outcome, Refusal> {
        if self.is_held(command.tenant, &[command.account]) {
            return Err("NotPermitted");
        }
        let place = (command.tenant, command.account);
        let account = self.accounts.get(&place).ok_or("NoSuchAccount")?.clone();
        let listed: BTreeSet<_> = command.mailboxes.iter().map(|(id, _)| *id).collect();
        let there: BTreeSet<_> = account.mailboxes.keys().copied().collect();
        if account.address != command.address
            || account.list_modseq != command.list_modseq.get()
            || listed != there
        {
            return Err("Stale");
        }

        for (id, mailbox) in account.mailboxes {
            self.leave_tombstone(command.tenant, command.account, id, mailbox);
        }
        for (id, collection) in account.collections {
            let key = MailboxKey::new(command.tenant, command.account, id);
            self.deleted_collections.insert(key, collection);
        }
        for mut submission in account.outbox.unwrap_or_default().submissions {
            if submission.status == UndoStatus::Pending {
                self.withdraw(place, &mut submission);
            }
        }
        self.saved
            .remove(&PREFERENCES.named(command.tenant, &command.account.to_string()));

        let tenant = self.tenants.get_mut(&command.tenant).unwrap();
        tenant.floor = tenant.floor.max(account.next_validity);
        self.accounts.remove(&place);
        for mailbox in self
            .accounts
            .values_mut()
            .flat_map(|other| other.mailboxes.values_mut())
        {
            mailbox.acl.remove(&command.account);
        }
        Ok(Outcome::Done)
    }

    pub(super) fn rename_account(&mut self, command: &RenameAccount) -> Result<Outcome, Refusal> {
        let (tenant, from, to) = (command.tenant, command.from.lookup_key(), command.to.lookup_key());
        if self.listed_account(tenant, command.account)?.address != command.from {
            return Err("Stale");
        }
        if command.from == command.to {
            return Err("Exists");
        }
        self.owns(tenant, &command.to)?;
        if from != to {
            let own = self
                .aliases
                .get(&(tenant, to.clone()))
                .filter(|targets| !targets.is_empty());
            let own = own.is_some_and(|targets| targets.iter().all(|target| target.lookup_key() == from));
            if !own && self.addresses(tenant).contains(&to) {
                return Err("Exists");
            }
            self.aliases.remove(&(tenant, to));
            if command.keeps_alias {
                self.aliases
                    .insert((tenant, from.clone()), vec![command.to.clone()]);
            }
        } else if command.keeps_alias {
            return Err("NotPermitted");
        }
        for name in &command.domains {
            if self.domains.get(name.as_str()) != Some(&tenant) {
                return Err("NoSuchDomain");
            }
            let catch_all = self.catch_alls.get_mut(name.as_str()).ok_or("Stale")?;
            if catch_all.lookup_key() != from {
                return Err("Stale");
            }
            catch_all.clone_from(&command.to);
        }
        for alias in &command.aliases {
            let place = (tenant, alias.address.lookup_key());
            let targets = self.aliases.get_mut(&place).ok_or("Stale")?;
            if *targets != alias.before {
                return Err("Stale");
            }
            targets.clone_from(&alias.after);
        }
        self.listed_account(tenant, command.account)?
            .address
            .clone_from(&command.to);
        Ok(Outcome::Done)
    }

    pub(super) fn suspend(&mut self, command: &SuspendAccount, at: Timestamp) -> Result<Outcome, Refusal> {
        let account = self.listed_account(command.tenant, command.account)?;
        let since = match account.suspended {
            Some((_, refuses)) if refuses == command.refuses_mail => return Err("Exists"),
            Some((since, _)) => since,
            None => at,
        };
        account.suspended = Some((since, command.refuses_mail));
        Ok(Outcome::Done)
    }

    pub(super) fn create_alias(&mut self, command: &CreateAlias) -> Result<Outcome, Refusal> {
        if command.targets.is_empty() {
            return Err("NotPermitted");
        }
        self.check_active(command.tenant)?;
        if self
            .addresses(command.tenant)
            .contains(&command.address.lookup_key())
        {
            return Err("Exists");
        }
        self.owns(command.tenant, &command.address)?;
        self.aliases.insert(
            (command.tenant, command.address.lookup_key()),
            command.targets.clone(),
        );
        Ok(Outcome::Done)
    }

    pub(super) fn set_alias(&mut self, command: &SetAlias) -> Result<Outcome, Refusal> {
        let place = (command.tenant, command.address.lookup_key());
        self.check_active(command.tenant)?;
        if command.before.is_none() && self.addresses(command.tenant).contains(&place.1) {
            return Err("Exists");
        }
        if command.before.as_ref() != self.aliases.get(&place) {
            return Err("Stale");
        }
        self.owns(command.tenant, &command.address)?;

        self.aliases.insert(place, command.after.clone());
        Ok(Outcome::Done)
    }

    pub(super) fn set_list(&mut self, command: &SetList) -> Result<Outcome, Refusal> {
        let place = (command.tenant, command.address.lookup_key());
        if command.before.is_none() && self.addresses(command.tenant).contains(&place.1) {
            return Err("Exists");
        }
        if command.before.as_ref() != self.lists.get(&place) {
            return Err("Stale");
        }
        if command.before.is_none() {
            self.check_active(command.tenant)?;
        }
        self.owns(command.tenant, &command.address)?;
        self.lists.insert(place, command.after.clone());
        Ok(Outcome::Done)
    }

    pub(super) fn add_app_password(&mut self, command: &AddAppPassword) -> Result<Outcome, Refusal> {
        let new = &command.app_password;
        if new.name.len() > 64 {
            return Err("TooLarge");
        }
        if new.name.is_empty() {
            return Err("NotPermitted");
        }
        let account = self.listed_account(command.tenant, command.account)?;
        if account.app_passwords.contains_key(&new.name) {
            return Err("Exists");
        }
        if account.app_passwords.len() == MAX_APP_PASSWORDS {
            return Err("TooLarge");
        }
        account.app_passwords.insert(new.name.clone(), new.clone());
        Ok(Outcome::Done)
    }

    pub(super) fn remove_app_password(&mut self, command: &RemoveAppPassword) -> Result<Outcome, Refusal> {
        let account = self.listed_account(command.tenant, command.account)?;
        let removed = account.app_passwords.remove(&command.name);
        removed.map(|_| Outcome::Done).ok_or("NoSuchAppPassword")
    }

    pub(super) fn add_identity(&mut self, command: &AddIdentity) -> Result<Outcome, Refusal> {
        self.listed_account(command.tenant, command.account)?;
        let name = command.identity.domain().ok_or("NoSuchDomain")?;
        if self.domains.get(name.as_str()) != Some(&command.tenant) {
            return Err("NoSuchDomain");
        }
        let account = self.listed_account(command.tenant, command.account)?;
        let text = command.identity.to_string().to_lowercase();
        if account.identities.contains(&text) {
            return Err("Exists");
        }
        if account.identities.len() == MAX_IDENTITIES {
            return Err("TooLarge");
        }
        account.identities.insert(text);
        Ok(Outcome::Done)
    }

    pub(super) fn remove_identity(&mut self, command: &RemoveIdentity) -> Result<Outcome, Refusal> {
        let account = self.listed_account(command.tenant, command.account)?;
        if account
            .identities
            .remove(&command.identity.to_string().to_lowercase())
        {
            Ok(Outcome::Done)
        } else {
            Err("NoSuchIdentity")
        }
    }

    pub(super) fn addresses(&self, tenant: TenantId) -> BTreeSet<String> {
        let accounts = self.listed_accounts(tenant);
        let logins = accounts.map(|(_, account)| account.address.lookup_key());
        let aliases = self
            .aliases
            .keys()
            .chain(self.lists.keys())
            .filter(|(of, _)| *of == tenant)
            .map(|(_, key)| key.clone());
        logins.chain(aliases).collect()
    }

    pub(super) fn owns(&self, tenant: TenantId, address: &EmailAddress) -> Result<(), Refusal> {
        let owner = address
            .domain()
            .name()
            .and_then(|name| self.domains.get(name.as_str()));
        if owner == Some(&tenant) {
            Ok(())
        } else {
            Err("NoSuchDomain")
        }
    }
}
