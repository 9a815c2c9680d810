//! The one rule that chooses the sender address of an answer: a reply, a forward, a read receipt, a calendar reply, or mail that a
//! Sieve script sends.
//!
//! The rule uses only the [recorded recipient](DeliveredTo) of the original message, and nothing that the original's sender wrote.

use message::{
    AccountId, EmailAddress,
    delivery::DeliveredTo,
    field::{split_field, split_header},
    structure::{ImapAddress, field_addresses},
};
use operation_schema::Problem;
use store::{record::spool::SpoolRecipient, view::View};

use crate::{
    DirectorySnapshot,
    masks::{self, conversations::Conversation},
};

/// How many addresses are tried from the header of a message that has no recorded recipient.
const MAX_HEADER_ADDRESSES: usize = 200;

impl DirectorySnapshot {
    /// The recipient address to record in a message when it is delivered to `recipient`, from which the sender of a reply is later
    /// chosen. Does not apply to mail that is fetched from another provider.
    pub fn delivered_to(&self, recipient: &SpoolRecipient) -> DeliveredTo {
        if let Some(mask) = self.mask_of(&recipient.address) {
            return DeliveredTo::Mask(mask);
        }
        let named = EmailAddress::parse_utf8(&recipient.original);
        DeliveredTo::Address(named.unwrap_or_else(|_| recipient.address.clone()))
    }

    /// The address from which `user` answers a message in a mailbox of `mailbox_owner`. That is the address that the message was
    /// delivered to, if the user may send from it. Otherwise it is the address of the mailbox's owner, if allowed, or else the
    /// user's own. Does blocking I/O.
    ///
    /// Mail to a masked address is always answered from that mask. If the user may not send from the mask, submission refuses the
    /// answer.
    ///
    /// # Errors
    /// Fails if the store cannot be read, or the user's account was deleted.
    pub fn answer_sender(
        &self,
        view: &View,
        user: AccountId,
        mailbox_owner: AccountId,
        delivered_to: &DeliveredTo,
    ) -> Result<EmailAddress, Problem> {
        let recorded = match delivered_to {
            DeliveredTo::Mask(mask) => Some(mask),
            DeliveredTo::ConnectedAccount(source) => {
                self.provider_sender(view, user, source)?.map(|_| source)
            }
            DeliveredTo::Address(address) if self.should_reply_from(user, address) => Some(address),
            _ => None,
        };

        recorded.map_or_else(
            || self.default_reply_sender(user, mailbox_owner),
            |sender| Ok(sender.clone()),
        )
    }

    /// Like [`Self::answer_sender`], but takes the header of a stored message. Drafts, sent copies and most imported mail have no
    /// recorded recipient. Such a message is answered from the first of the user's addresses in From, To and Cc. Does blocking I/O.
    ///
    /// # Errors
    /// Fails if the store cannot be read, or the user's account was deleted.
    pub fn answer_sender_of(
        &self,
        view: &View,
        user: AccountId,
        mailbox_owner: AccountId,
        header: &[u8],
    ) -> Result<EmailAddress, Problem> {
        if let Some(delivered_to) = DeliveredTo::of_header(header) {
            return self.answer_sender(view, user, mailbox_owner, &delivered_to);
        }
        if let Some(tenant) = self.tenant(mailbox_owner)
            && let Some(mask) = Conversation::of(header).sent_from(view, tenant, mailbox_owner)?
        {
            return Ok(mask);
        }

        // Mail in a group's shared mailbox is answered from the group's address, whichever other addresses its header names.
        let usual = self.default_reply_sender(user, mailbox_owner)?;
        if user != mailbox_owner && self.address(mailbox_owner) == Some(&usual) {
            return Ok(usual);
        }

        let connected = self.provider_senders(view, user)?;
        for address in from_to_and_cc_addresses(header).take(MAX_HEADER_ADDRESSES) {
            if let Some(tenant) = self.tenant_of_mask(&address)
                && masks::owner(view, tenant, &address)? == Some(user)
            {
                return Ok(masks::untagged(&address));
            }
            let key = address.lookup_key();
            if self.should_reply_from(user, &address)
                || connected.iter().any(|source| source.address.lookup_key() == key)
            {
                return Ok(address);
            }
        }
        Ok(usual)
    }

    fn default_reply_sender(
        &self,
        user: AccountId,
        mailbox_owner: AccountId,
    ) -> Result<EmailAddress, Problem> {
        let of_mailbox = self
            .address(mailbox_owner)
            .filter(|address| self.may_send_as(user, address));
        let sender = of_mailbox.or_else(|| self.address(user)).cloned();
        sender.ok_or_else(|| Problem::not_found("the account was deleted"))
    }
}

/// The addresses in From, To and Cc, in this order.
fn from_to_and_cc_addresses(header: &[u8]) -> impl Iterator<Item = EmailAddress> {
    let values = [&b"from"[..], b"to", b"cc"]
        .into_iter()
        .filter_map(move |wanted| {
            let fields = split_header(header).take_while(|field| !field.starts_with(b"\r\n"));
            fields.filter_map(split_field).find(|(name, _)| name == wanted)
        });
    values
        .flat_map(|(name, value)| field_addresses(&name, value.trim_ascii()))
        .filter_map(|address| EmailAddress::parse_utf8(&ImapAddress::text(&address)?).ok())
}
