//! A local delivery actor: stores messages in the mailboxes of accounts, one recipient at a time.
//!
//! Supervised by `/tenants/<tenant>/queues/local/deliveries`, which restarts the actor. If the actor dies, the queue assigns its
//! recipient again. A message is never appended twice: the store returns the first result.
//!
//! Each attempt builds one store command, which `record` commits:
//!
//! - `Append` for ordinary mail;
//! - `Deliver` for junk and for accounts with Sieve scripts (`filter`);
//! - a `Batch` if a calendar changes too (`invitation`), and for mail to a mailing list (`list`, `members`);
//! - `Settle` for a copy to another tenant (`other_tenant`), and for failures.

mod category;
mod feedback;
mod filter;
mod invitation;
mod junk;
mod list;
mod loading;
mod masks;
mod members;
mod other_tenant;
mod outgoing;
mod recent;
mod record;
mod scan;
mod scripts;
mod senders;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use config::Config;
use directory::Directory;
use limits::Limits;
use message::{
    EmailAddress, MessageId,
    fetched::FetchedMark,
    id::{AccountId, TenantId},
    received::Received,
};
use runtime::node::Node;
use spam::SpamFilter;
use spam_signals::Points;
use store::{
    blob::BlobError,
    command::{Append, Command, Spooled},
    read::{directory::account as read_account, spool::SpoolView},
    record::{mailbox::MAX_PREFIX_OCTETS, reason::ReasonKind, spool::Route},
    store::Store,
};
use supervision::{Actor, ActorError, Address, Context, Timer};
use tokio::{
    sync::{OnceCell, OwnedSemaphorePermit},
    time::Instant,
};

use crate::{
    attempt::{Crashes, DueRecipient, Failure, NO_SUCH_ADDRESS, discarded_by_route},
    late_bounce, local,
    schedule::must_wait,
    scheduled::{self, AttemptedMail},
    time::QueueTime,
};

pub use invitation::CalendarLocks;
pub use recent::{RecentAccounts, RecentDeliveries};
pub use scripts::CompiledScripts;

/// After this many crashes, a message is appended without parsing it and without running scripts, because either may be the cause.
const MAX_CRASHES_WITH_PARSING: u32 = 2;

/// After this many crashes, a message is held for an administrator.
const MAX_CRASHES: u32 = 4;

/// A message that is younger than this is read directly instead of on the thread pool, because the store still has it in memory.
const MAX_AGE_FOR_DIRECT_READ: Duration = Duration::from_secs(10);

/// The actor messages that a local delivery actor handles.
pub enum Msg {
    /// Sent by the actor's own timer as soon as the actor can receive messages. The actor then tells the queue that it is ready.
    Start,
    /// Tells the actor to stop, because the limit of delivery actors was lowered.
    Stop,
    /// Tells the actor to deliver a message to one recipient.
    Deliver {
        /// Identifies the message, and the recipient within its envelope.
        recipient: DueRecipient,
        /// The envelope of a newly accepted message, if the queue has it in memory. Otherwise the envelope is read from the store.
        spooled: Option<Arc<Spooled>>,
        /// How many delivery actors have died while handling this message, including actors that were killed.
        crashes: u32,
    },
    /// The store was overloaded and refused the command (transaction) that records the delivery. The backoff has now passed, so the
    /// actor submits that command again.
    ProposeAgain,
}

/// The start arguments of a local delivery actor.
#[derive(Clone)]
pub struct Args {
    /// The number by which the local queue knows this delivery actor.
    pub worker: u32,
    /// The tenant whose mail the actor delivers.
    pub tenant: TenantId,
    /// Gives access to the store, the clock, the id generator and the thread pool.
    pub node: Node,
    /// The local queue, to which the actor reports when it is ready or has finished an attempt.
    pub queue: Address<local::Msg>,
    /// The account directory, in which the actor looks up the INBOX of an account.
    pub directory: Directory,
    /// The spam filter's trained models, which are consulted for each account.
    pub spam_filter: SpamFilter,
    /// The cache of recently used accounts and parsed messages, shared by all delivery actors of the queue.
    pub recent: RecentDeliveries,
    /// The cache of compiled Sieve scripts, shared by all delivery actors of the queue.
    pub scripts: CompiledScripts,
    /// The locks that serialise changes to each account's calendars, shared by all delivery actors of the queue.
    pub calendars: CalendarLocks,
    /// The rate limits, against which the mail that Sieve scripts and meeting rooms send is counted.
    pub limits: Limits,
}

/// The actor that stores messages in local mailboxes, one recipient at a time.
pub struct LocalDelivery;

/// The state of a local delivery actor. Losing it is harmless, because the store has everything that is needed to repeat the
/// attempt.
pub struct State {
    args: Args,
    path: String,
    /// The attempt whose command the overloaded store refused, with that command. The command is submitted again after a pause.
    refused: Option<(Box<DeliveryAttempt>, Box<Command>)>,
    timer: Timer,
}

impl Actor for LocalDelivery {
    const CLASS: &'static str = "local_delivery";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        Ok(State {
            path: ctx.path(),
            args,
            refused: None,
            // Report to the queue by a timer, not directly: the queue answers with a recipient at once, and that answer would be
            // lost before the actor has started.
            timer: ctx.after(Duration::ZERO, Msg::Start),
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Stop => ctx.stop(),
            Msg::Start => state.tell_queue(local::Msg::Ready {
                worker: state.args.worker,
                address: ctx.address(),
            }),
            Msg::Deliver {
                recipient,
                spooled,
                crashes,
            } => state.deliver(ctx, recipient, spooled, crashes).await?,
            Msg::ProposeAgain => {
                if let Some((attempt, command)) = state.refused.take() {
                    state.commit_attempt_result(ctx, attempt, command).await?;
                }
            }
        }
        Ok(())
    }
}

/// An attempt to deliver a message to one recipient.
struct DeliveryAttempt {
    recipient: DueRecipient,
    /// The number of this attempt for the recipient, counted from 1.
    number: u32,
    started: Instant,
    config: Arc<Config>,
    crashes: Crashes,
    /// How many delivery actors have died on the message. Unlike `crashes`, this includes killed actors, because the message may
    /// have made them hang.
    deaths: u32,
    /// How often the attempt has paused because the store was too overloaded to accept its command.
    pauses: u32,
    /// The whole text of the message, if it fits into one chunk and was accepted moments ago.
    text: Option<Bytes>,
    /// The stored queue records of the message and of the recipient.
    spool: SpoolView,
    restrictions: RerunRestrictions,
    /// The lock on the account's calendars, held from the first read of a calendar until the attempt ends.
    calendar_lock: OnceCell<[OwnedSemaphorePermit; 2]>,
}

impl DeliveryAttempt {
    /// Returns the message's original date and flags if it was fetched from a connected (external) account.
    fn fetch_metadata(&self) -> Option<FetchedMark> {
        FetchedMark::of_fields(&self.spool.message.screening.fields)
    }
}

/// The verdicts of the spam filters and sender rules about a message, for one account.
#[derive(Clone)]
struct SpamFindings {
    /// Return-Path, X-Original-To, Delivered-To, and the other header fields that are added only to this account's copy.
    private_fields: String,
    /// The reason why the message is junk, or `None` if it is not junk.
    junk: Option<String>,
    /// The spam score from the built-in scoring rules, or `None` if the message was not scored.
    points: Option<Points>,
    /// Whether the message is a DMARC or TLS report that goes to the Reports folder instead of the INBOX.
    is_report: bool,
}

/// The optional steps (scripts, outgoing mail, calendar change, category) that a delivery skips when it is repeated because the
/// store has rejected its command.
#[derive(Clone, Default)]
struct RerunRestrictions {
    reruns: u32,
    /// If set, Sieve scripts may not send mail, for this reason.
    no_sending: Option<String>,
    /// If set, Sieve scripts are not run, for this reason.
    no_scripts: Option<String>,
    /// How often the store has rejected the calendar change that this delivery attempt makes for an invitation.
    races: u32,
    /// If set, the calendar is left unchanged, for this reason.
    no_calendar: Option<String>,
    /// Set if the IMAP keyword for the message's inbox category is left out, because the message or its mailbox may have reached
    /// the limit of keywords.
    no_category: bool,
}

/// The reason why a delivery attempt has produced no store command.
enum AttemptError {
    /// The delivery failed, so the recipient is deferred or bounced.
    Failed(Failure),
    /// Work on the thread pool has panicked, so the delivery actor crashes too.
    Crash(ActorError),
    /// Mail from a Sieve script cannot be sent. The scripts then run again with sending disabled, because a broken DKIM key must
    /// not hold back incoming mail.
    CannotSend(String),
}

impl From<Failure> for AttemptError {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl From<ActorError> for AttemptError {
    fn from(error: ActorError) -> Self {
        Self::Crash(error)
    }
}

impl From<BlobError> for AttemptError {
    fn from(error: BlobError) -> Self {
        Failure::local_error(error).into()
    }
}

type AttemptResult<T = Command> = Result<T, AttemptError>;

fn account_deleted() -> Failure {
    Failure::internal(
        ReasonKind::NoSuchAddress,
        NO_SUCH_ADDRESS,
        "the account was deleted",
    )
}

impl State {
    /// Makes one attempt for a recipient, and records its result in the store.
    async fn deliver(
        &mut self,
        ctx: &Context<Msg>,
        recipient: DueRecipient,
        spooled: Option<Arc<Spooled>>,
        deaths: u32,
    ) -> Result<(), ActorError> {
        let Some(attempt) = self.prepare_attempt(ctx, recipient, spooled, deaths).await? else {
            self.report_attempt_finished(recipient, true);
            return Ok(());
        };

        let Some(result) = self.attempt_unless_loading(&attempt).await else {
            self.report_attempt_finished(recipient, false);
            return Ok(());
        };
        let command = self.command_for_result(&attempt, result).await?;
        self.prefetch_account_counters(&command).await?;
        self.commit_attempt_result(ctx, attempt, command).await
    }

    /// Prepares an attempt. The envelope comes from the queue's notification, or else from the store. Returns `None` if the
    /// recipient has left the queue, is not due yet, or cannot be read.
    async fn prepare_attempt(
        &self,
        ctx: &Context<Msg>,
        recipient: DueRecipient,
        spooled: Option<Arc<Spooled>>,
        deaths: u32,
    ) -> Result<Option<Box<DeliveryAttempt>>, ActorError> {
        let node = &self.args.node;
        let started = Instant::now();
        let now = node.clock.timestamp();

        let mut text = None;
        let view = if let Some(spooled) = spooled {
            let view = spooled.view(recipient.number);
            let view = view.ok_or_else(|| ActorError::because("the message has no such recipient"))?;
            let is_in_memory =
                spooled.blob.chunks == 1 && now.since(spooled.arrival.at) < MAX_AGE_FOR_DIRECT_READ;
            if is_in_memory && deaths == 0 && !matches!(view.recipient.route, Route::Discard) {
                // A read error is ignored here. The chunk is then read again on the thread pool, where the error is reported.
                let tenant = self.args.tenant;
                let blob = spooled.blob.id;
                let read = move |store: &Store| store.blob_chunk(tenant, blob, 0).ok();
                // With a remote database the read needs the thread pool: another node may have received the message, and the
                // database may not answer.
                text = if node.store.is_remote() {
                    node.read(read).await?
                } else {
                    read(&node.store)
                };
            }
            view
        } else {
            match recipient.read_queue_records(node, self.args.tenant).await {
                Ok(Some(view)) if !must_wait(&view.message, &view.recipient, QueueTime::of(&node.clock)) => {
                    view
                }
                Ok(_) => return Ok(None),
                Err(error) => {
                    tracing::error!(target: "angarium::queue", message = %recipient.message, why = %error, "cannot read the spool");
                    return Ok(None);
                }
            }
        };

        Ok(Some(Box::new(DeliveryAttempt {
            recipient,
            number: view.recipient.attempts.saturating_add(1),
            started,
            config: ctx.settings().shared_of(),
            crashes: Crashes::caused_by(ctx, recipient.message),
            deaths,
            pauses: 0,
            text,
            spool: view,
            restrictions: RerunRestrictions::default(),
            calendar_lock: OnceCell::new(),
        })))
    }

    /// Builds the store command for one delivery attempt, without committing it. The futures of rare cases are boxed, so that they
    /// do not enlarge the future of every delivery.
    async fn build_delivery_command(&self, attempt: &DeliveryAttempt) -> AttemptResult {
        let args = &self.args;
        let message = &attempt.spool.message;

        let attempted = AttemptedMail {
            tenant: args.tenant,
            id: attempt.recipient.message,
            message,
            recipients: vec![attempt.recipient.number],
        };
        if let Some(hold) = scheduled::hold_if_stopped(&args.node, &args.directory, attempted).await {
            return Ok(self.build_settle_command(attempt, hold?, None));
        }
        if attempt.crashes.count >= MAX_CRASHES {
            return Ok(self.build_settle_command(attempt, attempt.crashes.build_hold_result(), None));
        }

        if late_bounce::has_bounce_envelope(message)
            && attempt.fetch_metadata().is_none()
            && attempt.deaths < MAX_CRASHES_WITH_PARSING
        {
            let SpoolView { recipient, blob, .. } = &attempt.spool;
            Box::pin(late_bounce::record_failures(
                &args.node,
                args.tenant,
                attempt.recipient.message,
                message,
                recipient,
                blob,
            ))
            .await;
        }

        match &attempt.spool.recipient.route {
            Route::Local(account) => self.build_mailbox_command(attempt, *account).await,
            Route::Discard => Ok(self.build_settle_command(attempt, discarded_by_route(), None)),
            Route::Tenant(_) => Box::pin(self.copy_to_tenant(attempt)).await,
            Route::List | Route::Members { .. } => Box::pin(self.deliver_to_list(attempt)).await,
            Route::Remote(_) | Route::Forward { .. } | Route::Webhook(_) | Route::Archive(_) => {
                Err(ActorError::because("a remote recipient is in the local queue").into())
            }
        }
    }

    /// Builds the command that stores the message for an account. Plain mail gets an `Append` to the INBOX; junk, invitations and
    /// mail for accounts with scripts go through `build_filtered_delivery`.
    async fn build_mailbox_command(&self, attempt: &DeliveryAttempt, account: AccountId) -> AttemptResult {
        let directory = self
            .args
            .directory
            .snapshot_with(|directory| directory.inbox(account).is_some())
            .await
            .map_err(Failure::local_error)?;
        let Some((mailbox, owner)) = directory.inbox(account).zip(directory.address(account)) else {
            return Err(self.explain_missing_inbox(account).await.into());
        };

        // Collect the spam verdicts and the header fields that only this account's copy gets.
        let mut findings = self.judge_spam_for_account(attempt, account, owner).await?;
        if directory
            .tenant_of_mask(&attempt.spool.recipient.address)
            .is_some()
        {
            findings.private_fields +=
                &Box::pin(self.record_mail_to_masked_address(attempt, account)).await?;
        }
        if masks::may_be_from_mask(&directory, &attempt.spool.message) {
            findings.private_fields +=
                &Box::pin(self.mask_owner_fields(attempt, &directory, account)).await?;
        }
        if directory.has_sender_rules() {
            Box::pin(self.apply_sender_rules(attempt, &directory, account, &mut findings)).await?;
        }

        let prefix = [
            findings.private_fields.as_bytes(),
            &attempt.spool.message.screening.fields,
        ]
        .concat();
        let has_scripts = directory.has_scripts(account) || directory.runs_global_scripts();
        let needs_filter = prefix.len() > MAX_PREFIX_OCTETS
            || findings.junk.is_some()
            || findings.is_report
            || has_scripts
            || attempt.fetch_metadata().is_some();
        if needs_filter {
            return Box::pin(self.build_filtered_delivery(attempt, account, findings)).await;
        }

        let prefix = Bytes::from(prefix);
        let scanned = self
            .parse_for_recipient(attempt, &prefix, findings.private_fields.len(), 0)
            .await?;
        // An invitation may change the account's calendar, which only `build_filtered_delivery` can do, and a plain append to the
        // INBOX cannot.
        if scanned.may_have_calendar {
            return Box::pin(self.build_filtered_delivery(attempt, account, findings)).await;
        }

        let flags = Box::pin(self.category_flags(attempt, account, &findings.private_fields)).await;
        let accept = self.success_report(attempt).await.map(Box::new);
        let now = self.args.node.clock.latest();
        Ok(Command::Append(Append {
            tenant: self.args.tenant,
            message: attempt.recipient.message,
            recipient: attempt.recipient.number,
            attempt: attempt.number,
            account,
            mailbox,
            prefix,
            flags,
            internal_date: attempt.spool.message.first_due().min(now),
            thread: scanned.thread,
            parsed: scanned.parsed,
            summary: scanned.summary,
            accept,
        }))
    }

    /// Finds out why the directory has no INBOX for an account: either the account was deleted, or its records are damaged.
    async fn explain_missing_inbox(&self, account: AccountId) -> Failure {
        let tenant = self.args.tenant;
        let read = move |store: &Store| read_account(&store.snapshot(), tenant, account);
        match self.args.node.try_read(read).await {
            Ok(None) => account_deleted(),
            Ok(Some(_)) => Failure::local_error("the account has no INBOX"),
            Err(error) => Failure::local_error(error),
        }
    }

    /// Reads one chunk of the message's text, from memory if the attempt has the text there.
    async fn read_message_chunk(&self, attempt: &DeliveryAttempt, number: u32) -> AttemptResult<Bytes> {
        if let Some(text) = &attempt.text {
            return Ok(text.clone());
        }

        let tenant = self.args.tenant;
        let blob = attempt.spool.blob.id;
        let read = move |store: &Store| store.blob_chunk(tenant, blob, number);
        Ok(self.args.node.read(read).await??)
    }

    /// Composes the Received field for a copy of the message that this server passes on internally.
    fn compose_received_field(&self, attempt: &DeliveryAttempt, id: MessageId, to: &EmailAddress) -> String {
        let trace = Received {
            helo: b"",
            peer: None,
            by: attempt.config.server.hostname.as_str(),
            with: "local",
            tls: None,
            id,
            recipient: Some(to),
            at: self.args.node.clock.timestamp(),
        };
        trace.compose()
    }

    fn report_attempt_finished(&self, recipient: DueRecipient, is_recorded: bool) {
        self.tell_queue(local::Msg::Done {
            worker: self.args.worker,
            recipient,
            is_recorded,
        });
    }

    /// Sends a report to the local queue. Failure is harmless: if the queue is down, this actor is restarted with it.
    fn tell_queue(&self, report: local::Msg) {
        let _ = self.args.queue.cast(report);
    }
}

#[cfg(test)]
mod tests;
