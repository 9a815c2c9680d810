//! The extra steps of local delivery for mail to a masked address (a private alias of one account), and for a colleague's mail from
//! a masked address.

use directory::{
    DirectorySnapshot,
    masks::{self, arrivals::MaskArrival},
};
use message::{
    AccountId, EmailAddress, MessageId, ReversePath, TenantId,
    list::PostHeader,
    mask::{MASK_FIELD, WRITER_FIELD},
};
use operation_schema::Problem;
use store::{
    command::SCRIPT_PROTOCOL,
    read::spool::SpoolView,
    record::{marks::Mark, spool::SpoolMessage},
    view::View,
};

use super::{AttemptResult, DeliveryAttempt, State};
use crate::{
    attempt::Failure,
    provenance::{arrival_of_causing_message, original_arrival},
};

impl State {
    /// Records that mail has arrived for a masked address, and returns header fields for the account's copy. This happens before
    /// the mail is stored, so that the user cannot reply before the record exists.
    pub(super) async fn record_mail_to_masked_address(
        &self,
        attempt: &DeliveryAttempt,
        account: AccountId,
    ) -> AttemptResult<String> {
        let mut text = Vec::new();
        for number in 0..attempt.spool.blob.chunks {
            text.extend_from_slice(&self.read_message_chunk(attempt, number).await?);
        }

        let SpoolView {
            message, recipient, ..
        } = attempt.spool.clone();
        let id = attempt.recipient.message;
        let directory = self.args.directory.snapshot();
        let node = &self.args.node;
        let read = node.read_for(account, move |store| {
            let masking = directory.masking_in(store, &recipient.address, &[account]);
            masking.map(|masking| {
                MaskArrival::new(masking.mask(), id, &message, &text).with_guesses(&masking, &text)
            })
        });
        let arrival = read.await?.map_err(Failure::local_error)?;

        let recorded = arrival.record(node, self.args.tenant, account).await;
        Ok(recorded.map_err(Failure::local_error)?)
    }

    /// Returns the header fields that tell a recipient which account wrote a message from a masked address. The result is empty
    /// unless the writer and the recipient belong to the same tenant.
    pub(super) async fn mask_owner_fields(
        &self,
        attempt: &DeliveryAttempt,
        directory: &DirectorySnapshot,
        recipient: AccountId,
    ) -> AttemptResult<String> {
        let tenant = self.args.tenant;
        let header = self.read_header(attempt).await?;
        let author = PostHeader(&header).author();
        let Some(mask) = author.filter(|author| directory.tenant_of_mask(author) == Some(tenant)) else {
            return Ok(String::new());
        };

        let mut writer = attempt.spool.message.login;
        if writer.is_none() {
            let passed_on = UnauthenticatedMaskMail {
                tenant,
                message: attempt.recipient.message,
                mask: mask.clone(),
                is_automatic_reply: PostHeader(&header).has("auto-submitted", "auto-replied"),
            };
            let read = self.args.node.read_for(recipient, move |store| {
                passed_on.find_mask_owner(&store.snapshot())
            });
            writer = read.await?.map_err(Failure::local_error)?;
        }
        let Some(address) = writer.and_then(|account| directory.address(account)) else {
            return Ok(String::new());
        };

        let mut fields = format!("{WRITER_FIELD}: {address}\r\n");
        // The recipient has written this message from their own masked address. Name the masked address, so that a follow-up to
        // this copy is sent from the masked address too, whichever address the copy went to.
        if writer == Some(recipient)
            && directory
                .tenant_of_mask(&attempt.spool.recipient.address)
                .is_none()
        {
            fields += &format!("{MASK_FIELD}: {mask}\r\n");
        }
        Ok(fields)
    }
}

/// A message whose author is a masked address (a private alias), but that was not submitted with a login. A mailing list or a
/// script has passed the message on or written it, or somebody has forged it.
struct UnauthenticatedMaskMail {
    tenant: TenantId,
    message: MessageId,
    mask: EmailAddress,
    is_automatic_reply: bool,
}

impl UnauthenticatedMaskMail {
    /// Returns the owner of the masked address, if the owner submitted the message or the owner's script sent it. Nobody may
    /// discover the owner by forging the address, or by provoking a vacation reply from it. Does blocking reads of the store.
    fn find_mask_owner(&self, view: &View) -> Result<Option<AccountId>, Problem> {
        let owner = masks::owner(view, self.tenant, &self.mask)?;
        let login =
            arrival_of_causing_message(view, self.tenant, self.message)?.and_then(|arrival| arrival.login);
        if login == owner {
            return Ok(owner);
        }

        let is_of_script = original_arrival(view, self.tenant, self.message)?.is_some_and(|arrival| {
            arrival.protocol == SCRIPT_PROTOCOL && arrival.has_mark(Mark::SentFor(&self.mask))
        });
        Ok(owner.filter(|_| is_of_script && !self.is_automatic_reply))
    }
}

/// Whether, judging by the envelope alone, a local user may have written the message from a masked address (a private alias). This
/// cheap test saves reading the header of other mail.
pub(super) fn may_be_from_mask(directory: &DirectorySnapshot, message: &SpoolMessage) -> bool {
    match &message.reverse_path {
        ReversePath::Null => true,
        ReversePath::Address(sender) => {
            directory.tenant_of_mask(sender).is_some() || directory.list(sender).is_some()
        }
    }
}
