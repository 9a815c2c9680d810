//! Users who read, mark and delete their mail over JMAP, REST and ActiveSync, each time with another protocol and node.
//!
//! A message only moves forward through its stages. So a request without an answer may take effect at any later time, and what a
//! listing may show is a range: from the last stage that was confirmed or seen to the last that was requested.

mod protocols;

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::IndexedRandom as _};
use testkit::{Addresses, DOMAIN, TestMember, pause, retry};
use tokio::sync::watch;

use self::protocols::{ActiveSync, Jmap, Listed, Protocol, Rest};
use crate::{
    checks::{Violation, violation},
    message::TestMessage,
};

/// The names of the protocols, in the order of [`WebUser::changes`].
pub(super) const PROTOCOLS: [&str; 3] = ["JMAP", "REST", "ActiveSync"];

/// A mailbox with fewer messages gets a new one, over IMAP.
const MESSAGES: usize = 8;

const PAUSE: Duration = Duration::from_millis(400);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    NotStored,
    Unread,
    Read,
    Deleted,
}

/// For the number of each message, the earliest and the latest stage that it can have. Deleted messages are forgotten.
#[derive(Default)]
struct Expected(BTreeMap<u64, [Stage; 2]>);

impl Expected {
    fn check(&mut self, listing: &[Listed]) -> Result<(), Violation> {
        let mut shown = BTreeMap::new();
        for Listed { number, stage, .. } in listing {
            if shown.insert(*number, *stage).is_some() || !self.0.contains_key(number) {
                return violation(format!("message {number} is doubled, or back after its deletion"));
            }
        }
        for (number, [earliest, latest]) in &mut self.0 {
            let stage = match shown.get(number) {
                Some(stage) => *stage,
                None if *earliest == Stage::NotStored => continue,
                None => Stage::Deleted,
            };
            if stage < *earliest || stage > *latest {
                return violation(format!(
                    "message {number} is {stage:?}, not {earliest:?} to {latest:?}"
                ));
            }
            *earliest = stage;
        }
        self.0.retain(|_, [earliest, _]| *earliest != Stage::Deleted);
        Ok(())
    }

    /// Sends a request that brings a message to a stage.
    async fn advance(
        &mut self,
        number: u64,
        to: Stage,
        request: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        let [earliest, latest] = self.0.entry(number).or_insert([Stage::NotStored; 2]);
        *latest = to.max(*latest);
        request.await?;
        *earliest = to;
        Ok(())
    }
}

/// An account, and its only client.
pub(super) struct WebUser {
    name: String,
    token: String,
    expected: Expected,
    appended: u64,
    /// Confirmed changes, by protocol.
    pub(super) changes: [u64; 3],
    rng: StdRng,
}

impl WebUser {
    /// The account must exist.
    pub(super) async fn new(node: &TestMember, name: &str, seed: u64) -> Result<Self> {
        let line = format!(
            "token add {name} --account {name}@{DOMAIN} --scope mail:read --scope mail:write --expires 1d"
        );
        let answer = retry(&line, async || node.run(&line).await).await?;
        Ok(Self {
            name: name.to_owned(),
            token: answer["token"].as_str().context("no token")?.to_owned(),
            expected: Expected::default(),
            appended: 0,
            changes: [0; 3],
            rng: StdRng::seed_from_u64(seed),
        })
    }

    /// Works until it is stopped, or finds a violation. Other errors are to be expected during faults.
    pub(super) async fn run(mut self, nodes: Vec<Addresses>, stop: watch::Receiver<bool>) -> Result<Self> {
        while !*stop.borrow() {
            let (node, protocol) = (self.rng.random_range(0..3), self.rng.random_range(0..3));
            drop(self.visit(&nodes[node], protocol).await?);
            pause(PAUSE).await;
        }
        Ok(self)
    }

    /// Every protocol must work on every node.
    pub(super) async fn check(&mut self, nodes: &[TestMember]) -> Result<()> {
        for (node, protocol) in nodes
            .iter()
            .flat_map(|node| [0, 1, 2].map(|protocol| (node, protocol)))
        {
            let what = format!("{} on {}", PROTOCOLS[protocol], node.name);
            retry(&what, async || match self.visit(node, protocol).await {
                Ok(attempt) => attempt.map(Ok),
                Err(violation) => Ok(Err(violation)),
            })
            .await??;
        }
        Ok(())
    }

    /// The outer error is a violation.
    async fn visit(&mut self, node: &Addresses, protocol: usize) -> Result<Result<()>> {
        let changed = match protocol {
            0 => self.work::<Jmap>(node).await,
            1 => self.work::<Rest>(node).await,
            _ => self.work::<ActiveSync>(node).await,
        };
        match changed {
            Err(why) if why.is::<Violation>() => Err(why.context(format!(
                "{} of {} at {}",
                PROTOCOLS[protocol],
                self.name,
                node.of("web")?
            ))),
            changed => Ok(changed.map(|count| self.changes[protocol] += count)),
        }
    }

    /// Checks the listing, reads one message, and marks or deletes it. Returns the number of changes.
    async fn work<P: Protocol>(&mut self, node: &Addresses) -> Result<u64> {
        // Passwords need HTTPS, so the client acts as a reverse proxy.
        let web = node
            .web()?
            .header("x-forwarded-proto", "https")
            .header("x-forwarded-for", "198.51.100.1");
        let (client, listing) = P::list(web, &format!("{}@{DOMAIN}", self.name), &self.token).await?;
        self.expected.check(&listing)?;
        if listing.len() < MESSAGES {
            self.appended += 1;
            let (mut imap, message) = (node.imap(&self.name).await?, message(self.appended));
            let append = async {
                let reply = imap.append("INBOX", message.octets).await?;
                ensure!(reply.is_ok(), "{}", reply.status);
                Ok(())
            };
            self.expected
                .advance(message.number, Stage::Unread, append)
                .await?;
        }
        let Some(
            item @ Listed {
                number, id, stage, ..
            },
        ) = listing.choose(&mut self.rng)
        else {
            return Ok(0);
        };
        if client.read(item).await? != *message(*number).octets {
            violation(format!("message {number} is changed"))?;
        }
        let next = if *stage == Stage::Unread {
            Stage::Read
        } else {
            Stage::Deleted
        };
        self.expected
            .advance(*number, next, client.change(id, next))
            .await?;
        Ok(1)
    }
}

fn message(number: u64) -> TestMessage {
    TestMessage::of_length(number, 500, &mut StdRng::seed_from_u64(number))
}

#[cfg(test)]
mod tests {
    use Stage::{Deleted, NotStored, Read, Unread};

    use super::*;

    #[test]
    fn violations_are_found_in_a_listing() -> Result<()> {
        for (range, shown, is_allowed) in [
            ([NotStored, Unread], &[][..], true),
            ([Unread, Read], &[true], true),
            ([Read, Deleted], &[], true),
            ([Unread, Read], &[], false),
            ([Unread, Unread], &[true], false),
            ([Unread, Unread], &[false, false], false),
            ([Read, Deleted], &[false], false),
            ([Deleted, Deleted], &[true], false),
        ] {
            let listing = shown
                .iter()
                .map(|is_read| Listed::new(Some("id"), Some("message 1"), *is_read, ""));
            let checked = Expected([(1, range)].into()).check(&listing.collect::<Result<Vec<_>>>()?);
            assert_eq!(checked.is_ok(), is_allowed, "{range:?}, {shown:?}");
        }
        Ok(())
    }
}
