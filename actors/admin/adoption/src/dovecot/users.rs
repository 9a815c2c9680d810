//! The users of Dovecot, with their password hashes and quotas.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;

use super::{Dovecot, field, passwords::is_disabled};
use crate::{
    logins::Login,
    plan::{Plan, Verdict},
    program,
    step::{Password, Step},
};

/// Users that one call of `doveadm` looks up.
const LOOKED_UP_AT_ONCE: usize = 500;

/// Fields of the user database that only say where and how the mail is stored.
const STORAGE_FIELDS: [&str; 16] = [
    "",
    "uid",
    "gid",
    "home",
    "mail",
    "system_groups_user",
    "user",
    "acl_groups",
    "mail_location",
    "mail_path",
    "mail_driver",
    "mail_inbox_path",
    "protocol",
    "master_user",
    "quota_storage_size",
    "quota_message_count",
];

#[derive(Clone, Default)]
pub(crate) struct User {
    pub(crate) login: String,
    pub(crate) address: String,
    pub(super) name: Option<String>,
    pub(super) password: Option<Password>,
    /// Whether it cannot log in, whatever its password is.
    pub(super) is_barred: bool,
    pub(super) uid: Option<u32>,
    /// A user of the machine that belongs to a program, and has no password.
    pub(super) is_service: bool,
    /// What the password database says.
    pub(super) login_fields: Vec<String>,
    /// What the user database says.
    pub(super) fields: BTreeMap<String, String>,
}

impl User {
    /// Whether its account is to be suspended.
    pub(crate) fn is_locked(&self) -> bool {
        self.is_barred
            || self
                .login_fields
                .iter()
                .any(|field| matches!(field.split('=').next(), Some("nologin" | "fail")))
    }

    /// Whether it has a hash that a password can match.
    pub(crate) fn has_password(&self) -> bool {
        self.password
            .as_ref()
            .is_some_and(|password| !is_disabled(password))
    }
}

impl Dovecot {
    /// Adds the users to a plan and returns them. `domain` is that of logins without one.
    pub(crate) fn plan_users(
        &self,
        plan: &mut Plan,
        given: &[Login],
        domain: &str,
    ) -> anyhow::Result<Vec<User>> {
        ensure!(
            self.is_running(),
            "Dovecot is not running; it reads the mail for this command, so start it"
        );
        let listed = program::text(self.command("doveadm", &["user", "*"])).unwrap_or_default();

        // A file without the column `login` means Dovecot's short names, too.
        let names = BTreeSet::from_iter(listed.lines());
        let mut given = given.to_vec();
        for row in given.iter_mut().filter(|row| !names.contains(row.login.as_str())) {
            if let Some(short) = row
                .login
                .strip_suffix(&format!("@{domain}"))
                .filter(|short| names.contains(short))
            {
                row.login = short.to_owned();
            }
        }

        let named = BTreeSet::from_iter(
            listed
                .lines()
                .chain(given.iter().map(|row| row.login.as_str()))
                .map(str::to_lowercase),
        );
        let mut passwords = self.passwords(plan, &named, !given.is_empty())?;
        let mut known = passwords.known;
        if passwords.has_query && !passwords.is_incomplete {
            passwords
                .denied
                .extend(named.iter().filter(|login| !known.contains_key(*login)).cloned());
        }

        for row in &given {
            let user = known.entry(row.login.to_lowercase()).or_default();
            user.is_service = false;
            user.address.clone_from(&row.address);
            user.name = row.name.clone().or(user.name.take());
            if !passwords.queried.contains(&row.login.to_lowercase()) {
                user.password = row.password.clone().or(user.password.take());
            }
        }

        let mut users = Vec::new();
        for login in self.logins(plan, &listed, &known) {
            let short = login.split('@').next().unwrap_or_default();
            let found = known.get(&login.to_lowercase()).or_else(|| known.get(short));
            let mut user = User {
                login: login.clone(),
                ..found.cloned().unwrap_or_default()
            };
            user.is_barred |= passwords.denied.contains(&login.to_lowercase());
            if !user.address.contains('@') {
                user.address = if login.contains('@') {
                    login.to_lowercase()
                } else {
                    format!("{login}@{domain}").to_lowercase()
                };
            }
            users.push(user);
        }
        ensure!(
            !users.is_empty(),
            "Dovecot lists no users; name them with --logins FILE"
        );

        let mut others = passwords.stored;
        others.extend(given.iter().map(|row| row.login.to_lowercase()));
        for user in &users {
            others.remove(&user.login.to_lowercase());
        }
        for login in others {
            if passwords.queried.contains(&login) {
                plan.impossible("logins:unlisted", format!("{login} could log in, and gets no account. If it is an alias, its user must log in with the account's address; else correct iterate_query"));
            } else {
                plan.changed(
                    format!("user:{login}"),
                    "Dovecot does not list it, so it gets no account. If it is no alias, but a closed user, its mail stays on the old disk",
                );
            }
        }

        for part in users.chunks_mut(LOOKED_UP_AT_ONCE) {
            self.look_up(part)?;
        }
        self.leave_out_duplicates(plan, &mut users, &passwords.masters);
        for user in &users {
            self.plan_user(plan, user, domain);
        }
        Ok(users)
    }

    /// A user database such as `static` cannot be listed. Then the users are those that have a password.
    fn logins(&self, plan: &mut Plan, listed: &str, known: &BTreeMap<String, User>) -> Vec<String> {
        let mut logins = Vec::from_iter(listed.lines().map(str::to_owned));
        if logins.is_empty() {
            plan.changed(
                "userdb:list",
                "Dovecot cannot list its users, so only those in its password databases and in --logins are copied",
            );
            let has_password = |user: &User| !matches!(&user.password, Some(Password::Hash(hash)) if hash.ends_with(['*', '!']));
            logins.extend(
                known
                    .iter()
                    .filter(|(_, user)| has_password(user))
                    .map(|(login, _)| login.clone()),
            );
        }

        logins.retain(|login| login != "nobody");
        logins.sort();
        logins.dedup();

        let is_service = |login: &String| {
            known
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

    fn look_up(&self, users: &mut [User]) -> anyhow::Result<()> {
        let logins = Vec::from_iter(users.iter().map(|user| user.login.as_str()));
        let rows = self.rows(&[&["user", "--"], logins.as_slice()].concat());
        // Nothing in the output names the user, but the fields of each begin with the same one.
        let first = rows
            .iter()
            .flatten()
            .next()
            .map(|row| field(row, "field").to_owned());
        let blocks = Vec::from_iter(
            rows.iter()
                .flat_map(|rows| rows.chunk_by(|_, next| Some(field(next, "field")) != first.as_deref())),
        );

        if blocks.len() == users.len() {
            for (user, block) in users.iter_mut().zip(blocks) {
                user.fields = block
                    .iter()
                    .map(|row| (field(row, "field").to_owned(), field(row, "value").to_owned()))
                    .collect();
            }
        } else if users.len() > 1 {
            users.chunks_mut(1).try_for_each(|user| self.look_up(user))?;
        }
        Ok(())
    }

    /// In the form of 2.3; empty if there is none.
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

    fn plan_user(&self, plan: &mut Plan, user: &User, domain: &str) {
        let address = user.address.clone();
        let is_locked = user.is_locked();
        let detail = match &user.password {
            _ if is_locked => "an account that is suspended, as it could not log in",
            Some(password) if is_disabled(password) => "an account without a password",
            _ => "an account that may log in; its password hash is copied",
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
        match user.password.clone() {
            Some(password) => plan.step(
                item,
                Step::Password {
                    address: address.clone(),
                    password,
                },
            ),
            None if is_locked => {}
            None => plan.amend(
                item,
                Verdict::NotPossible,
                "its password is not known; give its hash with --logins FILE, or use account invite",
            ),
        }
        if user.fields.is_empty() {
            plan.amend(
                item,
                Verdict::NotPossible,
                "Dovecot's user database does not have it",
            );
        }
        let login = user.login.to_lowercase();
        if login != address && format!("{login}@{domain}") != address {
            plan.amend(item, Verdict::Changed, &format!("it logs in as {address} now"));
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

        let of_login = user
            .login_fields
            .iter()
            .filter_map(|field| field.split('=').next())
            .filter(|name| !name.starts_with("userdb_") && !["nologin", "fail"].contains(name));
        let of_user = user
            .fields
            .keys()
            .map(String::as_str)
            .filter(|name| !STORAGE_FIELDS.contains(name) && !name.starts_with("quota_rule"));
        for name in of_login.chain(of_user) {
            let detail = match name.strip_prefix("no-") {
                Some(service) => {
                    format!("it could not log in to {service}, and now can; account suspend ends all logins")
                }
                None => "an account has no such field".to_owned(),
            };
            plan.impossible(format!("user:{}/{name}", user.login), detail);
        }
    }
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
