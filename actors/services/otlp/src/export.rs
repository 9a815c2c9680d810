//! The work of the exporter: follows the change feed, sends batches, and stores its position. What the feed cannot tell, because it
//! happened before the start or was missed, is found by reading the trails backwards to that position.
//!
//! Steps whose trails have expired before they are sent are lost, and so are the steps from a time when `otlp.url` was not set.

use std::{convert::Infallible, mem, ops::ControlFlow, time::Duration};

use config::{OtlpConfig, WebhookUrl};
use message::MessageId;
use operation_schema::Problem;
use parking_lot::{Mutex, MutexGuard};
use runtime::node::Node;
use store::{
    engine::StoreError,
    feed::{Changes, Feed},
    key::{SYSTEM_TENANT, tenant::ONLY, trail::OTLP_POSITION},
    read::{directory, spool::oldest_message, trail},
    record::trail::{OtlpPosition, TrailEvent},
    store::Store,
    view::View,
};
use supervision::Backoff;
use telemetry::{OTLP_REQUESTS_FAILED, OTLP_SPANS_REFUSED, OTLP_SPANS_SENT};
use tokio::time::{Instant, sleep};

use crate::{
    backlog::{OtlpBacklog, WaitingSteps},
    collector::{ExportOutcome, post, request_body},
    spans::{MessageSpans, Span, TrailPart, is_sampled},
    status::OtlpReports,
};

/// Entries of the backlog that are read at once, and trails that are searched at once.
const BATCH: usize = 256;
/// The most spans in one request to the collector.
const MAX_SPANS: usize = 512;
/// The wait when there is no full batch, and after the first failure.
const PAUSE: Duration = Duration::from_secs(1);
/// The longest wait after failures, and the longest that a collector can ask for.
const MAX_BACKOFF: Duration = Duration::from_secs(30);
const MAX_RETRY_AFTER: Duration = Duration::from_secs(600);
/// The shortest time between two writes of the position.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
/// The longest time from the timestamp of a trail's step to its commit, including the difference between the clocks of nodes.
const MAX_COMMIT_DELAY: Duration = Duration::from_secs(10);
/// The longest time from the creation of a message's id to the message's commit. The id is made when the message's data begins to arrive.
const MAX_RECEIVING: Duration = Duration::from_secs(3600);

/// Exports traces until the store is closed. Without `otlp.url` it only deletes the saved export position, so that mail from the time
/// without an export is never exported later.
pub(crate) async fn run(node: Node, config: OtlpConfig, reports: OtlpReports) {
    let Some(url) = &config.url else {
        if let Ok(Some(_)) = node.read_saved(OTLP_POSITION, SYSTEM_TENANT, ONLY).await
            && let Err(why) = node.save(OTLP_POSITION, SYSTEM_TENANT, ONLY, None).await
        {
            tracing::warn!(target: "angarium::otlp", why = why.message, "cannot delete the position");
        }
        return;
    };
    let export = TraceExport {
        node: &node,
        config: &config,
        reports: &reports,
        url,
        backlog: Mutex::default(),
    };
    let changes = node.store.changes();
    let send = async {
        loop {
            let Err(why) = export.send_all().await;
            reports.failed(why.message, node.clock.timestamp());
            sleep(MAX_BACKOFF).await;
        }
    };
    tokio::select! {
        () = export.follow(changes) => {}
        () = send => {}
    }
}

struct TraceExport<'e> {
    node: &'e Node,
    config: &'e OtlpConfig,
    reports: &'e OtlpReports,
    url: &'e WebhookUrl,
    backlog: Mutex<OtlpBacklog>,
}

impl TraceExport<'_> {
    async fn follow(&self, mut changes: Changes) {
        while let Some(next) = changes.next().await {
            let mut backlog = self.backlog();
            let Feed::Committed(group) = next else {
                backlog.has_missed = true;
                continue;
            };
            let since = self.node.clock.timestamp() - MAX_COMMIT_DELAY;
            let all = group.iter().flat_map(|committed| &committed.changes);
            let dropped = all.filter(|change| !backlog.note(change, since, self.config));
            self.reports.dropped(dropped.count());
            self.reports.lock().backlog = backlog.steps.len();
        }
    }

    /// Ends only when the store fails.
    async fn send_all(&self) -> Result<Infallible, Problem> {
        let mut position = match self.node.read_saved(OTLP_POSITION, SYSTEM_TENANT, ONLY).await? {
            Some(position) => position,
            None => self.save_position().await?,
        };
        // The position of the search through the trails: `None` if no search runs, else the last trail that was read, if any.
        let mut search = Some(None);
        let (mut saved, mut last_batch) = (Instant::now(), self.node.clock.timestamp());
        loop {
            if mem::take(&mut self.backlog().has_missed) {
                search = Some(None);
            }
            // The search continues only while the backlog has room, so what it finds is never dropped.
            if let Some(last) = search.filter(|_| self.backlog().steps.len() < BATCH) {
                search = self.search(position, last).await?.map(Some);
            }
            let batch = self.next_batch();
            let is_idle = batch.len() < BATCH && search.is_none();
            if !batch.is_empty() {
                last_batch = self.node.clock.timestamp();
                let (config, reports) = (self.config.clone(), self.reports.clone());
                let read = move |store: &Store| spans_of(&store.snapshot(), batch, &config, &reports);
                for spans in self.node.read(read).await?.chunks(MAX_SPANS) {
                    self.send(spans).await;
                }
            }
            // Keep saving the position until it is past the last batch. Otherwise each start would send that batch again.
            let is_due = position.since <= last_batch && saved.elapsed() >= SAVE_INTERVAL;
            if is_due && search.is_none() && !self.backlog().has_missed {
                (position, saved) = (self.save_position().await?, Instant::now());
            }
            if is_idle {
                sleep(PAUSE).await;
            }
        }
    }

    /// Searches the next trails before `last`, and adds their steps since `position` to the backlog. Returns the new `last`, or `None`
    /// if the search is complete.
    async fn search(
        &self,
        position: OtlpPosition,
        last: Option<MessageId>,
    ) -> Result<Option<MessageId>, Problem> {
        let (config, reports) = (self.config.clone(), self.reports.clone());
        let read = self.node.try_read(move |store| {
            let (view, mut found, mut count, mut next) = (store.snapshot(), Vec::new(), 0, None);
            trail::newest_first(&view, last, &mut |tenant, message, first| {
                if message.id().timestamp() < position.oldest {
                    return ControlFlow::Break(());
                }
                if is_sampled(message, &config) {
                    let steps = trail::of_message(&view, tenant, message).inspect_err(|_| reports.dropped(1));
                    let new = steps.iter().flatten().filter(|it| it.1.at >= position.since);
                    found.extend(new.map(|(key, step)| (message, tenant, TrailPart::of(key, step))));
                } else if let TrailEvent::Accepted { arrival, .. } = &first.event
                    && first.at >= position.since
                    && arrival.made_from().is_some()
                {
                    found.push((message, tenant, TrailPart::Arrival));
                }
                count += 1;
                if count < BATCH && found.len() < BATCH {
                    return ControlFlow::Continue(());
                }
                next = Some(message);
                ControlFlow::Break(())
            })?;
            Ok::<_, StoreError>((found, next))
        });
        let (found, next) = read.await?;
        let mut backlog = self.backlog();
        found.into_iter().for_each(|key| backlog.add(key, position.since));
        Ok(next)
    }

    fn next_batch(&self) -> WaitingSteps {
        let mut backlog = self.backlog();
        let batch = (0..BATCH).map_while(|_| backlog.steps.pop_first()).collect();
        self.reports.lock().backlog = backlog.steps.len();
        batch
    }

    /// Repeats a request until the collector has accepted or refused it.
    async fn send(&self, spans: &[Span]) {
        let body = request_body(spans, self.config.format);
        let count = spans.len() as u64;
        let mut backoff = Backoff::new(PAUSE, MAX_BACKOFF);
        self.reports.lock().pending = count;
        let refused = loop {
            match post(self.url, self.config, body.clone(), count).await {
                ExportOutcome::Accepted => {
                    self.reports.lock().state = "ok";
                    break 0;
                }
                ExportOutcome::Refused(refused, why) => {
                    self.reports.failed(why, self.node.clock.timestamp());
                    break refused;
                }
                ExportOutcome::Failed(wait, why) => {
                    OTLP_REQUESTS_FAILED.count(1);
                    self.reports.failed(why, self.node.clock.timestamp());
                    sleep(wait.clamp(backoff.next_wait(), MAX_RETRY_AFTER)).await;
                }
            }
        };
        OTLP_SPANS_SENT.count(count - refused);
        OTLP_SPANS_REFUSED.count(refused);
        let mut report = self.reports.lock();
        report.pending = 0;
        report.sent += count - refused;
        report.refused += refused;
        if refused < count {
            report.last_sent = Some(self.node.clock.timestamp().into());
        }
    }

    /// Saves the export position. Call it only between batches, and when no search runs: then everything that was not sent is in the
    /// backlog or still to come.
    async fn save_position(&self) -> Result<OtlpPosition, Problem> {
        let now = self.node.clock.timestamp();
        let queued = self.node.try_read(|store| oldest_message(&store.snapshot()));
        let queued = queued.await?;
        let position = {
            let steps = &self.backlog().steps;
            let messages = queued.into_iter().chain(steps.keys().next().map(|key| key.0));
            let times = messages.map(|message| message.id().timestamp());
            OtlpPosition {
                since: steps.values().copied().fold(now - MAX_COMMIT_DELAY, Ord::min),
                oldest: times.fold(now - MAX_RECEIVING, Ord::min),
            }
        };
        let saved = self
            .node
            .save(OTLP_POSITION, SYSTEM_TENANT, ONLY, Some(&position));
        saved.await?;
        Ok(position)
    }

    fn backlog(&self) -> MutexGuard<'_, OtlpBacklog> {
        self.backlog.lock()
    }
}

/// Turns a batch of steps into spans. A trail without its first step gives no spans: it was deleted, or the message only carries an
/// event to webhooks.
fn spans_of(view: &View, batch: WaitingSteps, config: &OtlpConfig, reports: &OtlpReports) -> Vec<Span> {
    let (batch, mut spans) = (Vec::from_iter(batch), Vec::new());
    for parts in batch.chunk_by(|((one, ..), _), ((other, ..), _)| one == other) {
        let Some(&((message, tenant, _), _)) = parts.first() else {
            continue;
        };
        let Ok(mut steps) = trail::of_message(view, tenant, message) else {
            reports.dropped(parts.len());
            continue;
        };
        steps.sort_by_key(|(key, _)| *key);
        let tenant = directory::tenant(view, tenant).ok().flatten();
        let tenant = tenant.as_ref().map(|tenant| tenant.name.as_str());
        let trail = MessageSpans {
            steps: &steps,
            tenant,
            config,
        };
        for ((.., part), since) in parts {
            trail.add(*part, *since, &mut spans);
        }
    }
    spans
}
