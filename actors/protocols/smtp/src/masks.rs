//! Submitted mail from a masked address ("mask"), which is an alias that hides the user's real address. SMTP, JMAP, REST,
//! ActiveSync and `sendmail` all submit through a session, so this is the one place that removes the real address from outgoing
//! mail.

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
use super::{
    SmtpSession,
    replies::{blob_error_reply, directory_loading_reply, unreadable_reply},
};

/// What the header of a submitted message says about its authors and its conversation.
pub(super) struct Authorship {
    /// The addresses in From, followed by the address in Sender.
    authors: Vec<EmailAddress>,
    /// Whether the message may be a reply or a forward. If not, the store need not be searched for its original.
    may_be_answer: bool,
}

/// The masked address from which a message will be sent, with its owner.
struct ChosenMask {
    address: EmailAddress,
    /// The account that owns the masked address. It differs from the sending account if a delegate replies.
    owner: AccountId,
    /// The queue ids of the messages to the masked address that this message replies to, as far as they are still stored.
    originals: Vec<MessageId>,
}

/// The details of a message that was rewritten to come from a masked address.
pub(super) struct MaskedMail {
    pub(super) mask: EmailAddress,
    owner: AccountId,
    /// The values that identify the message's conversation, from before the header was rewritten. They are kept because the mail
    /// client's copy in Sent has the original Message-ID.
    conversation: Conversation,
    /// The header section after the rewriting, as recipients will see it.
    pub(super) header: Vec<u8>,
}

/// Everything that is needed to rewrite one message for a masked address.
struct MaskRewrite {
    masking: Masking,
    tenant: TenantId,
    chosen: ChosenMask,
    recipients: Vec<EmailAddress>,
    max_bytes: usize,
}

impl Authorship {
    pub(super) fn new(claims: &Claims, header: &[u8]) -> Self {
        // A read receipt, a reply to an invitation or a forward may refer to its original only inside a MIME part.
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

impl MaskRewrite {
    /// Returns the message with the real addresses hidden, and the details to record about it. Blocks on store reads.
    fn apply(self, store: &Store, text: &[u8]) -> Result<(Vec<u8>, MaskedMail), SmtpReply> {
        let ChosenMask {
            address: mask,
            owner,
            originals,
        } = self.chosen;

        // An outsider can send a message to the masked address that contains guesses of the owner's real address. The server
        // would remove a correct guess from the quote or the recipients of a reply, and so confirm it. Such a reply is refused.
        let answers_guess = Conversation::of(text)
            .with_parts(text)
            .answers_guess(
                &store.snapshot(),
                self.tenant,
                owner,
                &self.recipients,
                &originals,
            )
            .map_err(lookup_failure_reply)?;
        let may_confirm = answers_guess && (self.recipients.len() > 1 || self.masking.is_repeated_in(text));
        // Also refuse a reply that quotes the real address. An outsider may have encoded a guess of that address so that it was
        // not recognised at delivery, and the mail client may have decoded it.
        if may_confirm || (!originals.is_empty() && self.masking.is_quoted_in(text)) {
            return Err(masking_refusal(
                "The message that you answer names one of your addresses beside the masked one. Hiding that address \
                 would show the sender that it is yours: answer only the sender and without a quote, or write a new \
                 message from the masked address",
            ));
        }

        let masked = self
            .masking
            .message_within(text, self.max_bytes)
            .map_err(masking_failure_reply)?;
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
    /// Hides the real address if the message is from a masked address, or replies to mail that came to one. In that case `blob`
    /// and `signer` are replaced for the rewritten text.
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
        // A restricted credential can never send from a masked address. It gets a neutral reply, because the usual refusals would
        // reveal that address.
        if concerns_mask && !self.credential_access().is_unrestricted() {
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
        // Defer the message until all of the tenant's addresses are loaded into memory. An alias of the user that is not loaded yet
        // would stay in the text, and reveal who is behind the masked address.
        if !self.is_tenant_loaded() {
            return Err(directory_loading_reply());
        }
        if self.state.provider.is_some() {
            return Err(masking_refusal(
                "Mail from a masked address, or a reply to its mail, cannot be sent through a connected account",
            ));
        }

        let node = &self.parts.node;
        let directory = self.directory();
        let address = chosen.address.clone();
        let owner = chosen.owner;
        let masking = node.try_read(move |store| directory.masking_in(store, &address, &[account, owner]));
        let masking = masking.await.map_err(lookup_failure_reply)?;

        let text = self.read_whole_text(blob).await?;
        let limit = usize::try_from(self.state.server.settings().max_message_size).unwrap_or(usize::MAX);
        let rewriting = MaskRewrite {
            // Hide From and Sender too: they may be addresses at which the account receives no mail, and so not among its known
            // addresses.
            masking: masking.hiding(&authorship.authors),
            tenant: self.tenant(),
            chosen,
            recipients: self.recipients_before_alias_expansion(),
            // Header fields that this server has added may already have pushed the message over the size limit. It then must not
            // grow further.
            max_bytes: limit.max(text.len()),
        };
        let masked = node.read_for(account, move |store| rewriting.apply(store, &text));
        let (masked, mail) = masked.await.or(Err(table::LOCAL_ERROR))??;

        if let Some(signer) = signer {
            *signer = MessageSigner::new();
            signer.feed(&masked);
        }
        let mut writer = node.store.direct_blob_writer(self.tenant(), node.ids.id());
        writer.push(&masked).await.map_err(blob_error_reply)?;
        *blob = writer.seal_pending();
        Ok(Some(mail))
    }

    async fn read_whole_text(&self, blob: &PendingBlob) -> Result<Vec<u8>, SmtpReply> {
        let content = ScanContent::read(&self.parts.node, self.tenant(), &blob.sealed).await;
        let content = content.map_err(unreadable_reply)?;

        let mut text = Vec::new();
        for number in 0..content.pieces() {
            text.extend_from_slice(&content.piece(number).await.map_err(unreadable_reply)?);
        }
        Ok(text)
    }

    /// Builds the commands that record a message from a masked address, so that a follow-up is sent from the same masked address.
    pub(super) async fn build_masked_conversation_records(
        &self,
        masked: &MaskedMail,
        spooled: &Spooled,
    ) -> Result<Vec<Command>, SmtpReply> {
        let recipients = self.recipients_before_alias_expansion();
        let records_of = |conversation: &Conversation| {
            conversation.sent_records(&masked.mask, spooled.message, &recipients, spooled.arrival.at)
        };
        let mut all = vec![records_of(&masked.conversation)];
        // Also record the rewritten Message-ID, which a copy to the user's own address will carry.
        let as_sent = Conversation::of(&masked.header);
        if !as_sent.has_id_of(&masked.conversation) {
            all.push(records_of(&as_sent));
        }

        let tenant = spooled.tenant;
        let owner = masked.owner;
        let read = move |store: &Store| {
            let mut saves = Vec::new();
            for records in &all {
                let new_saves = records.saves(&store.snapshot(), tenant, owner)?;
                saves.extend(new_saves.into_iter().flatten());
            }
            Ok::<_, Problem>(saves)
        };
        let saves = self
            .parts
            .node
            .try_read(read)
            .await
            .map_err(lookup_failure_reply)?;
        Ok(saves.into_iter().map(Command::Save).collect())
    }

    /// The recipients before the expansion of aliases.
    fn recipients_before_alias_expansion(&self) -> Vec<EmailAddress> {
        let recipients = self
            .state
            .server
            .transaction()
            .into_iter()
            .flat_map(|transaction| transaction.recipients.iter());
        recipients
            .filter_map(|recipient| self.effective_recipient_address(&recipient.named))
            .collect()
    }
}

/// Removes the user's real address from the envelope of a message that is sent from a masked address.
pub(super) fn mask_envelope(spooled: &mut Spooled, mask: EmailAddress) {
    if spooled.reverse_path != ReversePath::Null {
        spooled.reverse_path = ReversePath::Address(mask);
    }
    spooled.options.submitter = None;
    spooled.options.envelope_id = None;

    // Drop the return paths that XVERP has derived from the client's sender address, because they contain the real address.
    for recipient in &mut spooled.recipients {
        if let Route::Forward { domain, .. } = &recipient.route {
            recipient.route = Route::Remote(domain.clone());
        }
    }
}

/// Refuses a message that would show who is behind a masked address. X.6.0: "other or undefined media error". RFC 3463 §3.7
fn masking_refusal(reason: &str) -> SmtpReply {
    SmtpReply::new("554 5.6.0", reason)
}

fn masking_failure_reply(error: MaskingError) -> SmtpReply {
    let codes = match error {
        MaskingError::TooLarge => "552 5.3.4",
        _ => "554 5.6.0",
    };
    SmtpReply::new(
        codes,
        &format!("Cannot send from the masked address: {}", error.reason()),
    )
}

pub(super) fn lookup_failure_reply(error: Problem) -> SmtpReply {
    let Problem { message, .. } = error;
    tracing::warn!(target: "angarium::smtp", error = message, "cannot look up a masked address");
    table::LOCAL_ERROR
}
