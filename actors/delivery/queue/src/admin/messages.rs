//! The commands `queue list`, `queue show` and `queue why`.

use message::{id::MessageId, time::Timestamp};
use operation_schema::{Octets, Page, Problem, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    read::trail,
    record::{
        spool::{Arrival, RecipientNumber, RecipientState, Route, SpoolRecipient},
        trail::TrailEvent,
        webhook::webhook_of,
    },
};

use super::{
    selection::{Filter, QueuedMessage, Selection, require_queued},
    why::{WaitExplanation, explain_pending_recipients},
};

/// The default and the maximum number of messages in the answer of `queue list`.
const DEFAULT_LISTED_MESSAGES: u64 = 100;
const MAX_LISTED_MESSAGES: u64 = 100_000;
/// How many messages are read from the queue, and sent to the client, at a time.
const MESSAGES_PER_BATCH: usize = 1000;
/// `queue why` groups recipients by their reason for waiting, and sends its rows to the client once it has this many groups.
const MAX_REASON_GROUPS_PER_BATCH: usize = 100;

/// List the recipients in the queue, for each tenant the oldest message first
#[derive(Deserialize, JsonSchema)]
pub struct QueueList {
    #[serde(flatten)]
    filter: Filter,
    /// Continue after this message
    after: Option<Arg<MessageId>>,
    /// Number of messages (default: 100)
    limit: Option<u64>,
}

/// One row of `queue list`: a recipient of a queued message.
#[derive(Serialize, JsonSchema)]
pub struct QueueRow {
    message: String,
    address: String,
    /// "due", "waiting" for the next attempt, "paused" together with the recipient's domain, or "held".
    state: &'static str,
    /// The time of the next attempt or, for a held recipient, the time when the hold began.
    when: Time,
    /// The category of the last error, as the filter `--why` takes it.
    why: Option<&'static str>,
    last_error: Option<String>,
    attempts: u32,
    arrived: Time,
    size: Octets,
    recipient: u16,
    tenant: Option<String>,
}

impl Operation for QueueList {
    const SPEC: Spec = Spec::read("queue list");
    type Answer = Page<QueueRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let mut left = self
            .limit
            .unwrap_or(DEFAULT_LISTED_MESSAGES)
            .clamp(1, MAX_LISTED_MESSAGES) as usize;
        let after = self.after.map(|after| after.0);
        let mut reader = self.filter.reader(context, after).await?;
        loop {
            let messages = reader
                .read_next_batch(left.min(MESSAGES_PER_BATCH))
                .await?
                .unwrap_or_default();
            left -= messages.len();
            let now = context.clock.timestamp();
            let rows = messages
                .iter()
                .flat_map(|it| build_recipient_rows(it, reader.tenant_name(it.tenant), now));
            let page = Page {
                items: rows.collect(),
                next: reader.last_scanned_message().map(|last| last.to_string()),
            };
            if left == 0 || page.next.is_none() {
                return Ok(page);
            }
            call.output.part(page).await?;
        }
    }
}

fn recipient_state_and_time(
    queued: &QueuedMessage,
    recipient: &SpoolRecipient,
    now: Timestamp,
) -> (&'static str, Timestamp) {
    match (&recipient.state, queued.delaying_domain_pause(recipient)) {
        (RecipientState::Held { since, .. }, _) => ("held", *since),
        _ if recipient.awaits_release() => ("waiting", queued.message.first_due()),
        (RecipientState::Due(_), Some(pause)) => ("paused", pause.until),
        (RecipientState::Due(due), None) if *due > now => ("waiting", *due),
        (RecipientState::Due(due), None) => ("due", *due),
    }
}

fn build_recipient_rows(queued: &QueuedMessage, tenant: Option<&str>, now: Timestamp) -> Vec<QueueRow> {
    let row = |(number, recipient): &(RecipientNumber, SpoolRecipient)| {
        let (state, when) = recipient_state_and_time(queued, recipient, now);
        let why = queued.wait_reason(recipient);
        QueueRow {
            tenant: tenant.map(str::to_owned),
            message: queued.id.to_string(),
            recipient: number.get(),
            address: recipient.address.shown().to_string(),
            state,
            when: when.into(),
            why: why.map(|reason| reason.kind.name()),
            attempts: recipient.attempts,
            arrived: queued.message.arrived.into(),
            size: Octets(queued.message.octets),
            last_error: why.map(|reason| reason.text.clone()),
        }
    };
    queued.recipients.iter().map(row).collect()
}

/// Show a message in the queue with its pending recipients
#[derive(Deserialize, JsonSchema)]
pub struct QueueShow {
    /// Id of the message, from the reply to its sender or its Received field
    message: Arg<MessageId>,
}

/// The details of a queued message: its envelope, how it arrived, and its pending recipients.
#[derive(Serialize, JsonSchema)]
pub struct QueueDetails {
    message: String,
    from: String,
    arrived: Time,
    protocol: String,
    peer: Option<String>,
    helo: String,
    tls: Option<String>,
    login: Option<String>,
    verdicts: Vec<String>,
    size: Octets,
    priority: String,
    /// The ESMTP parameters that the sender gave with MAIL FROM.
    options: Option<String>,
    recipients: u32,
    pending: Vec<QueueRecipient>,
}

/// A recipient to whom the message has not been delivered yet, with the reason.
#[derive(Serialize, JsonSchema)]
#[schemars(extend("x-records" = true))]
pub struct QueueRecipient {
    message: String,
    recipient: u16,
    address: String,
    /// The number of further recipients that wait on the same route for the same reason.
    others: u64,
    route: String,
    state: &'static str,
    attempts: u32,
    why: String,
    since: Time,
    next_attempt: Option<Time>,
    /// When the message bounces if it has not been delivered by then.
    expires: Option<Time>,
    /// The setting that governs the wait, with its value and where that value comes from.
    setting: Option<String>,
    /// What an administrator can do about the wait.
    advice: String,
}

impl Operation for QueueShow {
    const SPEC: Spec = Spec::read("queue show");
    type Answer = QueueDetails;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<QueueDetails, Problem> {
        let queued = require_queued(context, self.message.0).await?;
        let pending = describe_pending_recipients(context, &queued).await?;

        let tenant = queued.tenant;
        let id = queued.id;
        let message = queued.message;
        let accepted = context
            .read(move |store| trail::accepted(&store.snapshot(), tenant, id))
            .await?;
        let arrival = match accepted.map(|step| step.event) {
            Some(TrailEvent::Accepted { arrival, .. }) => *arrival,
            _ => Arrival::new(message.arrived),
        };

        let options = message.options.to_string();
        Ok(QueueDetails {
            message: queued.id.to_string(),
            from: message.reverse_path.shown().to_string(),
            arrived: arrival.at.into(),
            protocol: arrival.protocol,
            peer: arrival.peer.map(|peer| peer.to_string()),
            helo: arrival.helo,
            tls: arrival.tls,
            login: arrival.login.map(|login| login.to_string()),
            verdicts: arrival.verdicts,
            size: Octets(message.octets),
            priority: format!("{:?}", message.priority).to_lowercase(),
            options: if options.is_empty() { None } else { Some(options) },
            recipients: u32::from(message.recipients),
            pending,
        })
    }
}

/// Explain why mail waits: since when, until when, by which setting, and what to do
#[derive(Deserialize, JsonSchema)]
pub struct QueueWhy {
    #[serde(flatten)]
    selection: Selection,
}

impl Operation for QueueWhy {
    const SPEC: Spec = Spec::read("queue why").argument("message");
    type Answer = Vec<QueueRecipient>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let mut reader = self.selection.reader(context).await?;
        let mut rows = Vec::<QueueRecipient>::new();
        let mut done = 0;
        while let Some(part) = reader.read_next_batch(MESSAGES_PER_BATCH).await? {
            for queued in part {
                for row in describe_pending_recipients(context, &queued).await? {
                    match rows
                        .iter_mut()
                        .find(|known| known.has_same_route_and_reason(&row))
                    {
                        Some(known) => known.others += 1,
                        None => rows.push(row),
                    }
                }
                done += 1;
                if rows.len() >= MAX_REASON_GROUPS_PER_BATCH {
                    call.output.part(std::mem::take(&mut rows)).await?;
                }
            }
            call.output.progress("messages explained", done, None);
        }
        Ok(rows)
    }
}

impl QueueRecipient {
    fn has_same_route_and_reason(&self, other: &Self) -> bool {
        (&self.route, self.state, &self.why) == (&other.route, other.state, &other.why)
    }
}

async fn describe_pending_recipients(
    context: &AdminContext,
    queued: &QueuedMessage,
) -> Result<Vec<QueueRecipient>, Problem> {
    let explanations = explain_pending_recipients(context, queued).await?;
    let now = context.clock.timestamp();
    let snapshot = directory::current_snapshot(context).await?;

    let row = |((number, recipient), explanation): (&(RecipientNumber, SpoolRecipient), WaitExplanation)| {
        QueueRecipient {
            message: queued.id.to_string(),
            recipient: number.get(),
            address: recipient.address.shown().to_string(),
            others: 0,
            route: match &recipient.route {
                route if directory::provider_senders::leads_to_provider(route) => {
                    crate::remote::provider::PROVIDER.to_owned()
                }
                Route::Local(account) => match snapshot.address(*account) {
                    Some(address) => format!("account {}", address.shown()),
                    None => format!("account {account}"),
                },
                Route::Remote(domain) => format!("domain {domain}"),
                Route::Forward { domain, return_path } => {
                    format!("domain {domain}, return path {return_path}")
                }
                Route::Webhook(route) => format!("hook/{}", webhook_of(&route.queue).unwrap_or_default()),
                Route::Archive(route) => format!("archive at {}", route.domain),
                Route::Discard => "discard".to_owned(),
                Route::List => "mailing list".to_owned(),
                Route::Members { .. } => "members of the mailing list".to_owned(),
                Route::Tenant(_) if context.store.tenant().is_some() => "this server".to_owned(),
                Route::Tenant(tenant) => format!("tenant {}", tenant.get()),
            },
            state: recipient_state_and_time(queued, recipient, now).0,
            attempts: recipient.attempts,
            why: explanation.reason,
            since: explanation.since.into(),
            next_attempt: explanation.next.map(Into::into),
            expires: explanation.expires.map(Into::into),
            setting: explanation
                .setting
                // Hide the setting from tenants, who may not see the server's configuration.
                .filter(|_| context.store.tenant().is_none())
                .map(|key| context.origin(key).unwrap_or_else(|| key.to_owned())),
            advice: explanation.advice,
        }
    };
    Ok(queued.recipients.iter().zip(explanations).map(row).collect())
}
