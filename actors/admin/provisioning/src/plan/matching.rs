//! Finds the account of an entry.

use directory::accounts::{check_unused, domain_of_account};
use message::{AccountId, EmailAddress, TenantId};
use operation_schema::Problem;
use store::{
    read::{directory as read, people},
    record::{
        directory::{Account, AddressOwner},
        people::Profile,
    },
};

use super::Planner;
use crate::entry::{Entry, Source};

/// A person or group from the source, with the account that it is matched to.
pub(super) struct Match<'a> {
    pub(super) entry: &'a Entry,
    pub(super) tenant: TenantId,
    pub(super) id: AccountId,
    /// The account's record and profile. `None` if the account is to be added.
    pub(super) existing: Option<(Account, Profile)>,
}

impl<'a> Planner<'a> {
    /// Finds the account of an entry, or plans a new one. Fails if the entry can have no account.
    pub(super) fn find(&mut self, entry: &'a Entry) -> Result<Match<'a>, Problem> {
        let address = &entry.address;
        let tenant = self.tenant_of(address)?;
        if !self.claimed.insert(address.lookup_key()) {
            return Err(Problem::failed(format!("{address} is named twice")));
        }

        let own = entry
            .account
            .or_else(|| self.owned.get(entry.key.as_str()).copied());
        let holder = read::address(self.view, tenant, &address.lookup_key())?.map(|found| found.owner);
        let id = match (own, holder) {
            (None, None) => {
                let id = self.context.ids.id();
                return Ok(Match {
                    entry,
                    tenant,
                    id,
                    existing: None,
                });
            }
            (None, Some(AddressOwner::Account(id))) => id,
            (Some(id), None) => id,
            (Some(id), Some(AddressOwner::Account(holder))) if holder == id => id,
            (Some(id), Some(AddressOwner::Alias(targets))) if self.leads_only_to(&targets, id) => id,
            _ => {
                check_unused(self.view, address)?;
                return Err(Problem::failed(format!("{address} is taken")));
            }
        };

        let account = read::account(self.view, tenant, id)?;
        let account = account.ok_or_else(|| Problem::failed(format!("{address} was deleted meanwhile")))?;
        let profile = people::profile(self.view, tenant, id)?;
        if profile.group.is_some() != entry.group.is_some() {
            let kind = if profile.group.is_some() {
                "a group"
            } else {
                "an account"
            };
            return Err(Problem::failed(format!("{address} is taken by {kind}")));
        }
        if own.is_none() && self.source.owner().is_some() {
            self.check_adoption(address, id, &profile)?;
        }
        Ok(Match {
            entry,
            tenant,
            id,
            existing: Some((account, profile)),
        })
    }

    /// The tenant of an address. Fails unless the address is in a local domain that the source may use.
    pub(super) fn tenant_of(&self, address: &EmailAddress) -> Result<TenantId, Problem> {
        let domain = domain_of_account(address)?;
        let tenant = read::tenant_of_domain(self.view, domain)?;
        let allowed = tenant.filter(|tenant| self.source.owner().is_none_or(|(_, own)| own == *tenant));
        allowed.ok_or_else(|| Problem::usage(format!("{domain} is not a local domain; add it first")))
    }

    pub(super) fn leads_only_to(&self, targets: &[EmailAddress], account: AccountId) -> bool {
        let address = self.snapshot.address(account).map(EmailAddress::lookup_key);
        matches!(targets, [only] if Some(only.lookup_key()) == address)
    }

    /// Checks that an entry may take over an existing account. Whoever can add an entry must not get the mail of an earlier person, or
    /// the role of an administrator.
    fn check_adoption(
        &self,
        address: &EmailAddress,
        id: AccountId,
        profile: &Profile,
    ) -> Result<(), Problem> {
        if let Some(origin) = &profile.origin {
            return Err(Problem::failed(format!(
                "{address} is taken by another entry of {}; if it is the same person, make the account local first (`directory release {address}`)",
                origin.source
            )));
        }
        if matches!(self.source, Source::Scim(_)) && self.snapshot.is_suspended(id) {
            return Err(Problem::failed(format!(
                "{address} is taken by a suspended account; resume it if it is the same person, else rename or delete it"
            )));
        }
        if self.snapshot.access.roles.contains_key(&id) {
            return Err(Problem::failed(format!(
                "{address} is taken by an administrator; remove the role, synchronise, and give it again"
            )));
        }
        Ok(())
    }
}
