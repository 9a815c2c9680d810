//! The steps that make an address lead somewhere, and where the steps of a plan would lead an address.
//!
//! The prediction only chooses which steps to correct. Whether they work is seen when the new server is asked.

use std::collections::{BTreeMap, BTreeSet};

use message::address::EmailAddress;

use super::{domain_of, local_of};
use crate::{
    plan::{ItemId, Plan, Verdict},
    settings::SettingValue,
    step::Step,
};

/// Plans that mail for an address goes to these targets. For the address of an account, that is the account's forwarding.
pub(crate) fn plan_alias(
    plan: &mut Plan,
    accounts: &BTreeSet<String>,
    item: ItemId,
    address: String,
    mut targets: Vec<String>,
) {
    let names_itself = targets.contains(&address);
    let mut seen = BTreeSet::from([address.clone()]);
    targets.retain(|target| seen.insert(target.clone()));

    if targets.is_empty() && names_itself {
        return;
    }
    if !accounts.contains(&address) {
        return plan.step(item, Step::Alias { address, targets });
    }
    if targets.is_empty() {
        let detail = format!(
            "mail for {address} was discarded, and would now be kept; give the account a Sieve script with discard"
        );
        return plan.amend(item, Verdict::NotPossible, &detail);
    }

    let to = one_target(plan, item, forwarding_alias(&address), targets);
    let detail = format!(
        "it is the forwarding of the account {address}, which leaves out junk, and which its user can change"
    );
    plan.amend(item, Verdict::Changed, &detail);
    plan.step(
        item,
        Step::Forwarding {
            address,
            to,
            keeps_copy: names_itself,
        },
    );
}

/// Plans that mail for the unknown addresses of a domain goes to these targets.
pub(crate) fn plan_catch_all(plan: &mut Plan, item: ItemId, domain: String, targets: Vec<String>) {
    let address = one_target(plan, item, catch_all_alias(&domain), targets);
    plan.step(item, Step::CatchAll { domain, address });
}

/// The address of the helper alias that lists an account's forwarding targets, if there are several.
pub(super) fn forwarding_alias(account: &str) -> String {
    format!("{}-forwarding@{}", local_of(account), domain_of(account))
}

/// The address of the helper alias that lists the targets of a domain's catch-all, if there are several.
pub(super) fn catch_all_alias(domain: &str) -> String {
    format!("catch-all@{domain}")
}

/// Reduces several targets to one, by planning an alias with this address. A forwarding and a catch-all can have only one target.
fn one_target(plan: &mut Plan, item: ItemId, address: String, targets: Vec<String>) -> String {
    if let [only] = targets.as_slice() {
        return only.clone();
    }

    plan.amend(
        item,
        Verdict::Changed,
        &format!("the new alias {address} has its targets"),
    );
    plan.step(
        item,
        Step::Alias {
            address: address.clone(),
            targets,
        },
    );
    address
}

/// The steps of a plan that decide who gets the mail of an address.
#[derive(Default)]
pub(super) struct PlannedAliases {
    pub(super) accounts: BTreeSet<String>,
    domains: BTreeSet<String>,
    /// The domains whose routing cannot be predicted, because their mail is passed on, or because one of their aliases has a `*`.
    unpredictable_domains: BTreeSet<String>,
    alias_domains: BTreeMap<String, String>,
    /// The targets of aliases, and of accounts that forward. An account that keeps a copy is among its own targets.
    targets: BTreeMap<String, Vec<String>>,
    catch_alls: BTreeMap<String, String>,
    tag_separators: String,
}

impl PlannedAliases {
    pub(super) fn of(plan: &Plan) -> Self {
        let separators = plan
            .settings
            .iter()
            .find_map(|(_, setting)| match &setting.value {
                SettingValue::Plain(value) if setting.path == ["smtp", "tag_separators"] => value.as_str(),
                _ => None,
            });
        let mut aliases = Self {
            tag_separators: separators.unwrap_or("+").to_owned(),
            ..Self::default()
        };

        // Go through the steps in reverse, because of two steps about the same thing only the first is made.
        for (_, step) in plan.steps.iter().rev() {
            aliases.add(step);
        }
        aliases
    }

    pub(super) fn add(&mut self, step: &Step) {
        match step {
            Step::Domain { domain } => {
                self.domains.insert(domain.clone());
            }
            Step::Account { address, .. } => {
                self.accounts.insert(address.clone());
            }
            Step::AliasDomain { domain, of } => {
                self.alias_domains.insert(domain.clone(), of.clone());
            }
            Step::Recipients { domain, .. } => {
                self.unpredictable_domains.insert(domain.clone());
            }
            Step::Alias { address, .. } if address.contains('*') => {
                self.unpredictable_domains.insert(domain_of(address).to_owned());
            }
            Step::Alias { address, targets } => {
                self.targets.insert(address.clone(), targets.clone());
            }
            Step::Forwarding {
                address,
                to,
                keeps_copy,
            } => {
                let mut targets = vec![to.clone()];
                if *keeps_copy {
                    targets.push(address.clone());
                }
                self.targets.insert(address.clone(), targets);
            }
            Step::CatchAll { domain, address } => {
                self.catch_alls.insert(domain.clone(), address.clone());
            }
            _ => {}
        }
    }

    /// Forgets the alias or the forwarding of an address, and returns whether there was one.
    pub(super) fn remove(&mut self, address: &str) -> bool {
        self.targets.remove(address).is_some()
    }

    pub(super) fn domains(&self) -> impl Iterator<Item = &str> {
        self.domains.iter().map(String::as_str)
    }

    pub(super) fn is_local(&self, address: &str) -> bool {
        self.domains.contains(domain_of(address))
    }

    pub(super) fn is_in_alias_domain(&self, address: &str) -> bool {
        self.alias_domains.contains_key(domain_of(address))
    }

    /// Whether an account or an alias has exactly this address.
    pub(super) fn has(&self, address: &str) -> bool {
        self.accounts.contains(address) || self.targets.contains_key(address)
    }

    /// Whether the planned alias or forwarding of an address has a target that is no valid address, because a table was misread. The
    /// server would refuse it.
    pub(super) fn has_malformed_target(&self, address: &str) -> bool {
        let lists = [
            self.targets.get(address),
            self.targets.get(&forwarding_alias(address)),
        ];
        let mut targets = lists.into_iter().flatten().flatten();
        targets.any(|target| target.parse::<EmailAddress>().is_err())
    }

    pub(super) fn untagged(&self, address: &str) -> String {
        let Some((local, domain)) = address.rsplit_once('@') else {
            return address.to_owned();
        };
        let name = local.split(|it| self.tag_separators.contains(it)).next();
        format!("{}@{domain}", name.unwrap_or(local))
    }

    /// The accounts and outside addresses that would get the mail of an address. `None` if only the server can tell.
    pub(super) fn receivers(&self, address: &str) -> Option<BTreeSet<String>> {
        let mut receivers = BTreeSet::new();
        let mut visited = BTreeSet::new();
        let mut waiting = vec![address.to_owned()];

        while let Some(current) = waiting.pop() {
            if !visited.insert(current.clone()) {
                continue;
            }
            let domain = domain_of(&current);
            let untagged = self.untagged(&current);

            if let Some(targets) = self.targets.get(&current) {
                if targets.contains(&current) {
                    receivers.insert(current.clone());
                }
                waiting.extend(targets.iter().cloned());
            } else if self.accounts.contains(&current) || !self.is_local(&current) {
                receivers.insert(current);
            } else if self.has(&untagged) {
                waiting.push(untagged);
            } else if self.unpredictable_domains.contains(domain) {
                return None;
            } else if let Some(of) = self.alias_domains.get(domain) {
                waiting.push(format!("{}@{of}", local_of(&current)));
            } else {
                waiting.extend(self.catch_alls.get(domain).cloned());
            }
        }
        Some(receivers)
    }
}
