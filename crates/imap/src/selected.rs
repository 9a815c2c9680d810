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
    /// Its messages, including expunged ones that were not reported yet. Their positions are the sequence numbers.
    pub(crate) uids: Arc<NumberSet>,
    /// Messages from this UID on were not reported yet.
    pub(crate) uid_next: u32,
    /// Changes of flags up to this MODSEQ were reported.
    pub(crate) modseq: u64,
    /// Expunges, too, up to this one.
    pub(crate) complete_modseq: u64,
    /// Messages whose flags the client knows from the current command, up to a later MODSEQ.
    pub(crate) known: Option<(Arc<NumberSet>, u64)>,
    /// How many keywords were reported.
    pub(crate) keywords: Option<usize>,
    /// The UIDs that have `\Recent` in this session, if they exist.
    pub(crate) recent: Arc<NumberSet>,
    /// The UIDs that `$` stands for.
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
