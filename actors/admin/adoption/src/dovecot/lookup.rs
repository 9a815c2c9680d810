//! Asks the running Dovecot who may log in. That needs no password, and does not depend on how this command reads its databases.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr},
};

use super::{
    Dovecot, User,
    owners::{LOOKED_UP_AT_ONCE, can_be_looked_up, found_names},
};
use crate::{mta::STRANGER, program};

pub(super) const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// What Dovecot has answered about the logins of a user.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Admission {
    /// Dovecot cannot tell without the password, as with PAM.
    #[default]
    Unknown,
    Allowed,
    /// The user may log in, but not from the address of a stranger.
    FromSomeNetworks,
    Barred,
}

/// What the password databases say about a name.
#[derive(PartialEq, Eq)]
pub(super) enum Answer {
    /// The name may log in, and then has this login.
    LogsIn(String),
    /// The name has the field `nologin`.
    Locked,
    /// No password database has the name. [`Misses`] says whether that rules out a login.
    Missing,
}

/// Whether a name that a password lookup does not find is certain to be unable to log in.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Misses {
    #[default]
    CannotLogIn,
    /// A real login may still work: a database needs the password, or its query needs a connection with TLS.
    SayNothing,
}

impl Dovecot {
    /// The services for which a user may have a password. Postfix and Exim both ask for `smtp`.
    pub(super) fn login_services(&self) -> Vec<&'static str> {
        let mut services = vec!["imap", "pop3"];
        services.retain(|protocol| self.has_protocol(protocol));
        services.push("smtp");
        services
    }

    /// Asks Dovecot whether each of these names may log in. If Dovecot admits none of them, the result for all is "unknown".
    pub(crate) fn admissions(&self, names: &[&str]) -> anyhow::Result<BTreeMap<String, Admission>> {
        let mut users = Vec::from_iter(names.iter().map(|&name| User {
            login: name.to_owned(),
            ..User::default()
        }));
        self.ask_admissions(&mut users, Misses::CannotLogIn)?;
        Ok(users
            .into_iter()
            .map(|user| (user.login, user.admission))
            .collect())
    }

    /// Asks Dovecot whether each user may log in, and records the answer and the services that refuse the user.
    pub(super) fn ask_admissions(&self, users: &mut [User], misses: Misses) -> anyhow::Result<()> {
        if !self.answers_lookups(users)? {
            return Ok(());
        }

        // Group the users by a client address in their allowed networks, because a lookup from outside those networks fails.
        let mut by_client: BTreeMap<IpAddr, Vec<&str>> = BTreeMap::new();
        for user in users.iter() {
            by_client
                .entry(user.usual_client())
                .or_default()
                .push(&user.login);
        }
        let mut by_service = BTreeMap::new();
        for service in self.login_services() {
            let answers: &mut BTreeMap<_, _> = by_service.entry(service).or_default();
            for (client, logins) in &by_client {
                answers.extend(self.ask_passdb(logins, service, *client)?);
            }
        }

        let mut admitted: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for user in users.iter_mut() {
            let mut first_allowed = None;
            let mut refused = BTreeSet::new();
            for (service, answers) in &by_service {
                match answers.get(&user.login) {
                    Some(Answer::LogsIn(_)) => first_allowed = first_allowed.or(Some(*service)),
                    Some(Answer::Missing) if misses == Misses::SayNothing => {}
                    Some(Answer::Locked | Answer::Missing) => {
                        refused.insert(*service);
                    }
                    None => {}
                }
            }

            if let Some(service) = first_allowed {
                user.admission = Admission::FromSomeNetworks;
                user.refused_services.extend(refused);
                admitted.entry(service).or_default().push(user.login.clone());
            } else if refused.len() == by_service.len() {
                user.admission = Admission::Barred;
            }
        }

        let mut from_anywhere = BTreeSet::new();
        for (service, logins) in admitted {
            let logins = Vec::from_iter(logins.iter().map(String::as_str));
            for (login, answer) in self.ask_passdb(&logins, service, STRANGER.into())? {
                if matches!(answer, Answer::LogsIn(_)) {
                    from_anywhere.insert(login);
                }
            }
        }
        for user in users
            .iter_mut()
            .filter(|user| from_anywhere.contains(&user.login))
        {
            user.admission = Admission::Allowed;
        }

        // A database that needs the password calls every user unknown.
        if users
            .iter()
            .all(|user| matches!(user.admission, Admission::Barred | Admission::Unknown))
        {
            for user in users {
                user.admission = Admission::Unknown;
            }
        }
        Ok(())
    }

    /// Whether Dovecot answers password lookups at all, tested with one login. Some queries crash the SQLite driver of 2.3 at each
    /// lookup, and many crashes would hold up real logins.
    fn answers_lookups(&self, users: &[User]) -> anyhow::Result<bool> {
        let active = users.iter().find(|user| user.has_password() && !user.is_locked());
        let Some(user) = active.or(users.first()) else {
            return Ok(false);
        };
        Ok(!self
            .ask_passdb(&[&user.login], "imap", user.usual_client())?
            .is_empty())
    }

    /// Looks names up in the password databases. A name is missing from the result if its lookup has failed, as it does for a client
    /// that `allow_nets` excludes.
    pub(super) fn ask_passdb(
        &self,
        names: &[&str],
        service: &str,
        client: IpAddr,
    ) -> anyhow::Result<BTreeMap<String, Answer>> {
        let names = Vec::from_iter(names.iter().copied().filter(|name| can_be_looked_up(name)));
        let service = self.for_service(service);
        let client = format!("rip={client}");

        let mut answers = BTreeMap::new();
        for part in names.chunks(LOOKED_UP_AT_ONCE) {
            let arguments = [&["auth", "lookup", "-x", &service, "-x", &client, "--"], part].concat();
            let output = program::ask(self.command("doveadm", &arguments), Vec::new())?;
            answers.extend(parse(&String::from_utf8_lossy(&output.stdout)));
        }
        Ok(answers)
    }
}

fn parse(output: &str) -> Vec<(String, Answer)> {
    let mut answers = Vec::new();
    for (name, fields) in found_names(output, "passdb") {
        let answer = if fields.contains_key("nologin") {
            Answer::Locked
        } else {
            Answer::LogsIn((*fields.get("user").unwrap_or(&name)).to_owned())
        };
        answers.push((name.to_owned(), answer));
    }

    for line in output.lines() {
        let rest = line.strip_prefix("passdb lookup: user ");
        if let Some(name) = rest.and_then(|rest| rest.strip_suffix(" doesn't exist")) {
            answers.push((name.to_owned(), Answer::Missing));
        }
    }
    answers
}
