//! Commands that create, delete and rename accounts, and change their quota.

use std::collections::BTreeSet;

use message::{
    address::{DomainName, EmailAddress},
    id::{AccountId, MailboxId, TenantId},
};
use serde::{Deserialize, Serialize};

use super::{
    credential::check_password,
    domain::adjust_address_count,
    mailbox::{MAX_MAILBOXES, NewMailbox, add_mailbox, delete_mailbox},
    people::release_address,
    plan::read_plan,
    properties::notify_grantees,
    retention::{UNDER_LEGAL_HOLD, read_legal_holds},
};
use crate::{
    apply::{Change, Outcome, Rejected, Transaction, check_limit, rejected::Noun},
    key::{
        access::{ACCESS_HISTORIES, PASSKEYS, ROLES, SECOND_FACTORS},
        directory::{account, address, domain},
        logins::ACCOUNT_RESTRICTIONS,
        mailbox::{
            MailboxKey, account_state, metadata_key, name, shared_mailboxes_key, subscriptions_key,
            tenant_state,
        },
        people::{SENDER_RULES, deleted_account, profile},
        recovery::RECOVERIES,
        restriction::{APP_PASSWORD_USES, RESTRICTED_CREDENTIALS},
    },
    record::{
        directory::{Account, Address, AddressOwner, Domain, MAX_ALIAS_TARGETS, Password},
        mailbox::{DocumentId, MailboxName, ModSeq, Named, UidValidity},
        people::DeletedAccount,
        properties::Subscriptions,
        state::{AccountState, Limits, TenantState, Usage},
        tenant::{Resource, TenantPlan},
    },
};

/// How many mailboxes an account may be created with.
const MAX_INITIAL_MAILBOXES: usize = 100;

/// Creates an account with its mailboxes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CreateAccount {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The id for the new account, which must be unused.
    pub account: AccountId,
    /// The account's login name and first address, in a domain of the tenant.
    pub address: EmailAddress,
    /// The account's password. Without one, only application passwords are accepted.
    pub password: Option<Password>,
    /// The account's storage quota.
    pub limits: Limits,
    /// The account's initial mailboxes, which must include the INBOX; see [`NewMailbox::first`].
    pub mailboxes: Vec<NewMailbox>,
}

impl CreateAccount {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_password(self.password.as_ref())?;
        self.check_mailboxes()?;

        let mut tenant: TenantState = tx.get(&tenant_state(self.tenant), Rejected::NoSuchTenant)?;
        read_plan(self.tenant, tx)?.check_active()?;
        TenantPlan::of_state(&tenant).check_room(Resource::Accounts, tenant.accounts)?;

        let address_key = address(self.tenant, &self.address.lookup_key());
        if tx.exists(&address_key)? {
            return Err(Rejected::Exists(Noun::Address));
        }
        let key = account(self.tenant, self.account);
        if tx.exists(&key)? {
            return Err(Rejected::Exists(Noun::Account));
        }

        adjust_address_count(self.tenant, &self.address, 1, tx)?;
        tenant.accounts = tenant.accounts.saturating_add(1);
        tx.put(tenant_state(self.tenant), &tenant)?;

        let row = Account {
            address: self.address.clone(),
            password: self.password.clone(),
            app_passwords: Vec::new(),
            identities: Vec::new(),
            created: tx.at,
            suspended: None,
        };
        tx.put(key, &row)?;

        let row = Address {
            address: self.address.clone(),
            owner: AddressOwner::Account(self.account),
        };
        tx.put(address_key, &row)?;

        self.create_mailboxes(&tenant, tx)?;

        tx.notify(Change::Account(self.tenant, self.account));
        tx.notify(Change::Address(self.tenant, self.address.clone()));
        Ok(Outcome::Done)
    }

    fn check_mailboxes(&self) -> Result<(), Rejected> {
        check_limit("mailboxes", self.mailboxes.len(), MAX_INITIAL_MAILBOXES)?;
        if !self.mailboxes.iter().any(|mailbox| mailbox.name.is_inbox()) {
            return Err(Rejected::NotPermitted("an account needs an INBOX"));
        }

        let names: BTreeSet<_> = self.mailboxes.iter().map(|mailbox| &mailbox.name).collect();
        let ids: BTreeSet<_> = self.mailboxes.iter().map(|mailbox| mailbox.id).collect();
        if names.len() != self.mailboxes.len() || ids.len() != self.mailboxes.len() {
            return Err(Rejected::Exists(Noun::Mailbox));
        }
        Ok(())
    }

    /// Writes the new account's mailboxes, subscriptions and counters.
    fn create_mailboxes(&self, tenant: &TenantState, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        // UIDVALIDITY starts at the Unix time in seconds, so that it grows even if the tenant was deleted and created again.
        // That time fits into 32 bits until 2106.
        let seconds = UidValidity::new(u32::try_from(tx.at.as_secs()).unwrap_or(u32::MAX));
        let mut state = AccountState {
            usage: Usage::default(),
            limits: self.limits,
            modseq: ModSeq::new(1),
            next_uid_validity: tenant.next_uid_validity.max(seconds),
            list_modseq: ModSeq::new(1),
            mailboxes: 0,
            next_document: DocumentId::default(),
        };
        for mailbox in &self.mailboxes {
            add_mailbox(self.tenant, self.account, &mut state, mailbox, tx)?;
        }

        let subscribed = self.mailboxes.iter().filter(|mailbox| mailbox.subscribed);
        let subscribed = Subscriptions(subscribed.map(|mailbox| mailbox.name.clone()).collect());
        tx.put(subscriptions_key(self.tenant, self.account), &subscribed)?;
        tx.put(account_state(self.tenant, self.account), &state)
    }
}

/// Permanently deletes an account, even a [soft-deleted](super::RetireAccount) one, with its mailboxes, calendars and other
/// collections. Their contents are removed later, by the garbage collection command [`Reap`](super::Reap).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DeleteAccount {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account to delete.
    pub account: AccountId,
    /// The account's address as the caller has read it. The command is `Stale` if the account was renamed since.
    pub address: EmailAddress,
    /// All mailboxes of the account. The caller lists them, because a command cannot read a range.
    pub mailboxes: Vec<(MailboxId, MailboxName)>,
    /// The value of the account's `list_modseq` when the caller listed the mailboxes. It detects mailboxes that were created,
    /// renamed or deleted since.
    pub list_modseq: ModSeq,
}

impl DeleteAccount {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_limit("mailboxes", self.mailboxes.len(), MAX_MAILBOXES)?;
        if read_legal_holds(self.tenant, tx)?.on(&[self.account]).is_some() {
            return Err(UNDER_LEGAL_HOLD);
        }

        let state_key = account_state(self.tenant, self.account);
        let retired: Option<DeletedAccount> = tx.find(&deleted_account(self.tenant, self.account))?;
        let row: Account = match &retired {
            Some(retired) => retired.account.clone(),
            None => tx.get(&account(self.tenant, self.account), Rejected::NoSuchAccount)?,
        };
        let state: AccountState = tx.get(&state_key, Rejected::NoSuchAccount)?;
        if row.address != self.address {
            return Err(Rejected::Stale("the account has another address"));
        }
        if state.list_modseq != self.list_modseq || self.mailboxes.len() != state.mailboxes as usize {
            return Err(Rejected::Stale("the list of mailboxes has changed"));
        }

        let ids = self.mailboxes.iter().map(|(id, _)| *id);
        notify_grantees(self.tenant, self.account, ids, tx)?;
        for (mailbox, text) in &self.mailboxes {
            let name_key = name(self.tenant, self.account, text);
            let named: Named = tx.get(&name_key, Rejected::NoSuchMailbox)?;
            if named.mailbox != *mailbox {
                return Err(Rejected::Stale("a mailbox has another name"));
            }
            let key = MailboxKey::new(self.tenant, self.account, *mailbox);
            delete_mailbox(&key, text, state.modseq, tx)?;
        }

        let tenant_key = tenant_state(self.tenant);
        let mut tenant: TenantState = tx.get(&tenant_key, Rejected::NoSuchTenant)?;
        tenant.usage = tenant.usage.minus(state.usage);
        tenant.next_uid_validity = tenant.next_uid_validity.max(state.next_uid_validity);
        tx.put(tenant_key, &tenant)?;
        tx.delete(state_key);

        self.delete_dependent_records(tx)?;

        if retired.is_some() {
            tx.delete(deleted_account(self.tenant, self.account));
        } else {
            release_address(self.tenant, self.account, &self.address, tx)?;
        }
        Ok(Outcome::Done)
    }

    /// Deletes the account's scripts, collections, credentials and other records besides its mail.
    fn delete_dependent_records(&self, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        super::script::delete_scripts_and_rules(self.tenant, self.account, tx)?;
        super::outbox::delete_outbox_of_account(self.tenant, self.account, tx)?;
        super::correspondents::delete_correspondents_of_account(self.tenant, self.account, tx)?;
        super::collection::delete_collections_of_account(self.tenant, self.account, tx)?;
        tx.delete(subscriptions_key(self.tenant, self.account));
        tx.delete(shared_mailboxes_key(self.tenant, self.account));
        tx.delete(metadata_key(self.tenant, self.account, None));

        let id = self.account.to_string();
        tx.delete(ACCESS_HISTORIES.named(self.tenant, &id));

        // The server caches these records in memory, so their deletion is published on the change feed.
        for key in [
            ROLES.named(self.tenant, &id),
            SECOND_FACTORS.named(self.tenant, &id),
            SENDER_RULES.named(self.tenant, &id),
            PASSKEYS.named(self.tenant, &id),
            ACCOUNT_RESTRICTIONS.named(self.tenant, &id),
            RESTRICTED_CREDENTIALS.named(self.tenant, &id),
        ] {
            if tx.exists(&key)? {
                tx.notify(Change::Access(key.clone()));
                tx.delete(key);
            }
        }

        for key in [
            profile(self.tenant, self.account),
            RECOVERIES.named(self.tenant, &id),
            APP_PASSWORD_USES.named(self.tenant, &id),
        ] {
            if tx.exists(&key)? {
                tx.delete(key);
            }
        }
        Ok(())
    }
}

/// Changes the quota of an account. Stored mail is kept, even if it exceeds the new quota.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LimitAccount {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account whose quota changes.
    pub account: AccountId,
    /// The new storage quota.
    pub limits: Limits,
}

impl LimitAccount {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let key = account_state(self.tenant, self.account);
        let mut state: AccountState = tx.get(&key, Rejected::NoSuchAccount)?;
        state.limits = self.limits;
        tx.put(key, &state)?;
        tx.notify(Change::Account(self.tenant, self.account));
        Ok(Outcome::Done)
    }
}

/// Gives an account another address. The account keeps its id, mail, passwords and identities. Aliases and catch-all addresses
/// that pointed to the old address are changed in the same transaction.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RenameAccount {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account to rename.
    pub account: AccountId,
    /// The account's current address. The command is `Stale` if the account has another address.
    pub from: EmailAddress,
    /// The new address, in a domain of the tenant. It must be unused, or an alias that points only to this account.
    pub to: EmailAddress,
    /// Whether the old address becomes an alias of the new one.
    pub keeps_alias: bool,
    /// At most [`MAX_FOLLOWING`] aliases that point to the old address.
    pub aliases: Vec<FollowingAlias>,
    /// At most [`MAX_FOLLOWING`] domains whose catch-all address is the old address.
    pub domains: Vec<DomainName>,
}

/// An alias that points to the old address of a renamed account, and whose targets the rename updates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowingAlias {
    /// The address of the alias.
    pub address: EmailAddress,
    /// The alias's targets as the caller has read them. The rename is rejected as `Stale` if the stored targets differ.
    pub before: Vec<EmailAddress>,
    /// The alias's targets after the rename.
    pub after: Vec<EmailAddress>,
}

/// How many aliases, and how many domains, one [`RenameAccount`] may change.
pub const MAX_FOLLOWING: usize = 200;
/// How many targets the aliases in one [`RenameAccount`] may have together, so that the command stays within the write limit
/// even with the longest addresses.
pub const MAX_FOLLOWING_TARGETS: usize = 30_000;

impl RenameAccount {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_limit("following aliases", self.aliases.len(), MAX_FOLLOWING)?;
        let targets = self.aliases.iter().map(|alias| alias.after.len()).sum();
        check_limit("targets of following aliases", targets, MAX_FOLLOWING_TARGETS)?;
        check_limit("following domains", self.domains.len(), MAX_FOLLOWING)?;

        let key = account(self.tenant, self.account);
        let mut row: Account = tx.get(&key, Rejected::NoSuchAccount)?;
        if row.address != self.from {
            return Err(Rejected::Stale("the account has another address"));
        }
        if self.from == self.to {
            return Err(Rejected::Exists(Noun::Address));
        }

        self.move_address(tx)?;
        for name in &self.domains {
            self.change_catch_all(name, tx)?;
        }
        for alias in &self.aliases {
            self.change_alias(alias, tx)?;
        }

        row.address.clone_from(&self.to);
        tx.put(key, &row)?;
        tx.notify(Change::Account(self.tenant, self.account));
        for address in [&self.from, &self.to] {
            tx.notify(Change::Address(self.tenant, address.clone()));
        }
        Ok(Outcome::Done)
    }

    /// Points the new address to the account, and deletes the old address or turns it into an alias.
    fn move_address(&self, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        let from = self.from.lookup_key();
        let to = self.to.lookup_key();
        let from_key = address(self.tenant, &from);
        let to_key = address(self.tenant, &to);

        let known: Option<Address> = tx.find(&to_key)?;
        let is_new = from != to && known.is_none();
        adjust_address_count(self.tenant, &self.to, is_new.into(), tx)?;

        if from == to {
            // The old and the new address differ only in upper and lower case.
            if self.keeps_alias {
                return Err(Rejected::NotPermitted("an account cannot be an alias of itself"));
            }
        } else {
            if known.is_some_and(|known| !is_alias_of(&known.owner, &from)) {
                return Err(Rejected::Exists(Noun::Address));
            }
            if self.keeps_alias {
                let alias = Address {
                    address: self.from.clone(),
                    owner: AddressOwner::Alias(vec![self.to.clone()]),
                };
                tx.put(from_key, &alias)?;
            } else {
                adjust_address_count(self.tenant, &self.from, -1, tx)?;
                tx.delete(from_key);
            }
        }

        let row = Address {
            address: self.to.clone(),
            owner: AddressOwner::Account(self.account),
        };
        tx.put(to_key, &row)
    }

    fn change_catch_all(&self, name: &DomainName, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        let key = domain(self.tenant, name);
        let mut row: Domain = tx.get(&key, Rejected::NoSuchDomain)?;
        let old = row.catch_all.replace(self.to.clone());
        if old.is_none_or(|old| old.lookup_key() != self.from.lookup_key()) {
            return Err(Rejected::Stale("a domain has another catch-all address"));
        }
        tx.put(key, &row)?;
        tx.notify(Change::Domain(self.tenant, name.clone()));
        Ok(())
    }

    fn change_alias(&self, alias: &FollowingAlias, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        check_limit("targets", alias.after.len(), MAX_ALIAS_TARGETS)?;
        if alias.after.is_empty() {
            return Err(Rejected::NotPermitted("an alias needs a target"));
        }
        let lookup_key = alias.address.lookup_key();
        if lookup_key == self.from.lookup_key() || lookup_key == self.to.lookup_key() {
            return Err(Rejected::NotPermitted(
                "the account's own address is not one of its aliases",
            ));
        }

        let key = address(self.tenant, &lookup_key);
        let mut row: Address = tx.get(&key, Rejected::Stale("an alias was deleted"))?;
        if row.owner != AddressOwner::Alias(alias.before.clone()) {
            return Err(Rejected::Stale("an alias has other targets"));
        }

        row.owner = AddressOwner::Alias(alias.after.clone());
        tx.put(key, &row)?;
        tx.notify(Change::Address(self.tenant, row.address));
        Ok(())
    }
}

/// Whether `owner` is an alias whose only target is the address with this lookup key.
fn is_alias_of(owner: &AddressOwner, lookup_key: &str) -> bool {
    match owner {
        AddressOwner::Alias(targets) => {
            !targets.is_empty() && targets.iter().all(|target| target.lookup_key() == lookup_key)
        }
        AddressOwner::Account(_) | AddressOwner::List(_) => false,
    }
}
