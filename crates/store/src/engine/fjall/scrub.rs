//! Erases all replaced and deleted values from fjall's journals, tables and value files.

use std::{collections::HashSet, fs, sync::Arc, thread, time::Duration};

use bytes::Bytes;
use fjall::AbstractTree as _;

use super::{
    FjallEngine, compaction_error, journal, memtable_octets, no_room_error, relocate::MAX_COPIED_OCTETS,
    unused_key,
};
use crate::{
    engine::{Engine, Group, StoreError},
    key::Keyspace,
};

/// The most dummy values that are written to fill the current journal, which forces fjall to begin a new one. Together they are
/// larger than a journal.
const MAX_FILLER_VALUES: usize = 80;
/// The longest pause between two checks whether old snapshots are gone. The snapshot of a backup can last for hours.
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// A function that returns the open database. It is called anew at each step of erasing old values, because a full disk may close
/// and reopen the database in between.
type OpenDatabaseGetter<'c> = &'c dyn Fn() -> Result<Arc<FjallEngine>, StoreError>;

/// Rewrites the store's files in three steps: forces a new journal, compacts the tables of each keyspace, and replaces the
/// value files that hold garbage. Between the steps it waits for older snapshots, which keep old values alive.
pub(super) fn erase_old_values(
    writer: &dyn Engine,
    engine: OpenDatabaseGetter<'_>,
    room: &dyn Fn() -> u64,
) -> Result<(), StoreError> {
    let dir = engine()?.dir.clone();
    let old_journal = journal::newest_journal_path(&dir).map_err(scrub_error)?;

    // fjall begins a new journal only at a flush that finds the old journal full, so fill it with dummy values.
    let filler = Bytes::from(vec![0xff; memtable_octets(Keyspace::Meta) as usize]);
    for _ in 0..MAX_FILLER_VALUES {
        if journal::newest_journal_path(&dir).map_err(scrub_error)? != old_journal {
            break;
        }
        writer.write(Group::new(vec![(unused_key(), Some(filler.clone()))], false))?;
        engine()?.flush_keyspace(Keyspace::Meta)?;
    }
    wait_for_old_snapshots(engine)?;

    for space in Keyspace::ALL {
        engine()?.compact(space, room())?;
        let mut files = engine()?.files_with_garbage(space);
        while !files.is_empty() {
            wait_for_old_snapshots(engine)?;
            engine()?.replace_files(space, &mut files, room())?;
        }
        wait_for_old_snapshots(engine)?;
    }

    if old_journal.exists() {
        return Err(scrub_error("an old journal is still in use"));
    }
    Ok(())
}

/// Waits until no snapshot from before this call is left, and deletes the files that only those snapshots needed.
fn wait_for_old_snapshots(engine: OpenDatabaseGetter<'_>) -> Result<(), StoreError> {
    let now = engine()?.database.seqno();
    let mut pause = Duration::from_millis(1);
    loop {
        let is_outlasted = engine()?
            .database
            .supervisor
            .snapshot_tracker
            .get_seqno_safe_to_gc()
            >= now;
        engine()?.flush()?;
        if is_outlasted {
            return Ok(());
        }
        thread::sleep(pause);
        pause = MAX_PAUSE.min(pause * 2);
    }
}

impl FjallEngine {
    fn files_with_garbage(&self, space: Keyspace) -> HashSet<u64> {
        let version = self.keyspaces.of(space).tree.current_version();
        version
            .gc_stats()
            .keys()
            .copied()
            .filter(|id| version.blob_files.contains_key(*id))
            .collect()
    }

    /// Copies the live values out of as many of `files` as there is room for, and removes the replaced files from the set.
    fn replace_files(&self, space: Keyspace, files: &mut HashSet<u64>, room: u64) -> Result<(), StoreError> {
        let keyspace = self.keyspaces.of(space);
        let chosen = self.files_that_fit(space, files, room)?;
        if let Some((_, relocation)) = self.relocations.iter().find(|(own, _)| *own == space) {
            relocation.begin_emptying(&keyspace.tree, chosen.clone());
            let compacted = keyspace.major_compact().map_err(compaction_error);
            relocation.end_emptying(chosen, compacted.is_ok());
            compacted?;
        }

        // fjall deletes an emptied value file only in the next compaction, so compact once more.
        keyspace.major_compact().map_err(compaction_error)?;
        let version = keyspace.tree.current_version();
        let before = files.len();
        files.retain(|id| version.blob_files.contains_key(*id));
        if files.len() == before {
            return Err(scrub_error("an old file of values is still in use"));
        }
        Ok(())
    }

    fn files_that_fit(
        &self,
        space: Keyspace,
        files: &HashSet<u64>,
        room: u64,
    ) -> Result<HashSet<u64>, StoreError> {
        // `replace_files` compacts twice, so each compaction may use only half of the free space in `room`.
        let room = self.keyspaces.room_beside_tables(space, room / 2)?;
        let version = self.keyspaces.of(space).tree.current_version();

        let mut left = room.min(MAX_COPIED_OCTETS);
        let mut chosen = HashSet::new();
        for &id in files {
            let Some(file) = version.blob_files.get(id) else {
                continue;
            };
            let bytes = fs::metadata(file.path()).map_err(scrub_error)?.len();
            match left.checked_sub(bytes) {
                Some(rest) => left = rest,
                None if chosen.is_empty() => return Err(no_room_error(space, bytes, room)),
                None => break,
            }
            chosen.insert(id);
        }
        Ok(chosen)
    }
}

fn scrub_error(reason: impl std::fmt::Display) -> StoreError {
    StoreError::Uncompacted(reason.to_string())
}
