//! The scheduler: starts a queue actor for each remote domain that has due mail, taking the domains in turn.
//!
//! Supervised by `/tenants/<tenant>/queues` (permanent). The scheduler reads the domains in the index of due recipients at its
//! start and then periodically, so nothing is lost when it dies. Notifications about new mail only make delivery start sooner.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use config::Config;
use message::{DomainName, id::TenantId, time::Timestamp};
use runtime::{clock::is_due, node::Node};
use store::{
    engine::StoreError,
    read::spool::{DomainPlace, DueCursor, domain_after, pause},
    record::{spool::Destination, webhook::webhook_of},
    store::Store,
};
use supervision::{Actor, ActorError, Context, Dynamic, Inspection, Tasks};

use crate::{
    remote::{self, RemoteQueue, StartCursors},
    schedule::{LONGEST_RETRY, READ_INTERVAL, ReadTimer, due_cursor_since, read_due_recipients_in_snapshot},
    time::QueueTime,
};

/// The maximum number of remote domain queues that run at once for a tenant.
pub const MAX_QUEUES: usize = 256;

/// How many paused domains the scheduler remembers. New mail for any other paused domain starts a queue, which finds the pause and
/// stops.
const MAX_REMEMBERED_PAUSED_DOMAINS: usize = 16_384;

/// With more running queues than this, some queues may have given up because too many waited for the same servers. The scheduler
/// then reads the index of due recipients more often.
const CROWDED_QUEUE_COUNT: usize = 64;

/// The wait before the scheduler looks again for domains whose queues could not be started or had to give up.
const READ_INTERVAL_WHEN_CROWDED: Duration = Duration::from_secs(1);

/// After a read of the index of due recipients, the scheduler rests this many times as long as the read took. With many domains it
/// therefore uses about 5 % of a thread.
const IDLE_TO_READ_TIME_RATIO: u32 = 20;

/// The actor messages that the scheduler handles.
pub enum Msg {
    /// The domain has mail that is due at this time. This notification may be lost without harm.
    Due(DomainName, Timestamp),
    /// Delivery to the domain is paused until this time. A time in the past means that the pause has ended.
    Paused(DomainName, Timestamp),
    /// Notifications from the store were lost, so any domain may have new mail.
    Missed,
    /// The scheduler's timer has fired: it is time to look in the store for domains with due mail.
    Read,
    /// The background task that looks for domains with due mail has finished, and has found these domains.
    Found(DueDomains),
}

/// The result of one search of the store for remote domains with due mail.
#[derive(Default)]
pub struct DueDomains {
    due: Vec<DomainPlace>,
    paused: Vec<(DomainName, Timestamp)>,
    /// When the next webhook retry is due. It needs its own timer, because a webhook's first retry interval is shorter than
    /// [`READ_INTERVAL`].
    next: Option<Timestamp>,
    /// The next due time among all remote queues. A cluster needs it, because new mail is not due yet if the node that accepted it
    /// has a clock that is ahead.
    next_of_all: Option<Timestamp>,
    /// Whether any domain has mail, due now or later.
    has_any: bool,
    /// Whether the search stopped at [`MAX_QUEUES`] due domains, so that more domains may follow.
    has_more: bool,
    took: Duration,
}

/// The start arguments of the scheduler actor.
#[derive(Clone)]
pub struct Args {
    /// The tenant whose outgoing mail is scheduled.
    pub tenant: TenantId,
    /// Gives access to the store, the clock, the id generator and the thread pool.
    pub node: Node,
    /// The supervisor under which the scheduler starts one queue actor for each remote domain.
    pub queues: Dynamic<RemoteQueue>,
    /// Tells each starting queue where in the index of due recipients to begin reading.
    pub starts: StartCursors,
    /// The scheduler sets this flag while there is mail for other servers, due now or later. The flag keeps the tenant's actors
    /// from being stopped as idle.
    pub has_mail: Arc<AtomicBool>,
}

/// The actor that starts the queues of one tenant's remote domains.
pub struct Scheduler;

/// The state of the scheduler actor. After a restart the state is rebuilt from the index of due recipients.
pub struct State {
    args: Args,
    /// The last domain whose queue was started. The next search continues after this domain (round robin).
    last: Option<DomainPlace>,
    /// The end of the pause for each paused domain. No queues are started for these domains, because they would take the places of
    /// queues that can send.
    pauses: HashMap<DomainName, Timestamp>,
    is_reading: bool,
    /// Whether a notification about mail has arrived since the last read of the index of due recipients began.
    is_notified: bool,
    /// The index of due recipients is not read again before this time, which limits the load of reading. After notifications about
    /// new mail were lost, the index is read earlier all the same.
    rest_until: Timestamp,
    timer: ReadTimer,
    reader: Tasks,
}

impl Actor for Scheduler {
    const CLASS: &'static str = "scheduler";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        // Assume that there is mail until the first read of the index of due recipients shows otherwise.
        args.has_mail.store(true, Relaxed);
        let now = args.node.clock.timestamp();
        Ok(State {
            timer: ReadTimer::start(ctx, args.node.clock, Msg::Read),
            args,
            last: None,
            pauses: HashMap::new(),
            is_reading: false,
            is_notified: false,
            rest_until: now,
            reader: ctx.tasks(),
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Due(domain, due) => state.handle_due(ctx, domain, due),
            Msg::Paused(domain, until) => state.handle_paused(ctx, domain, until),
            Msg::Missed => state.handle_lost_notifications(ctx),
            Msg::Read => state.start_reading_due_domains(ctx),
            Msg::Found(found) => state.handle_due_domains(ctx, found),
        }
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        Inspection::default()
            .with("queues", state.args.queues.count())
            .with("has_mail", state.args.has_mail.load(Relaxed))
    }
}

impl State {
    /// Starts the queue of a domain whose mail is due. If the mail is due later or the domain is paused, plans a search for due
    /// mail at that time.
    fn handle_due(&mut self, ctx: &Context<Msg>, domain: DomainName, due: Timestamp) {
        self.is_notified = true;
        self.args.has_mail.store(true, Relaxed);

        let earliest = self.pauses.get(&domain).map_or(due, |until| due.max(*until));
        if earliest > self.args.node.clock.timestamp() {
            self.schedule_read_at(ctx, earliest);
            return;
        }

        let cursor = due_cursor_since(&self.args.node, self.args.tenant, &domain, due);
        let is_running = self.start_or_wake_queue(&domain, cursor);
        if !is_running || self.has_many_running_queues() {
            self.schedule_read_after(ctx, READ_INTERVAL_WHEN_CROWDED);
        }
    }

    fn handle_paused(&mut self, ctx: &Context<Msg>, domain: DomainName, until: Timestamp) {
        let was_known = self.pauses.remove(&domain).is_some();
        if was_known || self.pauses.len() < MAX_REMEMBERED_PAUSED_DOMAINS {
            self.pauses.insert(domain.clone(), until);
        }

        // When a pause has ended, all of the domain's older mail may be due, so read the domain's due recipients from the
        // beginning.
        let is_over = until <= self.args.node.clock.timestamp();
        let due = if is_over { Timestamp::EPOCH } else { until };
        self.handle_due(ctx, domain, due);
    }

    /// Recovers from lost notifications: any pause may have ended, and any running queue may have new mail.
    fn handle_lost_notifications(&mut self, ctx: &Context<Msg>) {
        self.pauses.clear();
        for queue in self.args.queues.all_running() {
            let _ = queue.cast(remote::Msg::Wake(None));
        }
        self.start_reading_due_domains(ctx);
    }

    /// Starts the queue of a domain, or tells the running queue that more mail is due. Returns `false` if the caller must try again
    /// later.
    fn start_or_wake_queue(&self, domain: &DomainName, due: DueCursor) -> bool {
        let queue = self.args.queues.address(domain.as_str());
        if queue.cast(remote::Msg::Wake(Some(due.clone()))).is_ok() {
            return true;
        }
        if self.args.queues.count() >= MAX_QUEUES {
            return false;
        }

        self.args.starts.add(domain, due.clone());
        queue.start();
        // Wake the queue as well: it may have started concurrently, and fetched the position at which it begins to read before
        // `due` was added to that position.
        let _ = queue.cast(remote::Msg::Wake(Some(due)));
        // On a node that has just become the leader, the supervisor of the queues may start after the scheduler. Then no queue runs
        // yet, and the caller must retry.
        self.args.queues.count() > 0 || !self.args.node.divides_work()
    }

    fn has_many_running_queues(&self) -> bool {
        self.args.queues.count() > CROWDED_QUEUE_COUNT
    }

    /// Reads the index of due recipients in a task, which sends [`Msg::Found`].
    fn start_reading_due_domains(&mut self, ctx: &Context<Msg>) {
        if self.is_reading {
            return self.schedule_read_after(ctx, READ_INTERVAL_WHEN_CROWDED);
        }
        self.is_reading = true;
        self.is_notified = false;

        let time = QueueTime::of(&self.args.node.clock);
        self.pauses
            .retain(|_, until| !is_due(*until, LONGEST_RETRY, time.system()));

        let node = self.args.node.clone();
        let tenant = self.args.tenant;
        let last = self.last.clone();
        let config = ctx.settings().shared_of::<Config>();
        let scheduler = ctx.address();
        self.reader.spawn("read", async move {
            let read = move |store: &Store| due_domains(store, &config, tenant, last, time);
            let found = node.try_read(read).await.unwrap_or_else(|error| {
                tracing::error!(target: "angarium::queue", why = %error, "cannot read which domains have mail");
                DueDomains {
                    has_any: true,
                    ..DueDomains::default()
                }
            });
            // The cast cannot fail: this task is cancelled when the scheduler actor stops.
            let _ = scheduler.cast(Msg::Found(found));
        });
    }

    /// Starts the queues of the domains that were found, and plans the next read.
    fn handle_due_domains(&mut self, ctx: &Context<Msg>, found: DueDomains) {
        self.is_reading = false;
        self.rest_until = self.args.node.clock.timestamp() + found.took * IDLE_TO_READ_TIME_RATIO;

        // Only a search that began at the first domain can show that there is no mail at all.
        let is_from_start = self.last.is_none();
        let has_mail = found.has_any || self.is_notified || !is_from_start;
        self.args.has_mail.store(has_mail, Relaxed);

        let room = MAX_REMEMBERED_PAUSED_DOMAINS.saturating_sub(self.pauses.len());
        for (domain, until) in found.paused.into_iter().take(room) {
            // If a notification has already told us until when the domain is paused, keep that time: it is newer than this read.
            self.pauses.entry(domain).or_insert(until);
        }

        for (partition, domain) in found.due {
            self.pauses.remove(&domain);
            let destination = Destination::Remote(domain.clone());
            let everything = DueCursor::new(self.args.tenant, partition, &destination, Timestamp::EPOCH);
            if !self.start_or_wake_queue(&domain, everything) {
                return self.schedule_read_after(ctx, READ_INTERVAL_WHEN_CROWDED);
            }
            self.last = Some((partition, domain));
        }
        if !found.has_more {
            self.last = None;
        }

        // More due domains may follow the last one found, or precede the domain at which this search began. Then search again soon.
        let may_have_more = found.has_more || !is_from_start || self.has_many_running_queues();
        let wait = if may_have_more {
            READ_INTERVAL_WHEN_CROWDED
        } else {
            READ_INTERVAL
        };
        self.schedule_read_after(ctx, wait);

        let in_cluster = self.args.node.cluster.as_ref().and(found.next_of_all);
        if let Some(next) = in_cluster.or(found.next) {
            self.schedule_read_at(ctx, next);
        }
    }

    fn schedule_read_after(&mut self, ctx: &Context<Msg>, wait: Duration) {
        self.schedule_read_at(ctx, self.args.node.clock.timestamp() + wait);
    }

    fn schedule_read_at(&mut self, ctx: &Context<Msg>, due: Timestamp) {
        self.timer.set(ctx, due.max(self.rest_until), Msg::Read);
    }
}

/// Finds the domains with due mail, beginning after the domain `last`. Does blocking reads of the store.
///
/// Domains whose queues are running are included, because a queue that was started for a new message does not know of older
/// messages.
fn due_domains(
    store: &Store,
    config: &Config,
    tenant: TenantId,
    mut last: Option<DomainPlace>,
    time: QueueTime,
) -> Result<DueDomains, StoreError> {
    let started = Instant::now();
    let view = store.snapshot();
    let mut found = DueDomains::default();

    while found.due.len() < MAX_QUEUES {
        let Some(place) = domain_after(&view, tenant, last.as_ref())? else {
            break;
        };
        let (_, domain) = &place;
        found.has_any = true;

        if let Some(pause) = pause(&view, tenant, domain)?.filter(|pause| pause.holds(time.system())) {
            if found.paused.len() < MAX_REMEMBERED_PAUSED_DOMAINS {
                found.paused.push((domain.clone(), pause.until));
            }
        } else {
            let queue = Destination::Remote(domain.clone());
            let page =
                read_due_recipients_in_snapshot(&view, store.is_replica(), config, tenant, &queue, time, 1)?;
            if !page.rows.is_empty() {
                found.due.push(place.clone());
            }
            if webhook_of(domain).is_some() {
                found.next = earlier(found.next, page.next);
            }
            found.next_of_all = earlier(found.next_of_all, page.next);
        }
        last = Some(place);
    }

    found.has_more = found.due.len() >= MAX_QUEUES;
    found.took = started.elapsed();
    Ok(found)
}

/// The earlier of two times, either of which may be missing.
fn earlier(one: Option<Timestamp>, other: Option<Timestamp>) -> Option<Timestamp> {
    one.into_iter().chain(other).min()
}

#[cfg(test)]
mod tests {
    use fixture::Fixture;
    use runtime::admin::DEFAULT_TENANT;
    use store::{
        command::{Command, PauseDomain},
        record::spool::{Pause, Route},
    };

    use super::*;

    #[tokio::test]
    async fn domains_with_due_mail_are_found_in_turn() {
        let fixture = Fixture::new().await;
        let now = fixture.clock.timestamp();
        let hour = Duration::from_secs(3600);
        let find_at = |last, now| {
            due_domains(
                &fixture.store,
                &fixture.config,
                DEFAULT_TENANT,
                last,
                QueueTime::certain(now),
            )
            .unwrap()
        };
        let find = |last| find_at(last, now);
        assert!(!find(None).has_any);
        let domain = |name: &str| DomainName::parse(name.as_bytes()).unwrap();
        // The domain b.test gets two messages, and must still be found only once.
        for (name, due) in [
            ("b.test", now),
            ("later.test", now + hour),
            ("a.test", now),
            ("paused.test", now),
            ("b.test", now),
        ] {
            let edit = |spooled: &mut store::command::Spooled| {
                spooled.due = due;
                spooled.recipients[0].route = Route::Remote(domain(name));
            };
            fixture.accept_text(b"Subject: x\r\n\r\n", edit).await;
        }
        let pause = PauseDomain {
            tenant: DEFAULT_TENANT,
            domain: domain("paused.test"),
            pause: Some(Pause {
                since: now,
                until: now + hour,
                why: Default::default(),
                failures: 1,
            }),
        };
        fixture.propose(Command::PauseDomain(pause)).await.unwrap();
        let names = |found: &DueDomains| {
            found
                .due
                .iter()
                .map(|place| place.1.to_string())
                .collect::<Vec<_>>()
        };
        let all = find(None);
        assert_eq!(names(&all), ["a.test", "b.test"]);
        assert_eq!(all.paused, [(domain("paused.test"), now + hour)]);
        let rest = find(Some(all.due[0].clone()));
        assert_eq!(names(&rest), ["b.test"]);
        assert!(rest.has_any && find(Some(all.due[1].clone())).has_any);
        let all = find_at(None, now + hour);
        assert_eq!(names(&all), ["a.test", "b.test", "later.test", "paused.test"]);
    }
}
