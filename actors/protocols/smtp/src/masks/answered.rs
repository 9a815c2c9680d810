//! Decides whether a submitted message replies to mail that came to a masked address.
//!
//! The web app and ActiveSync [name the message](AnsweredMail) that they reply to. Other mail clients only repeat what the
//! original's sender wrote: a Message-ID, a subject, or the UID of a meeting. That sender can send the same values both to a
//! masked address and to a guess of its owner's real address. A reply from either address could then confirm the guess, so such a
//! reply is refused.

use directory::masks::conversations::{Conversation, MaskClues, has_masks};
use message::{AccountId, EmailAddress, TenantId, delivery::DeliveredTo, mailbox::Uid};
use operation_schema::Problem;
use store::{key::mailbox::MailboxKey, store::Store};

use super::originals::{self, Original};

/// What a client says about the message that it answers or forwards.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub enum AnsweredMail {
    /// The client does not name an original, so the header and the parts of the message are compared with the account's stored
    /// mail.
    #[default]
    Unknown,
    /// The client replies to or forwards this stored message. The caller has checked that the user may read it.
    Stored(MailboxKey, Uid),
    /// The user has chosen the sender address deliberately, so the message is not treated as a reply, and no masked address is
    /// inferred.
    Nothing,
}

/// Whether a submitted message replies to mail that came to a masked address.
pub(super) enum ReplyTarget {
    /// The message replies to no mail of a masked address, as far as the server can tell.
    Unmasked,
    /// The message replies to mail of this masked address. The list holds the stored copies of that mail.
    Masked(EmailAddress, Vec<Original>),
    /// The message may reply either to mail of this masked address or to other mail, so it must be refused.
    Doubtful(EmailAddress),
}

/// The inputs for the search for the original of a submitted message.
pub(super) struct OriginalSearch {
    pub(super) tenant: TenantId,
    /// The sender's account, then the account or team whose address is in From.
    pub(super) accounts: Vec<AccountId>,
    pub(super) recipients: Vec<EmailAddress>,
    pub(super) answered: AnsweredMail,
}

impl OriginalSearch {
    /// What the message replies to, if the client has named the original and its delivery address is recorded. Blocks on store
    /// reads.
    pub(super) fn target_named_by_client(&self, store: &Store) -> Result<Option<ReplyTarget>, Problem> {
        let original = match self.answered {
            AnsweredMail::Unknown => None,
            AnsweredMail::Stored(mailbox, uid) => Original::read(store, mailbox, uid)?,
            AnsweredMail::Nothing => return Ok(Some(ReplyTarget::Unmasked)),
        };
        let Some(original) = original else {
            return Ok(None);
        };

        Ok(match original.delivered_to.clone() {
            Some(DeliveredTo::Mask(mask)) => Some(ReplyTarget::Masked(mask, vec![original])),
            Some(_) => Some(ReplyTarget::Unmasked),
            None => None,
        })
    }

    /// Whether any of the accounts has a masked address. If none has, the search can stop. Blocks on store reads.
    pub(super) fn any_account_has_masks(&self, store: &Store) -> Result<bool, Problem> {
        let view = store.snapshot();
        for &account in &self.accounts {
            if has_masks(&view, self.tenant, account)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Infers what a message replies to when its From is not a masked address. Blocks on store reads.
    pub(super) fn infer_target(&self, store: &Store, answer: &Conversation) -> Result<ReplyTarget, Problem> {
        for &account in &self.accounts {
            let clues = answer.clues(&store.snapshot(), self.tenant, account, &self.recipients)?;
            if let Some(mask) = clues.likeliest() {
                return self.infer_target_from_clues(store, answer, &clues, mask.clone());
            }
        }
        Ok(ReplyTarget::Unmasked)
    }

    /// Checks whether a message whose From is a masked address really replies to mail for that address. Some mail clients take
    /// the From of a reply from the original's To field. An outsider can exploit that: they name the masked address in To, but
    /// deliver the message to the real address that they suspect behind it. Blocks on store reads.
    pub(super) fn check_chosen_mask(
        &self,
        store: &Store,
        answer: &Conversation,
        mask: EmailAddress,
    ) -> Result<ReplyTarget, Problem> {
        let (masked, others): (Vec<_>, Vec<_>) = self
            .find_parents(store, answer)?
            .into_iter()
            .partition(|parent| was_delivered_to_mask(parent, &mask));

        if masked.is_empty() {
            let key = mask.lookup_key();
            for other in others.iter().filter(|other| other.delivered_to.is_some()) {
                let fields = other.compared_fields(&store.snapshot())?;
                if memchr::memmem::find(&fields, key.as_bytes()).is_some() {
                    return Ok(ReplyTarget::Doubtful(mask));
                }
            }
        }
        Ok(ReplyTarget::Masked(mask, masked))
    }

    /// Decides whether the message replies to mail that came to the masked address `mask`, by comparing its strongest clue with the
    /// recorded deliveries. From strongest to weakest, the clues are the parent's Message-ID, the UID of a meeting, and the subject
    /// or a quote.
    fn infer_target_from_clues(
        &self,
        store: &Store,
        answer: &Conversation,
        clues: &MaskClues,
        mask: EmailAddress,
    ) -> Result<ReplyTarget, Problem> {
        let parents = self.find_parents(store, answer)?;
        if !clues.by_parent.is_empty() {
            return Ok(choose_reply_target(parents, clues, mask));
        }

        // The message that this one replies to was delivered to an address other than the masked address. That outweighs a matching
        // subject and older references.
        if parents.iter().any(|parent| parent.delivered_to.is_some()) {
            return Ok(ReplyTarget::Unmasked);
        }

        if clues.by_meeting.is_some() {
            return Ok(ReplyTarget::Masked(mask, Vec::new()));
        }

        // The user follows up on a message of their own that was not sent from a masked address.
        if !parents.is_empty() {
            return Ok(ReplyTarget::Unmasked);
        }

        let is_by_text = clues.by_subject.is_some() || clues.by_quote.is_some();
        if !answer.parent_hashes().is_empty() || !is_by_text {
            return Ok(ReplyTarget::Doubtful(mask));
        }

        let mut same_subject = Vec::new();
        for &account in &self.accounts {
            same_subject.extend(originals::find_by_subject(store, self.tenant, account, answer)?);
        }
        same_subject.retain(|original| original.delivered_to.is_some());
        Ok(choose_reply_target(same_subject, clues, mask))
    }

    fn find_parents(&self, store: &Store, answer: &Conversation) -> Result<Vec<Original>, Problem> {
        let hashes = answer.parent_hashes();
        let mut parents = Vec::new();
        if !hashes.is_empty() {
            for &account in &self.accounts {
                parents.extend(originals::find_by_message_id(
                    store,
                    self.tenant,
                    account,
                    &hashes,
                )?);
            }
        }
        Ok(parents)
    }
}

/// The masked address from which a draft would be sent, although its From is not masked. Blocks on store reads.
///
/// # Errors
/// Fails if the store cannot be read.
pub fn mask_of_draft(
    store: &Store,
    tenant: TenantId,
    account: AccountId,
    draft: &[u8],
) -> Result<Option<EmailAddress>, Problem> {
    let search = OriginalSearch {
        tenant,
        accounts: vec![account],
        recipients: Vec::new(),
        answered: AnsweredMail::Unknown,
    };
    Ok(
        match search.infer_target(store, &Conversation::of(draft).with_parts(draft))? {
            ReplyTarget::Masked(mask, _) => Some(mask),
            ReplyTarget::Unmasked | ReplyTarget::Doubtful(_) => None,
        },
    )
}

/// Decides whether a reply goes to mail of the masked address `mask`, when any of `candidates` could be its original. The result
/// is doubtful if a candidate or a delivery record points to another address.
fn choose_reply_target(candidates: Vec<Original>, clues: &MaskClues, mask: EmailAddress) -> ReplyTarget {
    let (masked, others): (Vec<_>, Vec<_>) = candidates
        .into_iter()
        .partition(|original| was_delivered_to_mask(original, &mask));
    let recorded = clues.by_parent.iter().map(|record| record.message);
    let masked_messages = Vec::from_iter(masked.iter().map(|original| original.message).chain(recorded));

    let is_rival = |other: &Original| match &other.delivered_to {
        Some(DeliveredTo::Mask(_)) => true,
        // This possible original of the reply was delivered to an address other than the masked address. If it is only another copy
        // of the message to the masked address, a reply reveals nothing. Only a different message makes the reply ambiguous.
        Some(_) => !masked_messages.contains(&other.message),
        // This possible original of the reply has no delivery address, as with a copy in Sent. The reply is ambiguous if an
        // outsider's message to the masked address has reused the Message-ID of a message that the user wrote under the real
        // address.
        None => !masked.is_empty() && !clues.has_sent_parent,
    };
    let has_other_mask = clues
        .by_parent
        .iter()
        .any(|record| !is_same_address(&record.mask, &mask));

    if has_other_mask || others.iter().any(is_rival) {
        ReplyTarget::Doubtful(mask)
    } else {
        ReplyTarget::Masked(mask, masked)
    }
}

fn was_delivered_to_mask(original: &Original, mask: &EmailAddress) -> bool {
    let recorded = original.delivered_to.as_ref().and_then(DeliveredTo::mask);
    recorded.is_some_and(|recorded| is_same_address(recorded, mask))
}

fn is_same_address(one: &EmailAddress, other: &EmailAddress) -> bool {
    one.lookup_key() == other.lookup_key()
}
