//! `angarium setup --restore`: from a backup to a working server on a new machine.
//!
//! The steps are: write the configuration, check that the old server is down, check the files that settings name, restore the store,
//! start the server, publish DNS, and check the domains. A completed step is skipped, so the command can be repeated after a failure
//! or a kill. The restored store appears together with a file that names its backup, so another store is never mistaken for it.
//!
//! Nothing is started while the old server answers. A second server would take the old server's DNS records and edges, send
//! the queue again, and fetch the mail of the connected accounts.

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context as _, bail, ensure};
use config::{Config, Profile, SecretReference, Source};
use operation_schema::{Exit, Time, text::cell};
use runtime::clock::Clock;
use serde_json::Value;
use store::backup::{BackupConfiguration, Manifest, MissingBackup};

use super::{
    Client, FirstSetup, INSTALLED, Installation, SERVICE_USER, Sources, addresses, ask, edge, operation,
    overrides, ownership, parse_domain, parse_hostname, perform, print, proxy, publishing, show,
    start_service, succeeds, write_configuration,
};
use crate::{
    cli::{
        backup_choice::{self, NewestBackup},
        offline::INSTALLED_DATA,
    },
    newer_store::old_directory,
    privileges::check_readable,
    restored,
};

/// How many domains besides the default domain are checked at the end. Each check takes seconds.
const MAX_CHECKED: usize = 20;

#[derive(clap::Args)]
pub(super) struct Restoring {
    /// Make this machine the server whose backups are in this directory: configuration, mail, start, DNS and check
    #[arg(long, value_name = "DIR", group = "has_dns_access", conflicts_with_all = [
        "account", "name", "proxy", "certificate", "encrypt", "dns_list", "edge", "smart_host", "alert_address", "heartbeat",
    ])]
    pub(super) restore: Option<PathBuf>,
    /// The name of the backup, as in backup list (default: the newest)
    #[arg(long, value_name = "NAME", requires = "restore")]
    backup: Option<String>,
    /// The data directory of the old server, if it can be read: accounts and credentials that were deleted or revoked there since the
    /// backup stay revoked (default: the data directory with .old)
    #[arg(long, value_name = "DIR", requires = "restore")]
    newer: Option<String>,
    /// The old server's PostgreSQL database (its URL, or a reference such as file:PATH): accounts and credentials that were deleted or
    /// revoked there since the backup stay revoked
    #[arg(long, value_name = "URL", requires = "restore", conflicts_with = "newer")]
    newer_postgres: Option<String>,
}

impl Restoring {
    fn restore_store(
        &self,
        target: &Installation,
        config: &Config,
        directory: &Path,
        backup: &Manifest,
        unfinished: &mut Vec<String>,
    ) -> anyhow::Result<()> {
        ownership::create_data_directory(&target.data)?;

        let name = backup.name();
        let directory = directory
            .to_str()
            .context("the path of the backups is not UTF-8")?;
        let mut words = vec!["restore", "--name", &name];
        if let Some(newer) = &self.newer {
            words.extend(["--newer", newer]);
        }
        if let Some(url) = &self.newer_postgres {
            words.extend(["--newer-postgres", url]);
        }
        words.extend(["--", directory]);

        if perform(target, &operation(&words)?)? == Exit::DONE {
            return Ok(());
        }
        if restored::backup_of(&target.data) == Some(name) {
            unfinished.push("the store was restored without what is named as lost above".to_owned());
            return Ok(());
        }

        let mut advice = "remove the cause, and run this command again".to_owned();
        if config.store.postgres.is_some() {
            advice += ". A restore needs empty databases. If the databases have survived with their mail, restore \
                       nothing: start the server, and run `angarium domain publish DOMAIN`";
        }
        bail!("the store was not restored: {advice}")
    }
}

impl FirstSetup {
    pub(super) fn restore(&self, directory: &Path) -> anyhow::Result<ExitCode> {
        let backup = find_backup(directory, self.restoring.backup.as_deref())?;
        announce(directory, &backup)?;

        // The problems that leave the restore incomplete, but let the server run.
        let mut unfinished = Vec::new();

        self.restore_configuration(directory, &backup, &mut unfinished)?;
        let config = Sources::from(overrides(Path::new(INSTALLED))).read()?.config;
        let target = Installation::of(overrides(Path::new(INSTALLED)));
        if let Some(name) = &self.hostname {
            let hostname = &config.server.hostname;
            ensure!(
                parse_hostname(name)? == *hostname,
                "--hostname was not applied: restore the server as {hostname}, and rename it afterwards"
            );
        }

        let is_restored = is_restored(&config, &backup)?;
        let is_running = Client::connect(&target.data).is_ok();
        // Skip the search for the old server if this machine's own server is running behind an edge, because that server would answer.
        let would_answer_itself = is_running && edge::has_any(&target)?;
        if !self.publishing.mx && !would_answer_itself {
            self.refuse_live_server(&config)?;
        }
        ownership::share_configuration()?;
        require_files_and_addresses(&config)?;

        if is_restored {
            print(&format!(
                "backup {} was restored before, and the store is not changed\n",
                backup.name()
            ))?;
            if self.restoring.newer.is_some() || self.restoring.newer_postgres.is_some() {
                print(
                    "note: the newer store is read only while the store is restored, and was not read now\n",
                )?;
            }
        } else {
            self.restoring
                .restore_store(&target, &config, directory, &backup, &mut unfinished)?;
        }
        if !is_running {
            ownership::give_directory(&target.data)?;
            if let Err(error) = ownership::give_backups(directory) {
                eprintln!("angarium: warning: {error:#}; write the next backups into another directory");
            }
            require_master_key(&target)?;
        }

        if !self.no_start {
            if !is_running {
                proxy::check_mail_ports()?;
            }
            start_service()?;
        }
        if Client::connect(&target.data).is_err() {
            print(&format!(
                "\nnot checked: the server is not running, and DNS was not changed. Start it, and run this command again:\n\n    \
                 angarium serve --config {INSTALLED}\n"
            ))?;
            return report(&unfinished, "");
        }
        self.move_and_check(&target, &config, &mut unfinished)?;

        let taken = cell(&serde_json::to_value(Time::from(backup.at))?, &Value::Null);
        let success = format!(
            "\n{} runs on this machine with the mail of {taken}, and no check has failed. What was not checked is named above.\n\
             The backup does not have the job that takes backups: add it again.\n",
            config.server.hostname
        );
        report(&unfinished, &success)
    }

    /// Writes the configuration file of the backup. An existing file stays: the operator may have adapted that file to this machine.
    fn restore_configuration(
        &self,
        directory: &Path,
        backup: &Manifest,
        unfinished: &mut Vec<String>,
    ) -> anyhow::Result<()> {
        let file = Path::new(INSTALLED);
        let (saved, lack) = match BackupConfiguration::read(directory, backup) {
            Ok(Some(saved)) if is_of_installed_server(&saved.file) => (Some(saved.file), String::new()),
            Ok(Some(_)) => (
                None,
                "the configuration in this backup is not that of an installed server".to_owned(),
            ),
            Ok(None) => {
                let lack = "this backup has neither the configuration nor the values of `setting set`: it is of an earlier version, or was copied without the folder `configuration`";
                (None, lack.to_owned())
            }
            Err(error) => {
                unfinished.push(format!("the values of `setting set` are lost: {error}"));
                (None, error.to_string())
            }
        };

        if file.exists() {
            let note = match saved {
                Some(saved) if fs::read_to_string(file).is_ok_and(|text| text == saved) => String::new(),
                Some(_) => "; it differs from the configuration in the backup".to_owned(),
                None => format!("; {lack}"),
            };
            return Ok(print(&format!("{INSTALLED} exists and is not changed{note}\n"))?);
        }

        if let Some(saved) = saved {
            require_usual_data_directory(&saved, directory, backup)?;
            // The file is written before its other settings are checked, so that the operator can edit settings that do not suit this
            // machine.
            write_configuration(file, &saved)?;
            return Ok(print(&format!("done: write {INSTALLED} from the backup\n"))?);
        }
        let domain = self.domain.as_deref().with_context(|| {
            format!("{lack}: put your copy of the configuration at {INSTALLED}, or add --domain to write a new one")
        })?;
        print(&format!("note: {lack}\n"))?;
        self.write_first_configuration(parse_domain(domain)?.as_str(), false)?;
        Ok(())
    }

    fn refuse_live_server(&self, config: &Config) -> anyhow::Result<()> {
        let hostname = &config.server.hostname;
        let others = addresses::of_other_machines(config, &self.publishing.addresses()?).with_context(|| {
            format!("cannot look up {hostname}, to see whether the old server still runs; if it does not, add --mx")
        })?;

        if let Some(address) = others
            .into_iter()
            .find(|address| addresses::has_mail_server(*address))
        {
            bail!(
                "a mail server still answers as {hostname} at {address}, and this machine would take its mail. Stop that server, \
                 or add --mx to move the mail here. If {address} leads to this machine, name it with --address. \
                 To try a backup, use `angarium backup verify`"
            );
        }
        Ok(())
    }

    /// Points DNS to this machine, for the records that the old server had published, and then checks the domains.
    fn move_and_check(
        &self,
        target: &Installation,
        config: &Config,
        unfinished: &mut Vec<String>,
    ) -> anyhow::Result<()> {
        let secrets = publishing::wait_for(target, &["secret", "list"], |row| row["state"] != "pending")?;
        for row in &secrets {
            if row["state"] != "ok" {
                let [setting, reference, error] =
                    ["setting", "reference", "error"].map(|it| cell(&row[it], &Value::Null));
                unfinished.push(format!("the server cannot read {reference} ({setting}): {error}"));
            }
        }

        // All domains share the address records of the host name, so publishing one domain moves all domains.
        let domains = domains(target, config)?;
        let mut published = None;
        for domain in &domains {
            if is_published(target, config, domain)? {
                published = Some(domain.as_str());
                break;
            }
        }
        if let Some(domain) = published {
            if show(target, &self.publishing.command(domain))? == Exit::DONE {
                publishing::await_certificates(target, config, domain, &self.publishing.command(domain))?;
            } else {
                unfinished.push(format!("the DNS records of {domain} were not published"));
            }
        }

        self.check_domains(target, &domains, unfinished)?;
        if !edge::has_any(target)? {
            unfinished.extend(self.describe_old_addresses(config)?);
        }
        if config.bucket.url.is_some() {
            unfinished.extend(describe_bucket_problem(target)?);
        }
        Ok(())
    }

    /// Prints the check of the first domain, and of each other domain whose check fails.
    fn check_domains(
        &self,
        target: &Installation,
        domains: &[String],
        unfinished: &mut Vec<String>,
    ) -> anyhow::Result<()> {
        if domains.is_empty() {
            unfinished.push("the backup has no domain".to_owned());
        }

        for (index, domain) in domains.iter().enumerate().take(1 + MAX_CHECKED) {
            let mut words = vec!["domain", "check", domain];
            if let Some(probe) = self.sending.probe.as_deref() {
                words.extend(["--probe", probe]);
            }
            if index > 0 && succeeds(target, &operation(&words)?)? {
                continue;
            }
            if show(target, &words)? != Exit::DONE {
                unfinished.push(format!("the check of {domain} fails, as shown above"));
            }
        }

        if domains.len() > 1 + MAX_CHECKED {
            print("\nnot checked: the other domains; `angarium check routine` checks all\n")?;
        }
        Ok(())
    }

    /// Reports the addresses of other machines to which the host name still resolves. `domain check` cannot notice them while the old
    /// server runs, because both servers have the same TLS keys.
    fn describe_old_addresses(&self, config: &Config) -> anyhow::Result<Option<String>> {
        let hostname = &config.server.hostname;
        let others = match addresses::of_other_machines(config, &self.publishing.addresses()?) {
            Ok(others) if others.is_empty() => return Ok(None),
            Ok(others) => Vec::from_iter(others.iter().map(ToString::to_string)).join(", "),
            Err(error) => return Ok(Some(format!("cannot look up {hostname}: {error:#}"))),
        };
        Ok(Some(format!(
            "{hostname} still leads to {others}: give its A and AAAA records the addresses of this machine. \
             Behind NAT, name them with --address"
        )))
    }
}

/// Finds the backup with this name, or else the newest backup. Fails if it is unclear which backup is the newest, because the server
/// would start at once with the wrong mail.
fn find_backup(directory: &Path, name: Option<&str>) -> anyhow::Result<Manifest> {
    let (intact, damaged) = backup_choice::list(directory)?;
    for file in &damaged {
        eprintln!("angarium: warning: the backup {} is damaged", file.display());
    }

    if name.is_none()
        && let Some(newest) = NewestBackup::find(directory, &intact)?
    {
        match backup_choice::find_missing(directory, newest.backup)? {
            Some(missing @ MissingBackup::Newer(_)) => bail!(
                "{missing}: copy the backups again, or restore the backup before, {}, with --backup {}",
                backup_choice::describe_age(newest.backup, Clock::system().timestamp()),
                newest.backup.name()
            ),
            Some(missing) => eprintln!("angarium: warning: {missing}"),
            None => {}
        }

        if let Some(order) = newest.describe_order() {
            ensure!(newest.rival.is_none(), "{order}. Choose one with --backup");
            print(&format!("note: {order}\n"))?;
        }
        return Ok(newest.backup.clone());
    }

    let found = intact
        .into_iter()
        .find(|backup| name == Some(backup.name().as_str()));
    found.with_context(|| {
        format!(
            "{} has no intact backup {}",
            directory.display(),
            name.unwrap_or_default()
        )
    })
}

/// Says which backup is restored, of which server, and how old that backup is.
fn announce(directory: &Path, backup: &Manifest) -> anyhow::Result<()> {
    let hostname = restored::hostname_in(directory, backup);
    let server = hostname.map_or_else(String::new, |name| format!(" of {name}"));
    let age = backup_choice::describe_age(backup, Clock::system().timestamp());
    print(&format!(
        "Backup {}{server} was {age}. Mail that arrived later is not restored.\n\n",
        backup.name()
    ))?;

    let (all, _) = backup_choice::list(directory)?;
    for name in restored::other_hostnames(directory, &all, backup) {
        eprintln!(
            "angarium: warning: the directory also has backups of {name}; --backup chooses another backup"
        );
    }
    Ok(())
}

/// Whether the text of a configuration is that of an installed server.
///
/// False for the settings of a test server, or of a `backup --data DIR` that has never seen the file of its stopped server.
/// Errors in the text are reported when the file is read.
fn is_of_installed_server(text: &str) -> bool {
    let Ok(config) = config::parse(&[Source::file(INSTALLED, text)], Profile::Production) else {
        return true;
    };
    config.server.profile != Profile::Development && config.server.data.is_absolute()
}

/// Fails if the configuration in a backup names a data directory other than /var/lib/angarium.
///
/// The server's user can write backups. Root creates the data directory and gives it to that user, and runs the configuration's
/// programs as its owner. So only the operator may choose another directory, by installing the file by hand.
fn require_usual_data_directory(text: &str, directory: &Path, backup: &Manifest) -> anyhow::Result<()> {
    let cause = match config::parse(&[Source::file(INSTALLED, text)], Profile::Production) {
        Ok(config) if config.server.data == Path::new(INSTALLED_DATA) => return Ok(()),
        Ok(config) => format!(
            "keeps the data in {:?}, not in {INSTALLED_DATA}",
            config.server.data
        ),
        Err(_) => "has errors".to_owned(),
    };

    let saved = directory
        .join("configuration")
        .join(backup.name())
        .join("angarium.toml");
    bail!(
        "the configuration in the backup {cause}. Read {}, copy it to {INSTALLED} if you trust it, and run this command again",
        saved.display()
    )
}

/// Whether an earlier run has restored this backup. Fails if the data directory has another store.
fn is_restored(config: &Config, backup: &Manifest) -> anyhow::Result<bool> {
    let data = &config.server.data;
    ensure!(
        data.is_absolute(),
        "server.data in {INSTALLED} must be an absolute path"
    );

    let advice = match restored::backup_of(data) {
        Some(name) if name == backup.name() => return Ok(true),
        Some(name) => format!("To go on with that store, add --backup {name}. To replace it"),
        None if data.join("format").exists() => "To replace it".to_owned(),
        None => return Ok(false),
    };
    let database = if config.store.postgres.is_some() {
        " name an empty database in store.postgres,"
    } else {
        ""
    };
    bail!(
        "{} has a store that is not from backup {}. {advice}, stop the server, move that directory to {},{database} and run this command again",
        data.display(),
        backup.name(),
        old_directory(data).display()
    )
}

/// Names all files of the configuration that the server cannot read, and all configured addresses that this machine does not have.
fn require_files_and_addresses(config: &Config) -> anyhow::Result<()> {
    let mut missing = Vec::new();
    for (setting, file) in config.needed_files() {
        ownership::give_named_file(&file)?;
        let found = fs::metadata(&file).with_context(|| file.display().to_string());
        if let Err(error) = found.and_then(|_| check_readable(SERVICE_USER, &file)) {
            missing.push(format!("{setting}: {error:#}"));
        }
    }

    for (name, listener) in &config.listeners {
        for address in listener.bind.iter().filter(|it| !net::is_local(it.ip())) {
            missing.push(format!(
                "listeners.{name}.bind: this machine does not have {}",
                address.ip()
            ));
        }
    }
    if let Some(address) = config.cluster.bind.or(config.cluster.address)
        && !net::is_local(address.ip())
    {
        missing.push(format!(
            "cluster.address or cluster.bind: this machine does not have {}",
            address.ip()
        ));
    }
    for source in config.mail_sources() {
        for address in source.addresses.iter().filter(|it| !net::is_local(**it)) {
            missing.push(format!("sources: this machine does not have {address}"));
        }
    }
    if missing.is_empty() {
        return Ok(());
    }

    let mut advice = format!(
        "A backup has no secrets. Put the files back so that the user {SERVICE_USER} can read them, or change these settings in {INSTALLED}."
    );
    if let Some(SecretReference::File(key)) = &config.encryption.master_key
        && !key.exists()
    {
        advice += " If the master key is lost, write a new one there; you will need the recovery key.";
    }
    bail!(
        "the server needs what this machine lacks:\n\n    {}\n\n{advice} Then run this command again",
        missing.join("\n    ")
    )
}

/// Fails if the master key does not open the store. Otherwise the server would wait for the key forever, and `systemctl start` would
/// hang.
fn require_master_key(target: &Installation) -> anyhow::Result<()> {
    let status = ask(target, &operation(&["encryption", "status"])?)?.answer;
    ensure!(
        status.as_ref().is_none_or(|status| status["state"] != "locked"),
        "the mail is encrypted, and encryption.master_key in {INSTALLED} does not open it. Put the old master key there, \
         or keep a new one and run `angarium encryption recover` with the recovery key. Then run this command again"
    );
    Ok(())
}

/// Says why the running server cannot use its bucket. After restoring a records-only backup, the bucket has the only copy of old mail.
fn describe_bucket_problem(target: &Installation) -> anyhow::Result<Option<String>> {
    let end = ask(target, &operation(&["bucket", "status"])?)?;
    let status = end.answer.with_context(|| end.error.unwrap_or_default())?;
    let problem = status.get("problem").and_then(Value::as_str);
    Ok(problem.map(|problem| format!("the server cannot use its bucket: {problem}")))
}

/// The domains of the server, its default domain first.
fn domains(target: &Installation, config: &Config) -> anyhow::Result<Vec<String>> {
    let end = ask(target, &operation(&["domain", "list"])?)?;
    let Some(Value::Array(rows)) = end.answer else {
        bail!("cannot list the domains: {}", end.error.unwrap_or_default())
    };

    let mut domains = Vec::new();
    for name in rows.iter().filter_map(|row| row["domain"].as_str()) {
        domains.push(parse_domain(name)?);
    }
    domains.sort_by_key(|domain| domain != config.default_domain());
    Ok(domains.iter().map(|domain| domain.as_str().to_owned()).collect())
}

/// Whether the server manages the DNS records of a domain. The test is a dry run of `domain release`, which succeeds only for such a
/// domain.
fn is_published(target: &Installation, config: &Config, domain: &str) -> anyhow::Result<bool> {
    if config.dns_provider(domain).is_none() {
        return Ok(false);
    }
    succeeds(target, &operation(&["domain", "release", "--dry-run", domain])?)
}

fn report(unfinished: &[String], success: &str) -> anyhow::Result<ExitCode> {
    if unfinished.is_empty() {
        print(success)?;
        return Ok(ExitCode::SUCCESS);
    }

    eprintln!(
        "\nangarium: the restore is not finished:\n\n    {}\n\nRemove the causes, and run this command again.",
        unfinished.join("\n    ")
    );
    Ok(ExitCode::FAILURE)
}
