//! `ledger check`: reads all mailboxes, waits for what is missing, and gives each message its verdict.

use std::{
    collections::{BTreeMap, BTreeSet},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, anyhow, ensure};
use clap::ValueEnum as _;
use serde_json::{Value, json};

use crate::{
    Common,
    book::Book,
    imap::Imap,
    letter::Random,
    model::{Copy, Counts, Kind, Model, Number, Outcome, Record, State, Subject, User},
    pop3::Pop3,
    reader::{Client, Reader},
    warn,
    wire::Server,
};

#[derive(clap::Args)]
pub(crate) struct Options {
    #[command(flatten)]
    common: Common,
    /// Read over IMAP
    #[arg(
        long,
        value_name = "SERVER",
        required_unless_present = "pop3",
        conflicts_with = "pop3"
    )]
    imap: Option<Server>,
    /// Read over POP3, which shows neither flags nor UIDs
    #[arg(long, value_name = "SERVER")]
    pop3: Option<Server>,
    /// A message is lost if it is still missing after so long
    #[arg(long, default_value = "10m", value_parser = crate::duration)]
    late: Duration,
    /// How many mailboxes are read at a time
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..))]
    sessions: u16,
    /// Findings that are counted, but do not change the exit code
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    allow: Vec<Kind>,
    /// Print one JSON object instead of the table
    #[arg(long)]
    json: bool,
}

/// For each kind of finding.
const EXAMPLES: usize = 10;

/// How many bounces name each copy.
type Bounces = BTreeMap<(User, Number), u32>;

/// Returns whether all is well.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let (accounts, path) = (options.common.accounts()?, &options.common.book);
    let book = Book::read(path, &accounts).with_context(|| format!("cannot use {}", path.display()))?;
    ensure!(
        book.with(|model| model.counts.accepted) > 0,
        "the book has no accepted message"
    );
    let mut readers = Reader::all(&book, &accounts);
    let (deadline, mut pause) = (Instant::now() + options.late, Duration::from_millis(250));
    let mut late = BTreeSet::new();
    let (digest, bounces) = loop {
        let is_last = Instant::now() >= deadline;
        let digest = pass(options, &book, &mut readers, deadline)?;
        let mut bounces = Bounces::new();
        for &copy in readers.iter().flat_map(|reader| &reader.bounces) {
            *bounces.entry(copy).or_default() += 1;
        }
        let missing: BTreeSet<Number> = book.with(|model| {
            let missing = copies(model).filter(|&(number, outcome, copy)| {
                outcome == Outcome::Accepted
                    && copy.state == State::Awaited
                    && !bounces.contains_key(&(copy.user, number))
            });
            missing.map(|(number, ..)| number).collect()
        });
        if missing.is_empty() || is_last {
            break (digest, bounces);
        }
        let left = deadline.saturating_duration_since(Instant::now());
        warn(format!(
            "{} missing; waiting for up to {} s",
            missing.len(),
            left.as_secs()
        ));
        late.extend(missing);
        thread::sleep(pause.min(left));
        pause = (pause * 2).min(Duration::from_secs(15));
    };
    let mut report = book.with(|model| report(model, &book.run.users, &bounces, &late, &options.allow));
    let other_mail: u64 = readers.iter().map(|reader| reader.other_mail).sum();
    if let Some(report) = report.as_object_mut() {
        report.insert("other_mail".into(), other_mail.into());
        report.insert("seed".into(), book.run.seed.into());
        report.insert("digest".into(), format!("{digest:016x}").into());
    }
    match options.json {
        true => println!("{report}"),
        false => print_table(&report),
    }
    Ok(report.get("ok") == Some(&Value::Bool(true)))
}

/// Looks at every mailbox. Returns a digest of their ids, messages and flags.
fn pass(options: &Options, book: &Book, readers: &mut [Reader], deadline: Instant) -> Result<u64> {
    let retry = |reader: &mut Reader| {
        let mut attempts = 0;
        loop {
            attempts += 1;
            match visit(options, book, reader)
                .with_context(|| format!("cannot read {}", reader.account.address))
            {
                Err(error) if attempts < 3 || Instant::now() < deadline => warn(error),
                result => return result,
            }
            thread::sleep(Duration::from_millis(500));
        }
    };
    thread::scope(|scope| {
        let shares = readers.chunks_mut(readers.len().div_ceil(options.sessions.into()));
        let spawn = |share: &'_ mut [Reader<'_>]| {
            share
                .iter_mut()
                .try_fold(0, |digest, reader| Ok(digest ^ retry(reader)?))
        };
        let threads: Vec<_> = shares.map(|share| scope.spawn(move || spawn(share))).collect();
        let mut results = threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|_| Err(anyhow!("a reader crashed"))));
        results.try_fold(0, |digest, result: Result<u64>| Ok(digest ^ result?))
    })
}

fn visit(options: &Options, book: &Book, reader: &mut Reader) -> Result<u64> {
    let (network, user) = (&options.common.network, reader.user);
    let mut client = match (&options.imap, &options.pop3) {
        (Some(server), _) => Client::Imap(Imap::open(network, server, reader.account)?),
        (_, server) => Client::Pop3(Pop3::open(
            network,
            server.as_ref().context("no server")?,
            reader.account,
        )?),
    };
    let listing = reader.look(&mut client, usize::MAX)?;
    match client {
        Client::Imap(mut imap) => imap.logout()?,
        Client::Pop3(mut pop3) => pop3.delete_and_quit(&[])?,
    }
    Ok(book.with(|model| {
        for id in reader.unread(&listing) {
            model.find(
                user,
                Subject::Mailbox(id),
                Kind::Unknown,
                format!("UID {id} is listed, but cannot be read"),
            );
            if let Some(&number) = model.mailbox(user).live.get(&id) {
                model.record(Record::Gone(user, number));
            }
        }
        model.see_flags(user, &listing);
        let live = &model.mailbox(user).live;
        listing.entries.iter().fold(0, |digest, (&id, &flags)| {
            let number = live.get(&id).map_or(u64::MAX, |&number| number.into());
            digest ^ Random::new(&[user.into(), listing.validity.into(), id, number, flags.into()]).next()
        })
    }))
}

/// Every copy, with the number of its message and the outcome for its recipient.
fn copies(model: &Model) -> impl Iterator<Item = (Number, Outcome, Copy)> {
    let mut copies = model.copies.iter();
    let outcomes = model.messages.iter().zip(0..).flat_map(|(message, number)| {
        let outcome = |index| {
            if message.refused >> index & 1 == 1 {
                Outcome::Refused
            } else {
                message.outcome
            }
        };
        (0..message.copies.len()).map(move |index| (number, outcome(index)))
    });
    outcomes.map_while(move |(number, outcome)| Some((number, outcome, *copies.next()?)))
}

/// The rules that need the reply to a message, which may be recorded after a reader has seen the message.
fn verdict(outcome: Outcome, copy: Copy, bounces: u32) -> Option<(Kind, &'static str)> {
    let (was_seen, is_missing) = (copy.epoch > 0, copy.state == State::Awaited);
    Some(match outcome {
        Outcome::Refused if was_seen || bounces > 0 => (Kind::RefusedButDelivered, "was refused"),
        Outcome::NotSent if was_seen || bounces > 0 => {
            (Kind::RefusedButDelivered, "was never sent to its end")
        }
        _ if bounces > 1 => (Kind::Doubled, "bounced more than once"),
        _ if bounces > 0 && was_seen => (Kind::Doubled, "was both delivered and bounced"),
        Outcome::Accepted if is_missing && was_seen => (Kind::Lost, "was in the mailbox, and is gone"),
        Outcome::Accepted if is_missing && bounces == 0 => (Kind::Lost, "was accepted, and never arrived"),
        Outcome::NoReply if is_missing && was_seen => (Kind::Vanished, "was in the mailbox, and is gone"),
        _ => return None,
    })
}

fn report(
    model: &mut Model,
    users: &[String],
    bounces: &Bounces,
    late: &BTreeSet<Number>,
    allow: &[Kind],
) -> Value {
    let (mut verdicts, mut bounced, mut unanswered) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
    for (number, outcome, copy) in copies(model) {
        let bounces = bounces.get(&(copy.user, number)).copied().unwrap_or(0);
        verdicts.extend(verdict(outcome, copy, bounces).map(|verdict| (copy.user, number, verdict)));
        bounced.extend((outcome == Outcome::Accepted && bounces > 0).then_some(number));
        unanswered.extend((outcome == Outcome::NoReply && copy.epoch > 0).then_some(number));
    }
    for (user, number, (kind, text)) in verdicts {
        model.find(user, Subject::Message(number), kind, text.into());
    }
    let mut findings: BTreeMap<Kind, BTreeSet<_>> = Kind::value_variants()
        .iter()
        .map(|&kind| (kind, BTreeSet::new()))
        .collect();
    let (mut examples, mut failed) = (BTreeMap::<Kind, Vec<String>>::new(), BTreeSet::new());
    for (&(user, subject, kind), text) in &model.findings {
        let address = users.get(usize::from(user)).map_or("", String::as_str);
        let (key, example) = match subject {
            // What did not heal has its own kind.
            _ if kind == Kind::Stale && model.has_finding(user, subject) => continue,
            Subject::Message(number) => ((0, subject), format!("message {number} for {address}: {text}")),
            Subject::Mailbox(_) => ((user, subject), format!("{address}: {text}")),
        };
        let subjects = findings.entry(kind).or_default();
        if subjects.insert(key) && subjects.len() <= EXAMPLES {
            examples.entry(kind).or_default().push(example);
        }
        if let (Subject::Message(number), Kind::Lost | Kind::Doubled | Kind::Changed) = (subject, kind) {
            let message = model.messages.get(number as usize);
            failed.extend(
                message
                    .filter(|message| message.outcome == Outcome::Accepted)
                    .map(|_| number),
            );
        }
    }
    let bounced = &bounced - &failed;
    let late = &(late - &failed) - &bounced;
    let verdicts = json!({
        "delivered_once": model.counts.accepted - (failed.len() + bounced.len() + late.len()) as u64,
        "bounced": bounced.len(),
        "late": late.len(),
        "no_reply_delivered": unanswered.len(),
        "findings": findings.iter().map(|(kind, subjects)| (kind, subjects.len())).collect::<BTreeMap<_, _>>(),
        "examples": examples,
        "ok": examples.keys().all(|kind| allow.contains(kind)),
    });
    merge(model.counts, verdicts)
}

/// One object with the counts and the members of `more`.
pub(crate) fn merge(counts: Counts, more: Value) -> Value {
    let members = [json!(counts), more]
        .into_iter()
        .filter_map(|value| value.as_object().cloned());
    members.flatten().collect()
}

fn print_table(report: &Value) {
    let members = |name: &str| report.get(name).and_then(Value::as_object).into_iter().flatten();
    let rows = ["accepted", "delivered_once", "bounced", "late"].map(|name| (name, report.get(name)));
    let more = [
        "refused",
        "not_sent",
        "no_reply",
        "no_reply_delivered",
        "copies",
        "octets",
        "appends",
        "flag_changes",
        "deleted",
        "other_mail",
    ];
    let findings = members("findings").map(|(name, count)| (name.as_str(), Some(count)));
    println!("| {:21} | {:>15} |\n|{:-<23}|{:->17}|", "", "count", "", ":");
    for (name, count) in rows
        .into_iter()
        .chain(findings)
        .chain(more.map(|name| (name, report.get(name))))
    {
        let mut digits = count.map(Value::to_string).unwrap_or_default();
        (1..digits.len())
            .rev()
            .skip(2)
            .step_by(3)
            .for_each(|position| digits.insert(position, ','));
        println!("| {:21} | {digits:>15} |", name.replace('_', " "));
    }
    let field = |name: &str| {
        report
            .get(name)
            .map(Value::to_string)
            .unwrap_or_default()
            .replace('"', "")
    };
    println!(
        "\nseed {}, digest {}, ok {}",
        field("seed"),
        field("digest"),
        field("ok")
    );
    for (kind, examples) in members("examples") {
        for example in examples
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
        {
            println!("- {}: {example}", kind.replace('_', " "));
        }
    }
}
