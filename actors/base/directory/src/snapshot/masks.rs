//! The questions about masked addresses that the snapshot can answer. The masks themselves are only in the store.

use std::{panic::AssertUnwindSafe, sync::Arc};

use message::{AccountId, DomainName, EmailAddress, TenantId};
use operation_schema::Problem;
use search::masking::{Masking, OwnAddresses, Ownership};
use store::{read::fetching::connected_accounts, store::Store};

use super::{DirectorySnapshot, Resolution};
use crate::masks;

/// Recognises the real addresses of the accounts behind a mask: the mask's owner, and a delegate who writes for the owner.
struct AddressesBehindMask {
    // `AssertUnwindSafe` is correct for the snapshot and the store, because both are only read.
    directory: AssertUnwindSafe<Arc<DirectorySnapshot>>,
    /// The store, in which masks are looked up. If `None`, the accounts' other masks are not recognised.
    store: AssertUnwindSafe<Option<Store>>,
    accounts: Vec<AccountId>,
}

impl OwnAddresses for AddressesBehindMask {
    fn has_domain(&self, domain: &DomainName) -> bool {
        self.directory.tenant_of_domain(domain).is_some()
    }

    fn ownership(&self, address: &EmailAddress) -> Ownership {
        if let Some((tenant, store)) = self.directory.tenant_of_mask(address).zip(self.store.as_ref()) {
            return match masks::owner(&store.snapshot(), tenant, address) {
                Ok(Some(owner)) if self.accounts.contains(&owner) => Ownership::Named,
                Ok(_) => Ownership::Foreign,
                // If the store cannot be read, treat the mask as the owner's. Hiding somebody else's mask does less harm than
                // revealing the owner's.
                Err(_) => Ownership::Named,
            };
        }

        let mut found = self
            .accounts
            .iter()
            .map(|id| self.directory.ownership(*id, address));
        found
            .find(|ownership| *ownership != Ownership::Foreign)
            .unwrap_or(Ownership::Foreign)
    }
}

impl DirectorySnapshot {
    /// The tenant in which to look up an address that has the form of a mask. `None` for any other address. An account or alias
    /// whose address had that form before the form was reserved is not a mask.
    pub fn tenant_of_mask(&self, address: &EmailAddress) -> Option<TenantId> {
        if !message::mask::has_form(address) || self.find_untagged(address).is_some() {
            return None;
        }
        self.tenant_of_domain(address.domain().name()?)
    }

    /// The address without its tag, if the address is in a local domain and has the form of a mask.
    pub fn mask_of(&self, address: &EmailAddress) -> Option<EmailAddress> {
        self.tenant_of_mask(address)?;
        message::mask::untagged(address)
    }

    /// Like [`Self::masking_in`], but does not hide other masks or connected accounts, which only the store knows. Kept for
    /// compatibility.
    pub fn masking(&self, mask: &EmailAddress, accounts: &[AccountId]) -> Masking {
        Arc::new(self.clone()).masking_with(None, mask, accounts)
    }

    /// Builds a [`Masking`] that replaces by `mask` every address whose mail reaches one of `accounts`: by delivery, through
    /// another mask, or by being fetched from a connected account. Both this call and the use of its result do blocking I/O.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn masking_in(
        self: &Arc<Self>,
        store: &Store,
        mask: &EmailAddress,
        accounts: &[AccountId],
    ) -> Result<Masking, Problem> {
        let mut connected = Vec::new();
        for &account in accounts {
            if let Some(tenant) = self.tenant(account) {
                let sources = connected_accounts(&store.snapshot(), tenant, account)?;
                connected.extend(sources.into_iter().map(|source| source.address));
            }
        }
        Ok(self
            .masking_with(Some(store.clone()), mask, accounts)
            .hiding(&connected))
    }

    fn masking_with(
        self: &Arc<Self>,
        store: Option<Store>,
        mask: &EmailAddress,
        accounts: &[AccountId],
    ) -> Masking {
        Masking::new(masks::untagged(mask)).looking_up(AddressesBehindMask {
            directory: AssertUnwindSafe(Arc::clone(self)),
            store: AssertUnwindSafe(store),
            accounts: accounts.to_vec(),
        })
    }

    /// Finds where mail goes for a mask that belongs to the account `owner`.
    pub(crate) fn resolve_mask(&self, tenant: TenantId, mask: &EmailAddress, owner: AccountId) -> Resolution {
        let mut accounts = Vec::new();
        if self.accounts.contains_key(&owner) {
            accounts.push(owner);
        }
        self.build_resolution(tenant, mask, accounts, Vec::new())
    }
}
