//! Masked addresses ("masks"): generated email addresses that a user gives away in place of the real address.

use message::{AccountId, EmailAddress, MessageId, Timestamp};
use serde::{Deserialize, Serialize};

use super::{Record, records};

records! {
    Mask: "masked address",
    MaskOwner: "owner of a masked address",
    MasksMade: "number of masked addresses",
    MaskedMessage: "message to a masked address",
}

/// A masked address ("mask"), with its settings and statistics. A mask is a generated address that a user gives away in place of
/// the real address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mask {
    /// The masked address, in lower case.
    pub address: EmailAddress,
    /// The settings that the owner of the masked address can change.
    pub settings: MaskSettings,
    /// When the masked address was created.
    pub created: Timestamp,
    /// The name of the user or token that created the masked address.
    pub created_by: String,
    /// How many messages have arrived for this masked address.
    pub messages: u64,
    /// The latest senders that have written to this masked address, the newest first.
    pub senders: Vec<MaskSender>,
}

/// The settings that the owner of a masked address can change. Texts that are not set are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaskSettings {
    /// Whether mail for the masked address is accepted.
    pub state: MaskState,
    /// The website to which the user gave the masked address: a domain or URL, as the client wrote it.
    pub site: String,
    /// The owner's note about the masked address.
    pub description: String,
    /// A link to the entry for this address in the user's password manager.
    pub url: String,
}

/// The states of JMAP's `MaskedEmail`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MaskState {
    /// Mail for the masked address is accepted.
    #[default]
    Enabled,
    /// The masked address has not been used yet. Mail is accepted, and the first message changes the state to `Enabled`.
    Pending,
    /// Mail for the masked address is refused.
    Disabled,
    /// Mail for the masked address is refused, and JMAP clients hide the address.
    Deleted,
}

impl MaskState {
    /// Whether mail for the masked address is refused.
    #[must_use]
    pub const fn is_blocked(self) -> bool {
        matches!(self, Self::Disabled | Self::Deleted)
    }
}

/// A sender that has written to a masked address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaskSender {
    /// The address in From, which may be forged.
    pub address: EmailAddress,
    /// How many messages this sender has sent to the masked address.
    pub messages: u64,
    /// When this sender's last message arrived.
    pub last: Timestamp,
}

/// The account that owns or has owned a masked address. No other account ever gets that address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaskOwner(pub AccountId);

/// How many masked addresses an account has created, including deleted ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MasksMade(pub u32);

/// A message that came to a masked address. With this record, the server sends a reply from the masked address instead of the
/// real one, even if the mail client does not support masked addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaskedMessage {
    /// The message's id in the queue, so that a repeated delivery is counted only once.
    pub message: MessageId,
    /// The masked address that the message came to.
    pub mask: EmailAddress,
    /// Hashes of the addresses to which a reply or a read receipt for this message may go.
    pub parties: Vec<[u8; 8]>,
    /// When the background cleanup removes this record.
    pub expires: Timestamp,
}
