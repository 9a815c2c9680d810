//! A local delivery actor: stores messages in the mailboxes of accounts, one recipient at a time.
//!
//! Supervised by `/tenants/<tenant>/queues/local/deliveries`, which restarts it. If it dies, the queue assigns the recipient again. A
//! message is never appended twice: the store returns the first result.
//!
//! An attempt makes one command, which `record` proposes: `Append` for ordinary mail, `Deliver` for junk and for accounts with Sieve
//! scripts (`filter`), a `Batch` if a calendar changes, too (`invitation`), or `Settle` for a copy to another tenant
//! (`other_tenant`) and for failures. Mail for a mailing list makes a `Batch` (`list`, `members`).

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

/// After this many crashes on a message it is appended without its summary and without scripts: they may be the reason.
const MAX_CRASHES_SCANNING: u32 = 2;

/// After this many crashes on a message it is held for an administrator.
const MAX_CRASHES: u32 = 4;

/// A message that was accepted in this time is read without the thread pool, because it is still in memory.
const IN_MEMORY_AGE: Duration = Duration::from_secs(10);

/// Messages to a local delivery actor.
pub enum Msg {
    /// Sent by its timer when it can be reached: report to the queue.
    Start,
    /// End: the settings want fewer delivery actors.
    Stop,
    /// Deliver a message to a recipient.
    Deliver {
        /// The message and the number of the recipient in its envelope.
        recipient: DueRecipient,
        /// The message, if the queue has it in memory; otherwise it is read from the spool.
        spooled: Option<Arc<Spooled>>,
        /// How many delivery actors have died on this message, also killed ones.
        crashes: u32,
    },
    /// Sent by its timer: propose the command again that the store did not take.
    ProposeAgain,
}

/// Arguments of a local delivery actor.
#[derive(Clone)]
pub struct Args {
    /// The number by which its queue knows it.
    pub worker: u32,
    /// The tenant of its queue.
    pub tenant: TenantId,
    /// Store, clock, ids and threads.
    pub node: Node,
    /// Its queue.
    pub queue: Address<local::Msg>,
    /// Finds the INBOX of an account.
    pub directory: Directory,
    /// The models of the spam filter.
    pub spam_filter: SpamFilter,
    /// Shared by all deliveries of the queue.
    pub recent: RecentDeliveries,
    /// Shared by all deliveries of the queue.
    pub scripts: CompiledScripts,
    /// Shared by all deliveries of the queue.
    pub calendars: CalendarLocks,
    /// Counts the mail that scripts and rooms send.
    pub limits: Limits,
}

/// A local delivery actor.
pub struct LocalDelivery;

/// The state of a local delivery actor. It has nothing that the spool does not have.
pub struct State {
    args: Args,
    path: String,
    /// A command that an overloaded store did not take.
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
            // The queue assigns a recipient at once, which must not be lost.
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
                    state.record(ctx, attempt, command).await?;
                }
            }
        }
        Ok(())
    }
}

/// An attempt to deliver a message to one recipient.
struct DeliveryAttempt {
    recipient: DueRecipient,
    /// Which attempt for this recipient it is, from 1.
    number: u32,
    started: Instant,
    config: Arc<Config>,
    crashes: Crashes,
    /// How many delivery actors have died on the message, also killed ones: it may have made them hang.
    deaths: u32,
    /// How often the store was too overloaded to take the command.
    pauses: u32,
    /// The whole message, if it is small and was accepted a moment ago.
    text: Option<Bytes>,
    /// The envelope.
    spool: SpoolView,
    restrictions: Restrictions,
    /// Held from reading the account's calendar until the attempt ends.
    calendar_lock: OnceCell<[OwnedSemaphorePermit; 2]>,
}

impl DeliveryAttempt {
    /// Set if the message comes from a connected account.
    fn fetched(&self) -> Option<FetchedMark> {
        FetchedMark::of_fields(&self.spool.message.screening.fields)
    }
}

/// What the filters say about a message for one account.
#[derive(Clone)]
struct Findings {
    /// Return-Path, X-Original-To, Delivered-To, and other header fields that are only for this account.
    private_fields: String,
    /// Why it is junk.
    junk: Option<String>,
    /// Of the built-in signals, if it was examined.
    points: Option<Points>,
    /// Whether it goes to the folder for reports, in place of the INBOX.
    is_report: bool,
}

/// What an attempt has learned from rejected commands.
#[derive(Clone, Default)]
struct Restrictions {
    reruns: u32,
    /// Why scripts cannot send mail.
    no_sending: Option<String>,
    /// Why scripts are not run.
    no_scripts: Option<String>,
    /// How often a change of the calendar was rejected.
    races: u32,
    /// Why the calendar is not changed.
    no_calendar: Option<String>,
    /// Set if the message or its mailbox may have no room for the keyword of its category.
    no_category: bool,
}

/// Why an attempt has made no command.
enum AttemptError {
    /// The recipient is deferred or bounced.
    Failed(Failure),
    /// Work on the thread pool has panicked.
    Crash(ActorError),
    /// Mail of a script cannot be sent. The scripts run again without sending: a broken key must not hold back incoming mail.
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
        let Some(attempt) = self.begin(ctx, recipient, spooled, deaths).await? else {
            self.done(recipient, true);
            return Ok(());
        };

        let Some(result) = self.attempt_unless_loading(&attempt).await else {
            self.done(recipient, false);
            return Ok(());
        };
        let command = self.command_for_result(&attempt, result).await?;
        self.read_ahead(&command).await?;
        self.record(ctx, attempt, command).await
    }

    /// Takes the envelope from the notification, or else from the spool. `None` if there is nothing to do, or not yet.
    async fn begin(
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
            let is_in_memory = spooled.blob.chunks == 1 && now.since(spooled.arrival.at) < IN_MEMORY_AGE;
            if is_in_memory && deaths == 0 && !matches!(view.recipient.route, Route::Discard) {
                // After an error it is read again on the thread pool, which reports the error.
                let tenant = self.args.tenant;
                let blob = spooled.blob.id;
                let read = move |store: &Store| store.blob_chunk(tenant, blob, 0).ok();
                // Another node may have received it, and a database may not answer.
                text = if node.store.is_remote() {
                    node.read(read).await?
                } else {
                    read(&node.store)
                };
            }
            view
        } else {
            match recipient.read(node, self.args.tenant).await {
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
            crashes: Crashes::of(ctx, recipient.message),
            deaths,
            pauses: 0,
            text,
            spool: view,
            restrictions: Restrictions::default(),
            calendar_lock: OnceCell::new(),
        })))
    }

    /// Makes an attempt. Nothing is recorded yet. Rare cases are boxed, so that they do not enlarge the future of each delivery.
    async fn attempt(&self, attempt: &DeliveryAttempt) -> AttemptResult {
        let args = &self.args;
        let message = &attempt.spool.message;

        let attempted = AttemptedMail {
            tenant: args.tenant,
            id: attempt.recipient.message,
            message,
            recipients: vec![attempt.recipient.number],
        };
        if let Some(hold) = scheduled::hold_if_stopped(&args.node, &args.directory, attempted).await {
            return Ok(self.settle(attempt, hold?, None));
        }
        if attempt.crashes.count >= MAX_CRASHES {
            return Ok(self.settle(attempt, attempt.crashes.hold(), None));
        }

        if late_bounce::has_bounce_envelope(message)
            && attempt.fetched().is_none()
            && attempt.deaths < MAX_CRASHES_SCANNING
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
            Route::Local(account) => self.append(attempt, *account).await,
            Route::Discard => Ok(self.settle(attempt, discarded_by_route(), None)),
            Route::Tenant(_) => Box::pin(self.copy_to_tenant(attempt)).await,
            Route::List | Route::Members { .. } => Box::pin(self.deliver_to_list(attempt)).await,
            Route::Remote(_) | Route::Forward { .. } | Route::Webhook(_) | Route::Archive(_) => {
                Err(ActorError::because("a remote recipient is in the local queue").into())
            }
        }
    }

    /// The command that stores the message for an account: `Append` to the INBOX, unless `filter` has to decide.
    async fn append(&self, attempt: &DeliveryAttempt, account: AccountId) -> AttemptResult {
        let directory = self
            .args
            .directory
            .snapshot_with(|directory| directory.inbox(account).is_some())
            .await
            .map_err(Failure::local_error)?;
        let Some((mailbox, owner)) = directory.inbox(account).zip(directory.address(account)) else {
            return Err(self.explain_missing_inbox(account).await.into());
        };

        let mut findings = self.judge_for_account(attempt, account, owner).await?;
        if directory
            .tenant_of_mask(&attempt.spool.recipient.address)
            .is_some()
        {
            findings.private_fields += &Box::pin(self.record_masked(attempt, account)).await?;
        }
        if masks::may_be_from_mask(&directory, &attempt.spool.message) {
            findings.private_fields += &Box::pin(self.writer_fields(attempt, &directory, account)).await?;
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
            || attempt.fetched().is_some();
        if needs_filter {
            return Box::pin(self.filter(attempt, account, findings)).await;
        }

        let prefix = Bytes::from(prefix);
        let scanned = self
            .scan(attempt, &prefix, findings.private_fields.len(), 0)
            .await?;
        // An invitation may change the account's calendar.
        if scanned.may_have_calendar {
            return Box::pin(self.filter(attempt, account, findings)).await;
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

    /// The directory has no INBOX for an account that was deleted, or whose records are damaged.
    async fn explain_missing_inbox(&self, account: AccountId) -> Failure {
        let tenant = self.args.tenant;
        let read = move |store: &Store| read_account(&store.snapshot(), tenant, account);
        match self.args.node.try_read(read).await {
            Ok(None) => account_deleted(),
            Ok(Some(_)) => Failure::local_error("the account has no INBOX"),
            Err(error) => Failure::local_error(error),
        }
    }

    /// Reads a chunk of the message.
    async fn chunk(&self, attempt: &DeliveryAttempt, number: u32) -> AttemptResult<Bytes> {
        if let Some(text) = &attempt.text {
            return Ok(text.clone());
        }

        let tenant = self.args.tenant;
        let blob = attempt.spool.blob.id;
        let read = move |store: &Store| store.blob_chunk(tenant, blob, number);
        Ok(self.args.node.read(read).await??)
    }

    /// The Received field of a copy that this server passes on itself.
    fn trace_field(&self, attempt: &DeliveryAttempt, id: MessageId, to: &EmailAddress) -> String {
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

    fn done(&self, recipient: DueRecipient, is_recorded: bool) {
        self.tell_queue(local::Msg::Done {
            worker: self.args.worker,
            recipient,
            is_recorded,
        });
    }

    /// If the queue is down, this actor is restarted with it.
    fn tell_queue(&self, report: local::Msg) {
        let _ = self.args.queue.cast(report);
    }
}

#[cfg(test)]
mod tests;
