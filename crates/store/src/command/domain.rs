//! Commands on domains and aliases.

use message::{
    address::{DomainName, EmailAddress},
    id::TenantId,
};
use serde::{Deserialize, Serialize};

use super::{plan::read_plan, tenant::release_name};
use crate::{
    apply::{Change, Outcome, Rejected, Transaction, check_limit, rejected::Noun},
    key::{
        directory::{address, domain, domain_name},
        mailbox::tenant_state,
        people::ALIAS_DOMAINS,
        tenant::{BRANDINGS, PENDING_DOMAINS},
    },
    record::{
        directory::{
            Address, AddressOwner, Claim, DkimKey, Domain, MAX_ALIAS_TARGETS, MAX_DKIM_KEYS,
            MAX_PRIVATE_KEY_OCTETS,
        },
        state::TenantState,
        tenant::Resource,
    },
};

/// Creates a domain, whose mail this server accepts from then on.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CreateDomain {
    /// The domain's tenant.
    pub tenant: TenantId,
    /// The domain name, which no tenant may have yet.
    pub name: DomainName,
    /// Who gets mail for unknown addresses of the domain.
    pub catch_all: Option<EmailAddress>,
}

impl CreateDomain {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let mut state: TenantState = tx.get(&tenant_state(self.tenant), Rejected::NoSuchTenant)?;
        read_plan(self.tenant, tx)?.check_room(Resource::Domains, state.domains)?;
        state.domains = state.domains.saturating_add(1);
        tx.put(tenant_state(self.tenant), &state)?;

        let name_key = domain_name(&self.name);
        if tx.exists(&name_key)? {
            return Err(Rejected::Exists(Noun::Domain));
        }

        let row = Domain {
            name: self.name.clone(),
            catch_all: self.catch_all.clone(),
            created: tx.at,
            addresses: 0,
            dkim_keys: Vec::new(),
        };
        tx.delete(PENDING_DOMAINS.named(self.tenant, self.name.as_str()));
        tx.put(name_key, &Claim { tenant: self.tenant })?;
        tx.put(domain(self.tenant, &self.name), &row)?;
        tx.notify(Change::Domain(self.tenant, self.name.clone()));
        Ok(Outcome::Done)
    }
}

/// Changes who gets mail for unknown addresses of a domain.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetCatchAll {
    /// The domain's tenant.
    pub tenant: TenantId,
    /// The domain whose catch-all address changes.
    pub name: DomainName,
    /// The new catch-all address. With `None`, mail for unknown addresses is refused.
    pub catch_all: Option<EmailAddress>,
}

impl SetCatchAll {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        change_domain(self.tenant, &self.name, tx, |row| {
            row.catch_all.clone_from(&self.catch_all);
            Ok(())
        })
    }
}

/// Reads the record of a domain, lets `change` modify it, writes it back and notifies subscribers.
fn change_domain(
    tenant: TenantId,
    name: &DomainName,
    tx: &mut Transaction<'_>,
    change: impl FnOnce(&mut Domain) -> Result<(), Rejected>,
) -> Result<Outcome, Rejected> {
    let key = domain(tenant, name);
    let mut row = tx.get(&key, Rejected::NoSuchDomain)?;
    change(&mut row)?;
    tx.put(key, &row)?;
    tx.notify(Change::Domain(tenant, name.clone()));
    Ok(Outcome::Done)
}

/// Adds a DKIM key to a domain. The key begins to sign mail when all older keys of the same algorithm are retired.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AddDkimKey {
    /// The domain's tenant.
    pub tenant: TenantId,
    /// The domain that gets the key.
    pub name: DomainName,
    /// The key, with a selector that is unique in the domain.
    pub key: DkimKey,
}

impl AddDkimKey {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_limit("private key", self.key.private_key.len(), MAX_PRIVATE_KEY_OCTETS)?;
        change_domain(self.tenant, &self.name, tx, |row| {
            let selector = &self.key.selector;
            if row.dkim_keys.iter().any(|known| known.selector == *selector) {
                return Err(Rejected::Exists(Noun::DkimKey));
            }
            row.dkim_keys.push(self.key.clone());
            check_limit("DKIM keys", row.dkim_keys.len(), MAX_DKIM_KEYS)
        })
    }
}

/// Deletes a DKIM key. Its public key must stay in DNS until all mail signed with the key has arrived.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RetireDkimKey {
    /// The domain's tenant.
    pub tenant: TenantId,
    /// The domain that has the key.
    pub name: DomainName,
    /// The selector of the key.
    pub selector: DomainName,
}

impl RetireDkimKey {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        change_domain(self.tenant, &self.name, tx, |row| {
            let index = row
                .dkim_keys
                .iter()
                .position(|known| known.selector == self.selector);
            let index = index.ok_or(Rejected::NoSuchDkimKey)?;
            row.dkim_keys.remove(index);
            Ok(())
        })
    }
}

/// Deletes a domain that has no addresses.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DeleteDomain {
    /// The domain's tenant.
    pub tenant: TenantId,
    /// The domain to delete.
    pub name: DomainName,
}

impl DeleteDomain {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let mut state: TenantState = tx.get(&tenant_state(self.tenant), Rejected::NoSuchTenant)?;
        state.domains = state.domains.saturating_sub(1);
        tx.put(tenant_state(self.tenant), &state)?;

        let key = domain(self.tenant, &self.name);
        let row: Domain = tx.get(&key, Rejected::NoSuchDomain)?;
        if row.addresses > 0 {
            return Err(Rejected::NotEmpty(Noun::Domain));
        }

        tx.delete(key);
        tx.delete(BRANDINGS.named(self.tenant, self.name.as_str()));
        let alias = ALIAS_DOMAINS.named(self.tenant, self.name.as_str());
        if tx.exists(&alias)? {
            tx.notify(Change::Access(alias.clone()));
            tx.delete(alias);
        }

        release_name(tx, domain_name(&self.name), self.tenant)?;
        tx.notify(Change::Domain(self.tenant, self.name.clone()));
        Ok(Outcome::Done)
    }
}

/// Creates an address whose mail goes to other addresses.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CreateAlias {
    /// The alias's tenant.
    pub tenant: TenantId,
    /// The alias's own address: an unused address in a domain of the tenant.
    pub address: EmailAddress,
    /// 1 to [`MAX_ALIAS_TARGETS`] addresses, which need not exist yet.
    pub targets: Vec<EmailAddress>,
}

impl CreateAlias {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        if self.targets.is_empty() {
            return Err(Rejected::NotPermitted("an alias needs a target"));
        }
        read_plan(self.tenant, tx)?.check_active()?;
        check_limit("targets", self.targets.len(), MAX_ALIAS_TARGETS)?;

        let key = address(self.tenant, &self.address.lookup_key());
        if tx.exists(&key)? {
            return Err(Rejected::Exists(Noun::Address));
        }
        adjust_address_count(self.tenant, &self.address, 1, tx)?;

        let row = Address {
            address: self.address.clone(),
            owner: AddressOwner::Alias(self.targets.clone()),
        };
        tx.put(key, &row)?;
        tx.notify(Change::Address(self.tenant, self.address.clone()));
        Ok(Outcome::Done)
    }
}

/// Creates an alias or replaces its targets, unless the alias has changed since the caller read it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetAlias {
    /// The alias's tenant.
    pub tenant: TenantId,
    /// The alias's own address, in a domain of the tenant.
    pub address: EmailAddress,
    /// The alias's current targets; `None` if the address is unused.
    pub before: Option<Vec<EmailAddress>>,
    /// The new targets: at most [`MAX_ALIAS_TARGETS`] addresses. Without any target, mail for the alias is discarded.
    pub after: Vec<EmailAddress>,
}

impl SetAlias {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        read_plan(self.tenant, tx)?.check_active()?;
        check_limit("targets", self.after.len(), MAX_ALIAS_TARGETS)?;

        let key = address(self.tenant, &self.address.lookup_key());
        let owner = tx.find::<Address>(&key)?.map(|row| row.owner);
        match (owner, &self.before) {
            (None, None) => adjust_address_count(self.tenant, &self.address, 1, tx)?,
            (Some(_), None) => return Err(Rejected::Exists(Noun::Address)),
            (Some(AddressOwner::Alias(targets)), Some(before)) if targets == *before => {}
            (_, Some(_)) => return Err(Rejected::Stale("the alias was changed at the same time")),
        }

        let row = Address {
            address: self.address.clone(),
            owner: AddressOwner::Alias(self.after.clone()),
        };
        tx.put(key, &row)?;
        tx.notify(Change::Address(self.tenant, self.address.clone()));
        Ok(Outcome::Done)
    }
}

/// Deletes an alias or a mailing list. The member records of a list are not deleted by this command.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DeleteAlias {
    /// The alias's tenant.
    pub tenant: TenantId,
    /// The address of the alias or mailing list.
    pub address: EmailAddress,
}

impl DeleteAlias {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let key = address(self.tenant, &self.address.lookup_key());
        let row: Address = tx.get(&key, Rejected::NoSuchAlias)?;
        if matches!(row.owner, AddressOwner::Account(_)) {
            return Err(Rejected::NoSuchAlias);
        }

        adjust_address_count(self.tenant, &self.address, -1, tx)?;
        tx.delete(key);
        tx.notify(Change::Address(self.tenant, self.address.clone()));
        Ok(Outcome::Done)
    }
}

/// Adds `by` to the count of addresses in the domain of `address`. Fails if that domain does not belong to the tenant, or if a
/// new address has the form that is reserved for masked (generated, disposable) addresses.
pub(super) fn adjust_address_count(
    tenant: TenantId,
    address: &EmailAddress,
    by: i32,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    if by > 0 && message::mask::has_form(address) {
        return Err(Rejected::NotPermitted(
            "this address is reserved as a masked address",
        ));
    }

    let name = address.domain().name().ok_or(Rejected::NoSuchDomain)?;
    let key = domain(tenant, name);
    let mut row: Domain = tx.get(&key, Rejected::NoSuchDomain)?;
    row.addresses = row.addresses.saturating_add_signed(by);
    tx.put(key, &row)
}
