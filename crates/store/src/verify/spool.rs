//! Checks the mail queue (spool), and the references to message data.

use message::id::{BlobId, TenantId};

use super::{StopReason, StoreCheck};
use crate::{
    key::{
        blob::{self, BLOBS, CHUNKS, UPLOADS},
        mailbox::BLOB_TOMBSTONES,
        spool::{self, DUE, DueKey, RECIPIENTS},
    },
    read::undamaged,
    record::spool::SpoolMessage,
};

const REFERENCES_LABEL: &str = "references to message data";

impl StoreCheck<'_> {
    pub(super) fn check_spool(&mut self) -> Result<(), StopReason> {
        self.check_table(&spool::MESSAGES, |check, key, tenant, id, row| {
            check.count_reference(tenant, row.blob(id));
            check.subtract_stored("numbers of pending recipients", key, row.pending);
            check.report_unless(key, row.pending > 0, "the message has no pending recipient");
            Ok(())
        })?;
        self.check_table(&RECIPIENTS, |check, key, tenant, (id, number), row| {
            let message_key = spool::message(tenant, id);
            check.count_in_checksum("numbers of pending recipients", &message_key, 1);
            let Some(message) = undamaged::<SpoolMessage>(check.view, &message_key)? else {
                return Ok(());
            };
            let is_known = number.get() < message.recipients;
            check.report_unless(key, is_known, "the message has fewer recipients");
            if let Some(due) = DueKey::for_recipient(id, number, message.priority, &row) {
                check.count_in_checksum("entries of the due index", &due.key(tenant), 1);
            }
            Ok(())
        })?;
        self.check_table(&DUE, |check, key, _, _, _| {
            check.count_in_checksum("entries of the due index", key, -1);
            Ok(())
        })
    }

    pub(super) fn check_blobs(&mut self) -> Result<(), StopReason> {
        self.check_table(&BLOBS, |check, key, tenant, id, row| {
            check.summary.messages += 1;
            check.subtract_stored(REFERENCES_LABEL, key, row.refs);
            check.add_chunks(tenant, id, 0..row.chunks);
            Ok(())
        })?;
        self.check_table(&BLOB_TOMBSTONES, |check, _, tenant, id, row| {
            check.add_chunks(tenant, id, row.next..row.chunks);
            Ok(())
        })?;

        // Count the table of unfinished uploads as checked. Its records account for the chunks of messages that are still being
        // written.
        self.tables.insert(*UPLOADS);
        for key in UPLOADS.keys(self.view)? {
            self.count_record()?;
            for chunk in self.view.keys(CHUNKS.related_key(&key?).into_range()) {
                self.count_in_checksum("chunks", &chunk?, 1);
            }
        }

        self.tables.insert(*CHUNKS);
        for key in CHUNKS.keys(self.view)? {
            self.count_record()?;
            self.count_in_checksum("chunks", &key?, -1);
        }
        Ok(())
    }

    fn add_chunks(&mut self, tenant: TenantId, id: BlobId, chunks: std::ops::Range<u32>) {
        for chunk in chunks {
            self.count_in_checksum("chunks", &blob::chunk(tenant, id, chunk), 1);
        }
    }

    /// Counts one reference to a blob, to be compared with the reference count in the blob's record.
    pub(super) fn count_reference(&mut self, tenant: TenantId, blob: BlobId) {
        self.count_in_checksum(REFERENCES_LABEL, &blob::blob(tenant, blob), 1);
    }
}
