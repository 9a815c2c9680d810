//! Makes a plan follow the answers of the old site.
//!
//! The tables of the old site only propose aliases: they show which alias names which other, and the answers do not. Wherever the
//! proposal would lead an address to other people than the old site does, the answer wins.

use std::collections::BTreeSet;

use toml_edit::Value;

use super::{
    Fate, Fates, OldRouting, ROOT_ITEM,
    aliases::{PlannedAliases, catch_all_alias, forwarding_alias, plan_alias, plan_catch_all},
    domain_of, in_words, is_made_up,
};
use crate::{
    plan::{ItemId, Plan, Verdict},
    step::Step,
};

impl OldRouting {
    /// Corrects the aliases, forwardings and catch-alls of a plan, and adds where the mail for root and the postmasters goes.
    pub(crate) fn correct(&self, plan: &mut Plan) {
        let mut aliases = PlannedAliases::of(plan);
        let mut answers = Vec::from_iter(self.reachable());

        // Drop the test results for addresses whose table entries have changed since the test. The switch reads the tables again after
        // the ports have closed.
        answers.retain(|(address, _)| self.of_tables.get(*address) == Some(&aliases.receivers(address)));
        if self.has_root_by_catch_all(&aliases) {
            answers.retain(|(address, _)| self.of_root.as_ref().is_none_or(|(root, _)| root != address));
        }
        self.plan_root(plan, &aliases);

        for fate in answers.iter().flat_map(|(_, fates)| *fates) {
            if let Fate::SystemMailbox(address) = fate
                && !aliases.accounts.contains(address)
            {
                plan_system_mailbox(plan, &mut aliases, address);
            }
        }

        // Correct the addresses that others lead to first, so that those others need no correction of their own. The order is
        // forwardings, catch-alls, short aliases.
        answers.sort_by_key(|(address, fates)| {
            let is_account = aliases.accounts.contains(*address);
            (
                !is_account,
                aliases.is_in_alias_domain(address),
                !is_made_up(address),
                fates.len(),
            )
        });
        for (address, fates) in answers {
            self.correct_address(plan, &mut aliases, address, fates);
        }
        self.plan_postmasters(plan, &mut aliases);
    }

    fn correct_address(&self, plan: &mut Plan, aliases: &mut PlannedAliases, address: &str, fates: &Fates) {
        let Some(receivers) = receivers_of(address, fates, aliases) else {
            return;
        };
        if aliases.receivers(address).is_none_or(|planned| {
            planned == receivers
                && !is_unplanned_discard(address, fates, aliases)
                && !aliases.has_malformed_target(address)
        }) {
            return;
        }
        // Plan an alias outside the local domains only if the old site accepts the address from strangers. The alias makes its domain
        // local, which swallows the mail for all other addresses there.
        let is_public = self
            .of_strangers
            .get(address)
            .is_some_and(|fates| !fates.is_empty());
        if !aliases.is_local(address) && !is_public {
            return;
        }

        // No alias can reach an account without also reaching those to whom the account forwards.
        let forwards_further = |receiver: &String| {
            receiver != address
                && aliases
                    .receivers(receiver)
                    .is_some_and(|all| !all.is_subset(&receivers))
        };
        if receivers.iter().any(forwards_further) {
            return;
        }

        let domain = domain_of(address).to_owned();
        let is_catch_all = is_made_up(address);
        let replaced = remove_steps(plan, aliases, address, is_catch_all);
        let detail = format!("{} {}", self.mta, in_words(fates));
        let item = match replaced {
            Some(item) => {
                plan.amend(
                    item,
                    Verdict::Changed,
                    &format!("but {detail}, and that is taken over"),
                );
                item
            }
            None if is_catch_all => plan.kept(format!("catch-all:{domain}"), detail),
            None => plan.kept(format!("alias:{address}"), detail),
        };

        let first_new_step = plan.steps.len();
        let targets = without_forwarded(address, receivers, aliases);
        plan.step(
            item,
            Step::Domain {
                domain: domain.clone(),
            },
        );
        if is_catch_all {
            plan_catch_all(plan, item, domain, targets);
        } else {
            plan_alias(plan, &aliases.accounts, item, address.to_owned(), targets);
        }
        for (_, step) in plan.steps.iter().skip(first_new_step) {
            aliases.add(step);
        }
    }

    /// Whether root's mail has gone to somebody only because they get all mail for unknown addresses.
    pub(super) fn has_root_by_catch_all(&self, aliases: &PlannedAliases) -> bool {
        self.of_root.as_ref().is_some_and(|(root, fates)| {
            let of_unknown = self
                .of_strangers
                .get(&format!("no-such-address@{}", domain_of(root)));
            !fates.is_empty() && of_unknown == Some(fates) && !aliases.has(root)
        })
    }

    /// Plans who gets root's mail. The output of cron jobs and backups goes to root, so only people who were named for it may get it.
    fn plan_root(&self, plan: &mut Plan, aliases: &PlannedAliases) {
        const REMEDY: &str =
            "it now waits until you name somebody in server.root_mail of the configuration file";
        let Some((_, fates)) = &self.of_root else {
            return;
        };
        // Mail that the old site has sent out to its own host name has reached nobody.
        let arriving = fates
            .iter()
            .filter(|fate| !matches!(fate, Fate::Sent { to, .. } if *to == self.root_of_host));
        let receivers = Vec::from_iter(arriving.filter_map(Fate::receiver));
        let of_old_site = format!("mail for root, as from cron: {} {}", self.mta, in_words(fates));

        if self.has_root_by_catch_all(aliases) {
            plan.changed(ROOT_ITEM, format!("{of_old_site}, by a catch-all; {REMEDY}"));
        } else if receivers.is_empty() {
            plan.changed(ROOT_ITEM, format!("{of_old_site}; {REMEDY}"));
        } else {
            let item = plan.kept(ROOT_ITEM, of_old_site);
            let targets = without_forwarded("", receivers.into_iter().map(str::to_owned).collect(), aliases);
            plan.set(item, &["server", "root_mail"], Value::from_iter(targets));
        }
    }
}

/// Gives the mailbox of a user of the machine, such as root, an account. Its mail must go on arriving, and reach nobody else.
fn plan_system_mailbox(plan: &mut Plan, aliases: &mut PlannedAliases, address: &str) {
    // An alias cannot have the address of an account. If the old site has one, it comes back as the account's forwarding.
    remove_steps(plan, aliases, address, false);

    let item = plan.changed(
        format!("system-mailbox:{address}"),
        format!(
            "new mail for this mailbox of the machine is kept in the new account {address}, which has no password; to read it, use account password or forwarding set. Its old mail stays on the disk"
        ),
    );
    let domain = Step::Domain {
        domain: domain_of(address).to_owned(),
    };
    let account = Step::Account {
        address: address.to_owned(),
        name: None,
    };
    for step in [domain, account] {
        aliases.add(&step);
        plan.step(item, step);
    }
}

/// The addresses that receive the copies of a message. `None` if no alias can have the same effect, which the later comparison then
/// reports.
fn receivers_of(address: &str, fates: &Fates, aliases: &PlannedAliases) -> Option<BTreeSet<String>> {
    let needs_route = fates.iter().any(|fate| match fate {
        Fate::Sent { to, .. } => to == address || aliases.is_local(to) || is_made_up(to),
        Fate::Other(_) => true,
        _ => false,
    });
    let receivers = BTreeSet::from_iter(fates.iter().filter_map(Fate::receiver).map(str::to_owned));

    // Mail for an address that only leads to a command must be refused, not discarded. A whole domain discards its mail by a route.
    let is_discarded = fates[..] == [Fate::Discarded] && aliases.is_local(address) && !is_made_up(address);
    (!needs_route && (is_discarded || !receivers.is_empty())).then_some(receivers)
}

/// Whether the old site discards the mail for an address that the plan lacks. An unknown address and an alias that discards both have
/// no receivers, but the mail of the first is refused.
fn is_unplanned_discard(address: &str, fates: &Fates, aliases: &PlannedAliases) -> bool {
    fates[..] == [Fate::Discarded] && !aliases.has(address) && !aliases.has(&aliases.untagged(address))
}

/// Leaves out the receivers to which another one of them forwards. They would get the mail twice.
fn without_forwarded(address: &str, receivers: BTreeSet<String>, aliases: &PlannedAliases) -> Vec<String> {
    let mut targets = receivers.clone();
    for receiver in receivers {
        if receiver != address && targets.contains(&receiver) && aliases.accounts.contains(&receiver) {
            let forwarded = aliases.receivers(&receiver).unwrap_or_default();
            targets.retain(|target| *target == receiver || target == address || !forwarded.contains(target));
        }
    }
    targets.into_iter().collect()
}

/// Removes what the tables have proposed for an address, or for the catch-all of its domain. Returns the item of that proposal.
pub(super) fn remove_steps(
    plan: &mut Plan,
    aliases: &mut PlannedAliases,
    address: &str,
    is_catch_all: bool,
) -> Option<ItemId> {
    if !aliases.remove(address) && !is_catch_all {
        return None;
    }
    let helper_alias = if is_catch_all {
        catch_all_alias(domain_of(address))
    } else {
        forwarding_alias(address)
    };

    let is_proposal = |step: &Step| match step {
        Step::Alias { address: other, .. } | Step::Forwarding { address: other, .. } => other == address,
        Step::CatchAll { domain, .. } => is_catch_all && domain == domain_of(address),
        _ => false,
    };
    let (item, _) = *plan.steps.iter().find(|(_, step)| is_proposal(step))?;
    plan.steps.retain(|(of_step, step)| {
        let is_helper =
            *of_step == item && matches!(step, Step::Alias { address, .. } if *address == helper_alias);
        !is_proposal(step) && !is_helper
    });
    Some(item)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANN: &str = "ann@x.example";
    const BOB: &str = "bob@x.example";
    const FRIEND: &str = "friend@far.example";

    fn tables(aliases: &[(&str, &[&str])]) -> Plan {
        let mut plan = Plan::default();
        let item = plan.kept("table", "");
        plan.step(
            item,
            Step::Domain {
                domain: "x.example".into(),
            },
        );
        let accounts = BTreeSet::from([ANN, BOB].map(str::to_owned));
        for address in accounts.clone() {
            plan.step(item, Step::Account { address, name: None });
        }
        for (address, targets) in aliases {
            let targets = targets.iter().map(|it| it.to_string()).collect();
            plan_alias(&mut plan, &accounts, item, address.to_string(), targets);
        }
        plan
    }

    fn answers(plan: &Plan, of_strangers: &[(&str, &[&str])]) -> OldRouting {
        let fate = |to: &&str| match *to {
            FRIEND => Fate::Sent {
                to: FRIEND.into(),
                by: None,
            },
            account => Fate::Account(account.into()),
        };
        let mut routing = OldRouting::default();
        for (address, receivers) in of_strangers {
            routing
                .of_strangers
                .insert(address.to_string(), receivers.iter().map(fate).collect());
            routing
                .of_tables
                .insert(address.to_string(), PlannedAliases::of(plan).receivers(address));
        }
        routing
    }

    fn targets(plan: &Plan, alias: &str) -> Option<Vec<String>> {
        plan.steps.iter().find_map(|(_, step)| match step {
            Step::Alias { address, targets } if address == alias => Some(targets.clone()),
            _ => None,
        })
    }

    #[test]
    fn the_answer_wins_and_a_right_alias_keeps_its_targets() {
        let mut plan = tables(&[
            ("sales@x.example", &[ANN]),
            ("all@x.example", &["sales@x.example", ANN]),
        ]);
        let routing = answers(
            &plan,
            &[
                ("all@x.example", &[ANN, BOB, FRIEND]),
                ("sales@x.example", &[BOB, FRIEND]),
                (BOB, &[BOB, FRIEND]),
                ("no-such-address@x.example", &[ANN]),
                ("shop@x.example", &[ANN]),
            ],
        );
        routing.correct(&mut plan);

        assert_eq!(targets(&plan, "sales@x.example").unwrap(), [BOB]);
        assert_eq!(targets(&plan, "all@x.example").unwrap(), ["sales@x.example", ANN]);
        assert_eq!(targets(&plan, "shop@x.example"), None);
        let planned = PlannedAliases::of(&plan);
        assert_eq!(Vec::from_iter(planned.receivers(BOB).unwrap()), [BOB, FRIEND]);
        assert_eq!(
            Vec::from_iter(planned.receivers("other@x.example").unwrap()),
            [ANN]
        );
    }

    #[test]
    fn a_table_that_has_changed_since_the_answer_wins() {
        let routing = answers(
            &tables(&[("sales@x.example", &[ANN])]),
            &[("sales@x.example", &[ANN])],
        );
        let mut later = tables(&[("sales@x.example", &[BOB])]);
        routing.correct(&mut later);

        assert_eq!(targets(&later, "sales@x.example").unwrap(), [BOB]);
    }

    #[test]
    fn a_catch_all_does_not_get_the_mail_of_root() {
        let mut plan = tables(&[]);
        let mut routing = answers(
            &plan,
            &[("no-such-address@x.example", &[BOB]), ("root@x.example", &[BOB])],
        );
        routing.of_root = Some(("root@x.example".into(), vec![Fate::Account(BOB.into())]));
        routing.correct(&mut plan);

        assert!(plan.settings.is_empty() && targets(&plan, "root@x.example").is_none());
        assert!(
            plan.items
                .iter()
                .any(|item| item.name == ROOT_ITEM && item.verdict == Verdict::Changed)
        );
    }
}
