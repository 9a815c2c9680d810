//! Lists a map in SQL or LDAP: the map itself is asked for each key that its database may have.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{anyhow, ensure};

use super::{
    Postfix, domain_of, local_of,
    maps::{MapEntry, logical_lines},
};
use crate::database::{self, Database, identifiers};

/// A local part that only a catch-all knows.
const NOBODY: &str = "no-such-address";
/// The most addresses that are put together from local parts and domains. Each is one query.
const MAX_COMBINATIONS: usize = 200_000;

impl Postfix {
    pub(super) fn database_entries(&self, kind: &str, path: &str) -> anyhow::Result<Vec<MapEntry>> {
        let lines = logical_lines(&self.read_text(path).map_err(|error| anyhow!(error))?);
        let settings = BTreeMap::from_iter(
            lines
                .iter()
                .filter_map(|line| line.split_once('='))
                .map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned())),
        );
        let parts = ["query", "query_filter", "table", "where_field"]
            .into_iter()
            .filter_map(|name| settings.get(name).cloned());
        let query = Vec::from_iter(parts).join(" ");
        let values = Database {
            host: self.host.clone(),
            kind: kind.to_owned(),
            settings,
        }
        .values(&query)?;

        let stored = BTreeSet::from_iter(values.values().flatten().filter(|value| is_key(value)).cloned());
        let mut keys = combinations(&query, &values, &stored)?;
        for domain in stored
            .iter()
            .map(|key| domain_of(key))
            .filter(|domain| domain.contains('.'))
        {
            keys.extend([
                domain.to_owned(),
                format!("@{domain}"),
                format!("{NOBODY}@{domain}"),
            ]);
        }
        keys.extend(stored.iter().cloned());
        let answers = database::look_up(
            self.command("postmap", &[]),
            &format!("{kind}:{path}"),
            &Vec::from_iter(keys.iter().map(String::as_str)),
        )?;

        let mut entries = BTreeMap::new();
        for (key, value) in &answers {
            let for_nobody = answers.get(&format!("{NOBODY}@{}", domain_of(key)));
            if let Some(domain) = key
                .strip_prefix(NOBODY)
                .filter(|rest| rest.starts_with('@') && !stored.contains(key))
            {
                entries.insert(domain.to_owned(), value.replace(NOBODY, ""));
            } else if stored.contains(key)
                || !key.contains('@')
                || for_nobody.is_none_or(|other| other.replace(NOBODY, local_of(key)) != *value)
            {
                entries.insert(key.clone(), value.clone());
            }
        }
        Ok(entries
            .into_iter()
            .map(|(key, value)| MapEntry {
                key,
                value,
                is_pattern: false,
            })
            .collect())
    }
}

/// Whether a value from the database may be a lookup key. Password hashes and paths are not.
fn is_key(value: &str) -> bool {
    !value.starts_with(['{', '$', '/'])
        && !domain_of(value).contains(['{', '$', '/'])
        && !value.contains(['"', '\\'])
}

/// Combines the local parts and domains of a database into candidate addresses. A query that takes an address apart also knows
/// addresses that are stored nowhere, such as those of an alias domain.
fn combinations(
    query: &str,
    values: &BTreeMap<String, BTreeSet<String>>,
    stored: &BTreeSet<String>,
) -> anyhow::Result<BTreeSet<String>> {
    let mut keys = BTreeSet::new();
    if !query.contains("%u") && !query.contains("'@'") {
        return Ok(keys);
    }

    // The values of the columns that the query compares with the domain (`%d`). `None` for a column that cannot be identified.
    let compared = Vec::from_iter(
        query
            .split("%d")
            .take(query.matches("%d").count())
            .map(|before| values.get(identifiers(before).last()?)),
    );
    let candidates = if compared.is_empty() || compared.contains(&None) {
        vec![stored]
    } else {
        compared.into_iter().flatten().collect()
    };
    let domains = BTreeSet::from_iter(
        candidates
            .into_iter()
            .flatten()
            .map(|key| domain_of(key))
            .filter(|domain| domain.contains('.')),
    );
    let locals = BTreeSet::from_iter(stored.iter().map(|key| local_of(key)));
    ensure!(
        domains.len() * locals.len() <= MAX_COMBINATIONS,
        "more than {MAX_COMBINATIONS} addresses would have to be tried"
    );

    for domain in domains {
        keys.extend(locals.iter().map(|local| format!("{local}@{domain}")));
    }
    Ok(keys)
}
