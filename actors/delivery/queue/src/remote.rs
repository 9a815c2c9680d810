//! The queue of a domain on other servers: gives its due messages to deliveries, which share the connections of the server.
//!
//! Supervised by `/tenants/<tenant>/queues/remote`, where the scheduler starts it; it ends when nothing is due. The deliveries are its
//! tasks and end with it. What was due is read again then. Only a message whose text the other server had received completely may
//! arrive twice.
//!
//! Each webhook has such a queue, too, whose name ends in `.webhook.invalid`.
//!
//! A `delivery` finds the route of a message ([`routing`], `target`) and leases a `connection` from the [`pool`]. The pool limits connections
//! for each `site`, by the rules of `shaping`, and the mail of new source addresses (`warm_up`). `replies` says what a refusal means,
//! and `traffic` which mail it holds back. Submitted and forwarded mail wait in separate `lanes`.
//! [`blocks`] knows the sites that refuse the address of this server, and [`authentication`] those that refuse mail for one of our
//! DNS records. `reverse_names` avoids an address without a reverse name.

pub mod authentication;
pub mod blocks;
mod connection;
mod delivery;
pub mod direct;
mod lanes;
mod message_text;
pub mod pool;
pub mod probe;
pub mod provider;
pub(crate) mod recorded_reply;
pub mod routing;
mod saved_refusals;
mod shaping;
mod site;
pub(crate) mod target;
mod traffic;
mod uncommitted;
mod warm_up;

pub use target::RouteFacts;

use std::{
    collections::{HashMap, HashSet},
    mem,
    pin::pin,
    sync::Arc,
    time::Duration,
};

use config::Config;
use directory::Directory;
use message::{
    DomainName,
    id::{MessageId, TenantId},
    time::Timestamp,
};
use parking_lot::Mutex;
use runtime::node::Node;
use store::{
    engine::StoreError,
    read::spool::{DueCursor, due_messages, pause},
    record::{
        spool::{Destination, Pause},
        trail::MAX_ACTOR_OCTETS,
        webhook::webhook_of,
    },
    store::Store,
};
use supervision::{Actor, ActorError, Context, Drained, Inspection, Settings, Tasks, Timer, catching};
use telemetry::QUEUE_DELIVERIES_DIED;
use tokio::{sync::watch, time::Instant};

use self::{
    delivery::{Delivery, DeliverySummary},
    lanes::{Lane, Waiting},
    pool::ConnectionPool,
};
use crate::{
    attempt::{Crashes, crash_subject},
    schedule::{due_since, read_due},
    time::{MAX_CLOCK_OFFSET, QueueTime},
};

/// Recipients that are read at once.
const READ_PAGE_SIZE: usize = 500;

/// Forwarded messages that the queue passes over to find submitted mail. With more, it reads on only as they are sent.
const MAX_FORWARDED: usize = 100_000;

/// Messages of one delivery. With more, another queue would wait longer for its turn at the same servers.
const MAX_MESSAGES_PER_DELIVERY: usize = 32;

/// Requests to one webhook at the same time.
const MAX_WEBHOOK_REQUESTS: usize = 8;

/// Messages of a paused domain whose age is checked in one pause.
const MAX_LATE_MESSAGES: usize = 100_000;

/// When messages are tried again whose results could not be recorded.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// How long the queue stays without mail.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Messages to the queue of a domain.
pub enum Msg {
    /// Recipients from this position on may be due; `None` stands for all. May be lost.
    Wake(Option<DueCursor>),
    /// Sent by its timer: the queue can be reached.
    Start,
    /// The due index was read.
    Due(DueMessages),
    /// A delivery has a connection, so that the next can wait for one.
    Connected,
    /// A delivery of these messages has ended, or has panicked before its first attempt.
    Ended(Vec<MessageId>, Box<Result<DeliverySummary, String>>),
    /// Sent by its timer: end, if nothing was due meanwhile.
    End,
}

/// What is due.
#[derive(Default)]
pub struct DueMessages {
    messages: Vec<MessageId>,
    has_more: bool,
    /// What is left to read.
    rest: DueCursor,
    /// The pause of the domain. Then only messages that have waited for long are in the list.
    pause: Option<Pause>,
}

/// For each queue that is being started, where in the due index it begins to read. Clones share them.
///
/// Reading from the beginning is slow: the index has a tombstone there for each delivered recipient.
#[derive(Clone, Default)]
pub struct StartCursors(Arc<Mutex<HashMap<DomainName, DueCursor>>>);

impl StartCursors {
    pub(crate) fn add(&self, domain: &DomainName, due: DueCursor) {
        let mut cursors = self.0.lock();
        cursors.entry(domain.clone()).or_default().merge(due);
    }

    fn take(&self, domain: &DomainName) -> Option<DueCursor> {
        let mut cursors = self.0.lock();
        cursors.remove(domain)
    }
}

/// Arguments of the queue of a domain.
#[derive(Clone)]
pub struct Args {
    /// The tenant whose mail it delivers.
    pub tenant: TenantId,
    /// The domain of the recipients. The queue fails to start if it is not a valid name.
    pub domain: String,
    /// Where it begins to read the due index; without an entry, at the beginning.
    pub starts: StartCursors,
    /// Store, clock, ids and threads.
    pub node: Node,
    /// Finds the senders of mail that is returned.
    pub directory: Directory,
    /// Connections to other servers.
    pub pool: ConnectionPool,
}

/// The queue of a domain.
pub struct RemoteQueue;

/// The state of the queue of a domain. After a restart it is read from the spool again.
pub struct State {
    args: Args,
    domain: DomainName,
    /// Its path in the supervision tree, for the history of messages.
    path: Arc<str>,
    /// The messages of [`Lane::Main`].
    waiting: Waiting,
    /// The messages of [`Lane::Forwarded`].
    forwarded: Waiting,
    /// Messages that are being delivered.
    active: HashSet<MessageId>,
    /// For a webhook: active messages that were found due again, so they may have another event.
    again: HashSet<MessageId>,
    pause: Option<Pause>,
    /// The domain was paused by a delivery: senders of late messages must be told.
    has_late: bool,
    is_reading: bool,
    /// Something may be due that was not read.
    has_more: bool,
    /// What is left to read.
    rest: DueCursor,
    /// After a delivery that could not record its results: read everything again.
    retry: Option<Timer>,
    is_draining: watch::Sender<bool>,
    /// The newest settings, for deliveries that wait for a connection.
    config: watch::Sender<Arc<Config>>,
    end: Option<Timer>,
    /// The queue was idle and is ending. It only handles the messages that are left in its mailbox.
    is_ending: bool,
    _start: Timer,
    tasks: Tasks,
}

impl Actor for RemoteQueue {
    const CLASS: &'static str = "remote_queue";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        let domain = DomainName::parse(args.domain.as_bytes()).map_err(ActorError::because)?;
        let mut path = ctx.path();
        path.truncate(path.floor_char_boundary(MAX_ACTOR_OCTETS));

        Ok(State {
            args,
            domain,
            path: path.into(),
            waiting: Waiting::default(),
            forwarded: Waiting::default(),
            active: HashSet::new(),
            again: HashSet::new(),
            pause: None,
            has_late: false,
            is_reading: false,
            has_more: false,
            rest: DueCursor::default(),
            retry: None,
            is_draining: watch::Sender::new(false),
            config: watch::Sender::new(ctx.settings().shared_of()),
            end: None,
            is_ending: false,
            // Not from here: a task could be done before the actor can be reached.
            _start: ctx.after(Duration::ZERO, Msg::Start),
            tasks: ctx.tasks(),
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Wake(due) if state.is_ending => {
                state.restart_for_new_mail(ctx, due);
                return Ok(());
            }
            Msg::Wake(due) => state.wake(due),
            // Not in `pre_start`: the scheduler adds to the cursor until the queue can be reached.
            Msg::Start => state.wake(state.args.starts.take(&state.domain)),
            Msg::Due(due) => state.add_due(due),
            Msg::Ended(messages, end) => state.handle_delivery_end(ctx, &messages, *end),
            Msg::End if state.is_idle() => {
                state.is_ending = true;
                ctx.passivate();
                return Ok(());
            }
            // A delivery that has connected has already told its lane.
            Msg::Connected | Msg::End => {}
        }

        state.proceed(ctx);
        if *state.is_draining.borrow() && state.active.is_empty() {
            ctx.stop();
        }
        Ok(())
    }

    async fn configure(ctx: &Context<Msg>, _: &Settings, state: &mut State) -> Result<(), ActorError> {
        state.config.send_replace(ctx.settings().shared_of());
        Ok(())
    }

    /// Deliveries that have a connection are completed, if there is time.
    async fn drain(_: &Context<Msg>, _: Instant, state: &mut State) -> Result<Drained, ActorError> {
        state.is_draining.send_replace(true);
        state.waiting.clear();
        state.forwarded.clear();

        if state.active.is_empty() {
            Ok(Drained::Now)
        } else {
            Ok(Drained::Later)
        }
    }

    fn inspect(state: &State) -> Inspection {
        let active: Vec<_> = state.active.iter().map(ToString::to_string).collect();
        Inspection::default()
            .with("waiting", state.waiting.len() + state.forwarded.len())
            .with("delivering", active)
            .with("paused", state.pause.as_ref().map(|pause| pause.why.text.clone()))
    }
}

impl State {
    fn is_webhook(&self) -> bool {
        webhook_of(&self.domain).is_some()
    }

    fn is_idle(&self) -> bool {
        let has_messages = !self.active.is_empty() || !self.waiting.is_empty() || !self.forwarded.is_empty();
        !has_messages && !self.is_reading && !self.has_more
    }

    const fn lane(&mut self, lane: Lane) -> &mut Waiting {
        match lane {
            Lane::Main => &mut self.waiting,
            Lane::Forwarded => &mut self.forwarded,
        }
    }

    /// All recipients of the domain.
    fn cursor_over_all(&self) -> DueCursor {
        due_since(&self.args.node, self.args.tenant, &self.domain, Timestamp::EPOCH)
    }

    fn wake(&mut self, due: Option<DueCursor>) {
        self.has_more = true;
        self.rest.merge(due.unwrap_or_else(|| self.cursor_over_all()));
    }

    /// Starts the queue again for mail that was announced behind [`Msg::End`]. This run ends before it could read that mail, which
    /// would then wait for the scheduler's next look at the due index.
    fn restart_for_new_mail(&self, ctx: &Context<Msg>, due: Option<DueCursor>) {
        let due = due.unwrap_or_else(|| self.cursor_over_all());
        self.args.starts.add(&self.domain, due);
        ctx.address().start();
    }

    /// Takes the result of a read: messages that the queue does not know yet wait for a delivery.
    fn add_due(&mut self, due: DueMessages) {
        self.is_reading = false;
        self.pause = due.pause;
        self.has_more |= due.has_more;

        // In this order, because the cursor that was read knows whose turn it is.
        let woken = mem::replace(&mut self.rest, due.rest);
        self.rest.merge(woken);

        if self.is_webhook() {
            self.again
                .extend(due.messages.iter().filter(|id| self.active.contains(id)));
        }

        for message in due.messages {
            if !self.active.contains(&message) && !self.forwarded.contains(message) {
                self.waiting.push_back(message);
            }
        }
    }

    /// Takes the result of a delivery: decides which of its messages are tried again, and when.
    fn handle_delivery_end(
        &mut self,
        ctx: &Context<Msg>,
        messages: &[MessageId],
        end: Result<DeliverySummary, String>,
    ) {
        for message in messages {
            self.active.remove(message);
        }

        let summary = end.unwrap_or_else(|error| DeliverySummary::crashed(Lane::Main, messages, error));
        let lane = summary.lane;
        if !summary.has_connected {
            self.lane(lane).connecting.set(false);
        }

        // Nothing can be sent for now. The messages stay in the spool, where they are found again.
        if summary.is_paused || (summary.is_crowded && lane == Lane::Main) {
            self.waiting.clear();
            self.forwarded.clear();
            self.has_late = summary.is_paused;
            self.has_more = summary.is_paused;
            self.rest.merge(self.cursor_over_all());
            return;
        }
        // Submitted mail goes on. The scheduler's next look finds the forwarded mail again.
        if summary.is_crowded {
            self.forwarded.clear();
            return;
        }

        if summary.is_unsettled {
            self.retry = Some(ctx.after(RETRY_INTERVAL, Msg::Wake(None)));
        }
        for message in summary.forwarded {
            self.forwarded.push_back(message);
        }
        for message in summary.again.into_iter().rev() {
            self.lane(lane).push_front(message);
        }
        if let Some((message, error)) = summary.crash {
            QUEUE_DELIVERIES_DIED.count(1);
            ctx.task_crashed(error, crash_subject(message));
            // Behind the others, so that it does not delay them.
            self.lane(lane).push_back(message);
        }
        for message in messages {
            if self.again.remove(message) {
                self.waiting.push_back(*message);
            }
        }
    }

    /// Starts deliveries, reads more, or ends.
    fn proceed(&mut self, ctx: &Context<Msg>) {
        if *self.is_draining.borrow() {
            return;
        }

        for lane in [Lane::Main, Lane::Forwarded] {
            while self.lane(lane).is_ready() {
                self.deliver(ctx, lane);
            }
        }
        if self.has_more && self.waiting.is_empty() && self.forwarded.len() < MAX_FORWARDED {
            self.read(ctx);
        }

        if !self.is_idle() {
            self.end = None;
        } else if self.end.is_none() {
            self.end = Some(ctx.after(IDLE_TIMEOUT, Msg::End));
        }
    }

    /// Starts a task that delivers some of the waiting messages and sends [`Msg::Ended`].
    fn deliver(&mut self, ctx: &Context<Msg>, lane: Lane) {
        let config = ctx.settings().shared_of::<Config>();

        let most = if self.is_webhook() {
            1
        } else {
            MAX_MESSAGES_PER_DELIVERY
        };
        let messages = self.lane(lane).take(most);
        self.active.extend(&messages);
        let connecting = self.lane(lane).connecting.clone();
        connecting.set(!self.is_webhook() || self.active.len() >= MAX_WEBHOOK_REQUESTS);

        let crashes = messages.iter().map(|id| (*id, Crashes::of(ctx, *id)));
        let delivery = Delivery {
            crashes: crashes.filter(|(_, crashes)| crashes.count > 0).collect(),
            node: self.args.node.clone(),
            directory: self.args.directory.clone(),
            pool: self.args.pool.clone(),
            config,
            tenant: self.args.tenant,
            domain: self.domain.clone(),
            lane,
            connecting,
            actor: Arc::clone(&self.path),
            pause: self.pause.clone(),
            is_draining: self.is_draining.subscribe(),
            newest_config: self.config.subscribe(),
        };

        let queue = ctx.address();
        self.tasks.spawn("delivery", async move {
            // One message must not end the other deliveries, which may have sent a whole text already.
            let summary = match catching(pin!(delivery.run(messages.clone(), &queue))).await {
                Ok(Ok(summary)) => summary,
                Ok(Err(ActorError(error))) | Err(error) => DeliverySummary::crashed(lane, &messages, error),
            };
            // This task ends with the actor, so the actor is there.
            let _ = queue.cast(Msg::Ended(messages, Box::new(Ok(summary))));
        });
    }

    /// Reads the due index in a task, which sends [`Msg::Due`].
    fn read(&mut self, ctx: &Context<Msg>) {
        if self.is_reading {
            return;
        }
        self.is_reading = true;
        self.has_more = false;

        let config = ctx.settings().shared_of::<Config>();
        let has_late = mem::take(&mut self.has_late);
        let late = if has_late {
            Some(config.outbound.warn_after.min(config.outbound.expire))
        } else {
            None
        };
        let rest = mem::take(&mut self.rest);

        let node = self.args.node.clone();
        let tenant = self.args.tenant;
        let domain = self.domain.clone();
        let time = QueueTime::of(&node.clock);
        let queue = ctx.address();
        self.tasks.spawn("read", async move {
            let read = move |store: &Store| read_mail(store, &config, tenant, domain, rest, time, late);
            let due = node.try_read(read).await.unwrap_or_else(|error| {
                tracing::error!(target: "angarium::queue", why = %error, "cannot read the spool");
                // The queue ends, and the scheduler starts it again.
                DueMessages::default()
            });
            // This task ends with the actor, so the actor is there.
            let _ = queue.cast(Msg::Due(due));
        });
    }
}

/// Reads which messages are due; if the domain is paused, only those older than `late`.
fn read_mail(
    store: &Store,
    config: &Config,
    tenant: TenantId,
    domain: DomainName,
    mut rest: DueCursor,
    time: QueueTime,
    late: Option<Duration>,
) -> Result<DueMessages, StoreError> {
    let now = time.system();
    let view = store.snapshot();
    let pause = pause(&view, tenant, &domain)?.filter(|pause| pause.holds(now));
    let queue = Destination::Remote(domain);

    if let Some(pause) = pause {
        let messages = match late {
            None => Vec::new(),
            Some(late) => {
                // A message from the future was accepted while the clock was ahead, so only its delivery can tell its age.
                let is_late = |message: MessageId| {
                    let accepted = message.id().timestamp();
                    accepted + late <= time.latest() || accepted > time.latest() + MAX_CLOCK_OFFSET
                };
                due_messages(&view, tenant, &queue, now, is_late, MAX_LATE_MESSAGES)?
            }
        };
        return Ok(DueMessages {
            messages,
            pause: Some(pause),
            ..DueMessages::default()
        });
    }

    let is_unread = rest.is_unread();
    let (rows, has_more) = match rest.read(&view, now, READ_PAGE_SIZE) {
        Ok((rows, has_more)) if !(is_unread && rows.is_empty()) => (rows, has_more),
        // The index is damaged, or was written while the clock was wrong, or by a former member of the cluster.
        _ => (
            read_due(store, config, tenant, &queue, time, READ_PAGE_SIZE)?.rows,
            false,
        ),
    };

    // The index has a row for each recipient.
    let mut messages: Vec<_> = rows.into_iter().map(|row| row.message).collect();
    messages.dedup();
    Ok(DueMessages {
        messages,
        has_more,
        rest,
        pause: None,
    })
}

#[cfg(test)]
mod tests;
