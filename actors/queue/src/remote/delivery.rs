//! Deliveries: tasks of the queue of a domain that send its messages, each to all its recipients of the domain at once.

mod webhook;

use std::{
    collections::{HashMap, VecDeque},
    fmt::Display,
    mem,
    path::PathBuf,
    pin::{Pin, pin},
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use config::Config;
use directory::Directory;
use dkim::{MessageSigner, signing_domain};
use message::{
    BodyKind, DomainName, ReversePath,
    conversion::{ConversionTarget, EncodingConverter},
    dsn::{DeliveryAction, EnhancedCode},
    id::{MessageId, TenantId},
    time::Timestamp,
};
use runtime::node::Node;
use smtp::{
    Mail,
    client::{ClientPhase, DeliveryFailure, RecipientResult},
};
use store::{
    apply::Rejected,
    blob::{BlobError, BlobRef},
    command::{Command, PauseDomain, Proposal, Settle, Spooled},
    propose::{Answer, ProposeError},
    read::{ReadError, blob, spool},
    record::{
        reason::{Reason, ReasonKind},
        spool::{
            Destination, MAX_FACT_OCTETS, Pause, RecipientNumber, RecipientState, Route, SpoolMessage,
            SpoolRecipient,
        },
        trail::Settlement,
        webhook::webhook_of,
    },
    store::Store,
    view::View,
};
use supervision::{ActorError, Address, CrashReport, catching};
use telemetry::{QUEUE_ATTEMPTS_TIME, QUEUE_PAUSED, QUEUE_WEBHOOKS_DELIVERED};
use tokio::time::{Instant, sleep};

use super::{
    Msg,
    connection::{Connection, Envelope, MessageText},
    maildir,
    pool::{ConnectionPool, Lease},
    target::{NO_ANSWER, NextHop, Target, Unreachable},
};
use crate::{
    bounce::{Cause, Failure, Reporter, awaits_notice, first_due, retry_wait},
    crash_reason,
    local_delivery::{must_wait, report_settled},
    window::DueRecipient,
};

/// Recipients of one transaction. Servers need not take more. RFC 5321 §4.5.3.1.8
const MAX_TRANSACTION: usize = 100;

/// A message on which deliveries have crashed so often is held for an administrator.
const MAX_CRASHES: u32 = 2;

/// The pause before a command is proposed again that the store did not take.
const OVERLOAD_PAUSE: Duration = Duration::from_millis(250);

/// Octets of text that are read ahead for a delivery.
const TEXT_AHEAD: u64 = 32 << 10;

/// Messages that were read longer ago are read again before they are sent, as an administrator may have changed them.
const FRESH_TIME: Duration = Duration::from_secs(1);

/// Delivers messages to one domain, one after the other.
pub(super) struct Delivery {
    pub(super) node: Node,
    pub(super) directory: Directory,
    pub(super) pool: ConnectionPool,
    pub(super) config: Arc<Config>,
    pub(super) tenant: TenantId,
    pub(super) domain: DomainName,
    /// The path of the queue.
    pub(super) actor: String,
    /// Why no connection is made now. Only recipients that have waited for too long are settled.
    pub(super) pause: Option<Pause>,
    /// The last crash on each of its messages that has caused one.
    pub(super) last_crashes: HashMap<MessageId, Arc<CrashReport>>,
}

/// A message for a delivery, and how many deliveries have crashed on it.
pub(super) type Waiting = (MessageId, u32);

/// How a delivery has ended.
#[derive(Default)]
pub(super) struct Delivered {
    /// Whether there was a connection.
    pub(super) has_connected: bool,
    /// Messages that were not tried, or have more recipients.
    pub(super) again: Vec<MessageId>,
    /// Whether no server can be reached, so that the domain is paused now.
    pub(super) is_paused: bool,
    /// Whether too many queues wait for the same servers.
    pub(super) is_crowded: bool,
    /// Whether messages are still due, and must not be tried again at once.
    pub(super) is_unsettled: bool,
    /// The message on which it has crashed, and the text of the panic.
    pub(super) crash: Option<(MessageId, String)>,
}

/// What the messages of a delivery have in common.
struct Progress {
    lease: Option<Lease>,
    /// The last pause of the domain, until a server is reached.
    pause: Option<Pause>,
    delivered: Delivered,
}

/// What an attempt for a message has led to.
enum Attempted {
    /// There is a connection for it.
    Connected,
    /// Nothing can be sent now.
    Stopped,
    /// The results are being recorded.
    Proposed(Vec<Proposed>),
}

type Proposed = (Settle, Pin<Box<dyn Future<Output = Answer> + Send>>);

/// A message with due recipients, at most [`MAX_TRANSACTION`], all with the same return path.
struct DueMail {
    id: MessageId,
    crashes: u32,
    message: SpoolMessage,
    return_path: ReversePath,
    blob: BlobRef,
    /// The first chunk of the text, if it was read ahead.
    text: Option<Bytes>,
    /// The signatures of the message in 7 bit, if a server has needed it so.
    seven_bit: OnceLock<Bytes>,
    recipients: Vec<(RecipientNumber, SpoolRecipient)>,
    has_more: bool,
}

/// What happened to a recipient; nothing if it is left as it is.
type Outcome = Option<Result<Settlement, Failure>>;

impl Delivery {
    pub(super) async fn run(
        &self,
        messages: Vec<Waiting>,
        queue: &Address<Msg>,
    ) -> Result<Delivered, ActorError> {
        let count = messages.len();
        let (mut mails, pause) = self.read(messages).await?;
        let mut read = Instant::now();
        let mut progress = Progress {
            lease: None,
            pause,
            delivered: Delivered {
                // Some may be unreadable.
                is_unsettled: mails.len() < count,
                ..Delivered::default()
            },
        };
        let mut tried = Vec::new();
        while let Some(mail) = mails.pop_front() {
            let has_begun = progress
                .lease
                .as_ref()
                .is_some_and(|lease| lease.connection.has_begun);
            let is_fresh = read.elapsed() < FRESH_TIME;
            if !is_fresh && !has_begun {
                mails.push_front(mail);
                let rest = mails.iter().map(|mail| (mail.id, mail.crashes)).collect();
                (mails, _) = self.read(rest).await?;
                read = Instant::now();
                continue;
            }
            // The others are tried alone.
            let next = mails
                .front()
                .filter(|next| is_fresh && next.text.is_some() && next.crashes == 0);
            let attempted = catching(pin!(self.attempt(&mail, next, &mut progress))).await;
            match attempted {
                Ok(Attempted::Proposed(proposed)) => tried.push((mail, proposed)),
                Ok(Attempted::Connected) => {
                    if !mem::replace(&mut progress.delivered.has_connected, true) {
                        // The queue is there as long as its tasks.
                        let _ = queue.cast(Msg::Connected);
                    }
                    mails.push_front(mail);
                    continue;
                }
                Ok(Attempted::Stopped) => {
                    mails.push_front(mail);
                    break;
                }
                Err(why) => {
                    // Its connection may have sent a part of the message.
                    progress.lease = None;
                    progress.delivered.crash = Some((mail.id, why));
                    break;
                }
            }
            if progress.delivered.is_paused {
                break;
            }
        }
        let Progress {
            lease, mut delivered, ..
        } = progress;
        delivered.again = mails.into_iter().map(|mail| mail.id).collect();
        if let Some(lease) = lease {
            lease.end().await;
        }
        for (mail, proposed) in tried {
            let mut is_settled = proposed.len() == mail.recipients.len();
            for (settle, answer) in proposed {
                is_settled &= self.confirm(&mail, settle, answer.await).await;
            }
            if is_settled && mail.has_more {
                delivered.again.push(mail.id);
            }
            delivered.is_unsettled |= !is_settled;
        }
        Ok(delivered)
    }

    /// The messages that are due, with the last pause of the domain.
    async fn read(&self, messages: Vec<Waiting>) -> Result<(VecDeque<DueMail>, Option<Pause>), ActorError> {
        let (tenant, domain, now) = (self.tenant, self.domain.clone(), self.node.clock.timestamp());
        let mut room = match self.pause {
            Some(_) => 0,
            None => TEXT_AHEAD,
        };
        let read = move |store: &Store| {
            let view = store.snapshot();
            let pause = spool::pause(&view, tenant, &domain);
            let destination = Destination::Remote(domain);
            let mut mails = VecDeque::with_capacity(messages.len());
            for waiting in messages {
                match DueMail::read(store, &view, tenant, waiting, &destination, now, &mut room) {
                    Ok(mail) => mails.extend(mail),
                    Err(why) => {
                        tracing::error!(target: "angarium::queue", message = %waiting.0, %why, "cannot read the spool");
                    }
                }
            }
            (mails, pause)
        };
        let (mails, pause) = self.node.read(read).await?;
        match pause {
            Ok(pause) => Ok((mails, pause)),
            Err(why) => {
                tracing::error!(target: "angarium::queue", %why, "cannot read the spool");
                Ok((VecDeque::new(), None))
            }
        }
    }

    /// Tries to deliver a message that another one may follow.
    async fn attempt(&self, mail: &DueMail, next: Option<&DueMail>, progress: &mut Progress) -> Attempted {
        let started = Instant::now();
        let outcomes = if mail.crashes >= MAX_CRASHES {
            let last = self.last_crashes.get(&mail.id).map(Arc::as_ref);
            let why = Reason::new(ReasonKind::Crashed, crash_reason(mail.crashes, last));
            vec![Some(Ok(Settlement::Held { why })); mail.recipients.len()]
        } else if let Some(id) = webhook_of(&self.domain) {
            Box::pin(self.call_webhook(id, mail)).await
        } else if let Some(pause) = &self.pause {
            self.late(mail, &pause.why)
        } else {
            match self.next_hop(mail) {
                Ok(NextHop::Server(target)) => match self.deliver(mail, next, &target, progress).await {
                    Ok(outcomes) => outcomes,
                    Err(attempted) => return attempted,
                },
                Ok(NextHop::Maildir(template)) => self.write(mail, template).await,
                Ok(NextHop::Discard) => {
                    let reply = "discarded by a route of the configuration".to_owned();
                    vec![Some(Ok(Settlement::Delivered { reply })); mail.recipients.len()]
                }
                Err(why) => self.unreachable(mail, why, progress).await,
            }
        };
        // Otherwise the next server reports what happens, if the sender wants that.
        let lease = progress.lease.as_ref();
        let is_end = lease.is_some_and(|lease| !lease.connection.extensions().dsn);
        let proposed = self.record(mail, outcomes, is_end).await;
        QUEUE_ATTEMPTS_TIME.took(started.elapsed());
        Attempted::Proposed(proposed)
    }

    fn next_hop(&self, mail: &DueMail) -> Result<NextHop, Unreachable> {
        let directory = self.directory.snapshot();
        let tenant = directory.tenants().get(&self.tenant);
        let tenant = tenant.map_or("", |tenant| &tenant.name);
        let (sender, signatures) = (&mail.return_path, &mail.message.signatures);
        self.pool
            .next_hop(&self.config, &self.domain, sender, tenant, mail.id, signatures)
    }

    /// Writes the message into the Maildirs of its recipients.
    async fn write(&self, mail: &DueMail, template: PathBuf) -> Vec<Outcome> {
        let (tenant, id, blob) = (self.tenant, mail.id, mail.blob.clone());
        let (message, recipients) = (mail.message.clone(), mail.recipients.clone());
        let host = self.config.server.hostname.clone();
        let write = move |store: &Store| {
            let text = store.blob_reader(tenant, &blob);
            let deliver = |recipient| maildir::deliver(&template, &host, (id, &message), &text, recipient);
            recipients.iter().map(deliver).map(Some).collect()
        };
        // After a panic they are tried again.
        let outcomes = self.node.read(write).await;
        outcomes.unwrap_or_else(|_| mail.recipients.iter().map(|_| None).collect())
    }

    /// Sends the message over the connection that there is, or gets one for it.
    async fn deliver(
        &self,
        mail: &DueMail,
        next: Option<&DueMail>,
        target: &Target,
        progress: &mut Progress,
    ) -> Result<Vec<Outcome>, Attempted> {
        let is_suitable = |lease: &mut Lease| lease.is_usable() && lease.target == *target;
        if let Some(lease) = progress.lease.take_if(is_suitable) {
            let has_same_target = |next: &&DueMail| matches!(self.next_hop(next), Ok(NextHop::Server(other)) if *other == *target);
            let next = next.filter(has_same_target);
            let outcomes = self.transact(mail, next, lease, progress).await;
            return outcomes.ok_or(Attempted::Stopped);
        }
        match self.connect(mail, target, progress).await {
            Ok(true) => Err(Attempted::Connected),
            Ok(false) => {
                progress.delivered.is_crowded = true;
                Err(Attempted::Stopped)
            }
            Err(why) => Ok(self.unreachable(mail, why, progress).await),
        }
    }

    /// Gets a connection for a message. Returns whether there is one now.
    async fn connect(
        &self,
        mail: &DueMail,
        target: &Target,
        progress: &mut Progress,
    ) -> Result<bool, Unreachable> {
        // One that cannot be used any more must not count while this waits.
        if let Some(lease) = progress.lease.take() {
            lease.end().await;
        }
        let is_last = self.has_expired(&mail.message, self.node.clock.timestamp());
        // An administrator wants it.
        let is_forced = progress.pause.as_ref().is_some_and(|pause| pause.failures == 0);
        let lease = self.pool.connect(target, &self.config, is_forced, is_last);
        progress.lease = lease.await?;
        Ok(progress.lease.is_some())
    }

    /// Sends the message. `None` if the connection had ended before, which is no failure.
    async fn transact(
        &self,
        mail: &DueMail,
        next: Option<&DueMail>,
        mut lease: Lease,
        progress: &mut Progress,
    ) -> Option<Vec<Outcome>> {
        let is_reused = lease.connection.messages > 0;
        let results = self.send(mail, next, &mut lease).await;
        let is_unsent = results
            .iter()
            .all(|result| matches!(result, Err(DeliveryFailure::Unsent)));
        let connection = &lease.connection;
        if is_unsent && is_reused {
            // The server closes a connection when it has taken enough messages.
            return None;
        }
        let warm_up = self.config.outbound.warm_up;
        self.pool.learn(&lease, &results, warm_up).await;
        if is_unsent {
            // The recipients are deferred nevertheless: if the message is the cause, others must come first next time.
            let why = format!("{}: {}", connection.server, connection.failure());
            let kind = match connection.has_throttled {
                true => ReasonKind::Throttled,
                false => ReasonKind::ConnectionLost,
            };
            if !self.has_several_routes() {
                self.pause(&Reason::new(kind, why), None, progress).await;
            }
        } else if progress.pause.take().is_some() {
            self.propose_pause(None).await;
        }
        let outcome = |result: RecipientResult| {
            Some(match result {
                Ok(reply) => Ok(Settlement::Delivered {
                    reply: shortened(format!(
                        "{} ({}) replied: {reply}",
                        connection.server, connection.security.shown
                    )),
                }),
                Err(why) => Err(failure(connection, why)),
            })
        };
        let outcomes = results.into_iter().map(outcome).collect();
        progress.lease = Some(lease);
        Some(outcomes)
    }

    /// Sends the message, and the envelope of the next one.
    async fn send(&self, mail: &DueMail, next: Option<&DueMail>, lease: &mut Lease) -> Vec<RecipientResult> {
        let (count, has_room) = (mail.recipients.len(), lease.has_room());
        let connection = &mut lease.connection;
        if !connection.has_begun {
            match self.envelope(mail, connection).await {
                Ok(envelope) => connection.begin(&envelope),
                Err(why) => return vec![Err(why); count],
            }
        }
        let next = match next {
            Some(next) if has_room => self.envelope(next, connection).await.ok(),
            _ => None,
        };
        connection.complete(count, &self.text(mail), next.as_ref()).await
    }

    async fn envelope(&self, mail: &DueMail, connection: &Connection) -> Result<Envelope, DeliveryFailure> {
        let message = &mail.message;
        if message.options.require_tls && !connection.security.is_proven {
            return Err(DeliveryFailure::RequireTlsNotOffered);
        }
        let mut parameters = Mail {
            reverse_path: mail.return_path.clone(),
            declared_size: Some(
                mail.blob.octets + (message.screening.fields.len() + message.signatures.len()) as u64,
            ),
            body: message.body,
            options: message.options.clone(),
            verp: None,
        };
        let offered = connection.extensions();
        let is_refused = (message.body != BodyKind::SevenBit && !offered.eight_bit_mime)
            || (message.options.utf8 && !offered.utf8);
        // Many clients announce more than they send.
        if is_refused && (self.text(mail).is_ascii().await || self.convert(mail).await?) {
            parameters.body = BodyKind::SevenBit;
            parameters.options.utf8 = false;
        }
        if mail.seven_bit.get().is_some() {
            // It is larger then.
            parameters.declared_size = None;
        }
        let recipients = mail.recipients.iter();
        let recipients = recipients.map(|(_, to)| (to.address.clone(), to.options.clone()));
        Ok((parameters, recipients.collect()))
    }

    /// Converts the message to 7 bit, which is done again while it is sent, and signs it. Returns whether that is possible.
    ///
    /// # Errors
    /// [`DeliveryFailure::Interrupted`] after an error of this server: the message is tried again later.
    async fn convert(&self, mail: &DueMail) -> Result<bool, DeliveryFailure> {
        let failed = |why: &dyn Display| {
            tracing::error!(target: "angarium::queue", message = %mail.id, %why, "cannot convert and sign a message");
            DeliveryFailure::Interrupted
        };
        let (tenant, blob) = (self.tenant, mail.blob.clone());
        let read = move |store: &Store| {
            let text = store.blob_reader(tenant, &blob);
            let mut converter = EncodingConverter::new(ConversionTarget::SevenBit);
            let (mut signer, mut lines) = (MessageSigner::new(), Vec::new());
            for number in 0..blob.chunks {
                let chunk = text.chunk(number)?;
                if let Err(why) = converter.feed(&chunk, &mut lines) {
                    return Ok(Err(why));
                }
                signer.feed(&lines);
                lines.clear();
            }
            let end = converter.finish(&mut lines);
            signer.feed(&lines);
            Ok::<_, BlobError>(end.map(|_| signer))
        };
        let read = self.node.read(read).await.map_err(|why| failed(&why))?;
        let signer = match read.map_err(|why| failed(&why))? {
            Ok(signer) => signer,
            Err(why) => {
                tracing::info!(target: "angarium::queue", message = %mail.id, %why, "a message cannot be converted to 7 bit");
                return Ok(false);
            }
        };
        let mut signatures = String::new();
        if let Some(domain) = signing_domain(&mail.message.signatures) {
            let keys = self.directory.dkim_keys(&self.node, &domain).await;
            // Without keys, the domain was deleted since the message was accepted.
            if let Some(keys) = keys.map_err(|why| failed(&why))? {
                let signed = keys.sign(signer, self.node.clock.timestamp());
                signatures = signed.map_err(|why| failed(&why))?;
            }
        }
        // Only this task converts it.
        mail.seven_bit.get_or_init(|| signatures.into());
        Ok(true)
    }

    fn text<'m>(&'m self, mail: &'m DueMail) -> MessageText<'m> {
        let seven_bit = mail.seven_bit.get();
        MessageText {
            is_converted: seven_bit.is_some(),
            node: &self.node,
            tenant: self.tenant,
            blob: &mail.blob,
            results: &mail.message.screening.fields,
            signatures: seven_bit.unwrap_or(&mail.message.signatures),
            first: mail.text.as_ref(),
        }
    }

    /// Whether the route depends on the sender. Then the domain is never paused: the oldest message would be tried again and again,
    /// and mail with a working route would expire behind it.
    fn has_several_routes(&self) -> bool {
        let routes = &self.config.routes;
        !routes.contains_key(self.domain.as_str())
            && routes.keys().any(|name| name.as_ref().starts_with("from:"))
    }

    /// There is no connection: the domain is paused, unless there never will be one or only this message is concerned.
    async fn unreachable(&self, mail: &DueMail, why: Unreachable, progress: &mut Progress) -> Vec<Outcome> {
        if why.status.class == 5 || self.has_several_routes() {
            let failure = Failure {
                kind: why.why.kind,
                status: why.status,
                cause: Cause::Found(why.why.text),
            };
            return vec![Some(Err(failure)); mail.recipients.len()];
        }
        self.pause(&why.why, why.until, progress).await;
        self.late(mail, &why.why)
    }

    /// Pauses the domain, until a certain time if it is known.
    async fn pause(&self, why: &Reason, until: Option<Timestamp>, progress: &mut Progress) {
        progress.delivered.is_paused = true;
        let now = self.node.clock.timestamp();
        let last = progress.pause.as_ref();
        let failures = last.map_or(0, |last| last.failures).saturating_add(1);
        let until = until.unwrap_or_else(|| now + retry_wait(&self.config, failures));
        tracing::info!(target: "angarium::queue", domain = %self.domain, %until, failures, %why, "paused");
        QUEUE_PAUSED.count(why.kind.name(), 1);
        self.propose_pause(Some(Pause {
            since: last.map_or(now, |last| last.since),
            until,
            why: Reason::new(why.kind, shortened(why.text.clone())),
            failures,
        }))
        .await;
    }

    async fn propose_pause(&self, pause: Option<Pause>) {
        let command = PauseDomain {
            tenant: self.tenant,
            domain: self.domain.clone(),
            pause,
        };
        if let Err(why) = self.node.propose(Command::PauseDomain(command)).await {
            tracing::warn!(target: "angarium::queue", domain = %self.domain, %why, "cannot record a pause");
        }
    }

    fn has_expired(&self, message: &SpoolMessage, now: Timestamp) -> bool {
        now >= first_due(&message.options, message.arrived) + self.config.outbound.expire
    }

    /// While no server can be reached, senders are told of messages that are late, and get those back that have expired.
    fn late(&self, mail: &DueMail, why: &Reason) -> Vec<Outcome> {
        let (message, now) = (&mail.message, self.node.clock.timestamp());
        let is_late = now >= first_due(&message.options, message.arrived) + self.config.outbound.warn_after;
        let failure = Failure {
            kind: why.kind,
            status: NO_ANSWER,
            cause: Cause::Found(format!(
                "no mail server for {} can be reached: {why}",
                self.domain
            )),
        };
        let has_expired = self.has_expired(message, now);
        let outcome = |(_, recipient): &(_, SpoolRecipient)| {
            let is_told = has_expired || (is_late && awaits_notice(message, recipient));
            is_told.then(|| Err(failure.clone()))
        };
        mail.recipients.iter().map(outcome).collect()
    }

    /// Records what happened. After a power cut before that is done, the message is sent again. `is_end` is whether the next server
    /// sends no reports of success.
    async fn record(&self, mail: &DueMail, outcomes: Vec<Outcome>, is_end: bool) -> Vec<Proposed> {
        let reporter = Reporter {
            node: &self.node,
            directory: &self.directory,
            config: &self.config,
            tenant: self.tenant,
            actor: &self.actor,
        };
        let mut proposed: Vec<Proposed> = Vec::with_capacity(outcomes.len());
        for ((number, recipient), outcome) in mail.recipients.iter().zip(outcomes) {
            let attempt = recipient.attempts.saturating_add(1);
            let due = DueRecipient {
                message: mail.id,
                number: *number,
            };
            let settle = match outcome {
                Some(Ok(settlement)) => {
                    let is_passed_on = is_end && matches!(settlement, Settlement::Delivered { .. });
                    let accept = match DeliveryAction::Relayed.is_wanted(recipient.options.notify) {
                        // Without a report the delivery must be recorded nevertheless.
                        true if is_passed_on => reporter
                            .success(due, DeliveryAction::Relayed, None)
                            .await
                            .unwrap_or_default(),
                        _ => None,
                    };
                    Some(Settle {
                        tenant: self.tenant,
                        message: mail.id,
                        recipient: *number,
                        attempt,
                        settlement,
                        route: None,
                        actor: self.actor.clone(),
                        accept,
                    })
                }
                // It fails if a read panicked. What happened to the others must be recorded nevertheless.
                Some(Err(failure)) => reporter.settle(due, attempt, &failure).await.ok(),
                None => None,
            };
            if let Some(settle) = settle {
                let answer = Box::pin(self.propose(&settle));
                proposed.push((settle, answer));
            }
        }
        proposed
    }

    /// The command waits for the committer when this returns.
    fn propose(&self, settle: &Settle) -> impl Future<Output = Answer> + Send + use<> {
        let command = Command::Settle(settle.clone());
        let proposal = Proposal::new(self.node.ids.id(), self.node.clock.timestamp(), command);
        self.node.store.propose(proposal)
    }

    /// Returns whether the command was applied. An overloaded store is asked until it takes the command, because the message
    /// would be sent again otherwise.
    async fn confirm(&self, mail: &DueMail, mut settle: Settle, mut answer: Answer) -> bool {
        let why = loop {
            match answer {
                // It does not count as mail.
                Ok(_)
                    if matches!(settle.settlement, Settlement::Delivered { .. })
                        && webhook_of(&self.domain).is_some() =>
                {
                    QUEUE_WEBHOOKS_DELIVERED.count(1);
                    return true;
                }
                Ok(_) => {
                    let begun = first_due(&mail.message.options, mail.message.arrived);
                    report_settled(&settle, begun, self.node.clock.timestamp());
                    return true;
                }
                Err(ProposeError::Overloaded) => sleep(OVERLOAD_PAUSE).await,
                Err(ProposeError::Rejected(Rejected::Stale(why))) => {
                    // An administrator has released the message meanwhile: it must not be sent again.
                    let is_delivered = matches!(settle.settlement, Settlement::Delivered { .. });
                    match self.next_attempt(&settle).await {
                        Some(next) if is_delivered && next > settle.attempt => settle.attempt = next,
                        _ => break why.to_owned(),
                    }
                }
                Err(why) => break why.to_string(),
            }
            answer = self.propose(&settle).await;
        };
        if let Some(report) = &settle.accept {
            let Spooled { tenant, blob, .. } = &*report.spooled;
            self.node.store.discard_blob(*tenant, blob);
        }
        let (message, recipient) = (mail.id, settle.recipient.get());
        tracing::error!(target: "angarium::queue", %message, recipient, why, "cannot record the result of an attempt");
        false
    }

    async fn next_attempt(&self, settle: &Settle) -> Option<u32> {
        let (tenant, message, number) = (settle.tenant, settle.message, settle.recipient);
        let read = move |store: &Store| spool::recipient(&store.snapshot(), tenant, message, number);
        let found = self.node.read(read).await.ok()?.ok()??;
        found.recipient.attempts.checked_add(1)
    }
}

impl DueMail {
    /// Reads a message; `None` if nothing of it is due for the destination.
    fn read(
        store: &Store,
        view: &View,
        tenant: TenantId,
        (id, crashes): Waiting,
        destination: &Destination,
        now: Timestamp,
        room: &mut u64,
    ) -> Result<Option<Self>, ReadError> {
        let Some(message) = spool::message(view, tenant, id)? else {
            return Ok(None);
        };
        let mut recipients = spool::recipients_of(view, tenant, id, &message)?;
        recipients.retain(|(_, recipient)| {
            matches!(recipient.state, RecipientState::Due(_))
                && recipient.route.destination() == *destination
                && !must_wait(&message, recipient, now)
        });
        let Some((_, first)) = recipients.first() else {
            return Ok(None);
        };
        let route = first.route.clone();
        let due = recipients.len();
        recipients.retain(|(_, recipient)| recipient.route == route);
        recipients.truncate(MAX_TRANSACTION);
        let blob = blob(view, tenant, message.blob(id))?;
        let is_ahead = blob.chunks == 1 && blob.octets <= *room;
        let mut text = None;
        if is_ahead {
            *room -= blob.octets;
            // If it fails, it is tried again when the message is sent.
            text = store.blob_reader(tenant, &blob).chunk(0).ok();
        }
        Ok(Some(Self {
            id,
            crashes,
            return_path: match route {
                Route::Forward { return_path, .. } => ReversePath::Address(return_path),
                _ => message.reverse_path.clone(),
            },
            blob,
            text,
            seven_bit: OnceLock::new(),
            has_more: recipients.len() < due,
            message,
            recipients,
        }))
    }
}

/// What a recipient is told, or its sender.
fn failure(connection: &Connection, why: DeliveryFailure) -> Failure {
    let status = match &why {
        DeliveryFailure::Refused(phase, reply) => {
            let class = match (phase, reply.code) {
                // Too many recipients, for some servers. RFC 5321 §4.5.3.1.10
                (ClientPhase::Recipient, 552) | (_, ..500) => 4,
                // A log-in or TLS is missing, which is a mistake of the administrator and not of the sender. RFC 4954 §6
                (_, 530) => 4,
                _ => 5,
            };
            let code = reply.enhanced_code().filter(|code| code.class == class);
            let cause = Cause::Reply {
                host: connection.server.clone(),
                reply: reply.to_string(),
            };
            let status = code.unwrap_or(EnhancedCode::new(class, 0, 0));
            return Failure {
                kind: ReasonKind::Refused,
                status,
                cause,
            };
        }
        DeliveryFailure::Utf8NotOffered => EnhancedCode::new(5, 6, 7),
        DeliveryFailure::EightBitNotOffered => EnhancedCode::new(5, 6, 3),
        DeliveryFailure::RequireTlsNotOffered => EnhancedCode::new(5, 7, 30),
        DeliveryFailure::TooLarge(_) => EnhancedCode::new(5, 3, 4),
        DeliveryFailure::Unsent | DeliveryFailure::Interrupted | DeliveryFailure::Unconfirmed => {
            let why = format!("{}: {why} ({})", connection.server, connection.failure());
            return Failure {
                kind: ReasonKind::ConnectionLost,
                status: EnhancedCode::new(4, 4, 2),
                cause: Cause::Found(why),
            };
        }
    };
    Failure {
        kind: ReasonKind::Unsupported,
        status,
        cause: Cause::Found(format!("{}: {why}", connection.server)),
    }
}

/// A reason or a reply that fits into a record.
pub(super) fn shortened(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(MAX_FACT_OCTETS));
    text
}
