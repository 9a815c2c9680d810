//! An IMAP client that keeps a copy of the selected mailbox, made of nothing but the replies that it gets.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
};

use anyhow::{Context, ensure};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpStream,
    time::timeout,
};

use crate::{Addresses, DEADLINE, DOMAIN, PASSWORD};

/// The flags of each UID, without `\Recent`.
pub type FlagsByUid = BTreeMap<u32, BTreeSet<String>>;

/// An IMAP connection in clear text. All commands have the tag `t`.
pub struct Imap {
    stream: BufReader<TcpStream>,
    /// UID and flags of each sequence number, once a reply has told both.
    pub messages: Vec<Option<(u32, BTreeSet<String>)>>,
}

/// The replies to a command.
#[derive(Debug, Default)]
pub struct ImapReply {
    /// The untagged replies, with their literals and CRLF.
    pub data: Vec<Vec<u8>>,
    /// The tagged reply without its tag, or a continuation request.
    pub status: String,
}

impl ImapReply {
    /// Whether the command has succeeded.
    #[must_use]
    pub fn is_ok(&self) -> bool {
        self.status.starts_with("OK ")
    }

    /// All replies as text.
    #[must_use]
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.data.concat()).into_owned() + &self.status
    }

    /// The arguments of the last response code with this name.
    #[must_use]
    pub fn code(&self, name: &str) -> Option<String> {
        let text = self.text();
        let (_, rest) = text.rsplit_once(&format!("[{name} "))?;
        Some(rest.split_once(']')?.0.to_owned())
    }
}

impl Addresses {
    /// A connection for IMAP on which the account with this local part has logged in.
    pub async fn imap(&self, name: &str) -> anyhow::Result<Imap> {
        let mut imap = Imap::connect(self.of("imap")?).await?;
        imap.ok(&format!("LOGIN {name}@{DOMAIN} {PASSWORD}")).await?;
        Ok(imap)
    }
}

impl Imap {
    /// Connects and reads the greeting.
    pub async fn connect(to: SocketAddr) -> anyhow::Result<Self> {
        let socket = timeout(DEADLINE, TcpStream::connect(to)).await??;
        socket.set_nodelay(true)?;
        let mut imap = Self {
            stream: BufReader::new(socket),
            messages: Vec::new(),
        };
        let greeting = imap.next().await?;
        ensure!(greeting.starts_with(b"* OK "), "{}", greeting.escape_ascii());
        Ok(imap)
    }

    /// The socket.
    pub fn socket(&mut self) -> &mut TcpStream {
        self.stream.get_mut()
    }

    /// Sends octets as they are.
    pub async fn send(&mut self, octets: impl AsRef<[u8]>) -> anyhow::Result<()> {
        Ok(timeout(DEADLINE, self.stream.write_all(octets.as_ref())).await??)
    }

    /// Reads one reply with its literals; it is empty when the server has closed the connection.
    pub async fn read(&mut self) -> anyhow::Result<Vec<u8>> {
        let mut reply = Vec::new();
        loop {
            let mut line = Vec::new();
            timeout(DEADLINE, self.stream.read_until(b'\n', &mut line))
                .await
                .context("the server does not answer")??;
            reply.extend(&line);
            let line = String::from_utf8_lossy(&line);
            let Some((_, size)) = line.strip_suffix("}\r\n").and_then(|line| line.rsplit_once('{')) else {
                return Ok(reply);
            };
            let mut literal = vec![0; size.parse()?];
            timeout(DEADLINE, self.stream.read_exact(&mut literal)).await??;
            reply.extend(literal);
        }
    }

    /// Reads one reply and applies it to the copy of the mailbox.
    pub async fn next(&mut self) -> anyhow::Result<Vec<u8>> {
        let reply = self.read().await?;
        ensure!(reply.ends_with(b"\r\n"), "the server closed the connection");
        let text = String::from_utf8_lossy(&reply);
        let line = text.lines().next().unwrap_or_default();
        self.apply(line)
            .with_context(|| format!("{line:?} contradicts {:?}", self.messages))?;
        Ok(reply)
    }

    /// Reads up to the next tagged reply or continuation request.
    pub async fn reply(&mut self) -> anyhow::Result<ImapReply> {
        let mut data = Vec::new();
        loop {
            let reply = self.next().await?;
            if !reply.starts_with(b"* ") {
                let status = str::from_utf8(&reply)?.trim_end();
                ensure!(
                    status.starts_with("t ") || status.starts_with('+'),
                    "a wrong tag: {status}"
                );
                let status = status.trim_start_matches("t ").to_owned();
                return Ok(ImapReply { data, status });
            }
            data.push(reply);
        }
    }

    /// Sends a command and reads the replies.
    pub async fn command(&mut self, command: &str) -> anyhow::Result<ImapReply> {
        self.send(format!("t {command}\r\n")).await?;
        let reply = self.reply().await.with_context(|| format!("to {command:?}"))?;
        if reply.is_ok() && matches!(command, "CLOSE" | "UNSELECT") {
            self.messages.clear();
        }
        Ok(reply)
    }

    /// Sends a command that must be answered with OK or a continuation request.
    pub async fn ok(&mut self, command: &str) -> anyhow::Result<ImapReply> {
        let reply = self.command(command).await?;
        ensure!(
            reply.is_ok() || reply.status.starts_with('+'),
            "{command:?}: {}",
            reply.status
        );
        Ok(reply)
    }

    /// Sends what a continuation request has asked for, such as `DONE`, and expects OK.
    pub async fn finish(&mut self, rest: impl AsRef<[u8]>) -> anyhow::Result<ImapReply> {
        self.send([rest.as_ref(), b"\r\n"].concat()).await?;
        let reply = self.reply().await?;
        ensure!(reply.is_ok(), "expected OK, got {}", reply.status);
        Ok(reply)
    }

    /// Appends a message. Flags and a date may follow the name of the mailbox.
    pub async fn append(&mut self, mailbox: &str, message: impl AsRef<[u8]>) -> anyhow::Result<ImapReply> {
        self.ok(&format!("APPEND {mailbox} {{{}}}", message.as_ref().len()))
            .await?;
        self.finish(message).await
    }

    /// Fetches UID and flags of the messages of which only the sequence number is known, if there are any.
    pub async fn fetch_new(&mut self) -> anyhow::Result<ImapReply> {
        let new = (1..).zip(&self.messages).filter(|(_, known)| known.is_none());
        let new: Vec<String> = new.map(|(number, _): (u32, _)| number.to_string()).collect();
        let set = match new.len() {
            0 => return Ok(ImapReply::default()),
            count if count == self.messages.len() => "1:*".to_owned(),
            _ => new.join(","),
        };
        self.ok(&format!("FETCH {set} (UID FLAGS)")).await
    }

    /// Selects a mailbox and lists it.
    pub async fn select(&mut self, mailbox: &str) -> anyhow::Result<FlagsByUid> {
        self.ok(&format!("SELECT {mailbox}")).await?;
        self.fetch_new().await?;
        Ok(self.known())
    }

    /// The messages whose UIDs are known.
    #[must_use]
    pub fn known(&self) -> FlagsByUid {
        self.messages.iter().flatten().cloned().collect()
    }

    /// `None` if the reply is impossible after those before.
    fn apply(&mut self, line: &str) -> Option<()> {
        let index = |number: &str| number.parse::<usize>().ok()?.checked_sub(1);
        match line.splitn(4, ' ').collect::<Vec<_>>()[..] {
            ["*", "OK", "[CLOSED]", ..] => self.messages.clear(),
            ["*", count, "EXISTS"] => {
                let count = count.parse().ok().filter(|count| *count >= self.messages.len())?;
                self.messages.resize(count, None);
            }
            ["*", number, "EXPUNGE"] => {
                let index = index(number).filter(|index| *index < self.messages.len())?;
                self.messages.remove(index);
            }
            ["*", "VANISHED", uids] => {
                for uid in imap_numbers(uids)? {
                    let uids = || {
                        self.messages
                            .iter()
                            .map(|known| known.as_ref().map(|(uid, _)| *uid))
                    };
                    // If its UID is not known, it is one of the unknown ones after all smaller UIDs.
                    let after = uids()
                        .rposition(|known| known.is_some_and(|known| known < uid))
                        .map_or(0, |index| index + 1);
                    let unknown = (uids().nth(after) == Some(None)).then_some(after);
                    let index = uids().position(|known| known == Some(uid)).or(unknown)?;
                    self.messages.remove(index);
                }
            }
            ["*", number, "FETCH", items] => {
                let message = self.messages.get_mut(index(number)?)?;
                let known = message.as_ref().map(|(uid, _)| *uid);
                let told = items
                    .strip_prefix("(UID ")
                    .and_then(|rest| rest.split([' ', ')']).next()?.parse().ok());
                if known.zip(told).is_some_and(|(known, told)| known != told) {
                    return None;
                }
                if let Some((uid, (_, flags))) = known.or(told).zip(items.split_once("FLAGS (")) {
                    let flags = flags.split_once(')')?.0.split_whitespace();
                    *message = Some((
                        uid,
                        flags
                            .filter(|flag| *flag != "\\Recent")
                            .map(str::to_owned)
                            .collect(),
                    ));
                }
            }
            _ => {}
        }
        Some(())
    }
}

/// The numbers of a set such as `1:4,7`.
#[must_use]
pub fn imap_numbers(set: &str) -> Option<Vec<u32>> {
    let mut numbers = Vec::new();
    for range in set.split(',') {
        let (first, last) = range.split_once(':').unwrap_or((range, range));
        numbers.extend(first.parse::<u32>().ok()?..=last.parse().ok()?);
    }
    Some(numbers)
}
