//! Copies the live values out of value files that hold much garbage, so that the next compaction can delete the files.
//!
//! fjall can do this itself, but then any compaction copies the live part of all such files before it deletes the first file.
//! With less free space than that, the process ends, and the next start runs the same compaction again. So fjall's own copying is
//! turned off ([`VALUE_FILE_STALENESS_THRESHOLD`](super::VALUE_FILE_STALENESS_THRESHOLD)), and a compaction filter copies only as
//! much as there is space for.

use std::{collections::HashSet, fs};

use fjall::{
    AbstractTree as _, AnyTree, SeqNo,
    compaction::filter::{CompactionFilter, CompactionFilterResult, Context, Factory, ItemAccessor, Verdict},
};
use parking_lot::Mutex;

use lsm_tree::blob_tree::FragmentationMap;

use super::{files, no_room_error};
use crate::{engine::StoreError, key::Keyspace};

/// A value file (which stores large values) is rewritten when at least 1/`MIN_GARBAGE_DIVISOR` of its bytes belongs to deleted
/// values.
const MIN_GARBAGE_DIVISOR: u64 = 4;

/// The most bytes that one compaction copies. That takes some seconds, during which flushes wait. A value file has at most 64
/// MiB.
pub(super) const MAX_COPIED_OCTETS: u64 = 256 << 20;

/// Tracks which value files the next compaction of a keyspace empties.
#[derive(Default)]
pub(super) struct Relocation {
    next: Mutex<Option<ValueFilesToEmpty>>,
    /// The numbers of the value files whose live values were copied out already, but which still exist because a snapshot needs
    /// them.
    emptied: Mutex<HashSet<u64>>,
}

/// fjall requires compaction filters to be unwind safe. No code that can panic runs under the locks of a `Relocation`.
impl std::panic::RefUnwindSafe for Relocation {}

/// The value files (fjall's files of large values) whose live values one compaction copies elsewhere, and the LSM tree that the
/// files belong to.
struct ValueFilesToEmpty {
    tree: AnyTree,
    files: HashSet<u64>,
}

impl Relocation {
    /// Chooses the value files to empty, beginning with the files that have the least live data. Together they have at most
    /// `room` bytes of live values.
    pub(super) fn choose_files_to_empty(
        &self,
        space: Keyspace,
        tree: &AnyTree,
        room: u64,
    ) -> Result<HashSet<u64>, StoreError> {
        let version = tree.current_version();
        let mut emptied = self.emptied.lock();
        emptied.retain(|&id| version.blob_files.contains_key(id));

        let mut files = Vec::new();
        for (&id, &garbage) in version.gc_stats().iter() {
            let Some(file) = version.blob_files.get(id).filter(|_| !emptied.contains(&id)) else {
                continue;
            };
            let mut garbage_of_one = FragmentationMap::default();
            garbage_of_one.insert(id, garbage);
            let metadata =
                fs::metadata(file.path()).map_err(|error| StoreError::Uncompacted(error.to_string()))?;
            let octets = metadata.len();
            let garbage = garbage_of_one.stale_bytes();
            if garbage >= octets / MIN_GARBAGE_DIVISOR {
                files.push((octets.saturating_sub(garbage), id));
            }
        }

        files.sort_unstable();
        let mut left = room.min(MAX_COPIED_OCTETS);
        let mut chosen = HashSet::new();
        for &(live, id) in &files {
            match left.checked_sub(live) {
                Some(rest) => left = rest,
                None if chosen.is_empty() => return Err(no_room_error(space, live, room)),
                None => break,
            }
            chosen.insert(id);
        }
        Ok(chosen)
    }

    /// Makes the next compaction copy all live values out of these value files (fjall's files of large values), so that the files
    /// can be deleted.
    pub(super) fn begin_emptying(&self, tree: &AnyTree, files: HashSet<u64>) {
        let tree = tree.clone();
        *self.next.lock() = Some(ValueFilesToEmpty { tree, files });
    }

    /// Ends the emptying of value files that [`Self::begin_emptying`] prepared; call this after the compaction. If the compaction
    /// succeeded, these files are not chosen again.
    pub(super) fn end_emptying(&self, files: HashSet<u64>, is_done: bool) {
        *self.next.lock() = None;
        if is_done {
            self.emptied.lock().extend(files);
        }
    }
}

impl Factory for Relocation {
    fn name(&self) -> &str {
        "relocation"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(ValueCopyFilter(self.next.lock().take()))
    }
}

/// The compaction filter that moves live values out of the value files which are to be deleted, by writing those values again.
/// With `None`, the filter keeps every item unchanged.
struct ValueCopyFilter(Option<ValueFilesToEmpty>);

impl CompactionFilter for ValueCopyFilter {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> CompactionFilterResult {
        let Some(emptying) = self.0.as_ref().filter(|_| item.is_indirection()) else {
            return Ok(Verdict::Keep);
        };
        // Returning an error would end the compaction, and the process too if fjall started the compaction itself. So a value
        // that cannot be read stays in its file, where `check store` finds it.
        Ok(match emptying.read_value_to_copy(&item) {
            Ok(Some(value)) => Verdict::ReplaceValue(value),
            Ok(None) => Verdict::Keep,
            Err(error) => {
                tracing::error!(%error, key = ?item.key(), "a value cannot be read and is not copied");
                Verdict::Keep
            }
        })
    }
}

impl ValueFilesToEmpty {
    /// Reads the value of an item, if that value lies in one of the files that are being emptied.
    fn read_value_to_copy(
        &self,
        item: &ItemAccessor<'_>,
    ) -> Result<Option<fjall::UserValue>, fjall::LsmError> {
        // The item does not say which file holds its value, so look up its pointer in the tree.
        let entry = self.tree.get_internal_entry(item.key(), SeqNo::MAX)?;
        let file = entry.and_then(|entry| files::decode_pointer(&entry.value).ok());
        file.filter(|(_, file, ..)| self.files.contains(file))
            .map(|_| item.value())
            .transpose()
    }
}
