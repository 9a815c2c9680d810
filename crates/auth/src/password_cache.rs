//! A cache of verified passwords, so that a client that logs in every minute does not cost an Argon2 hash each time.
//!
//! It contains no passwords, but keyed BLAKE3 hashes of account, stored hash and password. The key is only in memory. A changed
//! password does not match any more, because its stored hash differs.

use std::any::Any;
use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::sync::Weak;
use std::time::Duration;

use message::{AccountId, Tick};
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::expiring_map::ExpiringMap;
use crate::password::{MAX_PASSWORD, PasswordHash};
use crate::secret::Secret;

/// A weak reference to an object that lives as long as a client's connection.
pub type PasswordHolder = Weak<dyn Any + Send + Sync>;

type Halves = ([u8; 16], [u8; 16]);

/// The content of a cache, for the next process. It allows fast guessing, so it must never be written to a disk.
#[derive(Serialize, Deserialize)]
pub struct SavedPasswords {
    key: [u8; 32],
    hashes: BTreeSet<Halves>,
}

/// Verified passwords.
pub struct PasswordCache {
    key: Zeroizing<[u8; 32]>,
    /// The keyed hashes of verified passwords, each split in two: the first half is the map's key, and the second half is compared in
    /// constant time.
    entries: ExpiringMap<[u8; 16], [u8; 16]>,
    /// The passwords of open connections, keyed by the memory address of their holder.
    held: HashMap<usize, (PasswordHolder, Halves)>,
}

impl PasswordCache {
    /// A cache of `capacity` passwords, which need about 120 octets each. `key` must be random.
    pub fn new(key: [u8; 32], capacity: usize) -> Self {
        Self {
            key: Zeroizing::new(key),
            entries: ExpiringMap::new(capacity),
            held: HashMap::new(),
        }
    }

    /// Whether this password of the account was verified against this stored hash. If not, it may still be right.
    pub fn contains(&self, now: Tick, account: AccountId, stored: &PasswordHash, password: &Secret) -> bool {
        if password.len() > MAX_PASSWORD {
            return false;
        }
        let (first, second) = self.hash(account, stored, password);
        let found = self.entries.get(now, &first);
        found.is_some_and(|found| bool::from(found.ct_eq(&second)))
    }

    /// Caches a password that [`PasswordHash::verify`] has accepted, for a limited time.
    pub fn insert(
        &mut self,
        now: Tick,
        lifetime: Duration,
        account: AccountId,
        stored: &PasswordHash,
        password: &Secret,
    ) {
        let (first, second) = self.hash(account, stored, password);
        self.entries.insert(now, first, now + lifetime, second);
    }

    /// Remembers a verified password for as long as the connection `holder` is open, so that [`Self::export`] includes it even after
    /// its cache entry has expired.
    pub fn hold(
        &mut self,
        holder: PasswordHolder,
        account: AccountId,
        stored: &PasswordHash,
        password: &Secret,
    ) {
        if self.held.len() == self.held.capacity() {
            self.held.retain(|_, (holder, _)| holder.strong_count() > 0);
            // Reserve room, so that the next scan for closed connections comes only after as many logins as there are entries now.
            self.held.reserve(self.held.len());
        }
        let hash = self.hash(account, stored, password);
        self.held.insert(holder.as_ptr().addr(), (holder, hash));
    }

    /// Exports the hashes of the cached passwords that have not expired, or whose connection is still open.
    pub fn export(&self, now: Tick) -> SavedPasswords {
        let held = self.held.values().filter(|(holder, _)| holder.strong_count() > 0);
        SavedPasswords {
            key: *self.key,
            hashes: held
                .map(|(_, hash)| *hash)
                .chain(self.entries.iter(now))
                .collect(),
        }
    }

    /// Fills an empty cache with the passwords exported from another cache, which expire after `lifetime`.
    pub fn import(&mut self, now: Tick, lifetime: Duration, saved: SavedPasswords) {
        *self.key = saved.key;
        for (first, second) in saved.hashes {
            self.entries.insert(now, first, now + lifetime, second);
        }
    }

    /// The number of passwords, expired ones included.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether the cache has no passwords.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn hash(&self, account: AccountId, stored: &PasswordHash, password: &Secret) -> Halves {
        let mut hasher = blake3::Hasher::new_keyed(&self.key);
        hasher.update(account.as_bytes());
        // The stored hash is reduced to a fixed length, so that no other account, hash and password give the same input bytes.
        hasher.update(blake3::hash(stored.to_phc().as_bytes()).as_bytes());
        hasher.update(password.expose());
        let [mut first, mut second] = [[0; 16]; 2];
        let mut output = hasher.finalize_xof();
        output.fill(&mut first);
        output.fill(&mut second);
        (first, second)
    }
}

impl fmt::Debug for PasswordCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PasswordCache")
            .field("len", &self.len())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::password::{Cost, SALT_LENGTH};

    #[test]
    fn a_password_matches_its_account_its_hash_and_its_time() {
        let stored = |password: &str, salt: u8| {
            let cost = Cost::new(8, 1, 1).unwrap();
            PasswordHash::create(&Secret::new(password), [salt; SALT_LENGTH], cost).unwrap()
        };
        let account = |number: u8| AccountId::from_bytes([number; 16]);
        let at = |secs: u64| Tick::ZERO + Duration::from_secs(secs);
        let mut cache = PasswordCache::new([9; 32], 10);
        let (hash, password) = (stored("secret", 1), Secret::new("secret"));
        cache.insert(at(0), Duration::from_secs(60), account(1), &hash, &password);
        assert!(cache.contains(at(59), account(1), &hash, &password));
        assert!(!cache.contains(at(60), account(1), &hash, &password));
        assert!(!cache.contains(at(1), account(2), &hash, &password));
        assert!(!cache.contains(at(1), account(1), &hash, &Secret::new("secre")));
        assert!(!cache.contains(at(1), account(1), &stored("secret", 2), &password));
        assert!(!cache.contains(at(1), account(1), &stored("other", 1), &password));
        cache.insert(at(1), Duration::ZERO, account(1), &hash, &password);
        assert!(cache.is_empty());
    }

    #[test]
    fn recent_passwords_and_those_of_open_connections_are_exported() {
        let (password, minute) = (Secret::new("secret"), Duration::from_secs(60));
        let hash = PasswordHash::create(&password, [1; SALT_LENGTH], Cost::new(8, 1, 1).unwrap()).unwrap();
        let [open, closed, recent] = [1, 2, 3].map(|number| AccountId::from_bytes([number; 16]));
        let connection: std::sync::Arc<dyn Any + Send + Sync> = std::sync::Arc::new(());
        let (mut cache, mut next) = (PasswordCache::new([9; 32], 10), PasswordCache::new([8; 32], 10));
        cache.insert(Tick::ZERO + minute, minute, recent, &hash, &password);
        cache.insert(Tick::ZERO, minute, closed, &hash, &password);
        cache.hold(std::sync::Arc::downgrade(&connection), open, &hash, &password);
        cache.hold(Weak::<()>::new(), closed, &hash, &password);
        next.import(Tick::ZERO, minute, cache.export(Tick::ZERO + minute));
        let known = [open, closed, recent].map(|it| next.contains(Tick::ZERO, it, &hash, &password));
        assert_eq!(known, [true, false, true]);
    }
}
