//! Ranges of keys.

use std::ops::Bound;

use super::{Key, Keyspace, first_key_after_prefix};

/// The keys of one keyspace from a first key up to, but not including, an end.
#[derive(Clone, Debug)]
pub struct KeyRange {
    /// The keyspace in which the range lies.
    pub space: Keyspace,
    start: Vec<u8>,
    end: Option<Vec<u8>>,
}

impl KeyRange {
    /// All keys of a keyspace.
    #[must_use]
    pub fn all(space: Keyspace) -> Self {
        Self::prefix(space, [])
    }

    /// Returns the range of all keys that begin with `prefix`.
    #[must_use]
    pub fn prefix(space: Keyspace, prefix: impl Into<Vec<u8>>) -> Self {
        let start = prefix.into();
        let end = first_key_after_prefix(&start);
        Self { space, start, end }
    }

    /// Narrows the range to the keys from `key` on, including `key`.
    #[must_use]
    pub fn starting(self, key: Vec<u8>) -> Self {
        let start = self.start.max(key);
        Self { start, ..self }
    }

    /// Narrows the range to the keys after `key`. With `None`, the range stays as it is.
    #[must_use]
    pub fn after(self, key: Option<&[u8]>) -> Self {
        match key {
            Some(key) => self.starting(next_possible_key(key)),
            None => self,
        }
    }

    /// Narrows the range to the keys before `key`.
    #[must_use]
    pub fn before(self, key: Vec<u8>) -> Self {
        let end = self.end.into_iter().chain([key]).min();
        Self { end, ..self }
    }

    /// Narrows the range to the keys that begin with `prefix`.
    #[must_use]
    pub fn within(self, prefix: &[u8]) -> Self {
        let end = self.end.into_iter().chain(first_key_after_prefix(prefix)).min();
        Self { end, ..self }.starting(prefix.to_vec())
    }

    /// Returns the first key after the range; `None` if the range extends to the end of the keyspace.
    #[must_use]
    pub fn end(&self) -> Option<&[u8]> {
        self.end.as_deref()
    }

    /// Whether no key can be in the range.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.end().is_some_and(|end| *end <= *self.start)
    }

    /// Returns the range's bounds in the form that ordered maps take.
    #[must_use]
    pub fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        let end = self.end().map_or(Bound::Unbounded, Bound::Excluded);
        (Bound::Included(&self.start), end)
    }
}

impl Key {
    /// Returns the range of all keys that have this key as their prefix.
    pub(crate) fn into_range(self) -> KeyRange {
        KeyRange::prefix(self.space, self.bytes)
    }
}

/// Returns the lowest key that is greater than `key`.
pub(crate) fn next_possible_key(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
