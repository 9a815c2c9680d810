//! Where a server listens, and connections to it.

use std::{collections::BTreeMap, net::SocketAddr, path::PathBuf};

use angarium::client::{Trust, pop3::Pop3};
use anyhow::{Context, ensure};
use base64ct::{Base64, Encoding as _};

use crate::{Client, DOMAIN, Http, eventually};

/// Where a server listens, as its ready line says.
#[derive(Clone, Debug, Default)]
pub struct Addresses {
    listeners: BTreeMap<String, SocketAddr>,
    /// The certificate that the server has made for itself.
    pub certificate: PathBuf,
}

impl Addresses {
    /// Reads `ready mx=127.0.0.1:2525 pop3=127.0.0.1:2110`.
    pub(crate) fn parse(ready: &str, certificate: PathBuf) -> anyhow::Result<Self> {
        let listeners = ready.trim_end().strip_prefix("ready");
        let listeners = listeners
            .with_context(|| format!("not ready: {ready:?}"))?
            .split_whitespace();
        let listener = |word: &str| {
            let (name, addresses) = word.split_once('=')?;
            Some((name.to_owned(), addresses.split(',').next()?.parse().ok()?))
        };
        let listeners = listeners.map(|word| listener(word).with_context(|| format!("no address: {word:?}")));
        Ok(Self {
            listeners: listeners.collect::<anyhow::Result<_>>()?,
            certificate,
        })
    }

    /// The first address of a listener, or of `http`.
    pub fn of(&self, listener: &str) -> anyhow::Result<SocketAddr> {
        let address = self.listeners.get(listener).copied();
        address.with_context(|| format!("no listener {listener}"))
    }

    /// What a client needs to trust the server.
    pub fn trust(&self) -> anyhow::Result<Trust> {
        Trust::read(&self.certificate, DOMAIN)
    }

    /// A connection on which nothing was read yet.
    pub async fn connect(&self, listener: &str) -> anyhow::Result<Client> {
        Client::connect(self.of(listener)?).await
    }

    /// A client for HTTP.
    pub fn http(&self, listener: &str) -> anyhow::Result<Http> {
        self.of(listener).map(Http::new)
    }

    /// The same for `web`.
    pub fn web(&self) -> anyhow::Result<Http> {
        self.http("web")
    }

    /// A connection for SMTP after EHLO.
    pub async fn smtp_to(&self, listener: &str) -> anyhow::Result<Client> {
        let mut client = self.connect(listener).await?;
        client.expect("220 ").await?;
        client.ask("EHLO client.example", "250 ").await?;
        Ok(client)
    }

    /// The same to `mx`.
    pub async fn smtp(&self) -> anyhow::Result<Client> {
        self.smtp_to("mx").await
    }

    /// The same after STARTTLS and another EHLO.
    pub async fn starttls(&self, listener: &str) -> anyhow::Result<Client> {
        let mut client = self.smtp_to(listener).await?;
        client.ask("STARTTLS", "220 ").await?;
        let mut client = client.secure(&self.trust()?).await?;
        client.ask("EHLO client.example", "250 ").await?;
        Ok(client)
    }

    /// A connection for submission, on which this account has logged in.
    pub async fn submission(&self, login: &str, password: &str) -> anyhow::Result<Client> {
        let mut client = self.starttls("submission").await?;
        client.ask(&plain(login, password), "235 ").await?;
        Ok(client)
    }

    /// A connection for POP3 after its greeting.
    pub async fn pop3(&self) -> anyhow::Result<Client> {
        let mut client = self.connect("pop3").await?;
        client.expect("+OK ").await?;
        Ok(client)
    }

    /// The reply to a log-in over POP3.
    pub async fn pop3_login(&self, login: &str, password: &str) -> anyhow::Result<String> {
        let mut client = self.pop3().await?;
        client.ask(&format!("USER {login}"), "+OK").await?;
        let reply = client.command(&format!("PASS {password}")).await?;
        if reply.starts_with("+OK") {
            // The mailbox is free again when the server has answered.
            client.ask("QUIT", "+OK").await?;
        }
        Ok(reply)
    }

    /// A connection for POP3 with an open mailbox.
    pub async fn mailbox(&self, login: &str, password: &str) -> anyhow::Result<Client> {
        let mut client = self.pop3().await?;
        client.ask(&format!("USER {login}"), "+OK").await?;
        client.ask(&format!("PASS {password}"), "+OK").await?;
        Ok(client)
    }

    /// Waits until a mailbox has `count` messages, and reads them.
    pub async fn messages(&self, login: &str, password: &str, count: usize) -> anyhow::Result<Vec<Vec<u8>>> {
        let pop3 = self.of("pop3")?;
        let mut messages = Vec::new();
        eventually(&format!("{count} messages for {login}"), async || {
            let mut client = Pop3::login(pop3, login, password).await?;
            let is_complete = client.count().await? >= count;
            if is_complete {
                let stored = client.all::<String>().await?.into_iter();
                messages = stored.map(|message| message.octets).collect();
            }
            client.quit().await?;
            Ok(is_complete)
        })
        .await?;
        let found = messages.len();
        ensure!(found == count, "{login} has {found} messages, not {count}");
        Ok(messages)
    }
}

/// A log-in by AUTH PLAIN. RFC 4616 §2
#[must_use]
pub fn plain(login: &str, password: &str) -> String {
    let credentials = format!("\0{login}\0{password}");
    format!("AUTH PLAIN {}", Base64::encode_string(credentials.as_bytes()))
}
