//! Remembers who writes to a mask, and which messages came to it, so that replies come from it.

use std::time::Duration;

use message::{
    AccountId, EmailAddress, MessageId, ReversePath, TenantId, Timestamp,
    field::{split_field, split_header},
    mask::MASK_FIELD,
    references::MessageIds,
    structure::{ImapAddress, field_addresses},
};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    command::Save,
    key::masks::{MASKED_MESSAGES, MASKS},
    read::outbound::saved,
    record::{
        masks::{Mask, MaskSender, MaskState, MaskedMessage},
        spool::SpoolMessage,
    },
    view::View,
};

use super::{changes::save_all, digest, find, host, id, is_stranger, record_name};

/// Senders that a mask remembers.
const MAX_SENDERS: usize = 20;
/// How long a reply is recognised.
const REPLY_TIME: Duration = Duration::from_secs(2 * 365 * 24 * 60 * 60);
/// The fields from which mail programs take the recipients of a reply or a read receipt.
const PARTY_FIELDS: [&str; 7] = [
    "reply-to",
    "from",
    "disposition-notification-to",
    "mail-reply-to",
    "mail-followup-to",
    "to",
    "cc",
];
/// Addresses that are remembered of each such field.
const MAX_PARTIES: usize = 20;
/// Earlier messages of a conversation that are looked up for a reply.
const MAX_ANCESTORS: usize = 4;

/// A message that is being delivered to a mask.
#[derive(Clone)]
pub struct MaskArrival {
    /// `None` for a report of this server.
    sender: Option<EmailAddress>,
    /// The hash of the Message-ID.
    digest: String,
    at: Timestamp,
    record: MaskedMessage,
}

impl MaskArrival {
    /// Reads the header of a message in the queue.
    #[must_use]
    pub fn new(mask: &EmailAddress, id: MessageId, envelope: &SpoolMessage, header: &[u8]) -> Self {
        let mut parties = Vec::from_iter(PARTY_FIELDS.iter().flat_map(|name| addresses(header, name)));
        let mut sender = addresses(header, "from").into_iter().next();
        if let ReversePath::Address(return_path) = &envelope.reverse_path {
            parties.push(return_path.clone());
            sender.get_or_insert_with(|| return_path.clone());
        } else if !envelope.screening.is_checked {
            sender = None;
        }

        Self {
            sender,
            digest: digest(MessageIds::of(header).own.as_deref().unwrap_or(id.as_bytes())),
            at: envelope.arrived,
            record: MaskedMessage {
                message: id,
                mask: mask.base(),
                parties: parties.iter().map(party).collect(),
                expires: envelope.arrived + REPLY_TIME,
            },
        }
    }

    /// Records the arrival, once however often this is called. Returns header fields for the account's copy.
    pub async fn record(self, node: &Node, tenant: TenantId, account: AccountId) -> Result<String, Problem> {
        let mut fields = format!("{MASK_FIELD}: {}\r\n", self.record.mask.lookup_key());
        let name = record_name(account, &id(&self.record.mask));
        if let Some(mask) = node.read_saved(MASKS, tenant, &name).await?
            && let Some(site) = host(&mask.settings.site)
            && self
                .sender
                .as_ref()
                .is_some_and(|sender| is_stranger(&mask, sender))
        {
            fields += &format!("X-Angarium-Passed-On: {site}\r\n");
        }

        save_all(node, move |view| self.saves(view, tenant, account)).await?;
        Ok(fields)
    }

    fn saves(&self, view: &View, tenant: TenantId, account: AccountId) -> Result<Vec<Save>, Problem> {
        let name = record_name(account, &self.digest);
        let mut record = self.record.clone();
        if let Some(earlier) = saved(view, &MASKED_MESSAGES, tenant, &name)? {
            if earlier.message == record.message {
                return Ok(Vec::new());
            }
            // A sender who repeats a Message-ID must not make a reply to the first message lose its mask.
            record.parties.retain(|party| !earlier.parties.contains(party));
            record.parties.splice(..0, earlier.parties);
            record.parties.truncate(2 * MAX_PARTIES * PARTY_FIELDS.len());
        }
        let mut saves = vec![Save::new(&MASKED_MESSAGES, tenant, &name, &record)?];

        let id = id(&record.mask);
        if let Some(old) = find(view, tenant, account, &id)? {
            let new = self.counted_in(old.clone());
            saves.push(Save::new(&MASKS, tenant, &record_name(account, &id), &new)?.replacing(Some(&old))?);
        }
        Ok(saves)
    }

    fn counted_in(&self, mut mask: Mask) -> Mask {
        mask.messages += 1;
        if mask.settings.state == MaskState::Pending {
            mask.settings.state = MaskState::Enabled;
        }

        if let Some(address) = &self.sender {
            let known = mask
                .senders
                .iter()
                .position(|sender| sender.address.lookup_key() == address.lookup_key());
            let earlier = known.map_or(0, |place| mask.senders.remove(place).messages);
            let sender = MaskSender {
                address: address.clone(),
                messages: earlier + 1,
                last: self.at,
            };
            mask.senders.insert(0, sender);
            mask.senders.truncate(MAX_SENDERS);
        }
        mask
    }
}

/// The mask that a conversation came to, if one of the recipients took part in it. A message that is forwarded to a friend names
/// the same conversation, and gets no mask. Blocks.
pub fn mask_of_reply(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    ids: &MessageIds,
    recipients: &[EmailAddress],
) -> Result<Option<EmailAddress>, Problem> {
    let mut ancestors = Vec::from_iter(ids.parents.iter().chain(ids.references.iter().rev()));
    ancestors.dedup();
    for ancestor in ancestors.into_iter().take(MAX_ANCESTORS) {
        if let Some(earlier) = saved(
            view,
            &MASKED_MESSAGES,
            tenant,
            &record_name(account, &digest(ancestor)),
        )? && recipients.iter().any(|to| earlier.parties.contains(&party(to)))
        {
            return Ok(Some(earlier.mask));
        }
    }
    Ok(None)
}

fn party(address: &EmailAddress) -> [u8; 8] {
    let hash = blake3::hash(address.lookup_key().as_bytes());
    hash.as_bytes().first_chunk().copied().unwrap_or_default()
}

fn addresses(header: &[u8], wanted: &str) -> Vec<EmailAddress> {
    let mut found = Vec::new();
    for (name, value) in split_header(header).filter_map(split_field) {
        if name == wanted.as_bytes() {
            let named = field_addresses(&name, value.trim_ascii());
            found.extend(
                named
                    .iter()
                    .filter_map(ImapAddress::text)
                    .flat_map(|text| EmailAddress::parse_utf8(&text)),
            );
        }
    }
    found.truncate(MAX_PARTIES);
    found
}
