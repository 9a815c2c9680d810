//! Sends push messages for the collections that have changed.
//!
//! Supervised by `/` (permanent); in a cluster it runs on the leader. A message is a hint: one that is lost when the actor dies or
//! falls behind, or that the push service does not take, is not repeated, because clients also poll.
//!
//! The queue of webhooks would add a durable write to every change, and send old tokens for days. `Push-Dont-Notify` is
//! ignored, because the feed does not know which request has made a change.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use config::Config;
use directory::credentials::provenance;
use futures_util::{StreamExt as _, stream};
use groupware::{AccessLevel, Collection, Groupware, User};
use http_listener::push::{PushMessage, PushOutcome, REQUEST_TIME, VapidKey, vapid_key};
use message::TenantId;
use queue::remote::pool::ConnectionPool;
use store::{
    apply::Change,
    feed::{Changes, Feed},
    key::{collection::PUSH_SUBSCRIPTIONS, mailbox::MailboxKey},
    record::collection::PushSubscription,
};
use supervision::{Actor, ActorError, Address, Context, Inspection, Reply, Tasks};
use tokio::time::sleep;

use super::{maker_name, topic, update};
use crate::{
    error::{Result, XML},
    login,
    resource::sync_token,
};

/// Changes within this time after a message are announced together by the next.
const PAUSE: Duration = Duration::from_secs(1);
/// The pause after a change in a collection without subscriptions, so that a series of changes does not cost one read each.
const SHORT_PAUSE: Duration = Duration::from_millis(50);
/// The most collections of a tenant that are handled at once, and the most requests for each of them.
const PARALLEL_COLLECTIONS: usize = 64;
const PARALLEL_REQUESTS: usize = 4;

/// Messages to the [`PushSender`], from its own tasks.
pub enum Msg {
    /// These collections have changed.
    Changed(BTreeSet<MailboxKey>, Reply<()>),
    /// The subscribers of a collection were notified.
    Sent(MailboxKey),
}

/// The actor that sends WebDAV Push messages for changed collections.
pub struct PushSender;

/// The state of the [`PushSender`].
pub struct State {
    groupware: Groupware,
    pool: ConnectionPool,
    tenants: BTreeMap<TenantId, PushQueue>,
    tasks: Tasks,
}

#[derive(Default)]
struct PushQueue {
    /// The collections that have changed, in order, and the same collections as a set.
    waiting: VecDeque<MailboxKey>,
    is_waiting: BTreeSet<MailboxKey>,
    running: BTreeSet<MailboxKey>,
}

impl Actor for PushSender {
    const CLASS: &'static str = "dav_push";
    type Msg = Msg;
    type Args = (Groupware, ConnectionPool);
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, (groupware, pool): Self::Args) -> Result<State, ActorError> {
        let mut tasks = ctx.tasks();
        tasks.spawn("feed", follow(groupware.node.store.changes(), ctx.address()));
        Ok(State {
            groupware,
            pool,
            tenants: BTreeMap::new(),
            tasks,
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Changed(collections, reply) => {
                for key in collections {
                    let queue = state.tenants.entry(key.tenant).or_default();
                    if queue.is_waiting.insert(key) {
                        queue.waiting.push_back(key);
                        state.start_next(ctx, key.tenant);
                    }
                }
                reply.send(());
            }
            Msg::Sent(key) => {
                state.tenants.entry(key.tenant).or_default().running.remove(&key);
                state.start_next(ctx, key.tenant);
            }
        }
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        let waiting: usize = state.tenants.values().map(|queue| queue.waiting.len()).sum();
        Inspection::default().with("waiting", waiting)
    }
}

/// Passes the committed groups of the change feed to the actor one by one, so that its mailbox never holds more than one.
async fn follow(mut changes: Changes, sender: Address<Msg>) {
    while let Some(next) = changes.next().await {
        let Feed::Committed(group) = next else { continue };
        let changes = group.iter().flat_map(|committed| &committed.changes);
        let keys = changes.filter_map(|change| match change {
            Change::Collection(key) => Some(*key),
            _ => None,
        });
        let keys: BTreeSet<_> = keys.collect();
        if !keys.is_empty() {
            let _ = sender.call(REQUEST_TIME, |reply| Msg::Changed(keys, reply)).await;
        }
    }
}

impl State {
    /// Starts sending for a tenant's first waiting collection that is not already in progress, unless too many are in progress.
    fn start_next(&mut self, ctx: &Context<Msg>, tenant: TenantId) {
        let queue = self.tenants.entry(tenant).or_default();
        let has_room = queue.running.len() < PARALLEL_COLLECTIONS;
        let next = queue.waiting.iter().position(|key| !queue.running.contains(key));
        let Some(key) = next.filter(|_| has_room).and_then(|at| queue.waiting.remove(at)) else {
            if queue.running.is_empty() {
                self.tenants.remove(&tenant);
            }
            return;
        };
        queue.is_waiting.remove(&key);
        queue.running.insert(key);
        let (groupware, pool, sender) = (self.groupware.clone(), self.pool.clone(), ctx.address());
        let config = ctx.settings().shared_of::<Config>();
        self.tasks.spawn("push", async move {
            // An error means that the collection is gone, or the store has a problem that others report.
            let _ = notify_subscribers(&groupware, &pool, &config, key).await;
            let _ = sender.cast(Msg::Sent(key));
        });
    }
}

async fn notify_subscribers(
    groupware: &Groupware,
    pool: &ConnectionPool,
    config: &Arc<Config>,
    key: MailboxKey,
) -> Result<()> {
    let (node, name) = (&groupware.node, key.mailbox.to_string());
    let subscriptions = node.read_saved(PUSH_SUBSCRIPTIONS, key.tenant, &name).await?;
    let Some(subscriptions) = subscriptions.filter(|it| !it.0.is_empty() && config.groupware.dav) else {
        sleep(SHORT_PAUSE).await;
        return Ok(());
    };
    groupware
        .directory
        .wait_for(Some(key.tenant), Duration::MAX)
        .await?;
    let owner = groupware.user(key.account)?;
    let (collection, vapid) = (
        owner.collection(key.mailbox).await?,
        vapid_key(node, key.tenant).await?,
    );
    let may_read = |account| {
        let is_shared = collection
            .shares
            .iter()
            .any(|it| it.0 == account && it.1 >= AccessLevel::Read);
        (is_shared || account == key.account) && !groupware.directory.is_suspended(account)
    };
    let due = subscriptions
        .0
        .iter()
        .filter(|it| it.expires > node.clock.timestamp() && may_read(it.account));
    let requests: Vec<_> = due
        .map(|it| send_push(&owner, pool, config, &collection, &vapid, it))
        .collect();
    stream::iter(requests)
        .buffer_unordered(PARALLEL_REQUESTS)
        .count()
        .await;
    sleep(PAUSE).await;
    Ok(())
}

/// Sends one message, unless the credential of the subscription has ended. A subscription is removed if its URL refuses it.
async fn send_push(
    owner: &User,
    pool: &ConnectionPool,
    config: &Config,
    collection: &Collection,
    vapid: &VapidKey,
    subscription: &PushSubscription,
) -> Result<()> {
    let Groupware { node, directory, .. } = &owner.groupware;
    let maker = provenance::read(node, owner.tenant, &maker_name(collection.id(), subscription)).await?;
    if let Some(maker) = maker
        && directory
            .snapshot()
            .check_credential(&maker, login::PURPOSE, node.clock.timestamp())
            .is_err()
    {
        return Ok(());
    }

    let topic = topic(collection.id());
    let message = PushMessage {
        url: &subscription.url,
        keys: Some((&subscription.public_key, &subscription.secret)),
        topic: Some(&topic),
        content_type: XML,
        text: &dav::push::message(&topic, &sync_token(collection, collection.sync_point())).document(),
    };
    if message.send(node, pool, config, vapid).await != PushOutcome::Refused {
        return Ok(());
    }
    let remove = |all: &mut Vec<PushSubscription>| {
        all.retain(|it| it != subscription);
        Ok(())
    };
    update(owner, collection.id(), None, remove).await
}
