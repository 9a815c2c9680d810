//! The commands `queue hold`, `release`, `retry`, `reroute`, `bounce` and `delete`. Messages are read and changed in batches. If
//! the server crashes or the administrator interrupts a command, the finished changes stay, and running the command again changes
//! the remaining messages.
//!
//! `reroute` takes a domain and not a host, so that a queued message need not store a port, TLS settings and a password. For a
//! one-off destination, configure a route for an unused name, such as `rescue.invalid`.

use std::collections::HashSet;

use directory::Directory;
use message::{
    DomainName, ReversePath, Timestamp,
    dsn::EnhancedCode,
    id::{AccountId, TenantId},
};
use operation_schema::{Problem, Server, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    apply::Rejected,
    command::{Command, PauseDomain, Remove, Settle},
    propose::ProposeError,
    record::{
        reason::{Reason, ReasonKind},
        spool::{Pause, Priority, RecipientNumber, RecipientState, Route, SpoolMessage, SpoolRecipient},
        trail::Settlement,
    },
};
use supervision::Tasks;

use super::selection::{Filter, QueuedMessage, Selection, SelectionReader};
use crate::{
    attempt::{DueRecipient, Failure, crash_count_key, truncate_for_record},
    bounce::ResultCommandBuilder,
    time::QueueTime,
};

/// The actor that a message's delivery history names as the origin of a change by an administrator.
const TRAIL_ACTOR_PATH: &str = "/shell";

/// How many messages are read and changed concurrently.
const MESSAGES_PER_BATCH: usize = 256;

/// The maximum number of remarks (about recipients that could not be changed) that a queue command prints. Further remarks are only
/// counted.
const MAX_PRINTED_REMARKS: usize = 20;

/// The change that a queue command makes to each selected recipient.
#[derive(Clone)]
enum Action {
    Hold,
    Release,
    Retry,
    Reroute(DomainName),
    Bounce,
    Delete,
}

macro_rules! changes {
    ($($(#[$doc:meta])+ $name:ident: $spec:expr, $action:expr;)+) => {$(
        $(#[$doc])+
        #[derive(Deserialize, JsonSchema)]
        pub struct $name {
            #[serde(flatten)]
            selection: Selection,
        }

        impl Operation for $name {
            const SPEC: Spec = $spec.argument("message");
            type Answer = Changed;

            async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
                change_selected_mail(context, call, self.selection, $action).await
            }
        }
    )+};
}

const DELIVERY_IS_FINAL: &str = "a delivery cannot be undone";

changes! {
    /// Hold mail until it is released
    QueueHold: Spec::change("queue hold", "queue release"), Action::Hold;
    /// Try mail now, also if it is held
    QueueRelease: Spec::permanent("queue release", DELIVERY_IS_FINAL), Action::Release;
    /// Try mail now that waits for its next attempt
    QueueRetry: Spec::permanent("queue retry", DELIVERY_IS_FINAL), Action::Retry;
    /// Return mail to its senders now, with a report
    QueueBounce: Spec::permanent("queue bounce", "the senders are told").on(Server::Running), Action::Bounce;
    /// Delete mail; its senders are not told
    QueueDelete: Spec::permanent("queue delete", "the mail is deleted"), Action::Delete;
}

/// Send mail by way of another domain: by its route in the configuration, or to its mail servers
#[derive(Deserialize, JsonSchema)]
pub struct QueueReroute {
    /// The other domain, or the name of a mail server
    to: Arg<DomainName>,
    #[serde(flatten)]
    selection: Selection,
}

impl Operation for QueueReroute {
    const SPEC: Spec = Spec::permanent("queue reroute", DELIVERY_IS_FINAL).argument("message");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        change_selected_mail(context, call, self.selection, Action::Reroute(self.to.0)).await
    }
}

/// Whether a message is a notice that this server has written to a person, such as a recovery mail. Bounces and reports have a
/// lower priority.
fn is_server_notice(message: &SpoolMessage) -> bool {
    message.priority == Priority::High && message.login.is_none() && message.reverse_path == ReversePath::Null
}

impl Action {
    /// Whether this action applies to a recipient in its current state. Other selected recipients are skipped.
    fn applies_to_recipient(
        &self,
        context: &AdminContext,
        queued: &QueuedMessage,
        recipient: &SpoolRecipient,
    ) -> bool {
        let time = QueueTime::of(&context.clock);
        let is_scheduled = scheduled_time(queued, recipient, time).is_some();
        let waits = match recipient.state {
            RecipientState::Held { .. } => false,
            // A recipient that is due now needs no retry or release, because the queue tries it anyway.
            RecipientState::Due(due) => {
                due > time.system() || is_scheduled || queued.delaying_domain_pause(recipient).is_some()
            }
        };
        let is_held = matches!(recipient.state, RecipientState::Held { .. });

        match self {
            // A webhook event cannot be rerouted or bounced: it has no other destination, and no sender.
            Self::Reroute(_) | Self::Bounce if matches!(recipient.route, Route::Webhook(_)) => false,
            // The copy for the mail archive is a recipient too, and must not be bounced or deleted along with the other recipients.
            // Only an operator can delete the copy, after holding it.
            Self::Bounce | Self::Delete if matches!(recipient.route, Route::Archive(_)) => {
                matches!(self, Self::Delete) && is_held && context.store.tenant().is_none()
            }
            // Quarantined mail is never bounced, because its sender may be forged.
            Self::Bounce if recipient.is_quarantined() => false,
            Self::Hold => !is_held,
            Self::Release => waits || is_held,
            Self::Retry => waits && !is_scheduled,
            // Mail from the address of a connected (external) account is never rerouted, because only that account's provider may
            // send it.
            Self::Reroute(_) if directory::provider_senders::leads_to_provider(&recipient.route) => false,
            // This server's own notices, such as recovery mail, are never rerouted: whoever chooses the next server can read the
            // message, and a link in it may reset a password.
            Self::Reroute(_) if is_server_notice(&queued.message) => false,
            Self::Reroute(to) => recipient.route.remote_domain().is_some_and(|domain| domain != to),
            Self::Bounce | Self::Delete => true,
        }
    }

    /// Returns the description of the action for the audit log, and the error text for the case that no mail matches.
    fn describe(&self, mail: &str) -> (String, &'static str) {
        match self {
            Self::Hold => (
                format!("hold {mail}"),
                "nothing to hold: there is no such mail, or it is held already",
            ),
            Self::Release => (
                format!("release {mail}"),
                "nothing to release: there is no such mail, or it is due or being delivered; mail in quarantine must be chosen by its id or as such (`--why quarantined`)",
            ),
            Self::Retry => (
                format!("retry {mail} now"),
                "nothing to retry: there is no such mail, or it is due, being delivered, held or to be sent later; release held or scheduled mail instead (`queue release`)",
            ),
            Self::Reroute(to) => (
                format!("send {mail} by way of {to}"),
                "nothing to reroute: there is no such mail, or it stays on this server, goes there already, is from a connected account, or is a notice of this server",
            ),
            Self::Bounce => (
                format!("return {mail} to the sender"),
                "nothing to return: there is no such mail, or it is in quarantine",
            ),
            Self::Delete => (format!("delete {mail}"), "nothing to delete"),
        }
    }
}

/// Applies an action to the selected mail. The mail is counted in a first pass, so that the confirmation and a dry run can say how
/// much is affected.
async fn change_selected_mail(
    context: &AdminContext,
    call: &Call,
    mut selection: Selection,
    action: Action,
) -> Result<Changed, Problem> {
    if selection.selects_all_mail() {
        return Err(Problem::usage(
            "which messages? Name their ids or a filter; --older-than 0s is for all",
        ));
    }

    selection.add_caller_tenant(context).await?;
    let undo = format!("queue release{}", selection.arguments_for_undoing_hold());
    if matches!(action, Action::Release) {
        selection.exclude_quarantine();
    }

    let reader = selection.reader(context).await?;
    let mut messages = 0;
    let mut recipients = 0;
    let work = QueueChange::new(context, call, action.clone());
    let mut counting = reader.clone();
    while let Some(part) = work.read_next_batch(&mut counting).await? {
        messages += part.len();
        recipients += part.iter().map(|queued| queued.recipients.len()).sum::<usize>();
        if !call.output.progress("messages found", messages as u64, None) {
            return Err(Problem::failed("interrupted; nothing was changed"));
        }
    }

    let mail = format!(
        "{} for {}",
        format_count(messages, "message"),
        format_count(recipients, "recipient")
    );
    let (what, nothing) = action.describe(&mail);
    if messages == 0 {
        return Err(Problem::failed(nothing));
    }

    let mut change = call.change(what).with("messages", messages).touching(recipients);
    if matches!(action, Action::Hold) {
        change = change.undone_by(undo);
    }
    change.make(context, work.run(reader, messages)).await
}

/// Puts on hold the queued mail that an account has submitted. Other administrative commands call this as one of their steps.
/// Returns the number of messages. A dry run only counts them.
///
/// # Errors
/// Fails if the store cannot be read or written.
pub async fn hold_submitted(
    context: &AdminContext,
    call: &Call,
    account: AccountId,
) -> Result<usize, Problem> {
    let reader = Selection::submitted_by(account).reader(context).await?;
    let work = QueueChange::new(context, call, Action::Hold);
    let mut counting = reader.clone();
    let mut messages = 0;
    while let Some(part) = work.read_next_batch(&mut counting).await? {
        messages += part.len();
    }

    if messages > 0 && !call.is_dry_run {
        work.run(reader, messages).await?;
    }
    Ok(messages)
}

/// Deletes all recipients in the queue of one domain or webhook. Other administrative commands call this as one of their steps.
pub(crate) async fn delete_queue(
    context: &AdminContext,
    call: &Call,
    queue: DomainName,
) -> Result<Notes, Problem> {
    let reader = Filter::of_domain(queue).reader(context, None).await?;
    QueueChange::new(context, call, Action::Delete)
        .run(reader, 0)
        .await
}

/// One run of a queue command over many messages.
#[derive(Clone)]
struct QueueChange {
    context: AdminContext,
    call: Call,
    action: Action,
}

impl QueueChange {
    fn new(context: &AdminContext, call: &Call, action: Action) -> Self {
        let context = context.clone();
        let call = call.clone();
        Self {
            context,
            call,
            action,
        }
    }

    /// Reads the next batch of messages, each with the recipients to which the action applies. A batch can be empty although more
    /// batches follow. Returns `None` at the end.
    async fn read_next_batch(
        &self,
        reader: &mut SelectionReader,
    ) -> Result<Option<Vec<QueuedMessage>>, Problem> {
        let Some(mut part) = reader.read_next_batch(MESSAGES_PER_BATCH).await? else {
            return Ok(None);
        };
        let action = &self.action;
        let context = &self.context;

        // A tenant's queue also holds events for the operator's webhooks, which the tenant must not be able to suppress.
        let tenant = self.call.caller.reach.tenant();
        let may_change = |recipient: &SpoolRecipient| match &recipient.route {
            Route::Webhook(route) => tenant.is_none_or(|tenant| tenant == route.owner),
            _ => true,
        };
        part.retain_mut(|queued| {
            queued.retain_recipients(|queued, recipient| {
                may_change(recipient) && action.applies_to_recipient(context, queued, recipient)
            })
        });
        Ok(Some(part))
    }

    async fn run(self, mut reader: SelectionReader, total: usize) -> Result<Notes, Problem> {
        let mut done = 0;
        let mut notes = Vec::new();
        let mut paused = HashSet::new();
        while let Some(part) = self.read_next_batch(&mut reader).await? {
            done += part.len();
            let mut steps = Tasks::nested();
            for queued in part {
                for (_, recipient) in &queued.recipients {
                    let Some(domain) = recipient.route.remote_domain() else {
                        continue;
                    };
                    // Decide whether to end the pause of the recipient's domain (the backoff after its servers were unreachable). A
                    // retry ends the pause even for a recipient that was due only after the pause, because that recipient is due
                    // now.
                    let ends_pause = match self.action {
                        Action::Retry => queued.pauses.iter().any(|(paused, _)| paused == domain),
                        _ => queued.delaying_domain_pause(recipient).is_some(),
                    };
                    if ends_pause {
                        paused.insert((queued.tenant, domain.clone()));
                    }
                }
                steps.spawn_for_result("change", self.clone().apply_to_message(queued));
            }
            while let Some(ended) = steps.join_next().await {
                notes.extend(ended?);
            }

            let known_total = if total > 0 { Some(total as u64) } else { None };
            let is_wanted = self
                .call
                .output
                .progress("messages changed", done as u64, known_total);
            if !is_wanted && done < total {
                return Err(Problem::failed(format!(
                    "interrupted after {done} of {total} messages; repeat it for the others"
                )));
            }
        }

        if matches!(self.action, Action::Release | Action::Retry) {
            // Resume the paused domains only after all recipients are changed, so that the deliveries find all of the mail due.
            for (tenant, domain) in paused {
                end_domain_pause(&self.context, tenant, domain).await?;
            }
        }

        if notes.len() > MAX_PRINTED_REMARKS {
            let more = notes.len() - MAX_PRINTED_REMARKS;
            notes.truncate(MAX_PRINTED_REMARKS);
            notes.push(format!("and {more} more"));
        }
        Ok(Notes { notes })
    }

    /// Applies the action to the recipients of one message. Returns remarks about the recipients that could not be changed.
    async fn apply_to_message(self, queued: QueuedMessage) -> Result<Vec<String>, Problem> {
        if let (Action::Release, Ok(running)) = (&self.action, self.context.running()) {
            // Reset the count of delivery crashes that this message has caused. Otherwise the queue would put the message on hold
            // again.
            running.forgive(crash_count_key(queued.id));
            let has_crashed = queued.recipients.iter().any(|(_, recipient)| {
                matches!(&recipient.state, RecipientState::Held { why, .. } if why.kind == ReasonKind::Crashed)
            });
            if has_crashed {
                super::other_nodes::reset_crash_counts(&self.context, queued.id).await;
            }
        }

        let mut notes = Vec::new();
        for (number, recipient) in &queued.recipients {
            let Some(command) = self.build_recipient_command(&queued, *number, recipient).await? else {
                continue;
            };
            if let Command::Settle(Settle {
                settlement: Settlement::Held { why } | Settlement::Deferred { why, .. },
                ..
            }) = &command
                && matches!(self.action, Action::Bounce)
            {
                notes.push(format!(
                    "{} of {} is not returned: {why}",
                    recipient.address, queued.id
                ));

                // Mail that stays held keeps the reason for which it was held, such as the reply of the other server.
                if matches!(recipient.state, RecipientState::Held { .. }) {
                    continue;
                }
            }

            match self.context.propose_until_taken(command).await {
                Ok(()) => {}
                Err(ProposeError::Rejected(
                    Rejected::Stale(_) | Rejected::NoSuchMessage | Rejected::NoSuchRecipient,
                )) => notes.push(format!(
                    "{} of {} was tried in the meantime",
                    recipient.address, queued.id
                )),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(notes)
    }

    /// Builds the store command that applies the action to one recipient. Returns `None` if the recipient needs no change.
    async fn build_recipient_command(
        &self,
        queued: &QueuedMessage,
        number: RecipientNumber,
        recipient: &SpoolRecipient,
    ) -> Result<Option<Command>, Problem> {
        let time = QueueTime::of(&self.context.clock);
        let now = time.system();
        let why = Reason::new(
            ReasonKind::Operator,
            describe_action_for_history(&self.action, &self.call),
        );
        let scheduled = scheduled_time(queued, recipient, time);
        let next_due = scheduled.unwrap_or(now);

        let (settlement, route) = match (&self.action, &recipient.state) {
            (Action::Delete, _) => {
                return Ok(Some(Command::Remove(Remove {
                    tenant: queued.tenant,
                    message: queued.id,
                    recipients: vec![number],
                    why: why.text,
                    actor: TRAIL_ACTOR_PATH.to_owned(),
                })));
            }
            (Action::Bounce, _) => {
                return self
                    .build_bounce_command(queued, number, recipient)
                    .await
                    .map(Some);
            }
            (Action::Hold, _) => (Settlement::Held { why }, None),
            // The recipient is already due and waits only because delivery to its whole domain is paused. That pause is ended
            // separately.
            (Action::Release | Action::Retry, RecipientState::Due(due))
                if *due <= now && scheduled.is_none() =>
            {
                return Ok(None);
            }
            (Action::Release, RecipientState::Held { .. }) => (Settlement::Deferred { next_due, why }, None),
            (Action::Release | Action::Retry, _) => (Settlement::Deferred { next_due: now, why }, None),
            (Action::Reroute(to), state) => {
                let settlement = match state {
                    RecipientState::Held { why, .. } => Settlement::Held { why: why.clone() },
                    RecipientState::Due(_) => Settlement::Deferred { next_due, why },
                };
                (settlement, Some(reroute_via(&recipient.route, to)))
            }
        };

        Ok(Some(Command::Settle(Settle {
            tenant: queued.tenant,
            message: queued.id,
            recipient: number,
            attempt: recipient.attempts.saturating_add(1),
            settlement,
            route,
            actor: TRAIL_ACTOR_PATH.to_owned(),
            accept: None,
        })))
    }

    async fn build_bounce_command(
        &self,
        queued: &QueuedMessage,
        number: RecipientNumber,
        recipient: &SpoolRecipient,
    ) -> Result<Command, Problem> {
        let mut text = "the administrator of this server has returned the message".to_owned();
        if let Some(words) = &self.call.reason {
            text += &format!(": {words}");
        }
        let failure = Failure::explained(ReasonKind::Operator, EnhancedCode::new(5, 0, 0), text);

        let builder = ResultCommandBuilder {
            node: &self.context,
            directory: self.context.service::<Directory>()?,
            config: &self.context.config(),
            tenant: queued.tenant,
            actor: TRAIL_ACTOR_PATH,
        };
        let due = DueRecipient {
            message: queued.id,
            number,
        };
        let attempt = recipient.attempts.saturating_add(1);
        Ok(Command::Settle(
            builder.build_failure_command(due, attempt, &failure).await,
        ))
    }
}

/// The send time that the sender has chosen (FUTURERELEASE, RFC 4865), if the recipient is still waiting for that time.
fn scheduled_time(queued: &QueuedMessage, recipient: &SpoolRecipient, time: QueueTime) -> Option<Timestamp> {
    let hold = queued.message.options.hold?;
    let wanted = hold.due(queued.message.arrived);
    let was_released =
        matches!(recipient.state, RecipientState::Due(due) if due != wanted) && !recipient.awaits_release();
    if wanted > time.for_hold(hold, queued.message.arrived) && !was_released {
        Some(wanted)
    } else {
        None
    }
}

fn reroute_via(route: &Route, to: &DomainName) -> Route {
    match route {
        Route::Forward { return_path, .. } => Route::Forward {
            domain: to.clone(),
            return_path: return_path.clone(),
        },
        Route::Webhook(_) => route.clone(),
        Route::Archive(copy) => {
            let mut copy = copy.clone();
            copy.domain.clone_from(to);
            Route::Archive(copy)
        }
        Route::Remote(_)
        | Route::Local(_)
        | Route::Discard
        | Route::Tenant(_)
        | Route::List
        | Route::Members { .. } => Route::Remote(to.clone()),
    }
}

/// Resumes delivery to a paused domain. The pause record is not deleted, but replaced by an expired pause with zero failures, which
/// tells the next delivery that an administrator wants a retry. That delivery then also ends the pause of the receiving site (the
/// provider's mail servers, which many domains may share). Only a delivery knows the site, and it runs on the node that has the
/// site's pause in memory.
pub(super) async fn end_domain_pause(
    context: &AdminContext,
    tenant: TenantId,
    domain: DomainName,
) -> Result<(), Problem> {
    let now = context.clock.timestamp();
    let command = PauseDomain {
        tenant,
        domain,
        pause: Some(Pause {
            since: now,
            until: now,
            why: Reason::new(ReasonKind::Operator, "an administrator wants an attempt now"),
            failures: 0,
        }),
    };
    Ok(context.propose_until_taken(Command::PauseDomain(command)).await?)
}

pub(crate) fn format_count(count: usize, one: &str) -> String {
    match count {
        1 => format!("1 {one}"),
        count => format!("{count} {one}s"),
    }
}

/// The text that a message's trail (delivery history) shows for an administrator's action, cut to the length that a record can
/// hold.
fn describe_action_for_history(action: &Action, call: &Call) -> String {
    let done = match action {
        Action::Hold => "held",
        Action::Release => "released",
        Action::Retry => "retried",
        Action::Reroute(to) => &format!("sent by way of {to}"),
        Action::Bounce => "returned",
        Action::Delete => "deleted",
    };
    let mut text = format!("{done} by {}", call.caller.name);
    if let Some(reason) = &call.reason {
        text += &format!(": {reason}");
    }
    truncate_for_record(text)
}
