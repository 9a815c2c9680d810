//! Finds where mail for an address goes: through aliases, groups, alias domains, catch-all addresses and the rules for postmaster and root.
//!
//! RFC 5321 §4.5.1 demands a postmaster, and administrators forget to create one, as they would forget a setting. The
//! last resort is the oldest account, because whoever set up the tenant has made that first.

use message::{AccountId, Domain, DomainName, EmailAddress, LocalPart, TenantId, list::ListMailKind};
use store::{
    command::DEFAULT_TENANT,
    record::{
        directory::AddressOwner,
        spool::{MAX_RECIPIENTS, Route},
    },
};

use super::{AccountSet, DirectorySnapshot, incomplete::Certainty, parts::Part};

/// The longest chain of aliases.
const MAX_ALIAS_DEPTH: usize = 8;

/// The number of accounts and other addresses that an alias may lead to.
pub(super) const MAX_ROUTES_PER_ADDRESS: usize = 100_000;

/// The addresses to which an address leads, which is its own unless it is an alias, and the ways there.
pub type Routes = Vec<(EmailAddress, Route)>;

/// Where mail for an address goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resolution {
    /// It belongs to a tenant, and goes to these addresses, at least one: to accounts, other tenants and other servers.
    Local(TenantId, Routes),
    /// It is discarded by a route of the configuration.
    Discard,
    /// To another server: the configuration lets everybody send to the domain, or the address is known to be there.
    Relay,
    /// The domain is local, but has no such address.
    Unknown,
    /// All accounts are suspended and refuse their mail.
    Refused,
    /// The domain is not local, or its route leads to another server for the addresses that are not here.
    Foreign,
    /// The aliases form a loop, or lead to too many addresses.
    AliasLoop,
    /// There is no such address in what can be read of the directory, but a part of it cannot be read or is not loaded yet.
    Unreadable,
}

/// What an address has led to so far.
#[derive(Default)]
struct Expansion {
    accounts: Vec<AccountId>,
    others: Routes,
    /// Addresses that are still to be looked up.
    next: Vec<EmailAddress>,
    /// Set for the mail of root: an address leads nowhere unless it has an owner or is on another server.
    skips_catch_alls: bool,
}

impl DirectorySnapshot {
    /// Where mail for an address goes: to no more recipients than a message can have.
    pub fn resolve(&self, address: &EmailAddress) -> Resolution {
        if let Some((whole, part)) = Part::of(address)
            && self.has_members(&whole)
            && let Resolution::Local(tenant, mut routes) = self.resolve_whole(&whole)
        {
            part.select(&mut routes);
            return match routes.len() {
                0 => Resolution::Discard,
                1..=MAX_RECIPIENTS => Resolution::Local(tenant, routes),
                _ => Resolution::AliasLoop,
            };
        }

        match self.resolve_whole(address) {
            Resolution::Local(tenant, routes) if routes.len() > MAX_RECIPIENTS => {
                let Some(parts) = Part::addresses(address, routes.len()) else {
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

    /// Whether an address is not that of one account or list, whose tags are its own.
    fn has_members(&self, address: &EmailAddress) -> bool {
        match self.find_untagged(address) {
            Some((_, AddressOwner::Account(account))) => self.group(*account).is_some(),
            Some((_, AddressOwner::List(_))) => false,
            Some((_, AddressOwner::Alias(_))) | None => true,
        }
    }

    /// Like [`Self::resolve`], with all recipients, however many there are.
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
                    && self.certainty_of_address(address) != Certainty::Certain =>
            {
                Resolution::Unreadable
            }
            (_, Some(domain)) => self.expand(domain.tenant, address),
            (Some(false), None) => Resolution::Relay,
            (None, None) => Resolution::Foreign,
        };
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

    /// Who gets mail for a postmaster without an address: the postmaster of another domain of the tenant, else its oldest account,
    /// else those of the default tenant. RFC 5321 §4.5.1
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

    /// Whether somebody gets mail for the postmaster of this server.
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

    /// Follows aliases level by level, so that a loop ends at the depth limit. `address` itself has the depth 0.
    fn expand_from(
        &self,
        tenant: TenantId,
        address: &EmailAddress,
        mut found: Expansion,
        first_depth: usize,
    ) -> Resolution {
        let mut level = std::mem::take(&mut found.next);
        let is_renamed = self.in_main_domain(address).is_some() && self.find_untagged(address).is_none();

        for depth in first_depth..=MAX_ALIAS_DEPTH {
            for address in &level {
                // An alias such as `logcheck` that names root must not end in a catch-all. An alias domain only renames.
                let is_target = depth > usize::from(is_renamed) && !found.skips_catch_alls;
                if is_target && let Some(root) = self.root_instead_of_catch_all(address) {
                    found.others.push(self.route_to_root(&root));
                    continue;
                }

                let elsewhere = self.follow(tenant, address, &mut found);
                match elsewhere {
                    Some(resolution) if depth == 0 => return resolution,
                    // Through an alias domain, strangers would reach addresses that they cannot reach directly.
                    Some(Resolution::Foreign) if is_renamed && depth == 1 => {}
                    Some(_) => found.others.extend(
                        address
                            .domain()
                            .name()
                            .map(|it| (address.clone(), Route::Remote(it.clone()))),
                    ),
                    None => {}
                }
                if found.accounts.len() + found.others.len() + found.next.len() > MAX_ROUTES_PER_ADDRESS {
                    return Resolution::AliasLoop;
                }
            }

            if found.next.is_empty() {
                return self.resolution(tenant, address, found.accounts, found.others);
            }
            level = std::mem::take(&mut found.next);
            level.sort_unstable();
            level.dedup();
        }
        Resolution::AliasLoop
    }

    /// Takes one step, to the [owner](Self::owner) of an address or else to the catch-all.
    /// Returns who may send to it, if it is on the other server of a split domain.
    fn follow(&self, tenant: TenantId, address: &EmailAddress, found: &mut Expansion) -> Option<Resolution> {
        if self.is_implied_root_address(address) {
            // The mail of root itself must not come back to root.
            if !found.skips_catch_alls {
                found.others.push(self.route_to_root(address));
            }
            return None;
        }
        if found.skips_catch_alls && (self.needs_catch_all(address) || self.is_root_by_pattern(address)) {
            return None;
        }

        let Some(domain) = self.own_domain(tenant, address) else {
            found
                .others
                .extend(self.route(address).map(|route| (address.clone(), route)));
            return None;
        };
        // Only the store knows the owner of a mask, so the queue looks it up. No pattern or catch-all gets its mail.
        if self.tenant_of_mask(address).is_some() {
            found.others.push((address.clone(), Route::Tenant(tenant)));
            return None;
        }
        let name = address.domain().name()?;
        let is_split = self.split.contains(name);

        // An owner in the main domain is followed in the next step, with the route of that domain.
        match self
            .owner(address)
            .filter(|(owned, _)| owned.domain() == address.domain())
        {
            Some((_, AddressOwner::Account(account))) => {
                self.add_receivers(*account, &mut found.accounts, &mut found.next)
            }
            Some((own, AddressOwner::Alias(targets))) => match targets.as_slice() {
                [] => found.others.push((address.clone(), Route::Discard)),
                [only] if is_split && only.lookup_key() == own.lookup_key() => {
                    return Some(Resolution::Relay);
                }
                _ => found.next.extend(targets.iter().cloned()),
            },
            // Without its tag, so that a message for several tags is one post.
            Some((own, AddressOwner::List(_))) if ListMailKind::of(address) == ListMailKind::Post => {
                found.others.push((own, Route::List));
            }
            Some((_, AddressOwner::List(_))) => found.others.push((address.clone(), Route::List)),
            None => {
                // A catch-all address that was deleted would be replaced by itself again and again.
                let catch_all = domain.catch_all.as_ref();
                let catch_all = catch_all.filter(|it| !found.skips_catch_alls && self.may_exist(tenant, it));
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

    /// Whether an address is in a local domain of any tenant, where only a catch-all or the alias `*` could take its mail.
    pub(super) fn needs_catch_all(&self, address: &EmailAddress) -> bool {
        let Some(name) = address
            .domain()
            .name()
            .filter(|name| self.domains.contains_key(*name))
        else {
            return false;
        };
        let is_on_other_server = self.split.contains(name) && self.owner(address).is_none();
        !self.is_owned(address) && !is_on_other_server && self.tenant_of_mask(address).is_none()
    }

    pub(super) fn resolution(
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
        // An account whose record is damaged is not in the snapshot. Its mail is accepted and waits in the queue.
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
        match routes.is_empty() {
            true => Resolution::Refused,
            false => Resolution::Local(tenant, routes),
        }
    }

    /// How mail gets to an address outside of the tenant; `None` for an address literal.
    fn route(&self, address: &EmailAddress) -> Option<Route> {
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

    /// Whether an address has an owner, or is outside of the tenant.
    fn may_exist(&self, tenant: TenantId, address: &EmailAddress) -> bool {
        self.own_domain(tenant, address).is_none() || self.addresses.contains_key(&address.lookup_key())
    }
}
