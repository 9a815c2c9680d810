//! The message list of a shared mailbox for a reader who has personal `\Seen` flags there.

use std::sync::Arc;

use imap::{Result, view::MailboxView};
use mailbox::content::unavailable;
use message::{AccountId, mailbox::DocumentId};
use store::{key::mailbox::MailboxKey, read::people::own_seen, store::Store};

/// Caches a shared mailbox's message list with one reader's personal `\Seen` flags. The cached list is valid until the mailbox's MODSEQ
/// changes.
#[derive(Default)]
pub(crate) struct OwnSeenView(Option<(MailboxKey, Arc<MailboxView>)>);

impl OwnSeenView {
    /// Returns the message list (view) of a shared mailbox with the reader's personal `\Seen` flags in place of the common ones. The
    /// personal flags are read after the shared view, so they are never older than that view. Blocks on store reads.
    pub(crate) fn view(
        &mut self,
        store: &Store,
        key: MailboxKey,
        reader: AccountId,
        shared: Arc<MailboxView>,
    ) -> Result<Arc<MailboxView>> {
        if let Some((known, view)) = &self.0
            && *known == key
            && view.counters.modseq == shared.counters.modseq
        {
            return Ok(Arc::clone(view));
        }

        let marks = own_seen(&store.snapshot(), key.tenant, key.account, reader);
        let Some(marks) = marks.map_err(unavailable)? else {
            return Ok(shared);
        };
        let view = Arc::new(shared.with_flags(|row| marks.flags(DocumentId::new(row.document), row.flags)));
        self.0 = Some((key, Arc::clone(&view)));
        Ok(view)
    }
}
