//! Explains why a recipient in the queue has not been delivered yet, from its records and the state of the queue.

mod refusals;

use std::{
    collections::{HashMap, hash_map::Entry},
    fmt,
};

use ::directory::snapshot_so_far;
use config::{Config, RouteKind};
use message::{DomainName, id::MessageId, time::Timestamp};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    read::{ReadError, directory},
    record::{
        marks::HoldMark,
        reason::{Reason, ReasonKind},
        spool::{Pause, RecipientNumber, RecipientState, Route, SpoolMessage, SpoolRecipient},
    },
};

use super::{other_nodes::ask_local_queue_state, queue_state::QueueState, selection::QueuedMessage};
use crate::{forwarded::is_forwarded, schedule::is_scheduled_by_sender, time::QueueTime};

/// The input for explaining why one recipient is still in the queue.
#[derive(Clone, Copy, Debug)]
struct PendingRecipient<'p> {
    id: MessageId,
    message: &'p SpoolMessage,
    recipient: &'p SpoolRecipient,
    is_account_deleted: bool,
    is_forwarded: bool,
    queue: &'p QueueState,
    /// The pause (backoff) of all delivery to the recipient's domain, if the recipient waits for the end of that pause.
    pause: Option<&'p Pause>,
    config: &'p Config,
    now: Timestamp,
}

/// The explanation of why a queued recipient waits, with advice for the administrator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct WaitExplanation {
    /// A sentence that says why the recipient waits.
    pub(super) reason: String,
    /// When the current wait began.
    pub(super) since: Timestamp,
    /// The time of the next attempt, or `None` if that depends on an administrator.
    pub(super) next: Option<Timestamp>,
    /// When the message will bounce, or be deleted from quarantine, if it is still queued by then.
    pub(super) expires: Option<Timestamp>,
    /// The name of the setting that governs the wait, if there is such a setting.
    pub(super) setting: Option<&'static str>,
    /// What an administrator can do about the wait, usually with the command to run.
    pub(super) advice: String,
}

/// Explains for each pending recipient of a message why it waits, in the order of `queued.recipients`.
pub(super) async fn explain_pending_recipients(
    context: &AdminContext,
    queued: &QueuedMessage,
) -> Result<Vec<WaitExplanation>, Problem> {
    let tenant = queued.tenant;
    let recipients = queued.recipients.clone();
    let read = context.read(move |store| {
        let view = store.snapshot();
        let mut deleted = Vec::new();
        for (number, recipient) in recipients {
            if let Route::Local(id) = recipient.route
                && directory::account(&view, tenant, id)?.is_none()
            {
                deleted.push(number);
            }
        }
        Ok::<_, ReadError>((directory::tenant(&view, tenant)?, deleted))
    });
    let (record, deleted) = read.await?;

    let forwarded = forwarded_recipients(context, queued).await?;
    let name = record.map_or_else(|| tenant.get().to_string(), |record| record.name);
    let branch = format!("/tenants/{name}");

    let mut queues = HashMap::new();
    let mut explained = Vec::new();
    for (number, recipient) in &queued.recipients {
        let domain = recipient.route.remote_domain();
        let queue = match queues.entry(domain) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(match (context.running(), domain) {
                (Err(_), _) => QueueState::not_running(),
                (Ok(running), None) => ask_local_queue_state(context, &running, &branch, queued.id).await,
                (Ok(running), Some(domain)) => {
                    QueueState::inspect_remote_queue(&running, &branch, queued.id, domain).await
                }
            }),
        };
        explained.push(explain_wait(&PendingRecipient {
            id: queued.id,
            message: &queued.message,
            recipient,
            is_account_deleted: deleted.contains(number),
            is_forwarded: forwarded.contains(number),
            queue,
            pause: queued.delaying_domain_pause(recipient),
            config: &context.config(),
            now: now_for_due_check(&queued.message, recipient, QueueTime::of(&context.clock)),
        }));
    }
    Ok(explained)
}

/// Returns the time to compare with this recipient's due time. This is the system time, except for scheduled mail, which must not
/// leave early when the system clock jumps.
fn now_for_due_check(message: &SpoolMessage, recipient: &SpoolRecipient, time: QueueTime) -> Timestamp {
    match message.options.hold {
        Some(hold) if recipient.awaits_release() || is_scheduled_by_sender(message, recipient) => {
            time.for_hold(hold, message.arrived)
        }
        _ => time.system(),
    }
}

/// The numbers of the recipients for whom the message is forwarded mail.
async fn forwarded_recipients(
    context: &AdminContext,
    queued: &QueuedMessage,
) -> Result<Vec<RecipientNumber>, Problem> {
    // Submitted mail is never forwarded mail. Returning early saves loading the directory, which a stopped server would do again
    // for each message.
    if queued.message.login.is_some() {
        return Ok(Vec::new());
    }

    let directory = snapshot_so_far(context).await?;
    let tenant = queued.tenant;
    let id = queued.id;
    let message = queued.message.clone();
    let mut recipients = queued.recipients.clone();

    let read = context.read(move |store| {
        let view = store.snapshot();
        recipients.retain(|(_, recipient)| is_forwarded(&view, &directory, tenant, id, &message, recipient));
        Ok::<_, ReadError>(Vec::from_iter(recipients.into_iter().map(|(number, _)| number)))
    });
    read.await
}

/// Explains why one recipient is held or still waiting.
fn explain_wait(pending: &PendingRecipient<'_>) -> WaitExplanation {
    let PendingRecipient { id, recipient, .. } = *pending;
    // Webhook events and archive copies never expire and cannot be bounced.
    let is_mail = !matches!(recipient.route, Route::Webhook(_) | Route::Archive(_));
    match &recipient.state {
        RecipientState::Held { since, why } => {
            let (setting, remedy) = if pending.is_account_deleted {
                (None, "the account was deleted")
            } else {
                advice_for_reason(why, pending.is_forwarded)
            };
            let is_quarantined = recipient.is_quarantined();
            let bounce = if is_mail && !is_quarantined {
                format!("queue bounce {id} returns it, ")
            } else {
                String::new()
            };
            WaitExplanation {
                reason: match why.kind {
                    ReasonKind::Operator => why.text.clone(),
                    ReasonKind::Quarantined => format!("in quarantine: {why}"),
                    _ => format!("held for an administrator: {why}"),
                },
                since: *since,
                next: None,
                expires: is_quarantined
                    .then(|| pending.message.arrived + pending.config.inbound.quarantine_retention),
                setting,
                advice: format!(
                    "{remedy}; queue release {id} tries again, {bounce}queue delete {id} removes it"
                ),
            }
        }
        RecipientState::Due(due) => {
            let begun = pending.message.first_due();
            let due = if recipient.awaits_release() { &begun } else { due };
            WaitExplanation {
                expires: is_mail.then(|| {
                    QueueTime::certain(pending.now).expiry(pending.message, recipient, pending.config)
                }),
                ..adjust_to_queue_state(explain_wait_for_attempt(pending, *due), pending, *due)
            }
        }
    }
}

/// Explains why a recipient that is not on hold is still waiting, from what the store has recorded about that recipient.
fn explain_wait_for_attempt(pending: &PendingRecipient<'_>, due: Timestamp) -> WaitExplanation {
    let PendingRecipient {
        id, recipient, now, ..
    } = *pending;
    let arrived = pending.message.arrived;
    let last = recipient.last.as_ref();
    let wait = |reason: String, since, setting, advice: String| WaitExplanation {
        reason,
        since,
        next: Some(due.max(now)),
        expires: None,
        setting,
        advice,
    };
    let failed = |reason: &Reason, which: &dyn fmt::Display| {
        let (setting, mut remedy) = advice_for_reason(reason, pending.is_forwarded);
        if matches!(recipient.route, Route::Archive(_)) {
            remedy = "repair the archive, or name another host with queue reroute";
        }
        let exemption = tls_exemption_advice(pending, reason).unwrap_or_default();
        (
            Some(setting.unwrap_or("queue.retry")),
            format!("{remedy}; {exemption}queue retry {which} tries now"),
        )
    };

    if let Some(pause) = pending.pause {
        let domain = recipient.route.remote_domain().map_or("", DomainName::as_str);
        let (setting, advice) = failed(&pause.why, &format_args!("--domain {domain}"));
        WaitExplanation {
            next: Some(pause.until),
            ..wait(
                format!("no mail server for {domain} takes mail now: {}", pause.why),
                pause.since,
                setting,
                advice,
            )
        }
    } else if pending.is_account_deleted {
        wait(
            "the account was deleted; the message is returned or held at the next attempt".to_owned(),
            last.map_or(arrived, |last| last.at),
            None,
            format!("queue delete {id}"),
        )
    } else if due > now {
        // An administrator's hold or reroute is recorded like a failed attempt. Scheduled mail with such a record has not failed,
        // and still waits for its send time.
        match last
            .filter(|last| last.why.kind != ReasonKind::Operator || pending.message.options.hold.is_none())
        {
            None => wait(
                "its sender wants it to be sent later (HOLDFOR or HOLDUNTIL)".to_owned(),
                arrived,
                None,
                format!("none needed; queue release {id} sends it now"),
            ),
            Some(last) => {
                let (setting, advice) = failed(&last.why, &id);
                let reason = format!("attempt {} failed: {}", recipient.attempts, last.why);
                wait(reason, last.at, setting, advice)
            }
        }
    } else {
        wait(
            "due; it is tried within 30 seconds".to_owned(),
            due,
            None,
            "none needed".to_owned(),
        )
    }
}

/// The advice to configure a route that exempts a domain from DANE and MTA-STS. It is given only if TLS has failed in direct
/// delivery to that domain.
fn tls_exemption_advice(pending: &PendingRecipient<'_>, reason: &Reason) -> Option<String> {
    let PendingRecipient { config, .. } = *pending;
    let domain = pending.recipient.route.remote_domain()?;
    let route = config
        .routes
        .get(domain.as_str())
        .or_else(|| config.routes.get("*"));
    let goes_directly = route.is_none_or(|route| route.kind == RouteKind::Mx);
    if reason.kind != ReasonKind::Tls || !goes_directly || pending.message.options.require_tls {
        return None;
    }

    Some(format!(
        "if its DANE or MTA-STS is broken and the mail cannot wait, the route routes.\"{domain}\" = {{ kind = \"mx\", tls = \"encrypted\" }} exempts the domain from both; "
    ))
}

/// Adjusts an explanation to what the queue is doing right now: stopped, delivering this message, or busy with other mail.
fn adjust_to_queue_state(
    mut explanation: WaitExplanation,
    pending: &PendingRecipient<'_>,
    due: Timestamp,
) -> WaitExplanation {
    let PendingRecipient { recipient, now, .. } = *pending;
    match pending.queue {
        QueueState::Stopped { reason, advice } => {
            explanation.reason = if due > now || pending.pause.is_some() {
                format!("{reason}; before: {}", explanation.reason)
            } else {
                reason.clone()
            };
            explanation.next = None;
            explanation.setting = None;
            explanation.advice = advice.clone();
        }
        QueueState::Delivering { actor, time } if due <= now => {
            explanation.reason = format!("being delivered by {actor}");
            explanation.since = time.map_or(due, |time| now - time);
            explanation.next = Some(now);
            explanation.setting = None;
            explanation.advice =
                format!("none needed: delivery is in progress; if it hangs, run actor restart {actor}");
        }
        QueueState::Running {
            is_busy: true,
            waiting,
        } if due <= now && pending.pause.is_none() => {
            explanation.reason = format!("all deliveries are busy, and {waiting} recipients wait");
            let limit = match recipient.route.remote_domain() {
                _ if matches!(recipient.route, Route::Webhook(_)) => return explanation,
                Some(_) => "outbound.connections",
                None => "queue.workers",
            };
            explanation.setting = Some(limit);
            explanation.advice = format!("none needed; a higher {limit} delivers more at the same time");
        }
        QueueState::Delivering { .. } | QueueState::Running { .. } => {}
    }
    explanation
}

/// Returns the name of the relevant setting, if any, and the advice for the administrator after a failed attempt. If the reason's
/// text says why the mail is held or quotes an SMTP reply, the advice is more specific than that of [`advice_for_reason_kind`].
fn advice_for_reason(reason: &Reason, is_forwarded: bool) -> (Option<&'static str>, &'static str) {
    let mark = HoldMark::read(reason);
    if mark == Some(HoldMark::UnprovenAuthor) {
        return (
            None,
            "it may be forged; if it is not, give its sender SPF or DKIM",
        );
    }
    if mark == Some(HoldMark::AwaitsModerator) {
        return (
            Some("inbound.quarantine_retention"),
            "a moderator decides, or you do with mailing-list approve or reject",
        );
    }

    let by_reply = match reason.kind {
        ReasonKind::Refused => refusals::advice_for_refusal(&reason.text, is_forwarded),
        ReasonKind::ConnectionLost => refusals::advice_for_ended_session(&reason.text, is_forwarded),
        _ => None,
    };
    by_reply.unwrap_or_else(|| advice_for_reason_kind(reason.kind))
}

/// The setting that governs a kind of failure, if there is such a setting, and what an administrator can do about the failure.
const fn advice_for_reason_kind(kind: ReasonKind) -> (Option<&'static str>, &'static str) {
    match kind {
        ReasonKind::Other => (None, "the log of the server may tell more"),
        ReasonKind::Refused => (
            None,
            "the reply says why; the postmaster of the other server can tell more",
        ),
        ReasonKind::Dns => (
            Some("outbound.dns"),
            "check the spelling of the domain, and whether the DNS servers answer",
        ),
        ReasonKind::Unreachable => (
            None,
            "none needed if the other server is down; behind an edge, see edge list; if it happens with many domains, port 25 may be blocked: use a smart host",
        ),
        ReasonKind::ConnectionLost => (
            None,
            "none needed if it happens once; else ask the postmaster of the other server",
        ),
        ReasonKind::Tls => (
            Some("outbound.tls"),
            "the other server must fix its certificate or its policy, or ca_file must name its private authority; mail is not sent without protection",
        ),
        ReasonKind::Login => (
            None,
            "check the user and the password of the route in the configuration",
        ),
        ReasonKind::Throttled => (None, refusals::PAUSE_ADVICE),
        ReasonKind::RateLimit => (
            None,
            "check whether somebody else uses the account; if not, raise its limit",
        ),
        ReasonKind::WarmUp => (
            Some("outbound.warm_up"),
            "none needed: a new source address may send more each day",
        ),
        ReasonKind::Crashed => (None, "crash list shows the cause; please report it"),
        ReasonKind::MailboxFull => (None, "the user deletes mail, or account limit gives more room"),
        ReasonKind::NoSuchAddress => (None, "the sender must correct the address"),
        ReasonKind::Disabled => (None, "account resume accepts mail again"),
        ReasonKind::LocalError => (None, "the log of the server tells more"),
        ReasonKind::Operator => (None, "audit list shows who did it"),
        ReasonKind::Suppressed => (None, "suppression delete removes the address from the list"),
        ReasonKind::Unsupported => (None, "the other server cannot take such a message"),
        ReasonKind::Loop => (
            None,
            "correct the MX records of the domain, or add it with domain add",
        ),
        ReasonKind::Quarantined => (
            Some("inbound.quarantine_retention"),
            "it may be forged or harmful",
        ),
        ReasonKind::Webhook => (Some("webhooks.retry"), "webhook attempts shows the responses"),
        ReasonKind::Rejected => (None, "change the route in the configuration"),
    }
}

#[cfg(test)]
mod tests;
