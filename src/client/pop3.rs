//! A minimal POP3 client (RFC 1939) for the load generator and for tests.

use std::{net::SocketAddr, str::FromStr};

use anyhow::{Context as _, bail};
use auth::Secret;

use super::{Connection, Trust};

/// How many RETR commands are pipelined at once.
const PIPELINED: usize = 32;

/// A message that was downloaded from a POP3 mailbox.
#[derive(Clone, Debug)]
pub struct Stored<U> {
    /// The unique ID of the message, as UIDL lists it.
    pub uid: U,
    /// The raw message, without dot-stuffing.
    pub octets: Vec<u8>,
}

/// A POP3 session. All methods fail when the connection fails or the server refuses.
pub struct Pop3 {
    connection: Connection,
}

#[expect(clippy::missing_errors_doc, reason = "see the type")]
impl Pop3 {
    /// Connects and logs in.
    pub async fn login(to: SocketAddr, account: &str, password: &str) -> anyhow::Result<Self> {
        let mut pop3 = Self::connect(to).await?;
        pop3.log_in(account, &Secret::new(password)).await?;
        Ok(pop3)
    }

    /// Connects and reads the greeting.
    pub async fn connect(to: SocketAddr) -> anyhow::Result<Self> {
        Self::greeted(Connection::open(to).await?).await
    }

    /// Connects with implicit TLS and reads the greeting.
    pub async fn connect_tls(to: SocketAddr, trust: &Trust) -> anyhow::Result<Self> {
        Self::greeted(Connection::open(to).await?.secure(trust).await?).await
    }

    async fn greeted(connection: Connection) -> anyhow::Result<Self> {
        let mut pop3 = Self { connection };
        pop3.status().await.context("greeting")?;
        Ok(pop3)
    }

    /// Upgrades the connection to TLS with STLS (RFC 2595 §4).
    pub async fn start_tls(mut self, trust: &Trust) -> anyhow::Result<Self> {
        self.command("STLS").await?;
        let connection = self.connection.secure(trust).await?;
        Ok(Self { connection })
    }

    /// Logs in with USER and PASS.
    pub async fn log_in(&mut self, account: &str, password: &Secret) -> anyhow::Result<()> {
        let password = std::str::from_utf8(password.expose())?;
        self.command(&format!("USER {account}")).await?;
        self.command(&format!("PASS {password}")).await.map(drop)
    }

    /// Asks for the number of messages in the mailbox, with STAT.
    pub async fn count(&mut self) -> anyhow::Result<usize> {
        let status = self.command("STAT").await?;
        let count = status.split(' ').next().and_then(|count| count.parse().ok());
        count.with_context(|| format!("STAT was answered {status:?}"))
    }

    /// Lists the unique IDs of all messages with UIDL, in the order of the message numbers.
    pub async fn uids<U: FromStr>(&mut self) -> anyhow::Result<Vec<U>> {
        self.command("UIDL").await?;
        let text = String::from_utf8(self.connection.text().await?)?;
        let uid = |line: &str| line.split_once(' ').and_then(|(_, uid)| uid.parse().ok());
        text.lines()
            .map(|line| uid(line).with_context(|| format!("UIDL was answered {line:?}")))
            .collect()
    }

    /// Downloads a message with RETR. Message numbers start at 1.
    pub async fn retrieve(&mut self, number: usize) -> anyhow::Result<Vec<u8>> {
        self.command(&format!("RETR {number}")).await?;
        self.connection.text().await
    }

    /// Downloads all messages of the mailbox, each with its unique ID.
    pub async fn all<U: FromStr + Clone>(&mut self) -> anyhow::Result<Vec<Stored<U>>> {
        let uids: Vec<U> = self.uids().await?;
        let mut all = Vec::with_capacity(uids.len());
        for uids in uids.chunks(PIPELINED) {
            let first = all.len() + 1;
            let numbers = first..first + uids.len();
            let commands: String = numbers.map(|number| format!("RETR {number}\r\n")).collect();
            self.connection.write(commands.as_bytes()).await?;
            for uid in uids {
                self.status().await?;
                all.push(Stored {
                    uid: uid.clone(),
                    octets: self.connection.text().await?,
                });
            }
        }
        Ok(all)
    }

    /// Marks a message as deleted with DELE. The server deletes it at QUIT.
    pub async fn delete(&mut self, number: usize) -> anyhow::Result<()> {
        self.command(&format!("DELE {number}")).await.map(drop)
    }

    /// Sends NOOP, and waits for `+OK`.
    pub async fn noop(&mut self) -> anyhow::Result<()> {
        self.command("NOOP").await.map(drop)
    }

    /// Deletes the marked messages and ends the session.
    pub async fn quit(mut self) -> anyhow::Result<()> {
        self.command("QUIT").await?;
        self.connection.end().await
    }

    /// Sends a command. Returns the text after `+OK`.
    async fn command(&mut self, line: &str) -> anyhow::Result<String> {
        self.connection.write(format!("{line}\r\n").as_bytes()).await?;
        let verb = line.split(' ').next().unwrap_or_default();
        self.status().await.with_context(|| verb.to_owned())
    }

    async fn status(&mut self) -> anyhow::Result<String> {
        let line = String::from_utf8(self.connection.line().await?)?;
        match line.strip_prefix("+OK") {
            Some(rest) => Ok(rest.trim().to_owned()),
            None => bail!("answered {:?}", line.trim_end()),
        }
    }
}
