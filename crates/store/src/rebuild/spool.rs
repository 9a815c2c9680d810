//! Rebuilds the mail queue (spool), and the references to message data.

use message::id::{BlobId, MessageId, TenantId};

use super::Rebuild;
use crate::{
    blob::BlobError,
    engine::StoreError,
    key::{
        Key,
        blob::{CHUNKS, blob as blob_key},
        mailbox::{MESSAGES, SUMMARIES},
        spool::{self, DueKey, RECIPIENTS},
    },
    read::{outbox::outbox, trail},
    record::{
        blob::BlobRow,
        spool::{Due, RecipientState, SpoolMessage, SpoolRecipient},
    },
    verify::{read_blob, verify_blob},
};

impl Rebuild<'_> {
    pub(super) fn rebuild_spool(&self) -> Result<(), StoreError> {
        let view = self.view();
        for row in RECIPIENTS.records_of_all_tenants(&view)? {
            let (tenant, (id, number), row) = row?;
            let steps = trail::of_message(&view, tenant, id)?;
            let mut steps = steps.iter().filter(|(key, _)| key.recipient == Some(number));
            let is_delivered = steps.any(|(_, step)| step.event.is_last());
            if !is_delivered && self.has(&spool::message(tenant, id))? {
                continue;
            }
            if !is_delivered {
                (self.lost)(format!("queued message {id} for {}", row.address));
            }
            self.delete(spool::recipient(tenant, id, number))?;
        }

        for row in spool::MESSAGES.records_of_all_tenants(&view)? {
            let (tenant, id, row) = row?;
            self.rebuild_queued_message(tenant, id, row)?;
        }
        Ok(())
    }

    /// Counts the recipients of a queued message, and puts them into the index of due mail.
    fn rebuild_queued_message(
        &self,
        tenant: TenantId,
        id: MessageId,
        mut row: SpoolMessage,
    ) -> Result<(), StoreError> {
        let key = spool::message(tenant, id);
        let blob = row.blob(id);
        let recipients = spool::recipients_range(tenant, id);
        let recipients: Vec<((_, _), SpoolRecipient)> = RECIPIENTS
            .records(&self.view(), recipients)
            .collect::<Result<_, _>>()?;
        let Some(((_, last), _)) = recipients.last() else {
            (self.lost)(format!("the recipients of queued message {id}"));
            // Keep the record of the message's data, so that `recover_orphaned_messages` recovers the message.
            self.find_blob(tenant, blob, Some(row.octets))?;
            return self.delete(key);
        };

        row.recipients = row.recipients.max(last.get().saturating_add(1));
        row.pending = recipients.len() as u16;
        let is_whole = self.add_blob_reference(tenant, blob, Some(row.octets))?.is_some();

        let has_submission = |account| {
            outbox(&self.view(), tenant, account).is_ok_and(|outbox| {
                outbox
                    .submissions
                    .iter()
                    .any(|submission| submission.message == id)
            })
        };
        for ((_, recipient), mut pending) in recipients {
            // The recipient belongs to a message that was scheduled for later sending, but the record of that schedule is lost.
            // Nothing would ever start the delivery, so make the recipient due.
            if pending.awaits_release() && !row.login.is_some_and(has_submission) {
                pending.state = RecipientState::Due(row.first_due());
                self.put(&spool::recipient(tenant, id, recipient), &pending)?;
            }
            if !is_whole {
                (self.lost)(format!("queued message {id} for {}", pending.address));
                self.delete(spool::recipient(tenant, id, recipient))?;
            } else if let Some(due) = DueKey::for_recipient(id, recipient, row.priority, &pending) {
                self.put(&due.key(tenant), &Due)?;
            }
        }

        if is_whole {
            self.put(&key, &row)
        } else {
            self.delete(key)
        }
    }

    /// Counts a reference to a blob. Returns the blob's size in bytes, or `None` if its data is not complete.
    pub(super) fn add_blob_reference(
        &self,
        tenant: TenantId,
        blob: BlobId,
        octets: Option<u64>,
    ) -> Result<Option<u64>, StoreError> {
        let Some(row) = self.find_blob(tenant, blob, octets)? else {
            return Ok(None);
        };
        let refs = row.refs + 1;
        self.put(&blob_key(tenant, blob), &BlobRow { refs, ..row })?;
        Ok(Some(row.octets))
    }

    /// Returns the record of a blob whose data is complete. A lost record is rebuilt from the data, if the data has the
    /// expected size `octets`.
    pub(super) fn find_blob(
        &self,
        tenant: TenantId,
        id: BlobId,
        octets: Option<u64>,
    ) -> Result<Option<BlobRow>, StoreError> {
        let key = blob_key(tenant, id);
        let view = self.view();
        let known: Option<BlobRow> = self.get(&key)?;
        if known.is_some_and(|row| row.refs > 0) {
            return Ok(known);
        }

        let found = match known {
            Some(row) => match verify_blob(&view, tenant, &row.blob(id)) {
                // Salvage has no encryption keys, so an encrypted blob with correct chunk checksums counts as complete.
                Ok(()) | Err(BlobError::Encryption(_)) => Ok(row),
                Err(error) => Err(error),
            },
            None => read_blob(&view, tenant, id, None).map(|(blob, _)| BlobRow::new(&blob, 0)),
        };
        match found {
            Ok(row) if known.is_some() || octets.is_none_or(|octets| octets == row.octets) => {
                self.put(&key, &row)?;
                Ok(Some(row))
            }
            Err(BlobError::Store(error)) => Err(error),
            Ok(_) | Err(_) => self.delete(key).map(|()| None),
        }
    }

    /// Removes the chunks of message data, and the records of cached header fields (summaries), that belong to no message.
    pub(super) fn remove_orphans(&self) -> Result<(), StoreError> {
        for key in SUMMARIES.keys(&self.view())? {
            let key = key?;
            let message = Key::new(MESSAGES.space, key.bytes.clone());
            if !self.has(&message)? {
                self.delete(key)?;
            }
        }
        for key in CHUNKS.keys(&self.view())? {
            let key = key?;
            let blob = CHUNKS.parse(&key.bytes);
            let is_used = match blob {
                Some((tenant, (blob, _))) => self.has(&blob_key(tenant, blob))?,
                None => false,
            };
            if !is_used {
                self.delete(key)?;
            }
        }
        Ok(())
    }
}
