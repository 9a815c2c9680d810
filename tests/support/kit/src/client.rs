//! A client for protocols that are made of lines: the test says what it sends and which reply it expects.

use std::{io, net::SocketAddr, time::Duration};

use angarium::client::{Connection, Trust};
use anyhow::{Context, ensure};
use message::id::MessageId;
use tokio::time::timeout;

/// A connection to a server, for SMTP and POP3 alike.
pub struct Client {
    connection: Connection,
}

impl Client {
    /// Connects.
    pub async fn connect(to: SocketAddr) -> anyhow::Result<Self> {
        let connection = Connection::open(to).await?;
        Ok(Self { connection })
    }

    /// Connects from another address of this machine, such as `127.1.1.1`.
    pub async fn connect_from(source: &str, to: SocketAddr) -> anyhow::Result<Self> {
        let connection = Connection::open_from(source.parse()?, to).await?;
        Ok(Self { connection })
    }

    /// The address of this end.
    #[must_use]
    pub const fn local(&self) -> SocketAddr {
        self.connection.local()
    }

    /// The client's half of a TLS handshake.
    pub async fn secure(self, trust: &Trust) -> anyhow::Result<Self> {
        let connection = self.connection.secure(trust).await?;
        Ok(Self { connection })
    }

    /// Sends octets as they are. That the server has closed the connection shows when its reply is read.
    pub async fn send(&mut self, octets: impl AsRef<[u8]>) -> anyhow::Result<()> {
        match self.connection.write(octets.as_ref()).await {
            Err(why) if !why.is::<io::Error>() => Err(why),
            _ => Ok(()),
        }
    }

    /// The next line; `None` when the server has closed the connection.
    pub async fn line(&mut self) -> anyhow::Result<Option<String>> {
        let line = self.connection.next_line().await?;
        Ok(line.map(|line| String::from_utf8_lossy(&line).trim_end_matches("\r\n").to_owned()))
    }

    /// What the server has sent meanwhile: as [`Self::line`], or `None` when it has sent nothing.
    pub async fn pending(&mut self) -> anyhow::Result<Option<Option<String>>> {
        timeout(Duration::from_millis(1), self.line())
            .await
            .ok()
            .transpose()
    }

    /// All lines of the next reply of SMTP, or the next line of POP3.
    pub async fn reply_lines(&mut self) -> anyhow::Result<Vec<String>> {
        let mut lines = Vec::new();
        loop {
            let line = self.line().await?.context("the server closed the connection")?;
            let is_continued =
                line.as_bytes().get(3) == Some(&b'-') && line.starts_with(|c: char| c.is_ascii_digit());
            lines.push(line);
            if !is_continued {
                return Ok(lines);
            }
        }
    }

    /// The last line of the next reply.
    pub async fn reply(&mut self) -> anyhow::Result<String> {
        Ok(self.reply_lines().await?.pop().unwrap_or_default())
    }

    /// Reads a reply that must begin like this.
    pub async fn expect(&mut self, expected: &str) -> anyhow::Result<String> {
        let reply = self.reply().await?;
        ensure!(
            reply.starts_with(expected),
            "expected {expected:?}, got {reply:?}"
        );
        Ok(reply)
    }

    /// Sends a line and reads the reply.
    pub async fn command(&mut self, line: &str) -> anyhow::Result<String> {
        self.send(format!("{line}\r\n")).await?;
        self.reply().await.with_context(|| format!("to {line:?}"))
    }

    /// Sends a line and expects a reply that begins like this.
    pub async fn ask(&mut self, line: &str, expected: &str) -> anyhow::Result<String> {
        let reply = self.command(line).await?;
        ensure!(
            reply.starts_with(expected),
            "{line:?}: expected {expected:?}, got {reply:?}"
        );
        Ok(reply)
    }

    /// Sends commands one after the other. Each line is `command => beginning of the reply`.
    pub async fn dialogue(&mut self, script: &str) -> anyhow::Result<()> {
        for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let (command, expected) = line
                .split_once(" => ")
                .with_context(|| format!("no reply in {line:?}"))?;
            self.ask(command.trim_end(), expected).await?;
        }
        Ok(())
    }

    /// The multi-line text after a reply of POP3.
    pub async fn text(&mut self) -> anyhow::Result<Vec<u8>> {
        self.connection.text().await
    }

    /// Waits for the server to close the connection without sending anything.
    pub async fn closed(&mut self) -> anyhow::Result<()> {
        self.connection.end().await
    }

    /// Waits for the server to close the connection, whatever it sends before.
    pub async fn ends(&mut self) -> anyhow::Result<()> {
        self.connection.drain().await
    }

    /// Sends a message as far as the reply to DATA.
    pub async fn begin(&mut self, from: &str, to: &[&str]) -> anyhow::Result<()> {
        self.ask(&format!("MAIL FROM:<{from}>"), "250 2.1.0").await?;
        for recipient in to {
            self.ask(&format!("RCPT TO:<{recipient}>"), "250 2.1.5").await?;
        }
        self.ask("DATA", "354").await.map(drop)
    }

    /// Sends a message whose text needs no dots to be doubled, and returns the reply to its end.
    pub async fn send_message(&mut self, from: &str, to: &[&str], text: &str) -> anyhow::Result<String> {
        self.begin(from, to).await?;
        self.send(format!("{text}.\r\n")).await?;
        self.reply().await
    }

    /// Sends a message from a stranger that must be accepted, and returns its id.
    pub async fn deliver(&mut self, to: &str, text: &str) -> anyhow::Result<MessageId> {
        message_id(&self.send_message("a@client.example", &[to], text).await?)
    }
}

/// The id in a reply that accepts a message.
pub fn message_id(reply: &str) -> anyhow::Result<MessageId> {
    ensure!(
        reply.starts_with("250 2.0.0 "),
        "expected 250 2.0.0, got {reply:?}"
    );
    let id = reply.split_whitespace().find_map(|word| word.parse().ok());
    id.with_context(|| format!("no id in {reply:?}"))
}

/// A stored message without the fields that the server has put before it.
pub fn without_trace(message: &[u8]) -> anyhow::Result<&[u8]> {
    let mut rest = message;
    for field in ["Return-Path:", "X-Original-To:", "Delivered-To:", "Received:"] {
        ensure!(
            rest.starts_with(field.as_bytes()),
            "no {field} in {}",
            rest.escape_ascii()
        );
        let lines = rest.split_inclusive(|octet| *octet == b'\n');
        let folded = lines
            .skip(1)
            .take_while(|line| line.starts_with(b" ") || line.starts_with(b"\t"));
        let first = rest
            .iter()
            .position(|octet| *octet == b'\n')
            .map_or(rest.len(), |end| end + 1);
        let length = first + folded.map(<[u8]>::len).sum::<usize>();
        rest = rest.get(length..).unwrap_or_default();
        if field == "Delivered-To:" {
            rest = rest.strip_prefix(b"X-Angarium-Author: login\r\n").unwrap_or(rest);
        }
    }
    Ok(rest)
}
