//! Numbers the equal messages of an mbox, in memory that does not grow with the file.

use std::{collections::HashMap, fs::File, hash::BuildHasher as _, io, os::unix::fs::FileExt as _};

use crate::{limits::MAX_MESSAGES, temporary};

/// How many different messages are counted in memory, which takes about 2 MB. Further ones are counted on disk.
const IN_MEMORY: usize = 100_000;
/// The number of slots of the hash table on disk: enough for the most messages of an mbox, so it never fills. The file is sparse.
const SLOTS: u64 = (MAX_MESSAGES as u64).next_power_of_two();
/// Bytes of a slot: a key and its count.
const SLOT: u64 = 16;

#[derive(Default)]
pub(super) struct EqualMessages {
    first: HashMap<u64, u64>,
    /// The hash table on disk, for the messages that do not fit into memory.
    rest: Option<File>,
}

impl EqualMessages {
    /// Counts a message, and returns its number among the equal ones, from 1.
    pub(super) fn count(&mut self, hash: &blake3::Hash) -> io::Result<u64> {
        let key = u64::from_be_bytes(hash.as_bytes().first_chunk().copied().unwrap_or_default());
        if self.first.len() < IN_MEMORY || self.first.contains_key(&key) {
            let count = self.first.entry(key).or_default();
            *count += 1;
            return Ok(*count);
        }

        let table = match &self.rest {
            Some(table) => table,
            None => {
                let table = temporary::file()?;
                table.set_len(SLOTS * SLOT).map_err(temporary::no_room)?;
                self.rest.insert(table)
            }
        };
        let slot = self.first.hasher().hash_one(key) % SLOTS;
        count_on_disk(table, slot, key).map_err(temporary::no_room)
    }
}

fn count_on_disk(table: &File, mut slot: u64, key: u64) -> io::Result<u64> {
    loop {
        let mut bytes = [[0; 8]; 2];
        table.read_exact_at(bytes.as_flattened_mut(), slot * SLOT)?;
        let [found, count] = bytes.map(u64::from_be_bytes);

        if count == 0 || found == key {
            let bytes = [key, count + 1].map(u64::to_be_bytes);
            table.write_all_at(bytes.as_flattened(), slot * SLOT)?;
            return Ok(count + 1);
        }
        slot = (slot + 1) % SLOTS;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_beyond_the_memory_are_numbered_too() {
        let mut equal = EqualMessages::default();
        let mut count = |number: usize| equal.count(&blake3::hash(&number.to_be_bytes())).unwrap();

        assert!((0..IN_MEMORY + 100).all(|number| count(number) == 1));
        assert_eq!([0, IN_MEMORY + 7, IN_MEMORY + 7].map(count), [2, 2, 3]);
        assert_eq!(equal.first.len(), IN_MEMORY);
    }
}
