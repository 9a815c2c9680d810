//! Recognises a contact that an address book has under another UID, as after a .vcf file and a CSV file of the same people.
//!
//! A card is skipped only if that loses nothing: a card of the same name has all of its details. Two cards that have
//! brought their own UIDs are never the same.

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    hash::{DefaultHasher, Hash, Hasher as _},
};

use calendar::{Component, Property};
use groupware::{Collection, Reader, TOP};

/// The most cards with the same name that a new card is compared with.
const MAX_NAMESAKES: usize = 100;
/// The prefix of the UIDs that the import generates for rows of CSV.
const CSV_UID: &str = "csv-";
/// Properties that describe the card or its source, and not the person.
const IGNORED: [&str; 13] = [
    "VERSION",
    "PRODID",
    "UID",
    "REV",
    "FN",
    "N",
    "LABEL",
    "CLASS",
    "PROFILE",
    "MAILER",
    "SORT-STRING",
    "X-ABLABEL",
    "X-ABADR",
];

/// Properties in which two exports of the same item differ.
const STAMPS: [&str; 8] = [
    "UID",
    "VERSION",
    "PRODID",
    "REV",
    "DTSTAMP",
    "CREATED",
    "LAST-MODIFIED",
    "SEQUENCE",
];

/// What an import remembers from file to file: the known contact cards, and what a dry run has counted.
#[derive(Default)]
pub(super) struct KnownItems {
    /// The known cards of each address book, by the address book's key.
    pub(super) cards: HashMap<String, KnownCards>,
    /// The hashes of the collections and UIDs that a dry run has counted.
    pub(super) counted: HashSet<u64>,
    /// The keys of the collections that a dry run would have added, and of those for which there was no room.
    pub(super) planned: HashSet<String>,
    pub(super) without_room: HashSet<String>,
}

/// What a card says, as hashes.
#[derive(Clone)]
pub(super) struct CardDetails {
    name: u64,
    /// The hashes of the card's mail addresses and phone numbers.
    reachable: BTreeSet<u64>,
    others: BTreeSet<u64>,
    has_own_uid: bool,
}

impl CardDetails {
    pub(super) fn of(card: &Component) -> Self {
        // Compare names regardless of the order of their words, so that "Doe, Jo" matches "Jo Doe".
        let name = calendar::card_name(card).to_lowercase().replace(',', " ");
        let mut words = Vec::from_iter(name.split_whitespace());
        words.sort_unstable();

        let mut details = Self {
            name: hash(&words),
            reachable: BTreeSet::new(),
            others: BTreeSet::new(),
            has_own_uid: card
                .uid()
                .is_some_and(|uid| !calendar::is_derived_uid(&uid) && !uid.starts_with(CSV_UID)),
        };
        for property in card.properties.iter().filter(|it| !IGNORED.contains(&it.name())) {
            let set = match property.name() {
                "EMAIL" | "TEL" => &mut details.reachable,
                _ => &mut details.others,
            };
            let values = comparable(property).into_iter().filter(|it| !it.is_empty());
            set.extend(values.map(|value| hash(&(property.name(), value))));
        }
        details
    }
}

/// The values of a property, without the punctuation in which programs differ.
fn comparable(property: &Property) -> Vec<String> {
    let plain = |text: &str| {
        let is_punctuation = |it: char| it.is_whitespace() || ";,-()/.".contains(it);
        text.to_lowercase().replace(is_punctuation, "")
    };
    match property.name() {
        "EMAIL" | "URL" | "PHOTO" => vec![property.text().trim().to_lowercase()],
        "TEL" => vec![plain(property.text().trim_start_matches("tel:"))],
        "CATEGORIES" => property.list().iter().map(|it| plain(it)).collect(),
        _ => vec![plain(&property.text())],
    }
}

/// The first line of an imported item whose value is missing from the stored item with the same UID.
pub(super) fn first_difference(new: &Component, stored: &Component) -> Option<String> {
    let known: HashSet<u64> = statements(stored).map(|(key, _)| key).collect();
    let (_, property) = statements(new).find(|(key, _)| !known.contains(key))?;
    Some(format!("{}:{}", property.name(), property.text()))
}

/// The properties of a card, or of all instances of an event or task, each with a hash of what it says.
fn statements(object: &Component) -> impl Iterator<Item = (u64, &Property)> {
    let card = (object.name() == "VCARD").then_some(object);
    card.into_iter().chain(object.entries()).flat_map(|part| {
        let instance = hash(&part.value("RECURRENCE-ID"));
        let telling = part.properties.iter().filter(|it| !STAMPS.contains(&it.name()));
        telling.map(move |it| (hash(&(instance, it.name(), it.param("TZID"), it.text())), it))
    })
}

pub(super) fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// How a card relates to those of an address book.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Likeness {
    New,
    /// A known card has the same name and shares an address or a number, but lacks some details of the new card.
    Similar,
    /// A known card has the same name and all details of the new card.
    Contained,
}

/// The cards of an address book, by their names.
#[derive(Default)]
pub(super) struct KnownCards(HashMap<u64, Vec<CardDetails>>);

impl KnownCards {
    pub(super) fn read(reader: &Reader<'_>, book: &Collection) -> groupware::Result<Self> {
        let mut known = Self::default();
        for item in reader.items(book, TOP)? {
            let card = Component::parse(&reader.data(book, &item?)?)?;
            known.add(CardDetails::of(&card));
        }
        Ok(known)
    }

    pub(super) fn add(&mut self, card: CardDetails) {
        let namesakes = self.0.entry(card.name).or_default();
        if namesakes.len() < MAX_NAMESAKES {
            namesakes.push(card);
        }
    }

    pub(super) fn likeness(&self, card: &CardDetails) -> Likeness {
        let mut likeness = Likeness::New;
        for other in self.0.get(&card.name).into_iter().flatten() {
            if card.has_own_uid && other.has_own_uid {
                continue;
            }
            if card.reachable.is_subset(&other.reachable) && card.others.is_subset(&other.others) {
                return Likeness::Contained;
            }
            if !card.reachable.is_disjoint(&other.reachable) {
                likeness = Likeness::Similar;
            }
        }
        likeness
    }
}
