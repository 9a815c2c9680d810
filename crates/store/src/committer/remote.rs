//! How a batch reads from a remote engine. One round trip for each key would limit the whole store, so the commands are first
//! applied on trial, which shows the keys that are not cached.

use std::{cell::RefCell, collections::BTreeSet};

use bytes::Bytes;

use super::Batch;
use crate::{
    command::Proposal,
    engine::{StoreError, remote::RemoteEngine},
    key::{self, Key},
    queue::Task,
    shard::CachedValues,
    shared::Core,
};

/// A record may name further ones. Longer chains than this are read one key at a time.
const MAX_TRIALS: usize = 8;

/// Fills a cache with what these tasks will read. After a failure, their own reads try again.
pub(crate) fn load_for<'t>(
    core: &Core,
    tasks: impl Iterator<Item = &'t Task>,
    cached: &CachedValues<'_>,
    load: &dyn Fn(&[Key]) -> Result<(), StoreError>,
) {
    let mut proposals = Vec::from_iter(tasks.filter_map(|task| match task {
        Task::Propose(proposal) => Some(&**proposal),
        _ => None,
    }));

    for _ in 0..MAX_TRIALS {
        let trials = Vec::from_iter(
            proposals
                .drain(..)
                .map(|it| (it, uncached_keys(core, cached, it))),
        );
        let keys: BTreeSet<_> = trials.iter().flat_map(|(_, keys)| keys).cloned().collect();
        if keys.is_empty() || load(&Vec::from_iter(keys)).is_err() {
            return;
        }

        for (proposal, keys) in trials {
            let has_guessed_wrong = keys.iter().any(|key| cached(key).flatten().is_some());
            if has_guessed_wrong {
                proposals.push(proposal);
            }
        }
    }
}

/// Guesses that these keys are absent, which is right for those with new ids.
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
    /// A failure stops the whole batch: commands and their callers would take it for damage.
    pub(super) fn read_remote(
        &self,
        remote: &dyn RemoteEngine,
        key: &Key,
    ) -> Result<Option<Bytes>, StoreError> {
        if let Some(stored) = remote.cached(key) {
            return self.core.unseal(key, stored);
        }
        if let Some(why) = self.outage.get() {
            return Err(why.clone());
        }

        match remote.load(std::slice::from_ref(key)) {
            Ok(mut values) => self.core.unseal(key, values.pop().flatten()),
            Err(why) => Err(self.outage.get_or_init(|| why).clone()),
        }
    }
}
