//! A map of limited size whose entries expire.

use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;

use message::Tick;

/// A map whose entries expire. When it is full, the entry that would expire first is evicted.
#[derive(Debug)]
pub(crate) struct ExpiringMap<K, V> {
    capacity: usize,
    entries: HashMap<K, (Tick, V)>,
    by_expiry: BTreeSet<(Tick, K)>,
}

impl<K: Copy + Ord + Hash, V: Copy> ExpiringMap<K, V> {
    pub(crate) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            entries: HashMap::new(),
            by_expiry: BTreeSet::new(),
        }
    }

    pub(crate) fn get(&self, now: Tick, key: &K) -> Option<V> {
        let (expiry, value) = self.entries.get(key)?;
        (now < *expiry).then_some(*value)
    }

    /// Inserts or replaces the value of a key. If `expiry` has already been reached, the key is removed instead.
    pub(crate) fn insert(&mut self, now: Tick, key: K, expiry: Tick, value: V) {
        if let Some((expiry, _)) = self.entries.remove(&key) {
            self.by_expiry.remove(&(expiry, key));
        }
        while self.by_expiry.first().is_some_and(|(expiry, _)| *expiry <= now) {
            self.remove_first();
        }
        if expiry <= now || self.capacity == 0 {
            return;
        }
        if self.entries.len() >= self.capacity {
            self.remove_first();
        }
        self.entries.insert(key, (expiry, value));
        self.by_expiry.insert((expiry, key));
    }

    /// The entries that have not expired.
    pub(crate) fn iter(&self, now: Tick) -> impl Iterator<Item = (K, V)> {
        let valid = self.entries.iter().filter(move |(_, (expiry, _))| now < *expiry);
        valid.map(|(key, (_, value))| (*key, *value))
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    fn remove_first(&mut self) {
        if let Some((_, key)) = self.by_expiry.pop_first() {
            self.entries.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn both_indexes_agree_and_keep_to_the_capacity(
            capacity in 0_usize..4,
            steps in prop::collection::vec((0_u8..6, 0_u64..30, 0_u64..90), 0..40),
        ) {
            let mut map = ExpiringMap::new(capacity);
            let mut now = Tick::ZERO;
            for (key, pause, lifetime) in steps {
                now += Duration::from_secs(pause);
                map.insert(now, key, now + Duration::from_secs(lifetime), key);
                prop_assert!(map.len() <= capacity);
                prop_assert_eq!(map.by_expiry.len(), map.entries.len());
                for (expiry, key) in &map.by_expiry {
                    prop_assert_eq!(map.entries.get(key), Some(&(*expiry, *key)));
                }
            }
        }
    }
}
