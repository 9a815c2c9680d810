//! What a reply to an email needs to know about that email's delivery.

use jmap_server::{JmapCall, Result};
use mail_api::IndexedEmail;
use message::{
    EmailAddress,
    delivery::DeliveredTo,
    mailbox::{SystemFlags, Uid},
};
use operation_schema::Problem;
use smtp_server::direct::mask_of_draft;
use store::{key::mailbox::MailboxKey, read::mailbox::content, store::Store};

/// The stored copy of an email that is answered.
pub struct AnsweredCopy {
    /// The mailbox, which may be another account's.
    pub mailbox: MailboxKey,
    /// The UID in that mailbox.
    pub uid: Uid,
    /// The header fields that the delivery has added, or else the beginning of the message.
    header: Vec<u8>,
    is_draft: bool,
}

impl AnsweredCopy {
    /// Finds the copy that a reply refers to. One email stands for all deliveries of a message; a delivery to a masked address is
    /// preferred. Blocks.
    ///
    /// # Errors
    /// Fails if the store cannot be read, or the email has just been moved.
    pub fn of(store: &Store, email: &IndexedEmail) -> Result<Self> {
        let view = store.snapshot();
        let mut first = None;

        for copy in [&email.first].into_iter().chain(&email.copies) {
            let uid = Uid::new(copy.row.uid);
            let Some(stored) = content(&view, copy.mailbox, uid)? else {
                continue;
            };
            let mut header = stored.prefix;
            if header.is_empty() && stored.blob.chunks > 0 {
                header = store.blob_reader(copy.mailbox.tenant, &stored.blob).chunk(0)?;
            }

            let found = Self {
                mailbox: copy.mailbox,
                uid,
                header: header.into(),
                is_draft: email.flags.system.has(SystemFlags::DRAFT),
            };
            if matches!(DeliveredTo::of_header(&found.header), Some(DeliveredTo::Mask(_))) {
                return Ok(found);
            }
            first.get_or_insert(found);
        }
        first.ok_or_else(|| Problem::unavailable("the message has just been moved"))
    }

    /// The address from which the user of a call answers. Blocks.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn sender(&self, call: &JmapCall, store: &Store) -> Result<EmailAddress> {
        let owner = self.mailbox.account;
        let sender = call
            .directory()
            .answer_sender_of(&store.snapshot(), call.user, owner, &self.header)?;

        // A mail client may have written the account's real address into its draft of a reply to mail for a masked address (an alias that
        // hides its owner). Use the masked address instead.
        if self.is_draft
            && !message::mask::has_form(&sender)
            && let Some(mask) = mask_of_draft(store, call.tenant, owner, &self.header)?
        {
            return Ok(mask);
        }
        Ok(sender)
    }
}
