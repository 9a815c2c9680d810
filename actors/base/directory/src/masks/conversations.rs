//! Recognises a reply in a conversation of a mask, so that it comes from the mask although the mail program knows nothing of masks.
//!
//! A message is remembered by its Message-ID. The sender chooses that id, and can leave it out or repeat that of another message.
//! So a message is also remembered by its subject together with each address that a reply usually goes to.

use std::time::Duration;

use message::{
    AccountId, EmailAddress, MessageId, TenantId, Timestamp,
    field::{split_field, split_header},
    references::MessageIds,
};
use operation_schema::Problem;
use search::decode::header_value;
use store::{
    command::Save,
    key::masks::{MASKED_MESSAGES, MASKS_MADE},
    read::outbound::saved,
    record::masks::MaskedMessage,
    view::View,
};

use super::{digest, record_name};

/// How long a reply is recognised.
const REPLY_TIME: Duration = Duration::from_hours(2 * 365 * 24);
/// The earlier messages that are looked up for a reply.
const MAX_ANCESTORS: usize = 8;
/// The addresses with which a subject is remembered, and the recipients with which it is looked up.
const MAX_SUBJECT_PARTIES: usize = 4;
/// The addresses in one record.
const MAX_PARTIES: usize = 400;

/// What ties a message to its conversation.
pub struct Conversation {
    ids: MessageIds,
    /// The field's value as it was sent.
    subject: Vec<u8>,
}

/// The records about one message to or from a mask.
#[derive(Clone)]
pub struct ConversationRecords {
    /// Hashes of the Message-ID and of the subject. There is at least one.
    names: Vec<String>,
    record: MaskedMessage,
}

impl Conversation {
    /// Reads a header section, which a part of the body may follow.
    #[must_use]
    pub fn of(header: &[u8]) -> Self {
        let subject = split_header(header)
            .take_while(|field| !field.starts_with(b"\r\n"))
            .filter_map(split_field)
            .find(|(name, _)| name == b"subject");
        Self {
            ids: MessageIds::of(header),
            subject: subject.map(|(_, value)| value.to_vec()).unwrap_or_default(),
        }
    }

    /// Whether the message names an earlier one, or its subject has a prefix such as `Re:`.
    #[must_use]
    pub fn may_be_reply(&self) -> bool {
        !self.ids.parents.is_empty()
            || !self.ids.references.is_empty()
            || header_value(&self.subject).contains(is_colon)
    }

    /// What to remember of this message. `parties` are the addresses that a reply may go to, the likeliest first.
    #[must_use]
    pub fn records(
        &self,
        mask: &EmailAddress,
        message: MessageId,
        parties: &[EmailAddress],
        at: Timestamp,
    ) -> ConversationRecords {
        let mut names = vec![digest(self.ids.own.as_deref().unwrap_or(message.as_bytes()))];
        names.extend(self.subject_names(parties));

        let record = MaskedMessage {
            message,
            mask: mask.base(),
            parties: parties.iter().take(MAX_PARTIES).map(party).collect(),
            expires: at + REPLY_TIME,
        };
        ConversationRecords { names, record }
    }

    /// The account's mask in this conversation, if one of the recipients took part in it. A message that is forwarded to a friend
    /// names the same conversation, and gets no mask. Blocks.
    pub fn mask(
        &self,
        view: &View,
        tenant: TenantId,
        account: AccountId,
        recipients: &[EmailAddress],
    ) -> Result<Option<EmailAddress>, Problem> {
        if saved(view, &MASKS_MADE, tenant, &account.to_string())?.is_none() {
            return Ok(None);
        }

        let ancestors = self.ids.parents.iter().chain(self.ids.references.iter().rev());
        let mut names = Vec::from_iter(ancestors.take(MAX_ANCESTORS).map(|id| digest(id)));
        names.dedup();
        names.extend(self.subject_names(recipients));

        for name in names {
            if let Some(earlier) = saved(view, &MASKED_MESSAGES, tenant, &record_name(account, &name))?
                && recipients.iter().any(|to| earlier.parties.contains(&party(to)))
            {
                return Ok(Some(earlier.mask));
            }
        }
        Ok(None)
    }

    /// The text before the last colon is left out, because each language has its own `Re:`.
    fn subject_names(&self, parties: &[EmailAddress]) -> Vec<String> {
        let subject = header_value(&self.subject).to_lowercase();
        let topic: String = subject
            .rsplit(is_colon)
            .next()
            .unwrap_or_default()
            .split_whitespace()
            .collect();

        let mut names = Vec::new();
        for address in parties.iter().take(MAX_SUBJECT_PARTIES) {
            // No Message-ID has a space.
            let name = digest(format!("{} {topic}", address.lookup_key()).as_bytes());
            if !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }
}

impl ConversationRecords {
    /// The commands that store the records. `None` if this message was recorded before. Blocks.
    pub fn saves(
        &self,
        view: &View,
        tenant: TenantId,
        account: AccountId,
    ) -> Result<Option<Vec<Save>>, Problem> {
        let mut saves = Vec::new();
        for name in &self.names {
            let name = record_name(account, name);
            let mut record = self.record.clone();

            // A later message must not take the mask away from a reply to the earlier one, or give that reply another mask.
            match saved(view, &MASKED_MESSAGES, tenant, &name)? {
                Some(earlier) if earlier.message == record.message => return Ok(None),
                Some(earlier) if earlier.mask.lookup_key() != record.mask.lookup_key() => continue,
                Some(earlier) => {
                    record.parties.retain(|party| !earlier.parties.contains(party));
                    record.parties.splice(..0, earlier.parties);
                    record.parties.truncate(MAX_PARTIES);
                }
                None => {}
            }
            saves.push(Save::new(&MASKED_MESSAGES, tenant, &name, &record)?);
        }
        Ok(Some(saves))
    }
}

/// Chinese and Japanese mail programs write a full-width colon.
const fn is_colon(character: char) -> bool {
    matches!(character, ':' | '：')
}

fn party(address: &EmailAddress) -> [u8; 8] {
    let hash = blake3::hash(address.lookup_key().as_bytes());
    hash.as_bytes().first_chunk().copied().unwrap_or_default()
}
