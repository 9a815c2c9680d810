//! Announces the messages that a command will open, so that the disk or the database can read them all at once.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    backend::{MailboxRef, MessageContent, MessageSource},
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
        if let Some((uids, last)) = window(rows) {
            backend.prefetch(mailbox, &uids);
            self.last_uid = last;
        }
    }
}

/// Messages that a command has opened before their turn.
#[derive(Clone, Debug, Default)]
pub(crate) struct OpenedAhead {
    by_uid: BTreeMap<u32, Arc<dyn MessageContent>>,
    last_uid: u32,
}

impl OpenedAhead {
    /// Whether this message is past all that were tried.
    pub(crate) const fn has_run_out(&self, uid: u32) -> bool {
        uid > self.last_uid
    }

    /// Opens the first of these messages, if the backend gains by it.
    pub(crate) fn open<'v>(
        &mut self,
        mailbox: MailboxRef,
        rows: impl Iterator<Item = &'v MessageRow>,
        backend: &dyn MessageSource,
    ) {
        if let Some((uids, last)) = window(rows) {
            self.by_uid = uids
                .iter()
                .copied()
                .zip(backend.open_ahead(mailbox, &uids))
                .collect();
            self.last_uid = self.by_uid.last_key_value().map_or(last, |(uid, _)| *uid);
        }
    }

    pub(crate) fn take(&mut self, uid: u32) -> Option<Arc<dyn MessageContent>> {
        self.by_uid.remove(&uid)
    }
}

/// The UIDs of the next messages, and the last of them. `None` if there are fewer than two.
fn window<'v>(rows: impl Iterator<Item = &'v MessageRow>) -> Option<(Vec<u32>, u32)> {
    let uids = Vec::from_iter(rows.take(WINDOW).map(|row| row.uid));
    match uids[..] {
        [_, .., last] => Some((uids, last)),
        _ => None,
    }
}
