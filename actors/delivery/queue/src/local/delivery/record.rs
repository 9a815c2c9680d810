//! Commits the result of a local delivery attempt, and decides what follows when the store rejects the command.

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
    members::sending_limit_failure,
};
use crate::{
    attempt::{Failure, count_delivered, log_attempt_result},
    bounce::ResultCommandBuilder,
};

/// After this many pauses for an overloaded store, the delivery actor gives the recipient back to the queue.
const MAX_OVERLOAD_PAUSES: u32 = 240;

/// The temporary status of a recipient whose mailbox is over quota.
const MAILBOX_FULL: EnhancedCode = EnhancedCode::new(4, 2, 2);

/// How often the Sieve scripts run again within one attempt, after the store has rejected their effects.
const MAX_SCRIPT_RERUNS: u32 = 4;

/// The commands in a batch, or a slice of just `command` if it is no batch.
fn batched_commands(command: &Command) -> &[Command] {
    match command {
        Command::Batch(Batch(commands)) => commands,
        _ => std::slice::from_ref(command),
    }
}

/// The command within a batch that ends the delivery attempt, or `command` itself if it is no batch.
fn attempt_ending_command(command: &Command) -> &Command {
    let is_end = |it: &&Command| matches!(it, Command::Deliver(_) | Command::Settle(_));
    batched_commands(command).iter().find(is_end).unwrap_or(command)
}

impl State {
    pub(super) fn result_builder<'a>(&'a self, attempt: &'a DeliveryAttempt) -> ResultCommandBuilder<'a> {
        ResultCommandBuilder {
            node: &self.args.node,
            directory: &self.args.directory,
            config: &attempt.config,
            tenant: self.args.tenant,
            actor: &self.path,
        }
    }

    /// Builds the command that ends an attempt without storing the message in a mailbox.
    pub(super) fn build_settle_command(
        &self,
        attempt: &DeliveryAttempt,
        settlement: Settlement,
        accept: Option<Accept>,
    ) -> Command {
        let settle =
            self.result_builder(attempt)
                .build_result_command(attempt.recipient, attempt.number, settlement);
        Command::Settle(Settle { accept, ..settle })
    }

    /// Writes the DSN for a successful delivery, if the sender asked for one with NOTIFY=SUCCESS.
    pub(super) async fn success_report(&self, attempt: &DeliveryAttempt) -> Option<Accept> {
        let action = DeliveryAction::Delivered;
        if !action.is_wanted(attempt.spool.recipient.options.notify) {
            return None;
        }
        self.result_builder(attempt)
            .write_success_report(attempt.recipient, action)
            .await
    }

    /// Turns the result of an attempt into the command to commit. A failure becomes a deferral, a bounce or a hold.
    pub(super) async fn command_for_result(
        &self,
        attempt: &DeliveryAttempt,
        result: AttemptResult,
    ) -> Result<Box<Command>, ActorError> {
        let failure = match result {
            Ok(command) => return Ok(Box::new(command)),
            Err(AttemptError::Crash(error)) => return Err(error),
            Err(AttemptError::CannotSend(error)) => Failure::local_error(error),
            Err(AttemptError::Failed(failure)) => failure,
        };

        let builder = self.result_builder(attempt);
        let settle = builder
            .build_failure_command(attempt.recipient, attempt.number, &failure)
            .await;
        Ok(Box::new(Command::Settle(settle)))
    }

    /// Prefetches the counters of an account that has had no mail lately, so that the store's single writer thread does not wait
    /// for the disk.
    pub(super) async fn prefetch_account_counters(&self, command: &Command) -> Result<(), ActorError> {
        let node = &self.args.node;
        let account = match attempt_ending_command(command) {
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

    /// Commits the attempt's command and reports to the queue. If the store rejects the command, builds another command, for
    /// example without the calendar change or the scripts' mail, and tries again.
    ///
    /// If the store is overloaded, the same command is kept and submitted again after a pause, because reading and parsing the
    /// message again would add to the load. A shutdown does not wait for that pause.
    pub(super) async fn commit_attempt_result(
        &mut self,
        ctx: &Context<Msg>,
        mut attempt: Box<DeliveryAttempt>,
        mut command: Box<Command>,
    ) -> Result<(), ActorError> {
        let is_recorded = loop {
            let error = match self.args.node.propose(Command::clone(&command)).await {
                Ok(_) => {
                    self.log_committed_attempt(&attempt, &command);
                    break true;
                }
                Err(ProposeError::Overloaded) if attempt.pauses < MAX_OVERLOAD_PAUSES => {
                    attempt.pauses += 1;
                    self.refused = Some((attempt, command));
                    self.timer = ctx.after(OVERLOAD_PAUSE, Msg::ProposeAgain);
                    return Ok(());
                }
                Err(error) => error,
            };

            // The command was not applied, so free the stored text of the new messages that it would have queued.
            for Accept { spooled, .. } in batched_commands(&command).iter().filter_map(Command::accepted) {
                self.args.node.store.discard_blob(spooled.tenant, &spooled.blob);
            }
            let ProposeError::Rejected(rejection) = error else {
                break false;
            };

            let is_for_list = matches!(attempt.spool.recipient.route, Route::List | Route::Members { .. });
            let has_category =
                !attempt.restrictions.no_category && stores_category(attempt_ending_command(&command));
            let result = match (&*command, rejection) {
                // A mailbox has a limit of keywords. If the category's keyword exceeds that limit, the message is delivered without
                // a category.
                (_, Rejected::TooLarge { .. }) if has_category => {
                    attempt.restrictions.no_category = true;
                    Box::pin(self.build_delivery_command(&attempt)).await
                }
                (Command::Batch(_), rejection) if is_for_list => match rejection {
                    // The list member's record has changed, or the attempt has already ended. The queue finds out by checking in
                    // the store whether the recipient is still due.
                    Rejected::Stale(_) | Rejected::NoSuchMessage | Rejected::NoSuchRecipient => break false,
                    Rejected::DailyLimit { .. } | Rejected::TenantInactive(_) => {
                        Err(sending_limit_failure(rejection).into())
                    }
                    rejection => Err(Failure::local_error(rejection).into()),
                },
                (Command::Batch(_), rejection)
                    if !matches!(rejection, Rejected::NoSuchMessage | Rejected::NoSuchRecipient) =>
                {
                    Box::pin(self.handle_rejected_batch(&mut attempt, rejection)).await
                }
                // Nothing is left to do: an earlier attempt succeeded but its answer was lost, or an administrator released or
                // deleted the message.
                (_, Rejected::Stale(_) | Rejected::NoSuchMessage | Rejected::NoSuchRecipient) => break true,
                (Command::Append(_), rejection) => self.handle_rejected_append(&attempt, rejection),
                (Command::Deliver(_), rejection) => {
                    Box::pin(self.handle_rejected_deliver(&mut attempt, rejection)).await
                }
                // The stored queue record is damaged. The recipient stays due, and is retried when the queue next looks for due
                // recipients in the store.
                (_, rejection @ (Rejected::Damaged(_) | Rejected::Unreadable(_))) => {
                    tracing::error!(target: "angarium::queue", message = %attempt.recipient.message, why = %rejection, "cannot read the spool");
                    break true;
                }
                (_, rejection) => return Err(ActorError::because(rejection)),
            };
            command = self.command_for_result(&attempt, result).await?;
        };

        QUEUE_ATTEMPTS_TIME.took(attempt.started.elapsed());
        self.report_attempt_finished(attempt.recipient, is_recorded);
        Ok(())
    }

    /// Decides which result to record for the recipient after the store has refused to append the message to a mailbox.
    fn handle_rejected_append(&self, attempt: &DeliveryAttempt, rejection: Rejected) -> AttemptResult {
        match rejection {
            Rejected::OverQuota { .. } => {
                Err(Failure::internal(ReasonKind::MailboxFull, MAILBOX_FULL, rejection).into())
            }
            Rejected::Damaged(_) | Rejected::Unreadable(_) => Err(Failure::local_error(rejection).into()),
            Rejected::NoSuchAccount | Rejected::NoSuchMailbox => Err(account_deleted().into()),
            Rejected::Broken(error) => Err(ActorError::because(error).into()),
            other => {
                let why = Reason::new(ReasonKind::LocalError, other.to_string());
                Ok(self.build_settle_command(attempt, Settlement::Held { why }, None))
            }
        }
    }

    /// Builds a new command after the store has rejected the effects of Sieve scripts, usually by running the scripts again with
    /// restrictions. The message is never lost, whatever the scripts asked for.
    async fn handle_rejected_deliver(
        &self,
        attempt: &mut DeliveryAttempt,
        rejection: Rejected,
    ) -> AttemptResult {
        let restrictions = &mut attempt.restrictions;
        match rejection {
            // Another delivery or a client has changed the mailboxes or the records by which scripts detect duplicates, so just run
            // the scripts again.
            Rejected::Exists(_) | Rejected::NoSuchMailbox => {}
            Rejected::DailyLimit { .. } | Rejected::TenantInactive(_) => {
                restrictions.no_sending = Some(rejection.to_string())
            }
            Rejected::TooLarge { .. } | Rejected::NotPermitted(_) | Rejected::Broken(_)
                if restrictions.no_scripts.is_none() =>
            {
                restrictions.no_scripts = Some(rejection.to_string());
            }
            rejection => return self.handle_rejected_append(attempt, rejection),
        }

        restrictions.reruns += 1;
        if restrictions.reruns > MAX_SCRIPT_RERUNS {
            return Err(Failure::local_error(rejection).into());
        }
        self.build_delivery_command(attempt).await
    }

    /// Updates the metrics and writes the log line for an attempt whose command was committed.
    fn log_committed_attempt(&self, attempt: &DeliveryAttempt, command: &Command) {
        let begun = attempt.spool.message.first_due();
        let now = self.args.node.clock.timestamp();
        let message = attempt.recipient.message;
        let recipient = attempt.recipient.number.get();

        match attempt_ending_command(command) {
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
            Command::Settle(settle) => log_attempt_result(settle, begun, now),
            _ => {}
        }
    }
}
