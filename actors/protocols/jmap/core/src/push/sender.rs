//! Sends changes of state and `NewMail` to push subscriptions, with a task for each account that has some.
//!
//! Supervised by `/` (permanent); in a cluster it runs on the leader. Changes while it does not run are not pushed: a message is
//! only a hint, and the next one makes the client read all that it has missed.

use std::{collections::HashMap, sync::Arc, time::Duration};

use futures_util::future::join_all;
use http_listener::push::{Delivery, PushOutcome, Urgency};
use message::{AccountId, TenantId};
use runtime::admin::AdminContext;
use store::{
    apply::Change,
    feed::Feed,
    key::jmap::JMAP_SUBSCRIPTIONS,
    read::{directory::tenants, outbound::saved_after},
    record::jmap::JmapSubscription,
    store::Store,
};
use supervision::{Actor, ActorError, Context, HeldTasks, Tasks};
use tokio::{
    sync::Notify,
    task::AbortHandle,
    time::{Instant, sleep, sleep_until, timeout},
};

use super::{
    devices::call_of_owner,
    new_mail::NewMailWatch,
    restricted::RestrictedWatches,
    states::{StateWatch, TypeState, state_change},
    subscriptions::{UserSubscriptions, is_logged_in, is_restricted, send},
};
use crate::{call::JmapCall, error::Result, service::JmapContext};

/// Changes within this time after a message are announced together by the next.
const PAUSE: Duration = Duration::from_secs(1);
/// The pause after a failure, which may be the rate limit of the push service. RFC 8620 §7.2
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(15);

/// The actor takes no messages.
pub enum Msg {}

/// The actor that sends JMAP push messages to subscriptions.
pub struct SubscriptionSender;

impl Actor for SubscriptionSender {
    const CLASS: &'static str = "jmap_push";
    type Msg = Msg;
    type Args = AdminContext;
    type State = HeldTasks;

    async fn pre_start(ctx: &Context<Msg>, admin: AdminContext) -> Result<HeldTasks, ActorError> {
        let context = admin
            .service::<JmapContext>()
            .map_err(ActorError::because)?
            .clone();

        let mut task = ctx.tasks();
        task.spawn("subscriptions", async move {
            // `follow` returns normally when the store is closed.
            while let Err(error) = follow(&context, &admin).await {
                tracing::error!(target: "angarium::web", %error, "cannot read push subscriptions");
                sleep(PAUSE_AFTER_FAILURE).await;
            }
        });
        Ok(task.hold())
    }

    async fn handle(_: &Context<Msg>, msg: Msg, _: &mut HeldTasks) -> Result<(), ActorError> {
        match msg {}
    }
}

/// The task that pushes the changes of one account.
struct AccountTask {
    handle: AbortHandle,
    /// Tells the task that the account's subscriptions have changed.
    subscriptions_changed: Arc<Notify>,
}

/// Starts and ends the tasks of accounts, until the store is closed.
async fn follow(context: &JmapContext, admin: &AdminContext) -> Result<()> {
    let mut feed = admin.store.changes();
    let mut tasks = Tasks::nested();
    let mut running: HashMap<(TenantId, String), AccountTask> = HashMap::new();
    let mut changed = admin.try_read(all_records).await?;
    loop {
        for record in changed.drain(..) {
            // Skip a tenant whose shard is down. When the shard returns, the feed reports a gap, and the subscriptions are read
            // again.
            if !admin.store.is_available(record.0) {
                continue;
            }
            let exists = admin
                .read_saved(JMAP_SUBSCRIPTIONS, record.0, &record.1)
                .await?
                .is_some();
            match record.1.parse().ok().filter(|_| exists) {
                Some(account) => {
                    let task = running.entry(record).or_insert_with(|| {
                        let subscriptions_changed = Arc::<Notify>::default();
                        let work = notify(
                            context.clone(),
                            admin.clone(),
                            account,
                            Arc::clone(&subscriptions_changed),
                        );
                        AccountTask {
                            handle: tasks.spawn("account", work),
                            subscriptions_changed,
                        }
                    });
                    task.subscriptions_changed.notify_one();
                }
                None => running
                    .remove(&record)
                    .iter()
                    .for_each(|task| task.handle.abort()),
            }
        }

        match feed.next().await {
            Some(Feed::Committed(group)) => {
                let changes = group.iter().flat_map(|committed| &committed.changes);
                changed.extend(changes.filter_map(|change| match change {
                    Change::Subscriptions(key) => JMAP_SUBSCRIPTIONS.parse(&key.bytes),
                    _ => None,
                }));
            }
            Some(Feed::Lagged(_)) => {
                changed = admin.try_read(all_records).await?;
                changed.extend(running.keys().cloned());
            }
            None => return Ok(()),
        }
    }
}

fn all_records(store: &Store) -> Result<Vec<(TenantId, String)>> {
    let view = store.snapshot().skip_unavailable();
    let mut all = Vec::new();
    for (tenant, _) in tenants(&view)? {
        for record in saved_after(&view, &JMAP_SUBSCRIPTIONS, tenant, None) {
            all.push((tenant, record?.0));
        }
    }
    Ok(all)
}

/// Pushes the changes of one account, until the task is aborted.
async fn notify(
    context: JmapContext,
    admin: AdminContext,
    account: AccountId,
    subscriptions_changed: Arc<Notify>,
) {
    loop {
        if let Err(why) = watch_account(&context, &admin, account, &subscriptions_changed).await {
            tracing::debug!(target: "angarium::web", %account, %why, "cannot send push messages");
        }
        sleep(PAUSE_AFTER_FAILURE).await;
    }
}

async fn watch_account(
    context: &JmapContext,
    admin: &AdminContext,
    account: AccountId,
    subscriptions_changed: &Notify,
) -> Result<()> {
    let mut watch = StateWatch::new(call_of_owner(context, admin, account).await?, None)?;
    let mut new_mail = NewMailWatch::new(&watch.call).await?;
    let mut restricted = RestrictedWatches::default();
    watch.changes().await?;
    Box::pin(restricted.begin_new(&watch.call)).await?;

    let mut pause_end = Instant::now();
    loop {
        tokio::select! {
            // A new subscription needs its first states before the next change is pushed, so it does not wait for the pause.
            biased;
            () = subscriptions_changed.notified() => {
                Box::pin(restricted.begin_new(&watch.call)).await?;
                continue;
            }
            () = woken(&watch, pause_end, new_mail.retry_after()) => {}
        }

        let changes = Box::pin(watch.changes()).await?;
        Box::pin(new_mail.push(&watch.call)).await?;
        if !changes.is_empty() && admin.config().web.jmap {
            let pause = Box::pin(send_all(&watch.call, &changes, &mut restricted)).await?;
            pause_end = Instant::now() + pause;
        }
    }
}

/// Waits for the end of the pause, and then until something may have changed or the time limit has passed. Cancel safe.
async fn woken(watch: &StateWatch, pause_end: Instant, limit: Option<Duration>) {
    sleep_until(pause_end).await;
    match limit {
        Some(limit) => _ = timeout(limit, watch.woken()).await,
        None => watch.woken().await,
    }
}

/// Pushes changes to all subscriptions. Returns how long to wait before the next message. Subscriptions that have ended are
/// removed.
async fn send_all(
    call: &JmapCall,
    changes: &[TypeState],
    restricted: &mut RestrictedWatches,
) -> Result<Duration> {
    // Catch up first: a login that the directory does not know yet would count as ended.
    call.client.directory.catch_up().await?;
    call.directory().require_loaded(call.tenant)?;
    let mut subscriptions = UserSubscriptions::read(call).await?;
    let of_restricted = restricted.changes(call, &subscriptions.all).await?;

    let pushes = subscriptions.all.iter().map(|subscription| {
        let visible: &[TypeState] = match of_restricted.get(&subscription.login) {
            Some(own) => own,
            None if is_restricted(call, subscription) => &[],
            None => changes,
        };
        send_changes(call, subscription, visible)
    });
    let outcomes = join_all(pushes).await;
    let outcomes = outcomes.into_iter().collect::<Result<Vec<_>>>()?;
    let mut of_each = outcomes.iter();
    subscriptions
        .all
        .retain(|_| of_each.next() != Some(&PushOutcome::Refused));
    // Saving fails if the client has changed its subscriptions meanwhile. The ended ones are then removed after the next message.
    drop(subscriptions.save(call).await);
    Ok(match outcomes.contains(&PushOutcome::Failed) {
        true => PAUSE_AFTER_FAILURE,
        false => PAUSE,
    })
}

/// Sends a separate message for each account, because a push message may have only 4 KiB.
async fn send_changes(
    call: &JmapCall,
    subscription: &JmapSubscription,
    changes: &[TypeState],
) -> Result<PushOutcome> {
    for of_account in changes
        .chunk_by(|a, b| a.0 == b.0)
        .filter(|_| subscription.is_verified && is_logged_in(call, subscription))
    {
        if let Some(change) = state_change(of_account, subscription.types.as_deref())
            && let failure @ (PushOutcome::Refused | PushOutcome::Failed) =
                send(call, subscription, &change, delivery_of(of_account, subscription)).await?
        {
            return Ok(failure);
        }
    }
    Ok(PushOutcome::Accepted)
}

/// Chooses the urgency of a push. A client notifies its user when `EmailDelivery` changes. Other changes can wait until the device
/// wakes. RFC 8621 §1.5
fn delivery_of(changes: &[TypeState], subscription: &JmapSubscription) -> Delivery<'static> {
    const MAIL_HAS_COME: &str = "EmailDelivery";

    let types = subscription.types.as_ref();
    let is_wanted = types.is_none_or(|types| types.iter().any(|name| name == MAIL_HAS_COME));
    if is_wanted && changes.iter().any(|(_, name, _)| *name == MAIL_HAS_COME) {
        Delivery::new(Urgency::High)
    } else {
        Delivery::new(Urgency::Normal)
    }
}
