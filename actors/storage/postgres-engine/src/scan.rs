//! Reads a range in pages, from either end. The first page is small, because many callers want only a few rows.

use std::{collections::VecDeque, ops::Bound};

use store::{
    engine::{Row, StoreError, remote::MAX_KEY_BYTES},
    key::{KeyRange, Keyspace},
};

const FIRST_PAGE: usize = 32;
/// Each page has this many times the rows of the page before.
const GROWTH: usize = 12;
const MAX_PAGE: usize = 4096;
/// The target for the largest page, in bytes. A page's size is estimated from the page before.
const PAGE_BYTES: usize = 2 << 20;

/// The keys from `start` up to, but not including, `end`.
#[derive(Clone)]
pub(crate) struct Span {
    pub(crate) space: Keyspace,
    pub(crate) start: Vec<u8>,
    pub(crate) end: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Columns {
    Keys,
    Rows,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Forward,
    Backward,
}

/// Rows at one end of a span, the outermost first.
#[derive(Clone)]
pub(crate) struct Page {
    pub(crate) rows: Vec<Row>,
    /// Whether the span has no other rows.
    pub(crate) is_last: bool,
}

pub(crate) struct PagedScan<F> {
    fetch: F,
    /// The part of the range between `front` and `back` that has not been read.
    unread: Option<Span>,
    front: VecDeque<Row>,
    /// The rows that were read from the end of the range, in descending order.
    back: VecDeque<Row>,
    limit: usize,
    max_limit: usize,
}

impl Span {
    fn of(range: &KeyRange) -> Self {
        let (start, end) = range.bounds();
        Self {
            space: range.space,
            start: match start {
                Bound::Included(key) => key.to_vec(),
                Bound::Excluded(key) => successor(key),
                Bound::Unbounded => Vec::new(),
            },
            end: match end {
                Bound::Included(key) => successor(key),
                Bound::Excluded(key) => key.to_vec(),
                Bound::Unbounded => vec![u8::MAX; MAX_KEY_BYTES + 1],
            },
        }
    }
}

impl Page {
    /// This page is the first page of the key range `read`. Returns its rows as the first page of the range `wanted`, if the page covers
    /// the start of that range.
    pub(crate) fn reuse(&self, read: &Span, wanted: &Span) -> Option<Self> {
        if wanted.space != read.space || wanted.start < read.start || wanted.end > read.end {
            return None;
        }

        let first = self.rows.partition_point(|(key, _)| *key < wanted.start);
        let end = self.rows.partition_point(|(key, _)| *key < wanted.end);
        let rows = self.rows.get(first..end)?.to_vec();
        let is_last = self.is_last || end < self.rows.len();
        (is_last || !rows.is_empty()).then_some(Self { rows, is_last })
    }
}

impl<F: Fn(&Span, Direction, usize) -> Result<Page, StoreError>> PagedScan<F> {
    pub(crate) fn new(range: &KeyRange, columns: Columns, fetch: F) -> Self {
        let may_have_chunks = range.space == Keyspace::Blob && columns == Columns::Rows;
        Self {
            fetch,
            unread: Some(Span::of(range)),
            front: VecDeque::new(),
            back: VecDeque::new(),
            limit: FIRST_PAGE,
            max_limit: if may_have_chunks { FIRST_PAGE } else { MAX_PAGE },
        }
    }

    fn next_page(&mut self, direction: Direction) -> Result<VecDeque<Row>, StoreError> {
        let Some(mut span) = self.unread.take() else {
            return Ok(VecDeque::new());
        };
        let Page { rows, is_last } = (self.fetch)(&span, direction, self.limit)?;

        if let Some((innermost, _)) = rows.last().filter(|_| !is_last) {
            match direction {
                Direction::Forward => span.start = successor(innermost),
                Direction::Backward => span.end = innermost.to_vec(),
            }
            self.unread = Some(span);

            let bytes: usize = rows.iter().map(|(key, value)| key.len() + value.len()).sum();
            let fitting = PAGE_BYTES * rows.len() / bytes.max(1);
            self.limit = (self.limit * GROWTH).min(fitting).clamp(1, self.max_limit);
        }
        Ok(rows.into())
    }
}

impl<F: Fn(&Span, Direction, usize) -> Result<Page, StoreError>> Iterator for PagedScan<F> {
    type Item = Result<Row, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.front.is_empty() {
            match self.next_page(Direction::Forward) {
                Ok(rows) => self.front = rows,
                Err(why) => return Some(Err(why)),
            }
        }
        self.front.pop_front().or_else(|| self.back.pop_back()).map(Ok)
    }
}

impl<F: Fn(&Span, Direction, usize) -> Result<Page, StoreError>> DoubleEndedIterator for PagedScan<F> {
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.back.is_empty() {
            match self.next_page(Direction::Backward) {
                Ok(rows) => self.back = rows,
                Err(why) => return Some(Err(why)),
            }
        }
        self.back.pop_front().or_else(|| self.front.pop_back()).map(Ok)
    }
}

fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
