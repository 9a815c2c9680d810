//! Asks Dovecot's user database to which user a name belongs.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;

use super::Dovecot;
use crate::program::{self, complaint};

/// The exit code of `doveadm` for a user that does not exist.
pub(super) const NO_USER: i32 = 67;
/// How many names one call of `doveadm` looks up.
pub(super) const LOOKED_UP_AT_ONCE: usize = 200;

impl Dovecot {
    /// For each recipient for which Dovecot would take mail, the login of the user who gets it. A tag such as `+news` is ignored,
    /// as in a delivery.
    ///
    /// Fails if a database fails, because that must not pass for an unknown recipient.
    pub(crate) fn owners(&self, names: &[&str]) -> anyhow::Result<BTreeMap<String, String>> {
        let separators = self.get("recipient_delimiter");
        let untagged = Vec::from_iter(names.iter().map(|name| without_tag(name, separators)));
        let asked = Vec::from_iter(BTreeSet::from_iter(untagged.iter().map(String::as_str)));
        let users = self.users_of_names(&asked, self.delivery_service())?;

        let mut owners = BTreeMap::new();
        for (name, untagged) in names.iter().zip(&untagged) {
            if let Some(login) = users.get(untagged) {
                owners.insert((*name).to_owned(), login.clone());
            }
        }
        Ok(owners)
    }

    /// For each name that the user database has for a service, the login into which it turns the name.
    pub(super) fn users_of_names(
        &self,
        names: &[&str],
        service: &str,
    ) -> anyhow::Result<BTreeMap<String, String>> {
        let names = Vec::from_iter(names.iter().copied().filter(|name| can_be_looked_up(name)));
        let service = self.for_service(service);

        let mut users = BTreeMap::new();
        for part in names.chunks(LOOKED_UP_AT_ONCE) {
            let arguments = [&["user", "-u", "-x", &service, "--"], part].concat();
            let output = program::ask(self.command("doveadm", &arguments), Vec::new())?;
            ensure!(
                matches!(output.status.code(), Some(0 | NO_USER)),
                "Dovecot cannot look up its users: {}",
                complaint(&output.stderr)
            );

            for (name, fields) in found_names(&String::from_utf8_lossy(&output.stdout), "userdb") {
                users.insert(name.to_owned(), (*fields.get("user").unwrap_or(&name)).to_owned());
            }
        }
        Ok(users)
    }
}

/// Whether a name is safe to look up. `doveadm` takes a name with a wildcard for a search, and a line end in a name would forge a line
/// of its answer.
pub(super) fn can_be_looked_up(name: &str) -> bool {
    !name.is_empty() && !name.contains(|character: char| character.is_control() || "*?".contains(character))
}

/// The names that a lookup has found, with their fields. Each is a line such as `userdb: NAME`, and then lines of `  field : value`.
pub(super) fn found_names<'o>(output: &'o str, database: &str) -> Vec<(&'o str, BTreeMap<&'o str, &'o str>)> {
    let start = format!("{database}: ");
    let mut found: Vec<(&str, BTreeMap<_, _>)> = Vec::new();
    for line in output.lines() {
        if let Some(name) = line.strip_prefix(&start) {
            found.push((name, BTreeMap::new()));
        } else if let Some((_, fields)) = found.last_mut()
            && line.starts_with("  ")
        {
            let (field, value) = line.split_once(':').unwrap_or((line, ""));
            fields.insert(field.trim(), value.trim());
        }
    }
    found
}

fn without_tag(name: &str, separators: &str) -> String {
    let (local, domain) = name.split_at(name.rfind('@').unwrap_or(name.len()));
    match local.split_once(|character| separators.contains(character)) {
        Some((user, _)) if !user.is_empty() => format!("{user}{domain}"),
        _ => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_begins_at_the_first_separator_of_the_local_part() {
        assert_eq!(without_tag("jo+a-b@my-site.org", "+-"), "jo@my-site.org");
        assert_eq!(without_tag("jo@my-site.org", "-"), "jo@my-site.org");
        assert_eq!(without_tag("jo+a", "+"), "jo");
        assert_eq!(without_tag("jo+a", ""), "jo+a");
    }
}
