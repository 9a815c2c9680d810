//! What the store and the protocols both know of mailboxes: names, flags, access rights and numbers.

mod flags;
mod name;
mod rights;

use serde::{Deserialize, Serialize};

pub use flags::{
    FlagChange, Flags, Keyword, KeywordError, Keywords, MAX_KEYWORD_OCTETS, MAX_KEYWORDS,
    MAX_MAILBOX_KEYWORDS, StoredFlags, SystemFlags,
};
pub use name::{MAX_MAILBOX_DEPTH, MAX_MAILBOX_NAME_OCTETS, MailboxName, NameError, SEPARATOR};
pub use rights::Rights;

macro_rules! numbers {
    ($($(#[$doc:meta])* $name:ident($number:ty);)+) => {$(
        $(#[$doc])*
        #[derive(
            Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize,
        )]
        #[serde(transparent)]
        pub struct $name($number);

        impl $name {
            /// From a plain number.
            #[must_use]
            pub const fn new(number: $number) -> Self {
                Self(number)
            }

            /// The plain number.
            #[must_use]
            pub const fn get(self) -> $number {
                self.0
            }

            /// The next number; `None` after the last one.
            #[must_use]
            pub fn next(self) -> Option<Self> {
                self.0.checked_add(1).map(Self)
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                self.0.fmt(f)
            }
        }
    )+};
}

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
    /// `\Archive`
    Archive,
    /// `\Drafts`
    Drafts,
    /// `\Junk`
    Junk,
    /// `\Sent`
    Sent,
    /// `\Trash`
    Trash,
}
