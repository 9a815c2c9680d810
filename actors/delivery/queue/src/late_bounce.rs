//! Handles asynchronous bounces, which come back after another server has accepted a message. Behind a smart host most bounces are
//! of this kind.
//!
//! `report` parses a bounce, and `proof` decides whether it is genuine. A genuine bounce adds a step to the trail (delivery
//! history) of the original message and emits an event. The step is written only once, and before the bounce is delivered, so after
//! a crash the next attempt completes the work.

mod proof;
mod report;

use std::time::Duration;

use directory::suppressions::{is_for_good, suppress};
use message::{MessageId, ReversePath, TenantId};
use operation_schema::Problem;
use runtime::node::Node;
use search::decode::header_value;
use store::{
    apply::Rejected,
    blob::BlobRef,
    command::{Batch, ChangeOutbox, Command, Emit, OutboxChange, Receivers, Save},
    propose::ProposeError,
    read::{outbox::outbox, trail},
    record::{
        event::{Event, EventData, EventType, MessageFacts},
        marks::{ReplyMark, ReportMark},
        reason::{Reason, ReasonKind},
        spool::{SpoolMessage, SpoolRecipient},
        trail::{Headline, Settlement, TrailEvent, TrailStep},
    },
    store::Store,
};
use telemetry::QUEUE_BOUNCED;
use tokio::time::sleep;

use self::{
    proof::{Bounce, BounceFindings, ProvenFailure, SentMessage},
    report::FailureReport,
};
use crate::{
    attempt::truncate_for_record,
    secret_links::{REDACTED_REPLY_TEXT, quotes_link},
};

/// How many chunks of a bounce are read. The delivery status and the returned header are near the beginning.
const MAX_BOUNCE_CHUNKS_READ: u32 = 2;

/// A bounce can arrive before the delivery that it reports on is recorded in the trail (delivery history). The bounce then waits
/// for that record, up to `MAX_WAITS_FOR_DELIVERY_RECORD` times `WAIT_INTERVAL`.
const MAX_WAITS_FOR_DELIVERY_RECORD: u32 = 5;
const WAIT_INTERVAL: Duration = Duration::from_millis(100);

/// Whether a message has the envelope of a bounce: no login, and a return path that is empty or belongs to a mail system.
pub(crate) fn has_bounce_envelope(message: &SpoolMessage) -> bool {
    message.login.is_none()
        && match &message.reverse_path {
            ReversePath::Null => true,
            ReversePath::Address(sender) => report::is_mail_system(sender),
        }
}

/// Records the delivery failures that an incoming bounce proves, in the trail (delivery history) of the original message. An error
/// is only logged, because the bounce must reach the sender in any case.
pub(crate) async fn record_failures(
    node: &Node,
    tenant: TenantId,
    id: MessageId,
    message: &SpoolMessage,
    recipient: &SpoolRecipient,
    blob: &BlobRef,
) {
    let bounce = Bounce {
        tenant,
        id,
        screening: message.screening.clone(),
        recipient: recipient.clone(),
    };
    if let Err(error) = try_to_record_failures(node, &bounce, blob).await {
        tracing::error!(target: "angarium::queue", message = %id, %error, "cannot record what a bounce reports");
    }
}

async fn try_to_record_failures(node: &Node, bounce: &Bounce, blob: &BlobRef) -> Result<(), Problem> {
    for _ in 0..=MAX_WAITS_FOR_DELIVERY_RECORD {
        let owned_bounce = bounce.clone();
        let owned_blob = blob.clone();
        let Some(found) = node
            .try_read(move |store| examine_bounce(store, &owned_bounce, &owned_blob))
            .await?
        else {
            break;
        };

        for failure in &found.failures {
            record_failure(node, bounce, &found.sent, failure).await?;
        }
        if !found.is_early {
            break;
        }
        sleep(WAIT_INTERVAL).await;
    }
    Ok(())
}

/// Parses a stored bounce and checks which failures it proves. Does blocking reads of the store.
fn examine_bounce(store: &Store, bounce: &Bounce, blob: &BlobRef) -> Result<Option<BounceFindings>, Problem> {
    let view = store.snapshot();
    let Some(TrailEvent::Accepted { arrival, .. }) =
        trail::accepted(&view, bounce.tenant, bounce.id)?.map(|step| step.event)
    else {
        return Ok(None);
    };
    // A bounce that did not arrive from an SMTP client was written by this server, and its failure is in the trail (delivery
    // history) already.
    let Some(client) = arrival.peer else {
        return Ok(None);
    };

    let reader = store.blob_reader(bounce.tenant, blob);
    let mut text = Vec::new();
    for number in 0..blob.chunks.min(MAX_BOUNCE_CHUNKS_READ) {
        text.extend_from_slice(&reader.chunk(number)?);
    }

    match FailureReport::parse(&text) {
        Some(report) => bounce.verify_reported_failures(&view, client.ip().to_canonical(), &report),
        None => Ok(None),
    }
}

/// Records one proven failure: adds a step to the original message's trail (delivery history), emits the bounce event, and
/// suppresses the address if it no longer exists.
async fn record_failure(
    node: &Node,
    bounce: &Bounce,
    sent: &SentMessage,
    failure: &ProvenFailure,
) -> Result<(), Problem> {
    let tenant = bounce.tenant;
    let mut reply = failure.reply.clone();
    if quotes_link(&reply) {
        reply = format!("{} {REDACTED_REPLY_TEXT}", failure.status);
    }
    let server = format!("after it was handed over, {}", failure.reporter);
    let reply = format!("{reply:.700}");
    let text = format!(
        "{}{}",
        ReplyMark::new(&server, &reply),
        ReportMark::new(bounce.id)
    );
    let reason = Reason::new(ReasonKind::Refused, truncate_for_record(text));

    if failure.may_suppress && is_for_good(failure.status) {
        suppress(node, tenant, &failure.address, reason.clone()).await;
    }

    let settlement = Settlement::Bounced { why: reason.clone() };
    let step = TrailStep {
        // Trails (delivery histories) are sorted by time, so the bounce must not be dated before the delivery. Another node with a
        // faster clock may have recorded that delivery.
        at: node.clock.timestamp().max(failure.delivered),
        command: None,
        actor: String::new(),
        event: TrailEvent::Settled(settlement.clone()),
        headline: Headline::default(),
    };
    let facts = MessageFacts {
        message: sent.id,
        from: ReversePath::Address(sent.sender.clone()),
        sender: sent.login,
        to: vec![(failure.address.clone(), None)],
        octets: sent.size,
        appended: None,
        settlement: Some(settlement),
        subject: Some(header_value(&sent.subject).replace("\r\n", "")),
        text: None,
    };
    let event = Event {
        id: node.ids.id(),
        tenant,
        kind: EventType::MessageBounced,
        data: EventData::Message(Box::new(facts)),
    };

    let commands = vec![
        Command::Save(Save::later_step(tenant, failure.step, &step)?),
        Command::Emit(Emit {
            event,
            to: Receivers::All,
        }),
    ];
    match node.propose_until_taken(Command::Batch(Batch(commands))).await {
        // The same bounce was delivered to another member of an alias first, and that delivery has recorded the failure.
        Err(ProposeError::Rejected(Rejected::Stale(_))) => return Ok(()),
        answer => answer?,
    }

    QUEUE_BOUNCED.count(reason.kind.name(), 1);
    tracing::info!(target: "angarium::message", message = %sent.id, address = %failure.address, why = %reason, "bounced later");
    notify_jmap_clients(node, tenant, sent).await
}

/// Advances the state of the message's JMAP submission, if it has one, so that JMAP clients fetch the delivery status again.
async fn notify_jmap_clients(node: &Node, tenant: TenantId, sent: &SentMessage) -> Result<(), Problem> {
    let Some(account) = sent.login else {
        return Ok(());
    };

    let outbox = node
        .try_read(move |store| outbox(&store.snapshot(), tenant, account))
        .await?;
    if let Some(submission) = outbox.submissions.iter().find(|it| it.message == sent.id) {
        let change = OutboxChange::Progress(sent.id, submission.steps);
        node.propose_until_taken(Command::ChangeOutbox(Box::new(ChangeOutbox {
            tenant,
            account,
            change,
        })))
        .await?;
    }
    Ok(())
}
