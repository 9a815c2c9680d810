//! A benchmark of the CPU time and disk writes that storing one message takes, as the store grows.
//!
//! Writers accept messages of 4 KiB and append them to 20 mailboxes, as the server does. One line of results is printed for every
//! 100,000 messages. If the directory already has messages, the benchmark adds to them, so that a run can be stopped at any time:
//!
//! `cargo run --profile dist -p store --example growth -- --dir DIR --messages 5000000`
//!
//! The CPU time and the KiB written are the process's averages for one message, including all compactions so far. For each
//! keyspace, the last column shows the KiB that were written to its files for one message, and the total size of those files.
#![expect(clippy::unwrap_used, reason = "a benchmark that cannot go on ends")]

#[path = "../tests/engine/fixture.rs"]
#[expect(dead_code, reason = "the benchmark needs a part of what the tests need")]
mod fixture;

use std::{
    collections::HashMap,
    fs,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use message::{
    address::EmailAddress,
    id::{AccountId, CommandId, MailboxId},
};
use store::{
    command::{Command, CreateAccount, NewMailbox, Proposal},
    key::Keyspace,
    options::Options,
    record::state::Limits,
    store::Store,
};

use fixture::{NOW, TENANT, accept, add_account, append, blob, id, noise, propose};

const BODY_OCTETS: usize = 4096;
/// The size in bytes of the cached header fields that are stored with each message, for message lists.
const SUMMARY_OCTETS: usize = 1100;
const CONCURRENT_WRITERS: u64 = 50;
const MAILBOXES: u64 = 20;
/// How many messages are stored for each line of results, unless `--step` gives another number.
const MESSAGES_PER_RESULT_LINE: u64 = 100_000;

fn main() {
    let mut arguments = HashMap::new();
    let mut rest = std::env::args().skip(1);
    while let (Some(name), Some(value)) = (rest.next(), rest.next()) {
        arguments.insert(name, value);
    }
    let number = |name, default: u64| {
        arguments
            .get(name)
            .map_or(default, |value| value.parse().unwrap())
    };
    let dir = PathBuf::from(arguments.get("--dir").unwrap());
    let (messages, step) = (
        number("--messages", 1_000_000),
        number("--step", MESSAGES_PER_RESULT_LINE),
    );

    let start = Instant::now();
    let (store, report) = Store::open(&dir, Options::default()).unwrap();
    println!(
        "opened in {:?}, {} MiB of memory",
        start.elapsed(),
        resident_memory_bytes() >> 20
    );
    if report.created {
        add_account(&store);
        propose(&store, (1..MAILBOXES).map(build_create_account_proposal));
    }
    // Number the new messages from the store's count of commands on. Each earlier message took two commands, so no message has
    // such a number yet.
    let first = store.statistics().sequence;
    let next = AtomicU64::new(first);
    let (store, next) = (Arc::new(store), Arc::new(next));
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .build()
        .unwrap();
    let files = watch_file_sizes(dir.join("store/keyspaces"));
    println!(
        "| messages | per second | CPU ms | of it compaction | KiB written | memory MiB | disk MiB | tables |"
    );
    println!("|---|---|---|---|---|---|---|---|");
    let mut before = ResourceUsage::measure(&files);
    let mut done = first / 2;
    while done < messages {
        let (start, end) = (Instant::now(), next.load(Relaxed) + step);
        let writers: Vec<_> = (0..CONCURRENT_WRITERS)
            .map(|_| runtime.spawn(store_messages(Arc::clone(&store), Arc::clone(&next), end)))
            .collect();
        for writer in writers {
            runtime.block_on(writer).unwrap();
        }
        next.store(end, Relaxed);
        done += step;
        let after = ResourceUsage::measure(&files);
        let rate = step as f64 / start.elapsed().as_secs_f64();
        after.print_result_line(done, rate, &before, step, &store);
        before = after;
    }
    let start = Instant::now();
    store.close().unwrap();
    drop(store);
    println!("closed in {:?}", start.elapsed());
}

fn build_create_account_proposal(n: u64) -> Proposal {
    let create = CreateAccount {
        tenant: TENANT,
        account: AccountId::new(id(1, n)),
        address: EmailAddress::parse(format!("user{n}@example.org").as_bytes()).unwrap(),
        password: None,
        limits: Limits::default(),
        mailboxes: NewMailbox::first([0, 1, 2, 3, 4, 5].map(|k| MailboxId::new(id(2, 6 * n + k)))),
    };
    Proposal::new(
        CommandId::new(id(6, 100 + n)),
        NOW,
        Command::CreateAccount(create),
    )
}

/// The task of one concurrent writer: stores one message after another, until the shared counter `next` reaches `end`.
async fn store_messages(store: Arc<Store>, next: Arc<AtomicU64>, end: u64) {
    loop {
        let n = next.fetch_add(1, Relaxed);
        if n >= end {
            return;
        }
        let mut writer = store.blob_writer(TENANT, blob(n));
        writer.push(&generate_words(n, BODY_OCTETS)).await.unwrap();
        store.propose(accept(n, writer.seal())).await.unwrap();
        let mut append = append(n);
        if let Command::Append(append) = &mut append.command {
            // Choose the mailbox by a hash of the message's number, so that messages arrive in the mailboxes in no regular order.
            let mailbox = n.wrapping_mul(0x9e37_79b9_7f4a_7c15) % MAILBOXES;
            append.account = AccountId::new(id(1, mailbox));
            append.mailbox = MailboxId::new(id(2, 6 * mailbox));
            append.summary = Some(Bytes::from(generate_words(n, SUMMARY_OCTETS)));
        }
        store.propose(append).await.unwrap();
    }
}

/// Generates `length` bytes of random words. Some words are frequent, so that zstd compresses the text to half its size, like
/// real mail.
fn generate_words(n: u64, length: usize) -> Vec<u8> {
    let mut text = Vec::with_capacity(length + 16);
    for &[high, low] in noise(n, length / 2).as_chunks().0 {
        // Taking the smaller of two random numbers favours small numbers, which makes some words more frequent than others.
        let word = u64::from(high.min(low)) << 4 | u64::from(high & 15);
        let letters = word.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
        let letters = letters.iter().take(2 + (word as usize % 7));
        text.extend(letters.map(|letter| b'a' + letter % 26));
        text.push(b' ');
        if text.len() >= length {
            break;
        }
    }
    text.truncate(length);
    text
}

/// The CPU time that the benchmark process has used, and the bytes that it has written, since its start.
struct ResourceUsage {
    cpu: Duration,
    compaction: Duration,
    written: u64,
    /// For each keyspace, the bytes that were written to its files.
    files: Vec<u64>,
}

impl ResourceUsage {
    fn measure(files: &EngineFileSizes) -> Self {
        let threads = fs::read_dir("/proc/self/task").unwrap();
        let worker = threads.map(|thread| thread.unwrap().path()).find(|thread| {
            fs::read_to_string(thread.join("comm")).is_ok_and(|name| name.starts_with("fjall"))
        });
        let io = fs::read_to_string("/proc/self/io").unwrap();
        let written = io.lines().find_map(|line| line.strip_prefix("write_bytes: "));
        Self {
            cpu: cpu_time(Path::new("/proc/self")),
            compaction: worker.map_or(Duration::ZERO, |worker| cpu_time(&worker)),
            written: written.unwrap().parse().unwrap(),
            files: Keyspace::ALL.map(|space| bytes_written_to(files, space)).into(),
        }
    }

    fn print_result_line(&self, done: u64, rate: f64, before: &Self, messages: u64, store: &Store) {
        let each = |octets: u64| octets as f64 / 1024.0 / messages as f64;
        let millis = |time: Duration| time.as_secs_f64() * 1e3 / messages as f64;
        let disk = store.disk_use();
        let files = self
            .files
            .iter()
            .zip(&before.files)
            .map(|(after, before)| after - before);
        let spaces = disk.spaces.iter().zip(files).map(|(space, written)| {
            let name = space.space.name();
            format!("{name} {:.2}, {} MiB; ", each(written), space.octets >> 20)
        });
        println!(
            "| {done} | {rate:.0} | {:.3} | {:.3} | {:.1} | {} | {} | {}|",
            millis(self.cpu - before.cpu),
            millis(self.compaction.saturating_sub(before.compaction)),
            each(self.written - before.written),
            resident_memory_bytes() >> 20,
            disk.octets() >> 20,
            spaces.collect::<String>(),
        );
    }
}

/// For each file of the storage engine, the largest size seen so far, and whether the file has stopped growing.
type EngineFileSizes = Arc<Mutex<HashMap<PathBuf, (u64, bool)>>>;

/// Starts a thread that records the sizes of the storage engine's files in `dir`, until the process ends.
fn watch_file_sizes(dir: PathBuf) -> EngineFileSizes {
    let files = EngineFileSizes::default();
    let seen = Arc::clone(&files);
    std::thread::spawn(move || {
        loop {
            for (space, part) in (1..=Keyspace::ALL.len()).flat_map(|n| [(n, "tables"), (n, "blobs")]) {
                let Ok(list) = fs::read_dir(dir.join(space.to_string()).join(part)) else {
                    continue;
                };
                let mut seen = seen.lock().unwrap();
                for file in list.flatten() {
                    let (octets, is_final) = seen.entry(file.path()).or_default();
                    if !*is_final && let Ok(now) = file.metadata() {
                        *is_final = now.len() == *octets && now.len() > 0;
                        *octets = now.len();
                    }
                }
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    });
    files
}

/// The bytes that were written to the files of a keyspace, including files that have since been deleted.
fn bytes_written_to(files: &EngineFileSizes, space: Keyspace) -> u64 {
    let number = 1 + Keyspace::ALL.iter().position(|&other| other == space).unwrap();
    let files = files.lock().unwrap();
    let own = files.iter().filter(|(path, _)| {
        let keyspace = path.ancestors().nth(2).and_then(Path::file_name);
        keyspace.is_some_and(|name| name.to_str() == Some(&number.to_string()))
    });
    own.map(|(_, (octets, _))| octets).sum()
}

/// CPU time of a process or thread so far, in user and system mode.
fn cpu_time(entry: &Path) -> Duration {
    let stat = fs::read_to_string(entry.join("stat")).unwrap();
    // User and system time are fields 14 and 15 of `/proc/PID/stat`, in ticks of 10 ms; see proc(5). Splitting at the parenthesis
    // drops the first two fields, the process id and the name.
    let fields = stat.rsplit(')').next().unwrap().split_whitespace();
    let ticks = fields.skip(11).take(2).map(|ticks| ticks.parse::<u64>().unwrap());
    Duration::from_millis(ticks.sum::<u64>() * 10)
}

/// The resident memory of the process, in bytes.
fn resident_memory_bytes() -> u64 {
    let pages = fs::read_to_string("/proc/self/statm").unwrap();
    pages.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() * 4096
}
