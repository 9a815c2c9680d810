//! The cache of verified passwords. When the server restarts itself, the old process passes the cache to the new process.

use std::sync::Arc;

use auth::PasswordCache;
use parking_lot::{Mutex, MutexGuard};

/// The most verified passwords that are cached. Each takes about 100 bytes.
const MAX_CACHED_PASSWORDS: usize = 100_000;

/// A handle to the cache of verified passwords. Clones share the cache.
#[derive(Clone, Debug)]
pub struct VerifiedPasswords(Arc<Mutex<PasswordCache>>);

impl Default for VerifiedPasswords {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(PasswordCache::new(
            rand::random(),
            MAX_CACHED_PASSWORDS,
        ))))
    }
}

impl VerifiedPasswords {
    /// Locks the cache of verified passwords until the guard is dropped.
    pub fn lock(&self) -> MutexGuard<'_, PasswordCache> {
        self.0.lock()
    }
}
