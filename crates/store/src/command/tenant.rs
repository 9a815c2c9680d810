//! Commands on tenants.

use message::id::TenantId;
use serde::{Deserialize, Serialize};

use crate::{
    apply::{Change, Outcome, Rejected, Transaction, check_limit, rejected::Noun},
    key::{
        Key, SYSTEM_TENANT,
        directory::{tenant, tenant_name},
        mailbox::tenant_state,
    },
    record::{
        directory::{Claim, MAX_TENANT_NAME_OCTETS, Tenant},
        mailbox::UidValidity,
        state::{Limits, TenantState, Usage},
    },
};

/// The id of the default tenant, which always exists.
pub const DEFAULT_TENANT: TenantId = TenantId::new(1);
/// The name of [`DEFAULT_TENANT`].
pub const DEFAULT_TENANT_NAME: &str = "default";

/// Creates a tenant.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CreateTenant {
    /// The number for the new tenant: unused, and not 0.
    pub tenant: TenantId,
    /// The name for the new tenant, which must be unused.
    pub name: String,
    /// The tenant's storage quota.
    pub limits: Limits,
    /// How many accounts the tenant may have; unlimited if `None`.
    pub max_accounts: Option<u32>,
}

impl CreateTenant {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        if self.tenant == SYSTEM_TENANT {
            return Err(Rejected::NotPermitted("0 is not the number of a tenant"));
        }
        if self.name.is_empty() {
            return Err(Rejected::NotPermitted("a tenant needs a name"));
        }
        check_limit("tenant's name", self.name.len(), MAX_TENANT_NAME_OCTETS)?;

        let key = tenant(self.tenant);
        let name_key = tenant_name(&self.name);
        if tx.exists(&key)? || tx.exists(&name_key)? {
            return Err(Rejected::Exists(Noun::Tenant));
        }

        let row = Tenant {
            name: self.name.clone(),
            created: tx.at,
        };
        let state = TenantState {
            usage: Usage::default(),
            limits: self.limits,
            max_accounts: self.max_accounts,
            accounts: 0,
            domains: 0,
            next_uid_validity: UidValidity::new(1),
        };

        tx.put(key, &row)?;
        tx.put(name_key, &Claim { tenant: self.tenant })?;
        tx.put(tenant_state(self.tenant), &state)?;
        tx.notify(Change::Tenant(self.tenant));
        Ok(Outcome::Done)
    }
}

/// Changes the limits of a tenant. Existing accounts and mail are kept, even if they exceed the new limits.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LimitTenant {
    /// The tenant whose limits change.
    pub tenant: TenantId,
    /// The new storage quota.
    pub limits: Limits,
    /// How many accounts the tenant may have; unlimited if `None`.
    pub max_accounts: Option<u32>,
}

impl LimitTenant {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let key = tenant_state(self.tenant);
        let mut state: TenantState = tx.get(&key, Rejected::NoSuchTenant)?;
        state.limits = self.limits;
        state.max_accounts = self.max_accounts;
        tx.put(key, &state)?;
        tx.notify(Change::Tenant(self.tenant));
        Ok(Outcome::Done)
    }
}

/// Deletes a tenant that has neither domains nor accounts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DeleteTenant {
    /// The tenant to delete. The default tenant cannot be deleted.
    pub tenant: TenantId,
    /// The tenant's name as the caller has read it. The command is `Stale` if the stored name differs.
    pub name: String,
}

impl DeleteTenant {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        if self.tenant == DEFAULT_TENANT {
            return Err(Rejected::NotPermitted("the default tenant cannot be deleted"));
        }

        let row: Tenant = tx.get(&tenant(self.tenant), Rejected::NoSuchTenant)?;
        let state: TenantState = tx.get(&tenant_state(self.tenant), Rejected::NoSuchTenant)?;
        if row.name != self.name {
            return Err(Rejected::Stale("the tenant has another name"));
        }
        if state.domains > 0 || state.accounts > 0 {
            return Err(Rejected::NotEmpty(Noun::Tenant));
        }

        tx.delete(tenant(self.tenant));
        release_name(tx, tenant_name(&row.name), self.tenant)?;
        tx.delete(crate::key::webhook::webhooks(self.tenant));
        tx.delete(tenant_state(self.tenant));
        tx.notify(Change::Tenant(self.tenant));
        Ok(Outcome::Done)
    }
}

/// Subtracts deleted messages from the usage of a tenant.
pub(super) fn reduce_usage(tenant: TenantId, by: Usage, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    let key = tenant_state(tenant);
    let mut state: TenantState = tx.get(&key, Rejected::NoSuchTenant)?;
    state.usage = state.usage.minus(by);
    tx.put(key, &state)
}

/// Deletes the record that reserves the name of a tenant or a domain, unless the record belongs to another tenant. Two tenants
/// can have the same name after one shard was restored alone.
pub(super) fn release_name(tx: &mut Transaction<'_>, key: Key, tenant: TenantId) -> Result<(), Rejected> {
    let claim: Option<Claim> = tx.find_undamaged(&key)?;
    if claim.is_none_or(|claim| claim.tenant == tenant) {
        tx.delete(key);
    }
    Ok(())
}
