//! The fields that IMAP calls ENVELOPE. RFC 9051 §7.5.2

use super::RawText;

/// The fields as written. A text is `None` without such a field, and empty if the field was.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ImapEnvelope {
    /// Date, unparsed.
    pub date: Option<RawText>,
    /// Subject, with encoded words.
    pub subject: Option<RawText>,
    /// The addresses in From.
    pub from: Vec<ImapAddress>,
    /// Sender. IMAP shows From where there is none.
    pub sender: Vec<ImapAddress>,
    /// Reply-To. IMAP shows From where there is none.
    pub reply_to: Vec<ImapAddress>,
    /// The addresses in To.
    pub to: Vec<ImapAddress>,
    /// The addresses in Cc.
    pub cc: Vec<ImapAddress>,
    /// The addresses in Bcc.
    pub bcc: Vec<ImapAddress>,
    /// The value of In-Reply-To, unparsed.
    pub in_reply_to: Option<RawText>,
    /// Message-ID, with its angle brackets.
    pub message_id: Option<RawText>,
}

/// One element of an address list. Source routes, IMAP's `addr-adl`, are dropped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ImapAddress {
    /// An address, which may be incomplete.
    Mailbox {
        /// The display name, unquoted, or the comment of an old-style address.
        name: Option<RawText>,
        /// The local part, unquoted.
        mailbox: RawText,
        /// The domain; empty if the address has none, because NIL would begin a group.
        host: RawText,
    },
    /// The beginning of a group with this name, which lasts until the next [`ImapAddress::GroupEnd`].
    GroupStart(RawText),
    /// The end of a group.
    GroupEnd,
}

impl ImapAddress {
    /// The address as `local@domain`, or only the local part if there is no domain. It need not be valid. `None` for the start or end
    /// of an address group.
    pub fn text(&self) -> Option<String> {
        match self {
            Self::Mailbox { mailbox, host, .. } if *host == "" => Some(mailbox.to_string()),
            Self::Mailbox { mailbox, host, .. } => Some(format!("{mailbox}@{host}")),
            Self::GroupStart(_) | Self::GroupEnd => None,
        }
    }
}
