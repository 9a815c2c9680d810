//! Writing blobs.

use std::sync::{Arc, atomic::Ordering::SeqCst};

use bytes::Bytes;
use message::id::{BlobId, TenantId};

use super::{
    BlobError, BlobRef, SealedBlob,
    chunk::{self, BlobCipher, Packing},
    cipher::{EncryptionError, random},
    key_changes::new_tenant_key,
    keyring::is_encrypted,
    pending::{DiscardChunks, PendingBlob},
};
use crate::{
    engine::StoreError,
    key::{Key, blob},
    options::{MAX_CHUNK_OCTETS, MIN_CHUNK_OCTETS, Options},
    propose::ProposeError,
    queue::Task,
    record::trail::Headline,
    shared::Core,
    space::{Reservation, Space},
};

/// Writes one blob. If it is dropped before [`seal`](Self::seal), its chunks are deleted.
#[derive(Debug)]
pub struct BlobWriter {
    core: Arc<Core>,
    tenant: TenantId,
    id: BlobId,
    chunk_octets: usize,
    packing: Packing,
    /// Set with the first octets.
    cipher: Option<BlobCipher>,
    filling: Vec<u8>,
    hasher: blake3::Hasher,
    octets: u64,
    chunks: u32,
    headline: Option<Headline>,
    space: Reservation,
    /// Whether full chunks stay in memory for a direct upload.
    pub(crate) is_direct: bool,
}

impl BlobWriter {
    pub(crate) fn new(core: Arc<Core>, options: &Options, tenant: TenantId, id: BlobId) -> Self {
        Self {
            space: Reservation::new(core.gauge.clone()),
            packing: Packing::new(options.compression, core.has_newest_format.load(SeqCst)),
            core,
            tenant,
            id,
            chunk_octets: options.chunk_octets.clamp(MIN_CHUNK_OCTETS, MAX_CHUNK_OCTETS),
            cipher: None,
            filling: Vec::new(),
            hasher: blake3::Hasher::new(),
            octets: 0,
            chunks: 0,
            headline: None,
            is_direct: false,
        }
    }

    /// Reserves disk space for a message of this size. Without this call, space is reserved as octets come.
    ///
    /// # Errors
    /// [`BlobError::Full`]
    pub fn expect(&mut self, octets: u64) -> Result<(), BlobError> {
        match self.space.reserve(octets) {
            Space::Enough => Ok(()),
            Space::Low => Err(BlobError::Full),
        }
    }

    /// Adds octets of the message. Waits for the disk when a chunk is full.
    ///
    /// # Errors
    /// [`BlobError`]: drop the writer.
    pub async fn push(&mut self, octets: &[u8]) -> Result<(), BlobError> {
        if self.octets == 0 && is_encrypted(&|key| self.core.key_record(key))? {
            self.cipher = Some(Box::pin(self.new_cipher()).await?);
        }
        self.hasher.update(octets);
        self.octets += octets.len() as u64;
        self.expect(self.octets)?;
        let mut rest = octets;
        while !rest.is_empty() {
            // A full chunk waits for the next octet, because the last one is part of the command.
            if self.filling.len() == self.chunk_octets {
                self.write_chunk().await?;
            }
            let (now, later) = rest.split_at(rest.len().min(self.chunk_octets - self.filling.len()));
            self.filling.extend_from_slice(now);
            rest = later;
        }
        Ok(())
    }

    /// Completes the blob. From now on its chunks belong to the caller: a command refers to them, or
    /// [`Store::discard_blob`](crate::store::Store::discard_blob) deletes them, or the next start does.
    #[must_use]
    pub fn seal(mut self) -> SealedBlob {
        let last_chunk = self.encode();
        let blob = BlobRef {
            id: self.id,
            octets: self.octets,
            checksum: *self.hasher.finalize().as_bytes(),
            chunks: self.chunks + 1,
        };
        self.chunks = 0;
        let headline = self
            .headline
            .take()
            .unwrap_or_else(|| Headline::of(&self.filling));
        SealedBlob {
            blob,
            last_chunk,
            headline,
        }
    }

    /// Completes the blob, which deletes its chunks by itself if it is not used.
    #[must_use]
    pub fn seal_pending(self) -> PendingBlob {
        let store = (self.chunks > 0).then(|| (Arc::clone(&self.core) as _, self.tenant));
        let sealed = self.seal();
        PendingBlob { sealed, store }
    }

    /// A tenant gets its key with its first blob, and the key is durable before anything is encrypted with it.
    async fn new_cipher(&self) -> Result<BlobCipher, BlobError> {
        let (keyring, records) = (&self.core.keyring, |key: &Key| self.core.key_record(key));
        let mut key = keyring.tenant_key(&records, self.tenant);
        if let Err(EncryptionError::NoTenantKey(_)) = key {
            let proposal = new_tenant_key(keyring.root(&records)?, self.tenant, self.id.id().timestamp())?;
            let answer = self.core.queue.push(Task::Propose(Box::new(proposal)), 0).await;
            // It is rejected if another writer was faster.
            if !matches!(answer, Ok(Ok(_) | Err(ProposeError::Rejected(_)))) {
                return Err(BlobError::Overloaded);
            }
            key = keyring.tenant_key(&records, self.tenant);
        }
        let (key, nonce) = (key?.of_blob(self.id), random()?);
        Ok(BlobCipher { key, nonce })
    }

    fn encode(&self) -> Bytes {
        let cipher = self
            .cipher
            .as_ref()
            .map(|cipher| (cipher, (self.tenant, self.id, self.chunks)));
        chunk::encode(&self.filling, self.packing, cipher)
    }

    async fn write_chunk(&mut self) -> Result<(), BlobError> {
        if !self.space.holds() {
            return Err(BlobError::Full);
        }
        let stored = self.encode();
        self.headline.get_or_insert_with(|| Headline::of(&self.filling));
        let filled = self.filling.len() as u64;
        self.filling.clear();
        let number = self.chunks;
        self.chunks += 1;

        if self.is_direct && !self.core.held.push(self.tenant, self.id, &stored) {
            self.is_direct = false;
            let reason = "the memory for direct uploads is used up";
            Box::pin(self.core.spill(self.tenant, self.id, reason)).await?;
        }
        if !self.is_direct {
            self.core
                .write_chunk(self.tenant, self.id, number, stored)
                .await?;
        }
        self.space.written(filled);
        Ok(())
    }
}

impl Core {
    /// Writes a chunk that no command refers to yet. The first chunk brings the mark of the upload.
    pub(super) async fn write_chunk(
        &self,
        tenant: TenantId,
        id: BlobId,
        number: u32,
        stored: Bytes,
    ) -> Result<(), BlobError> {
        let bytes = stored.len();
        let mut writes = vec![(blob::chunk(tenant, id, number), stored)];
        if number == 0 {
            writes.push((blob::upload(tenant, id), Bytes::new()));
        }

        let written = self.queue.push(Task::Write(writes), bytes).await;
        match written.unwrap_or(Err(ProposeError::Unknown)) {
            Ok(_) => Ok(()),
            Err(ProposeError::Overloaded) => Err(BlobError::Overloaded),
            Err(error) => Err(StoreError::Poisoned(error.to_string()).into()),
        }
    }
}

impl Drop for BlobWriter {
    fn drop(&mut self) {
        self.core.discard(self.tenant, self.id, self.chunks);
    }
}

impl DiscardChunks for Core {
    fn discard_chunks(&self, tenant: TenantId, id: BlobId, chunks: u32) {
        self.discard(tenant, id, chunks);
    }
}
