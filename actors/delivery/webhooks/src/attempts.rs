//! `webhook attempts`, `test` and `replay`.

use std::collections::BTreeMap;

use message::{
    Timestamp,
    id::{Id, NodeId, TenantId},
};
use operation_schema::{Milliseconds, Page, Problem, Spec, Time};
use runtime::{
    admin::{AdminContext, Call, Changed, Notes, Operation},
    events::{EventType, new_event},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use store::{
    command::{Command, Emit, Receivers},
    key::webhook::{WEBHOOK_ATTEMPTS, attempt_name},
    read::{outbound::saved, webhook::attempts},
    record::{event::Event, webhook::WebhookAttempt},
    view::View,
};
use supervision::Tasks;

use super::{
    is_success,
    operations::{check_tenant, find},
};

/// The default and the maximum number of attempts on a page.
const DEFAULT_LIMIT: u64 = 100;
const MAX_LIMIT: u64 = 1000;

/// The most events that one `webhook replay` sends again.
const MAX_REPLAYED: usize = 10_000;

/// The batch size for reading attempts and for queueing events.
const PART: usize = 128;

const SENT: &str = "a request cannot be undone";

/// List the attempts to call a webhook, the newest first
#[derive(Deserialize, JsonSchema)]
pub struct WebhookAttempts {
    /// The id of the webhook
    id: String,
    /// Attempts of a page (default: 100, at most 1000)
    limit: Option<u64>,
    /// Continue after this attempt
    after: Option<String>,
}

/// An attempt to call a webhook.
#[derive(Serialize, JsonSchema)]
#[schemars(extend("x-records" = true))]
pub struct WebhookAttemptRow {
    id: String,
    at: Time,
    /// The id of the event, which is sent as webhook-id.
    event: String,
    r#type: &'static str,
    /// The queue id under which the event was sent.
    message: String,
    delivered: bool,
    /// Null if there was no response.
    status: Option<u16>,
    took: Milliseconds,
    /// The beginning of the response, or why there was none.
    response: String,
}

fn attempt_id(text: &str, field: &str) -> Result<Id, Problem> {
    text.parse()
        .map_err(|_| Problem::usage("expected the id of an attempt").in_field(field))
}

impl Operation for WebhookAttempts {
    const SPEC: Spec = Spec::read("webhook attempts").administrators();
    type Answer = Page<WebhookAttemptRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let (owner, _) = find(context, &self.id).await?;
        let limit = self.limit.unwrap_or(DEFAULT_LIMIT).clamp(1, MAX_LIMIT) as usize;
        let after = self.after.map(|after| attempt_id(&after, "after")).transpose()?;
        let page = context
            .read(move |store| attempts(&store.snapshot(), owner, &self.id, after, limit))
            .await?;
        let row = |attempt: WebhookAttempt| WebhookAttemptRow {
            id: attempt.id.to_string(),
            at: attempt.id.timestamp().into(),
            event: attempt.event.id.to_string(),
            r#type: attempt.event.kind.name(),
            message: attempt.message.to_string(),
            delivered: attempt.status.is_some_and(is_success),
            status: attempt.status,
            took: attempt.took.into(),
            response: attempt.response,
        };
        Ok(Page {
            items: page.rows.into_iter().map(row).collect(),
            next: page.next.map(|next| next.to_string()),
        })
    }
}

/// The tenant of a webhook that can be called.
async fn find_enabled(context: &AdminContext, id: &str) -> Result<TenantId, Problem> {
    let (owner, webhook) = find(context, id).await?;
    if let Some(why) = webhook.disabled {
        return Err(Problem::failed(format!("the webhook is disabled: {why}")));
    }
    check_tenant(context, owner).await.map(|()| owner)
}

async fn enqueue(
    context: AdminContext,
    owner: TenantId,
    webhook: String,
    event: Event,
) -> Result<Notes, Problem> {
    let note = format!(
        "it is in the queue; the response will be among the last attempts (`webhook attempts {webhook}`)"
    );
    let to = Receivers::Webhook(owner, webhook);
    context
        .propose_until_taken(Command::Emit(Emit { event, to }))
        .await?;
    Ok(vec![note].into())
}

/// Send an event of the type webhook.test
#[derive(Deserialize, JsonSchema)]
pub struct WebhookTest {
    /// The id of the webhook
    id: String,
}

impl Operation for WebhookTest {
    const SPEC: Spec = Spec::permanent("webhook test", SENT);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let owner = find_enabled(context, &self.id).await?;
        let event = new_event(
            context,
            Some(owner),
            EventType::WebhookTest,
            &json!({"webhook": self.id}),
        );
        let change = call.change(format!("send a test to the webhook {}", self.id));
        change
            .make(context, enqueue(context.clone(), owner, self.id, event))
            .await
    }
}

/// Send the event of an attempt again, or those of all attempts in a time range
#[derive(Deserialize, JsonSchema)]
pub struct WebhookReplay {
    /// The id of the webhook
    id: String,
    /// The id of one attempt
    attempt: Option<String>,
    /// From this time on, such as 2026-03-01T12:00:00Z, or 2h for two hours ago
    since: Option<String>,
    /// Before this time
    until: Option<String>,
}

impl WebhookReplay {
    /// Selects the attempts to replay: one for each event, the oldest event first. Blocks.
    fn select(&self, view: &View, owner: TenantId, now: Timestamp) -> Result<Vec<Id>, Problem> {
        let lowest_id = |text: &str, field| {
            let time = Timestamp::parse_rfc3339(text).or_else(|| Some(now - config::parse_duration(text)?));
            let invalid =
                || Problem::usage("expected a time such as 2026-03-01T12:00:00Z, or 2h").in_field(field);
            time.map(|time| Id::compose(time, NodeId::new(0), 0))
                .ok_or_else(invalid)
        };
        let since = match (&self.attempt, &self.since, &self.until) {
            (Some(id), None, None) => {
                return Ok(vec![
                    attempt(view, owner, &self.id, attempt_id(id, "attempt")?)?.id,
                ]);
            }
            (None, Some(since), _) => lowest_id(since, "since")?,
            _ => {
                return Err(Problem::usage(
                    "name either an attempt, or a time range with since",
                ));
            }
        };
        let mut before = self
            .until
            .as_ref()
            .map(|until| lowest_id(until, "until"))
            .transpose()?;
        let mut events = BTreeMap::new();
        while events.len() <= MAX_REPLAYED {
            let page = attempts(view, owner, &self.id, before, PART)?;
            let wanted = page.rows.iter().filter(|attempt| attempt.id >= since);
            events.extend(wanted.map(|attempt| (attempt.event.id, attempt.id)));
            before = page.next.filter(|next| *next >= since);
            if before.is_none() {
                return Ok(events.into_values().collect());
            }
        }
        Err(Problem::failed(format!(
            "these are more than {MAX_REPLAYED} events; choose a shorter time range"
        )))
    }
}

fn attempt(view: &View, owner: TenantId, webhook: &str, id: Id) -> Result<WebhookAttempt, Problem> {
    let found = saved(view, &WEBHOOK_ATTEMPTS, owner, &attempt_name(webhook, id))?;
    found.ok_or_else(|| Problem::not_found("the attempt is unknown or has expired"))
}

async fn replay(
    context: AdminContext,
    owner: TenantId,
    webhook: String,
    attempts: Vec<Id>,
) -> Result<Notes, Problem> {
    for part in attempts.chunks(PART) {
        let mut queued = Tasks::nested();
        for &id in part {
            let name = webhook.clone();
            let found = context
                .read(move |store| attempt(&store.snapshot(), owner, &name, id))
                .await?;
            let event = enqueue(context.clone(), owner, webhook.clone(), found.event);
            queued.spawn_for_result("replay", event);
        }
        while let Some(ended) = queued.join_next().await {
            ended?;
        }
    }
    Ok(Notes::default())
}

impl Operation for WebhookReplay {
    const SPEC: Spec = Spec::permanent("webhook replay", SENT);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (id, now) = (self.id.clone(), context.clock.timestamp());
        let owner = find_enabled(context, &id).await?;
        let attempts = context
            .read(move |store| self.select(&store.snapshot(), owner, now))
            .await?;
        if attempts.is_empty() {
            return Err(Problem::failed(
                "nothing to send again: there was no attempt in this time range",
            ));
        }
        let what = match attempts.len() {
            1 => format!("send 1 event again to the webhook {id}"),
            count => format!("send {count} events again to the webhook {id}"),
        };
        let change = call.change(what).touching(attempts.len());
        change
            .make(context, replay(context.clone(), owner, id, attempts))
            .await
    }
}
