//! The rows of an index, and sorted lists of their numbers.

use std::sync::Arc;

use imap::view::MessageRow;
use message::{MessageId, ThreadId};

/// The number of rows in one chunk.
const CHUNK: usize = 512;

/// A message in a mailbox.
#[derive(Clone, Debug)]
pub struct IndexRow {
    /// The email that this row is a copy of.
    pub id: MessageId,
    /// The thread that the email belongs to now, after any merges.
    pub thread: ThreadId,
    /// The thread in the message's stored record, which may have been merged into `thread`.
    pub(super) stored_thread: ThreadId,
    /// The copy's row in the IMAP view of its mailbox.
    pub row: MessageRow,
    /// The MODSEQ at which the copy was appended.
    pub(super) appended: u64,
    /// The position of the copy's mailbox in the index.
    pub(super) mailbox: u16,
    /// Whether the email has other copies. Most have none, which saves looking for them.
    pub(super) has_others: bool,
}

impl IndexRow {
    /// The JMAP id of the row's email. The id changes when the email's thread is merged into another.
    #[must_use]
    pub fn jmap_id(&self) -> String {
        super::ids::email_id(self.id, self.stored_thread, self.thread)
    }

    pub(super) const fn is_visible(&self) -> bool {
        !self.row.flags.deleted()
    }
}

/// Rows by their numbers. Clones of this collection share the chunks that have not changed.
#[derive(Clone, Default)]
pub(super) struct IndexRows {
    chunks: Vec<Arc<Vec<IndexRow>>>,
    /// The numbers of removed rows, which are used again.
    pub(super) free: Vec<u32>,
}

#[expect(
    clippy::indexing_slicing,
    reason = "numbers come from `add`, and chunks never shrink"
)]
impl IndexRows {
    pub(super) fn get(&self, number: u32) -> &IndexRow {
        &self.chunks[number as usize / CHUNK][number as usize % CHUNK]
    }

    pub(super) fn get_mut(&mut self, number: u32) -> &mut IndexRow {
        &mut Arc::make_mut(&mut self.chunks[number as usize / CHUNK])[number as usize % CHUNK]
    }

    /// Picks the copy that represents an email: the oldest copy without `\Deleted`.
    pub(super) fn first(&self, copies: &[u32]) -> Option<u32> {
        let visible = copies.iter().copied().filter(|it| self.get(*it).is_visible());
        visible.min_by_key(|it| {
            let copy = self.get(*it);
            (copy.row.internal_date, copy.row.size)
        })
    }

    /// The number of rows, including removed ones.
    pub(super) fn len(&self) -> usize {
        let last = self.chunks.last();
        last.map_or(0, |last| (self.chunks.len() - 1) * CHUNK + last.len())
    }

    pub(super) fn add(&mut self, row: IndexRow) -> u32 {
        if let Some(number) = self.free.pop() {
            *self.get_mut(number) = row;
            return number;
        }
        let number = self.len();
        if number.is_multiple_of(CHUNK) {
            self.chunks.push(Arc::default());
        }
        Arc::make_mut(&mut self.chunks[number / CHUNK]).push(row);
        number as u32
    }
}

/// What rows are sorted by, before their ids.
#[derive(Clone, Copy)]
pub(super) enum SortedBy {
    Id,
    Thread,
    Date,
}

impl SortedBy {
    /// The sort key of a row. No two rows have the same key.
    fn key(self, rows: &IndexRows, number: u32) -> (u64, u64, u64, u32) {
        let row = rows.get(number);
        let first = match self {
            Self::Id => 0,
            Self::Thread => row.thread.get(),
            Self::Date => row.row.internal_date.as_millis(),
        };
        let id = u128::from_be_bytes(row.id.to_bytes());
        (first, (id >> 64) as u64, id as u64, number)
    }

    /// Where a row is in a list, or where it belongs.
    pub(super) fn position(self, rows: &IndexRows, list: &[u32], number: u32) -> Result<usize, usize> {
        list.binary_search_by_key(&self.key(rows, number), |other| self.key(rows, *other))
    }

    /// Adds rows to a sorted list. Each of its numbers is moved at most once.
    pub(super) fn insert(self, rows: &IndexRows, list: &mut Vec<u32>, mut new: Vec<u32>) {
        // By their numbers rows are nearly in the order of their ids and dates, which the stable sort makes use of.
        new.sort_unstable();
        let mut new: Vec<_> = new.into_iter().map(|number| self.key(rows, number)).collect();
        new.sort();
        let mut end = list.len();
        if list.capacity() < end + new.len() {
            list.reserve_exact(new.len() + end / 16);
        }
        list.resize(end + new.len(), 0);
        for (before, key) in new.into_iter().enumerate().rev() {
            let old = list.split_at(end).0;
            let position = old.partition_point(|other| self.key(rows, *other) < key);
            list.copy_within(position..end, position + before + 1);
            if let Some(place) = list.get_mut(position + before) {
                *place = key.3;
            }
            end = position;
        }
    }

    /// Removes rows from a sorted list. Each of its numbers is moved at most once.
    pub(super) fn remove(self, rows: &IndexRows, list: &mut Vec<u32>, old: &[u32]) {
        let positions = old.iter().flat_map(|number| self.position(rows, list, *number));
        let mut positions: Vec<usize> = positions.collect();
        positions.sort_unstable();
        let ends = positions.iter().skip(1).copied().chain([list.len()]);
        for (before, (position, end)) in positions.iter().zip(ends).enumerate() {
            list.copy_within(position + 1..end, position - before);
        }
        list.truncate(list.len() - positions.len());
    }
}

/// The range of a sorted list of row numbers for which `value` returns `wanted`.
pub(super) fn equal_range<'l, T: Ord>(list: &'l [u32], wanted: &T, value: impl Fn(u32) -> T) -> &'l [u32] {
    let rest = list.split_at(list.partition_point(|it| value(*it) < *wanted)).1;
    let length = rest.iter().take_while(|it| value(**it) == *wanted).count();
    rest.split_at(length).0
}
