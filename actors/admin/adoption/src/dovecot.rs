//! Dovecot 2.3 and 2.4, through `doveconf` and `doveadm`. A plan opens no mailbox, so it makes Dovecot write nothing.
//!
//! `lookup`, `userdb`, `owners`, `layout` and `script_reader` put questions to the running Dovecot.
//! `users`, `login_names`, `restrictions`, `scripts` and `settings` add to the plan; `sessions` reads the mail, and `control` closes the ports.

mod configuration;
mod control;
mod duplicates;
mod layout;
mod login_names;
mod lookup;
mod owners;
mod password_database;
mod passwords;
mod restrictions;
mod script_places;
mod script_reader;
mod scripts;
mod sessions;
mod settings;
mod userdb;
mod users;
mod writer;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Context as _;

pub(crate) use self::{
    login_names::LOST_NAMES,
    lookup::Admission,
    scripts::OwnScript,
    sessions::{Sessions, Statuses, count_messages, differences},
    settings::{addresses, plan_certificate},
    users::User,
    writer::{MailWriter, Refused},
};
use crate::{
    SiteOptions,
    history::LogPlaces,
    host::Host,
    program::{self, complaint},
};

/// The prefix of the source name under which mirrored accounts record a Dovecot installation.
pub(crate) const SOURCE: &str = "Dovecot ";

/// Dovecot 2.4 prints the defaults of these settings only when they are asked for by name.
const HIDDEN: [&str; 4] = ["base_dir", "libexec_dir", "listen", "auth_mechanisms"];

/// A row that `doveadm` prints.
type Row = BTreeMap<String, String>;

pub(crate) struct Dovecot {
    pub(crate) file: PathBuf,
    host: Host,
    /// The host of Postfix, whose `postmap` is used to query Dovecot's databases.
    database_host: Host,
    options: SiteOptions,
    /// All settings, by paths such as `plugin/quota_rule`.
    values: BTreeMap<String, String>,
    is_2_4: bool,
    /// The settings that differ from their defaults.
    written: Vec<configuration::Written>,
}

/// A namespace of IMAP.
struct Namespace<'d> {
    name: &'d str,
    kind: &'d str,
    prefix: &'d str,
    location: &'d str,
    has_inbox: bool,
}

impl Dovecot {
    pub(crate) fn read(
        file: &Path,
        host: Host,
        database_host: Host,
        options: &SiteOptions,
    ) -> anyhow::Result<Self> {
        let mut dovecot = Self {
            file: std::path::absolute(file)?,
            host,
            database_host,
            options: options.clone(),
            values: BTreeMap::new(),
            is_2_4: false,
            written: Vec::new(),
        };
        dovecot.written = configuration::parse(&program::text(dovecot.command("doveconf", &["-n", "-P"]))?);
        dovecot.is_2_4 = dovecot.is_written("dovecot_config_version");
        if dovecot.is_2_4 {
            let all = program::text(dovecot.command("doveconf", &["-a", "-P"]))?;
            dovecot.read_version_2_4(&(program::text(dovecot.command("doveconf", &HIDDEN))? + &all));
            return Ok(dovecot);
        }

        let text = program::text(dovecot.command("doveconf", &["-a", "-S", "-P"]))?;
        let values = text.lines().filter_map(|line| line.split_once('='));
        dovecot.values = values
            .map(|(path, value)| (path.to_owned(), value.to_owned()))
            .collect();
        Ok(dovecot)
    }

    fn is_written(&self, name: &str) -> bool {
        self.written.iter().any(|written| written.name == name)
    }

    /// The source name under which mirrored accounts record this Dovecot.
    pub(crate) fn source(&self) -> String {
        source_of(&self.file)
    }

    fn command(&self, program: &str, arguments: &[&str]) -> Command {
        let mut command = self.host.command(program, [Path::new("-c"), &self.file]);
        command.args(arguments);
        command
    }

    /// A setting; empty if there is none.
    fn get(&self, path: &str) -> &str {
        self.values.get(path).map_or("", String::as_str)
    }

    /// The names of the sections of a kind.
    fn sections(&self, path: &str) -> impl Iterator<Item = &str> {
        self.get(path).split_whitespace()
    }

    fn has_protocol(&self, protocol: &str) -> bool {
        self.sections("protocols").any(|known| known == protocol)
    }

    /// The argument of `-x` with which `doveadm` looks a user up for a service, such as `imap`.
    fn for_service(&self, service: &str) -> String {
        let field = if self.is_2_4 { "protocol" } else { "service" };
        format!("{field}={service}")
    }

    /// The service as which Dovecot looks up a recipient.
    fn delivery_service(&self) -> &'static str {
        if self.has_protocol("lmtp") { "lmtp" } else { "lda" }
    }

    /// The domain of logins that have none.
    pub(crate) fn realm(&self) -> Option<String> {
        Some(self.get("auth_default_realm").to_lowercase()).filter(|realm| !realm.is_empty())
    }

    /// Where Dovecot logs logins.
    pub(crate) fn log_places(&self) -> LogPlaces {
        let paths = ["info_log_path", "log_path"].map(|name| self.get(name));
        LogPlaces {
            host: self.host.clone(),
            destinations: vec![LogPlaces::first_or_syslog(paths)],
            ..LogPlaces::default()
        }
    }

    fn namespaces(&self) -> Vec<Namespace<'_>> {
        let namespace = |name| {
            let get = |key| self.get(&format!("namespace/{name}/{key}"));
            let namespace = Namespace {
                name,
                kind: get("type"),
                prefix: get("prefix"),
                location: get("location"),
                has_inbox: get("inbox") == "yes",
            };
            (get("disabled") != "yes").then_some(namespace)
        };
        self.sections("namespace").filter_map(namespace).collect()
    }

    /// The rows of a command of `doveadm`, which must succeed.
    fn rows(&self, arguments: &[&str]) -> anyhow::Result<Vec<Row>> {
        let output = program::bytes(
            self.command("doveadm", &[&["-f", "json"], arguments].concat()),
            b"",
        )?;
        parse_rows(&output).context("doveadm has printed no JSON")
    }

    /// Runs one `doveadm` command for many users in one process. Returns its rows, and the errors that it has printed for single users.
    fn rows_of_users(
        &self,
        command: &[&str],
        logins: &[&str],
        arguments: &[&str],
    ) -> anyhow::Result<(Vec<Row>, String)> {
        if logins.is_empty() {
            return Ok(Default::default());
        }
        let scratch = self.host.scratch()?;
        let path = scratch.write("users", &(logins.join("\n") + "\n"))?;

        let output = program::attempt(
            self.command(
                "doveadm",
                &[&["-f", "json"], command, &["-F", &path], arguments].concat(),
            ),
            b"",
        )?;
        let rows = parse_rows(&output.stdout).filter(|_| output.status.code().is_some());
        let rows = rows.with_context(|| format!("doveadm has failed: {}", complaint(&output.stderr)))?;
        Ok((rows, String::from_utf8_lossy(&output.stderr).into_owned()))
    }
}

pub(crate) fn source_of(file: &Path) -> String {
    format!("{SOURCE}({})", file.display())
}

/// Parses the JSON rows of `doveadm`. Invalid UTF-8 is replaced, because scripts and names need not be UTF-8.
fn parse_rows(output: &[u8]) -> Option<Vec<Row>> {
    serde_json::from_str(&String::from_utf8_lossy(output)).ok()
}

fn field<'r>(row: &'r Row, name: &str) -> &'r str {
    row.get(name).map_or("", String::as_str)
}
