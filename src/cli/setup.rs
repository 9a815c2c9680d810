//! `angarium setup`: takes an installed program to a running server with one account. Completed steps are skipped, so the command can
//! be repeated after a failure; the module `corrections` applies changed options then. With `--restore`, the module `restoring`
//! replaces most steps.

mod addresses;
mod alerts;
mod corrections;
mod dialogue;
mod dns_lists;
mod edge;
mod encryption;
mod ownership;
mod proxy;
mod publishing;
mod restoring;
mod sending;

use std::{
    fs::{self, Permissions},
    io::{self, IsTerminal as _, Write as _},
    net::{Ipv6Addr, TcpListener},
    os::unix::fs::{PermissionsExt as _, chown},
    path::{self, Path, PathBuf},
    process::{Command, ExitCode, Stdio},
};

use anyhow::{Context as _, bail, ensure};
use config::{Config, ConfigText};
use message::{DomainName, EmailAddress};
use nix::unistd::User;
use operation_schema::Exit;
use rustix::process::geteuid;
use serde_json::Value;
use store::disk::{self, NewFile};

use self::dialogue::{answer, optional_answer, parsed_answer};
use super::{
    arguments::{self, Invocation},
    client::Client,
    commands::{Installation, ask, perform, succeeds},
    password,
    printer::print,
};
use crate::{
    boot::has_store,
    certificate,
    sources::{INSTALLED, Overrides, Sources},
};

/// The Unix user as whom the packaged systemd service runs.
pub(super) const SERVICE_USER: &str = "angarium";

const TEMPLATE: &str = include_str!("../../config/production.toml");
const UNIT: &str = "angarium.service";

#[derive(clap::Args)]
#[command(after_help = "\
On a terminal it asks for what the options leave open. The password is asked for, or read from standard input.
Without --certificate, certificates come from Let's Encrypt, whose terms of service you accept.
In a configuration file that exists, only what the options name is changed.
With --restore, the configuration comes from the backup. Its secrets do not: the command names those that are missing.")]
pub(super) struct FirstSetup {
    /// The domain of the addresses, such as example.org
    #[arg(long)]
    domain: Option<String>,
    /// The name of this machine in DNS (default: mail.DOMAIN)
    #[arg(long, value_name = "NAME")]
    hostname: Option<String>,
    /// The first account, such as alice for alice@DOMAIN
    #[arg(long, value_name = "NAME")]
    account: Option<String>,
    /// The full name of the first account's owner, such as "Alice Smith"
    #[arg(long)]
    name: Option<String>,
    /// Run behind this web server, and print its configuration
    #[arg(long, value_parser = proxy::PROXIES)]
    proxy: Option<String>,
    #[command(flatten)]
    sending: sending::Sending,
    #[command(flatten)]
    publishing: publishing::Publishing,
    #[command(flatten)]
    alerting: alerts::Alerting,
    #[command(flatten)]
    restoring: restoring::Restoring,
    /// Use this certificate chain (PEM) instead of ACME
    #[arg(long, value_name = "FILE", requires = "key")]
    certificate: Option<PathBuf>,
    /// The private key for --certificate
    #[arg(long, value_name = "FILE", requires = "certificate")]
    key: Option<PathBuf>,
    /// Encrypt the store, and print the recovery key
    #[arg(long)]
    encrypt: bool,
    /// The file with the master key for --encrypt, which is created if it is missing (default: /etc/angarium/master-key)
    #[arg(long, value_name = "FILE", requires = "encrypt")]
    master_key: Option<PathBuf>,
    /// Look up servers and links in the DNS lists of this provider, whose terms you accept; may be repeated
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    dns_list: Vec<dns_lists::Preset>,
    /// Do not start the server with systemd, as in a container
    #[arg(long)]
    no_start: bool,
}

impl FirstSetup {
    pub(super) fn run(&self) -> anyhow::Result<ExitCode> {
        if let Some(directory) = &self.restoring.restore {
            return self.restore(directory);
        }

        let file = Path::new(INSTALLED);
        let domain = parsed_answer(
            self.domain.as_deref(),
            "domain",
            "Mail domain",
            None,
            parse_domain,
        )?;
        let domain = domain.as_str();
        let address = parsed_answer(
            self.account.as_deref(),
            "account",
            "First account",
            None,
            |name| parse_account(name, domain),
        )?;

        // Check the options before anything is written.
        self.publishing.check(domain)?;
        self.alerting.check(domain)?;

        let encrypts = self.encrypt || encryption::ask(file)?;
        let proxy = if file.exists() {
            let config = Sources::from(overrides(file)).read()?.config;
            self.correct(&Installation::of(overrides(file)), &config, domain)?;
            self.proxy.clone()
        } else {
            self.write_first_configuration(domain, encrypts)?
        };
        let config = Sources::from(overrides(file)).read()?.config;
        if !self.no_start {
            start_service()?;
        }

        // Turn on encryption as soon as a store exists, so that the domain's DKIM keys are never on disk unencrypted.
        let target = Installation::of(overrides(file));
        let had_store = has_store(&config);
        if encrypts && had_store {
            encryption::enable(&target, &config)?;
        }
        let exit = populate(&target, &address, self.name.as_deref(), domain)?;
        if exit != Exit::DONE {
            return Ok(ExitCode::from(exit.0));
        }
        if encrypts && !had_store {
            encryption::enable(&target, &config)?;
        }

        let sending = self.sending.arrange(&target, &config, domain);
        if let Some(proxy) = &proxy {
            ensure!(
                show(&target, &["proxy", "config", proxy])? == Exit::DONE,
                "there is no configuration for {proxy}"
            );
        }

        let exit = if self.publishing.is_wanted() {
            // Publish nothing if setting up outgoing mail has failed, because the SPF record depends on how mail leaves.
            sending?;
            self.publishing.publish(
                &target,
                &config,
                domain,
                proxy.as_deref(),
                self.sending.probe.as_deref(),
            )?
        } else {
            // Print the DNS records even if setting up outgoing mail has failed, because incoming mail can still work.
            let exit = show(&target, &["domain", "dns", domain])?;
            print(&next_steps(&config, domain, edge::has_any(&target)?))?;
            sending?;
            exit
        };
        Ok(ExitCode::from(exit.0))
    }

    /// Asks the questions for a new configuration, and writes the file. Returns the name of the reverse proxy, if the server runs
    /// behind one.
    fn write_first_configuration(&self, domain: &str, encrypts: bool) -> anyhow::Result<Option<String>> {
        if let Err(error) = proxy::check_mail_ports() {
            // With --no-start, a port in use is only a warning: the other mail server may be stopped before Angarium starts.
            ensure!(self.no_start, error);
            eprintln!("angarium: warning: {error}");
        }
        let proxy = proxy::choose(self.proxy.as_deref())?;

        let text = self.configuration(domain, proxy.is_some())? + &dns_lists::sections(&self.dns_list)?;
        let mut text = ConfigText::parse(&text)?;
        if encrypts {
            let reference = encryption::master_key(self.master_key.as_deref())?;
            set(&mut text, "encryption.master_key", reference)?;
        }
        self.alerting.ask(domain)?.add_to(&mut text)?;

        write_checked(Path::new(INSTALLED), &text.to_string())?;
        print(&format!("done: write {INSTALLED}\n"))?;
        Ok(proxy)
    }

    /// Fills the user's answers into the configuration template, and keeps the template's comments.
    fn configuration(&self, domain: &str, has_proxy: bool) -> anyhow::Result<String> {
        let usual = format!("mail.{domain}");
        let given = self.hostname.as_deref();
        let hostname = parsed_answer(given, "hostname", "Host name", Some(&usual), parse_hostname)?;
        let mut settings = vec![
            ("hostname", Value::from(hostname.as_str())),
            ("contact", format!("postmaster@{domain}").into()),
            ("default_domain", domain.into()),
            ("enabled", self.certificate.is_none().into()),
        ];
        for (key, path) in [("certificate", &self.certificate), ("key", &self.key)] {
            if let Some(path) = path {
                crate::privileges::check_readable(SERVICE_USER, &path::absolute(path)?)?;
                settings.push((key, serde_json::to_value(path::absolute(path)?)?));
            }
        }
        if !self.no_start && has_systemd() {
            // The systemd unit creates /run/angarium.
            settings.push(("sendmail", "/run/angarium/sendmail.sock".into()));
        }
        let has_ipv6 = TcpListener::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok();
        let template = if has_proxy {
            proxy::template(TEMPLATE, hostname.as_str())?
        } else {
            TEMPLATE.to_owned()
        };

        let mut text = String::new();
        for line in template.lines() {
            let key = line.trim_start_matches('#').split_once(" = ").map(|(key, _)| key);
            text += &match (
                settings.iter().find(|it| Some(it.0) == key),
                line.split_once(", \"[::]"),
            ) {
                // The value is printed as JSON, which for strings and booleans is also valid TOML.
                (Some((key, value)), _) => format!("{key} = {value}\n"),
                (None, Some((ipv4, _))) if !has_ipv6 => format!("{ipv4}]\n"),
                _ => format!("{line}\n"),
            };
        }
        Ok(text)
    }
}

fn parse_domain(text: &str) -> anyhow::Result<DomainName> {
    DomainName::parse_utf8(text.trim_end_matches('.')).with_context(|| format!("{text:?} is not a domain"))
}

/// Parses the server's host name, which must be fully qualified: other servers refuse a bare name in EHLO (RFC 5321 §2.3.5), and no CA
/// issues a certificate for it.
fn parse_hostname(text: &str) -> anyhow::Result<DomainName> {
    let name = DomainName::parse_utf8(text.trim_end_matches('.'))
        .with_context(|| format!("{text:?} is not a host name"))?;
    ensure!(
        name.as_str().contains('.'),
        "{text:?} is not a full host name: add its domain, as in mail.example.org"
    );
    Ok(name)
}

/// Returns the address of the first account. `name` may be given with or without `@DOMAIN`.
fn parse_account(name: &str, domain: &str) -> anyhow::Result<String> {
    let name = name.strip_suffix(&format!("@{domain}")).unwrap_or(name);
    let address = format!("{name}@{domain}");
    EmailAddress::parse_utf8(&address).with_context(|| format!("{address:?} is not an address"))?;
    Ok(address)
}

/// Prints a command, and runs it.
fn show(target: &Installation, words: &[&str]) -> anyhow::Result<Exit> {
    print(&format!("\n$ angarium {}\n", words.join(" ")))?;
    perform(target, &operation(words)?)
}

fn next_steps(config: &Config, domain: &str, has_edge: bool) -> String {
    let hostname = config.server.hostname.as_str();
    let machine = if has_edge { "the edge" } else { "this machine" };
    let mut text = format!(
        "\nPublish those of these records that are missing or different. {hostname} also needs A and AAAA records with the public addresses of {machine},\n\
         and each address a PTR record with that name. Then:\n\n"
    );
    if Client::connect(&config.server.data).is_err() {
        text += &format!("    angarium serve --config {INSTALLED}\n");
    }
    if config.acme.enabled {
        text += &format!("    angarium certificate renew {hostname}\n");
    }
    text += &format!("    angarium domain check {domain}\n");
    text + &format!(
        "\nNot checked yet: DNS, and whether others get in. For the latter, run nc -vz {hostname} 25 on another machine.\n"
    )
}

/// Adds the first account, and the alias root@DOMAIN for mail from cron. If the account exists, only its display name is updated.
fn populate(target: &Installation, address: &str, name: Option<&str>, domain: &str) -> anyhow::Result<Exit> {
    let shown = ask(target, &operation(&["account", "show", "--", address])?)?;
    if shown.exit == Exit::DONE {
        let old_name = shown.answer.as_ref().and_then(|account| account["name"].as_str());
        if let Some(name) = name.filter(|name| *name != "none" && Some(*name) != old_name) {
            return perform(target, &operation(&["account", "name", "--", address, name])?);
        }
        print(&format!("the account {address} exists and is not changed\n"))?;
        return Ok(Exit::DONE);
    }

    let exit = add_account(target, address, name)?;
    if exit != Exit::DONE {
        return Ok(exit);
    }

    let root = format!("root@{domain}");
    let mut alias = operation(&["alias", "add", "--dry-run", "--", &root, address])?;
    // Try a dry run first, and skip the alias if root@DOMAIN is already in use.
    if succeeds(target, &alias)? {
        alias.request.dry_run = false;
        perform(target, &alias)?;
    }
    Ok(Exit::DONE)
}

fn add_account(target: &Installation, address: &str, name: Option<&str>) -> anyhow::Result<Exit> {
    let with_name = |name: &str| operation(&["account", "add", &format!("--name={name}"), "--", address]);
    let named = optional_answer(name, "name", "Full name", |name| {
        let mut trial = with_name(name)?;
        trial.request.dry_run = true;
        let end = ask(target, &trial)?;
        // Only a usage error means that the typed name is wrong. Any other failure is reported when the account is added below.
        ensure!(end.exit != Exit::USAGE, "{}", end.error.unwrap_or_default());
        with_name(name)
    })?;
    let mut add = match named {
        Some(add) => add,
        None => operation(&["account", "add", "--", address])?,
    };

    if io::stdin().is_terminal() {
        let password = password::ask_twice()?;
        add.request.request.insert("password".to_owned(), password.into());
    }
    perform(target, &add)
}

fn operation(words: &[&str]) -> anyhow::Result<Invocation> {
    let matches = arguments::of_shell().try_get_matches_from(words)?;
    Ok(arguments::invocation(&matches).context("not an operation")?.0)
}

fn overrides(file: &Path) -> Overrides {
    Overrides {
        config: Some(file.to_owned()),
        ..Overrides::default()
    }
}

/// Sets a setting in the text of a configuration file. The value is written as JSON, which for strings, lists, numbers and booleans is
/// also valid TOML.
fn set(text: &mut ConfigText, key: &str, value: impl Into<Value>) -> anyhow::Result<()> {
    let value = value.into().to_string();
    text.set(key, &value)
        .with_context(|| format!("cannot set {key} in {INSTALLED}"))
}

/// Like [`apply`], but restores the old configuration file if the running server refuses the new configuration.
fn apply_or_undo(target: &Installation, text: &str) -> anyhow::Result<()> {
    let before = fs::read_to_string(INSTALLED)?;
    let applied = apply(target, text);
    if applied.is_err() {
        write_configuration(Path::new(INSTALLED), &before)?;
    }
    applied
}

/// Replaces the configuration file, and reloads the server if it is running.
fn apply(target: &Installation, text: &str) -> anyhow::Result<()> {
    write_checked(Path::new(INSTALLED), text)?;
    if Client::connect(&target.data).is_ok() {
        let end = ask(target, &operation(&["reload"])?)?;
        ensure!(
            end.exit == Exit::DONE,
            "the server has not taken the configuration: {}",
            end.error
                .unwrap_or_else(|| end.answer.unwrap_or_default().to_string())
        );
    }
    Ok(())
}

/// Writes the configuration to a draft, checks the draft, and only then renames it to `file`. An invalid file must never be installed,
/// because a later run of `setup` would keep it.
fn write_checked(file: &Path, text: &str) -> anyhow::Result<()> {
    let draft = file.with_extension("new");
    write_configuration(&draft, text)?;
    let check = || certificate::check(&Sources::from(overrides(&draft)).read()?.config);
    if let Err(why) = check() {
        fs::remove_file(&draft)?;
        return Err(why);
    }
    fs::rename(&draft, file)?;
    Ok(file.parent().map_or(Ok(()), disk::sync_dir)?)
}

/// Replaces the configuration file atomically: after a crash, the file is either complete or unchanged.
fn write_configuration(file: &Path, text: &str) -> anyhow::Result<()> {
    let write = || {
        create_parent(file)?;

        // The file gets mode 0644 regardless of the umask, because the server runs as another user. It contains no secrets.
        let mut unfinished = file.as_os_str().to_owned();
        unfinished.push(".unfinished");
        let mut out = fs::File::create(&unfinished)?;
        out.set_permissions(Permissions::from_mode(0o644))?;
        out.write_all(text.as_bytes())?;
        out.sync_all()?;

        fs::rename(&unfinished, file)?;
        file.parent().map_or(Ok(()), disk::sync_dir)
    };
    write().with_context(|| format!("cannot write {}", file.display()))
}

/// Writes a file that only the server can read.
fn write_secret(file: &Path, secret: &str) -> anyhow::Result<()> {
    create_parent(file)?;
    let mut new = NewFile::create(file, 0o400)?;
    writeln!(new, "{secret}")?;
    new.finish()?;

    if geteuid().is_root()
        && let Some(user) = User::from_name(SERVICE_USER)?
    {
        chown(file, Some(user.uid.as_raw()), None)?;
    }
    Ok(())
}

fn create_parent(file: &Path) -> io::Result<()> {
    if let Some(directory) = file.parent().filter(|it| !it.exists()) {
        fs::create_dir(directory)?;
        fs::set_permissions(directory, Permissions::from_mode(0o755))?;
    }
    Ok(())
}

pub(super) fn has_systemd() -> bool {
    Path::new("/run/systemd/system").exists()
}

fn restart_service() -> anyhow::Result<()> {
    let status = Command::new("systemctl")
        .args(["--quiet", "restart", UNIT])
        .status();
    ensure!(
        status.context("cannot run systemctl")?.success(),
        "the server has not restarted: remove the cause, and run this command again"
    );
    Ok(print(&format!("done: restart {UNIT}\n"))?)
}

/// Enables and starts the systemd service, and waits until the server is ready.
pub(super) fn start_service() -> anyhow::Result<()> {
    ensure!(
        has_systemd(),
        "systemd is not running: add --no-start, and start the server yourself"
    );
    let systemctl = |words: &[&str], errors: Stdio| {
        let mut command = Command::new("systemctl");
        let status = command
            .arg("--quiet")
            .args(words)
            .arg(UNIT)
            .stderr(errors)
            .status();
        anyhow::Ok(status.context("cannot run systemctl")?.success())
    };
    if systemctl(&["is-active"], Stdio::null())? && systemctl(&["is-enabled"], Stdio::null())? {
        return Ok(());
    }
    // Reset earlier failures, which count towards systemd's start limit. The result is ignored, because the command fails if there
    // were none.
    systemctl(&["reset-failed"], Stdio::null())?;
    if !systemctl(&["enable", "--now"], Stdio::inherit())? {
        let log = ["--no-pager", "--output=cat", "--lines=10", "--unit", UNIT];
        drop(Command::new("journalctl").args(log).stdout(io::stderr()).status());
        // Stop the unit, or systemd keeps restarting it, and the next run of `setup` could wait for an attempt that has already
        // failed.
        systemctl(&["stop"], Stdio::inherit())?;
        bail!("the server has not started: remove the cause, and run this command again");
    }
    Ok(print(&format!("done: enable and start {UNIT}\n"))?)
}
