//! The searchable texts of the cards of recently used address books, in memory. Clients complete addresses with a query for each
//! key, and parsing thousands of cards would take too long. An index follows the changes of its collection, and can be dropped at
//! any time.

use std::{collections::BTreeMap, sync::Arc};

use groupware::{Collection, GroupwareError, SyncPoint};
use jmap::JmapError;
use message::{MailboxId, mailbox::Uid};
use parking_lot::Mutex;
use serde_json::Value;

use crate::{
    error::Result,
    search::{fold, texts},
    view::CollectionsView,
};

/// The most bytes of all card indexes, which is enough for about 100,000 cards.
const MAX_OCTETS: usize = 64 << 20;
/// Seconds for which an unused index is kept.
const MAX_IDLE: u64 = 1800;
/// The most bytes of one text that are searched.
const MAX_TEXT: usize = 4096;
/// The number of items that are read at once.
const BATCH: usize = 200;

/// The number of leading entries of `FIELDS` that are compared exactly, instead of being searched for words.
pub(crate) const EXACT_FIELDS: usize = 5;
/// The name of each field in filters and comparators, and its paths in a Card.
#[rustfmt::skip]
pub(crate) const FIELDS: [(&str, &[&str]); 17] = [
    ("uid", &["uid"]), ("kind", &["kind"]), ("hasMember", &["members"]), ("created", &["created"]), ("updated", &["updated"]),
    ("name", &["name/full", "name/components/*/value"]),
    ("email", &["emails/*/address", "emails/*/label"]),
    ("name/given", &["name/components/=given/value"]),
    ("name/surname", &["name/components/=surname/value"]),
    ("name/surname2", &["name/components/=surname2/value"]),
    ("nickname", &["nicknames/*/name"]),
    ("organization", &["organizations/*/name"]),
    ("phone", &["phones/*/number", "phones/*/label"]),
    ("onlineService", &["onlineServices/*/service", "onlineServices/*/uri", "onlineServices/*/user", "onlineServices/*/label"]),
    ("address", &["addresses/*/full", "addresses/*/components/*/value"]),
    ("note", &["notes/*/note"]),
    ("", &["titles/*/name", "organizations/*/units/*/name", "keywords"]),
];

pub(crate) struct IndexedCard {
    pub id: String,
    /// All fields, one after the other.
    text: Box<str>,
    /// The offset in `text` at which each field ends.
    ends: [u32; FIELDS.len()],
}

impl IndexedCard {
    fn new(id: String, card: &Value) -> Self {
        let (mut text, mut count) = (String::new(), 0);
        let ends = FIELDS.map(|(name, paths)| {
            let lines = texts(card, paths);
            count += 1;
            match name {
                "kind" if lines.is_empty() => text += "individual\n",
                _ if count <= EXACT_FIELDS || lines.is_empty() => text += &lines,
                _ => {
                    text += &fold(
                        lines
                            .get(..lines.floor_char_boundary(MAX_TEXT))
                            .unwrap_or_default(),
                    )
                }
            }
            // A phone number is also indexed by its digits alone.
            if name == "phone" {
                text.extend(
                    lines
                        .chars()
                        .filter(|it| it.is_ascii_digit() || *it == '\n')
                        .take(MAX_TEXT),
                );
            }
            text.len() as u32
        });
        Self {
            id,
            text: text.into(),
            ends,
        }
    }

    /// The text of the fields from `first` to `last`.
    pub(crate) fn fields(&self, first: usize, last: usize) -> &str {
        let end = |field| self.ends.get(field).map_or(0, |end| *end as usize);
        self.text
            .get(first.checked_sub(1).map_or(0, end)..end(last))
            .unwrap_or_default()
    }

    fn octets(&self) -> usize {
        size_of::<Self>() + 96 + self.id.len() + self.text.len()
    }
}

#[derive(Clone, Default)]
pub(crate) struct CardIndex {
    point: Option<SyncPoint>,
    pub cards: BTreeMap<Uid, Arc<IndexedCard>>,
    octets: usize,
}

/// The cached indexes by collection, each with the time of its last use. All who may read an address book see the same cards.
static INDEXES: Mutex<BTreeMap<MailboxId, (Arc<CardIndex>, u64)>> = Mutex::new(BTreeMap::new());

/// The index of an address book as it is in a snapshot.
pub(crate) fn index_of(view: &CollectionsView<'_>, collection: &Collection) -> Result<Arc<CardIndex>> {
    let lock = || INDEXES.lock();
    let mut index = lock()
        .get(&collection.id())
        .map(|it| Arc::clone(&it.0))
        .unwrap_or_default();
    while index.point != Some(collection.sync_point()) {
        Arc::make_mut(&mut index).advance(view, collection)?;
    }
    let (mut indexes, now) = (lock(), view.call.now().as_secs());
    indexes.retain(|id, (_, used)| *id != collection.id() && now.saturating_sub(*used) < MAX_IDLE);
    while indexes.values().map(|it| it.0.octets).sum::<usize>() + index.octets > MAX_OCTETS {
        let Some((&oldest, _)) = indexes.iter().min_by_key(|(_, it)| it.1) else {
            break;
        };
        indexes.remove(&oldest);
    }
    // Small address books are not cached: they are read quickly, and many indexes would slow down eviction.
    if index.cards.len() >= 16 {
        indexes.insert(collection.id(), (Arc::clone(&index), now));
    }
    Ok(index)
}

impl CardIndex {
    fn advance(&mut self, view: &CollectionsView<'_>, collection: &Collection) -> Result<()> {
        let batch = match view.reader.changes(collection, self.point, BATCH) {
            // The index is too old, or newer than the snapshot.
            Err(GroupwareError::InvalidToken) if self.point.is_some() => {
                *self = Self::default();
                return Ok(());
            }
            batch => batch?,
        };
        for id in batch
            .removed
            .iter()
            .map(|it| it.id)
            .chain(batch.changed.iter().map(|it| it.id))
        {
            self.octets -= self.cards.remove(&id).map_or(0, |card| card.octets());
        }
        for item in &batch.changed {
            let mut content = view.content(collection, item)?;
            content.remove("PHOTO");
            let card = IndexedCard::new(view.id(collection, item), &jscalendar::read_card(&content).into());
            self.octets += card.octets();
            self.cards.insert(item.id, Arc::new(card));
            if self.octets > MAX_OCTETS {
                return Err(
                    JmapError::request_too_large("the address book is too large to be searched").into(),
                );
            }
        }
        self.point = Some(batch.next);
        Ok(())
    }
}
