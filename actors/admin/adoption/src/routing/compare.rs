//! Compares where mail goes on the old site with where it goes on the new server.

use std::collections::BTreeMap;

use super::{
    Fate, Fates, OldRouting, ROOT_ITEM, domain_of, in_words, is_made_up,
    new::{Sender, fates},
    old::UserMail,
};
use crate::{
    mta::OUTSIDER,
    plan::{Plan, Verdict},
    program::in_parallel,
    rehearsal::{NewServer, THREADS},
    server::Failure,
};

impl OldRouting {
    /// Adds an item for each difference, and one for all that is the same.
    pub(crate) fn compare(&self, new: &NewServer<'_>, plan: &mut Plan) -> anyhow::Result<()> {
        if self.of_root.is_none() && self.of_strangers.is_empty() && self.of_users.is_empty() {
            return Ok(());
        }

        let answer = fates(new.server, &self.root_of_host, Sender::Root);
        let of_root = unless_refused(answer, ROOT_ITEM, plan)?;
        self.compare_strangers(new, of_root.as_deref().unwrap_or_default(), plan)?;
        self.compare_users(new, plan)?;
        if let Some(of_root) = &of_root {
            self.compare_root(of_root, plan);
            self.compare_postmaster(new.server, of_root, plan)?;
        }
        Ok(())
    }

    /// Compares where a stranger's mail goes on both sites. `of_root` is what the new server does with root's mail.
    fn compare_strangers(
        &self,
        new: &NewServer<'_>,
        of_root: &[Fate],
        plan: &mut Plan,
    ) -> anyhow::Result<()> {
        let due = new.due(self.of_strangers.iter());
        let answers = in_parallel(&due, THREADS, |(address, _)| {
            fates(new.server, address, Sender::Stranger)
        });

        let mut same = 0;
        let mut announced = 0;
        for ((address, old), answer) in due.iter().zip(answers) {
            let name = format!("routing:{address}");
            let Some(now) = unless_refused(answer, &name, plan)? else {
                continue;
            };

            if old.is_empty()
                && self.postmasters.unread.contains(*address)
                && self.leads_to_root(&now, of_root)
            {
                // The plan's item `postmaster` already reports this difference.
                announced += 1;
            } else if comparable(old) != comparable(&now) {
                self.plan_difference(plan, address, old, &now);
            } else if old.is_empty() && self.is_dead_alias(address) {
                plan.changed(name, "it leads to no account, so its mail is refused");
            } else {
                same += 1;
                plan.observe(name);
            }
        }

        if !due.is_empty() {
            let detail = format!(
                "the mail for {same} of {} known addresses goes where it went",
                due.len() - announced
            );
            plan.agreed("routing", detail);
        }
        Ok(())
    }

    /// Whether an address that both sites refuse was meant to exist.
    fn is_dead_alias(&self, address: &str) -> bool {
        !is_made_up(address)
            && !address.starts_with("root@")
            && !self.of_users.iter().any(|mail| mail.to == address)
    }

    fn plan_difference(&self, plan: &mut Plan, address: &str, old: &Fates, now: &Fates) {
        let name = format!("routing:{address}");
        let subject = match address.split_once('@') {
            Some((_, domain)) if is_made_up(address) => format!("mail for unknown addresses in {domain}"),
            _ => format!("mail for {address}"),
        };
        let detail = format!(
            "{subject}: {} {}; Angarium {}",
            self.mta,
            in_words(old),
            in_words(now)
        );

        let mut without_repetitions = comparable(now);
        without_repetitions.dedup();
        // RFC 5321 §4.5.1 demands a postmaster.
        let is_role = address.starts_with("postmaster@") || address.starts_with("root@");

        if old.is_empty() && address == self.root_of_host && self.leads_to_root(now, &[]) {
            plan.changed(
                name,
                format!(
                    "{subject}: {} refuses it; it now goes to whoever gets root's mail",
                    self.mta
                ),
            );
        } else if old.is_empty() && is_role || comparable(old) == without_repetitions {
            plan.changed(name, detail);
        } else if self.takes_root_from_catch_all(address, old, now) {
            plan.changed(name, format!("{detail}; see the line {ROOT_ITEM}"));
        } else if now.contains(&Fate::ReadersOfRoot) {
            plan.impossible(name, format!("{detail}; see server.root_mail"));
        } else if self.bouncing.contains(address) {
            plan.changed(
                name,
                format!("{subject} has bounced, and Angarium {}", in_words(now)),
            );
        } else if old.is_empty() && self.of_users.iter().any(|mail| mail.to == address) {
            plan.impossible(
                name,
                format!("only users could write to {address}, and now strangers can too; see list add"),
            );
        } else if old.is_empty() {
            plan.impossible(
                name,
                format!("{detail}; use alias delete, or account suspend --refuse-mail"),
            );
        } else if !is_reported_command(old, now, plan) {
            plan.impossible(name, format!("{detail}; mend it with alias add or a route"));
        }
    }

    /// Whether root's mail went to a catch-all on the old site, and now waits in the queue or has receivers of its own. The plan's item
    /// `root` reports that difference.
    fn takes_root_from_catch_all(&self, address: &str, old: &Fates, now: &Fates) -> bool {
        let unknown = format!("no-such-address@{}", domain_of(address));
        let is_kept = now
            .iter()
            .any(|fate| *fate == Fate::ReadersOfRoot || fate.receiver().is_some());
        self.is_root(address) && self.of_strangers.get(&unknown) == Some(old) && is_kept
    }

    /// Compares where the users' own mail goes on both sites. Users whose mail differs in the same way share an item.
    fn compare_users(&self, new: &NewServer<'_>, plan: &mut Plan) -> anyhow::Result<()> {
        let due = new.due(self.of_users.iter());
        let answers = in_parallel(&due, THREADS, |mail| {
            fates(new.server, &mail.to, Sender::Account(&mail.account))
        });

        let mut same = 0;
        let mut differences = BTreeMap::<_, Vec<&str>>::new();
        for (
            UserMail {
                account,
                to,
                fates: old,
            },
            answer,
        ) in due.iter().copied().zip(answers)
        {
            let Some(now) = unless_refused(answer, &format!("routing:{to}"), plan)? else {
                continue;
            };
            if comparable(old) == comparable(&now) {
                same += 1;
            } else if *to != self.root_of_host && (to != OUTSIDER || !now.is_empty()) {
                // Mail for root is reported in the plan's item `root`, and whether a user may send at all is covered by the `sender:`
                // tests.
                differences.entry((to, old, now)).or_default().push(account);
            }
        }

        for ((to, old, now), accounts) in differences {
            let effect = format!("{} {}; Angarium {}", self.mta, in_words(old), in_words(&now));
            if to == OUTSIDER {
                let effect = effect.replace(OUTSIDER, "the recipient's server");
                let detail = format!(
                    "mail of {} to the outside: {effect}; see [routes.NAME]",
                    accounts.join(", ")
                );
                plan.impossible("routing:outgoing", detail);
            } else if !is_reported_command(old, &now, plan) {
                let detail = format!("users' mail for {to}: {effect}; mend it with alias add or a route");
                plan.impossible(format!("routing:{to}"), detail);
            }
        }
        if same > 0 {
            plan.agreed(
                "routing:users",
                format!("{same} of {} messages of users go where they went", due.len()),
            );
        }
        Ok(())
    }

    fn compare_root(&self, now: &Fates, plan: &mut Plan) {
        let Some((_, old)) = &self.of_root else {
            return;
        };

        let is_new_reader = |fate: &&Fate| {
            fate.receiver()
                .is_some_and(|reader| old.iter().all(|it| it.receiver() != Some(reader)))
        };
        let new_readers = Vec::from_iter(now.iter().filter(is_new_reader).cloned());
        if comparable(old) == comparable(now) {
            plan.observe(ROOT_ITEM);
        } else if !new_readers.is_empty() {
            let detail = format!(
                "mail for root, as from cron: {} {}; Angarium {}, who has not got it so far; see server.root_mail",
                self.mta,
                in_words(old),
                in_words(&new_readers)
            );
            plan.impossible(ROOT_ITEM, detail);
        }
    }
}

/// The answer of the new server. A question that the server rejects gets an item in the plan.
fn unless_refused(
    answer: Result<Fates, Failure>,
    name: &str,
    plan: &mut Plan,
) -> Result<Option<Fates>, Failure> {
    match answer {
        Err(Failure::Refused(reason)) => {
            plan.impossible(name, format!("whatif cannot tell: {reason}"));
            Ok(None)
        }
        Ok(fates) if fates.contains(&Fate::Postponed) => {
            plan.not_checked(
                name,
                "its mailbox is full, so Angarium tells senders to try again later",
            );
            Ok(None)
        }
        answer => answer.map(Some),
    }
}

/// Normalises and sorts the outcomes of a message, so that differences that nobody would notice do not count.
pub(super) fn comparable(fates: &Fates) -> Fates {
    let mut comparable = Fates::new();
    for fate in fates {
        match fate {
            Fate::SystemMailbox(address) => comparable.push(Fate::Account(address.clone())),
            // A discarded copy among several is the same as no copy.
            Fate::Discarded if fates.len() > 1 => {}
            fate => comparable.push(fate.clone()),
        }
    }
    comparable.sort();
    comparable
}

/// Whether the old and the new routing differ only in deliveries to commands whose loss the plan already reports. One loss must not need
/// two waivers.
fn is_reported_command(old: &Fates, now: &Fates, plan: &Plan) -> bool {
    let is_reported = |command: &str| {
        let mut losses = plan.items.iter().filter(|item| item.verdict >= Verdict::Waived);
        losses.any(|item| !item.name.starts_with("routing:") && item.detail.contains(command))
    };

    let mut remaining = old.clone();
    remaining.retain(|fate| !matches!(fate, Fate::Command(command) if is_reported(command)));
    comparable(&remaining) == comparable(now)
}
