//! What the directory in memory can say about masked addresses, none of which it holds.

use message::{AccountId, EmailAddress, TenantId};
use search::masking::Masking;

use super::{DirectorySnapshot, Resolution};

impl DirectorySnapshot {
    /// The tenant in which to look up an address, if that has the form of a mask. An account or alias that has had the form by
    /// chance, from before it was reserved, is no mask.
    pub fn tenant_of_mask(&self, address: &EmailAddress) -> Option<TenantId> {
        if !message::mask::has_form(address) || self.addresses.contains_key(&address.base().lookup_key()) {
            return None;
        }
        self.tenant_of_domain(address.domain().name()?)
    }

    /// Hides the addresses, aliases and identities of accounts behind a mask.
    pub fn masking(&self, mask: &EmailAddress, accounts: &[AccountId]) -> Masking {
        let mut real = Vec::new();
        for id in accounts {
            real.extend(self.own_addresses(*id));
            if let Some(account) = self.accounts.get(id) {
                real.extend(
                    account
                        .addresses
                        .iter()
                        .flat_map(|key| EmailAddress::parse_utf8(key)),
                );
            }
        }
        Masking::new(mask.base()).hiding(&real)
    }

    /// Where mail for a mask of this owner goes.
    pub(crate) fn resolve_mask(&self, tenant: TenantId, mask: &EmailAddress, owner: AccountId) -> Resolution {
        let mut accounts = Vec::new();
        if self.accounts.contains_key(&owner) {
            accounts.push(owner);
        }
        self.resolution(tenant, mask, accounts, Vec::new())
    }
}
