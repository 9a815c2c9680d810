//! Access rights to a mailbox. RFC 4314 §2.1

use std::fmt::{self, Write};

use serde::{Deserialize, Serialize};

/// The letters of the rights, in the order of their bits.
const LETTERS: &str = "lrswipkxtea";

/// A set of access rights.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rights(u16);

impl Rights {
    /// No rights.
    pub const NONE: Self = Self(0);
    /// `l`: see the mailbox in lists.
    pub const LOOKUP: Self = Self(1);
    /// `r`: read the mailbox's messages.
    pub const READ: Self = Self(1 << 1);
    /// `s`: change `\Seen`.
    pub const SEEN: Self = Self(1 << 2);
    /// `w`: change flags other than `\Seen` and `\Deleted`.
    pub const WRITE: Self = Self(1 << 3);
    /// `i`: add messages.
    pub const INSERT: Self = Self(1 << 4);
    /// `p`: send mail to the mailbox.
    pub const POST: Self = Self(1 << 5);
    /// `k`: create child mailboxes.
    pub const CREATE: Self = Self(1 << 6);
    /// `x`: delete or rename the mailbox.
    pub const DELETE_MAILBOX: Self = Self(1 << 7);
    /// `t`: change `\Deleted`.
    pub const DELETE_MESSAGES: Self = Self(1 << 8);
    /// `e`: expunge messages.
    pub const EXPUNGE: Self = Self(1 << 9);
    /// `a`: change the rights of others.
    pub const ADMINISTER: Self = Self(1 << 10);
    /// The rights of the owner.
    pub const ALL: Self = Self((1 << LETTERS.len()) - 1);

    /// Parses letters; `c` and `d` of RFC 2086 stand for `k` and `xte`. `None` if a letter is unknown.
    pub fn parse(letters: &str) -> Option<Self> {
        let letters = letters.replace('c', "k").replace('d', "xte");
        let mut bits = letters.chars().map(|letter| LETTERS.find(letter));
        bits.try_fold(Self::NONE, |rights, bit| Some(rights.with(Self(1 << bit?))))
    }

    /// These rights together with `more`.
    #[must_use]
    pub const fn with(self, more: Self) -> Self {
        Self(self.0 | more.0)
    }

    /// These rights without those in `less`.
    #[must_use]
    pub const fn without(self, less: Self) -> Self {
        Self(self.0 & !less.0)
    }

    /// Whether all rights in `these` are included.
    pub const fn has(self, these: Self) -> bool {
        self.0 & these.0 == these.0
    }

    /// Whether at least one of the rights in `these` is included.
    pub const fn has_any(self, these: Self) -> bool {
        self.0 & these.0 != 0
    }
}

impl fmt::Display for Rights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut letters = LETTERS.char_indices().filter(|(bit, _)| self.has(Self(1 << bit)));
        letters.try_for_each(|(_, letter)| f.write_char(letter))
    }
}
