//! Stops Postfix between two deliveries.
//!
//! `postfix stop` kills a delivery at any point. If Dovecot has the message by then and the queue does not say so, it would be
//! delivered twice. So the queue manager is first suspended with SIGSTOP: the ports stay open, no delivery begins, and those
//! that have begun end and are recorded. No file of the configuration is changed for this.

use std::{
    collections::BTreeSet,
    ffi::OsString,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    thread::sleep,
    time::Duration,
};

use anyhow::{Context as _, bail};
use rustix::{fs::OFlags, io::Errno, process::Signal};

use super::Postfix;
use crate::{
    host::path_of,
    mta::Mta as _,
    processes::{self, Process, wait_until},
    program,
};

/// How long deliveries to slow servers are waited for.
const DELIVERY_TIME: Duration = Duration::from_secs(120);
/// How long a process needs to open the file of a message that it was told to deliver.
const SETTLING_TIME: Duration = Duration::from_millis(200);
/// An attribute name that occurs in a delivery's report to the queue manager, and in nothing else that the queue manager reads.
const REPORT_ATTRIBUTE: &[u8] = b"diag_type";
/// How often the queue manager is resumed to generate pending bounces.
const ROUNDS: usize = 10;

/// The directory of the queue. It can still be read when its container has stopped.
pub(crate) struct QueueDirectory(File);

impl QueueDirectory {
    /// The ids of all messages.
    pub(crate) fn messages(&self) -> io::Result<BTreeSet<OsString>> {
        self.files(&["maildrop", "incoming", "active", "deferred", "hold"])
    }

    fn files(&self, queues: &[&str]) -> io::Result<BTreeSet<OsString>> {
        let mut names = BTreeSet::new();
        let mut directories = Vec::from_iter(queues.iter().map(|queue| path_of(&self.0).join(queue)));
        while let Some(directory) = directories.pop() {
            for entry in fs::read_dir(directory)? {
                let entry = entry?;
                if entry.file_type()?.is_dir() {
                    directories.push(entry.path());
                } else {
                    names.insert(entry.file_name());
                }
            }
        }
        Ok(names)
    }
}

impl Postfix {
    pub(super) fn in_queue(&self, name: &str) -> PathBuf {
        Path::new(self.get("queue_directory")).join(name)
    }

    pub(crate) fn queue_directory(&self) -> io::Result<QueueDirectory> {
        Ok(QueueDirectory(
            self.host.open(self.get("queue_directory"), OFlags::DIRECTORY)?,
        ))
    }

    pub(super) fn master(&self) -> Option<Process> {
        self.host
            .process_of_file(&self.in_queue("pid/master.pid"), "master")
    }

    /// Postfix's queue manager, and its other processes.
    fn processes(&self) -> (Vec<Process>, Vec<Process>) {
        let children = self.master().map(Process::children).unwrap_or_default();
        let (managers, others): (Vec<_>, Vec<_>) =
            children.into_iter().partition(|(_, name)| name.ends_with("qmgr"));
        let without_names =
            |processes: Vec<(Process, String)>| processes.into_iter().map(|(process, _)| process).collect();
        (without_names(managers), without_names(others))
    }

    /// Fails if this process may not look at what the queue manager has yet to read, as under a restriction of `ptrace`.
    pub(super) fn check_reports_are_visible(&self) -> io::Result<()> {
        self.queue_directory()?;
        for manager in self.processes().0 {
            // A running manager may close a descriptor between its listing and the look at it.
            if let Err(error) = manager.unread_input()
                && Errno::from_io_error(&error) != Some(Errno::BADF)
            {
                return Err(error);
            }
        }
        Ok(())
    }

    /// How many deliveries are under way while the queue manager is suspended.
    ///
    /// A process that has finished one keeps the file of the message open until the manager has read its report. It has
    /// marked the recipients in that file before, so the report itself is not needed.
    fn running_deliveries(&self) -> std::io::Result<usize> {
        // Resolve the directory's path, so that it is spelled as in the file descriptors of Postfix's processes.
        let active = fs::read_link(path_of(&self.queue_directory()?.0))?.join("active");
        let (managers, others) = self.processes();

        let is_report = |input: &&Vec<u8>| {
            input
                .split(|byte| *byte == 0)
                .any(|word| word == REPORT_ATTRIBUTE)
        };
        let reports: std::io::Result<usize> = managers
            .iter()
            .map(|manager| Ok(manager.unread_input()?.iter().filter(is_report).count()))
            .sum();

        match others
            .iter()
            .filter(|process| process.has_file_in(&active))
            .count()
        {
            0 => Ok(0),
            begun => Ok(begun.saturating_sub(reports?)),
        }
    }

    /// Ends all deliveries and lets no more begin. Mail is still accepted.
    pub(super) fn suspend_deliveries(&self) -> anyhow::Result<()> {
        let is_idle = || self.running_deliveries().is_ok_and(|running| running == 0);
        let stays_idle = || {
            is_idle() && {
                sleep(SETTLING_TIME);
                is_idle()
            }
        };

        for round in 1..=ROUNDS {
            self.processes()
                .0
                .iter()
                .for_each(|manager| manager.signal(Signal::STOP));
            if !wait_until(DELIVERY_TIME, stays_idle) {
                self.running_deliveries().context(
                    "whether the deliveries of Postfix have ended cannot be seen; try again when its queue is empty",
                )?;
                bail!("a delivery of Postfix has not ended in two minutes; try again when it has");
            }
            if round == ROUNDS
                || self
                    .queue_directory()?
                    .files(&["bounce"])
                    .unwrap_or_default()
                    .is_empty()
            {
                break;
            }
            self.resume();
            sleep(SETTLING_TIME);
        }
        Ok(())
    }

    pub(crate) fn resume(&self) {
        self.processes()
            .0
            .iter()
            .for_each(|manager| manager.signal(Signal::CONT));
    }

    /// Ends Postfix's processes. This does what `postfix stop` does, without that script's second of sleep. The suspended manager must
    /// not wake up on its way out.
    pub(super) fn end_processes(&self) -> anyhow::Result<()> {
        let Some(master) = self.master() else {
            return Ok(());
        };

        // Suspend the master process, so that it cannot replace the queue manager, or start a process for a new connection.
        master.signal(Signal::STOP);
        let (managers, mut others) = self.processes();

        // A container would start Postfix again, so there it stays suspended until the container stops.
        if self.host.is_container() {
            others.retain(|process| !process.runs("postlogd"));
            return processes::end_all(&others, Duration::from_secs(1));
        }

        managers.iter().for_each(|manager| manager.signal(Signal::KILL));
        master.signal(Signal::TERM);
        master.signal(Signal::CONT);
        processes::end_all(&[&[master], others.as_slice()].concat(), Duration::from_secs(1))
    }

    /// Starts Postfix, or resumes it if it is suspended.
    pub(super) fn start_or_resume(&self) -> anyhow::Result<()> {
        let Some(master) = self.master() else {
            let has_unit = self.is_of_system() && crate::system::has_systemd();
            let start = if has_unit {
                program::command("systemctl", ["restart", "postfix"])
            } else {
                self.command("postfix", &["start"])
            };
            return program::start_daemon(start);
        };
        master.signal(Signal::CONT);
        self.resume();
        Ok(())
    }
}
