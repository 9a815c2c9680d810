//! A delivery is a task of a remote domain's queue. It sends a batch of messages, each message to all its recipients in the domain
//! at once.
//!
//! [`Delivery::run`] reads each message (`mail`), sends it (`transaction` for SMTP and LMTP, `maildir`, `webhook`, `provider`),
//! interprets the replies (`outcomes`), and stores the results (`record`). `signing` creates the DKIM signatures and the ARC seal,
//! which depend on the next server. `authorship` and `new_author` replace the From field of forwarded mail that would be refused
//! because of its author. When no server can be reached, `pause` defers the whole domain. `detours` tries another server, or the
//! fallback route.
//!
//! Deliveries are not actors, because nobody sends them messages. A panic is still reported like the crash of an actor, and is
//! counted against the mail that caused it.

mod authentication;
mod authorship;
mod detours;
mod mail;
mod maildir;
mod new_author;
mod outcomes;
mod pause;
mod provider;
mod record;
mod signing;
mod transaction;
mod webhook;

use std::{
    collections::{HashMap, VecDeque},
    mem,
    pin::pin,
    sync::Arc,
    time::Duration,
};

use config::Config;
use directory::{Directory, provider_senders::is_provider_queue};
use message::{
    DomainName,
    id::{MessageId, TenantId},
    time::Timestamp,
};
use runtime::node::{Node, SendPermit};
use store::record::{
    spool::{Pause, Route},
    trail::Settlement,
    webhook::webhook_of,
};
use supervision::{ActorError, Address, catching};
use telemetry::QUEUE_ATTEMPTS_TIME;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use self::{mail::DueMail, record::SubmittedResult};
use super::{
    Msg,
    lanes::{ConnectingFlag, Lane},
    pool::{ConnectionPool, Lease},
    routing::{self, MailServers},
    target::{NextHop, RouteFacts, Unreachable},
    traffic::AwaitedLimit,
};
use crate::{
    attempt::{Crashes, Failure, discarded_by_route},
    late_bounce,
    scheduled::{self, AttemptedMail},
};

/// After this many crashed deliveries, a message is held for an administrator.
const MAX_CRASHES: u32 = 2;

/// Messages that were read from the store longer ago than this are read again before sending, because an administrator may have
/// changed them.
const REREAD_AFTER: Duration = Duration::from_secs(1);

/// How long a shutdown waits for the response to a webhook request. Webhook events may arrive twice, so the next process simply
/// repeats the request.
const WEBHOOK_SHUTDOWN_GRACE: Duration = Duration::from_secs(1);

/// A task that delivers a batch of messages to one domain, one after the other.
pub(super) struct Delivery {
    pub(super) node: Node,
    pub(super) directory: Directory,
    pub(super) pool: ConnectionPool,
    pub(super) config: Arc<Config>,
    pub(super) tenant: TenantId,
    pub(super) domain: DomainName,
    pub(super) lane: Lane,
    /// Keeps the next delivery for the same kind of mail (submitted or forwarded) from starting until this delivery has a
    /// connection.
    pub(super) connecting: ConnectingFlag,
    /// The supervision path of the domain's queue, which is recorded in the trails (delivery histories) of messages.
    pub(super) actor: Arc<str>,
    /// The domain's current pause, if any. During a pause no connection is made, and a result is recorded only for recipients that
    /// need a delay notice or a bounce.
    pub(super) pause: Option<Pause>,
    /// The crash counts of those messages in the batch that have crashed a delivery before.
    pub(super) crashes: HashMap<MessageId, Crashes>,
    /// Whether the queue is shutting down.
    pub(super) is_draining: watch::Receiver<bool>,
    /// Receives the new settings after each reload of the configuration.
    pub(super) newest_config: watch::Receiver<Arc<Config>>,
}

/// The result of a delivery task, which tells the queue what to do with the task's messages.
#[derive(Default)]
pub struct DeliverySummary {
    /// The waiting list (submitted or forwarded mail) from which the delivery has taken its messages.
    pub(super) lane: Lane,
    /// Messages that were not tried, because they turned out to belong in the separate waiting list for forwarded mail
    /// ([`Lane::Forwarded`]).
    pub(super) forwarded: Vec<MessageId>,
    /// Whether the delivery has obtained a connection to a server.
    pub(super) has_connected: bool,
    /// Messages that need another delivery, because they were not tried or have further recipients.
    pub(super) again: Vec<MessageId>,
    /// Whether the delivery has paused the domain because no server could be reached.
    pub(super) is_paused: bool,
    /// Whether the delivery gave up waiting for a connection, because too many queues wait for the same servers or the queue is
    /// shutting down.
    pub(super) is_crowded: bool,
    /// Whether some messages are still due without a recorded result. Those must be retried only after a delay.
    pub(super) is_unsettled: bool,
    /// The message on which the delivery crashed, and the text of the panic.
    pub(super) crash: Option<(MessageId, String)>,
}

impl DeliverySummary {
    /// The result of a delivery task that crashed outside an attempt, for example while it read its messages. The crash is blamed
    /// on the first message, and the others are tried again.
    pub(super) fn crashed(lane: Lane, messages: &[MessageId], panic_text: String) -> Self {
        Self {
            lane,
            crash: messages.first().map(|first| (*first, panic_text)),
            again: messages.iter().skip(1).copied().collect(),
            ..Self::default()
        }
    }
}

/// The mutable state that a delivery carries from one message to the next.
struct DeliveryProgress {
    permit: SendPermit,
    lease: Option<Lease>,
    /// The domain's most recent pause, which is cleared once a server has been reached.
    pause: Option<Pause>,
    summary: DeliverySummary,
    servers: MailServers,
    /// Whether a server of the domain has blocked our IP address during this delivery.
    was_blocked: bool,
    /// Whether a second server of the domain has failed too. Later messages then do not wait for a second server.
    has_other_server_failed: bool,
    /// The retry time of the current message, if sending to the recipient's provider is paused only for this kind of mail (such as
    /// forwarded mail), and not for the whole domain.
    held_until: Option<Timestamp>,
    /// The pauses in sending to a provider's mail servers that now hold back the domain or some of its messages, by the store key
    /// of the pause. The queue is woken if such a pause ends early.
    awaited: HashMap<String, AwaitedLimit>,
}

/// How the attempt to send one message has ended.
enum AttemptEnd {
    /// A connection was taken from the pool, but nothing was sent. Connecting may have taken long, so the attempt starts over with
    /// fresh data.
    Connected,
    /// The servers refuse our IP address, so the attempt starts over on the fallback route or over the other IP version.
    Diverted,
    /// Nothing can be sent now, so the delivery ends and leaves its remaining messages to the queue.
    Stopped,
    /// The attempt is finished, and these results have been submitted to the store.
    Proposed(Vec<SubmittedResult>),
}

/// The result of an attempt for one recipient. With `None` the recipient stays unchanged, and no attempt is counted.
type Outcome = Option<Result<Settlement, Failure>>;

impl Delivery {
    /// Delivers a batch of messages.
    ///
    /// 1. Reads the messages, and hands forwarded mail back to the queue if this delivery is in the main lane.
    /// 2. Tries the messages in turn, reusing one connection as long as possible. The store commits each result while the next
    ///    message is sent.
    /// 3. Returns the connection to the pool, and waits until all results are committed.
    pub(super) async fn run(
        &self,
        messages: Vec<MessageId>,
        queue: &Address<Msg>,
    ) -> Result<DeliverySummary, ActorError> {
        // An earlier run of this queue may have sent some of the messages before it died. Wait for those results, or the messages
        // would be sent twice.
        self.pool.uncommitted_results().wait_for(&messages).await;

        let needs_servers =
            self.pause.is_none() && webhook_of(&self.domain).is_none() && !is_provider_queue(&self.domain);
        let servers = if needs_servers {
            self.pool
                .look_up_primary_mx_hosts(&self.config, &self.domain)
                .await
        } else {
            Ok(Vec::new())
        };

        let count = messages.len();
        let permit = self.node.send_permit().await;
        let (mut mails, pause) = self.read_due_messages(messages).await?;
        let mut read_at = Instant::now();
        // If the read has returned fewer messages than were asked for, the missing ones may have been unreadable, so the queue must
        // look at them again later.
        let is_unsettled = mails.len() < count;

        let mut forwarded = Vec::new();
        if needs_servers && self.lane == Lane::Main {
            for mail in &mails {
                if mail.is_caused_by_stranger {
                    forwarded.push(mail.id);
                }
            }
            mails.retain(|mail| !mail.is_caused_by_stranger);
        }

        let mut progress = DeliveryProgress {
            permit,
            lease: None,
            pause,
            servers,
            was_blocked: false,
            has_other_server_failed: false,
            held_until: None,
            awaited: HashMap::new(),
            summary: DeliverySummary {
                lane: self.lane,
                forwarded,
                is_unsettled,
                ..DeliverySummary::default()
            },
        };

        let mut tried = Vec::new();
        while let Some(mail) = mails.pop_front() {
            // Read the messages from the store again if the last read is too long ago, unless the envelope of this message has been
            // sent already.
            let has_begun = progress
                .lease
                .as_ref()
                .is_some_and(|lease| lease.connection.has_begun);
            let is_fresh = read_at.elapsed() < REREAD_AFTER;
            if !is_fresh && !has_begun {
                mails.push_front(mail);
                let rest = mails.iter().map(|mail| mail.id).collect();
                (mails, _) = self.read_due_messages(rest).await?;
                read_at = Instant::now();
                continue;
            }

            // Pipeline the next envelope only if the next message was read recently, because it may have changed since.
            let next = mails.front().filter(|next| is_fresh && self.may_pipeline(next));
            let attempted = catching(pin!(self.attempt_message(&mail, next, &mut progress))).await;
            match attempted {
                Ok(AttemptEnd::Proposed(proposed)) => tried.push((mail, proposed)),
                Ok(AttemptEnd::Connected) => {
                    if !mem::replace(&mut progress.summary.has_connected, true) {
                        self.connecting.set(false);
                        // The cast cannot fail: this task is cancelled when the queue actor stops.
                        let _ = queue.cast(Msg::Connected);
                    }
                    mails.push_front(mail);
                    continue;
                }
                Ok(AttemptEnd::Diverted) => mails.push_front(mail),
                Ok(AttemptEnd::Stopped) => {
                    mails.push_front(mail);
                    break;
                }
                Err(error) => {
                    // Drop the connection, because it may be in the middle of the message that caused the panic.
                    progress.lease = None;
                    progress.summary.crash = Some((mail.id, error));
                    break;
                }
            }

            if progress.summary.is_paused
                || progress
                    .lease
                    .as_ref()
                    .is_some_and(Lease::must_yield_to_submitted_mail)
            {
                break;
            }
        }

        Ok(self.finish(progress, mails, tried).await)
    }

    /// Whether the envelope of a message may be pipelined behind the previous message (RFC 2920). That is ruled out for a message
    /// whose text was too large to read ahead, and for a message that may have to be held.
    fn may_pipeline(&self, next: &DueMail) -> bool {
        next.text.get().is_some()
            && !self.crashes.contains_key(&next.id)
            && self.hold_junk(next).is_none()
            && next.message.options.hold.is_none()
    }

    /// Ends a delivery: returns its connection to the pool, waits until the store has the results of the `tried` messages, and asks
    /// for the queue to be woken if a receiving site's pause that holds its mail back ends early.
    async fn finish(
        &self,
        progress: DeliveryProgress,
        untried: VecDeque<DueMail>,
        tried: Vec<(DueMail, Vec<SubmittedResult>)>,
    ) -> DeliverySummary {
        let DeliveryProgress {
            lease,
            mut summary,
            permit,
            awaited,
            ..
        } = progress;
        summary.again = untried.into_iter().map(|mail| mail.id).collect();
        if let Some(lease) = lease {
            lease.end().await;
        }

        for (mail, proposed) in tried {
            self.wait_for_all_commits(&mail, proposed, &mut summary).await;
        }
        for limit in awaited.into_values() {
            Box::pin(self.pool.add_waiter(self.tenant, &self.domain, limit)).await;
        }

        drop(permit);
        summary
    }

    fn attempted_mail<'m>(&self, mail: &'m DueMail) -> AttemptedMail<'m> {
        AttemptedMail {
            tenant: self.tenant,
            id: mail.id,
            message: &mail.message,
            recipients: mail.recipients.iter().map(|(number, _)| *number).collect(),
        }
    }

    /// Tries to deliver one message, and submits the results to the store. The envelope of `next` may be pipelined behind the
    /// message.
    ///
    /// The first case that applies decides: a hold (for crashes or forwarded junk), a webhook, stopped scheduled mail, a paused
    /// domain, a connected (external) account's provider, and otherwise the message's route.
    async fn attempt_message(
        &self,
        mail: &DueMail,
        next: Option<&DueMail>,
        progress: &mut DeliveryProgress,
    ) -> AttemptEnd {
        let started = Instant::now();
        let crashes = self.crashes.get(&mail.id);
        let is_for_archive =
            matches!(mail.recipients.first(), Some((_, first)) if matches!(first.route, Route::Archive(_)));

        let outcomes = if let Some(crashes) = crashes.filter(|it| it.count >= MAX_CRASHES) {
            mail.same_outcome_for_all(Ok(crashes.build_hold_result()))
        } else if let Some(holds) = self.hold_junk(mail) {
            holds
        } else if let Some(id) = webhook_of(&self.domain) {
            if !progress.permit.confirm().await || *self.is_draining.borrow() {
                return AttemptEnd::Stopped;
            }
            tokio::select! {
                outcomes = Box::pin(self.call_webhook(id, mail)) => outcomes,
                () = self.wait_past_shutdown(WEBHOOK_SHUTDOWN_GRACE) => return AttemptEnd::Stopped,
            }
        } else if !is_for_archive
            && let Some(hold) =
                scheduled::hold_if_stopped(&self.node, &self.directory, self.attempted_mail(mail)).await
        {
            mail.same_outcome_for_all(hold)
        } else if let Some(pause) = &self.pause {
            self.outcomes_during_pause(mail, &pause.why)
        } else if is_provider_queue(&self.domain) {
            return Box::pin(self.send_through_provider(mail, &mut progress.permit)).await;
        } else {
            if let Some((_, recipient)) = mail.recipients.first()
                && crashes.is_none()
                && late_bounce::has_bounce_envelope(&mail.message)
            {
                // This may be the bounce of forwarded mail, on its way back to the sender. Record the failures that it proves.
                Box::pin(late_bounce::record_failures(
                    &self.node,
                    self.tenant,
                    mail.id,
                    &mail.message,
                    recipient,
                    &mail.blob,
                ))
                .await;
            }

            match self.next_hop(mail, progress) {
                Ok(NextHop::Server(target)) => {
                    match self.send_or_connect(mail, next, &target, progress).await {
                        Ok(outcomes) => outcomes,
                        Err(attempted) => return attempted,
                    }
                }
                Ok(NextHop::Maildir(_)) if !progress.permit.confirm().await => return AttemptEnd::Stopped,
                Ok(NextHop::Maildir(template)) => Box::pin(self.write_maildirs(mail, template)).await,
                Ok(NextHop::Discard) => mail.same_outcome_for_all(Ok(discarded_by_route())),
                Err(error) => Box::pin(self.handle_unreachable(mail, error, progress)).await,
            }
        };

        let lease = progress.lease.as_ref();
        let lacks_dsn = lease.is_some_and(|lease| !lease.connection.extensions().dsn);
        let proposed = self
            .submit_outcomes(mail, outcomes, lacks_dsn, progress.held_until.take())
            .await;
        QUEUE_ATTEMPTS_TIME.took(started.elapsed());
        AttemptEnd::Proposed(proposed)
    }

    /// Waits until the duration `time` has passed since the queue began to shut down.
    async fn wait_past_shutdown(&self, time: Duration) {
        drop(self.is_draining.clone().wait_for(|is| *is).await);
        sleep(time).await;
    }

    fn next_hop(&self, mail: &DueMail, progress: &DeliveryProgress) -> Result<NextHop, Unreachable> {
        let directory = self.directory.snapshot();
        let tenant = directory.tenants().get(&self.tenant);
        let facts = RouteFacts {
            domain: &self.domain,
            sender: &mail.route_sender,
            tenant: tenant.map_or("", |tenant| &tenant.name),
            message: mail.id,
            signatures: &mail.message.signatures,
        };

        let route = routing::choose_configured_route(&self.config, facts, &progress.servers)?;
        let hop = self.pool.next_hop(&self.config, route, facts)?;
        if !mail.may_use_fallback {
            return Ok(hop);
        }
        self.pool.use_fallback_if_blocked(
            hop,
            &self.config,
            route,
            facts,
            &progress.servers,
            progress.was_blocked,
        )
    }
}
