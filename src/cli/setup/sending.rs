//! The part of `angarium setup` for outgoing mail: it tests port 25, and adds an edge or a smart host. A smart host is kept only if a
//! test of it succeeds.

use std::{
    fs,
    net::IpAddr,
    path::{self, Path, PathBuf},
};

use anyhow::{Context as _, bail, ensure};
use config::{Config, ConfigText};
use operation_schema::text::cell;
use serde_json::Value;
use shell::{CheckResult, Purpose};

use super::{
    INSTALLED, Installation, SERVICE_USER, answer, apply, edge, operation, optional_answer, parse_domain,
    print, set, write_secret,
};
use crate::{
    cli::{commands::ask, domain_check::Codes, password},
    privileges::check_readable,
};

const PASSWORD_FILE: &str = "/etc/angarium/smart-host.password";
const SUBMISSION_PORT: u16 = 587;
/// The configuration section of the default route, which applies to all outgoing mail.
const ROUTE: &str = "routes.\"*\"";

#[derive(clap::Args)]
pub(super) struct Sending {
    /// Greet the mail server of this other domain, to see whether port 25 is open
    #[arg(long, value_name = "DOMAIN")]
    pub(super) probe: Option<String>,
    /// Receive and send through the rented server with this IP address, and print the command to run there
    #[arg(long, value_name = "ADDRESS")]
    edge: Option<IpAddr>,
    /// Send all mail through this server, if it can be used (default port: 587)
    #[arg(long, value_name = "HOST[:PORT]")]
    smart_host: Option<String>,
    /// The login name at the smart host
    #[arg(long, value_name = "NAME", requires_all = ["smart_host", "smart_host_password"])]
    smart_host_user: Option<String>,
    /// The file with the password for the smart host; do not delete the file
    #[arg(long, value_name = "FILE", requires = "smart_host_user")]
    smart_host_password: Option<PathBuf>,
    /// The SPF term that the smart host's provider documents, such as include:spf.example.net; --dns publishes it
    #[arg(long, value_name = "TERM", requires = "smart_host")]
    smart_host_spf: Option<String>,
}

impl Sending {
    /// Sets up outgoing mail: directly, through an edge, or through a smart host. Fails if a test shows that mail cannot be sent.
    pub(super) fn arrange(&self, target: &Installation, config: &Config, domain: &str) -> anyhow::Result<()> {
        if let Some(address) = self.edge {
            edge::add(target, address)?;
        }
        if let Some(host) = &self.smart_host {
            let login = self
                .smart_host_user
                .as_deref()
                .zip(self.smart_host_password.as_deref());
            let mut text = with_route(config, host, login)?;
            if let Some(terms) = &self.smart_host_spf {
                set(&mut text, &format!("{ROUTE}.spf"), terms.as_str())?;
            }
            if text.to_string() != fs::read_to_string(INSTALLED)? {
                return add_route(target, domain, &text);
            }
        }
        if config.routes.contains_key("*") {
            print("the route * exists and is not changed\n")?;
            ensure!(
                may_leave(target, domain, None)?,
                "mail cannot leave: correct the route in {INSTALLED}, or with --smart-host"
            );
            return Ok(());
        }

        let question = "To try port 25, another domain whose mail server may be greeted";
        let probe = optional_answer(self.probe.as_deref(), "probe", question, parse_domain)?;
        if probe.is_none() && config.outbound.probe.is_none() {
            return Ok(print(
                "not checked: whether port 25 is open; --probe DOMAIN tries it\n",
            )?);
        }
        let probe = probe.as_ref().map(|probe| probe.as_str());
        if may_leave(target, domain, probe)? {
            return Ok(());
        }

        while let Some(text) = ask_for_route(config)? {
            match add_route(target, domain, &text) {
                Ok(()) => return Ok(()),
                Err(error) => eprintln!("{error:#}"),
            }
        }
        if let Some(address) = edge::ask_for_address()? {
            edge::add(target, address)?;
            if may_leave(target, domain, probe)? {
                return Ok(());
            }
        }
        bail!(
            "mail cannot leave: run this command again when port 25 is open, or with --smart-host or --edge"
        )
    }
}

/// Prints what `domain check` says about outgoing mail. Returns false if that check fails.
fn may_leave(target: &Installation, domain: &str, probe: Option<&str>) -> anyhow::Result<bool> {
    let mut words = vec!["domain", "check", domain];
    if let Some(probe) = probe {
        words.extend(["--probe", probe]);
    }

    let end = ask(target, &operation(&words)?)?;
    let mut rows = end.answer.iter().filter_map(Value::as_array).flatten();
    let row = rows
        .find(|row| Codes::of(row).purpose == Some(Purpose::Outgoing))
        .with_context(|| end.error.clone().unwrap_or_default())?;
    print(&format!(
        "{}: {}\n",
        cell(&row["result"], &Value::Null),
        cell(&row["reason"], &Value::Null)
    ))?;
    Ok(Codes::of(row).result != Some(CheckResult::Fails))
}

/// Asks on a terminal for a smart host, and returns the configuration text with that smart host. `None` if the user names none.
fn ask_for_route(config: &Config) -> anyhow::Result<Option<ConfigText>> {
    let question = "Smart host, as HOST or HOST:PORT";
    let server = optional_answer(None, "smart-host", question, |text| {
        split_port(text).map(|_| text.to_owned())
    })?;
    let Some(server) = server else {
        return Ok(None);
    };

    let user = answer(None, "smart-host-user", "Login name there", Some("none"))?;
    if user == "none" {
        return with_route(config, &server, None).map(Some);
    }
    let file = Path::new(PASSWORD_FILE);
    write_secret(file, &password::ask("password there")?)?;
    with_route(config, &server, Some((&user, file))).map(Some)
}

fn split_port(server: &str) -> anyhow::Result<(&str, u16)> {
    let (host, port) = match server.rsplit_once(':').filter(|_| !server.ends_with(']')) {
        Some((host, port)) => (
            host,
            port.parse().with_context(|| format!("{port:?} is not a port"))?,
        ),
        None => (server, SUBMISSION_PORT),
    };

    // Accept brackets around the host, as in Postfix's `relayhost`.
    Ok((host.trim_matches(['[', ']']), port))
}

/// Returns the configuration text with this smart host as the default route.
fn with_route(config: &Config, server: &str, login: Option<(&str, &Path)>) -> anyhow::Result<ConfigText> {
    let (host, port) = split_port(server)?;
    let mut text = ConfigText::parse(&fs::read_to_string(INSTALLED)?)?;

    // A new smart host must not get the password of the previous smart host.
    let old_host = config.routes.get("*").and_then(|route| route.host.as_ref());
    if !old_host.is_some_and(|old| old.as_str().eq_ignore_ascii_case(host)) {
        text.remove(ROUTE)?;
    }

    set(&mut text, &format!("{ROUTE}.host"), host)?;
    set(&mut text, &format!("{ROUTE}.port"), port)?;
    if let Some((user, file)) = login {
        let file = path::absolute(file)?;
        check_readable(SERVICE_USER, &file)?;
        set(&mut text, &format!("{ROUTE}.user"), user)?;
        set(
            &mut text,
            &format!("{ROUTE}.password"),
            format!("file:{}", file.display()),
        )?;
    }
    Ok(text)
}

/// Installs the configuration with the new route, and lets the server test the route as its own user. If the test fails, the old
/// configuration is restored.
fn add_route(target: &Installation, domain: &str, text: &ConfigText) -> anyhow::Result<()> {
    let before = fs::read_to_string(INSTALLED)?;
    let tried = apply(target, &text.to_string()).and_then(|()| may_leave(target, domain, None));
    if matches!(tried, Ok(true)) {
        return Ok(print(&format!("done: set the route * in {INSTALLED}\n"))?);
    }

    apply(target, &before)?;
    tried?;
    bail!("the smart host was not added")
}
