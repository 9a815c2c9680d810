//! The session of an SMTP connection is killed at every octet of a pipelined transaction, in clear text and under TLS. That
//! costs one 451, and never the connection. The body consists of commands: if any of it is read as one, the replies show it.

use std::{
    collections::VecDeque,
    sync::Arc,
    time::{Duration, Instant},
};

use angarium::client::{
    Trust,
    smtp::{Sent, Smtp, commands},
};
use anyhow::{Context, ensure};
use parking_lot::Mutex;
use rand::{RngExt, seq::SliceRandom as _};
use smtp::client::ServerReply;
use testkit::{Node, pause, until};
use tokio::task::{JoinSet, LocalSet};

use crate::{
    accounts::address,
    checks::{Violation, violation},
    load::Tolerance,
    message::{History, Outcome, TestMessage},
    run::Run,
};

/// Transactions at once.
const PARALLEL: usize = 6;

/// The account that they send to; account 0 belongs to the other sessions.
const ACCOUNT: usize = 1;

/// A command that is pipelined after the message. Its reply code is unique in the transaction.
const NEXT: &[u8] = b"VRFY a0\r\n";

/// The replies to a transaction without a crash, and to commands that depend on the one that has crashed.
const EXPECTED: [u16; 5] = [250, 250, 354, 250, 252];
const DEPENDENT: [u16; 2] = [503, 554];

/// How long to wait for the server to read what was sent; a part of a command has no reply.
const READ: Duration = Duration::from_millis(100);

/// One session in n is killed after a random delay, whether or not the server has read the input.
const SOON_IN: u32 = 4;
/// The longest such delay: about the time of a sync.
const SOON: Duration = Duration::from_millis(4);

/// One message in n is long, and repeats its text so often that it fills several chunks of the store.
const LONG_IN: u32 = 5;
const LONG: usize = 2000;

/// Where and when a session is killed.
#[derive(Clone, Copy, Debug)]
struct Cut {
    /// Octets of the transaction that are sent before.
    offset: usize,
    /// How often the message repeats its text.
    times: usize,
    is_secure: bool,
    /// How long after those octets; `None` is when the server has read them.
    after: Option<Duration>,
}

/// The replies to a transaction whose session was killed once.
fn check(replies: &[ServerReply]) -> Result<(), Violation> {
    let mut is_interrupted = false;
    for (reply, expected) in replies.iter().zip(EXPECTED) {
        match reply.code {
            code if code == expected => {}
            451 if !is_interrupted => is_interrupted = true,
            code if is_interrupted && DEPENDENT.contains(&code) => {}
            _ => return violation(format!("an unexpected reply in {replies:?}")),
        }
    }
    Ok(())
}

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    let node = run.start_node(2).await?;
    let mut load = run.load();
    load.senders(1, 0..1, Tolerance::Nothing, &mut run.rng);
    load.reader(0, Tolerance::Nothing);
    let transactions = Arc::new(Transactions {
        trust: run.trust()?,
        history: Arc::clone(&run.history),
        cuts: Mutex::default(),
        node,
    });
    let end = run.end();
    let mut cuts = everywhere(run);
    run.notes.push(format!("at {} places", cuts.len()));
    loop {
        *transactions.cuts.lock() = cuts.into();
        // All on one thread: they wait most of the time, and the other threads are the server's.
        let running = async {
            let mut running = JoinSet::new();
            for _ in 0..PARALLEL {
                running.spawn_local(Arc::clone(&transactions).run());
            }
            while let Some(ended) = running.join_next().await {
                ended??.into_iter().for_each(|recovery| run.fault(recovery));
            }
            anyhow::Ok(())
        };
        LocalSet::new().run_until(running).await?;
        if Instant::now() >= end {
            break;
        }
        cuts = near_the_end(run);
    }
    load.stop().await?;
    let transactions = Arc::into_inner(transactions).context("a transaction is still running")?;
    run.finish(transactions.node).await
}

/// Octets before the message, and of the message. All messages of commands are about equally long.
fn lengths(times: usize) -> (usize, usize) {
    let to = address(ACCOUNT);
    let sample = TestMessage::of_commands(0, &to, times);
    (envelope(&to).len(), sample.stuffed().len())
}

fn envelope(to: &str) -> String {
    commands("chaos@sender.example", to)
}

/// Every offset, in clear text and under TLS, in random order; or as many as the effort allows.
fn everywhere(run: &mut Run) -> Vec<Cut> {
    let (envelope, message) = lengths(1);
    let mut cuts = Vec::new();
    for offset in 0..=envelope + message + NEXT.len() {
        for is_secure in [false, true] {
            let is_soon = run.rng.random_ratio(1, SOON_IN);
            let after = is_soon.then(|| run.between(Duration::ZERO, SOON));
            cuts.push(Cut {
                offset,
                times: 1,
                is_secure,
                after,
            });
        }
    }
    cuts.shuffle(&mut run.rng);
    cuts.truncate(run.effort.offsets.unwrap_or(usize::MAX));
    cuts
}

/// Offsets at the end of a message, where it is made durable, and anywhere in long
/// messages, of which a part may have been stored.
fn near_the_end(run: &mut Run) -> Vec<Cut> {
    let mut cut = |_| {
        let is_long = run.rng.random_ratio(1, LONG_IN);
        let times = if is_long { LONG } else { 1 };
        let (envelope, message) = lengths(times);
        Cut {
            offset: envelope + message - run.rng.random_range(0..if is_long { message } else { 4 }),
            times,
            is_secure: run.rng.random(),
            after: Some(run.between(Duration::ZERO, SOON)),
        }
    };
    (0..50).map(&mut cut).collect()
}

struct Transactions {
    trust: Trust,
    history: Arc<History>,
    cuts: Mutex<VecDeque<Cut>>,
    node: Node,
}

impl Transactions {
    async fn run(self: Arc<Self>) -> anyhow::Result<Vec<Option<Duration>>> {
        let mut recoveries = Vec::new();
        loop {
            let next = self.cuts.lock().pop_front();
            let Some(cut) = next else {
                return Ok(recoveries);
            };
            recoveries.push(
                self.transaction(cut)
                    .await
                    .with_context(|| format!("at {cut:?}"))?,
            );
        }
    }

    /// One connection, one kill. What is not accepted is sent again on the same connection, and must be accepted.
    async fn transaction(&self, cut: Cut) -> anyhow::Result<Option<Duration>> {
        let mut smtp = Smtp::connect(self.node.of("mx")?).await?;
        smtp.hello().await?;
        if cut.is_secure {
            smtp = smtp.start_tls(&self.trust).await?;
        }
        let session = self.node.session_of("mx", smtp.local()).await?.path;
        let to = address(ACCOUNT);
        let make = |number| TestMessage::of_commands(number, &to, cut.times);
        let message = self.history.add(ACCOUNT, make);
        let mut interrupted = Interrupted {
            node: &self.node,
            session: &session,
            smtp: &mut smtp,
            cut: Some(cut),
            recovery: None,
            replies: Vec::new(),
        };
        interrupted.send(&envelope(&to), &message).await?;
        let Interrupted {
            replies, recovery, ..
        } = interrupted;
        check(&replies)?;
        if replies.get(3).is_some_and(|reply| reply.code == 250) {
            self.history.set(message.number, Outcome::Accepted);
        } else {
            self.history.set(message.number, Outcome::Refused);
            let reset = smtp.command("RSET").await?;
            ensure!(reset.code == 250, "RSET was answered {reset}");
            let message = self
                .history
                .add(ACCOUNT, |number| TestMessage::of_commands(number, &to, 1));
            let sent = smtp.send(&envelope(&to), &message.stuffed()).await?;
            ensure!(sent == Sent::Accepted, "the second attempt ended with {sent:?}");
            self.history.set(message.number, Outcome::Accepted);
        }
        smtp.quit().await?;
        Ok(recovery)
    }
}

/// A transaction during which its session is killed.
struct Interrupted<'a> {
    node: &'a Node,
    session: &'a str,
    smtp: &'a mut Smtp,
    /// `None` after the kill.
    cut: Option<Cut>,
    recovery: Option<Duration>,
    replies: Vec<ServerReply>,
}

impl Interrupted<'_> {
    async fn send(&mut self, envelope: &str, message: &TestMessage) -> anyhow::Result<()> {
        let ends: Vec<_> = envelope.match_indices('\n').map(|(end, _)| end + 1).collect();
        self.exchange(envelope.as_bytes(), 0, &ends, false).await?;
        if self.replies.last().is_none_or(|data| data.code != 354) {
            return Ok(());
        }
        let mut octets = message.stuffed();
        let end = octets.len();
        octets.extend_from_slice(NEXT);
        let ends = [end, octets.len()];
        self.exchange(&octets, envelope.len(), &ends, true).await
    }

    /// Sends octets that begin at this offset of the transaction, and reads a reply for each of these ends.
    async fn exchange(
        &mut self,
        octets: &[u8],
        begin: usize,
        ends: &[usize],
        is_last: bool,
    ) -> anyhow::Result<()> {
        let end = begin + octets.len();
        let Some(cut) = self.cut.take_if(|cut| cut.offset <= end || is_last) else {
            self.smtp.write(octets).await?;
            return self.read(ends.len()).await;
        };
        let at = cut.offset.saturating_sub(begin).min(octets.len());
        let (before, after) = octets
            .split_at_checked(at)
            .context("a cut outside of the transaction")?;
        let handled = self.handled(0).await?;
        self.smtp.write(before).await?;
        let mut read = 0;
        match cut.after {
            Some(after) => pause(after).await,
            None => {
                read = ends.iter().filter(|end| **end <= at).count();
                self.read(read).await?;
                if read == 0 && at > 0 {
                    self.handled(handled + 1).await?;
                }
            }
        }
        self.recovery = self.node.kill(self.session).await?;
        self.smtp.write(after).await?;
        self.read(ends.len() - read).await
    }

    async fn read(&mut self, count: usize) -> anyhow::Result<()> {
        for _ in 0..count {
            let reply = self
                .smtp
                .reply()
                .await
                .with_context(|| format!("after {:?}", self.replies))?;
            self.replies.push(reply);
        }
        Ok(())
    }

    /// Waits until the session is idle and has handled `least` messages, at most for `READ`. Returns how many it has handled.
    async fn handled(&self, least: u64) -> anyhow::Result<u64> {
        let handled = until(READ, async || {
            let row = self.node.row(self.session);
            Ok(row.and_then(|row| (row.depth == 0 && row.handled >= least).then_some(row.handled)))
        });
        Ok(handled.await?.unwrap_or_default())
    }
}
