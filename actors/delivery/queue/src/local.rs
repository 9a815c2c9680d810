//! The local queue: decides when the queued mail for local recipients is tried, and which delivery actor handles each recipient.
//!
//! Supervised by `/tenants/<tenant>/queues/local` (permanent), which restarts the delivery actors together with the queue. If the
//! queue dies, its list of due recipients is lost and is read again from the index of due recipients. A delivery that finished in
//! the meantime is not repeated: the store returns the first result.
//!
//! Where nodes share databases, each node has a local queue for the messages in its [share](runtime::share).
//!
//! The queue starts delivery actors when recipients wait, up to `queue.workers` and the tenant's limit. When the tenant has no mail
//! to deliver and no open mailbox, the queue stops the tenant's branch of the supervision tree, which starts again with the next
//! message or login.

pub mod delivery;
mod window;

use std::{collections::HashMap, sync::Arc, time::Duration};

use config::Config;
use directory::Directory;
use limits::Limits;
use message::{id::TenantId, time::Timestamp};
use runtime::{node::Node, share::WorkShare};
use spam::SpamFilter;
use store::{
    command::Spooled,
    engine::StoreError,
    read::spool::{DuePage, restrict_due_index},
    record::{
        spool::{Destination, RecipientNumber},
        tenant::Resource,
    },
    store::Store,
};
use supervision::{Actor, ActorError, Address, Context, Dynamic, Inspection, Settings, Tasks};
use telemetry::{QUEUE_DELIVERIES_DIED, QUEUE_WINDOW_ASSIGNED, QUEUE_WINDOW_WAITING, metric::GaugeShare};

use self::{
    delivery::{CalendarLocks, CompiledScripts, LocalDelivery, RecentDeliveries},
    window::ActiveWindow,
};
use crate::{
    attempt::{DueRecipient, crash_count_key},
    schedule::{
        READ_INTERVAL, ReadTimer, is_wait_running, read_due_recipients, read_due_recipients_in_snapshot,
    },
    time::QueueTime,
};

/// The actor path that marks a queued message as an alert of this server, as it appears in the message's delivery history. An
/// account keeps a copy of such a message, whatever its scripts and forwarding rules say.
pub const ALERT_SENDER: &str = "/checks";

/// How long the queue waits before it retries after the store could not be read or written.
const STORE_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The actor messages that the local queue handles.
pub enum Msg {
    /// New mail was accepted and stored for delivery. This notification may be lost without harm, because the queue also finds the
    /// mail in the store's index of due recipients.
    Accepted(Vec<Arc<Spooled>>),
    /// A recipient was deferred and becomes due at this time. This notification may be lost without harm.
    Deferred(Timestamp),
    /// A delivery actor has started and is ready for a recipient.
    Ready {
        /// The number by which the queue knows the delivery actor, counted from 1.
        worker: u32,
        /// The address to which the queue sends the delivery actor's work.
        address: Address<delivery::Msg>,
    },
    /// A delivery actor has finished an attempt.
    Done {
        /// The number of the delivery actor that made the attempt.
        worker: u32,
        /// The recipient for whom the attempt was made.
        recipient: DueRecipient,
        /// Whether the store has recorded the result of the attempt. If not, the recipient is still due.
        is_recorded: bool,
    },
    /// Notifications about new mail may have been lost, or the set of messages that this cluster node delivers has changed. The
    /// queue reads the index of due recipients again.
    Missed,
    /// The queue's timer has fired: it is time to look in the store for recipients that are due.
    Read,
    /// The background task that looks for due recipients in the store has finished, and has found this batch of them.
    Due(DuePage),
}

/// The start arguments of the local queue actor.
#[derive(Clone)]
pub struct Args {
    /// The tenant whose mail the queue delivers.
    pub tenant: TenantId,
    /// Gives access to the store, the clock, the id generator and the thread pool.
    pub node: Node,
    /// The account directory, in which deliveries look up the INBOX of an account.
    pub directory: Directory,
    /// The spam filter's trained models, which deliveries consult for each account.
    pub spam_filter: SpamFilter,
    /// The rate limits, against which the mail that Sieve scripts send is counted.
    pub limits: Limits,
    /// The supervisor under which the queue starts its delivery actors.
    pub deliveries: Dynamic<LocalDelivery>,
    /// Tells whether other actors, such as open mailboxes, still need the tenant's actors to keep running. An idle queue stops
    /// those actors otherwise.
    pub is_branch_used: Arc<dyn Fn() -> bool + Send + Sync>,
}

/// The actor that assigns the due local recipients of one tenant to delivery actors.
pub struct LocalQueue;

/// The state of the local queue actor. After a restart it is rebuilt from the index of due recipients.
pub struct State {
    args: Args,
    window: ActiveWindow,
    /// The started delivery actors by number. An actor's address is `None` until the actor has reported that it is ready.
    deliveries: HashMap<u32, Option<Address<delivery::Msg>>>,
    /// The maximum number of delivery actors. Actors with a higher number stop after their current attempt.
    workers: u32,
    /// Whether the last read of the index of due recipients found no mail at all, due now or later, and no mail has arrived since.
    is_idle: bool,
    is_reading: bool,
    /// Whether more recipients are due than fit into `window`, the bounded set of recipients that the queue holds in memory.
    has_more: bool,
    timer: ReadTimer,
    reader: Tasks,
    recent: RecentDeliveries,
    scripts: CompiledScripts,
    calendars: CalendarLocks,
    waiting: GaugeShare,
    assigned: GaugeShare,
}

impl Actor for LocalQueue {
    const CLASS: &'static str = "local_queue";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        let settings = ctx.settings();
        let queue = &settings.of::<Config>().queue;
        Ok(State {
            window: ActiveWindow::new(queue.active_window as usize),
            workers: args.worker_limit(&settings),
            deliveries: HashMap::new(),
            is_idle: false,
            is_reading: false,
            has_more: false,
            timer: ReadTimer::start(ctx, args.node.clock, Msg::Read),
            reader: ctx.tasks(),
            recent: RecentDeliveries::default(),
            scripts: CompiledScripts::default(),
            calendars: CalendarLocks::default(),
            waiting: QUEUE_WINDOW_WAITING.share(0),
            assigned: QUEUE_WINDOW_ASSIGNED.share(0),
            args,
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Accepted(messages) => state.add_accepted_messages(ctx, &messages),
            Msg::Deferred(due) => {
                state.is_idle = false;
                state.timer.set(ctx, due, Msg::Read);
            }
            Msg::Ready { worker, address } => state.worker_ready(worker, address),
            Msg::Done {
                worker,
                recipient,
                is_recorded,
            } => state.worker_done(ctx, worker, recipient, is_recorded),
            Msg::Missed => {
                state.is_idle = false;
                state.apply_work_share_change(ctx);
                state.start_reading_due_recipients(ctx);
            }
            Msg::Read if state.is_idle && !(state.args.is_branch_used)() => ctx.passivate(),
            Msg::Read => state.start_reading_due_recipients(ctx),
            Msg::Due(page) => state.add_due_recipients(ctx, page),
        }

        state.assign_recipients_to_workers(ctx);
        if state.has_more && state.window.is_at_most_half_full() {
            state.start_reading_due_recipients(ctx);
        }

        state.waiting.set(state.window.waiting_count() as u64);
        state.assigned.set(state.window.assigned_count() as u64);
        Ok(())
    }

    async fn configure(ctx: &Context<Msg>, settings: &Settings, state: &mut State) -> Result<(), ActorError> {
        let queue = &settings.of::<Config>().queue;
        state.window.set_limit(queue.active_window as usize);
        state.workers = state.args.worker_limit(settings);
        state.retire_surplus_workers();
        state.assign_recipients_to_workers(ctx);
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        Inspection::default()
            .with("waiting", state.window.waiting_count())
            .with("assigned", state.window.assigned_count())
            .with("workers", state.workers)
            .with("deliveries", state.deliveries.len())
    }
}

impl Args {
    /// The maximum number of concurrent local deliveries that the tenant may have on this node.
    fn worker_limit(&self, settings: &Settings) -> u32 {
        let configured = settings.of::<Config>().queue.workers;
        let tenant_limit = self.directory.snapshot().limit(self.tenant, Resource::Deliveries);
        match tenant_limit.and_then(|limit| u32::try_from(limit).ok()) {
            Some(limit) => self.node.share().part_of(limit).min(configured).max(1),
            None => configured,
        }
    }

    /// The part of the tenant's messages that this cluster node delivers. Returns `None` if nodes do not divide the work, so that
    /// this queue delivers all local mail.
    fn work_share(&self) -> Option<WorkShare> {
        if self.node.divides_work() {
            Some(self.node.share())
        } else {
            None
        }
    }
}

/// Reads the due local recipients whose messages are assigned to this cluster node. Does blocking reads of the store.
fn read_due_in_work_share(
    store: &Store,
    config: &Config,
    tenant: TenantId,
    share: Option<&WorkShare>,
    time: QueueTime,
    limit: usize,
) -> Result<DuePage, StoreError> {
    if let Some(share) = share {
        let view = store.snapshot();
        let restricted = restrict_due_index(&view, tenant, |partition| share.has(partition));
        view.check_available()?;
        // If the index of due recipients is damaged, the read cannot be restricted to this node's messages. Each node then tries
        // all mail.
        if restricted.is_ok() {
            return read_due_recipients_in_snapshot(
                &view,
                store.is_replica(),
                config,
                tenant,
                &Destination::Local,
                time,
                limit,
            );
        }
    }
    read_due_recipients(store, config, tenant, &Destination::Local, time, limit)
}

impl State {
    fn add_accepted_messages(&mut self, ctx: &Context<Msg>, messages: &[Arc<Spooled>]) {
        self.is_idle = false;
        self.workers = self.args.worker_limit(&ctx.settings());

        let now = self.args.node.clock.timestamp();
        for spooled in messages {
            let is_scheduled_by_sender = spooled.options.hold.is_some() && spooled.due > spooled.arrival.at;
            if is_scheduled_by_sender || is_wait_running(spooled.arrival.at, spooled.due, now) {
                self.timer.set(ctx, spooled.due, Msg::Read);
                continue;
            }

            for (number, addressee) in (0_u16..).zip(&spooled.recipients) {
                if addressee.route.remote_domain().is_some() {
                    continue;
                }
                let recipient = DueRecipient {
                    message: spooled.message,
                    number: RecipientNumber::new(number),
                };
                self.window.add(recipient, Some(Arc::clone(spooled)));
            }
        }
        self.has_more |= self.window.take_overflow_flag();
    }

    /// Handles a new division of the messages among the cluster nodes: drops the waiting recipients that now belong to other nodes.
    /// Attempts that have begun continue.
    fn apply_work_share_change(&mut self, ctx: &Context<Msg>) {
        let Some(share) = self.args.work_share() else {
            return;
        };
        self.window.retain_waiting(|message| share.has_id(message.id()));
        self.workers = self.args.worker_limit(&ctx.settings());
        self.retire_surplus_workers();
    }

    fn worker_ready(&mut self, worker: u32, address: Address<delivery::Msg>) {
        if let Some(recipient) = self.window.mark_worker_ready(worker) {
            QUEUE_DELIVERIES_DIED.count(1);
            tracing::warn!(target: "angarium::queue", message = %recipient.message, worker, "a local delivery crashed");
        }
        self.deliveries.insert(worker, Some(address));
        self.retire_surplus_workers();
    }

    fn worker_done(&mut self, ctx: &Context<Msg>, worker: u32, recipient: DueRecipient, is_recorded: bool) {
        self.window.finish_assignment(worker, recipient);
        self.retire_surplus_workers();
        if !is_recorded {
            self.timer.set(
                ctx,
                self.args.node.clock.timestamp() + STORE_RETRY_DELAY,
                Msg::Read,
            );
        }
    }

    /// Stops the idle delivery actors whose number is above the current limit.
    fn retire_surplus_workers(&mut self) {
        let workers = self.workers;
        let window = &mut self.window;
        self.deliveries.retain(|worker, delivery| {
            let is_surplus = *worker > workers && window.retire_idle_worker(*worker);
            if is_surplus && let Some(delivery) = delivery {
                let _ = delivery.cast(delivery::Msg::Stop);
            }
            !is_surplus
        });
    }

    fn assign_recipients_to_workers(&mut self, ctx: &Context<Msg>) {
        while let Some(assignment) = self.window.assign_next_recipient() {
            let Some(Some(delivery)) = self.deliveries.get(&assignment.worker) else {
                continue;
            };
            let message = assignment.recipient.message;
            let deliver = delivery::Msg::Deliver {
                recipient: assignment.recipient,
                spooled: assignment.spooled,
                crashes: assignment.crashes,
            };
            // If the delivery actor is just restarting, this request is lost. The actor then sends `Ready`, and the recipient is
            // assigned again.
            let _ = delivery.subject(crash_count_key(message)).cast(deliver);
        }
        self.start_deliveries(ctx);
    }

    /// Starts one delivery actor for each waiting recipient, up to the limit of workers.
    fn start_deliveries(&mut self, ctx: &Context<Msg>) {
        let wanted = self.window.waiting_count() + self.window.assigned_count();
        for worker in 1..=self.workers {
            if self.deliveries.len() >= wanted {
                return;
            }
            if self.deliveries.contains_key(&worker) {
                continue;
            }

            let args = delivery::Args {
                worker,
                tenant: self.args.tenant,
                node: self.args.node.clone(),
                queue: ctx.address(),
                directory: self.args.directory.clone(),
                spam_filter: self.args.spam_filter.clone(),
                recent: self.recent.clone(),
                scripts: self.scripts.clone(),
                calendars: self.calendars.clone(),
                limits: self.args.limits.clone(),
            };
            // Starting fails while an earlier actor with this number is still stopping. The queue tries again when it handles its
            // next message.
            let started = self
                .args
                .deliveries
                .start(worker.to_string(), move |_| args.clone());
            if started.is_ok() {
                self.deliveries.insert(worker, None);
            }
        }
    }

    /// Reads the index of due recipients in a background task, which sends the result as [`Msg::Due`].
    fn start_reading_due_recipients(&mut self, ctx: &Context<Msg>) {
        if self.is_reading {
            self.has_more = true;
            return;
        }
        self.is_reading = true;
        self.has_more = false;

        let node = self.args.node.clone();
        let tenant = self.args.tenant;
        let queue = ctx.address();
        // Read as many recipients as the queue can hold in memory, not just as many as are missing: the first rows may be
        // recipients that the queue holds already.
        let limit = self.window.limit();
        let time = QueueTime::of(&node.clock);
        let config = ctx.settings().shared_of::<Config>();
        let share = self.args.work_share();

        self.reader.spawn("read", async move {
            let read = node.try_read(move |store| {
                read_due_in_work_share(store, &config, tenant, share.as_ref(), time, limit)
            });
            let page = read.await.unwrap_or_else(|error| {
                tracing::error!(target: "angarium::queue", why = %error, "cannot read the spool");
                DuePage {
                    rows: Vec::new(),
                    more: false,
                    next: Some(time.system() + STORE_RETRY_DELAY),
                }
            });
            // The cast cannot fail: this task is cancelled when the queue actor stops.
            let _ = queue.cast(Msg::Due(page));
        });
    }

    fn add_due_recipients(&mut self, ctx: &Context<Msg>, page: DuePage) {
        self.is_reading = false;
        self.has_more |= page.more;
        self.is_idle = page.rows.is_empty() && page.next.is_none() && self.window.is_empty();

        for row in page.rows {
            let recipient = DueRecipient {
                message: row.message,
                number: row.recipient,
            };
            self.window.add(recipient, None);
        }
        self.has_more |= self.window.take_overflow_flag();

        let latest = self.args.node.clock.timestamp() + READ_INTERVAL;
        self.timer.set(ctx, page.next.unwrap_or(latest), Msg::Read);
    }
}

#[cfg(test)]
mod tests {
    use fixture::{Fixture, bad_disk::BadDisk};
    use message::{envelope::Hold, id::NodeId};
    use runtime::{admin::DEFAULT_TENANT, id_generator::IdGenerator};
    use store::{engine::Engine as _, key::spool::DueKey, options::Options, record::spool::Priority};
    use supervision::{Intensity, Restart, alone};

    use super::*;
    use crate::schedule::LONGEST_RETRY;

    fn read_at(fixture: &Fixture, time: QueueTime, limit: usize) -> DuePage {
        read_due_recipients(
            &fixture.store,
            &fixture.config,
            DEFAULT_TENANT,
            &Destination::Local,
            time,
            limit,
        )
        .unwrap()
    }

    #[tokio::test]
    async fn scheduled_mail_neither_leaves_nor_hides_other_mail_while_the_clock_is_wrong() {
        let fixture = Fixture::new().await;
        let (now, year) = (fixture.clock.timestamp(), LONGEST_RETRY * 365);
        let hold = Hold::For(3600);
        let schedule = |spooled: &mut Spooled| {
            spooled.options.hold = Some(hold);
            spooled.due = hold.due(spooled.arrival.at);
        };
        let scheduled = fixture.accept_text(b"Subject: x\r\n\r\n", schedule).await;
        let first = |system, steady| {
            let page = read_at(&fixture, QueueTime::new(system, steady), 1);
            page.rows.first().map(|row| row.message)
        };

        for system in [now - year, now + year] {
            assert_eq!(first(system, now), None);
            assert_eq!(first(system, scheduled.due), Some(scheduled.message));
        }
        assert_eq!(first(now - year, now - year), None);

        let other = fixture.accept(fixture.account, now + year, now + year).await;
        assert_eq!(first(now + year, now), Some(other.message));
    }

    #[tokio::test]
    async fn an_unreadable_due_index_delays_no_delivery() {
        let disk = BadDisk::default();
        let fixture = Fixture::over(Store::over(disk.clone(), Options::default()).unwrap()).await;
        let now = fixture.clock.timestamp();
        let mut accepted = Vec::new();
        for due in [now, now, now + Duration::from_secs(60)] {
            let spooled = fixture.accept(fixture.account, now, due).await;
            accepted.push(spooled.message);
        }
        let read = || read_at(&fixture, QueueTime::certain(now), 10);
        let messages = |page: &DuePage| page.rows.iter().map(|row| row.message).collect::<Vec<_>>();
        let whole = read();
        assert_eq!(messages(&whole), accepted[..2]);
        let key = DueKey {
            destination: Destination::Local,
            priority: Priority::Normal,
            due: now,
            message: accepted[0],
            recipient: RecipientNumber::new(0),
        };
        let key = key.key(DEFAULT_TENANT);
        assert!(disk.get(&key).unwrap().is_some());
        disk.fail_on(key);
        let damaged = read();
        assert_eq!(messages(&damaged), accepted[..2]);
        assert_eq!((damaged.more, damaged.next), (whole.more, whole.next));
    }

    #[tokio::test]
    async fn the_backlog_of_another_node_does_not_hide_the_mail_of_this_one() {
        let fixture = Fixture::new().await;
        let mut accepted = Vec::new();
        for number in [1, 1, 1, 2, 3] {
            let message = IdGenerator::new(fixture.clock, NodeId::new(number)).id();
            fixture
                .try_accept(message, b"Subject: x\r\n\r\n", |_| {})
                .await
                .unwrap();
            accepted.push(message);
        }

        // Node 3 is dead, so its message belongs to the leader.
        for (is_leading, expected) in [(false, &accepted[3..4]), (true, &accepted[3..])] {
            let share = WorkShare::new(NodeId::new(2), is_leading, vec![NodeId::new(1), NodeId::new(2)]);
            let time = QueueTime::of(&fixture.clock);
            let page = read_due_in_work_share(
                &fixture.store,
                &fixture.config,
                DEFAULT_TENANT,
                Some(&share),
                time,
                2,
            )
            .unwrap();
            assert_eq!(Vec::from_iter(page.rows.iter().map(|row| row.message)), expected);
            assert!(!page.more);
        }
    }

    #[tokio::test]
    async fn recipients_deferred_while_the_clock_was_ahead_are_found() {
        let fixture = Fixture::new().await;
        let now = fixture.clock.timestamp();
        let ahead = now + LONGEST_RETRY * 1000;
        let spooled = fixture.accept(fixture.account, ahead, ahead).await;
        let page = read_at(&fixture, QueueTime::certain(now), 10);
        assert_eq!(
            page.rows.iter().map(|row| row.message).collect::<Vec<_>>(),
            [spooled.message]
        );
    }

    #[tokio::test]
    async fn a_message_accepted_before_the_clock_was_set_back_is_due() {
        let fixture = Fixture::new().await;
        let queue = alone::<LocalQueue>(
            Settings::shared(Arc::clone(&fixture.config)),
            Args {
                tenant: DEFAULT_TENANT,
                node: fixture.node.clone(),
                directory: Directory::default(),
                spam_filter: SpamFilter::default(),
                limits: Limits::new(&fixture.config, fixture.clock),
                deliveries: Dynamic::new("deliveries", 0, Restart::Transient, Intensity::default()),
                is_branch_used: Arc::new(|| true),
            },
        );
        let (address, mut delivery) = Address::detached();
        let ready = || Msg::Ready {
            worker: 1,
            address: address.clone(),
        };
        while queue.cast(ready()).is_err() {
            tokio::task::yield_now().await;
        }

        // The message goes into another store, so that the queue learns of it only by the notification. In the queue's own store,
        // the read at the queue's start could find the message first.
        let elsewhere = Fixture::new().await;
        let ahead = fixture.clock.timestamp() + LONGEST_RETRY / 2;
        let accepted = elsewhere.accept(elsewhere.account, ahead, ahead).await;
        queue.cast(Msg::Accepted(vec![accepted])).unwrap();
        let deliver = tokio::time::timeout(READ_INTERVAL, delivery.next()).await;
        assert!(matches!(
            deliver,
            Ok(Some(delivery::Msg::Deliver { spooled: Some(_), .. }))
        ));
    }
}
