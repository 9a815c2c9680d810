//! An attendee who was invited at a masked address answers from it.

use calendar::itip::ItipMessage;
use directory::masks;
use message::{AccountId, EmailAddress};
use store::view::View;

use super::{MailDraft, Scheduling, mail::Routed};
use crate::{
    error::{GroupwareError, Result},
    user::User,
};

impl Scheduling<'_> {
    /// The author of a message, if that is a mask.
    pub(super) fn mask_of(&self, message: &ItipMessage) -> Option<EmailAddress> {
        let from = EmailAddress::parse_utf8(&message.from).ok()?;
        self.directory.tenant_of_mask(&from).map(|_| from)
    }

    /// Mail that has neither the name nor an address of the owner or a delegate. Blocks.
    pub(super) fn masked_draft(
        &self,
        view: &View,
        message: &ItipMessage,
        mask: &EmailAddress,
        recipients: Vec<Routed>,
    ) -> Result<MailDraft> {
        if !self.sends_as_owner || masks::owner(view, self.user.tenant, mask)? != Some(self.owner) {
            return Err(GroupwareError::Forbidden(
                "the masked address is another account's",
            ));
        }

        let mut draft = MailDraft::new(message, None, None, recipients, self.now)?;
        let masking = self.directory.masking(mask, &[self.owner, self.user.account]);
        draft.text = masking.message(&draft.text).map_err(GroupwareError::Forbidden)?;
        Ok(draft)
    }
}

impl User {
    /// Whether an address is a mask of an account. Blocks, but only for an address with the form of a mask.
    ///
    /// If the store cannot be read, the answer is yes, because the account would otherwise join the event under its real address.
    /// The owner is checked again before any mail is sent.
    pub fn is_mask_of(&self, account: AccountId, address: &EmailAddress) -> bool {
        if self.groupware.directory.snapshot().tenant_of_mask(address) != Some(self.tenant) {
            return false;
        }
        match masks::owner(&self.groupware.node.store.snapshot(), self.tenant, address) {
            Ok(owner) => owner == Some(account),
            Err(_) => true,
        }
    }
}
