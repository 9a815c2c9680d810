//! Records the result of an attempt, and decides what follows when the store rejects it.

use message::dsn::{DeliveryAction, EnhancedCode};
use runtime::node::OVERLOAD_PAUSE;
use store::{
    apply::Rejected,
    command::{Accept, Append, Batch, Command, Proposal, Settle},
    propose::ProposeError,
    record::{
        reason::{Reason, ReasonKind},
        spool::Route,
        trail::Settlement,
    },
};
use supervision::{ActorError, Context};
use telemetry::{QUEUE_ATTEMPTS_TIME, QUEUE_BOUNCED};

use super::{
    AttemptError, AttemptResult, DeliveryAttempt, Msg, State, account_deleted, category::stores_category,
    members::may_not_send,
};
use crate::{
    attempt::{Failure, count_delivered, log_settled},
    bounce::Settler,
};

/// After so many pauses the recipient is given back to the queue.
const MAX_OVERLOAD_PAUSES: u32 = 240;

/// The status of a recipient whose mailbox is full.
const MAILBOX_FULL: EnhancedCode = EnhancedCode::new(4, 2, 2);

/// How often the scripts run again in one attempt, after the store has rejected what they decided.
const MAX_RERUNS: u32 = 4;

/// The command itself, or those of a batch.
fn parts(command: &Command) -> &[Command] {
    match command {
        Command::Batch(Batch(commands)) => commands,
        _ => std::slice::from_ref(command),
    }
}

/// The part of a command that ends the attempt.
fn delivery(command: &Command) -> &Command {
    let is_end = |it: &&Command| matches!(it, Command::Deliver(_) | Command::Settle(_));
    parts(command).iter().find(is_end).unwrap_or(command)
}

impl State {
    pub(super) fn settler<'a>(&'a self, attempt: &'a DeliveryAttempt) -> Settler<'a> {
        Settler {
            node: &self.args.node,
            directory: &self.args.directory,
            config: &attempt.config,
            tenant: self.args.tenant,
            actor: &self.path,
        }
    }

    /// The command that ends an attempt without a delivery to a mailbox.
    pub(super) fn settle(
        &self,
        attempt: &DeliveryAttempt,
        settlement: Settlement,
        accept: Option<Accept>,
    ) -> Command {
        let settle = self
            .settler(attempt)
            .settle(attempt.recipient, attempt.number, settlement);
        Command::Settle(Settle { accept, ..settle })
    }

    /// The report of a delivery, if the sender wants one.
    pub(super) async fn success_report(&self, attempt: &DeliveryAttempt) -> Option<Accept> {
        let action = DeliveryAction::Delivered;
        if !action.is_wanted(attempt.spool.recipient.options.notify) {
            return None;
        }
        self.settler(attempt).success(attempt.recipient, action).await
    }

    /// The command that records the result of an attempt.
    pub(super) async fn command(
        &self,
        attempt: &DeliveryAttempt,
        result: AttemptResult,
    ) -> Result<Box<Command>, ActorError> {
        let failure = match result {
            Ok(command) => return Ok(Box::new(command)),
            Err(AttemptError::Crash(why)) => return Err(why),
            Err(AttemptError::CannotSend(why)) => Failure::local_error(why),
            Err(AttemptError::Failed(failure)) => failure,
        };
        let settler = self.settler(attempt);
        let settle = settler.failed(attempt.recipient, attempt.number, &failure).await;
        Ok(Box::new(Command::Settle(settle)))
    }

    /// Reads the counters of an account that got no mail lately: the committer must not wait for the disk.
    pub(super) async fn read_ahead(&self, command: &Command) -> Result<(), ActorError> {
        let node = &self.args.node;
        let account = match delivery(command) {
            Command::Append(append) => append.account,
            Command::Deliver(deliver) => deliver.account,
            _ => return Ok(()),
        };
        if !self.args.recent.add_account(account) {
            return Ok(());
        }
        let proposal = Proposal::new(node.ids.id(), node.clock.timestamp(), command.clone());
        node.read(move |store| store.read_ahead(&proposal)).await
    }

    /// Proposes the command and tells the queue. If the store is overloaded, the command is kept and proposed again after a
    /// pause: reading and scanning the message again would add to the load. A shutdown does not wait for that.
    pub(super) async fn record(
        &mut self,
        ctx: &Context<Msg>,
        mut attempt: Box<DeliveryAttempt>,
        mut command: Box<Command>,
    ) -> Result<(), ActorError> {
        let is_recorded = loop {
            let why = match self.args.node.propose(Command::clone(&command)).await {
                Ok(_) => {
                    self.log(&attempt, &command);
                    break true;
                }
                Err(ProposeError::Overloaded) if attempt.pauses < MAX_OVERLOAD_PAUSES => {
                    attempt.pauses += 1;
                    self.refused = Some((attempt, command));
                    self.timer = ctx.after(OVERLOAD_PAUSE, Msg::ProposeAgain);
                    return Ok(());
                }
                Err(why) => why,
            };
            for Accept { spooled, .. } in parts(&command).iter().filter_map(Command::accepted) {
                self.args.node.store.discard_blob(spooled.tenant, &spooled.blob);
            }
            let ProposeError::Rejected(why) = why else {
                break false;
            };
            let is_for_list = matches!(attempt.spool.recipient.route, Route::List | Route::Members { .. });
            let has_category = !attempt.restrictions.no_category && stores_category(delivery(&command));
            let result = match (&*command, why) {
                // A mailbox has a limit of keywords. If the category's keyword exceeds it, the message is delivered without a category.
                (_, Rejected::TooLarge { .. }) if has_category => {
                    attempt.restrictions.no_category = true;
                    Box::pin(self.attempt(&attempt)).await
                }
                (Command::Batch(_), why) if is_for_list => match why {
                    // The member has changed, or the attempt has ended: the queue reads again what is due.
                    Rejected::Stale(_) | Rejected::NoSuchMessage | Rejected::NoSuchRecipient => break false,
                    Rejected::DailyLimit { .. } | Rejected::TenantInactive(_) => {
                        Err(may_not_send(why).into())
                    }
                    why => Err(Failure::local_error(why).into()),
                },
                (Command::Batch(_), why)
                    if !matches!(why, Rejected::NoSuchMessage | Rejected::NoSuchRecipient) =>
                {
                    Box::pin(self.batch_rejected(&mut attempt, why)).await
                }
                // An earlier attempt has ended, but its answer was lost; or an administrator released or deleted the message.
                (_, Rejected::Stale(_) | Rejected::NoSuchMessage | Rejected::NoSuchRecipient) => break true,
                (Command::Append(_), why) => self.append_rejected(&attempt, why),
                (Command::Deliver(_), why) => Box::pin(self.deliver_rejected(&mut attempt, why)).await,
                // The recipient stays in the due index and is tried again when the queue reads it.
                (_, why @ (Rejected::Damaged(_) | Rejected::Unreadable(_))) => {
                    tracing::error!(target: "angarium::queue", message = %attempt.recipient.message, %why, "cannot read the spool");
                    break true;
                }
                (_, why) => return Err(ActorError::because(why)),
            };
            command = self.command(&attempt, result).await?;
        };
        QUEUE_ATTEMPTS_TIME.took(attempt.started.elapsed());
        self.done(attempt.recipient, is_recorded);
        Ok(())
    }

    /// What to record when a message cannot be appended.
    fn append_rejected(&self, attempt: &DeliveryAttempt, why: Rejected) -> AttemptResult {
        match why {
            Rejected::OverQuota { .. } => {
                Err(Failure::internal(ReasonKind::MailboxFull, MAILBOX_FULL, why).into())
            }
            Rejected::Damaged(_) | Rejected::Unreadable(_) => Err(Failure::local_error(why).into()),
            Rejected::NoSuchAccount | Rejected::NoSuchMailbox => Err(account_deleted().into()),
            Rejected::Broken(why) => Err(ActorError::because(why).into()),
            other => {
                let why = Reason::new(ReasonKind::LocalError, other.to_string());
                Ok(self.settle(attempt, Settlement::Held { why }, None))
            }
        }
    }

    /// What to record when the store has rejected the effects of scripts. The message is not lost, whatever they wanted.
    async fn deliver_rejected(&self, attempt: &mut DeliveryAttempt, why: Rejected) -> AttemptResult {
        let restrictions = &mut attempt.restrictions;
        match why {
            // Another delivery or a client has changed the mailboxes or the tracking records.
            Rejected::Exists(_) | Rejected::NoSuchMailbox => {}
            Rejected::DailyLimit { .. } | Rejected::TenantInactive(_) => {
                restrictions.no_sending = Some(why.to_string())
            }
            Rejected::TooLarge { .. } | Rejected::NotPermitted(_) | Rejected::Broken(_)
                if restrictions.no_scripts.is_none() =>
            {
                restrictions.no_scripts = Some(why.to_string());
            }
            why => return self.append_rejected(attempt, why),
        }
        restrictions.reruns += 1;
        if restrictions.reruns > MAX_RERUNS {
            return Err(Failure::local_error(why).into());
        }
        self.attempt(attempt).await
    }

    /// Counts and logs a recorded attempt.
    fn log(&self, attempt: &DeliveryAttempt, command: &Command) {
        let (begun, now) = (
            attempt.spool.message.first_due(),
            self.args.node.clock.timestamp(),
        );
        let (message, recipient) = (attempt.recipient.message, attempt.recipient.number.get());
        match delivery(command) {
            Command::Append(Append { account, mailbox, .. }) => {
                count_delivered(begun, now);
                tracing::info!(
                    target: "angarium::message", %message, recipient, attempt = attempt.number, %account, %mailbox, "appended",
                );
            }
            Command::Deliver(deliver) => {
                match &deliver.unfiled {
                    Settlement::Bounced { why } => QUEUE_BOUNCED.count(why.kind.name(), 1),
                    _ => count_delivered(begun, now),
                }
                tracing::info!(
                    target: "angarium::message", %message, recipient, attempt = attempt.number, account = %deliver.account,
                    stored = !deliver.filings.is_empty(), sent = deliver.sent.len(), "filtered",
                );
            }
            Command::Settle(settle) => log_settled(settle, begun, now),
            _ => {}
        }
    }
}
