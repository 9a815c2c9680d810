//! The client side of `angarium adopt`. It runs as root on the old machine, asks the old programs what they have, and tells the
//! server over its socket. Nothing here runs in the server, and all of it blocks.
//!
//! 1. `postfix` or `exim`, `dovecot`, `opendkim` and `signers`, or `remote` for any IMAP server, fill a [`Plan`]: items for people, and for each the
//!    `step`s and `settings` that bring it about.
//! 2. The same steps are made on a throw-away server for a plan, and on the real one for a copy. So the plan has the real refusals,
//!    and the `rehearsal` asks that server and the old site the same questions. The `history` in the logs adds to them.
//! 3. `mail` has the server mirror the accounts, and `switch` moves the ports. `back` undoes that.
//!
//! Until the way back, no file of the old site is changed but the queue of Postfix, where a rehearsal holds and deletes its own
//! messages. Every part can be repeated after a crash: the server knows which mirrors are finished, and the `journal` which steps were
//! made.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod back;
mod containers;
mod database;
mod dovecot;
mod exim;
mod history;
mod host;
mod journal;
mod known;
mod logins;
mod mail;
mod mta;
mod opendkim;
mod plan;
mod postfix;
mod processes;
mod program;
mod rehearsal;
mod remote;
mod routing;
mod server;
mod settings;
mod side_effects;
mod signers;
mod site;
mod sockets;
mod step;
mod switch;
mod system;
mod target;
mod waiting;
mod whatif;

use std::{any::Any, path::Path, path::PathBuf};

use config::Config;

pub use self::{
    containers::{Containers, PublishedPort},
    plan::{Item, Plan, Verdict},
    remote::RemoteServer,
};

const USUAL_POSTFIX: &str = "/etc/postfix";
const USUAL_DOVECOT: &str = "/etc/dovecot/dovecot.conf";
const USUAL_OPENDKIM: [&str; 2] = ["/etc/opendkim.conf", "/etc/opendkim/opendkim.conf"];

/// How far a run goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Only say what would happen.
    Plan,
    /// Make this server a copy of the old one, which keeps running.
    Copy,
    /// Copy, and take the old one's place.
    Switch,
}

/// What is to be adopted, and by which server.
pub struct Adoption {
    /// How far this run goes.
    pub stage: Stage,
    /// The data directory of the server.
    pub data: PathBuf,
    /// The server's configuration file, which need not exist yet. `None` if it runs without one.
    pub config: Option<PathBuf>,
    /// The directory with `main.cf`, if not the usual one.
    pub postfix: Option<PathBuf>,
    /// `dovecot.conf`, if not the usual one.
    pub dovecot: Option<PathBuf>,
    /// `opendkim.conf`, if not the usual one.
    pub opendkim: Option<PathBuf>,
    /// Postfix lookup tables, each with the table to read in its place.
    pub maps: Vec<(String, String)>,
    /// A CSV file of users.
    pub logins: Option<PathBuf>,
    /// Any IMAP server, in place of Postfix and Dovecot.
    pub remote: Option<RemoteServer>,
    /// The names of the items that the administrator has waived: the switch goes ahead although they are not possible.
    pub waived: Vec<String>,
    /// How many accounts are copied at the same time.
    pub parallel: usize,
}

/// Further options for adopting a site of Dovecot with Postfix or Exim.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct SiteOptions {
    /// The containers of Postfix and Dovecot, if these do not run on the machine itself.
    pub containers: Option<Containers>,
    /// SQL with the variables of Dovecot that finds a user's password, in place of Dovecot's own password database.
    pub password_query: Option<String>,
    /// A login and its password, which are tried on each port of both sites.
    pub trial_login: Option<(String, String)>,
    /// The configuration file of Exim. With it, Exim is adopted even if the machine has Postfix too.
    pub exim: Option<PathBuf>,
    /// The program of Exim, if it is not `exim4` or `exim` in a usual place.
    pub exim_program: Option<PathBuf>,
    /// Logs of the old site on this machine, besides those that are found.
    pub logs: Vec<PathBuf>,
}

/// A throw-away server, which runs until this value is dropped.
pub type Rehearsal = Box<dyn Any>;

/// What adoption needs from the main program: starting servers, and telling the administrator.
pub trait Machine: Sync {
    /// The text of a new configuration file.
    fn first_configuration(&self) -> String;
    /// Whether the user of the server may read a file.
    fn can_server_read(&self, file: &Path) -> bool;
    /// The ids of the server's user and of its group, if they are not those of this process.
    fn server_user(&self) -> Option<(u32, u32)>;
    /// Starts the server, and returns when it is ready.
    ///
    /// # Errors
    /// Fails if the server cannot be started from here, so that the administrator must start it.
    fn start_server(&self) -> anyhow::Result<()>;
    /// Whether the server is the service `angarium` of systemd.
    fn is_service(&self) -> bool {
        false
    }
    /// Starts a throw-away server.
    ///
    /// # Errors
    /// Fails if the throw-away server does not start.
    fn rehearse(&self, config: Config) -> anyhow::Result<Rehearsal>;
    /// Tells the administrator what is being done.
    fn say(&self, text: &str);
    /// Shows how many messages were copied, and of how many.
    fn progress(&self, done: u64, total: Option<u64>);
}

/// The result of a run.
pub struct Outcome {
    /// The plan, including what the copy of the mail has found, if there was a copy.
    pub plan: Plan,
    /// Whether the requested stage (plan, copy or switch) was completed. A switch is refused while the plan has an item that is not
    /// possible.
    pub is_done: bool,
    /// What was done, a line for each thing.
    pub summary: Vec<String>,
}

impl Adoption {
    /// Runs the adoption up to its stage.
    ///
    /// # Errors
    /// Fails when the old site cannot be read, or the server cannot be reached. Calling it again continues the work.
    pub fn run(&self, machine: &dyn Machine) -> anyhow::Result<Outcome> {
        self.run_with(&SiteOptions::default(), machine)
    }

    /// Like [`run`](Self::run), with further options for the old site.
    ///
    /// # Errors
    /// Fails in the same cases as [`run`](Self::run).
    pub fn run_with(&self, options: &SiteOptions, machine: &dyn Machine) -> anyhow::Result<Outcome> {
        let mut outcome = match &self.remote {
            Some(remote) => remote.adopt(self, machine)?,
            None => site::adopt(self, options, machine)?,
        };
        outcome.plan.waive(&self.waived);
        Ok(outcome)
    }

    /// Undoes a switch: the old site gets what users have done since, and its ports. [`stage`](Self::stage) is ignored.
    ///
    /// # Errors
    /// Fails when the site was not switched, runs in containers, or cannot be reached. Calling it again continues the work.
    pub fn go_back(&self, options: &SiteOptions, machine: &dyn Machine) -> anyhow::Result<Outcome> {
        let mut outcome = back::run(self, options, machine)?;
        outcome.plan.waive(&self.waived);
        Ok(outcome)
    }
}
