//! Any IMAP server, with a master user or a file of logins, and its calendars and contacts.
//!
//! That server keeps its ports, so the switch only ends the mirrors. The administrator then moves the names in DNS.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use anyhow::Context as _;
use migration::mirror::{SourceFacts, SourceNaming};
use serde_json::{Value, json};

use crate::{
    Adoption, Machine, Outcome, Stage,
    logins::{self, Login},
    mail::{self, Job, MailCopy, PUBLIC},
    plan::{Plan, Verdict, some_of},
    program::in_parallel,
    server::{Failure, Server, request, strings},
    step::{Password, Step},
    switch::has_obstacles,
    target::Target,
};

/// The IMAP server that is adopted.
pub struct RemoteServer {
    /// The server's name or IP address.
    pub host: String,
    /// The server's port, if it is not the usual one.
    pub port: Option<u16>,
    /// How TLS begins: `implicit`, `starttls` or `none`.
    pub tls: String,
    /// The only certificate that is accepted.
    pub certificate: Option<PathBuf>,
    /// The name and the password of an administrator who may log in as any user.
    pub master: Option<(String, String)>,
    /// The URL of the server's CalDAV and CardDAV service.
    pub dav: Option<String>,
}

/// The users of the `--logins` file, by address.
type Logins = BTreeMap<String, Login>;

impl RemoteServer {
    pub(crate) fn adopt(&self, adoption: &Adoption, machine: &dyn Machine) -> anyhow::Result<Outcome> {
        let rows = logins::read(
            adoption
                .logins
                .as_ref()
                .context("--imap needs --logins FILE with the addresses of the users")?,
        )?;
        let logins = Logins::from_iter(rows.into_iter().map(|row| (row.address.clone(), row)));
        let is_plan = adoption.stage == Stage::Plan;

        let mut plan = Plan::default();
        let mut target = if is_plan {
            Target::rehearsal(adoption, machine, &mut plan)?
        } else {
            Target::real(adoption, machine)?
        };
        let server = Server::at(&target.server.data);
        if !server.is_running() {
            machine.start_server()?;
        }
        // The other server often has another name after the switch, so any finished mirror of these accounts counts.
        let mirrors = mail::all_mirrors(&server)?;
        let is_finished = |address: &str| mirrors.iter().any(|row| row.finished && row.address == address);
        for login in logins.values().filter(|login| !is_finished(&login.address)) {
            self.plan_user(&mut plan, login);
        }
        // Withdraw nothing: this run may have another file with further users, and the accounts from the last file must stay.
        target.journal.keep_all();
        target.journal.make_steps(&server, &mut plan)?;

        machine.say(&format!(
            "{} {} accounts on {}",
            if is_plan { "looking at" } else { "copying" },
            logins.len(),
            self.host
        ));
        let mut copy = MailCopy::new(&server, machine, adoption.parallel);
        self.copy(&mut copy, &logins, is_plan)?;
        copy.report_in(&mut plan);

        if let Some(report) = copy.reports.values().max_by_key(|report| report.shared_folders) {
            plan_naming(&mut plan, &report.naming, report.shared_folders > 0);
        }
        if !is_plan {
            copy.confirm_in(&mut plan);
            target.configure(&mut plan)?;
        }
        plan.changed(
            "pop3",
            "IMAP does not tell the UIDLs, so POP3 clients download again what they have left on the server",
        );
        plan_unseen(&mut plan, &server, &logins)?;
        plan_read_marks(&mut plan, &copy);
        self.copy_collections(&mut plan, &server, &logins, adoption, &is_finished)?;

        let mut summary = Vec::from_iter((!is_plan).then(|| copy.summary()));
        let is_done = match adoption.stage {
            Stage::Plan => true,
            Stage::Copy => copy.failures.is_empty(),
            Stage::Switch => !has_obstacles(&mut plan, adoption),
        };
        if is_done && adoption.stage == Stage::Switch {
            server.ask("mirror finish", json!({"source": self.host}))?;
            summary.push(server.train_filters(&self.host)?);
            summary.push("users can work here now; add the old server's aliases, or their mail bounces; then point DNS here, and repeat this command to add mail that still arrives there".to_owned());
        }
        Ok(Outcome {
            plan,
            is_done,
            summary,
        })
    }

    fn plan_user(&self, plan: &mut Plan, login: &Login) {
        let address = login.address.clone();
        let item = plan.kept(format!("user:{address}"), "an account with its password");
        let Some((local, domain)) = address.rsplit_once('@') else {
            return plan.amend(
                item,
                Verdict::NotPossible,
                "it has no domain; add a column address to the file",
            );
        };
        if ![address.as_str(), local].contains(&login.login.to_lowercase().as_str()) {
            plan.amend(item, Verdict::Changed, &format!("it logs in as {address} now"));
        } else if !login.login.contains('@') {
            plan.set(item, &["auth", "default_domain"], domain);
        }

        plan.step(
            item,
            Step::Domain {
                domain: domain.to_owned(),
            },
        );
        plan.step(
            item,
            Step::Account {
                address: address.clone(),
                name: login.name.clone(),
            },
        );
        match login.password.clone() {
            Some(password) => plan.step(item, Step::Password { address, password }),
            None => plan.amend(
                item,
                Verdict::Changed,
                "the file has no password for it; use account invite, or a directory",
            ),
        }
    }

    fn copy(&self, copy: &mut MailCopy<'_>, logins: &Logins, is_plan: bool) -> anyhow::Result<()> {
        let job = |address: &str| self.job(logins.get(address).context("no such login")?, is_plan);
        copy.run(&Vec::from_iter(logins.keys().cloned()), job)?;

        // The user who sees most of the public folders reads them.
        let readers = copy
            .reports
            .iter()
            .filter(|(_, report)| report.public_folders > 0);
        let readers =
            Vec::from_iter(readers.map(|(address, report)| (address.clone(), report.public_folders)));
        let Some((widest, _)) = readers
            .iter()
            .rev()
            .max_by_key(|(_, folders)| *folders)
            .filter(|_| !is_plan)
        else {
            return Ok(());
        };
        copy.run(&[PUBLIC.to_owned()], |_| {
            let mut job = job(widest)?;
            job.request.request.insert("public".to_owned(), true.into());
            Ok(job)
        })?;
        // Copy the readers of shared folders again, to get their read marks.
        copy.run(
            &Vec::from_iter(readers.iter().map(|(address, _)| address.clone())),
            job,
        )
    }

    fn job(&self, login: &Login, is_plan: bool) -> anyhow::Result<Job> {
        let password = match (&self.master, &login.password) {
            (Some((_, password)), _) | (None, Some(Password::Clear(password))) => password.clone(),
            _ => anyhow::bail!("the file has no password for it; add one, or give --master-user"),
        };
        let fields = json!({
            "address": login.address,
            "source": self.host,
            "host": self.host,
            "port": self.port,
            "tls": self.tls,
            "certificate": self.certificate,
            "user": login.login,
            "master": self.master.as_ref().map(|(name, _)| name),
        });

        let mut request = request("mirror copy", fields);
        request.dry_run = is_plan;
        Ok(Job {
            request,
            facts: SourceFacts {
                password: Some(password),
                ..SourceFacts::default()
            },
            session: None,
        })
    }

    /// Copies the calendars and address books. Even a plan reads them into its throw-away server: that is the only way to know what is
    /// refused.
    fn copy_collections(
        &self,
        plan: &mut Plan,
        server: &Server,
        logins: &Logins,
        adoption: &Adoption,
        is_finished: &(dyn Fn(&str) -> bool + Sync),
    ) -> anyhow::Result<()> {
        let Some(url) = &self.dav else { return Ok(()) };
        // Skip the accounts whose mirror is finished. From then on, an item that is missing here was deleted by its user.
        let logins = Vec::from_iter(logins.values().filter(|login| !is_finished(&login.address)));
        let results = in_parallel(&logins, adoption.parallel, |login| {
            let Some(Password::Clear(password)) = &login.password else {
                return Err(Failure::Refused(
                    "CalDAV has no master user, and the file has no password".to_owned(),
                ));
            };
            let fields = json!({"address": login.address, "url": url, "user": login.login, "password": password, "private": true, "mirror": true});
            server.ask("collection import dav", fields)
        });

        for (login, result) in logins.iter().zip(results) {
            let name = format!("dav:{}", login.address);
            let report = match result {
                Ok(report) => report,
                Err(Failure::Refused(why)) => {
                    plan.impossible(name, why);
                    continue;
                }
                Err(why) => return Err(why.into()),
            };
            let items: u64 = ["imported", "already_there"]
                .iter()
                .filter_map(|count| report.get(count).and_then(Value::as_u64))
                .sum();
            let item = plan.changed(
                name,
                format!("{items} events, tasks and contacts; clients need the new URL"),
            );
            if let reasons @ [_, ..] = strings(report.get("reasons")).as_slice() {
                plan.amend(item, Verdict::NotPossible, &reasons.join("; "));
            }
        }
        Ok(())
    }
}

/// Reports what cannot be seen over IMAP, such as aliases. These losses need no waiver, because nothing tells whether the old server
/// has any of it.
fn plan_unseen(plan: &mut Plan, server: &Server, logins: &Logins) -> anyhow::Result<()> {
    plan.changed(
        "aliases",
        "NO alias, catch-all or forwarding is copied: once DNS points here, mail for any address but the accounts' own BOUNCES, until you use alias add and domain catch-all",
    );
    plan.changed(
        "rules",
        "users lose their filters, automatic replies and quotas, because IMAP does not show them; see sieve put and account limit",
    );

    let domains = logins.keys().filter_map(|address| address.rsplit_once('@'));
    let mut unsigned = Vec::new();
    for domain in BTreeSet::from_iter(domains.map(|(_, domain)| domain)) {
        let keys = server.look_up("domain key list", json!({"domain": domain}))?;
        if keys.as_ref().and_then(Value::as_array).is_none_or(Vec::is_empty) {
            unsigned.push(domain.to_owned());
        }
    }
    if !unsigned.is_empty() {
        let domains = some_of(unsigned);
        plan.changed(
            "dkim",
            format!("no DKIM key is copied, so mail from {domains} leaves unsigned, and may be refused as spam; use domain key import or domain key add"),
        );
    }
    Ok(())
}

/// IMAP does not tell whether each reader of a shared folder has their own `\Seen`.
fn plan_read_marks(plan: &mut Plan, copy: &MailCopy<'_>) {
    let readers = copy
        .reports
        .iter()
        .filter(|(address, report)| *address != PUBLIC && report.shared_folders > 0);
    let readers = Vec::from_iter(readers.map(|(address, _)| address.clone()));
    if !readers.is_empty() {
        let readers = some_of(readers);
        plan.changed(
            "shared:seen",
            format!("in the folders of others, {readers} see the owner's read marks (\\Seen), and change them by reading; on Cyrus, each reader had their own"),
        );
    }
}

/// Plans the settings for the names of folders. Without a shared folder, nothing shows how owners are named.
fn plan_naming(plan: &mut Plan, naming: &SourceNaming, has_shared: bool) {
    let item = plan.kept(
        "namespace",
        format!(
            "folders are written like {}Projects{}2025",
            naming.personal_prefix, naming.separator
        ),
    );

    // A server that writes names as this one does needs no configuration file.
    let usual = config::ImapConfig::default().naming();
    let differs =
        |prefix: &&String, own: &str| naming.separator != "/" || prefix.trim_end_matches('/') != own;
    let settings = [
        ("separator", Some(&naming.separator).filter(|it| *it != "/")),
        (
            "personal_prefix",
            Some(&naming.personal_prefix).filter(|it| !it.is_empty()),
        ),
        (
            "shared_prefix",
            naming
                .shared_prefix
                .as_ref()
                .filter(|it| differs(it, &usual.shared)),
        ),
        (
            "public_prefix",
            naming
                .public_prefix
                .as_ref()
                .filter(|it| differs(it, &usual.public)),
        ),
    ];
    for (key, value) in settings {
        if let Some(value) = value.filter(|value| !value.is_empty() || !naming.personal_prefix.is_empty()) {
            plan.set(item, &["imap", key], value.as_str());
        }
    }
    if has_shared {
        plan.set(item, &["imap", "short_owners"], naming.short_owners);
        plan.set(item, &["imap", "shared_inbox_level"], !naming.owner_is_inbox);
    }
}
