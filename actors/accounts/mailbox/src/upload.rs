//! Receives a message for [`ImportMessages`](store::command::ImportMessages), with one chunk in memory at a time.

use std::{borrow::Cow, sync::Arc};

use directory::credentials::access::Access;
use imap::SummaryScanner;
use message::{
    id::{BlobId, TenantId},
    mailbox::Flags,
    time::Timestamp,
};
use runtime::node::Node;
use store::{
    blob::{BlobError, BlobWriter},
    command::NewMessage,
    record::mailbox::{MAX_SUMMARY_OCTETS, Parsed},
};

use crate::restricted::FieldRenamer;

/// A message that is being received. Its chunks are deleted if this, or the finished message, is dropped without
/// being imported.
#[derive(Debug)]
pub struct Upload {
    writer: BlobWriter,
    scanner: SummaryScanner,
    /// Present if the message comes from a restricted credential.
    renamer: Option<FieldRenamer>,
}

impl Upload {
    /// Begins a message for a mailbox of this tenant.
    #[must_use]
    pub fn new(node: &Node, tenant: TenantId) -> Self {
        Self::with_id(node, tenant, node.ids.id())
    }

    /// Like [`Self::new`], with a given blob id that has never been used.
    #[must_use]
    pub fn with_id(node: &Node, tenant: TenantId, id: BlobId) -> Self {
        Self {
            writer: node.store.blob_writer(tenant, id),
            scanner: SummaryScanner::default(),
            renamer: None,
        }
    }

    /// Begins a message that may go straight to the bucket. Its command needs
    /// [`store_direct_blob`](store::store::Store::store_direct_blob).
    #[must_use]
    pub fn direct(node: &Node, tenant: TenantId) -> Self {
        Self {
            writer: node.store.direct_blob_writer(tenant, node.ids.id()),
            scanner: SummaryScanner::default(),
            renamer: None,
        }
    }

    /// Names the credential that writes the message. A restricted one [cannot write the app's header fields](crate::restricted).
    #[must_use]
    pub fn with_access(mut self, access: &Access) -> Self {
        if !access.is_unrestricted() {
            self.renamer = Some(FieldRenamer::default());
        }
        self
    }

    /// Reserves disk space for a message of known size.
    ///
    /// # Errors
    /// Fails with [`BlobError::Full`] if the disk has no room for the message.
    pub fn expect(&mut self, octets: u64) -> Result<(), BlobError> {
        self.writer.expect(octets)
    }

    /// Adds bytes, which are stored as they are unless [`Self::with_access`] says otherwise.
    ///
    /// # Errors
    /// Fails with a [`BlobError`] if the bytes cannot be stored. The caller must then drop the upload.
    pub async fn push(&mut self, octets: &[u8]) -> Result<(), BlobError> {
        let mut octets = Cow::Borrowed(octets);
        if let Some(renamer) = &mut self.renamer
            && !renamer.is_in_body()
        {
            renamer.rename(octets.to_mut());
        }

        self.scanner.feed(&octets);
        self.writer.push(&octets).await
    }

    /// Ends the message.
    #[must_use]
    pub fn finish(self, flags: Flags, internal_date: Timestamp) -> NewMessage {
        let scanned = self.scanner.finish();
        NewMessage {
            blob: Arc::new(self.writer.seal_pending()),
            flags,
            internal_date,
            thread: scanned.thread,
            parsed: if scanned.is_truncated {
                Parsed::Partly
            } else {
                Parsed::Whole
            },
            // A summary above the size limit is not stored, but computed when a client asks for it.
            summary: (scanned.summary.len() <= MAX_SUMMARY_OCTETS).then(|| scanned.summary.into()),
        }
    }
}
