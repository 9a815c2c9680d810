//! Locates and reads the large values that lsm-tree stores in value files, apart from their keys. lsm-tree has no API for
//! either, so this module follows its file format, which is stable because the version of lsm-tree is pinned.

use std::{fs::File, os::unix::fs::FileExt as _};

use bytes::Bytes;
use lsm_tree::{AbstractTree as _, AnyTree, InternalValue, ValueType};
use xxhash_rust::xxh3::xxh3_128;

use crate::prefetch::FileRange;

/// The size of the header in a value file. The header has 4 magic bytes, the checksum of key and value, and three numbers. The
/// key and the value follow it.
const HEADER_BYTES: usize = 38;
const CHECKSUM_RANGE_IN_HEADER: std::ops::Range<usize> = 4..20;

/// Values larger than this bypass fjall's cache, where they would evict the records. The kernel's page cache holds them anyway.
const MAX_CACHED_BYTES: u32 = 8 << 10;

/// The pointer into a value file that a tree's entry has in place of a large value. postcard can decode its variable-length
/// integers.
#[derive(serde::Deserialize)]
struct Pointer {
    offset: u64,
    file: u64,
    length: u32,
}

impl Pointer {
    fn decode_from_entry(entry: &InternalValue) -> Option<Self> {
        if entry.key.value_type != ValueType::Indirection {
            return None;
        }
        postcard::from_bytes(&entry.value).ok()
    }
}

/// The range in a value file that holds an entry's value, including header and key.
pub(super) fn locate(tree: &AnyTree, entry: &InternalValue) -> Option<FileRange> {
    let Pointer { offset, file, length } = Pointer::decode_from_entry(entry)?;
    Some(FileRange {
        path: tree.current_version().blob_files.get(file)?.path().to_owned(),
        offset,
        length: length.checked_add((HEADER_BYTES + entry.key.user_key.len()) as u32)?,
    })
}

/// Reads an entry's value directly from its value file, if the value is large. Returns `None` after any failure. The caller
/// then asks lsm-tree, which reports damage, and can still read a file that a compaction has just replaced.
pub(super) fn read_large(tree: &AnyTree, entry: &InternalValue) -> Option<Bytes> {
    Pointer::decode_from_entry(entry).filter(|pointer| pointer.length > MAX_CACHED_BYTES)?;
    let range = locate(tree, entry)?;
    let mut stored = vec![0; range.length as usize];
    File::open(range.path)
        .ok()?
        .read_exact_at(&mut stored, range.offset)
        .ok()?;

    let key = &*entry.key.user_key;
    let (header, content) = stored.split_at_checked(HEADER_BYTES)?;
    let is_intact =
        content.starts_with(key) && *header.get(CHECKSUM_RANGE_IN_HEADER)? == xxh3_128(content).to_le_bytes();
    if !is_intact {
        return None;
    }
    Some(Bytes::from(stored).slice(HEADER_BYTES + key.len()..))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use lsm_tree::SeqNo;
    use message::id::{BlobId, TenantId};

    use super::*;
    use crate::{
        engine::{Engine as _, Group, fjall::FjallEngine},
        key::{Keyspace, blob},
    };

    #[test]
    fn large_values_are_read_from_their_file_unless_it_is_damaged() {
        let dir = tempfile::tempdir().unwrap();
        let engine = FjallEngine::open(dir.path(), 1 << 20).unwrap();
        let key = |number| blob::chunk(TenantId::new(1), BlobId::from_bytes([7; 16]), number);
        let values = [10, 5000, 200_000].map(|length| Bytes::from_iter((0..length).map(|at| at as u8)));
        let writes = (0..)
            .zip(&values)
            .map(|(number, value)| (key(number), Some(value.clone())));
        engine.write(Group::new(writes.collect(), false)).unwrap();
        engine.flush().unwrap();

        let tree = &engine.keyspaces.of(Keyspace::Blob).tree;
        let entry = |number| {
            tree.get_internal_entry(&key(number).bytes, SeqNo::MAX)
                .unwrap()
                .unwrap()
        };
        assert_eq!(
            [0, 1, 2].map(|number| locate(tree, &entry(number)).is_some()),
            [false, true, true]
        );
        assert_eq!(read_large(tree, &entry(1)), None);
        assert_eq!(read_large(tree, &entry(2)).as_ref(), Some(&values[2]));
        assert_eq!(
            [0, 1, 2].map(|number| engine.get(&key(number)).unwrap().unwrap()),
            values
        );

        let range = locate(tree, &entry(2)).unwrap();
        let mut file = fs::read(&range.path).unwrap();
        file[range.offset as usize + range.length as usize - 1] ^= 1;
        fs::write(&range.path, file).unwrap();
        assert!(engine.get(&key(2)).is_err());
    }
}
