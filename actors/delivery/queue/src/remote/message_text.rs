//! Reads the text of a queued message from the store, chunk by chunk, while the message is sent to another server.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use message::{conversion::ConversionTarget, id::TenantId, long_lines::LongLineFinder};
use runtime::node::Node;
use smtp::client::DeliveryFailure;
use store::{blob::BlobRef, store::Store};

/// The stored text of a message that is being sent, with the changes that apply to it on this connection.
pub(super) struct MessageText<'m> {
    pub(super) node: &'m Node,
    pub(super) tenant: TenantId,
    pub(super) blob: &'m BlobRef,
    /// The header fields that are sent before the stored text: the ARC seal, the results of the checks, and the DKIM signatures.
    pub(super) fields: Bytes,
    /// A cache for the message's first chunk, so that this chunk is read from the store only once.
    pub(super) first: &'m OnceLock<Bytes>,
    pub(super) conversion: Option<ConversionTarget>,
    pub(super) beginning: Option<Arc<ReplacedFirstChunks>>,
    pub(super) has_secret_link: bool,
}

/// The bytes that are sent in place of the first chunks of a message whose header is replaced.
pub(super) struct ReplacedFirstChunks {
    /// The new header, followed by the part of the body that the replaced chunks contain.
    pub(super) text: Bytes,
    pub(super) replaced_chunks: u32,
}

impl ReplacedFirstChunks {
    /// Returns the replacement for the chunk with this number, or `None` if the stored chunk is sent unchanged.
    pub(super) fn chunk(&self, number: u32) -> Option<Bytes> {
        if number == 0 {
            return Some(self.text.clone());
        }
        if number < self.replaced_chunks {
            Some(Bytes::new())
        } else {
            None
        }
    }
}

impl MessageText<'_> {
    pub(super) async fn chunk(&self, number: u32) -> Option<Bytes> {
        if let (0, Some(first)) = (number, self.first.get()) {
            return Some(first.clone());
        }

        let tenant = self.tenant;
        let blob = self.blob.clone();
        let read = move |store: &Store| store.blob_reader(tenant, &blob).chunk(number);
        let chunk = self.node.try_read(read).await;
        if let Err(error) = &chunk {
            tracing::error!(target: "angarium::queue", blob = %self.blob.id, why = %error, "cannot read a message");
        }

        let chunk = chunk.ok()?;
        if number == 0 {
            self.first.get_or_init(|| chunk.clone());
        }
        Some(chunk)
    }

    /// Whether the message's body has a line that is too long for SMTP.
    pub(super) async fn has_long_lines(&self) -> Result<bool, DeliveryFailure> {
        let mut finder = LongLineFinder::default();
        for number in 0..self.blob.chunks {
            let chunk = self.chunk(number).await.ok_or(DeliveryFailure::Interrupted)?;
            if finder.feed(&chunk) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the whole message is ASCII, so that a server without 8BITMIME can take it unchanged.
    pub(super) async fn is_ascii(&self) -> bool {
        for number in 0..self.blob.chunks {
            if !self.chunk(number).await.is_some_and(|chunk| chunk.is_ascii()) {
                return false;
            }
        }
        true
    }
}
