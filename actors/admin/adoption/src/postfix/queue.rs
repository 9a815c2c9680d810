//! Takes over the queue of Postfix. That of a container is first saved to files, because it cannot be read once the container stops.

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use serde::Deserialize;

use super::Postfix;
use crate::{
    journal::replace_file,
    mta::{Mta as _, OUTSIDER},
    plan::Plan,
    program,
    server::{Failure, Server},
    waiting::{Waiting, with_crlf},
};

/// The directory for the saved queue, within the data directory. Each of its files has a line of JSON with the envelope, and then the
/// message.
const SAVED: &str = "adoption-queue";
/// How many messages are deleted from Postfix's queue at once, after the new server has stored them durably.
const DELETED_AT_ONCE: usize = 100;

/// The parameters of `main.cf` that `postsuper` and `postqueue` need.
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
    /// The recipients that still wait for the message.
    recipients: Vec<QueuedRecipient>,
}

#[derive(Deserialize)]
struct QueuedRecipient {
    address: String,
}

impl Queued {
    /// Whether a rehearsal has put this message into the queue. `sender_bcc_maps` and `always_bcc` add recipients to such a message
    /// too.
    fn is_trial(&self) -> bool {
        self.queue_name == "hold"
            && self
                .recipients
                .iter()
                .any(|recipient| recipient.address == OUTSIDER)
    }
}

impl Postfix {
    fn queued(&self) -> anyhow::Result<Vec<Queued>> {
        let text = if self.host.is_container() {
            self.run_offline("postqueue", &["-j"], "")?
        } else {
            program::text(self.command("postqueue", &["-j"]))?
        };
        let mut queued = text
            .lines()
            .map(serde_json::from_str)
            .collect::<Result<Vec<Queued>, _>>()
            .context("postqueue -j has printed no JSON")?;
        queued.sort_by_key(|message| message.arrival_time);
        Ok(queued)
    }

    pub(super) fn plan_queue(&self, plan: &mut Plan) {
        // The queue may not exist yet, because Postfix creates it at its first start.
        let mut queued = match self.queued() {
            Ok(queued) => queued,
            Err(_) if !self.host.exists(self.in_queue("incoming")) => Vec::new(),
            Err(why) => {
                plan.impossible("queue:waiting", format!("{why:#}"));
                return;
            }
        };
        queued.retain(|message| !message.is_trial());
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
    pub(super) fn move_queue(&self, server: &Server, plan: &mut Plan) -> anyhow::Result<usize> {
        ensure!(
            !self.is_running(),
            "Postfix is running again; run this command again"
        );
        let mut queued = self.queued()?;
        queued.retain(|message| message.queue_name != "hold");

        let mut count = 0;
        for part in queued.chunks(DELETED_AT_ONCE) {
            let mut taken = String::new();
            for message in part {
                match self
                    .read_message(message)
                    .and_then(|waiting| Ok(waiting.import(server)?))
                {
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
            self.run_offline("postsuper", &["-d", "-"], &taken)?;
        }
        Ok(count)
    }

    /// Makes durable copies of the messages of a suspended Postfix. They replace those of an earlier attempt.
    pub(crate) fn save_queue(&self, data: &Path) -> anyhow::Result<()> {
        let directory = data.join(SAVED);
        if directory.exists() {
            fs::remove_dir_all(&directory)?;
        }
        DirBuilder::new().mode(0o755).create(&directory)?;
        File::open(data)?.sync_all()?;

        for (number, message) in self
            .queued()?
            .iter()
            .filter(|message| message.queue_name != "hold")
            .enumerate()
        {
            let waiting = self
                .read_message(message)
                .with_context(|| format!("cannot take over the message {}", message.queue_id))?;
            let content = [serde_json::to_vec(&waiting)?, waiting.text].join(&b'\n');
            replace_file(&directory.join(format!("{number:08}")), &content, 0o600, None)?;
        }
        Ok(())
    }

    /// Deletes the test messages from the hold queue, including those of an interrupted run.
    pub(super) fn delete_held_trials(&self) -> anyhow::Result<()> {
        let ids = String::from_iter(
            self.queued()?
                .iter()
                .filter(|message| message.is_trial())
                .map(|message| format!("{}\n", message.queue_id)),
        );
        self.run_offline("postsuper", &["-d", "-", "hold"], &ids)
            .map(drop)
    }

    /// Runs `postsuper` or `postqueue` while Postfix may be stopped. `maillog_file` is left out, or `postsuper` would fail.
    /// `postqueue` would wait for a suspended master; if `showq` has no socket of this name, it runs the program of this name.
    fn run_offline(&self, tool: &str, arguments: &[&str], input: &str) -> anyhow::Result<String> {
        let mut settings = QUEUE_PARAMETERS
            .map(|name| format!("{name} = {}\n", self.get(name)))
            .concat();
        settings += &format!(
            "daemon_directory = /\nshowq_service_name = .{}/showq\n",
            self.get("daemon_directory")
        );
        let scratch = self.host.scratch()?;
        scratch.write("main.cf", &settings)?;

        let mut command = self.host.command(tool, [Path::new("-c"), &scratch.path]);
        command.args(arguments);
        Ok(String::from_utf8_lossy(&program::bytes(command, input.as_bytes())?).into_owned())
    }

    fn read_message(&self, message: &Queued) -> anyhow::Result<Waiting> {
        let id = &message.queue_id;
        let notice = self.in_queue("bounce").join(id);
        ensure!(
            !self.host.exists(&notice),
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
        // Postfix has not yet completed the header of a message that `sendmail` has left in the `maildrop` queue.
        if message.queue_name == "maildrop"
            && !stored
                .split(|byte| *byte == b'\n')
                .take_while(|line| !line.is_empty())
                .any(|line| line.to_ascii_lowercase().starts_with(b"from:"))
        {
            text.extend(format!("From: {from}\r\n").bytes());
        }
        text.extend(with_crlf(&stored));

        Ok(Waiting {
            // Add the arrival time to the id, because Postfix reuses short queue ids.
            id: format!("{id}.{}", message.arrival_time),
            from,
            to: message
                .recipients
                .iter()
                .map(|recipient| self.queued_address(&recipient.address))
                .collect(),
            text,
        })
    }

    /// A recipient's address for the new queue. An outside address keeps its spelling, because other servers may mind the case of a
    /// local part.
    fn queued_address(&self, address: &str) -> String {
        match address.rsplit_once('@') {
            Some((_, domain)) if !self.local_domains.contains(&domain.to_lowercase()) => address.to_owned(),
            _ => self.address(address),
        }
    }
}

/// Moves the saved messages to the server, and returns how many they were.
pub(crate) fn import_saved(server: &Server, plan: &mut Plan) -> anyhow::Result<usize> {
    let mut count = 0;
    for file in saved_files(&server.data)? {
        let content = fs::read(&file)?;
        let mut parts = content.splitn(2, |byte| *byte == b'\n');
        let mut message: Waiting = serde_json::from_slice(parts.next().unwrap_or_default())
            .with_context(|| format!("{} is damaged", file.display()))?;
        message.text = parts.next().unwrap_or_default().to_vec();

        match message.import(server) {
            Ok(()) => {
                fs::remove_file(file)?;
                count += usize::from(!message.to.is_empty());
            }
            Err(Failure::Refused(error)) => {
                plan.impossible(
                    format!("queue:{}", message.id),
                    format!("it stays in {}: {error}", file.display()),
                );
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(count)
}

/// The files of the saved queue, the oldest first.
fn saved_files(data: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(data.join(SAVED))? {
        files.push(entry?.path());
    }
    files.sort();
    Ok(files)
}
