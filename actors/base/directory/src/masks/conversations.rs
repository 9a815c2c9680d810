//! Remembers the conversations of masked (disposable) addresses, or "masks", so that a reply to mail for a mask is sent from that
//! mask and does not reveal the real address. Mail clients do not say which delivered message they answer.
//!
//! A message is remembered by its Message-ID, by its subject together with the likely recipients of a reply, and by the meetings
//! that it invites to. The sender chooses all of these, and can repeat them in mail to a guessed real address. So a matching record
//! is only a [clue](MaskClues), which submission checks against the messages that were really delivered to the account.

use std::{collections::BTreeSet, time::Duration};

use invariant::Invariant;
use message::{
    AccountId, EmailAddress, MessageId, TenantId, ThreadId, Timestamp,
    field::{split_field, split_header},
};
use operation_schema::Problem;
use store::{
    command::Save,
    key::masks::{MASKED_MESSAGES, MASKS_MADE},
    read::outbound::saved,
    record::masks::MaskedMessage,
    view::View,
};

use super::{
    digest, ids::HeaderIds, owner, parts::MimePartReferences, record_name, subject::Subject, untagged,
};

/// How long a message to or from a masked address is remembered, so that a reply to the message is sent from that address.
const RECORD_RETENTION: Duration = Duration::from_hours(2 * 365 * 24);
/// The most Message-IDs that are used from one header field, such as the earlier messages in References.
const MAX_IDS_PER_FIELD: usize = 8;
/// The most correspondents whose addresses are combined with a message's subject, both to record the message and to match a reply.
const MAX_ADDRESSES_PER_SUBJECT: usize = 4;
/// The most addresses that are recorded as senders of a message without a Message-ID. These are usually Reply-To and From.
const MAX_SENDERS_WITHOUT_MESSAGE_ID: usize = 2;
/// The most addresses of correspondents that are stored in the record of one message.
const MAX_CORRESPONDENTS: usize = 400;

/// The data that ties a message to its conversation: its Message-IDs, its subject, and the references in its MIME parts.
pub struct Conversation {
    ids: HeaderIds,
    subject: Subject,
    parts: MimePartReferences,
}

/// The records to store about one message to or from a masked address.
#[derive(Clone)]
pub struct ConversationRecords {
    /// The keys under which copies of `record` are stored, so that a reply can be matched with the message in several ways: hashes of
    /// its Message-ID, its subject and its meeting UIDs. There is at least one key.
    names: Vec<String>,
    record: MaskedMessage,
}

/// Evidence that an outgoing message replies to mail of a masked (disposable) address, and so should be sent from that address.
#[derive(Default)]
#[non_exhaustive]
pub struct MaskClues {
    /// The records of the masked-address mail that the outgoing message replies to directly, as by In-Reply-To.
    pub by_parent: Vec<MaskedMessage>,
    /// Whether the message being answered (see `by_parent`) is one that the account itself sent from a masked (disposable) address. If
    /// so, a stored copy of it that did not arrive by delivery is the account's own copy in Sent.
    pub has_sent_parent: bool,
    /// If the outgoing message answers a meeting invitation: the masked (disposable) address to which the invitation was sent.
    pub by_meeting: Option<EmailAddress>,
    /// The masked (disposable) address that received or sent an earlier message which the outgoing message lists in References.
    pub by_ancestor: Option<EmailAddress>,
    /// The masked (disposable) address that received or sent an earlier message with the same subject as the outgoing message. The
    /// earlier message counts only if it involved a recipient of the outgoing message, or the first recipient's web site.
    pub by_subject: Option<EmailAddress>,
    /// If the outgoing message is an inline forward: the account's masked (disposable) address that appears in the quoted header of
    /// the original.
    pub by_quote: Option<EmailAddress>,
    /// The masked (disposable) address to which a recipient of the outgoing message once sent mail without a well-formed
    /// Message-ID. A reply to such mail may have nothing else in common with the original.
    pub by_recipient: Option<EmailAddress>,
}

impl MaskClues {
    /// The masked address from which the outgoing message should most likely be sent. `None` if there is no evidence for any.
    #[must_use]
    pub fn likeliest(&self) -> Option<&EmailAddress> {
        let by_parent = self.by_parent.first().map(|record| &record.mask);
        by_parent
            .or(self.by_meeting.as_ref())
            .or(self.by_ancestor.as_ref())
            .or(self.by_subject.as_ref())
            .or(self.by_quote.as_ref())
            .or(self.by_recipient.as_ref())
    }
}

/// Whether an account has ever made a masked address. Does blocking I/O.
pub fn has_masks(view: &View, tenant: TenantId, account: AccountId) -> Result<bool, Problem> {
    Ok(saved(view, &MASKS_MADE, tenant, &account.to_string())?.is_some())
}

/// The masked address at which an account was invited to a meeting. Does blocking I/O.
pub fn mask_of_meeting(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    uid: &str,
) -> Result<Option<EmailAddress>, Problem> {
    let name = record_name(account, &meeting_record_name(uid));
    Ok(saved(view, &MASKED_MESSAGES, tenant, &name)?.map(|record| record.mask))
}

impl Conversation {
    /// Parses the header section of a message. `header` may include the beginning of the body, which is ignored.
    #[must_use]
    pub fn of(header: &[u8]) -> Self {
        let subject = split_header(header)
            .take_while(|field| !field.starts_with(b"\r\n"))
            .filter_map(split_field)
            .find(|(name, _)| name == b"subject");
        Self {
            ids: HeaderIds::parse_header(header),
            subject: subject
                .map(|(_, value)| Subject::parse_field_value(value))
                .unwrap_or_default(),
            parts: MimePartReferences::default(),
        }
    }

    /// Adds the references in the MIME parts of the message. Read receipts, calendar replies and forwards often have no reference
    /// in their header.
    #[must_use]
    pub fn with_parts(mut self, message: &[u8]) -> Self {
        self.parts = MimePartReferences::collect_from_message(message);
        self
    }

    /// Whether the message may be a reply: it refers to an earlier message, or its subject is empty or has any prefix.
    #[must_use]
    pub fn may_be_reply(&self) -> bool {
        !self.parent_message_ids().is_empty()
            || self.subject.has_prefix()
            || self.subject.may_be_client_generated()
    }

    /// Whether the message refers to an earlier message, or its subject has a prefix such as `Re:`.
    fn is_marked_as_answer(&self) -> bool {
        !self.parent_message_ids().is_empty() || self.subject.has_answer_prefix()
    }

    /// The hashes of the Message-IDs that the message answers, forwards or acknowledges.
    #[must_use]
    pub fn parent_hashes(&self) -> Vec<ThreadId> {
        self.parent_message_ids()
            .into_iter()
            .map(ThreadId::of_message_id)
            .collect()
    }

    /// Whether two messages have the same Message-ID.
    #[must_use]
    pub fn has_id_of(&self, other: &Self) -> bool {
        self.ids.own == other.ids.own
    }

    /// Whether two subjects are the same apart from prefixes such as `Re:`.
    #[must_use]
    pub fn has_topic_of(&self, other: &Self) -> bool {
        self.subject.topic() == other.subject.topic()
    }

    /// Builds the records by which a later reply is matched to this message, which has arrived at the masked address `mask`.
    /// `parties` are the addresses that a reply may go to, the likeliest first.
    #[must_use]
    pub fn records(
        &self,
        mask: &EmailAddress,
        message: MessageId,
        parties: &[EmailAddress],
        at: Timestamp,
    ) -> ConversationRecords {
        let mut names = Vec::from_iter(self.ids.own.iter().take(MAX_IDS_PER_FIELD).map(|id| digest(id)));
        if names.is_empty() {
            names.push(digest(message.as_bytes()));
        }
        if !self.ids.has_regular_id {
            // If the original has no usable Message-ID, a reply repeats only the original's references, so record those.
            // RFC 5322 §3.6.4
            let repeated = self
                .ids
                .references
                .last()
                .into_iter()
                .chain(self.ids.parents.first());
            names.extend(repeated.map(|id| digest(id)));
            names.extend(
                parties
                    .iter()
                    .take(MAX_SENDERS_WITHOUT_MESSAGE_ID)
                    .map(sender_without_id_record_name),
            );
        }
        names.extend(self.subject_record_names(parties));
        names.extend(self.parts.meetings.iter().map(|uid| meeting_record_name(uid)));

        let record = MaskedMessage {
            message,
            mask: untagged(mask),
            parties: parties
                .iter()
                .take(MAX_CORRESPONDENTS)
                .map(hash_correspondent)
                .collect(),
            expires: at + RECORD_RETENTION,
        };
        ConversationRecords { names, record }
    }

    /// Builds the records by which a later reply is matched to this message, which is sent from the masked address `mask`. An
    /// additional record says that the account itself sent the message.
    #[must_use]
    pub fn sent_records(
        &self,
        mask: &EmailAddress,
        message: MessageId,
        recipients: &[EmailAddress],
        at: Timestamp,
    ) -> ConversationRecords {
        let mut records = self.records(mask, message, recipients, at);
        records
            .names
            .extend(self.ids.own.first().map(|id| sent_record_name(id)));
        records
    }

    /// The masked address from which the account sent this message, if any. The header cannot tell, because the copy in the Sent
    /// folder may name the real address. Does blocking I/O.
    pub fn sent_from(
        &self,
        view: &View,
        tenant: TenantId,
        account: AccountId,
    ) -> Result<Option<EmailAddress>, Problem> {
        let Some(id) = self.ids.own.first() else {
            return Ok(None);
        };
        let record = saved(
            view,
            &MASKED_MESSAGES,
            tenant,
            &record_name(account, &sent_record_name(id)),
        )?;
        Ok(record.map(|record| record.mask))
    }

    /// The masked address from which this outgoing message should most likely be sent, according to [`Self::clues`]. This function
    /// remains only because it is part of the released API. Does blocking I/O.
    pub fn mask(
        &self,
        view: &View,
        tenant: TenantId,
        account: AccountId,
        recipients: &[EmailAddress],
    ) -> Result<Option<EmailAddress>, Problem> {
        Ok(self
            .clues(view, tenant, account, recipients)?
            .likeliest()
            .cloned())
    }

    /// Looks up the evidence that this outgoing message replies to mail of one of the account's masked addresses. Does blocking
    /// I/O.
    pub fn clues(
        &self,
        view: &View,
        tenant: TenantId,
        account: AccountId,
        recipients: &[EmailAddress],
    ) -> Result<MaskClues, Problem> {
        let read = |name: &str| saved(view, &MASKED_MESSAGES, tenant, &record_name(account, name));
        let first_mask = |names: Vec<String>| {
            let found = names.iter().find_map(|name| read(name).transpose());
            found.transpose().map(|record| record.map(|record| record.mask))
        };

        let mut clues = MaskClues::default();
        for id in self.parent_message_ids() {
            if let Some(record) = read(&digest(id))? {
                clues.by_parent.push(record);
                clues.has_sent_parent |= read(&sent_record_name(id))?.is_some();
            }
        }
        if self.parts.answers_meeting {
            clues.by_meeting = first_mask(
                self.parts
                    .meetings
                    .iter()
                    .map(|uid| meeting_record_name(uid))
                    .collect(),
            )?;
        }

        let ancestors = self.ids.references.iter().rev().take(MAX_IDS_PER_FIELD);
        clues.by_ancestor = first_mask(ancestors.map(|id| digest(id)).collect())?;
        if self.is_marked_as_answer() {
            clues.by_subject = first_mask(self.subject_record_names(recipients))?;
        }

        if self.parent_message_ids().is_empty() && self.subject.has_prefix() {
            for mask in &self.parts.quoted_masks {
                if clues.by_quote.is_none() && owner(view, tenant, mask)? == Some(account) {
                    clues.by_quote = Some(mask.clone());
                }
            }
        }
        if self.parent_message_ids().is_empty() && self.subject.may_be_client_generated() {
            clues.by_recipient = first_mask(
                recipients
                    .iter()
                    .take(MAX_ADDRESSES_PER_SUBJECT)
                    .map(sender_without_id_record_name)
                    .collect(),
            )?;
        }
        Ok(clues)
    }

    /// Whether this message replies to mail that was sent to a masked (disposable) address and also named one of the owner's real
    /// addresses. The sender of such mail may be testing a guess at who the owner is. `originals` are the queue ids of the mail being
    /// answered, as far as they are known. Does blocking I/O.
    pub fn answers_guess(
        &self,
        view: &View,
        tenant: TenantId,
        account: AccountId,
        recipients: &[EmailAddress],
        originals: &[MessageId],
    ) -> Result<bool, Problem> {
        let mut names = Vec::from_iter(originals.iter().map(|message| digest(message.as_bytes())));
        names.extend(self.parent_message_ids().into_iter().map(digest));
        names.extend(self.parts.meetings.iter().map(|uid| meeting_record_name(uid)));
        if originals.is_empty() && self.may_be_reply() {
            names.extend(self.subject_record_names(recipients));
        }

        for name in names {
            if saved(
                view,
                &MASKED_MESSAGES,
                tenant,
                &record_name(account, &guess_record_name(&name)),
            )?
            .is_some()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The Message-IDs that this message answers: those in In-Reply-To, or else the last in References, or else those in the MIME
    /// parts.
    fn parent_message_ids(&self) -> Vec<&[u8]> {
        let ids = match (self.ids.parents.as_slice(), self.ids.references.last()) {
            ([], Some(last)) => std::slice::from_ref(last),
            ([], None) => &self.parts.originals,
            (parents, _) => parents.get(..MAX_IDS_PER_FIELD).unwrap_or(parents),
        };
        ids.iter().map(Vec::as_slice).collect()
    }

    /// The record keys by which a reply is matched with this message through its subject: a hash of the subject with each address in
    /// `parties`, and one with the first address's web site, as its domain names it. The web site counts because a reply to `noreply@`
    /// often goes to `support@`.
    fn subject_record_names(&self, parties: &[EmailAddress]) -> Vec<String> {
        let mut keys = Vec::from_iter(
            parties
                .iter()
                .take(MAX_ADDRESSES_PER_SUBJECT)
                .map(EmailAddress::lookup_key),
        );
        if let Some(domain) = parties.first().map(|party| party.domain().to_string())
            && !spam_signals::is_free_mail(&domain)
        {
            keys.push(format!("@{}", spam_signals::site_label(&domain)));
        }

        let topic = self.subject.topic();
        let mut names = Vec::new();
        for key in keys {
            // The space keeps this hash from colliding with the hash of a Message-ID, because a Message-ID never contains a space.
            let name = digest(format!("{key} {topic}").as_bytes());
            if !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }
}

/// The record name for a meeting UID. Backslashes are removed, because calendar clients differ in which characters they escape.
fn meeting_record_name(uid: &str) -> String {
    digest(format!("meeting {}", uid.trim().replace('\\', "")).as_bytes())
}

/// The name of the record which says that `party` has sent a message without a Message-ID to a masked address.
fn sender_without_id_record_name(party: &EmailAddress) -> String {
    digest(format!("nameless {}", party.lookup_key()).as_bytes())
}

fn sent_record_name(message_id: &[u8]) -> String {
    digest(&[b"sent ", message_id].concat())
}

/// The key of a marker record. The marker says that the message stored under `name`, which was sent to a masked address, contained one
/// of the owner's real addresses.
fn guess_record_name(name: &str) -> String {
    digest(format!("guess {name}").as_bytes())
}

impl ConversationRecords {
    /// Adds records which say that this message to a masked address contains one of the owner's real addresses. That fact must be
    /// stored, because the message may be deleted before it is answered.
    pub(super) fn record_real_address_guess(&mut self) {
        let by_queue_id = digest(self.record.message.as_bytes());
        let guesses = Vec::from_iter(
            self.names
                .iter()
                .chain([&by_queue_id])
                .map(|name| guess_record_name(name)),
        );
        self.names.extend(guesses);
    }

    /// Builds the writes that store the records. `None` if this message was recorded before. Does blocking I/O.
    pub fn saves(
        &self,
        view: &View,
        tenant: TenantId,
        account: AccountId,
    ) -> Result<Option<Vec<Save>>, Problem> {
        let mut saves = Vec::new();
        for name in BTreeSet::from_iter(&self.names) {
            let name = record_name(account, name);
            let mut record = self.record.clone();

            // If an earlier message was recorded under the same key, keep its masked address and its correspondents. Otherwise a later
            // message could change the address from which a reply to the earlier message is sent.
            match saved(view, &MASKED_MESSAGES, tenant, &name)? {
                Some(earlier) if earlier.message == record.message => return Ok(None),
                Some(earlier) if earlier.mask.lookup_key() != record.mask.lookup_key() => continue,
                Some(earlier) => {
                    record.parties.retain(|party| !earlier.parties.contains(party));
                    record.parties.splice(..0, earlier.parties);
                    record.parties.truncate(MAX_CORRESPONDENTS);
                }
                None => {}
            }
            saves.push(Save::new(&MASKED_MESSAGES, tenant, &name, &record)?);
        }
        Ok(Some(saves))
    }
}

fn hash_correspondent(address: &EmailAddress) -> [u8; 8] {
    let hash = blake3::hash(address.lookup_key().as_bytes());
    let beginning = hash.as_bytes().first_chunk().copied();
    beginning.expect_or_default("a hash has 32 bytes")
}
