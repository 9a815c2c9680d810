//! The steps that a shard's owner takes in the [move](crate::moving) of a tenant to another shard.

use std::time::{Duration, Instant};

use message::id::TenantId;
use store::{
    engine::StoreError,
    key::{Key, Keyspace, SYSTEM_TENANT},
};

use super::group::Group;
use crate::{
    MAIN,
    placement::{Residence, Stage},
    records::{changed_range, layout_key, residence_key},
    request::{MoveStep, Response},
};

/// How long the writes of a tenant are held. The last two commits of a move follow within two seconds.
const HOLD_LIMIT: Duration = Duration::from_millis(1500);

/// A move without a step for this long has lost the node that was running it.
const SILENCE_LIMIT: Duration = Duration::from_secs(20);

/// What a shard's owner remembers of a tenant that is being moved away. It is not stored, so under the next owner the tenant's writes are
/// no longer paused.
#[derive(Clone, Copy)]
pub(super) struct MoveWatch {
    heard: Instant,
    /// The attempt that holds the tenant's writes, and when the hold began.
    hold: Option<(u64, Instant)>,
}

impl Group<'_> {
    pub(super) fn is_held(&self, tenant: TenantId) -> bool {
        self.holding(tenant).is_some()
    }

    fn holding(&self, tenant: TenantId) -> Option<u64> {
        let (attempt, since) = self.memory.moves.get(&tenant)?.hold?;
        (self.now < since + HOLD_LIMIT).then_some(attempt)
    }

    pub(super) fn move_step(
        &mut self,
        tenant: TenantId,
        number: u32,
        step: &MoveStep,
    ) -> Result<Response, StoreError> {
        let known = self.memory.layout.get(tenant).cloned();
        let last = known.as_ref().map_or(0, |it| it.number);
        let stage = match known {
            Some(residence) => Some(residence.stage),
            None => (self.shard == MAIN).then_some(Stage::Here),
        };

        let next = match (step, stage) {
            _ if tenant == SYSTEM_TENANT => return Ok(Response::Outdated),
            (MoveStep::Leave(target), Some(Stage::Here)) if number > last => Stage::Leaving(target.clone()),
            (MoveStep::Expect(source), None | Some(Stage::Gone(_))) if number > last => {
                Stage::Arriving(source.clone())
            }
            // The tenant has already arrived, and may have left again since.
            (MoveStep::Arrive, _) if number < last => return Ok(Response::Done),
            _ if number != last => return Ok(Response::Outdated),
            (MoveStep::Arrive, Some(Stage::Here)) => return Ok(Response::Done),

            (step, Some(Stage::Leaving(target))) => match self.leaving(tenant, step, target)? {
                Ok(next) => next,
                Err(response) => return Ok(response),
            },
            (MoveStep::Release, Some(Stage::Sent(target))) => Stage::Purging(target),
            (MoveStep::Purged, Some(Stage::Purging(home))) => Stage::Gone(home),
            (MoveStep::Arrive, Some(Stage::Arriving(_))) => Stage::Here,
            (MoveStep::Discard, Some(Stage::Arriving(source))) => Stage::Purging(source),

            // Imported writes are not commands: no object is deleted, and no node drops the tenant's key.
            (MoveStep::Import(writes), Some(Stage::Arriving(_))) => {
                writes.iter().for_each(|write| self.write(write.clone()));
                return Ok(Response::Done);
            }
            (MoveStep::Purge(keys), Some(Stage::Purging(_))) => {
                self.delete(keys);
                return Ok(Response::Done);
            }
            _ => return Ok(Response::Outdated),
        };

        self.set_residence(tenant, Residence { number, stage: next })?;
        Ok(Response::Done)
    }

    /// Applies a move step to a tenant that is leaving this shard. Returns the next stage, or the response if the stage does not change.
    fn leaving(
        &mut self,
        tenant: TenantId,
        step: &MoveStep,
        target: String,
    ) -> Result<Result<Stage, Response>, StoreError> {
        let holding = self.holding(tenant);
        let now = self.now;
        let watch = self.memory.moves.entry(tenant).or_insert(MoveWatch {
            heard: now,
            hold: None,
        });

        let next = match step {
            MoveStep::Copied(lists) => {
                watch.heard = now;
                self.delete(lists);
                return Ok(Err(Response::Done));
            }
            MoveStep::Hold(attempt) => {
                // Start the pause of writes only for a new attempt, so that repeating an attempt whose time is over does not extend the
                // pause.
                if watch.hold.is_none_or(|(last, _)| last != *attempt) {
                    watch.hold = Some((*attempt, now));
                }
                let is_still = self.is_held(tenant) && !self.memory.locks.has_keys_of(tenant);
                return Ok(Err(if is_still { Response::Done } else { Response::Busy }));
            }
            MoveStep::Send(attempt) if holding == Some(*attempt) => Stage::Sent(target),
            MoveStep::Send(_) => return Ok(Err(Response::Busy)),
            MoveStep::Cancel => Stage::Here,
            MoveStep::CancelIfSilent if now > watch.heard + SILENCE_LIMIT => Stage::Here,
            _ => return Ok(Err(Response::Outdated)),
        };

        self.end_leaving(tenant)?;
        Ok(Ok(next))
    }

    fn end_leaving(&mut self, tenant: TenantId) -> Result<(), StoreError> {
        self.memory.moves.remove(&tenant);
        self.changed.remove(&tenant);

        let snapshot = self.shards.set.shard(self.shard).database.snapshot();
        for list in snapshot.keys(&changed_range(tenant)) {
            self.write((Key::new(Keyspace::Meta, list?), None));
        }
        Ok(())
    }

    fn delete(&mut self, keys: &[Key]) {
        keys.iter().for_each(|key| self.write((key.clone(), None)));
    }

    fn set_residence(&mut self, tenant: TenantId, residence: Residence) -> Result<(), StoreError> {
        let version = self.memory.layout.version + 1;
        self.put(layout_key(), &version)?;
        self.put(residence_key(tenant), &residence)?;

        self.memory.layout.version = version;
        self.memory.layout.set(tenant, residence.clone());
        self.entry.residences.push((tenant, residence));
        Ok(())
    }
}
