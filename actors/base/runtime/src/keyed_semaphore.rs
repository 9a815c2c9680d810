//! Limits how much work runs at the same time for each key, such as an account.

use std::{collections::HashMap, hash::Hash, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::Semaphore;

/// A semaphore with `PERMITS` permits for each key that is in use.
#[derive(Debug)]
pub struct KeyedSemaphore<K, const PERMITS: usize>(Mutex<HashMap<K, Arc<Semaphore>>>);

impl<K, const PERMITS: usize> Default for KeyedSemaphore<K, PERMITS> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Eq + Hash, const PERMITS: usize> KeyedSemaphore<K, PERMITS> {
    /// The semaphore of a key. It is never closed.
    pub fn of(&self, key: K) -> Arc<Semaphore> {
        let mut all = self.0.lock();
        // Unused semaphores are removed before the map would grow.
        if all.len() == all.capacity() && !all.contains_key(&key) {
            all.retain(|_, semaphore| Arc::strong_count(semaphore) > 1);
        }
        Arc::clone(all.entry(key).or_insert_with(|| Semaphore::new(PERMITS).into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_independent_and_kept_only_while_they_are_in_use() {
        let locks = KeyedSemaphore::<u32, 1>::default();
        let _held = locks.of(0).try_acquire_owned().unwrap();
        assert!((1..1000).all(|key| locks.of(key).try_acquire().is_ok()));
        assert!(locks.of(0).try_acquire().is_err());
        assert!(locks.0.lock().len() < 10);
    }
}
