//! Other mail servers, to which the server under test passes mail on. Every accepted message must arrive there unchanged, and more
//! than once only if a delivery was interrupted when the other server had the whole message.

use std::{collections::BTreeMap, net::Ipv4Addr, time::Duration};

use anyhow::{Context, ensure};
use serde_json::Value;
use testkit::{Home, MailAnswer, MailServer, Shell, until};
use tokio::net::TcpListener;

use crate::{
    accounts::{FIRST, domain},
    checks::{Violation, is_same, violation},
    message::{History, Outcome, TestMessage},
};

/// How long the queue may take to become empty when all destinations work.
const SENDING_LIMIT: Duration = Duration::from_secs(60);

/// The mail server of a domain. It does not run at first.
pub(crate) struct Destination {
    pub(crate) account: usize,
    pub(crate) port: u16,
    server: Option<MailServer>,
    received: Vec<String>,
}

impl Destination {
    /// Chooses a port, and sets the route to it.
    pub(crate) async fn new(home: &Home, number: usize) -> anyhow::Result<Self> {
        let (account, port) = (FIRST + number, MailServer::free_port().await?);
        for setting in [
            "host=127.0.0.1",
            &format!("port={port}"),
            "tls=none",
            "relay=true",
        ] {
            home.set(&[&format!("routes.\"{}\".{setting}", domain(account))]);
        }
        Ok(Self {
            account,
            port,
            server: None,
            received: Vec::new(),
        })
    }

    /// Starts the server, or another one in its place.
    pub(crate) async fn start(
        &mut self,
        answers: impl FnMut(&str) -> Option<MailAnswer> + Send + 'static,
    ) -> anyhow::Result<()> {
        self.received();
        self.server = None;
        let address = (Ipv4Addr::LOCALHOST, self.port);
        let freed = until(SENDING_LIMIT, async || Ok(TcpListener::bind(address).await.ok()));
        // Binding a second time could fail: a child that another test has just forked holds a copy of the socket.
        let listener = freed.await?.context("the port is still in use")?;
        self.server = Some(MailServer::start_on(listener, None, answers)?);
        Ok(())
    }

    /// How many messages have arrived.
    pub(crate) fn received(&mut self) -> usize {
        while let Some(mail) = self.server.as_mut().and_then(MailServer::try_next) {
            self.received.push(mail.text);
        }
        self.received.len()
    }

    /// Checks what has arrived, and returns the number of duplicates.
    fn check(&mut self, history: &History) -> Result<usize, Violation> {
        self.received();
        let (sent, mut copies) = (history.of(self.account), BTreeMap::new());
        for text in &self.received {
            let number = TestMessage::number_of(text.as_bytes()).unwrap_or_default();
            match sent.get(&number) {
                Some(entry) if is_same(text.as_bytes(), &entry.octets) => {}
                Some(_) => return violation(format!("message {number} was changed on its way")),
                None => {
                    return violation(format!(
                        "message {number} was not sent to {}",
                        domain(self.account)
                    ));
                }
            }
            *copies.entry(number).or_insert(0_usize) += 1;
        }
        let mut accepted = sent
            .iter()
            .filter(|(_, entry)| entry.outcome == Outcome::Accepted);
        match accepted.find(|(number, _)| !copies.contains_key(number)) {
            Some((number, _)) => violation(format!("message {number} was answered 250 and is lost")),
            None => Ok(self.received.len() - copies.len()),
        }
    }
}

/// Waits until the queue is empty, and checks that everything has arrived, with at most `max_duplicates` duplicates.
/// All destinations must be running.
pub(crate) async fn check_destinations(
    home: &Home,
    history: &History,
    destinations: &mut [Destination],
    max_duplicates: usize,
) -> anyhow::Result<()> {
    let mut shell = Shell::connect(&home.socket()).await?;
    for destination in &*destinations {
        // Ends a pause of the domain. The command fails if no mail waits for it.
        shell
            .ask(&format!("queue retry --domain {}", domain(destination.account)))
            .await?;
    }
    let mut left = Value::Null;
    let sent = until(SENDING_LIMIT, async || {
        left = shell.run("queue list").await?;
        let is_empty = left
            .get("items")
            .and_then(Value::as_array)
            .is_some_and(Vec::is_empty);
        Ok(is_empty.then_some(()))
    });
    ensure!(sent.await?.is_some(), "the queue still has {left}");
    let mut copies = 0;
    for destination in destinations {
        copies += destination.check(history)?;
    }
    match copies > max_duplicates {
        true => Err(Violation(format!(
            "{copies} duplicates have arrived, {max_duplicates} are allowed"
        ))
        .into()),
        false => Ok(()),
    }
}
