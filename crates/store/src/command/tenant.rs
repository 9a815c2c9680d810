//! Commands on tenants.

use message::id::TenantId;
use serde::{Deserialize, Serialize};

use crate::{
    apply::{Change, Outcome, Rejected, Transaction, bounded, rejected::Noun},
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

/// The tenant that always exists.
pub const DEFAULT_TENANT: TenantId = TenantId::new(1);
/// Its name.
pub const DEFAULT_TENANT_NAME: &str = "default";

/// Creates a tenant.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CreateTenant {
    /// An unused number other than 0.
    pub tenant: TenantId,
    /// An unused name.
    pub name: String,
    /// What the tenant may store.
    pub limits: Limits,
    /// How many accounts it may have.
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
        bounded("tenant's name", self.name.len(), MAX_TENANT_NAME_OCTETS)?;
        let (key, name_key) = (tenant(self.tenant), tenant_name(&self.name));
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

/// Changes the limits of a tenant. What it has already stays.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LimitTenant {
    /// The tenant.
    pub tenant: TenantId,
    /// What it may store.
    pub limits: Limits,
    /// How many accounts it may have.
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
    /// The tenant.
    pub tenant: TenantId,
    /// Its name.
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

/// Deletes the claim on the name of a tenant or a domain, unless it is another tenant's. Two tenants can have the same name after
/// one shard was restored alone.
pub(super) fn release_name(tx: &mut Transaction<'_>, key: Key, tenant: TenantId) -> Result<(), Rejected> {
    let claim: Option<Claim> = tx.find_undamaged(&key)?;
    if claim.is_none_or(|claim| claim.tenant == tenant) {
        tx.delete(key);
    }
    Ok(())
}
