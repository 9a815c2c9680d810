//! The selected mailbox of a session.

use std::sync::Arc;

use crate::{
    backend::MailboxRef,
    numbers::{NumberSet, SequenceSet},
};

/// What the client knows of the selected mailbox.
#[derive(Clone, Debug)]
pub(crate) struct SelectedMailbox {
    pub(crate) mailbox: MailboxRef,
    pub(crate) is_read_only: bool,
    /// The UIDs that the client knows, including expunged messages that were not reported yet. Their positions are the sequence
    /// numbers.
    pub(crate) uids: Arc<NumberSet>,
    /// Messages from this UID on were not reported yet.
    pub(crate) uid_next: u32,
    /// The client has been told of all flag changes up to this MODSEQ.
    pub(crate) modseq: u64,
    /// Expunges, as well as changes of flags, were reported up to this MODSEQ.
    pub(crate) expunge_modseq: u64,
    /// The messages whose flags the current command has told the client, and the MODSEQ of those flags. They need not be reported
    /// again.
    pub(crate) known_flags: Option<(Arc<NumberSet>, u64)>,
    /// How many of the mailbox's keywords were reported in FLAGS, or `None` before the first report.
    pub(crate) keywords: Option<usize>,
    /// The UIDs that have `\Recent` in this session. The set may also include UIDs without a message.
    pub(crate) recent: Arc<NumberSet>,
    /// The UIDs of the saved search result, which a command names as `$`. RFC 5182
    pub(crate) saved: Arc<NumberSet>,
}

impl SelectedMailbox {
    /// The UIDs of the messages that a set of UIDs or sequence numbers names. Numbers without a message are ignored.
    pub(crate) fn resolve(&self, set: &SequenceSet, by_uid: bool) -> NumberSet {
        match set {
            SequenceSet::Saved => self.uids.intersection(&self.saved),
            _ if by_uid => self
                .uids
                .intersection(&set.numbers(self.uids.last().unwrap_or(0))),
            _ => self.uids.at_positions(&set.numbers(self.uids.len())),
        }
    }
}
