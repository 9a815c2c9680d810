//! Frees memtables soon after their flush.
//!
//! Each flush or compaction makes a new version of an LSM tree. fjall keeps the old versions for snapshots, and an old version
//! holds the memtable that was flushed. fjall drops old versions only when it seals the next memtable. So a busy server would hold
//! flushed memtables beside the active ones, and a server that becomes idle would hold them until much more mail arrives.
//!
//! Dropping a version that a snapshot needs would make that snapshot's next read panic. fjall updates its own record of the
//! oldest snapshot too seldom for this purpose, so this module counts the open snapshots.

use std::sync::Arc;

use fjall::{AbstractTree as _, Database, SeqNo};
use parking_lot::Mutex;

use super::Keyspaces;

/// The number of open snapshots of a database. Every snapshot must be taken with [`Self::open`].
#[derive(Clone, Default)]
pub(super) struct OpenSnapshots(Arc<Mutex<usize>>);

/// A snapshot of fjall that counts as open until it is dropped.
pub(super) struct CountedSnapshot {
    snapshot: fjall::Snapshot,
    count: OpenSnapshots,
}

impl OpenSnapshots {
    pub(super) fn open(&self, database: &Database) -> CountedSnapshot {
        // Count the snapshot before it gets its sequence number, so that `seqno_if_none_is_open` cannot miss an older snapshot.
        *self.0.lock() += 1;

        CountedSnapshot {
            snapshot: database.snapshot(),
            count: self.clone(),
        }
    }

    /// Drops the old versions of all keyspaces, unless a snapshot is open. That frees flushed memtables, and deletes the files
    /// that compactions have replaced.
    pub(super) fn drop_old_versions(&self, database: &Database, keyspaces: &Keyspaces) {
        for keyspace in keyspaces.0.iter() {
            if keyspace.tree.version_free_list_len() == 0 {
                continue;
            }
            let Some(seqno) = self.seqno_if_none_is_open(database) else {
                return;
            };

            let mut versions = keyspace.tree.get_version_history_lock();
            if let Err(error) = versions.maintenance(keyspace.path(), seqno) {
                // The old version stays, which costs only memory and disk space. The next call tries again.
                tracing::debug!(%error, "cannot delete the file of an old version of a keyspace");
            }
        }
    }

    /// The lowest sequence number that a future snapshot can have; `None` if a snapshot is open.
    fn seqno_if_none_is_open(&self, database: &Database) -> Option<SeqNo> {
        let count = self.0.lock();
        (*count == 0).then(|| database.visible_seqno())
    }
}

impl CountedSnapshot {
    pub(super) fn seqno(&self) -> SeqNo {
        self.snapshot.seqno()
    }
}

impl Drop for CountedSnapshot {
    fn drop(&mut self) {
        *self.count.0.lock() -= 1;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Weak;

    use bytes::Bytes;
    use lsm_tree::Memtable;

    use super::*;
    use crate::{
        engine::{Engine as _, Group, fjall::FjallEngine},
        key::{Key, Keyspace},
    };

    fn key() -> Key {
        Key::new(Keyspace::Mailbox, *b"key")
    }

    fn write(engine: &FjallEngine, value: &'static str) {
        let writes = vec![(key(), Some(Bytes::from(value)))];
        engine.write(Group::new(writes, false)).unwrap();
    }

    /// Flushes the active memtable, and returns a reference that shows whether the memtable is still in memory.
    fn flush(engine: &FjallEngine) -> Weak<Memtable> {
        let memtable = Arc::downgrade(&engine.keyspaces.of(Keyspace::Mailbox).tree.active_memtable());
        engine.flush_keyspace(Keyspace::Mailbox).unwrap();

        // fjall's worker holds the memtable itself until it releases the flush lock.
        drop(engine.keyspaces.of(Keyspace::Mailbox).tree.get_flush_lock());
        memtable
    }

    #[test]
    fn the_next_write_frees_a_flushed_memtable() {
        let dir = tempfile::tempdir().unwrap();
        let engine = FjallEngine::open(dir.path(), 1 << 20).unwrap();
        write(&engine, "old");
        let flushed = flush(&engine);
        assert_ne!(flushed.strong_count(), 0, "fjall frees flushed memtables itself");

        write(&engine, "new");
        assert_eq!(flushed.strong_count(), 0);
    }

    #[test]
    fn a_flushed_memtable_stays_while_a_snapshot_needs_it() {
        let dir = tempfile::tempdir().unwrap();
        let engine = FjallEngine::open(dir.path(), 1 << 20).unwrap();
        write(&engine, "old");
        let snapshot = engine.snapshot();
        write(&engine, "new");
        let flushed = flush(&engine);

        engine.drop_old_versions();
        assert_eq!(snapshot.get(&key()).unwrap().unwrap(), "old");

        drop(snapshot);
        engine.drop_old_versions();
        assert_eq!(flushed.strong_count(), 0);
        assert_eq!(engine.snapshot().get(&key()).unwrap().unwrap(), "new");
    }
}
