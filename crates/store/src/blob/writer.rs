//! Writes blobs to the store, chunk by chunk.

use std::sync::{Arc, atomic::Ordering::SeqCst};

use bytes::Bytes;
use message::id::{BlobId, TenantId};

use super::{BlobError, BlobRef, SealedBlob, key_changes::new_tenant_key, keyring::is_encrypted};
use crate::{
    chunk::{self, BlobCipher, Packing},
    cipher::{EncryptionError, random},
    engine::StoreError,
    key::{Key, blob},
    options::{MAX_CHUNK_OCTETS, MIN_CHUNK_OCTETS, Options},
    pending_blob::{DiscardChunks, PendingBlob},
    propose::ProposeError,
    queue::Task,
    record::trail::Headline,
    shared::Core,
    space::{Reservation, Space},
};

/// Writes one blob. If the writer is dropped before [`seal`](Self::seal), the chunks written so far are deleted.
#[derive(Debug)]
pub struct BlobWriter {
    core: Arc<Core>,
    tenant: TenantId,
    id: BlobId,
    chunk_octets: usize,
    packing: Packing,
    /// Encrypts the chunks. In an encrypted store it is set when the first bytes are pushed.
    cipher: Option<BlobCipher>,
    /// The bytes of the chunk that is being filled.
    filling: Vec<u8>,
    hasher: blake3::Hasher,
    octets: u64,
    chunks: u32,
    headline: Option<Headline>,
    space: Reservation,
    /// Whether full chunks stay in memory for a direct upload to the S3 bucket.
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

    /// Reserves disk space for a message of `octets` bytes. Without this call, space is reserved as the bytes arrive.
    ///
    /// # Errors
    /// Returns [`BlobError::Full`] if the disk has too little free space.
    pub fn expect(&mut self, octets: u64) -> Result<(), BlobError> {
        match self.space.reserve(octets) {
            Space::Enough => Ok(()),
            Space::Low => Err(BlobError::Full),
        }
    }

    /// Appends bytes to the message. When a chunk is full, waits until the chunk is written.
    ///
    /// # Errors
    /// Fails if the disk is full, the store is overloaded or has failed, or the encryption key is missing. Drop the writer
    /// then.
    pub async fn push(&mut self, octets: &[u8]) -> Result<(), BlobError> {
        if self.octets == 0 && is_encrypted(&|key| self.core.key_record(key))? {
            self.cipher = Some(Box::pin(self.new_cipher()).await?);
        }

        self.hasher.update(octets);
        self.octets += octets.len() as u64;
        self.expect(self.octets)?;

        let mut rest = octets;
        while !rest.is_empty() {
            // A full chunk is written only when more data follows, because the blob's last chunk is not written here: it becomes
            // part of the command that accepts the blob.
            if self.filling.len() == self.chunk_octets {
                self.write_chunk().await?;
            }
            let (now, later) = rest.split_at(rest.len().min(self.chunk_octets - self.filling.len()));
            self.filling.extend_from_slice(now);
            rest = later;
        }
        Ok(())
    }

    /// Completes the blob. From now on the caller is responsible for its chunks: either a command refers to them, or
    /// [`Store::discard_blob`](crate::store::Store::discard_blob) deletes them. Failing both, the next start deletes them.
    #[must_use]
    pub fn seal(mut self) -> SealedBlob {
        let last_chunk = self.encode_current_chunk();
        let blob = BlobRef {
            id: self.id,
            octets: self.octets,
            checksum: *self.hasher.finalize().as_bytes(),
            chunks: self.chunks + 1,
        };
        // Reset the count of chunks, so that dropping this writer does not delete the chunks of the finished blob.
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

    /// Completes the blob as a [`PendingBlob`], which deletes its chunks when it is dropped unused.
    #[must_use]
    pub fn seal_pending(self) -> PendingBlob {
        let store = (self.chunks > 0).then(|| (Arc::clone(&self.core) as _, self.tenant));
        let sealed = self.seal();
        PendingBlob { sealed, store }
    }

    /// Makes the cipher for this blob. A tenant gets its key with its first blob, and that key is durable before anything is
    /// encrypted with it.
    async fn new_cipher(&self) -> Result<BlobCipher, BlobError> {
        let keyring = &self.core.keyring;
        let records = |key: &Key| self.core.key_record(key);
        let mut key = keyring.tenant_key(&records, self.tenant);
        if let Err(EncryptionError::NoTenantKey(_)) = key {
            let proposal = new_tenant_key(keyring.root(&records)?, self.tenant, self.id.id().timestamp())?;
            let answer = self.core.queue.push(Task::Propose(Box::new(proposal)), 0).await;
            // A rejection of the command that creates the tenant's encryption key is no error: another writer has created the key
            // first.
            if !matches!(answer, Ok(Ok(_) | Err(ProposeError::Rejected(_)))) {
                return Err(BlobError::Overloaded);
            }
            key = keyring.tenant_key(&records, self.tenant);
        }
        Ok(BlobCipher {
            key: key?.of_blob(self.id),
            nonce: random()?,
        })
    }

    fn encode_current_chunk(&self) -> Bytes {
        let cipher = self
            .cipher
            .as_ref()
            .map(|cipher| (cipher, (self.tenant, self.id, self.chunks)));
        chunk::encode(&self.filling, self.packing, cipher)
    }

    async fn write_chunk(&mut self) -> Result<(), BlobError> {
        if !self.space.is_still_free() {
            return Err(BlobError::Full);
        }

        let stored = self.encode_current_chunk();
        self.headline.get_or_insert_with(|| Headline::of(&self.filling));
        let filled = self.filling.len() as u64;
        self.filling.clear();
        let number = self.chunks;
        self.chunks += 1;

        if self.is_direct && !self.core.held.push(self.tenant, self.id, &stored) {
            self.is_direct = false;
            let reason = "the memory for direct uploads is used up";
            Box::pin(self.core.write_held_chunks_to_store(self.tenant, self.id, reason)).await?;
        }
        if !self.is_direct {
            self.core
                .write_chunk(self.tenant, self.id, number, stored)
                .await?;
        }
        self.space.release(filled);
        Ok(())
    }
}

impl Core {
    /// Writes a chunk that no command refers to yet. The first chunk is written together with a marker record, by which an
    /// unfinished upload is found and cleaned up.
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
        self.core.discard_upload_chunks(self.tenant, self.id, self.chunks);
    }
}

impl DiscardChunks for Core {
    fn discard_chunks(&self, tenant: TenantId, id: BlobId, chunks: u32) {
        self.discard_upload_chunks(tenant, id, chunks);
    }
}
