//! Reads a stored message from any offset.

use bytes::Bytes;
use imap::{ImapError, Result, backend::MessageContent};
use store::{blob::BlobReader, key::mailbox::MailboxKey, read::mailbox, record::mailbox::Uid, store::Store};

use crate::errors::unavailable;

#[derive(Debug)]
pub(crate) struct StoredMessage {
    /// The header fields that its delivery has added.
    prefix: Bytes,
    /// The first chunk. All others but the last have the same size.
    first: Bytes,
    reader: BlobReader,
}

impl StoredMessage {
    pub(crate) fn open(store: &Store, key: MailboxKey, uid: Uid) -> Result<Self> {
        let find = || {
            mailbox::content(&store.snapshot(), key, uid)
                .map_err(unavailable)?
                .ok_or(ImapError::Expunged)
        };
        let content = find()?;
        let reader = store.blob_reader(key.tenant, &content.blob);
        // It may have been expunged just now.
        let first = reader
            .chunk(0)
            .or_else(|why| find().and_then(|_| Err(unavailable(why))))?;
        Ok(Self {
            prefix: content.prefix,
            first,
            reader,
        })
    }
}

impl MessageContent for StoredMessage {
    fn read(&self, offset: u64) -> Result<Bytes> {
        let Some(offset) = (offset as usize).checked_sub(self.prefix.len()) else {
            return Ok(self.prefix.slice(offset as usize..));
        };
        let size = self.first.len().max(1);
        let chunk = match offset / size {
            0 => self.first.clone(),
            number => self.reader.chunk(number as u32).map_err(unavailable)?,
        };
        if offset % size >= chunk.len() {
            return Err(unavailable(format_args!(
                "blob {} is shorter than its message",
                self.reader.blob().id
            )));
        }
        Ok(chunk.slice(offset % size..))
    }
}
