//! Ranges of keys.

use std::ops::Bound;

use super::{Key, Keyspace, after_prefix};

/// The keys of one keyspace from a first key up to, but not including, an end.
#[derive(Clone, Debug)]
pub struct KeyRange {
    /// The keyspace.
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

    /// The keys that begin with these octets.
    #[must_use]
    pub fn prefix(space: Keyspace, prefix: impl Into<Vec<u8>>) -> Self {
        let start = prefix.into();
        let end = after_prefix(&start);
        Self { space, start, end }
    }

    /// The part from a key on.
    #[must_use]
    pub fn starting(self, key: Vec<u8>) -> Self {
        let start = self.start.max(key);
        Self { start, ..self }
    }

    /// The part after a key, if one is given.
    #[must_use]
    pub fn after(self, key: Option<&[u8]>) -> Self {
        match key {
            Some(key) => self.starting(successor(key)),
            None => self,
        }
    }

    /// The part before a key.
    #[must_use]
    pub fn before(self, key: Vec<u8>) -> Self {
        let end = self.end.into_iter().chain([key]).min();
        Self { end, ..self }
    }

    /// The part whose keys begin with these octets.
    #[must_use]
    pub fn within(self, prefix: &[u8]) -> Self {
        let end = self.end.into_iter().chain(after_prefix(prefix)).min();
        Self { end, ..self }.starting(prefix.to_vec())
    }

    /// The first key after it; `None` if it extends to the end of the keyspace.
    #[must_use]
    pub fn end(&self) -> Option<&[u8]> {
        self.end.as_deref()
    }

    /// Whether no key can be in it.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.end().is_some_and(|end| *end <= *self.start)
    }

    /// Its bounds, as ordered maps take them.
    #[must_use]
    pub fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        let end = self.end().map_or(Bound::Unbounded, Bound::Excluded);
        (Bound::Included(&self.start), end)
    }
}

impl Key {
    /// The keys that begin with this one.
    pub(crate) fn into_range(self) -> KeyRange {
        KeyRange::prefix(self.space, self.bytes)
    }
}

/// The lowest key that is greater than this one.
pub(crate) fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
