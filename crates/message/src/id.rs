//! Ids of 16 bytes that sort by the time of their creation.
//!
//! An id is 48 bits of milliseconds, 16 of node and 64 of counter and randomness, all big-endian. Its textual form is
//! Crockford's base32 in lower case, 26 characters, and sorts the same.

use std::fmt;
use std::str::FromStr;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::time::Timestamp;

/// The length of an id, in bytes.
pub const ID_LENGTH: usize = 16;
/// Characters of an id's text: 128 bits in base32, rounded up.
const ID_TEXT_LENGTH: usize = 26;
/// Crockford's base32: no `i`, `l`, `o`, `u`.
const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";
/// The most milliseconds that fit into 48 bits: the year 10889.
const MAX_MILLIS: u64 = (1 << 48) - 1;

/// An id of any kind of object.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id([u8; ID_LENGTH]);

impl Id {
    /// Composes an id. `tail` is 64 bits of counter and randomness.
    pub fn compose(at: Timestamp, node: NodeId, tail: u64) -> Self {
        let millis = u128::from(at.as_millis().min(MAX_MILLIS));
        let value = (millis << 80) | (u128::from(node.get()) << 64) | u128::from(tail);
        Self(value.to_be_bytes())
    }

    /// The id with these bytes.
    pub const fn from_bytes(bytes: [u8; ID_LENGTH]) -> Self {
        Self(bytes)
    }

    /// The 16 bytes.
    pub const fn to_bytes(self) -> [u8; ID_LENGTH] {
        self.0
    }

    /// The 16 bytes, borrowed.
    pub const fn as_bytes(&self) -> &[u8; ID_LENGTH] {
        &self.0
    }

    /// When the id was created.
    pub const fn timestamp(self) -> Timestamp {
        Timestamp::from_millis((self.value() >> 80) as u64)
    }

    /// The node that created the id.
    pub const fn node(self) -> NodeId {
        NodeId::new((self.value() >> 64) as u16)
    }

    /// The 64 bits of counter and randomness.
    pub const fn tail(self) -> u64 {
        self.value() as u64
    }

    const fn value(self) -> u128 {
        u128::from_be_bytes(self.0)
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text: [u8; ID_TEXT_LENGTH] = std::array::from_fn(|index| {
            let digit = (self.value() >> (5 * (ID_TEXT_LENGTH - 1 - index))) & 31;
            ALPHABET.get(digit as usize).copied().unwrap_or_default()
        });
        f.pad(str::from_utf8(&text).map_err(|_| fmt::Error)?)
    }
}

impl fmt::Debug for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Id({self})")
    }
}

impl FromStr for Id {
    type Err = IdError;

    /// Accepts exactly what [`Display`](fmt::Display) writes.
    fn from_str(text: &str) -> Result<Self, IdError> {
        // 26 digits have 130 bits, so the first is at most 7.
        if text.len() != ID_TEXT_LENGTH || !text.starts_with(['0', '1', '2', '3', '4', '5', '6', '7']) {
            return Err(IdError);
        }
        let value = text.bytes().try_fold(0_u128, |value, character| {
            let digit = ALPHABET.iter().position(|known| *known == character)?;
            Some((value << 5) | digit as u128)
        });
        value.map(|value| Self(value.to_be_bytes())).ok_or(IdError)
    }
}

impl Serialize for Id {
    /// Serialises the id as 16 bytes without a length in binary formats, the text in human-readable ones.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            self.0.serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for Id {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            String::deserialize(deserializer)?
                .parse()
                .map_err(D::Error::custom)
        } else {
            <[u8; ID_LENGTH]>::deserialize(deserializer).map(Self)
        }
    }
}

/// The text is not an id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not an id: expected 26 characters of lower-case base32")]
pub struct IdError;

macro_rules! id_newtypes {
    ($($(#[$doc:meta])* $name:ident;)+) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(Id);

        impl $name {
            /// Wraps an untyped id as the id of this kind of object.
            pub const fn new(id: Id) -> Self {
                Self(id)
            }

            /// The id without its kind.
            pub const fn id(self) -> Id {
                self.0
            }

            /// The id with these bytes.
            pub const fn from_bytes(bytes: [u8; ID_LENGTH]) -> Self {
                Self(Id::from_bytes(bytes))
            }

            /// The 16 bytes.
            pub const fn to_bytes(self) -> [u8; ID_LENGTH] {
                self.0.to_bytes()
            }

            /// The 16 bytes, borrowed.
            pub const fn as_bytes(&self) -> &[u8; ID_LENGTH] {
                self.0.as_bytes()
            }
        }

        impl From<Id> for $name {
            fn from(id: Id) -> Self {
                Self(id)
            }
        }

        impl From<$name> for Id {
            fn from(named: $name) -> Self {
                named.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), self.0)
            }
        }

        impl FromStr for $name {
            type Err = IdError;

            fn from_str(text: &str) -> Result<Self, IdError> {
                text.parse().map(Self)
            }
        }
    )+};
}

macro_rules! numbers {
    ($($(#[$doc:meta])* $name:ident($number:ty);)+) => {$(
        $(#[$doc])*
        #[derive(
            Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize,
        )]
        #[serde(transparent)]
        pub struct $name($number);

        impl $name {
            /// Wraps a plain number in this type.
            pub const fn new(number: $number) -> Self {
                Self(number)
            }

            /// The plain number.
            pub const fn get(self) -> $number {
                self.0
            }

            /// The next number; `None` after the last one.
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

pub(crate) use numbers;

id_newtypes! {
    /// A message, whatever the number of its recipients and mailboxes.
    MessageId;
    /// The immutable octets of a message in the store.
    BlobId;
    /// A store command; one that is repeated with the same id is applied once.
    CommandId;
    /// An account, which owns mailboxes and can log in.
    AccountId;
    /// A mailbox; renaming keeps its id.
    MailboxId;
    /// An entry of the audit log.
    ReceiptId;
    /// A connection.
    ConnectionId;
}

numbers! {
    /// A tenant: an organisation with its own domains, accounts and limits.
    TenantId(u32);
    /// A node of the cluster; alone, a server is node 0.
    NodeId(u16);
    /// A conversation: a hash of the Message-ID with which it began. All messages of the conversation get the same id, whichever
    /// arrives first.
    ThreadId(u64);
}

#[cfg(test)]
mod tests;
