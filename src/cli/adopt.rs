//! `angarium adopt`, which migrates from another mail server: its options, its access to this machine, and its output. The migration
//! itself is in the crate `adoption`.

use std::{
    fs,
    os::unix::fs::MetadataExt as _,
    path::{self, Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use adoption::{
    Adoption, Containers, Machine, Outcome, PublishedPort, Rehearsal, RemoteServer, SiteOptions, Stage,
    Verdict,
};
use anyhow::{bail, ensure};
use config::Config;
use nix::unistd::{Uid, User};
use operation_schema::protocol::Progress;
use parking_lot::Mutex;
use serde_json::json;

use super::{
    password,
    printer::print,
    progress::ProgressLine,
    setup::{SERVICE_USER, start_service},
};
use crate::{
    boot::{Server, open_store},
    privileges,
    sources::{INSTALLED, Overrides, Sources},
};

/// The data directory that `adopt` writes into a new /etc/angarium/angarium.toml.
const INSTALLED_DATA: &str = "/var/lib/angarium";

#[derive(clap::Args)]
#[command(after_help = "\
Run it as root on the machine of Dovecot, and of Postfix or Exim. Without --copy and --switch it prints a plan and changes nothing.
--copy runs beside the old site, and can be repeated. After any failure, the same command does the rest.")]
pub(super) struct Adopt {
    #[command(flatten)]
    pub(super) overrides: Overrides,
    /// Make this server a copy of the old one, which keeps running
    #[arg(long)]
    copy: bool,
    /// Copy what is left, and take over the ports and the queue
    #[arg(long, conflicts_with = "copy")]
    switch: bool,
    /// Undo the switch: give the old site the new mail, flags and folders, the queue and the ports
    #[arg(long, conflicts_with_all = ["copy", "switch", "imap", "try_login"])]
    back: bool,
    /// Accept that this line of the plan is not possible; a * at the end stands for any text; may be repeated
    #[arg(long, value_name = "NAME")]
    waive: Vec<String>,
    /// The directory with main.cf (default: /etc/postfix)
    #[arg(long, value_name = "DIR")]
    postfix: Option<PathBuf>,
    /// Exim's configuration (default: its usual one, if the machine has Exim and no Postfix)
    #[arg(long, value_name = "FILE", conflicts_with_all = ["postfix", "opendkim", "map", "exec", "imap"])]
    exim: Option<PathBuf>,
    /// Exim's program (default: exim4 or exim)
    #[arg(long, value_name = "FILE", conflicts_with_all = ["postfix", "opendkim", "map", "exec", "imap"])]
    exim_program: Option<PathBuf>,
    /// Dovecot's configuration (default: /etc/dovecot/dovecot.conf)
    #[arg(long, value_name = "FILE")]
    dovecot: Option<PathBuf>,
    /// OpenDKIM's configuration (default: /etc/opendkim.conf)
    #[arg(long, value_name = "FILE")]
    opendkim: Option<PathBuf>,
    /// Read another map in place of one that cannot be listed, such as mysql:/etc/postfix/alias.cf=texthash:/root/alias
    #[arg(long, value_name = "MAP=MAP", value_parser = replacement)]
    map: Vec<(String, String)>,
    /// A CSV file of users, with the columns address and password or hash, and perhaps login and name
    #[arg(long, value_name = "FILE")]
    logins: Option<PathBuf>,
    /// SQL for the password of a user who may log in, with Dovecot's variables, if Dovecot's own way cannot be followed
    #[arg(long, value_name = "SQL", conflicts_with = "imap")]
    password_query: Option<String>,
    /// Log in as this user on each port of both sites; the password is asked for, or read from standard input
    #[arg(long, value_name = "NAME", conflicts_with = "imap")]
    try_login: Option<String>,
    /// Also take questions from this log of the old site, which may be compressed with gzip; may be repeated
    #[arg(long, value_name = "FILE", conflicts_with = "imap")]
    log: Vec<PathBuf>,
    /// The command that runs a program in the container, such as "docker exec -i mailserver"; {} stands for postfix, dovecot or rspamd
    #[arg(long, value_name = "COMMAND", requires = "publish", conflicts_with = "imap")]
    exec: Option<String>,
    /// The ports that the containers publish, such as 25,587,127.0.0.1:1143:143
    #[arg(long, value_name = "PORTS", requires = "exec", value_delimiter = ',')]
    publish: Vec<PublishedPort>,
    /// The command that stops the containers
    #[arg(long, value_name = "COMMAND", requires_all = ["exec", "start"], default_value = "docker compose stop")]
    stop: String,
    /// The command that starts them again if the switch fails
    #[arg(long, value_name = "COMMAND", requires_all = ["exec", "stop"], default_value = "docker compose start")]
    start: String,
    /// Copy from this IMAP server, instead of Postfix and Dovecot
    #[arg(long, value_name = "HOST", requires = "logins", conflicts_with_all = ["postfix", "dovecot", "opendkim", "map"])]
    imap: Option<String>,
    /// The port of the IMAP server (default: 993, or 143 if TLS is not implicit)
    #[arg(long, requires = "imap")]
    port: Option<u16>,
    /// How TLS begins on the connection to the IMAP server (default: implicit)
    #[arg(long, requires = "imap", value_parser = ["implicit", "starttls", "none"])]
    tls: Option<String>,
    /// Accept exactly this certificate (PEM) from the IMAP server, instead of one of a public authority
    #[arg(long, value_name = "FILE", requires = "imap")]
    certificate: Option<PathBuf>,
    /// Log in to the IMAP server as this administrator, whose password is asked for, or read from standard input
    #[arg(long, value_name = "NAME", requires = "imap")]
    master_user: Option<String>,
    /// Also copy calendars and contacts, from this CalDAV and CardDAV server
    #[arg(long, value_name = "URL", requires = "imap")]
    dav: Option<String>,
    /// How many accounts are copied at the same time
    #[arg(long, value_name = "NUMBER", default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..=32))]
    parallel: u8,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

fn replacement(text: &str) -> Result<(String, String), &'static str> {
    let (old, new) = text
        .rsplit_once('=')
        .ok_or("expected two maps with = between them")?;
    Ok((old.to_owned(), new.to_owned()))
}

impl Adopt {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        ensure!(
            cfg!(target_os = "linux"),
            "adopt works only on Linux; copy the mail with angarium import"
        );

        self.run_and_print().map_err(|error| {
            let text = format!("{error:#}");
            let harmless = printable(&text);
            if harmless == text {
                error
            } else {
                anyhow::Error::msg(harmless)
            }
        })
    }

    fn run_and_print(self) -> anyhow::Result<ExitCode> {
        let stage = match (self.copy, self.switch) {
            (true, _) => Stage::Copy,
            (_, true) => Stage::Switch,
            _ => Stage::Plan,
        };
        let machine = ThisMachine::of(&self.overrides)?;
        let options = self.site_options()?;
        let adoption = Adoption {
            stage,
            data: machine.data.clone(),
            config: machine.config.clone(),
            remote: self.remote()?,
            postfix: self.postfix,
            dovecot: self.dovecot,
            opendkim: self.opendkim,
            maps: self.map,
            logins: self.logins,
            waived: self.waive,
            parallel: self.parallel.into(),
        };

        let outcome = if self.back {
            adoption.go_back(&options, &machine)
        } else {
            adoption.run_with(&options, &machine)
        };
        machine.progress.lock().clear();
        let outcome = outcome?;
        if self.json {
            print(&format!(
                "{}\n",
                json!({"done": outcome.is_done, "summary": outcome.summary, "items": outcome.plan.json()})
            ))?;
        } else if self.back {
            print(&findings(
                &outcome,
                Verdict::Changed,
                "The way back is not complete.",
            ))?;
        } else {
            print(&in_words(&outcome, stage))?;
        }
        Ok(if outcome.is_done {
            ExitCode::SUCCESS
        } else {
            ExitCode::FAILURE
        })
    }

    fn site_options(&self) -> anyhow::Result<SiteOptions> {
        let mut options = SiteOptions::default();
        options.password_query.clone_from(&self.password_query);
        options.exim.clone_from(&self.exim);
        options.exim_program.clone_from(&self.exim_program);
        options.logs.clone_from(&self.log);
        if let Some(name) = &self.try_login {
            options.trial_login = Some((name.clone(), password::ask("password")?));
        }

        if let Some(exec) = &self.exec {
            let containers = options.containers.insert(Containers::default());
            containers.exec.clone_from(exec);
            containers.stop.clone_from(&self.stop);
            containers.start.clone_from(&self.start);
            containers.ports.clone_from(&self.publish);
        }
        Ok(options)
    }

    fn remote(&self) -> anyhow::Result<Option<RemoteServer>> {
        let Some(host) = self.imap.clone() else {
            return Ok(None);
        };
        // Refuse a URL: it might contain a password, which would then be recorded with the host name.
        ensure!(
            !host.contains(['/', '@']),
            "--imap: expected the name of a host, not a URL"
        );

        Ok(Some(RemoteServer {
            host,
            port: self.port,
            tls: self.tls.clone().unwrap_or_else(|| "implicit".to_owned()),
            certificate: self.certificate.as_ref().map(path::absolute).transpose()?,
            master: self
                .master_user
                .clone()
                .map(|name| password::ask("password").map(|password| (name, password)))
                .transpose()?,
            dav: self.dav.clone(),
        }))
    }
}

/// Replaces control characters by spaces. Errors quote the names of users' files and folders, which must not send escape sequences to
/// root's terminal.
fn printable(text: &str) -> String {
    text.replace(|character: char| character.is_control() && character != '\n', " ")
}

/// Formats the result of a stage as text. The plan lists every item; after a copy or a switch, unchanged items are only counted.
fn in_words(outcome: &Outcome, stage: Stage) -> String {
    const WILL_REFUSE: &str = "The switch will refuse.";
    match stage {
        Stage::Plan => {
            findings(outcome, Verdict::Kept, WILL_REFUSE)
                + "\nNothing was changed. Next: the same command with --copy.\n"
        }
        Stage::Copy => {
            findings(outcome, Verdict::Changed, WILL_REFUSE)
                + "\nThe old site runs as before. Repeat --copy as often as you like, then use --switch.\n"
        }
        Stage::Switch => findings(outcome, Verdict::Changed, "The switch is not complete."),
    }
}

/// Lists the items whose verdict is `least` or worse, then the completed steps. If some items are not possible, adds the sentence
/// `state` and the waivers that they need.
fn findings(outcome: &Outcome, least: Verdict, state: &str) -> String {
    let plan = &outcome.plan;
    let mut text = plan.text(least);
    for line in &outcome.summary {
        text += &format!("done: {}\n", printable(line));
    }
    if plan.count(Verdict::NotPossible) > 0 {
        text += &format!("\n{state}\n{}", plan.waivers_with_effects());
    }
    text
}

struct ThisMachine {
    config: Option<PathBuf>,
    data: PathBuf,
    /// The Unix user as whom the server runs or will run, if known.
    user: Option<User>,
    progress: Mutex<ProgressLine>,
}

impl ThisMachine {
    fn of(overrides: &Overrides) -> anyhow::Result<Self> {
        let sources = Sources::from(overrides.clone()).or_file(INSTALLED.as_ref());
        let named = std::env::var_os(config::CONFIG_FILE)
            .filter(|file| !file.is_empty())
            .map(PathBuf::from);
        let config = sources
            .overrides
            .config
            .clone()
            .or(named)
            .or_else(|| overrides.data.is_none().then(|| INSTALLED.into()));

        let data = match &config {
            Some(file) if overrides.data.is_none() && !file.exists() && file == Path::new(INSTALLED) => {
                INSTALLED_DATA.into()
            }
            Some(file) if overrides.data.is_none() && !file.exists() => {
                path::absolute(file.with_file_name("data"))?
            }
            _ => path::absolute(sources.data_directory())?,
        };
        let user = match fs::metadata(&data) {
            Ok(directory) => User::from_uid(Uid::from_raw(directory.uid()))?,
            Err(_) if data == Path::new(INSTALLED_DATA) => User::from_name(SERVICE_USER)?,
            Err(_) => None,
        };
        Ok(Self {
            config,
            data,
            user,
            progress: Mutex::default(),
        })
    }
}

impl Machine for ThisMachine {
    fn first_configuration(&self) -> String {
        let mut text = "# Written by \"angarium adopt\". \"angarium check config --explain\" lists all settings.\n\n[server]\n".to_owned();
        // A JSON string is also a valid TOML string.
        text += &format!("data = {}\n", json!(self.data.to_string_lossy()));
        if self.is_service() {
            // The systemd unit creates /run/angarium.
            text += "sendmail = \"/run/angarium/sendmail.sock\"\n";
        }
        text
    }

    fn can_server_read(&self, file: &Path) -> bool {
        let is_hidden = self.is_service()
            && ["/home", "/root", "/tmp", "/var/tmp"]
                .iter()
                .any(|hidden| file.starts_with(hidden));
        !is_hidden
            && self
                .user
                .as_ref()
                .is_none_or(|user| privileges::check_readable(&user.name, file).is_ok())
    }

    fn server_user(&self) -> Option<(u32, u32)> {
        self.user
            .as_ref()
            .map(|user| (user.uid.as_raw(), user.gid.as_raw()))
    }

    fn start_server(&self) -> anyhow::Result<()> {
        match &self.config {
            Some(_) if self.is_service() => start_service(),
            Some(file) => bail!(
                "no server is running; start it, and run this command again:\n    angarium serve --config {}",
                file.display()
            ),
            None => bail!("no server is running on {}", self.data.display()),
        }
    }

    fn is_service(&self) -> bool {
        self.config.as_deref() == Some(Path::new(INSTALLED)) && Path::new("/run/systemd/system").exists()
    }

    fn rehearse(&self, config: Config) -> anyhow::Result<Rehearsal> {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        let server = runtime.block_on(async {
            let (store, _) = open_store(&config, false)?;
            Server::start(config, store).await
        })?;
        Ok(Box::new(RunningRehearsal(Some((runtime, server)))))
    }

    fn say(&self, text: &str) {
        self.progress.lock().clear();
        eprintln!("{}", printable(text));
    }

    fn progress(&self, done: u64, total: Option<u64>) {
        self.progress.lock().show(&Progress {
            what: "messages".to_owned(),
            done,
            total,
        });
    }
}

struct RunningRehearsal(Option<(tokio::runtime::Runtime, Server)>);

impl Drop for RunningRehearsal {
    fn drop(&mut self) {
        if let Some((runtime, server)) = self.0.take() {
            // An error from stopping is ignored, because the files of the rehearsal server are deleted next in any case.
            drop(runtime.block_on(server.stop()));
            runtime.shutdown_timeout(Duration::from_secs(1));
        }
    }
}
