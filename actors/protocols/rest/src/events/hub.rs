//! The hub: passes the events of the change feed to the streams that they concern, and keeps the latest for clients that reconnect.
//! It never waits for a stream. Without streams it does not follow the store.
//!
//! Supervised by `/web` (permanent). When it dies, all streams end; clients that reconnect get `reset`.
//!
//! Each tenant has its own buffer, and ids of events have no counter, so that neither shows how busy others are.

use std::{
    collections::{BTreeSet, HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use message::id::{AccountId, Id, TenantId};
use operation_schema::Problem;
use runtime::{events::new_event, node::Node};
use serde_json::json;
use store::{
    apply::Change,
    feed::{Changes, Committed, Feed},
    key::SYSTEM_TENANT,
    record::event::{Event, EventData, EventType, derived_id},
};
use supervision::{Actor, ActorError, Address, Context, Inspection, Reply, Tasks, Timer};
use tokio::sync::mpsc;

use super::CALL_LIMIT;

/// The most events that are kept for a tenant, and the most that wait for one stream. All streams share one copy of each event.
const MAX_EVENTS: usize = 1024;

/// The most event streams of an account.
const MAX_OF_ACCOUNT: usize = 10;

/// The most event streams of all of a tenant's tokens that belong to no account.
const MAX_OF_TENANT: usize = 10_000;

/// Events are kept for at least this time after the last stream of a tenant has ended.
const PRUNE_INTERVAL: Duration = Duration::from_secs(60);

/// When a client should try again that has too many streams.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// Whose events are meant: a tenant, or the whole server as [`SYSTEM_TENANT`], and optionally one account in it.
type Topic = (TenantId, Option<AccountId>);

/// What a stream wants. This only saves work: the stream checks its rights at every event.
pub(super) struct Interest {
    pub(super) topic: Topic,
    /// The tenant or account against whose limit the stream counts.
    pub(super) holder: Topic,
    pub(super) types: Vec<EventType>,
    /// The last id that the client has seen.
    pub(super) after: Option<String>,
}

/// An item that an event stream sends to its client. Each item has an id after which the client can resume.
#[derive(Debug, PartialEq)]
pub(super) enum Notice {
    /// The stream misses no events from this position on.
    Ready(Id),
    /// Events were missed.
    Reset(Id),
    Event(Arc<Event>),
}

/// The receiving end of a stream.
pub(super) struct Subscription {
    notices: mpsc::Receiver<Notice>,
    _counted: Arc<()>,
}

impl Subscription {
    /// The next notice; `None` when the hub has ended. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<Notice> {
        let mut notice = self.notices.recv().await?;
        // After a reset the client reads everything again, so the notices that are waiting can be dropped, and the stream catches
        // up.
        if let Notice::Reset(position) = &mut notice {
            for _ in 0..self.notices.len() {
                *position = match self.notices.try_recv() {
                    Ok(Notice::Event(event)) => event.id,
                    Ok(Notice::Ready(id) | Notice::Reset(id)) => id,
                    Err(_) => break,
                };
            }
        }
        Some(notice)
    }
}

struct Subscriber {
    types: Vec<EventType>,
    notices: mpsc::Sender<Notice>,
}

impl Subscriber {
    /// Queues an event for the stream. The last slot of the channel is kept for a reset, so an event that does not fit is covered
    /// by a reset that is still unread.
    fn offer(&self, event: &Arc<Event>) {
        if self.types.contains(&event.kind) {
            drop(self.notices.try_send(match self.notices.capacity() {
                0 | 1 => Notice::Reset(event.id),
                _ => Notice::Event(Arc::clone(event)),
            }));
        }
    }
}

/// The streams and the latest events of one tenant, or of the server's operators. No tenant can push out the events of another.
struct Audience {
    subscribers: HashMap<Option<AccountId>, Vec<Subscriber>>,
    latest: VecDeque<Arc<Event>>,
    /// The position before the first of `latest`.
    start: Id,
    /// Whether this tenant has had no event streams at the last pruning, nor at any time since.
    is_unused: bool,
}

impl Audience {
    fn new(start: Id) -> Self {
        Self {
            subscribers: HashMap::new(),
            latest: VecDeque::new(),
            start,
            is_unused: false,
        }
    }

    fn subscribe(&mut self, interest: Interest) -> mpsc::Receiver<Notice> {
        // The channel has room for the first notice, all that is kept, and a reset.
        let (notices, receiver) = mpsc::channel(MAX_EVENTS + 2);
        let (account, end) = (
            interest.topic.1,
            self.latest.back().map_or(self.start, |last| last.id),
        );
        let after = interest.after.map_or(Some(end), |after| after.parse().ok());
        let positions = [self.start]
            .into_iter()
            .chain(self.latest.iter().map(|event| event.id));
        let (first, seen) = match positions.enumerate().find(|(_, id)| Some(*id) == after) {
            Some((seen, id)) => (Notice::Ready(id), seen),
            None => (Notice::Reset(end), self.latest.len()),
        };
        drop(notices.try_send(first));
        let subscriber = Subscriber {
            types: interest.types,
            notices,
        };
        for event in self
            .latest
            .iter()
            .skip(seen)
            .filter(|event| accounts(event).contains(&account))
        {
            subscriber.offer(event);
        }
        let subscribers = self.subscribers.entry(account).or_default();
        if subscribers.len() == subscribers.capacity() {
            subscribers.retain(|subscriber| !subscriber.notices.is_closed());
        }
        subscribers.push(subscriber);
        self.is_unused = false;
        receiver
    }

    fn publish(&mut self, event: &Arc<Event>) {
        if self.latest.len() == MAX_EVENTS
            && let Some(oldest) = self.latest.pop_front()
        {
            self.start = oldest.id;
        }
        self.latest.push_back(Arc::clone(event));
        for account in accounts(event) {
            for subscriber in self.subscribers.get(&account).into_iter().flatten() {
                subscriber.offer(event);
            }
        }
    }

    fn reset(&mut self, start: Id) {
        (self.latest, self.start) = (VecDeque::new(), start);
        for subscriber in self.subscribers.values().flatten() {
            drop(subscriber.notices.try_send(Notice::Reset(start)));
        }
    }

    /// Forgets streams that have ended. Returns whether this tenant's buffer of events is still needed.
    fn prune(&mut self) -> bool {
        self.subscribers.retain(|_, subscribers| {
            subscribers.retain(|subscriber| !subscriber.notices.is_closed());
            !subscribers.is_empty()
        });
        !std::mem::replace(&mut self.is_unused, self.subscribers.is_empty())
    }
}

/// The accounts that an event concerns, and `None` for the streams of all accounts.
fn accounts(event: &Event) -> BTreeSet<Option<AccountId>> {
    let mut accounts = BTreeSet::from([None]);
    match &event.data {
        EventData::Json(_) => {}
        EventData::Message(facts) => accounts.extend(facts.to.iter().map(|to| to.1).chain([facts.sender])),
        EventData::Mailbox(account, _) => accounts.extend([Some(*account)]),
    }
    accounts
}

pub(super) enum Msg {
    Subscribe(Interest, Reply<Result<Subscription, Problem>>),
    /// A part of the change feed, from the hub's own task.
    Changes(Feed, Reply<()>),
    /// From the hub's timer: forget the streams that have ended.
    Prune,
}

pub(super) struct EventHub;

pub(super) struct State {
    node: Node,
    audiences: HashMap<TenantId, Audience>,
    /// Counts the streams of each holder: every further reference to the `Arc` is one stream.
    holders: HashMap<Topic, Arc<()>>,
    /// The task that follows the store's change feed. It runs only while events are buffered for some tenant or for the operators.
    follower: Tasks,
    /// The timer for forgetting ended streams. It runs only while events are buffered for some tenant or for the operators.
    prune_timer: Option<Timer>,
}

impl Actor for EventHub {
    const CLASS: &'static str = "event_hub";
    type Msg = Msg;
    type Args = Node;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, node: Node) -> Result<State, ActorError> {
        Ok(State {
            node,
            audiences: HashMap::new(),
            holders: HashMap::new(),
            follower: ctx.tasks(),
            prune_timer: None,
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Subscribe(interest, reply) => reply.send(state.subscribe(ctx, interest)),
            Msg::Changes(Feed::Committed(group), reply) => {
                state.committed(&group);
                reply.send(());
            }
            Msg::Changes(Feed::Lagged(_), reply) => {
                for audience in state.audiences.values_mut() {
                    audience.reset(derived_id(state.node.ids.id(), 0));
                }
                reply.send(());
            }
            Msg::Prune => {
                state.holders.retain(|_, streams| Arc::strong_count(streams) > 1);
                state.audiences.retain(|_, audience| audience.prune());
                if state.audiences.is_empty() {
                    state.follower.clear();
                    state.prune_timer = None;
                } else {
                    state.prune_timer = Some(ctx.after(PRUNE_INTERVAL, Msg::Prune));
                }
            }
        }
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        let kept: usize = state
            .audiences
            .values()
            .map(|audience| audience.latest.len())
            .sum();
        Inspection::default()
            .with("tenants", state.audiences.len())
            .with("kept_events", kept)
    }
}

impl State {
    fn subscribe(&mut self, ctx: &Context<Msg>, interest: Interest) -> Result<Subscription, Problem> {
        let limit = match interest.holder {
            (_, Some(_)) => MAX_OF_ACCOUNT,
            (SYSTEM_TENANT, None) => usize::MAX,
            (_, None) => MAX_OF_TENANT,
        };
        let counted = self.holders.entry(interest.holder).or_default();
        if Arc::strong_count(counted) > limit {
            return Err(Problem::too_many(
                format!("at most {limit} event streams may be open"),
                RETRY_AFTER,
            ));
        }
        let Node { store, ids, .. } = &self.node;
        if self.prune_timer.is_none() {
            let following = follow(store.changes(), store.want_events(), ctx.address());
            self.follower.spawn("feed", following);
            self.prune_timer = Some(ctx.after(PRUNE_INTERVAL, Msg::Prune));
        }

        let audience = self
            .audiences
            .entry(interest.topic.0)
            .or_insert_with(|| Audience::new(derived_id(ids.id(), 0)));
        Ok(Subscription {
            notices: audience.subscribe(interest),
            _counted: Arc::clone(counted),
        })
    }

    /// Passes on the events of a committed group. A tenant gets one `queue.changed` for a group of commands.
    fn committed(&mut self, group: &[Committed]) {
        let mut queues = BTreeSet::new();
        for change in group.iter().flat_map(|committed| &committed.changes) {
            match change {
                Change::Event(event) => self.publish(event),
                Change::Accepted(spooled) => queues.extend([spooled.tenant]),
                Change::Deferred { tenant, .. }
                | Change::Paused { tenant, .. }
                | Change::Held { tenant, .. }
                | Change::RecipientDone { tenant, .. }
                | Change::Removed { tenant, .. } => queues.extend([*tenant]),
                _ => {}
            }
        }
        for tenant in queues {
            self.publish(&Arc::new(new_event(
                &self.node,
                Some(tenant),
                EventType::QueueChanged,
                &json!({}),
            )));
        }
    }

    fn publish(&mut self, event: &Arc<Event>) {
        let tenant = Some(event.tenant).filter(|tenant| *tenant != SYSTEM_TENANT);
        for tenant in tenant.into_iter().chain([SYSTEM_TENANT]) {
            if let Some(audience) = self.audiences.get_mut(&tenant) {
                audience.publish(event);
            }
        }
    }
}

/// Passes the committed groups of the change feed to the hub one by one. After a group that the hub may have missed, streams are
/// reset.
async fn follow(mut changes: Changes, _wanted: Arc<()>, hub: Address<Msg>) {
    while let Some(next) = changes.next().await {
        if hub
            .call(CALL_LIMIT, |reply| Msg::Changes(next, reply))
            .await
            .is_err()
        {
            let _ = hub.cast(Msg::Changes(Feed::Lagged(1), Reply::pair().0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(number: usize) -> Arc<Event> {
        Arc::new(Event {
            id: Id::from_bytes((number as u128).to_be_bytes()),
            tenant: SYSTEM_TENANT,
            kind: EventType::MailboxChanged,
            data: EventData::Mailbox(AccountId::from_bytes([1; 16]), None),
        })
    }

    fn subscribe(audience: &mut Audience, account: u8, after: usize) -> Subscription {
        let topic = (SYSTEM_TENANT, Some(AccountId::from_bytes([account; 16])));
        let (types, after) = (EventType::ALL.into(), Some(event(after).id.to_string()));
        let notices = audience.subscribe(Interest {
            topic,
            holder: topic,
            types,
            after,
        });
        Subscription {
            notices,
            _counted: Arc::default(),
        }
    }

    #[tokio::test]
    async fn slow_and_late_readers_get_a_reset() {
        let mut audience = Audience::new(event(0).id);
        let [mut slow, other] = [1, 2].map(|account| subscribe(&mut audience, account, 0));
        let last = 3 * MAX_EVENTS;
        (1..=last).for_each(|number| audience.publish(&event(number)));
        assert_eq!(other.notices.len(), 1, "another account is not woken");
        assert_eq!(slow.next().await, Some(Notice::Ready(event(0).id)));
        for number in 1..=MAX_EVENTS {
            assert_eq!(slow.next().await, Some(Notice::Event(event(number))));
        }
        assert!(matches!(slow.next().await, Some(Notice::Reset(_))));
        assert_eq!(
            subscribe(&mut audience, 1, last - MAX_EVENTS).notices.len(),
            1 + MAX_EVENTS
        );
        let mut late = subscribe(&mut audience, 1, last - MAX_EVENTS - 1);
        assert_eq!(late.next().await, Some(Notice::Reset(event(last).id)));
        audience.publish(&event(last + 1));
        assert_eq!(slow.next().await, Some(Notice::Event(event(last + 1))));
        drop((slow, other, late));
        assert!(audience.prune() && !audience.prune());
    }
}
