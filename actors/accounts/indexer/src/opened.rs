//! A cache of the parts of encrypted index blocks that searches have decrypted. Decrypting them takes about as long as searching them,
//! so this does for an encrypted store what the page cache does for a clear one. It is emptied every hour, and when an index is
//! deleted.

use std::{collections::HashMap, ops::Range, sync::Arc};

use parking_lot::Mutex;

use crate::{Owner, sealed::FileId};

const MAX_BYTES: usize = 64 << 20;
/// The memory overhead of a cached part besides its content, in bytes.
const PART_BYTES: usize = 128;

type PartKey = (FileId, Range<usize>);

#[derive(Default)]
pub(crate) struct OpenedParts(Mutex<Parts>);

#[derive(Default)]
struct Parts {
    by_owner: HashMap<Owner, HashMap<PartKey, Arc<[u8]>>>,
    bytes: usize,
}

impl OpenedParts {
    pub(crate) fn get_or_open(
        &self,
        owner: Owner,
        key: PartKey,
        open: impl FnOnce() -> Option<Vec<u8>>,
    ) -> Option<Vec<u8>> {
        let known = self
            .0
            .lock()
            .by_owner
            .get(&owner)
            .and_then(|parts| parts.get(&key))
            .cloned();
        if let Some(part) = known {
            return Some(part.to_vec());
        }

        let part = open()?;
        self.0.lock().keep(owner, key, &part);
        Some(part)
    }

    pub(crate) fn clear(&self) {
        *self.0.lock() = Parts::default();
    }
}

impl Parts {
    /// Caches a part, and evicts only parts of other accounts. Otherwise an index that does not fit into the cache would evict each of
    /// its own parts before the next search.
    fn keep(&mut self, owner: Owner, key: PartKey, part: &[u8]) {
        let bytes = PART_BYTES + part.len();
        while self.bytes + bytes > MAX_BYTES {
            let Some((_, parts)) = self.by_owner.extract_if(|other, _| *other != owner).next() else {
                return;
            };
            self.bytes -= parts.values().map(|part| PART_BYTES + part.len()).sum::<usize>();
        }

        if self
            .by_owner
            .entry(owner)
            .or_default()
            .insert(key, part.into())
            .is_none()
        {
            self.bytes += bytes;
        }
    }
}
