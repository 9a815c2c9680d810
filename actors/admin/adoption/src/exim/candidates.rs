//! Finds the domains and addresses of a site.
//!
//! Exim cannot list them. So the names and words in the files that it looks things up in are taken as candidates, and Exim is asked
//! about each. A wrong candidate costs one query to Exim, and has no other effect.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use super::{
    Exim, THREADS,
    addresses::Accounts,
    parts,
    routing::{Delivery, Effect, Trace},
};
use crate::{
    host::Host,
    mta::{Destination, KnownAddresses, Mta as _, OUTSIDER},
    plan::{Plan, some_of},
    program::in_parallel,
};

/// Names that are asked about in each domain, because routers often have them built in.
const USUAL_NAMES: [&str; 3] = ["postmaster", "abuse", "root"];
/// How many rounds of queries follow the addresses that earlier answers have led to.
const MAX_ROUNDS: usize = 5;

/// A domain, with Exim's answers about its addresses.
pub(super) struct Domain {
    pub(super) name: String,
    pub(super) is_local: bool,
    pub(super) trace: Trace,
    /// The candidate addresses that one of Exim's files lists in full, with their domain.
    pub(super) listed: BTreeSet<String>,
}

impl Domain {
    /// An address in this domain that no file has, to test what happens to unknown recipients.
    pub(super) fn unknown_address(&self) -> String {
        format!("no-such-address@{}", self.name)
    }

    pub(super) fn deliveries(&self, address: &str) -> &[Delivery] {
        self.trace.deliveries.get(address).map_or(&[], Vec::as_slice)
    }
}

/// The state that is shared while Exim is asked about the addresses of each domain.
struct Search<'s> {
    exim: &'s Exim,
    accounts: &'s Accounts,
    domains: BTreeSet<String>,
    /// The candidates that belong to no particular domain.
    names: BTreeSet<String>,
}

impl Exim {
    pub(super) fn ask_domains(&self, accounts: &Accounts) -> anyhow::Result<Vec<Domain>> {
        let mut names = BTreeSet::from(USUAL_NAMES.map(str::to_owned));
        names.extend(accounts.short_logins().map(str::to_owned));
        if self.serves_system_users() {
            let queue = self.text(&["-bpr"])?;
            // The recipients of a message are indented below its line.
            let recipients = queue
                .lines()
                .filter(|line| line.starts_with("    "))
                .flat_map(words);
            let waiting = BTreeSet::from_iter(recipients.map(|address| parts(&address).0.to_owned()));

            let has_mail =
                |(name, home): &(String, PathBuf)| waiting.contains(name) || has_mail_files(name, home);
            names.extend(
                system_users()
                    .into_iter()
                    .filter(has_mail)
                    .map(|(name, _)| name.to_lowercase()),
            );
        }
        for router in self.routers.values() {
            names.extend(words_and_files(router.get("local_parts")));
        }

        let search = Search {
            exim: self,
            accounts,
            domains: self.candidate_domains(accounts)?,
            names,
        };
        let domains = Vec::from_iter(search.domains.iter().cloned());
        let listed = self.are_listed_as_local(&domains)?;
        let candidates = Vec::from_iter(domains.into_iter().zip(listed));
        in_parallel(&candidates, THREADS, |(name, is_listed)| {
            search.ask(name, *is_listed)
        })
        .into_iter()
        .collect()
    }

    fn serves_system_users(&self) -> bool {
        self.routers
            .values()
            .any(|router| router.is_on("check_local_user"))
    }

    /// Exim takes mail for each user of the machine, such as `daemon`. Users who have never received mail get no account.
    pub(super) fn plan_idle_system_users(
        &self,
        plan: &mut Plan,
        known: &KnownAddresses,
        accounts: &Accounts,
    ) -> anyhow::Result<()> {
        if !self.serves_system_users() {
            return Ok(());
        }
        let mut addresses = Vec::from_iter(system_users().iter().map(|(name, _)| self.qualify(name)));
        addresses.retain(|address| !known.contains(address));
        let mut trace = Trace::default();
        self.trace(OUTSIDER, &addresses, &mut trace)?;

        let is_idle = |delivery: &Delivery| matches!(self.effect(delivery), Effect::Reaches(mailbox @ Destination::SystemMailbox(_)) if accounts.owner(&mailbox).is_none());
        addresses.retain(|address| {
            trace
                .deliveries
                .get(address)
                .is_some_and(|all| all.iter().any(is_idle))
        });
        if !addresses.is_empty() {
            let detail = format!(
                "Exim took mail for these users of the machine, who have none, and it is now refused: {}; use alias add for any that should get mail",
                some_of(addresses)
            );
            plan.changed("exim:system-users", detail);
        }
        Ok(())
    }

    fn candidate_domains(&self, accounts: &Accounts) -> anyhow::Result<BTreeSet<String>> {
        let mut found = BTreeSet::from([self.hostname().to_lowercase(), self.default_domain.clone()]);
        found.extend(
            accounts
                .addresses
                .iter()
                .map(|address| parts(address).1.to_owned()),
        );

        for list in self
            .printed
            .lines()
            .filter(|line| line.starts_with("domainlist "))
        {
            found.extend(words_and_files(list));
        }
        for router in self.routers.values() {
            found.extend(words_and_files(router.get("domains")));
            found.extend(words(router.get("route_list")));
        }

        // Route an outside address. That makes Exim search every file that lists domains, and so reveals those files.
        let mut trace = Trace::default();
        self.trace(OUTSIDER, &[OUTSIDER.to_owned()], &mut trace)?;
        found.extend(
            trace
                .sources
                .lookups
                .keys()
                .flat_map(|path| keys(Path::new(path))),
        );

        let domains = found
            .iter()
            .map(|word| word.rsplit('@').next().unwrap_or_default());
        Ok(domains
            .filter(|word| is_domain(word))
            .map(str::to_owned)
            .collect())
    }

    /// Whether Exim lists each domain as local. Debian and all hosting panels call the list `local_domains`. Without such a list, only
    /// the answers about addresses count.
    fn are_listed_as_local(&self, domains: &[String]) -> anyhow::Result<Vec<bool>> {
        let question = |domain| format!("${{if match_domain{{{domain}}}{{+local_domains}}}}");
        let answers = self.expand(&Vec::from_iter(domains.iter().map(question)), OUTSIDER)?;
        Ok(answers
            .iter()
            .map(|answer| answer.as_deref() == Ok("true"))
            .collect())
    }
}

impl Search<'_> {
    fn ask(&self, name: &str, is_listed: bool) -> anyhow::Result<Domain> {
        let mut domain = Domain {
            name: name.to_owned(),
            is_local: is_listed || self.accounts.in_domain(name).next().is_some(),
            trace: Trace::default(),
            listed: BTreeSet::new(),
        };

        let mut due = BTreeSet::from([domain.unknown_address()]);
        due.extend(self.accounts.in_domain(name).cloned());
        if domain.is_local {
            due.extend(self.names.iter().map(|local_part| format!("{local_part}@{name}")));
        }

        let mut read = BTreeSet::new();
        for _ in 0..MAX_ROUNDS {
            due.retain(|address| !domain.trace.deliveries.contains_key(address));
            if due.is_empty() {
                break;
            }
            let addresses = Vec::from_iter(std::mem::take(&mut due));
            self.exim.trace(OUTSIDER, &addresses, &mut domain.trace)?;

            let files = Vec::from_iter(domain.trace.sources.lookups.keys().cloned());
            for file in files.into_iter().filter(|file| read.insert(file.clone())) {
                self.add_candidates(Path::new(&file), &mut domain, &mut due);
            }
            let deliveries = domain.trace.deliveries.values().flatten();
            let reached = deliveries.flat_map(|delivery| delivery.parents.iter().chain([&delivery.address]));
            due.extend(reached.filter(|address| parts(address).1 == name).cloned());
        }

        domain.is_local |= domain.trace.deliveries.iter().any(|(address, deliveries)| {
            deliveries
                .iter()
                .any(|delivery| self.is_handled_here(address, delivery))
        });
        Ok(domain)
    }

    fn add_candidates(&self, file: &Path, domain: &mut Domain, due: &mut BTreeSet<String>) {
        let name = domain.name.clone();
        let is_in_path = |domain: &str| file.iter().any(|part| part == domain);
        // The file of another domain is read if this domain's mail is passed on to that one.
        let is_of_other = file
            .iter()
            .filter_map(|part| part.to_str())
            .any(|part| part != name && self.domains.contains(part));

        for key in keys(file).into_iter().filter(|key| !key.contains('*')) {
            let (local_part, of_key) = parts(&key);
            if of_key == name {
                domain.listed.insert(key.clone());
                due.insert(key);
            } else if is_of_other || of_key.is_empty() && !self.domains.contains(&key) {
                due.insert(format!("{local_part}@{name}"));
            }
        }

        // The file of an alias domain names the domain whose addresses it shares.
        if is_in_path(&name) {
            let text = Host::default().text(file).unwrap_or_default();
            for other in words(&text).filter(|word| self.domains.contains(word)) {
                let theirs = self.accounts.in_domain(&other);
                due.extend(theirs.map(|account| format!("{}@{name}", parts(account).0)));
            }
        }
    }

    /// Whether an address has an alias or a mailbox.
    fn is_handled_here(&self, address: &str, delivery: &Delivery) -> bool {
        match self.exim.effect(delivery) {
            Effect::Reaches(Destination::Mailbox(_) | Destination::SystemMailbox(_)) => true,
            Effect::Reaches(_) => delivery.first_step(address).is_some(),
            _ => false,
        }
    }
}

/// The runs of characters that a usual address can have, in lower case.
pub(super) fn words(text: &str) -> impl Iterator<Item = String> {
    let is_in_word = |character: char| character.is_alphanumeric() || "@._+-=*'&/".contains(character);
    let runs = text.split(move |character| !is_in_word(character));
    runs.filter(|word| !word.is_empty()).map(|word| {
        if word.starts_with('/') {
            word.to_owned()
        } else {
            word.to_lowercase()
        }
    })
}

/// The words of a list. The path of a file or directory stands for its keys.
fn words_and_files(list: &str) -> Vec<String> {
    let mut found = Vec::new();
    for word in words(list) {
        if word.starts_with('/') {
            // Skip a path that is followed by a variable, because it is only the beginning of a file name.
            if !list.contains(&format!("{word}$")) {
                found.extend(keys(Path::new(&word)));
            }
        } else {
            found.push(word);
        }
    }
    found.retain(|word| !word.contains(['*', '/']));
    found
}

/// The names in a directory, the first word of each line of a text, or all words of a database file.
fn keys(path: &Path) -> Vec<String> {
    let host = Host::default();
    if let Ok(entries) = host.list(path) {
        let names = entries.iter().filter_map(|entry| entry.file_name()?.to_str());
        return names.map(str::to_lowercase).collect();
    }

    // The name of a DBM file may lack its ending.
    let content = host
        .read(path)
        .or_else(|_| host.read(format!("{}.db", path.display())));
    let text = String::from_utf8_lossy(&content.unwrap_or_default()).into_owned();
    if text.contains('\0') {
        return words(&text).collect();
    }
    let lines = text.lines().filter(|line| !line.starts_with(['#', ' ', '\t']));
    let firsts = lines.filter_map(|line| line.split([':', ' ', '\t']).next());
    firsts
        .map(|key| key.trim_matches('"').to_lowercase())
        .filter(|key| !key.is_empty())
        .collect()
}

fn is_domain(word: &str) -> bool {
    let is_label =
        |label: &str| !label.is_empty() && label.chars().all(|it| it.is_ascii_alphanumeric() || it == '-');
    let has_top_level = word
        .rsplit_once('.')
        .is_some_and(|(_, top)| top.starts_with(char::is_alphabetic));
    has_top_level && word.split('.').all(is_label) && !word.starts_with("localhost.")
}

/// The name and the home directory of each user of the machine.
fn system_users() -> Vec<(String, PathBuf)> {
    let mut users = Vec::new();
    for line in fs::read_to_string("/etc/passwd").unwrap_or_default().lines() {
        if let [name, _, _, _, _, home, ..] = Vec::from_iter(line.split(':'))[..] {
            users.push((name.to_owned(), home.into()));
        }
    }
    users
}

/// Whether a user of the machine has a mailbox, or a file that says what becomes of their mail.
fn has_mail_files(name: &str, home: &Path) -> bool {
    let in_home = [".forward", ".procmailrc", ".mailfilter", "Maildir"].map(|file| home.join(file));
    Path::new("/var/mail").join(name).exists() || in_home.iter().any(|file| file.exists())
}
