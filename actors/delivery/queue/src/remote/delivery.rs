//! Deliveries: tasks of the queue of a domain that send its messages, each to all its recipients of the domain at once.
//!
//! [`Delivery::run`] reads each `mail`, sends it (`transaction` for SMTP and LMTP, `maildir`, `webhook`, `provider`), and has the
//! results stored (`record`). `signing` makes what depends on the next server: signatures and the ARC seal.
//! `authorship` and `new_author` replace From of forwarded mail that would be refused for its author.
//! When no server can be reached, `pause` defers the whole domain. `detours` tries another server, or the fallback route.
//!
//! They are not actors, because nobody sends them messages. A panic is still reported like the crash of an actor, and
//! counted for its message.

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

use self::{mail::DueMail, record::Proposed};
use super::{
    Msg,
    lanes::{Connecting, Lane},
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

/// A message on which deliveries have crashed so often is held for an administrator.
const MAX_CRASHES: u32 = 2;

/// Messages that were read longer ago are read again before they are sent, as an administrator may have changed them.
const REREAD_AFTER: Duration = Duration::from_secs(1);

/// How long a shutdown waits for the response to a webhook. Events may arrive twice, so the next process repeats the request.
const WEBHOOK_GRACE: Duration = Duration::from_secs(1);

/// Delivers messages to one domain, one after the other.
pub(super) struct Delivery {
    pub(super) node: Node,
    pub(super) directory: Directory,
    pub(super) pool: ConnectionPool,
    pub(super) config: Arc<Config>,
    pub(super) tenant: TenantId,
    pub(super) domain: DomainName,
    pub(super) lane: Lane,
    /// Keeps the next delivery of the lane from starting until this one has a connection.
    pub(super) connecting: Connecting,
    /// The path of the queue.
    pub(super) actor: Arc<str>,
    /// Why no connection is made now. Only recipients that have waited for too long are settled.
    pub(super) pause: Option<Pause>,
    /// Those of its messages that have caused crashes.
    pub(super) crashes: HashMap<MessageId, Crashes>,
    /// Whether the queue is shutting down.
    pub(super) is_draining: watch::Receiver<bool>,
    /// Gets the settings of each reload.
    pub(super) newest_config: watch::Receiver<Arc<Config>>,
}

/// How a delivery has ended.
#[derive(Default)]
pub struct DeliverySummary {
    /// The lane from which the delivery has taken its messages.
    pub(super) lane: Lane,
    /// Messages that were not tried, because they belong in [`Lane::Forwarded`].
    pub(super) forwarded: Vec<MessageId>,
    /// Whether there was a connection.
    pub(super) has_connected: bool,
    /// Messages that were not tried, or have more recipients.
    pub(super) again: Vec<MessageId>,
    /// Whether no server can be reached, so that the domain is paused now.
    pub(super) is_paused: bool,
    /// Whether it has stopped waiting for a connection: too many queues wait for the same servers, or the queue is shutting down.
    pub(super) is_crowded: bool,
    /// Whether messages are still due, and must not be tried again at once.
    pub(super) is_unsettled: bool,
    /// The message on which it has crashed, and the text of the panic.
    pub(super) crash: Option<(MessageId, String)>,
}

impl DeliverySummary {
    /// The end of a delivery that has failed outside an attempt. Each message is read, and the first may be the cause.
    pub(super) fn crashed(lane: Lane, messages: &[MessageId], panic_text: String) -> Self {
        Self {
            lane,
            crash: messages.first().map(|first| (*first, panic_text)),
            again: messages.iter().skip(1).copied().collect(),
            ..Self::default()
        }
    }
}

/// The state of a delivery between its messages.
struct Progress {
    permit: SendPermit,
    lease: Option<Lease>,
    /// The last pause of the domain, until a server is reached.
    pause: Option<Pause>,
    summary: DeliverySummary,
    servers: MailServers,
    /// Whether a server of the domain has refused the address of this one.
    was_blocked: bool,
    /// Whether a second server has failed, too. Further messages do not wait for it.
    has_other_server_failed: bool,
    /// When the current message is tried again, if a pause holds it back and not its whole domain.
    held_until: Option<Timestamp>,
    /// The limits of sites for which the domain or some of its messages now wait, by their names.
    awaited: HashMap<String, AwaitedLimit>,
}

/// What an attempt for a message has led to.
enum AttemptEnd {
    /// A connection was leased. That may have taken long, so the message is tried anew.
    Connected,
    /// The servers refuse the address of this one, so the message is tried anew on the fallback route, or over the other IP version.
    Diverted,
    /// Nothing can be sent now.
    Stopped,
    /// The results are being recorded.
    Proposed(Vec<Proposed>),
}

/// What happened to a recipient; `None` if it is left as it is, and no attempt is counted.
type Outcome = Option<Result<Settlement, Failure>>;

impl Delivery {
    /// Tries the messages in turn. Their results are stored meanwhile, and awaited at the end.
    pub(super) async fn run(
        &self,
        messages: Vec<MessageId>,
        queue: &Address<Msg>,
    ) -> Result<DeliverySummary, ActorError> {
        // A queue that has died may have sent some of them.
        self.pool.uncommitted().wait_for(&messages).await;

        let needs_servers =
            self.pause.is_none() && webhook_of(&self.domain).is_none() && !is_provider_queue(&self.domain);
        let servers = if needs_servers {
            self.pool.mail_servers(&self.config, &self.domain).await
        } else {
            Ok(Vec::new())
        };

        let count = messages.len();
        let permit = self.node.send_permit().await;
        let (mut mails, pause) = self.read(messages).await?;
        let mut read_at = Instant::now();
        // Some may be unreadable.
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

        let mut progress = Progress {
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
            let has_begun = progress
                .lease
                .as_ref()
                .is_some_and(|lease| lease.connection.has_begun);
            let is_fresh = read_at.elapsed() < REREAD_AFTER;
            if !is_fresh && !has_begun {
                mails.push_front(mail);
                let rest = mails.iter().map(|mail| mail.id).collect();
                (mails, _) = self.read(rest).await?;
                read_at = Instant::now();
                continue;
            }

            // The envelope of the next message is pipelined, unless that message is large, may have changed, or may have to be held.
            let next = mails.front().filter(|next| is_fresh && self.may_pipeline(next));
            let attempted = catching(pin!(self.attempt(&mail, next, &mut progress))).await;
            match attempted {
                Ok(AttemptEnd::Proposed(proposed)) => tried.push((mail, proposed)),
                Ok(AttemptEnd::Connected) => {
                    if !mem::replace(&mut progress.summary.has_connected, true) {
                        self.connecting.set(false);
                        // The queue is there as long as its tasks.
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
                    // Its connection may have sent a part of the message.
                    progress.lease = None;
                    progress.summary.crash = Some((mail.id, error));
                    break;
                }
            }

            if progress.summary.is_paused || progress.lease.as_ref().is_some_and(Lease::must_give_way) {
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

    /// Ends a delivery: returns its connection to the pool, waits until the store has the results of the `tried` messages, and
    /// registers the queue with the site limits for which its mail now waits.
    async fn finish(
        &self,
        progress: Progress,
        untried: VecDeque<DueMail>,
        tried: Vec<(DueMail, Vec<Proposed>)>,
    ) -> DeliverySummary {
        let Progress {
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
            self.confirm_all(&mail, proposed, &mut summary).await;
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

    /// Tries to deliver a message. The envelope of `next` may be pipelined behind it.
    async fn attempt(&self, mail: &DueMail, next: Option<&DueMail>, progress: &mut Progress) -> AttemptEnd {
        let started = Instant::now();
        let crashes = self.crashes.get(&mail.id);
        let is_for_archive =
            matches!(mail.recipients.first(), Some((_, first)) if matches!(first.route, Route::Archive(_)));

        let outcomes = if let Some(crashes) = crashes.filter(|it| it.count >= MAX_CRASHES) {
            mail.for_all(Ok(crashes.hold()))
        } else if let Some(holds) = self.hold_junk(mail) {
            holds
        } else if let Some(id) = webhook_of(&self.domain) {
            if !progress.permit.confirm().await || *self.is_draining.borrow() {
                return AttemptEnd::Stopped;
            }
            tokio::select! {
                outcomes = Box::pin(self.call_webhook(id, mail)) => outcomes,
                () = self.wait_past_shutdown(WEBHOOK_GRACE) => return AttemptEnd::Stopped,
            }
        } else if !is_for_archive
            && let Some(hold) =
                scheduled::hold_if_stopped(&self.node, &self.directory, self.attempted_mail(mail)).await
        {
            mail.for_all(hold)
        } else if let Some(pause) = &self.pause {
            self.settle_late(mail, &pause.why)
        } else if is_provider_queue(&self.domain) {
            return Box::pin(self.send_through_provider(mail, &mut progress.permit)).await;
        } else {
            if let Some((_, recipient)) = mail.recipients.first()
                && crashes.is_none()
                && late_bounce::has_bounce_envelope(&mail.message)
            {
                // The bounce of forwarded mail, on its way back to the sender.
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
                Ok(NextHop::Server(target)) => match self.deliver(mail, next, &target, progress).await {
                    Ok(outcomes) => outcomes,
                    Err(attempted) => return attempted,
                },
                Ok(NextHop::Maildir(_)) if !progress.permit.confirm().await => return AttemptEnd::Stopped,
                Ok(NextHop::Maildir(template)) => Box::pin(self.write_maildirs(mail, template)).await,
                Ok(NextHop::Discard) => mail.for_all(Ok(discarded_by_route())),
                Err(error) => Box::pin(self.handle_unreachable(mail, error, progress)).await,
            }
        };

        let lease = progress.lease.as_ref();
        let lacks_dsn = lease.is_some_and(|lease| !lease.connection.extensions().dsn);
        let proposed = self
            .record(mail, outcomes, lacks_dsn, progress.held_until.take())
            .await;
        QUEUE_ATTEMPTS_TIME.took(started.elapsed());
        AttemptEnd::Proposed(proposed)
    }

    /// Ends so long after the queue has begun to shut down.
    async fn wait_past_shutdown(&self, time: Duration) {
        drop(self.is_draining.clone().wait_for(|is| *is).await);
        sleep(time).await;
    }

    fn next_hop(&self, mail: &DueMail, progress: &Progress) -> Result<NextHop, Unreachable> {
        let directory = self.directory.snapshot();
        let tenant = directory.tenants().get(&self.tenant);
        let facts = RouteFacts {
            domain: &self.domain,
            sender: &mail.route_sender,
            tenant: tenant.map_or("", |tenant| &tenant.name),
            message: mail.id,
            signatures: &mail.message.signatures,
        };

        let route = routing::choose(&self.config, facts, &progress.servers)?;
        let hop = self.pool.next_hop(&self.config, route, facts)?;
        if !mail.may_use_fallback {
            return Ok(hop);
        }
        self.pool.avoid_block(
            hop,
            &self.config,
            route,
            facts,
            &progress.servers,
            progress.was_blocked,
        )
    }
}
