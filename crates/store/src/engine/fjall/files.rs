//! Reads the files of a database that fjall may refuse to open, table by table and block by block.
//!
//! This module writes nothing. Damaged parts are reported and skipped. If the newest version of a record is lost, an older
//! version may be read instead, even of a record that was deleted. The file formats are those of fjall 3.1 and lsm-tree 3.1;
//! the crate `lsm-tree` reads the tables.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt as _,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use lsm_tree::{
    Cache, Checksum, CompressionType, DescriptorTable, InternalValue, Table, ValueType, merge::Merger,
    table::Scanner,
};

use super::journal::{self, list_numbered_files, read_array};
use crate::{
    engine::{StoreError, Write},
    key::{Key, Keyspace},
};

/// The most table files that are kept open at a time.
const MAX_OPEN_TABLE_FILES: usize = 256;
/// The size in bytes of the cache for blocks of tables.
const CACHE_OCTETS: u64 = 8 << 20;

/// The caches that the readers of all tables share.
struct SharedTableCaches {
    cache: Arc<Cache>,
    files: Arc<DescriptorTable>,
}

type TableRows<'l> = Box<dyn Iterator<Item = lsm_tree::Result<InternalValue>> + 'l>;

/// Passes every record of a database to `each`: first the records in the tables, then the changes in the journals. `lost` is
/// called with a description of each part that cannot be read.
pub(crate) fn read_all_records(
    dir: &Path,
    mut each: impl FnMut(Write) -> Result<(), StoreError>,
    lost: &dyn Fn(String),
) -> Result<(), StoreError> {
    for space in Keyspace::ALL {
        read_tables(dir, space, &|_| true, &mut each, lost)?;
    }
    read_journals(dir, &mut each, lost)
}

/// Passes the wanted records in the tables of one keyspace to `each`. The journals may have later changes of those records.
pub(crate) fn read_tables(
    dir: &Path,
    space: Keyspace,
    is_wanted: &dyn Fn(&Key) -> bool,
    each: &mut impl FnMut(Write) -> Result<(), StoreError>,
    lost: &dyn Fn(String),
) -> Result<(), StoreError> {
    let shared = SharedTableCaches {
        cache: Arc::new(Cache::with_capacity_bytes(CACHE_OCTETS)),
        files: Arc::new(DescriptorTable::new(MAX_OPEN_TABLE_FILES)),
    };
    // fjall numbers keyspaces from 1, in the order of their creation. `journal::keyspace_with_number` is the inverse.
    let number = 1 + Keyspace::ALL.iter().take_while(|other| **other != space).count() as u64;
    let dir = dir.join("keyspaces").join(number.to_string());
    let tables = find_tables(&dir, lost).into_iter();
    let rows: Vec<_> = tables
        .map(|path| read_intact_rows(path, number, &shared, lost))
        .collect();

    let mut last = None;
    for row in Merger::new(rows) {
        // No error should arrive here: `read_intact_rows` has reported and skipped damaged rows.
        let Ok(InternalValue { key: stored, value }) = row else {
            break;
        };
        // The newest version of a key comes first, so further versions are skipped.
        if last.replace(stored.user_key.clone()).as_ref() == Some(&stored.user_key) {
            continue;
        }
        let key = Key::new(space, stored.user_key.to_vec());
        if !is_wanted(&key) {
            continue;
        }

        let value = match stored.value_type {
            ValueType::Value => Ok(Bytes::from(value)),
            ValueType::Indirection => read_separated_value(&dir, &stored.user_key, &value),
            ValueType::Tombstone | ValueType::WeakTombstone => continue,
        };
        match value {
            Ok(value) => each((key, Some(value)))?,
            Err(error) => lost(format!("data of a message in {}: {error}", dir.display())),
        }
    }
    Ok(())
}

/// Passes the changes in the journals to `each`, the oldest first.
pub(crate) fn read_journals(
    dir: &Path,
    each: &mut impl FnMut(Write) -> Result<(), StoreError>,
    lost: &dyn Fn(String),
) -> Result<(), StoreError> {
    journal::salvage(dir, each, lost)
}

/// Lists the paths of a keyspace's table files (SSTables). They are taken from the keyspace's manifest (its current version file)
/// or, if that is unreadable, from a listing of the folder.
fn find_tables(dir: &Path, lost: &dyn Fn(String)) -> Vec<PathBuf> {
    let folder = dir.join("tables");
    let listed = read_table_list(dir).or_else(|error| {
        let dir = dir.display();
        lost(format!(
            "the list of tables in {dir}: {error}; deleted records may be back"
        ));
        list_numbered_files(&folder, "")
    });
    let numbers = listed.unwrap_or_default().into_iter();
    numbers.map(|number| folder.join(number.to_string())).collect()
}

/// Reads the numbers of a keyspace's tables from the version file that the file `current` names.
fn read_table_list(dir: &Path) -> io::Result<Vec<u64>> {
    let mut current = File::open(dir.join("current"))?;
    let path = dir.join(format!("v{}", u64::from_le_bytes(read_array(&mut current)?)));
    let reader = sfa::Reader::new(&path).map_err(io::Error::other)?;
    let tables = reader
        .toc()
        .section(b"tables")
        .ok_or(io::ErrorKind::InvalidData)?;

    let octets = fs::read(&path)?;
    let mut tables = octets.get(tables.pos() as usize..).unwrap_or_default();

    let mut listed = Vec::new();
    let [levels] = read_array(&mut tables)?;
    for _ in 0..levels {
        let [runs] = read_array(&mut tables)?;
        for _ in 0..runs {
            for _ in 0..u32::from_le_bytes(read_array(&mut tables)?) {
                listed.push(u64::from_le_bytes(read_array(&mut tables)?));
                // Skip the table's checksum with its type (17 bytes), and a sequence number (8 bytes) that is always 0 here.
                read_array::<25>(&mut tables)?;
            }
        }
    }
    Ok(listed)
}

/// Iterates over the rows in the intact blocks of a table file, and reports damaged blocks to `lost`.
fn read_intact_rows<'l>(
    path: PathBuf,
    keyspace: u64,
    shared: &SharedTableCaches,
    lost: &'l dyn Fn(String),
) -> TableRows<'l> {
    let recover = || {
        let checksum = Checksum::from_raw(0);
        let cache = Arc::clone(&shared.cache);
        let files = Some(Arc::clone(&shared.files));
        Table::recover(path.clone(), checksum, 0, keyspace, cache, files, false, true)
    };
    // lsm-tree panics on some damaged files, so the panic is caught.
    if let Ok(Ok(table)) = catch_unwind(AssertUnwindSafe(recover)) {
        let is_intact = move |row: &lsm_tree::Result<_>| {
            if row.is_err() {
                lost(format!("a block of records in {}", path.display()));
            }
            row.is_ok()
        };
        return Box::new(table.iter().filter(is_intact));
    }

    lost(format!(
        "records in {}, after the first damaged one",
        path.display()
    ));
    // The table's index is lost. It lies behind the data blocks, which can still be scanned in sequence from the start of the
    // file.
    match Scanner::new(&path, usize::MAX, CompressionType::None, 0) {
        Ok(rows) => Box::new(rows.take_while(Result::is_ok)),
        Err(_) => Box::new(std::iter::empty()),
    }
}

/// Decodes the pointer that a table holds for a value in a value file. Returns the offset, the file number, the length on disk
/// and the length in memory.
pub(super) fn decode_pointer(value: &[u8]) -> io::Result<(u64, u64, u32, u32)> {
    postcard::from_bytes(value).map_err(io::Error::other)
}

/// Reads a value from a value file, without verifying fjall's checksum: chunks of messages have their own checksums.
fn read_separated_value(dir: &Path, key: &[u8], place: &[u8]) -> io::Result<Bytes> {
    /// The size of a value's header: magic (4), checksum (16), sequence number (8), length of the key (2), and two lengths of
    /// the value (4 each). The key follows the header.
    const VALUE_HEADER_BYTES: u64 = 38;
    let (offset, file, octets, _) = self::decode_pointer(place)?;
    let path = dir.join("blobs").join(file.to_string());
    let mut value = vec![0; octets as usize];
    File::open(path)?.read_exact_at(&mut value, offset + VALUE_HEADER_BYTES + key.len() as u64)?;
    Ok(value.into())
}
