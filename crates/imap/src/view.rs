//! A view: the in-memory list of a mailbox's messages at one MODSEQ, which takes 40 bytes per message. Copies of a view share their
//! unchanged chunks.

use std::{ops::RangeInclusive, sync::Arc};

use message::{
    Timestamp,
    mailbox::{Flags, Keywords, SystemFlags},
};

use crate::numbers::NumberSet;

/// The in-memory list of a mailbox's messages is divided into chunks of at most this many. A change copies only the chunks that it
/// touches.
const ROWS_PER_CHUNK: usize = 512;

/// The properties of a message that are kept in the mailbox's in-memory list of messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageRow {
    /// The message's UID in this mailbox.
    pub uid: u32,
    /// The message's document number in the full-text index.
    pub document: u32,
    /// The last three bytes of the message's id, with which the full-text index verifies that an entry belongs to this message. See
    /// [`search::id_check`].
    pub id_check: [u8; 3],
    /// The message's size in bytes (RFC822.SIZE).
    pub size: u32,
    /// The message's system flags, such as `\Seen`.
    pub flags: SystemFlags,
    /// The message's keywords, as indexes into [`MailboxView::keywords`]. This is `Arc<Vec<u8>>` because a pointer to a slice is
    /// twice as large.
    pub keywords: Option<Arc<Vec<u8>>>,
    /// The MODSEQ of the message's last change.
    pub modseq: u64,
    /// The time at which the message arrived (INTERNALDATE).
    pub internal_date: Timestamp,
}

impl MessageRow {
    /// The message's keywords, as indexes into [`MailboxView::keywords`].
    pub fn keyword_numbers(&self) -> &[u8] {
        self.keywords.as_ref().map_or(&[], |numbers| numbers)
    }
}

/// The counters of a mailbox.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MailboxCounters {
    /// The mailbox's UIDVALIDITY. A change of it tells clients that their cached UIDs are invalid.
    pub uid_validity: u32,
    /// The UID of the next message.
    pub uid_next: u32,
    /// The MODSEQ of the mailbox's last change.
    pub modseq: u64,
    /// The number of messages in the mailbox.
    pub messages: u64,
    /// The number of messages without `\Seen`.
    pub unseen: u32,
    /// The number of messages with `\Deleted`.
    pub deleted: u32,
    /// The total size of all messages, in bytes.
    pub octets: u64,
}

/// The messages of a mailbox at one MODSEQ.
#[derive(Clone, Debug, Default)]
pub struct MailboxView {
    /// The mailbox's counters at the MODSEQ of this view.
    pub counters: MailboxCounters,
    /// The keywords of the mailbox, to which rows refer by index.
    pub keywords: Keywords,
    uids: Arc<NumberSet>,
    chunks: Vec<Arc<RowChunk>>,
}

#[derive(Clone, Debug, Default)]
struct RowChunk {
    rows: Vec<MessageRow>,
    /// An upper bound for the UIDs in this chunk. All UIDs in the next chunk are higher.
    last_uid: u32,
    /// An upper bound for the MODSEQs in this chunk, with which a search for changes can skip it.
    modseq: u64,
}

impl MailboxView {
    /// The UIDs of all messages.
    pub const fn uids(&self) -> &Arc<NumberSet> {
        &self.uids
    }

    /// The approximate memory use of the view, in bytes.
    pub fn octets(&self) -> usize {
        self.uids.len() as usize * size_of::<MessageRow>() + self.uids.ranges().len() * size_of::<[u32; 3]>()
    }

    /// Adds a message, whose UID must be higher than all UIDs in the view.
    pub fn push(&mut self, row: MessageRow) {
        if self
            .chunks
            .last()
            .is_none_or(|chunk| chunk.rows.len() == ROWS_PER_CHUNK)
        {
            self.chunks.push(Arc::default());
        }
        Arc::make_mut(&mut self.uids).push(row.uid..=row.uid);
        if let Some(chunk) = self.chunks.last_mut().map(Arc::make_mut) {
            chunk.last_uid = row.uid;
            chunk.modseq = chunk.modseq.max(row.modseq);
            chunk.rows.push(row);
        }
    }

    /// Replaces the message with this UID, if there is one.
    pub fn replace(&mut self, row: MessageRow) {
        let index = self.chunks.partition_point(|chunk| chunk.last_uid < row.uid);
        if let Some(chunk) = self.chunks.get_mut(index).map(Arc::make_mut)
            && let Ok(index) = chunk.rows.binary_search_by_key(&row.uid, |old| old.uid)
            && let Some(old) = chunk.rows.get_mut(index)
        {
            chunk.modseq = chunk.modseq.max(row.modseq);
            *old = row;
        }
    }

    /// A copy of the view in which `flags_of` gives each message's system flags. The count of unseen messages is recomputed.
    #[must_use]
    pub fn with_flags(&self, flags_of: impl Fn(&MessageRow) -> SystemFlags) -> Self {
        let mut view = self.clone();
        view.counters.unseen = 0;
        for chunk in &mut view.chunks {
            if chunk.rows.iter().any(|row| flags_of(row) != row.flags) {
                for row in &mut Arc::make_mut(chunk).rows {
                    row.flags = flags_of(row);
                }
            }
            view.counters.unseen += chunk.rows.iter().filter(|row| row.flags.unseen()).count() as u32;
        }
        view
    }

    /// Removes the messages with these UIDs from the view. The counters are not updated.
    pub fn remove(&mut self, uids: &NumberSet) {
        self.uids = Arc::new(self.uids.without(uids));
        self.chunks.retain_mut(|chunk| {
            let first = chunk.rows.first().map_or(0, |row| row.uid);
            if uids.within(first..=chunk.last_uid).next().is_some() {
                let rows = &mut Arc::make_mut(chunk).rows;
                rows.retain(|row| !uids.contains(row.uid));
                rows.shrink_to_fit();
            }
            !chunk.rows.is_empty()
        });
    }

    /// The messages with UIDs in a range.
    pub fn range(&self, uids: RangeInclusive<u32>) -> impl Iterator<Item = &MessageRow> {
        let (first, last) = uids.into_inner();
        let chunks = self
            .chunks
            .iter()
            .skip(self.chunks.partition_point(|chunk| chunk.last_uid < first));
        chunks
            .flat_map(move |chunk| {
                chunk
                    .rows
                    .split_at(chunk.rows.partition_point(|row| row.uid < first))
                    .1
            })
            .take_while(move |row| row.uid <= last)
    }

    /// The messages with lower UIDs than this, the highest first.
    pub fn below(&self, uid: u32) -> impl Iterator<Item = &MessageRow> {
        let chunks = self
            .chunks
            .iter()
            .take(self.chunks.partition_point(|chunk| chunk.last_uid < uid) + 1);
        chunks
            .flat_map(|chunk| &chunk.rows)
            .rev()
            .skip_while(move |row| row.uid >= uid)
    }

    /// The message with this UID.
    pub fn row(&self, uid: u32) -> Option<&MessageRow> {
        self.range(uid..=uid).next()
    }

    /// The messages with these UIDs.
    pub fn rows<'v>(&'v self, uids: &NumberSet) -> impl Iterator<Item = &'v MessageRow> {
        uids.ranges().flat_map(|range| self.range(range))
    }

    /// The messages that were added or changed after a MODSEQ.
    pub fn changed_since(&self, modseq: u64) -> impl Iterator<Item = &MessageRow> {
        let chunks = self.chunks.iter().filter(move |chunk| chunk.modseq > modseq);
        chunks
            .flat_map(|chunk| &chunk.rows)
            .filter(move |row| row.modseq > modseq)
    }

    /// The flags of a message, with its keywords resolved from indexes to names.
    pub fn flags(&self, row: &MessageRow) -> Flags {
        let numbers = row.keyword_numbers().iter();
        Flags::new(
            row.flags,
            numbers.filter_map(|number| self.keywords.all().get(usize::from(*number)).cloned()),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(uid: u32, modseq: u64) -> MessageRow {
        MessageRow {
            uid,
            document: uid,
            id_check: [0; 3],
            size: 1,
            flags: SystemFlags::NONE,
            keywords: None,
            modseq,
            internal_date: Timestamp::EPOCH,
        }
    }

    #[test]
    fn changes_across_chunks_leave_a_copy_alone() {
        let mut view = MailboxView::default();
        (1..=2000).for_each(|uid| view.push(row(uid, 1)));
        let copy = view.clone();
        view.remove(&NumberSet::of_ranges([500..=1030, 1990..=2000]));
        [499, 600, 1536, 1537]
            .into_iter()
            .for_each(|uid| view.replace(row(uid, 2)));
        view.push(row(2005, 3));
        assert_eq!(view.uids().to_string(), "1:499,1031:1989,2005");
        assert!(view.range(0..=u32::MAX).map(|row| row.uid).eq(view.uids().iter()));
        assert!(
            view.changed_since(1)
                .map(|row| row.uid)
                .eq([499, 1536, 1537, 2005])
        );
        assert_eq!((view.row(600), copy.row(600)), (None, Some(&row(600, 1))));
        assert_eq!(
            (copy.changed_since(1).count(), copy.octets()),
            (0, 2000 * 40 + 12)
        );
    }
}
