//! The part of `angarium setup` that adds a DNS provider, publishes the records, and waits until they work.

use std::{
    fs,
    net::{IpAddr, SocketAddr},
    path::{self, PathBuf},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, bail, ensure};
use config::{Config, ConfigText, DnsProviderKind};
use directory::dns::DnsState;
use operation_schema::Exit;
use serde_json::Value;
use shell::Purpose;

use super::{
    Client, INSTALLED, Installation, SERVICE_USER, apply, ask, operation, parse_domain, print,
    proxy::{BY_DNS, BY_HTTP},
    set, show,
};
use crate::{cli::domain_check::Codes, privileges::check_readable};

const DNS_PORT: u16 = 53;
/// How long `setup` waits for the name servers to have the records, and then again for the certificates.
const PATIENCE: Duration = Duration::from_secs(180);
const POLL: Duration = Duration::from_secs(2);

#[derive(clap::Args)]
pub(super) struct Publishing {
    /// Publish the DNS records at this provider, and keep them right
    #[arg(long, value_name = "KIND", group = "has_dns_access", value_parser = DnsProviderKind::ALL.map(DnsProviderKind::word))]
    dns: Option<String>,
    /// The file with the DNS provider's API token or TSIG key; do not delete the file
    #[arg(long, value_name = "FILE", requires = "dns")]
    dns_secret: Option<PathBuf>,
    /// For rfc2136 the primary name server, for powerdns its URL, for command the program
    #[arg(long, value_name = "SERVER", requires = "dns", required_if_eq_any = [("dns", "rfc2136"), ("dns", "powerdns"), ("dns", "command")])]
    dns_server: Option<String>,
    /// The zone that the domain is in (default: the domain)
    #[arg(long, value_name = "ZONE", requires = "dns")]
    dns_zone: Option<String>,
    /// Behind NAT: the public IP addresses of this machine, with commas between them
    #[arg(long, requires = "has_dns_access")]
    address: Option<String>,
    /// Move the mail here, if the domain has another mail server; with --restore, also if the old server still answers
    #[arg(long, requires = "has_dns_access")]
    pub(super) mx: bool,
}

impl Publishing {
    pub(super) const fn is_wanted(&self) -> bool {
        self.dns.is_some()
    }

    /// Fails if an option for publishing is wrong, and names that option.
    pub(super) fn check(&self, domain: &str) -> anyhow::Result<()> {
        if let Some(zone) = &self.dns_zone {
            ensure!(
                is_within(domain, parse_domain(zone)?.as_str()),
                "--dns-zone: {domain} is not in the zone {zone}"
            );
        }
        self.addresses()?;
        self.access().map(drop)
    }

    /// The addresses that `--address` names.
    pub(super) fn addresses(&self) -> anyhow::Result<Vec<IpAddr>> {
        let texts = self
            .address
            .iter()
            .flat_map(|list| list.split(','))
            .map(str::trim);
        texts
            .map(|text| {
                text.parse()
                    .with_context(|| format!("--address: {text:?} is not an IP address"))
            })
            .collect()
    }

    /// The settings for access to the DNS provider (kind, secret and server), as pairs of key and value.
    fn access(&self) -> anyhow::Result<Vec<(&'static str, String)>> {
        let Some(kind) = self.dns.as_deref() else {
            return Ok(Vec::new());
        };
        let mut settings = vec![("kind", kind.to_owned())];

        if kind != "command" {
            let file = path::absolute(self.dns_secret.as_ref().context("--dns-secret is required")?)?;
            check_readable(SERVICE_USER, &file)?;
            settings.push(("secret", format!("file:{}", file.display())));
        }
        if let Some(server) = &self.dns_server {
            settings.push(match (kind, server.parse::<IpAddr>()) {
                ("command", _) => ("command", path::absolute(server)?.display().to_string()),
                ("powerdns", _) => ("url", server.clone()),
                (_, Ok(address)) => ("server", SocketAddr::new(address, DNS_PORT).to_string()),
                _ if server.contains(':') => ("server", server.clone()),
                _ => ("server", format!("{server}:{DNS_PORT}")),
            });
        }
        Ok(settings)
    }

    /// Returns the configuration text in which the DNS provider from the options manages the domain's zone, or `None` if nothing needs
    /// to change. A provider's other zones keep their settings.
    fn with_provider(&self, config: &Config, domain: &str) -> anyhow::Result<Option<String>> {
        let current = config.dns_provider(domain);
        let zone = match (&self.dns_zone, current) {
            (Some(zone), _) => parse_domain(zone)?,
            (None, Some((zone, ..))) => zone.clone(),
            (None, None) => parse_domain(domain)?,
        };

        let before = ConfigText::parse(&fs::read_to_string(INSTALLED)?)?;
        if let Some((_, name, _)) = current.filter(|(old, ..)| **old == zone) {
            let mut text = before.clone();
            self.set_access(&mut text, name)?;
            if text.to_string() == before.to_string() {
                return Ok(None);
            }
        }

        // The most specific configured zone wins, so remove any wrong zone that lies between the domain and the right zone.
        let kind = self.dns.as_deref().unwrap_or_default();
        let mut text = before;
        let mut corrected = None;
        for (name, provider) in &config.dns_providers {
            let mut zones = Vec::from_iter(provider.zones.iter().map(|it| it.as_str()));
            zones.retain(|old| !(is_within(domain, old) && is_within(old, zone.as_str())));

            let is_same_kind = provider.kind.is_some_and(|old| old.word() == kind);
            if zones.is_empty() && is_same_kind && corrected.is_none() {
                corrected = Some(name.clone());
            } else if zones.is_empty() {
                text.remove(&format!("dns_providers.{name}"))?;
            } else if zones.len() < provider.zones.len() {
                set(&mut text, &format!("dns_providers.{name}.zones"), zones)?;
            }
        }

        let name = corrected.unwrap_or_else(|| unused_name(config, kind));
        self.set_access(&mut text, &name)?;
        set(
            &mut text,
            &format!("dns_providers.{name}.zones"),
            vec![zone.as_str()],
        )?;
        Ok(Some(text.to_string()))
    }

    fn set_access(&self, text: &mut ConfigText, provider: &str) -> anyhow::Result<()> {
        for (key, value) in self.access()? {
            set(text, &format!("dns_providers.{provider}.{key}"), value)?;
        }
        Ok(())
    }

    /// The command line of `domain publish`, with `--address` and `--mx` passed on.
    pub(super) fn command<'w>(&'w self, domain: &'w str) -> Vec<&'w str> {
        let mut words = vec!["domain", "publish", domain];
        if let Some(address) = &self.address {
            words.extend(["--address", address]);
        }
        if self.mx {
            words.push("--mx");
        }
        words
    }

    /// Configures the DNS provider and publishes the records. If the server is running, also waits for the certificates and runs
    /// `domain check`.
    pub(super) fn publish(
        &self,
        target: &Installation,
        config: &Config,
        domain: &str,
        proxy: Option<&str>,
        probe: Option<&str>,
    ) -> anyhow::Result<Exit> {
        let words = self.command(domain);
        if let Some(mut text) = self.with_provider(config, domain)? {
            if proxy.is_some() && config.server.hostname.as_str().ends_with(&format!(".{domain}")) {
                text = text.replace(BY_HTTP, BY_DNS);
            }
            add_provider(target, &text, &words)?;
        } else {
            print(&format!(
                "the DNS provider of {domain} exists and is not changed\n"
            ))?;
        }
        let exit = show(target, &words)?;
        if exit != Exit::DONE {
            return Ok(exit);
        }

        if Client::connect(&target.data).is_err() {
            print(&format!(
                "\nnot checked: the server is not running. Next:\n\n    angarium serve --config {INSTALLED}\n    angarium domain check {domain}\n"
            ))?;
            return Ok(Exit::DONE);
        }
        await_certificates(target, config, domain, &words)?;

        let mut words = vec!["domain", "check", domain];
        if let Some(probe) = probe {
            words.extend(["--probe", probe]);
        }
        let exit = show(target, &words)?;
        if exit != Exit::DONE
            && let Some(proxy) = proxy
        {
            print(&format!(
                "\nThe app and MTA-STS need {proxy}: give it the configuration above, and run this command again.\n"
            ))?;
        }
        Ok(exit)
    }
}

/// Whether a name is this zone, or lies below it.
fn is_within(name: &str, zone: &str) -> bool {
    name == zone || name.ends_with(&format!(".{zone}"))
}

/// A name for a new section of `dns_providers`.
fn unused_name(config: &Config, kind: &str) -> String {
    let mut name = kind.to_owned();
    let mut number = 1;
    while config.dns_providers.contains_key(&name) {
        number += 1;
        name = format!("{kind}-{number}");
    }
    name
}

/// Installs the configuration with the new DNS provider, and tests it with a dry run of `domain publish`, in which the server reads
/// the zone as its own user. If the test fails, the old configuration is restored.
fn add_provider(target: &Installation, text: &str, publish: &[&str]) -> anyhow::Result<()> {
    let before = fs::read_to_string(INSTALLED)?;
    let mut trial = operation(publish)?;
    trial.request.dry_run = true;

    let error = match apply(target, text).and_then(|()| ask(target, &trial)) {
        Ok(end) if end.exit == Exit::DONE => {
            return Ok(print(&format!("done: set the DNS provider in {INSTALLED}\n"))?);
        }
        Ok(end) => end.error.unwrap_or_default(),
        Err(error) => format!("{error:#}"),
    };
    apply(target, &before)?;
    bail!("the DNS provider was not added: {error}")
}

/// Waits until the name servers have the published records and the certificates are issued. A timeout is not an error: the following
/// `domain check` reports what is missing.
pub(super) fn await_certificates(
    target: &Installation,
    config: &Config,
    domain: &str,
    publish: &[&str],
) -> anyhow::Result<()> {
    // If `domain publish` has kept any conflicting records, DNS will never match completely, so do not wait for all records.
    let mut trial = operation(publish)?;
    trial.request.dry_run = true;
    let plan = ask(target, &trial)?.answer.unwrap_or_default();
    let is_complete = plan
        .get("kept")
        .and_then(Value::as_array)
        .is_some_and(Vec::is_empty);

    print("\nwaiting for the name servers and the certificates\n")?;
    wait_for(target, &["domain", "check", domain], |row| {
        let codes = Codes::of(row);
        let is_awaited = codes.purpose == Some(Purpose::Outgoing)
            || (is_complete && row["type"] != "PTR" && row["type"] != "TLSA");
        !is_awaited || codes.state == Some(DnsState::Published)
    })?;
    if !config.acme.enabled {
        return Ok(());
    }

    // Publishing again makes the server look up its names at once, so that no name still counts as missing in DNS.
    ask(target, &operation(publish)?)?;
    wait_for(target, &["certificate", "list"], |row| row["state"] != "pending")?;

    // Publish once more, to add the TLSA records for the new certificates.
    ask(target, &operation(publish)?)?;
    Ok(())
}

/// Repeats a command until `is_ready` holds for all its rows or [`PATIENCE`] has passed, and returns the last rows.
pub(super) fn wait_for(
    target: &Installation,
    words: &[&str],
    is_ready: impl Fn(&Value) -> bool,
) -> anyhow::Result<Vec<Value>> {
    let start = Instant::now();
    loop {
        let end = ask(target, &operation(words)?)?;
        let Some(Value::Array(rows)) = end.answer else {
            bail!("{}", end.error.unwrap_or_default())
        };
        if rows.iter().all(&is_ready) || start.elapsed() > PATIENCE {
            return Ok(rows);
        }
        thread::sleep(POLL);
    }
}
