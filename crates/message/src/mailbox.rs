//! What the store and the protocols both know of mailboxes: names, flags, access rights and numbers.

mod flags;
mod name;
mod naming;
mod rights;

use serde::{Deserialize, Serialize};

use crate::id::numbers;

pub use flags::{
    FlagChange, Flags, Keyword, KeywordError, Keywords, MAX_KEYWORD_OCTETS, MAX_KEYWORDS,
    MAX_MAILBOX_KEYWORDS, StoredFlags, SystemFlags,
};
pub use name::{MAX_MAILBOX_DEPTH, MAX_MAILBOX_NAME_OCTETS, MailboxName, NameError, SEPARATOR};
pub use naming::{Naming, OTHER_USERS, PUBLIC_FOLDERS};
pub use rights::Rights;

numbers! {
    /// The number of a message in a mailbox, from 1, never used twice. RFC 9051 §2.3.1.1
    Uid(u32);
    /// Changes when the UIDs of a mailbox name are not valid any more. RFC 9051 §2.3.1.1
    UidValidity(u32);
    /// The number of a change of an account, from 1. RFC 7162 §3.1
    ModSeq(u64);
    /// The number of a message in the search index of an account, never used twice. Copies keep it.
    DocumentId(u32);
}

/// The special use of a mailbox. RFC 6154 §2
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SpecialUse {
    /// `\Archive`: the mailbox for archived messages.
    Archive,
    /// `\Drafts`: the mailbox for drafts.
    Drafts,
    /// `\Junk`: the mailbox for spam.
    Junk,
    /// `\Sent`: the mailbox for copies of sent messages.
    Sent,
    /// `\Trash`: the mailbox for deleted messages.
    Trash,
    /// `\Scheduled`: messages that will be sent later.
    Scheduled,
    /// `\Snoozed`: messages that will return to the INBOX.
    Snoozed,
}

impl SpecialUse {
    /// The attribute, with its backslash.
    pub const fn attribute(self) -> &'static str {
        match self {
            Self::Archive => "\\Archive",
            Self::Drafts => "\\Drafts",
            Self::Junk => "\\Junk",
            Self::Sent => "\\Sent",
            Self::Trash => "\\Trash",
            Self::Scheduled => "\\Scheduled",
            Self::Snoozed => "\\Snoozed",
        }
    }

    /// The use with this attribute, in any case.
    pub fn parse(attribute: &str) -> Option<Self> {
        [
            Self::Archive,
            Self::Drafts,
            Self::Junk,
            Self::Sent,
            Self::Trash,
            Self::Scheduled,
            Self::Snoozed,
        ]
        .into_iter()
        .find(|known| known.attribute().eq_ignore_ascii_case(attribute))
    }
}
