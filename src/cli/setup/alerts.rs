//! The part of `angarium setup` that configures an outside alert address and a heartbeat URL, so that problems are noticed even when
//! this server is down or cannot deliver mail.

use std::{fs, path::Path};

use anyhow::{Context as _, ensure};
use config::{ConfigText, SecretReference};
use message::EmailAddress;

use super::{SERVICE_USER, dialogue::optional_answer, print, set, write_secret};
use crate::privileges::check_readable;

/// The file with the heartbeat URL. Whoever knows the URL can hide an outage, so the configuration only names the file.
const HEARTBEAT_FILE: &str = "/etc/angarium/heartbeat.url";

#[derive(Clone, clap::Args)]
pub(super) struct Alerting {
    /// Send alerts to this address, which must be on another mail server
    #[arg(long, value_name = "ADDRESS")]
    alert_address: Option<String>,
    /// Request this URL while the server works, for a service that reports when the requests end; or file:PATH, which has the URL
    #[arg(long, value_name = "URL")]
    heartbeat: Option<String>,
}

impl Alerting {
    /// Fails if an option for alerts is wrong, and names that option.
    pub(super) fn check(&self, domain: &str) -> anyhow::Result<()> {
        if let Some(address) = &self.alert_address {
            outside_address(address, domain)?;
        }
        if let Some(url) = &self.heartbeat {
            heartbeat(url)?;
        }
        Ok(())
    }

    /// Returns these options, completed by asking on a terminal for each option that was not given.
    pub(super) fn ask(&self, domain: &str) -> anyhow::Result<Self> {
        let question = "For alerts, an address on another mail server";
        let alert_address =
            optional_answer(self.alert_address.as_deref(), "alert-address", question, |text| {
                outside_address(text, domain)
            })?;

        let question = "The URL of a dead man's switch, which tells you when this server is down";
        let heartbeat = optional_answer(self.heartbeat.as_deref(), "heartbeat", question, heartbeat)?;
        Ok(Self {
            alert_address,
            heartbeat,
        })
    }

    /// Puts the given options into the configuration, and writes the file with the heartbeat URL.
    pub(super) fn add_to(&self, text: &mut ConfigText) -> anyhow::Result<()> {
        if let Some(address) = &self.alert_address {
            set(text, "notify.outside.kind", "email")?;
            set(text, "notify.outside.to", address.as_str())?;
            print("not checked: whether alerts arrive; `angarium alert test` sends one\n")?;
        }

        let Some(url) = &self.heartbeat else {
            return Ok(());
        };
        if SecretReference::new(url).is_some() {
            return set(text, "alerts.heartbeat", url.as_str());
        }
        if !fs::read_to_string(HEARTBEAT_FILE).is_ok_and(|old| old.trim_end() == url) {
            write_secret(Path::new(HEARTBEAT_FILE), url)?;
            print(&format!("done: write {HEARTBEAT_FILE}\n"))?;
        }
        set(text, "alerts.heartbeat", format!("file:{HEARTBEAT_FILE}"))
    }
}

fn outside_address(text: &str, domain: &str) -> anyhow::Result<String> {
    let address = EmailAddress::parse_utf8(text).with_context(|| format!("{text:?} is not an address"))?;
    ensure!(
        address.domain().name().is_none_or(|name| name.as_str() != domain),
        "{text} is on this server, so it gets no alert when this server fails: name an address elsewhere"
    );
    Ok(address.to_string())
}

/// Checks the value of the heartbeat option. No error repeats the value, which may contain a token.
fn heartbeat(text: &str) -> anyhow::Result<String> {
    match SecretReference::new(text) {
        Some(SecretReference::File(file)) => {
            ensure!(
                file.is_absolute(),
                "the file of the heartbeat needs an absolute path"
            );
            check_readable(SERVICE_USER, &file)?;
        }
        Some(_) => {}
        None => {
            let rest = text.strip_prefix("https://").or(text.strip_prefix("http://"));
            ensure!(
                rest.is_some_and(|rest| !rest.is_empty() && !rest.contains(char::is_whitespace)),
                "the heartbeat is not a URL such as https://example.net/ping/TOKEN"
            );
        }
    }
    Ok(text.to_owned())
}
