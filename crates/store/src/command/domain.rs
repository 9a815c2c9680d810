//! Commands on domains and aliases.

use message::{
    address::{DomainName, EmailAddress},
    id::TenantId,
};
use serde::{Deserialize, Serialize};

use super::{plan::plan, tenant::release_name};
use crate::{
    apply::{Change, Outcome, Rejected, Transaction, bounded, rejected::Noun},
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
    /// A name that no tenant uses.
    pub name: DomainName,
    /// Who gets mail for unknown addresses of the domain.
    pub catch_all: Option<EmailAddress>,
}

impl CreateDomain {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let mut state: TenantState = tx.get(&tenant_state(self.tenant), Rejected::NoSuchTenant)?;
        plan(self.tenant, tx)?.check_room(Resource::Domains, state.domains)?;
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
    /// The domain.
    pub name: DomainName,
    /// The recipient; without one such mail is refused.
    pub catch_all: Option<EmailAddress>,
}

impl SetCatchAll {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        change(self.tenant, &self.name, tx, |row| {
            row.catch_all.clone_from(&self.catch_all);
            Ok(())
        })
    }
}

/// Changes the record of a domain.
fn change(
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

/// Adds a DKIM key. It signs mail when the older ones of its algorithm are retired.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AddDkimKey {
    /// The domain's tenant.
    pub tenant: TenantId,
    /// The domain.
    pub name: DomainName,
    /// The key, with a selector that is unique in the domain.
    pub key: DkimKey,
}

impl AddDkimKey {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        bounded("private key", self.key.private_key.len(), MAX_PRIVATE_KEY_OCTETS)?;
        change(self.tenant, &self.name, tx, |row| {
            if row
                .dkim_keys
                .iter()
                .any(|known| known.selector == self.key.selector)
            {
                return Err(Rejected::Exists(Noun::DkimKey));
            }
            row.dkim_keys.push(self.key.clone());
            bounded("DKIM keys", row.dkim_keys.len(), MAX_DKIM_KEYS)
        })
    }
}

/// Deletes a DKIM key. Its public part must stay in DNS until the mail that it signed has arrived.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RetireDkimKey {
    /// The domain's tenant.
    pub tenant: TenantId,
    /// The domain.
    pub name: DomainName,
    /// The selector of the key.
    pub selector: DomainName,
}

impl RetireDkimKey {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        change(self.tenant, &self.name, tx, |row| {
            let mut keys = row.dkim_keys.iter();
            let place = keys.position(|known| known.selector == self.selector);
            row.dkim_keys.remove(place.ok_or(Rejected::NoSuchDkimKey)?);
            Ok(())
        })
    }
}

/// Deletes a domain that has no addresses.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DeleteDomain {
    /// The domain's tenant.
    pub tenant: TenantId,
    /// The domain.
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
    /// An unused address in a domain of the tenant.
    pub address: EmailAddress,
    /// 1 to [`MAX_ALIAS_TARGETS`] addresses, which need not exist yet.
    pub targets: Vec<EmailAddress>,
}

impl CreateAlias {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        if self.targets.is_empty() {
            return Err(Rejected::NotPermitted("an alias needs a target"));
        }
        plan(self.tenant, tx)?.check_active()?;
        bounded("targets", self.targets.len(), MAX_ALIAS_TARGETS)?;
        let key = address(self.tenant, &self.address.lookup_key());
        if tx.exists(&key)? {
            return Err(Rejected::Exists(Noun::Address));
        }
        count_address(self.tenant, &self.address, 1, tx)?;
        let row = Address {
            address: self.address.clone(),
            owner: AddressOwner::Alias(self.targets.clone()),
        };
        tx.put(key, &row)?;
        tx.notify(Change::Address(self.tenant, self.address.clone()));
        Ok(Outcome::Done)
    }
}

/// Creates an alias or replaces its targets, unless it has changed since the caller has read it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetAlias {
    /// The alias's tenant.
    pub tenant: TenantId,
    /// An address in a domain of the tenant.
    pub address: EmailAddress,
    /// Its targets; `None` if the address is unused.
    pub before: Option<Vec<EmailAddress>>,
    /// At most [`MAX_ALIAS_TARGETS`] addresses. Without any, its mail is discarded.
    pub after: Vec<EmailAddress>,
}

impl SetAlias {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        plan(self.tenant, tx)?.check_active()?;
        bounded("targets", self.after.len(), MAX_ALIAS_TARGETS)?;

        let key = address(self.tenant, &self.address.lookup_key());
        let owner = tx.find::<Address>(&key)?.map(|row| row.owner);
        match (owner, &self.before) {
            (None, None) => count_address(self.tenant, &self.address, 1, tx)?,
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

/// Deletes an alias, or a mailing list without its members.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DeleteAlias {
    /// The alias's tenant.
    pub tenant: TenantId,
    /// The alias.
    pub address: EmailAddress,
}

impl DeleteAlias {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let key = address(self.tenant, &self.address.lookup_key());
        let row: Address = tx.get(&key, Rejected::NoSuchAlias)?;
        if matches!(row.owner, AddressOwner::Account(_)) {
            return Err(Rejected::NoSuchAlias);
        }
        count_address(self.tenant, &self.address, -1, tx)?;
        tx.delete(key);
        tx.notify(Change::Address(self.tenant, self.address.clone()));
        Ok(Outcome::Done)
    }
}

/// Changes the number of addresses of an address's domain, which must be a domain of the tenant.
pub(super) fn count_address(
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
