//! The files of the index: `search/<tenant>.<account>/<block>` in the data directory. They are not synced, and any of them may
//! be deleted at any time.

use std::{
    collections::BTreeSet,
    fs::{self, DirBuilder, File},
    io::{self, ErrorKind},
    ops::Range,
    os::unix::fs::{DirBuilderExt, FileExt},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use message::TenantId;
use search::{Block, BlockMatches, TextKey, block::StoredBlock};
use store::{read::directory::account_state, space::Space, store::Store};

use crate::{
    Owner,
    opened::OpenedParts,
    sealed::{FileId, SealedBlock},
};

/// The name of a block while it is written.
pub(crate) const UNFINISHED: &str = "new";
/// The name of the sorted list of an account's emails.
const EMAILS: &str = "emails";

#[derive(Clone)]
pub(crate) struct IndexFiles {
    root: Arc<Path>,
    /// The store, which has the encryption key if the blocks are encrypted.
    pub(crate) store: Store,
    pub(crate) opened: Arc<OpenedParts>,
    has_reported: Arc<AtomicBool>,
}

impl IndexFiles {
    pub(crate) fn new(store: &Store, data: &Path) -> Self {
        Self {
            root: data.join("search").into(),
            store: store.clone(),
            opened: Arc::default(),
            has_reported: Arc::default(),
        }
    }

    /// Logs a failure, but only the first since [`Self::report_again`]: each search tries again, and would fill the log.
    pub(crate) fn report(&self, result: io::Result<()>) {
        if let Err(why) = result
            && !self.has_reported.swap(true, Ordering::Relaxed)
        {
            let directory = self.root.display();
            tracing::warn!(target: "angarium::store", %why, %directory, "cannot update the search index");
        }
    }

    pub(crate) fn report_again(&self) {
        self.has_reported.store(false, Ordering::Relaxed);
    }

    /// The accounts that have an index.
    pub(crate) fn owners(&self) -> io::Result<BTreeSet<Owner>> {
        list(&self.root, |name| {
            let (tenant, account) = name.split_once('.')?;
            Some((TenantId::new(tenant.parse().ok()?), account.parse().ok()?))
        })
    }

    pub(crate) fn blocks(&self, owner: Owner) -> io::Result<BTreeSet<u32>> {
        list(&self.directory(owner), |name| name.parse().ok())
    }

    /// Reads a block of an index. `None` if the block is missing or damaged. A damaged block is deleted, so that the next update builds
    /// it again.
    pub(crate) fn read<T>(
        &self,
        owner: Owner,
        block: u32,
        read: impl FnOnce(StoredBlock<'_>) -> Option<T>,
    ) -> Option<T> {
        self.read_with(owner, block, None, read)
    }

    pub(crate) fn search(&self, owner: Owner, block: u32, keys: &[TextKey]) -> Option<BlockMatches> {
        self.read_with(owner, block, Some(&self.opened), |block| block.search(keys))
    }

    fn read_with<T>(
        &self,
        owner: Owner,
        block: u32,
        opened: Option<&OpenedParts>,
        read: impl FnOnce(StoredBlock<'_>) -> Option<T>,
    ) -> Option<T> {
        let sealed = self.sealed(owner, block).ok()?;
        let path = self.directory(owner).join(block.to_string());
        let file = File::open(&path).ok()?;
        let length = file.metadata().ok()?.len();
        let stored = |range: Range<usize>| {
            let mut octets = (range.end as u64 <= length).then(|| vec![0; range.len()])?;
            file.read_exact_at(&mut octets, range.start as u64).ok()?;
            Some(octets)
        };

        let result = match sealed {
            None => StoredBlock::open(stored).and_then(read),
            Some(sealed) => {
                let end = (length as usize).saturating_sub(size_of::<FileId>());
                let id = stored(end..length as usize).and_then(|id| id.try_into().ok());
                let clear = |range: Range<usize>| {
                    let open = || sealed.read(range.clone(), end, stored);
                    match opened {
                        Some(opened) => opened.get_or_open(owner, (id?, range.clone()), open),
                        None => open(),
                    }
                };
                StoredBlock::open(clear).and_then(read)
            }
        };
        if result.is_none() {
            tracing::info!(target: "angarium::store", file = %path.display(), "deleting a damaged or outdated block of the search index");
            self.report(self.remove(owner, block));
        }
        result
    }

    pub(crate) fn write(&self, owner: Owner, number: u32, block: &Block) -> io::Result<()> {
        let directory = self.create_directory(owner)?;
        let unfinished = directory.join(UNFINISHED);

        let clear = block.encode();
        if let Some(sealed) = self.sealed(owner, number)? {
            fs::write(&unfinished, sealed.seal(&clear))?;
        } else {
            fs::write(&unfinished, clear)?;
            // Encryption may have been turned on meanwhile, and the clear blocks deleted.
            if self.sealed(owner, number)?.is_some() {
                return self.remove(owner, UNFINISHED);
            }
        }
        fs::rename(unfinished, directory.join(number.to_string()))
    }

    pub(crate) fn read_emails(&self, owner: Owner) -> Option<Vec<u8>> {
        fs::read(self.directory(owner).join(EMAILS)).ok()
    }

    pub(crate) fn write_emails(&self, owner: Owner, content: &[u8]) -> io::Result<()> {
        // The account may have been erased while the request waited.
        let account = account_state(&self.store.snapshot(), owner.0, owner.1).map_err(io::Error::other)?;
        if account.is_none() || self.store.space(content.len() as u64) == Space::Low {
            return Ok(());
        }

        let directory = self.create_directory(owner)?;
        fs::write(directory.join(UNFINISHED), content)?;
        fs::rename(directory.join(UNFINISHED), directory.join(EMAILS))
    }

    fn sealed(&self, owner: Owner, number: u32) -> io::Result<Option<SealedBlock<'_>>> {
        let sealer = self.store.sealer().map_err(io::Error::other)?;
        Ok(sealer.map(|sealer| SealedBlock {
            sealer,
            owner,
            number,
        }))
    }

    pub(crate) fn remove(&self, owner: Owner, block: impl ToString) -> io::Result<()> {
        unless_missing(fs::remove_file(self.directory(owner).join(block.to_string())))
    }

    /// Deletes the blocks of an account's index, but keeps the list of emails, which each node has for its own sessions.
    pub(crate) fn remove_blocks(&self, owner: Owner) -> io::Result<()> {
        if !self.directory(owner).join(EMAILS).exists() {
            return self.remove_all(owner);
        }
        for block in self.blocks(owner)? {
            self.remove(owner, block)?;
        }
        self.remove(owner, UNFINISHED)
    }

    pub(crate) fn remove_all(&self, owner: Owner) -> io::Result<()> {
        self.opened.clear();
        unless_missing(fs::remove_dir_all(self.directory(owner)))
    }

    pub(crate) fn remove_tenant(&self, tenant: TenantId) -> io::Result<()> {
        let mut owners = self.owners()?.into_iter().filter(|owner| owner.0 == tenant);
        owners.try_for_each(|owner| self.remove_all(owner))
    }

    /// Makes the directory of an account's index, from when on each round updates that index.
    pub(crate) fn create_directory(&self, owner: Owner) -> io::Result<PathBuf> {
        let directory = self.directory(owner);
        DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
        Ok(directory)
    }

    pub(crate) fn directory(&self, (tenant, account): Owner) -> PathBuf {
        self.root.join(format!("{tenant}.{account}"))
    }
}

fn list<T: Ord>(directory: &Path, parse: impl Fn(&str) -> Option<T>) -> io::Result<BTreeSet<T>> {
    unless_missing(fs::read_dir(directory).and_then(|entries| {
        let parsed = entries.map(|entry| Ok(entry?.file_name().to_str().and_then(&parse)));
        parsed.filter_map(Result::transpose).collect()
    }))
}

fn unless_missing<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(T::default()),
        result => result,
    }
}
