//! An IMAP session is killed during APPEND, REPLACE, COPY and MOVE. The command is answered with OK exactly if it has happened,
//! and the connection stays. Messages consist of commands: if any of them is read as one, a reply has the wrong tag.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use rand::{RngExt, seq::IndexedRandom};
use store::command::MAX_COPIED;
use testkit::{Imap, ImapReply, Node, imap_numbers};

use crate::{
    accounts::address,
    message::{Outcome, TestMessage},
    run::Run,
};

/// The minimum number of rounds.
const ROUNDS: u32 = 12;

/// A long message repeats its text so often that it fills several chunks of the store.
const LONG: usize = 2000;

/// Messages that take the store more than one command to copy.
const MANY: usize = MAX_COPIED + 100;

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    let node = run.start_node(1).await?;
    let mut observer = node.imap("a0").await?;
    observer
        .ok(&format!("APPEND Archive{}", " {2+}\r\n\r\n".repeat(MANY)))
        .await?;
    observer.ok("SELECT Archive").await?;
    let (end, mut rounds, mut refused) = (run.end(), 0, 0);
    while rounds < ROUNDS || Instant::now() < end {
        let mut imap = node.imap("a0").await?;
        let session = node.session_of("imap", imap.socket().local_addr()?).await?.path;
        let mut victim = Victim {
            node: &node,
            imap,
            session,
        };
        for _ in 0..3 {
            refused += u32::from(!victim.append(run).await?);
        }
        refused += u32::from(!victim.replace(run, &mut observer).await?);
        let name = if rounds % 2 == 0 { "COPY" } else { "MOVE" };
        let count = if rounds % 3 == 0 { MANY } else { 20 };
        let copied = victim.copy(run, &mut observer, name, count).await;
        refused += u32::from(!copied.with_context(|| format!("{name} of {count} messages"))?);
        victim.imap.ok("LOGOUT").await?;
        rounds += 1;
    }
    drop(observer);
    run.notes.push(format!("{refused} commands refused"));
    run.finish(node).await
}

struct Victim<'n> {
    node: &'n Node,
    imap: Imap,
    session: String,
}

impl Victim<'_> {
    /// Returns whether the message was accepted. The mailbox is compared at the end of the run.
    async fn append(&mut self, run: &mut Run) -> anyhow::Result<bool> {
        let times = *[1, 1, 1, LONG].choose(&mut run.rng).unwrap_or(&1);
        let message = run
            .history
            .add(0, |number| TestMessage::of_commands(number, &address(0), times));
        let start = Instant::now();
        self.imap.append("Sent", "measures the time").await?;
        let usual = start.elapsed();
        let (mut octets, size) = (Vec::new(), message.octets.len());
        if times == 1 && run.rng.random() {
            octets.extend(format!("t APPEND INBOX {{{size}+}}\r\n").bytes());
        } else {
            self.imap.ok(&format!("APPEND INBOX {{{size}}}")).await?;
        }
        octets.extend(message.octets.iter().chain(b"\r\n"));
        // Half of them while the message is committed.
        let cut = run.rng.random_range(0..2 * octets.len()).min(octets.len());
        let is_ok = self.interrupt(run, octets.split_at(cut), usual).await?.is_ok();
        run.history.set(
            message.number,
            if is_ok {
                Outcome::Accepted
            } else {
                Outcome::Refused
            },
        );
        Ok(is_ok)
    }

    /// Returns whether a message that another session has just stored was replaced.
    async fn replace(&mut self, run: &mut Run, observer: &mut Imap) -> anyhow::Result<bool> {
        let before = self.imap.select("Drafts").await?;
        let start = Instant::now();
        observer.append("Drafts", "old").await?;
        let uid = before.last_key_value().map_or(1, |(last, _)| last + 1);
        let command = format!("t UID REPLACE {uid} Drafts {{3+}}\r\nnew\r\n");
        let reply = self
            .interrupt(run, (command.as_bytes(), b""), start.elapsed())
            .await?;
        let after = self.imap.select("Drafts").await?;
        let expected = before.into_keys().chain([uid + u32::from(reply.is_ok())]);
        ensure!(
            after.into_keys().eq(expected),
            "wrong drafts after {}",
            reply.status
        );
        Ok(reply.is_ok())
    }

    /// Returns whether the messages were copied.
    async fn copy(
        &mut self,
        run: &mut Run,
        observer: &mut Imap,
        name: &str,
        count: usize,
    ) -> anyhow::Result<bool> {
        observer.ok("CREATE from").await?;
        observer.ok("CREATE to").await?;
        self.imap.ok("SELECT from").await?;
        let start = Instant::now();
        observer.ok(&format!("COPY 1:{count} from")).await?;
        let usual = start.elapsed();
        // A client may name UIDs that this session has not reported yet.
        let mut command = format!("t UID {name} 1:{count} to\r\n");
        if run.rng.random() {
            self.imap.ok("NOOP").await?;
            command = format!("t {name} 1:* to\r\n");
        }
        let reply = self.interrupt(run, (command.as_bytes(), b""), usual).await?;
        self.imap.ok("NOOP").await?;
        let left = self.imap.messages.len();
        let copies: Vec<u32> = self.imap.select("to").await?.into_keys().collect();
        let moved = if name == "MOVE" { copies.len() } else { 0 };
        ensure!(left + moved == count, "{left} are left and {moved} moved");
        if reply.is_ok() {
            let told = reply
                .code("COPYUID")
                .and_then(|code| imap_numbers(code.rsplit(' ').next()?));
            ensure!(
                copies.len() == count && told == Some(copies),
                "wrong copies after {}",
                reply.status
            );
        } else {
            // RFC 6851 §3.3: a MOVE that fails may have moved some of the messages.
            let is_partial = count == MANY && moved == MAX_COPIED;
            ensure!(
                copies.is_empty() || is_partial,
                "{} copies after {}",
                copies.len(),
                reply.status
            );
        }
        self.imap.ok("UNSELECT").await?;
        observer.ok("DELETE from").await?;
        observer.ok("DELETE to").await?;
        Ok(reply.is_ok())
    }

    /// Kills the session between two parts of a command, within a time after the first.
    async fn interrupt(
        &mut self,
        run: &mut Run,
        (before, after): (&[u8], &[u8]),
        within: Duration,
    ) -> anyhow::Result<ImapReply> {
        self.imap.send(before).await?;
        // Timers are too coarse for this.
        let at = Instant::now() + run.between(Duration::ZERO, within);
        while Instant::now() < at {
            tokio::task::yield_now().await;
        }
        run.fault(Some(
            self.node
                .kill(&self.session)
                .await?
                .context("the session has ended")?,
        ));
        self.imap.send(after).await?;
        let reply = self.imap.reply().await?;
        ensure!(
            reply.is_ok() || reply.status.starts_with("NO [SERVERBUG]"),
            "{}",
            reply.status
        );
        Ok(reply)
    }
}
