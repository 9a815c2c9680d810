//! `ledger send`: SMTP sessions and mailbox readers, each on a thread.

mod visits;

use std::{
    env,
    hash::{BuildHasher as _, RandomState},
    io::{self, Write as _},
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use clap::value_parser;
use nix::sys::signal::{SigSet, Signal};
use serde_json::json;
use time::{OffsetDateTime, format_description::well_known::Rfc2822};

use crate::{
    Account, Common,
    book::{Book, FORMAT},
    duration,
    letter::{Random, Run},
    lock,
    model::{Kind, Number, Record, User},
    reader::Reader,
    size,
    smtp::{Progress, Smtp},
    warn,
    wire::Server,
};

#[derive(clap::Args)]
pub(crate) struct Options {
    #[command(flatten)]
    common: Common,
    /// Where to send; the sessions are divided among several servers
    #[arg(long, value_name = "SERVER", value_delimiter = ',', required = true)]
    smtp: Vec<Server>,
    /// Also read, append, flag and expunge, on these servers in turn
    #[arg(long, value_name = "SERVER", value_delimiter = ',')]
    imap: Vec<Server>,
    /// Also retrieve and delete; together with --imap, in every fourth mailbox
    #[arg(long, value_name = "SERVER", value_delimiter = ',')]
    pop3: Vec<Server>,
    /// End when the book has so many accepted messages [default: at SIGTERM or SIGINT]
    #[arg(long)]
    messages: Option<u64>,
    /// Names the run, and decides sizes, recipients and contents [default: that of the book, or a random one]
    #[arg(long)]
    seed: Option<u64>,
    /// SMTP messages per second [default: no limit]
    #[arg(long, value_parser = value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// SMTP sessions; each server gets at least one
    #[arg(long, default_value_t = 8)]
    sessions: usize,
    /// Bounces count only if it is among the users; it gets no other mail [default: the first user]
    #[arg(long, value_name = "ADDRESS")]
    sender: Option<String>,
    /// Log in as the sender
    #[arg(long)]
    auth: bool,
    /// The mean of the sizes, which have a Pareto distribution
    #[arg(long, default_value = "4k", value_parser = size)]
    mean_size: u32,
    /// One message in 100,000 has this size
    #[arg(long, default_value = "50M", value_parser = size)]
    max_size: u32,
    /// One message in 500 has up to so many; nine in ten have one
    #[arg(long, default_value_t = 50, value_parser = value_parser!(u8).range(1..=64))]
    max_recipients: u8,
    /// Sessions for --imap and --pop3
    #[arg(long, default_value_t = 2, value_parser = value_parser!(u16).range(1..))]
    readers: u16,
    /// Of a reader, between two mailboxes
    #[arg(long, default_value = "200ms", value_parser = duration)]
    pause: Duration,
    /// The percentage of messages that readers delete
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u8).range(..=100))]
    delete: u8,
    /// How long a message stays after it was first read, so that faults can hit it
    #[arg(long, default_value = "10s", value_parser = duration)]
    hold: Duration,
    /// Fail if no message is accepted for so long
    #[arg(long, default_value = "10m", value_parser = duration)]
    give_up: Duration,
    /// Print the counts so often, as at the end
    #[arg(long, value_parser = duration)]
    progress: Option<Duration>,
}

/// Some servers allow no more in one session.
const MESSAGES_PER_SESSION: usize = 100;
const AFTER_FAULT: Duration = Duration::from_millis(100);
const TICK: Duration = Duration::from_millis(20);

static STOP: AtomicBool = AtomicBool::new(false);

struct Load<'a> {
    options: &'a Options,
    book: &'a Book,
    login: Option<&'a Account>,
    recipients: Vec<User>,
    /// When the next message is due.
    due: Mutex<Instant>,
    /// Changed only while the model is locked.
    under_way: AtomicU64,
    visits: AtomicU64,
    accepted_by: Vec<AtomicU64>,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let signals = SigSet::from_iter([Signal::SIGTERM, Signal::SIGINT]);
    signals.thread_block()?;
    thread::spawn(move || signals.wait().map(|_| STOP.store(true, SeqCst)));
    let accounts = options.common.accounts()?;
    let book = &open(options, &accounts)?;
    let login = accounts.iter().find(|account| account.address == book.run.sender);
    ensure!(
        login.is_some() || !options.auth,
        "--auth needs a sender that is among the users"
    );
    let mut readers = Reader::all(book, &accounts);
    readers.retain(|reader| accounts.len() == 1 || reader.account.address != book.run.sender);
    let load = &Load {
        options,
        book,
        login: login.filter(|_| options.auth),
        recipients: readers.iter().map(|reader| reader.user).collect(),
        due: Instant::now().into(),
        under_way: 0.into(),
        visits: 0.into(),
        accepted_by: options.smtp.iter().map(|_| 0.into()).collect(),
    };
    let reads = options.imap.len() + options.pop3.len() > 0;
    let result = thread::scope(|scope| {
        // A session stays with its server, so that one that hangs does not stop the others.
        let servers = options.smtp.iter().zip(&load.accepted_by).cycle();
        for (server, accepted) in servers.take(options.sessions.max(options.smtp.len())) {
            scope.spawn(move || load.sessions(server, accepted));
        }
        let share = readers.len().div_ceil(options.readers.into());
        for readers in readers.chunks_mut(share).filter(|_| reads) {
            scope.spawn(move || load.visits(readers));
        }
        let result = load.watch();
        STOP.store(true, SeqCst);
        result
    });
    book.sync();
    result.and(load.print())?;
    ensure!(!reads || load.visits.load(SeqCst) > 0, "no mailbox could be read");
    Ok(())
}

fn open(options: &Options, accounts: &[Account]) -> Result<Book> {
    let users: Vec<String> = accounts.iter().map(|account| account.address.clone()).collect();
    let new = Run {
        format: FORMAT,
        seed: options.seed.unwrap_or(RandomState::new().hash_one(0) >> 32),
        date: OffsetDateTime::now_utc().format(&Rfc2822)?,
        sender: options
            .sender
            .as_ref()
            .or(users.first())
            .context("no sender")?
            .clone(),
        users,
    };
    let path = &options.common.book;
    let book = Book::open(path, accounts, &new).with_context(|| format!("cannot use {}", path.display()))?;
    ensure!(
        options.seed.is_none_or(|seed| seed == book.run.seed),
        "the book has another seed"
    );
    ensure!(
        options.sender.is_none() || new.sender == book.run.sender,
        "the book has another sender"
    );
    book.with(|model| model.record(Record::Command(env::args().skip(1).collect())));
    Ok(book)
}

impl Load<'_> {
    /// Returns when the run is over.
    fn watch(&self) -> Result<()> {
        let (mut before, mut grown, mut printed) = (0, Instant::now(), Instant::now());
        loop {
            let accepted = self.book.with(|model| model.counts.accepted);
            if STOP.load(SeqCst) || self.options.messages.is_some_and(|goal| accepted >= goal) {
                return Ok(());
            }
            if accepted > before {
                (before, grown) = (accepted, Instant::now());
            }
            ensure!(
                grown.elapsed() < self.options.give_up,
                "no message was accepted for {:?}",
                self.options.give_up
            );
            if self
                .options
                .progress
                .is_some_and(|period| printed.elapsed() >= period)
            {
                printed = Instant::now();
                self.print()?;
            }
            thread::sleep(TICK);
        }
    }

    fn print(&self) -> Result<()> {
        let (counts, findings, stale) = self.book.with(|model| {
            let mut counts = model.counts;
            counts.no_reply -= self.under_way.load(SeqCst);
            let stale = model
                .findings
                .keys()
                .filter(|(.., kind)| *kind == Kind::Stale)
                .count();
            (counts, model.findings.len() - stale, stale)
        });
        let more = json!({"findings": findings, "stale": stale, "visits": self.visits, "accepted_by": self.accepted_by});
        Ok(writeln!(io::stdout(), "{}", crate::check::merge(counts, more))?)
    }

    /// Size and recipients of a message.
    fn plan(&self, number: Number) -> (u32, Vec<User>) {
        let &Options {
            mean_size,
            max_size,
            max_recipients,
            ..
        } = self.options;
        let mut random = Random::new(&[self.book.run.seed, number.into(), 1]);
        // With the shape 1.5, the mean is three times the minimum.
        let size = f64::from(mean_size) / 3.0 / (random.next() as f64 / u64::MAX as f64).powf(1.0 / 1.5);
        let size = if number % 100_000 == 999 {
            max_size
        } else {
            max_size.min(size as u32)
        };
        let count = match random.below(500) {
            0 => 1 + random.below(max_recipients.into()),
            1..50 => 2 + random.below(2),
            _ => 1,
        };
        let users = self
            .recipients
            .iter()
            .cycle()
            .skip(random.below(self.recipients.len()));
        (
            size,
            users
                .take(count.min(max_recipients.into()).min(self.recipients.len()))
                .copied()
                .collect(),
        )
    }

    /// Records a message, lets `transmit` send it, and records the outcome. `None` if no more are needed at present.
    fn submit<T>(
        &self,
        append_to: Option<User>,
        transmit: impl FnOnce(Number, &[User], &[u8], &mut Progress) -> Result<T>,
    ) -> Result<Option<T>> {
        let planned = self.book.with(|model| {
            let expected = model.counts.accepted + self.under_way.load(SeqCst);
            if STOP.load(SeqCst) || self.options.messages.is_some_and(|goal| expected >= goal) {
                return None;
            }
            self.under_way.fetch_add(1, SeqCst);
            let number = model.messages.len() as Number;
            let (size, users) = self.plan(number);
            model.record(match append_to {
                Some(user) => Record::Appending(number, size, user),
                None => Record::Sending(number, size, users.clone()),
            });
            Some((number, size, users))
        });
        let Some((number, size, users)) = planned else {
            return Ok(None);
        };
        let letter = self.book.run.letter(number, size);
        self.book.sync();
        let mut progress = Progress::default();
        let result = transmit(number, &users, &letter, &mut progress);
        self.book.with(|model| {
            model.record(Record::Reply(number, progress.outcome, progress.refused));
            self.under_way.fetch_sub(1, SeqCst);
        });
        result.map(Some)
    }

    fn sessions(&self, server: &Server, accepted: &AtomicU64) {
        while !STOP.load(SeqCst) {
            if let Err(error) = self.session(server, accepted) {
                warn(error.context(format!("SMTP {server}")));
                thread::sleep(AFTER_FAULT);
            }
        }
    }

    fn session(&self, server: &Server, accepted: &AtomicU64) -> Result<()> {
        let mut smtp = Smtp::open(&self.options.common.network, server, self.login)?;
        let Run {
            seed, sender, users, ..
        } = &self.book.run;
        for _ in (0..MESSAGES_PER_SESSION).take_while(|_| !STOP.load(SeqCst)) {
            if let Some(rate) = self.options.rate {
                let mut due = lock(&self.due);
                // Time that was lost in a fault is not made up for.
                *due = (*due + Duration::from_secs(1) / rate).max(Instant::now() - AFTER_FAULT);
                let until = *due;
                drop(due);
                rest(until);
            }
            let sent = self.submit(None, |number, recipients, letter, progress| {
                let addresses: Vec<&str> = recipients
                    .iter()
                    .filter_map(|&user| Some(users.get(usize::from(user))?.as_str()))
                    .collect();
                smtp.send(
                    sender,
                    &addresses,
                    letter,
                    &mut Random::new(&[*seed, number.into(), 2]),
                    progress,
                )
            })?;
            match sent {
                Some(()) => _ = accepted.fetch_add(1, SeqCst),
                None => thread::sleep(TICK),
            }
        }
        smtp.quit()
    }
}

/// Sleeps, but not beyond the end of the run.
fn rest(until: Instant) {
    while let Some(left) = until
        .checked_duration_since(Instant::now())
        .filter(|_| !STOP.load(SeqCst))
    {
        thread::sleep(left.min(AFTER_FAULT));
    }
}
