//! Tells the backend which messages a command will open, so that the disk, the database or the object storage can read them all at
//! once.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    backend::{MailboxRef, MessageContent, MessageSource},
    view::MessageRow,
};

/// The most messages that are read ahead in one batch.
const MAX_READ_AHEAD_MESSAGES: usize = 64;

/// How far a command has read ahead. Commands open messages by ascending UID.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReadAhead {
    opened: BTreeMap<u32, Arc<dyn MessageContent>>,
    last_uid: u32,
}

impl ReadAhead {
    /// Returns the content of the first message in `rows`, if the backend has opened it in advance. If that message lies beyond the
    /// last batch that was read ahead, this first reads the next batch.
    pub(crate) fn content_of_first_row<'v>(
        &mut self,
        mailbox: MailboxRef,
        mut rows: impl Iterator<Item = &'v MessageRow>,
        backend: &dyn MessageSource,
    ) -> Option<Arc<dyn MessageContent>> {
        let uid = rows.next()?.uid;
        if uid > self.last_uid {
            let mut uids = vec![uid];
            uids.extend(rows.take(MAX_READ_AHEAD_MESSAGES - 1).map(|row| row.uid));

            // Reading ahead gains nothing for a single message.
            if uids.len() == 1 {
                return None;
            }

            // If the backend opens only some of the messages, it has reached its limit of bytes, so the batch ends at the last
            // opened message.
            let opened = backend.open_ahead(mailbox, &uids);
            if !opened.is_empty() {
                uids.truncate(opened.len());
            }
            backend.prefetch(mailbox, &uids);
            self.last_uid = *uids.last()?;
            self.opened = uids.into_iter().zip(opened).collect();
        }
        self.opened.remove(&uid)
    }
}
