//! Reads stored messages: their summaries, the search index, and their bytes from any offset.

use std::{
    fmt::Display,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use imap::{
    ImapError, Result,
    backend::{MailboxRef, MessageContent, MessageDetails, MessageSource},
};
use indexer::SearchIndex;
use message::{BlobId, TenantId};
use search::{BlockMatches, TextKey};
use store::{
    blob::BlobError,
    key::mailbox::MailboxKey,
    read::{
        beginning::{Beginning, beginnings},
        mailbox, record,
    },
    record::mailbox::{MailboxMessage, MessageSummary, Uid},
    store::Store,
    view::View,
};

/// Logs an error of the store, and returns what the client is told of it.
pub fn unavailable(why: impl Display) -> ImapError {
    tracing::error!(target: "angarium::imap", %why, "cannot read or change a mailbox");
    ImapError::No("[UNAVAILABLE] storage error, try again later".into())
}

/// The messages of a tenant. The caller checks who owns a mailbox.
pub struct TenantMessages<'m> {
    /// The store from which the messages are read.
    pub store: &'m Store,
    /// The search index.
    pub index: &'m SearchIndex,
    /// The tenant whose messages are read.
    pub tenant: TenantId,
}

impl TenantMessages<'_> {
    fn key(&self, mailbox: MailboxRef) -> MailboxKey {
        MailboxKey::new(self.tenant, mailbox.owner, mailbox.id)
    }
}

impl MessageSource for TenantMessages<'_> {
    fn details(&self, mailbox: MailboxRef, uid: u32) -> Result<MessageDetails> {
        let message = mailbox::message(&self.store.snapshot(), self.key(mailbox), Uid::new(uid));
        let message = message.map_err(unavailable)?.ok_or(ImapError::Expunged)?;
        Ok(MessageDetails {
            id: message.message,
            thread: message.thread,
            saved: message.saved(),
        })
    }

    fn summaries(&self, mailbox: MailboxRef, uids: &[u32]) -> Result<Vec<Option<Bytes>>> {
        if uids.is_empty() {
            return Ok(Vec::new());
        }
        mailbox::summaries(&self.store.snapshot(), self.key(mailbox), uids).map_err(unavailable)
    }

    fn content(&self, mailbox: MailboxRef, uid: u32) -> Result<Arc<dyn MessageContent>> {
        Ok(Arc::new(StoredMessage::open(
            self.store,
            self.key(mailbox),
            Uid::new(uid),
        )?))
    }

    fn open_ahead(&self, mailbox: MailboxRef, uids: &[u32]) -> Vec<Arc<dyn MessageContent>> {
        if !self.store.is_remote() {
            return Vec::new();
        }

        let key = self.key(mailbox);
        let uids = Vec::from_iter(uids.iter().copied().map(Uid::new));
        let found = beginnings(&self.store.snapshot(), key, &uids);

        let located = |(beginning, uid)| -> Arc<dyn MessageContent> {
            Arc::new(LocatedMessage {
                beginning,
                store: self.store.clone(),
                place: (key, uid),
                opened: OnceLock::new(),
            })
        };
        found.into_iter().zip(uids).map(located).collect()
    }

    fn prefetch(&self, mailbox: MailboxRef, uids: &[u32]) {
        let messages = uids.iter().map(|uid| (self.key(mailbox), Uid::new(*uid)));
        mailbox::prefetch(&self.store.snapshot(), messages);
    }

    fn search_index(&self, mailbox: MailboxRef, block: u32, keys: &[TextKey]) -> Result<BlockMatches> {
        Ok(self.index.search(self.key(mailbox), block, keys))
    }

    fn request_indexing(&self, mailbox: MailboxRef) -> Result<()> {
        self.index.request_update(self.key(mailbox));
        Ok(())
    }
}

#[derive(Debug)]
struct StoredMessage {
    /// The header fields that the delivery has put before the message.
    prefix: Bytes,
    /// The first chunk of the message's data. All further chunks except the last have the same size as this one.
    first: Bytes,
    blob: BlobId,
    store: Store,
    place: (MailboxKey, Uid),
}

impl StoredMessage {
    fn open(store: &Store, key: MailboxKey, uid: Uid) -> Result<Self> {
        let snapshot = store.snapshot();
        let row = find(&snapshot, (key, uid))?;
        let mut message = Self {
            prefix: Bytes::new(),
            first: Bytes::new(),
            blob: row.blob(),
            store: store.clone(),
            place: (key, uid),
        };
        message.first = message.chunk(0)?;
        if (message.first.len() as u64) < row.size {
            let summary: Option<MessageSummary> =
                record(&snapshot, &key.summary(uid)).map_err(unavailable)?;
            message.prefix = summary.map(|summary| summary.prefix).unwrap_or_default();
        }
        Ok(message)
    }

    fn chunk(&self, number: u32) -> Result<Bytes> {
        self.store
            .blob_chunk(self.place.0.tenant, self.blob, number)
            .map_err(|why| explain(&self.store, self.place, why))
    }
}

/// A message that was looked up together with others. Its first read opens it, so that only this message waits for object storage.
#[derive(Debug)]
struct LocatedMessage {
    beginning: Beginning,
    store: Store,
    place: (MailboxKey, Uid),
    opened: OnceLock<Result<StoredMessage>>,
}

impl LocatedMessage {
    fn open(&self) -> Result<StoredMessage> {
        let Beginning { prefix, blob, first } = self.beginning.clone();
        let first = self.store.read_chunk(first);
        Ok(StoredMessage {
            prefix,
            first: first.map_err(|why| explain(&self.store, self.place, why))?,
            blob,
            store: self.store.clone(),
            place: self.place,
        })
    }
}

impl MessageContent for LocatedMessage {
    fn read(&self, offset: u64) -> Result<Bytes> {
        match self.opened.get_or_init(|| self.open()) {
            Ok(message) => message.read(offset),
            Err(why) => Err(why.clone()),
        }
    }
}

/// The IMAP error for a chunk of a message that cannot be read. Looks the message up again, because it may have been expunged just now.
fn explain(store: &Store, place: (MailboxKey, Uid), why: BlobError) -> ImapError {
    find(&store.snapshot(), place)
        .err()
        .unwrap_or_else(|| unavailable(why))
}

fn find(snapshot: &View, (key, uid): (MailboxKey, Uid)) -> Result<MailboxMessage> {
    mailbox::message(snapshot, key, uid)
        .map_err(unavailable)?
        .ok_or(ImapError::Expunged)
}

impl MessageContent for StoredMessage {
    fn read(&self, offset: u64) -> Result<Bytes> {
        let Some(offset) = (offset as usize).checked_sub(self.prefix.len()) else {
            return Ok(self.prefix.slice(offset as usize..));
        };
        let size = self.first.len().max(1);
        let chunk = match offset / size {
            0 => self.first.clone(),
            number => self.chunk(number as u32)?,
        };
        if offset % size >= chunk.len() {
            return Err(unavailable(format_args!(
                "blob {} is shorter than its message",
                self.blob
            )));
        }
        Ok(chunk.slice(offset % size..))
    }
}

#[cfg(test)]
mod tests {
    use store::command::{Command, Expunge};

    use super::*;
    use crate::tests::append;

    #[tokio::test]
    async fn a_message_that_is_expunged_while_it_is_read_is_no_storage_error() -> Result<()> {
        let fixture = fixture::Fixture::new().await;
        let uid = append(&fixture, &b"x\r\n".repeat(100_000)).await;
        let message = StoredMessage::open(&fixture.store, fixture.inbox, uid)?;
        assert_eq!(message.read(299_997)?, "x\r\n");

        let expunge = Expunge {
            mailbox: fixture.inbox,
            uids: vec![uid],
            only_deleted: false,
        };
        fixture.propose(Command::Expunge(expunge)).await.unwrap();
        assert_eq!(message.read(299_997), Err(ImapError::Expunged));
        Ok(())
    }
}
