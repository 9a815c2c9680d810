//! The command `trail`, which tells a message's delivery history in sentences. [`trace`](crate::admin::trace) shows the same steps
//! with all technical details.

use message::MessageId;
use operation_schema::{Level, Problem, Spec, Time, text::size};
use runtime::admin::{AdminContext, Arg, Call, Caller, Operation, Reach};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    key::{mailbox::MailboxKey, trail::TrailKey},
    read::{directory, mailbox, trail},
    record::{
        reason::{Reason, ReasonKind},
        spool::{Arrival, RecipientNumber, RecipientState},
        trail::{MAX_TRAIL_RECIPIENTS, Settlement, TrailEvent, TrailStep},
    },
    view::View,
};

use super::{DeliveryState, FoundMessage, VisibleMessage, may_see_content};
use crate::admin::{selection::find_queued_message, why::explain_pending_recipients};

/// Tell what happened to a message, in sentences
#[derive(Deserialize, JsonSchema)]
pub struct Trail {
    /// Id of the message, from find or from the reply to its sender
    message: Arg<MessageId>,
}

/// The delivery history of a message, in sentences.
#[derive(Serialize, JsonSchema)]
pub struct MessageTrail {
    #[serde(flatten)]
    message: FoundMessage,
    /// A summary of where the message is now.
    result: String,
    steps: Vec<DescribedStep>,
}

/// One step in the delivery history of a message, in words.
#[derive(Serialize, JsonSchema)]
#[schemars(extend("x-records" = true))]
struct DescribedStep {
    at: Time,
    /// The kind of step: connected, checked, accepted, filtered, delivered, deferred, held, bounced, removed or waiting.
    #[schemars(extend("x-json-only" = true))]
    kind: &'static str,
    what: String,
    why: Option<String>,
    recipient: Option<String>,
    /// The supervision path of the actor that made the step. Only operators see it.
    #[schemars(extend("x-json-only" = true))]
    actor: Option<String>,
}

impl Operation for Trail {
    const SPEC: Spec = Spec::read("trail");
    type Answer = MessageTrail;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<MessageTrail, Problem> {
        let id = self.message.0;
        let caller = call.caller.clone();
        let (visible, mut trail) = context
            .read(move |store| read_message_history(&store.snapshot(), id, &caller))
            .await?;
        let Some(queued) = find_queued_message(context, id).await? else {
            return Ok(trail);
        };

        for ((number, recipient), explanation) in queued
            .recipients
            .iter()
            .zip(explain_pending_recipients(context, &queued).await?)
        {
            // Only due recipients get a "waiting" step. A held recipient already has a step that says why it is held.
            if let (RecipientState::Due(_), Some(name)) = (
                &recipient.state,
                visible.visible_recipient_name(*number, &call.caller),
            ) {
                let has_crashed = queued
                    .wait_reason(recipient)
                    .is_some_and(|reason| reason.kind == ReasonKind::Crashed);
                trail.steps.push(DescribedStep {
                    at: context.clock.timestamp().into(),
                    kind: "waiting",
                    what: format!("Waiting for delivery to {name}"),
                    why: if has_crashed {
                        None
                    } else {
                        Some(explanation.reason)
                    },
                    recipient: Some(name),
                    actor: None,
                });
            }
        }
        Ok(trail)
    }
}

fn read_message_history(
    view: &View,
    id: MessageId,
    caller: &Caller,
) -> Result<(VisibleMessage, MessageTrail), Problem> {
    let unknown = || Problem::not_found(format!("message {id} is unknown, or its trail has expired"));
    let visible = VisibleMessage::read(view, id, caller)?.ok_or_else(unknown)?;
    let stored = trail::of_message(view, visible.tenant, id)?;

    let mut steps = Vec::new();
    for (key, step) in &stored {
        if let TrailEvent::Accepted { arrival, .. } = &step.event {
            steps.extend(describe_connection(arrival));
            steps.extend(describe_sender_checks(arrival));
        }
        match key
            .recipient
            .map(|number| visible.visible_recipient_name(number, caller))
        {
            Some(None) => {}
            recipient => steps.push(visible.describe_step(view, step, recipient.flatten(), caller)?),
        }
    }

    let trail = MessageTrail {
        message: visible.build_result_row(view, &stored)?,
        result: visible.summarise_delivery(&stored),
        steps,
    };
    Ok((visible, trail))
}

fn describe_connection(arrival: &Arrival) -> Option<DescribedStep> {
    if let Some(source) = arrival.fetched_from() {
        return Some(DescribedStep {
            at: arrival.at.into(),
            kind: "connected",
            what: format!("Fetched from the connected account {source}"),
            why: Some(format!("By {}. The sender was not verified.", arrival.protocol)),
            recipient: None,
            actor: None,
        });
    }

    let (peer, connection) = arrival.peer.zip(arrival.connection)?;
    Some(DescribedStep {
        at: connection.id().timestamp().min(arrival.at).into(),
        kind: "connected",
        what: format!("{} [{}] connected", arrival.helo, peer.ip().to_canonical()),
        why: arrival.tls.as_ref().map(|tls| format!("Encrypted with {tls}.")),
        recipient: None,
        actor: None,
    })
}

/// Builds the history step that lists the results of the sender checks at a message's arrival. Returns `None` for mail without an
/// SMTP client, such as a bounce: its `verdicts` hold no check results, only the id of the message that caused it.
fn describe_sender_checks(arrival: &Arrival) -> Option<DescribedStep> {
    if arrival.peer.is_none() || arrival.verdicts.is_empty() {
        return None;
    }

    Some(DescribedStep {
        at: arrival.at.into(),
        kind: "checked",
        what: "The message was checked".to_owned(),
        why: Some(format!("Results: {}", arrival.verdicts.join("; "))),
        recipient: None,
        actor: None,
    })
}

impl VisibleMessage {
    /// The display name of a recipient, if the caller may see that recipient. Recipient numbers after the last envelope recipient
    /// stand for the archive copy and for webhook events.
    fn visible_recipient_name(&self, number: RecipientNumber, caller: &Caller) -> Option<String> {
        match self.recipients.iter().find(|(other, _)| *other == number.get()) {
            Some((_, name)) => Some(name.clone()),
            None if caller.reach.level() < Level::Tenant || !may_see_content(caller) => None,
            None if self.recipients.len() < MAX_TRAIL_RECIPIENTS => {
                Some("the archive or a webhook".to_owned())
            }
            None => Some(format!("recipient {}", number.get())),
        }
    }

    fn describe_step(
        &self,
        view: &View,
        step: &TrailStep,
        recipient: Option<String>,
        caller: &Caller,
    ) -> Result<DescribedStep, Problem> {
        let name = recipient.as_deref().unwrap_or_default();
        let reason = |why: &Reason| match why.kind {
            ReasonKind::Crashed if !may_see_content(caller) => "a delivery has crashed".to_owned(),
            _ => why.text.clone(),
        };
        let (kind, what, why) = match &step.event {
            TrailEvent::Accepted { arrival, octets, .. } => {
                let account = arrival
                    .login
                    .map(|account| directory::account(view, self.tenant, account));
                let by = account
                    .transpose()?
                    .flatten()
                    .map(|account| format!("Sent by the account {}. ", account.address.shown()));
                let why = format!(
                    "{}This server is now responsible for delivery.",
                    by.unwrap_or_default()
                );
                (
                    "accepted",
                    format!("{} received and stored on disk", size(*octets)),
                    why,
                )
            }
            TrailEvent::Appended {
                account, appended, ..
            } => {
                let entry = mailbox::entry(view, MailboxKey::new(self.tenant, *account, appended.mailbox))?;
                let mailbox = entry
                    .as_ref()
                    .map_or("a deleted mailbox", |entry| entry.mailbox.name.as_str());
                (
                    "delivered",
                    format!("Delivered to {name}"),
                    format!("Stored in {mailbox} with UID {}.", appended.uid),
                )
            }
            TrailEvent::Settled(Settlement::Delivered { reply }) => {
                ("delivered", format!("Delivered to {name}"), reply.clone())
            }
            TrailEvent::Settled(Settlement::Deferred { next_due, why }) => {
                let why = format!("{}; next attempt at {}", reason(why), next_due.rfc3339());
                ("deferred", format!("Delivery to {name} was postponed"), why)
            }
            TrailEvent::Settled(Settlement::Bounced { why }) => (
                "bounced",
                format!("Delivery to {name} has failed permanently"),
                reason(why),
            ),
            TrailEvent::Settled(Settlement::Held { why }) if why.kind == ReasonKind::Quarantined => {
                ("held", format!("Put into quarantine for {name}"), reason(why))
            }
            TrailEvent::Settled(Settlement::Held { why }) => {
                ("held", format!("Delivery to {name} was put on hold"), reason(why))
            }
            TrailEvent::Filtered { note } => {
                // The note that a mail filter left in the history can quote the message, so only callers who may read mail see the
                // note.
                let why = if may_see_content(caller) {
                    note
                } else {
                    "The details need the right to read mail."
                };
                (
                    "filtered",
                    format!("Filters were applied for {name}"),
                    why.to_owned(),
                )
            }
            TrailEvent::Removed { why } => (
                "removed",
                format!("Delivery to {name} was cancelled"),
                why.clone(),
            ),
        };

        // Only operators see the actor, because its path can name another tenant.
        let actor = (caller.reach == Reach::Server && !step.actor.is_empty()).then(|| step.actor.clone());
        Ok(DescribedStep {
            at: step.at.into(),
            kind,
            what,
            why: Some(why),
            recipient,
            actor,
        })
    }

    fn summarise_delivery(&self, steps: &[(TrailKey, TrailStep)]) -> String {
        let sentence = |(state, words)| {
            let mut recipients = self
                .recipients
                .iter()
                .filter(|(number, _)| DeliveryState::from_history(*number, steps) == state);
            let (_, first) = recipients.next()?;
            Some(match recipients.count() {
                0 => format!("{words} {first}."),
                others => format!("{words} {first} and {others} more."),
            })
        };
        let beginnings = [
            (DeliveryState::Held, "On hold for"),
            (DeliveryState::Bounced, "Could not be delivered to"),
            (DeliveryState::Deferred, "Will be tried again for"),
            (DeliveryState::Queued, "In the queue for"),
            (DeliveryState::Removed, "Removed from the queue for"),
            (DeliveryState::Delivered, "Delivered to"),
        ];
        Vec::from_iter(beginnings.into_iter().filter_map(sentence)).join(" ")
    }
}
