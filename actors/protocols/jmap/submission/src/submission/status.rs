//! `deliveryStatus` and `deliveryTimes`, from the history of the message.

use std::collections::BTreeMap;

use jmap::utc_date;
use jmap_server::Result;
use message::{TenantId, Timestamp, dsn::hide_alias_target};
use serde_json::{Value, json};
use store::{
    read::trail,
    record::{
        marks::ReplyMark,
        outbox::{SubmittedMail, UndoStatus},
        reason::ReasonKind,
        trail::{Settlement, TrailEvent},
    },
    view::View,
};

/// The values of `delivered`. For an alias with several recipients, the greatest value is shown.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "lowercase")]
enum Delivered {
    Yes,
    Unknown,
    Queued,
    No,
}

/// What became of the mail for one recipient.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Outcome {
    delivered: Delivered,
    reply: String,
    /// The time of the outcome; `None` before the first delivery attempt.
    at: Option<Timestamp>,
}

/// The outcomes by the addresses of the envelope.
pub(super) struct Outcomes<'a>(BTreeMap<&'a str, Outcome>);

impl<'a> Outcomes<'a> {
    /// Reads the outcomes from the message's history; `None` if the history has expired. `named` has the address of the envelope
    /// for each recipient in the spool.
    pub(super) fn read(
        view: &View,
        tenant: TenantId,
        submission: &SubmittedMail,
        named: &'a [String],
    ) -> Result<Option<Self>> {
        let steps = trail::of_message(view, tenant, submission.message)?;
        if steps.is_empty() {
            return Ok(None);
        }

        let untried = Outcome {
            delivered: Delivered::Queued,
            reply: "250 2.1.5 Ok".to_owned(),
            at: None,
        };
        let mut last = vec![untried; named.len()];
        let targets = steps.iter().find_map(|(_, step)| match &step.event {
            TrailEvent::Accepted { recipients, .. } => Some(recipients.clone()),
            _ => None,
        });
        for (key, step) in steps {
            let outcome = key
                .recipient
                .and_then(|number| last.get_mut(usize::from(number.get())));
            if let Some((outcome, (delivered, reply))) = outcome.zip(after(step.event, submission.status)) {
                let at = Some(step.at);
                *outcome = Outcome { delivered, reply, at };
            }
        }

        for ((outcome, target), named) in last.iter_mut().zip(targets.iter().flatten()).zip(named) {
            outcome.reply = hide_alias_target(&outcome.reply, &target.address, named);
        }

        let mut sorted = Vec::from_iter(named.iter().map(String::as_str).zip(last));
        sorted.sort();
        Ok(Some(Self(sorted.into_iter().collect())))
    }

    /// The value of the property `deliveryStatus`.
    pub(super) fn statuses(&self) -> Value {
        self.by_address(
            |it| json!({"smtpReply": it.reply, "delivered": it.delivered, "displayed": "unknown"}),
        )
    }

    /// The value of the property `deliveryTimes`.
    pub(super) fn times(&self) -> Value {
        self.by_address(|it| it.at.map(utc_date).into())
    }

    fn by_address(&self, value: impl Fn(&Outcome) -> Value) -> Value {
        self.0
            .iter()
            .map(|(address, outcome)| (*address, value(outcome)))
            .collect()
    }
}

fn after(event: TrailEvent, status: UndoStatus) -> Option<(Delivered, String)> {
    let remote = |text: &str| ReplyMark::read(text).map(|mark| mark.reply.to_owned());
    let reply = |codes, text: String| remote(&text).unwrap_or_else(|| format!("{codes} {text}"));
    Some(match event {
        TrailEvent::Accepted { .. } | TrailEvent::Filtered { .. } => return None,
        // Another server has accepted the message; whether it reaches the mailbox is not known.
        TrailEvent::Settled(Settlement::Delivered { reply: text }) if remote(&text).is_some() => {
            (Delivered::Unknown, reply("250 2.0.0", text))
        }
        // The sender is not told what the scripts of the recipient have done.
        TrailEvent::Appended { .. } | TrailEvent::Settled(Settlement::Delivered { .. }) => {
            (Delivered::Yes, "250 2.0.0 Ok".to_owned())
        }
        // The sender is not told what an administrator has noted.
        TrailEvent::Settled(Settlement::Deferred { why, .. }) if why.kind == ReasonKind::Operator => {
            return None;
        }
        TrailEvent::Settled(Settlement::Deferred { why, .. }) => {
            (Delivered::Queued, reply("451 4.0.0", why.text))
        }
        TrailEvent::Settled(Settlement::Held { .. }) => (
            Delivered::Queued,
            "451 4.0.0 Held for an administrator".to_owned(),
        ),
        TrailEvent::Settled(Settlement::Bounced { why }) => (Delivered::No, reply("554 5.0.0", why.text)),
        TrailEvent::Removed { .. } if status == UndoStatus::Canceled => {
            (Delivered::No, "554 5.0.0 Canceled".to_owned())
        }
        TrailEvent::Removed { .. } => (Delivered::No, "554 5.0.0 Removed from the queue".to_owned()),
    })
}
