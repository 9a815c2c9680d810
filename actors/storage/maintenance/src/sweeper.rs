//! The sweeper: removes what deleted accounts, mailboxes and messages left behind, and records and messages that have been kept for as
//! long as the configuration or their tenant says.
//!
//! Supervised by `/store` (permanent). Its death loses nothing: what is to be removed follows from the store. Each step removes a
//! bounded number of records with one command, and can be repeated.

mod devices;
mod drafts;
mod expiring;
mod expunged;
mod meetings;
mod quarantine;
mod retention;
mod retention_clock;
mod scheduled_mail;
mod threads;
mod turnover;

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use ::directory::Directory;
use config::Config;
use message::{
    id::{AccountId, MessageId, TenantId},
    time::Timestamp,
};
use operation_schema::Problem;
use runtime::node::Node;
use spam::MailAction;
use store::{
    apply::{Outcome, Rejected},
    command::{Command, Expunge, ExpungeForGood, MAX_SWEEP, Sweep, SweepRows},
    engine::StoreError,
    key::{
        SYSTEM_TENANT,
        expunged::keeps_expunged,
        mailbox::MailboxKey,
        threads::{KNOWN_THREADS, THREAD_MERGES},
    },
    propose::ProposeError,
    read::{
        ReadError, audit,
        collection::removed_before,
        device::HIDDEN_NAMES_FORMAT_LEVEL,
        directory::{self, lapsed_before},
        job::{next_reap, results_before},
        mailbox,
        retention::{holds, policy},
        spool, trail,
        webhook::attempts_before,
    },
    view::View,
};
use supervision::{Actor, ActorError, Context, Tasks, Timer};
use tokio::time::Instant;

pub use self::retention_clock::RetentionClock;
use self::{expiring::EXPIRING, expunged::Due};

/// How often the sweeper looks for expired records.
const INTERVAL: Duration = Duration::from_secs(15 * 60);

/// How long to wait after the store could not be read or written.
const RETRY: Duration = Duration::from_secs(10);

/// How often the sweeper asks whether the directory has been loaded, while a search waits for that.
const LOADING_POLL: Duration = Duration::from_secs(1);

/// The most records that one step removes.
const STEP: usize = MAX_SWEEP;

/// The most accounts that one step examines for old messages and for records of expunged messages.
const ACCOUNTS: usize = 64;

/// The most searches without a result that one step makes.
const SEARCHES: usize = 256;

/// Messages to the sweeper.
pub enum Msg {
    /// A deletion left something to remove.
    Deleted(TenantId),
    /// Sent by the sweeper's timer: take the next step.
    Sweep,
}

/// The actor that removes deleted and expired records from the store.
pub struct Sweeper;

/// The [`Sweeper`] of a server that loads a directory. Examining all mailboxes of a large tenant takes several queries for each
/// account, which would slow the loading down, so this sweeper waits with that search until the directory is loaded.
#[doc(hidden)]
pub struct ServerSweeper;

/// The state of the [`Sweeper`].
pub struct State {
    node: Node,
    /// Set only by the [`ServerSweeper`].
    directory: Option<Directory>,
    round: Round,
    /// When the next round begins.
    next_round: Instant,
    /// Whether the timer takes the next step at once.
    is_busy: bool,
    timer: Timer,
    notable: turnover::Notable,
    _tasks: Tasks,
}

/// What is still to be examined in this round.
#[derive(Default)]
struct Round {
    searches: VecDeque<Search>,
    /// Whether the log has already said that expired records are kept until the clock can be trusted.
    has_warned: bool,
    is_directory_loading: bool,
}

/// A search for records that can be removed.
#[derive(Debug, PartialEq, Eq)]
struct Search {
    tenant: TenantId,
    kind: Expired,
    /// The account or address after which the search continues.
    position: Option<Vec<u8>>,
}

/// The kinds of records that the sweeper searches for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expired {
    Deleted,
    /// What the spam filter has learned for deleted accounts.
    Training,
    /// Deleted messages that can no longer be undeleted: their account is gone or has too much deleted mail, or the server keeps no
    /// deleted mail.
    Unwanted,
    /// The deleted messages of one account that exceed the limit for its deleted mail.
    Excess(AccountId),
    /// Deleted messages that have been kept for long enough.
    Expunged,
    KnownThreads,
    ThreadMerges,
    Results,
    Trail,
    WebhookAttempts,
    Mailboxes,
    Archive,
    Quarantine,
    /// Records of a table, by its position in [`EXPIRING`].
    Table(usize),
    /// The ids of ActiveSync devices in the keys of older records.
    DeviceIds,
    Bans,
    Audit,
    /// Audit entries whose ids carry a time after this one, and so were made while the clock was ahead. This time is the latest that may
    /// have been true when the round began.
    MisdatedAudit(Timestamp),
}

impl Expired {
    /// The kinds of records that are searched for in each tenant.
    const OF_TENANTS: [Self; 11] = [
        Self::Deleted,
        Self::Training,
        Self::Unwanted,
        Self::Expunged,
        Self::Trail,
        Self::Quarantine,
        Self::WebhookAttempts,
        Self::Mailboxes,
        Self::Archive,
        Self::KnownThreads,
        Self::ThreadMerges,
    ];
    /// The kinds of records that belong to no tenant.
    const OF_SYSTEM: [Self; 4] = [Self::Results, Self::WebhookAttempts, Self::Bans, Self::Audit];
}

impl Actor for Sweeper {
    const CLASS: &'static str = "store_sweeper";
    type Msg = Msg;
    type Args = Node;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, node: Node) -> Result<State, ActorError> {
        let notable = turnover::Notable::default();
        let watch = turnover::watch(node.store.changes(), Arc::clone(&notable), ctx.address());
        let mut tasks = ctx.tasks();
        tasks.spawn("turnover", watch);
        tasks.spawn("drafts", drafts::watch(node.clone(), node.store.changes()));

        Ok(State {
            node,
            directory: None,
            notable,
            _tasks: tasks,
            round: Round::default(),
            next_round: Instant::now(),
            is_busy: true,
            timer: ctx.after(Duration::ZERO, Msg::Sweep),
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        let pause = match msg {
            Msg::Deleted(tenant) => {
                state.round.search_deleted(tenant);
                if state.is_busy {
                    return Ok(());
                }
                Duration::ZERO
            }
            Msg::Sweep => state.sweep(ctx.settings().shared_of::<Config>()).await?,
        };
        state.is_busy = pause.is_zero();
        state.timer = ctx.after(pause, Msg::Sweep);
        Ok(())
    }
}

impl Actor for ServerSweeper {
    const CLASS: &'static str = Sweeper::CLASS;
    type Msg = Msg;
    type Args = (Node, Directory);
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, (node, directory): Self::Args) -> Result<State, ActorError> {
        let mut state = Sweeper::pre_start(ctx, node).await?;
        state.directory = Some(directory);
        Ok(state)
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        Sweeper::handle(ctx, msg, state).await
    }
}

impl State {
    /// Takes one step; returns how long to wait before the next.
    async fn sweep(&mut self, config: Arc<Config>) -> Result<Duration, ActorError> {
        // An account that keeps deleting must not put off the next round.
        let is_idle = self
            .round
            .searches
            .iter()
            .all(|search| matches!(search.kind, Expired::Excess(_)));
        let is_new = is_idle && Instant::now() >= self.next_round;
        let mut round = std::mem::take(&mut self.round);
        round.is_directory_loading = self
            .directory
            .as_ref()
            .is_some_and(Directory::is_starting_or_loading);
        for (tenant, account) in std::mem::take(&mut *self.notable.lock()) {
            let search = Search::new(tenant, Expired::Excess(account));
            if !round.searches.contains(&search) {
                round.searches.push_back(search);
            }
        }

        let now = self.node.clock.earliest();
        let is_clock_proven = self.node.clock.has_run_for_a_day();
        let node = self.node.clone();
        let read = self.node.read(move |store| {
            // The tenants of a shard that is down wait for a later round.
            let begun = if is_new {
                let view = store.snapshot().skip_unavailable();
                round
                    .begin(&view)
                    .map(|()| round.plan_misdated_audit(node.clock.latest()))
                    .and_then(|()| round.plan_renaming(&node, &view))
            } else {
                Ok(())
            };
            let snapshot = store.snapshot();
            let command = begun.map(|()| round.next(&snapshot, &config, now, is_clock_proven));
            (round, command)
        });
        let (round, command) = read.await?;
        self.round = round;
        let command = match command {
            Ok(command) => command,
            Err(why) => {
                tracing::error!(target: "angarium::store", %why, "cannot read expired records");
                return Ok(RETRY);
            }
        };
        if is_new {
            self.next_round = Instant::now() + INTERVAL;
        }
        if let Some(command) = command
            && let Err(why) = self.remove(command).await
        {
            tracing::warn!(target: "angarium::store", %why, "cannot remove expired records");
            self.round.postpone(&why);
            return Ok(RETRY);
        }
        if self.round.waits_for_directory() {
            return Ok(LOADING_POLL);
        }
        Ok(match self.round.searches.is_empty() {
            true => self.next_round.saturating_duration_since(Instant::now()),
            false => Duration::ZERO,
        })
    }

    /// Proposes a command, and logs it if it deletes mail.
    async fn remove(&self, command: Command) -> Result<(), ProposeError> {
        if let Command::Remove(remove) = &command {
            tracing::info!(target: "angarium::message", message = %remove.message, why = remove.why, "expired");
        }
        if let Command::ExpireArchived(expire) = &command {
            let (tenant, messages) = (expire.tenant, expire.messages.len());
            tracing::info!(target: "angarium::store", %tenant, messages, "deleting expired messages from the archive");
        }
        let key = match &command {
            Command::Expunge(Expunge { mailbox, uids, .. })
            | Command::ExpungeForGood(ExpungeForGood(Expunge { mailbox, uids, .. })) => {
                spam::observe(&self.node, MailAction::Expiring, *mailbox, uids.iter().copied()).await;
                Some(*mailbox)
            }
            _ => None,
        };
        if let (Outcome::Expunged(expunged), Some(key)) = (self.node.propose(command).await?, key) {
            let (account, mailbox, messages) = (key.account, key.mailbox, expunged.uids.len());
            tracing::info!(target: "angarium::store", %account, %mailbox, messages, "deleted expired messages");
        }
        Ok(())
    }
}

impl Round {
    /// Plans a search for everything that may have expired. Blocks.
    fn begin(&mut self, snapshot: &View) -> Result<(), StoreError> {
        // Include the tenants that only have trails, because a deleted tenant leaves the history of its messages behind.
        let mut tenants: BTreeSet<TenantId> = trail::tenants(snapshot)?.into_iter().collect();
        tenants.extend(directory::tenants(snapshot)?.into_iter().map(|(id, _)| id));
        for kind in Expired::OF_TENANTS {
            let searches = tenants.iter().map(|tenant| Search::new(*tenant, kind));
            self.searches.extend(searches);
        }
        tenants.insert(SYSTEM_TENANT);
        for kind in (0..EXPIRING.len()).map(Expired::Table) {
            let searches = tenants.iter().map(|tenant| Search::new(*tenant, kind));
            self.searches.extend(searches);
        }
        let searches = Expired::OF_SYSTEM.map(|kind| Search::new(SYSTEM_TENANT, kind));
        self.searches.extend(searches);
        Ok(())
    }

    /// Plans to remove old audit entries whose ids (receipts) have the time of a clock that was ahead.
    fn plan_misdated_audit(&mut self, latest: Timestamp) {
        let search = Search::new(SYSTEM_TENANT, Expired::MisdatedAudit(latest));
        self.searches.push_back(search);
    }

    /// Plans to rename the records of ActiveSync devices, so that their keys no longer reveal the device ids. This waits until all nodes
    /// can find the renamed records. Blocks.
    fn plan_renaming(&mut self, node: &Node, snapshot: &View) -> Result<(), StoreError> {
        if node.has_format_level(HIDDEN_NAMES_FORMAT_LEVEL)? {
            for (tenant, _) in directory::tenants(snapshot)? {
                self.searches.push_back(Search::new(tenant, Expired::DeviceIds));
            }
        }
        Ok(())
    }

    /// Lets the other searches go on after the command of the first one has failed.
    fn postpone(&mut self, why: &ProposeError) {
        match why {
            // Drop a search whose command was rejected: it may be rejected for ever, and no new round begins before this round has
            // ended.
            ProposeError::Rejected(_) => drop(self.searches.pop_front()),
            _ => self.searches.rotate_left(1),
        }
    }

    /// Plans the search for what a deletion has left behind as the next search.
    fn search_deleted(&mut self, tenant: TenantId) {
        let search = Search::new(tenant, Expired::Deleted);
        let mut planned = self
            .searches
            .iter()
            .take_while(|planned| planned.kind == search.kind);
        if !planned.any(|planned| *planned == search) {
            self.searches.push_front(search);
        }
    }

    /// Whether the next search must wait until the directory is loaded: it examines the mailboxes of a tenant whose accounts did not
    /// fit into one step.
    fn waits_for_directory(&self) -> bool {
        let next = self.searches.front();
        self.is_directory_loading
            && next.is_some_and(|search| search.kind == Expired::Mailboxes && search.position.is_some())
    }

    /// The next command, if there is something to remove. Blocks.
    ///
    /// A server may have had a wrong clock since its first start. So nothing is removed for its age until `is_clock_proven`.
    fn next(
        &mut self,
        snapshot: &View,
        config: &Config,
        now: Timestamp,
        is_clock_proven: bool,
    ) -> Option<Command> {
        for _ in 0..SEARCHES {
            if self.waits_for_directory() {
                break;
            }
            let Some(search) = self.searches.front_mut() else {
                break;
            };
            let (command, position) = match step(snapshot, config, search, now) {
                Ok(step) => step,
                Err(why) => {
                    // An unreadable record must not block the other searches. The next round tries again.
                    tracing::error!(target: "angarium::store", %why, kind = ?search.kind, "cannot read expired records");
                    (None, None)
                }
            };
            let is_for_age = command.is_some()
                && !matches!(
                    search.kind,
                    Expired::Deleted
                        | Expired::Training
                        | Expired::Unwanted
                        | Expired::KnownThreads
                        | Expired::ThreadMerges
                        | Expired::Excess(_)
                        | Expired::DeviceIds
                );
            let is_untrusted = is_for_age && !is_clock_proven;
            if is_untrusted && !std::mem::replace(&mut self.has_warned, true) {
                tracing::warn!(
                    target: "angarium::store",
                    clock = %now,
                    "expired records are kept until the clock has run for a day, or `clock accept` confirms it",
                );
            }
            if command.is_some() && !is_untrusted {
                search.position = position;
                return command;
            }
            search.position = position.filter(|_| !is_untrusted);
            if search.position.is_none() {
                self.searches.pop_front();
            }
        }
        None
    }
}

impl Search {
    const fn new(tenant: TenantId, kind: Expired) -> Self {
        Self {
            tenant,
            kind,
            position: None,
        }
    }
}

/// The next command of a kind, if there is something to remove, and the position at which the search continues. Blocks.
fn step(snapshot: &View, config: &Config, search: &Search, now: Timestamp) -> Result<SweepStep, ReadError> {
    let (tenant, store) = (search.tenant, &config.store);
    let (before, rows) = match search.kind {
        Expired::Deleted => return Ok((next_reap(snapshot, tenant)?.map(Command::Reap), None)),
        Expired::Training => return Ok(expiring::training_of_deleted_account(snapshot, search)?),
        Expired::Unwanted => {
            let due = if store.undelete_mail.is_zero() {
                Due::All
            } else {
                Due::None
            };
            return expunged::of_next_account(snapshot, search, due);
        }
        Expired::Expunged => {
            return expunged::of_next_account(
                snapshot,
                search,
                Due::DeletedBefore(now - store.undelete_mail),
            );
        }
        Expired::Excess(account) => return Ok((expunged::excess(snapshot, tenant, account)?, None)),
        Expired::KnownThreads => return threads::of_next_account(snapshot, search, &KNOWN_THREADS, now),
        Expired::ThreadMerges => return threads::of_next_account(snapshot, search, &THREAD_MERGES, now),
        Expired::DeviceIds => return devices::hide_next_id(snapshot, search),
        Expired::Mailboxes => return in_mailboxes(snapshot, config, search, now),
        Expired::Archive => return retention::in_archive(snapshot, search, now),
        Expired::Quarantine => {
            let retention = config.inbound.quarantine_retention;
            return Ok(quarantine::first_expired(snapshot, search, retention, now)?);
        }
        Expired::Table(index) => {
            let table = EXPIRING.get(index);
            return Ok(table.map_or(Ok((None, None)), |table| table(snapshot, search, now))?);
        }
        Expired::Results => {
            let before = now - store.command_retention;
            (
                before,
                SweepRows::Results(results_before(snapshot, before, STEP)?),
            )
        }
        Expired::Trail => {
            let before = now - store.trail_retention;
            let is_kept = |message| is_spooled(snapshot, tenant, message);
            let rows = trail::before(snapshot, tenant, before, STEP, is_kept)?;
            (before, SweepRows::Trail(rows))
        }
        Expired::WebhookAttempts => {
            let before = now - store.trail_retention;
            let rows = attempts_before(snapshot, tenant, before, STEP)?;
            (before, SweepRows::WebhookAttempts(rows))
        }
        Expired::Bans => {
            let before = now - config.limits.ban_memory;
            (before, SweepRows::Bans(lapsed_before(snapshot, before, STEP)?))
        }
        Expired::Audit => {
            let before = now - store.audit_retention;
            (before, SweepRows::Audit(audit::before(snapshot, before, STEP)?))
        }
        Expired::MisdatedAudit(latest) => {
            let receipts = audit::misdated_before(snapshot, now - store.audit_retention, latest, STEP)?;
            // The command removes only audit entries whose ids carry a time before its cut-off, so set the cut-off just after the last
            // entry.
            let last = receipts.last().map_or(now, |receipt| receipt.id().timestamp());
            (last + Duration::from_millis(1), SweepRows::Audit(receipts))
        }
    };
    let is_empty = rows.count() == 0;
    let sweep = Command::Sweep(Sweep { tenant, before, rows });
    Ok(((!is_empty).then_some(sweep), None))
}

/// A command to propose, if any, and the position at which the search continues.
type SweepStep = (Option<Command>, Option<Vec<u8>>);

/// Examines some accounts after a position. If a mailbox has expired messages or old records of expunged ones, or a collection old
/// records of removed items, the command removes those, and the next step examines the same accounts again.
fn in_mailboxes(
    snapshot: &View,
    config: &Config,
    search: &Search,
    now: Timestamp,
) -> Result<SweepStep, ReadError> {
    let (tenant, position) = (search.tenant, search.position.clone());
    let (policy, holds) = (policy(snapshot, tenant)?, holds(snapshot, tenant)?);
    let before = now - config.store.expunged_retention;
    let page = directory::accounts_page(snapshot, tenant, position.as_deref(), ACCOUNTS)?;
    for (account, _) in page.rows {
        if let Some(rows) = removed_before(snapshot, tenant, account, before)? {
            return Ok((Some(Command::Sweep(Sweep { tenant, before, rows })), position));
        }
        for entry in mailbox::mailboxes(snapshot, tenant, account)? {
            let mailbox = MailboxKey {
                tenant,
                account,
                mailbox: entry.id,
            };
            if let Some(kept) = retention::of_mailbox(config, &policy, &entry.mailbox)
                && holds.on(&[account]).is_none()
                && let Some(expunge) = retention::expired_messages(snapshot, mailbox, kept, now)?
            {
                // Unless the store has the flag record `keeps_expunged`, the cluster may have older nodes, which do not know
                // `ExpungeForGood`.
                let command = if snapshot.has(&keeps_expunged())? {
                    Command::ExpungeForGood(ExpungeForGood(expunge))
                } else {
                    Command::Expunge(expunge)
                };
                return Ok((Some(command), position));
            }
            if entry.state.vanished == 0 {
                continue;
            }
            let records = mailbox::vanished(snapshot, mailbox, STEP)?;
            let old = records
                .into_iter()
                .take_while(|(_, vanished)| vanished.at < before);
            let modseqs: Vec<_> = old.map(|(modseq, _)| modseq).collect();
            if !modseqs.is_empty() {
                let rows = SweepRows::Vanished { mailbox, modseqs };
                return Ok((Some(Command::Sweep(Sweep { tenant, before, rows })), position));
            }
        }
    }
    Ok((None, page.next))
}

/// Removes now what deleted accounts have left in a tenant, and nothing for its age.
///
/// # Errors
/// When the store cannot be read or written.
pub async fn remove_leftovers(node: &Node, config: Arc<Config>, tenant: TenantId) -> Result<(), Problem> {
    let tables = (0..EXPIRING.len()).map(Expired::Table);
    let of_system = tables.clone().map(|kind| (SYSTEM_TENANT, kind));
    let kinds = tables.chain([
        Expired::Training,
        Expired::Deleted,
        Expired::Unwanted,
        Expired::KnownThreads,
        Expired::ThreadMerges,
    ]);
    let searches: Vec<_> = kinds.map(|kind| (tenant, kind)).chain(of_system).collect();
    for (tenant, kind) in searches {
        let mut position = None;
        loop {
            let (mut search, config) = (Search::new(tenant, kind), Arc::clone(&config));
            search.position = position;
            let read =
                node.try_read(move |store| step(&store.snapshot(), &config, &search, Timestamp::EPOCH));
            let command;
            (command, position) = read.await?;
            match command {
                Some(command) => match node.propose_until_taken(command).await {
                    // The sweeper has already removed these records.
                    Err(ProposeError::Rejected(Rejected::Stale(_))) => {}
                    answer => answer?,
                },
                None if position.is_none() => break,
                None => {}
            }
        }
    }
    Ok(())
}

/// Whether a message is in the queue, or may be because the queue cannot be read: the records of such a message are kept.
fn is_spooled(snapshot: &View, tenant: TenantId, message: MessageId) -> bool {
    !matches!(spool::message(snapshot, tenant, message), Ok(None))
}

#[cfg(test)]
mod tests;
