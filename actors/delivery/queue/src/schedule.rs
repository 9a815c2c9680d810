//! Decides when recipients are due: the retry schedule, reads of the due index (the store's index of recipients by the time of
//! their next attempt), and the timer that triggers those reads.

use std::time::Duration;

use config::Config;
use message::{DomainName, id::TenantId, time::Timestamp};
use runtime::{clock::Clock, node::Node};
use store::{
    engine::StoreError,
    key::Partition,
    read::spool::{DueCursor, DuePage, DueRow, due_from, due_rows, due_without_index, recipient},
    record::{
        spool::{Destination, ON_RELEASE, RecipientState, SpoolMessage, SpoolRecipient},
        webhook::webhook_of,
    },
    store::Store,
    view::View,
};
use supervision::{Context, Timer, with_jitter};
use tokio::time::Instant;

use crate::time::{MAX_CLOCK_OFFSET, QueueTime};

/// The queues read the store's index of due recipients at least this often, because notifications about new mail may be lost.
pub(crate) const READ_INTERVAL: Duration = Duration::from_secs(30);

/// While the store's master key is locked, the queue checks this often whether encrypted mail can be read again.
const LOCKED_STORE_RETRY: Duration = Duration::from_secs(2);

/// The longest retry interval that the settings `queue.retry` and `webhooks.retry` allow.
pub(crate) const LONGEST_RETRY: Duration = Duration::from_secs(24 * 60 * 60);

/// Retry intervals vary randomly by this fraction, so that recipients that failed together are not retried at the same moment.
pub(crate) const RETRY_JITTER: f64 = 0.1;

/// How many recipients of a queue are checked for a due time that a wrong clock has set.
const MAX_RECIPIENTS_CHECKED_FOR_CLOCK_ERROR: usize = 10_000;

/// In a cluster, messages whose id is younger than this (or in the future) are checked for a wrong due time, because a node's clock
/// may have jumped while they arrived.
const MAX_AGE_CHECKED_FOR_CLOCK_ERROR: Duration = Duration::from_secs(10 * 60);

/// Builds a cursor over a domain's entries in the index of due recipients, from `since` onwards, for the mail that any current
/// member of the cluster has accepted. The mail of former members is found when the scheduler reads the index.
pub(crate) fn due_cursor_since(
    node: &Node,
    tenant: TenantId,
    domain: &DomainName,
    since: Timestamp,
) -> DueCursor {
    let destination = Destination::Remote(domain.clone());
    let of = |partition| DueCursor::new(tenant, partition, &destination, since);
    let mut cursor = of(Partition::of_message(node.ids.id()));
    for other in node.others() {
        cursor.merge(of(Partition::of_node(other)));
    }
    cursor
}

/// Whether a wait that began at `set_at` and lasts until `due` is still running. A wait that began while the clock was far ahead
/// does not count.
pub(crate) fn is_wait_running(set_at: Timestamp, due: Timestamp, now: Timestamp) -> bool {
    due > now.max(set_at) && set_at <= now + MAX_CLOCK_OFFSET
}

/// Whether a recipient's due time is the send time that its sender chose (HOLDFOR or HOLDUNTIL), rather than a time that the server
/// or an administrator has set.
pub(crate) fn is_scheduled_by_sender(message: &SpoolMessage, recipient: &SpoolRecipient) -> bool {
    let first_due = message.first_due();
    first_due > message.arrived && recipient.state == RecipientState::Due(first_due)
}

/// Whether a recipient's next attempt is still in the future, allowing for a clock that is or was wrong.
pub(crate) fn must_wait(message: &SpoolMessage, recipient: &SpoolRecipient, time: QueueTime) -> bool {
    let RecipientState::Due(due) = recipient.state else {
        return false;
    };
    if recipient.awaits_release() {
        return true;
    }

    match (message.options.hold, &recipient.last) {
        (Some(hold), _) if is_scheduled_by_sender(message, recipient) => {
            due > time.for_hold(hold, message.arrived)
        }
        (_, Some(last)) => is_wait_running(last.at, due, time.system()),
        // The mail was scheduled and has been released for sending, so it is due whatever the clock said at that moment.
        (Some(_), None) => false,
        (None, None) => is_wait_running(message.arrived, due, time.system()),
    }
}

/// The backoff after the failed attempt number `attempt`, with jitter. It comes from `queue.retry`, whose last entry repeats.
pub(crate) fn retry_wait(config: &Config, attempt: u32) -> Duration {
    let waits = &config.queue.retry;
    let wait = waits.get(attempt.saturating_sub(1) as usize).or(waits.last());
    wait.map_or(Duration::ZERO, |wait| with_jitter(*wait, RETRY_JITTER))
}

/// The longest retry interval, including jitter, that the settings can give a recipient of this queue.
fn longest_wait(config: &Config, queue: &Destination) -> Duration {
    let waits = match queue {
        Destination::Remote(domain) if webhook_of(domain).is_some() => &config.webhooks.retry,
        Destination::Remote(_) | Destination::Local => &config.queue.retry,
    };
    let longest = waits.iter().max().copied().unwrap_or_default();
    longest.mul_f64(1.0 + RETRY_JITTER)
}

/// Reads up to `limit` due recipients of a queue. If the store's index of them is damaged, scans all queued mail instead. Does
/// blocking reads of the store.
pub(crate) fn read_due_recipients(
    store: &Store,
    config: &Config,
    tenant: TenantId,
    queue: &Destination,
    time: QueueTime,
    limit: usize,
) -> Result<DuePage, StoreError> {
    read_due_recipients_in_snapshot(
        &store.snapshot(),
        store.is_replica(),
        config,
        tenant,
        queue,
        time,
        limit,
    )
}

/// Reads up to `limit` due recipients of a queue as [`read_due_recipients`] does, but from a snapshot of the store that the caller reuses for
/// many queues.
pub(crate) fn read_due_recipients_in_snapshot(
    view: &View,
    is_replica: bool,
    config: &Config,
    tenant: TenantId,
    queue: &Destination,
    time: QueueTime,
    limit: usize,
) -> Result<DuePage, StoreError> {
    let now = time.system();
    let search = DueSearch {
        view,
        tenant,
        queue,
        time,
        limit,
    };
    let indexed = search.read_index(longest_wait(config, queue), is_replica);
    view.check_available()?;
    let page = indexed.or_else(|error| {
        tracing::error!(target: "angarium::queue", why = %error, "cannot read the due index; reading the whole spool instead");
        due_without_index(view, tenant, queue, now, limit)
    })?;

    // While the master key is locked, report nothing as due. Every attempt would fail, and the mail would eventually expire.
    if !page.rows.is_empty() && view.check_unlocked().is_err() {
        return Ok(DuePage {
            rows: Vec::new(),
            more: false,
            next: Some(now + LOCKED_STORE_RETRY),
        });
    }
    Ok(page)
}

/// A search for at most `limit` recipients of a queue in the store's index of due recipients. Its methods do blocking reads of the
/// store.
///
/// The index is ordered by wall-clock time. Where a wrong clock may have made the index misleading, the recipients' own records
/// decide.
struct DueSearch<'s> {
    view: &'s View,
    tenant: TenantId,
    queue: &'s Destination,
    time: QueueTime,
    limit: usize,
}

impl DueSearch<'_> {
    fn read_index(&self, longest_wait: Duration, is_replica: bool) -> Result<DuePage, StoreError> {
        let now = self.time.system();
        let mut page = if self.time.is_ahead() {
            self.read_without_scheduled()?
        } else {
            due_rows(self.view, self.tenant, self.queue, now, self.limit)?
        };
        let Some(next) = page.next.filter(|_| page.rows.len() < self.limit) else {
            return Ok(page);
        };

        // No retry is due later than the longest retry interval from now (the horizon). A recipient with a later time was either
        // scheduled by its sender or got its time from a wrong clock, so its own record must be checked. While the clock is behind,
        // every recipient with a future time is checked.
        let horizon = if self.time.is_behind() {
            next
        } else {
            now + longest_wait + MAX_CLOCK_OFFSET
        };
        let far = due_from(
            self.view,
            self.tenant,
            self.queue,
            horizon,
            MAX_RECIPIENTS_CHECKED_FOR_CLOCK_ERROR,
        )?;
        self.fill_page(&mut page, far.into_iter().filter(|row| self.is_due(row)));

        // In a cluster, new mail seems to be due later if a node whose clock had jumped ahead accepted it. Check the records of
        // such mail too.
        if is_replica && page.rows.len() < self.limit {
            let later = due_from(
                self.view,
                self.tenant,
                self.queue,
                now + MAX_CLOCK_OFFSET,
                MAX_RECIPIENTS_CHECKED_FOR_CLOCK_ERROR,
            )?;
            let is_new = |row: &DueRow| {
                row.due < horizon && row.message.id().timestamp() + MAX_AGE_CHECKED_FOR_CLOCK_ERROR > now
            };
            self.fill_page(
                &mut page,
                later.into_iter().filter(|row| is_new(row) && self.is_due(row)),
            );
        }
        Ok(page)
    }

    /// Reads the due recipients while the system clock is ahead. Scheduled mail then seems due too early, and is filtered out so
    /// that it does not crowd other mail out of the limited result.
    fn read_without_scheduled(&self) -> Result<DuePage, StoreError> {
        let now = self.time.system();
        let seemingly_due = due_rows(
            self.view,
            self.tenant,
            self.queue,
            now,
            self.limit.max(MAX_RECIPIENTS_CHECKED_FOR_CLOCK_ERROR),
        )?;

        let mut page = DuePage {
            next: seemingly_due.next,
            ..DuePage::default()
        };
        // Plan another read soon, so that the scheduled mail that is filtered out now is checked again.
        if !seemingly_due.rows.is_empty() {
            page.next = page.next.into_iter().chain([now + READ_INTERVAL]).min();
        }

        let rows = seemingly_due.rows.into_iter();
        self.fill_page(
            &mut page,
            rows.filter(|row| row.due <= self.time.earliest() || self.is_due(row)),
        );
        page.more |= seemingly_due.more && !page.rows.is_empty();
        Ok(page)
    }

    /// Adds due recipients to the result `page` up to the search's limit, and notes in `page` whether more were left over.
    fn fill_page(&self, page: &mut DuePage, mut rows: impl Iterator<Item = DueRow>) {
        let room = self.limit.saturating_sub(page.rows.len());
        page.rows.extend(rows.by_ref().take(room));
        page.more |= rows.next().is_some();
    }

    /// Whether a recipient is due according to its own records. A recipient with damaged records counts as due, so that its
    /// delivery reports the damage.
    fn is_due(&self, row: &DueRow) -> bool {
        if row.due == ON_RELEASE {
            return false;
        }
        match recipient(self.view, self.tenant, row.message, row.recipient) {
            Ok(found) => found.is_some_and(|it| !must_wait(&it.message, &it.recipient, self.time)),
            Err(_) => true,
        }
    }
}

/// A timer that tells a queue actor when to look in the store for due recipients. It fires at the earliest of the times that were
/// requested.
pub(crate) struct ReadTimer {
    clock: Clock,
    /// When the timer fires, in monotonic time. With wall-clock time, an expired timer would seem to be running after the clock was
    /// set back.
    at: Instant,
    timer: Timer,
}

impl ReadTimer {
    /// Creates the timer, which sends its first `read` message immediately.
    pub(crate) fn start<M: Send + 'static>(ctx: &Context<M>, clock: Clock, read: M) -> Self {
        Self {
            clock,
            at: Instant::now(),
            timer: ctx.after(Duration::ZERO, read),
        }
    }

    /// Sets the timer to fire at `due`, or after [`READ_INTERVAL`] if that is sooner. A timer that will fire even earlier is left
    /// unchanged.
    pub(crate) fn set<M: Send + 'static>(&mut self, ctx: &Context<M>, due: Timestamp, read: M) {
        let now = Instant::now();
        let wait = due.since(self.clock.timestamp()).min(READ_INTERVAL);
        if self.at <= now || now + wait < self.at {
            self.at = now + wait;
            self.timer = ctx.after(wait, read);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

    use supervision::{Actor, ActorError, Settings, alone};
    use tokio::{sync::mpsc, time::timeout};

    use super::*;

    static SET_BY: AtomicI64 = AtomicI64::new(0);

    /// Sets its timer at each read, and the clock back while the timer runs.
    struct Reader;

    impl Actor for Reader {
        const CLASS: &'static str = "reader";
        type Msg = ();
        type Args = mpsc::UnboundedSender<()>;
        type State = (ReadTimer, Self::Args);

        async fn pre_start(ctx: &Context<()>, reads: Self::Args) -> Result<Self::State, ActorError> {
            Ok((ReadTimer::start(ctx, Clock::set_by(&SET_BY), ()), reads))
        }

        async fn handle(
            ctx: &Context<()>,
            (): (),
            (timer, reads): &mut Self::State,
        ) -> Result<(), ActorError> {
            timer.set(ctx, timer.clock.timestamp() + Duration::from_millis(50), ());
            SET_BY.fetch_sub(20, Relaxed);
            reads.send(()).map_err(ActorError::because)
        }
    }

    #[tokio::test]
    async fn the_timer_is_set_again_after_the_clock_was_set_back() {
        let (sender, mut reads) = mpsc::unbounded_channel();
        let _reader = alone::<Reader>(Settings::default(), sender);
        for _ in 0..3 {
            timeout(READ_INTERVAL, reads.recv()).await.unwrap().unwrap();
        }
    }
}
