//! The users of Dovecot, with their password hashes and quotas. No command prints a hash, so those come from its files.

use std::{collections::BTreeMap, fs, ops::Range};

use anyhow::{Context as _, ensure};

use super::{Dovecot, field};
use crate::{
    logins::Login,
    plan::{Plan, Verdict},
    program,
    step::{Password, Step},
};

/// Users that one call of `doveadm` looks up.
const LOOKED_UP_AT_ONCE: usize = 500;

/// Services have the ids below this one, or those that systemd and `nobody` use.
const FIRST_PERSON_UID: u32 = 1000;
const DYNAMIC_UIDS: Range<u32> = 60_000..65_536;

/// Fields of the user database that only say where and how the mail is stored.
const STORAGE_FIELDS: [&str; 9] = [
    "",
    "uid",
    "gid",
    "home",
    "mail",
    "system_groups_user",
    "user",
    "acl_groups",
    "mail_location",
];

#[derive(Clone, Default)]
pub(crate) struct User {
    pub(crate) login: String,
    pub(crate) address: String,
    name: Option<String>,
    password: Option<Password>,
    uid: Option<u32>,
    /// A user of the machine that belongs to a program, and has no password.
    is_service: bool,
    /// Those of its line in a password file.
    login_fields: Vec<String>,
    /// What the user database says.
    pub(super) fields: BTreeMap<String, String>,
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
        let mut known = BTreeMap::new();
        let databases = Vec::from_iter(self.sections("passdb"));
        // The first database that has a user decides.
        for database in databases.into_iter().rev() {
            self.read_passwords(plan, database, !given.is_empty(), &mut known)?;
        }
        for row in given {
            let user = known.entry(row.login.to_lowercase()).or_default();
            user.is_service = false;
            user.address.clone_from(&row.address);
            user.name = row.name.clone().or(user.name.take());
            user.password = row.password.clone().or(user.password.take());
        }

        let mut users = Vec::new();
        for login in self.logins(plan, &known) {
            let short = login.split('@').next().unwrap_or_default();
            let found = known.get(&login.to_lowercase()).or_else(|| known.get(short));
            let mut user = User {
                login: login.clone(),
                ..found.cloned().unwrap_or_default()
            };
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

        for part in users.chunks_mut(LOOKED_UP_AT_ONCE) {
            self.look_up(part)?;
        }
        for user in &users {
            self.plan_user(plan, user);
        }
        Ok(users)
    }

    fn read_passwords(
        &self,
        plan: &mut Plan,
        database: &str,
        has_file: bool,
        known: &mut BTreeMap<String, User>,
    ) -> anyhow::Result<()> {
        let get = |key| self.get(&format!("passdb/{database}/{key}"));
        let name = format!("passdb:{database}");
        match get("driver") {
            _ if get("master") == "yes" => plan.changed(
                name,
                "there are no master users; mailbox share gives somebody the mail of an account",
            ),
            _ if get("deny") == "yes" => plan.impossible(
                name,
                "a list of users that may not log in; use account suspend for them",
            ),
            "passwd-file"
                if !get("args")
                    .split_whitespace()
                    .last()
                    .unwrap_or_default()
                    .contains('%') =>
            {
                let mut words = get("args").split_whitespace();
                let file = words.next_back().unwrap_or_default();
                let scheme = words
                    .find_map(|word| word.strip_prefix("scheme="))
                    .unwrap_or("CRYPT");
                known.extend(password_file(&read(file)?, scheme));
                plan.kept(name, format!("the password hashes of {file}"))
            }
            "pam" | "passwd" | "shadow" => {
                for (login, user) in system_users(&read("/etc/passwd")?, &read("/etc/shadow")?) {
                    // Dovecot asks the next database when a service cannot log in.
                    if !user.is_service || !known.contains_key(&login) {
                        known.insert(login, user);
                    }
                }
                plan.changed(
                    name,
                    "the password hashes of /etc/shadow; a later passwd does not change the mail password",
                )
            }
            _ if has_file => plan.changed(
                name,
                "the passwords come from --logins; a later change in the old database is not seen",
            ),
            "ldap" => plan.impossible(
                name,
                "set up [directory.NAME] to check passwords there, and waive this and the users' passwords",
            ),
            driver => plan.impossible(
                name,
                format!(
                    "{driver} cannot be listed; export the logins and hashes as CSV, and give --logins FILE"
                ),
            ),
        };
        Ok(())
    }

    /// A user database such as `static` cannot be listed. Then the users are those that have a password.
    fn logins(&self, plan: &mut Plan, known: &BTreeMap<String, User>) -> Vec<String> {
        let listed = program::text(self.command("doveadm", &["user", "*"])).unwrap_or_default();
        let mut logins = Vec::from_iter(listed.lines().map(str::to_owned));
        if logins.is_empty() {
            plan.changed(
                "userdb:list",
                "Dovecot cannot list its users, so only those in password files and in --logins are copied",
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

    fn plan_user(&self, plan: &mut Plan, user: &User) {
        let address = user.address.clone();
        let is_locked = user
            .login_fields
            .iter()
            .any(|field| field.split('=').next() == Some("nologin"));
        let detail = match &user.password {
            _ if is_locked => "an account that is suspended, as it could not log in",
            Some(password) if is_disabled(password) => "an account without a password",
            _ => "an account with its password",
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
        if user.login.contains('@') && user.login.to_lowercase() != address {
            plan.amend(item, Verdict::Changed, &format!("it logs in as {address} now"));
        }

        let rule = user
            .fields
            .get("quota_rule")
            .map_or(self.get("plugin/quota_rule"), String::as_str);
        match quota(rule).filter(|_| !self.get("plugin/quota").is_empty()) {
            Some((None, None)) => {}
            Some((bytes, messages)) => plan.step(
                item,
                Step::Quota {
                    address,
                    bytes,
                    messages,
                },
            ),
            None if rule.is_empty() || self.get("plugin/quota").is_empty() => {}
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
            .filter(|name| !name.starts_with("userdb_") && *name != "nologin");
        let of_user = user
            .fields
            .keys()
            .map(String::as_str)
            .filter(|name| !STORAGE_FIELDS.contains(name) && !name.starts_with("quota_rule"));
        for name in of_login.chain(of_user) {
            plan.impossible(
                format!("user:{}/{name}", user.login),
                "an account has no such field",
            );
        }
    }
}

fn read(file: &str) -> anyhow::Result<String> {
    let content = fs::read(file).with_context(|| format!("cannot read {file}"))?;
    Ok(String::from_utf8_lossy(&content).into_owned())
}

/// Whether it is a mark such as `!`, which no password matches.
fn is_disabled(password: &Password) -> bool {
    matches!(password, Password::Hash(hash) if hash.contains("}*") || hash.contains("}!"))
}

/// The users of the machine, from the texts of `/etc/passwd` and `/etc/shadow`.
fn system_users(passwd: &str, shadow: &str) -> BTreeMap<String, User> {
    let mut accounts = password_file(passwd, "CRYPT");
    let user = |(login, entry): (String, User)| {
        let account = accounts.remove(&login).unwrap_or_default();
        let has_service_id = account
            .uid
            .is_some_and(|uid| uid < FIRST_PERSON_UID || DYNAMIC_UIDS.contains(&uid));
        let user = User {
            name: account.name,
            is_service: has_service_id && entry.password.as_ref().is_some_and(is_disabled),
            password: entry.password,
            ..User::default()
        };
        (login, user)
    };
    password_file(shadow, "CRYPT").into_iter().map(user).collect()
}

/// Lines of `user:password:uid:gid:name:home:shell:fields`, by the login in lower case.
fn password_file(text: &str, scheme: &str) -> BTreeMap<String, User> {
    let mut users = BTreeMap::new();
    for line in text
        .lines()
        .filter(|line| !line.trim().is_empty() && !line.starts_with('#'))
    {
        let parts = Vec::from_iter(line.splitn(8, ':'));
        let part = |index: usize| parts.get(index).copied().filter(|part| !part.is_empty());
        let hash = |hash: &str| {
            if hash.starts_with('{') {
                hash.to_owned()
            } else {
                format!("{{{scheme}}}{hash}")
            }
        };

        let user = User {
            password: part(1).map(hash).map(Password::Hash),
            uid: part(2).and_then(|uid| uid.parse().ok()),
            // Unix puts the room and phone numbers after commas.
            name: part(4)
                .map(|name| name.split(",,").next().unwrap_or(name).to_owned())
                .filter(|name| !name.is_empty()),
            login_fields: part(7)
                .unwrap_or_default()
                .split_whitespace()
                .map(str::to_owned)
                .collect(),
            ..User::default()
        };
        users
            .entry(part(0).unwrap_or_default().to_lowercase())
            .or_insert(user);
    }
    users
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

    #[test]
    fn services_have_a_system_id_and_no_password() {
        let users = system_users(
            "systemd-network:x:998:998::/:\nnobody:x:65534:65534::/:\nold:x:501:501::/:\nleft:x:1001:1001::/:\n",
            "systemd-network:!*:1::::::\nnobody:*:1::::::\nold:$6$a$b:1::::::\nleft:!$6$a$b:1::::::\n",
        );

        let services = users
            .iter()
            .filter(|(_, user)| user.is_service)
            .map(|(login, _)| login.as_str());
        assert_eq!(Vec::from_iter(services), ["nobody", "systemd-network"]);
    }

    #[test]
    fn a_password_file_has_hashes_names_and_fields() {
        let users = password_file(
            "# x\r\nJo@a.b:$1$x$y:::Jo Doe,,,:::nologin userdb_quota_rule=*:storage=1G\r\nal:{SHA}z\njo@a.b:second\n",
            "MD5-CRYPT",
        );

        assert!(users["jo@a.b"].password == Some(Password::Hash("{MD5-CRYPT}$1$x$y".into())));
        assert_eq!(users["jo@a.b"].name.as_deref(), Some("Jo Doe"));
        assert_eq!(
            users["jo@a.b"].login_fields,
            ["nologin", "userdb_quota_rule=*:storage=1G"]
        );
        assert!(users["al"].password == Some(Password::Hash("{SHA}z".into())));
    }
}
