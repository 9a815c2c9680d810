//! Reads from fjall. They go directly to the LSM trees of fjall's keyspaces, which hold neither the database's lock nor its
//! journal. So reads keep working, and snapshots stay valid, while the database is closed and opened again.

use std::{
    any::Any,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use lsm_tree::{AbstractTree as _, AnyTree, Guard as _, SeqNo, ValueType};

use super::{values, versions::CountedSnapshot};
use crate::{
    engine::{Row, Scan, Snapshot, SpaceUse, StoreError},
    key::{Key, KeyRange, Keyspace, blob::CHUNKS},
    prefetch::FileRange,
};

/// The LSM trees of all keyspaces, from one opening of the database.
pub(super) struct Trees {
    /// One tree for each keyspace, in the order of [`Keyspace::ALL`].
    all: Vec<AnyTree>,
    /// Set when the database has been closed and reopened, as after a full disk. Holds references that keep the reopened database
    /// from deleting files which readers of these old LSM trees still need.
    successor: OnceLock<Box<dyn Any + Send + Sync>>,
}

struct TreesSnapshot {
    trees: Arc<Trees>,
    /// fjall's snapshot. `None` if the database was closed when the snapshot was taken, because a closed database does not
    /// change.
    moment: Option<CountedSnapshot>,
}

impl Trees {
    pub(super) fn new(all: Vec<AnyTree>) -> Arc<Self> {
        Arc::new(Self {
            all,
            successor: OnceLock::new(),
        })
    }

    /// Returns a new handle to the same LSM trees with its own reference count, so that the readers that began before this call
    /// can be counted apart from later readers.
    pub(super) fn clone_for_new_readers(&self) -> Arc<Self> {
        Self::new(self.all.clone())
    }

    pub(super) fn get(&self, key: &Key, seqno: SeqNo) -> Result<Option<Bytes>, StoreError> {
        let tree = self.of(key.space);
        if CHUNKS.has(key)
            && let Some(entry) = tree
                .get_internal_entry(&key.bytes, seqno)
                .map_err(unreadable_error)?
        {
            if entry.key.value_type == ValueType::Value {
                return Ok(Some(entry.value.into()));
            }
            if let Some(value) = values::read_large(tree, &entry) {
                return Ok(Some(value));
            }
        }

        let value = tree.get(&key.bytes, seqno).map_err(unreadable_error)?;
        Ok(value.map(Bytes::from))
    }

    pub(super) fn snapshot(self: &Arc<Self>, moment: Option<CountedSnapshot>) -> Box<dyn Snapshot> {
        let trees = Arc::clone(self);
        Box::new(TreesSnapshot { trees, moment })
    }

    pub(super) fn space_use(&self) -> Vec<SpaceUse> {
        let space_use = |space| SpaceUse {
            space,
            octets: self.of(space).disk_space(),
            garbage: self.of(space).stale_blob_bytes(),
        };
        Keyspace::ALL.map(space_use).into()
    }

    /// An estimate of the bytes that a flush of all memtables would write.
    pub(super) fn unflushed_bytes(&self) -> u64 {
        self.all.iter().map(AnyTree::version_memtable_size_sum).sum()
    }

    /// The sequence number of the newest batch that is still only in a memtable and the journal, and not yet in a table.
    pub(super) fn newest_unflushed_seqno(&self) -> Option<SeqNo> {
        self.all
            .iter()
            .filter_map(AnyTree::get_highest_memtable_seqno)
            .max()
    }

    /// Deletes the files that compactions have replaced. The caller must ensure that no snapshot from when the database was
    /// open is left.
    pub(super) fn delete_replaced_files(&self) -> lsm_tree::Result<()> {
        for tree in &self.all {
            let folder = &tree.tree_config().path;
            tree.get_version_history_lock().maintenance(folder, SeqNo::MAX)?;
        }
        Ok(())
    }

    /// Protects the readers of these old LSM trees after the database was reopened with the trees `next`. As long as such readers
    /// exist, the reopened database deletes none of the files that it was opened with, and the readers count as readers of `next`
    /// too.
    pub(super) fn keep_files_of(&self, next: &Arc<Self>) {
        let first_version = |tree: &AnyTree| tree.get_version_history_lock().get_version_for_snapshot(0);
        let versions: Vec<_> = next.all.iter().map(first_version).collect();
        self.successor
            .get_or_init(|| Box::new((versions, Arc::clone(next))));
    }

    #[expect(clippy::indexing_slicing, reason = "there is one for each variant")]
    fn of(&self, space: Keyspace) -> &AnyTree {
        &self.all[space as usize]
    }
}

impl TreesSnapshot {
    fn seqno(&self) -> SeqNo {
        self.moment.as_ref().map_or(SeqNo::MAX, CountedSnapshot::seqno)
    }

    fn range(&self, range: &KeyRange) -> Box<dyn DoubleEndedIterator<Item = lsm_tree::IterGuardImpl> + Send> {
        let tree = self.trees.of(range.space);
        tree.range::<&[u8], _>(range.bounds(), self.seqno(), None)
    }
}

impl Snapshot for TreesSnapshot {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.trees.get(key, self.seqno())
    }

    fn has(&self, key: &Key) -> Result<bool, StoreError> {
        let tree = self.trees.of(key.space);
        tree.contains_key(&key.bytes, self.seqno())
            .map_err(unreadable_error)
    }

    fn rows(&self, range: &KeyRange) -> Scan<'_, Row> {
        Box::new(self.range(range).map(|row| {
            let (key, value) = row.into_inner().map_err(unreadable_error)?;
            Ok((key.into(), value.into()))
        }))
    }

    fn keys(&self, range: &KeyRange) -> Scan<'_, Bytes> {
        let rows = self.range(range);
        Box::new(rows.map(|row| row.key().map(Bytes::from).map_err(unreadable_error)))
    }

    fn locate(&self, key: &Key) -> Option<FileRange> {
        let tree = self.trees.of(key.space);
        let entry = tree.get_internal_entry(&key.bytes, self.seqno()).ok()??;
        values::locate(tree, &entry)
    }
}

fn unreadable_error(error: lsm_tree::Error) -> StoreError {
    StoreError::Unreadable(fjall::Error::from(error).to_string())
}
