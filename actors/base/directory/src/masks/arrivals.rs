//! Records mail that arrives at a masked address: who sent the mail, and to whom a reply may go.

use message::{
    AccountId, EmailAddress, MessageId, ReversePath, TenantId, Timestamp,
    field::{split_field, split_header},
    mask::MASK_FIELD,
    structure::{ImapAddress, field_addresses},
};
use operation_schema::Problem;
use runtime::node::Node;
use search::masking::Masking;
use store::{
    command::Save,
    key::masks::MASKS,
    record::{
        masks::{Mask, MaskSender, MaskState},
        spool::SpoolMessage,
    },
    view::View,
};

use super::{
    changes::commit_with_retries,
    conversations::{Conversation, ConversationRecords},
    find, id, is_sender_outside_site, record_name, site_host, untagged,
};

/// The most senders that a masked address remembers. The least recent is dropped first.
const MAX_SENDERS: usize = 20;

/// The header fields from which mail clients take the recipients of a reply or a read receipt.
const REPLY_ADDRESS_FIELDS: [&str; 10] = [
    "reply-to",
    "from",
    "disposition-notification-to",
    "mail-reply-to",
    "mail-followup-to",
    "list-post",
    "list-unsubscribe",
    "sender",
    "to",
    "cc",
];
/// The most addresses that are remembered from each field in [`REPLY_ADDRESS_FIELDS`].
const MAX_ADDRESSES_PER_FIELD: usize = 20;

/// A message that is being delivered to a masked address.
#[derive(Clone)]
pub struct MaskArrival {
    /// The address in From, or else the return path. `None` for a report that this server has generated, such as a bounce.
    sender: Option<EmailAddress>,
    mask: EmailAddress,
    at: Timestamp,
    conversation: ConversationRecords,
}

impl MaskArrival {
    /// Reads the header of a queued message. If `header` includes the body, a calendar invitation in the body is remembered, too.
    #[must_use]
    pub fn new(mask: &EmailAddress, id: MessageId, envelope: &SpoolMessage, header: &[u8]) -> Self {
        let conversation = Conversation::of(header).with_parts(header);
        let mut parties = Vec::from_iter(
            REPLY_ADDRESS_FIELDS
                .iter()
                .flat_map(|name| addresses_in_field(header, name)),
        );
        let mut sender = addresses_in_field(header, "from").into_iter().next();
        if let ReversePath::Address(return_path) = &envelope.reverse_path {
            parties.push(return_path.clone());
            sender.get_or_insert_with(|| return_path.clone());
        } else if !envelope.screening.is_checked {
            sender = None;
        }

        let mask = untagged(mask);
        parties.retain(|party| party.lookup_key() != mask.lookup_key());
        Self {
            sender,
            at: envelope.arrived,
            conversation: conversation.records(&mask, id, &parties, envelope.arrived),
            mask,
        }
    }

    /// Checks whether the message `text` contains one of the real addresses of the masked address's owner, and remembers the result. A
    /// sender who suspects who is behind the masked address may have put the real address there, to see whether a reply confirms it.
    /// Does blocking I/O.
    #[must_use]
    pub fn with_guesses(mut self, masking: &Masking, text: &[u8]) -> Self {
        if masking.is_guessed_in(text) {
            self.conversation.record_real_address_guess();
        }
        self
    }

    /// Records the arrival of the message. Repeated calls record it only once. Returns the header fields to add to the account's
    /// copy.
    pub async fn record(self, node: &Node, tenant: TenantId, account: AccountId) -> Result<String, Problem> {
        let mut fields = format!("{MASK_FIELD}: {}\r\n", self.mask.lookup_key());
        let name = record_name(account, &id(&self.mask));
        if let Some(mask) = node.read_saved(MASKS, tenant, &name).await?
            && let Some(site) = site_host(&mask.settings.site)
            && self
                .sender
                .as_ref()
                .is_some_and(|sender| is_sender_outside_site(&mask, sender))
        {
            fields += &format!("X-Angarium-Passed-On: {site}\r\n");
        }

        commit_with_retries(node, move |view| self.prepare_writes(view, tenant, account)).await?;
        Ok(fields)
    }

    fn prepare_writes(
        &self,
        view: &View,
        tenant: TenantId,
        account: AccountId,
    ) -> Result<Vec<Save>, Problem> {
        let Some(mut saves) = self.conversation.saves(view, tenant, account)? else {
            return Ok(Vec::new());
        };

        let id = id(&self.mask);
        if let Some(old) = find(view, tenant, account, &id)? {
            let new = self.count_arrival(old.clone());
            saves.push(Save::new(&MASKS, tenant, &record_name(account, &id), &new)?.replacing(Some(&old))?);
        }
        Ok(saves)
    }

    fn count_arrival(&self, mut mask: Mask) -> Mask {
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

/// The addresses in the `mailto:` links of a `List-*` header field. RFC 2369
fn mailto_addresses(value: &[u8]) -> Vec<EmailAddress> {
    let links = String::from_utf8_lossy(value).to_lowercase();
    let targets = links
        .split("mailto:")
        .skip(1)
        .filter_map(|rest| rest.split(['>', '?']).next());
    targets
        .flat_map(|target| EmailAddress::parse_utf8(target.trim()))
        .collect()
}

fn addresses_in_field(header: &[u8], wanted: &str) -> Vec<EmailAddress> {
    let mut found = Vec::new();
    let fields = split_header(header).take_while(|field| !field.starts_with(b"\r\n"));
    for (name, value) in fields.filter_map(split_field) {
        if name != wanted.as_bytes() {
            continue;
        }
        if wanted.starts_with("list-") {
            found.extend(mailto_addresses(value));
        } else {
            let named = field_addresses(&name, value.trim_ascii());
            found.extend(
                named
                    .iter()
                    .filter_map(ImapAddress::text)
                    .flat_map(|text| EmailAddress::parse_utf8(&text)),
            );
        }
    }
    found.truncate(MAX_ADDRESSES_PER_FIELD);
    found
}
