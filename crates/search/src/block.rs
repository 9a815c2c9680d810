//! A block of the search index: the words of up to 512 messages with consecutive document ids.
//!
//! A word is a run of letters and digits of any length. A key is matched *inside* the list of distinct words, which finds any
//! substring without opening a message.
//!
//! Format: the end of each section as a 32-bit number, then the sections, each followed by its CRC-32. The first has a state and
//! a fingerprint for each message. Then each column has two: its words, each between spaces, and for each word the messages
//! that have it.

use std::{cell::OnceCell, collections::HashMap, ops::Range};

use memchr::{memchr_iter, memmem};
use message::MessageId;
use serde::{Deserialize, Serialize};

use crate::{Scope, Text, TextKey, without_accents};

/// Part of each checksum, so that blocks of other versions count as damaged. Raise it with any change of the format or of
/// what [`Text`] has for a message.
pub const VERSION: u8 = 4;
/// The number of messages that a block has room for.
#[doc(hidden)]
pub const SLOTS: usize = 512;
/// Header fields with a column of their own. Then come the columns of all other header text, of the names of files,
/// of attached documents, and of the body.
const FIELDS: [&[u8]; 5] = [b"subject", b"from", b"to", b"cc", b"bcc"];
const OTHER: usize = FIELDS.len();
const FILE_NAMES: usize = OTHER + 1;
const DOCUMENTS: usize = FILE_NAMES + 1;
const BODY: usize = DOCUMENTS + 1;
const COLUMNS: usize = BODY + 1;
const SECTIONS: usize = 1 + 2 * COLUMNS;
/// The most bytes of memory that a block may need while it is built, and that one message may add. A message that exceeds a limit is
/// opened by each search.
const MAX_BLOCK_OCTETS: usize = 48 << 20;
const MAX_MESSAGE_OCTETS: usize = 4 << 20;
/// Octets of memory that a word needs besides its letters.
const WORD_OCTETS: usize = 96;
/// The most words of a search key that are looked up in the index.
const MAX_KEY_WORDS: usize = 8;

/// The last three, random bytes of a message id, with which the index checks that an entry is for this message. The in-memory list of a
/// mailbox has no room for more.
pub const fn id_check(message: MessageId) -> [u8; 3] {
    let [.., a, b, c] = message.to_bytes();
    [a, b, c]
}

/// A message as the index knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Document {
    id: u32,
    /// Distinguishes this message from the message that had the same document id before the store was restored or salvaged.
    fingerprint: u64,
}

impl Document {
    /// The message with this document id, [`id_check`] and size.
    pub const fn new(id: u32, [a, b, c]: [u8; 3], size: u32) -> Self {
        Self {
            id,
            fingerprint: (size as u64) << 32 | u32::from_be_bytes([0, a, b, c]) as u64,
        }
    }

    /// The number of the index block that holds this message.
    pub const fn block(self) -> u32 {
        self.id / SLOTS as u32
    }

    const fn slot(self) -> usize {
        self.id as usize % SLOTS
    }
}

/// A set of the messages of a block.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct SlotSet([u64; SLOTS / 64]);

impl SlotSet {
    const ALL: Self = Self([u64::MAX; SLOTS / 64]);

    fn insert(&mut self, slot: usize) {
        if let Some(bits) = self.0.get_mut(slot / 64) {
            *bits |= 1 << (slot % 64);
        }
    }

    fn contains(&self, slot: usize) -> bool {
        self.0
            .get(slot / 64)
            .is_some_and(|bits| bits >> (slot % 64) & 1 == 1)
    }

    fn intersect(&mut self, other: &Self) {
        self.0
            .iter_mut()
            .zip(other.0)
            .for_each(|(bits, other)| *bits &= other);
    }

    /// Encodes the set as a posting list: one byte for each message's distance from the previous message in the block, then 0. The byte
    /// 255 adds 254 to the next distance.
    fn write(&self, out: &mut Vec<u8>) {
        let mut previous = 0;
        for (first, mut bits) in (1..).step_by(64).zip(self.0) {
            while bits != 0 {
                let position = first + bits.trailing_zeros() as usize;
                let gap = position - previous - 1;
                out.extend(std::iter::repeat_n(255, gap / 254).chain([(gap % 254 + 1) as u8]));
                (previous, bits) = (position, bits & (bits - 1));
            }
        }
        out.push(0);
    }

    /// Decodes a posting list that [`write`](Self::write) has encoded, and adds its messages to this set.
    fn insert_written(&mut self, written: &[u8]) {
        let mut position = 0;
        for &distance in written.iter().take_while(|octet| **octet != 0) {
            position += usize::from(distance.min(254));
            if distance != 255 {
                self.insert(position - 1);
            }
        }
    }
}

/// Which messages a block has: for each slot, a state and a fingerprint.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Contents(Vec<[u8; 9]>);

const EMPTY: u8 = 0;
const INDEXED: u8 = 1;
/// The state of a message whose words are not in the block. No further attempt is made to index it.
const SKIPPED: u8 = 2;

impl Default for Contents {
    fn default() -> Self {
        Self(vec![[EMPTY; 9]; SLOTS])
    }
}

impl Contents {
    /// Whether a message was [added](Block::add).
    pub fn has(&self, document: Document) -> bool {
        self.state(document) != EMPTY
    }

    /// How many messages were added.
    pub fn count(&self) -> usize {
        self.0.iter().filter(|[state, ..]| *state != EMPTY).count()
    }

    fn state(&self, document: Document) -> u8 {
        match self.0.get(document.slot()) {
            Some([state, fingerprint @ ..]) if *fingerprint == document.fingerprint.to_le_bytes() => *state,
            _ => EMPTY,
        }
    }

    fn set(&mut self, document: Document, to: u8) {
        if let Some([state, fingerprint @ ..]) = self.0.get_mut(document.slot()) {
            (*state, *fingerprint) = (to, document.fingerprint.to_le_bytes());
        }
    }
}

/// A block that is being built.
#[derive(Debug, Default)]
pub struct Block {
    contents: Contents,
    columns: [HashMap<Box<[u8]>, SlotSet>; COLUMNS],
    /// The memory that `columns` takes, in bytes.
    octets: usize,
}

impl Block {
    /// Whether this index block has no message with this document id yet.
    pub fn is_free(&self, document: Document) -> bool {
        matches!(self.contents.0.get(document.slot()), Some([EMPTY, ..]))
    }

    /// Indexes a message, unless the block already has its document id. If `text` is `None`, no words are indexed, and every search
    /// must read the message itself.
    pub fn add(&mut self, document: Document, text: Option<&Text>) {
        if self.is_free(document) {
            let added = text.and_then(|text| self.add_words(document.slot(), text));
            self.contents.set(document, added.map_or(SKIPPED, |()| INDEXED));
        }
    }

    /// Adds the words of a message to the columns. `None` if a limit is reached. The words that were added until then do no harm.
    fn add_words(&mut self, slot: usize, text: &Text) -> Option<()> {
        let limit = MAX_BLOCK_OCTETS.min(self.octets + MAX_MESSAGE_OCTETS);
        let fields = text
            .fields()
            .flat_map(|(name, value)| [(OTHER, name), (column(name.as_bytes()), value)]);
        let parts = [
            (OTHER, &*text.part_headers),
            (FILE_NAMES, &*text.file_names),
            (DOCUMENTS, &*text.documents),
            (BODY, &*text.body),
        ];
        for (column, text) in fields.chain(parts) {
            let words = self.columns.get_mut(column)?;
            for word in text.split(is_separator).filter(|word| !word.is_empty()) {
                if let Some(slots) = words.get_mut(word.as_bytes()) {
                    slots.insert(slot);
                    continue;
                }
                self.octets =
                    Some(self.octets + WORD_OCTETS + word.len()).filter(|octets| *octets <= limit)?;
                words.entry(word.as_bytes().into()).or_default().insert(slot);
            }
        }
        Some(())
    }

    /// The block as it is stored.
    pub fn encode(&self) -> Vec<u8> {
        let mut sections = vec![self.contents.0.concat()];
        for column in &self.columns {
            let (mut words, mut lists) = (vec![b' '], Vec::new());
            for (word, slots) in column {
                words.extend(word.iter().chain(b" "));
                slots.write(&mut lists);
            }
            sections.extend([words, lists]);
        }
        let (mut encoded, mut end) = (Vec::new(), 4 * SECTIONS);
        for section in &sections {
            end += section.len() + 4;
            encoded.extend((end as u32).to_le_bytes());
        }
        for (number, section) in sections.iter().enumerate() {
            encoded.extend(section);
            encoded.extend(checksum(number, section));
        }
        encoded
    }
}

fn column(field: &[u8]) -> usize {
    let own = FIELDS.iter().position(|name| name.eq_ignore_ascii_case(field));
    own.unwrap_or(OTHER)
}

/// Whether a character separates words. The accents of decomposed letters and kana belong to words.
pub(crate) fn is_separator(character: char) -> bool {
    !character.is_alphanumeric() && !matches!(character, '\u{300}'..='\u{36f}' | '\u{3099}' | '\u{309a}')
}

fn checksum(number: usize, section: &[u8]) -> [u8; 4] {
    // The checksum includes the version of Unicode, because letters and their cases change with it.
    let (major, minor, _) = char::UNICODE_VERSION;
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&[VERSION, major, minor, number as u8]);
    hasher.update(section);
    hasher.finalize().to_le_bytes()
}

type ReadRange<'r> = dyn Fn(Range<usize>) -> Option<Vec<u8>> + 'r;

/// An encoded block, of which only the needed sections are read. All functions return `None` if it is damaged.
pub struct StoredBlock<'r> {
    read: Box<ReadRange<'r>>,
    /// Where the first section begins, and where each ends.
    offsets: Vec<usize>,
    sections: [OnceCell<Option<Vec<u8>>>; SECTIONS],
}

impl<'r> StoredBlock<'r> {
    /// Opens a stored block. `read` returns the bytes in a range of the block.
    pub fn open(read: impl Fn(Range<usize>) -> Option<Vec<u8>> + 'r) -> Option<Self> {
        let ends = read(0..4 * SECTIONS)?;
        let ends = ends
            .as_chunks()
            .0
            .iter()
            .map(|end| u32::from_le_bytes(*end) as usize);
        Some(Self {
            offsets: [4 * SECTIONS].into_iter().chain(ends).collect(),
            read: Box::new(read),
            sections: Default::default(),
        })
    }

    /// Which messages the block has.
    pub fn contents(&self) -> Option<Contents> {
        Some(Contents(self.section(0)?.as_chunks().0.to_vec()))
    }

    /// Decodes the stored index block, keeping only the messages in `documents`. Further messages can be added to the result.
    pub fn retain(&self, documents: impl Iterator<Item = Document>) -> Option<Block> {
        let (contents, mut block, mut kept) = (self.contents()?, Block::default(), SlotSet::default());
        for document in documents.filter(|document| contents.has(*document)) {
            block.contents.set(document, contents.state(document));
            kept.insert(document.slot());
        }
        for (number, column) in block.columns.iter_mut().enumerate() {
            let words = self.section(1 + 2 * number)?.split(|octet| *octet == b' ');
            let lists = self.section(2 + 2 * number)?.split(|octet| *octet == 0);
            for (word, list) in words.skip(1).zip(lists) {
                let mut slots = SlotSet::default();
                slots.insert_written(list);
                slots.intersect(&kept);
                if slots != SlotSet::default() {
                    block.octets += WORD_OCTETS + word.len();
                    column.insert(word.into(), slots);
                }
            }
        }
        Some(block)
    }

    /// Looks up the search keys in this block.
    pub fn search(&self, keys: &[TextKey]) -> Option<BlockMatches> {
        Some(BlockMatches {
            contents: self.contents()?,
            keys: keys
                .iter()
                .map(|key| self.candidates(key))
                .collect::<Option<_>>()?,
        })
    }

    /// The messages of this block that may contain the search string `key`, and whether that set is exact, so that no message needs to
    /// be read.
    fn candidates(&self, key: &TextKey) -> Option<(SlotSet, bool)> {
        let columns = match &key.scope {
            Scope::Field(name) => column(name)..column(name) + 1,
            Scope::FileName => FILE_NAMES..DOCUMENTS,
            Scope::Documents => DOCUMENTS..BODY,
            Scope::Body => BODY..COLUMNS,
            Scope::Everywhere => 0..COLUMNS,
        };
        let last = key.folded.matches(is_separator).count();
        let words = key.folded.split(is_separator).enumerate();
        let mut candidates = SlotSet::ALL;
        for (position, word) in words.filter(|(_, word)| !word.is_empty()).take(MAX_KEY_WORDS) {
            // Where the search string has a separator beside a word, the indexed word must begin or end there. In the word list, a
            // space marks that boundary.
            let space = |is_there| if is_there { " " } else { "" };
            let pattern = [space(position > 0), word, space(position < last)].concat();
            let mut found = SlotSet::default();
            for column in columns.clone() {
                self.find(column, key, &pattern, &mut found)?;
            }
            candidates.intersect(&found);
        }
        Some((
            candidates,
            last == 0 && !key.folded.is_empty() && columns.start != OTHER,
        ))
    }

    /// Adds the messages with a word in which the pattern occurs.
    fn find(&self, column: usize, key: &TextKey, pattern: &str, found: &mut SlotSet) -> Option<()> {
        let finder = memmem::Finder::new(pattern);
        let stored_words = self.section(1 + 2 * column)?;

        // Checking a word list for UTF-8 takes as long as searching it, so only a list that must lose its accents is checked.
        let plain_words;
        let mut words = stored_words;
        if key.ignores_accents && !stored_words.is_ascii() {
            plain_words = without_accents(str::from_utf8(stored_words).ok()?);
            words = plain_words.as_bytes();
        }

        // `words` is the rest of the word list, from the space before a word. `list` is where that word's list of messages begins.
        let mut list = 0;
        while let Some(at) = finder.find(words) {
            let (before, rest) = words.split_at_checked(at + 1)?;
            let skipped_words = memchr_iter(b' ', before).count().checked_sub(1)?;
            let lists = self.section(2 + 2 * column)?;

            list += length_of_lists(lists.get(list..)?, skipped_words)?;
            found.insert_written(lists.get(list..)?);

            list += length_of_lists(lists.get(list..)?, 1)?;
            words = rest.get(memchr::memchr(b' ', rest)?..)?;
        }
        Some(())
    }

    fn section(&self, number: usize) -> Option<&[u8]> {
        let section = self.sections.get(number)?.get_or_init(|| {
            let mut section = (self.read)(*self.offsets.get(number)?..*self.offsets.get(number + 1)?)?;
            let sum = section.split_off(section.len().checked_sub(4)?);
            (sum == checksum(number, &section)).then_some(section)
        });
        section.as_deref()
    }
}

/// The bytes of the first `count` lists, each of which ends with 0. Most are so short that counting their ends is faster than visiting them.
fn length_of_lists(lists: &[u8], mut count: usize) -> Option<usize> {
    if count == 0 {
        return Some(0);
    }

    let mut length = 0;
    for block in lists.chunks(256) {
        let ends = memchr_iter(0, block).count();
        if ends >= count {
            return Some(length + memchr_iter(0, block).nth(count - 1)? + 1);
        }
        count -= ends;
        length += block.len();
    }
    None
}

/// The result of looking up search strings in one block of the index. The default value answers for no message, as if the block were
/// missing.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct BlockMatches {
    /// Which messages the block has.
    pub contents: Contents,
    keys: Vec<(SlotSet, bool)>,
}

impl BlockMatches {
    /// Whether a message contains the search string with the index `key`. `None` if the search index cannot tell, so that the message
    /// must be read.
    pub fn get(&self, document: Document, key: usize) -> Option<bool> {
        let (candidates, is_exact) = self.keys.get(key)?;
        let is_candidate = candidates.contains(document.slot());
        (self.contents.state(document) == INDEXED && (*is_exact || !is_candidate)).then_some(is_candidate)
    }

    /// Whether the index knows that a message contains none of the search strings.
    #[doc(hidden)]
    pub fn rules_out(&self, document: Document) -> bool {
        let is_candidate = |(candidates, _): &(SlotSet, bool)| candidates.contains(document.slot());
        self.contents.state(document) == INDEXED && !self.keys.iter().any(is_candidate)
    }
}
