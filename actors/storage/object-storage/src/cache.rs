//! The cache on disk for chunks that were read from the bucket.
//!
//! Chunks are appended to the newer of two files. When that is full, the older one is dropped. The files have no names and
//! their index is in memory, so nothing has to be synced, recovered or cleaned up after a crash.

use std::{
    collections::{HashMap, VecDeque},
    fs::{self, File},
    io,
    os::unix::fs::{FileExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use message::id::Id;
use parking_lot::{Mutex, MutexGuard};
use store::blob::is_intact_chunk;
use tokio::time::Instant;

/// How long a file is kept, and with it the copies of mail that has been deleted.
const MAX_AGE: Duration = Duration::from_hours(24);
/// The minimum number of bytes that a chunk counts for, which bounds the size of the index.
const MIN_OCTETS: u64 = 4096;

/// Identifies a cached chunk: the id of its object's upload, and the chunk's number.
type ChunkId = (Id, u32);

/// The cache on disk for chunks from the bucket. All methods block.
pub(crate) struct ChunkCache {
    path: PathBuf,
    file_octets: u64,
    has_space: AtomicBool,
    /// The cache's two files, the newer one first.
    files: Mutex<VecDeque<CacheFile>>,
}

struct CacheFile {
    file: Arc<File>,
    created: Instant,
    octets: u64,
    /// The offset and the length of each chunk in the file.
    index: HashMap<ChunkId, (u64, usize)>,
}

impl ChunkCache {
    pub(crate) fn new(dir: &Path, octets: u64) -> Self {
        Self {
            path: dir.join("bucket-cache"),
            file_octets: octets / 2,
            has_space: AtomicBool::new(false),
            files: Mutex::default(),
        }
    }

    /// The stored form of a chunk, if it is there and undamaged.
    pub(crate) fn get(&self, id: ChunkId) -> Option<Bytes> {
        let find = |cached: &CacheFile| Some((*cached.index.get(&id)?, Arc::clone(&cached.file)));
        let ((offset, length), file) = self.files().iter().find_map(find)?;
        let mut stored = vec![0; length];
        file.read_exact_at(&mut stored, offset).ok()?;
        is_intact_chunk(&stored).then(|| stored.into())
    }

    pub(crate) fn has(&self, id: ChunkId) -> bool {
        self.files().iter().any(|cached| cached.index.contains_key(&id))
    }

    /// Whether the disk had space at the last [`Self::trim`].
    pub(crate) fn may_grow(&self) -> bool {
        self.has_space.load(Relaxed)
    }

    /// Adds a chunk in its stored form.
    pub(crate) fn put(&self, id: ChunkId, stored: &[u8]) -> io::Result<()> {
        let (octets, mut files) = (MIN_OCTETS.max(stored.len() as u64), self.files());
        if files
            .front()
            .is_none_or(|newer| newer.octets + octets > self.file_octets)
        {
            files.truncate(1);
            files.push_front(self.create()?);
        }
        if let Some(newer) = files.front_mut() {
            newer.file.write_all_at(stored, newer.octets)?;
            newer.index.insert(id, (newer.octets, stored.len()));
            newer.octets += octets;
        }
        Ok(())
    }

    /// Drops the files that are too old, or all if the disk has no space for new mail.
    pub(crate) fn trim(&self, has_space: bool) {
        self.has_space.store(has_space, Relaxed);
        self.files()
            .retain(|cached| has_space && cached.created.elapsed() < MAX_AGE);
    }

    pub(crate) fn octets(&self) -> u64 {
        self.files().iter().map(|cached| cached.octets).sum()
    }

    fn create(&self) -> io::Result<CacheFile> {
        let file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&self.path)?;
        fs::remove_file(&self.path)?;
        Ok(CacheFile {
            file: Arc::new(file),
            created: Instant::now(),
            octets: 0,
            index: HashMap::new(),
        })
    }

    fn files(&self) -> MutexGuard<'_, VecDeque<CacheFile>> {
        self.files.lock()
    }
}

#[cfg(test)]
mod tests {
    use store::{command::DEFAULT_TENANT, store::Store};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn it_is_bounded_in_size_and_time_and_notices_damage() {
        let (dir, id) = (tempfile::tempdir().unwrap(), Id::from_bytes([1; 16]));
        let mut writer = Store::memory().unwrap().blob_writer(DEFAULT_TENANT, id.into());
        writer.push(b"text").await.unwrap();
        let stored = writer.seal().last_chunk;
        let cache = ChunkCache::new(dir.path(), 4 * MIN_OCTETS);
        let cached = || {
            Vec::from_iter(
                (0..8).filter(|number| cache.get((id, *number)).is_some_and(|found| found == stored)),
            )
        };
        (0..8).for_each(|number| cache.put((id, number), &stored).unwrap());
        assert_eq!((cached(), cache.octets()), (vec![4, 5, 6, 7], 4 * MIN_OCTETS));

        cache.files()[0].file.write_all_at(b"?", 11).unwrap();
        assert_eq!(cache.get((id, 6)), None);
        tokio::time::advance(MAX_AGE).await;
        cache.put((id, 6), &stored).unwrap();
        cache.trim(true);
        assert_eq!(cached(), [6]);
        cache.trim(false);
        assert_eq!((cache.octets(), dir.path().read_dir().unwrap().count()), (0, 0));
    }
}
