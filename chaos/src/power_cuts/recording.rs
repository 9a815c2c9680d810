//! The system calls of a server under strace, and the moments at which it acknowledged each message.
//!
//! The directory of a recording holds `trace`, written by strace, and `messages`: seed and data directory, then for each
//! message its account, the id with which it was accepted, and its unique id if it was deleted.

use std::{
    collections::BTreeMap,
    fmt, fs,
    ops::Range,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

use anyhow::{Context, bail, ensure};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::IndexedRandom as _};
use rustix::process::{Pid, Signal, kill_process};
use testkit::{Addresses, Home, Process, Shell, arguments, message_id};
use tokio::task::JoinSet;

use super::{
    disk::Disk,
    trace::{self, Call},
};
use crate::{
    SERVER,
    accounts::address,
    checks::UniqueId,
    message::{History, Outcome, TestMessage},
    run::{delete_first, send},
};

/// What strace records: calls that change files or say where the next write goes, and those that answer clients.
const CALLS: &str = "execve,openat,close,fcntl,lseek,read,readv,write,writev,pwrite64,sendto,ftruncate,fallocate,\
    fsync,fdatasync,mkdir,mkdirat,rename,renameat,renameat2,unlink,unlinkat,rmdir";

const ACCOUNTS: usize = 4;
/// Sessions that send at once, and the messages of each.
const SESSIONS: usize = 4;
const MESSAGES: usize = 10;
/// Messages that are deleted meanwhile.
const DELETIONS: usize = 5;
/// The changes of names with which the creation of a store begins. Among all others, cuts would seldom hit them.
const FIRST_CHANGES: usize = 16;

/// A message that was accepted: its number, its account, and the id that the server gave it.
type Sent = (u64, usize, String);

/// Records a server that starts on an empty directory, is killed, recovers, and is stopped.
pub(super) async fn record(program: &Path, home: &Home, seed: u64) -> anyhow::Result<()> {
    let history = Arc::new(History::default());
    let (mut sent, mut deleted) = (Vec::new(), BTreeMap::new());
    for end in [Signal::KILL, Signal::TERM] {
        let mut command = traced(program, &home.path().join("trace"));
        command.args([SERVER, "serve"]).args(arguments(home));
        let mut server = Process::start(command, home).await?;
        let mut shell = Shell::connect(&home.socket()).await?;
        if sent.is_empty() {
            add_accounts(&mut shell).await?;
            // One message by itself, from MAIL to its mailbox and out of it.
            sent.push(send_new(&server, &history, 0, seed).await?);
            deleted.extend([delete_first(&server).await?]);
        }
        let mut senders = JoinSet::new();
        for session in 0..SESSIONS {
            let (history, addresses) = (Arc::clone(&history), Addresses::clone(&server));
            senders.spawn(async move {
                let mut sent = Vec::new();
                for number in 0..MESSAGES {
                    sent.push(send_new(&addresses, &history, (session + number) % ACCOUNTS, seed).await?);
                }
                anyhow::Ok(sent)
            });
        }
        for _ in 0..DELETIONS {
            deleted.extend([delete_first(&server).await?]);
        }
        while let Some(session) = senders.join_next().await {
            sent.extend(session??);
        }
        // Writes tables, compacts them, and removes journals.
        shell.run("space reclaim").await?;
        // The parent of the server is strace; the lock of the store names the server.
        let pid = fs::read_to_string(home.data().join("lock"))?;
        kill_process(Pid::from_raw(pid.trim().parse()?).context("no process")?, end)?;
        server.ended().await?;
    }
    sent.sort();
    let mut messages = format!("{seed} {}\n", home.data().display());
    for (number, account, id) in &sent {
        let uid = deleted
            .get(number)
            .map_or_else(|| "-".to_owned(), UniqueId::to_string);
        messages += &format!("{account} {id} {uid}\n");
    }
    fs::write(home.path().join("messages"), messages)?;
    verify(home)
}

/// All writes of a recording must give the files that the server has left.
fn verify(home: &Home) -> anyhow::Result<()> {
    let recording = Recording::read(home.path())?;
    let copy = home.path().join("copy");
    recording.disk(recording.calls.len())?.write_all_to(&copy)?;
    let compared = Command::new("diff")
        .arg("-r")
        .args([home.data(), &copy])
        .output()?;
    let found = String::from_utf8_lossy(&compared.stdout);
    ensure!(
        compared.status.success(),
        "the recorded calls do not give the files that the server has left: {found}"
    );
    Ok(fs::remove_dir_all(copy)?)
}

/// The command line that runs a program under strace and adds its calls to a trace.
fn traced(program: &Path, trace: &Path) -> Command {
    let mut command = Command::new("strace");
    // Whole strings, in hexadecimal; for reads only the length.
    command
        .args(["-f", "--seccomp-bpf", "-qq", "-xx", "-s", "67108864"])
        .args([
            "-e",
            "raw=read,readv",
            "-e",
            &format!("trace={CALLS}"),
            "-A",
            "-o",
        ])
        .args([trace, program]);
    command
}

async fn add_accounts(shell: &mut Shell) -> anyhow::Result<()> {
    for account in 0..ACCOUNTS {
        shell.run(&format!("account add {}", address(account))).await?;
    }
    Ok(())
}

/// Sends another message, which must be accepted.
pub(super) async fn send_new(
    addresses: &Addresses,
    history: &History,
    account: usize,
    seed: u64,
) -> anyhow::Result<Sent> {
    let message = history.add(account, |number| message(number, seed));
    let reply = send(addresses, history, account, &message).await?;
    Ok((message.number, account, message_id(&reply)?.to_string()))
}

/// Messages of 1 to 256 KiB, so that a sync covers one page or many; the first is one of the long ones.
fn message(number: u64, seed: u64) -> TestMessage {
    let mut rng = StdRng::seed_from_u64(seed.wrapping_add(number));
    let least = 1 << (17 - number % 8);
    let length = rng.random_range(least..2 * least);
    TestMessage::of_length(number, length, &mut rng)
}

/// What was recorded. A moment in it is a number of calls that have returned.
pub(super) struct Recording {
    data: PathBuf,
    calls: Vec<Call>,
    /// The calls that changed names.
    changes: Vec<usize>,
    /// The moment from which the accounts exist.
    accounts: usize,
    /// From MAIL to the deletion of the first message.
    first: Range<usize>,
    promises: Vec<Acknowledgement>,
}

/// The moments from which a message is accepted, may be deleted, and is deleted.
struct Acknowledgement {
    message: TestMessage,
    account: usize,
    accepted: usize,
    deleted: Option<Range<usize>>,
}

impl Recording {
    /// Reads a recording.
    pub(super) fn read(directory: &Path) -> anyhow::Result<Self> {
        let read = |name| fs::read_to_string(directory.join(name)).with_context(|| format!("no {name}"));
        let calls = trace::parse(&read("trace")?)?;
        let messages = read("messages")?;
        let (head, lines) = messages.split_once('\n').context("no messages")?;
        let (seed, data) = head.split_once(' ').context("no data directory")?;
        let seed = seed.parse()?;
        let mut disk = Disk::new(Path::new(data));
        let mut answers = Vec::new();
        for call in &calls {
            if let Some(octets) = disk.apply(call)? {
                answers.push((call.begun, String::from_utf8_lossy(&octets.concat()).into_owned()));
            }
        }
        // The position of a reply.
        let find = |text: &str| {
            let found = answers.iter().position(|(_, answer)| answer.contains(text));
            found.with_context(|| format!("no answer has {text:?}"))
        };
        let moment = |answer: usize| answers.get(answer).map_or(0, |(begun, _)| *begun);
        let promise = |(number, line): (u64, &str)| {
            let [account, accepted, uid] = *line.split(' ').collect::<Vec<_>>() else {
                bail!("no message: {line:?}");
            };
            let deleted = match uid {
                "-" => None,
                uid => {
                    // After the list come the answers to RETR, DELE and QUIT.
                    let list = find(&format!("\n1 {uid}\r\n"))?;
                    let mut later = answers
                        .iter()
                        .skip(list + 1)
                        .filter(|(_, answer)| answer.starts_with("+OK"));
                    let (dele, quit) = (later.nth(1), later.next());
                    Some(dele.context("no DELE")?.0..quit.context("no QUIT")?.0)
                }
            };
            Ok(Acknowledgement {
                message: message(number, seed),
                account: account.parse()?,
                accepted: moment(find(accepted)?),
                deleted,
            })
        };
        let promises: Vec<Acknowledgement> = (1..)
            .zip(lines.lines())
            .map(promise)
            .collect::<anyhow::Result<_>>()?;
        let first = promises
            .first()
            .and_then(|first| first.deleted.clone())
            .context("no message")?;
        Ok(Self {
            data: data.into(),
            changes: disk.changes(),
            // Nobody connects before.
            accounts: moment(find("220 ")?),
            first: moment(find("250 2.1.0")?)..first.end,
            promises,
            calls,
        })
    }

    /// A random moment. Half of them are near a change of names or the first message.
    pub(super) fn draw(&self, rng: &mut StdRng) -> usize {
        let accepted = self.promises.choose(rng).map_or(0, |promise| promise.accepted);
        match rng.random_range(0..8) {
            // Just before or after the change.
            kind @ (0 | 1) => {
                let first = self.changes.get(..FIRST_CHANGES).filter(|_| kind == 0);
                let change = first.unwrap_or(&self.changes).choose(rng);
                change.map_or(0, |call| call - rng.random_range(0..2))
            }
            2 | 3 => rng.random_range(self.first.clone()),
            // All of the message is written and nothing is synced yet.
            4 | 5 => {
                let mut calls = self.calls.iter().take(accepted);
                calls.rposition(|call| call.name.ends_with("sync")).unwrap_or(0)
            }
            // The server begins to answer 250.
            6 => accepted,
            _ => rng.random_range(0..=self.calls.len()),
        }
    }

    /// The disk at a moment.
    pub(super) fn disk(&self, moment: usize) -> anyhow::Result<Disk> {
        let mut disk = Disk::new(&self.data);
        for call in self.calls.iter().take(moment) {
            disk.apply(call)?;
        }
        Ok(disk)
    }

    /// What had been answered at a moment, and how many accounts there are for certain.
    pub(super) fn answered(&self, moment: usize) -> (History, usize) {
        let history = History::default();
        for promise in &self.promises {
            let message = history.add(promise.account, |_| promise.message.clone());
            let outcome = match &promise.deleted {
                Some(deleted) if deleted.end <= moment => Outcome::Deleted,
                Some(deleted) if deleted.start <= moment => Outcome::Unknown,
                _ if promise.accepted <= moment => Outcome::Accepted,
                _ => Outcome::Unknown,
            };
            history.set(message.number, outcome);
        }
        (history, if self.accounts <= moment { ACCOUNTS } else { 0 })
    }

    /// Describes a moment.
    pub(super) fn describe(&self, moment: usize) -> String {
        let last = moment.checked_sub(1).and_then(|last| self.calls.get(last));
        let last = last.map_or("nothing", |call| &call.name);
        format!("after {moment} of {} calls, the last {last}", self.calls.len())
    }
}

impl fmt::Display for Recording {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} calls and {} messages recorded",
            self.calls.len(),
            self.promises.len()
        )
    }
}
