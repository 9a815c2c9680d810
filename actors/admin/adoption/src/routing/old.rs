//! Asks the old site where mail goes: that of a stranger, that of its users, and that which programs send to root.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Fate, Fates,
    aliases::PlannedAliases,
    domain_of, is_made_up, is_name_of_machine,
    postmaster::{POSTMASTER, Postmasters, postmaster_of},
};
use crate::{
    mta::{Destination, Envelope, OUTSIDER, Probe, Routed},
    plan::Plan,
    rehearsal::OldPort,
    site::{Site, Survey},
};

/// This many users, evenly chosen, are asked where their mail to the outside goes, besides one of each domain.
const MAX_SENDERS: usize = 200;

/// A message of a user who has logged in.
pub(super) struct UserMail {
    pub(super) account: String,
    pub(super) to: String,
    pub(super) fates: Fates,
}

/// What the old site has answered.
#[derive(Default)]
pub(crate) struct OldRouting {
    /// The name of the old MTA.
    pub(super) mta: &'static str,
    /// What becomes of a stranger's mail on the old site, by recipient. An empty list means that the mail is refused or bounces.
    pub(crate) of_strangers: BTreeMap<String, Fates>,
    /// The recipients whose mail is accepted, and then bounces.
    pub(super) bouncing: BTreeSet<String>,
    /// Mail to the outside, and to the addresses that take no mail from strangers.
    pub(super) of_users: Vec<UserMail>,
    /// The address that the name `root` stands for, and what becomes of its mail. `None` if the old site could not tell.
    pub(super) of_root: Option<(String, Fates)>,
    /// The address of root that the new server gives to mail from cron.
    pub(super) root_of_host: String,
    /// The receivers of each address according to the old site's tables alone, at the time of these tests. A later difference shows that
    /// a table has changed.
    pub(super) of_tables: BTreeMap<String, Option<BTreeSet<String>>>,
    pub(super) postmasters: Postmasters,
}

impl OldRouting {
    /// Asks the old site where mail goes. A question that cannot be asked becomes an item of the plan.
    pub(crate) fn ask(site: &Site, survey: &mut Survey, smtp: &[OldPort<'_>]) -> anyhow::Result<Self> {
        let mut routing = Self {
            mta: site.mta.name(),
            root_of_host: format!("root@{}", site.mta.hostname().to_lowercase()),
            ..Self::default()
        };
        let root = site.mta.qualify("root");
        let senders = senders_to_ask(survey);

        let mut recipients = survey.addresses.clone();
        let tables = PlannedAliases::of(&survey.plan);
        if tables.is_local(&root) {
            recipients.extend([root.clone(), format!("no-such-address@{}", domain_of(&root))]);
        }
        recipients.extend(tables.domains().map(postmaster_of));
        let root_probe = probe(&routing.root_of_host, "root");
        let postmaster_probe = probe(&routing.root_of_host, POSTMASTER);
        let mut probes = vec![root_probe.clone(), postmaster_probe.clone()];
        probes.extend(recipients.iter().map(|to| probe(OUTSIDER, to)));
        probes.extend(senders.iter().map(|(account, _)| probe(account, OUTSIDER)));

        let mut fates = match site.mta.route(&probes) {
            Ok(answers) => fates_of_probes(site, survey, probes, answers)?,
            Err(error) => {
                let detail = format!(
                    "{} cannot be asked where mail goes ({error:#}), so any alias or forward may be missing or wrong",
                    routing.mta
                );
                survey.plan.impossible("routing", detail);
                return Ok(routing);
            }
        };

        // Only Postfix needs this check, because Exim finds such mail loops itself.
        if site.mta.as_postfix().is_some() {
            routing.remove_loops(&mut fates, &tables, &mut survey.plan);
        }
        routing.of_root = fates.remove(&root_probe).map(|fates| (root, fates));
        let of_postmaster = fates.remove(&postmaster_probe);
        for (account, _) in &senders {
            routing
                .of_users
                .extend(fates.remove(&probe(account, OUTSIDER)).map(|fates| UserMail {
                    account: account.clone(),
                    to: OUTSIDER.to_owned(),
                    fates,
                }));
        }
        routing.of_strangers = fates
            .into_iter()
            .map(|(probe, fates)| (probe.to, fates))
            .collect();

        let refused = routing.clear_refused(smtp, &tables, &mut survey.plan);
        if let Some(user) = senders.first() {
            routing.ask_as_user(smtp, user, refused, &mut survey.plan);
        }

        let asked = routing.of_strangers.keys();
        routing.of_tables = asked
            .map(|address| (address.clone(), tables.receivers(address)))
            .collect();
        routing.postmasters = routing.sort_postmasters(&tables, of_postmaster);
        Ok(routing)
    }

    /// The host name in lower case.
    pub(super) fn host(&self) -> &str {
        domain_of(&self.root_of_host)
    }

    /// Marks mail that would loop as bouncing. Postfix sends the mail for a host name that is not in `mydestination` to the mail
    /// servers of that name. That is the machine itself, so the mail bounces. A probe does not show this, because it asks neither DNS
    /// nor another server.
    fn remove_loops(&self, answers: &mut BTreeMap<Probe, Fates>, tables: &PlannedAliases, plan: &mut Plan) {
        let host = self.host();
        let is_loop = |fate: &Fate| matches!(fate, Fate::Sent { to, by: None } if domain_of(to) == host);
        if !is_name_of_machine(host) || !answers.values().flatten().any(is_loop) {
            return;
        }

        for fates in answers.values_mut() {
            fates.retain(|fate| !is_loop(fate));
        }
        if tables.is_local(&self.root_of_host) {
            let detail = format!(
                "Postfix bounces the mail for addresses at {host} as a loop to itself, unless that name has an MX record for another machine; here it is a local domain"
            );
            plan.changed(format!("routing:{host}"), detail);
        }
    }

    /// Asks the old SMTP server which recipients it accepts from a stranger. Returns the refused recipients, each with where its mail
    /// would go if it were accepted.
    fn clear_refused(
        &mut self,
        smtp: &[OldPort<'_>],
        tables: &PlannedAliases,
        plan: &mut Plan,
    ) -> Vec<(String, Fates)> {
        let port = smtp.iter().find(|port| !port.is_for_users);
        let replies = match port.map(|port| self.replies_to_strangers(port)) {
            // Ignore the replies of a port that refuses all mail from strangers. The plan reports such a port separately.
            Some(Ok(replies)) if !replies.iter().all(|reply| is_refusal(reply)) => Some(replies),
            Some(Err(error)) => {
                plan.not_checked("recipients", format!("{error:#}"));
                None
            }
            _ => None,
        };

        let is_refused: Vec<bool> = match replies {
            Some(replies) => replies.iter().map(|reply| is_refusal(reply)).collect(),
            None => {
                // Whether a stranger may write to a domain that is not local is known only to the SMTP server.
                self.of_strangers.retain(|address, _| tables.is_local(address));
                return Vec::new();
            }
        };

        let mut refused = Vec::new();
        for ((address, fates), is_refused) in self.of_strangers.iter_mut().zip(is_refused) {
            if is_refused && !fates.is_empty() {
                refused.push((address.clone(), std::mem::take(fates)));
            } else if !is_refused && fates.is_empty() {
                self.bouncing.insert(address.clone());
            }
        }
        refused
    }

    /// The port's reply to a stranger for each recipient. The null sender passes checks that a made-up sender fails. But some
    /// recipients, such as groups, refuse only the null sender.
    fn replies_to_strangers(&self, port: &OldPort<'_>) -> anyhow::Result<Vec<String>> {
        let envelope = |from: &str, to: &str| Envelope {
            from: from.to_owned(),
            to: to.to_owned(),
            ..Envelope::default()
        };
        let bounces = Vec::from_iter(self.of_strangers.keys().map(|to| envelope("", to)));
        let mut replies = port.server.replies(&bounces, true)?;

        let mut refusals = Vec::new();
        let mut ordinary = Vec::new();
        for ((to, fates), reply) in self.of_strangers.iter().zip(&mut replies) {
            if is_refusal(reply) && !fates.is_empty() {
                refusals.push(reply);
                ordinary.push(envelope(OUTSIDER, to));
            }
        }
        for (refusal, reply) in refusals.into_iter().zip(port.server.replies(&ordinary, true)?) {
            if reply.starts_with('2') {
                *refusal = reply;
            }
        }
        Ok(replies)
    }

    /// Tests the recipients that were refused for a stranger again as a logged-in user, and records those that are accepted.
    fn ask_as_user(
        &mut self,
        smtp: &[OldPort<'_>],
        user: &(String, String),
        refused: Vec<(String, Fates)>,
        plan: &mut Plan,
    ) {
        let (account, login) = user;
        let Some(port) = smtp
            .iter()
            .find(|port| port.is_for_users)
            .filter(|_| !refused.is_empty())
        else {
            return;
        };
        let envelopes = Vec::from_iter(refused.iter().map(|(to, _)| Envelope {
            client: None,
            login: Some(login.clone()),
            from: account.clone(),
            to: to.clone(),
        }));

        match port.server.replies(&envelopes, true) {
            Ok(replies) => {
                let accepted = refused
                    .into_iter()
                    .zip(replies)
                    .filter(|(_, reply)| reply.starts_with('2'));
                self.of_users.extend(accepted.map(|((to, fates), _)| UserMail {
                    account: account.clone(),
                    to,
                    fates,
                }));
            }
            Err(error) => plan.not_checked("recipients", format!("{error:#}")),
        }
    }

    /// Where the mail goes for each address that takes mail from somebody: a stranger, a user, or a program of the machine.
    pub(super) fn reachable(&self) -> BTreeMap<&str, &Fates> {
        let of_root = self.of_root.iter().map(|(address, fates)| (address, fates));
        let of_users = self.of_users.iter().map(|mail| (&mail.to, &mail.fates));
        let all = of_root.chain(of_users).chain(&self.of_strangers);

        all.filter(|(address, fates)| !fates.is_empty() && *address != OUTSIDER)
            .map(|(address, fates)| (address.as_str(), fates))
            .collect()
    }
}

fn probe(from: &str, to: &str) -> Probe {
    Probe {
        from: from.to_owned(),
        to: to.to_owned(),
    }
}

/// Whether an SMTP reply is a final refusal. By default, Postfix refuses to relay with 454.
fn is_refusal(reply: &str) -> bool {
    reply.starts_with('5') || reply.starts_with("454")
}

/// The addresses and logins of the users whose mail to the outside is probed. A smart host may depend on the sender.
fn senders_to_ask(survey: &Survey) -> Vec<(String, String)> {
    let active = Vec::from_iter(survey.users.iter().filter(|user| user.can_send()));
    let step = active.len().div_ceil(MAX_SENDERS).max(1);

    let mut domains = BTreeSet::new();
    let mut senders = Vec::new();
    for (index, user) in active.into_iter().enumerate() {
        if domains.insert(domain_of(&user.address)) || index % step == 0 {
            senders.push((user.address.clone(), user.login.clone()));
        }
    }
    senders
}

/// Converts the old MTA's routing results by working out whose account each mailbox is. A probe without a final answer is reported in the
/// plan, and is left out.
fn fates_of_probes(
    site: &Site,
    survey: &mut Survey,
    probes: Vec<Probe>,
    answers: Vec<Routed>,
) -> anyhow::Result<BTreeMap<Probe, Fates>> {
    let owners = MailboxOwners::ask(site, survey, answers.iter().flatten().flatten())?;

    let mut all = BTreeMap::new();
    for (probe, answer) in probes.into_iter().zip(answers) {
        match answer {
            Ok(destinations) => {
                let is_real = !is_made_up(&probe.to);
                let fates = destinations
                    .into_iter()
                    .filter_map(|destination| owners.fate(destination, is_real));
                all.insert(probe, Vec::from_iter(BTreeSet::from_iter(fates)));
            }
            Err(reason) => {
                let detail = format!(
                    "{} cannot tell now where this mail goes: {reason}",
                    site.mta.name()
                );
                survey.plan.not_checked(format!("routing:{}", probe.to), detail);
            }
        }
    }
    Ok(all)
}

/// Who gets the mail that the MTA puts into a mailbox.
struct MailboxOwners<'s> {
    site: &'s Site,
    /// The address of each account, by that address, its login, and its other names on the machine.
    accounts: BTreeMap<String, String>,
    /// Dovecot's login for each mailbox that `accounts` lacks. Mail for any other mailbox bounces.
    logins: BTreeMap<String, String>,
    tables: PlannedAliases,
}

impl<'s> MailboxOwners<'s> {
    fn ask<'d>(
        site: &'s Site,
        survey: &Survey,
        destinations: impl Iterator<Item = &'d Destination>,
    ) -> anyhow::Result<Self> {
        let mut accounts = site.mta.local_names(&survey.users)?;
        accounts.extend(
            survey
                .users
                .iter()
                .map(|user| (user.login.to_lowercase(), user.address.clone())),
        );
        accounts.extend(
            survey
                .users
                .iter()
                .map(|user| (user.address.clone(), user.address.clone())),
        );
        let mut owners = Self {
            site,
            accounts,
            logins: BTreeMap::new(),
            tables: PlannedAliases::of(&survey.plan),
        };

        let mut unknown = BTreeSet::new();
        for destination in destinations {
            if let Destination::Mailbox(name) = destination
                && owners.account(name).is_none()
            {
                unknown.extend([name.clone(), owners.tables.untagged(name)]);
            }
        }
        owners.logins = site
            .dovecot
            .owners(&Vec::from_iter(unknown.iter().map(String::as_str)))?;
        Ok(owners)
    }

    fn account(&self, mailbox: &str) -> Option<Fate> {
        let address = self
            .accounts
            .get(mailbox)
            .or_else(|| self.accounts.get(&self.tables.untagged(mailbox)))?;
        Some(Fate::Account(address.clone()))
    }

    /// What becomes of the mail for one of the old MTA's destinations; `None` if it bounces. A mailbox gets an account only if the
    /// recipient is a real address and not a made-up one, because Dovecot may call any name a user.
    fn fate(&self, destination: Destination, is_real_recipient: bool) -> Option<Fate> {
        let login = match destination {
            Destination::Sent { to, by } => return Some(Fate::Sent { to, by }),
            Destination::Discarded => return Some(Fate::Discarded),
            Destination::Command(command) => return Some(Fate::Command(command)),
            Destination::Mailbox(name) if let Some(account) = self.account(&name) => return Some(account),
            Destination::Mailbox(name) => {
                let login = self
                    .logins
                    .get(&name)
                    .or_else(|| self.logins.get(&self.tables.untagged(&name)));
                login?.to_lowercase()
            }
            Destination::SystemMailbox(user) => user,
        };

        let address = self.site.mta.qualify(&login);
        let account = self.account(&login).or_else(|| self.account(&address));
        account.or(Some(if is_real_recipient && !login.contains('@') {
            Fate::SystemMailbox(address)
        } else {
            Fate::Other(format!("the mailbox {login}, which gets no account"))
        }))
    }
}
