//! The indexer: builds the search index of accounts that have searched, and in idle time that of large accounts that were imported or
//! are in use. It keeps all of them up to date.
//!
//! Supervised by `/store` (permanent). Its death loses nothing: searches open the messages that are not in the index, and ask
//! for an update again. It has no part in deliveries, and uses half of one thread at most.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod files;
mod imports;
mod load;
mod nodes;
mod opened;
mod operation;
mod sealed;
mod unasked;
mod update;
mod work;

use std::{
    collections::HashSet,
    io,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use message::{AccountId, TenantId};
use parking_lot::Mutex;
use runtime::{blocking_pool::BlockingPool, node::Node};
use search::{BlockMatches, TextKey};
use store::{key::mailbox::MailboxKey, store::Store};
use supervision::{Actor, ActorError, Address, Child, Context, Reply, Restart, Tasks, Timer, child};

pub use self::operation::{MailboxReindex, erase, erase_account, note_import};
use self::{
    files::IndexFiles,
    load::Load,
    nodes::IndexNodes,
    work::{Occasion, Work},
};

/// How often new messages are added to all indexes, and deleted ones removed.
const INTERVAL: Duration = Duration::from_secs(60 * 60);
/// How long after a start all indexes are first updated.
const FIRST_ROUND: Duration = Duration::from_secs(5 * 60);

/// The account that an index belongs to.
type Owner = (TenantId, AccountId);

/// The accounts that clients have used since the last round.
type UsedAccounts = Arc<Mutex<HashSet<AccountId>>>;

/// The search index of all accounts.
#[derive(Clone)]
pub struct SearchIndex {
    files: IndexFiles,
    indexer: Address<Msg>,
    nodes: Option<Arc<IndexNodes>>,
    used: UsedAccounts,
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
        let used = UsedAccounts::default();
        let args = (store.clone(), files.clone(), nodes.clone(), Arc::clone(&used));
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
                used,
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

    /// Like [`Self::expect_search`], but cheap enough for every `SELECT`: it looks at an account once in a round. Blocks.
    #[doc(hidden)]
    pub fn note_use(&self, tenant: TenantId, account: AccountId) {
        let is_first_use = self.used.lock().insert(account);
        if is_first_use {
            self.expect_search(tenant, account);
        }
    }

    /// Says that a client reads an account's mail. If the account deserves an index, that is built in idle time. Blocks.
    #[doc(hidden)]
    pub fn expect_search(&self, tenant: TenantId, account: AccountId) {
        let owner = (tenant, account);
        if unasked::messages_if_deserving(&self.files.store, owner).is_none() {
            return;
        }

        if let Some(nodes) = &self.nodes
            && let Some(holder) = nodes.other_holder(account)
        {
            return nodes.expect_search(holder, owner);
        }
        let _ = self.indexer.cast(Msg::ExpectSearch(owner, Occasion::Use));
    }
}

enum Msg {
    /// Update an account's index: a search has met messages that are not in the index.
    Update(Owner),
    /// Build an account's index in idle time, if the account deserves one.
    ExpectSearch(Owner, Occasion),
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
    used: UsedAccounts,
    load: Load,
    round: Timer,
    /// The timer for the next step of indexing. `None` when there is no work.
    step: Option<Timer>,
    /// The task that watches for imports.
    _tasks: Tasks,
}

impl Actor for Indexer {
    const CLASS: &'static str = "indexer";
    type Msg = Msg;
    type Args = (Store, IndexFiles, Option<Arc<IndexNodes>>, UsedAccounts);
    type State = State;

    async fn pre_start(
        ctx: &Context<Msg>,
        (store, files, nodes, used): Self::Args,
    ) -> Result<State, ActorError> {
        let mut tasks = ctx.tasks();
        tasks.spawn("imports", imports::watch(store.changes(), ctx.address()));
        // An indexer that has crashed may not have got to these accounts.
        used.lock().clear();

        Ok(State {
            store,
            files,
            thread: BlockingPool::new(1),
            work: Work::new(nodes),
            used,
            load: Load::of_this_process(),
            round: ctx.after(FIRST_ROUND, Msg::Round),
            step: None,
            _tasks: tasks,
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        let started = Instant::now();
        match msg {
            Msg::Update(owner) => state.work.request(owner),
            Msg::ExpectSearch(owner, occasion) => {
                let planned = state
                    .run(move |work, store, files| work.expect_search(store, files, owner, occasion))
                    .await?;
                state.files.report(planned);
            }
            Msg::SaveEmails(owner, encode) => {
                let written = state
                    .run(move |_, _, files| files.write_emails(owner, &encode()?))
                    .await?;
                state.files.report(written);
            }
            Msg::Rebuild(owner, reply) => {
                state.work.cancel(|other| other == owner);
                reply.send(state.run(move |_, _, files| files.remove_all(owner)).await?);
                state.work.request(owner);
            }
            Msg::Erase(tenant, reply) => {
                state.work.cancel(|other| other.0 == tenant);
                reply.send(state.run(move |_, _, files| files.remove_tenant(tenant)).await?);
            }
            Msg::Round => {
                state.round = ctx.after(INTERVAL, Msg::Round);
                state.used.lock().clear();
                state.files.report_again();
                let begun = state.run(|work, _, files| work.begin_round(files)).await?;
                state.files.report(begun);
            }
            Msg::Step if state.work.has_urgent_work() => {
                state.step = None;
                let stepped = state.run(Work::step).await?;
                state.files.report(stepped);
            }
            Msg::Step => {
                state.step = None;
                if state.load.is_idle() {
                    let stepped = state.run(Work::idle_step).await?;
                    state.files.report(stepped);
                } else if state.work.has_idle_work() {
                    state.step = Some(ctx.after(load::WINDOW, Msg::Step));
                }
            }
        }

        if state.step.is_none() && (state.work.has_urgent_work() || state.work.has_idle_work()) {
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
        let measured = move || {
            let before = load::thread_time();
            let result = task(&mut work, &store, &files);
            (result, work, load::thread_time().saturating_sub(before))
        };

        let (result, work, cpu_time) = self.thread.run(measured).await?;
        self.work = work;
        self.load.discount(cpu_time);
        Ok(result)
    }
}

#[cfg(test)]
mod tests;
