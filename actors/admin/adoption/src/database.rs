//! The SQL databases and LDAP directories of the old site. `postmap` queries them, so they need no driver here.
//!
//! A Postfix map answers only for a given key, and cannot be listed. No schema is known, so the keys are looked for in whatever columns
//! or attributes a query names.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    process::Command,
};

use anyhow::ensure;

use crate::{
    host::Host,
    program::{self, complaint},
};

/// The kinds of database, by the names that both Postfix and Dovecot use.
const KINDS: [&str; 4] = ["mysql", "pgsql", "sqlite", "ldap"];

/// The settings of a map that belong to its query, and not to its connection.
const OF_QUESTION: [&str; 10] = [
    "domain",
    "expansion_limit",
    "query",
    "query_filter",
    "result_attribute",
    "result_filter",
    "result_format",
    "special_result_attribute",
    "terminal_result_attribute",
    "leaf_result_attribute",
];

/// Values by key.
pub(crate) type Answers = BTreeMap<String, String>;

pub(crate) struct Database {
    /// Where `postmap` runs.
    pub(crate) host: Host,
    pub(crate) kind: String,
    /// The database's settings, as they are written in the file of a Postfix map.
    pub(crate) settings: BTreeMap<String, String>,
}

pub(crate) fn is_database(map: &str) -> bool {
    KINDS.contains(&map.split(':').next().unwrap_or_default())
}

impl Database {
    pub(crate) fn is_ldap(&self) -> bool {
        self.kind == "ldap"
    }

    /// Looks up keys with another query, but with the connection settings of this database.
    pub(crate) fn ask(&self, question: &[(&str, &str)], keys: &[&str]) -> anyhow::Result<Answers> {
        let mut settings = BTreeMap::from_iter(
            self.settings
                .iter()
                .map(|(name, value)| (name.as_str(), value.as_str())),
        );
        settings.retain(|name, value| !OF_QUESTION.contains(name) && !value.is_empty());
        settings.extend(question.iter().copied());

        let scratch = self.host.scratch()?;
        let map = scratch.write(
            "map.cf",
            &String::from_iter(settings.iter().map(|(name, value)| format!("{name} = {value}\n"))),
        )?;
        scratch.write(
            "main.cf",
            "compatibility_level = 2\nmyhostname = adoption.invalid\n",
        )?;

        let command = self.host.command("postmap", [Path::new("-c"), &scratch.path]);
        look_up(command, &format!("{}:{map}", self.kind), keys)
    }

    /// The values of each column or attribute that a query names, in lower case.
    pub(crate) fn values(&self, query: &str) -> anyhow::Result<BTreeMap<String, BTreeSet<String>>> {
        let mut found = BTreeMap::<_, BTreeSet<_>>::new();
        if self.is_ldap() {
            // An LDAP search base such as `ou=%d,dc=example` depends on the key.
            let base = self.settings.get("search_base").map_or("", String::as_str);
            let base = base
                .rsplit_once('%')
                .map_or(base, |(_, rest)| rest.split_once(',').unwrap_or_default().1);
            for (attribute, _) in query
                .split('(')
                .filter_map(|test| test.split_once('='))
                .filter(|(_, value)| value.contains('%'))
            {
                let filter = format!("({attribute}=*)");
                let values = self.list(&[
                    ("search_base", base),
                    ("scope", "sub"),
                    ("query_filter", &filter),
                    ("result_attribute", attribute),
                ])?;
                found
                    .entry(attribute.to_lowercase())
                    .or_default()
                    .extend(values.iter().map(|value| value.to_lowercase()));
            }
        } else {
            let named = identifiers(query);
            let quote = if self.kind == "mysql" { '`' } else { '"' };
            for path in self.list(&[("query", self.columns_query())])? {
                let [schema, table, column] = Vec::from_iter(path.split('.'))[..] else {
                    continue;
                };
                // Leave out password columns: a cleartext password would become a lookup key, and so reach the database's log.
                if named.contains(&table.to_lowercase())
                    && named.contains(&column.to_lowercase())
                    && !column.to_lowercase().contains("pass")
                {
                    let select = format!(
                        "SELECT DISTINCT {quote}{column}{quote} FROM {quote}{schema}{quote}.{quote}{table}{quote}"
                    );
                    let values = self.list(&[("query", &select)])?;
                    found
                        .entry(column.to_lowercase())
                        .or_default()
                        .extend(values.iter().map(|value| value.to_lowercase()));
                }
            }
        }

        ensure!(
            !found.is_empty(),
            "its query names no column or attribute that can be read"
        );
        Ok(found)
    }

    /// The SQL query that lists the columns of all tables and views, as `schema.table.column`.
    fn columns_query(&self) -> &'static str {
        match self.kind.as_str() {
            "sqlite" => {
                "SELECT 'main.' || t.name || '.' || c.name FROM sqlite_master t, pragma_table_info(t.name) c"
            }
            "mysql" => {
                "SELECT CONCAT_WS('.', table_schema, table_name, column_name) FROM information_schema.columns WHERE table_schema = DATABASE()"
            }
            _ => {
                "SELECT CONCAT_WS('.', table_schema, table_name, column_name) FROM information_schema.columns WHERE table_schema NOT IN ('pg_catalog', 'information_schema')"
            }
        }
    }

    /// Runs a query that needs no lookup key, and splits its result at commas and white space.
    fn list(&self, question: &[(&str, &str)]) -> anyhow::Result<Vec<String>> {
        let answer = self.ask(question, &["all"])?.remove("all").unwrap_or_default();
        Ok(answer
            .split(|character: char| character == ',' || character.is_whitespace())
            .filter(|word| !word.is_empty())
            .map(str::to_owned)
            .collect())
    }
}

/// The words of a query, in lower case.
pub(crate) fn identifiers(query: &str) -> Vec<String> {
    query
        .split(|character: char| !character.is_alphanumeric() && character != '_')
        .filter(|word| !word.is_empty())
        .map(str::to_lowercase)
        .collect()
}

/// Looks up keys with `postmap`. A failing database is an error, and must not look like a database that lacks the keys.
pub(crate) fn look_up(mut command: Command, map: &str, keys: &[&str]) -> anyhow::Result<Answers> {
    // A value may have line ends and tabs, and must not pass for the answer to another key. So each answer ends with a random mark.
    let mark = format!("{:x}", rand::random::<u128>());
    command.args(["-q", "-", &format!("unionmap:{{{map},static:{mark}}}")]);

    let input = String::from_iter(keys.iter().flat_map(|key| [key, "\n"]));
    let output = program::ask(command, input.into_bytes())?;
    let messages = String::from_utf8_lossy(&output.stderr);
    let cause = messages.lines().find(|line| {
        ["failed", "connect", "unsupported", "Unable", "limit exceeded"]
            .iter()
            .any(|word| line.contains(word))
    });
    ensure!(
        (output.status.success() || keys.is_empty())
            && !messages.contains("fatal:")
            && !messages.contains("step failed"),
        "{}",
        complaint(cause.unwrap_or(&messages).as_bytes())
    );

    let mut answers = Answers::new();
    for answer in String::from_utf8_lossy(&output.stdout).split(&format!("{mark}\n")) {
        if let Some((key, value)) = answer
            .strip_suffix(',')
            .and_then(|answer| answer.split_once('\t'))
        {
            answers.insert(key.to_owned(), value.replace(['\r', '\n'], " "));
        }
    }
    Ok(answers)
}
