//! Commands on profiles and password hashes, and the soft deletion and restoration of accounts.

use message::{
    address::EmailAddress,
    id::{AccountId, TenantId},
};
use serde::{Deserialize, Serialize};

use super::{
    credential::check_password,
    domain::adjust_address_count,
    mailbox::next_modseq,
    plan::read_plan,
    retention::{UNDER_LEGAL_HOLD, read_legal_holds},
};
use crate::{
    apply::{Change, Outcome, Rejected, Transaction, check_limit, rejected::Noun},
    key::{
        directory::{account, address},
        mailbox::{account_state, tenant_state},
        people::{deleted_account, profile},
    },
    record::{
        directory::{Account, Address, AddressOwner, Password},
        people::{DeletedAccount, FormerMembership, MAX_FULL_NAME_BYTES, MAX_GROUPS, MAX_GUESTS, Profile},
        state::{AccountState, TenantState},
        tenant::{Resource, TenantPlan},
    },
};

/// Replaces the profile of an account, unless the profile has changed since the caller read it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetProfile {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account whose profile changes.
    pub account: AccountId,
    /// The profile as the caller has read it. The command is `Stale` if the stored profile differs.
    pub before: Profile,
    /// The new profile.
    pub after: Profile,
}

impl SetProfile {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let tenant = self.tenant;
        let guests = self.after.group.as_ref().map_or(0, |group| group.guests.len());
        check_limit("the length of a name", self.after.name.len(), MAX_FULL_NAME_BYTES)?;
        check_limit("groups of an account", self.after.groups.len(), MAX_GROUPS)?;
        check_limit("members without an account", guests, MAX_GUESTS)?;
        if !tx.exists(&account(tenant, self.account))? {
            return Err(Rejected::NoSuchAccount);
        }

        let key = profile(tenant, self.account);
        if tx.find_undamaged::<Profile>(&key)?.unwrap_or_default() != self.before {
            return Err(Rejected::Stale("the account was changed at the same time"));
        }
        if self.after == Profile::default() {
            tx.delete(key);
        } else {
            tx.put(key, &self.after)?;
        }

        let account = self.account;
        tx.notify(Change::Account(tenant, account));
        if self.before.groups != self.after.groups {
            tx.notify(Change::MailboxList { tenant, account });
        }
        Ok(Outcome::Done)
    }
}

/// Replaces an imported password hash by a hash in this server's own format, unless the password was changed meanwhile.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Rehash {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account that has just logged in with its password.
    pub account: AccountId,
    /// The stored hash against which the password was verified.
    pub before: Password,
    /// The new hash of the same password.
    pub after: Password,
}

impl Rehash {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_password(Some(&self.after))?;
        let key = account(self.tenant, self.account);
        let mut row: Account = tx.get(&key, Rejected::NoSuchAccount)?;
        if row.password.as_ref() != Some(&self.before) {
            return Err(Rejected::Stale("the password was changed"));
        }

        row.password = Some(self.after.clone());
        tx.put(key, &row)?;
        tx.notify(Change::Account(self.tenant, self.account));
        Ok(Outcome::Done)
    }
}

/// Soft-deletes an account, so that [`UndeleteAccount`] can restore it. The address becomes free and the account no longer
/// counts for the tenant's limit of accounts. Its mail counts for the tenant's quota until
/// [`DeleteAccount`](super::DeleteAccount) removes it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RetireAccount {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account to delete.
    pub account: AccountId,
    /// The mailing lists that the account leaves, kept so that an undelete can restore the memberships.
    pub lists: Vec<FormerMembership>,
}

impl RetireAccount {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        if read_legal_holds(self.tenant, tx)?.on(&[self.account]).is_some() {
            return Err(UNDER_LEGAL_HOLD);
        }
        let row: Account = tx.get(&account(self.tenant, self.account), Rejected::NoSuchAccount)?;
        release_address(self.tenant, self.account, &row.address, tx)?;

        let deleted = DeletedAccount {
            account: row,
            at: tx.at,
            lists: self.lists.clone(),
        };
        tx.put(deleted_account(self.tenant, self.account), &deleted)?;
        Ok(Outcome::Done)
    }
}

/// Removes an account and its address from the directory, and lowers the tenant's count of accounts.
pub(super) fn release_address(
    tenant: TenantId,
    id: AccountId,
    own: &EmailAddress,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    let mut state: TenantState = tx.get(&tenant_state(tenant), Rejected::NoSuchTenant)?;
    state.accounts = state.accounts.saturating_sub(1);
    tx.put(tenant_state(tenant), &state)?;

    adjust_address_count(tenant, own, -1, tx)?;
    tx.delete(account(tenant, id));
    tx.delete(address(tenant, &own.lookup_key()));
    tx.notify(Change::Account(tenant, id));
    tx.notify(Change::Address(tenant, own.clone()));
    Ok(())
}

/// Restores an account that [`RetireAccount`] has deleted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UndeleteAccount {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The deleted account.
    pub account: AccountId,
    /// The address for the restored account: an unused address in a domain of the tenant.
    pub address: EmailAddress,
}

impl UndeleteAccount {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let tenant = self.tenant;
        let key = deleted_account(tenant, self.account);
        let deleted: DeletedAccount = tx.get(&key, Rejected::NoSuchAccount)?;
        let address_key = address(tenant, &self.address.lookup_key());
        if tx.exists(&address_key)? {
            return Err(Rejected::Exists(Noun::Address));
        }

        let mut state: TenantState = tx.get(&tenant_state(tenant), Rejected::NoSuchTenant)?;
        read_plan(tenant, tx)?.check_active()?;
        TenantPlan::of_state(&state).check_room(Resource::Accounts, state.accounts)?;
        state.accounts = state.accounts.saturating_add(1);
        tx.put(tenant_state(tenant), &state)?;
        adjust_address_count(tenant, &self.address, 1, tx)?;

        // Raise the account's `list_modseq`, so that a `DeleteAccount` command that was prepared while the account was
        // soft-deleted is rejected as stale.
        let mut own: AccountState = tx.get(&account_state(tenant, self.account), Rejected::NoSuchAccount)?;
        own.modseq = next_modseq(&own)?;
        own.list_modseq = own.modseq;
        tx.put(account_state(tenant, self.account), &own)?;

        let row = Account {
            address: self.address.clone(),
            ..deleted.account
        };
        let own = Address {
            address: self.address.clone(),
            owner: AddressOwner::Account(self.account),
        };
        tx.put(account(tenant, self.account), &row)?;
        tx.put(address_key, &own)?;
        tx.delete(key);
        tx.notify(Change::Account(tenant, self.account));
        tx.notify(Change::Address(tenant, self.address.clone()));
        Ok(Outcome::Done)
    }
}
