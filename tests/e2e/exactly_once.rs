//! Requests that need several commits, with a kill after each of them, or another writer between them.

pub(crate) mod bulk;
mod events;
mod jmap;

use std::{
    ops::{Deref, RangeInclusive},
    sync::Arc,
};

use anyhow::{Context as _, Result};
use bytes::Bytes;
use message::EmailAddress;
use parking_lot::{Condvar, Mutex};
use store::{
    command::DEFAULT_TENANT,
    engine::{Engine, Group, Snapshot, StoreError, Write, memory::MemoryEngine},
    key::{Key, KeyRange, Keyspace, mailbox::MailboxKey},
    options::Options,
    read,
    record::directory::AddressOwner,
    store::Store,
};
use testkit::{DEADLINE, Home, Imap, Node, eventually};

const ALICE: &str = "alice@example.org";

/// An engine that remembers each write, and can hold one back.
#[derive(Clone, Default)]
struct Recorder {
    engine: Arc<MemoryEngine>,
    groups: Arc<Mutex<Vec<Vec<Write>>>>,
    gate: Arc<Mutex<Gate>>,
    opened: Arc<Condvar>,
}

#[derive(Default)]
enum Gate {
    #[default]
    Open,
    Awaits(fn(&Write) -> bool),
    Holds,
}

impl Engine for Recorder {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.engine.get(key)
    }

    fn write(&self, group: Group) -> Result<(), StoreError> {
        let mut gate = self.gate.lock();
        if matches!(*gate, Gate::Awaits(is_it) if group.writes.iter().any(is_it)) {
            *gate = Gate::Holds;
            // With a limit, so that a failed test ends.
            self.opened.wait_for(&mut gate, DEADLINE);
        }

        self.groups.lock().push(group.writes.clone());
        self.engine.write(group)
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        self.engine.snapshot()
    }
}

impl Recorder {
    /// Holds back the next commit with such a write, and all after it.
    fn hold(&self, is_it: fn(&Write) -> bool) {
        *self.gate.lock() = Gate::Awaits(is_it);
    }

    async fn is_holding(&self) -> Result<()> {
        eventually("a commit is held", async || {
            Ok(matches!(*self.gate.lock(), Gate::Holds))
        })
        .await
    }

    fn release(&self) {
        *self.gate.lock() = Gate::Open;
        self.opened.notify_all();
    }

    fn count(&self) -> usize {
        self.groups.lock().len()
    }
}

/// A server over a [`Recorder`].
struct Recorded {
    node: Node,
    recorder: Recorder,
}

impl Deref for Recorded {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl Recorded {
    async fn start() -> Result<Self> {
        let home = Home::new(&["store.max_group=1"]).await?;
        let recorder = Recorder::default();
        let copy = home.with_store(async |store| {
            let view = store.snapshot();
            let mut writes = Vec::new();
            for space in Keyspace::ALL {
                for key in view.keys(KeyRange::all(space)) {
                    let key = key?;
                    let value = view.get(&key)?;
                    writes.push((key, value));
                }
            }
            recorder.write(Group::new(writes, true))?;
            Ok(store.options())
        });
        let options = copy.await?;

        let node = Node::start_with(&home, Store::over(recorder.clone(), options)?, Vec::new()).await?;
        Ok(Self { node, recorder })
    }

    /// Stops the server. Returns the moments at which it could have been killed since it had made so many commits.
    async fn kills_since(self, first: usize) -> Result<Kills> {
        let kills = Kills {
            home: self.home.clone(),
            moments: first..=self.recorder.count(),
            recorder: self.recorder,
        };
        self.node.stop().await?;
        Ok(kills)
    }
}

struct Kills {
    home: Home,
    recorder: Recorder,
    moments: RangeInclusive<usize>,
}

impl Kills {
    /// The store as the next kill has left it.
    fn next_store(&mut self) -> Result<Option<Store>> {
        let Some(count) = self.moments.next() else {
            return Ok(None);
        };

        let engine = MemoryEngine::default();
        for writes in &self.recorder.groups.lock()[..count] {
            engine.write(Group::new(writes.clone(), true))?;
        }
        Ok(Some(Store::over(engine, Options::default())?))
    }

    /// A server that has started after the next kill.
    async fn next_server(&mut self) -> Result<Option<Node>> {
        match self.next_store()? {
            Some(store) => Ok(Some(Node::start_with(&self.home, store, Vec::new()).await?)),
            None => Ok(None),
        }
    }
}

/// The number of messages in a mailbox.
pub(crate) async fn count(imap: &mut Imap, mailbox: &str) -> Result<usize> {
    let reply = imap.ok(&format!("STATUS {mailbox} (MESSAGES)")).await?.text();
    let (_, rest) = reply.split_once("(MESSAGES ").context("no number")?;
    Ok(rest.split(')').next().unwrap().parse()?)
}

/// A mailbox of Alice.
fn mailbox_key(node: &Node, name: &str) -> Result<MailboxKey> {
    let view = node.server.store.snapshot();
    let address = EmailAddress::parse(ALICE.as_bytes())?;
    let found = read::directory::address(&view, DEFAULT_TENANT, &address.lookup_key())?;
    let Some(AddressOwner::Account(account)) = found.map(|it| it.owner) else {
        panic!("no account");
    };

    let mut names = read::mailbox::names(&view, DEFAULT_TENANT, account)?.into_iter();
    let (_, id) = names.find(|(it, _)| it.as_str() == name).context("no mailbox")?;
    Ok(MailboxKey::new(DEFAULT_TENANT, account, id))
}
