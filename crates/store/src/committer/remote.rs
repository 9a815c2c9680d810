//! How a batch reads from a remote engine. One round trip for each key would limit the throughput of the whole store. So the
//! commands are first applied in a dry run, which reveals the keys that are not cached, and those keys are fetched together.

use std::{cell::RefCell, collections::BTreeSet};

use bytes::Bytes;

use super::{Batch, CachedValues};
use crate::{
    command::Proposal,
    engine::{StoreError, remote::RemoteEngine},
    key::{self, Key},
    queue::Task,
    shared::Core,
};

/// Before a batch is applied to a remote database, its commands are tried in dry runs to find the records to prefetch. This is
/// the most dry runs for one batch. A fetched record may refer to further records, which the next dry run finds; longer chains of
/// references are read one key at a time.
const MAX_DRY_RUNS: usize = 8;

/// Fills a cache with the records that `tasks` will read. A failure is ignored here, because the real reads of the tasks try
/// again.
pub(crate) fn prefetch_records_for_tasks<'t>(
    core: &Core,
    tasks: impl Iterator<Item = &'t Task>,
    cached: &CachedValues<'_>,
    load: &dyn Fn(&[Key]) -> Result<(), StoreError>,
) {
    let mut proposals = Vec::new();
    for task in tasks {
        if let Task::Propose(proposal) = task {
            proposals.push(&**proposal);
        }
    }

    for _ in 0..MAX_DRY_RUNS {
        let trials: Vec<_> = proposals
            .drain(..)
            .map(|proposal| (proposal, uncached_keys(core, cached, proposal)))
            .collect();
        let keys: BTreeSet<_> = trials.iter().flat_map(|(_, keys)| keys).cloned().collect();
        if keys.is_empty() || load(&Vec::from_iter(keys)).is_err() {
            return;
        }

        // A dry run, which finds the keys that a command reads, treats uncached keys as absent. If such a key exists after all,
        // the command may read further keys, so it needs another dry run.
        for (proposal, keys) in trials {
            let has_guessed_wrong = keys.iter().any(|key| cached(key).flatten().is_some());
            if has_guessed_wrong {
                proposals.push(proposal);
            }
        }
    }
}

/// Applies a proposal in a dry run, and returns the keys that it reads and that are not cached. The dry run assumes that those
/// keys are absent, which is right for keys with new ids.
fn uncached_keys(core: &Core, cached: &CachedValues<'_>, proposal: &Proposal) -> Vec<Key> {
    let uncached = RefCell::new(Vec::new());
    let read = |key: &Key| {
        let Some(stored) = cached(key) else {
            uncached.borrow_mut().push(key.clone());
            return Ok(None);
        };
        Ok(core.unseal(key, stored)?)
    };

    if proposal.command.keeps_result() {
        drop(read(&key::once::result(proposal.id)));
    }
    drop(proposal.apply(&read));
    uncached.into_inner()
}

impl Batch<'_> {
    /// Reads a key from the cache or the remote engine. A failed read stops the whole batch, because commands and their callers
    /// would otherwise mistake the outage for damaged data.
    pub(super) fn read_remote(
        &self,
        remote: &dyn RemoteEngine,
        key: &Key,
    ) -> Result<Option<Bytes>, StoreError> {
        if let Some(stored) = remote.cached(key) {
            return self.core.unseal(key, stored);
        }
        if let Some(error) = self.outage.get() {
            return Err(error.clone());
        }

        match remote.load(std::slice::from_ref(key)) {
            Ok(mut values) => self.core.unseal(key, values.pop().flatten()),
            Err(error) => Err(self.outage.get_or_init(|| error).clone()),
        }
    }
}
