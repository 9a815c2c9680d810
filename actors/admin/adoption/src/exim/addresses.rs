//! Domains, aliases, forwards and catch-alls, from where Exim has said that each candidate goes.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use super::{Exim, candidates::Domain, parts, routing::Effect};
use crate::{
    dovecot::User,
    mta::{Destination, KnownAddresses},
    plan::{ItemId, Plan, Verdict},
    routing::{plan_alias, plan_catch_all},
    step::Step,
};

/// The users of Dovecot.
pub(super) struct Accounts {
    pub(super) addresses: BTreeSet<String>,
    /// The address of each login, in lower case.
    by_login: BTreeMap<String, String>,
}

impl Accounts {
    pub(super) fn new(users: &[User]) -> Self {
        Self {
            addresses: users.iter().map(|user| user.address.clone()).collect(),
            by_login: users
                .iter()
                .map(|user| (user.login.to_lowercase(), user.address.clone()))
                .collect(),
        }
    }

    pub(super) fn in_domain<'a>(&'a self, domain: &'a str) -> impl Iterator<Item = &'a String> {
        self.addresses
            .iter()
            .filter(move |address| parts(address).1 == domain)
    }

    /// The logins that have no domain.
    pub(super) fn short_logins(&self) -> impl Iterator<Item = &str> {
        self.by_login
            .keys()
            .map(String::as_str)
            .filter(|login| !login.contains('@'))
    }

    /// The address of the account that has a mailbox.
    pub(super) fn owner(&self, destination: &Destination) -> Option<&String> {
        match destination {
            Destination::Mailbox(name) => self.addresses.get(name).or(self.by_login.get(name)),
            Destination::SystemMailbox(user) => self.by_login.get(user),
            _ => None,
        }
    }
}

/// The address of each user, by the path of the INBOX. A path that several users have belongs to none of them.
pub(super) fn inboxes(users: &[User]) -> BTreeMap<PathBuf, String> {
    let mut owners = BTreeMap::<PathBuf, Vec<&str>>::new();
    for user in users {
        if let Some(path) = user.inbox_path() {
            owners.entry(path).or_default().push(&user.address);
        }
    }

    let mut inboxes = BTreeMap::new();
    for (path, addresses) in owners {
        if let [address] = addresses[..] {
            inboxes.insert(path, address.to_owned());
        }
    }
    inboxes
}

/// What Exim does with the mail of an address, without following aliases of aliases.
#[derive(Default, PartialEq, Eq)]
struct Handling {
    /// The addresses that the mail goes to. The address itself is among them if it has a mailbox.
    targets: BTreeSet<String>,
    /// The pipes and files that the mail is delivered to.
    commands: BTreeSet<String>,
    discards: bool,
    /// Whether the address's mail goes to a mailbox or a server that no alias can express. The later comparison of the old and the new
    /// server reports that.
    goes_elsewhere: bool,
    /// Why Exim cannot tell now.
    doubt: Option<String>,
}

impl Handling {
    /// Removes each target to which another target account forwards anyway, because it would get the mail twice.
    fn drop_forwarded(&mut self, address: &str, targets_of_accounts: &BTreeMap<String, BTreeSet<String>>) {
        for account in self.targets.clone() {
            if account != address
                && self.targets.contains(&account)
                && let Some(forwarded) = targets_of_accounts.get(&account)
            {
                self.targets
                    .retain(|target| *target == account || target == address || !forwarded.contains(target));
            }
        }
    }
}

impl Exim {
    /// Plans the domains, aliases and forwards. Returns the addresses that exist, and an unknown one of each domain.
    pub(super) fn plan_addresses(
        &self,
        plan: &mut Plan,
        domains: &[&Domain],
        accounts: &Accounts,
    ) -> KnownAddresses {
        let names = BTreeSet::from_iter(domains.iter().map(|domain| domain.name.as_str()));
        let mut known = accounts.addresses.clone();

        let mut targets_of_accounts = BTreeMap::new();
        for domain in domains {
            for account in accounts.in_domain(&domain.name) {
                let handling = self.handling(domain, account, accounts, &names);
                targets_of_accounts.insert(account.clone(), handling.targets);
            }
        }

        for domain in domains {
            let unknown = domain.unknown_address();
            let of_unknown = self.handling(domain, &unknown, accounts, &names);
            let alias_of = plan_domain(plan, domain, &of_unknown, &names);

            for address in domain
                .trace
                .deliveries
                .keys()
                .filter(|address| **address != unknown)
            {
                let mut handling = self.handling(domain, address, accounts, &names);
                let is_named = domain.listed.contains(address) || accounts.addresses.contains(address);
                let twin = alias_of.as_ref().map(|of| format!("{}@{of}", parts(address).0));
                let mut steps = domain.deliveries(address).iter().map(|it| it.first_step(address));

                if twin.is_some() && steps.all(|step| step == twin.as_deref()) {
                    if handling != Handling::default() {
                        known.insert(address.clone());
                    }
                } else if is_named || handling != of_unknown && handling != Handling::default() {
                    handling.drop_forwarded(address, &targets_of_accounts);
                    plan_address(plan, address, handling, accounts);
                    known.insert(address.clone());
                }
            }
            // The new server takes mail for a postmaster even if Exim has none, and the plan must say who then gets it.
            known.extend([unknown, format!("postmaster@{}", domain.name)]);
        }
        known
    }

    fn handling(
        &self,
        domain: &Domain,
        address: &str,
        accounts: &Accounts,
        domains: &BTreeSet<&str>,
    ) -> Handling {
        let mut handling = Handling::default();
        for delivery in domain.deliveries(address) {
            let effect = self.effect(delivery);
            let next = delivery.first_step(address);
            let is_last_step = next.is_none_or(|next| next == delivery.address);

            match (next, effect) {
                (_, Effect::Bounces | Effect::Replies | Effect::RepliesFrom(_) | Effect::RepliesByFilter) => {
                }
                (_, Effect::Reaches(Destination::Command(command))) => {
                    handling.commands.insert(command);
                }
                // A name such as localhost is no domain here, so a mailbox is called by the address of its account.
                (_, Effect::Reaches(mailbox))
                    if is_last_step
                        && next.is_none_or(|next| !domains.contains(parts(next).1))
                        && let Some(owner) = accounts.owner(&mailbox) =>
                {
                    handling.targets.insert(owner.clone());
                }
                (Some(next), _) => {
                    handling.targets.insert(next.to_owned());
                }
                (None, Effect::Reaches(Destination::Discarded)) => handling.discards = true,
                (None, Effect::Reaches(_)) => handling.goes_elsewhere = true,
                (None, Effect::Unknown(reason)) => handling.doubt = Some(reason),
            }
        }

        // Hosting panels end an alias's list with a delivery to nowhere, which discards nothing if there are other targets.
        handling.discards &= handling.targets.is_empty() && handling.commands.is_empty();
        handling
    }
}

/// Plans one domain. Returns the domain whose addresses this one shares, if there is one.
fn plan_domain(
    plan: &mut Plan,
    domain: &Domain,
    of_unknown: &Handling,
    domains: &BTreeSet<&str>,
) -> Option<String> {
    let name = domain.name.clone();
    let item = plan.kept(format!("domain:{name}"), "a local domain");
    plan.step(item, Step::Domain { domain: name.clone() });

    // Detect an alias domain by the first address to which Exim rewrites an unknown address. The final targets would not show it, because
    // the mail may bounce in the other domain.
    let unknown = domain.unknown_address();
    let steps = domain
        .deliveries(&unknown)
        .iter()
        .filter_map(|delivery| delivery.first_step(&unknown));
    let twin = steps
        .map(parts)
        .find(|(local_part, of)| *local_part == parts(&unknown).0 && domains.contains(of));
    if let Some((_, of)) = twin {
        plan.amend(item, Verdict::Kept, &format!("an alias domain of {of}"));
        plan.step(
            item,
            Step::AliasDomain {
                domain: name,
                of: of.to_owned(),
            },
        );
        return Some(of.to_owned());
    }

    let subject = format!("mail for unknown addresses in {name}");
    if let Some(reason) = &of_unknown.doubt {
        let detail = format!(
            "Exim cannot tell now where {subject} goes ({reason}), so aliases may be missing; mend that in Exim"
        );
        plan.impossible(format!("catch-all:{name}"), detail);
    }

    let targets = Vec::from_iter(of_unknown.targets.iter().cloned());
    if !targets.is_empty() || of_unknown.discards || !of_unknown.commands.is_empty() {
        let item = add_item(plan, format!("catch-all:{name}"), &subject, of_unknown);
        if !targets.is_empty() || of_unknown.discards {
            plan_catch_all(plan, item, name, targets);
        }
    }
    None
}

fn plan_address(plan: &mut Plan, address: &str, handling: Handling, accounts: &Accounts) {
    let name = format!("alias:{address}");
    if let Some(reason) = &handling.doubt {
        let detail = format!(
            "Exim cannot tell now where mail for {address} goes ({reason}), so its alias or forward is missing; mend that in Exim, or use alias add"
        );
        plan.impossible(name, detail);
        return;
    }

    let has_alias = handling.discards || handling.targets.iter().any(|target| target != address);
    if !has_alias && handling.commands.is_empty() {
        return;
    }

    let item = add_item(plan, name, &format!("mail for {address}"), &handling);
    // Mail for an address that only leads to a command must be refused, not discarded.
    if has_alias {
        let targets = handling.targets.into_iter().collect();
        plan_alias(plan, &accounts.addresses, item, address.to_owned(), targets);
    }
}

fn add_item(plan: &mut Plan, name: String, subject: &str, handling: &Handling) -> ItemId {
    let list = |texts: &BTreeSet<String>| Vec::from_iter(texts.iter().map(String::as_str)).join(", ");
    if !handling.commands.is_empty() {
        let detail = format!(
            "{subject} is no longer given to {}; use a webhook, or a route of the kind lmtp or maildir",
            list(&handling.commands)
        );
        plan.impossible(name, detail)
    } else if handling.discards {
        plan.kept(name, format!("{subject} is discarded"))
    } else {
        plan.kept(name, format!("{subject} goes to {}", list(&handling.targets)))
    }
}
