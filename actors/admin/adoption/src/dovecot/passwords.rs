//! Who can log in to Dovecot, and with which password. No command prints a hash, so those come from its files and databases.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::SystemTime,
};

use anyhow::{Context as _, ensure};

use super::{Dovecot, User, lookup::Misses, password_database::RESTRICTIONS};
use crate::{
    host::Host,
    plan::{ItemId, Plan, Verdict},
    program,
    step::Password,
};

/// The lowest Unix user id of a person. Services have the ids below it, or those that systemd and `nobody` use.
const FIRST_PERSON_UID: u32 = 1000;
const DYNAMIC_UIDS: Range<u32> = 60_000..65_536;

/// Modules of PAM that refuse nobody whom `/etc/shadow` lets in.
const PLAIN_PAM_MODULES: [&str; 7] = [
    "pam_unix.so",
    "pam_deny.so",
    "pam_permit.so",
    "pam_cap.so",
    "pam_env.so",
    "pam_nologin.so",
    "pam_faildelay.so",
];

/// Drivers that can check a password, but may not be able to look a user up.
const NEEDING_PASSWORDS: [&str; 5] = ["pam", "bsdauth", "imap", "checkpassword", "lua"];

/// How the domain of a login is written in the path of a password file.
const DOMAIN_VARIABLES: [&str; 7] = [
    "%d",
    "%Ld",
    "%{domain}",
    "%{user|domain}",
    "%{user | domain}",
    "%{user|domain|lower}",
    "%{user | domain | lower}",
];

/// The only hashes of `crypt` that can consist of letters alone have this length.
const DES_HASH_LENGTH: usize = 13;

const NETWORK_FIELDS: [&str; 2] = ["allow_nets", "allow_real_nets"];

const CANNOT_TELL: &str = "Dovecot cannot tell without a password whom this database bars, so those users can log in here; use account suspend for them";

const NO_POSTMAP: &str = "no user of this database could log in, because its password hashes are read with Postfix's postmap, which this \
    machine lacks; export them to a CSV file with the columns address and hash, and give --logins FILE in each run";

/// What the password databases say. All logins are in lower case.
#[derive(Default)]
pub(super) struct Passwords {
    pub(super) known: BTreeMap<String, User>,
    /// The logins whose password is from SQL or LDAP.
    pub(super) queried: BTreeSet<String>,
    /// The names that SQL or LDAP has, active or not.
    pub(super) stored: BTreeSet<String>,
    pub(super) denied: BTreeSet<String>,
    pub(super) masters: BTreeSet<String>,
    /// Whether an SQL or LDAP query was run. The next field says whether a database could not be read. If all databases were read, an
    /// unknown login is barred.
    pub(super) has_query: bool,
    pub(super) is_incomplete: bool,
    pub(super) misses: Misses,
    /// The plan's items for the password databases in which this command cannot see who is locked out. Each has the loss to report if
    /// Dovecot cannot be asked either.
    pub(super) unread: Vec<(ItemId, &'static str)>,
}

impl Dovecot {
    /// Reads the password databases. `logins` are those that Dovecot lists, and those of `--logins`.
    pub(super) fn passwords(
        &self,
        plan: &mut Plan,
        logins: &BTreeSet<String>,
        has_file: bool,
    ) -> anyhow::Result<Passwords> {
        let mut passwords = Passwords::default();
        // Go through the databases in reverse, so that the first database that has a user overrides the later ones.
        for database in Vec::from_iter(self.sections("passdb")).into_iter().rev() {
            let name = format!("passdb:{database}");
            let section = format!("passdb/{database}");
            let driver = self.get(&format!("{section}/driver"));
            if self.inherited(&section, "passdb_master") == "yes" {
                if let Some((path, scheme)) = self.password_file_of(&section) {
                    let masters = self.read_password_files(path, scheme).unwrap_or_default();
                    passwords.masters.extend(masters.into_keys());
                }
                plan.changed(
                    name,
                    "there are no master users; mailbox share gives somebody the mail of an account",
                );
                continue;
            }

            if NEEDING_PASSWORDS.contains(&driver) && self.sections("passdb").count() > 1 {
                passwords.misses = Misses::SayNothing;
            }
            self.plan_conditions(plan, &name, &section);
            let file = self.password_file_of(&section);
            if self.inherited(&section, "passdb_deny") == "yes" {
                match file {
                    Some((path, scheme)) => passwords
                        .denied
                        .extend(self.read_password_files(path, scheme)?.into_keys()),
                    None => {
                        let item = plan.changed(name, "the users whom this database bars are barred here; a later change in it has no effect");
                        passwords.unread.push((item, CANNOT_TELL));
                    }
                }
            } else if let Some((path, scheme)) = file {
                passwords.known.extend(self.read_password_files(path, scheme)?);
                plan.kept(name, format!("the password hashes of {path}"));
            } else if matches!(driver, "pam" | "passwd" | "shadow") {
                self.read_system_passwords(plan, name, &section, &mut passwords)?;
            } else if let Err(error) = self.query_passwords(&section, logins, &mut passwords) {
                passwords.is_incomplete = true;
                if has_file {
                    // The file of `--logins` is an export that also lists users who may not log in, so it does not show who is locked
                    // out.
                    let item = plan.changed(
                        name,
                        "the passwords come from --logins; a later change in the old database is not seen",
                    );
                    passwords.unread.push((item, CANNOT_TELL));
                } else if matches!(driver, "sql" | "ldap") && self.lacks_postmap() {
                    plan.impossible(name, NO_POSTMAP);
                } else {
                    plan.impossible(name, format!("{error:#}; give --password-query SQL, or export the logins and hashes as CSV for --logins FILE"));
                }
            } else if !matches!(driver, "sql" | "ldap") {
                plan.impossible(format!("passdb:{driver}"), format!("--password-query replaces {driver}, so any other rules of that are lost, such as app passwords; see account app-password add"));
            } else {
                plan.changed(
                    name,
                    "the password hashes of its database; after the switch, a change there has no effect",
                );
            }

            for user in passwords
                .known
                .values_mut()
                .filter(|user| user.password_database.is_none())
            {
                self.add_fields_of_database(user, &section);
            }
        }
        Ok(passwords)
    }

    fn lacks_postmap(&self) -> bool {
        !self.database_host.is_container() && program::find("postmap").is_none()
    }

    /// Gives a user the networks that a database sets for all its users.
    fn add_fields_of_database(&self, user: &mut User, section: &str) {
        user.password_database = Some(section.to_owned());
        for field in NETWORK_FIELDS {
            let [default, forced] = self.fixed_field(section, field);
            if let Some(value) = default {
                user.login_fields.insert(0, format!("{field}={value}"));
            }
            if let Some(value) = forced {
                user.login_fields.push(format!("{field}={value}"));
            }
        }
    }

    /// The values that a database sets for a field: the default for users who have none, and the value that overrides every user's.
    fn fixed_field(&self, section: &str, field: &str) -> [Option<&str>; 2] {
        [("default_fields", ":default"), ("override_fields", "")].map(|(list, suffix)| {
            let start = format!("{field}=");
            let of_2_3 = self
                .sections(&format!("{section}/{list}"))
                .find_map(|word| word.strip_prefix(&start));
            let value = of_2_3.unwrap_or(self.get(&format!("{section}/fields_{field}{suffix}")));
            Some(value).filter(|value| !value.is_empty() && !value.contains('%'))
        })
    }

    /// Adds to the plan the settings by which a password database refuses some of its own users.
    fn plan_conditions(&self, plan: &mut Plan, name: &str, section: &str) {
        let mut conditions = Vec::new();
        for field in RESTRICTIONS {
            if NETWORK_FIELDS.contains(&field) && self.fixed_field(section, field) != [None, None] {
                continue;
            }
            let lists =
                ["default_fields", "override_fields"].map(|list| self.get(&format!("{section}/{list}")));
            let of_2_4 = self.get(&format!("{section}/fields_{field}"));
            if lists.iter().any(|list| list.contains(field))
                || !of_2_4.is_empty() && !of_2_4.contains("%{ldap:")
            {
                conditions.push(field);
            }
        }
        if !self.get(&format!("{section}/username_filter")).is_empty() {
            conditions.push("username_filter");
        }
        if !matches!(self.get(&format!("{section}/result_success")), "" | "return-ok") {
            conditions.push("result_success");
        }

        for condition in conditions {
            plan.impossible(
                format!("{name}/{condition}"),
                format!("users whom {condition} of this database refused can log in here; use account suspend, or account set --password-networks"),
            );
        }
    }

    /// The path and the default scheme of a password database, if it is one file for all users, or one for each domain.
    fn password_file_of(&self, section: &str) -> Option<(&str, &str)> {
        let mut words = self.get(&format!("{section}/args")).split_whitespace();
        let path = words
            .next_back()
            .unwrap_or(self.inherited(section, "passwd_file_path"));
        let mut scheme = words
            .find_map(|word| word.strip_prefix("scheme="))
            .unwrap_or(self.get(&format!("{section}/default_password_scheme")));

        if scheme.is_empty() && self.is_written("passdb_default_password_scheme") {
            scheme = self.get("passdb_default_password_scheme");
        }

        let can_be_read = !path.contains('%') || around_domain(path).is_some();
        let is_file = self.get(&format!("{section}/driver")) == "passwd-file" && can_be_read;
        is_file.then_some((path, if scheme.is_empty() { "CRYPT" } else { scheme }))
    }

    /// A path such as `/etc/exim4/domains/%d/passwd` stands for the file of each domain that has one.
    fn read_password_files(&self, path: &str, scheme: &str) -> anyhow::Result<BTreeMap<String, User>> {
        let Some((before, after)) = around_domain(path) else {
            return Ok(password_file(&self.host.text(path)?, scheme));
        };
        let (directory, start) = before.rsplit_once('/').unwrap_or(("", before));
        let end = after.split('/').next().unwrap_or_default();

        let mut users = BTreeMap::new();
        let entries = self.host.list(format!("{directory}/"));
        for entry in entries.with_context(|| format!("cannot read {directory}"))? {
            let entry = entry.file_name().unwrap_or_default().to_string_lossy();
            let Some(domain) = entry.strip_prefix(start).and_then(|rest| rest.strip_suffix(end)) else {
                continue;
            };
            let file = format!("{before}{domain}{after}");
            if !self.host.exists(&file) {
                continue;
            }

            // The file of one domain says nothing about the users of another.
            let suffix = format!("@{}", domain.to_lowercase());
            for (name, user) in password_file(&self.host.text(&file)?, scheme) {
                let local = name.strip_suffix(&suffix).unwrap_or(&name);
                if !local.contains('@') {
                    users.insert(format!("{local}{suffix}"), user);
                }
            }
        }
        Ok(users)
    }

    fn read_system_passwords(
        &self,
        plan: &mut Plan,
        name: String,
        section: &str,
        passwords: &mut Passwords,
    ) -> anyhow::Result<()> {
        for (login, user) in system_users(&self.host.text("/etc/passwd")?, &self.host.text("/etc/shadow")?) {
            // Dovecot asks the next database when a service cannot log in.
            if !user.is_service || !passwords.known.contains_key(&login) {
                passwords.known.insert(login, user);
            }
        }

        let item = plan.changed(
            name,
            "the password hashes of /etc/shadow; a later passwd or expiry does not change the mail account",
        );
        if self.get(&format!("{section}/driver")) == "pam" {
            let named = self
                .get(&format!("{section}/args"))
                .split_whitespace()
                .rfind(|word| !word.contains('='));
            let service = named
                .or(self.sections(&format!("{section}/service_name")).next())
                .unwrap_or("dovecot");
            for module in other_pam_modules(&self.host, &service.replace("%s", "imap")) {
                plan.amend(
                    item,
                    Verdict::NotPossible,
                    &format!("{module} may refuse further users; use account suspend for them"),
                );
            }
        }
        Ok(())
    }

    fn query_passwords(
        &self,
        section: &str,
        logins: &BTreeSet<String>,
        passwords: &mut Passwords,
    ) -> anyhow::Result<()> {
        let driver = self.get(&format!("{section}/driver"));
        ensure!(
            matches!(driver, "sql" | "ldap") || self.options.password_query.is_some(),
            "{driver} cannot be listed"
        );
        let database = self.password_database(section)?;
        let stored = database.stored_names()?;

        let users = database.users(
            &Vec::from_iter(logins.union(&stored).map(String::as_str)),
            &self.login_services(),
        )?;
        ensure!(!users.is_empty(), "its query finds no user");

        passwords.has_query = true;
        if database.depends_on_tls() {
            passwords.misses = Misses::SayNothing;
        }
        passwords.stored.extend(stored);
        passwords.queried.extend(
            users
                .iter()
                .filter(|(_, user)| user.password.is_some())
                .map(|(login, _)| login.clone()),
        );
        passwords.known.extend(users);
        Ok(())
    }
}

/// What comes before and after the domain, in a path whose only variable is the domain.
fn around_domain(path: &str) -> Option<(&str, &str)> {
    let parts = DOMAIN_VARIABLES
        .iter()
        .find_map(|variable| path.split_once(variable));
    parts.filter(|(before, after)| !before.contains('%') && !after.contains('%'))
}

/// The modules that decide about logins to a service of PAM, besides the plain ones.
fn other_pam_modules(host: &Host, service: &str) -> BTreeSet<String> {
    let mut modules = BTreeSet::new();
    let mut seen = BTreeSet::new();
    let mut files = vec![service.to_owned()];
    while let Some(file) = files.pop() {
        if !seen.insert(file.clone()) {
            continue;
        }
        for line in host
            .text(format!("/etc/pam.d/{file}"))
            .unwrap_or_default()
            .lines()
        {
            match Vec::from_iter(line.split_whitespace())[..] {
                ["@include", other] | [_, "include" | "substack", other] => files.push(other.to_owned()),
                ["auth" | "account", ref words @ ..] => {
                    modules.extend(
                        words
                            .iter()
                            .filter(|word| word.ends_with(".so") && !PLAIN_PAM_MODULES.contains(word))
                            .map(ToString::to_string),
                    );
                }
                _ => {}
            }
        }
    }
    modules
}

/// Whether the account or its password has expired, by a line of `/etc/shadow`. PAM then refuses the login.
fn has_expired(line: &str) -> bool {
    let today = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() / 86_400;
    let days = Vec::from_iter(line.split(':').map(|field| field.parse::<u64>().ok()));
    let [_, _, changed, _, lifetime, _, _, end, ..] = days[..] else {
        return false;
    };

    end.is_some_and(|end| end <= today)
        || changed == Some(0)
        || changed
            .zip(lifetime)
            .is_some_and(|(changed, lifetime)| changed + lifetime < today)
}

/// Adds the scheme to a stored password as Dovecot reads it: a text that names no scheme has the scheme of its database, unless it is a
/// hash of MD5-crypt.
pub(super) fn with_scheme(hash: &str, scheme: &str) -> Password {
    if hash.starts_with('{') && hash.contains('}') {
        return Password::Hash(hash.to_owned());
    }
    let scheme = if hash.starts_with("$1$") {
        "MD5-CRYPT"
    } else {
        scheme
    };

    // A hosting panel locks a user by writing a word such as SUSPENDED in place of the hash.
    let is_word = hash.len() != DES_HASH_LENGTH && hash.bytes().all(|byte| byte.is_ascii_alphabetic());
    let lock = if scheme.to_uppercase().ends_with("CRYPT") && is_word {
        "!"
    } else {
        ""
    };
    Password::Hash(format!("{{{scheme}}}{lock}{hash}"))
}

/// Whether a stored hash is only a mark such as `!`, which no password matches.
pub(super) fn is_disabled(password: &Password) -> bool {
    matches!(password, Password::Hash(hash) if hash.contains("}*") || hash.contains("}!"))
}

/// The users of the machine, from the texts of `/etc/passwd` and `/etc/shadow`.
fn system_users(passwd: &str, shadow: &str) -> BTreeMap<String, User> {
    let mut accounts = password_file(passwd, "CRYPT");
    let expired = BTreeSet::from_iter(
        shadow
            .lines()
            .filter(|line| has_expired(line))
            .filter_map(|line| line.split(':').next())
            .map(str::to_lowercase),
    );
    let user = |(login, entry): (String, User)| {
        let account = accounts.remove(&login).unwrap_or_default();
        let has_service_id = account
            .uid
            .is_some_and(|uid| uid < FIRST_PERSON_UID || DYNAMIC_UIDS.contains(&uid));
        let user = User {
            name: account.name,
            is_barred: expired.contains(&login),
            is_service: has_service_id && entry.password.as_ref().is_some_and(is_disabled),
            password: entry.password,
            ..User::default()
        };
        (login, user)
    };
    password_file(shadow, "CRYPT").into_iter().map(user).collect()
}

/// Parses lines of `user:password:uid:gid:name:home:shell:fields`, by the login in lower case.
fn password_file(text: &str, scheme: &str) -> BTreeMap<String, User> {
    let mut users = BTreeMap::new();
    for line in text
        .lines()
        .filter(|line| !line.trim().is_empty() && !line.starts_with('#'))
    {
        let parts = Vec::from_iter(line.splitn(8, ':'));
        let part = |index: usize| parts.get(index).copied().filter(|part| !part.is_empty());

        let user = User {
            password: part(1).map(|hash| with_scheme(hash, scheme)),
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

#[cfg(test)]
mod tests {
    use super::*;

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
