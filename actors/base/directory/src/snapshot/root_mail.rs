//! Finds who receives the mail for root.
//!
//! Mail for root contains the output of backups and scripts, so it goes only to people who were chosen to receive it. No catch-all,
//! wildcard alias or postmaster fallback applies, because on a hosting server each of those can lead to a customer. While nobody is
//! chosen, the mail waits in the queue. If delivery to the chosen receivers fails, the queue holds the mail and tells the
//! operators.
//!
//! The same rules apply to the cron mail and the bounces of a Unix user who has no mailbox.

use message::{AccountId, EmailAddress, LocalPart, ReversePath, TenantId};
use store::{
    command::DEFAULT_TENANT,
    record::{access::Grant, spool::Route},
};

use super::{DirectorySnapshot, Resolution, Routes};

pub(super) const ROOT: &str = "root";

impl DirectorySnapshot {
    /// The address `root@HOSTNAME`.
    pub fn root_address(&self) -> Option<EmailAddress> {
        let local = LocalPart::from_content(ROOT).ok()?;
        EmailAddress::new(local, self.hostname.clone()?.into()).ok()
    }

    /// Whether an address is `root@HOSTNAME`, with any tag. False if the configuration has a route for the host name, and for a
    /// tagged address that has an owner of its own.
    pub fn is_root_address(&self, address: &EmailAddress) -> bool {
        let Some(host) = address
            .domain()
            .name()
            .filter(|name| self.hostname.as_ref() == Some(name))
        else {
            return false;
        };
        if self.routed.contains_key(host) || self.split_domains.contains(host) {
            return false;
        }

        let has_own_owner = address.detail().is_some() && self.addresses.contains_key(&address.lookup_key());
        address.base().local().folded() == ROOT && !has_own_owner
    }

    /// Whether an address is [`root@HOSTNAME`](Self::is_root_address), and no account, alias or list has that address.
    pub fn is_implied_root_address(&self, address: &EmailAddress) -> bool {
        self.is_root_address(address) && !self.has_non_wildcard_owner(address)
    }

    /// Whether an address is root in the default domain or in one of its alias domains, with any tag.
    fn is_root_in_default_domain(&self, address: &EmailAddress) -> bool {
        let Some(default_domain) = &self.default_domain else {
            return false;
        };
        if address.base().local().folded() != ROOT {
            return false;
        }

        let in_main_domain = self.in_main_domain(address);
        let mut spellings = [address].into_iter().chain(&in_main_domain);
        spellings.any(|spelling| spelling.domain().name() == Some(default_domain))
    }

    /// Whether an address is root, either at the host name or in the default domain.
    fn is_any_root_address(&self, address: &EmailAddress) -> bool {
        self.is_root_address(address) || self.is_root_in_default_domain(address)
    }

    /// Whether an account, alias or list has this address, ignoring tags and alias domains. A wildcard alias such as `r*` does not
    /// count.
    fn has_non_wildcard_owner(&self, address: &EmailAddress) -> bool {
        let in_main_domain = self.in_main_domain(address);
        let mut spellings = [address].into_iter().chain(&in_main_domain);
        spellings.any(|spelling| self.find_untagged(spelling).is_some())
    }

    /// Whether an address is root's, and only a wildcard alias would take its mail.
    pub(super) fn is_root_matched_only_by_wildcard(&self, address: &EmailAddress) -> bool {
        self.is_any_root_address(address) && self.is_owned(address) && !self.has_non_wildcard_owner(address)
    }

    /// If an alias points to root in the default domain, and only that domain's catch-all would take the mail, returns `root@HOSTNAME`
    /// to use as the target instead.
    pub(super) fn root_instead_of_catch_all(&self, target: &EmailAddress) -> Option<EmailAddress> {
        if !self.is_root_in_default_domain(target) || !self.needs_catch_all(target) {
            return None;
        }

        let has_catch_all = self.domains.get(target.domain().name()?)?.catch_all.is_some();
        self.root_address()
            .filter(|root| has_catch_all && self.is_root_address(root))
    }

    /// Returns `root@HOSTNAME` as a replacement for a recipient that is root in the default domain. Returns `None` for other
    /// recipients, and if the recipient already leads to somebody who was chosen to receive root's mail, or to another server.
    pub fn root_instead_of(&self, recipient: &EmailAddress) -> Option<EmailAddress> {
        if !self.is_root_in_default_domain(recipient) || self.is_root_address(recipient) {
            return None;
        }

        let has_receiver = match self.resolve(recipient) {
            found @ Resolution::Local(..) => {
                found
                    == self.expand_without_catch_alls(self.tenant_of_address_or_default(recipient), recipient)
            }
            Resolution::Foreign | Resolution::Relay | Resolution::Discard => true,
            // Mail for root that would be refused is redirected to `root@HOSTNAME`, too, so that it waits in the queue.
            Resolution::Unknown | Resolution::Refused | Resolution::AliasLoop | Resolution::Unreadable => {
                false
            }
        };
        if has_receiver { None } else { self.root_address() }
    }

    /// Returns `root@HOSTNAME` if bounces for `sender` must go there. That is so for root itself, and for a Unix user without a
    /// mailbox. `login` is the login that submitted the message.
    pub fn root_instead_of_sender(
        &self,
        sender: &EmailAddress,
        login: Option<AccountId>,
    ) -> Option<EmailAddress> {
        if !self.is_unowned_at_host(sender) {
            return self.root_instead_of(sender);
        }

        // A Unix user without a mailbox submits mail under an id that belongs to no account, and such a user's bounces go to root.
        // A real account that sends from an address of its catch-all gets its bounces itself.
        let is_user_without_account = login.is_some_and(|login| self.address(login).is_none());
        match self.resolve(sender) {
            Resolution::Foreign => self.root_address(),
            Resolution::Local(..) | Resolution::Unknown if is_user_without_account => self.root_address(),
            _ => self.root_instead_of(sender),
        }
    }

    fn is_unowned_at_host(&self, address: &EmailAddress) -> bool {
        let is_at_host = address
            .domain()
            .name()
            .is_some_and(|name| self.hostname.as_ref() == Some(name));
        is_at_host && !self.is_owned(address)
    }

    /// Whether a queued message is mail for root. `named` is the recipient as the sender wrote it, and `receiver` is the address
    /// that `named` resolved to.
    pub fn is_mail_for_root(
        &self,
        sender: &ReversePath,
        named: &EmailAddress,
        receiver: &EmailAddress,
    ) -> bool {
        if self.is_any_root_address(named) || self.is_any_root_address(receiver) {
            return true;
        }
        if named == receiver || self.is_owned(named) {
            return false;
        }

        // Bounces and cron mail for a Unix user without a mailbox also count as mail for root.
        match sender {
            ReversePath::Null => self.is_unowned_at_host(named),
            ReversePath::Address(sender) => {
                self.is_unowned_at_host(sender) && sender.local().folded() == named.base().local().folded()
            }
        }
    }

    /// Who is told when mail for root cannot be delivered. Returns the address of the first operator, and the tenant and routes for
    /// all operators. An operator whose address is root's is left out, because the failure of that report would cause another
    /// report.
    pub fn operators_behind_root(&self) -> Option<(EmailAddress, TenantId, Routes)> {
        let mut operators = self.operator_addresses();
        operators.retain(|address| !self.is_any_root_address(address));
        let first = operators.first()?.clone();

        match self.expand_targets_of_root(self.tenant_of_address_or_default(&first), &first, operators) {
            Resolution::Local(tenant, routes) => Some((first, tenant, routes)),
            _ => None,
        }
    }

    /// Finds who receives the mail for root. The first of these that leads to somebody wins: root at the host name, root in the
    /// default domain, `server.root_mail`, and the operators. `None` if there is nobody, and while a tenant that affects the answer
    /// is loading.
    pub fn root_receivers(&self) -> Option<(TenantId, Routes)> {
        let root = self.root_address()?;
        let mut own_addresses = vec![root.clone()];
        if let Some(domain) = &self.default_domain {
            own_addresses.extend(EmailAddress::new(root.local().clone(), domain.clone().into()));
        }

        let mut named = own_addresses.iter().chain(self.root_mail.iter());
        if !named.all(|address| self.is_loaded(self.tenant_of_address_or_default(address))) {
            return None;
        }

        for address in own_addresses
            .iter()
            .filter(|address| self.has_non_wildcard_owner(address))
        {
            if let Resolution::Local(tenant, routes) =
                self.expand_without_catch_alls(self.tenant_of_address_or_default(address), address)
            {
                return Some((tenant, routes));
            }
        }
        for targets in [self.root_mail.to_vec(), self.operator_addresses()] {
            let Some(first) = targets.first() else {
                continue;
            };
            if let Resolution::Local(tenant, routes) =
                self.expand_targets_of_root(self.tenant_of_address_or_default(first), &root, targets)
            {
                return Some((tenant, routes));
            }
        }
        None
    }

    /// Finds where mail for [`root@HOSTNAME`](Self::is_root_address) goes.
    pub(super) fn resolve_root(&self, address: &EmailAddress) -> Resolution {
        match self.root_receivers() {
            Some((tenant, routes)) => Resolution::Local(tenant, routes),
            None => Resolution::Local(
                self.tenant_of_address_or_default(address),
                vec![self.route_to_root(address)],
            ),
        }
    }

    /// The route for a message to root. It leaves the message in the queue, which looks up [who receives root's
    /// mail](Self::root_receivers) anew at each delivery attempt.
    pub(super) fn route_to_root(&self, address: &EmailAddress) -> (EmailAddress, Route) {
        (
            address.clone(),
            Route::Tenant(self.tenant_of_address_or_default(address)),
        )
    }

    /// The tenant of an address in a local domain. For any other address, the default tenant.
    pub(super) fn tenant_of_address_or_default(&self, address: &EmailAddress) -> TenantId {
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
