//! An owner's steps in a [two-phase commit](crate::transaction), as a participant and as the coordinator.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use message::id::TenantId;
use store::{
    engine::{StoreError, Write},
    feed::Committed,
    key::{Key, SYSTEM_TENANT},
    shard::{KeyHome, Task},
};

use super::group::{Access, Group, PreparedKeys};
use crate::{
    log::decode,
    records::{Decision, Lock, LockMode, TransactionId, decision_key, lock_key},
    request::{PreparedKey, Response},
};

/// The stored locks of a shard.
#[derive(Clone, Default)]
pub(super) struct Locks {
    by_transaction: HashMap<TransactionId, Arc<Lock>>,
    /// The lock mode of each locked key, with the number of transactions that hold it, which is one for [`LockMode::Write`].
    by_key: HashMap<Key, (LockMode, usize)>,
}

impl Locks {
    pub(super) fn allow(&self, key: &Key, wanted: LockMode) -> bool {
        let held = self.by_key.get(key);
        held.is_none_or(|(mode, _)| *mode == LockMode::Read && wanted == LockMode::Read)
    }

    pub(super) fn has_keys_of(&self, tenant: TenantId) -> bool {
        self.by_key
            .keys()
            .any(|key| KeyHome::of(key) == KeyHome::Tenant(tenant))
    }

    pub(super) fn add(&mut self, id: TransactionId, lock: Lock) {
        for (key, mode) in &lock.keys {
            self.by_key.entry(key.clone()).or_insert((*mode, 0)).1 += 1;
        }
        self.by_transaction.insert(id, Arc::new(lock));
    }

    fn remove(&mut self, id: TransactionId) {
        let Some(lock) = self.by_transaction.remove(&id) else {
            return;
        };
        for (key, _) in &lock.keys {
            match self.by_key.get_mut(key) {
                Some((_, holders)) if *holders > 1 => *holders -= 1,
                _ => drop(self.by_key.remove(key)),
            }
        }
    }
}

impl Group<'_> {
    /// Locks the keys for a transaction. Takes all keys or none, and never waits, so transactions cannot deadlock.
    pub(super) fn prepare(&mut self, id: TransactionId, lock: &Lock) -> Result<Response, StoreError> {
        let is_free = |(key, mode): &(Key, LockMode)| {
            self.access(KeyHome::of(key)) == Access::Own && self.memory.locks.allow(key, *mode)
        };
        if !lock.keys.iter().all(is_free) {
            return Ok(Response::Busy);
        }

        let keys = Vec::from_iter(lock.keys.iter().map(|(key, _)| key.clone()));
        self.load(&keys)?;
        let values = keys.iter().map(|key| self.get(key)).collect::<Result<_, _>>()?;

        self.put(lock_key(id), lock)?;
        Arc::make_mut(&mut self.memory.locks).add(id, lock.clone());
        Ok(Response::Values(values))
    }

    pub(super) fn finish_prepared(&mut self, id: TransactionId, writes: &[Write]) -> Response {
        // If the transaction has no lock here any more, its writes have been made already.
        if !self.memory.locks.by_transaction.contains_key(&id) {
            return Response::Done;
        }

        for write in writes {
            self.note(SYSTEM_TENANT, write);
            self.write(write.clone());
        }
        self.write((lock_key(id), None));
        Arc::make_mut(&mut self.memory.locks).remove(id);
        Response::Done
    }

    pub(super) fn decide(
        &mut self,
        id: TransactionId,
        epoch: u64,
        task: &Task,
        prepared: &[PreparedKey],
    ) -> Result<Response, StoreError> {
        // Refuse a transaction from an earlier epoch, or one that was aborted: its locks may have been released.
        if epoch != self.entry.epoch || self.memory.aborted.contains(&id) {
            return Ok(Response::Busy);
        }
        let tenant = task.tenant();
        if tenant.is_some_and(|tenant| self.access(KeyHome::Tenant(tenant)) != Access::Own) {
            return Ok(Response::Busy);
        }

        let by_key = PreparedKeys::from_iter(prepared.iter().map(|locked| (&locked.key, locked)));
        let effect = match self.evaluate(task, &by_key) {
            Ok(effect) => effect,
            Err(response) => return Ok(*response),
        };

        let mut writes =
            BTreeMap::from_iter(prepared.iter().map(|locked| (locked.shard.clone(), Vec::new())));
        for write in effect.writes {
            match by_key.get(&write.0) {
                Some(locked) => writes.entry(locked.shard.clone()).or_default().push(write),
                None => self.write_for(tenant.unwrap_or(SYSTEM_TENANT), write)?,
            }
        }

        let committed = [Committed {
            sequence: self.count(effect.is_command),
            changes: effect.changes,
        }];
        let has_changes = committed.iter().any(|it| !it.changes.is_empty());
        let changes = has_changes.then(|| self.shards.link.encode_changes(&committed));
        let decision = Decision {
            writes,
            changes: changes.transpose()?,
        };
        self.put(decision_key(id), &decision)?;
        Ok(Response::Decided(effect.reply, decision))
    }

    pub(super) fn resolve(&mut self, id: TransactionId) -> Result<Response, StoreError> {
        Arc::make_mut(&mut self.memory.aborted).insert(id);
        Ok(Response::Decision(self.decision(id)?))
    }

    pub(super) fn forget(&mut self, id: TransactionId) -> Result<Response, StoreError> {
        if let Some(decision) = self.decision(id)? {
            self.entry.changes.extend(decision.changes);
            self.write((decision_key(id), None));
        }
        Ok(Response::Done)
    }

    fn decision(&self, id: TransactionId) -> Result<Option<Decision>, StoreError> {
        self.get(&decision_key(id))?
            .map(|value| decode(&value))
            .transpose()
    }
}
