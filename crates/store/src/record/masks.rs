//! Masked addresses, which a user gives away in place of the real one.

use message::{AccountId, EmailAddress, MessageId, Timestamp};
use serde::{Deserialize, Serialize};

use super::{Record, records};

records! {
    Mask: "masked address",
    MaskOwner: "owner of a masked address",
    MasksMade: "number of masked addresses",
    MaskedMessage: "message to a masked address",
}

/// A masked address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mask {
    /// In lower case.
    pub address: EmailAddress,
    /// What the owner can change.
    pub settings: MaskSettings,
    /// When the mask was made.
    pub created: Timestamp,
    /// The name of the user or token that made the mask.
    pub created_by: String,
    /// How many messages have arrived.
    pub messages: u64,
    /// The latest senders, the newest first.
    pub senders: Vec<MaskSender>,
}

/// What the owner of a mask can change. Texts that are not set are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaskSettings {
    /// Whether mail is accepted.
    pub state: MaskState,
    /// Who was given the address: a domain or URL, as the client wrote it.
    pub site: String,
    /// The owner's note.
    pub description: String,
    /// A password manager's link to its entry.
    pub url: String,
}

/// The states of JMAP's `MaskedEmail`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MaskState {
    /// Mail is accepted.
    #[default]
    Enabled,
    /// Mail is accepted, and the first message enables the mask.
    Pending,
    /// Mail is refused.
    Disabled,
    /// Mail is refused, and JMAP clients hide the mask.
    Deleted,
}

impl MaskState {
    /// Whether mail is refused.
    #[must_use]
    pub const fn is_blocked(self) -> bool {
        matches!(self, Self::Disabled | Self::Deleted)
    }
}

/// Somebody who has written to a mask.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaskSender {
    /// The address in From, which may be forged.
    pub address: EmailAddress,
    /// How many messages have arrived.
    pub messages: u64,
    /// When the last message arrived.
    pub last: Timestamp,
}

/// The only account that has ever had a mask.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaskOwner(pub AccountId);

/// How many masks an account has made, deleted ones included.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MasksMade(pub u32);

/// A message that came to a mask. With this record, a reply comes from the mask even if the mail program knows nothing of masks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaskedMessage {
    /// The id in the queue, so that a repeated delivery is counted once.
    pub message: MessageId,
    /// The address that the message came to.
    pub mask: EmailAddress,
    /// Hashes of the addresses to which a reply or a read receipt may go.
    pub parties: Vec<[u8; 8]>,
    /// When the sweeper removes this record.
    pub expires: Timestamp,
}
