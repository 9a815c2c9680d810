//! Exim, through its own test modes. Its configuration is a program, so nothing here interprets it.
//!
//! | question | mode | module |
//! |---|---|---|
//! | which options a router or transport has | `-bP` | `options` |
//! | what an option means for an address | `-be` | `expansion` |
//! | where an address goes, and which files that reads | `-bt` | `routing` |
//! | what a port accepts | `-bh` | `trial` |
//!
//! `candidates` guesses what to ask about. `addresses`, `replies`, `quotas`, `keys`, `routes`, `listeners`, `logins` and `policy`
//! add the answers to the plan. `control` stops Exim, and `queue` takes over what waits there.

mod addresses;
mod candidates;
mod control;
mod expansion;
mod keys;
mod listeners;
mod logins;
mod options;
mod policy;
mod queue;
mod quotas;
mod replies;
mod routes;
mod routing;
mod trial;

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Context as _;
use parking_lot::Mutex;

use self::{
    addresses::{Accounts, inboxes},
    options::Options,
    routing::is_store,
};
use crate::{
    SiteOptions,
    dovecot::User,
    history::{History, LogPlaces},
    mta::{KnownAddresses, Mta, Probe, Routed, TrialServers},
    opendkim::OpenDkim,
    plan::Plan,
    postfix::Postfix,
    program,
    server::Server,
};

/// The names of the program and of its unit: that of Debian, and that of other systems.
const PROGRAM_NAMES: [&str; 2] = ["exim4", "exim"];
/// Processes of Exim that answer questions at the same time. They mostly wait for DNS.
const THREADS: usize = 8;

pub(crate) struct Exim {
    program: PathBuf,
    /// The configuration file, if it is not the one that the program finds by itself.
    file: Option<PathBuf>,
    /// The data directory of the new server.
    data: PathBuf,
    options: Options,
    /// Exim's routers by name. The transports and the authenticators are kept in the same way.
    routers: BTreeMap<String, Options>,
    transports: BTreeMap<String, Options>,
    authenticators: BTreeMap<String, Options>,
    /// The configuration as Exim prints it, without comments and unused parts. It is only searched for words.
    printed: String,
    /// The addresses on which the daemon listened when its configuration was read. They are kept because the switch plans once more after
    /// it has closed the ports.
    sockets: Vec<SocketAddr>,
    default_domain: String,
    /// The address of each account, by the path of its INBOX. A router may deliver to that path as it would to any other file.
    inboxes: Mutex<BTreeMap<PathBuf, String>>,
}

impl Exim {
    /// The path of the Exim program on this machine, if it has one.
    pub(crate) fn installed() -> Option<PathBuf> {
        PROGRAM_NAMES.into_iter().find_map(program::find)
    }

    /// Reads Exim's configuration through its test modes. `realm` is the domain that Dovecot adds to logins.
    pub(crate) fn read(given: &SiteOptions, data: &Path, realm: Option<String>) -> anyhow::Result<Self> {
        let program = given.exim_program.clone().or_else(Self::installed);
        let program = program.context("the program of Exim was not found; give --exim-program FILE")?;
        let mut exim = Self {
            program: std::path::absolute(program)?,
            file: given.exim.as_ref().map(std::path::absolute).transpose()?,
            data: data.to_owned(),
            options: Options::default(),
            routers: BTreeMap::new(),
            transports: BTreeMap::new(),
            authenticators: BTreeMap::new(),
            printed: String::new(),
            sockets: Vec::new(),
            default_domain: String::new(),
            inboxes: Mutex::default(),
        };

        // Exim treats -C as a test, even if it names the usual file.
        let usual = program::text(program::command(
            &exim.program.to_string_lossy(),
            ["-bP", "configure_file"],
        ));
        exim.file
            .take_if(|file| usual.is_ok_and(|usual| Path::new(usual.trim()) == file));

        exim.options = Options::read(&exim.text(&["-bP"])?);
        exim.routers = Options::of_drivers(&exim.text(&["-bP", "routers"])?, "router");
        exim.transports = Options::of_drivers(&exim.text(&["-bP", "transports"])?, "transport");
        exim.authenticators = Options::of_drivers(&exim.text(&["-bP", "authenticators"])?, "authenticator");
        exim.printed = exim.text(&["-bP", "config"])?;
        exim.sockets = exim.listening_sockets();
        exim.default_domain = realm.unwrap_or_else(|| exim.options.get("qualify_recipient").to_lowercase());
        Ok(exim)
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = program::command::<&str>(&self.program.to_string_lossy(), []);
        if let Some(file) = &self.file {
            command.arg("-C").arg(file);
        }
        command.args(arguments);
        command
    }

    fn text(&self, arguments: &[&str]) -> anyhow::Result<String> {
        program::text(self.command(arguments))
    }

    fn spool(&self) -> &Path {
        Path::new(self.options.get("spool_directory"))
    }

    /// Whether a condition such as `ratelimit` is used anywhere.
    fn uses_condition(&self, name: &str) -> bool {
        self.printed.lines().any(|line| {
            let before_value = line.split_once('=').map_or("", |(before, _)| before);
            before_value.split([' ', '!']).any(|word| word == name)
        })
    }
}

impl Mta for Exim {
    fn name(&self) -> &'static str {
        "Exim"
    }

    fn service(&self) -> &str {
        let [of_debian, of_others] = PROGRAM_NAMES;
        if self.program.with_file_name(of_debian).exists() {
            of_debian
        } else {
            of_others
        }
    }

    fn hostname(&self) -> &str {
        self.options.get("primary_hostname")
    }

    fn default_domain(&self) -> &str {
        &self.default_domain
    }

    fn as_postfix(&self) -> Option<&Postfix> {
        None
    }

    fn plan(
        &self,
        plan: &mut Plan,
        users: &[User],
        _: Option<&OpenDkim>,
    ) -> anyhow::Result<(KnownAddresses, Vec<String>)> {
        *self.inboxes.lock() = inboxes(users);
        let accounts = Accounts::new(users);
        let domains = self.ask_domains(&accounts)?;
        let local = Vec::from_iter(domains.iter().filter(|domain| domain.is_local));
        let names = Vec::from_iter(local.iter().map(|domain| domain.name.clone()));

        let mut known = self.plan_addresses(plan, &local, &accounts);
        self.plan_idle_system_users(plan, &known, &accounts)?;
        self.plan_replies(plan, &local, &accounts);
        self.plan_quotas(plan, &local, &accounts)?;
        self.plan_keys(plan, &names);
        self.plan_listeners(plan, &names)?;
        self.plan_routes(plan, &domains, &accounts, &mut known)?;
        self.plan_policy(plan, &local, &accounts, &mut known)?;
        self.plan_queue(plan);
        Ok((known, names))
    }

    fn plan_logins(&self, plan: &mut Plan, users: &mut [User]) {
        self.plan_own_logins(plan, users);
    }

    fn excuse_unused_rules(&self, plan: &mut Plan, history: &History) {
        self.excuse_unused_routers(plan, history);
    }

    fn delivers_through_dovecot(&self) -> bool {
        let mut stores = self.transports.values().filter(|transport| is_store(transport));
        stores.any(|transport| transport.get("driver") != "appendfile")
    }

    fn route(&self, probes: &[Probe]) -> anyhow::Result<Vec<Routed>> {
        self.route_probes(probes)
    }

    fn qualify(&self, name: &str) -> String {
        if name.contains('@') {
            return name.to_lowercase();
        }
        format!("{name}@{}", self.options.get("qualify_recipient")).to_lowercase()
    }

    fn log_places(&self) -> anyhow::Result<LogPlaces> {
        let destination = |path: &str| match path.trim() {
            "" => self.spool().join("log/mainlog").display().to_string(),
            // A log file with a date in its name is found in the same way as a rotated log.
            path => path
                .replace("%s", "main")
                .replace("%D", "")
                .replace("%M", "")
                .trim_end_matches(['-', '.'])
                .to_owned(),
        };
        Ok(LogPlaces {
            destinations: self
                .options
                .get("log_file_path")
                .split(':')
                .map(destination)
                .collect(),
            ..LogPlaces::default()
        })
    }

    fn trial_servers(&self) -> anyhow::Result<TrialServers<'_>> {
        Ok(self.smtp_servers())
    }

    /// Does nothing, because no trial leaves a message in Exim's queue.
    fn delete_trials(&self) -> anyhow::Result<()> {
        Ok(())
    }

    fn is_running(&self) -> bool {
        !self.daemons().is_empty()
    }

    fn is_of_system(&self) -> bool {
        self.file.is_none()
    }

    fn pause(&self) -> anyhow::Result<()> {
        self.suspend_daemon()
    }

    fn stop(&self) -> anyhow::Result<()> {
        self.end_daemon()
    }

    fn reopen(&self) -> anyhow::Result<()> {
        self.start_or_resume()
    }

    fn hand_over_queue(&self, server: &Server, plan: &mut Plan) -> anyhow::Result<usize> {
        self.move_queue(server, plan)
    }

    fn delivers_while_stopped(&self) -> bool {
        true
    }

    fn sendmail(&self) -> Command {
        self.command(&["-bm"])
    }
}

/// The local part and the domain of an address.
fn parts(address: &str) -> (&str, &str) {
    address.rsplit_once('@').unwrap_or((address, ""))
}
