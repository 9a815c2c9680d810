//! Gives commands to a store and to the model.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use message::id::CommandId;
use store::{
    command::{Command, Proposal, Settle},
    feed::Feed,
    key::{KeyRange, Keyspace},
    propose::{Answer, ProposeError},
    read::job::next_reap,
    store::Store,
    view::View,
};
use tokio::runtime::Runtime;

use crate::{
    compare,
    generator::{Action, Generator, Seed, about},
    model::Model,
};

/// A store and the model.
pub(crate) struct Runner {
    pub(crate) store: Store,
    model: Model,
    generator: Generator,
    proposed: Proposed,
    /// How often commands had each outcome.
    pub(crate) seen: BTreeMap<String, u32>,
    runtime: Runtime,
    /// Whether it is checked that rejected commands change nothing, which takes most of the time.
    pub(crate) compares_rejected: bool,
}

/// Accepted messages: a repetition must refer to the same blob.
type Proposed = HashMap<CommandId, Proposal>;

impl Runner {
    pub(crate) fn new(store: Store) -> Self {
        let mut runner = Self::with(store, Model::default());
        for action in runner.generator.setup() {
            runner.step(action);
        }
        runner
    }

    pub(crate) fn with(store: Store, model: Model) -> Self {
        Self {
            store,
            model,
            generator: Generator::default(),
            proposed: Proposed::new(),
            seen: BTreeMap::new(),
            runtime: runtime(),
            compares_rejected: true,
        }
    }

    pub(crate) fn into_model(self) -> Model {
        self.model
    }

    /// Proposes commands one after another; returns them with those of the setup.
    pub(crate) fn run(&mut self, seeds: &[Seed]) -> Vec<Action> {
        let mut actions = Generator::default().setup();
        for seed in seeds {
            let action = self.generator.next(*seed, &self.model);
            actions.push(action.clone());
            self.step(action);
        }
        actions
    }

    /// Compares everything that can be read with the model.
    pub(crate) fn check(&mut self) {
        compare::compare(&self.store, &self.model);
    }

    /// Removes what is left of deleted mailboxes and blobs.
    pub(crate) fn reap_everything(&mut self) {
        let tenants: Vec<_> = self.model.tenants.keys().copied().collect();
        for tenant in tenants {
            while let Some(reap) = next_reap(&self.store.snapshot(), tenant).unwrap() {
                let action = self.generator.propose(Command::Reap(reap));
                self.step(action);
            }
        }
        self.check();
        let gone = |tenant| !self.model.tenants.contains_key(&tenant);
        assert!(
            self.model
                .deleted_mailboxes
                .values()
                .all(|deleted| gone(deleted.tenant)),
            "deleted_mailboxes are left"
        );
        assert!(
            self.model.deleted_blobs.values().all(|(tenant, _)| gone(*tenant)),
            "chunks are left"
        );
    }

    fn step(&mut self, action: Action) {
        let before = self.compares_rejected.then(|| dump(&self.store));
        let proposal = self
            .runtime
            .block_on(write(&self.store, &action, &mut self.proposed));
        let expected = self.model.apply(&proposal);
        // As in a cluster, where commands, answers and changes travel between nodes.
        let forwarded = Proposal::new(proposal.id, proposal.at, transmitted(&proposal.command));
        let mut changes = self.store.changes();
        let answer = transmitted(&self.runtime.block_on(self.store.propose(forwarded)));
        if let Some(Feed::Committed(group)) = changes.ready() {
            assert_eq!(transmitted(&group), group);
        }
        if answer.is_err() {
            self.runtime.block_on(discard(&self.store, &proposal));
            assert!(
                before.is_none_or(|before| dump(&self.store) == before),
                "a rejected command changed something: {:?}",
                proposal.command
            );
        }
        match (&answer, &expected) {
            (Ok(outcome), Ok(expected)) => assert_eq!(outcome, expected, "{:?}", proposal.command),
            (Err(ProposeError::Rejected(why)), Err(expected)) => {
                assert_eq!(variant(why), *expected, "{why}: {:?}", proposal.command);
            }
            _ => panic!("{:?} gave {answer:?}, expected {expected:?}", proposal.command),
        }
        let kept = self.runtime.block_on(self.store.outcome(proposal.id));
        assert_eq!(kept.unwrap().as_ref(), self.model.results.get(&proposal.id));
        let end = expected.as_ref().map_or_else(|refusal| *refusal, |_| "Ok");
        let mut command = variant(&proposal.command);
        if let Command::Settle(Settle { accept: Some(_), .. }) = &proposal.command {
            command.push_str("+Accept");
        }
        *self.seen.entry(format!("{command} {end}")).or_default() += 1;
        if let Some(accept) = proposal.command.accepted() {
            let (tenant, message) = (accept.spooled.tenant, accept.spooled.message);
            let step = self.model.trail.get(&(message, None, 0));
            assert_eq!(
                self.runtime.block_on(self.store.recall(tenant, message)),
                Ok(step.is_some_and(|step| step.tenant == tenant))
            );
        }
    }
}

fn transmitted<T: serde::Serialize + serde::de::DeserializeOwned>(value: &T) -> T {
    // With something after it, which a field that may be absent at the end of a record would consume.
    let octets = postcard::to_stdvec(&(value, "end")).unwrap();
    let (value, end): (T, &str) = postcard::from_bytes(&octets).unwrap();
    assert_eq!(end, "end");
    value
}

/// Proposes several commands at once, so that they share groups.
pub(crate) fn run_in_groups(store: &Store, actions: &[Action], sizes: &[usize]) {
    let runtime = runtime();
    let mut rest = actions;
    let mut proposed = Proposed::new();
    for size in sizes.iter().cycle() {
        let (now, later) = rest.split_at(rest.len().min(*size));
        rest = later;
        runtime.block_on(async {
            let mut proposals = Vec::new();
            for action in now {
                proposals.push(write(store, action, &mut proposed).await);
            }
            let answers: Vec<_> = proposals
                .iter()
                .map(|proposal| store.propose(proposal.clone()))
                .collect();
            for (proposal, answer) in proposals.iter().zip(answers) {
                let answer: Answer = answer.await;
                if answer.is_err() {
                    discard(store, proposal).await;
                }
            }
        });
        if rest.is_empty() {
            return;
        }
    }
}

/// A record with its key.
pub(crate) type Row = (Keyspace, Vec<u8>, Bytes);

/// All records except the sequence.
pub(crate) fn dump(store: &Store) -> Vec<Row> {
    dump_view(&store.snapshot())
}

pub(crate) fn dump_view(snapshot: &View) -> Vec<Row> {
    let spaces = Keyspace::with_tables();
    let rows = spaces.flat_map(|space| {
        let rows = snapshot.rows(KeyRange::all(space)).map(Result::unwrap);
        rows.map(move |(key, value)| (space, key.to_vec(), value))
    });
    rows.collect()
}

/// Writes the message that is accepted, and completes the proposal.
async fn write(store: &Store, action: &Action, proposed: &mut Proposed) -> Proposal {
    let proposal = &action.proposal;
    if let Some(earlier) = proposed.get(&proposal.id) {
        return earlier.clone();
    }
    let (Some(accept), Some(body)) = (proposal.command.accepted(), &action.body) else {
        return proposal.clone();
    };
    let mut writer = store.blob_writer(accept.spooled.tenant, accept.spooled.blob.id);
    writer.push(body).await.unwrap();
    let command = about(proposal.command.clone(), writer.seal());
    let complete = Proposal::new(proposal.id, proposal.at, command);
    proposed.insert(proposal.id, complete.clone());
    complete
}

/// Discards the message that a rejected command would have accepted.
async fn discard(store: &Store, proposal: &Proposal) {
    if let Some(accept) = proposal.command.accepted() {
        store.discard_blob(accept.spooled.tenant, &accept.spooled.blob);
        // This is answered after the chunks are deleted.
        let (tenant, message) = (accept.spooled.tenant, accept.spooled.message);
        store.recall(tenant, message).await.unwrap();
    }
}

pub(crate) fn runtime() -> Runtime {
    tokio::runtime::Builder::new_current_thread().build().unwrap()
}

/// The name of a variant.
fn variant(why: &impl std::fmt::Debug) -> String {
    format!("{why:?}")
        .chars()
        .take_while(char::is_ascii_alphanumeric)
        .collect()
}
