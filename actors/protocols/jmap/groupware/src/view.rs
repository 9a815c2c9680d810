//! The address books or calendars of one account as one user sees them, and the ids of their items.
//!
//! The id of an item is made of its UID, so it stays when the item moves, also by CalDAV. Items with the same UID in several
//! collections are one object, with the content of the one that was changed last.
//!
//! If a CardDAV client adds or removes the UID of a card, JMAP clients also keep the old id until they list again.

use std::{
    cell::{Cell, OnceCell},
    collections::HashMap,
    time::{Duration, Instant},
};

use calendar::{Budget, CalendarError, Component, InstanceFinder, Zones};
use data_encoding::{BASE32_NOPAD, HEXLOWER};
use groupware::{AccessLevel, Collection, CollectionKind, Item, Reader, TOP, User};
use jmap::{JmapError, JsonObject};
use jmap_server::JmapCall;
use jscalendar::InstanceReader;
use message::mailbox::Uid;
use store::store::Store;

use crate::error::Result;

/// The longest UID that an id contains. The rest of an id's 255 characters is for an instance or a blob.
const MAX_EMBEDDED_UID: usize = 130;
/// How long one call may read the content of items.
const MAX_READING_TIME: Duration = Duration::from_secs(30);

/// The most lines of all instances that one call reads. Each instance repeats the lines of its series, such as the attendees.
const MAX_INSTANCE_LINES: usize = 200_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ItemType {
    Card,
    Event,
}

impl ItemType {
    /// Returns `card` or `event`, according to the type.
    pub(crate) fn select<T>(self, card: T, event: T) -> T {
        if self == Self::Card { card } else { event }
    }

    pub(crate) fn collection_kind(self) -> CollectionKind {
        self.select(CollectionKind::Contacts, CollectionKind::Calendar)
    }

    /// The property that has the collections of an item.
    pub(crate) fn membership(self) -> &'static str {
        self.select("addressBookIds", "calendarIds")
    }

    pub(crate) fn id(self, uid: &str) -> String {
        let letter = self.select('C', 'E');
        match uid.len() <= MAX_EMBEDDED_UID && !uid.starts_with(SUBSTITUTE) {
            true => format!("{letter}U{}", BASE32_NOPAD.encode(uid.as_bytes())),
            false => format!("{letter}H{}", digest(uid.as_bytes(), 16)),
        }
    }

    /// The id of the event and the original start, if this is the id of an instance.
    pub(crate) fn split_instance(self, whole_id: &str) -> Option<(&str, i64)> {
        let (id, start) = whole_id.split_once('-')?;
        let start: i64 = start.parse().ok()?;
        (self == Self::Event && start.unsigned_abs() < 1 << 38).then_some((id, start))
    }

    /// Whether an item is of this type. A calendar may also contain tasks, which are not events.
    pub(crate) fn has(self, item: &Item) -> bool {
        self == Self::Card || item.outline.as_ref().is_some_and(|it| it.component == "VEVENT")
    }
}

fn is_hashed(id: &str) -> bool {
    id.get(1..2) == Some("H")
}

const SUBSTITUTE: &str = "angarium-card-";

/// The UID of an item. A card that has none gets a substitute, which its first change by JMAP writes into it.
pub(crate) fn uid_of(collection: &Collection, id: Uid, uid: Option<&String>) -> String {
    uid.cloned()
        .unwrap_or_else(|| format!("{SUBSTITUTE}{}-{}", collection.id(), id.get()))
}

/// The first `octets` bytes of the BLAKE3 hash, in hexadecimal.
pub(crate) fn digest(data: &[u8], octets: usize) -> String {
    HEXLOWER.encode(blake3::hash(data).as_bytes().get(..octets).unwrap_or_default())
}

/// The JMAP id of a collection. It is short, because a state string names all collections of an account.
pub(crate) fn collection_id(collection: &Collection) -> String {
    format!("K{}", digest(collection.id().as_bytes(), 5))
}

pub(crate) fn user_of(call: &JmapCall) -> Result<User> {
    Ok(call.groupware_user()?)
}

/// The address books or calendars of an account, in one snapshot of the store. Its methods block.
pub(crate) struct CollectionsView<'r> {
    pub call: &'r JmapCall,
    pub reader: Reader<'r>,
    pub kind: ItemType,
    /// The collections of the account whose items the user may read.
    pub collections: Vec<Collection>,
    /// The items whose JMAP id does not contain their UID, by that id. Each value has the position in `collections`, and the item's id in
    /// that collection.
    hashed: OnceCell<HashMap<String, Vec<(usize, Uid)>>>,
    began: Instant,
    /// The number of lines in the instances that were read so far.
    lines: Cell<usize>,
}

/// An item with its collection.
pub(crate) type ItemCopy = (Collection, Item);

/// A card, an event, or one instance of an event.
pub(crate) struct OpenObject {
    /// The id of the card or event.
    pub id: String,
    /// For an instance, its original start. Its id is that of the event, a hyphen, and this number.
    pub instance: Option<i64>,
    /// The stored item whose content this object shows.
    pub shown: ItemCopy,
    /// The other stored items with the same UID.
    pub others: Vec<ItemCopy>,
    pub content: Component,
    /// The object as JSContact or JSCalendar.
    pub json: JsonObject,
}

impl OpenObject {
    pub(crate) fn whole_id(&self) -> String {
        self.instance
            .map_or(self.id.clone(), |start| format!("{}-{start}", self.id))
    }
}

pub(crate) fn with_view<T>(
    kind: ItemType,
    call: &JmapCall,
    store: &Store,
    read: impl FnOnce(&CollectionsView<'_>) -> Result<T>,
) -> Result<T> {
    let store = &store.of_tenant(Some(call.tenant));
    let view = &store.snapshot();
    let reader = Reader::new(store, view, call.tenant, call.user, call.now()).with_access(call.access());
    let mut collections = reader.collections()?;
    collections.retain(|it| {
        it.owner() == call.account && it.kind == kind.collection_kind() && it.access >= AccessLevel::Read
    });
    read(&CollectionsView {
        call,
        reader,
        kind,
        collections,
        hashed: OnceCell::new(),
        began: Instant::now(),
        lines: Cell::new(0),
    })
}

/// Reads from a [`CollectionsView`], on the user's share of the thread pool.
pub(crate) async fn read<T: Send + 'static>(
    kind: ItemType,
    call: &JmapCall,
    read: impl FnOnce(&CollectionsView<'_>) -> Result<T> + Send + 'static,
) -> Result<T> {
    call.read(move |call, store| Ok(with_view(kind, call, store, read)))
        .await?
}

pub(crate) fn has_collections(kind: ItemType, call: &JmapCall, store: &Store) -> Result<bool> {
    Ok(call.is_own() || with_view(kind, call, store, |view| Ok(!view.collections.is_empty()))?)
}

impl CollectionsView<'_> {
    pub(crate) fn collection(&self, id: &str) -> Option<&Collection> {
        let id = self.call.id(id);
        self.collections.iter().find(|it| collection_id(it) == id)
    }

    pub(crate) fn id(&self, collection: &Collection, item: &Item) -> String {
        self.kind.id(&uid_of(collection, item.id, item.uid.as_ref()))
    }

    pub(crate) fn items(
        &self,
        collection: &Collection,
    ) -> Result<impl Iterator<Item = groupware::Result<Item>>> {
        let (kind, items) = (self.kind, self.reader.items(collection, TOP)?);
        Ok(items.filter(move |item| item.as_ref().map_or(true, |item| kind.has(item))))
    }

    /// The stored items that have this JMAP id, the most recently changed first.
    pub(crate) fn copies(&self, id: &str) -> Result<Vec<ItemCopy>> {
        let encoded = id.strip_prefix(self.kind.select("CU", "EU"));
        let uid = encoded.and_then(|it| String::from_utf8(BASE32_NOPAD.decode(it.as_bytes()).ok()?).ok());
        let mut copies = Vec::new();
        let mut add = |collection: &Collection, item: Option<Item>| {
            copies.extend(item.map(|it| (collection.clone(), it)))
        };
        if let Some(uid) = uid.filter(|uid| !uid.is_empty() && self.kind.id(uid) == id) {
            for collection in &self.collections {
                add(collection, self.reader.item_by_uid(collection, &uid)?);
            }
        } else if is_hashed(id) {
            for &(index, item) in self.hashed()?.get(id).into_iter().flatten() {
                if let Some(collection) = self.collections.get(index) {
                    add(collection, self.reader.item_by_id(collection, item)?);
                }
            }
        }
        copies.retain(|(_, item)| self.kind.has(item));
        copies.sort_by_key(|(_, item)| std::cmp::Reverse(item.modified));
        Ok(copies)
    }

    fn hashed(&self) -> Result<&HashMap<String, Vec<(usize, Uid)>>> {
        if let Some(found) = self.hashed.get() {
            return Ok(found);
        }
        let mut found = HashMap::<_, Vec<_>>::new();
        for (index, collection) in self.collections.iter().enumerate() {
            for item in self.items(collection)? {
                let item = item?;
                let id = self.id(collection, &item);
                if is_hashed(&id) {
                    found.entry(id).or_default().push((index, item.id));
                }
            }
        }
        Ok(self.hashed.get_or_init(|| found))
    }

    pub(crate) fn open(&self, whole_id: &str) -> Result<Option<OpenObject>> {
        let instance = self.kind.split_instance(whole_id);
        let Some(mut object) = self.open_without_json(instance.map_or(whole_id, |(id, _)| id))? else {
            return Ok(None);
        };
        object.instance = instance.map(|(_, start)| start);

        let content = &object.content;
        let json = match (self.kind, object.instance) {
            (ItemType::Card, _) => Some(jscalendar::read_card(content)),
            (ItemType::Event, None) => jscalendar::read_event(content),
            (ItemType::Event, Some(start)) => {
                let zones = Zones::of(content);
                read_instance(&finder(content, &zones)?, &InstanceReader::of(content), start)?
            }
        };
        Ok(json.map(|json| OpenObject { json, ..object }))
    }

    /// Visits the instances of an event that have these original starts. The event is read only once.
    pub(crate) fn open_instances(
        &self,
        id: &str,
        starts: &[i64],
        mut visit: impl FnMut(i64, &OpenObject) -> Result<()>,
    ) -> Result<()> {
        let Some(mut object) = self.open_without_json(id)? else {
            return Ok(());
        };
        let zones = Zones::of(&object.content);
        let finder = finder(&object.content, &zones)?;
        let reader = InstanceReader::of(&object.content);

        let longest = object.content.entries().map(lines_of).max().unwrap_or(0);
        self.lines.set(self.lines.get() + longest * starts.len());
        if self.lines.get() > MAX_INSTANCE_LINES {
            let error =
                format!("these instances have more than {MAX_INSTANCE_LINES} lines together; ask for fewer");
            return Err(JmapError::request_too_large(error).into());
        }

        for &start in starts {
            self.check_time()?;
            if let Some(json) = read_instance(&finder, &reader, start)? {
                object.instance = Some(start);
                object.json = json;
                visit(start, &object)?;
            }
        }
        Ok(())
    }

    fn open_without_json(&self, id: &str) -> Result<Option<OpenObject>> {
        let mut copies = self.copies(id)?.into_iter();
        let Some(shown) = copies.next() else {
            return Ok(None);
        };
        Ok(Some(OpenObject {
            id: id.to_owned(),
            instance: None,
            content: self.content(&shown.0, &shown.1)?,
            shown,
            others: copies.collect(),
            json: JsonObject::new(),
        }))
    }

    /// The content of an item. For a private event, everybody but its owner gets only the times.
    pub(crate) fn content(&self, collection: &Collection, item: &Item) -> Result<Component> {
        self.check_time()?;
        let mut object = Component::parse(&self.reader.data(collection, item)?)?;
        if item.uid.is_none() {
            object.set_text("UID", uid_of(collection, item.id, None));
        }
        Ok(object)
    }

    fn check_time(&self) -> Result<()> {
        if self.began.elapsed() > MAX_READING_TIME {
            return Err(JmapError::request_too_large("reading so many items takes too long").into());
        }
        Ok(())
    }
}

fn finder<'a>(event: &'a Component, zones: &'a Zones) -> Result<InstanceFinder<'a>> {
    Ok(InstanceFinder::new(event, zones, &mut Budget::default()).map_err(cannot_calculate)?)
}

/// The number of lines that each instance of an entry has. A long line counts once for each KiB.
fn lines_of(entry: &Component) -> usize {
    let repeated = entry
        .properties
        .iter()
        .filter(|line| !matches!(line.name(), "EXDATE" | "RDATE"));
    repeated
        .map(|line| 1 + line.value().len() / 1024)
        .chain(entry.components.iter().map(lines_of))
        .sum()
}

fn read_instance(
    finder: &InstanceFinder<'_>,
    reader: &InstanceReader,
    start: i64,
) -> Result<Option<JsonObject>> {
    let found = finder
        .find(start, &mut Budget::default())
        .map_err(cannot_calculate)?;
    let found = found.filter(|it| it.recurrence_id.is_some());
    Ok(found.map(|it| reader.read(&it)))
}

fn cannot_calculate(_: CalendarError) -> JmapError {
    JmapError::new("cannotCalculateOccurrences")
}
