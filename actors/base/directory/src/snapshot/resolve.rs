//! Finds where mail for an address goes: through aliases, groups, alias domains, catch-all addresses and the rules for
//! postmaster and root.
//!
//! RFC 5321 §4.5.1 requires a postmaster address. Administrators forget to create one, and would forget a setting for it, too. So
//! the last resort is the tenant's oldest account, which usually belongs to the person who set up the tenant.

use message::{AccountId, Domain, DomainName, EmailAddress, LocalPart, TenantId, list::ListMailKind};
use store::{
    command::DEFAULT_TENANT,
    record::{
        directory::AddressOwner,
        spool::{MAX_RECIPIENTS, Route},
    },
};

use super::{AccountSet, DirectorySnapshot, incomplete::RecordAvailability, parts::RecipientListPart};

/// The most aliases that may follow each other in a chain. A longer chain counts as a loop.
const MAX_ALIAS_DEPTH: usize = 8;

/// The most accounts and other addresses that one address may lead to.
pub(super) const MAX_ROUTES_PER_ADDRESS: usize = 100_000;

/// The final recipients of an address, each with its delivery route. If the route leads to a local account, it is paired with the
/// address that was resolved, not with the account's own.
pub type Routes = Vec<(EmailAddress, Route)>;

/// Where mail for an address goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resolution {
    /// The address belongs to this tenant. Its mail goes to these recipients, at least one: accounts, other tenants or other
    /// servers.
    Local(TenantId, Routes),
    /// The mail is accepted and discarded, as a route in the configuration demands.
    Discard,
    /// The mail is relayed to another server: the configuration lets everybody send to the domain, or the address is known to exist
    /// there.
    Relay,
    /// The domain is local, but has no such address.
    Unknown,
    /// All accounts that the address leads to are suspended and refuse mail, or their tenant refuses mail.
    Refused,
    /// The domain is not local. Or it is a split domain, and its route sends addresses that do not exist here to another server.
    Foreign,
    /// The aliases form a loop, or lead to too many addresses.
    AliasLoop,
    /// The address was not found, but it may exist: a part of the directory cannot be read or is not loaded yet.
    Unreadable,
}

/// The state of an alias expansion: the recipients found so far, and the addresses that remain to be followed.
#[derive(Default)]
struct Expansion {
    accounts: Vec<AccountId>,
    others: Routes,
    /// Addresses that are still to be looked up.
    next: Vec<EmailAddress>,
    /// Whether catch-alls are ignored, as they are for mail to root. An address then gets the mail only if it is an account, alias
    /// or list, or is on another server.
    skips_catch_alls: bool,
}

impl DirectorySnapshot {
    /// Finds where mail for an address goes. If that is more recipients than one message can have, the result is a few part
    /// addresses, such as `staff+part-1-of-3@example.org`, each of which resolves to a share of the recipients.
    pub fn resolve(&self, address: &EmailAddress) -> Resolution {
        if let Some((whole, part)) = RecipientListPart::parse_address(address)
            && self.may_be_split_into_parts(&whole)
            && let Resolution::Local(tenant, mut routes) = self.resolve_whole(&whole)
        {
            part.retain_own_routes(&mut routes);
            return match routes.len() {
                0 => Resolution::Discard,
                1..=MAX_RECIPIENTS => Resolution::Local(tenant, routes),
                _ => Resolution::AliasLoop,
            };
        }

        match self.resolve_whole(address) {
            Resolution::Local(tenant, routes) if routes.len() > MAX_RECIPIENTS => {
                let Some(parts) = RecipientListPart::addresses(address, routes.len()) else {
                    return Resolution::AliasLoop;
                };
                Resolution::Local(
                    tenant,
                    parts
                        .into_iter()
                        .map(|part| (part, Route::Tenant(tenant)))
                        .collect(),
                )
            }
            found => found,
        }
    }

    /// Whether an address may have so many recipients that it is split into addresses such as `staff+part-1-of-3@example.org`. For
    /// a person or a mailing list, `+part-…` is an ordinary tag.
    fn may_be_split_into_parts(&self, address: &EmailAddress) -> bool {
        match self.find_untagged(address) {
            Some((_, AddressOwner::Account(account))) => self.group(*account).is_some(),
            Some((_, AddressOwner::List(_))) => false,
            Some((_, AddressOwner::Alias(_))) | None => true,
        }
    }

    /// Like [`Self::resolve`], but returns all recipients, however many there are.
    pub fn resolve_whole(&self, address: &EmailAddress) -> Resolution {
        let Domain::Name(name) = address.domain() else {
            return Resolution::Foreign;
        };
        if self.is_root_address(address) {
            return self.resolve_root(address);
        }

        let domain = self.domains.get(name);
        let found = match (self.routed.get(name), domain) {
            (Some(true), _) => Resolution::Discard,
            (_, Some(domain))
                if !self.is_loaded(domain.tenant)
                    && self.record_availability_for_address(address) != RecordAvailability::Loaded =>
            {
                Resolution::Unreadable
            }
            (_, Some(domain)) => self.expand(domain.tenant, address),
            (Some(false), None) => Resolution::Relay,
            (None, None) => Resolution::Foreign,
        };

        // Override the result in two cases. Mail for the postmaster must be accepted even if no such address exists (RFC 5321 §4.5.1).
        // And an unknown address gets a temporary error, not a permanent one, while the snapshot may lack recent changes of its tenant.
        let is_ours = domain.is_some() || self.hostname.as_ref() == Some(name);
        match found {
            Resolution::Unknown | Resolution::Refused | Resolution::Foreign
                if is_ours && address.local().folded() == LocalPart::postmaster().as_str() =>
            {
                self.postmaster(domain.map_or(DEFAULT_TENANT, |domain| domain.tenant))
            }
            Resolution::Unknown if domain.is_some_and(|domain| !self.is_current(domain.tenant)) => {
                Resolution::Unreadable
            }
            found => found,
        }
    }

    /// Finds who receives mail for a postmaster address that does not exist (RFC 5321 §4.5.1). That is the postmaster of another
    /// domain of the tenant, or else the tenant's oldest account. If neither exists, the default tenant is searched in the same
    /// way.
    pub fn postmaster(&self, tenant: TenantId) -> Resolution {
        if !self.is_loaded(tenant) || !self.is_loaded(DEFAULT_TENANT) {
            return Resolution::Unreadable;
        }

        let mut known = self.postmasters.lock();
        known
            .entry(tenant)
            .or_insert_with(|| self.find_postmaster(tenant))
            .clone()
    }

    fn find_postmaster(&self, tenant: TenantId) -> Resolution {
        for tenant in [tenant, DEFAULT_TENANT] {
            let domains = self.domains.iter().filter(|(_, domain)| domain.tenant == tenant);
            let postmaster =
                |name: &DomainName| EmailAddress::new(LocalPart::postmaster(), name.clone().into()).ok();
            let mut known: Vec<_> = domains.filter_map(|(name, _)| postmaster(name)).collect();
            known.sort_unstable();

            let oldest = self.accounts_in(tenant, AccountSet::Receivers, 0).next();
            known.extend(oldest.and_then(|account| self.address(account)).cloned());

            let mut found = known.iter().map(|address| self.expand(tenant, address));
            if let Some(found) = found.find(|found| matches!(found, Resolution::Local(..))) {
                return found;
            }
        }
        Resolution::Unknown
    }

    /// Whether anybody receives mail for the postmaster of this server.
    pub fn has_postmaster(&self) -> bool {
        matches!(self.postmaster(DEFAULT_TENANT), Resolution::Local(..))
    }

    fn expand(&self, tenant: TenantId, address: &EmailAddress) -> Resolution {
        let start = Expansion {
            next: vec![address.clone()],
            ..Expansion::default()
        };
        self.expand_from(tenant, address, start, 0)
    }

    /// Where mail for an address would go if no domain had a catch-all.
    pub(super) fn expand_without_catch_alls(&self, tenant: TenantId, address: &EmailAddress) -> Resolution {
        let start = Expansion {
            next: vec![address.clone()],
            skips_catch_alls: true,
            ..Expansion::default()
        };
        self.expand_from(tenant, address, start, 0)
    }

    /// Where mail for `root` would go if it were an alias with these targets, and no domain had a catch-all.
    pub(super) fn expand_targets_of_root(
        &self,
        tenant: TenantId,
        root: &EmailAddress,
        targets: Vec<EmailAddress>,
    ) -> Resolution {
        let start = Expansion {
            next: targets,
            skips_catch_alls: true,
            ..Expansion::default()
        };
        self.expand_from(tenant, root, start, 1)
    }

    /// Follows aliases breadth first, one level at a time, so that a loop ends at the depth limit. `address` itself has the depth
    /// 0.
    fn expand_from(
        &self,
        tenant: TenantId,
        address: &EmailAddress,
        mut found: Expansion,
        first_depth: usize,
    ) -> Resolution {
        let mut level = std::mem::take(&mut found.next);
        // If the address is in an alias domain, the first level of the expansion only maps it to the main domain. That level does not
        // count as following an alias.
        let is_via_alias_domain =
            self.in_main_domain(address).is_some() && self.find_untagged(address).is_none();

        for depth in first_depth..=MAX_ALIAS_DEPTH {
            for address in &level {
                // If an alias such as `logcheck` points to root, its mail must go to the people chosen to receive root's mail, not to a
                // catch-all. So find out whether the addresses at this depth are targets of an alias, and were not merely mapped from
                // an alias domain.
                let is_target = depth > usize::from(is_via_alias_domain) && !found.skips_catch_alls;
                if is_target && let Some(root) = self.root_instead_of_catch_all(address) {
                    found.others.push(self.route_to_root(&root));
                    continue;
                }

                let elsewhere = self.follow_one_step(tenant, address, &mut found);
                match elsewhere {
                    Some(resolution) if depth == 0 => return resolution,
                    // Drop an address that came from an alias domain and would have to be relayed. Otherwise outside senders could
                    // use the alias domain to reach addresses that they may not send to directly.
                    Some(Resolution::Foreign) if is_via_alias_domain && depth == 1 => {}
                    Some(_) => {
                        if let Some(domain) = address.domain().name() {
                            found
                                .others
                                .push((address.clone(), Route::Remote(domain.clone())));
                        }
                    }
                    None => {}
                }

                if found.accounts.len() + found.others.len() + found.next.len() > MAX_ROUTES_PER_ADDRESS {
                    return Resolution::AliasLoop;
                }
            }

            if found.next.is_empty() {
                return self.build_resolution(tenant, address, found.accounts, found.others);
            }
            level = std::mem::take(&mut found.next);
            level.sort_unstable();
            level.dedup();
        }
        Resolution::AliasLoop
    }

    /// Follows an address one step, to its [owner](Self::owner) or else to the catch-all, and adds the result to `found`.
    ///
    /// Returns `Some` only if the domain's accounts are split between two servers, and the address is on the other one:
    /// [`Resolution::Relay`] if anybody may send to the address, and [`Resolution::Foreign`] if only clients that may relay can.
    fn follow_one_step(
        &self,
        tenant: TenantId,
        address: &EmailAddress,
        found: &mut Expansion,
    ) -> Option<Resolution> {
        if self.is_implied_root_address(address) {
            // Do not route the mail to root if the receivers of root's mail are what is being resolved (`skips_catch_alls` is set
            // then). That would be a loop.
            if !found.skips_catch_alls {
                found.others.push(self.route_to_root(address));
            }
            return None;
        }
        if found.skips_catch_alls
            && (self.needs_catch_all(address) || self.is_root_matched_only_by_wildcard(address))
        {
            return None;
        }

        let Some(domain) = self.domain_in_tenant(tenant, address) else {
            found.others.extend(
                self.route_outside_tenant(address)
                    .map(|route| (address.clone(), route)),
            );
            return None;
        };

        // Only the store knows who owns a masked address, so the queue looks the owner up later. No wildcard alias or catch-all
        // gets the mail of a masked address.
        if self.tenant_of_mask(address).is_some() {
            found.others.push((address.clone(), Route::Tenant(tenant)));
            return None;
        }

        let name = address.domain().name()?;
        let is_split = self.split_domains.contains(name);

        // For an address in an alias domain, accept only an owner in that domain itself. An owner in the main domain is found by the
        // next step of the expansion, which also applies the main domain's route.
        match self
            .owner(address)
            .filter(|(owned, _)| owned.domain() == address.domain())
        {
            Some((_, AddressOwner::Account(account))) => {
                self.add_receivers(*account, &mut found.accounts, &mut found.next)
            }
            Some((own, AddressOwner::Alias(targets))) => match targets.as_slice() {
                [] => found.others.push((address.clone(), Route::Discard)),
                // An alias that points only to itself stands for a recipient on the other server of a domain whose accounts are split
                // between two servers. The command `domain recipients` creates such aliases.
                [only] if is_split && only.lookup_key() == own.lookup_key() => {
                    return Some(Resolution::Relay);
                }
                _ => found.next.extend(targets.iter().cloned()),
            },
            // Use the list's address without the tag, so that a message sent to several tags is posted only once.
            Some((own, AddressOwner::List(_))) if ListMailKind::of(address) == ListMailKind::Post => {
                found.others.push((own, Route::List));
            }
            Some((_, AddressOwner::List(_))) => found.others.push((address.clone(), Route::List)),
            None => {
                // Skip a catch-all whose address was deleted: that address would fall to the catch-all again, in an endless loop.
                let catch_all = domain.catch_all.as_ref();
                let catch_all = catch_all
                    .filter(|catch_all| !found.skips_catch_alls && self.may_exist(tenant, catch_all));
                if let Some(next) = self.in_main_domain(address).or_else(|| catch_all.cloned()) {
                    found.next.push(next);
                } else if is_split && self.unreadable == 0 {
                    let is_open = self.routed.contains_key(name);
                    return Some(if is_open {
                        Resolution::Relay
                    } else {
                        Resolution::Foreign
                    });
                }
            }
        }
        None
    }

    /// Whether an address is in a local domain of any tenant, and only a catch-all or the wildcard alias `*` could take its mail.
    pub(super) fn needs_catch_all(&self, address: &EmailAddress) -> bool {
        let Some(name) = address
            .domain()
            .name()
            .filter(|name| self.domains.contains_key(*name))
        else {
            return false;
        };
        let is_on_other_server = self.split_domains.contains(name) && self.owner(address).is_none();
        !self.is_owned(address) && !is_on_other_server && self.tenant_of_mask(address).is_none()
    }

    /// Builds the result of an expansion: removes duplicates, and drops the accounts that refuse mail.
    pub(super) fn build_resolution(
        &self,
        tenant: TenantId,
        address: &EmailAddress,
        mut accounts: Vec<AccountId>,
        mut others: Routes,
    ) -> Resolution {
        accounts.sort_unstable();
        accounts.dedup();
        others.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        others.dedup();

        // An address counts as unknown only if it leads to no recipient at all. An account whose record is damaged still counts as a
        // recipient: its mail is accepted, and waits in the queue.
        if accounts.is_empty() && others.is_empty() {
            return match self.unreadable {
                0 => Resolution::Unknown,
                _ => Resolution::Unreadable,
            };
        }
        if self.plan(tenant).is_some_and(|plan| plan.status().refuses_mail()) {
            return Resolution::Refused;
        }

        accounts.retain(|account| !self.refuses_mail(*account));
        let accounts = accounts.into_iter();
        let mut routes: Routes = accounts
            .map(|account| (address.clone(), Route::Local(account)))
            .collect();
        routes.append(&mut others);

        if routes.is_empty() {
            return Resolution::Refused;
        }
        Resolution::Local(tenant, routes)
    }

    /// The delivery route to an alias target that belongs to another tenant or another server. `None` for an address literal.
    fn route_outside_tenant(&self, address: &EmailAddress) -> Option<Route> {
        let name = address.domain().name()?;
        Some(match (self.routed.get(name), self.domains.get(name)) {
            (Some(true), _) => Route::Discard,
            (_, Some(domain)) => Route::Tenant(domain.tenant),
            (_, None) => Route::Remote(name.clone()),
        })
    }

    fn refuses_mail(&self, account: AccountId) -> bool {
        let suspended = self.accounts.get(&account).and_then(|account| account.suspended);
        suspended.is_some_and(|suspension| suspension.refuses_mail)
    }

    /// Whether an address exists in the directory, or is outside the tenant and so cannot be checked.
    fn may_exist(&self, tenant: TenantId, address: &EmailAddress) -> bool {
        self.domain_in_tenant(tenant, address).is_none() || self.addresses.contains_key(&address.lookup_key())
    }
}
