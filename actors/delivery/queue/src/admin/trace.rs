//! The command `trace`, which shows what happened to a message, and why its recipients still wait.

use std::{collections::BTreeSet, fmt::Write as _};

use message::id::MessageId;
use operation_schema::{Problem, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    apply::{Appended, Change},
    feed::{Changes, Feed},
    key::trail::TrailKey,
    read::trail,
    record::{
        mailbox::Parsed,
        spool::Arrival,
        trail::{Settlement, TrailEvent, TrailRecipient, TrailStep},
    },
};

use super::{
    selection::find_queued_message,
    why::{WaitExplanation, explain_pending_recipients},
};

/// Show what happened to a message, step by step
#[derive(Deserialize, JsonSchema)]
pub struct Trace {
    /// Id of the message, from the reply to its sender or its Received field
    message: Arg<MessageId>,
    /// Continue with each step as it happens, until the message has left the queue
    #[serde(default)]
    follow: bool,
}

/// One step in the delivery history of a message.
#[derive(Serialize, JsonSchema)]
#[schemars(extend("x-records" = true))]
pub struct TraceRow {
    at: Time,
    recipient: Option<u16>,
    event: String,
    actor: Option<String>,
}

impl Operation for Trace {
    const SPEC: Spec = Spec::read("trace");
    type Answer = Vec<TraceRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let message = self.message.0;
        // Subscribe to the store's changes before reading the trail (delivery history), so that no step is missed.
        let changes = if self.follow {
            Some(context.running().map(|_| context.store.changes())?)
        } else {
            None
        };

        let mut sent = BTreeSet::new();
        let mut rows = read_new_steps(context, message, &mut sent).await?;
        let waiting = explain_waiting(context, message).await?;
        if waiting.is_empty() {
            // Read the trail (delivery history) again, because the message may have left the queue after the first read.
            rows.extend(read_new_steps(context, message, &mut sent).await?);
        }
        if rows.is_empty() && waiting.is_empty() {
            return Err(Problem::failed(format!(
                "message {message} is unknown, or its trail has expired"
            )));
        }

        let is_done = waiting.is_empty();
        rows.extend(waiting);
        match changes {
            Some(changes) if !is_done => {
                call.output.part(rows).await?;
                stream_new_steps(context, message, changes, sent, call).await
            }
            _ => Ok(rows),
        }
    }
}

/// Implements `--follow`: streams each new step to the client when it is committed. Returns the final steps once the message has
/// left the queue.
async fn stream_new_steps(
    context: &AdminContext,
    message: MessageId,
    mut changes: Changes,
    mut sent: BTreeSet<TrailKey>,
    call: &Call,
) -> Result<Vec<TraceRow>, Problem> {
    loop {
        let fed = tokio::select! {
            fed = changes.next() => fed,
            () = call.output.closed() => return Ok(Vec::new()),
        };
        let is_concerned = match &fed {
            None => return Ok(Vec::new()),
            Some(Feed::Lagged(_)) => true,
            Some(Feed::Committed(group)) => group
                .iter()
                .flat_map(|committed| &committed.changes)
                .any(|change| is_change_of_message(change, message)),
        };
        if !is_concerned {
            continue;
        }

        let mut rows = read_new_steps(context, message, &mut sent).await?;
        let waiting = explain_waiting(context, message).await?;
        if waiting.is_empty() {
            rows.extend(read_new_steps(context, message, &mut sent).await?);
            return Ok(rows);
        }
        rows.extend(waiting);
        call.output.part(rows).await?;
    }
}

/// Reads the steps of a message's trail (delivery history) that are not in `sent` yet, and adds their keys to `sent`.
async fn read_new_steps(
    context: &AdminContext,
    message: MessageId,
    sent: &mut BTreeSet<TrailKey>,
) -> Result<Vec<TraceRow>, Problem> {
    let steps = context
        .read(move |store| {
            let snapshot = store.snapshot();
            match trail::tenant_of(&snapshot, message)? {
                Some(tenant) => trail::of_message(&snapshot, tenant, message),
                None => Ok(Vec::new()),
            }
        })
        .await?;

    let new = steps.into_iter().filter(|(key, _)| sent.insert(*key));
    let row = |(key, step): (TrailKey, TrailStep)| TraceRow {
        at: step.at.into(),
        recipient: key.recipient.map(|number| number.get()),
        event: describe_step(&step),
        actor: Some(step.actor).filter(|actor| !actor.is_empty()),
    };
    Ok(new.map(row).collect())
}

/// Builds one row for each pending recipient that says why the recipient waits. Returns no rows if the message has left the queue.
async fn explain_waiting(context: &AdminContext, message: MessageId) -> Result<Vec<TraceRow>, Problem> {
    let Some(queued) = find_queued_message(context, message).await? else {
        return Ok(Vec::new());
    };
    let explanations = explain_pending_recipients(context, &queued).await?;
    let numbers = queued.recipients.iter().map(|(number, _)| number.get());
    let row = |(number, explanation): (u16, WaitExplanation)| TraceRow {
        at: context.clock.timestamp().into(),
        recipient: Some(number),
        event: format!("waiting: {}", explanation.reason),
        actor: None,
    };
    Ok(numbers.zip(explanations).map(row).collect())
}

/// Whether a committed change of the store concerns the queued message `wanted`.
fn is_change_of_message(change: &Change, wanted: MessageId) -> bool {
    match change {
        Change::Accepted(spooled) => spooled.message == wanted,
        Change::Deferred { message, .. }
        | Change::Held { message, .. }
        | Change::RecipientDone { message, .. }
        | Change::Removed { message, .. } => *message == wanted,
        _ => false,
    }
}

/// Describes a step of a message's trail (delivery history) in one line.
fn describe_step(step: &TrailStep) -> String {
    match &step.event {
        TrailEvent::Accepted {
            arrival,
            reverse_path,
            options,
            recipients,
            octets,
            reply,
        } => {
            let mut line = format!("accepted {octets} bytes from {}", reverse_path.shown());
            if !options.is_empty() {
                let _ = write!(line, " {options}");
            }
            for TrailRecipient { address, options } in recipients {
                let _ = write!(line, " to <{}>", address.shown());
                if !options.is_empty() {
                    let _ = write!(line, " {options}");
                }
            }
            let _ = write!(line, "{}; replied {reply:?}", describe_arrival(arrival));
            line
        }
        TrailEvent::Appended {
            account,
            appended:
                Appended {
                    mailbox,
                    uid_validity,
                    uid,
                    ..
                },
            parsed,
        } => {
            let how = match parsed {
                Parsed::Whole => "",
                Parsed::Partly => ", MIME structure incomplete",
                Parsed::Not => ", without MIME structure",
            };
            format!("appended to mailbox {mailbox} of account {account} as {uid_validity}.{uid}{how}")
        }
        TrailEvent::Settled(settlement) => match settlement {
            Settlement::Delivered { reply } => format!("delivered: {reply}"),
            Settlement::Deferred { next_due, why } => format!("deferred until {next_due}: {why}"),
            Settlement::Bounced { why } => format!("bounced: {why}"),
            Settlement::Held { why } => format!("held for an administrator: {why}"),
        },
        TrailEvent::Filtered { note } => format!("filtered: {note}"),
        TrailEvent::Removed { why } => format!("removed: {why}"),
    }
}

fn describe_arrival(arrival: &Arrival) -> String {
    let mut text = String::new();
    if let Some(peer) = arrival.peer {
        let _ = write!(
            text,
            " by {} from {peer} (HELO {:?})",
            arrival.protocol, arrival.helo
        );
    }
    if let Some(tls) = &arrival.tls {
        let _ = write!(text, ", {tls}");
    }
    for verdict in &arrival.verdicts {
        let _ = write!(text, ", {verdict}");
    }
    text
}

#[cfg(test)]
mod tests {
    use message::{
        address::{DomainName, EmailAddress, ReversePath},
        envelope::{MailOptions, Notify, OriginalRecipient, RecipientOptions},
        id::TenantId,
        time::Timestamp,
    };
    use store::record::spool::{Destination, Priority, RecipientNumber};

    use super::*;

    #[test]
    fn changes_of_other_messages_are_ignored() {
        let (tenant, recipient) = (TenantId::new(1), RecipientNumber::new(0));
        let (message, other) = (MessageId::from_bytes([1; 16]), MessageId::from_bytes([2; 16]));
        let held = Change::Held {
            tenant,
            message,
            recipient,
        };
        assert!(is_change_of_message(&held, message) && !is_change_of_message(&held, other));
        let deferred = Change::Deferred {
            tenant,
            message,
            recipient,
            destination: Destination::Local,
            priority: Priority::Normal,
            due: Timestamp::EPOCH,
        };
        assert!(is_change_of_message(&deferred, message) && !is_change_of_message(&deferred, other));
        let done = Change::RecipientDone {
            tenant,
            message,
            recipient,
            pending: 0,
        };
        assert!(is_change_of_message(&done, message) && !is_change_of_message(&done, other));
        assert!(is_change_of_message(
            &Change::Removed { tenant, message },
            message
        ));
        let address = EmailAddress::parse(b"a@example.org").unwrap();
        let domain = DomainName::parse(b"example.org").unwrap();
        for change in [
            Change::Tenant(tenant),
            Change::Domain(tenant, domain),
            Change::Address(tenant, address),
            Change::Tombstone(tenant),
        ] {
            assert!(!is_change_of_message(&change, message));
        }
    }

    #[test]
    fn an_accepted_message_is_described_with_its_options() {
        let recipient = |address, options| TrailRecipient {
            address: EmailAddress::parse_utf8(address).unwrap(),
            options,
        };
        let asked = RecipientOptions {
            notify: Some(Notify::Never),
            original: OriginalRecipient::parse(b"rfc822;a+2Bb@example.org").ok(),
        };
        let sender = EmailAddress::parse_utf8("j\u{fc}rgen@b\u{fc}cher.example").unwrap();
        let event = TrailEvent::Accepted {
            arrival: Box::new(Arrival::new(Timestamp::EPOCH)),
            reverse_path: ReversePath::Address(sender),
            options: Box::new(MailOptions {
                utf8: true,
                ..MailOptions::default()
            }),
            recipients: vec![
                recipient("a@example.org", asked),
                recipient("b@\u{430}pple.example", RecipientOptions::default()),
            ],
            octets: 10,
            reply: "250 Ok".to_owned(),
        };
        let step = TrailStep {
            at: Timestamp::EPOCH,
            command: None,
            headline: Default::default(),
            actor: "/listeners/mx".to_owned(),
            event,
        };
        assert_eq!(
            describe_step(&step),
            "accepted 10 bytes from <j\u{fc}rgen@b\u{fc}cher.example> SMTPUTF8 to <a@example.org> NOTIFY=NEVER \
             ORCPT=rfc822;a+2Bb@example.org to <b@xn--pple-43d.example>; replied \"250 Ok\""
        );
    }
}
