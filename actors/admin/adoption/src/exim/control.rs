//! Stops Exim between two deliveries.
//!
//! Exim has no process that controls the others: each connection and each delivery has its own, and a signal ends it at any
//! point. A message could then be stored and not acknowledged, or delivered and not recorded, and would arrive twice. So the
//! daemon is suspended with SIGSTOP, which leaves new clients waiting. A process that it has started is ended only while it
//! sleeps without a message, and all others are waited for.
//!
//! Programs of the machine can start Exim without the daemon, and it then delivers their mail itself. So the switch looks into
//! all mailboxes once more after it has taken over `sendmail`.

use std::{
    fs, net::SocketAddr, os::unix::fs::MetadataExt as _, path::PathBuf, thread::sleep, time::Duration,
};

use anyhow::{Context as _, ensure};
use rustix::process::Signal;

use super::Exim;
use crate::{
    journal::replace_file,
    mta::Mta as _,
    processes::{Process, wait_until},
    program, sockets, system,
};

/// How long deliveries to slow servers are waited for.
const DELIVERY_TIME: Duration = Duration::from_secs(120);
/// How long a process must sleep to count as idle.
const IDLE_TIME: Duration = Duration::from_millis(100);
/// How long the daemon may take to end, or to open its ports.
const DAEMON_TIME: Duration = Duration::from_secs(10);

/// The name of a file in the data directory. It holds the arguments of the daemon that a switch has ended, as JSON.
const SAVED_ARGUMENTS: &str = "adoption-exim.json";

impl Exim {
    /// The processes of this Exim. Each process of Exim works in the spool directory, which tells instances apart.
    fn processes(&self) -> Vec<Process> {
        let identity = |path: PathBuf| fs::metadata(path).ok().map(|it| (it.dev(), it.ino()));
        let Some(spool) = identity(self.spool().to_owned()) else {
            return Vec::new();
        };

        let is_exim = |process: &Process| {
            let program = fs::read_link(process.file("exe")).unwrap_or_default();
            program
                .file_name()
                .is_some_and(|name| name.to_string_lossy().contains("exim"))
        };
        Process::all()
            .filter(|process| identity(process.file("cwd")) == Some(spool) && is_exim(process))
            .collect()
    }

    /// The processes that listen on a port.
    pub(super) fn daemons(&self) -> Vec<Process> {
        let mut processes = self.processes();
        processes.retain(|process| is_of_daemon(*process) && !sockets::listening_of(*process).is_empty());
        processes
    }

    pub(super) fn listening_sockets(&self) -> Vec<SocketAddr> {
        let mut all = Vec::from_iter(self.daemons().into_iter().flat_map(sockets::listening_of));
        all.sort_unstable();
        all.dedup();
        all
    }

    pub(super) fn suspend_daemon(&self) -> anyhow::Result<()> {
        self.daemons()
            .iter()
            .for_each(|daemon| daemon.signal(Signal::STOP));
        self.wait_for_deliveries()
    }

    /// Returns when no process receives or delivers a message, and none is left that could begin with one by itself.
    pub(super) fn wait_for_deliveries(&self) -> anyhow::Result<()> {
        // Check twice: a process that has received a message starts another for the delivery, and a single check could miss both.
        let has_ended = wait_until(DELIVERY_TIME, || {
            self.end_idle_processes() == 0 && self.end_idle_processes() == 0
        });
        ensure!(
            has_ended,
            "Exim has not finished receiving or delivering a message in two minutes; exiwhat shows which. Try again when it has"
        );
        Ok(())
    }

    /// Ends the idle sessions and queue runners. Returns how many processes are still at work.
    fn end_idle_processes(&self) -> usize {
        let input = fs::canonicalize(self.spool()).unwrap_or_default().join("input");
        let mut processes = self.processes();
        processes.retain(|process| sockets::listening_of(*process).is_empty());

        let before = Vec::from_iter(processes.iter().map(|process| process.wakings_if_asleep()));
        sleep(IDLE_TIME);

        let mut working = 0;
        for (process, before) in processes.into_iter().zip(before) {
            if process.has_file_in(&input) {
                working += 1;
            } else if is_of_daemon(process) {
                // It is safe to kill an idle session, because a remote client sends again whatever was not acknowledged. A local
                // program would not.
                if before.is_some() && before == process.wakings_if_asleep() {
                    process.signal(Signal::KILL);
                }
                working += 1;
            }
        }
        working
    }

    pub(super) fn end_daemon(&self) -> anyhow::Result<()> {
        let daemons = self.daemons();
        if let Some(daemon) = daemons.first() {
            let arguments = Vec::from_iter(daemon.arguments().into_iter().skip(1));
            replace_file(
                &self.data.join(SAVED_ARGUMENTS),
                &serde_json::to_vec(&arguments)?,
                0o600,
                None,
            )?;
        }

        // End the daemon with SIGTERM, because after SIGKILL systemd could start it again.
        for daemon in daemons {
            daemon.signal(Signal::TERM);
            daemon.signal(Signal::CONT);
        }
        ensure!(
            wait_until(DAEMON_TIME, || !self.is_running()),
            "the daemon of Exim does not end"
        );
        self.wait_for_deliveries()
    }

    pub(super) fn start_or_resume(&self) -> anyhow::Result<()> {
        if self.is_running() {
            self.daemons()
                .iter()
                .for_each(|daemon| daemon.signal(Signal::CONT));
            return Ok(());
        }

        let command = if self.is_of_system() && system::has_systemd() {
            program::command("systemctl", ["restart", self.service()])
        } else {
            program::command(&self.program.to_string_lossy(), self.saved_arguments()?)
        };
        program::start_daemon(command)?;
        ensure!(
            wait_until(DAEMON_TIME, || self.is_running()),
            "Exim has not opened its ports; see its log"
        );
        Ok(())
    }

    /// The saved arguments for starting the daemon again, without any option for the foreground, with which it would never return.
    fn saved_arguments(&self) -> anyhow::Result<Vec<String>> {
        const ADVICE: &str = "it is not known how Exim was started; start it, and run this command again";
        let file = self.data.join(SAVED_ARGUMENTS);
        // The user of the server can write to this directory, and must not choose what root runs.
        ensure!(
            fs::symlink_metadata(&file).is_ok_and(|it| it.is_file() && it.uid() == 0),
            ADVICE
        );

        let arguments: Vec<String> = serde_json::from_slice(&fs::read(&file)?).context(ADVICE)?;
        Ok(arguments
            .into_iter()
            .map(|it| if it == "-bdf" { "-bd".to_owned() } else { it })
            .collect())
    }
}

/// Whether a process is a daemon or a queue runner, or was forked by one.
fn is_of_daemon(process: Process) -> bool {
    let is_mode = |argument: &String| argument.starts_with("-bd") || argument.starts_with("-q");
    process
        .arguments()
        .iter()
        .take_while(|argument| *argument != "--")
        .any(is_mode)
}
