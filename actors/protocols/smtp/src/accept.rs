//! Handles the end of a message: runs the last checks, adds DKIM signatures, and commits the message to the store. The reply 250
//! is sent only after that commit.

use std::collections::HashSet;

use bytes::Bytes;
use directory::{
    DirectorySnapshot, Routes, WOULD_VOUCH,
    credentials::{CredentialSource, made, provenance},
    has_unproven_author,
};
use dkim::MessageSigner;
use message::{
    AccountId, BodyKind, CommandId, DomainName, EmailAddress, MessageId, ReversePath, Timestamp,
    envelope::{Hold, Notify},
};
use operation_schema::Problem;
use runtime::clock::Clock;
use sender_checks::Findings;
use smtp::{MailTransaction, SmtpReply, reply::table};
use store::{
    blob::{BlobRef, PendingBlob},
    command::{Accept, Addressee, Batch, Command, Proposal, Spooled},
    propose::ProposeError,
    record::{
        marks::HoldMark,
        reason::{Reason, ReasonKind},
        spool::{Arrival, Priority, RecipientNumber, Route},
        trail::MAX_TRAIL_RECIPIENTS,
    },
};
use supervision::ActorError;

use super::{
    SmtpSession,
    body::{Body, IncomingMessage},
    masks::mask_envelope,
    new_recipients::{MAX_HELD_RECIPIENTS, build_hold_commands},
    quota::sending_refusal,
    replies::blob_error_reply,
};

/// A callback that adds store commands to the acceptance of a message. It gets the message just before the commit, and returns
/// the id for the batch and the further commands. These commands are applied atomically with the acceptance.
pub type ExtraCommands = Box<dyn FnOnce(&mut Spooled) -> (CommandId, Vec<Command>) + Send>;

/// Another name for [`ExtraCommands`].
pub type Together = ExtraCommands;

/// The result of the last checks of a message.
pub(super) enum CheckOutcome {
    Passed(Box<CheckedMessage>),
    Refused(SmtpReply),
}

/// A complete message as it enters the queue.
pub(super) struct CheckedMessage {
    pub(super) spooled: Spooled,
    /// The message text. This handle must stay alive until the store has answered the command that accepts the message.
    blob: PendingBlob,
    /// The recipients whose copies are put on hold in the queue instead of being forwarded, because this server would otherwise
    /// vouch for an author (From) who is not authenticated.
    not_forwarded: Vec<RecipientNumber>,
    /// For a message from a masked address (an alias that hides the real one): the store commands that record its conversation,
    /// so that follow-ups are sent from the same masked address.
    mask_records: Vec<Command>,
}

impl SmtpSession {
    /// Checks the complete message, and commits it to the queue. The reply is positive only if the message is durable.
    pub(super) async fn accept(
        &mut self,
        actor: String,
        extra_commands: Option<ExtraCommands>,
    ) -> Result<SmtpReply, ActorError> {
        let CheckedMessage {
            mut spooled,
            blob,
            not_forwarded,
            mask_records,
        } = match self.finish_and_check().await? {
            CheckOutcome::Passed(checked) => *checked,
            CheckOutcome::Refused(reply) => return Ok(reply),
        };

        // Collect the commands that must be committed atomically with the message.
        let credential_record = match spooled.arrival.login.filter(|_| spooled.options.hold.is_some()) {
            Some(sender) => match Box::pin(self.record_scheduling_credential(sender, &spooled)).await {
                Ok(record) => record,
                Err(reply) => return Ok(reply),
            },
            None => None,
        };
        let mut extra = extra_commands.map(|make| make(&mut spooled));
        let holds = if spooled.arrival.login.is_some() {
            match Box::pin(self.hold_new_recipients(&mut spooled, &actor)).await {
                Ok(holds) => holds,
                Err(reply) => return Ok(reply),
            }
        } else {
            build_hold_commands(
                &spooled,
                not_forwarded,
                &Reason::new(ReasonKind::Refused, HoldMark::UnprovenAuthor.to_string()),
                &actor,
            )
        };
        if !holds.is_empty() || !mask_records.is_empty() || credential_record.is_some() {
            let (_, commands) = extra.get_or_insert_with(|| (self.parts.node.ids.id(), Vec::new()));
            commands.extend(holds);
            commands.extend(mask_records);
            commands.extend(credential_record);
        }

        // Store the text, and then commit the command that accepts the message.
        let message = spooled.message;
        let reply = accepted_reply(message);
        let accept = Accept::new(spooled, blob.sealed.clone(), actor, reply.wire().trim_end());
        let node = &self.parts.node;
        let (id, mut command) = match extra {
            None => (node.ids.id(), Command::Accept(accept)),
            Some((id, mut commands)) => {
                commands.insert(0, Command::Accept(accept));
                (id, Command::Batch(Batch(commands)))
            }
        };
        if let Err(error) = node
            .store
            .store_direct_blob(&blob, &mut command, &|| node.ids.id())
            .await
        {
            return Ok(blob_error_reply(error));
        }
        let proposal = Proposal::new(id, node.clock.timestamp(), command);

        // This wait has no timeout, because a client must not be told to retry while its message may still be accepted.
        match node.store.propose(proposal).await {
            Ok(_) => Ok(reply),
            Err(error) => Ok(self.reply_to_failed_commit(message, &error)),
        }
    }

    /// The reply for a message whose commit the store has refused or has not confirmed. Unexpected failures are logged.
    fn reply_to_failed_commit(&self, message: MessageId, error: &ProposeError) -> SmtpReply {
        if let ProposeError::Rejected(rejection) = error
            && let Some(reply) = sending_refusal(rejection)
        {
            return reply;
        }
        if *error == ProposeError::Overloaded {
            return table::OVERLOADED;
        }
        if *error == ProposeError::Unknown && self.is_store_shared() {
            tracing::warn!(target: "angarium::smtp", %message, "the store has not confirmed a message; it may still be delivered");
            return table::UNCONFIRMED;
        }

        tracing::error!(target: "angarium::smtp", %message, why = %error, "a message was not accepted");
        table::LOCAL_ERROR
    }

    /// Builds the command that records which credential has scheduled a message for later sending. Returns `None` for a client
    /// without a credential, such as a relay that is trusted by its IP address.
    async fn record_scheduling_credential(
        &self,
        sender: AccountId,
        spooled: &Spooled,
    ) -> Result<Option<Command>, SmtpReply> {
        let credential = if self.parts.local_user.is_some() {
            Some(self.directory().credential_of(sender, CredentialSource::Local))
        } else {
            let direct = self.direct_credential.as_deref().cloned();
            direct.or_else(|| self.connection.credential())
        };
        let Some(credential) = credential else {
            return Ok(None);
        };

        let name = made::scheduled_mail(sender, spooled.message);
        let record = provenance::record(&self.parts.node, spooled.tenant, &name, credential, None).await;
        record.map_err(|error| {
            tracing::error!(target: "angarium::smtp", message = %spooled.message, %error, "cannot record who has scheduled a message");
            table::LOCAL_ERROR
        })
    }

    /// Writes the rest of the message text, and runs the final checks. The message is not committed yet, so a dry run can stop
    /// here.
    pub(super) async fn finish_and_check(&mut self) -> Result<CheckOutcome, ActorError> {
        self.end_text().await;
        if self.has_lost_login() {
            self.body = Some(Body::Failed(table::AUTH_REQUIRED));
        }

        let writing = match self.body.take() {
            Some(Body::Writing(writing)) => writing,
            Some(Body::Failed(reply)) => return Ok(CheckOutcome::Refused(reply)),
            None => return Err(ActorError::because("a message has ended that has not begun")),
        };
        let Some(id) = self.message_id() else {
            return Err(ActorError::because("a message has ended that has no id"));
        };

        Ok(match self.check_message(id, writing).await {
            Ok(checked) => CheckOutcome::Passed(Box::new(checked)),
            Err(reply) => CheckOutcome::Refused(reply),
        })
    }

    /// Checks and signs a complete message, and builds its record for the queue. The order of the steps matters:
    ///
    /// 1. The sender's permissions, the authentication of the message and the external scanners are checked.
    /// 2. The real address is removed from mail that is sent from a masked address.
    /// 3. DKIM signs the text, which no longer changes after this.
    /// 4. Quota, mailing lists and forwarding rules are checked.
    async fn check_message(
        &self,
        id: MessageId,
        mut writing: Box<IncomingMessage>,
    ) -> Result<CheckedMessage, SmtpReply> {
        // Check the sender again: since MAIL, the account may have been banned from sending, or may have lost this address.
        self.check_sending_ban()?;
        if self
            .mail()
            .is_some_and(|mail| !self.may_send_as(&mail.reverse_path))
        {
            return Err(table::NOT_YOUR_ADDRESS);
        }

        let mut findings = self
            .screen_message(writing.verifier.take(), writing.examiner.take())
            .await?;
        findings.notes.extend(writing.verdict.map(str::to_owned));
        let mut blob = writing.writer.seal_pending();
        let is_discarded = match &self.parts.scanners {
            Some(chain) => Box::pin(self.scan(chain, &mut blob, &mut writing.signer, &mut findings)).await?,
            None => false,
        };

        // Hide the real address behind a masked sender address only after the scanners have run, because a scanner may have added
        // the user's login name to the header.
        let masked = match writing.authorship {
            Some(authorship) => Box::pin(self.apply_mask(authorship, &mut blob, &mut writing.signer)).await?,
            None => None,
        };
        if let Some(masked) = &masked {
            writing.author = masked.mask.domain().name().cloned();
            // If the message is from a masked address, mailing lists must check the rewritten header, because their members will
            // see that address as the author.
            if let Some(header) = &mut writing.collected_header {
                header.bytes.clone_from(&masked.header);
            }
        }

        // DKIM signing comes after the scanners and the masking, because both may change the message.
        let signed = self
            .create_dkim_signatures(writing.signer, writing.author.as_ref())
            .await;
        let signatures = signed.map_err(|error| {
            tracing::error!(target: "angarium::smtp", message = %id, why = %error, "a message cannot be signed");
            table::LOCAL_ERROR
        })?;

        let sealed = &mut blob.sealed;
        self.check_size_against_quota(sealed.blob.octets).await?;
        let spooled = self.build_queue_record(id, sealed.blob.clone(), signatures, findings);
        let mut spooled = spooled.ok_or(table::LOCAL_ERROR)?;

        let mut mask_records = Vec::new();
        if let Some(masked) = masked {
            mask_records = Box::pin(self.build_masked_conversation_records(&masked, &spooled)).await?;
            mask_envelope(&mut spooled, masked.mask);
        }

        sealed.headline.aliases = recipients_by_alias(&spooled.recipients, &self.directory());
        // A sender with an account here can read the delivery history of their own message, so that history must not show which
        // account is behind a recipient's masked address (an alias that hides the real one).
        if spooled.arrival.login.is_some() {
            sealed
                .headline
                .aliases
                .retain(|(_, named, _)| !message::mask::has_form(named));
        }
        if is_discarded {
            for recipient in &mut spooled.recipients {
                recipient.route = Route::Discard;
            }
        }

        let mut not_forwarded = Vec::new();
        if let Some(header) = &writing.collected_header {
            Box::pin(self.check_list_post(&spooled, &header.bytes)).await?;
            not_forwarded = self.check_forwarding(&mut spooled, &header.bytes)?;
        }
        Ok(CheckedMessage {
            spooled,
            blob,
            not_forwarded,
            mask_records,
        })
    }

    /// Returns the recipients to hold because forwarding to them would vouch for an unauthenticated author. SMTP has one reply
    /// for all recipients, so the message is refused only if it would reach nobody. If there are too many recipients to hold, the
    /// whole message is quarantined instead.
    fn check_forwarding(
        &self,
        spooled: &mut Spooled,
        header: &[u8],
    ) -> Result<Vec<RecipientNumber>, SmtpReply> {
        if !has_unproven_author(&spooled.screening, &spooled.reverse_path, header) {
            return Ok(Vec::new());
        }

        let mut held = self.directory().avoid_vouching(spooled, header);
        // A bounce is held instead of refused, because nobody would be told of its refusal.
        if held.len() == spooled.recipients.len() && spooled.reverse_path != ReversePath::Null {
            return Err(SmtpReply::new("550 5.7.26", &format!("Refused: {WOULD_VOUCH}")));
        }
        if held.len() > MAX_HELD_RECIPIENTS || spooled.screening.quarantine.is_some() {
            spooled
                .screening
                .quarantine
                .get_or_insert_with(|| HoldMark::UnprovenAuthor.to_string());
            held.clear();
        }
        Ok(held)
    }

    /// The DKIM-Signature fields of the message, with the keys of its author's domain.
    async fn create_dkim_signatures(
        &self,
        signer: Option<MessageSigner>,
        author: Option<&DomainName>,
    ) -> Result<Bytes, Problem> {
        let (Some(signer), Some(author)) = (signer, author) else {
            return Ok(Bytes::new());
        };

        let parts = &self.parts;
        let keys = parts.logins.directory.dkim_keys(&parts.node, author).await?;
        let Some(keys) = keys else {
            return Ok(Bytes::new());
        };

        Ok(keys.sign(signer, parts.node.clock.timestamp())?.into())
    }

    /// The final reply for a message whose text was arriving when the session crashed: 250 if the store had already accepted the
    /// message.
    pub(super) async fn reply_after_crash(&self) -> SmtpReply {
        let Some(id) = self.message_id() else {
            return table::LOCAL_ERROR;
        };

        // The store handles this lookup only after the command that the crashed session had proposed. So the answer is final:
        // that command has been either applied or withdrawn.
        match self.parts.node.store.recall(self.tenant(), id).await {
            Ok(true) => accepted_reply(id),
            Err(_) if self.is_store_shared() => table::UNCONFIRMED,
            Ok(false) | Err(_) => table::LOCAL_ERROR,
        }
    }

    /// Whether the store is shared with other machines, which may still commit a message after this node has got no answer.
    fn is_store_shared(&self) -> bool {
        self.parts.node.cluster.is_some() || self.parts.node.store.is_remote()
    }

    /// The record of the message for the queue. `None` without a transaction.
    fn build_queue_record(
        &self,
        id: MessageId,
        blob: BlobRef,
        signatures: Bytes,
        findings: Findings,
    ) -> Option<Spooled> {
        let server = &self.state.server;
        let transaction = server.transaction()?;
        let mail = &transaction.mail;
        let (at, due) = arrival_and_due_times(&self.parts.node.clock, mail.options.hold);
        let (screening, verdicts) = findings.finish();

        Some(Spooled {
            tenant: self.tenant(),
            message: id,
            reverse_path: mail.reverse_path.clone(),
            body: match mail.body {
                BodyKind::SevenBit => BodyKind::SevenBit,
                BodyKind::EightBitMime | BodyKind::BinaryMime => BodyKind::EightBitMime,
            },
            blob,
            arrival: Arrival {
                connection: Some(self.connection.id),
                peer: Some(self.state.peer),
                helo: self.helo().to_owned(),
                protocol: server.protocol(),
                tls: self.connection.tls().map(|tls| tls.shown()),
                login: server.login().map(|login| login.account),
                verdicts,
                ..Arrival::new(at)
            },
            priority: Priority::default(),
            due,
            options: mail.options.clone(),
            signatures,
            screening,
            recipients: self.expanded_recipients(transaction, id, self.parts.node.clock.steady()),
        })
    }

    /// The recipients after the expansion of aliases, without duplicates.
    fn expanded_recipients(
        &self,
        transaction: &MailTransaction<Routes>,
        message: MessageId,
        at: Timestamp,
    ) -> Vec<Addressee> {
        let directory = self.directory();
        let is_from_outside = self.login().is_none();
        let mut seen_accounts = HashSet::new();
        let mut seen_addresses = HashSet::new();
        let mut addressees = Vec::with_capacity(self.state.addressees);

        for recipient in transaction.recipients.iter() {
            let Some(named) = self.effective_recipient_address(&recipient.named) else {
                continue;
            };
            let mut options = recipient.named.options.clone();

            for (address, route) in &recipient.route {
                let is_new = match route {
                    // Do not remove a masked address (an alias that hides the real one) as a duplicate of another address of the
                    // same account: that would tell the sender who owns the masked address.
                    Route::Local(_) if directory.tenant_of_mask(address).is_some() => {
                        seen_addresses.insert(address.lookup_key())
                    }
                    Route::Local(account) => seen_accounts.insert(*account),
                    Route::Tenant(_) | Route::List | Route::Members { .. } => {
                        seen_addresses.insert(address.lookup_key())
                    }
                    // Compare remote addresses exactly, because only their own server knows whether case matters. RFC 5321 §2.4
                    Route::Remote(_) | Route::Forward { .. } => seen_addresses.insert(address.to_string()),
                    Route::Discard | Route::Webhook(_) | Route::Archive(_) => true,
                };
                if !is_new {
                    continue;
                }

                // Mail from another server that an alias redirects counts as forwarded mail, whose return path may need rewriting
                // (SRS).
                let mut route = route.clone();
                if is_from_outside && *address != named {
                    let sender = &transaction.mail.reverse_path;
                    route = directory.forward(route, sender, named.domain(), message, at);
                }
                addressees.push(Addressee {
                    address: address.clone(),
                    original: without_source_route(&recipient.named.original).to_owned(),
                    route,
                    options: options.clone(),
                });

                // If an alias has several targets, only the first keeps NOTIFY=SUCCESS, so that the sender gets a single delivery
                // notification for the alias.
                options.notify = options.notify.map(Notify::without_success);
            }
        }
        addressees
    }
}

/// The recipients that the client has addressed through an alias, for the delivery history. Each entry holds the recipient's
/// index, the address in RCPT, and the recipient's own address.
fn recipients_by_alias(
    recipients: &[Addressee],
    directory: &DirectorySnapshot,
) -> Vec<(u16, EmailAddress, EmailAddress)> {
    let mut aliases = Vec::new();
    for (number, recipient) in (0..).zip(recipients).take(MAX_TRAIL_RECIPIENTS) {
        if let Some((named, own)) = alias_and_own_address(recipient, directory) {
            aliases.push((number, named, own));
        }
    }
    aliases
}

/// The address in a valid path, without the source route `@a,@b:` that may precede it. The queue finds the alias that a sender wrote
/// to by parsing this text as an address. If that failed, a bounce would name the alias's target instead.
fn without_source_route(path: &str) -> &str {
    match path.split_once(':') {
        Some((route, address)) if route.starts_with('@') => address,
        _ => path,
    }
}

/// The address in RCPT and the recipient's own address, if the two differ.
fn alias_and_own_address(
    recipient: &Addressee,
    directory: &DirectorySnapshot,
) -> Option<(EmailAddress, EmailAddress)> {
    let named = EmailAddress::parse_utf8(&recipient.original).ok()?;
    let own = match recipient.route {
        Route::Local(account) => directory.address(account)?,
        _ => &recipient.address,
    };

    if named == *own || named.lookup_key() == own.lookup_key() {
        return None;
    }
    Some((named, own.clone()))
}

fn accepted_reply(message: MessageId) -> SmtpReply {
    SmtpReply::new("250 2.0.0", &format!("Ok, accepted as {message}"))
}

/// The arrival time of a message, and the time at which its delivery may begin. While the system clock is in doubt, the two come
/// from different estimates of the current time.
fn arrival_and_due_times(clock: &Clock, hold: Option<Hold>) -> (Timestamp, Timestamp) {
    let Some(hold) = hold else {
        // Unscheduled mail is due at once. Its arrival is the latest plausible time, so that a clock that is behind does not
        // shorten the message's lifetime in the queue.
        let due = clock.timestamp();
        return (clock.latest().max(due), due);
    };

    let at = match hold {
        Hold::For(_) => clock.steady(),
        // Take the earliest plausible time. A message is never due before its arrival, so a clock that is ahead would postpone
        // the date that the sender chose.
        Hold::Until(_) => clock.earliest(),
    };
    (at, hold.due(at))
}
