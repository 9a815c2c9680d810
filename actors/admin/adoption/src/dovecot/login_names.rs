//! The further names by which users log in, such as `web7_carol`. Dovecot cannot list them, so it is asked about each name that
//! could be one: those in its tables, short names, aliases, and the names in its logs.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Admission, Dovecot, User,
    lookup::{Answer, LOOPBACK},
    userdb::Entry,
};
use crate::{
    plan::{Plan, Verdict},
    step::Step,
};

/// The server's limit of further names for one account.
const MAX_NAMES: usize = 20;

/// The id of the plan's item for login names that stop working.
pub(crate) const LOST_NAMES: &str = "logins:unlisted";

/// The user to whom a login name belongs.
pub(super) enum Bearer {
    /// The user with this index.
    User(usize),
    /// The name logs in as this login, which is none of the users.
    Unlisted(String),
}

impl Dovecot {
    /// Plans, for each account, the further login names that its user had. `further` are candidates from elsewhere, such as the logs. The
    /// plan must already have its domains and aliases. `domain` is the default domain of logins.
    pub(crate) fn plan_login_names(
        &self,
        plan: &mut Plan,
        users: &[User],
        further: &[&str],
        domain: &str,
    ) -> anyhow::Result<()> {
        let mut names = Vec::from_iter(users.iter().map(|user| {
            let mut names = vec![user.login.to_lowercase()];
            names.extend_from_slice(&user.login_names);
            names
        }));

        let used = BTreeSet::from_iter(further.iter().map(|name| name.to_lowercase()));
        let mut guessed = guess_names(plan, users);
        for name in used.iter().chain(names.iter().flatten()) {
            guessed.remove(name);
        }
        for candidates in [&used, &guessed] {
            for (name, bearer) in self.find_bearers(users, candidates)? {
                if let Bearer::User(index) = bearer
                    && let Some(names) = names.get_mut(index).filter(|names| !names.contains(&name))
                {
                    names.push(name);
                }
            }
        }

        for (user, mut names) in users.iter().zip(names) {
            let address = &user.address;
            names.retain(|name| name != address && format!("{name}@{domain}") != *address);

            for (number, name) in names.into_iter().enumerate() {
                if number < MAX_NAMES {
                    let item = plan.kept(format!("login:{name}"), format!("logs in to {address}"));
                    plan.step(
                        item,
                        Step::LoginName {
                            address: address.clone(),
                            name,
                        },
                    );
                    continue;
                }

                // A name that was only guessed is no real loss: where Dovecot ignores the domain, a user has a name in each domain, and
                // uses hardly any of them.
                let verdict = if guessed.contains(&name) {
                    Verdict::Changed
                } else {
                    Verdict::NotPossible
                };
                let detail = format!(
                    "{address} can no longer log in as {name}, because an account has at most {MAX_NAMES} further names; \
                     choose them with account login-name"
                );
                plan.add(LOST_NAMES, verdict, detail);
            }
        }
        Ok(())
    }

    /// For each of these names that logs in, finds the user to whom it belongs. The logins of the users themselves are left out.
    pub(super) fn find_bearers(
        &self,
        users: &[User],
        names: &BTreeSet<String>,
    ) -> anyhow::Result<BTreeMap<String, Bearer>> {
        let by_login = BTreeMap::from_iter(
            users
                .iter()
                .enumerate()
                .map(|(index, user)| (user.login.to_lowercase(), index)),
        );
        let names = Vec::from_iter(
            names
                .iter()
                .map(String::as_str)
                .filter(|name| !by_login.contains_key(*name)),
        );

        // Either database may change the name. The user database gets the one that the password database has left.
        let answers = self.ask_any_service(users, &names)?;
        let mut entries = Vec::new();
        for name in names {
            let login = match answers.get(name) {
                Some(Answer::LogsIn(login)) => login.as_str(),
                Some(Answer::Locked) => continue,
                Some(Answer::Missing) if users.iter().all(|user| user.admission != Admission::Unknown) => {
                    continue;
                }
                Some(Answer::Missing) | None => name,
            };
            entries.push((
                name,
                User {
                    login: login.to_owned(),
                    ..User::default()
                },
            ));
        }
        let (names, mut entries): (Vec<&str>, Vec<User>) = entries.into_iter().unzip();
        if !entries.is_empty() {
            self.look_up(&mut entries)?;
        }

        let mut by_mailbox: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for (index, user) in users.iter().enumerate().filter(|(_, user)| user.has_mailbox()) {
            by_mailbox.entry(user.mailbox()).or_default().push(index);
        }

        let mut bearers = BTreeMap::new();
        for (name, entry) in names.into_iter().zip(&entries) {
            let login = entry.fields.get("user").unwrap_or(&entry.login).to_lowercase();
            let index = match by_mailbox.get(&entry.mailbox()).map(Vec::as_slice) {
                _ if by_login.contains_key(&login) => by_login.get(&login).copied(),
                Some([only]) if matches!(entry.entry, Entry::FoundFor(_)) => Some(*only),
                _ => None,
            };

            let answer = answers.get(name);
            let is_confirmed = matches!(answer, Some(Answer::LogsIn(_)));
            // If the password lookup finds the user but not this name, the name only receives mail, and is no login name.
            let is_refuted = |index: usize| {
                answer == Some(&Answer::Missing)
                    && users
                        .get(index)
                        .is_some_and(|user| user.admission != Admission::Unknown)
            };
            match index {
                Some(index) if !is_refuted(index) => bearers.insert(name.to_owned(), Bearer::User(index)),
                None if is_confirmed || answer.is_none() => {
                    bearers.insert(name.to_owned(), Bearer::Unlisted(login))
                }
                _ => continue,
            };
        }
        Ok(bearers)
    }

    /// Looks up each name for one service after the other (IMAP, POP3 and so on), until a service admits it. Empty if Dovecot could not
    /// tell for any user whether they may log in.
    fn ask_any_service(&self, users: &[User], names: &[&str]) -> anyhow::Result<BTreeMap<String, Answer>> {
        let mut answers = BTreeMap::new();
        if users.iter().all(|user| user.admission == Admission::Unknown) {
            return Ok(answers);
        }

        let mut open = names.to_vec();
        for service in self.login_services() {
            answers.extend(self.ask_passdb(&open, service, LOOPBACK)?);
            open.retain(|name| matches!(answers.get(*name), Some(Answer::Missing | Answer::Locked)));
        }
        Ok(answers)
    }
}

/// The local part of each address, each alias, and each short login in each domain.
fn guess_names(plan: &Plan, users: &[User]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let mut domains = BTreeSet::new();
    let mut alias_domains = Vec::new();
    for (_, step) in &plan.steps {
        match step {
            Step::Alias { address, .. } => names.insert(address.to_lowercase()),
            Step::Domain { domain } => domains.insert(domain),
            Step::AliasDomain { domain, of } => {
                alias_domains.push((domain, of));
                domains.insert(domain)
            }
            _ => continue,
        };
    }

    for user in users {
        let Some((local, own_domain)) = user.address.rsplit_once('@') else {
            continue;
        };
        names.insert(local.to_owned());
        for (domain, _) in alias_domains.iter().filter(|(_, of)| *of == own_domain) {
            names.insert(format!("{local}@{domain}"));
        }

        if !user.login.contains('@') {
            let login = user.login.to_lowercase();
            names.extend(domains.iter().map(|domain| format!("{login}@{domain}")));
        }
    }
    for user in users {
        names.remove(&user.address);
    }
    names
}
