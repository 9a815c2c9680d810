//! Copies the mail of many accounts at a time, with the operation `mirror copy`.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Read as _, Write as _},
    net::Shutdown,
    os::unix::net::UnixStream,
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    thread,
};

use anyhow::{Context as _, anyhow};
use migration::mirror::{MirrorReport, MirrorRow, Relayed, SourceFacts};
use operation_schema::protocol::{Frame, Request};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use crate::{
    Machine,
    plan::Plan,
    program::{complaint, in_parallel},
    server::Server,
};

/// The name that stands for the public folders in places where an account has its address.
pub(crate) const PUBLIC: &str = "public";

/// The copy of one account, or of the public folders.
pub(crate) struct Job {
    pub(crate) request: Request,
    pub(crate) facts: SourceFacts,
    /// The program that speaks IMAP on its standard input and output, unless the server connects itself.
    pub(crate) session: Option<Command>,
}

pub(crate) struct MailCopy<'a> {
    server: &'a Server,
    machine: &'a dyn Machine,
    threads: usize,
    /// How many messages are expected, and how many were copied.
    pub(crate) expected: Option<u64>,
    copied: AtomicU64,
    /// The last result of each account, with the counts and notes of the earlier ones.
    pub(crate) reports: BTreeMap<String, MirrorReport>,
    /// Why the last copy of an account has failed.
    pub(crate) failures: BTreeMap<String, String>,
    /// The skipped folders, by account and name, that are really other files which Dovecot lists as folders. They have no mail, so they
    /// are no loss.
    pub(crate) false_folders: BTreeSet<(String, String)>,
}

impl<'a> MailCopy<'a> {
    pub(crate) const fn new(server: &'a Server, machine: &'a dyn Machine, threads: usize) -> Self {
        Self {
            server,
            machine,
            threads,
            expected: None,
            copied: AtomicU64::new(0),
            reports: BTreeMap::new(),
            failures: BTreeMap::new(),
            false_folders: BTreeSet::new(),
        }
    }

    /// Copies these accounts. An account that fails does not stop the others.
    pub(crate) fn run(
        &mut self,
        accounts: &[String],
        job: impl Fn(&str) -> anyhow::Result<Job> + Sync,
    ) -> anyhow::Result<()> {
        let results = in_parallel(accounts, self.threads, |account| self.copy(job(account)?));

        for (account, result) in accounts.iter().zip(results) {
            match result {
                Ok(report) => self.record(account, report),
                Err(why) if !self.server.is_running() => return Err(why),
                Err(why) => drop(self.failures.insert(account.clone(), format!("{why:#}"))),
            }
        }
        Ok(())
    }

    fn record(&mut self, account: &str, mut report: MirrorReport) {
        self.failures.remove(account);
        if let Some(mut earlier) = self.reports.remove(account) {
            report.copied += earlier.copied;
            report.bytes += earlier.bytes;
            report.changed += earlier.changed;
            report.expunged += earlier.expunged;
            earlier.notes.retain(|note| !report.notes.contains(note));
            report.notes.append(&mut earlier.notes);
        }
        self.reports.insert(account.to_owned(), report);
    }

    fn copy(&self, job: Job) -> anyhow::Result<MirrorReport> {
        let mut facts = serde_json::to_vec(&job.facts)?;
        facts.push(b'\n');
        let mut child = job.session.map(start).transpose()?;
        let mut commands = child.as_mut().and_then(|child| child.stdin.take());
        let responses = child.as_mut().and_then(|child| child.stdout.take());
        let errors = child.as_mut().and_then(|child| child.stderr.take());

        let mut counted = 0;
        let so_far = &mut counted;
        let mut show = move |frame| {
            match (frame, &mut commands) {
                (Frame::Progress(progress), _) => self.count(progress.done, so_far),
                (Frame::Part(part), Some(commands)) => {
                    let bytes = serde_json::from_value::<Relayed>(part)?
                        .bytes()
                        .ok_or(io::ErrorKind::InvalidData)?;
                    commands.write_all(&bytes)?;
                }
                _ => {}
            }
            Ok(())
        };

        let (answer, messages) = thread::scope(|scope| {
            let messages = scope.spawn(move || errors.map(first_messages).unwrap_or_default());
            let relay = |socket| {
                responses.map(|responses| scope.spawn(move || pass_on(responses, socket)));
                Ok(())
            };
            let answer = self.server.ask_with_input(&job.request, &facts, relay, &mut show);

            // Dropping this callback closes the input of Dovecot's program, which makes the program exit. A signal would not reach a
            // program in a container.
            drop(show);
            // After a failure the program may be in the middle of a message. It only reads, so nothing is lost with it.
            if let Some(child) = &mut child {
                let _ = kill_process(Pid::from_child(child), Signal::TERM);
                drop(child.wait());
            }
            (answer, messages.join().unwrap_or_default())
        });

        let report: MirrorReport = match answer {
            Err(_)
                if ["Error", "Fatal", "Panic"]
                    .iter()
                    .any(|word| String::from_utf8_lossy(&messages).contains(word)) =>
            {
                return Err(anyhow!("{}", complaint(&messages)));
            }
            answer => serde_json::from_value(answer?)?,
        };
        self.count(report.copied, &mut counted);
        Ok(report)
    }

    fn count(&self, done: u64, counted: &mut u64) {
        let more = done.saturating_sub(std::mem::replace(counted, done));
        if more > 0 {
            let all = self.copied.fetch_add(more, Relaxed) + more;
            self.machine
                .progress(all, self.expected.map(|expected| expected.max(all)));
        }
    }

    /// Adds the results of copying each account's mail to the plan.
    pub(crate) fn report_in(&self, plan: &mut Plan) {
        for (account, report) in &self.reports {
            let messages: u64 = report
                .folders
                .iter()
                .map(|folder| u64::from(folder.messages))
                .sum();
            if !report.folders.is_empty() {
                plan.kept(
                    format!("mail:{account}"),
                    format!(
                        "{messages} messages in {} folders, with their UIDs",
                        report.folders.len()
                    ),
                );
            }
            for note in &report.notes {
                plan.changed(format!("mail:{account}"), note);
            }
            for left in &report.left_out {
                let name = format!("mail:{account}/{}", left.what);
                if self.false_folders.contains(&(account.clone(), left.what.clone())) {
                    plan.changed(name, "Dovecot listed this file as a folder that could not be opened; it is no longer listed");
                } else {
                    plan.impossible(name, &left.why);
                }
            }
        }
        for (account, why) in &self.failures {
            plan.impossible(
                format!("{FAILED}{account}"),
                format!("its mail could not be copied: {why}"),
            );
        }
    }

    /// Records that the mail was really copied, and not only counted for a plan.
    pub(crate) fn confirm_in(&self, plan: &mut Plan) {
        for account in self.reports.keys() {
            plan.observe(format!("mail:{account}"));
        }
    }

    /// What was done, in words.
    pub(crate) fn summary(&self) -> String {
        let sum = |count: fn(&MirrorReport) -> u64| self.reports.values().map(count).sum::<u64>();
        format!(
            "copied {} messages ({} MiB), changed the flags of {}, expunged {}",
            sum(|report| report.copied),
            sum(|report| report.bytes).div_ceil(1 << 20),
            sum(|report| report.changed),
            sum(|report| report.expunged)
        )
    }
}

/// The name prefix of the plan's items that are about the mail of a whole account. A waiver with `*` does not cover them.
pub(crate) const FAILED: &str = "copy:";

/// Lists the accounts that were copied (mirrored) from the old server named `source`.
pub(crate) fn mirrors(server: &Server, source: &str) -> anyhow::Result<Vec<MirrorRow>> {
    let mut rows = all_mirrors(server)?;
    rows.retain(|row| row.source == source);
    Ok(rows)
}

pub(crate) fn all_mirrors(server: &Server) -> anyhow::Result<Vec<MirrorRow>> {
    Ok(serde_json::from_value(server.ask("mirror list", json!({}))?)?)
}

fn start(mut command: Command) -> anyhow::Result<Child> {
    let started = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn();
    started.with_context(|| format!("cannot run {}", command.get_program().display()))
}

/// Relays the responses of the old server's program to the socket. If the program ends first, the socket is closed, which ends the
/// operation.
fn pass_on(mut responses: impl io::Read, mut socket: UnixStream) {
    let mut buffer = vec![0; 64 << 10];
    let mut is_wanted = true;
    while let Ok(read @ 1..) = responses.read(&mut buffer) {
        is_wanted = is_wanted && socket.write_all(buffer.get(..read).unwrap_or_default()).is_ok();
    }
    drop(socket.shutdown(Shutdown::Write));
}

/// The beginning of a program's standard error. The rest is read and discarded, so that the program never blocks on it.
fn first_messages(mut stderr: impl io::Read) -> Vec<u8> {
    let mut text = Vec::new();
    drop(stderr.by_ref().take(64 << 10).read_to_end(&mut text));
    drop(io::copy(&mut stderr, &mut io::sink()));
    text
}
