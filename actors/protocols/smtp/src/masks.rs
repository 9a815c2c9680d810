//! Submitted mail from a masked address. SMTP, JMAP, REST, ActiveSync and `sendmail` all submit through a session, so this is the
//! one place that keeps the real address out of what users write.

mod answered;
mod choice;
mod originals;

use directory::masks::conversations::Conversation;
use dkim::MessageSigner;
use message::{
    AccountId, EmailAddress, MessageId, ReversePath, TenantId,
    field::{named_fields, split_header},
    submission::Claims,
};
use operation_schema::Problem;
use scanners::ScanContent;
use search::masking::{Masking, MaskingError};
use smtp::{SmtpReply, reply::table};
use store::{
    blob::PendingBlob,
    command::Command,
    record::{
        organisation::SelfService,
        spool::{Route, Spooled},
    },
    store::Store,
};

pub use self::answered::{AnsweredMail, mask_of_draft};
use super::{SmtpSession, body::refusal, scan::unreadable};

/// What the header of a submitted message says about its authors and its conversation.
pub(super) struct Authorship {
    /// From, then Sender.
    authors: Vec<EmailAddress>,
    /// False for a new message of plain text, which then costs no read.
    may_be_answer: bool,
}

/// The mask from which a message is to be sent.
struct ChosenMask {
    address: EmailAddress,
    /// Another account than the sender's if a delegate answers.
    owner: AccountId,
    /// The ids in the queue of the masked mail that the message answers, as far as that mail is still stored.
    originals: Vec<MessageId>,
}

/// A message that was rewritten for a mask.
pub(super) struct MaskedMail {
    pub(super) mask: EmailAddress,
    owner: AccountId,
    /// Read before the rewriting, because the sent copy of the mail program has the Message-ID from then.
    conversation: Conversation,
    /// The header section as it leaves.
    pub(super) header: Vec<u8>,
}

/// The rewriting of one message.
struct Rewriting {
    masking: Masking,
    tenant: TenantId,
    chosen: ChosenMask,
    recipients: Vec<EmailAddress>,
    max_bytes: usize,
}

impl Authorship {
    pub(super) fn new(claims: &Claims, header: &[u8]) -> Self {
        // A receipt, a calendar's answer and a forward may name their original only in a part.
        let may_have_parts = named_fields(header).any(|(name, field)| {
            name.eq_ignore_ascii_case(b"content-type")
                && !field
                    .to_ascii_lowercase()
                    .starts_with(b"content-type: text/plain")
        });
        Self {
            may_be_answer: may_have_parts || Conversation::of(header).may_be_reply(),
            authors: claims.from.iter().chain(&claims.sender).cloned().collect(),
        }
    }
}

impl Rewriting {
    /// The message without the real addresses, and what is to be remembered of it. Blocks.
    fn apply(self, store: &Store, text: &[u8]) -> Result<(Vec<u8>, MaskedMail), SmtpReply> {
        let ChosenMask {
            address: mask,
            owner,
            originals,
        } = self.chosen;

        // A sender can list guesses, and see which of them is missing from the quote, or from a reply to all.
        let answers_guess = Conversation::of(text)
            .with_parts(text)
            .answers_guess(
                &store.snapshot(),
                self.tenant,
                owner,
                &self.recipients,
                &originals,
            )
            .map_err(lookup_failed)?;
        let may_confirm = answers_guess && (self.recipients.len() > 1 || self.masking.is_repeated_in(text));
        // A mail program can decode a guess that the delivery has not recognised.
        if may_confirm || (!originals.is_empty() && self.masking.is_quoted_in(text)) {
            return Err(refused(
                "The message that you answer names one of your addresses beside the masked one. Hiding that address \
                 would show the sender that it is yours: answer only the sender and without a quote, or write a new \
                 message from the masked address",
            ));
        }

        let masked = self
            .masking
            .message_within(text, self.max_bytes)
            .map_err(cannot_mask)?;
        let conversation = Conversation::of(text);
        let fields = split_header(&masked).take_while(|field| !field.starts_with(b"\r\n"));
        let header = fields.flatten().copied().collect();
        Ok((
            masked,
            MaskedMail {
                mask,
                owner,
                conversation,
                header,
            },
        ))
    }
}

impl SmtpSession {
    /// Hides the real address if the message is from a mask, or answers mail to one. Then `blob` and `signer` are replaced.
    pub(super) async fn apply_mask(
        &self,
        authorship: Authorship,
        blob: &mut PendingBlob,
        signer: &mut Option<MessageSigner>,
    ) -> Result<Option<MaskedMail>, SmtpReply> {
        let Some(account) = self.login().map(|login| login.account) else {
            return Ok(None);
        };
        let chosen = self.choose_mask(account, &authorship, blob).await;
        let concerns_mask = match &chosen {
            Ok(chosen) => chosen.is_some(),
            Err(reply) => reply.wire().starts_with('5'),
        };
        // A mask is never among the senders of a restriction, and the usual refusals name it.
        if concerns_mask && !self.access().is_unrestricted() {
            let reason = "A restricted password or token cannot answer mail to a masked address";
            return Err(SmtpReply::new("550 5.7.1", reason));
        }
        let Some(chosen) = chosen? else {
            return Ok(None);
        };

        if let Err(problem) = self
            .directory()
            .require_allowed(self.tenant(), SelfService::Masks)
        {
            let mask = &chosen.address;
            let reason = format!("Cannot send from {mask}, or answer its mail: {}", problem.message);
            return Err(SmtpReply::new("550 5.7.1", &reason));
        }
        // An alias that is not loaded would stay visible in the text.
        if !self.is_tenant_loaded() {
            return Err(super::loading::still_loading());
        }
        if self.state.provider.is_some() {
            return Err(refused(
                "Mail from a masked address, or a reply to its mail, cannot be sent through a connected account",
            ));
        }

        let node = &self.parts.node;
        let directory = self.directory();
        let address = chosen.address.clone();
        let owner = chosen.owner;
        let masking = node.try_read(move |store| directory.masking_in(store, &address, &[account, owner]));
        let masking = masking.await.map_err(lookup_failed)?;

        let text = self.text_of(blob).await?;
        let limit = usize::try_from(self.state.server.settings().max_message_size).unwrap_or(usize::MAX);
        let rewriting = Rewriting {
            // The author may be an address at which the account gets no mail.
            masking: masking.hiding(&authorship.authors),
            tenant: self.tenant(),
            chosen,
            recipients: self.named_recipients(),
            // The fields that this server has added may have brought the message above the limit already. Then it must not grow.
            max_bytes: limit.max(text.len()),
        };
        let masked = node.read_for(account, move |store| rewriting.apply(store, &text));
        let (masked, mail) = masked.await.or(Err(table::LOCAL_ERROR))??;

        if let Some(signer) = signer {
            *signer = MessageSigner::new();
            signer.feed(&masked);
        }
        let mut writer = node.store.direct_blob_writer(self.tenant(), node.ids.id());
        writer.push(&masked).await.map_err(refusal)?;
        *blob = writer.seal_pending();
        Ok(Some(mail))
    }

    async fn text_of(&self, blob: &PendingBlob) -> Result<Vec<u8>, SmtpReply> {
        let content = ScanContent::read(&self.parts.node, self.tenant(), &blob.sealed).await;
        let content = content.map_err(unreadable)?;

        let mut text = Vec::new();
        for number in 0..content.pieces() {
            text.extend_from_slice(&content.piece(number).await.map_err(unreadable)?);
        }
        Ok(text)
    }

    /// The commands that remember a message from a mask, so that a follow-up comes from the mask too.
    pub(super) async fn remember_masked(
        &self,
        masked: &MaskedMail,
        spooled: &Spooled,
    ) -> Result<Vec<Command>, SmtpReply> {
        let recipients = self.named_recipients();
        let records_of = |conversation: &Conversation| {
            conversation.sent_records(&masked.mask, spooled.message, &recipients, spooled.arrival.at)
        };
        let mut all = vec![records_of(&masked.conversation)];
        // A copy to the user's own address has the Message-ID as it has left.
        let as_sent = Conversation::of(&masked.header);
        if !as_sent.has_id_of(&masked.conversation) {
            all.push(records_of(&as_sent));
        }

        let tenant = spooled.tenant;
        let owner = masked.owner;
        let read = move |store: &Store| {
            let mut saves = Vec::new();
            for records in &all {
                saves.extend(
                    records
                        .saves(&store.snapshot(), tenant, owner)?
                        .into_iter()
                        .flatten(),
                );
            }
            Ok::<_, Problem>(saves)
        };
        let saves = self.parts.node.try_read(read).await.map_err(lookup_failed)?;
        Ok(saves.into_iter().map(Command::Save).collect())
    }

    /// The recipients before the expansion of aliases.
    fn named_recipients(&self) -> Vec<EmailAddress> {
        let recipients = self
            .state
            .server
            .transaction()
            .into_iter()
            .flat_map(|it| it.recipients.iter());
        recipients
            .filter_map(|recipient| self.address(&recipient.named))
            .collect()
    }
}

/// Removes the real address from the envelope of a masked message.
pub(super) fn mask_envelope(spooled: &mut Spooled, mask: EmailAddress) {
    if spooled.reverse_path != ReversePath::Null {
        spooled.reverse_path = ReversePath::Address(mask);
    }
    spooled.options.submitter = None;
    spooled.options.envelope_id = None;

    // XVERP has made these return paths from the client's.
    for recipient in &mut spooled.recipients {
        if let Route::Forward { domain, .. } = &recipient.route {
            recipient.route = Route::Remote(domain.clone());
        }
    }
}

/// Refuses a message that would show who is behind a mask. X.6.0: "other or undefined media error". RFC 3463 §3.7
fn refused(reason: &str) -> SmtpReply {
    SmtpReply::new("554 5.6.0", reason)
}

fn cannot_mask(error: MaskingError) -> SmtpReply {
    let codes = match error {
        MaskingError::TooLarge => "552 5.3.4",
        _ => "554 5.6.0",
    };
    SmtpReply::new(
        codes,
        &format!("Cannot send from the masked address: {}", error.reason()),
    )
}

pub(super) fn lookup_failed(error: Problem) -> SmtpReply {
    let Problem { message, .. } = error;
    tracing::warn!(target: "angarium::smtp", error = message, "cannot look up a masked address");
    table::LOCAL_ERROR
}
