//! The end of a message: its last checks, its signatures, and the command that makes it durable. Only then is the reply 250.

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
    body::{Body, Writing, refusal},
    masks::mask_envelope,
    new_recipients::{MAX_HELD, hold},
    quota::not_sent,
};

/// Gets a message that is about to be accepted. Returns the id of the command, and other changes that are made with the acceptance
/// or not at all.
pub type ExtraCommands = Box<dyn FnOnce(&mut Spooled) -> (CommandId, Vec<Command>) + Send>;

/// Another name for [`ExtraCommands`].
pub type Together = ExtraCommands;

/// The result of the last checks of a message.
pub(super) enum Checked {
    Passed(Box<CheckedMessage>),
    Refused(SmtpReply),
}

/// A complete message as it enters the queue.
pub(super) struct CheckedMessage {
    pub(super) spooled: Spooled,
    /// Its text. It must be kept until the store has answered the command.
    blob: PendingBlob,
    /// Recipients that are held, because forwarding would vouch for the author.
    not_forwarded: Vec<RecipientNumber>,
    /// What is stored about a message from a mask.
    mask_records: Vec<Command>,
}

impl SmtpSession {
    /// Accepts the message. The reply is positive only if the message is durable.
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
        } = match self.complete().await? {
            Checked::Passed(checked) => *checked,
            Checked::Refused(reply) => return Ok(reply),
        };
        let maker_record = match spooled.arrival.login.filter(|_| spooled.options.hold.is_some()) {
            Some(sender) => match Box::pin(self.record_maker(sender, &spooled)).await {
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
            hold(
                &spooled,
                not_forwarded,
                &Reason::new(ReasonKind::Refused, HoldMark::UnprovenAuthor.to_string()),
                &actor,
            )
        };
        if !holds.is_empty() || !mask_records.is_empty() || maker_record.is_some() {
            let (_, commands) = extra.get_or_insert_with(|| (self.parts.node.ids.id(), Vec::new()));
            commands.extend(holds);
            commands.extend(mask_records);
            commands.extend(maker_record);
        }

        let message = spooled.message;
        let reply = accepted(message);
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
            return Ok(refusal(error));
        }
        let proposal = Proposal::new(id, node.clock.timestamp(), command);

        // Without a time limit: a client must not be told to try again while its message may still be accepted.
        let Err(why) = node.store.propose(proposal).await else {
            return Ok(reply);
        };

        if let ProposeError::Rejected(why) = &why
            && let Some(reply) = not_sent(why)
        {
            return Ok(reply);
        }
        if why == ProposeError::Overloaded {
            return Ok(table::OVERLOADED);
        }
        if why == ProposeError::Unknown && self.is_store_shared() {
            tracing::warn!(target: "angarium::smtp", %message, "the store has not confirmed a message; it may still be delivered");
            return Ok(table::UNCONFIRMED);
        }
        tracing::error!(target: "angarium::smtp", %message, %why, "a message was not accepted");
        Ok(table::LOCAL_ERROR)
    }

    /// The command that records which credential has scheduled a message. A relay presents none.
    async fn record_maker(&self, sender: AccountId, spooled: &Spooled) -> Result<Option<Command>, SmtpReply> {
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

    /// Ends the text of the message and checks it. Nothing is accepted yet.
    pub(super) async fn complete(&mut self) -> Result<Checked, ActorError> {
        self.end_text().await;
        if self.has_lost_login() {
            self.body = Some(Body::Failed(table::AUTH_REQUIRED));
        }

        let writing = match self.body.take() {
            Some(Body::Writing(writing)) => writing,
            Some(Body::Failed(reply)) => return Ok(Checked::Refused(reply)),
            None => return Err(ActorError::because("a message has ended that has not begun")),
        };
        let Some(id) = self.message_id() else {
            return Err(ActorError::because("a message has ended that has no id"));
        };

        Ok(match self.check_message(id, writing).await {
            Ok(checked) => Checked::Passed(Box::new(checked)),
            Err(reply) => Checked::Refused(reply),
        })
    }

    /// The checks of a complete message, and its signatures.
    async fn check_message(
        &self,
        id: MessageId,
        mut writing: Box<Writing>,
    ) -> Result<CheckedMessage, SmtpReply> {
        // Since MAIL, the account can have been banned from sending, or have lost this address.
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

        // A scanner may have added the user's login to the header.
        let masked = match writing.authorship {
            Some(authorship) => Box::pin(self.apply_mask(authorship, &mut blob, &mut writing.signer)).await?,
            None => None,
        };
        if let Some(masked) = &masked {
            writing.author = masked.mask.domain().name().cloned();
            // A mailing list judges the author that it will see.
            if let Some(header) = &mut writing.post_header {
                header.bytes.clone_from(&masked.header);
            }
        }

        // After the scanners, which may change the message.
        let signed = self.sign(writing.signer, writing.author.as_ref()).await;
        let signatures = signed.map_err(|why| {
            tracing::error!(target: "angarium::smtp", message = %id, %why, "a message cannot be signed");
            table::LOCAL_ERROR
        })?;

        let sealed = &mut blob.sealed;
        self.check_size(sealed.blob.octets).await?;
        let spooled = self.spooled(id, sealed.blob.clone(), signatures, findings);
        let mut spooled = spooled.ok_or(table::LOCAL_ERROR)?;
        let mut mask_records = Vec::new();
        if let Some(masked) = masked {
            mask_records = Box::pin(self.remember_masked(&masked, &spooled)).await?;
            mask_envelope(&mut spooled, masked.mask);
        }
        sealed.headline.aliases = aliases(&spooled.recipients, &self.directory());
        // A colleague can read the history of their own message, and must not learn who is behind a mask.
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
        if let Some(header) = &writing.post_header {
            Box::pin(self.check_post(&spooled, &header.bytes)).await?;
            not_forwarded = self.check_forwarding(&mut spooled, &header.bytes)?;
        }
        Ok(CheckedMessage {
            spooled,
            blob,
            not_forwarded,
            mask_records,
        })
    }

    /// Returns the recipients to hold. There is one reply for all, so the message is refused only if it could reach none.
    fn check_forwarding(
        &self,
        spooled: &mut Spooled,
        header: &[u8],
    ) -> Result<Vec<RecipientNumber>, SmtpReply> {
        if !has_unproven_author(&spooled.screening, &spooled.reverse_path, header) {
            return Ok(Vec::new());
        }

        let mut stopped = self.directory().avoid_vouching(spooled, header);
        // Nobody would learn of a bounce that is refused.
        if stopped.len() == spooled.recipients.len() && spooled.reverse_path != ReversePath::Null {
            return Err(SmtpReply::new("550 5.7.26", &format!("Refused: {WOULD_VOUCH}")));
        }
        if stopped.len() > MAX_HELD || spooled.screening.quarantine.is_some() {
            spooled
                .screening
                .quarantine
                .get_or_insert_with(|| HoldMark::UnprovenAuthor.to_string());
            stopped.clear();
        }
        Ok(stopped)
    }

    /// The DKIM-Signature fields of the message, with the keys of its author's domain.
    async fn sign(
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

    /// The reply to a message during whose text the session has crashed: 250 if it had been accepted.
    pub(super) async fn recall(&self) -> SmtpReply {
        let Some(id) = self.message_id() else {
            return table::LOCAL_ERROR;
        };

        // Queued behind the proposal, which was withdrawn with the session unless it had been applied.
        match self.parts.node.store.recall(self.tenant(), id).await {
            Ok(true) => accepted(id),
            Err(_) if self.is_store_shared() => table::UNCONFIRMED,
            Ok(false) | Err(_) => table::LOCAL_ERROR,
        }
    }

    /// Whether other machines may commit a message for which this one has no answer.
    fn is_store_shared(&self) -> bool {
        self.parts.node.cluster.is_some() || self.parts.node.store.is_remote()
    }

    /// The record of the message for the queue. `None` without a transaction.
    fn spooled(
        &self,
        id: MessageId,
        blob: BlobRef,
        signatures: Bytes,
        findings: Findings,
    ) -> Option<Spooled> {
        let server = &self.state.server;
        let transaction = server.transaction()?;
        let mail = &transaction.mail;
        let (at, due) = arrival_and_due(&self.parts.node.clock, mail.options.hold);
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
            recipients: self.addressees(transaction, id, self.parts.node.clock.steady()),
        })
    }

    /// The recipients after the expansion of aliases, without duplicates.
    fn addressees(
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
            let Some(named) = self.address(&recipient.named) else {
                continue;
            };
            let mut options = recipient.named.options.clone();

            for (address, route) in &recipient.route {
                let is_new = match route {
                    // Merging a mask with another address of its owner would tell the sender whose mask it is.
                    Route::Local(_) if directory.tenant_of_mask(address).is_some() => {
                        seen_addresses.insert(address.lookup_key())
                    }
                    Route::Local(account) => seen_accounts.insert(*account),
                    Route::Tenant(_) | Route::List | Route::Members { .. } => {
                        seen_addresses.insert(address.lookup_key())
                    }
                    // Only its own server knows whether upper case matters. RFC 5321 §2.4
                    Route::Remote(_) | Route::Forward { .. } => seen_addresses.insert(address.to_string()),
                    Route::Discard | Route::Webhook(_) | Route::Archive(_) => true,
                };
                if !is_new {
                    continue;
                }

                // Mail from outside that an alias sends on is forwarded mail.
                let mut route = route.clone();
                if is_from_outside && *address != named {
                    let sender = &transaction.mail.reverse_path;
                    route = directory.forward(route, sender, named.domain(), message, at);
                }
                addressees.push(Addressee {
                    address: address.clone(),
                    original: recipient.named.original.to_string(),
                    route,
                    options: options.clone(),
                });

                // One report for all to whom an address leads.
                options.notify = options.notify.map(Notify::without_success);
            }
        }
        addressees
    }
}

/// The recipients that the client has named by another address, for the history of the message.
fn aliases(
    recipients: &[Addressee],
    directory: &DirectorySnapshot,
) -> Vec<(u16, EmailAddress, EmailAddress)> {
    let alias = |(number, recipient): (u16, &Addressee)| {
        let named = EmailAddress::parse_utf8(&recipient.original).ok()?;
        let own = match recipient.route {
            Route::Local(account) => directory.address(account)?,
            _ => &recipient.address,
        };
        let is_alias = named != *own && named.lookup_key() != own.lookup_key();
        is_alias.then(|| (number, named, own.clone()))
    };

    (0..)
        .zip(recipients)
        .take(MAX_TRAIL_RECIPIENTS)
        .filter_map(alias)
        .collect()
}

fn accepted(message: MessageId) -> SmtpReply {
    SmtpReply::new("250 2.0.0", &format!("Ok, accepted as {message}"))
}

/// The time of a message's arrival, and when its delivery may begin. They are taken from different times while the clock is in doubt.
fn arrival_and_due(clock: &Clock, hold: Option<Hold>) -> (Timestamp, Timestamp) {
    let Some(hold) = hold else {
        // The mail is due at once, and a clock that is behind does not shorten its life in the queue.
        let due = clock.timestamp();
        return (clock.latest().max(due), due);
    };

    let at = match hold {
        Hold::For(_) => clock.steady(),
        // A hold never ends before the arrival, so a clock that is ahead would move the sender's date.
        Hold::Until(_) => clock.earliest(),
    };
    (at, hold.due(at))
}
