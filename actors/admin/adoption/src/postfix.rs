//! Postfix, through `postconf`, `postmap` and `postqueue`.
//!
//! `addresses`, `senders`, `routes`, `listeners` and `settings` add to the plan. `routing` asks Postfix where it sends the mail
//! for an address, and `trial` asks its SMTP server. `control` stops Postfix, and `queue` takes over what waits there.

mod access;
mod address_list;
mod addresses;
mod control;
mod databases;
mod filters;
mod homes;
mod listeners;
mod maps;
mod pattern;
mod probe_instance;
mod queue;
mod routes;
mod routing;
mod senders;
mod settings;
mod trial;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::ensure;

pub(crate) use self::queue::import_saved;
use crate::{
    Containers,
    dovecot::User,
    history::LogPlaces,
    host::Host,
    mta::{KnownAddresses, Mta, Probe, Routed, TrialServers},
    opendkim::OpenDkim,
    plan::Plan,
    program,
    routing::{domain_of, local_of},
    server::Server,
};

pub(crate) struct Postfix {
    directory: PathBuf,
    host: Host,
    containers: Option<Containers>,
    /// All parameters, with variables replaced.
    values: BTreeMap<String, String>,
    /// Maps that are read in place of others, such as an export of an SQL table.
    replacements: BTreeMap<String, String>,
    /// The domain of logins that have none.
    default_domain: String,
    /// The domains in `mydestination`.
    local_domains: Vec<String>,
    /// The local domain that gets the machine's aliases and Unix users. The other local domains are treated as other names for it.
    home: String,
}

/// The accounts, logins and domains of the old site, which the parts of the Postfix plan share.
struct Site<'s> {
    accounts: BTreeSet<String>,
    /// The addresses by their logins, and by the further names in Dovecot's tables.
    logins: BTreeMap<String, &'s str>,
    /// The domains that become local domains of the new server.
    domains: BTreeSet<String>,
    known: KnownAddresses,
    /// Maps the local address of a Unix user to the address of that user's account, where the two differ.
    other_names: BTreeMap<String, String>,
}

impl Postfix {
    /// Reads Postfix's configuration. `realm` is the domain that Dovecot adds to logins.
    pub(crate) fn read(
        directory: &Path,
        host: Host,
        containers: Option<Containers>,
        replacements: &[(String, String)],
        realm: Option<String>,
    ) -> anyhow::Result<Self> {
        ensure!(
            host.exists(directory.join("main.cf")),
            "{} has no main.cf",
            directory.display()
        );
        let mut postfix = Self {
            directory: std::path::absolute(directory)?,
            host,
            containers,
            values: BTreeMap::new(),
            replacements: replacements.iter().cloned().collect(),
            default_domain: String::new(),
            local_domains: Vec::new(),
            home: String::new(),
        };
        postfix.values = postfix.parameters(&["-x"])?.into_iter().collect();

        postfix.local_domains = postfix.list("mydestination").unwrap_or_default();
        // An address literal such as `[::1]` is no domain.
        postfix.local_domains.retain(|domain| !domain.starts_with('['));
        let public = Vec::from_iter(
            postfix
                .local_domains
                .iter()
                .filter(|domain| !is_localhost(domain))
                .cloned(),
        );
        let hostname = postfix.get("myhostname").to_lowercase();
        let usual = [postfix.origin(), postfix.get("mydomain").to_lowercase()];
        let of_users = usual
            .iter()
            .find(|domain| public.contains(domain) && **domain != hostname)
            .or(public.iter().find(|domain| usual.contains(domain)));

        postfix.default_domain = realm
            .or(of_users.cloned())
            .unwrap_or_else(|| postfix.get("mydomain").to_lowercase());
        postfix.home = if public.contains(&postfix.default_domain) {
            postfix.default_domain.clone()
        } else {
            public.first().cloned().unwrap_or(hostname)
        };
        Ok(postfix)
    }

    fn command(&self, program: &str, arguments: &[&str]) -> Command {
        // Name the configuration directory in the environment, because Postfix's scripts call `postconf` without `-c`.
        let mut command = self
            .host
            .command_with(&[("MAIL_CONFIG", &self.directory)], program);
        command.arg("-c").arg(&self.directory).args(arguments);
        command
    }

    /// The names and values that `postconf` prints.
    fn parameters(&self, options: &[&str]) -> anyhow::Result<Vec<(String, String)>> {
        let text = program::text(self.command("postconf", options))?;
        let lines = text.lines().filter_map(|line| line.split_once(" ="));
        Ok(lines
            .map(|(name, value)| (name.to_owned(), value.trim().to_owned()))
            .collect())
    }

    /// A parameter; empty if there is none.
    fn get(&self, name: &str) -> &str {
        self.values.get(name).map_or("", String::as_str)
    }

    /// The path of Postfix's `sendmail`. The setting may be wrong, because hosting panels copy the `sendmail_path` of other
    /// distributions into `main.cf`.
    fn sendmail_program(&self) -> &str {
        let path = self.get("sendmail_path");
        if self.host.exists(path) { path } else { "sendmail" }
    }

    fn read_text(&self, path: &str) -> Result<String, String> {
        self.host.text(path).map_err(|error| format!("{error:#}"))
    }

    /// The domain of addresses that have none. On Debian, `myorigin` names a file that contains the domain.
    fn origin(&self) -> String {
        let origin = self.get("myorigin");
        let of_file = origin
            .starts_with('/')
            .then(|| self.host.text(origin).ok())
            .flatten();
        of_file.as_deref().unwrap_or(origin).trim().to_lowercase()
    }

    /// Normalises an address from a Postfix table: adds a missing domain, and replaces any of the machine's local domains by the main
    /// one.
    fn address(&self, written: &str) -> String {
        let written = written.trim_matches(['<', '>']).to_lowercase();
        let (local, domain) = written.rsplit_once('@').map_or_else(
            || (written.as_str(), self.origin()),
            |(local, domain)| (local, domain.to_owned()),
        );
        let domain = if self.local_domains.contains(&domain) {
            &self.home
        } else {
            &domain
        };
        format!("{local}@{domain}")
    }

    /// The addresses in the value of a map, each once.
    fn targets(&self, value: &str) -> Vec<String> {
        let mut seen = BTreeSet::new();
        address_list::targets_in(value)
            .iter()
            .map(|word| self.address(word))
            .filter(|address| seen.insert(address.clone()))
            .collect()
    }
}

impl Mta for Postfix {
    fn name(&self) -> &'static str {
        "Postfix"
    }

    fn service(&self) -> &'static str {
        "postfix"
    }

    fn hostname(&self) -> &str {
        self.get("myhostname")
    }

    fn default_domain(&self) -> &str {
        &self.default_domain
    }

    fn as_postfix(&self) -> Option<&Self> {
        Some(self)
    }

    fn plan(
        &self,
        plan: &mut Plan,
        users: &[User],
        dkim: Option<&OpenDkim>,
    ) -> anyhow::Result<(KnownAddresses, Vec<String>)> {
        let homes = self.homes()?;
        let accounts = BTreeSet::from_iter(users.iter().map(|user| user.address.clone()));
        let mut logins = BTreeMap::new();
        for user in users {
            logins.extend(
                user.login_names
                    .iter()
                    .map(|name| (name.clone(), user.address.as_str())),
            );
        }
        logins.extend(
            users
                .iter()
                .map(|user| (user.login.to_lowercase(), user.address.as_str())),
        );
        let mut site = Site {
            logins,
            domains: accounts
                .iter()
                .map(|address| domain_of(address).to_owned())
                .collect(),
            other_names: self.other_names(users, &homes),
            known: accounts.clone(),
            accounts,
        };

        self.plan_addresses(plan, &mut site, &homes);
        site.known.extend(self.rewritten_recipients());
        self.plan_rule_files(plan, &homes);
        self.plan_routes(plan, &mut site);
        let services = self.open_services(plan)?;
        self.plan_senders(plan, &site, &services);
        self.plan_listeners(plan, &services, dkim);
        self.plan_settings(plan)?;
        self.plan_signers(plan, &services, &site.domains);
        self.plan_queue(plan);
        Ok((site.known, site.domains.into_iter().collect()))
    }

    fn route(&self, probes: &[Probe]) -> anyhow::Result<Vec<Routed>> {
        self.route_probes(probes)
    }

    fn qualify(&self, name: &str) -> String {
        self.address(name)
    }

    fn local_names(&self, users: &[User]) -> anyhow::Result<BTreeMap<String, String>> {
        Ok(self.other_names(users, &self.homes()?))
    }

    fn log_places(&self) -> anyhow::Result<LogPlaces> {
        let mut ports = BTreeMap::<_, Vec<_>>::new();
        for service in self.open_services(&mut Plan::default())? {
            if let Some(address) = self.addresses_of(&service).first()
                && service.has_logins(self)
            {
                let of_name = ports
                    .entry(service.get(self, "syslog_name").to_owned())
                    .or_default();
                if !of_name.contains(&address.port()) {
                    of_name.push(address.port());
                }
            }
        }

        Ok(LogPlaces {
            host: self.host.clone(),
            destinations: vec![LogPlaces::first_or_syslog([self.get("maillog_file")])],
            ports,
        })
    }

    fn trial_servers(&self) -> anyhow::Result<TrialServers<'_>> {
        self.smtp_servers()
    }

    fn delete_trials(&self) -> anyhow::Result<()> {
        self.delete_held_trials()
    }

    fn is_running(&self) -> bool {
        self.master().is_some()
    }

    fn is_of_system(&self) -> bool {
        !self.host.is_container() && self.directory == Path::new(crate::USUAL_POSTFIX)
    }

    fn pause(&self) -> anyhow::Result<()> {
        self.suspend_deliveries()
    }

    fn check_pause(&self) -> anyhow::Result<()> {
        Ok(self.check_reports_are_visible()?)
    }

    fn stop(&self) -> anyhow::Result<()> {
        self.end_processes()
    }

    fn reopen(&self) -> anyhow::Result<()> {
        self.start_or_resume()
    }

    fn hand_over_queue(&self, server: &Server, plan: &mut Plan) -> anyhow::Result<usize> {
        self.move_queue(server, plan)
    }

    fn sendmail(&self) -> Command {
        self.host
            .command_with(&[("MAIL_CONFIG", &self.directory)], self.sendmail_program())
    }
}

fn is_localhost(domain: &str) -> bool {
    domain == "localhost" || domain.starts_with("localhost.")
}
