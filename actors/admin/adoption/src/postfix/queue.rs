//! Stops Postfix between two deliveries, and takes over its queue.
//!
//! `postfix stop` kills a delivery at any point. If Dovecot has the message by then and the queue does not say so, it would be
//! delivered twice. So the queue manager is first suspended with SIGSTOP: the ports stay open, no delivery begins, and those
//! that have begun end and are recorded. No file of the configuration is changed for this.

use std::{
    fs::{self, File},
    io::Write as _,
    path::{Path, PathBuf},
    thread::sleep,
    time::{Duration, SystemTime},
};

use anyhow::{Context as _, bail, ensure};
use rustix::process::Signal;
use serde::Deserialize;
use serde_json::json;

use super::Postfix;
use crate::{
    plan::Plan,
    processes::{self, Process, wait_until},
    program,
    server::{Failure, Server, request},
};

/// How long deliveries to slow servers are waited for.
const DELIVERY_TIME: Duration = Duration::from_secs(120);
/// How long a process needs to open the file of a message that it was told to deliver.
const SETTLING_TIME: Duration = Duration::from_millis(200);
/// It is in the report of a delivery to the queue manager, and in nothing else that this reads.
const REPORT_ATTRIBUTE: &[u8] = b"diag_type";
/// How often the queue manager runs again to have a notice of a failed delivery written.
const ROUNDS: usize = 10;
/// Recipients of one message here. An alias among them may have several.
const RECIPIENTS_AT_ONCE: usize = 200;
/// Messages that are deleted there at once, after they are durable here.
const DELETED_AT_ONCE: usize = 100;

/// What `postsuper` must know.
const QUEUE_PARAMETERS: [&str; 7] = [
    "compatibility_level",
    "myhostname",
    "mail_owner",
    "setgid_group",
    "queue_directory",
    "hash_queue_names",
    "hash_queue_depth",
];

/// A line of `postqueue -j`.
#[derive(Deserialize)]
struct Queued {
    queue_name: String,
    queue_id: String,
    arrival_time: u64,
    sender: String,
    /// Those that still wait.
    recipients: Vec<QueuedRecipient>,
}

#[derive(Deserialize)]
struct QueuedRecipient {
    address: String,
}

impl Postfix {
    fn queue_directory(&self, name: &str) -> PathBuf {
        let top = Path::new(self.get("queue_directory"));
        fs::canonicalize(top)
            .unwrap_or_else(|_| top.to_owned())
            .join(name)
    }

    fn master(&self) -> Option<Process> {
        Process::of_pid_file(&self.queue_directory("pid/master.pid"), "master")
    }

    /// Whether it is the one that the system starts.
    pub(crate) fn is_of_system(&self) -> bool {
        self.directory == Path::new(crate::USUAL_POSTFIX)
    }

    /// Its queue manager and its other processes.
    fn processes(&self) -> (Vec<Process>, Vec<Process>) {
        let children = self.master().map(Process::children).unwrap_or_default();
        let (managers, others): (Vec<_>, Vec<_>) =
            children.into_iter().partition(|(_, name)| name.ends_with("qmgr"));
        let without_names =
            |processes: Vec<(Process, String)>| processes.into_iter().map(|(process, _)| process).collect();
        (without_names(managers), without_names(others))
    }

    /// How many deliveries are under way while the queue manager is suspended.
    ///
    /// A process that has finished one keeps the file of the message open until the manager has read its report. It has
    /// marked the recipients in that file before, so the report itself is not needed.
    fn running_deliveries(&self) -> std::io::Result<usize> {
        let active = self.queue_directory("active");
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
    pub(crate) fn pause(&self) -> anyhow::Result<()> {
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
            if round == ROUNDS || !has_files(&self.queue_directory("bounce")) {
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

    /// It does what `postfix stop` does, without that script's second of sleep. The suspended manager must not wake up on its way out.
    pub(crate) fn stop(&self) -> anyhow::Result<()> {
        let Some(master) = self.master() else {
            return Ok(());
        };
        let (managers, others) = self.processes();

        // Suspended, it cannot replace the manager.
        master.signal(Signal::STOP);
        managers.iter().for_each(|manager| manager.signal(Signal::KILL));
        master.signal(Signal::TERM);
        master.signal(Signal::CONT);
        processes::end_all(&[&[master], others.as_slice()].concat(), Duration::from_secs(1))
    }

    /// Starts it, or lets it go on.
    pub(crate) fn reopen(&self) -> anyhow::Result<()> {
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

    fn queued(&self) -> anyhow::Result<Vec<Queued>> {
        let text = program::text(self.command("postqueue", &["-j"]))?;
        let mut queued = text
            .lines()
            .map(serde_json::from_str)
            .collect::<Result<Vec<Queued>, _>>()
            .context("postqueue -j has printed no JSON")?;
        queued.sort_by_key(|message| message.arrival_time);
        Ok(queued)
    }

    pub(super) fn plan_queue(&self, plan: &mut Plan) {
        // Postfix makes its queue at its first start.
        let queued = match self.queued() {
            Ok(queued) => queued,
            Err(_) if !self.queue_directory("incoming").exists() => Vec::new(),
            Err(why) => {
                plan.impossible("queue:waiting", format!("{why:#}"));
                return;
            }
        };
        let held = queued
            .iter()
            .filter(|message| message.queue_name == "hold")
            .count();
        plan.kept(
            "queue:waiting",
            format!(
                "{} messages wait now; the switch takes over what waits then",
                queued.len() - held
            ),
        );
        if held > 0 {
            plan.impossible(
                "queue:hold",
                format!("{held} messages are on hold, and would stay there; use postsuper -H or -d"),
            );
        }
    }

    /// Moves the messages of a stopped Postfix to the server, and returns how many they were.
    pub(crate) fn hand_over_queue(&self, server: &Server, plan: &mut Plan) -> anyhow::Result<usize> {
        ensure!(
            self.master().is_none(),
            "Postfix is running again; run this command again"
        );
        let mut queued = self.queued()?;
        queued.retain(|message| message.queue_name != "hold");

        let mut count = 0;
        for part in queued.chunks(DELETED_AT_ONCE) {
            let mut taken = String::new();
            for message in part {
                match self.hand_over(server, message) {
                    Ok(()) => {
                        taken += &format!("{}\n", message.queue_id);
                        count += usize::from(!message.recipients.is_empty());
                    }
                    Err(why) if matches!(why.downcast_ref(), Some(Failure::Gone(_))) => return Err(why),
                    Err(why) => {
                        plan.impossible(
                            format!("queue:{}", message.queue_id),
                            format!("it stays in Postfix's queue: {why:#}"),
                        );
                    }
                }
            }
            self.delete_queued(&taken)?;
        }
        Ok(count)
    }

    /// While Postfix is stopped, `postsuper` may not write to a `maillog_file`, and dies of that. So it gets settings without one.
    fn delete_queued(&self, ids: &str) -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let line = |name| format!("{name} = {}\n", self.get(name));
        let mut file = File::create(directory.path().join("main.cf"))?;
        file.write_all(QUEUE_PARAMETERS.map(line).concat().as_bytes())?;
        // Postfix waits for a file that has just been changed.
        file.set_modified(SystemTime::UNIX_EPOCH)?;

        let mut command = program::command("postsuper", [Path::new("-c"), directory.path()]);
        command.args(["-d", "-"]);
        program::bytes(command, ids.as_bytes()).map(drop)
    }

    fn hand_over(&self, server: &Server, message: &Queued) -> anyhow::Result<()> {
        let id = &message.queue_id;
        let notice = self.queue_directory("bounce").join(id);
        ensure!(
            !notice.exists(),
            "its sender has yet to be told of a failure; see {}",
            notice.display()
        );

        let from = if message.sender == "MAILER-DAEMON" || message.sender.is_empty() {
            "<>".to_owned()
        } else {
            self.queued_address(&message.sender)
        };
        let mut text = Vec::new();
        let stored = program::bytes(self.command("postcat", &["-b", "-h", "-q", id]), b"")?;
        // Postfix has not completed the header of what sendmail has left there.
        if message.queue_name == "maildrop"
            && !stored
                .split(|byte| *byte == b'\n')
                .take_while(|line| !line.is_empty())
                .any(|line| line.to_ascii_lowercase().starts_with(b"from:"))
        {
            text.extend(format!("From: {from}\r\n").bytes());
        }
        for line in stored
            .strip_suffix(b"\n")
            .unwrap_or(&stored)
            .split(|byte| *byte == b'\n')
        {
            text.extend_from_slice(line);
            text.extend_from_slice(b"\r\n");
        }

        for (number, recipients) in message.recipients.chunks(RECIPIENTS_AT_ONCE).enumerate() {
            let to = Vec::from_iter(
                recipients
                    .iter()
                    .map(|recipient| self.queued_address(&recipient.address)),
            );
            // Postfix uses a short id again.
            let fields = json!({"id": format!("{id}.{}.{number}", message.arrival_time), "from": from, "to": to, "size": text.len()});
            server.ask_with_input(&request("queue import", fields), &text, |_| Ok(()), &mut |_| {
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Other servers may mind the case of a local part.
    fn queued_address(&self, address: &str) -> String {
        match address.rsplit_once('@') {
            Some((_, domain)) if !self.local_domains.contains(&domain.to_lowercase()) => address.to_owned(),
            _ => self.address(address),
        }
    }
}

fn has_files(directory: &Path) -> bool {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.path())
        .any(|path| !path.is_dir() || has_files(&path))
}
