//! Writes the settings of a plan into the configuration file, which keeps its comments and everything else that it has.

mod back;
mod rehearsal;

use std::{
    collections::BTreeSet,
    fs, io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use config::{ConfigError, Profile, Source};
use serde_json::json;
use toml_edit::{DocumentMut, Item, Table, TableLike, Value};

pub(crate) use self::rehearsal::{PROBER, Place, Twin};
use crate::{
    Machine,
    host::Host,
    journal::{Journal, replace_file},
    plan::{ItemId, Plan, Verdict},
    routing::{ALERT_RECEIVER, ALERTS_ITEM},
    server::{Server, strings},
};

/// The name of the loopback listener that the new server has until the switch, if it has no other.
const PREVIEW: &str = "preview";

#[derive(Clone)]
pub(crate) struct Setting {
    pub(crate) path: Vec<String>,
    pub(crate) value: SettingValue,
}

#[derive(Clone)]
pub(crate) enum SettingValue {
    Plain(Value),
    /// A file that the server must read. The server gets a copy if it may not read the original.
    File(Host, PathBuf),
    /// A secret, which is written to a file of its own.
    Secret(String),
}

impl<V: Into<Value>> From<V> for SettingValue {
    fn from(value: V) -> Self {
        Self::Plain(value.into())
    }
}

/// A port of the old site.
#[derive(Clone)]
pub(crate) struct Listener {
    pub(crate) protocol: &'static str,
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) tls: &'static str,
    pub(crate) plaintext_auth: &'static str,
    pub(crate) scanners: Vec<String>,
}

impl Listener {
    pub(crate) fn port(&self) -> u16 {
        self.addresses.first().map_or(0, SocketAddr::port)
    }

    /// Adds the listener to a plan, without its IPv6 addresses if the machine has no IPv6.
    pub(crate) fn plan(mut self, plan: &mut Plan, name: String) -> ItemId {
        let has_ipv6 = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok();
        self.addresses.retain(|address| has_ipv6 || address.is_ipv4());
        if self.addresses.is_empty() {
            return plan.impossible(name, "its address is not known; add its listener by hand");
        }

        let shown = Vec::from_iter(self.addresses.iter().map(ToString::to_string));
        let item = plan.kept(
            name,
            format!("{} on {}, TLS: {}", self.protocol, shown.join(" and "), self.tls),
        );

        match plan
            .listeners
            .iter_mut()
            .find(|(_, other)| other.port() == self.port())
        {
            Some((_, other)) if other.protocol == self.protocol && other.tls == self.tls => {
                other.addresses.extend(self.addresses)
            }
            Some(_) => plan.amend(
                item,
                Verdict::NotPossible,
                "another service has the same port; add its listener by hand",
            ),
            None => plan.listeners.push((item, self)),
        }
        item
    }
}

pub(crate) struct ConfigFile<'m> {
    path: PathBuf,
    /// The text that the file has on disk; `None` if the file is new.
    written: Option<String>,
    document: DocumentMut,
    machine: &'m dyn Machine,
    /// The copies and secrets that the document names, until they are written.
    files: Vec<(PathBuf, Vec<u8>)>,
}

impl<'m> ConfigFile<'m> {
    pub(crate) fn open(path: &Path, machine: &'m dyn Machine) -> anyhow::Result<Self> {
        let written = match fs::read(path) {
            Err(why) if why.kind() == io::ErrorKind::NotFound => None,
            read => {
                let content = read.with_context(|| format!("cannot read {}", path.display()))?;
                Some(String::from_utf8_lossy(&config::text::to_utf8(content)).into_owned())
            }
        };
        let text = written.clone().unwrap_or_else(|| machine.first_configuration());
        let document = text
            .parse()
            .with_context(|| format!("{} is not valid TOML", path.display()))?;
        Ok(Self {
            path: std::path::absolute(path)?,
            written,
            document,
            machine,
            files: Vec::new(),
        })
    }

    /// Puts the settings and the listeners of a plan into the configuration; the listeners stay closed. If the server would refuse a
    /// setting, its item in the plan is marked as not possible.
    pub(crate) fn take(&mut self, plan: &mut Plan, journal: &mut Journal) {
        self.remove_twins();
        self.add_listeners(plan, journal);
        self.keep_choice_of_alerts(plan);
        let mut due = Vec::new();
        let mut wanted = BTreeSet::new();
        for (item, setting) in plan.settings.clone() {
            let key = json!(setting.path).to_string();
            if !wanted.insert(key.clone()) {
                continue;
            }
            match self.resolved(&setting, plan, item) {
                Ok(value)
                    if journal.settings.get(&key) == Some(&digest(&value))
                        && get(&self.document, &setting.path).is_some() => {}
                Ok(value) => due.push((item, setting.path, value)),
                Err(why) => plan.amend(item, Verdict::NotPossible, &format!("{why:#}")),
            }
        }
        for (key, _) in journal.settings.extract_if(.., |key, _| !wanted.contains(key)) {
            remove(
                self.document.as_table_mut(),
                &serde_json::from_str::<Vec<String>>(&key).unwrap_or_default(),
            );
        }

        // Apply and validate the settings repeatedly. Each round leaves out the plan's items whose settings have caused an error.
        let before = self.document.clone();
        let known = BTreeSet::from_iter(self.errors().into_iter().map(|error| error.key));
        loop {
            self.document = before.clone();
            due.iter()
                .for_each(|(_, path, value)| set(&mut self.document, path, value.clone()));
            let errors = self
                .errors()
                .into_iter()
                .filter(|error| !known.contains(&error.key));
            let blamed = Vec::from_iter(errors.filter_map(|error| {
                let (item, ..) = due.iter().find(|(_, path, _)| is_about(&error, path))?;
                Some((*item, format!("{}: {}", error.key, error.message)))
            }));
            if blamed.is_empty() {
                break;
            }
            for (item, why) in blamed {
                plan.amend(item, Verdict::NotPossible, &why);
                due.retain(|(other, ..)| *other != item);
            }
        }

        journal.settings.extend(
            due.iter()
                .map(|(_, path, value)| (json!(path).to_string(), digest(value))),
        );
        self.add_preview(plan);
    }

    /// An administrator who has turned off the alerts for the postmaster has chosen their receivers, and gets no further one.
    fn keep_choice_of_alerts(&self, plan: &mut Plan) {
        let of_postmaster = get(&self.document, &["alerts", "postmaster"].map(str::to_owned));
        if of_postmaster.and_then(Value::as_bool) != Some(false)
            || self.has(&["notify", ALERT_RECEIVER, "to"])
        {
            return;
        }

        plan.settings
            .retain(|(_, setting)| setting.path.first().is_none_or(|section| section != "notify"));
        for item in plan.items.iter_mut().filter(|item| item.name == ALERTS_ITEM) {
            item.verdict = Verdict::Kept;
            "alerts.postmaster is false, so no customer gets the server's alerts"
                .clone_into(&mut item.detail);
        }
    }

    /// Plans the settings of the adopted listeners. An existing listener on one of the old site's ports is reused, and so is closed until
    /// the switch.
    fn add_listeners(&mut self, plan: &mut Plan, journal: &mut Journal) {
        if !plan.listeners.is_empty() {
            journal.listeners.clear();
        }
        for (item, listener) in plan.listeners.clone() {
            let port = listener.port();
            let name = self
                .listener_on(port)
                .unwrap_or_else(|| format!("{}-{port}", listener.protocol));
            let addresses = Value::from_iter(listener.addresses.iter().map(ToString::to_string));
            plan.set(item, &["listeners", &name, "protocol"], listener.protocol);
            plan.set(item, &["listeners", &name, "bind"], addresses);
            plan.set(item, &["listeners", &name, "tls"], listener.tls);
            plan.set(
                item,
                &["listeners", &name, "plaintext_auth"],
                listener.plaintext_auth,
            );
            plan.set(item, &["listeners", &name, "enabled"], false);
            if !listener.scanners.is_empty() {
                plan.set(
                    item,
                    &["listeners", &name, "scanners"],
                    Value::from_iter(listener.scanners),
                );
            }
            journal
                .settings
                .remove(&json!(["listeners", name, "enabled"]).to_string());
            journal.listeners.insert(name);
        }
    }

    fn listener_on(&self, port: u16) -> Option<String> {
        let has_port = |address: &str| {
            address
                .parse::<SocketAddr>()
                .is_ok_and(|address| address.port() == port)
        };
        let listeners = self.document.get("listeners")?.as_table_like()?;
        let mut found =
            listeners.iter().filter(
                |(_, listener)| match listener.get("bind").and_then(Item::as_value) {
                    Some(Value::Array(addresses)) => addresses.iter().filter_map(Value::as_str).any(has_port),
                    address => address.and_then(Value::as_str).is_some_and(has_port),
                },
            );
        found.next().map(|(name, _)| name.to_owned())
    }

    /// Adds the listener `preview` if there is no other. A server needs a listener, and the administrator needs one to look at the
    /// copied mail.
    fn add_preview(&mut self, plan: &mut Plan) {
        let path = |key: &str| ["listeners", PREVIEW, key].map(str::to_owned);
        if self.errors().iter().any(|error| error.key == "listeners") {
            let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|socket| socket.local_addr());
            let bind = free.map_or_else(|_| "127.0.0.1:0".to_owned(), |address| address.to_string());
            for (key, value) in [
                ("protocol", "imap"),
                ("bind", &bind),
                ("tls", "none"),
                ("plaintext_auth", "loopback"),
            ] {
                set(&mut self.document, &path(key), value.into());
            }
        }
        if get(&self.document, &path("bind")).is_some() {
            plan.changed(
                "listener:preview",
                "until the switch, IMAP on loopback shows the copy; angarium status has its port",
            );
        }
    }

    fn resolved(&mut self, setting: &Setting, plan: &mut Plan, item: ItemId) -> anyhow::Result<Value> {
        let name = setting.path.join("-").replace(
            |it: char| !it.is_ascii_alphanumeric() && !"-._@".contains(it),
            "_",
        );
        let own = self.path.with_file_name("adopted").join(name);
        let shown = own.display().to_string();

        match &setting.value {
            SettingValue::Plain(value) => Ok(value.clone()),
            SettingValue::File(host, file) => {
                let content = host
                    .read(file)
                    .with_context(|| format!("cannot read {}", file.display()))?;
                if !host.is_container() && self.machine.can_server_read(file) {
                    return Ok(file.display().to_string().into());
                }
                let remedy = format!(
                    "the server may not read {}, so it gets the copy {shown}; let renewals write that too, or set acme.enabled",
                    file.display()
                );
                plan.amend(item, Verdict::Changed, &remedy);
                self.files.push((own, content));
                Ok(shown.into())
            }
            SettingValue::Secret(secret) => {
                self.files.push((own, secret.clone().into_bytes()));
                Ok(format!("file:{shown}").into())
            }
        }
    }

    /// Opens the listeners that have waited for the switch.
    pub(crate) fn open_listeners(&mut self, journal: &Journal) {
        self.remove_twins();
        for name in &journal.listeners {
            let path = ["listeners", name, "enabled"].map(str::to_owned);
            // A listener that was not possible has no table in the file.
            if get(&self.document, &path).is_some() {
                set(&mut self.document, &path, true.into());
            }
        }
        if !journal.listeners.is_empty() {
            remove(
                self.document.as_table_mut(),
                &["listeners", PREVIEW].map(str::to_owned),
            );
        }
    }

    /// Fails if the server would refuse the file once its listeners are open. That must be known while the old ones still are.
    pub(crate) fn check_opening(mut self, journal: &Journal) -> anyhow::Result<()> {
        self.open_listeners(journal);
        let errors = Vec::from_iter(self.errors().iter().map(ToString::to_string));
        ensure!(
            errors.is_empty(),
            "the old ports cannot be opened here: {}",
            errors.join("; ")
        );
        Ok(())
    }

    /// The addresses of these listeners.
    pub(crate) fn addresses(&self, names: &BTreeSet<String>) -> Vec<SocketAddr> {
        let lists = names.iter().filter_map(|name| {
            get(&self.document, &["listeners", name, "bind"].map(str::to_owned))?.as_array()
        });
        lists
            .flatten()
            .filter_map(|address| address.as_str()?.parse().ok())
            .collect()
    }

    pub(crate) fn has(&self, path: &[&str]) -> bool {
        get(
            &self.document,
            &Vec::from_iter(path.iter().map(|&part| part.to_owned())),
        )
        .is_some()
    }

    /// The socket of the server's `sendmail`, if it has one.
    pub(crate) fn sendmail_socket(&self) -> Option<&Path> {
        let path = ["server", "sendmail"].map(str::to_owned);
        get(&self.document, &path)?.as_str().map(Path::new)
    }

    fn errors(&self) -> Vec<ConfigError> {
        let source = Source::file("the configuration", self.document.to_string());
        config::parse(&[source], Profile::Production)
            .err()
            .unwrap_or_default()
    }

    /// Writes the file, and has a running server use it. If the server refuses the new file, the old one is put back.
    pub(crate) fn save(&mut self, server: &Server) -> anyhow::Result<()> {
        let has_new_files = self.write_files()?;
        let text = self.document.to_string();
        if self.written.as_ref() == Some(&text) && !has_new_files {
            return Ok(());
        }

        let original = self.path.with_extension("before-adopt");
        if let Some(written) = self.written.as_ref().filter(|_| !original.exists()) {
            self.write_like_original(&original, written)?;
        }
        self.write_like_original(&self.path, &text)?;
        if server.is_running()
            && let Err(why) = reload(server)
        {
            if let Some(written) = &self.written {
                self.write_like_original(&self.path, written)?;
            }
            return Err(why);
        }
        self.written = Some(text);
        Ok(())
    }

    fn write_like_original(&self, path: &Path, text: &str) -> anyhow::Result<()> {
        create_parent(path)?;
        // The file may be a link into a repository.
        let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        match fs::metadata(&self.path) {
            Ok(old) => replace_file(
                &path,
                text.as_bytes(),
                old.mode() & 0o777,
                Some((old.uid(), old.gid())),
            ),
            Err(_) => replace_file(&path, text.as_bytes(), 0o644, None),
        }
    }

    /// Writes the copied files and the secrets. Returns whether any was new or different.
    fn write_files(&mut self) -> anyhow::Result<bool> {
        let mut is_changed = false;
        for (path, content) in self.files.drain(..) {
            if fs::read(&path).ok().as_ref() != Some(&content) {
                create_parent(&path)?;
                replace_file(&path, &content, 0o600, self.machine.server_user())?;
                is_changed = true;
            }
        }
        Ok(is_changed)
    }
}

/// Has the server read its configuration again.
pub(crate) fn reload(server: &Server) -> anyhow::Result<()> {
    let report = server.ask("reload", json!({}))?;
    let errors = strings(report.get("errors"));
    ensure!(
        errors.is_empty(),
        "the server refuses the new configuration: {}",
        errors.join("; ")
    );
    Ok(())
}

/// Creates the directory of a file so that the server, which runs as another user, can enter it whatever the umask is.
fn create_parent(path: &Path) -> io::Result<()> {
    let Some(directory) = path.parent().filter(|directory| !directory.exists()) else {
        return Ok(());
    };
    create_parent(directory)?;
    fs::create_dir(directory)?;
    fs::set_permissions(directory, fs::Permissions::from_mode(0o755))
}

fn digest(value: &Value) -> String {
    blake3::hash(value.to_string().as_bytes()).to_hex().to_string()
}

/// Whether a configuration error is about the setting at `path`, or about another setting of the same table, such as a route or a
/// listener.
fn is_about(error: &ConfigError, path: &[String]) -> bool {
    let key = error.key.replace('"', "");
    let table = path.get(..2).unwrap_or(path).join(".");
    key == table
        || key
            .strip_prefix(&table)
            .and_then(|rest| rest.strip_prefix('.'))
            .is_some_and(|rest| !rest.contains('.'))
}

fn get<'d>(document: &'d DocumentMut, path: &[String]) -> Option<&'d Value> {
    path.iter()
        .try_fold(document.as_item(), |item, key| item.get(key))?
        .as_value()
}

fn set(document: &mut DocumentMut, path: &[String], mut value: Value) {
    let Some((key, tables)) = path.split_last() else {
        return;
    };
    let mut table: &mut dyn TableLike = document.as_table_mut();
    for name in tables {
        let mut new = Table::new();
        new.set_implicit(true);
        // If the existing value is not a table, leave it: the server reports that error itself.
        let Some(below) = table.entry(name).or_insert(Item::Table(new)).as_table_like_mut() else {
            return;
        };
        table = below;
    }

    match table.get_mut(key).and_then(Item::as_value_mut) {
        Some(old) => {
            *value.decor_mut() = old.decor().clone();
            *old = value;
        }
        None => drop(table.insert(key, Item::Value(value))),
    }
}

/// Removes a setting. A table that is left empty is removed too.
fn remove(table: &mut dyn TableLike, path: &[String]) {
    let Some((first, rest)) = path.split_first() else {
        return;
    };
    if let Some(below) = table
        .get_mut(first)
        .and_then(Item::as_table_like_mut)
        .filter(|_| !rest.is_empty())
    {
        remove(below, rest);
        if !below.is_empty() {
            return;
        }
    }
    table.remove(first);
}

#[cfg(test)]
mod tests;
