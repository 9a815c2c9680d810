//! The indexer: keeps the search index of the accounts that have searched, or use a webmail, up to date.
//!
//! Supervised by `/store` (permanent). Its death loses nothing: searches open the messages that are not in the index, and ask
//! for an update again. It has no part in deliveries, and uses half of one thread at most.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod files;
mod nodes;
mod opened;
mod operation;
mod sealed;
mod update;

use std::{
    collections::{HashMap, VecDeque},
    io,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use message::{AccountId, TenantId, mailbox::ModSeq};
use runtime::{blocking_pool::BlockingPool, node::Node};
use search::{BlockMatches, TextKey};
use store::{key::mailbox::MailboxKey, read::directory::account_state, store::Store};
use supervision::{Actor, ActorError, Address, Child, Context, Reply, Restart, Timer, child};

pub use self::operation::{MailboxReindex, erase, erase_account};
use self::{files::IndexFiles, nodes::IndexNodes, update::Update};

/// How often new messages are added to all indexes, and deleted ones removed.
const INTERVAL: Duration = Duration::from_secs(60 * 60);
/// How long after a start all indexes are first updated.
const FIRST_ROUND: Duration = Duration::from_secs(5 * 60);

/// The account that an index belongs to.
type Owner = (TenantId, AccountId);

/// The search index of all accounts.
#[derive(Clone)]
pub struct SearchIndex {
    files: IndexFiles,
    indexer: Address<Msg>,
    nodes: Option<Arc<IndexNodes>>,
}

impl SearchIndex {
    /// The index in a data directory, and its actor.
    #[must_use]
    pub fn new(store: &Store, data: &Path) -> (Child, Self) {
        Self::among(None, store, data)
    }

    /// Like [`Self::new`], but nodes that share their databases divide the accounts among them.
    #[must_use]
    pub fn of_node(node: &Node, data: &Path) -> (Child, Self) {
        Self::among(IndexNodes::of(node), &node.store, data)
    }

    fn among(nodes: Option<Arc<IndexNodes>>, store: &Store, data: &Path) -> (Child, Self) {
        let files = IndexFiles::new(store, data);
        let args = (store.clone(), files.clone(), nodes.clone());
        let (child, indexer) = child::<Indexer>("indexer", Restart::Permanent, move |_| args.clone());
        if let Some(nodes) = &nodes {
            nodes.serve(files.clone(), indexer.clone());
        }
        (
            child,
            Self {
                files,
                indexer,
                nodes,
            },
        )
    }

    /// Searches one block of the full-text index of the mailbox's owner for these search terms. Blocks the thread.
    #[must_use]
    pub fn search(&self, mailbox: MailboxKey, block: u32, keys: &[TextKey]) -> BlockMatches {
        let owner = (mailbox.tenant, mailbox.account);
        if let Some(nodes) = &self.nodes
            && let Some(holder) = nodes.other_holder(mailbox.account)
        {
            return nodes.search(holder, owner, block, keys).unwrap_or_default();
        }
        self.files.search(owner, block, keys).unwrap_or_default()
    }

    /// Reads the list of emails that [`Self::save_emails`] has written last. It may be old or damaged. Blocks.
    #[must_use]
    pub fn saved_emails(&self, tenant: TenantId, account: AccountId) -> Option<Vec<u8>> {
        self.files.read_emails((tenant, account))
    }

    /// Asks for the sorted list of an account's emails to be encoded and saved. The list is not encrypted, and is deleted with the
    /// index.
    pub fn save_emails(
        &self,
        tenant: TenantId,
        account: AccountId,
        encode: impl FnOnce() -> io::Result<Vec<u8>> + Send + 'static,
    ) {
        let _ = self
            .indexer
            .cast(Msg::SaveEmails((tenant, account), Box::new(encode)));
    }

    /// Asks for the messages of the mailbox's owner to be indexed.
    pub fn request_update(&self, mailbox: MailboxKey) {
        self.request_update_of(mailbox.tenant, mailbox.account);
    }

    /// Asks for the messages of an account to be indexed.
    pub fn request_update_of(&self, tenant: TenantId, account: AccountId) {
        let owner = (tenant, account);
        if let Some(nodes) = &self.nodes
            && let Some(holder) = nodes.other_holder(account)
        {
            return nodes.request_update(holder, owner);
        }
        let _ = self.indexer.cast(Msg::Update(owner));
    }
}

enum Msg {
    /// Update an account's index: a search has met messages that are not in the index, or a search is expected.
    Update(Owner),
    /// Write an account's sorted list of emails to its file. The function encodes the list.
    SaveEmails(Owner, Box<dyn FnOnce() -> io::Result<Vec<u8>> + Send>),
    /// Delete an account's index, reply to the caller, and then build the index again.
    Rebuild(Owner, Reply<io::Result<()>>),
    /// Delete the indexes of a tenant that has no accounts any more.
    Erase(TenantId, Reply<io::Result<()>>),
    /// Sent by the actor's timer: update all indexes.
    Round,
    /// Sent by the actor's timer: take the next step of indexing.
    Step,
}

struct Indexer;

struct State {
    store: Store,
    files: IndexFiles,
    /// The indexer's own thread. Indexing does not use the thread pool for reads, because deliveries wait for that pool.
    thread: BlockingPool,
    work: Work,
    round: Timer,
    /// The timer for the next step of indexing. `None` when there is no work.
    step: Option<Timer>,
}

#[derive(Default)]
struct Work {
    nodes: Option<Arc<IndexNodes>>,
    waiting: VecDeque<Owner>,
    current: Option<Update>,
    /// The MODSEQ of each account at its last complete update.
    updated: HashMap<Owner, ModSeq>,
}

impl Actor for Indexer {
    const CLASS: &'static str = "indexer";
    type Msg = Msg;
    type Args = (Store, IndexFiles, Option<Arc<IndexNodes>>);
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, (store, files, nodes): Self::Args) -> Result<State, ActorError> {
        Ok(State {
            store,
            files,
            thread: BlockingPool::new(1),
            work: Work {
                nodes,
                ..Work::default()
            },
            round: ctx.after(FIRST_ROUND, Msg::Round),
            step: None,
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        let started = Instant::now();
        match msg {
            Msg::Update(owner) => state.work.request(owner),
            Msg::SaveEmails(owner, encode) => {
                let written = state
                    .run(move |_, _, files| files.write_emails(owner, &encode()?))
                    .await?;
                state.files.report(written);
            }
            Msg::Rebuild(owner, reply) => {
                state.work.current.take_if(|update| update.owner == owner);
                reply.send(state.run(move |_, _, files| files.remove_all(owner)).await?);
                state.work.request(owner);
            }
            Msg::Erase(tenant, reply) => {
                state.work.current.take_if(|update| update.owner.0 == tenant);
                reply.send(state.run(move |_, _, files| files.remove_tenant(tenant)).await?);
            }
            Msg::Round => {
                state.round = ctx.after(INTERVAL, Msg::Round);
                state.files.report_again();
                let begun = state.run(|work, _, files| work.begin_round(files)).await?;
                state.files.report(begun);
            }
            Msg::Step => {
                state.step = None;
                let stepped = state.run(Work::step).await?;
                state.files.report(stepped);
            }
        }
        if state.step.is_none() && !state.work.is_done() {
            state.step = Some(ctx.after(started.elapsed(), Msg::Step));
        }
        Ok(())
    }
}

impl State {
    async fn run(
        &mut self,
        task: impl FnOnce(&mut Work, &Store, &IndexFiles) -> io::Result<()> + Send + 'static,
    ) -> Result<io::Result<()>, ActorError> {
        let (mut work, store, files) = (
            std::mem::take(&mut self.work),
            self.store.clone(),
            self.files.clone(),
        );
        let result;
        (result, self.work) = self
            .thread
            .run(move || (task(&mut work, &store, &files), work))
            .await?;
        Ok(result)
    }
}

impl Work {
    fn request(&mut self, owner: Owner) {
        self.updated.remove(&owner);
        if !self.waiting.contains(&owner) {
            self.waiting.push_back(owner);
        }
    }

    fn begin_round(&mut self, files: &IndexFiles) -> io::Result<()> {
        files.opened.clear();
        let mut owners = files.owners()?;
        for owner in &self.waiting {
            owners.remove(owner);
        }
        self.waiting.extend(owners);
        Ok(())
    }

    fn is_done(&self) -> bool {
        self.current.is_none() && self.waiting.is_empty()
    }

    /// Does one step of indexing: updates one block of the current account's index, or begins with the next account.
    fn step(&mut self, store: &Store, files: &IndexFiles) -> io::Result<()> {
        if let Some(mut update) = self.current.take() {
            if update.step(store, files)?.is_continue() {
                self.current = Some(update);
            } else if !self.waiting.contains(&update.owner) {
                self.updated.insert(update.owner, update.modseq);
            }
        } else if let Some(owner) = self.waiting.pop_front() {
            // The outage is reported elsewhere, and the next round or search comes back to the account.
            if !store.is_available(owner.0) {
                return Ok(());
            }

            let view = store.snapshot();
            let Some(account) = account_state(&view, owner.0, owner.1).map_err(io::Error::other)? else {
                self.updated.remove(&owner);
                return files.remove_all(owner);
            };
            if self
                .nodes
                .as_ref()
                .is_some_and(|nodes| nodes.other_holder(owner.1).is_some())
            {
                self.updated.remove(&owner);
                return files.remove_blocks(owner);
            }
            if self.updated.get(&owner) != Some(&account.modseq) {
                self.current = Some(Update::begin(&view, files, owner, account.modseq)?);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
