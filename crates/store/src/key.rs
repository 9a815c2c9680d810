//! Keys, and the tables of records that they belong to.
//!
//! Every key begins with the tenant (4 bytes), the partition (2 bytes) and a letter for the kind of record. Numbers are
//! big-endian, so that keys sort by them. An account and its mailboxes are in the partition of the account; a message in the mail
//! queue (spool) is in the partition of the node that accepted it. Records of a tenant as a whole are in partition 0, and records
//! that must be unique over all tenants belong to tenant 0.

pub mod access;
pub mod acme;
pub mod alert;
pub mod api;
pub mod assistant;
pub mod blob;
pub mod bucket;
pub mod bulk;
pub mod cluster;
pub mod collection;
pub mod credential;
pub mod directory;
pub mod dmarc;
pub mod edge;
pub mod encryption;
pub mod expunged;
pub mod fetching;
pub mod filter;
pub mod inbound;
pub mod jmap;
pub mod logins;
pub mod mailbox;
pub mod masks;
pub mod meetings;
pub mod mirror;
pub mod once;
pub mod openpgp;
pub mod organisation;
pub mod outbound;
pub mod outbox;
pub mod people;
pub mod recovery;
pub mod restriction;
pub mod retention;
pub mod script;
pub mod spool;
pub mod tenant;
pub mod threads;
pub mod trail;
pub mod webhook;
pub mod zone;

mod range;
mod table;

use std::fmt;

use message::{
    address::DomainName,
    id::{AccountId, BlobId, CommandId, ID_LENGTH, Id, MailboxId, MessageId, NodeId, TenantId, ThreadId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use self::table::tables;
pub use self::{
    range::KeyRange,
    table::{Table, TableId},
};
pub(crate) use self::{range::next_possible_key, table::AnyTable};
use crate::record::{
    self, Record, RecordError,
    mailbox::{MailboxName, ModSeq, Uid},
    spool::RecipientNumber,
};

/// Returns all tables of records. The recovery of a damaged store ("salvage") drops the records of any table that is not listed
/// here, except for message data.
pub(crate) fn all_tables() -> impl Iterator<Item = &'static dyn AnyTable> {
    let modules = [
        access::TABLES,
        acme::TABLES,
        alert::TABLES,
        api::TABLES,
        assistant::TABLES,
        blob::TABLES,
        cluster::TABLES,
        collection::TABLES,
        credential::TABLES,
        bucket::TABLES,
        bulk::TABLES,
        directory::TABLES,
        dmarc::TABLES,
        zone::TABLES,
        edge::TABLES,
        encryption::TABLES,
        expunged::TABLES,
        fetching::TABLES,
        filter::TABLES,
        inbound::TABLES,
        jmap::TABLES,
        logins::TABLES,
        mailbox::TABLES,
        masks::TABLES,
        meetings::TABLES,
        mirror::TABLES,
        once::TABLES,
        openpgp::TABLES,
        organisation::TABLES,
        recovery::TABLES,
        outbound::TABLES,
        outbox::TABLES,
        people::TABLES,
        restriction::TABLES,
        retention::TABLES,
        script::TABLES,
        spool::TABLES,
        tenant::TABLES,
        threads::TABLES,
        trail::TABLES,
        webhook::TABLES,
    ];
    modules.into_iter().flatten().copied()
}

/// The keyspaces of the store, which are separate sets of keys, like column families. The key-value engine fixes a keyspace's
/// options when it creates the keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Keyspace {
    /// The keyspace with the sequence number of the newest committed command.
    Meta,
    /// Tenants, domains, accounts, aliases, bans.
    Directory,
    /// The mail queue: messages that are not delivered yet, their recipients, and the index of recipients by due time.
    Spool,
    /// Mailboxes, their messages, usage and limits.
    Mailbox,
    /// The data of messages.
    Blob,
    /// The delivery history of messages, and the audit log.
    Trail,
    /// The stored outcomes of commands, by which a repeated command gets the same answer and is not applied twice.
    Once,
    /// The immutable IMAP summary (envelope and body structure) of each message in a mailbox, and other records such as calendar
    /// events and contacts.
    Summary,
}

impl Keyspace {
    /// All keyspaces, in the order in which they are created. A new keyspace must come last, because old stores create it last.
    pub const ALL: [Self; 8] = [
        Self::Meta,
        Self::Directory,
        Self::Spool,
        Self::Mailbox,
        Self::Blob,
        Self::Trail,
        Self::Once,
        Self::Summary,
    ];

    /// The keyspaces that have tables: all but `Meta`.
    pub fn with_tables() -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().filter(|space| *space != Self::Meta)
    }

    /// Returns the keyspace's name on disk.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Meta => "meta",
            Self::Directory => "directory",
            Self::Spool => "spool",
            Self::Mailbox => "mailbox",
            Self::Blob => "blob",
            Self::Trail => "trail",
            Self::Once => "once",
            Self::Summary => "summary",
        }
    }
}

/// The key of a record.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Key {
    /// The keyspace that the key belongs to.
    pub space: Keyspace,
    /// The bytes of the key within its keyspace.
    #[serde(serialize_with = "serialize_octets", deserialize_with = "deserialize_octets")]
    pub bytes: Vec<u8>,
}

/// Serialises a key's bytes in one call. By default serde would handle each byte as an element of a list.
fn serialize_octets<S: serde::Serializer>(octets: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(octets)
}

fn deserialize_octets<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    bytes::Bytes::deserialize(deserializer).map(Vec::from)
}

impl Key {
    /// Creates the key with these bytes in a keyspace.
    #[must_use]
    pub fn new(space: Keyspace, bytes: impl Into<Vec<u8>>) -> Self {
        let bytes = bytes.into();
        Self { space, bytes }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:", self.space.name())?;
        self.bytes.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The error for a damaged record, with the record's key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[error("damaged record at {key}: {why}")]
pub struct Damaged {
    /// The key of the damaged record.
    pub key: Key,
    /// The record's type, and the kind of damage.
    pub why: RecordError,
}

impl Damaged {
    #[cold]
    fn new(space: Keyspace, key: &[u8], error: RecordError) -> Self {
        let key = Key::new(space, key);
        Self { key, why: error }
    }

    /// Decodes the stored bytes of a record. If they are damaged, the error names `key`.
    pub fn check<R: Record>(key: &Key, octets: &[u8]) -> Result<R, Self> {
        record::decode(octets).map_err(|error| Self::new(key.space, &key.bytes, error))
    }
}

/// One of the 256 parts into which a tenant's keys are divided, by account or by node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Partition(u16);

/// Into how many parts ("partitions") a tenant's keys are divided. This number is part of the store format.
const PARTITIONS_PER_TENANT: u16 = 256;

/// The pseudo-tenant of records that belong to the whole server, or must be unique over all tenants.
pub const SYSTEM_TENANT: TenantId = TenantId::new(0);

impl Partition {
    /// The partition (one of the 256 parts of a tenant's keys) for records that belong to a tenant as a whole, and not to one
    /// account or node.
    pub const OF_TENANT: Self = Self(0);

    /// Returns the partition (one of the 256 parts of a tenant's keys) that holds an account and its mailboxes.
    #[must_use]
    pub fn of_account(account: AccountId) -> Self {
        Self((crc32fast::hash(account.as_bytes()) % u32::from(PARTITIONS_PER_TENANT)) as u16)
    }

    /// Returns the partition (one of the 256 parts of a tenant's keys) that holds a queued message: that of the node that
    /// accepted it.
    #[must_use]
    pub const fn of_message(message: MessageId) -> Self {
        Self::of_node(message.id().node())
    }

    /// Returns the partition (one of the 256 parts of a tenant's keys) that holds the messages that a cluster node has accepted,
    /// and that node's maintenance job.
    #[must_use]
    pub const fn of_node(node: NodeId) -> Self {
        Self(node.get() % PARTITIONS_PER_TENANT)
    }
}

/// The length in bytes of the prefix of every key: tenant, partition and kind of record.
pub const PREFIX_OCTETS: usize = 7;

/// The prefix that all keys of one table in one partition of a tenant share.
pub(crate) type Prefix = [u8; PREFIX_OCTETS];

/// Extracts the partition from the prefix of a key.
pub(crate) const fn partition_of([.., high, low, _]: Prefix) -> Partition {
    Partition(u16::from_be_bytes([high, low]))
}

/// Extracts the tenant from a key. Keys in [`Keyspace::Meta`] have no tenant.
#[must_use]
pub fn tenant_of(key: &[u8]) -> Option<TenantId> {
    let tenant = key.first_chunk::<4>()?;
    Some(TenantId::new(u32::from_be_bytes(*tenant)))
}

/// Returns the first key after all keys with this prefix; `None` if there is no such key.
pub(crate) fn first_key_after_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|&byte| byte != u8::MAX)?;
    let mut after = prefix.get(..=last)?.to_vec();
    *after.last_mut()? += 1;
    Some(after)
}

/// A component of a key, such as an id or a name, that can be parsed from the key's bytes.
pub trait KeyPart: Sized {
    /// Parses this component from the front of `rest`, and advances `rest` past it. Returns `None` if the bytes are malformed.
    fn read(rest: &mut &[u8]) -> Option<Self>;
}

fn take_bytes<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (part, others) = rest.split_first_chunk::<N>()?;
    *rest = others;
    Some(*part)
}

fn take_remaining_text<'k>(rest: &mut &'k [u8]) -> Option<&'k str> {
    std::str::from_utf8(std::mem::take(rest)).ok()
}

macro_rules! key_parts {
    ($($part:ty = |$octets:ident: $length:literal| $read:expr,)+) => {$(
        impl KeyPart for $part {
            fn read(rest: &mut &[u8]) -> Option<Self> {
                take_bytes::<$length>(rest).map(|$octets| $read)
            }
        }
    )+};
}

key_parts! {
    AccountId = |octets: 16| Self::from_bytes(octets),
    BlobId = |octets: 16| Self::from_bytes(octets),
    CommandId = |octets: 16| Self::from_bytes(octets),
    Id = |octets: 16| Self::from_bytes(octets),
    MailboxId = |octets: 16| Self::from_bytes(octets),
    MessageId = |octets: 16| Self::from_bytes(octets),
    u32 = |octets: 4| Self::from_be_bytes(octets),
    Uid = |octets: 4| Self::new(u32::from_be_bytes(octets)),
    ModSeq = |octets: 8| Self::new(u64::from_be_bytes(octets)),
    ThreadId = |octets: 8| Self::new(u64::from_be_bytes(octets)),
    RecipientNumber = |octets: 2| Self::new(u16::from_be_bytes(octets)),
    Timestamp = |octets: 8| Self::from_millis(u64::from_be_bytes(octets)),
    () = |_octets: 0| (),
}

const _: () = assert!(ID_LENGTH == 16);

impl KeyPart for String {
    fn read(rest: &mut &[u8]) -> Option<Self> {
        take_remaining_text(rest).map(str::to_owned)
    }
}

impl KeyPart for DomainName {
    fn read(rest: &mut &[u8]) -> Option<Self> {
        Self::parse(std::mem::take(rest)).ok()
    }
}

impl KeyPart for MailboxName {
    fn read(rest: &mut &[u8]) -> Option<Self> {
        Self::new(take_remaining_text(rest)?).ok()
    }
}

impl<A: KeyPart, B: KeyPart> KeyPart for (A, B) {
    fn read(rest: &mut &[u8]) -> Option<Self> {
        Some((A::read(rest)?, B::read(rest)?))
    }
}

impl<A: KeyPart, B: KeyPart, C: KeyPart> KeyPart for (A, B, C) {
    fn read(rest: &mut &[u8]) -> Option<Self> {
        Some((A::read(rest)?, B::read(rest)?, C::read(rest)?))
    }
}

#[cfg(test)]
mod tests;
