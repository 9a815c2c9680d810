//! Collections, which are calendars, task lists, address books, sets of notes and file folders, and the items in them. Also
//! WebDAV locks, ActiveSync devices and bookable rooms.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    str::FromStr,
};

use bytes::Bytes;
use invariant::Invariant;
use message::{
    id::{AccountId, MailboxId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{
    blob::BlobRef,
    deserialize_trailing_field,
    mailbox::{ModSeq, Uid},
};

/// How many collections (calendars, address books and the like) an account may have. The limit exists because deleting the
/// account must delete them all in one transaction.
pub const MAX_COLLECTIONS: usize = 200;
/// How many items (such as events, contacts or files) one collection may have.
pub const MAX_ITEMS: usize = 1_000_000;
/// Maximum size in bytes of each of these texts: the name of a collection or item, an iCalendar or vCard UID, and a media type.
pub const MAX_NAME_OCTETS: usize = 1024;
/// How deeply file folders may be nested: the most ancestor folders that an item may have.
pub const MAX_DEPTH: usize = 64;
/// Content of up to this many bytes is stored inline in the item's record, so that one scan lists a calendar with its data.
pub const MAX_INLINE_OCTETS: usize = 8 << 10;
/// The minimum number of bytes that an item counts for in the quota, because its records take that much space.
const MIN_ITEM_OCTETS: u64 = 128;
/// The parent id of top-level items, which are in no folder.
pub const TOP: Uid = Uid::new(0);

/// The WebDAV properties of a collection (such as a calendar) or of one of its items, by name. The store does not interpret them.
pub type Properties = BTreeMap<String, String>;

/// Returns the total size in bytes of the names and values of properties.
#[must_use]
pub fn octets_of_properties(properties: &Properties) -> usize {
    properties
        .iter()
        .map(|(name, value)| name.len() + value.len())
        .sum()
}

/// The kind of items that a collection holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum CollectionKind {
    /// A calendar with events.
    Calendar,
    /// A task list.
    Tasks,
    /// An address book with vCards.
    Contacts,
    /// ActiveSync notes, stored as VJOURNAL.
    Notes,
    /// Files and folders.
    Files,
}

impl CollectionKind {
    /// All kinds of collections.
    pub const ALL: [Self; 5] = [
        Self::Calendar,
        Self::Tasks,
        Self::Contacts,
        Self::Notes,
        Self::Files,
    ];

    /// Returns the kind's name in lower case.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Calendar => "calendar",
            Self::Tasks => "tasks",
            Self::Contacts => "contacts",
            Self::Notes => "notes",
            Self::Files => "files",
        }
    }

    /// Returns the name of the default collection of this kind, such as the default calendar, which every account has.
    #[must_use]
    pub const fn default_name(self) -> &'static str {
        self.word()
    }

    /// Whether collections of the two kinds share a namespace, and so need different names. Calendars, task lists and notes are
    /// all in one CalDAV home.
    #[must_use]
    pub fn shares_names_with(self, other: Self) -> bool {
        let is_caldav = |kind| matches!(kind, Self::Calendar | Self::Tasks | Self::Notes);
        self == other || (is_caldav(self) && is_caldav(other))
    }
}

/// What an account may do with a collection. Each level includes the levels before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum AccessLevel {
    /// The account may see when the owner is busy.
    FreeBusy,
    /// The account may read the items.
    Read,
    /// The account may add, change and remove items.
    Write,
    /// The account owns the collection, and may also share, publish and delete it. This level cannot be granted to others.
    Owner,
}

/// The ids of the collections (calendars, address books and file folders) that an account owns or has access to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectionList {
    /// The collections (such as calendars and address books) that the account owns.
    pub own: BTreeSet<MailboxId>,
    /// The collections that are shared with the account, each with its owner. Deleted collections stay listed until the next
    /// change of sharing.
    pub shared: BTreeSet<(AccountId, MailboxId)>,
}

/// The name, properties and sharing of a collection (such as a calendar): the data that does not change with its items.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectionRow {
    /// The account that owns the collection.
    pub owner: AccountId,
    /// The kind of items that the collection holds.
    pub kind: CollectionKind,
    /// The collection's name in URLs.
    pub name: String,
    /// The iCalendar components that the collection accepts.
    pub components: Vec<String>,
    /// Display name, colour and whatever else clients set.
    pub properties: Properties,
    /// The other accounts that have access. Deleted accounts stay listed until the next change of sharing.
    pub shares: BTreeMap<AccountId, Share>,
    /// The secret in the URL under which the collection (such as a calendar) is published; `None` if it has no public link.
    pub link: Option<[u8; 16]>,
}

/// The access that the owner of a collection (such as a calendar) has granted to one other account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    /// What the other account may do with the collection.
    pub access: AccessLevel,
    /// The WebDAV properties, such as a colour, that the account with whom the collection is shared has set for itself. That
    /// account sees them instead of the owner's properties.
    pub properties: Properties,
}

/// The counters of a collection (such as a calendar), which change with its items.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectionState {
    /// The account that owns the collection.
    pub owner: AccountId,
    /// The id of the collection's newest item.
    pub last_id: Uid,
    /// The MODSEQ of the collection's newest change. No two changes have the same MODSEQ.
    pub modseq: ModSeq,
    /// The MODSEQ up to which the records of removed items have expired and were deleted. A client with an older sync token
    /// cannot be told what was removed, and must read the whole collection again.
    pub floor: ModSeq,
    /// How many items the collection has.
    pub items: u32,
    /// How many bytes the collection's items count for in the quota.
    pub octets: u64,
}

impl CollectionState {
    /// Creates the counters of an empty collection, such as a new calendar.
    pub(crate) const fn new(owner: AccountId) -> Self {
        Self {
            owner,
            last_id: TOP,
            modseq: ModSeq::new(1),
            floor: ModSeq::new(0),
            items: 0,
            octets: 0,
        }
    }
}

/// Marks a deleted collection whose items are not removed yet. These items no longer count for the quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectionTombstone {
    /// The account that owned the collection.
    pub owner: AccountId,
}

/// The ETag of an item: the first 16 bytes of the BLAKE3 hash of its content. A MODSEQ would not work as an ETag, because it can
/// repeat after a restore.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Etag(pub [u8; 16]);

impl Etag {
    /// Computes the ETag of this content.
    #[must_use]
    pub fn of(octets: &[u8]) -> Self {
        Self::of_hash(blake3::hash(octets).as_bytes())
    }

    fn of_hash(hash: &[u8; 32]) -> Self {
        let beginning = hash.first_chunk().copied();
        Self(beginning.expect_or_default("a hash is longer than an ETag"))
    }
}

impl fmt::Display for Etag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl FromStr for Etag {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        u128::from_str_radix(text, 16).map(|number| Self(number.to_be_bytes()))
    }
}

/// An event, task, contact, note, file or folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    /// The item's number in its collection. Numbers ascend, and are never reused.
    pub id: Uid,
    /// The id of the folder that contains the item, or [`TOP`].
    pub parent: Uid,
    /// The item's name in the folder.
    pub name: String,
    /// Whether the item is a folder.
    pub is_folder: bool,
    /// For a folder, how many items are directly in it.
    pub children: u32,
    /// Size in bytes of the item's content.
    pub size: u64,
    /// The hash of the item's content.
    pub etag: Etag,
    /// The Schedule-Tag (RFC 6638 §3.2.10). It changes with the content, unless only the replies of other attendees have
    /// changed.
    pub schedule_tag: Option<Etag>,
    /// The media type of the item's content.
    pub media_type: String,
    /// The item's iCalendar or vCard UID, unique in the collection.
    pub uid: Option<String>,
    /// The facts about an iCalendar object that queries need, so that they need not parse it.
    pub outline: Option<ItemOutline>,
    /// The earliest end time, in Unix seconds, that this event or task has had in any of its versions. It matters for clients
    /// that sync only events after some date: if this time is before that date, such a client may never have received the item.
    pub lowest_end: i64,
    /// The WebDAV properties that clients have set on the item. RFC 4918 §4
    pub properties: Properties,
    /// When the item was created.
    pub created: Timestamp,
    /// When the item's content last changed.
    pub modified: Timestamp,
    /// The MODSEQ of the item's last change.
    pub modseq: ModSeq,
    /// The item's content; empty for a folder.
    pub content: ItemContent,
}

impl Item {
    /// Creates an item with this content, which is not stored yet.
    #[must_use]
    pub fn new(parent: Uid, name: &str, content: ItemContent) -> Self {
        let (size, etag) = content.size_and_etag();
        Self {
            parent,
            name: name.to_owned(),
            size,
            etag,
            content,
            ..Self::default()
        }
    }

    /// Returns how many bytes the item counts for in the quota.
    #[must_use]
    pub fn octets(&self) -> u64 {
        let properties = octets_of_properties(&self.properties) as u64;
        self.size.saturating_add(properties).max(MIN_ITEM_OCTETS)
    }

    /// Whether the item can have an occurrence between these times, which are Unix seconds.
    #[must_use]
    pub fn may_overlap(&self, start: i64, end: i64) -> bool {
        self.outline
            .as_ref()
            .is_none_or(|outline| start < outline.end && end > outline.start)
    }
}

/// Where the content of an item is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ItemContent {
    /// Inline in the item's record: at most [`MAX_INLINE_OCTETS`] bytes.
    Inline(Bytes),
    /// The content is stored separately, in a blob on which the item holds a reference.
    Blob(BlobRef),
}

impl Default for ItemContent {
    fn default() -> Self {
        Self::Inline(Bytes::new())
    }
}

impl ItemContent {
    pub(crate) fn size_and_etag(&self) -> (u64, Etag) {
        match self {
            Self::Inline(octets) => (octets.len() as u64, Etag::of(octets)),
            Self::Blob(blob) => (blob.octets, Etag::of_hash(&blob.checksum)),
        }
    }

    pub(crate) const fn blob(&self) -> Option<&BlobRef> {
        match self {
            Self::Inline(_) => None,
            Self::Blob(blob) => Some(blob),
        }
    }
}

/// The facts about an iCalendar object, such as its time span, that are stored beside it so that queries need not parse it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemOutline {
    /// The name of the object's components, such as `VEVENT`.
    pub component: String,
    /// No occurrence of the event or task begins before this time, in Unix seconds.
    pub start: i64,
    /// No occurrence of the event or task ends after this time, in Unix seconds.
    pub end: i64,
    /// Whether the event or task recurs.
    pub recurring: bool,
    /// Whether the object is a single event that lasts exactly from `start` to `end`.
    pub exact: bool,
    /// How the event counts in free-busy queries: 0 free, 1 tentative, 2 busy, 3 unavailable.
    pub busy: u8,
    /// Whether the event is private, so that other users may see only its times.
    pub private: bool,
}

/// The value of an entry in an index of a collection's items (by name, UID or MODSEQ): the id of the item that the entry points
/// to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexedItem(pub Uid);

/// Records that an item (such as an event, contact or file) was deleted, renamed or moved away, so that clients can sync the
/// removal of its old name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovedItem {
    /// The id that the item had in the collection.
    pub id: Uid,
    /// The id of the folder that contained the item.
    pub parent: Uid,
    /// The name that the item had in its folder.
    pub name: String,
    /// The MODSEQ of the removal.
    pub modseq: ModSeq,
    /// The time of the removal.
    pub at: Timestamp,
    /// The item's iCalendar or vCard UID, by which JMAP identifies it.
    #[serde(
        skip_serializing_if = "Option::is_none",
        deserialize_with = "deserialize_trailing_field"
    )]
    pub uid: Option<String>,
}

/// A WebDAV write lock on a file or folder. RFC 4918 §6
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileLock {
    /// The lock token, which a client presents to write.
    pub token: String,
    /// The path of the locked file or folder; empty for the whole collection.
    pub path: String,
    /// Whether the lock extends to everything below its path (`Depth: infinity`).
    pub deep: bool,
    /// Whether the lock excludes other locks.
    pub exclusive: bool,
    /// The client's description of the lock's owner, as XML.
    pub owner: String,
    /// The account that may use the lock.
    pub account: AccountId,
    /// When the lock ends.
    pub expires: Timestamp,
}

impl FileLock {
    /// Whether the lock applies to a path.
    #[must_use]
    pub fn covers(&self, path: &str) -> bool {
        self.path == path || (self.deep && is_within(path, &self.path))
    }

    /// Whether the locked file or folder is at or below `path`.
    #[must_use]
    pub fn is_within(&self, path: &str) -> bool {
        is_within(&self.path, path)
    }
}

/// Whether `path` equals `folder` or lies below it.
#[must_use]
pub fn is_within(path: &str, folder: &str) -> bool {
    let rest = path.strip_prefix(folder);
    rest.is_some_and(|rest| folder.is_empty() || rest.is_empty() || rest.starts_with('/'))
}

/// The WebDAV locks on the files and folders in one collection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileLocks(pub Vec<FileLock>);

/// The clients that get push notifications about changes of a collection, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushSubscriptions(pub Vec<PushSubscription>);

/// A subscription of Web Push. RFC 8030, RFC 8291
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushSubscription {
    /// The account of the client.
    pub account: AccountId,
    /// The URL of the push resource, to which notifications are sent.
    pub url: String,
    /// The client's public P-256 key, for encrypting notifications.
    pub public_key: Vec<u8>,
    /// The client's authentication secret, for encrypting notifications.
    pub secret: [u8; 16],
    /// When the subscription ends.
    pub expires: Timestamp,
}

/// The private VAPID key that signs Web Push requests: P-256 in PKCS #8. RFC 8292
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushKey(pub Vec<u8>);

/// An ActiveSync client of an account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Device {
    /// The ActiveSync DeviceId that the client sends.
    pub id: String,
    /// The ActiveSync DeviceType that the client sends.
    pub kind: String,
    /// The name that the user has given to the device.
    pub name: String,
    /// The device's User-Agent.
    pub user_agent: String,
    /// The ActiveSync version that the device uses.
    pub version: String,
    /// The device's last IP address.
    pub address: String,
    /// The name of the app password with which the device logs in.
    pub app_password: Option<String>,
    /// When the device first connected.
    pub first_use: Timestamp,
    /// Approximately when the device last connected.
    pub last_use: Timestamp,
    /// Whether the device's requests are refused.
    pub blocked: bool,
    /// The state of a remote wipe of the account's data on the device, if one was requested.
    pub wipe: Option<Wipe>,
    /// The secret key with which the server authenticates (by a MAC) the ActiveSync sync keys that it gives to this device.
    pub secret: [u8; 32],
    /// The information that the device reports about itself, such as its model.
    pub facts: BTreeMap<String, String>,
    /// The ActiveSync state kept for the device, such as the folders that it knows.
    pub state: BTreeMap<String, Bytes>,
}

/// The state of a remote wipe, which removes an account's data from a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Wipe {
    /// The wipe was requested at this time.
    Requested(Timestamp),
    /// The device confirmed the wipe at this time.
    Done(Timestamp),
}

/// Marks an account as a room or resource, which answers invitations automatically.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bookable {
    /// Whether the account is a room or another resource.
    pub kind: BookableKind,
    /// A counter that each booking of the room or resource increments by compare-and-swap, so that two concurrent bookings cannot
    /// both succeed.
    pub bookings: u64,
}

/// The kind of a bookable account: CUTYPE of RFC 5545 §3.2.3.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BookableKind {
    /// A room, such as a meeting room.
    Room,
    /// Any bookable thing other than a room, such as a projector.
    Resource,
}

/// Digests of addresses that an account has written to, the newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Correspondents(pub Vec<[u8; 8]>);
