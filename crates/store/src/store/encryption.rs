//! The methods of [`Store`] for its master key, its key file, and the erasure of old plain-text data.

use std::ops::ControlFlow;

use super::Store;
use crate::{
    blob::{EncryptionError, MasterKeySource},
    disk,
    engine::StoreError,
    sealing::{Sealer, key_file},
    space::Space,
};

/// The free disk space in bytes that [`Store::scrub`] needs to erase old plain-text data. To force the engine to begin a new
/// journal, that method fills the current journal with dummy values.
const MIN_FREE_BYTES_FOR_SCRUB: u64 = 192 << 20;

/// The marker file that says that [`Store::scrub`] has erased all old plain-text data. It is in the engine's folder, so that it
/// vanishes when a node replaces its store.
const SCRUBBED_MARKER_FILE: &str = "store/scrubbed";

impl Store {
    /// Sets where the master key comes from. Only the first call has an effect.
    pub fn set_master_key(&self, source: MasterKeySource) {
        self.inner.core.keyring.master.get_or_init(|| source);
    }

    /// The source of the master key, if [`Self::set_master_key`] has been called.
    #[must_use]
    pub fn master_key(&self) -> Option<MasterKeySource> {
        self.inner.core.keyring.master.get().cloned()
    }

    /// Checks that the current master key can decrypt this store. Succeeds if the store is not encrypted. Blocks.
    pub fn check_master_key(&self) -> Result<(), EncryptionError> {
        let view = self.snapshot();
        if !view.is_encrypted()? {
            return Ok(());
        }
        view.keyring.check_master_key(&|key| view.get(key))
    }

    /// Returns the cipher that encrypts the records of this store, and other files in its data directory; `None` if the store
    /// does not encrypt its records.
    ///
    /// # Errors
    /// Fails if the store is locked because its master key is missing or wrong. The store must not serve clients then. After
    /// one success, this function never fails for lack of the master key.
    pub fn sealer(&self) -> Result<Option<&Sealer>, EncryptionError> {
        self.core().sealer()
    }

    /// Makes sure that the [`key_file`] is up to date. Blocks.
    pub fn save_key_file(&self) -> std::io::Result<()> {
        key_file::update(self.core())
    }

    /// Whether [`Self::scrub`] has finished erasing the plain-text copies of old data from this node's files.
    #[must_use]
    pub fn is_scrubbed(&self) -> bool {
        self.core()
            .keyring
            .dir
            .as_ref()
            .is_none_or(|dir| dir.join(SCRUBBED_MARKER_FILE).exists())
    }

    /// Erases the plain-text copies of [`OldData`](crate::sealing::OldData) from the engine's files.
    /// Blocks for a long time; `watch` may stop the work.
    ///
    /// # Errors
    /// Fails, for example, for lack of free space. No data is lost, and the call can be repeated.
    pub fn scrub(&self, watch: &dyn Fn() -> ControlFlow<()>) -> Result<(), StoreError> {
        let core = self.core();
        let (Some(dir), Some(gauge)) = (&core.keyring.dir, &core.gauge) else {
            return Ok(());
        };
        if self.space(MIN_FREE_BYTES_FOR_SCRUB) == Space::Low {
            return Err(StoreError::Full);
        }

        let _compacting = core.compacting.lock();
        core.engine
            .scrub(&|| gauge.bytes_available_for_compaction(), watch)?;
        disk::write_file(&dir.join(SCRUBBED_MARKER_FILE), 0o600, &[])
            .map_err(|error| StoreError::Uncompacted(error.to_string()))
    }
}
