//! What Dovecot's user database has about each user, and how to run Dovecot's programs for a user.
//!
//! A hosting panel turns a service off for a user by hiding the user from that service's lookups. The mail is still there, so the
//! program then runs without a lookup, and gets the fields that another service has found.

use std::{collections::BTreeMap, path::Path, process::Command};

use anyhow::{Context as _, ensure};

use super::{
    Dovecot, Row, User, field,
    owners::{LOOKED_UP_AT_ONCE, NO_USER},
    parse_rows,
};
use crate::program::{self, complaint};

/// What `doveadm` has reported about each user for whom it has failed.
type ErrorsByLogin = BTreeMap<String, Vec<String>>;

/// The result of looking a user up in the user database.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) enum Entry {
    /// No service finds the user, who therefore has no mailbox.
    #[default]
    Missing,
    /// The lookup for this service, such as `imap`, has found the user and supplied the user's fields.
    FoundFor(&'static str),
    /// The lookup has failed, with Dovecot's reason.
    Failed(String),
}

impl Dovecot {
    /// Looks up each user in Dovecot's user database. Records the result, the user's fields, and the services whose lookups do not find
    /// the user.
    pub(super) fn look_up(&self, users: &mut [User]) -> anyhow::Result<()> {
        let mut services = vec!["doveadm", "imap"];
        services.extend(self.has_protocol("pop3").then_some("pop3"));
        services.push(self.delivery_service());

        for service in services {
            let logins = Vec::from_iter(users.iter().map(|user| user.login.as_str()));
            // If the lookup of all users fails, each user is tried alone, so that only the affected users get the error.
            let known = self.users_of_names(&logins, service).ok();

            let mut due = Vec::new();
            for user in users.iter_mut() {
                if known
                    .as_ref()
                    .is_some_and(|known| !known.contains_key(&user.login))
                {
                    user.hidden_from.insert(service);
                } else if user.entry == Entry::Missing {
                    due.push(user);
                }
            }
            for part in due.chunks_mut(LOOKED_UP_AT_ONCE) {
                self.read_fields(part, service)?;
            }
        }
        Ok(())
    }

    fn read_fields(&self, users: &mut [&mut User], service: &'static str) -> anyhow::Result<()> {
        let for_service = self.for_service(service);
        let mut arguments = vec!["-f", "json", "user", "-x", &for_service, "--"];
        arguments.extend(users.iter().map(|user| user.login.as_str()));
        let output = program::ask(self.command("doveadm", &arguments), Vec::new())?;

        // Nothing in the output names the user. The fields of each begin with `uid`, or with `user` if the login was changed.
        let rows = parse_rows(&output.stdout).unwrap_or_default();
        let blocks = Vec::from_iter(rows.chunk_by(|previous, next| match field(next, "field") {
            "user" => false,
            "uid" => field(previous, "field") == "user",
            _ => true,
        }));

        if output.status.success() && blocks.len() == users.len() {
            for (user, block) in users.iter_mut().zip(blocks) {
                user.set_fields(block, service);
            }
        } else if let [user] = users {
            match output.status.code() {
                Some(0) => user.set_fields(&rows, service),
                Some(NO_USER) => {
                    user.hidden_from.insert(service);
                }
                _ => user.entry = Entry::Failed(complaint(&output.stderr)),
            }
        } else {
            for user in users.chunks_mut(1) {
                self.read_fields(user, service)?;
            }
        }
        Ok(())
    }

    /// Lets Dovecot expand the variables in a setting for each of these users. The user database must have found all of them.
    pub(super) fn expand(&self, template: &str, users: &[&User]) -> anyhow::Result<Vec<String>> {
        if !template.contains('%') {
            return Ok(vec![template.to_owned(); users.len()]);
        }

        let mut values = Vec::new();
        let runs = users.chunk_by(|one, other| one.entry == other.entry);
        for part in runs.flat_map(|run| run.chunks(LOOKED_UP_AT_ONCE)) {
            let Some(Entry::FoundFor(service)) = part.first().map(|user| &user.entry) else {
                anyhow::bail!("{template} cannot be expanded for a user without a mailbox");
            };
            let service = self.for_service(service);
            let mut arguments = vec!["user", "-x", &service, "-e", template, "--"];
            arguments.extend(part.iter().map(|user| user.login.as_str()));
            let output = program::ask(self.command("doveadm", &arguments), Vec::new())?;

            let text = String::from_utf8_lossy(&output.stdout);
            let lines = Vec::from_iter(text.lines().filter(|line| !line.is_empty()).map(str::to_owned));
            ensure!(
                lines.len() == part.len(),
                "Dovecot cannot expand {template}: {}",
                complaint(&output.stderr)
            );
            values.extend(lines);
        }
        Ok(values)
    }

    /// A program of Dovecot that acts for a user without a lookup. The caller adds its arguments.
    pub(super) fn command_without_lookup(&self, program: &str, user: &User) -> Command {
        let variables = [("USER", Path::new(&user.login)), ("HOME", Path::new(user.home()))];
        let mut command = self.host.command_with(&variables, program);
        command.arg("-k").arg("-c").arg(&self.file);

        for (name, value) in &user.fields {
            let setting = match name.as_str() {
                "" | "user" | "system_groups_user" => continue,
                "uid" | "gid" | "home" => format!("mail_{name}"),
                _ if self.is_2_4 => name.clone(),
                "mail" => "mail_location".to_owned(),
                _ if self.values.contains_key(name) => name.clone(),
                _ => format!("plugin/{name}"),
            };
            // Dovecot 2.3 expands the variables in the value again, so they must be escaped.
            let value = if self.is_2_4 {
                value.clone()
            } else {
                value.replace('%', "%%")
            };
            command.args(["-o", &format!("{setting}={value}")]);
        }
        command
    }

    /// The rows of a command of `doveadm` for users, each with its `username`, and the errors by login.
    pub(super) fn rows_for(
        &self,
        command: &[&str],
        users: &[&User],
        arguments: &[&str],
    ) -> anyhow::Result<(Vec<Row>, ErrorsByLogin)> {
        let (hidden, visible): (Vec<&User>, Vec<&User>) = users
            .iter()
            .partition(|user| user.hidden_from.contains("doveadm"));
        let logins = Vec::from_iter(visible.iter().map(|user| user.login.as_str()));
        let (mut rows, mut messages) = self.rows_of_users(command, &logins, arguments)?;

        for user in hidden {
            let mut doveadm = self.command_without_lookup("doveadm", user);
            doveadm.args(["-f", "json"]).args(command);
            doveadm
                .args(self.is_2_4.then_some("--no-userdb-lookup"))
                .args(arguments);
            let output = program::attempt(doveadm, b"")?;

            let own = parse_rows(&output.stdout);
            for mut row in
                own.with_context(|| format!("doveadm has failed: {}", complaint(&output.stderr)))?
            {
                row.insert("username".to_owned(), user.login.clone());
                rows.push(row);
            }
            messages += &String::from_utf8_lossy(&output.stderr);
        }

        let mut errors: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (login, error) in messages.lines().filter_map(login_and_error) {
            errors.entry(login.to_owned()).or_default().push(error.to_owned());
        }
        Ok((rows, errors))
    }
}

impl User {
    fn set_fields(&mut self, rows: &[Row], service: &'static str) {
        self.entry = Entry::FoundFor(service);
        self.fields = rows
            .iter()
            .map(|row| (field(row, "field").to_owned(), field(row, "value").to_owned()))
            .collect();
    }

    /// The user's home directory; empty if there is none.
    pub(super) fn home(&self) -> &str {
        field(&self.fields, "home")
    }

    /// The values that identify a user's mailbox. Two users with the same values read the same mail.
    pub(super) fn mailbox(&self) -> [&str; 4] {
        ["uid", "home", "mail", "mail_path"].map(|name| field(&self.fields, name))
    }
}

/// Reads a line such as `doveadm(LOGIN): Error: TEXT`.
fn login_and_error(line: &str) -> Option<(&str, &str)> {
    let (login, rest) = line.strip_prefix("doveadm(")?.split_once(')')?;
    Some((login, rest.split_once("Error: ")?.1))
}
