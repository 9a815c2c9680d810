//! Tells the intact batches of a journal of fjall 3 from torn and damaged ones.
//!
//! fjall would silently drop everything after a batch that it cannot parse. The check in [`store`] cannot be used, because
//! it does not recognise the commands of these formats.

use xxhash_rust::xxh3::xxh3_64;

/// The end of a batch.
const TRAILER: [u8; 4] = *b"FJL\x03";
/// The key that is written with every group of commands.
pub(crate) const SEQUENCE_KEY: &[u8] = b"sequence";

/// The content of a journal.
#[derive(Default)]
pub(crate) struct Journal<'j> {
    /// The intact batches at the beginning.
    pub(crate) intact: &'j [u8],
    /// Whether the journal is torn: other data follows the intact batches.
    pub(crate) is_torn: bool,
    /// The intact batches after the tear.
    pub(crate) later: Vec<&'j [u8]>,
    /// Whether the journal is torn inside data that was already synced. A crash cannot cause that, so it counts as damage.
    pub(crate) is_damaged: bool,
}

impl<'j> Journal<'j> {
    pub(crate) fn parse(file: &'j [u8]) -> Self {
        let written = without_preallocation(file);
        let mut journal = Self::default();

        let mut rest = written;
        while let Some(batch) = Batch::at(rest) {
            rest = rest.split_at(batch.bytes.len()).1;
        }
        journal.intact = written.split_at(written.len() - rest.len()).0;
        journal.is_torn = !rest.is_empty();

        while let Some(end) = rest.windows(TRAILER.len()).position(|bytes| bytes == TRAILER) {
            rest = rest.split_at(end + TRAILER.len()).1;
            while let Some(batch) = Batch::at(rest) {
                rest = rest.split_at(batch.bytes.len()).1;
                journal.later.push(batch.bytes);
                // Nothing was written after a batch of commands until that batch was synced. So data after such a batch shows that
                // the tear is in synced data.
                journal.is_damaged |= batch.has_commands && !rest.is_empty();
            }
        }
        journal
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.intact.is_empty() && !self.is_torn
    }
}

/// Strips the zeros that were preallocated at the end of a journal. No batch ends with a zero.
fn without_preallocation(mut file: &[u8]) -> &[u8] {
    // Strip whole blocks first, because there may be 64 MiB of zeros.
    for zeros in [&[0; 4096][..], &[0]] {
        while let Some(shorter) = file.strip_suffix(zeros) {
            file = shorter;
        }
    }
    file
}

struct Batch<'j> {
    bytes: &'j [u8],
    has_commands: bool,
}

impl<'j> Batch<'j> {
    /// Parses the batch at the beginning, if it is intact. Its layout, with sizes in bytes: a tag, the number of items (4) and its
    /// own number (8); the items; a tag, their checksum (8) and the trailer.
    fn at(start: &'j [u8]) -> Option<Self> {
        let mut rest = start;
        let [1] = take(&mut rest)? else { return None };
        let count = u32::from_le_bytes(take(&mut rest)?);
        take::<8>(&mut rest)?;

        let items = rest;
        let mut has_commands = false;
        for _ in 0..count {
            has_commands |= take_item(&mut rest)? == SEQUENCE_KEY;
        }
        let checksum = xxh3_64(items.get(..items.len() - rest.len())?);

        let [3] = take(&mut rest)? else { return None };
        if u64::from_le_bytes(take(&mut rest)?) != checksum || take(&mut rest)? != TRAILER {
            return None;
        }
        let bytes = start.get(..start.len() - rest.len())?;
        Some(Self { bytes, has_commands })
    }
}

/// Takes an item and returns its key. The layout of an item, with sizes in bytes: a tag, the kind of change, compression, keyspace
/// (8), lengths of the key (2) and of the value (4, twice); key and value.
fn take_item<'j>(rest: &mut &'j [u8]) -> Option<&'j [u8]> {
    let [2, _, 0] = take(rest)? else { return None };
    take::<8>(rest)?;
    let key_length = u16::from_le_bytes(take(rest)?);
    let value_length = u32::from_le_bytes(take(rest)?);
    take::<4>(rest)?;

    let key = rest.split_off(..usize::from(key_length))?;
    rest.split_off(..value_length as usize)?;
    Some(key)
}

pub(crate) fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    rest.split_off(..N)?.try_into().ok()
}
