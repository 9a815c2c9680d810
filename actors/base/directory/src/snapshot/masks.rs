//! The questions about masked addresses that the snapshot can answer. The masks themselves are only in the store.

use message::{AccountId, EmailAddress, TenantId};

use super::{DirectorySnapshot, Resolution};

impl DirectorySnapshot {
    /// If an address has the form of a masked (disposable) address, the tenant in whose records to look it up. `None` for any other
    /// address, and for an account or alias whose address had that form before the form was reserved.
    pub fn tenant_of_mask(&self, address: &EmailAddress) -> Option<TenantId> {
        if !message::mask::has_form(address) || self.find_untagged(address).is_some() {
            return None;
        }
        self.tenant_of_domain(address.domain().name()?)
    }

    /// The address without its tag, if the address is in a local domain and has the form of a masked address.
    pub fn mask_of(&self, address: &EmailAddress) -> Option<EmailAddress> {
        self.tenant_of_mask(address)?;
        message::mask::untagged(address)
    }

    /// Finds where mail goes for a masked address that belongs to the account `owner`.
    pub(crate) fn resolve_mask(&self, tenant: TenantId, mask: &EmailAddress, owner: AccountId) -> Resolution {
        let mut accounts = Vec::new();
        if self.accounts.contains_key(&owner) {
            accounts.push(owner);
        }
        self.build_resolution(tenant, mask, accounts, Vec::new())
    }
}
