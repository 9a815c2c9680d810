//! Collections and items as one user sees them in one snapshot.

use ::directory::credentials::access::Access;
use bytes::Bytes;
use calendar::{BusyType, Component};
use data_encoding::BASE64URL_NOPAD;
use message::{
    id::{AccountId, MailboxId, TenantId},
    mailbox::{ModSeq, Uid},
    time::Timestamp,
};
use store::{
    blob::BlobRef,
    key::{blob::chunk, mailbox::MailboxKey},
    read::people,
    read::{collection as stored, directory},
    record::collection::{
        AccessLevel, CollectionKind, Item, ItemContent, ItemOutline, MAX_DEPTH, MAX_NAME_OCTETS, Properties,
        TOP,
    },
    store::Store,
    view::View,
};

use crate::error::{GroupwareError, Result};

/// The property with the name that users see.
pub const DISPLAY_NAME: &str = "{DAV:}displayname";
/// The property with a colour, as `#rrggbb` or `#rrggbbaa`.
pub const COLOR: &str = "{http://apple.com/ns/ical/}calendar-color";
/// The property with a description.
pub const DESCRIPTION: &str = "description";
/// The property with a VCALENDAR that has the zone of floating times.
pub const TIME_ZONE: &str = "{urn:ietf:params:xml:ns:caldav}calendar-timezone";
/// A calendar with this property does not count for free-busy.
pub const TRANSPARENT: &str = "transparent";
/// Property on an item. It names the device that last wrote the content, so that the device's next change does not conflict with its
/// own write.
pub const WRITER: &str = "writer";

/// Property on a private item. It holds the id of the account, other than the owner, that has stored the item as private and may still
/// read it.
pub(crate) const PRIVATE_TO: &str = "private-to";

/// Properties to set, and with `None` to remove.
pub type PropertyChanges = Vec<(String, Option<String>)>;

/// The largest content that is read as a whole. Scheduling may make an object larger than clients may.
const MAX_WHOLE_OCTETS: u64 = 4 * calendar::MAX_OBJECT_SIZE as u64;

/// The busy types, indexed by the number in [`ItemOutline::busy`].
pub(crate) const BUSY_TYPES: [BusyType; 4] = [
    BusyType::Free,
    BusyType::Tentative,
    BusyType::Busy,
    BusyType::Unavailable,
];

/// How an item counts for free-busy.
#[must_use]
pub fn busy_type(outline: &ItemOutline) -> BusyType {
    let known = BUSY_TYPES.get(usize::from(outline.busy));
    known.copied().unwrap_or(BusyType::Busy)
}

/// A collection as one user sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collection {
    /// The tenant, the owner and the id of the collection.
    pub key: MailboxKey,
    /// The kind of the collection, such as calendar, contacts or files.
    pub kind: CollectionKind,
    /// The name of the collection in URLs.
    pub name: String,
    /// The iCalendar components that the collection accepts, such as VEVENT.
    pub components: Vec<String>,
    /// The user's level of access to the collection.
    pub access: AccessLevel,
    /// The collection's properties. Those that the user has set as a grantee override the owner's.
    pub properties: Properties,
    /// The accounts that the collection is shared with. A grantee sees only itself, and so does a restricted credential of the owner.
    pub shares: Vec<(AccountId, AccessLevel)>,
    /// The token of the collection's public link. Only the owner sees it.
    pub link: Option<String>,
    /// When the collection was created.
    pub created: Timestamp,
    /// A counter that grows with each change of the collection or its items.
    pub modseq: ModSeq,
    /// The MODSEQ up to which removed items are no longer recorded. A client with an older sync position must list the collection again.
    pub floor: ModSeq,
    /// The id of the collection's newest item.
    pub last_id: Uid,
    /// The number of items in the collection.
    pub items: u32,
    /// The bytes that the collection's items count towards the quota.
    pub octets: u64,
}

impl Collection {
    /// The id of the collection.
    #[must_use]
    pub const fn id(&self) -> MailboxId {
        self.key.mailbox
    }

    /// The account that owns the collection.
    #[must_use]
    pub const fn owner(&self) -> AccountId {
        self.key.account
    }

    /// The value of a property.
    #[must_use]
    pub fn property(&self, name: &str) -> Option<&str> {
        self.properties.get(name).map(String::as_str)
    }

    /// The name that users see.
    #[must_use]
    pub fn display_name(&self) -> &str {
        let set = self.property(DISPLAY_NAME).filter(|name| !name.is_empty());
        set.unwrap_or(&self.name)
    }

    pub(crate) fn require(&self, access: AccessLevel) -> Result<MailboxKey> {
        let why = match access {
            AccessLevel::Write if self.is_subscribed() => "a subscribed calendar is read-only",
            _ if self.access >= access => return Ok(self.key),
            AccessLevel::Owner => "only the owner of the collection may do this",
            AccessLevel::Write => "the collection is read-only for you",
            _ => "you may only see when the owner is busy",
        };
        Err(GroupwareError::Forbidden(why))
    }

    /// Whether the user may see only the times of an item.
    #[must_use]
    pub fn hides(&self, item: &Item) -> bool {
        !self.is_own()
            && item.outline.as_ref().is_some_and(|it| it.private)
            && self
                .shares
                .iter()
                .all(|(user, _)| item.properties.get(PRIVATE_TO) != Some(&user.to_string()))
    }

    /// Whether the user may add, change and remove items.
    #[must_use]
    pub fn is_writable(&self) -> bool {
        self.require(AccessLevel::Write).is_ok()
    }
}

/// The token of a public link. It says where the collection is, so that no index is needed.
pub(crate) fn link_token(key: MailboxKey, secret: &[u8; 16]) -> String {
    BASE64URL_NOPAD.encode(&[*key.account.as_bytes(), *key.mailbox.as_bytes(), *secret].concat())
}

/// Reads for one user. Its functions block.
#[derive(Clone, Copy)]
pub struct Reader<'r> {
    /// The store, from which the content of large items is read.
    pub store: &'r Store,
    /// The snapshot of the store that all reads use.
    pub view: &'r View,
    pub(crate) tenant: TenantId,
    pub(crate) account: AccountId,
    pub(crate) link: Option<MailboxKey>,
    /// The restriction of the user's credential, if the caller has given one.
    pub(crate) access: Option<&'r Access>,
    pub(crate) now: Timestamp,
    /// The time that does not follow jumps of the clock. The expiry of locks is compared with this time.
    pub(crate) steady_now: Timestamp,
}

impl<'r> Reader<'r> {
    /// Reads with the rights of an account, for a caller that has a snapshot already.
    #[must_use]
    pub const fn new(
        store: &'r Store,
        view: &'r View,
        tenant: TenantId,
        account: AccountId,
        now: Timestamp,
    ) -> Self {
        Self {
            store,
            view,
            tenant,
            account,
            link: None,
            access: None,
            now,
            steady_now: now,
        }
    }

    /// Returns a reader with the rights of another account of the tenant, for free-busy and scheduling. No permission is checked. Any
    /// restriction of the credential still applies.
    #[must_use]
    pub const fn as_owner(&self, account: AccountId) -> Self {
        Self { account, ..*self }
    }

    /// The user's own collections, then those that are shared with the user.
    pub fn collections(&self) -> Result<Vec<Collection>> {
        let found = self.keys()?.map(|key| self.find(key).transpose());
        found.flatten().collect()
    }

    /// The collection with an id.
    pub fn collection(&self, id: MailboxId) -> Result<Collection> {
        let key = self.keys()?.find(|key| key.mailbox == id);
        self.open(key.ok_or(GroupwareError::NotFound)?)
    }

    /// Finds an account's collection by its name. Calendars, task lists and notes share one set of names.
    pub fn named(&self, owner: AccountId, kind: CollectionKind, name: &str) -> Result<Collection> {
        for key in self.keys()?.filter(|key| key.account == owner) {
            let found = self.find(key)?;
            if let Some(found) = found.filter(|it| it.name == name && it.kind.shares_names_with(kind)) {
                return Ok(found);
            }
        }
        Err(GroupwareError::NotFound)
    }

    fn keys(&self) -> Result<impl Iterator<Item = MailboxKey>> {
        let list = stored::list(self.view, self.tenant, self.account)?;
        let mut shared = list.shared;
        for (id, group) in people::groups_of(self.view, self.tenant, self.account)? {
            let of_group = stored::list(self.view, self.tenant, id)?;
            shared.extend(
                of_group
                    .shared
                    .into_iter()
                    .filter(|(owner, _)| *owner != self.account),
            );
            shared.extend(
                of_group
                    .own
                    .into_iter()
                    .filter(|_| group.has_calendar)
                    .map(|own| (id, own)),
            );
        }

        let all = list.own.into_iter().map(|id| (self.account, id)).chain(shared);
        let keys = all.map(|(owner, id)| MailboxKey::new(self.tenant, owner, id));
        Ok(keys.chain(self.link))
    }

    pub(crate) fn open(&self, key: MailboxKey) -> Result<Collection> {
        self.find(key)?.ok_or(GroupwareError::NotFound)
    }

    fn find(&self, key: MailboxKey) -> Result<Option<Collection>> {
        let Some((mut row, state)) = stored::collection(self.view, key)? else {
            return Ok(None);
        };
        let mut through_groups = None;
        if self.account != row.owner {
            if people::deleted_account(self.view, self.tenant, row.owner)?.is_some() {
                return Ok(None);
            }
            for (id, group) in people::groups_of(self.view, self.tenant, self.account)? {
                let is_its_calendar =
                    id == row.owner && group.has_calendar && row.kind == CollectionKind::Calendar;
                let granted = row.shares.get(&id).map(|share| share.access);
                through_groups = through_groups
                    .max(granted)
                    .max(is_its_calendar.then_some(AccessLevel::Write));
            }
        }

        let (mut shares, mut link) = (Vec::new(), None);
        let access = match row.shares.remove(&self.account) {
            Some(share) => {
                row.properties.extend(share.properties);
                shares.push((self.account, share.access));
                through_groups.map_or(share.access, |access| access.max(share.access))
            }
            None if let Some(access) = through_groups => {
                shares.push((self.account, access));
                access
            }
            None if self.link == Some(key) => AccessLevel::Read,
            None if self.account == row.owner => {
                for (grantee, share) in row.shares {
                    let exists = directory::account_state(self.view, self.tenant, grantee)?.is_some();
                    shares.extend(exists.then_some((grantee, share.access)));
                }
                link = row.link.map(|secret| link_token(key, &secret));
                AccessLevel::Owner
            }
            None => return Ok(None),
        };
        Ok(self.limited(Collection {
            key,
            kind: row.kind,
            name: row.name,
            components: row.components,
            access,
            properties: row.properties,
            shares,
            link,
            created: key.mailbox.id().timestamp(),
            modseq: state.modseq,
            floor: state.floor,
            last_id: state.last_id,
            items: state.items,
            octets: state.octets,
        }))
    }

    /// The item at a path. Only files have folders: in other collections the path is one name, whatever it contains.
    pub fn item(&self, collection: &Collection, path: &str) -> Result<Option<Item>> {
        let key = collection.require(AccessLevel::Read)?;
        match self.locate(collection, path) {
            Ok((parent, name)) => Ok(stored::by_name(self.view, key, parent, name)?),
            Err(GroupwareError::NoParent | GroupwareError::BadName) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The folder and the name of a path.
    pub(crate) fn locate<'p>(&self, collection: &Collection, path: &'p str) -> Result<(Uid, &'p str)> {
        let is_nested = collection.kind == CollectionKind::Files;
        let mut names = path.split(|character| is_nested && character == '/');
        let is_valid = if is_nested { is_name } else { is_object_name };
        if !names.clone().all(is_valid) || names.clone().count() > MAX_DEPTH {
            return Err(GroupwareError::BadName);
        }
        let (mut parent, name) = (TOP, names.next_back().unwrap_or_default());
        for folder in names {
            let folder = stored::by_name(self.view, collection.key, parent, folder)?;
            parent = folder
                .filter(|it| it.is_folder)
                .ok_or(GroupwareError::NoParent)?
                .id;
        }
        Ok((parent, name))
    }

    /// Whether a folder has an item with a name.
    pub fn has_name(&self, collection: &Collection, parent: Uid, name: &str) -> Result<bool> {
        let key = collection.require(AccessLevel::Read)?;
        Ok(stored::by_name(self.view, key, parent, name)?.is_some())
    }

    /// The item with an id.
    pub fn item_by_id(&self, collection: &Collection, id: Uid) -> Result<Option<Item>> {
        Ok(stored::item(
            self.view,
            collection.require(AccessLevel::Read)?,
            id,
        )?)
    }

    /// The item with an iCalendar or vCard UID.
    pub fn item_by_uid(&self, collection: &Collection, uid: &str) -> Result<Option<Item>> {
        let key = collection.require(AccessLevel::Read)?;
        match uid.len() <= MAX_NAME_OCTETS {
            true => Ok(stored::by_uid(self.view, key, uid)?),
            false => Ok(None),
        }
    }

    /// The items whose ids are greater than a given one, in the order of their ids. This is one scan, which includes the content of
    /// small items.
    pub fn items(
        &self,
        collection: &Collection,
        after: Uid,
    ) -> Result<impl Iterator<Item = Result<Item>> + use<'r>> {
        let key = collection.require(AccessLevel::Read)?;
        Ok(stored::items(self.view, key, after).map(|item| Ok(item?)))
    }

    /// The items of a folder after a name, in the order of their names.
    pub fn children(
        &self,
        collection: &Collection,
        parent: Uid,
        after: Option<&str>,
    ) -> Result<impl Iterator<Item = Result<Item>> + use<'r>> {
        let key = collection.require(AccessLevel::Read)?;
        Ok(stored::children(self.view, key, parent, after).map(|item| Ok(item?)))
    }

    /// The content of an item. For a private event, everybody but its owner gets only the times.
    pub fn data(&self, collection: &Collection, item: &Item) -> Result<Bytes> {
        collection.require(AccessLevel::Read)?;
        let data = match &item.content {
            ItemContent::Inline(data) => data.clone(),
            ItemContent::Blob(blob) => self.blob(blob)?,
        };
        if !collection.hides(item) {
            return Ok(data);
        }
        let mut calendar = Component::parse(&data)?;
        calendar::hide_private(&mut calendar);
        Ok(calendar.to_bytes().into())
    }

    /// Reads from the snapshot, because the item may have been replaced since.
    fn blob(&self, blob: &BlobRef) -> Result<Bytes> {
        let mut whole = Vec::new();
        for number in 0..blob.chunks {
            let local = self.view.get(&chunk(self.tenant, blob.id, number))?;
            match local.and_then(|stored| self.view.open_chunk(self.tenant, blob.id, number, &stored).ok()) {
                Some(octets) if blob.octets <= MAX_WHOLE_OCTETS => whole.extend_from_slice(&octets),
                // The chunk is not in the snapshot. The store's own read fetches the blob from object storage, or reports what is
                // wrong.
                _ => {
                    return Ok(self
                        .store
                        .blob_reader(self.tenant, blob)
                        .whole(MAX_WHOLE_OCTETS)?);
                }
            }
        }
        Ok(whole.into())
    }

    /// The bytes that an account uses, and those that it and its tenant have left if there is a quota.
    pub fn quota(&self, owner: AccountId) -> Result<(u64, Option<u64>)> {
        if self.restriction().is_some() {
            return Err(GroupwareError::Forbidden(
                "a restricted password or token does not see the quota",
            ));
        }

        let account = directory::account_state(self.view, self.tenant, owner)?;
        let account = account.ok_or(GroupwareError::NotFound)?;
        let tenant = directory::tenant_state(self.view, self.tenant)?.unwrap_or_default();
        let both = [(account.limits, account.usage), (tenant.limits, tenant.usage)];
        let left = both.map(|(limits, usage)| Some(limits.octets?.saturating_sub(usage.octets)));
        Ok((account.usage.octets, left.into_iter().flatten().min()))
    }
}

/// Whether a collection or an item may have this name. XML cannot carry control characters.
pub(crate) fn is_name(name: &str) -> bool {
    !matches!(name, "" | "." | "..") && name.len() <= MAX_NAME_OCTETS && !name.contains(char::is_control)
}

/// Like [`is_name`], for an event or card. Thunderbird names these after its UID, which may have a line break.
fn is_object_name(name: &str) -> bool {
    is_name(&name.replace(['\t', '\n', '\r'], " "))
}
