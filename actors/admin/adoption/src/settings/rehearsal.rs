//! The settings of a rehearsal: twins of the adopted listeners, and the configuration of a throw-away server.
//!
//! A twin has all settings of its listener, but serves only [`PROBER`]. So the server can be tried, even on the real ports, while it
//! takes no mail and no change that going back would lose.

use std::{
    collections::BTreeSet,
    net::{Ipv4Addr, SocketAddr, TcpListener},
    path::Path,
};

use config::{Config, Profile, Source};
use toml_edit::{Item, Value};

use super::{ConfigFile, set};
use crate::journal::{Journal, replace_file};

/// The address from which the twins (test copies of the listeners) are probed. No other program of the machine uses it by chance.
pub(crate) const PROBER: Ipv4Addr = Ipv4Addr::new(127, 86, 86, 86);

/// The prefix of the name of a twin (a test copy of a listener). The port of the original listener follows it.
const TWIN: &str = "rehearsal-";

const FIRST_UNPRIVILEGED_PORT: u16 = 1024;

/// The configuration sections that the temporary test server copies from the real server. It gets no others.
const REHEARSED: [&str; 11] = [
    "server",
    "inbound",
    "auth",
    "smtp",
    "imap",
    "routes",
    "relays",
    "listeners",
    "tls",
    "certificates",
    "scanners",
];
const SECRETS_OF_ROUTES: [&str; 8] = [
    "user",
    "password",
    "mechanism",
    "token_url",
    "client_id",
    "client_secret",
    "refresh_token",
    "scope",
];

/// Where the twins (test copies of the adopted listeners) listen.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    /// The test listeners use free ports on loopback, while the old site still runs.
    Beside,
    /// The test listeners use the real addresses and ports, which the old site has released.
    RealPorts,
}

pub(crate) struct Twin {
    pub(crate) name: String,
    /// The ports of the real listener of which this is a test copy.
    pub(crate) ports: Vec<u16>,
    /// Where [`PROBER`] reaches this test listener.
    pub(crate) address: SocketAddr,
    /// Whether the original listener has an `allow_from` of its own, which its test copy cannot show.
    pub(crate) is_restricted: bool,
}

impl ConfigFile<'_> {
    pub(crate) fn add_twins(&mut self, journal: &Journal, place: Place) -> anyhow::Result<Vec<Twin>> {
        self.remove_twins();
        let mut twins = Vec::new();
        // The sockets of the free ports stay open to the end, so that no port is chosen twice.
        let mut free_ports = Vec::new();

        for listener in &journal.listeners {
            let real = self.addresses(&BTreeSet::from([listener.clone()]));
            let Some(first) = real.first() else { continue };
            let name = format!("{TWIN}{}", first.port());

            let mut addresses = if place == Place::RealPorts {
                real.clone()
            } else {
                Vec::new()
            };
            let address = match addresses.iter().find(|address| address.is_ipv4()) {
                Some(address) => *address,
                None => {
                    let socket = TcpListener::bind((PROBER, 0))?;
                    let address = socket.local_addr()?;
                    addresses.push(address);
                    free_ports.push(socket);
                    address
                }
            };

            let table = self
                .document
                .get("listeners")
                .and_then(|listeners| listeners.get(listener)?.as_table_like());
            let mut values = Vec::from_iter(
                table
                    .into_iter()
                    .flat_map(|table| table.iter())
                    .filter_map(|(key, item)| Some((key.to_owned(), item.as_value()?.clone()))),
            );
            let is_restricted = values.iter().any(|(key, value)| {
                key == "allow_from" && value.as_array().is_none_or(|networks| !networks.is_empty())
            });
            values.retain(|(key, _)| key != "enabled" && key != "proxy_from");
            values.push((
                "bind".to_owned(),
                addresses.iter().map(ToString::to_string).collect(),
            ));
            values.push(("allow_from".to_owned(), Value::from_iter([PROBER.to_string()])));
            for (key, value) in values {
                set(
                    &mut self.document,
                    &["listeners".to_owned(), name.clone(), key],
                    value,
                );
            }
            twins.push(Twin {
                name,
                is_restricted,
                ports: real.iter().map(SocketAddr::port).collect(),
                address,
            });
        }
        Ok(twins)
    }

    /// Adds a test listener on a free port below 1024, to check that the server may open such ports. Returns false if no adopted listener
    /// needs one, or none is free.
    pub(crate) fn add_low_twin(&mut self, journal: &Journal) -> bool {
        let adopted = self.addresses(&journal.listeners);
        let is_free = |port: &u16| TcpListener::bind((PROBER, *port)).is_ok();
        let Some(port) = (1..FIRST_UNPRIVILEGED_PORT).rev().find(is_free) else {
            return false;
        };
        if adopted
            .iter()
            .all(|address| address.port() >= FIRST_UNPRIVILEGED_PORT)
        {
            return false;
        }

        let name = format!("{TWIN}{port}");
        for (key, value) in [
            ("protocol", Value::from("imap")),
            ("bind", format!("{PROBER}:{port}").into()),
            ("tls", "none".into()),
            ("plaintext_auth", "loopback".into()),
            ("allow_from", Value::from_iter([PROBER.to_string()])),
        ] {
            set(
                &mut self.document,
                &["listeners", &name, key].map(str::to_owned),
                value,
            );
        }
        true
    }

    pub(crate) fn remove_twins(&mut self) {
        retain(self.document.get_mut("listeners"), |name| !is_twin(name));
    }

    /// The configuration of a server that has only the twins (test copies of the listeners), no passwords of smart hosts, and all its
    /// files in a directory.
    pub(crate) fn for_rehearsal(&self, directory: &Path) -> anyhow::Result<Config> {
        let mut document = self.document.clone();
        document.retain(|section, _| REHEARSED.contains(&section));
        retain(document.get_mut("server"), |key| key == "hostname");
        retain(document.get_mut("inbound"), |key| key == "refuse_local_senders");
        retain(document.get_mut("listeners"), is_twin);
        for (_, route) in document
            .get_mut("routes")
            .and_then(Item::as_table_like_mut)
            .into_iter()
            .flat_map(|routes| routes.iter_mut())
        {
            retain(Some(route), |key| !SECRETS_OF_ROUTES.contains(&key));
        }
        set(
            &mut document,
            &["server", "profile"].map(str::to_owned),
            "testing".into(),
        );
        set(
            &mut document,
            &["server", "data"].map(str::to_owned),
            directory.join("data").display().to_string().into(),
        );

        // A plan is a dry run, so copied certificates and keys go to the temporary directory.
        let mut text = document.to_string();
        for (number, (path, content)) in self.files.iter().enumerate() {
            let copy = directory.join(format!("file-{number}"));
            let [old, new] = [path, &copy].map(|path| Value::from(path.display().to_string()).to_string());
            if text.contains(&old) {
                replace_file(&copy, content, 0o600, None)?;
                text = text.replace(&old, &new);
            }
        }

        let mut config = config::parse(&[Source::file("the configuration", text)], Profile::Testing)
            .map_err(|errors| {
                anyhow::anyhow!(
                    "{}",
                    Vec::from_iter(errors.iter().map(ToString::to_string)).join("\n")
                )
            })?;
        // Keep only the test listeners. The configuration's profile has listeners of its own, which any user of the machine could reach.
        config.listeners.retain(|name, _| is_twin(name));
        Ok(config)
    }
}

fn is_twin(listener: &str) -> bool {
    listener
        .strip_prefix(TWIN)
        .is_some_and(|port| port.parse::<u16>().is_ok())
}

fn retain(table: Option<&mut Item>, is_wanted: impl Fn(&str) -> bool) {
    match table {
        Some(Item::Table(table)) => table.retain(|key, _| is_wanted(key)),
        Some(Item::Value(Value::InlineTable(table))) => table.retain(|key, _| is_wanted(key)),
        _ => {}
    }
}
