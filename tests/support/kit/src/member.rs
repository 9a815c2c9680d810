//! One node of a cluster, in a process of its own.

use std::{fs, net::Ipv4Addr, ops::Deref};

use angarium::client::pop3::{Pop3, Stored};
use anyhow::{Context, ensure};
use message::id::MessageId;
use serde_json::Value;

use crate::{Addresses, DOMAIN, PASSWORD, Process, Program, Shell, retry};

/// The port for other nodes. The listeners have the ports after it, all below those that the system chooses.
const PORT: u16 = 24800;

const LISTENERS: [&str; 8] = [
    "mx",
    "imap",
    "imaps",
    "pop3",
    "sieve",
    "submission",
    "submissions",
    "web",
];

/// A node with an IP address of its own. It dereferences to the addresses of its listeners, which restarts do not change.
pub struct TestMember {
    /// Its name in the cluster.
    pub name: String,
    /// Its IP address.
    pub ip: Ipv4Addr,
    /// Its server, unless that was stopped or killed.
    pub server: Option<Process>,
    /// The program, with its directory and settings.
    pub program: Program,
    addresses: Addresses,
}

impl Deref for TestMember {
    type Target = Addresses;

    fn deref(&self) -> &Addresses {
        &self.addresses
    }
}

impl TestMember {
    /// A node that has no store yet.
    pub fn new(program: &str, name: &str, ip: Ipv4Addr, settings: &[&str]) -> anyhow::Result<Self> {
        let program = Program::new(program, &[&format!("http.bind={ip}:{}", PORT + 1)])?;
        for (listener, port) in LISTENERS.into_iter().zip(PORT + 2..) {
            program
                .home
                .set(&[&format!("listeners.{listener}.bind={ip}:{port}")]);
        }
        program.home.set(settings);
        Ok(Self {
            name: name.to_owned(),
            ip,
            server: None,
            program,
            addresses: Addresses::default(),
        })
    }

    /// Where other nodes reach it.
    #[must_use]
    pub fn cluster_address(&self) -> String {
        format!("{}:{PORT}", self.ip)
    }

    /// The options that `cluster init` and `cluster join` need for it.
    #[must_use]
    pub fn options(&self) -> String {
        format!("--address {} --name {}", self.cluster_address(), self.name)
    }

    /// Starts its server and waits until that listens. It may have no leader yet.
    pub async fn start(&mut self) -> anyhow::Result<()> {
        let server = self.program.serve().await.context(self.name.clone())?;
        self.addresses = Addresses::clone(&server);
        self.server = Some(server);
        Ok(())
    }

    /// Its server, which must have been started.
    pub fn process(&mut self) -> anyhow::Result<&mut Process> {
        self.server
            .as_mut()
            .with_context(|| format!("{} does not run", self.name))
    }

    /// Stops its server gracefully, and returns the log.
    pub async fn stop(&mut self) -> anyhow::Result<String> {
        self.server.take().context("no server to stop")?.stop().await
    }

    /// Kills its server.
    pub async fn kill(&mut self) -> anyhow::Result<()> {
        self.server.take().context("no server to kill")?.kill().await
    }

    /// What all its servers have logged.
    pub fn log(&self) -> anyhow::Result<String> {
        let log = fs::read(self.program.home.path().join("log"))?;
        Ok(String::from_utf8_lossy(&log).into_owned())
    }

    /// A connection to its administration socket.
    pub async fn shell(&self) -> anyhow::Result<Shell> {
        Shell::connect(&self.program.home.socket()).await
    }

    /// Runs an administration command once.
    pub async fn run(&self, line: &str) -> anyhow::Result<Value> {
        self.shell().await?.run(line).await
    }

    /// Sends a message until it is accepted, as another server would. An attempt that failed may have left a copy with another id.
    pub async fn deliver(&self, account: &str, text: &str) -> anyhow::Result<MessageId> {
        let to = format!("{account}@{DOMAIN}");
        retry(&format!("{} accepts mail", self.name), async || {
            self.smtp().await?.deliver(&to, text).await
        })
        .await
    }

    /// Waits until POP3 shows the message with this id, which must be there only once.
    pub async fn read(&self, account: &str, id: MessageId) -> anyhow::Result<Stored<String>> {
        retry(&format!("{} has {id}", self.name), async || {
            let mut pop3 = Pop3::login(self.of("pop3")?, &format!("{account}@{DOMAIN}"), PASSWORD).await?;
            let mut copies = pop3.all().await?;
            pop3.quit().await?;
            copies.retain(|copy| String::from_utf8_lossy(&copy.octets).contains(&id.to_string()));
            ensure!(copies.len() <= 1, "{} copies", copies.len());
            copies.pop().context("it is not in the mailbox")
        })
        .await
    }
}
