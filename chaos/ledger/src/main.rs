//! Sends mail to any server and accounts for every message. README.md has the rules.

mod book;
mod check;
mod imap;
mod letter;
mod model;
mod pop3;
mod proxy;
mod reader;
mod rules;
mod send;
mod smtp;
mod wire;

use std::{
    fmt::Display,
    fs,
    path::PathBuf,
    process::{self, ExitCode},
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use clap::Parser;

/// Sends mail to any server and accounts for every message
///
/// A SERVER is HOST:PORT, starttls://HOST:PORT or tls://HOST:PORT.
/// Exit code: 0 all is well, 1 `check` has findings, 2 the work could not be done.
#[derive(Parser)]
#[command(version)]
enum Command {
    /// Send, read, flag and delete mail, and write every request and reply into a book
    Send(send::Options),
    /// Compare the mailboxes with a book
    Check(check::Options),
    /// Relay SMTP and lose some accepted messages, to show that `check` finds them
    Proxy(proxy::Options),
}

/// The options of both `send` and `check`.
#[derive(clap::Args)]
struct Common {
    /// The record of the run
    #[arg(long, value_name = "FILE")]
    book: PathBuf,
    /// One account a line: address, password, and the login name if it is not the address
    #[arg(long, value_name = "FILE")]
    users: PathBuf,
    #[command(flatten)]
    network: wire::Network,
}

struct Account {
    address: String,
    password: String,
    login: String,
}

impl Common {
    fn accounts(&self) -> Result<Vec<Account>> {
        let name = self.users.display();
        let text = fs::read_to_string(&self.users).with_context(|| format!("cannot read {name}"))?;
        let mut accounts: Vec<Account> = Vec::new();
        for line in text.lines().filter(|line| !line.trim().is_empty()) {
            let [address, password, login] = match line.split_whitespace().collect::<Vec<_>>()[..] {
                [address, password] => [address, password, address],
                [address, password, login] => [address, password, login],
                _ => bail!("{name}: expected ADDRESS PASSWORD [LOGIN] in each line"),
            }
            .map(str::to_owned);
            ensure!(
                accounts.iter().all(|other| other.address != address),
                "{name} has {address} twice"
            );
            accounts.push(Account {
                address,
                password,
                login,
            });
        }
        ensure!(
            (1..=65_535).contains(&accounts.len()),
            "{name} must have 1 to 65,535 accounts"
        );
        Ok(accounts)
    }
}

fn main() -> ExitCode {
    let result = match Command::parse() {
        Command::Send(options) => send::run(&options).map(|()| true),
        Command::Check(options) => check::run(&options),
        Command::Proxy(options) => proxy::run(&options).map(|()| true),
    };
    ExitCode::from(u8::from(!result.unwrap_or_else(|error| fail(error))))
}

/// Ends the process. Errors of the book take this way, so that no caller takes them for a fault of the server and goes on.
fn fail(error: impl Display) -> ! {
    eprintln!("ledger: {error:#}");
    process::exit(2)
}

/// Reports a fault of the server, at most one a second.
fn warn(error: impl Display) {
    static LAST: Mutex<Option<Instant>> = Mutex::new(None);
    let mut last = lock(&LAST);
    if last.is_none_or(|last| last.elapsed().as_secs() > 0) {
        *last = Some(Instant::now());
        eprintln!("ledger: {error:#}");
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(|error: PoisonError<_>| fail(error))
}

/// A whole number with one of these units.
fn quantity(text: &str, units: &[(&str, u32)]) -> Result<u64> {
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let found = units.iter().find(|(name, _)| *name == unit);
    let (_, factor) = found.context("expected a number with a unit, like the default")?;
    Ok(u64::from(text.trim_end_matches(unit).parse::<u32>()?) * u64::from(*factor))
}

fn duration(text: &str) -> Result<Duration> {
    quantity(text, &[("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000)]).map(Duration::from_millis)
}

fn size(text: &str) -> Result<u32> {
    Ok(quantity(text, &[("", 1), ("k", 1000), ("M", 1_000_000)])?.try_into()?)
}
