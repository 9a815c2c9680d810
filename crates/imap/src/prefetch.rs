//! Announces the messages that a command will open, so that the disk can read them all at once.

use crate::{
    backend::{MailboxRef, MessageSource},
    view::MessageRow,
};

/// Messages that are announced together.
const WINDOW: usize = 64;

/// How far a command has prefetched. Commands open messages by ascending UID.
#[derive(Clone, Debug, Default)]
pub(crate) struct Prefetch {
    last_uid: u32,
}

impl Prefetch {
    /// Whether this message is past all that were announced.
    pub(crate) const fn has_run_out(&self, uid: u32) -> bool {
        uid > self.last_uid
    }

    /// Announces the first of these messages.
    pub(crate) fn announce<'v>(
        &mut self,
        mailbox: MailboxRef,
        rows: impl Iterator<Item = &'v MessageRow>,
        backend: &dyn MessageSource,
    ) {
        let uids = Vec::from_iter(rows.take(WINDOW).map(|row| row.uid));
        if let [_, .., last] = uids[..] {
            backend.prefetch(mailbox, &uids);
            self.last_uid = last;
        }
    }
}
