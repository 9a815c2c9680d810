//! Decides where each item of a file goes and whether it is there already, and writes it.

use std::collections::BTreeMap;

use bytes::Bytes;
use calendar::{CalendarError, Component, Repair};
use contact_csv::DateOrder;
use futures_util::future::join_all;
use groupware::{
    AccessLevel, Collection, CollectionKind, GroupwareError, Precondition, Sending, WriteOptions,
};
use operation_schema::Problem;
use runtime::admin::Output;
use store::record::collection::MAX_COLLECTIONS;
use supervision::blocking;
use tokio::sync::mpsc;

use super::{
    ImportReport,
    known::{KnownCards, Likeness, first_difference, hash},
    reading::{self, Found, ImportedItem},
};
use crate::{
    account::{OpenAccount, extension, holds},
    collections::create,
};

/// How many items are written at the same time, so that they share a sync of the disk.
const BATCH: usize = 16;
/// The most items that the note about a routine repair lists by name.
const MAX_NAMED: usize = 5;
/// The longest name of a new collection, in characters.
const MAX_NAME: usize = 200;

/// Where the items of a file go.
#[derive(Clone, Copy)]
pub(crate) enum Destination<'a> {
    /// This collection. Items of a kind that it cannot hold go to a default collection.
    Collection(&'a Collection),
    /// For each kind of item, the account's own collection with this name. It is added if there is none.
    Named(&'a str),
    Default,
}

/// The collection of one item.
struct Target {
    name: String,
    /// A key that distinguishes the collection from others of the same name.
    key: String,
    /// The collection. `None` in a dry run if it does not exist yet.
    collection: Option<Collection>,
}

impl Target {
    fn of(collection: &Collection) -> Self {
        Self {
            name: collection.display_name().to_owned(),
            key: collection.id().to_string(),
            collection: Some(collection.clone()),
        }
    }
}

/// Adds items to an account.
pub(crate) struct ItemImporter {
    pub(crate) account: OpenAccount,
    pub(crate) report: ImportReport,
    pub(super) dates: Option<DateOrder>,
    pub(super) is_dry_run: bool,
    /// Where the import reports its progress, if anywhere.
    pub(super) output: Option<Output>,
    /// For each kind of routine repair (such as a missing UID) in the current file: how many items needed it, and the names of the first
    /// ones.
    routine: BTreeMap<String, (u64, Vec<String>)>,
}

impl ItemImporter {
    pub(super) const fn new(account: OpenAccount, report: ImportReport) -> Self {
        Self {
            account,
            report,
            dates: None,
            is_dry_run: false,
            output: None,
            routine: BTreeMap::new(),
        }
    }

    /// Adds the objects in some files, each with its name for the report.
    pub(crate) async fn add(
        &mut self,
        destination: Destination<'_>,
        files: Vec<(String, Bytes)>,
    ) -> Result<(), Problem> {
        let places = Vec::from_iter(files.iter().map(|(place, _)| place.clone()));
        let dates = self.dates;

        // Use tokio's blocking pool. This job waits for writes that need the account's threads, so it could deadlock on one of those
        // threads.
        let (sender, mut receiver) = mpsc::channel(BATCH);
        let reading = blocking(move || {
            for (index, (_, file)) in files.iter().enumerate() {
                reading::read(file, dates, &mut |found| {
                    sender.blocking_send((index, found)).is_ok()
                });
            }
        });

        let mut total = None;
        let mut batch = Vec::new();
        while receiver.recv_many(&mut batch, BATCH).await > 0 {
            let mut items = Vec::new();
            for (index, found) in batch.drain(..) {
                let place = places.get(index).map_or("", String::as_str);
                match found {
                    Found::Count(count) if places.len() == 1 => total = Some(self.report.items() + count),
                    Found::Count(_) => {}
                    Found::Item(item) => items.push(*item),
                    Found::Refused(Some(what), why) => self.report.refuse(format!("{what} in {place}"), why),
                    Found::Refused(None, why) => self.report.refuse(place, why),
                    Found::Note(note) => self.report.note(place, note),
                }
            }
            self.add_batch(destination, items).await?;

            let done = self.report.items();
            if self
                .output
                .as_ref()
                .is_some_and(|it| !it.progress("items", done, total))
            {
                return Err(Problem::failed("interrupted"));
            }
        }

        self.note_routine_repairs();
        reading.await;
        Ok(())
    }

    async fn add_batch(
        &mut self,
        destination: Destination<'_>,
        items: Vec<ImportedItem>,
    ) -> Result<(), Problem> {
        let mut new = Vec::new();
        for mut item in items {
            let target = self.target(destination, item.kind).await?;
            if self.has_uid(&target, &item).await? || self.has_card(&target, &mut item).await? {
                self.report.count(&target.name, false);
            } else {
                new.push((target, item));
            }
        }

        let writes = Vec::from_iter(new.iter().map(|(target, item)| self.put(target, item)));
        let outcomes = join_all(writes).await;

        // A failure ends the import, but what was written beside it is counted.
        let mut result = Ok(());
        for ((target, item), outcome) in new.into_iter().zip(outcomes) {
            match outcome {
                Ok(()) => {
                    let is_new =
                        !self.is_dry_run || self.report.known.counted.insert(hash(&(&target.key, &item.uid)));
                    self.report.count(&target.name, is_new);
                    self.note_repairs(item);
                }
                Err(GroupwareError::ConditionFailed | GroupwareError::UidConflict(_)) => {
                    self.report.count(&target.name, false);
                }
                Err(why @ (GroupwareError::Invalid(_) | GroupwareError::TooLarge(_))) => {
                    self.report.refuse(&item.title, why.problem());
                }
                Err(why) => result = Err(why.problem()),
            }
        }
        result
    }

    async fn target(
        &mut self,
        destination: Destination<'_>,
        kind: Option<CollectionKind>,
    ) -> Result<Target, Problem> {
        match (destination, kind) {
            (Destination::Collection(it), kind) if kind.is_none_or(|kind| holds(it, kind)) => {
                Ok(Target::of(it))
            }
            (Destination::Named(name), Some(kind)) => self.named(name, kind).await,
            (_, kind) => self.usual(kind.unwrap_or(CollectionKind::Calendar)),
        }
    }

    fn usual(&self, kind: CollectionKind) -> Result<Target, Problem> {
        self.account.collection(None, Some(kind)).map(Target::of)
    }

    /// Finds the collection with this name, or adds it. Falls back to the default collection if the account has no room for another.
    async fn named(&mut self, name: &str, kind: CollectionKind) -> Result<Target, Problem> {
        let name = format!("{:.MAX_NAME$}", name.replace(char::is_control, " ").trim());
        if name.is_empty() {
            return self.usual(kind);
        }
        let own = Vec::from_iter(
            self.account
                .collections
                .iter()
                .filter(|it| it.access == AccessLevel::Owner),
        );
        if let Some(found) = own
            .iter()
            .find(|it| holds(it, kind) && it.display_name() == name && it.is_writable())
        {
            return Ok(Target::of(found));
        }

        // The account's collection of files also counts towards the limit on collections.
        let key = format!("{} {name}", kind.word());
        let known = &mut self.report.known;
        if !known.planned.contains(&key) && own.len() + known.planned.len() + 1 >= MAX_COLLECTIONS {
            if known.without_room.insert(key) {
                let note = format!(
                    "an account has at most {MAX_COLLECTIONS} collections, so its items are in the default one"
                );
                self.report.note(format!("“{name}”"), note);
            }
            return self.usual(kind);
        }

        if self.is_dry_run {
            known.planned.insert(key.clone());
            return Ok(Target {
                name,
                key,
                collection: None,
            });
        }
        let added = create(&self.account, kind, name, None).await?;
        let target = Target::of(&added);
        self.account.collections.push(added);
        Ok(target)
    }

    /// Whether the collection has the item's UID. If the stored item lacks a detail of the imported one, the report says so.
    async fn has_uid(&mut self, target: &Target, item: &ImportedItem) -> Result<bool, Problem> {
        if self
            .report
            .known
            .counted
            .contains(&hash(&(&target.key, &item.uid)))
        {
            return Ok(true);
        }
        let Some(collection) = target.collection.clone() else {
            return Ok(false);
        };

        let uids = [Some(item.uid.clone()), item.former_uid.clone()];
        let data = item.data.clone();
        let stored = self.account.read(move |reader| {
            for uid in uids.iter().flatten() {
                if let Some(stored) = reader.item_by_uid(&collection, uid)? {
                    let object = Component::parse(&reader.data(&collection, &stored)?)?;
                    let new = Component::parse(&data).ok();
                    let difference = new.and_then(|new| first_difference(&new, &object));
                    return Ok(Some((reading::title(&object), difference)));
                }
            }
            Ok(None)
        });
        let Some((title, difference)) = stored.await? else {
            return Ok(false);
        };

        if title != item.title {
            self.report
                .note(&item.title, format!("left out, because {title} has the same UID"));
        } else if let Some(line) = difference {
            let note = format!("left out, because a version without “{line:.80}” has the same UID");
            self.report.note(&item.title, note);
        }
        Ok(true)
    }

    /// Whether the address book already has a contact with all the details of this card, under another UID.
    async fn has_card(&mut self, target: &Target, item: &mut ImportedItem) -> Result<bool, Problem> {
        let Some(card) = item.card.take() else {
            return Ok(false);
        };
        let books = &mut self.report.known.cards;
        if let Some(book) = target
            .collection
            .clone()
            .filter(|_| !books.contains_key(&target.key))
        {
            let cards = self.account.read(move |reader| KnownCards::read(reader, &book));
            books.insert(target.key.clone(), cards.await?);
        }

        let cards = books.entry(target.key.clone()).or_default();
        match cards.likeness(&card) {
            Likeness::Contained => {
                self.note_routine(
                    "left out, because a contact of the same name has all of its details",
                    &item.title,
                );
                return Ok(true);
            }
            Likeness::Similar => item.repairs.push(Repair {
                text: "a contact with the same name and address or number has other details; both are kept"
                    .to_owned(),
                is_routine: false,
            }),
            Likeness::New => {}
        }
        cards.add(card);
        Ok(false)
    }

    async fn put(&self, target: &Target, item: &ImportedItem) -> groupware::Result<()> {
        let Some(collection) = target.collection.as_ref().filter(|_| !self.is_dry_run) else {
            let data = item.data.clone();
            let accepted = target.collection.as_ref().map(|it| it.components.clone());
            return self.account.user.read(move |_| Ok(check(&data, accepted)?)).await;
        };

        let options = WriteOptions {
            condition: Precondition::Absent,
            sending: Sending::Nothing,
            ..WriteOptions::default()
        };
        let hash = blake3::hash(item.uid.as_bytes()).to_hex();
        let name = format!("{:.32}.{}", hash.as_str(), extension(collection.kind));
        let written = self
            .account
            .user
            .put(collection, &name, item.data.clone(), options);
        written.await.map(drop)
    }

    fn note_repairs(&mut self, item: ImportedItem) {
        for repair in item.repairs {
            if repair.is_routine {
                self.note_routine(&repair.text, &item.title);
            } else {
                self.report.note(&item.title, repair.text);
            }
        }
    }

    fn note_routine(&mut self, text: &str, title: &str) {
        let (count, titles) = self.routine.entry(text.to_owned()).or_default();
        *count += 1;
        if titles.len() < MAX_NAMED {
            titles.push(title.to_owned());
        }
    }

    /// Adds one note for each kind of routine repair, so that thousands of repairs do not hide the notes about a loss.
    fn note_routine_repairs(&mut self) {
        for (text, (count, titles)) in std::mem::take(&mut self.routine) {
            let named = titles.join(", ");
            match count - titles.len() as u64 {
                0 => self.report.note(named, text),
                more => self.report.note(format!("{named:.270} and {more} more"), text),
            }
        }
    }
}

/// Validates an item in a dry run as a write would. `accepted` has the components that the collection accepts, if the collection
/// exists.
fn check(data: &[u8], accepted: Option<Vec<String>>) -> Result<(), CalendarError> {
    let object = Component::parse(data)?;
    if object.name() == "VCARD" {
        return calendar::check_card(&object).map(drop);
    }

    let component = calendar::check_calendar(&object)?.kind.name().to_owned();
    if accepted.is_some_and(|names| !names.contains(&component)) {
        return Err(CalendarError::Unsupported(component));
    }
    Ok(())
}
