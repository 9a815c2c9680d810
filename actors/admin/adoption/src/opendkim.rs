//! The keys of OpenDKIM. It has no command that prints them, so its files are read.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use dkim::SigningKey;

use crate::{
    host::Host,
    plan::{Plan, Verdict},
    step::Step,
};

/// An entry for a DKIM key that OpenDKIM signs with.
#[derive(Debug, PartialEq, Eq)]
struct KeyEntry {
    /// Whose mail the key signs: an address, a domain or a pattern.
    signs: String,
    domain: String,
    selector: String,
    /// The path of its file, or the key itself.
    key: String,
}

pub(crate) struct OpenDkim {
    /// OpenDKIM's settings, by their names in lower case.
    settings: BTreeMap<String, String>,
    directory: PathBuf,
    host: Host,
}

impl OpenDkim {
    pub(crate) fn read(host: &Host, file: &Path) -> anyhow::Result<Self> {
        let settings = rows(host, file)?
            .into_iter()
            .map(|(name, value)| (name.to_lowercase(), value));
        Ok(Self {
            settings: settings.collect(),
            host: host.clone(),
            directory: file.parent().unwrap_or(file).to_owned(),
        })
    }

    /// Whether Postfix reaches OpenDKIM at this address.
    pub(crate) fn listens_on(&self, milter: &str) -> bool {
        let socket = self.settings.get("socket").map_or("", String::as_str);
        let port = socket
            .strip_prefix("inet")
            .and_then(|rest| rest.split([':', '@']).nth(1));
        let file = socket.rsplit('/').next().filter(|_| socket.contains('/'));
        milter.contains("opendkim")
            || port.is_some_and(|port| milter.ends_with(&format!(":{port}")))
            || file.is_some_and(|file| milter.ends_with(file))
    }

    /// Adds OpenDKIM's keys to the plan. `domains` are the domains of the site.
    pub(crate) fn plan(&self, plan: &mut Plan, domains: &[String]) {
        let entries = match self.entries() {
            Ok(entries) => entries,
            Err(why) => {
                plan.impossible(
                    "dkim:tables",
                    format!("{why:#}; add each key with domain key import"),
                );
                return;
            }
        };

        for entry in entries {
            // `%` stands for the domain of the sender.
            let meant = if entry.domain == "%" {
                Vec::from_iter(domains.iter().filter(|domain| covers(&entry.signs, domain)))
            } else {
                vec![&entry.domain]
            };
            for domain in meant {
                self.plan_key(plan, &entry, &domain.to_lowercase());
            }
        }
    }

    fn plan_key(&self, plan: &mut Plan, entry: &KeyEntry, domain: &str) {
        let selector = entry.selector.clone();
        let name = format!("dkim:{selector}._domainkey.{domain}");
        let mut key = entry.key.clone();
        if key.starts_with(['/', '.']) {
            let file = self.directory.join(key.replace('%', domain));
            match self.host.read(&file) {
                Ok(content) => key = String::from_utf8_lossy(&config::text::to_utf8(content)).into_owned(),
                Err(why) => {
                    plan.impossible(name, format!("cannot read {}: {why}", file.display()));
                    return;
                }
            }
        }

        let mut detail = format!("signs the mail of {domain}; DNS stays as it is");
        let parsed = SigningKey::import(&key)
            .ok()
            .and_then(|stored| SigningKey::parse(&stored).ok());
        if let Some(bits) = parsed.and_then(|key| key.short_bits()) {
            detail += &format!("; it has only {bits} bits, so replace it soon with domain key add");
        }
        let item = plan.kept(name, detail);
        if !covers(&entry.signs, domain) || entry.signs == "*" && entry.domain != "%" {
            plan.amend(
                item,
                Verdict::Changed,
                &format!(
                    "it signed the mail of {}, and now signs that of its own domain",
                    entry.signs
                ),
            );
        }
        plan.step(
            item,
            Step::DkimKey {
                domain: domain.to_owned(),
                selector,
                key,
            },
        );
    }

    fn entries(&self) -> anyhow::Result<Vec<KeyEntry>> {
        let setting = |name: &str| self.settings.get(name);
        let Some(key_table) = setting("keytable") else {
            let (Some(domains), Some(selector), Some(key)) =
                (setting("domain"), setting("selector"), setting("keyfile"))
            else {
                return Ok(Vec::new());
            };
            let entry = |(domain, _): (String, String)| KeyEntry {
                signs: domain.clone(),
                domain,
                selector: selector.clone(),
                key: key.clone(),
            };
            return Ok(self.data_set(domains)?.into_iter().map(entry).collect());
        };

        let keys = BTreeMap::from_iter(self.data_set(key_table)?);
        let mut entries = Vec::new();
        for (signs, name) in
            self.data_set(setting("signingtable").context("there is a KeyTable, but no SigningTable")?)?
        {
            let name = name.split(':').next().unwrap_or_default();
            let mut parts = keys
                .get(name)
                .with_context(|| format!("the KeyTable has no {name}"))?
                .splitn(3, ':')
                .map(str::to_owned);
            let (Some(domain), Some(selector), Some(key)) = (parts.next(), parts.next(), parts.next()) else {
                anyhow::bail!("expected domain:selector:file for {name} in the KeyTable");
            };
            entries.push(KeyEntry {
                signs,
                domain,
                selector,
                key,
            });
        }
        Ok(entries)
    }

    /// Reads an OpenDKIM data set: a list with commas, or the rows of a file.
    fn data_set(&self, value: &str) -> anyhow::Result<Vec<(String, String)>> {
        match value.split_once(':') {
            Some(("file" | "refile", path)) => rows(&self.host, &self.directory.join(path)),
            None if value.starts_with('/') => rows(&self.host, Path::new(value)),
            Some((kind, _)) if kind != "csl" => anyhow::bail!("tables of the type {kind} cannot be listed"),
            _ => Ok(value
                .trim_start_matches("csl:")
                .split(',')
                .map(|word| (word.trim().to_owned(), String::new()))
                .collect()),
        }
    }
}

/// Whether a pattern of the SigningTable is for all addresses of a domain.
fn covers(pattern: &str, domain: &str) -> bool {
    let pattern = pattern.trim_start_matches(['*', '@']);
    pattern.is_empty() || pattern.eq_ignore_ascii_case(domain)
}

/// The first word and the rest of each line.
pub(crate) fn rows(host: &Host, file: &Path) -> anyhow::Result<Vec<(String, String)>> {
    let content = host
        .read(file)
        .with_context(|| format!("cannot read {}", file.display()))?;
    let text = String::from_utf8_lossy(&config::text::to_utf8(content)).into_owned();

    let lines = text
        .lines()
        .filter_map(|line| line.split('#').next())
        .map(str::trim)
        .filter(|line| !line.is_empty());
    let rows = lines.map(|line| line.split_once(char::is_whitespace).unwrap_or((line, "")));
    Ok(rows
        .map(|(key, value)| (key.to_owned(), value.trim().to_owned()))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_found_in_tables_and_in_single_settings() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(directory.path().join(name), text).unwrap();
        write(
            "keys",
            "# Keys\r\nk1\texample.org:mail:/keys/a\r\nunused example.org:old:/keys/b\r\n",
        );
        write("signing", "*@example.org   k1  # all\n");
        write(
            "tables.conf",
            "keytable file:keys\nSigningTable refile:signing\nSocket inet:8891@localhost\n",
        );
        write(
            "single.conf",
            "Domain example.org, example.net\nSelector s\nKeyFile /keys/c\n",
        );

        let tables = OpenDkim::read(&Host::default(), &directory.path().join("tables.conf")).unwrap();
        let expected = KeyEntry {
            signs: "*@example.org".into(),
            domain: "example.org".into(),
            selector: "mail".into(),
            key: "/keys/a".into(),
        };
        assert_eq!(tables.entries().unwrap(), [expected]);
        assert!(tables.listens_on("inet:127.0.0.1:8891") && !tables.listens_on("inet:127.0.0.1:11332"));

        let single = OpenDkim::read(&Host::default(), &directory.path().join("single.conf"))
            .unwrap()
            .entries()
            .unwrap();
        assert_eq!(
            Vec::from_iter(single.iter().map(|entry| &entry.domain)),
            ["example.org", "example.net"]
        );
    }
}
