//! Domains, virtual aliases, catch-alls, `/etc/aliases` and copies by `recipient_bcc_maps`.
//!
//! What the tables show is only a proposal. `crate::routing` asks Postfix about each address, and corrects the plan.

use std::collections::BTreeMap;

use super::{
    Postfix, Site,
    address_list::targets_in,
    domain_of,
    homes::Home,
    is_localhost, local_of,
    maps::{MapEntry, logical_lines},
    pattern::pattern,
};
use crate::{
    plan::{ItemId, Plan, Verdict},
    routing::{plan_alias, plan_catch_all},
    step::Step,
};

/// How deeply the `:include:` files of one alias may be nested.
const MAX_INCLUDES: usize = 10;

/// Where the mail of each address goes, with the item of the line that says so. The first line for an address decides.
type Aliases = BTreeMap<String, (ItemId, Vec<String>)>;

/// What a value of `/etc/aliases` names.
#[derive(Default)]
struct LocalTargets {
    addresses: Vec<String>,
    /// Commands and files.
    others: Vec<String>,
    has_include: bool,
}

impl Postfix {
    pub(super) fn plan_addresses(&self, plan: &mut Plan, site: &mut Site<'_>, homes: &[Home]) {
        self.plan_domains(plan, site);

        let mut aliases = Aliases::new();
        let mut catch_alls = Aliases::new();
        for entry in self.entries(plan, "virtual_alias_maps") {
            self.plan_virtual(plan, site, &entry, &mut aliases, &mut catch_alls);
        }
        let is_internal =
            self.host.is_container() && self.local_domains.iter().all(|domain| is_localhost(domain));
        for entry in self.entries(plan, "alias_maps") {
            let address = format!("{}@{}", entry.key, self.home);
            if is_internal
                && !aliases
                    .values()
                    .chain(catch_alls.values())
                    .any(|(_, targets)| targets.contains(&address))
            {
                plan.not_needed(
                    format!("aliases:{}", entry.key),
                    "it is for the programs in the container",
                );
                continue;
            }
            self.plan_local(plan, site, format!("aliases:{}", entry.key), &entry, &mut aliases);
        }
        for home in homes {
            let name = format!("forward:{}/.forward", home.user);
            match home.forward(&self.host) {
                Ok(None) => {}
                Ok(Some(value)) => self.plan_local(
                    plan,
                    site,
                    name,
                    &MapEntry {
                        key: home.user.clone(),
                        value,
                        is_pattern: false,
                    },
                    &mut aliases,
                ),
                Err(error) => {
                    plan.impossible(name, format!("{error}; use forwarding set"));
                }
            }
        }
        self.plan_copies(plan, site, &mut aliases);
        self.plan_mailboxes(plan, site, &aliases);

        let mut other_names = site.other_names.clone();
        other_names.retain(|name, _| !aliases.contains_key(name));
        for target in aliases
            .values_mut()
            .chain(catch_alls.values_mut())
            .flat_map(|(_, targets)| targets)
        {
            if let Some(account) = other_names.get(target) {
                target.clone_from(account);
            }
        }
        leave_out_forwarded(site, &mut aliases);

        site.known
            .extend(aliases.keys().filter(|address| !address.contains('*')).cloned());
        for (address, (item, targets)) in aliases {
            plan_alias(plan, &site.accounts, item, address, targets);
        }
        for (domain, (item, targets)) in catch_alls {
            plan_catch_all(plan, item, domain, targets);
        }

        // Also test an unknown address in each domain, and an address with a tag.
        site.known.extend(
            site.domains
                .iter()
                .map(|domain| format!("no-such-address@{domain}")),
        );
        if let (Some(first), Some(separator)) = (
            site.accounts.first(),
            self.get("recipient_delimiter").chars().next(),
        ) {
            site.known
                .insert(format!("{}{separator}tag@{}", local_of(first), domain_of(first)));
        }
    }

    fn plan_domains(&self, plan: &mut Plan, site: &mut Site<'_>) {
        for parameter in [
            "virtual_mailbox_domains",
            "virtual_alias_domains",
            "mydestination",
        ] {
            let domains = match self.list(parameter) {
                Ok(domains) => domains,
                Err(why) => {
                    plan.impossible(format!("domains:{parameter}"), why);
                    continue;
                }
            };
            // A name without a dot in the map of aliases is a user.
            for domain in domains
                .into_iter()
                .filter(|domain| domain.contains('.') && !domain.starts_with('[') && !is_localhost(domain))
            {
                let item = plan.kept(
                    format!("domain:{domain}"),
                    format!("a local domain, from {parameter}"),
                );
                plan.step(
                    item,
                    Step::Domain {
                        domain: domain.clone(),
                    },
                );
                if parameter == "mydestination" && domain != self.home {
                    plan.step(
                        item,
                        Step::AliasDomain {
                            domain: domain.clone(),
                            of: self.home.clone(),
                        },
                    );
                }
                site.domains.insert(domain);
            }
        }
    }

    fn plan_virtual(
        &self,
        plan: &mut Plan,
        site: &mut Site<'_>,
        entry: &MapEntry,
        aliases: &mut Aliases,
        catch_alls: &mut Aliases,
    ) {
        let name = format!("virtual:{}", entry.key);
        let targets = self.targets(&entry.value);
        let detail = format!("goes to {}", targets.join(", "));

        if entry.is_pattern {
            let Some(found) = pattern(&entry.key).filter(|_| !entry.value.contains('$')) else {
                plan.impossible(
                    name,
                    "an alias has only * for any text, in one domain; add such aliases with alias add",
                );
                return;
            };
            let item = plan.kept(name, format!("{} {detail}", found.alias));
            if !found.is_exact {
                plan.amend(
                    item,
                    Verdict::Changed,
                    "* stands for any text, so it matches more addresses",
                );
            }
            site.known.insert(found.example);
            aliases.entry(found.alias).or_insert((item, targets));
        } else if let Some(domain) = entry.key.strip_prefix('@') {
            if let Some(of) = entry.value.strip_prefix('@').map(str::to_lowercase) {
                let item = plan.kept(
                    name,
                    format!("an alias domain of {of}; unknown addresses are refused at once"),
                );
                let theirs = site.accounts.iter().filter(|account| domain_of(account) == of);
                site.known.extend(Vec::from_iter(
                    theirs.map(|account| format!("{}@{domain}", local_of(account))),
                ));
                return plan.step(
                    item,
                    Step::AliasDomain {
                        domain: domain.to_owned(),
                        of,
                    },
                );
            }
            let item = plan.kept(name, format!("the catch-all {detail}"));
            catch_alls.entry(domain.to_owned()).or_insert((item, targets));
        } else if entry.key.contains('@') || !site.domains.contains(&entry.key) {
            // A key without a domain is a user of the machine.
            let address = if entry.key.contains('@') {
                self.address(&entry.key)
            } else {
                format!("{}@{}", entry.key, self.home)
            };
            let item = plan.kept(name, detail);
            self.add_home(plan, site, item, &address);
            aliases.entry(address).or_insert((item, targets));
        }
    }

    /// Plans the machine's own name as a local domain if `address` is in it, even if only `localhost` is in `mydestination`.
    fn add_home(&self, plan: &mut Plan, site: &mut Site<'_>, item: ItemId, address: &str) {
        if domain_of(address) == self.home && site.domains.insert(self.home.clone()) {
            plan.step(
                item,
                Step::Domain {
                    domain: self.home.clone(),
                },
            );
        }
    }

    fn plan_local(
        &self,
        plan: &mut Plan,
        site: &mut Site<'_>,
        name: String,
        entry: &MapEntry,
        aliases: &mut Aliases,
    ) {
        if self.local_domains.is_empty() {
            plan.not_needed(name, "without mydestination, Postfix did not use it");
            return;
        }
        let address = format!("{}@{}", entry.key, self.home);
        let found = match self.local_targets(&entry.value) {
            Ok(found) if !entry.is_pattern => found,
            Ok(_) => {
                plan.impossible(name, "add it as an alias with *, with alias add");
                return;
            }
            Err(why) => {
                plan.impossible(name, why);
                return;
            }
        };

        site.known.insert(address.clone());
        let item = match found.addresses.as_slice() {
            [] => plan.kept(name, format!("{address} discards its mail")),
            targets => plan.kept(name, format!("{address} goes to {}", targets.join(", "))),
        };
        if found.has_include {
            plan.amend(
                item,
                Verdict::Changed,
                "its file is no longer read; use alias member add",
            );
        }
        if let Some(other) = found.others.first() {
            let remedy = format!(
                "mail is not given to {other}; use a webhook, or a route of the kind lmtp or maildir"
            );
            plan.amend(item, Verdict::NotPossible, &remedy);
        }
        // Mail for an alias that only leads to a command must be refused, not discarded.
        if !found.addresses.is_empty() || found.others.is_empty() {
            self.add_home(plan, site, item, &address);
            match aliases.get_mut(&address) {
                // A virtual alias that names itself has passed the mail on to this local alias.
                Some((_, targets)) if targets.contains(&address) => {
                    targets.retain(|target| *target != address);
                    targets.extend(found.addresses);
                }
                Some(_) => {}
                None => drop(aliases.insert(address, (item, found.addresses))),
            }
        }
    }

    fn local_targets(&self, value: &str) -> Result<LocalTargets, String> {
        let mut found = LocalTargets::default();
        let mut waiting = Vec::from_iter(targets_in(value).into_iter().rev().map(|word| (word, 0)));
        while let Some((word, depth)) = waiting.pop() {
            let word = word.trim_matches('"');
            if let Some(file) = word.strip_prefix(":include:") {
                if depth == MAX_INCLUDES {
                    return Err(format!("{file} includes itself"));
                }
                found.has_include = true;
                let listed = logical_lines(&self.read_text(file)?).join(",");
                waiting.extend(
                    targets_in(&listed)
                        .into_iter()
                        .rev()
                        .map(|word| (word, depth + 1)),
                );
            } else if word.starts_with(['|', '/']) {
                if word != "/dev/null" {
                    found.others.push(word.to_owned());
                }
            } else {
                // A backslash means the mailbox, whatever aliases there are.
                let address = self.address(word.trim_start_matches('\\'));
                found
                    .addresses
                    .extend(Some(address).filter(|address| !found.addresses.contains(address)));
            }
        }
        Ok(found)
    }

    fn plan_copies(&self, plan: &mut Plan, site: &Site<'_>, aliases: &mut Aliases) {
        for entry in self.entries(plan, "recipient_bcc_maps") {
            let name = format!("recipient_bcc:{}", entry.key);
            let address = self.address(&entry.key);
            if entry.is_pattern || !site.accounts.contains(&address) && !aliases.contains_key(&address) {
                plan.impossible(
                    name,
                    "only an account or an alias can have a copy; archive copy sends one of all mail",
                );
                continue;
            }

            let item = plan.changed(
                name,
                format!("{} is a further target of the address", entry.value),
            );
            let (_, targets) = aliases
                .entry(address.clone())
                .or_insert_with(|| (item, vec![address]));
            targets.push(self.address(&entry.value));
        }
    }

    /// Plans the entries of `virtual_mailbox_maps`. On the old site, mail for a mailbox that Dovecot does not know has bounced.
    fn plan_mailboxes(&self, plan: &mut Plan, site: &mut Site<'_>, aliases: &Aliases) {
        for entry in self
            .entries(plan, "virtual_mailbox_maps")
            .into_iter()
            .filter(|entry| entry.key.contains('@'))
        {
            let name = format!("mailbox:{}", entry.key);
            if site.accounts.contains(&entry.key) {
                plan.kept(name, "an account");
            } else if aliases.contains_key(&entry.key) {
                plan.kept(name, "an alias");
            } else if entry.is_pattern || entry.key.starts_with('@') {
                plan.changed(name, "only the addresses of accounts and aliases are accepted");
            } else {
                plan.impossible(
                    name,
                    "Dovecot has no such user; name it in --logins FILE if it has mail",
                );
                site.known.insert(entry.key);
            }
        }
    }
}

/// Removes alias targets that would get the mail twice. Postfix makes only one copy for a target that an alias names, and that a
/// forwarding of another target names too.
fn leave_out_forwarded(site: &Site<'_>, aliases: &mut Aliases) {
    let mut forwardings = aliases.clone();
    forwardings.retain(|address, _| site.accounts.contains(address));

    for (_, (_, targets)) in aliases
        .iter_mut()
        .filter(|(address, _)| !site.accounts.contains(*address))
    {
        let forwarded = Vec::from_iter(
            targets
                .iter()
                .filter_map(|target| forwardings.get(target))
                .flat_map(|(_, targets)| targets),
        );
        targets.retain(|target| site.accounts.contains(target) || !forwarded.contains(&target));
    }
}
