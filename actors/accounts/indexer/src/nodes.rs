//! On nodes that share their databases, one node has the index of an account, and the others ask that node.
//!
//! No answer can make a search wrong. A block says which messages it knows, and the search opens all others itself. So a node that
//! does not answer, or that has just become the holder, only makes a search slower.

use std::{
    collections::HashMap,
    future::ready,
    io,
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use message::{AccountId, NodeId, TenantId};
use operation_schema::Problem;
use parking_lot::Mutex;
use runtime::{blocking_pool::BlockingPool, node::Node};
use search::{BlockMatches, TextKey, block::VERSION};
use serde::{Deserialize, Serialize};
use supervision::Address;
use tokio::runtime::Handle;

use crate::{Msg, Owner, files::IndexFiles, work::Occasion};

const SEARCH: &str = "index search";
const UPDATE: &str = "index update";
const EXPECT_SEARCH: &str = "index in idle time";
const REMOVE: &str = "index removal";

const SEARCH_LIMIT: Duration = Duration::from_secs(2);
/// How long the indexer may take to finish its step and delete an index.
const REMOVAL_LIMIT: Duration = Duration::from_secs(60);
/// How long a node is not asked after it has failed to answer. Otherwise a search would wait for that node once for each block.
const PAUSE: Duration = Duration::from_secs(5);

/// The number of threads that search on behalf of other nodes. If the thread pool for reads did that, two busy nodes would wait for
/// each other.
const THREADS: usize = 8;

#[derive(Serialize, Deserialize)]
struct BlockQuery {
    /// The index format of the node that asks. An index of another version may find different text in a message.
    version: u8,
    owner: Owner,
    block: u32,
    keys: Vec<TextKey>,
}

/// Which indexes to delete.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Removal {
    /// Delete the index of one account. The node that holds the index builds it again if the account still exists.
    Account(Owner),
    Tenant(TenantId),
}

/// The nodes among which the indexes are divided.
pub(crate) struct IndexNodes {
    node: Node,
    /// A handle to the tokio runtime, because searches run on threads that may have none.
    runtime: Handle,
    failed_at: Mutex<HashMap<NodeId, Instant>>,
}

impl Removal {
    pub(crate) async fn run(self, indexer: Address<Msg>) -> Result<(), Problem> {
        let answer = indexer.call(REMOVAL_LIMIT, |reply| match self {
            Self::Account(owner) => Msg::Rebuild(owner, reply),
            Self::Tenant(tenant) => Msg::Erase(tenant, reply),
        });
        Ok(answer.await??)
    }
}

impl IndexNodes {
    /// `None` for a node that has all mail on its own disk, or is alone.
    pub(crate) fn of(node: &Node) -> Option<Arc<Self>> {
        if !node.divides_work() {
            return None;
        }
        Some(Arc::new(Self {
            node: node.clone(),
            runtime: Handle::current(),
            failed_at: Mutex::default(),
        }))
    }

    /// Answers the requests of the other nodes.
    pub(crate) fn serve(&self, files: IndexFiles, indexer: Address<Msg>) {
        let threads = BlockingPool::new(THREADS);
        self.node.serve(SEARCH, move |query: BlockQuery| {
            answer(threads.of_tenant(Some(query.owner.0)), files.clone(), query)
        });

        let updater = indexer.clone();
        self.node.serve(UPDATE, move |owner: Owner| {
            ready(updater.cast(Msg::Update(owner)).is_ok())
        });
        let planner = indexer.clone();
        self.node.serve(EXPECT_SEARCH, move |owner: Owner| {
            ready(planner.cast(Msg::ExpectSearch(owner, Occasion::Use)).is_ok())
        });
        self.node
            .serve(REMOVE, move |removal: Removal| removal.run(indexer.clone()));
    }

    /// The node that has the index of an account, unless that is this node.
    pub(crate) fn other_holder(&self, account: AccountId) -> Option<NodeId> {
        // This node always counts as a candidate for holding an index, so that it does not delete its indexes while it starts or is cut
        // off.
        let own = self.node.number();
        let share = self.node.share();
        let candidates = share.workers().iter().copied().chain([own]);
        holder(account, candidates).filter(|holder| *holder != own)
    }

    /// Searches a block on the node that holds the index. `None` if that node lacks the block, or does not answer. Blocks.
    pub(crate) fn search(
        &self,
        holder: NodeId,
        owner: Owner,
        block: u32,
        keys: &[TextKey],
    ) -> Option<BlockMatches> {
        if self
            .failed_at
            .lock()
            .get(&holder)
            .is_some_and(|at| at.elapsed() < PAUSE)
        {
            return None;
        }

        let query = BlockQuery {
            version: VERSION,
            owner,
            block,
            keys: keys.to_vec(),
        };
        let node = self.node.clone();
        let (sender, receiver) = mpsc::channel();
        #[expect(
            clippy::disallowed_methods,
            reason = "the caller is a blocking thread, which no actor owns; the request has a time limit"
        )]
        self.runtime.spawn(async move {
            let answer = node.ask::<Option<BlockMatches>>(holder, SEARCH, &query, SEARCH_LIMIT);
            drop(sender.send(answer.await));
        });

        let answer = receiver.recv_timeout(SEARCH_LIMIT);
        match answer.unwrap_or_else(|error| Err(io::Error::other(error))) {
            Ok(matches) => matches,
            Err(error) => {
                tracing::warn!(target: "angarium::store", node = %holder, %error, "cannot use the search index of another node; searches are slower");
                self.failed_at.lock().insert(holder, Instant::now());
                None
            }
        }
    }

    /// Asks the node that holds an account's index to update it, without waiting. If the request is lost, the next search asks again.
    pub(crate) fn request_update(&self, holder: NodeId, owner: Owner) {
        self.tell(holder, UPDATE, owner);
    }

    /// Tells the node that holds an account's index that the account is in use. Nodes of version 1.1 refuse this request.
    pub(crate) fn expect_search(&self, holder: NodeId, owner: Owner) {
        self.tell(holder, EXPECT_SEARCH, owner);
    }

    fn tell(&self, holder: NodeId, request: &'static str, owner: Owner) {
        let node = self.node.clone();
        #[expect(
            clippy::disallowed_methods,
            reason = "the request outlives the command that makes it, and has a time limit"
        )]
        self.runtime
            .spawn(async move { drop(node.ask::<bool>(holder, request, &owner, SEARCH_LIMIT).await) });
    }

    /// Asks all other nodes to delete indexes, since any of them may have held one. Returns how many have not answered.
    pub(crate) async fn remove(&self, removal: Removal) -> Result<usize, Problem> {
        let asked = self.node.others().len();
        let answers: Vec<Result<(), Problem>> = self.node.ask_others(REMOVE, &removal, REMOVAL_LIMIT).await;

        let silent = asked.saturating_sub(answers.len());
        for answer in answers {
            answer?;
        }
        Ok(silent)
    }
}

async fn answer(threads: BlockingPool, files: IndexFiles, query: BlockQuery) -> Option<BlockMatches> {
    if query.version != VERSION {
        return None;
    }
    let search = threads.run(move || files.search(query.owner, query.block, &query.keys));
    search.await.ok()?
}

/// Rendezvous hashing: when a node comes or goes, no account moves between the other nodes.
fn holder(account: AccountId, nodes: impl Iterator<Item = NodeId>) -> Option<NodeId> {
    nodes.max_by_key(|node| {
        let mut hasher = blake3::Hasher::new();
        hasher
            .update(&account.to_bytes())
            .update(&node.get().to_be_bytes());
        *hasher.finalize().as_bytes()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accounts_are_spread_and_only_those_of_a_lost_node_move() {
        let mut counts = HashMap::<NodeId, u32>::new();
        for number in 0..3000_u128 {
            let account = AccountId::from_bytes(number.to_be_bytes());
            let before = holder(account, (1..=3).map(NodeId::new)).unwrap();
            let after = holder(account, [2, 1].into_iter().map(NodeId::new)).unwrap();

            assert!(after == before || before == NodeId::new(3));
            *counts.entry(before).or_default() += 1;
        }
        assert!(
            counts.values().all(|count| (900..1100).contains(count)),
            "{counts:?}"
        );
    }
}
