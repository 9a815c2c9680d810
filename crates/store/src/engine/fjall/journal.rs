//! Parses the journals of fjall 3 (its `journal/entry.rs`): to check them at a start, to salvage data, and to recover from a
//! full disk.
//!
//! A crash leaves batches at the end of the journal that were never synced, and any page of them may be missing ("torn"). fjall
//! would refuse a batch with a wrong checksum, and drop everything after a batch that it cannot parse. So before a start, this
//! module decides which data was never synced and is removed, and which is damaged and stops the start.
//!
//! Salvage reads all changes that are still intact. Recovery cuts off a batch whose write has failed on a full disk.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, ErrorKind},
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use rustix::{
    fs::{SeekFrom, seek},
    io::Errno,
};
use xxhash_rust::xxh3::xxh3_64;

use crate::{
    disk,
    engine::{StoreError, Write, sequence},
    file_hints,
    key::{Key, Keyspace},
};

/// The magic bytes that end each batch in a journal.
const TRAILER: [u8; 4] = *b"FJL\x03";

/// The bytes that a batch takes in a journal, in addition to its items.
const BATCH_OVERHEAD_BYTES: usize = 26;
/// The bytes that an item takes in a journal, in addition to its key and value.
const ITEM_OVERHEAD_BYTES: usize = 21;

/// The largest plausible gap between the numbers of two consecutive batches. Only flushes and compactions use the numbers
/// between.
const MAX_BATCH_NUMBER_GAP: u64 = 1 << 31;

/// No real store reaches this batch number, so a higher number means damage. At twice this number, fjall panics on every write.
const MAX_BATCH_NUMBER: u64 = 1 << 62;

/// The file name under which [`Journals::repair`] keeps a copy of a journal before it cuts off a partly written ("torn") end.
const TORN_JOURNAL_FILE: &str = "torn-journal";

/// One atomic batch of changes, as parsed from a journal.
struct Batch<'j> {
    /// fjall's sequence number for the batch, which grows from batch to batch.
    number: u64,
    items: Vec<Item<'j>>,
    /// Whether the batch's checksum is correct.
    is_intact: bool,
}

struct Item<'j> {
    keyspace: u64,
    key: &'j [u8],
    /// The new value of the key; `None` if the item deletes the key.
    value: Option<&'j [u8]>,
}

impl<'j> Batch<'j> {
    /// Parses a batch from the front of `rest`, and advances `rest`. The layout, with sizes in bytes: the tag 1, the number of
    /// items (4) and the batch's number (8); the items; the tag 3, the checksum of the items (8) and the trailer.
    fn parse_next(rest: &mut &'j [u8]) -> Option<Self> {
        let [1, c0, c1, c2, c3] = read_array(rest).ok()? else {
            return None;
        };
        let number = u64::from_le_bytes(read_array(rest).ok()?);

        let begin = *rest;
        let mut items = Vec::new();
        for _ in 0..u32::from_le_bytes([c0, c1, c2, c3]) {
            items.push(Item::parse_next(rest)?);
        }
        let checksum = xxh3_64(begin.get(..begin.len() - rest.len())?);

        let [3] = read_array(rest).ok()? else { return None };
        let is_intact = u64::from_le_bytes(read_array(rest).ok()?) == checksum;
        if read_array(rest).ok()? != TRAILER {
            return None;
        }
        Some(Self {
            number,
            items,
            is_intact,
        })
    }

    /// Whether the batch's number is plausible after the previous batch's number `last`. The checksum does not cover the
    /// number.
    fn follows(&self, last: Option<u64>) -> bool {
        let numbers = last.map_or(0..MAX_BATCH_NUMBER, |last| last + 1..last + MAX_BATCH_NUMBER_GAP);
        numbers.contains(&self.number)
    }

    /// The sequence number of the newest command in the batch; `None` if the batch has only chunks of messages.
    fn newest_command_sequence(&self) -> Option<u64> {
        let record = self.items.iter().rev().find(|item| item.key == sequence::KEY)?;
        sequence::decode(record.value.map(Bytes::copy_from_slice)).ok()
    }
}

impl<'j> Item<'j> {
    /// Parses an item from the front of `rest`. The layout, with sizes in bytes: the tag 2, the kind of change, the
    /// compression, the keyspace (8), the length of the key (2), and the length of the value both after and before compression
    /// (4 each, and equal because compression is off); then key and value.
    fn parse_next(rest: &mut &'j [u8]) -> Option<Self> {
        let [2, kind, 0] = read_array(rest).ok()? else {
            return None;
        };
        let keyspace = u64::from_le_bytes(read_array(rest).ok()?);
        let key = u16::from_le_bytes(read_array(rest).ok()?);
        let value = u32::from_le_bytes(read_array(rest).ok()?);
        if u32::from_le_bytes(read_array(rest).ok()?) != value {
            return None;
        }

        let key = rest.split_off(..usize::from(key))?;
        let value = rest.split_off(..value as usize)?;
        Some(Self {
            keyspace,
            key,
            value: (kind == 0).then_some(value),
        })
    }

    fn to_write(&self) -> Option<Write> {
        let space = keyspace_with_number(self.keyspace)?;
        let bytes = self.key.to_vec();
        Some((Key { space, bytes }, self.value.map(Bytes::copy_from_slice)))
    }
}

/// The keyspace with this number. fjall numbers keyspaces from 1 in the order of their creation; 0 is fjall's own.
fn keyspace_with_number(number: u64) -> Option<Keyspace> {
    let index = usize::try_from(number).ok()?.checked_sub(1)?;
    Keyspace::ALL.get(index).copied()
}

/// The result of checking the journals of a store.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Journals {
    /// The sequence number of the newest command in the intact part of the journals.
    pub(crate) newest: Option<u64>,
    /// Describes damage to data that was already synced, which no crash can cause.
    pub(crate) damage: Option<String>,
    all: Vec<Journal>,
}

#[derive(Debug, PartialEq, Eq)]
struct Journal {
    path: PathBuf,
    /// The length in bytes of the intact batches at the beginning of the journal.
    intact: u64,
    /// The length in bytes of the journal without the preallocated zeros at its end.
    written: u64,
}

impl Journals {
    /// Checks all journals, the oldest first, without changing them.
    ///
    /// A batch is torn if its checksum or its number is wrong, and everything after it is discarded with it. That is harmless
    /// if the batch was never synced. If later data proves that a sync had covered the batch, the result has `damage` set.
    pub(crate) fn check(dir: &Path) -> io::Result<Self> {
        let mut found = Self::default();
        let mut last = None;
        for path in list_journal_paths(dir)? {
            let octets = read_without_trailing_zeros(&path)?;
            // fjall syncs a journal before it writes to the next journal. So data here means that all earlier journals were
            // synced.
            if !octets.is_empty() {
                found.mark_torn_as_damage();
            }

            // Offsets in this journal: the end of the intact batches, the end of the last batch with commands, and the end of
            // the data that is known to have been synced.
            let mut intact = 0;
            let mut commands = 0;
            let mut synced = 0;
            let mut is_torn = false;
            let mut rest = octets.as_slice();
            while let Some(batch) = Batch::parse_next(&mut rest) {
                let at = octets.len() - rest.len();

                // The store syncs each batch that contains commands before it writes another batch. So the existence of this
                // batch proves that the journal was synced up to the end of the previous batch with commands. The batches of a
                // cluster replica prove nothing, because a replica syncs many batches at once.
                synced = commands;
                let is_replicated = batch.items.iter().any(|item| item.key == sequence::APPLIED_KEY);
                if batch.newest_command_sequence().is_some() && !is_replicated {
                    commands = at;
                }

                is_torn |= !batch.is_intact || !batch.follows(last);
                if !is_torn {
                    intact = at;
                    last = Some(batch.number);
                    found.newest = found.newest.max(batch.newest_command_sequence());
                }
            }

            found.all.push(Journal {
                path,
                intact: intact as u64,
                written: octets.len() as u64,
            });
            if intact < synced {
                found.mark_torn_as_damage();
            }
        }
        Ok(found)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Cuts off the partly written ("torn") end of each journal, so that fjall finds only intact batches, and makes those batches
    /// durable.
    ///
    /// If the journals have no intact command before the torn part, it is not yet known whether that part held acknowledged
    /// commands; that shows only once the engine is open. So a copy of the journal is kept for a salvage, until
    /// [`remove_torn_journal_copy`] is called.
    pub(crate) fn repair(&self) -> io::Result<()> {
        for journal @ Journal { path, intact, .. } in &self.all {
            if self.newest.is_none() && journal.torn_octets() > 0 {
                disk::write_file(
                    &path.with_file_name(TORN_JOURNAL_FILE),
                    0o600,
                    &read_without_trailing_zeros(path)?,
                )?;
            }
            OpenOptions::new().write(true).open(path)?.set_len(*intact)?;
            disk::make_durable(path)?;
        }
        Ok(())
    }

    pub(crate) fn torn_octets(&self) -> u64 {
        self.all.iter().map(Journal::torn_octets).sum()
    }

    /// Records that the incomplete ("torn") data found so far is real damage and not the result of a crash, because later writes
    /// prove that the data had been synced.
    fn mark_torn_as_damage(&mut self) {
        let torn = self.all.iter().find(|journal| journal.torn_octets() > 0);
        self.damage = torn.map(|Journal { path, intact, .. }| {
            format!("{} is damaged after octet {intact}", path.display())
        });
    }
}

impl Journal {
    const fn torn_octets(&self) -> u64 {
        self.written.saturating_sub(self.intact)
    }
}

/// Cuts the batches numbered `failed` and higher from the journals of a closed database. Fails, without changing anything,
/// unless the journals are intact up to the batch numbered `needed`.
pub(super) fn cut_failed_batches(dir: &Path, failed: Option<u64>, needed: Option<u64>) -> io::Result<()> {
    let mut newest = None;
    let mut is_cut = false;
    let mut lengths = Vec::new();
    for path in list_journal_paths(dir)? {
        let bytes = read_without_trailing_zeros(&path)?;
        let mut rest = bytes.as_slice();
        let mut length = 0;
        while !is_cut
            && let Some(batch) = Batch::parse_next(&mut rest)
            && batch.is_intact
            && failed.is_none_or(|failed| batch.number < failed)
        {
            newest = Some(batch.number);
            length = bytes.len() - rest.len();
        }
        is_cut |= length < bytes.len();
        lengths.push((path, length as u64));
    }
    if newest < needed {
        return Err(io::Error::other("the journal has lost changes that were written"));
    }

    for (path, length) in lengths {
        let file = OpenOptions::new().write(true).open(path)?;
        // Truncate only if necessary: even truncating to the current length would free the space that is preallocated behind
        // the end.
        if file.metadata()?.len() != length {
            file.set_len(length)?;
        }
    }
    Ok(())
}

/// Syncs the journals, and fails if an earlier sync has left a part of them unwritten.
pub(super) fn check_durable(dir: &Path) -> io::Result<()> {
    for path in list_journal_paths(dir)? {
        disk::check_durable(&path)?;
    }
    disk::sync_dir(dir)
}

/// The bytes that a batch of these writes will take in a journal.
pub(super) fn batch_size_bytes(writes: &[Write]) -> u64 {
    let item =
        |(key, value): &Write| ITEM_OVERHEAD_BYTES + key.bytes.len() + value.as_ref().map_or(0, Bytes::len);
    (BATCH_OVERHEAD_BYTES + writes.iter().map(item).sum::<usize>()) as u64
}

/// The total size of all journal files, in bytes.
pub(super) fn total_size(dir: &Path) -> io::Result<u64> {
    list_journal_paths(dir)?
        .iter()
        .map(|path| Ok(fs::metadata(path)?.len()))
        .sum()
}

/// The path of the newest journal, to which fjall currently writes.
pub(super) fn newest_journal_path(dir: &Path) -> io::Result<PathBuf> {
    list_journal_paths(dir)?
        .pop()
        .ok_or_else(|| ErrorKind::NotFound.into())
}

/// Removes the copy that was kept of a journal with a partly written end. This must happen before new writes, or a later salvage
/// would replace new records with older ones from the copy.
pub(crate) fn remove_torn_journal_copy(dir: &Path) -> io::Result<()> {
    match fs::remove_file(dir.join(TORN_JOURNAL_FILE)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| disk::sync_dir(dir)),
    }
}

/// Passes every change in the journals to `each`, skipping damaged parts and reporting them to `lost`.
///
/// The checksums of batches are ignored. Records and chunks have their own checksums, and one damaged record must not cost the
/// other records of its batch.
pub(super) fn salvage(
    dir: &Path,
    each: &mut impl FnMut(Write) -> Result<(), StoreError>,
    lost: &dyn Fn(String),
) -> Result<(), StoreError> {
    let journals = list_journal_paths(dir)
        .map_err(|error| StoreError::Unreadable(format!("{}: {error}", dir.display())))?;
    let copy = Some(dir.join(TORN_JOURNAL_FILE)).filter(|copy| copy.exists());
    for path in journals.into_iter().chain(copy) {
        let octets = read_without_trailing_zeros(&path).unwrap_or_else(|error| {
            lost(format!("the changes in {}: {error}", path.display()));
            Vec::new()
        });

        let mut rest = octets.as_slice();
        while !rest.is_empty() {
            let mut next = rest;
            if let Some(batch) = Batch::parse_next(&mut next) {
                batch
                    .items
                    .iter()
                    .filter_map(Item::to_write)
                    .try_for_each(&mut *each)?;
            } else {
                // Skip to the end of the damaged batch, by searching for its trailer.
                let trailer = rest.windows(TRAILER.len()).position(|octets| octets == TRAILER);
                next = trailer
                    .and_then(|at| rest.get(at + TRAILER.len()..))
                    .unwrap_or_default();
                let octets = rest.len() - next.len();
                lost(format!("{octets} octets of changes in {}", path.display()));
            }
            rest = next;
        }
    }
    Ok(())
}

/// Starts to write the dirty pages of the newest journal, without waiting for them.
pub(super) fn start_writeback(dir: &Path) -> io::Result<()> {
    if let Some(newest) = list_journal_paths(dir)?.last() {
        file_hints::start_writeback(&File::open(newest)?)?;
    }
    Ok(())
}

/// The paths of all journals, the oldest first; none if there is no directory.
fn list_journal_paths(dir: &Path) -> io::Result<Vec<PathBuf>> {
    match list_numbered_files(dir, ".jnl") {
        Ok(numbers) => Ok(numbers
            .into_iter()
            .map(|number| dir.join(format!("{number}.jnl")))
            .collect()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Reads a journal without the preallocated zeros at its end. This cuts no data, because no batch ends with a zero byte.
fn read_without_trailing_zeros(path: &Path) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    // Most of the zeros are a hole in a sparse file. Find the end of the last data, so that the hole is not read.
    let mut end = 0;
    let end = loop {
        match seek(&file, SeekFrom::Data(end)) {
            Ok(data) => end = seek(&file, SeekFrom::Hole(data))?,
            Err(Errno::NXIO) => break end,
            // The file system does not tell where the holes are, so all of the file is read.
            Err(_) => break u64::MAX,
        }
    };

    let mut octets = vec![0; end.min(fs::metadata(path)?.len()) as usize];
    file.read_exact_at(&mut octets, 0)?;
    // Trim whole blocks first, because there may be megabytes of zeros.
    while octets.ends_with(&[0; 4096]) {
        octets.truncate(octets.len() - 4096);
    }

    let written = octets
        .iter()
        .rposition(|&octet| octet != 0)
        .map_or(0, |last| last + 1);
    octets.truncate(written);
    Ok(octets)
}

/// The numbers of the files in `dir` that are named `<number><ending>`, in ascending order.
pub(super) fn list_numbered_files(dir: &Path, ending: &str) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        let number = name.to_str().and_then(|name| name.strip_suffix(ending));
        if let Some(number) = number
            && let Ok(number) = number.parse::<u64>()
        {
            numbers.push(number);
        }
    }
    numbers.sort_unstable();
    Ok(numbers)
}

pub(super) fn read_array<const N: usize>(from: &mut impl io::Read) -> io::Result<[u8; N]> {
    let mut octets = [0; N];
    from.read_exact(&mut octets)?;
    Ok(octets)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn item(key: &[u8], value: &[u8]) -> Vec<u8> {
        let mut item = vec![2, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0];
        item.extend_from_slice(&(key.len() as u16).to_le_bytes());
        item.extend_from_slice(&(value.len() as u32).to_le_bytes());
        item.extend_from_slice(&(value.len() as u32).to_le_bytes());
        [item.as_slice(), key, value].concat()
    }

    /// Encodes a batch as fjall writes it.
    fn batch(number: u64, items: &[Vec<u8>]) -> Vec<u8> {
        let mut batch = vec![1];
        batch.extend_from_slice(&(items.len() as u32).to_le_bytes());
        batch.extend_from_slice(&number.to_le_bytes());
        batch.extend_from_slice(&items.concat());
        batch.push(3);
        batch.extend_from_slice(&xxh3_64(&items.concat()).to_le_bytes());
        batch.extend_from_slice(&TRAILER);
        batch
    }

    /// Encodes a batch numbered `10 * command`, with one command. Its message text quotes the sequence record of another
    /// command, which must not mislead the parser.
    fn command(command: u64) -> Vec<u8> {
        let sequence = |command| sequence::build_write(command).1.unwrap();
        let body = [sequence::KEY, &sequence(command + 1000), &[7; 300]].concat();
        let items = [item(b"message", &body), item(sequence::KEY, &sequence(command))];
        batch(10 * command, &items)
    }

    fn chunk(number: u64) -> Vec<u8> {
        batch(number, &[item(b"chunk", &[1; 5000])])
    }

    fn torn(mut batch: Vec<u8>) -> Vec<u8> {
        batch[150..200].fill(0);
        batch
    }

    /// Checks and repairs these journals. Returns the newest command, the torn bytes of each journal, and whether damage was
    /// found.
    fn check(journals: &[&[Vec<u8>]]) -> (Option<u64>, Vec<u64>, bool) {
        let dir = tempfile::tempdir().unwrap();
        for (number, batches) in journals.iter().enumerate() {
            let path = dir.path().join(format!("{number}.jnl"));
            fs::write(&path, batches.concat()).unwrap();
            File::options()
                .write(true)
                .open(&path)
                .unwrap()
                .set_len(1 << 20)
                .unwrap();
        }
        let found = Journals::check(dir.path()).unwrap();
        let torn = found.all.iter().map(Journal::torn_octets).collect();
        found.repair().unwrap();
        let repaired = Journals::check(dir.path()).unwrap();
        assert_eq!(
            (repaired.newest, repaired.torn_octets(), repaired.damage),
            (found.newest, 0, None)
        );
        (found.newest, torn, found.damage.is_some())
    }

    #[test]
    fn intact_journals_name_their_newest_command() {
        assert_eq!(check(&[]), (None, vec![], false));
        assert_eq!(check(&[&[]]), (None, vec![0], false));
        let journals: [&[_]; 2] = [&[command(3), command(4)], &[chunk(45), command(5)]];
        assert_eq!(check(&journals), (Some(5), vec![0, 0], false));
    }

    #[test]
    fn a_journal_that_ends_anywhere_in_its_last_batch_is_torn() {
        for length in 1..command(4).len() {
            let mut begun = command(4);
            begun.truncate(length);
            // Zeros at the end look like preallocated space.
            let octets = begun.iter().rposition(|&octet| octet != 0).unwrap() as u64 + 1;
            assert_eq!(check(&[&[command(3), begun]]), (Some(3), vec![octets], false));
        }
    }

    #[test]
    fn torn_data_is_damage_if_a_later_batch_proves_that_it_was_synced() {
        let journals: [(&[&[Vec<u8>]], bool); 9] = [
            // After the last sync there are chunks and one group of commands, in any state.
            (&[&[command(3), torn(chunk(31)), chunk(32), command(4)]], false),
            (&[&[command(3), chunk(31), torn(command(4))]], false),
            (&[&[command(3), torn(chunk(31)), torn(command(4))]], false),
            (&[&[command(3), torn(command(4)), chunk(41)]], true),
            (&[&[command(3), torn(chunk(31)), command(4), command(5)]], true),
            // A journal is synced before anything is written to the next journal.
            (&[&[command(3), torn(command(4))], &[]], false),
            (&[&[command(3), torn(chunk(31))], &[chunk(32)]], true),
            // The number of a batch has no checksum.
            (&[&[command(3), command(2)]], false),
            (&[&[command(3)], &[command(3), command(4)]], true),
        ];
        for (number, (journals, is_damaged)) in journals.iter().enumerate() {
            let (newest, torn, damage) = check(journals);
            assert_eq!((newest, damage), (Some(3), *is_damaged), "{number}");
            assert!(torn.iter().any(|&octets| octets > 0), "{number}");
        }
    }

    #[test]
    fn a_batch_with_a_number_that_is_too_high_is_torn() {
        for (batches, is_torn) in [
            (vec![chunk(MAX_BATCH_NUMBER - 1)], false),
            (vec![chunk(u64::MAX)], true),
            (vec![chunk(1), chunk(MAX_BATCH_NUMBER_GAP)], false),
            (vec![chunk(1), chunk(MAX_BATCH_NUMBER_GAP + 1)], true),
        ] {
            assert_eq!(check(&[&batches]).1 != [0], is_torn);
        }
    }

    #[test]
    fn a_failed_batch_is_cut_off_even_if_it_is_whole() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("0.jnl");
        for failed in [command(4), command(4)[..100].to_vec()] {
            fs::write(&path, [command(3), failed].concat()).unwrap();
            cut_failed_batches(dir.path(), Some(31), Some(30)).unwrap();
            assert_eq!(fs::read(&path).unwrap(), command(3));
        }
    }

    #[test]
    fn a_journal_that_lacks_a_written_batch_is_not_cut() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("0.jnl");
        let damaged = [command(3), torn(chunk(31)), chunk(32)].concat();
        fs::write(&path, &damaged).unwrap();

        assert!(cut_failed_batches(dir.path(), None, Some(32)).is_err());
        assert_eq!(fs::read(&path).unwrap(), damaged);
    }

    #[test]
    fn the_size_of_a_batch_is_known_before_it_is_written() {
        let write = (
            Key::new(Keyspace::Blob, b"chunk".to_vec()),
            Some(vec![1; 5000].into()),
        );
        assert_eq!(batch_size_bytes(&[write]), chunk(1).len() as u64);
    }

    proptest! {
        #[test]
        fn arbitrary_octets_never_panic(octets in prop::collection::vec(any::<u8>(), 0..200), begin in 0_usize..400) {
            let intact = command(3);
            let octets = vec![[&intact[..begin.min(intact.len())], &octets].concat()];
            check(&[&octets, &octets]);
        }
    }
}
