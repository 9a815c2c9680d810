//! Builds the [`Masking`] that hides a user's real addresses in mail that is sent from a masked address.

use std::{panic::AssertUnwindSafe, sync::Arc};

use message::{AccountId, DomainName, EmailAddress};
use operation_schema::Problem;
use search::masking::{Masking, OwnAddresses, Ownership};
use store::{read::fetching::connected_accounts, store::Store};

use crate::{DirectorySnapshot, masks};

/// Recognises the real addresses that must be hidden in mail from a masked address: those of the masked address's owner, and of a
/// delegate who writes for the owner.
struct AddressesBehindMask {
    // `AssertUnwindSafe` is correct for the snapshot and the store, because both are only read.
    directory: AssertUnwindSafe<Arc<DirectorySnapshot>>,
    /// The store, in which the accounts' other masked addresses are looked up. If `None`, those addresses are not recognised.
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
                // If the store cannot say who owns this masked address, assume that the sender does, so that the address is hidden in
                // the outgoing mail. Hiding somebody else's address does less harm than revealing the sender's.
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
    /// Like [`Self::masking_in`], but does not hide other masked addresses or connected accounts, which only the store knows. This
    /// function remains only because it is part of the released API.
    pub fn masking(&self, mask: &EmailAddress, accounts: &[AccountId]) -> Masking {
        Arc::new(self.clone()).build_masking(None, mask, accounts)
    }

    /// Builds a [`Masking`], which hides the real addresses of `accounts` in outgoing mail by replacing them with the masked
    /// address `mask`. It hides every address whose mail reaches one of the accounts: by delivery, through another masked address,
    /// or by being fetched from another provider. Both this call and the use of its result do blocking I/O.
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
            .build_masking(Some(store.clone()), mask, accounts)
            .hiding(&connected))
    }

    fn build_masking(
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
}
