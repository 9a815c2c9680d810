//! A site in containers: how they are entered, stopped and started, and which of their ports the machine publishes.

use std::{
    net::{IpAddr, SocketAddr},
    str::FromStr,
};

use anyhow::Context as _;

use crate::{dovecot::addresses, host::Host, program};

/// The plan's explanation for a port that is reachable only inside the containers, because `--publish` does not name it.
pub(crate) const UNPUBLISHED: &str = "it stays closed, because --publish does not name it";

/// The containers of Postfix and Dovecot.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Containers {
    /// The command that runs a program in a container. `{}` stands for `postfix`, `dovecot` or `rspamd`.
    pub exec: String,
    /// The command that stops all containers, which frees their ports.
    pub stop: String,
    /// The command that starts the containers again.
    pub start: String,
    /// The ports that `--publish` names. Other ports stay closed.
    pub ports: Vec<PublishedPort>,
}

/// A port of a container that is open on the machine. It is written as for Docker: `[[IP:]PORT:]PORT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PublishedPort {
    address: Option<IpAddr>,
    outer: u16,
    pub(crate) inner: u16,
}

impl FromStr for PublishedPort {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "expected a port such as 25, 2525:25 or 192.0.2.1:25:25";
        let mut parts = text.trim().trim_end_matches("/tcp").rsplitn(3, ':');
        let inner = parts.next().unwrap_or_default();
        let outer = parts.next().unwrap_or(inner);
        let address = parts
            .next()
            .map(|address| address.trim_matches(['[', ']']).parse());

        match (address.transpose(), outer.parse(), inner.parse()) {
            (Ok(address), Ok(outer @ 1..), Ok(inner @ 1..)) => Ok(Self {
                address,
                outer,
                inner,
            }),
            _ => Err(EXPECTED),
        }
    }
}

impl PublishedPort {
    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        match self.address {
            Some(address) => vec![(address, self.outer).into()],
            None => addresses("*, ::", self.outer),
        }
    }
}

impl Containers {
    pub(crate) fn host(&self, program: &str) -> anyhow::Result<Host> {
        Host::container(&self.exec.replace("{}", program))
    }

    /// The addresses on the machine that lead to a port of a container.
    pub(crate) fn published(&self, port: u16) -> Vec<SocketAddr> {
        self.ports
            .iter()
            .filter(|published| published.inner == port)
            .flat_map(PublishedPort::addresses)
            .collect()
    }

    pub(crate) fn stop(&self) -> anyhow::Result<()> {
        run(&self.stop).context("--stop")
    }

    pub(crate) fn start(&self) -> anyhow::Result<()> {
        run(&self.start).context("--start")
    }
}

fn run(line: &str) -> anyhow::Result<()> {
    let (name, arguments) = program::split(line)?;
    program::start_daemon(program::command(&name, arguments))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_written_as_for_docker() {
        for (text, address, inner) in [
            ("25", "0.0.0.0:25", 25),
            ("2525:25/tcp", "0.0.0.0:2525", 25),
            ("[::1]:1143:143", "[::1]:1143", 143),
        ] {
            let port: PublishedPort = text.parse().unwrap();
            assert_eq!(
                (port.addresses()[0].to_string().as_str(), port.inner),
                (address, inner)
            );
        }
        for text in ["", "0", "smtp", "192.0.2.1:25", "host:25:25"] {
            assert!(text.parse::<PublishedPort>().is_err(), "{text}");
        }
    }
}
