//! A series of commands, each of which is committed only if nobody else has changed certain records since the series began.
//!
//! The commands change these records themselves. Applying a command is deterministic, so the proposer computes the records that
//! each command will leave, and makes them the precondition of the next command. Reading the records again instead would overlook a
//! change between the commit and that read.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use message::id::AccountId;
use store::{
    apply::{Outcome, Rejected},
    command::{Command, IfUnchanged, Proposal},
    key::Key,
    propose::{Answer, ProposeError},
    view::View,
};
use tokio::sync::Mutex;

use crate::node::Node;

/// The precondition for a series of commands: certain records are not changed by anybody else. See [`Node::propose_if`].
pub struct Condition {
    /// The account against whose limit of threads the reads for this condition count.
    user: AccountId,
    keys: Arc<[Key]>,
    /// The progress of the series. It is locked during a commit, because each command depends on the one before.
    series: Mutex<Series>,
}

struct Series {
    /// The digest that the records must have for the next command; `None` once the condition is lifted.
    digest: Option<[u8; 32]>,
    has_written: bool,
    has_failed: bool,
}

/// Whether the precondition of a series of commands has held so far, and if not, when it failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The precondition has held: no command was rejected because of it.
    Held,
    /// The condition failed before any command was committed.
    FailedAtOnce,
    /// The condition failed after a command was committed, or may have been.
    FailedLater,
}

impl Node {
    /// Like [`Self::propose`], but as the next command of a series if there is a condition.
    ///
    /// # Errors
    /// Fails with [`Rejected::StateChanged`] if the condition does not hold, or with the store's other reason for rejecting the
    /// command.
    pub async fn propose_if(&self, condition: Option<&Condition>, command: Command) -> Answer {
        match condition {
            Some(condition) => condition.propose(self, command).await,
            None => self.propose(command).await,
        }
    }
}

impl Condition {
    /// The cluster format level from which all nodes understand conditional commands.
    pub const FORMAT_LEVEL: u32 = 4;

    /// The condition that records stay as they are in a view. Blocks.
    ///
    /// # Errors
    /// Fails if the records cannot be read.
    pub fn new(view: &View, keys: Vec<Key>, user: AccountId) -> Result<Self, ProposeError> {
        let series = Series {
            digest: Some(IfUnchanged::digest_of(&keys, &|key| Ok(view.get(key)?))?),
            has_written: false,
            has_failed: false,
        };
        Ok(Self {
            user,
            keys: keys.into(),
            series: Mutex::new(series),
        })
    }

    /// Whether the precondition has held for all commands so far, and if not, when it failed.
    pub async fn verdict(&self) -> Verdict {
        let series = self.series.lock().await;
        match (series.has_failed, series.has_written) {
            (false, _) => Verdict::Held,
            (true, false) => Verdict::FailedAtOnce,
            (true, true) => Verdict::FailedLater,
        }
    }

    /// Makes further commands unconditional, after a change that was committed in another way.
    pub async fn lift(&self) {
        let mut series = self.series.lock().await;
        series.digest = None;
        series.has_written = true;
    }

    /// Proposes the next command of the series. The future is boxed, so that it does not enlarge the futures of all callers.
    fn propose<'a>(&'a self, node: &'a Node, command: Command) -> BoxFuture<'a, Answer> {
        Box::pin(async move {
            let proposal_of = |command| node.proposal(node.ids.id(), command);
            let mut series = self.series.lock().await;
            if series.has_failed {
                return Err(Rejected::StateChanged.into());
            }
            let Some(digest) = series.digest else {
                return node.store.propose(proposal_of(command)).await;
            };

            let keys = self.keys.to_vec();
            let proposal = proposal_of(Command::IfUnchanged(Box::new(IfUnchanged {
                keys,
                digest,
                command,
            })));
            let committed = self.commit(node, proposal).await;
            match &committed {
                Ok((_, next)) => {
                    series.digest = Some(*next);
                    series.has_written = true;
                }
                Err(ProposeError::Rejected(Rejected::StateChanged)) => series.has_failed = true,
                Err(ProposeError::Unknown | ProposeError::Poisoned) => series.has_written = true,
                Err(_) => {}
            }
            committed.map(|(outcome, _)| outcome)
        })
    }

    /// Commits one command of the series. Returns its outcome, and the digest that the watched records have after the command.
    async fn commit(&self, node: &Node, proposal: Proposal) -> Result<(Outcome, [u8; 32]), ProposeError> {
        let mut next = self.digest_after(node, proposal.clone()).await;
        if next.is_err() {
            // This node may not have written yet what the command needs, such as the chunks of its message.
            node.store.barrier().await?;
            next = self.digest_after(node, proposal.clone()).await;
        }

        let next = next?;
        Ok((node.store.propose(proposal).await?, next))
    }

    async fn digest_after(&self, node: &Node, proposal: Proposal) -> Result<[u8; 32], Rejected> {
        let keys = Arc::clone(&self.keys);
        let read = node.read_for(self.user, move |store| {
            // Use a view of all tenants, as the committer does: an invitation can be for another tenant.
            let view = store.of_tenant(None).snapshot();
            let writes = proposal.apply(&|key| Ok(view.get(key)?))?.writes;
            IfUnchanged::digest_of(&keys, &|key| match writes.get(key) {
                Some(value) => Ok(value.clone()),
                None => Ok(view.get(key)?),
            })
        });
        read.await.map_err(|why| Rejected::Broken(why.to_string()))?
    }
}
