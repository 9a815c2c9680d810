//! Finds who gets the mail for root.
//!
//! That mail has the output of backups and scripts, so it goes only to people who were chosen for it. It follows no catch-all, and
//! not the rule for the postmaster, because on a host for customers either can lead to a customer. While nobody is chosen, the mail
//! waits in the queue.

use message::{EmailAddress, LocalPart, TenantId};
use store::{
    command::DEFAULT_TENANT,
    record::{access::Grant, spool::Route},
};

use super::{DirectorySnapshot, Resolution, Routes};

pub(super) const ROOT: &str = "root";

impl DirectorySnapshot {
    /// The address of root at the host name.
    pub fn root_address(&self) -> Option<EmailAddress> {
        let local = LocalPart::from_content(ROOT).ok()?;
        EmailAddress::new(local, self.hostname.clone()?.into()).ok()
    }

    /// Whether an address is that of root at the host name, with any tag. False if a route of the configuration has the host name,
    /// and for a tagged address that has an owner of its own.
    pub fn is_root_address(&self, address: &EmailAddress) -> bool {
        let Some(host) = address
            .domain()
            .name()
            .filter(|name| self.hostname.as_ref() == Some(name))
        else {
            return false;
        };
        if self.routed.contains_key(host) || self.split.contains(host) {
            return false;
        }

        let has_own_owner = address.detail().is_some() && self.addresses.contains_key(&address.lookup_key());
        address.base().local().folded() == ROOT && !has_own_owner
    }

    /// Whether an address is [that of root](Self::is_root_address), and is neither an account nor an alias.
    pub fn is_implied_root_address(&self, address: &EmailAddress) -> bool {
        self.is_root_address(address) && !self.is_owned(address)
    }

    /// Who gets the mail for root. That is the first of these that leads to somebody: root at the host name, root in the default
    /// domain, `server.root_mail`, and the operators. `None` if there is nobody, and while the tenants that decide are loading.
    pub fn root_receivers(&self) -> Option<(TenantId, Routes)> {
        let root = self.root_address()?;
        let mut own_addresses = vec![root.clone()];
        if let Some(domain) = &self.default_domain {
            own_addresses.extend(EmailAddress::new(root.local().clone(), domain.clone().into()));
        }

        let mut named = own_addresses.iter().chain(self.root_mail.iter());
        if !named.all(|address| self.is_loaded(self.tenant_for(address))) {
            return None;
        }

        for address in own_addresses.iter().filter(|address| self.is_owned(address)) {
            if let Resolution::Local(tenant, routes) =
                self.expand_without_catch_alls(self.tenant_for(address), address)
            {
                return Some((tenant, routes));
            }
        }
        for targets in [self.root_mail.to_vec(), self.operator_addresses()] {
            let Some(first) = targets.first() else {
                continue;
            };
            if let Resolution::Local(tenant, routes) =
                self.expand_targets_of_root(self.tenant_for(first), &root, targets)
            {
                return Some((tenant, routes));
            }
        }
        None
    }

    /// Where mail for [the address of root](Self::is_root_address) goes.
    pub(super) fn resolve_root(&self, address: &EmailAddress) -> Resolution {
        match self.root_receivers() {
            Some((tenant, routes)) => Resolution::Local(tenant, routes),
            None => Resolution::Local(self.tenant_for(address), vec![self.route_to_root(address)]),
        }
    }

    /// The route by which the queue keeps mail for root, and asks for [its receivers](Self::root_receivers) at each attempt.
    pub(super) fn route_to_root(&self, address: &EmailAddress) -> (EmailAddress, Route) {
        (address.clone(), Route::Tenant(self.tenant_for(address)))
    }

    /// The tenant of an address in a local domain, and the default tenant for any other.
    pub(super) fn tenant_for(&self, address: &EmailAddress) -> TenantId {
        let tenant = address
            .domain()
            .name()
            .and_then(|name| self.tenant_of_domain(name));
        tenant.unwrap_or(DEFAULT_TENANT)
    }

    /// The addresses of the operators who are not suspended, sorted.
    fn operator_addresses(&self) -> Vec<EmailAddress> {
        let mut addresses = Vec::new();
        for (account, role) in &self.access.roles {
            if *role == Grant::Operator && !self.is_suspended(*account) {
                addresses.extend(self.address(*account).cloned());
            }
        }
        addresses.sort_unstable();
        addresses
    }
}
