//! Decides whether an address belongs to a person, by resolving the address as delivery would, and whether the person
//! replies from that address.

use message::{AccountId, EmailAddress};
use search::masking::Ownership;
use store::record::{directory::AddressOwner, spool::Route};

use super::{DirectorySnapshot, Resolution};

/// The most times that an alias is followed from one tenant into another.
const MAX_TENANT_HOPS: usize = 2;

impl DirectorySnapshot {
    /// Whether mail for an address reaches this account and no other. Targets on other servers are ignored, because they usually
    /// belong to the same person. Masked addresses are [`Ownership::Foreign`] here, because only the store knows their owners.
    pub fn ownership(&self, account: AccountId, address: &EmailAddress) -> Ownership {
        // Check the account's main address first: if the account refuses mail, that address would resolve to nobody.
        let is_main = self
            .address(account)
            .is_some_and(|own| self.is_variant_of(address, own));
        if is_main {
            return Ownership::Named;
        }

        if self.sample_has_several_recipients(&address.lookup_key())
            || self.receivers(address, 0) != [account]
        {
            Ownership::Foreign
        } else if self.is_owned(address) {
            Ownership::Named
        } else {
            Ownership::CatchAll
        }
    }

    /// Whether a user's reply should be sent from `address`, to which the original was delivered. The right to send as any address of a
    /// domain is not always enough. That right is meant for answering catch-all mail, and must not make a reply come from a mailing
    /// list or from an alias for all staff.
    pub(crate) fn should_reply_from(&self, user: AccountId, address: &EmailAddress) -> bool {
        let Some(account) = self
            .accounts
            .get(&user)
            .filter(|_| self.may_send_as(user, address))
        else {
            return false;
        };
        if account.identity_domains().is_empty() || self.ownership(user, address) != Ownership::Foreign {
            return true;
        }

        match self.owner(address) {
            Some((owned, _)) if account.has_sender_address(&owned.lookup_key()) => true,
            Some((_, AddressOwner::Account(group))) => self.may_send_as_group(user, *group),
            _ => false,
        }
    }

    /// The accounts that receive mail for an address, sorted by id. `hops` counts the tenant boundaries crossed so far.
    fn receivers(&self, address: &EmailAddress, hops: usize) -> Vec<AccountId> {
        let Resolution::Local(_, routes) = self.resolve(address) else {
            return Vec::new();
        };

        let mut accounts = Vec::new();
        for (target, route) in routes {
            match route {
                Route::Local(account) => accounts.push(account),
                Route::Tenant(_) if hops < MAX_TENANT_HOPS && self.tenant_of_mask(&target).is_none() => {
                    accounts.extend(self.receivers(&target, hops + 1));
                }
                _ => {}
            }
        }
        accounts.sort_unstable();
        accounts.dedup();
        accounts
    }
}
