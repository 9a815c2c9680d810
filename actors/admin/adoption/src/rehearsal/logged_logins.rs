//! Whether each login name in the logs opens the same account on both servers.

use std::collections::{BTreeMap, BTreeSet};

use message::EmailAddress;
use serde_json::json;

use super::{NewServer, OldAnswer, THREADS, logins::can_log_in};
use crate::{
    dovecot::{Admission, LOST_NAMES},
    plan::{Plan, Verdict},
    program::in_parallel,
    server::Failure,
    site::{Site, Survey},
    step::Step,
};

/// The login names from the logs, and what the old site says about them. All names are in lower case.
pub(super) struct LoggedLogins {
    /// The address of the account for each name that can log in to the old site, also for those that the logs lack.
    pub(super) accounts: BTreeMap<String, String>,
    logged: BTreeSet<String>,
    /// The logged names that Dovecot no longer admits.
    refused: BTreeSet<String>,
    /// The logged names that Dovecot admits, and that the plan gives to no account.
    without_account: BTreeSet<String>,
}

impl LoggedLogins {
    pub(super) fn ask(site: &Site, survey: &Survey) -> anyhow::Result<Self> {
        let dovecot = &site.dovecot;
        let logged = survey.history.login_names();
        let mut accounts = BTreeMap::new();
        let mut refused = BTreeSet::new();

        let short_domain = dovecot.realm().map(|realm| format!("@{realm}"));
        for user in &survey.users {
            let login = user.login.to_lowercase();
            if user.is_locked() {
                refused.insert(login);
            } else if user.has_password() || logged.contains(login.as_str()) {
                let short = short_domain
                    .as_ref()
                    .and_then(|domain| login.strip_suffix(domain));
                accounts.extend(short.map(|short| (short.to_owned(), user.address.clone())));
                accounts.insert(login, user.address.clone());
            }
        }
        for (_, step) in &survey.plan.steps {
            if let Step::LoginName { address, name } = step {
                accounts.insert(name.clone(), address.clone());
            }
        }

        let unlisted = Vec::from_iter(
            logged
                .iter()
                .copied()
                .filter(|name| !accounts.contains_key(*name) && !refused.contains(*name)),
        );
        let mut admissions = BTreeMap::new();
        if !unlisted.is_empty() {
            // Dovecot's answers count only if it admits somebody.
            let names = Vec::from_iter(accounts.keys().take(1).map(String::as_str).chain(unlisted));
            admissions = dovecot.admissions(&names)?;
            admissions.retain(|name, _| !accounts.contains_key(name));
        }

        let addresses = BTreeSet::from_iter(survey.users.iter().map(|user| &user.address));
        let mut without_account = BTreeSet::new();
        for (name, admission) in admissions {
            // An account's address, and its local part in the default domain, work as login names without being added.
            let spellings = [name.clone(), format!("{name}@{}", site.mta.default_domain())];
            match (
                admission,
                spellings.into_iter().find(|address| addresses.contains(address)),
            ) {
                (Admission::Barred, _) => {
                    refused.insert(name);
                }
                (_, Some(address)) => {
                    accounts.insert(name, address);
                }
                (Admission::Unknown, None) => {}
                (_, None) => {
                    without_account.insert(name);
                }
            }
        }

        Ok(Self {
            accounts,
            logged: logged.into_iter().map(str::to_owned).collect(),
            refused,
            without_account,
        })
    }

    pub(super) fn compare(&self, new: &NewServer<'_>, plan: &mut Plan) -> anyhow::Result<()> {
        let due = Vec::from_iter(
            self.logged
                .iter()
                .filter_map(|name| self.accounts.get_key_value(name)),
        );
        let answers = in_parallel(&due, THREADS, |(name, account)| opens(name, account, new));

        for ((name, account), answer) in due.into_iter().zip(answers) {
            if answer? {
                plan.observe(question(name));
            } else if line_of_loss(name, account, plan).is_none() {
                let detail = format!(
                    "{account} has logged in as {name}, and cannot here; see account show and account login-name add"
                );
                plan.impossible(format!("login:{name}"), detail);
            }
        }

        for name in &self.without_account {
            if line_of_loss(name, name, plan).is_none() {
                let detail = format!(
                    "{name} has logged in, but Dovecot does not list that user, who gets no account; name the user in --logins FILE"
                );
                plan.impossible(format!("login:{name}"), detail);
            }
        }
        Ok(())
    }

    pub(super) fn old_answer(&self, name: &str, plan: &Plan) -> OldAnswer {
        match self.accounts.get(name) {
            Some(account) => OldAnswer::Does {
                question: question(name),
                line: line_of_loss(name, account, plan).unwrap_or_default(),
            },
            None if self.without_account.contains(name) => OldAnswer::Does {
                question: question(name),
                line: line_of_loss(name, name, plan).unwrap_or_default(),
            },
            None if self.refused.contains(name) => OldAnswer::Refuses,
            None => OldAnswer::Unknown,
        }
    }
}

fn question(name: &str) -> String {
    format!("logged-login:{name}")
}

/// The name of the plan's item that already says why a login name stops working, if there is one.
fn line_of_loss(name: &str, account: &str, plan: &Plan) -> Option<String> {
    let lines = [
        format!("login:{name}"),
        format!("login:{account}"),
        format!("user:{name}"),
        format!("user:{account}"),
    ];
    let mut losses = plan.items.iter().filter(|item| item.verdict >= Verdict::Waived);
    losses
        .find(|item| {
            lines.contains(&item.name)
                || item.name == LOST_NAMES && item.detail.split([' ', ',']).any(|word| word == name)
        })
        .map(|item| item.name.clone())
}

fn opens(name: &str, account: &str, new: &NewServer<'_>) -> Result<bool, Failure> {
    let fields = json!({"login": name, "to": [account], "no_servers": true});
    let decisions = new.server.look_up("whatif", fields)?;
    let opened = decisions
        .as_ref()
        .and_then(|decisions| decisions.get("account")?.as_str());
    let expected = EmailAddress::parse_utf8(account)
        .ok()
        .map(|address| address.lookup_key());
    if opened.is_none() || opened != expected.as_deref() {
        return Ok(false);
    }

    let shown = new.server.look_up("account show", json!({"address": account}))?;
    Ok(shown.as_ref().is_some_and(can_log_in))
}
