//! Merges the scans of several shards in key order. A key that occurs in several scans is returned once.

use bytes::Bytes;
use store::engine::{Row, Scan, StoreError};

/// An item of a scan, which has a key to sort by.
pub(super) trait Keyed {
    fn key(&self) -> &Bytes;
}

impl Keyed for Bytes {
    fn key(&self) -> &Bytes {
        self
    }
}

impl Keyed for Row {
    fn key(&self) -> &Bytes {
        &self.0
    }
}

pub(super) struct Merge<'s, T>(Vec<Source<'s, T>>);

/// A scan, with the items that were taken from its ends.
struct Source<'s, T> {
    scan: Scan<'s, T>,
    front: Option<T>,
    back: Option<T>,
}

impl<'s, T: Keyed> Merge<'s, T> {
    pub(super) fn new(scans: Vec<Scan<'s, T>>) -> Self {
        let source = |scan| Source {
            scan,
            front: None,
            back: None,
        };
        Self(scans.into_iter().map(source).collect())
    }

    fn take_first(&mut self) -> Result<Option<T>, StoreError> {
        for source in self.0.iter_mut().filter(|it| it.front.is_none()) {
            source.front = source.scan.next().transpose()?.or_else(|| source.back.take());
        }

        let lowest = self
            .0
            .iter()
            .filter_map(|it| Some(it.front.as_ref()?.key()))
            .min()
            .cloned();
        Ok(take_all(self.0.iter_mut().map(|it| &mut it.front), lowest))
    }

    fn take_last(&mut self) -> Result<Option<T>, StoreError> {
        for source in self.0.iter_mut().filter(|it| it.back.is_none()) {
            source.back = source
                .scan
                .next_back()
                .transpose()?
                .or_else(|| source.front.take());
        }

        let highest = self
            .0
            .iter()
            .filter_map(|it| Some(it.back.as_ref()?.key()))
            .max()
            .cloned();
        Ok(take_all(self.0.iter_mut().map(|it| &mut it.back), highest))
    }
}

/// Takes all items with this key, and returns one of them.
fn take_all<'t, T: Keyed + 't>(
    items: impl Iterator<Item = &'t mut Option<T>>,
    key: Option<Bytes>,
) -> Option<T> {
    let mut taken = None;
    for item in items {
        taken = taken.or(item.take_if(|item| Some(item.key()) == key.as_ref()));
    }
    taken
}

impl<T: Keyed> Iterator for Merge<'_, T> {
    type Item = Result<T, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.take_first().transpose()
    }
}

impl<T: Keyed> DoubleEndedIterator for Merge<'_, T> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.take_last().transpose()
    }
}
