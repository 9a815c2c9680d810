//! The methods of the committer's `Batch` that encrypt data which is still in plain text, in a store with encryption turned on.

use message::id::{BlobId, TenantId};

use super::Batch;
use crate::{
    apply::{Rejected, Writes},
    blob::key_changes::new_tenant_key,
    chunk,
    cipher::AesKey,
    key::{Key, blob::CHUNKS, bucket::OBJECTS, encryption::WRAPPED_KEYS, tenant::ONLY},
    sealing::{needs_encryption, unreadable},
};

impl Batch<'_> {
    /// Rewrites the values at `keys` in encrypted form, if they are stored in plain text. See
    /// [`Task::Encrypt`](crate::queue::Task::Encrypt).
    pub(super) fn encrypt_stored(&mut self, keys: &[Key]) -> Result<(), Rejected> {
        if !matches!(self.sealer, Ok(Some(_))) {
            return Err(Rejected::NotPermitted("the store does not seal its records"));
        }

        let mut writes = Writes::default();
        for key in keys {
            // The batch already holds a newer value for this key, which is encrypted when the batch is written.
            if self.writes.contains_key(key) {
                continue;
            }
            let stored = match self.source {
                Some(source) => source(key)?,
                None => self.core.engine.get(key)?,
            };
            let Some(stored) = stored else { continue };

            // For a message in the S3 bucket, only make sure that its tenant has an encryption key.
            if OBJECTS.has(key)
                && let Some((tenant, (blob, _))) = OBJECTS.parse(&key.bytes)
            {
                self.ensure_tenant_key(tenant, blob)?;
            } else if needs_encryption(key, &stored) {
                writes.insert(key.clone(), Some(stored));
            }
        }
        self.encrypt_chunks(&mut writes)?;
        self.extend(writes);

        // The rewritten values must be synced to disk. Only a batch with commands is synced, so count this encryption as a
        // command.
        self.commands += 1;
        self.sequence += 1;
        Ok(())
    }

    /// Encrypts the plain-text chunks among `writes`. New plain-text chunks come from uploads that began before encryption was
    /// turned on.
    pub(super) fn encrypt_chunks(&mut self, writes: &mut Writes) -> Result<(), Rejected> {
        if matches!(self.sealer, Ok(None)) {
            return Ok(());
        }

        for (key, value) in writes {
            if let Some(stored) = value
                && CHUNKS.has(key)
                && chunk::is_unencrypted(stored)
                && let Some((tenant, (blob, number))) = CHUNKS.parse(&key.bytes)
            {
                let tenant_key = self.ensure_tenant_key(tenant, blob)?;
                *stored = chunk::encrypt(stored, tenant_key, (tenant, blob, number)).map_err(unreadable)?;
            }
        }
        Ok(())
    }

    /// Returns the encryption key of a tenant. If the tenant has no key yet, one is created in this batch.
    fn ensure_tenant_key(&mut self, tenant: TenantId, blob: BlobId) -> Result<AesKey, Rejected> {
        let core = self.core;
        if self.read(&WRAPPED_KEYS.named(tenant, ONLY))?.is_none() {
            let root = core.keyring.root(&|key| self.read(key)).map_err(unreadable)?;
            let proposal = new_tenant_key(root, tenant, blob.id().timestamp()).map_err(unreadable)?;
            let applied = proposal.apply(&|key| Ok(self.read(key)?))?;
            self.extend(applied.writes);
        }
        Ok(core
            .keyring
            .tenant_key(&|key| self.read(key), tenant)
            .map_err(unreadable)?)
    }
}
