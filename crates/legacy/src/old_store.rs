//! Reads an old store without changing it.
//!
//! The engine writes to every store that it opens. So it opens a twin, whose tables and value files are hard links:
//! it never changes those files, it only adds and removes them.

use std::{
    fs,
    io::ErrorKind,
    os::unix::fs::MetadataExt as _,
    panic::catch_unwind,
    path::{Path, PathBuf},
};

use store::{
    backup::BackupError,
    engine::{Engine as _, fjall::FjallEngine},
    key::{Key, Keyspace},
    open::OpenError,
};

use crate::{
    files::{create_dir, entries, io_error, remove_dir},
    journal::{Journal, SEQUENCE_KEY},
    records::without_checksum,
};

/// The size of the storage engine's block cache, in bytes.
pub(crate) const CACHE_BYTES: u64 = 32 << 20;

/// What is read of the journals if they are damaged.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum AfterDamage {
    /// Nothing after the damage, so that the records are those of one moment.
    Stop,
    /// Every intact batch.
    Continue,
}

pub(crate) struct OldStore {
    pub(crate) engine: FjallEngine,
    /// The sequence number of the store's newest command.
    pub(crate) sequence: u64,
    /// A description of the durable commands that are missing, if any.
    pub(crate) loss: Option<String>,
}

impl OldStore {
    /// Opens the store of the locked directory `data`. The directory `twin` is replaced; the caller deletes it.
    pub(crate) fn open(data: &Path, twin: &Path, after_damage: AfterDamage) -> Result<Self, BackupError> {
        let store = data.join("store");
        // Without this file the engine would take the directory for a new store.
        if !store.join("version").is_file() {
            return Err(damaged(data, "the file store/version is missing"));
        }
        remove_dir(twin)?;
        link_files(&store, twin)?;
        let damage = copy_journals(&store, twin, after_damage)?;

        // fjall panics on some damaged files.
        let opened = catch_unwind(|| FjallEngine::open(twin, CACHE_BYTES));
        let opened = opened.map_err(|_| damaged(data, "the engine cannot read it"))?;
        let engine = opened.map_err(|why| damaged(data, why))?;

        let record = engine.get(&Key::new(Keyspace::Meta, SEQUENCE_KEY));
        let record = record.map_err(|why| damaged(data, why))?;
        let sequence = record.map_or(Some(0), |record| number_after(&[1], &record));
        let sequence =
            sequence.ok_or_else(|| damaged(data, "the number of its newest command is unreadable"))?;

        let promised = read_mark(data)?;
        let missing = (sequence < promised)
            .then(|| format!("command {promised} was durable, but the newest one is {sequence}"));
        Ok(Self {
            engine,
            sequence,
            loss: damage.or(missing),
        })
    }
}

pub(crate) fn damaged(data: &Path, why: impl ToString) -> BackupError {
    BackupError::Open(OpenError::Damaged {
        path: data.join("store"),
        why: why.to_string(),
    })
}

/// A text that changes with every write to the store, because each goes to a journal.
pub(crate) fn fingerprint(data: &Path) -> Result<String, BackupError> {
    let mut text = String::new();
    for (number, path) in journals(&data.join("store"))? {
        let file = fs::metadata(&path).map_err(io_error(&path))?;
        text += &format!("{number} {} {}.{}\n", file.len(), file.mtime(), file.mtime_nsec());
    }
    Ok(text)
}

/// Copies a directory of the engine without the journals. Immutable files become hard links where possible.
fn link_files(from: &Path, to: &Path) -> Result<(), BackupError> {
    create_dir(to)?;
    let is_immutable = from.ends_with("tables") || from.ends_with("blobs");

    for path in entries(from)? {
        let twin = to.join(path.file_name().unwrap_or_default());
        if path.is_dir() {
            link_files(&path, &twin)?;
        } else if journal_number(&path).is_none() {
            // Some file systems have no hard links, and salvage may write to another one.
            let is_linked = is_immutable && fs::hard_link(&path, &twin).is_ok();
            if !is_linked {
                fs::copy(&path, &twin).map_err(io_error(&path))?;
            }
        }
    }
    Ok(())
}

/// Copies the intact batches of the journals. Returns the damage, if more is wrong than an unfinished write at the end.
fn copy_journals(from: &Path, to: &Path, after_damage: AfterDamage) -> Result<Option<String>, BackupError> {
    let journals = journals(from)?;
    if journals.is_empty() {
        return Ok(Some("its journals (store/*.jnl) are missing".to_owned()));
    }

    let mut first_tear = None;
    let mut is_damaged = false;
    for (number, path) in journals {
        let file = fs::read(&path).map_err(io_error(&path))?;
        let journal = Journal::parse(&file);
        // The engine syncs a journal before it writes to the next one.
        is_damaged |= journal.is_damaged || (first_tear.is_some() && !journal.is_empty());

        let kept = match after_damage {
            AfterDamage::Continue => [journal.intact, &journal.later.concat()].concat(),
            AfterDamage::Stop if first_tear.is_none() => journal.intact.to_vec(),
            AfterDamage::Stop => Vec::new(),
        };
        let twin = to.join(format!("{number}.jnl"));
        fs::write(&twin, kept).map_err(io_error(&twin))?;

        if journal.is_torn && first_tear.is_none() {
            let intact = journal.intact.len();
            first_tear = Some(format!("{} is damaged after byte {intact}", path.display()));
        }
    }
    Ok(first_tear.filter(|_| is_damaged))
}

/// The journals with their numbers, the oldest first.
fn journals(store: &Path) -> Result<Vec<(u64, PathBuf)>, BackupError> {
    let paths = entries(store)?.into_iter();
    let mut journals: Vec<_> = paths
        .filter_map(|path| Some((journal_number(&path)?, path)))
        .collect();
    journals.sort_unstable();
    Ok(journals)
}

fn journal_number(path: &Path) -> Option<u64> {
    path.file_name()?.to_str()?.strip_suffix(".jnl")?.parse().ok()
}

/// Reads the sequence number of the newest command known to be durable from the file `mark`. The file has two slots for that number,
/// because a crash may tear one of them.
fn read_mark(data: &Path) -> Result<u64, BackupError> {
    let path = data.join("mark");
    let file = match fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(0),
        file => file.map_err(io_error(&path))?,
    };
    let slots = [0..20, 4096..4116].into_iter();
    let numbers = slots.filter_map(|slot| number_after(b"angmark1", file.get(slot)?));
    Ok(numbers.max().unwrap_or(0))
}

/// Reads the eight-byte number that follows the marker `head`, if the checksum of both is right.
fn number_after(head: &[u8], bytes: &[u8]) -> Option<u64> {
    let number = without_checksum(bytes)?.strip_prefix(head)?;
    Some(u64::from_be_bytes(number.try_into().ok()?))
}
