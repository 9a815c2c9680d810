//! The queue for one remote domain: hands the domain's due messages to deliveries, which share this server's connection pool.
//!
//! Supervised by `/tenants/<tenant>/queues/remote`, where the scheduler starts the queue. The queue stops when nothing is due.
//! Deliveries are tasks of the queue and die with it; the due messages are then read from the store again. Only a message whose
//! text the other server had received completely may arrive twice.
//!
//! Each webhook has such a queue too, whose name ends in `.webhook.invalid`.
//!
//! A `delivery` finds the route of a message ([`routing`], `target`) and leases a `connection` from the [`pool`]. The pool limits
//! the connections to each `site` (the servers of one provider) by the rules of `shaping`, and limits the mail from new source
//! addresses (`warm_up`). `crate::replies` classifies a refusal, and `traffic` says which other mail the refusal holds back.
//! Submitted and forwarded mail wait in separate `lanes`. [`blocks`] tracks the sites that block this server's IP address, and
//! [`authentication`] tracks the sites that refuse mail because of our DNS records.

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
    lanes::{Lane, WaitingMessages},
    pool::ConnectionPool,
};
use crate::{
    attempt::{Crashes, crash_count_key},
    schedule::{due_cursor_since, read_due_recipients},
    time::{MAX_CLOCK_OFFSET, QueueTime},
};

/// How many due recipients are read from the store at once.
const READ_PAGE_SIZE: usize = 500;

/// How many forwarded messages the queue skips in search of submitted mail. Once this many wait in memory, the queue reads further
/// due mail only after some of them have been sent.
const MAX_SKIPPED_FORWARDED_MESSAGES: usize = 100_000;

/// The maximum number of messages in one delivery task. With more, other queues would wait longer for their turn at the same
/// servers.
const MAX_MESSAGES_PER_DELIVERY: usize = 32;

/// The maximum number of concurrent HTTP requests to one webhook.
const MAX_WEBHOOK_REQUESTS: usize = 8;

/// How many messages of a paused domain are checked for delay notices and expiry during one pause.
const MAX_MESSAGES_CHECKED_DURING_PAUSE: usize = 100_000;

/// The wait before messages are retried whose results could not be recorded in the store.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// How long the queue actor keeps running after it has run out of mail.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// The actor messages that the queue of a remote domain handles.
pub enum Msg {
    /// Tells the queue to look for due mail, from this position onwards in the store's index of due recipients, or in the whole
    /// index for `None`. This notification may be lost without harm.
    Wake(Option<DueCursor>),
    /// Sent by the queue's own timer as soon as the actor can receive messages, to begin the first read of the index of due
    /// recipients.
    Start,
    /// The background task that looks for due mail in the store has finished, and has found these messages.
    Due(DueMessages),
    /// A delivery has got its connection, so the next delivery may start and wait for another connection.
    Connected,
    /// The delivery task for these messages has ended, or has panicked before its first attempt.
    Ended(Vec<MessageId>, Box<Result<DeliverySummary, String>>),
    /// The idle timeout has expired. The queue stops, unless mail has become due meanwhile.
    End,
}

/// The messages for one remote domain that one read of the store has found to be due.
#[derive(Default)]
pub struct DueMessages {
    messages: Vec<MessageId>,
    has_more: bool,
    /// The position in the index of due recipients at which the next read continues.
    rest: DueCursor,
    /// The domain's current pause, if any. During a pause, `messages` lists only mail that may need a delay notice or a bounce.
    pause: Option<Pause>,
}

/// For each remote queue that is starting, the position in the index of due recipients at which it begins to read. Clones share the
/// same map.
///
/// Reading from the beginning is slow, because the index has a tombstone (the database's marker for a deleted key) there for each
/// delivered recipient.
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

/// The start arguments of the queue actor for a remote domain.
#[derive(Clone)]
pub struct Args {
    /// The tenant whose mail the queue delivers.
    pub tenant: TenantId,
    /// The domain of the recipients. The queue fails to start if this is not a valid domain name.
    pub domain: String,
    /// Tells the queue where to begin reading the index of due recipients. Without an entry for its domain, the queue reads from
    /// the beginning.
    pub starts: StartCursors,
    /// Gives access to the store, the clock, the id generator and the thread pool.
    pub node: Node,
    /// The account directory, which resolves the senders who get bounces.
    pub directory: Directory,
    /// The pool of SMTP connections, which all remote queues share.
    pub pool: ConnectionPool,
}

/// The actor that delivers one tenant's due mail to one remote domain or webhook.
pub struct RemoteQueue;

/// The state of a remote domain's queue actor. After a restart the state is rebuilt from the queued mail in the store.
pub struct State {
    args: Args,
    domain: DomainName,
    /// The queue's path in the supervision tree, which is recorded in the trails (delivery histories) of messages.
    path: Arc<str>,
    /// The due messages that users have submitted or that are not classified yet ([`Lane::Main`]), and that no delivery task has
    /// taken yet.
    waiting: WaitingMessages,
    /// The due messages that are forwarded or otherwise caused by outsiders ([`Lane::Forwarded`]), and that no delivery task has
    /// taken yet.
    forwarded: WaitingMessages,
    /// The messages that delivery tasks are working on now.
    active: HashSet<MessageId>,
    /// Only for a webhook's queue: messages that were found due again while a delivery was working on them. Such a message may have
    /// a further event to send.
    again: HashSet<MessageId>,
    pause: Option<Pause>,
    /// Whether a delivery has just paused the domain, so that the next read must look for messages that need a delay notice or a
    /// bounce.
    has_late: bool,
    is_reading: bool,
    /// Whether the store may have due recipients that the queue has not read yet.
    has_more: bool,
    /// The position in the index of due recipients at which the next read continues.
    rest: DueCursor,
    /// Set after a delivery that could not record its results. The timer makes the queue read all of the domain's due recipients
    /// from the store again.
    retry: Option<Timer>,
    is_draining: watch::Sender<bool>,
    /// Publishes reloaded settings to the deliveries that wait for a connection.
    config: watch::Sender<Arc<Config>>,
    end: Option<Timer>,
    /// Whether the queue is stopping after its idle timeout. It then only handles the actor messages that it has already received.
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
            waiting: WaitingMessages::default(),
            forwarded: WaitingMessages::default(),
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
            // Start reading by a timer, not directly: a read task could finish before the actor can receive its result.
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
            // Fetch the position at which to begin reading due mail here and not in `pre_start`, because the scheduler keeps
            // updating that position until the queue can receive messages.
            Msg::Start => state.wake(state.args.starts.take(&state.domain)),
            Msg::Due(due) => state.add_due_messages(due),
            Msg::Ended(messages, end) => state.handle_delivery_end(ctx, &messages, *end),
            Msg::End if state.is_idle() => {
                state.is_ending = true;
                ctx.passivate();
                return Ok(());
            }
            // These messages only wake the actor: `start_pending_work` below does the rest. A delivery that has connected has
            // already cleared the `connecting` flag itself.
            Msg::Connected | Msg::End => {}
        }

        state.start_pending_work(ctx);
        if *state.is_draining.borrow() && state.active.is_empty() {
            ctx.stop();
        }
        Ok(())
    }

    async fn configure(ctx: &Context<Msg>, _: &Settings, state: &mut State) -> Result<(), ActorError> {
        state.config.send_replace(ctx.settings().shared_of());
        Ok(())
    }

    /// At shutdown, starts no new deliveries. Deliveries that have a connection are completed if there is time.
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

    const fn waiting_list(&mut self, lane: Lane) -> &mut WaitingMessages {
        match lane {
            Lane::Main => &mut self.waiting,
            Lane::Forwarded => &mut self.forwarded,
        }
    }

    /// A cursor over all of the domain's entries in the store's index of due recipients.
    fn cursor_over_all(&self) -> DueCursor {
        due_cursor_since(&self.args.node, self.args.tenant, &self.domain, Timestamp::EPOCH)
    }

    fn wake(&mut self, due: Option<DueCursor>) {
        self.has_more = true;
        self.rest.merge(due.unwrap_or_else(|| self.cursor_over_all()));
    }

    /// Starts a new run of the queue for mail that was announced after [`Msg::End`]. The current run stops before it could read
    /// that mail, which would otherwise wait for the scheduler's next read of the index of due recipients.
    fn restart_for_new_mail(&self, ctx: &Context<Msg>, due: Option<DueCursor>) {
        let due = due.unwrap_or_else(|| self.cursor_over_all());
        self.args.starts.add(&self.domain, due);
        ctx.address().start();
    }

    /// Handles the result of a read of the index of due recipients: messages that the queue does not know yet are added to the main
    /// waiting list ([`Lane::Main`]).
    fn add_due_messages(&mut self, due: DueMessages) {
        self.is_reading = false;
        self.pause = due.pause;
        self.has_more |= due.has_more;

        // Notifications of new mail may have changed `self.rest`, the position for the next read of due mail, while this read was
        // running. Merge those positions into the cursor that the read has returned, not the reverse: only the returned cursor
        // knows which partition of the index is read next (round robin).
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

    /// Handles the result of a delivery task: decides which of its messages are tried again, and when.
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
            self.waiting_list(lane).connecting.set(false);
        }

        // The domain is paused or its servers are busy, so nothing can be sent now. The messages stay in the store, where a later
        // read finds them.
        if summary.is_paused || (summary.is_crowded && lane == Lane::Main) {
            self.waiting.clear();
            self.forwarded.clear();
            self.has_late = summary.is_paused;
            self.has_more = summary.is_paused;
            self.rest.merge(self.cursor_over_all());
            return;
        }
        // Only forwarded mail has to wait for the busy servers, so submitted mail continues. The scheduler's next read of the index
        // of due recipients finds the forwarded mail again.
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
            self.waiting_list(lane).push_front(message);
        }
        if let Some((message, error)) = summary.crash {
            QUEUE_DELIVERIES_DIED.count(1);
            ctx.task_crashed(error, crash_count_key(message));
            // The message that caused the crash goes to the back of its waiting list, so that it does not delay other messages.
            self.waiting_list(lane).push_back(message);
        }
        for message in messages {
            if self.again.remove(message) {
                self.waiting.push_back(*message);
            }
        }
    }

    /// Does the work that is possible now: starts deliveries, reads more due mail from the store, or starts the idle timeout.
    fn start_pending_work(&mut self, ctx: &Context<Msg>) {
        if *self.is_draining.borrow() {
            return;
        }

        for lane in [Lane::Main, Lane::Forwarded] {
            while self.waiting_list(lane).may_start_delivery() {
                self.start_delivery_task(ctx, lane);
            }
        }
        if self.has_more && self.waiting.is_empty() && self.forwarded.len() < MAX_SKIPPED_FORWARDED_MESSAGES {
            self.start_reading_due_messages(ctx);
        }

        if !self.is_idle() {
            self.end = None;
        } else if self.end.is_none() {
            self.end = Some(ctx.after(IDLE_TIMEOUT, Msg::End));
        }
    }

    /// Starts a task that delivers some of the waiting messages and sends [`Msg::Ended`].
    fn start_delivery_task(&mut self, ctx: &Context<Msg>, lane: Lane) {
        let config = ctx.settings().shared_of::<Config>();

        let most = if self.is_webhook() {
            1
        } else {
            MAX_MESSAGES_PER_DELIVERY
        };
        let messages = self.waiting_list(lane).take_delivery_batch(most);
        self.active.extend(&messages);
        let connecting = self.waiting_list(lane).connecting.clone();
        connecting.set(!self.is_webhook() || self.active.len() >= MAX_WEBHOOK_REQUESTS);

        let crashes = messages.iter().map(|id| (*id, Crashes::caused_by(ctx, *id)));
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
        // A delivery's future has several kilobytes. Box it before `spawn`, which would otherwise copy it twice.
        let task = Box::pin(async move {
            // Catch panics, so that one bad message does not kill the other deliveries, which may have sent a whole message
            // already.
            let summary = match catching(pin!(delivery.run(messages.clone(), &queue))).await {
                Ok(Ok(summary)) => summary,
                Ok(Err(ActorError(error))) | Err(error) => DeliverySummary::crashed(lane, &messages, error),
            };
            // The cast cannot fail: this task is cancelled when the queue actor stops.
            let _ = queue.cast(Msg::Ended(messages, Box::new(Ok(summary))));
        });
        self.tasks.spawn("delivery", task);
    }

    /// Reads the index of due recipients in a task, which sends [`Msg::Due`].
    fn start_reading_due_messages(&mut self, ctx: &Context<Msg>) {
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
            let read =
                move |store: &Store| read_due_messages(store, &config, tenant, domain, rest, time, late);
            let due = node.try_read(read).await.unwrap_or_else(|error| {
                tracing::error!(target: "angarium::queue", why = %error, "cannot read the spool");
                // With an empty result the queue stops as idle, and the scheduler starts it again later.
                DueMessages::default()
            });
            // The cast cannot fail: this task is cancelled when the queue actor stops.
            let _ = queue.cast(Msg::Due(due));
        });
    }
}

/// Reads which of a domain's messages are due. While the domain is paused, returns only the messages older than `late`. Does
/// blocking reads of the store.
fn read_due_messages(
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
                // A message dated in the future was accepted while the clock was ahead. Include it, because only its delivery can
                // work out its real age.
                let is_late = |message: MessageId| {
                    let accepted = message.id().timestamp();
                    accepted + late <= time.latest() || accepted > time.latest() + MAX_CLOCK_OFFSET
                };
                due_messages(
                    &view,
                    tenant,
                    &queue,
                    now,
                    is_late,
                    MAX_MESSAGES_CHECKED_DURING_PAUSE,
                )?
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
        // Reading from the saved position has failed, or a first read has found nothing, so search the domain's due mail from the
        // beginning. The index may be damaged, or was written under a wrong clock or by a former member of the cluster.
        _ => (
            read_due_recipients(store, config, tenant, &queue, time, READ_PAGE_SIZE)?.rows,
            false,
        ),
    };

    // The index of due recipients has one row for each recipient, so a message can appear several times in a row.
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
