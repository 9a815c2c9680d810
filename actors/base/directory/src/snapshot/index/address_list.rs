//! A list of addresses, sorted by normalised address, with substring search in the address and in its owner's name.
//!
//! An inverted index maps each word to its addresses. A suffix index maps a part of a word to the word. The suffix index has each
//! word only once, however many people share that word.

use std::{iter, sync::Arc, vec};

use message::EmailAddress;

use super::{AddressEntry, IndexEdit, SortedSet, VisitCounter, hash};

/// How many leading bytes of each suffix are indexed. Eight bytes fit into a `u64`.
const INDEXED_SUFFIX_BYTES: usize = 8;
/// The most substrings of the search terms that one search looks up in the suffix index.
const MAX_LOOKUPS_PER_SEARCH: usize = 16;
/// A search alternates between scanning the address list and reading the inverted index, and uses whichever finishes first. It reads
/// this many index entries (postings) for each scanned address, so that both methods get about equal time.
const POSTINGS_PER_SCANNED_ADDRESS: usize = 16;

/// The number by which the inverted index refers to an entry of the list. Numbers ascend, so the postings of a common word grow at
/// their end. And a leaf of numbers is copied as plain bytes, whereas a leaf of pointers would touch each entry to count the reference.
type EntryNumber = u64;

#[derive(Clone, Default)]
pub(super) struct AddressList {
    pub(super) entries: SortedSet<(Arc<AddressEntry>, EntryNumber)>,
    by_number: SortedSet<(EntryNumber, Arc<AddressEntry>)>,
    last_number: EntryNumber,
    /// The inverted index: pairs of the hash of a word and an entry that contains the word.
    postings: SortedSet<(u64, EntryNumber)>,
    /// The first bytes of each suffix of each word, with the hash of the word.
    suffixes: SortedSet<(u64, u64)>,
}

impl AddressList {
    /// Adds or removes an entry. `address` is the entry's address as it is written, and `name` is the name of its owner.
    pub(super) fn edit(
        &mut self,
        edit: IndexEdit,
        entry: &Arc<AddressEntry>,
        address: &EmailAddress,
        name: &str,
    ) {
        let number = match self.entries.find(|(other, _)| other.cmp(entry)) {
            Some((_, number)) => *number,
            None if edit == IndexEdit::Remove => return,
            None => {
                self.last_number += 1;
                self.last_number
            }
        };
        self.entries.edit(edit, (Arc::clone(entry), number));
        self.by_number.edit(edit, (number, Arc::clone(entry)));

        for word in indexed_words(address, name) {
            let word_hash = hash(&word);
            self.postings.edit(edit, (word_hash, number));
            if edit == IndexEdit::Add || self.postings.values_of(word_hash).next().is_none() {
                self.edit_suffixes(edit, &word, word_hash);
            }
        }
    }

    fn edit_suffixes(&mut self, edit: IndexEdit, word: &str, word_hash: u64) {
        for (start, _) in word.trim_end().char_indices() {
            let suffix = pack_first_bytes(word.split_at(start).1, 0);
            let has_changed = self.suffixes.edit(edit, (suffix, word_hash));
            // The index has either all suffixes of a word or none. So if adding or removing the word's first suffix changed nothing,
            // the other suffixes can be skipped.
            if start == 0 && !has_changed {
                return;
            }
        }
    }

    /// Finds the entries after the normalised address `after` that contain all `texts`. Also yields false positives, which the
    /// caller must filter out.
    pub(super) fn search<'a>(
        &'a self,
        texts: &[String],
        after: &str,
        visits: &'a VisitCounter,
    ) -> Search<'a> {
        let mut lookups = Vec::new();
        for part in substrings_to_look_up(texts).iter().take(MAX_LOOKUPS_PER_SEARCH) {
            let numbers =
                self.with_suffix_between(pack_first_bytes(part, 0), pack_first_bytes(part, u8::MAX));
            lookups.push(Lookup {
                unread: Box::new(visits.count(numbers)),
                found: Vec::new(),
            });
        }

        let first = self.entries.partition_point(|(entry, _)| *entry.key <= *after);
        let scan = self.entries.iter_from(first).map(|(entry, _)| &**entry);
        Search::Scanning {
            list: self,
            scan: Box::new(visits.count(scan)),
            lookups,
        }
    }

    fn with_suffix_between(&self, lowest: u64, highest: u64) -> impl Iterator<Item = EntryNumber> {
        let first = self.suffixes.partition_point(|(suffix, _)| *suffix < lowest);
        self.suffixes
            .iter_from(first)
            .take_while(move |(suffix, _)| *suffix <= highest)
            .flat_map(move |(_, word_hash)| self.postings.values_of(*word_hash))
            .copied()
    }

    /// The entries that have these numbers, each once, and sorted by address.
    fn sorted_entries(&self, mut numbers: Vec<EntryNumber>) -> Vec<&AddressEntry> {
        numbers.sort_unstable();
        numbers.dedup();

        let mut entries = Vec::new();
        for number in numbers {
            if let Some((_, entry)) = self.by_number.find(|(other, _)| other.cmp(&number)) {
                entries.push(&**entry);
            }
        }
        entries.sort_unstable();
        entries
    }
}

/// An iterator over search results. Scanning the address list is fastest for a search text with many matches, and the index is
/// fastest for a text with few. The number of matches is not known in advance, so the iterator does both in alternation until an
/// index lookup is complete.
pub(super) enum Search<'a> {
    Scanning {
        list: &'a AddressList,
        scan: Box<dyn Iterator<Item = &'a AddressEntry> + Send + 'a>,
        lookups: Vec<Lookup<'a>>,
    },
    LookedUp(vec::IntoIter<&'a AddressEntry>),
}

/// An index lookup in progress. It collects the entries that contain one part of a search text, unsorted.
pub(super) struct Lookup<'a> {
    unread: Box<dyn Iterator<Item = EntryNumber> + Send + 'a>,
    found: Vec<EntryNumber>,
}

impl Lookup<'_> {
    /// Reads the next few entries of the inverted index. Returns whether the lookup is complete.
    fn advance(&mut self) -> bool {
        let before = self.found.len();
        self.found
            .extend(self.unread.by_ref().take(POSTINGS_PER_SCANNED_ADDRESS));
        self.found.len() < before + POSTINGS_PER_SCANNED_ADDRESS
    }
}

impl<'a> Iterator for Search<'a> {
    type Item = &'a AddressEntry;

    fn next(&mut self) -> Option<&'a AddressEntry> {
        match self {
            Self::LookedUp(entries) => entries.next(),
            Self::Scanning { list, scan, lookups } => {
                let next = scan.next()?;
                let Some(complete) = lookups.iter_mut().position(Lookup::advance) else {
                    return Some(next);
                };

                let mut rest = list.sorted_entries(lookups.swap_remove(complete).found);
                rest.retain(|entry| *entry >= next);
                *self = Self::LookedUp(rest.into_iter());
                self.next()
            }
        }
    }
}

/// Splits a text into case-folded words: runs of digits, and runs of other characters. A space marks each end of a word that is not
/// an end of the text: `nn.Lee7` gives `NN␣`, `␣LEE␣` and `␣7`. So a search for `user7@` does not visit everybody whose name
/// contains a 7.
fn split_words(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = String::new();
    let mut was_digit = false;

    for character in search::fold(&text.to_lowercase()).chars() {
        let is_separator = matches!(character, ' ' | '.' | '@');
        let has_begun = !matches!(word.as_str(), "" | " ");
        if has_begun && (is_separator || character.is_ascii_digit() != was_digit) {
            words.push(word + " ");
            word = " ".to_owned();
        }
        if !is_separator {
            word.push(character);
        } else if word.is_empty() {
            word.push(' ');
        }
        was_digit = character.is_ascii_digit();
    }

    if !word.trim().is_empty() {
        words.push(word);
    }
    words
}

fn indexed_words(address: &EmailAddress, name: &str) -> Vec<String> {
    let mut all = split_words(&format!(".{}.{name}.", address.local().folded()));
    // Index the whole domain as one word, so that each address needs fewer entries in the inverted index.
    if let Some(domain) = address.domain().name() {
        let mut spellings = format!(".{domain}.");
        if domain.as_str().contains("xn--") {
            spellings = format!("{spellings}{}.", domain.shown());
        }
        all.push(split_words(&spellings).concat());
    }

    all.sort_unstable();
    all.dedup();
    all
}

/// The strings to look up for a search: each word of the texts, and also the last bytes of each long word. Many long words may
/// begin alike, as telephone numbers do.
fn substrings_to_look_up(texts: &[String]) -> Vec<String> {
    let mut parts = Vec::new();
    for word in texts.iter().flat_map(|text| split_words(text)) {
        let mut starts = word.len().saturating_sub(INDEXED_SUFFIX_BYTES)..word.len();
        if word.len() > INDEXED_SUFFIX_BYTES
            && let Some(end) = starts.find_map(|start| word.get(start..))
        {
            parts.push(end.to_owned());
        }
        parts.push(word);
    }
    parts
}

/// Packs the first bytes of a text into a number that sorts like the text. A short text is filled up with `padding`.
fn pack_first_bytes(text: &str, padding: u8) -> u64 {
    let bytes = text
        .bytes()
        .chain(iter::repeat(padding))
        .take(INDEXED_SUFFIX_BYTES);
    bytes.fold(0, |number, byte| (number << 8) | u64::from(byte))
}

#[cfg(test)]
mod tests {
    use store::record::directory::AddressOwner;

    use super::*;

    const PEOPLE: [(&str, &str); 5] = [
        ("jsmith@example.org", "John Smith-O'Neill"),
        ("ann.lee007@mail2.example.org", "Lee,  Ann (Sales)"),
        ("rm@bücher.example", "Renée Müller-Strauß"),
        ("4917012345678@example.org", "山田太郎"),
        ("z@example.org", "Οδυσσέας Константинопольский"),
    ];

    fn edit_one(list: &mut AddressList, edit: IndexEdit, address: &str, name: &str) {
        let address = EmailAddress::parse_utf8(address).unwrap();
        let entry = AddressEntry::new(address.lookup_key(), AddressOwner::Alias(Vec::new()));
        list.edit(edit, &entry, &address, name);
    }

    fn edit_all(list: &mut AddressList, edit: IndexEdit) {
        for (address, name) in PEOPLE {
            edit_one(list, edit, address, name);
        }
        for number in 0..100 {
            edit_one(list, edit, &format!("user{number}@example.org"), "John Doe");
        }
    }

    #[test]
    fn every_part_of_a_name_or_an_address_is_found_in_order() {
        let mut list = AddressList::default();
        edit_all(&mut list, IndexEdit::Add);
        let visits = VisitCounter::default();

        for (address, name) in PEOPLE {
            let key = EmailAddress::parse_utf8(address).unwrap().lookup_key();
            for text in [address, name, &key] {
                let letters = Vec::from_iter(text.chars());
                for part in (1..=letters.len()).flat_map(|length| letters.windows(length)) {
                    let found = Vec::from_iter(list.search(&[String::from_iter(part)], "", &visits));
                    assert!(found.iter().any(|entry| *entry.key == *key), "{part:?}");
                    assert!(found.is_sorted_by(|one, next| one < next), "{part:?}");
                }
            }
        }
        assert_eq!(
            list.search(&["user5@example.org".to_owned()], "", &visits)
                .count(),
            1
        );
        assert_eq!(
            list.search(&["mith".to_owned()], "jsmith@example.org", &visits)
                .count(),
            0
        );
    }

    #[test]
    fn nothing_is_left_of_removed_addresses() {
        let mut list = AddressList::default();
        // Adding an entry again must not give it a second number.
        edit_all(&mut list, IndexEdit::Add);
        edit_all(&mut list, IndexEdit::Add);
        edit_all(&mut list, IndexEdit::Remove);
        assert_eq!(
            [
                list.entries.len(),
                list.by_number.len(),
                list.postings.len(),
                list.suffixes.len()
            ],
            [0; 4]
        );
    }
}
