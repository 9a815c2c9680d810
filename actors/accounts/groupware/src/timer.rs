//! Visits collections when their time has come, and soon after they have changed: for reminders and for subscriptions.
//!
//! Supervised by `/` (permanent); in a cluster it runs on the leader. Nothing is lost when it dies: at its start it visits all
//! collections again, and what is due follows from the store. It does the same when the clock was set back.

use std::{
    collections::{BTreeMap, BTreeSet},
    marker::PhantomData,
    pin::pin,
    time::Duration,
};

use message::{AccountId, TenantId, Timestamp};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    apply::Change,
    feed::{Changes, Feed},
    key::mailbox::MailboxKey,
    read::{
        collection as stored,
        directory::{accounts, tenants},
        people::deleted_accounts,
    },
    record::collection::CollectionRow,
    view::View,
};
use supervision::{Actor, ActorError, Context, HeldTasks, Tasks, catching, report_panic};
use tokio::time::sleep;

use crate::{Collection, Groupware, GroupwareError, Result, User};

/// How long a visit is delayed after a change, so that a series of changes causes only one visit.
const AFTER_CHANGE: Duration = Duration::from_secs(2);
/// The pause after a failure, and the longest sleep, because the clock may be set meanwhile.
const PAUSE: Duration = Duration::from_secs(60);
/// If the clock goes back by no more than this, the planned visits are kept, because they are only slightly delayed.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(1);
/// How long to wait before visiting a collection of a suspended or deleted account again. The account may come back.
const WHILE_SUSPENDED: Duration = Duration::from_secs(600);

/// A job that the timer runs on collections, such as sending reminders or refreshing feeds.
pub trait CollectionJob: Send + Sync + 'static {
    /// The class of the actor.
    const CLASS: &'static str;
    /// The most visits that run at the same time. Each account has at most one running.
    const PARALLEL: usize;
    /// Whether the collections of an account are also visited after its preferences have changed.
    const READS_PREFERENCES: bool = false;

    /// Whether the job applies to a collection. Other collections are never visited.
    fn concerns(row: &CollectionRow) -> bool;

    /// Does what is due, and returns when to come again if the collection does not change.
    fn visit(
        context: &AdminContext,
        owner: User,
        collection: Collection,
    ) -> impl Future<Output = Result<Option<Timestamp>>> + Send;
}

/// The actor that visits collections for the job `J`. Its only message, a text with which it crashes, is kept for compatibility.
pub struct CollectionTimer<J>(PhantomData<J>);

impl<J: CollectionJob> Actor for CollectionTimer<J> {
    const CLASS: &'static str = J::CLASS;
    type Msg = String;
    type Args = AdminContext;
    type State = HeldTasks;

    async fn pre_start(ctx: &Context<String>, context: AdminContext) -> Result<HeldTasks, ActorError> {
        let changes = context.store.changes();
        let mut task = ctx.tasks();
        task.spawn("agenda", run::<J>(context, changes));
        Ok(task.hold())
    }

    async fn handle(_: &Context<String>, panic: String, _: &mut HeldTasks) -> Result<(), ActorError> {
        Err(ActorError::because(panic))
    }
}

/// When to visit which collection.
#[derive(Default)]
struct Agenda {
    times: BTreeMap<MailboxKey, Timestamp>,
    in_order: BTreeSet<(Timestamp, MailboxKey)>,
    /// The accounts with a visit under way.
    busy: BTreeSet<AccountId>,
}

impl Agenda {
    /// Plans a visit to a collection. If an earlier visit to that collection is planned already, the earlier time stays.
    fn add(&mut self, key: MailboxKey, time: Timestamp) {
        let planned = self.times.entry(key).or_insert(time);
        self.in_order.remove(&(*planned, key));
        *planned = time.min(*planned);
        self.in_order.insert((*planned, key));
    }

    fn next(&self, parallel: usize) -> Option<(Timestamp, MailboxKey)> {
        if self.busy.len() >= parallel {
            return None;
        }
        self.in_order
            .iter()
            .find(|(_, key)| !self.busy.contains(&key.account))
            .copied()
    }

    fn begin(&mut self, key: MailboxKey, time: Timestamp) {
        self.times.remove(&key);
        self.in_order.remove(&(time, key));
        self.busy.insert(key.account);
    }

    fn end(&mut self, key: MailboxKey, again: Option<Timestamp>) {
        self.busy.remove(&key.account);
        if let Some(time) = again {
            self.add(key, time);
        }
    }
}

/// Runs until the store is closed.
async fn run<J: CollectionJob>(context: AdminContext, mut changes: Changes) {
    // Listing the calendars of all accounts would slow down the loading of the directory, which each visit needs.
    if let Ok(groupware) = context.service::<Groupware>() {
        drop(groupware.directory.wait_for(None, Duration::MAX).await);
    }

    let clock = context.clock;
    let mut agenda = Agenda::default();
    let mut visits = Tasks::nested();
    let mut list_all_at = Some(clock.timestamp() + AFTER_CHANGE);
    let mut previous_time = clock.timestamp();

    loop {
        let now = clock.timestamp();
        // A clock that was ahead has planned visits too late, and none at all for calendars whose events seemed to be over.
        if previous_time.since(now) > CLOCK_TOLERANCE {
            list_all_at = Some(now);
        }
        previous_time = now;

        if list_all_at.take_if(|time| *time <= now).is_some() {
            match context
                .read(|store| all::<J>(&store.snapshot().skip_unavailable()))
                .await
            {
                Ok(keys) => keys.into_iter().for_each(|key| agenda.add(key, now)),
                Err(error) => {
                    tracing::warn!(target: "angarium::web", job = J::CLASS, %error, "cannot list the calendars");
                    list_all_at = Some(now + PAUSE);
                }
            }
        }
        while let Some((time, key)) = agenda.next(J::PARALLEL).filter(|(time, _)| *time <= now) {
            agenda.begin(key, time);
            visits.spawn_for_result("visit", visit::<J>(context.clone(), key));
        }

        let next = agenda
            .next(J::PARALLEL)
            .map(|(time, _)| time)
            .into_iter()
            .chain(list_all_at)
            .min();
        tokio::select! {
            () = sleep(next.map_or(PAUSE, |next| next.since(now).min(PAUSE))) => {}
            Some((key, again)) = visits.join_next() => agenda.end(key, again),
            changed = changed_collections::<J>(&mut changes) => match changed {
                Changed::These(changed) => match changed.into_keys::<J>(&context).await {
                    Ok(keys) => keys.into_iter().for_each(|key| agenda.add(key, clock.timestamp() + AFTER_CHANGE)),
                    // Fall back to listing all collections. If the store still cannot be read then, the listing logs the error.
                    Err(_) => _ = list_all_at.get_or_insert(clock.timestamp() + PAUSE),
                },
                Changed::Unknown => _ = list_all_at.get_or_insert(clock.timestamp() + PAUSE),
                Changed::Closed => return,
            },
        }
    }
}

enum Changed {
    These(ChangedCollections),
    /// The change feed has dropped changes, so any collection may have changed.
    Unknown,
    Closed,
}

#[derive(Default)]
struct ChangedCollections {
    keys: Vec<MailboxKey>,
    /// Accounts whose preferences may have changed, which concerns all their collections.
    owners: Vec<(TenantId, AccountId)>,
}

impl ChangedCollections {
    async fn into_keys<J: CollectionJob>(self, context: &AdminContext) -> Result<Vec<MailboxKey>, Problem> {
        let Self { mut keys, owners } = self;
        if owners.is_empty() {
            return Ok(keys);
        }

        let read = context.read(move |store| {
            let view = store.snapshot();
            for (tenant, owner) in owners {
                keys.extend(of_owner::<J>(&view, tenant, owner)?);
            }
            Ok::<_, Problem>(keys)
        });
        read.await
    }
}

async fn changed_collections<J: CollectionJob>(changes: &mut Changes) -> Changed {
    let mut changed = ChangedCollections::default();
    while changed.keys.is_empty() && changed.owners.is_empty() {
        let group = match changes.next().await {
            Some(Feed::Committed(group)) => group,
            Some(Feed::Lagged(_)) => return Changed::Unknown,
            None => return Changed::Closed,
        };
        for change in group.iter().flat_map(|committed| &committed.changes) {
            match change {
                Change::Collection(key) => changed.keys.push(*key),
                // The store announces a change of preferences as a change of the outbox.
                Change::Outbox { tenant, account } if J::READS_PREFERENCES => {
                    changed.owners.push((*tenant, *account))
                }
                _ => {}
            }
        }
    }
    Changed::These(changed)
}

fn all<J: CollectionJob>(view: &View) -> Result<Vec<MailboxKey>, Problem> {
    let mut keys = Vec::new();
    for (tenant, _) in tenants(view)? {
        let mut owners = Vec::new();
        accounts(view, tenant, |account| owners.push(account.id))?;
        // `account undelete` changes no collection, so the calendars of a deleted account must be in the agenda already.
        owners.extend(deleted_accounts(view, tenant)?.into_iter().map(|(id, _)| id));

        for owner in owners {
            keys.extend(of_owner::<J>(view, tenant, owner)?);
        }
    }
    Ok(keys)
}

fn of_owner<J: CollectionJob>(
    view: &View,
    tenant: TenantId,
    owner: AccountId,
) -> Result<Vec<MailboxKey>, Problem> {
    let mut keys = Vec::new();
    for id in stored::list(view, tenant, owner)?.own {
        let key = MailboxKey::new(tenant, owner, id);
        if stored::collection(view, key)?.is_some_and(|(row, _)| J::concerns(&row)) {
            keys.push(key);
        }
    }
    Ok(keys)
}

/// One calendar that fails, or makes the job panic, must not stop the others.
async fn visit<J: CollectionJob>(context: AdminContext, key: MailboxKey) -> (MailboxKey, Option<Timestamp>) {
    let error = match catching(pin!(try_visit::<J>(&context, key))).await {
        Ok(Ok(again)) => return (key, again),
        Ok(Err(GroupwareError::NotFound)) => return (key, None),
        Ok(Err(error)) => error.problem().message,
        Err(panic) => {
            report_panic(J::CLASS, panic.clone());
            panic
        }
    };
    tracing::warn!(target: "angarium::web", job = J::CLASS, account = %key.account, %error, "cannot attend to a calendar");
    (key, Some(context.clock.timestamp() + PAUSE))
}

async fn try_visit<J: CollectionJob>(context: &AdminContext, key: MailboxKey) -> Result<Option<Timestamp>> {
    let found = context
        .read(move |store| stored::collection(&store.snapshot(), key))
        .await?;
    if found.is_none_or(|(row, _)| !J::concerns(&row)) {
        return Ok(None);
    }

    let groupware = context.service::<Groupware>()?;
    groupware.directory.wait_for(Some(key.tenant), PAUSE).await?;
    match groupware.user(key.account) {
        Ok(owner) if !groupware.directory.is_suspended(key.account) => {
            let collection = owner.read(move |reader| reader.open(key)).await?;
            J::visit(context, owner, collection).await
        }
        _ => Ok(Some(context.clock.timestamp() + WHILE_SUSPENDED)),
    }
}
