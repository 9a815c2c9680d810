//! The change feed: notifies actors of committed changes, in the order of the commits.
//!
//! Supervised by `/` (permanent). Notifications are lost when it dies, or falls behind by more than
//! `store::feed::MAX_FEED`. Actors that depend on them are then told to read the store again. The directory follows the store itself.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use directory::Directory;
use imap_server::Watchers;
use message::{DomainName, id::TenantId, time::Timestamp};
use queue::{local, scheduler};
use ractor_cluster_derive::RactorMessage;
use runtime::node::Node;
use storage::sweeper;
use store::{
    apply::{
        Change,
        change::{MailboxChange, MailboxEvent},
    },
    command::Spooled,
    feed::{Changes, Committed, Feed},
    key::mailbox::MailboxKey,
    read::spool::tenants_with_due,
    record::spool::Destination,
};
use supervision::{Actor, ActorError, Address, Context, Reply, Timer};
use tokio::task::JoinSet;

use crate::tenants::Tenants;

/// How long the actor may take for a group of changes. It waits for nothing, so this is only exceeded if it is suspended.
const HANDLE_LIMIT: Duration = Duration::from_secs(60);

/// How often the queues of tenants with due recipients are started, in case that one has ended while a message came.
const START_INTERVAL: Duration = Duration::from_secs(30);

/// Messages to the change feed, from its own tasks and timer.
#[derive(RactorMessage)]
pub enum Msg {
    /// A group of changes was committed.
    Committed(Arc<Vec<Committed>>, Reply<()>),
    /// Changes may have been missed: before the start, or because the feed fell behind.
    Missed,
    /// Start the queues of tenants with due recipients.
    StartQueues,
    /// The list of tenants has changed.
    TenantsChanged,
}

/// Arguments of the change feed.
#[derive(Clone)]
pub struct Args {
    /// Store, clock, ids and threads.
    pub node: Node,
    /// Tells which tenants there are.
    pub directory: Directory,
    /// Their queues are notified of accepted and deferred messages, their open mailboxes of changes.
    pub tenants: Tenants,
    /// Notified of deleted data that can be removed.
    pub sweeper: Address<sweeper::Msg>,
    /// IMAP sessions that wait for changes of mailboxes.
    pub watchers: Watchers,
    /// Notified of bans.
    pub limits: Address<limits::actor::Msg>,
}

/// The change feed.
pub struct ChangeFeed;

/// Its state.
pub struct State {
    args: Args,
    timer: Timer,
    /// The tasks that follow the store and the list of tenants.
    followers: JoinSet<()>,
    reader: JoinSet<()>,
}

impl Actor for ChangeFeed {
    const CLASS: &'static str = "store_feed";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        let mut followers = JoinSet::new();
        followers.spawn(follow(args.node.store.changes(), ctx.address()));
        let (mut tenants, feed) = (args.directory.tenants(), ctx.address());
        followers.spawn(async move {
            while tenants.changed().await.is_ok() {
                let _ = feed.cast(Msg::TenantsChanged);
            }
        });
        Ok(State {
            args,
            // Not from here: the other actors must be reachable.
            timer: ctx.after(Duration::ZERO, Msg::Missed),
            followers,
            reader: JoinSet::new(),
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Committed(group, reply) => {
                state.committed(&group);
                reply.send(());
            }
            Msg::Missed => {
                state.missed();
                state.start_queues(ctx);
            }
            Msg::StartQueues => state.start_queues(ctx),
            Msg::TenantsChanged => state.args.tenants.remove_deleted(),
        }
        if state.followers.try_join_next().is_some() {
            return Err(ActorError::because("a task that follows the store has ended"));
        }
        Ok(())
    }
}

/// Passes the groups to the actor one by one, so that its queue never holds more than one.
async fn follow(mut changes: Changes, feed: Address<Msg>) {
    while let Some(next) = changes.next().await {
        let is_handled = match next {
            Feed::Committed(group) => {
                let committed = |reply| Msg::Committed(group, reply);
                feed.call(HANDLE_LIMIT, committed).await.is_ok()
            }
            Feed::Lagged(groups) => {
                tracing::info!(target: "angarium::store", groups, "the change feed fell behind");
                false
            }
        };
        if !is_handled {
            let _ = feed.cast(Msg::Missed);
        }
    }
}

impl State {
    /// Notifies the actors concerned. One that is being restarted reads the store anyway.
    fn committed(&self, group: &[Committed]) {
        let args = &self.args;
        let mut accepted: BTreeMap<TenantId, Vec<Arc<Spooled>>> = BTreeMap::new();
        // For each domain on other servers, the first time at which it has mail.
        let mut due: BTreeMap<(TenantId, &DomainName), Timestamp> = BTreeMap::new();
        for change in group.iter().flat_map(|committed| &committed.changes) {
            match change {
                Change::Accepted(spooled) => {
                    for domain in spooled
                        .recipients
                        .iter()
                        .filter_map(|to| to.route.remote_domain())
                    {
                        let first = due.entry((spooled.tenant, domain)).or_insert(spooled.due);
                        *first = spooled.due.min(*first);
                    }
                    let accepted = accepted.entry(spooled.tenant).or_default();
                    accepted.push(Arc::clone(spooled));
                }
                Change::Deferred {
                    tenant,
                    due,
                    destination,
                    ..
                } => match destination {
                    Destination::Local => self.notify_queue(*tenant, local::Msg::Deferred(*due)),
                    Destination::Remote(domain) => {
                        self.notify_scheduler(*tenant, scheduler::Msg::Due(domain.clone(), *due))
                    }
                },
                Change::Paused {
                    tenant,
                    domain,
                    until,
                } => {
                    self.notify_scheduler(*tenant, scheduler::Msg::Paused(domain.clone(), *until));
                }
                Change::Mailbox(changed) => self.mailbox_changed(changed),
                Change::MailboxList { account, .. } => args.watchers.wake(account.id()),
                Change::Tombstone(tenant) => {
                    let _ = args.sweeper.cast(sweeper::Msg::Deleted(*tenant));
                }
                Change::Ban(network, ban) => {
                    let _ = args
                        .limits
                        .cast(limits::actor::Msg::BanChanged(*network, ban.clone()));
                }
                _ => {}
            }
        }
        for ((tenant, domain), due) in due {
            self.notify_scheduler(tenant, scheduler::Msg::Due(domain.clone(), due));
        }
        for (tenant, messages) in accepted {
            self.notify_queue(tenant, local::Msg::Accepted(messages));
        }
    }

    /// Notifies the queue of a tenant, and starts it if it is idle or ending: then it reads the store.
    fn notify_queue(&self, tenant: TenantId, msg: local::Msg) {
        let queue = &self.args.tenants.tenant(tenant).queue;
        let _ = queue.cast(msg);
        queue.start();
    }

    /// Notifies the scheduler of a tenant, or starts it: then it reads the store.
    fn notify_scheduler(&self, tenant: TenantId, msg: scheduler::Msg) {
        let tenant = self.args.tenants.tenant(tenant);
        if tenant.scheduler.cast(msg).is_err() {
            tenant.queue.start();
        }
    }

    fn mailbox_changed(&self, changed: &MailboxChange) {
        self.args.watchers.wake(changed.mailbox.id());
        self.args.watchers.wake(changed.state.owner.id());
        if changed.what != MailboxEvent::Deleted {
            return;
        }
        let Some(tenant) = self.args.tenants.known(changed.tenant) else {
            return;
        };
        let key = MailboxKey {
            tenant: changed.tenant,
            account: changed.state.owner,
            mailbox: changed.mailbox,
        };
        if let Some(mailbox) = tenant.mailboxes.running(&mailbox::name(key)) {
            let _ = mailbox.cast(mailbox::Msg::Deleted);
        }
    }

    fn missed(&self) {
        self.args.watchers.wake_all();
        let _ = self.args.limits.cast(limits::actor::Msg::ReadBans);
        for tenant in self.args.tenants.all_known() {
            let _ = tenant.queue.cast(local::Msg::Missed);
            let _ = tenant.scheduler.cast(scheduler::Msg::Missed);
            for mailbox in tenant.mailboxes.all_running() {
                let _ = mailbox.cast(mailbox::Msg::Missed);
            }
        }
    }

    fn start_queues(&mut self, ctx: &Context<Msg>) {
        self.timer = ctx.after(START_INTERVAL, Msg::StartQueues);
        while self.reader.try_join_next().is_some() {}
        if !self.reader.is_empty() {
            return;
        }
        let Args { node, tenants, .. } = self.args.clone();
        self.reader.spawn(async move {
            match node.read(|store| tenants_with_due(&store.snapshot())).await {
                Ok(Ok(due)) => due
                    .into_iter()
                    .for_each(|tenant| tenants.tenant(tenant).queue.start()),
                Ok(Err(why)) => tracing::error!(target: "angarium::queue", %why, "cannot read the spool"),
                Err(why) => tracing::error!(target: "angarium::queue", %why, "cannot read the spool"),
            }
        });
    }
}
