//! The recipients that only the logs name. A catch-all or a tag makes thousands of them, which must not get a line or an alias each.
//!
//! So they are set aside before the plan learns from the answers, unless they need an alias of their own. They are still compared
//! one by one, but share their lines.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Fate, Fates, OldRouting,
    aliases::PlannedAliases,
    compare::comparable,
    domain_of, in_words, is_made_up,
    new::{Sender, fates},
};
use crate::{
    mta::OUTSIDER,
    plan::{Plan, some_of},
    program::in_parallel,
    rehearsal::{OldAnswer, THREADS},
    server::{Failure, Server},
};

/// The most recipients from the logs in one domain that may get an alias. More than these come from a pattern.
const MAX_LEARNED: usize = 100;

/// The recipients that were taken out of an [`OldRouting`].
pub(crate) struct LoggedRecipients {
    /// The recipients that the old site no longer accepts.
    gone: BTreeSet<String>,
    aside: BTreeMap<String, Aside>,
    tables: PlannedAliases,
}

struct Aside {
    fates: Fates,
    /// The already tested address whose mail goes the same way: this address without its `+tag`, or the test address for the domain's
    /// catch-all.
    like: Option<String>,
}

impl OldRouting {
    pub(crate) fn set_aside(&mut self, logged: &BTreeSet<String>, plan: &Plan) -> LoggedRecipients {
        let mut recipients = LoggedRecipients {
            gone: BTreeSet::new(),
            aside: BTreeMap::new(),
            tables: PlannedAliases::of(plan),
        };
        let of_users = BTreeSet::from_iter(self.of_users.iter().map(|mail| mail.to.as_str()));
        let mut learned = BTreeMap::<&str, usize>::new();

        for address in logged
            .iter()
            .filter(|address| !of_users.contains(address.as_str()))
        {
            let Some(fates) = self.of_strangers.get(address) else {
                continue;
            };
            if fates.is_empty() {
                recipients.gone.insert(address.clone());
                continue;
            }

            let like = self.address_like(address, &recipients.tables);
            let in_domain = learned.entry(domain_of(address)).or_default();
            if like.is_none() && *in_domain < MAX_LEARNED {
                *in_domain += 1;
            } else {
                let fates = fates.clone();
                recipients.aside.insert(address.clone(), Aside { fates, like });
            }
        }

        self.of_strangers.retain(|address, _| {
            !recipients.gone.contains(address) && !recipients.aside.contains_key(address)
        });
        recipients
    }

    fn address_like(&self, address: &str, tables: &PlannedAliases) -> Option<String> {
        let fates_of = |address: &str| Some(without_tags(self.of_strangers.get(address)?, tables));
        let own = fates_of(address);

        let candidates = [
            tables.untagged(address),
            format!("no-such-address@{}", domain_of(address)),
        ];
        candidates
            .into_iter()
            .find(|other| other != address && fates_of(other) == own)
    }

    /// What the old site does with mail that leaves the site.
    pub(crate) fn old_answer_for_outside(&self, plan: &Plan) -> OldAnswer {
        const DIFFERENCE: &str = "routing:outgoing";

        if plan.items.iter().any(|item| item.name == DIFFERENCE) {
            OldAnswer::does(DIFFERENCE.to_owned())
        } else if self.of_users.iter().any(|mail| mail.to == OUTSIDER) {
            OldAnswer::does("routing:users".to_owned())
        } else {
            OldAnswer::Unknown
        }
    }

    /// Whether programs of the machine mean this address by `root`.
    pub(crate) fn is_root(&self, address: &str) -> bool {
        address == self.root_of_host || self.of_root.as_ref().is_some_and(|(root, _)| root == address)
    }
}

impl LoggedRecipients {
    /// Compares the routing of each logged recipient on both servers, and marks those that agree as observed. The others of a domain
    /// share one item of the plan, unless their cause is reported already.
    pub(crate) fn compare(
        &self,
        routing: &OldRouting,
        server: &Server,
        plan: &mut Plan,
    ) -> anyhow::Result<()> {
        let mta = routing.mta;
        let due = Vec::from_iter(&self.aside);
        let answers = in_parallel(&due, THREADS, |(address, _)| {
            fates(server, address, Sender::Stranger)
        });

        let mut differences = BTreeMap::<&str, (String, usize)>::new();
        let mut tagged = BTreeMap::<&str, Vec<String>>::new();
        for ((address, old), answer) in due.into_iter().zip(answers) {
            let now = match answer {
                Err(Failure::Refused(reason)) => vec![Fate::Other(format!("an unknown place ({reason})"))],
                answer => answer?,
            };

            if without_tags(&old.fates, &self.tables) == without_tags(&now, &self.tables) {
                plan.observe(format!("routing:{address}"));
            } else if self.has_left_catch_all(address, old, &now, routing) {
                tagged
                    .entry(domain_of(address))
                    .or_default()
                    .push(address.clone());
            } else if old.line_of_cause(plan).is_none() {
                let example = || {
                    format!(
                        "for {address}, {mta} {}; Angarium {}",
                        in_words(&old.fates),
                        in_words(&now)
                    )
                };
                let (_, count) = differences
                    .entry(domain_of(address))
                    .or_insert_with(|| (example(), 0));
                *count += 1;
            }
        }

        for (domain, (example, count)) in differences {
            let detail = format!(
                "mail for {count} of the addresses of {domain} in the logs would not go where it went: {example}; use alias add with a * in the address"
            );
            plan.impossible(line_of_domain(domain), detail);
        }
        for (domain, addresses) in tagged {
            let detail = format!(
                "mail for {} went to the catch-all, and now goes where that for the address without the tag goes",
                some_of(addresses)
            );
            plan.changed(line_of_domain(domain), detail);
        }
        Ok(())
    }

    /// Whether mail for an address with a `+tag` went to the catch-all on the old site, and goes to the owner of the untagged address on
    /// the new server.
    fn has_left_catch_all(&self, address: &str, old: &Aside, now: &Fates, routing: &OldRouting) -> bool {
        let untagged = self.tables.untagged(address);
        let of_owner = routing
            .of_strangers
            .get(&untagged)
            .filter(|fates| !fates.is_empty());
        old.like.as_deref().is_some_and(is_made_up)
            && of_owner
                .is_some_and(|fates| without_tags(fates, &self.tables) == without_tags(now, &self.tables))
    }

    pub(crate) fn old_answer(&self, address: &str, routing: &OldRouting, plan: &Plan) -> OldAnswer {
        let question = format!("routing:{address}");
        if let Some(aside) = self.aside.get(address) {
            let line = aside
                .line_of_cause(plan)
                .unwrap_or_else(|| line_of_domain(domain_of(address)));
            return OldAnswer::Does { question, line };
        }

        let is_for_users = || routing.of_users.iter().any(|mail| mail.to == address);
        match routing.of_strangers.get(address) {
            Some(fates) if fates.is_empty() && !is_for_users() => OldAnswer::Refuses,
            Some(_) => OldAnswer::does(question),
            None if self.gone.contains(address) => OldAnswer::Refuses,
            None => OldAnswer::Unknown,
        }
    }

    /// Each address for which the old site takes mail from strangers, with those who get that mail. A mailbox has only itself.
    pub(crate) fn working<'r>(&'r self, routing: &'r OldRouting) -> BTreeMap<&'r str, Vec<&'r str>> {
        let aside = self.aside.iter().map(|(address, aside)| (address, &aside.fates));

        let mut working = BTreeMap::new();
        for (address, fates) in routing.of_strangers.iter().chain(aside) {
            if fates.is_empty() || is_made_up(address) {
                continue;
            }
            let mut receivers = Vec::from_iter(fates.iter().filter_map(Fate::receiver));
            if receivers.contains(&address.as_str()) {
                receivers = vec![address];
            }
            working.insert(address.as_str(), receivers);
        }
        working
    }
}

impl Aside {
    /// The plan's line for the address whose mail goes the same way, if the servers differ about that address too.
    fn line_of_cause(&self, plan: &Plan) -> Option<String> {
        let line = format!("routing:{}", self.like.as_ref()?);
        (!plan.observed.contains(&line)).then_some(line)
    }
}

fn line_of_domain(domain: &str) -> String {
    format!("routing:logged@{domain}")
}

/// The outcomes of a message, without the `+tag` in their addresses. Postfix passes a tag on to the targets of an alias. The same people
/// get the mail without it.
fn without_tags(fates: &Fates, tables: &PlannedAliases) -> Fates {
    let mut untagged = comparable(fates);
    for fate in &mut untagged {
        if let Fate::Sent { to, .. } = fate {
            *to = tables.untagged(to);
        }
    }
    untagged
}
