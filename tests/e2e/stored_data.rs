//! Stores and backups that earlier programs have written open whole, and what is in them works.
//! `tests/stored/README.md` describes the data.

mod administration;
mod adopted;
mod backups;
mod conversations;
mod credentials;
mod encryption;
mod enforced;
mod keys;
mod mail;
mod passkeys;
mod people;
mod preferences;
mod restrictions;
mod self_service;
mod users;

use std::{
    collections::BTreeMap,
    fs,
    ops::Deref,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};
use aws_lc_rs::digest::{SHA256, digest};
use data_encoding::HEXLOWER;
use message::time::Timestamp;
use serde_json::{Value, json};
use testdns::DnsServer;
use testkit::{MailServer, Node, PASSWORD, Program, ReceivedMail, eventually};

use crate::has;

const ALICE: &str = "alice@example.org";
const BOB: &str = "bob@example.org";

/// What a server starts from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    Store,
    Backup,
}

const SOURCES: [Source; 2] = [Source::Store, Source::Backup];

/// A copy of a data set, in the directory of a server that has not started yet.
struct Unpacked {
    program: Program,
    /// What clients had seen or were told when the data was written.
    facts: Value,
}

impl Unpacked {
    fn new(format: u32, name: &str) -> Result<Self> {
        let stored =
            Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/stored/format-{format}/{name}"));
        let unpacked = Self {
            program: crate::program(&[])?,
            facts: serde_json::from_slice(&fs::read(stored.with_extension("json"))?)?,
        };

        fs::create_dir(unpacked.path(""))?;
        let mut tar = Command::new("tar");
        tar.arg("-xzf").arg(stored.with_extension("tar.gz"));
        ensure!(tar.current_dir(unpacked.path("")).status()?.success());
        Ok(unpacked)
    }

    /// A path in the archive.
    fn path(&self, name: &str) -> PathBuf {
        self.program.home.path().join("unpacked").join(name)
    }

    fn set(&self, settings: &[String]) {
        for setting in settings {
            self.program.home.set(&[setting]);
        }
    }

    /// Starts a server at the time of the data, so that nothing has expired. Its DNS knows no name, and all its mail goes to one
    /// stand-in: it reaches none of the hosts that the data names.
    async fn start(self, source: Source) -> Result<Stored> {
        let dns = DnsServer::without_signatures("").await;
        let other_server = MailServer::start(0, |_| None).await?;
        self.set(&[format!("outbound.dns={}", dns.address)]);
        self.set(&MailServer::settings(other_server.port));

        match source {
            Source::Store => fs::rename(self.path("data"), self.program.home.data())?,
            Source::Backup => drop(self.program.run("restore unpacked/backup").await?),
        }

        let time = Timestamp::from_secs(self.facts["seconds"].as_u64().context("no time")?);
        Ok(Stored {
            node: Node::start_at(&self.program.home, time).await?,
            facts: self.facts,
            time,
            other_server,
            sent: Vec::new(),
            _dns: dns,
        })
    }
}

/// Today's server with the data of an earlier one.
struct Stored {
    node: Node,
    facts: Value,
    /// When the data was written.
    time: Timestamp,
    other_server: MailServer,
    /// What the other server has received, and no test has asked for yet.
    sent: Vec<ReceivedMail>,
    _dns: DnsServer,
}

impl Deref for Stored {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl Stored {
    async fn plain(format: u32, source: Source) -> Result<Self> {
        Unpacked::new(format, "plain")?.start(source).await
    }

    /// A string in the facts, by its JSON pointer.
    fn fact(&self, pointer: &str) -> &str {
        self.facts.pointer(pointer).and_then(Value::as_str).unwrap()
    }

    /// Asserts that the answer to each command contains a text.
    async fn shows(&self, expected: &[(&str, &str)]) -> Result<()> {
        for (line, text) in expected {
            has(self.run(line).await?, &[text]);
        }
        Ok(())
    }

    /// Waits until the answer to a command contains a text.
    async fn will_show(&self, line: &str, text: &str) -> Result<()> {
        eventually(&format!("{text} in {line}"), async || {
            Ok(self.run(line).await?.to_string().contains(text))
        })
        .await
    }

    /// Waits until a message with this text has left for another server.
    async fn sent(&mut self, text: &str) -> Result<ReceivedMail> {
        loop {
            if let Some(found) = self.sent.iter().position(|mail| mail.text.contains(text)) {
                return Ok(self.sent.remove(found));
            }
            let next = self.other_server.next().await;
            self.sent
                .push(next.with_context(|| format!("{text} is not sent"))?);
        }
    }

    /// Delivers a message with this subject from a stranger.
    async fn receive(&self, to: &str, subject: &str) -> Result<()> {
        let text = format!("From: friend@friends.example\r\nTo: {to}\r\nSubject: {subject}\r\n\r\nText\r\n");
        self.smtp().await?.deliver(to, &text).await.map(drop)
    }

    /// The SHA-256 of each message in an inbox, by its UIDL.
    async fn inbox(&self, address: &str) -> Result<BTreeMap<String, String>> {
        let mut client = self.mailbox(address, PASSWORD).await?;
        client.ask("UIDL", "+OK").await?;
        let list = String::from_utf8(client.text().await?)?;

        let mut inbox = BTreeMap::new();
        for line in list.lines() {
            let (number, uidl) = line.split_once(' ').context("no UIDL")?;
            client.ask(&format!("TOP {number} 1000000"), "+OK").await?;
            let hash = digest(&SHA256, &client.text().await?);
            inbox.insert(uidl.to_owned(), HEXLOWER.encode(hash.as_ref()));
        }
        client.ask("QUIT", "+OK").await?;
        Ok(inbox)
    }

    /// Asserts that the inboxes are as they were, byte for byte, and that no record is damaged.
    async fn is_whole(&self) -> Result<()> {
        for (address, expected) in self.facts["inboxes"].as_object().context("no inboxes")? {
            assert_eq!(&json!(self.inbox(address).await?), expected, "{address}");
        }
        self.run("check store").await.map(drop)
    }

    async fn stop(self) -> Result<()> {
        self.node.stop().await
    }
}
