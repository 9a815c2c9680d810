//! The change feed: notifies actors of committed changes, in the order of the commits.
//!
//! Supervised by `/` (permanent). Notifications are lost when it dies, or falls behind by more than
//! `store::feed::MAX_FEED`. Actors that depend on them are then told to read the store again. The directory follows the store itself.
//!
//! The actor also publishes crashes as events, and writes the webhook of the configuration to the store before the listeners start. In
//! a cluster it starts the queues when this node becomes the leader or its share of the work changes, and ends the sessions when the
//! node is no longer ready.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use config::{Config, WebhookUrl};
use directory::Directory;
use mailbox::watchers::Watchers;
use maintenance::sweeper;
use message::{DomainName, id::TenantId, time::Timestamp};
use queue::{local, scheduler};
use runtime::{
    admin::AdminContext,
    cluster::NodeState,
    events::{EventType, emit_to, new_event},
    node::Node,
    sessions,
    share::WorkShare,
};
use serde_json::json;
use store::{
    apply::{
        Change,
        change::{MailboxChange, MailboxEvent},
    },
    command::{Receivers, Spooled},
    engine::StoreError,
    feed::{Changes, Committed, Feed},
    key::mailbox::MailboxKey,
    read::spool::tenants_with_due_in,
    record::{spool::Destination, webhook::QUEUE_SUFFIX},
    store::Store,
};
use supervision::{Actor, ActorError, Address, Context, CrashReport, Reply, Settings, Tasks, Timer};
use tenancy::branches::TenantBranches;
use tokio::{sync::watch, time::timeout};

/// How long the actor may take for a group of changes. It waits for nothing, so this is only exceeded if it is suspended.
const HANDLE_LIMIT: Duration = Duration::from_secs(60);

/// How often the queues of tenants with due recipients are started, in case a queue has stopped just as a message arrived.
const START_INTERVAL: Duration = Duration::from_secs(30);

/// How long writing the webhook of the configuration may take. After a failure it is repeated at each [`START_INTERVAL`].
const CONFIGURE_LIMIT: Duration = Duration::from_secs(8);

/// Messages to the change feed, from its own tasks and timer.
pub enum Msg {
    /// A group of changes was committed.
    Committed(Arc<Vec<Committed>>, Reply<()>),
    /// Changes may have been missed: before the start, or because the feed fell behind.
    Missed,
    /// Start the queues of tenants with due recipients.
    StartQueues,
    /// The list of tenants has changed.
    TenantsChanged,
    /// This node has become the leader, or its share of the work has changed.
    Elected,
    /// This node is no longer ready, so its sessions are to be ended.
    Unready,
}

/// Arguments of the change feed.
#[derive(Clone)]
pub struct Args {
    /// Store, clock, ids and threads.
    pub node: Node,
    /// The context through which the feed reaches the supervision tree, to end sessions.
    pub admin: AdminContext,
    /// The directory, which lists the tenants.
    pub directory: Directory,
    /// The actors of the tenants. Their queues are notified of accepted and deferred messages, their open mailboxes of changes.
    pub tenants: TenantBranches,
    /// The sweeper, which is notified of deleted data that can be removed.
    pub sweeper: Address<sweeper::Msg>,
    /// The sessions that wait for changes of accounts and collections.
    pub watchers: Watchers,
    /// The actor for rate limits, which is notified of bans.
    pub limits: Address<limits::actor::Msg>,
}

/// The actor that passes committed changes on to the other actors.
pub struct ChangeFeed;

/// The state of the change feed's actor.
pub struct State {
    args: Args,
    timer: Timer,
    /// The tasks that follow the store, the list of tenants, crashes, and the state of the cluster.
    _followers: Tasks,
    /// The task that looks for tenants with due recipients.
    reader: Tasks,
    /// The value of `webhooks.url` that the store has, if that is known.
    webhook_url: Option<Option<WebhookUrl>>,
}

impl Actor for ChangeFeed {
    const CLASS: &'static str = "store_feed";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        let mut followers = ctx.tasks();
        followers.spawn_fallible("changes", follow(args.node.store.changes(), ctx.address()));
        let (mut tenants, feed) = (args.directory.tenants(), ctx.address());
        followers.spawn("tenants", async move {
            while tenants.changed().await.is_ok() {
                let _ = feed.cast(Msg::TenantsChanged);
            }
        });
        let node = args.node.clone();
        followers.spawn(
            "crashes",
            ctx.follow_crashes(move |crash| publish_crash(node.clone(), crash)),
        );
        if let Some(cluster) = &args.node.cluster {
            followers.spawn("cluster state", follow_cluster(cluster.state(), ctx.address()));
        }
        if let Some(shares) = args.node.shares() {
            followers.spawn("work share", follow_share(shares, ctx.address()));
        }
        let webhook_url = configure_webhook(&args.node, &ctx.settings(), None).await;
        Ok(State {
            webhook_url,
            args,
            // The first notification comes from a timer, not from the start itself, because the other actors must be reachable by then.
            timer: ctx.after(Duration::ZERO, Msg::Missed),
            _followers: followers,
            reader: ctx.tasks(),
        })
    }

    async fn configure(_: &Context<Msg>, settings: &Settings, state: &mut State) -> Result<(), ActorError> {
        state.webhook_url = configure_webhook(&state.args.node, settings, state.webhook_url.take()).await;
        Ok(())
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
            Msg::StartQueues => {
                state.start_queues(ctx);
                Self::configure(ctx, &ctx.settings(), state).await?;
            }
            Msg::Elected => {
                state.wake_queues();
                // Cancel the running search for tenants with due mail: it began before this change, and may have missed mail.
                state.reader.clear();
                state.webhook_url = None;
                state.timer = ctx.after(Duration::ZERO, Msg::StartQueues);
            }
            Msg::Unready => state.args.admin.running().iter().for_each(sessions::end_all),
            Msg::TenantsChanged => state.args.tenants.remove_deleted(),
        }
        Ok(())
    }
}

/// Writes `webhooks.url` to the store unless the store has that value already. Returns the value that the store has now, if that is
/// known.
async fn configure_webhook(
    node: &Node,
    settings: &Settings,
    stored: Option<Option<WebhookUrl>>,
) -> Option<Option<WebhookUrl>> {
    if !node.is_leading() {
        return None;
    }
    let url = &settings.of::<Config>().webhooks.url;
    if stored.as_ref() == Some(url) {
        return stored;
    }
    let why = match timeout(CONFIGURE_LIMIT, webhooks::configure(node, url.as_ref())).await {
        Ok(Ok(())) => return Some(url.clone()),
        Ok(Err(why)) => why.message,
        Err(why) => why.to_string(),
    };
    tracing::error!(target: "angarium::queue", why, "webhooks.url is not in use yet");
    None
}

/// Publishes the crash of an actor as an event. The text of a crash is left out: it may quote mail.
async fn publish_crash(node: Node, crash: Arc<CrashReport>) {
    let data = json!({"path": crash.path, "class": crash.class, "kind": crash.kind});
    // The crash of a webhook's queue goes only to streams. Otherwise that queue could crash again on the event of its own crash,
    // without end.
    let to = match crash.path.ends_with(QUEUE_SUFFIX) {
        true => Receivers::Streams,
        false => Receivers::All,
    };
    emit_to(&node, new_event(&node, None, EventType::ActorCrashed, &data), to).await;
}

async fn follow_cluster(mut states: watch::Receiver<NodeState>, feed: Address<Msg>) {
    let mut before = NodeState::default();
    loop {
        let state = states.borrow_and_update().clone();
        // Ignore a failure to send these messages: an actor that is still starting reads the store anyway.
        if state.leading.is_some() && state.leading != before.leading {
            let _ = feed.cast(Msg::Elected);
        }
        if state.unready.is_some() && before.unready.is_none() {
            let _ = feed.cast(Msg::Unready);
        }
        before = state;
        if states.changed().await.is_err() {
            return;
        }
    }
}

/// Reports every change of this node's share of the work, also one that was undone at once: the queues were not told of the mail that
/// came meanwhile.
async fn follow_share(mut shares: watch::Receiver<WorkShare>, feed: Address<Msg>) {
    while shares.changed().await.is_ok() {
        let _ = feed.cast(Msg::Elected);
    }
}

/// The tenants whose queues this node must run. The leader sends the remote mail of all partitions. Blocks.
fn tenants_to_serve(store: &Store, share: &WorkShare, is_leading: bool) -> Result<Vec<TenantId>, StoreError> {
    let view = store.snapshot().skip_unavailable();
    tenants_with_due_in(&view, |partition| is_leading || share.has(partition))
}

/// Passes each group of committed changes to the actor and waits for it, so that the actor's message queue never holds more than one
/// group.
async fn follow(mut changes: Changes, feed: Address<Msg>) -> Result<(), ActorError> {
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
    Err(ActorError::because("the store was closed"))
}

impl State {
    /// Notifies the actors concerned. An actor that is being restarted reads the store anyway.
    fn committed(&self, group: &[Committed]) {
        let args = &self.args;
        let share = args.node.share();
        let mut accepted: BTreeMap<TenantId, Vec<Arc<Spooled>>> = BTreeMap::new();
        // For each remote domain, the earliest time at which a delivery to it is due.
        let mut due: BTreeMap<(TenantId, &DomainName), Timestamp> = BTreeMap::new();
        for change in group.iter().flat_map(|committed| &committed.changes) {
            match change {
                Change::Accepted(spooled) if spooled.screening.quarantine.is_some() => {}
                Change::Accepted(spooled) => {
                    for domain in spooled
                        .recipients
                        .iter()
                        .filter_map(|to| to.route.remote_domain())
                    {
                        let first = due.entry((spooled.tenant, domain)).or_insert(spooled.due);
                        *first = spooled.due.min(*first);
                    }
                    if share.has_id(spooled.message.id()) {
                        let accepted = accepted.entry(spooled.tenant).or_default();
                        accepted.push(Arc::clone(spooled));
                    }
                }
                Change::Deferred {
                    tenant,
                    message,
                    due,
                    destination,
                    ..
                } => match destination {
                    Destination::Local if !share.has_id(message.id()) => {}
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
                Change::MailboxList { account, .. } | Change::CollectionList { account, .. } => {
                    args.watchers.wake(account.id())
                }
                Change::Account(_, account) | Change::Outbox { account, .. } => {
                    args.watchers.wake(account.id())
                }
                Change::Collection(key) => {
                    args.watchers.wake(key.mailbox.id());
                    args.watchers.wake(key.account.id());
                }
                Change::Training(model, training) => args.tenants.spam_filter.changed(*model, training),
                Change::Tenant(_) => args.tenants.spam_filter.tiers_changed(),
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

    /// Notifies the scheduler of a tenant, and starts its branch if that is idle or ending: then it reads the store.
    fn notify_scheduler(&self, tenant: TenantId, msg: scheduler::Msg) {
        if !self.args.node.is_leading() {
            return;
        }
        let tenant = self.args.tenants.tenant(tenant);
        let _ = tenant.scheduler.cast(msg);
        tenant.queue.start();
    }

    fn mailbox_changed(&self, changed: &MailboxChange) {
        let key = MailboxKey::new(changed.tenant, changed.state.owner, changed.mailbox);
        let open = &self.args.tenants.open_mailboxes;
        match changed.what {
            MailboxEvent::Deleted => open.deleted(key),
            _ => open.changed(key),
        }

        // Wake the sessions that watch the mailbox or its account without having opened the mailbox.
        self.args.watchers.wake(key.mailbox.id());
        self.args.watchers.wake(key.account.id());
    }

    fn missed(&self) {
        self.args.tenants.open_mailboxes.missed();
        self.args.watchers.wake_all();
        self.args.tenants.spam_filter.missed();
        let _ = self.args.limits.cast(limits::actor::Msg::ReadBans);
        self.wake_queues();
    }

    fn wake_queues(&self) {
        for tenant in self.args.tenants.all_known() {
            let _ = tenant.queue.cast(local::Msg::Missed);
            let _ = tenant.scheduler.cast(scheduler::Msg::Missed);
        }
    }

    fn start_queues(&mut self, ctx: &Context<Msg>) {
        self.timer = ctx.after(START_INTERVAL, Msg::StartQueues);
        if self.reader.running() > 0 {
            return;
        }
        let Args { node, tenants, .. } = self.args.clone();
        self.reader.spawn("due tenants", async move {
            let filter = tenants.spam_filter.clone();
            let _ = node.read(move |store| filter.refresh(store)).await;
            let share = node.share();
            let is_leading = node.is_leading();
            if share.is_empty() {
                return;
            }
            match node
                .read(move |store| tenants_to_serve(store, &share, is_leading))
                .await
            {
                Ok(Ok(due)) => due
                    .into_iter()
                    .for_each(|tenant| tenants.tenant(tenant).queue.start()),
                Ok(Err(why)) => tracing::error!(target: "angarium::queue", %why, "cannot read the spool"),
                Err(why) => tracing::error!(target: "angarium::queue", %why, "cannot read the spool"),
            }
        });
    }
}
