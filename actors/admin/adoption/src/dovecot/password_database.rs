//! A password database of Dovecot in SQL or LDAP. Its own query is run, so whoever it does not find cannot log in.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, bail, ensure};

use super::{Dovecot, User, configuration::unquoted, passwords::with_scheme};
use crate::{
    database::{Answers, Database, identifiers, is_database},
    mta::OUTSIDER,
};

/// Fields that restrict a login.
pub(super) const RESTRICTIONS: [&str; 6] = [
    "nologin",
    "fail",
    "allow_nets",
    "allow_real_nets",
    "proxy",
    "nopassword",
];

/// The settings of a connection to LDAP: in Postfix, in Dovecot 2.3, and in 2.4.
const LDAP_SETTINGS: [(&str, &str, &str); 6] = [
    ("server_host", "uris", "ldap_uris"),
    ("search_base", "base", "ldap_base"),
    ("bind_dn", "dn", "ldap_auth_dn"),
    ("bind_pw", "dnpass", "ldap_auth_dn_password"),
    ("start_tls", "tls", "ldap_starttls"),
    ("scope", "scope", "ldap_scope"),
];

type Settings = BTreeMap<String, String>;

pub(super) struct PasswordDatabase {
    database: Database,
    /// The SQL query or LDAP filter, with Dovecot's variables.
    query: String,
    /// The default password scheme, for hashes that name none.
    scheme: String,
    /// The SQL column or LDAP attribute for each of Dovecot's fields, such as `password`.
    sources: Settings,
}

impl Dovecot {
    /// Reads the settings of a password database. `section` is a path such as `passdb/0`.
    pub(super) fn password_database(&self, section: &str) -> anyhow::Result<PasswordDatabase> {
        // A password database that is a script has no SQL or LDAP connection, so `--password-query` uses the connection of the user
        // database.
        let mut section = section.to_owned();
        if !matches!(self.get(&format!("{section}/driver")), "sql" | "ldap") {
            let mut databases = self.sections("userdb").map(|name| format!("userdb/{name}"));
            section = databases
                .find(|section| self.get(&format!("{section}/driver")) == "sql")
                .context("Dovecot has no SQL database for --password-query")?;
        }

        let file = if self.is_2_4 {
            Settings::new()
        } else {
            settings_file(&self.host.text(self.get(&format!("{section}/args")))?)
        };
        let source = Source {
            dovecot: self,
            section: &section,
            file,
        };
        if self.get(&format!("{section}/driver")) == "ldap" {
            source.ldap()
        } else {
            source.sql()
        }
    }
}

/// Where the settings of a database are: with 2.3, in a file of its own.
struct Source<'s> {
    dovecot: &'s Dovecot,
    section: &'s str,
    file: Settings,
}

impl Source<'_> {
    fn get(&self, old: &str, new: &str) -> String {
        self.file
            .get(old)
            .map_or(self.dovecot.inherited(self.section, new), String::as_str)
            .to_owned()
    }

    fn scheme(&self, usual: &str) -> String {
        Some(self.get("default_pass_scheme", "passdb_default_password_scheme"))
            .filter(|scheme| !scheme.is_empty())
            .unwrap_or(usual.to_owned())
    }

    fn sql(&self) -> anyhow::Result<PasswordDatabase> {
        let kind = self.get("driver", "sql_driver");
        ensure!(is_database(&kind), "the driver {kind} is not known");
        let settings = if kind == "sqlite" {
            Settings::from([("dbpath".to_owned(), self.get("connect", "sqlite_path"))])
        } else {
            self.sql_connection(&kind)
        };

        let given = self
            .dovecot
            .options
            .password_query
            .as_ref()
            .map(|query| query.replace(['\r', '\n'], " "));
        let query = given
            .unwrap_or_else(|| self.get("password_query", "passdb_sql_query"))
            .trim_end_matches([';', ' '])
            .to_owned();
        let mut database = PasswordDatabase {
            database: Database {
                host: self.dovecot.database_host.clone(),
                kind,
                settings,
            },
            sources: Settings::from([("password".to_owned(), "password".to_owned())]),
            query,
            scheme: self.scheme("MD5"),
        };

        // Only the database knows which columns a query has, as with `SELECT *`.
        let query = for_postfix(&database.query, "imap")?;
        for field in RESTRICTIONS {
            let may_have = query.contains('*') || identifiers(&query).iter().any(|word| word == field);
            if may_have && database.has_column(&query, field)? {
                database.sources.insert(field.to_owned(), field.to_owned());
            }
        }
        ensure!(
            database.select(&query, "password", &[OUTSIDER])?.is_empty(),
            "the query finds a password for a user that does not exist"
        );
        Ok(database)
    }

    fn sql_connection(&self, kind: &str) -> Settings {
        let mut settings = Settings::new();
        for (name, value) in self
            .get("connect", "")
            .split_whitespace()
            .filter_map(|word| word.split_once('='))
        {
            settings.entry(name.to_owned()).or_insert(value.to_owned());
        }

        // In Dovecot 2.4, the connection settings are in a section that is named after the database's host.
        for list in [kind.to_owned(), format!("{}/{kind}", self.section)] {
            let Some(host) = self.dovecot.sections(&list).next() else {
                continue;
            };
            settings.insert("host".to_owned(), host.to_owned());
            for name in ["host", "port", "user", "password", "dbname"] {
                for path in [
                    format!("{kind}_{name}"),
                    format!("{list}/{host}/{name}"),
                    format!("{list}/{host}/parameters_{name}"),
                ] {
                    if !matches!(self.dovecot.get(&path), "" | "0") {
                        settings.insert(name.to_owned(), self.dovecot.get(&path).to_owned());
                    }
                }
            }
        }

        let host = settings.remove("host").unwrap_or("localhost".to_owned());
        let hosts = match settings.remove("port") {
            _ if host.starts_with('/') => format!("unix:{host}"),
            Some(port) => format!("{host}:{port}"),
            None => host,
        };
        settings.insert("hosts".to_owned(), hosts);
        settings
    }

    fn ldap(&self) -> anyhow::Result<PasswordDatabase> {
        let mut settings = Settings::from([("version".to_owned(), "3".to_owned())]);
        for (name, old, new) in LDAP_SETTINGS {
            let value = self.get(old, new);
            let value = match name {
                "server_host" if value.is_empty() => self.get("hosts", ""),
                "search_base" => for_postfix(&value, "imap")?,
                "scope" => value.replace("subtree", "sub").replace("onelevel", "one"),
                _ => value,
            };
            settings.insert(name.to_owned(), value);
        }

        let mut sources = Settings::from([("password".to_owned(), "userPassword".to_owned())]);
        let attributes = self.get("pass_attrs", "");
        for field in RESTRICTIONS.into_iter().chain(["password"]) {
            // The attribute for a field is written as `userPassword=password`, as `=password=%{ldap:userPassword}`, or with the same
            // template in the block `fields`.
            let of_list = attributes.split(',').map(str::trim).find_map(|pair| {
                pair.strip_suffix(&format!("={field}"))
                    .or(pair.strip_prefix(&format!("={field}=")))
            });
            let source = of_list.unwrap_or(self.dovecot.get(&format!("{}/fields_{field}", self.section)));
            let attribute = source.trim_start_matches("%{ldap:").trim_end_matches('}');
            ensure!(
                attribute.chars().all(char::is_alphanumeric),
                "its field {field} is more than an attribute"
            );
            if !attribute.is_empty() {
                sources.insert(field.to_owned(), attribute.to_owned());
            }
        }

        // With `auth_bind`, the LDAP directory itself checks the password, and whether the account is locked.
        let binds = self.get("auth_bind", "passdb_ldap_bind") == "yes";
        if binds {
            sources
                .entry("fail".to_owned())
                .or_insert("pwdAccountLockedTime".to_owned());
        }
        let query = self.get("pass_filter", "passdb_ldap_filter");
        ensure!(!query.is_empty(), "it has no filter");
        Ok(PasswordDatabase {
            database: Database {
                host: self.dovecot.database_host.clone(),
                kind: "ldap".to_owned(),
                settings,
            },
            query,
            scheme: if binds {
                "PLAIN".to_owned()
            } else {
                self.scheme("CRYPT")
            },
            sources,
        })
    }
}

impl PasswordDatabase {
    /// All names in the database that may be logins, whether they are active or not.
    pub(super) fn stored_names(&self) -> anyhow::Result<BTreeSet<String>> {
        // Take only the columns that the query compares with the login. The columns before WHERE hold the passwords.
        let query = for_postfix(&self.query, "imap")?;
        let compared = Vec::from_iter(
            query
                .split('%')
                .take(query.matches('%').count())
                .filter_map(|before| identifiers(before).pop()),
        );
        let values = self.database.values(&query)?;
        Ok(values
            .into_iter()
            .filter(|(column, _)| compared.contains(column))
            .flat_map(|(_, values)| values)
            .collect())
    }

    /// Whether the query has another result for a connection with TLS. A lookup by `doveadm` never counts as such a connection.
    pub(super) fn depends_on_tls(&self) -> bool {
        ["%c", "%Lc", "{secured"]
            .iter()
            .any(|variable| self.query.contains(variable))
    }

    /// Looks up `logins` in this Dovecot password database, whose query may differ for each protocol in `services`, such as IMAP.
    /// Returns the users that are found for at least one protocol. A user's `refused_services` lists the protocols whose query does
    /// not find that user.
    pub(super) fn users(
        &self,
        logins: &[&str],
        services: &[&'static str],
    ) -> anyhow::Result<BTreeMap<String, User>> {
        let mut by_query = BTreeMap::new();
        for service in services {
            by_query.insert(for_postfix(&self.query, service)?, service);
        }

        let mut users = BTreeMap::new();
        let mut found_for = Vec::new();
        for (query, service) in by_query {
            let found = self.users_of_query(&query, logins)?;
            found_for.push((service, BTreeSet::from_iter(found.keys().cloned())));
            users.extend(found);
        }
        for (service, found) in found_for {
            for (_, user) in users.iter_mut().filter(|(login, _)| !found.contains(*login)) {
                user.refused_services.insert(*service);
            }
        }
        Ok(users)
    }

    fn users_of_query(&self, query: &str, logins: &[&str]) -> anyhow::Result<BTreeMap<String, User>> {
        let mut users = BTreeMap::<_, User>::new();
        // An LDAP directory may hide the passwords, so also look for the entries themselves.
        if self.database.is_ldap() {
            let found = self.database.ask(
                &[("query_filter", query), ("result_attribute", "objectClass")],
                logins,
            )?;
            users.extend(found.into_keys().map(|login| (login, User::default())));

            let addresses = self
                .database
                .ask(&[("query_filter", query), ("result_attribute", "mail")], logins)?;
            for (login, addresses) in addresses {
                users.entry(login).or_default().directory_address =
                    addresses.split(',').next().map(str::to_lowercase);
            }
        }

        for (field, source) in &self.sources {
            for (login, value) in self.select(query, source, logins)? {
                let user = users.entry(login).or_default();
                if field == "password" {
                    user.password = Some(with_scheme(&value, &self.scheme));
                } else {
                    user.login_fields.push(format!("{field}={value}"));
                }
            }
        }
        Ok(users)
    }

    /// Whether a query's result has a column. Each database names a missing column in its error. Any other failure must not pass for
    /// that: a barred user could log in.
    fn has_column(&self, query: &str, column: &str) -> anyhow::Result<bool> {
        match self.select(query, column, &[OUTSIDER]) {
            Ok(_) => Ok(true),
            Err(error) if error.to_string().contains(&format!("login.{column}")) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Selects one column or attribute for each login. Several values are an error, because Postfix would join them into one.
    fn select(&self, query: &str, source: &str, logins: &[&str]) -> anyhow::Result<Answers> {
        let single = ("expansion_limit", "1");
        if self.database.is_ldap() {
            return self.database.ask(
                &[("query_filter", query), ("result_attribute", source), single],
                logins,
            );
        }
        self.database.ask(
            &[
                ("query", &format!("SELECT login.{source} FROM ({query}) AS login")),
                single,
            ],
            logins,
        )
    }
}

/// Parses a settings file with lines of `name = value`. A backslash at the end continues a line.
fn settings_file(text: &str) -> Settings {
    let lines = Vec::from_iter(text.lines().map(str::trim).filter(|line| !line.starts_with('#')));
    let mut settings = Settings::new();
    for (name, value) in lines
        .join("\n")
        .replace("\\\n", " ")
        .lines()
        .filter_map(|line| line.split_once('='))
    {
        let comment = value
            .match_indices(" #")
            .map(|(place, _)| value.split_at(place).0)
            .find(|before| before.matches(['"', '\'']).count() % 2 == 0);
        settings.insert(name.trim().to_owned(), unquoted(comment.unwrap_or(value).trim()));
    }
    settings
}

/// Replaces the variables of Dovecot by those of Postfix, which also escapes the login.
fn for_postfix(template: &str, service: &str) -> anyhow::Result<String> {
    let mut result = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once('%') {
        let after = after.trim_start_matches('L');
        let (variable, after) = match after.strip_prefix('{') {
            Some(long) => long.split_once('}'),
            None => after.split_at_checked(1),
        }
        .context("a variable of its query is incomplete")?;

        result += before;
        result += match variable.replace(' ', "").replace("|lower", "").as_str() {
            "u" | "user" => "%s",
            "n" | "username" | "user|username" => "%u",
            "d" | "domain" | "user|domain" => "%d",
            "s" | "service" | "protocol" => service,
            "c" | "secured" => "secured",
            "%" => "%%",
            _ => bail!("its query depends on the variable {variable}"),
        };
        rest = after;
    }
    Ok(result + rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_of_both_versions_become_those_of_postfix() {
        for template in [
            "'%Lu' '%n' '%Ld' enable%Ls%Lc",
            "'%{user | lower}' '%{user|username}' '%{user | domain}' enable%{protocol}%{secured}",
        ] {
            assert_eq!(
                for_postfix(template, "imap").unwrap(),
                "'%s' '%u' '%d' enableimapsecured"
            );
        }
        assert!(for_postfix("password = MD5('%w')", "imap").is_err());
    }

    #[test]
    fn a_file_has_comments_quotes_and_continued_lines() {
        let settings = settings_file("#a = 0 \\\r\na = one \\\r\n  two # why\nb = \"x #y\"\n");
        assert_eq!([&settings["a"], &settings["b"]], ["one  two", "x #y"]);
    }
}
