//! Submitted mail from a masked address. SMTP, JMAP, REST, ActiveSync and `sendmail` all submit through a session, so this is the
//! one place that keeps the real address out of what users write.

use std::sync::Arc;

use directory::masks::conversations::Conversation;
use dkim::MessageSigner;
use message::{AccountId, EmailAddress, ReversePath, submission::Claims};
use operation_schema::Problem;
use scanners::ScanContent;
use search::masking::MaskingError;
use smtp::{SmtpReply, reply::table};
use store::{
    blob::PendingBlob,
    command::Command,
    read::fetching::connected_accounts,
    record::spool::{Route, Spooled},
    store::Store,
};

use super::{SmtpSession, body::refusal, scan::unreadable, text::forged_author};

/// What the header of a submitted message says about its authors and its conversation.
pub(super) struct Authorship {
    /// From, then Sender.
    authors: Vec<EmailAddress>,
    conversation: Arc<Conversation>,
}

/// The mask from which a message is sent.
pub(super) struct ChosenMask {
    pub(super) address: EmailAddress,
    /// Another account than the sender's if a delegate answers.
    owner: AccountId,
    conversation: Arc<Conversation>,
}

impl Authorship {
    pub(super) fn new(claims: &Claims, header: &[u8]) -> Self {
        Self {
            authors: claims.from.iter().chain(&claims.sender).cloned().collect(),
            conversation: Arc::new(Conversation::of(header)),
        }
    }
}

impl SmtpSession {
    /// Whether an address is a mask that the user may not send from.
    pub(super) async fn is_foreign_mask(&self, address: &EmailAddress) -> Result<bool, SmtpReply> {
        let Some(login) = self.login() else {
            return Ok(false);
        };
        if self.directory().tenant_of_mask(address).is_none() {
            return Ok(false);
        }

        let parts = &self.parts;
        let owns = Box::pin(
            parts
                .logins
                .directory
                .owns_mask(&parts.node, login.account, address),
        );
        Ok(!owns.await.map_err(lookup_failed)?)
    }

    /// Hides the real address if the message is from a mask, or answers mail to one. Then `blob` and `signer` are replaced, and the
    /// mask is returned.
    pub(super) async fn apply_mask(
        &self,
        authorship: Authorship,
        blob: &mut PendingBlob,
        signer: &mut Option<MessageSigner>,
    ) -> Result<Option<ChosenMask>, SmtpReply> {
        let Some(account) = self.login().map(|login| login.account) else {
            return Ok(None);
        };
        // The author may be an address that the account has only by a pattern or an alias domain.
        let mut hidden = authorship.authors.clone();
        let Some(mask) = self.choose_mask(account, authorship).await? else {
            return Ok(None);
        };

        // An alias that is not loaded would stay visible in the text.
        if !self.is_tenant_loaded() {
            return Err(super::loading::still_loading());
        }
        if self.state.provider.is_some() {
            return Err(SmtpReply::new(
                "554 5.6.0",
                "Mail from a masked address, or a reply to its mail, cannot be sent through a connected account",
            ));
        }

        let node = &self.parts.node;
        let content = ScanContent::read(node, self.tenant(), &blob.sealed)
            .await
            .map_err(unreadable)?;
        let mut text = Vec::new();
        for number in 0..content.pieces() {
            text.extend_from_slice(&content.piece(number).await.map_err(unreadable)?);
        }

        let tenant = self.tenant();
        let owner = mask.owner;
        let connected = node.try_read(move |store| connected_accounts(&store.snapshot(), tenant, owner));
        hidden.extend(
            connected
                .await
                .map_err(lookup_failed)?
                .into_iter()
                .map(|source| source.address),
        );

        let masking = self
            .directory()
            .masking(&mask.address, &[account, owner])
            .hiding(&hidden);
        // The fields that this server has added may have brought the message above the limit already. Then it must not grow.
        let limit = usize::try_from(self.state.server.settings().max_message_size).unwrap_or(usize::MAX);
        let max_bytes = limit.max(text.len());
        let masked = node
            .read_for(account, move |_| masking.message_within(&text, max_bytes))
            .await;
        let masked = masked.or(Err(table::LOCAL_ERROR))?.map_err(cannot_mask)?;

        if let Some(signer) = signer {
            *signer = MessageSigner::new();
            signer.feed(&masked);
        }
        let mut writer = node.store.direct_blob_writer(self.tenant(), node.ids.id());
        writer.push(&masked).await.map_err(refusal)?;
        *blob = writer.seal_pending();
        Ok(Some(mask))
    }

    async fn choose_mask(
        &self,
        account: AccountId,
        authorship: Authorship,
    ) -> Result<Option<ChosenMask>, SmtpReply> {
        let Authorship {
            mut authors,
            conversation,
        } = authorship;
        for author in &authors {
            // When the header was checked, an address that was not loaded yet may have passed for the user's own with a tag.
            self.look_up(author).await?;
            let is_allowed = self.directory().tolerates_sender(account, author)
                || self.may_send_as(&ReversePath::Address(author.clone()));
            if !is_allowed || self.is_foreign_mask(author).await? {
                return Err(forged_author());
            }
        }

        // The return path was checked at MAIL.
        if let Some(ReversePath::Address(sender)) = self.mail().map(|mail| &mail.reverse_path) {
            authors.push(sender.clone());
        }
        let directory = self.directory();
        if let Some(mask) = authors
            .iter()
            .find(|author| directory.tenant_of_mask(author).is_some())
        {
            return Ok(Some(ChosenMask {
                address: mask.base(),
                owner: account,
                conversation,
            }));
        }
        if !conversation.may_be_reply() {
            return Ok(None);
        }

        // A delegate answers with the address of the mask's owner.
        let mut accounts = vec![account];
        accounts.extend(authors.first().and_then(|author| directory.local_user(author)));
        accounts.dedup();
        for owner in accounts {
            if let Some(address) = self.mask_of_reply(owner, Arc::clone(&conversation)).await? {
                return Ok(Some(ChosenMask {
                    address,
                    owner,
                    conversation,
                }));
            }
        }
        Ok(None)
    }

    async fn mask_of_reply(
        &self,
        account: AccountId,
        conversation: Arc<Conversation>,
    ) -> Result<Option<EmailAddress>, SmtpReply> {
        let recipients = self.named_recipients();
        let tenant = self.tenant();
        let read = move |store: &Store| conversation.mask(&store.snapshot(), tenant, account, &recipients);

        match self.parts.node.try_read(read).await.map_err(lookup_failed)? {
            // The domain's keys may be those of another tenant now.
            Some(mask) if self.directory().tenant_of_mask(&mask) != Some(tenant) => Err(SmtpReply::new(
                "554 5.6.0",
                "This answers mail to a masked address whose domain was deleted: write a new message",
            )),
            mask => Ok(mask),
        }
    }

    /// The commands that remember a message from a mask, so that a follow-up comes from the mask too.
    pub(super) async fn remember_masked(
        &self,
        mask: &ChosenMask,
        spooled: &Spooled,
    ) -> Result<Vec<Command>, SmtpReply> {
        let records = mask.conversation.records(
            &mask.address,
            spooled.message,
            &self.named_recipients(),
            spooled.arrival.at,
        );
        let tenant = spooled.tenant;
        let owner = mask.owner;

        let read = move |store: &Store| records.saves(&store.snapshot(), tenant, owner);
        let saves = self.parts.node.try_read(read).await.map_err(lookup_failed)?;
        Ok(saves.into_iter().flatten().map(Command::Save).collect())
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
