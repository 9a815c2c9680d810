//! The users of Dovecot, with their password hashes and quotas.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;

use super::{
    Admission, Dovecot,
    login_names::{Bearer, LOST_NAMES},
    lookup::Misses,
    passwords::{Passwords, is_disabled},
    restrictions::plan_restrictions,
    userdb::Entry,
};
use crate::{
    logins::Login,
    plan::{Plan, Verdict},
    program,
    step::{Password, Step},
};

const ONLY_PREFETCH: &str = "Dovecot has only the user database prefetch, which knows a user only during a login, so nobody's mail \
    can be read. Add a userdb with the driver sql or ldap after it, with a query for the user's home, uid and gid (user_query) and \
    one that lists the users (iterate_query), and run doveadm reload. Logins work as before";

/// Finds the domains for which the site takes mail, given its users.
pub(crate) type HostedDomains<'d> = &'d dyn Fn(&[User]) -> anyhow::Result<Vec<String>>;

#[derive(Clone, Default)]
pub(crate) struct User {
    pub(crate) login: String,
    pub(crate) address: String,
    /// The first `mail` of the user's entry in LDAP, which need not be in a domain of the site.
    pub(super) directory_address: Option<String>,
    /// Further names from Dovecot's tables that log in as this user, in lower case.
    pub(crate) login_names: Vec<String>,
    pub(super) name: Option<String>,
    pub(super) password: Option<Password>,
    /// The section of the password database that has the user, such as `passdb/0`.
    pub(super) password_database: Option<String>,
    /// Whether the files and queries that this command has read bar the user, whatever the password is.
    pub(super) is_barred: bool,
    pub(crate) admission: Admission,
    /// The services to which the user cannot log in, although others admit the user.
    pub(super) refused_services: BTreeSet<&'static str>,
    pub(super) uid: Option<u32>,
    /// A user of the machine that belongs to a program, and has no password.
    pub(super) is_service: bool,
    /// What the password database says, each as `name` or `name=value`.
    pub(super) login_fields: Vec<String>,
    pub(super) entry: Entry,
    /// What the user database says.
    pub(super) fields: BTreeMap<String, String>,
    /// The services for which the user database does not have the user.
    pub(super) hidden_from: BTreeSet<&'static str>,
}

impl User {
    /// Whether the user's account is to be suspended.
    pub(crate) fn is_locked(&self) -> bool {
        self.is_barred
            || self.admission == Admission::Barred
            || self.has_no_network()
            || self
                .login_fields
                .iter()
                .any(|field| matches!(field.split('=').next(), Some("nologin" | "fail")))
    }

    /// Whether the user has a hash that a password can match.
    pub(crate) fn has_password(&self) -> bool {
        self.password
            .as_ref()
            .is_some_and(|password| !is_disabled(password))
    }

    /// Whether the user could log in with a password whose hash this command cannot read.
    pub(crate) fn lacks_password(&self) -> bool {
        self.password.is_none() && !self.is_locked()
    }

    /// Whether Dovecot lets the user log in to send. A trial of the MTA takes any login for granted, so it needs such a user.
    pub(crate) fn can_send(&self) -> bool {
        self.has_password() && !self.is_locked() && !self.is_barred_from("smtp")
    }

    pub(crate) fn is_barred_from(&self, service: &str) -> bool {
        self.refused_services.contains(service)
    }

    /// The names with which the user may try to log in.
    pub(crate) fn names(&self) -> BTreeSet<&str> {
        let further = self.login_names.iter().map(String::as_str);
        further
            .chain([self.login.as_str(), self.address.as_str()])
            .collect()
    }

    /// Whether the user has a mailbox. A user without one can only send.
    pub(super) fn has_mailbox(&self) -> bool {
        self.entry != Entry::Missing
    }
}

impl Dovecot {
    /// Adds the users to a plan and returns them. `domain` is that of logins without one.
    pub(crate) fn plan_users(
        &self,
        plan: &mut Plan,
        given: &[Login],
        domain: &str,
        hosted: HostedDomains<'_>,
    ) -> anyhow::Result<Vec<User>> {
        ensure!(
            self.is_running(),
            "Dovecot is not running; it reads the mail for this command, so start it"
        );
        let databases = self.sections("userdb");
        let drivers = BTreeSet::from_iter(databases.map(|name| self.get(&format!("userdb/{name}/driver"))));
        ensure!(drivers != BTreeSet::from(["prefetch"]), ONLY_PREFETCH);

        let listed = program::text(self.command("doveadm", &["user", "*"])).unwrap_or_default();
        // A hosting panel may list an empty name for an administrator who has no address.
        let listed = BTreeSet::from_iter(listed.lines().filter(|login| !login.trim().is_empty()));
        let given = with_short_logins(given, &listed, domain);
        let passwords = self.passwords_with(plan, &listed, &given)?;

        let logins = logins(plan, &listed, &passwords);
        let mut users = Vec::from_iter(logins.iter().map(|login| passwords.user(login, domain)));
        ensure!(
            !users.is_empty(),
            "Dovecot lists no users; name them with --logins FILE"
        );
        self.look_up(&mut users)?;
        self.ask_admissions(&mut users, passwords.misses)?;

        let mut others = passwords.stored.clone();
        others.extend(given.iter().map(|row| row.login.to_lowercase()));
        self.add_other_names(plan, &mut users, &others, &passwords, domain)?;
        self.leave_out_duplicates(plan, &mut users, &passwords.masters);
        take_directory_addresses(&mut users, hosted)?;

        if users
            .iter()
            .any(|user| user.admission == Admission::Unknown && !user.is_locked())
        {
            for (item, loss) in &passwords.unread {
                plan.amend(*item, Verdict::NotPossible, loss);
            }
        }
        for user in &users {
            self.plan_user(plan, user);
        }
        plan_restrictions(plan, &mut users);
        Ok(users)
    }

    /// Reads Dovecot's password databases, and then adds the rows of the `--logins` file.
    fn passwords_with(
        &self,
        plan: &mut Plan,
        listed: &BTreeSet<&str>,
        given: &[Login],
    ) -> anyhow::Result<Passwords> {
        let named = BTreeSet::from_iter(
            listed
                .iter()
                .copied()
                .chain(given.iter().map(|row| row.login.as_str()))
                .map(str::to_lowercase),
        );
        let mut passwords = self.passwords(plan, &named, !given.is_empty())?;
        if passwords.has_query && !passwords.is_incomplete {
            passwords.denied.extend(
                named
                    .iter()
                    .filter(|login| !passwords.known.contains_key(*login))
                    .cloned(),
            );
        }

        for row in given {
            let user = passwords.known.entry(row.login.to_lowercase()).or_default();
            user.is_service = false;
            user.address.clone_from(&row.address);
            user.name = row.name.clone().or(user.name.take());
            if row.address.contains('@') {
                user.directory_address = None;
            }
            if !passwords.queried.contains(&row.login.to_lowercase()) {
                user.password = row.password.clone().or(user.password.take());
            }
        }
        Ok(passwords)
    }

    /// Asks Dovecot about the names that its tables have and its list lacks. Each is a further name, a user of its own, or no login.
    fn add_other_names(
        &self,
        plan: &mut Plan,
        users: &mut Vec<User>,
        names: &BTreeSet<String>,
        passwords: &Passwords,
        domain: &str,
    ) -> anyhow::Result<()> {
        let mut bearers = self.find_bearers(users, names)?;

        let mut unlisted = BTreeSet::new();
        for (name, bearer) in &bearers {
            if let Bearer::Unlisted(login) = bearer
                && passwords.queried.contains(name)
            {
                unlisted.insert(login.clone());
            }
        }
        if !unlisted.is_empty() {
            let mut more = Vec::from_iter(unlisted.iter().map(|login| passwords.user(login, domain)));
            self.look_up(&mut more)?;
            self.ask_admissions(&mut more, passwords.misses)?;
            users.extend(
                more.into_iter()
                    .filter(|user| user.has_mailbox() || user.login.contains('@')),
            );
            bearers = self.find_bearers(users, names)?;
        }

        let logins = BTreeSet::from_iter(users.iter().map(|user| user.login.to_lowercase()));
        for name in names.difference(&logins) {
            let own_password = passwords.known.get(name).and_then(|user| user.password.as_ref());
            match bearers.get(name) {
                Some(Bearer::User(index)) => {
                    if let Some(user) = users.get_mut(*index) {
                        if user.password.is_none() && own_password.is_some() {
                            self.take_login_of(user, passwords.user(name, domain), passwords.misses)?;
                        }
                        user.add_login_name(plan, name, own_password);
                    }
                }
                Some(Bearer::Unlisted(_)) if passwords.queried.contains(name) => {
                    plan.impossible(
                        LOST_NAMES,
                        format!("{name} could log in, but has no mailbox and no address, so it gets no account; make one with account add, and use account login-name add"),
                    );
                }
                _ if name.contains('@') => {
                    plan.changed(
                        format!("user:{name}"),
                        "Dovecot does not list it, so it gets no account. If it is no alias, but a closed user, its mail stays on the old disk",
                    );
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Copies the password and the login restrictions of the name `other` to `user`. A site may list a user by address, but accept only
    /// another name at login.
    fn take_login_of(&self, user: &mut User, mut other: User, misses: Misses) -> anyhow::Result<()> {
        self.ask_admissions(std::slice::from_mut(&mut other), misses)?;

        user.password = other.password;
        user.is_barred = other.is_barred;
        user.admission = other.admission;
        user.refused_services = other.refused_services;
        user.login_fields = other.login_fields;
        Ok(())
    }

    /// The user's quota rule in the form of Dovecot 2.3; empty if there is none.
    fn quota_rule(&self, user: &User) -> String {
        if let Some(root) = self.sections("quota").next() {
            let [bytes, messages] = ["quota_storage_size", "quota_message_count"].map(|name| {
                let limit = user
                    .fields
                    .get(name)
                    .map_or(self.inherited(&format!("quota/{root}"), name), String::as_str);
                limit.replace("unlimited", "0").replace(' ', "")
            });
            return format!("*:bytes={bytes}:messages={messages}");
        }

        if self.get("plugin/quota").is_empty() {
            return String::new();
        }
        user.fields
            .get("quota_rule")
            .map_or(self.get("plugin/quota_rule"), String::as_str)
            .to_owned()
    }

    fn plan_user(&self, plan: &mut Plan, user: &User) {
        let address = user.address.clone();
        let is_locked = user.is_locked();
        let detail = match &user.password {
            _ if is_locked => "an account that is suspended, as it could not log in",
            Some(password) if is_disabled(password) => "an account without a password",
            Some(_) => "an account that may log in; its password hash is copied",
            // The rehearsal tells whether the user can log in all the same, for example through an LDAP directory.
            None => "an account; the hash of its password cannot be read",
        };
        let item = plan.kept(format!("user:{}", user.login), detail);

        plan.step(
            item,
            Step::Domain {
                domain: address.rsplit('@').next().unwrap_or_default().to_owned(),
            },
        );
        plan.step(
            item,
            Step::Account {
                address: address.clone(),
                name: user.name.clone(),
            },
        );
        if is_locked {
            plan.step(
                item,
                Step::Suspension {
                    address: address.clone(),
                },
            );
        }
        if let Some(password) = user.password.clone() {
            plan.step(
                item,
                Step::Password {
                    address: address.clone(),
                    password,
                },
            );
        }
        match &user.entry {
            Entry::FoundFor(_) => {}
            Entry::Missing => plan.amend(item, Verdict::Changed, "it had no mailbox, and now has an empty one"),
            Entry::Failed(error) => plan.amend(
                item,
                Verdict::NotPossible,
                &format!("the user's quota, scripts and mail cannot be read, because Dovecot's lookup fails: {error}"),
            ),
        }

        let rule = self.quota_rule(user);
        match quota(&rule) {
            Some((None, None)) => {}
            Some((bytes, messages)) => plan.step(
                item,
                Step::Quota {
                    address,
                    bytes,
                    messages,
                },
            ),
            None if rule.is_empty() => {}
            None => plan.amend(
                item,
                Verdict::NotPossible,
                &format!("the quota {rule} is not understood; use account limit"),
            ),
        }
    }
}

impl Passwords {
    /// Builds a user from what the password databases know about a login. `domain` is the default domain of logins.
    fn user(&self, login: &str, domain: &str) -> User {
        let key = login.to_lowercase();
        let short = login.split('@').next().unwrap_or_default();
        let found = self.known.get(&key).or_else(|| self.known.get(short));
        let mut user = User {
            login: login.to_owned(),
            ..found.cloned().unwrap_or_default()
        };

        user.is_barred |= self.denied.contains(&key);
        if !user.address.contains('@') {
            user.address = if login.contains('@') {
                key
            } else {
                format!("{key}@{domain}").to_lowercase()
            };
        }
        user
    }
}

/// Completes the rows of `--logins`. If that file has no column `login`, a row also applies to Dovecot's short name for the address.
fn with_short_logins(given: &[Login], listed: &BTreeSet<&str>, domain: &str) -> Vec<Login> {
    let mut given = given.to_vec();
    for row in given
        .iter_mut()
        .filter(|row| !listed.contains(row.login.as_str()))
    {
        let short = row.login.strip_suffix(&format!("@{domain}"));
        if let Some(short) = short.filter(|short| listed.contains(short)) {
            row.login = short.to_owned();
        }
    }
    given
}

/// The logins of all users. A user database such as `static` cannot be listed. Then the users are those that have a password.
fn logins(plan: &mut Plan, listed: &BTreeSet<&str>, passwords: &Passwords) -> Vec<String> {
    let mut logins = Vec::from_iter(listed.iter().map(|&login| login.to_owned()));
    if logins.is_empty() {
        plan.changed(
            "userdb:list",
            "Dovecot cannot list its users, so only those in its password databases and in --logins are copied",
        );
        let has_password =
            |user: &User| !matches!(&user.password, Some(Password::Hash(hash)) if hash.ends_with(['*', '!']));
        let with_password = passwords.known.iter().filter(|(_, user)| has_password(user));
        logins.extend(with_password.map(|(login, _)| login.clone()));

        // If a table has logins that are addresses, its other names may be only further login names. Dovecot is asked about them later.
        if passwords.queried.iter().any(|login| login.contains('@')) {
            logins.retain(|login| login.contains('@') || !passwords.queried.contains(login));
        }
    }
    logins.retain(|login| login != "nobody");

    let is_service = |login: &String| {
        passwords
            .known
            .get(&login.to_lowercase())
            .is_some_and(|user| user.is_service)
    };
    let (services, people): (Vec<_>, Vec<_>) = logins.into_iter().partition(is_service);
    for login in services {
        plan.changed(
            format!("user:{login}"),
            "a system user without a password gets no account; to keep it and its mail, name it in --logins FILE",
        );
    }
    people
}

/// A user with a short login gets the address that LDAP has, if it is one of this site and of nobody else. A directory that is
/// connected later finds the account by that address.
fn take_directory_addresses(users: &mut [User], hosted: HostedDomains<'_>) -> anyhow::Result<()> {
    let other_address = |user: &User| {
        let address = user.directory_address.clone();
        address.filter(|address| !user.login.contains('@') && *address != user.address)
    };
    if users.iter().all(|user| other_address(user).is_none()) {
        return Ok(());
    }

    let domains = hosted(users)?;
    let mut taken = BTreeSet::from_iter(users.iter().map(|user| user.address.clone()));
    for user in users {
        if let Some(address) = other_address(user)
            && address
                .rsplit_once('@')
                .is_some_and(|(_, domain)| domains.iter().any(|own| own == domain))
            && taken.insert(address.clone())
        {
            user.address = address;
        }
    }
    Ok(())
}

/// The bytes and the messages of a rule such as `*:storage=5G:messages=1000`. A limit of 0 is none.
fn quota(rule: &str) -> Option<(Option<u64>, Option<u64>)> {
    let mut bytes = None;
    let mut messages = None;
    for limit in rule.strip_prefix("*:")?.split(':') {
        let (name, value) = limit.split_once('=')?;
        let (number, unit) =
            value.split_at(value.find(|it: char| !it.is_ascii_digit()).unwrap_or(value.len()));
        let shift = match unit.to_uppercase().chars().next() {
            None if name == "storage" => 10,
            None | Some('B') => 0,
            Some(unit) => 10 * ("KMGT".find(unit)? + 1),
        };

        let value = Some(number.parse::<u64>().ok()?.checked_mul(1 << shift)?).filter(|value| *value > 0);
        match name {
            "storage" | "bytes" => bytes = value,
            "messages" => messages = value,
            _ => return None,
        }
    }
    Some((bytes, messages))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotas_have_the_units_of_dovecot() {
        assert_eq!(quota("*:storage=5G"), Some((Some(5 << 30), None)));
        assert_eq!(
            quota("*:storage=100:messages=7"),
            Some((Some(100 << 10), Some(7)))
        );
        assert_eq!(quota("*:bytes=100"), Some((Some(100), None)));
        assert_eq!(quota("*:bytes=2MB"), Some((Some(2 << 20), None)));
        assert_eq!(quota("*:bytes=0"), Some((None, None)));
        assert_eq!(quota("?:storage=10%"), None);
    }
}
