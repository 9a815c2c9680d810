//! A snapshot of each shard, read as one.
//!
//! A tenant is read only from a snapshot that itself says that it has the tenant. So a node that has not heard of a move yet never
//! takes deleted rows for an empty mailbox. All records of one tenant are of one moment; those of different shards may not be.

use std::{
    cell::{OnceCell, RefCell},
    collections::{BTreeSet, HashMap},
    iter,
    ops::Bound,
    sync::Arc,
};

use bytes::Bytes;
use message::id::TenantId;
use store::{
    engine::{Row, Scan, Snapshot, StoreError},
    key::{Key, KeyRange, Keyspace, SYSTEM_TENANT, tenant_of},
    shard::{KeyHome, read_sequence, sequence_key, usage_key, write_sequence},
};

use super::{
    ShardSet,
    merge::{Keyed, Merge},
    unavailable::UnavailableSnapshot,
};
use crate::{
    MAIN,
    owner::usage,
    placement::{Layout, Placement, Residence, Stage},
    records::{self, residence_key},
};

pub(crate) struct ShardedSnapshot {
    set: Arc<ShardSet>,
    /// The placement of tenants, as it was before any of the snapshots began.
    placement: Arc<Placement>,
    parts: Vec<Part>,
    homes: RefCell<HashMap<TenantId, usize>>,
    /// Set if a tenant was in none of the snapshots.
    failure: OnceCell<StoreError>,
    skips_unavailable: bool,
}

struct Part {
    snapshot: Box<dyn Snapshot>,
    /// Whether the shard had an outage when the snapshot was taken.
    is_down: bool,
    /// Whether this shard's records of tenant moves (its layout) in the snapshot equal those in `placement`.
    is_as_known: OnceCell<bool>,
    /// The tenants of which this shard may have leftover rows that must be ignored, in order.
    strays: OnceCell<Vec<TenantId>>,
}

impl ShardedSnapshot {
    pub(crate) fn new(set: Arc<ShardSet>) -> Self {
        Self::including(set, MAIN)
    }

    /// A snapshot that reads one shard even if its outage has not been declared over yet.
    pub(crate) fn including(set: Arc<ShardSet>, included: usize) -> Self {
        let placement = set.placement.load_full();
        let mut parts = Vec::new();
        for index in set.indexes() {
            let outage = set.check_available(index).err().filter(|_| index != included);
            parts.push(Part {
                is_down: outage.is_some(),
                snapshot: match outage {
                    Some(error) => UnavailableSnapshot::boxed(error),
                    None => set.shard(index).database.snapshot(),
                },
                is_as_known: OnceCell::new(),
                strays: OnceCell::new(),
            });
        }

        Self {
            parts,
            skips_unavailable: false,
            set,
            placement,
            homes: RefCell::default(),
            failure: OnceCell::new(),
        }
    }

    pub(crate) fn is_down(&self, shard: usize) -> bool {
        self.parts.get(shard).is_some_and(|part| part.is_down)
    }

    fn is_skipped(&self, part: &Part) -> bool {
        self.skips_unavailable && part.is_down
    }

    /// The shard from which a tenant is read. If the trail of its moves ends at a shard that is down, that shard is the answer.
    pub(crate) fn shard_of(&self, tenant: TenantId) -> Result<usize, StoreError> {
        if tenant == SYSTEM_TENANT {
            return Ok(MAIN);
        }
        if let Some(shard) = self.homes.borrow().get(&tenant) {
            return Ok(*shard);
        }

        let mut shard = self.placement.guess(tenant, |name| self.set.index_of(name).ok());
        for _ in self.set.indexes() {
            if self.is_down(shard) {
                return Ok(shard);
            }
            match self.residence(shard, tenant)?.map(|it| it.stage) {
                // The tenant was sent to a shard that is down. That shard may have completed the move, and may have newer records.
                Some(Stage::Sent(next)) if self.is_down(self.set.index_of(&next)?) => {
                    return self.set.index_of(&next);
                }
                Some(Stage::Purging(next) | Stage::Gone(next)) => shard = self.set.index_of(&next)?,
                Some(Stage::Arriving(_)) => break,
                None if shard != MAIN => break,
                _ => {
                    self.homes.borrow_mut().insert(tenant, shard);
                    return Ok(shard);
                }
            }
        }

        let reason = match self.set.outdated_shards().first() {
            Some(name) => format!(
                "the shard {name} is from before a move of a tenant; restore all shards to the same time"
            ),
            None => "a tenant has moved to another shard during the read".to_owned(),
        };
        Err(self
            .failure
            .get_or_init(|| StoreError::Unavailable(reason))
            .clone())
    }

    fn part(&self, shard: usize) -> Result<&Part, StoreError> {
        let part = self.parts.get(shard);
        part.ok_or_else(|| StoreError::Unreadable("no such shard".to_owned()))
    }

    fn is_as_known(&self, shard: usize) -> Result<bool, StoreError> {
        let part = self.part(shard)?;
        if let Some(is_as_known) = part.is_as_known.get() {
            return Ok(*is_as_known);
        }

        let version = Layout::read_version(&*part.snapshot)?;
        let known = self.placement.0.get(shard).map(|layout| layout.version);
        Ok(*part.is_as_known.get_or_init(|| known == Some(version)))
    }

    fn residence(&self, shard: usize, tenant: TenantId) -> Result<Option<Residence>, StoreError> {
        if self.is_as_known(shard)? {
            return Ok(self.placement.residence(shard, tenant).cloned());
        }
        records::read(&*self.part(shard)?.snapshot, &residence_key(tenant))
    }

    fn strays(&self, shard: usize) -> Result<&[TenantId], StoreError> {
        let part = self.part(shard)?;
        if let Some(strays) = part.strays.get() {
            return Ok(strays);
        }

        let known = self.placement.0.get(shard).into_iter();
        let mut moving = BTreeSet::from_iter(known.flat_map(|layout| &layout.unsettled).copied());
        if !self.is_as_known(shard)? {
            for (tenant, residence) in &Layout::read(&*part.snapshot)?.residences {
                if self.placement.residence(shard, *tenant) != Some(residence) {
                    moving.insert(*tenant);
                }
            }
        }

        let mut strays = Vec::new();
        for tenant in moving {
            if self.shard_of(tenant)? != shard {
                strays.push(tenant);
            }
        }
        Ok(part.strays.get_or_init(|| strays))
    }

    fn of_tenant(&self, tenant: TenantId) -> Result<&dyn Snapshot, StoreError> {
        Ok(&*self.part(self.shard_of(tenant)?)?.snapshot)
    }

    fn scan<'s, T: Keyed + 's>(&'s self, range: &KeyRange, scan: ScanOf<T>) -> Scan<'s, T> {
        let scans = match only_tenant(range) {
            Some(tenant) => self.of_tenant(tenant).map(|snapshot| scan(snapshot, range)),
            None => self.merged(range, scan),
        };
        scans.unwrap_or_else(|why| Box::new(iter::once(Err(why))))
    }

    fn merged<'s, T: Keyed + 's>(
        &'s self,
        range: &KeyRange,
        scan: ScanOf<T>,
    ) -> Result<Scan<'s, T>, StoreError> {
        let mut scans: Vec<Scan<'s, T>> = Vec::new();
        for (shard, part) in self.parts.iter().enumerate() {
            if self.is_skipped(part) {
                continue;
            }
            let ranges = without(range, self.strays(shard)?).into_iter();
            scans.push(Box::new(
                ranges.flat_map(move |range| scan(&*part.snapshot, &range)),
            ));
        }
        Ok(Box::new(Merge::new(scans)))
    }

    fn values(&self, key: &Key) -> impl Iterator<Item = Result<Option<Bytes>, StoreError>> {
        let parts = self.parts.iter().filter(|part| !self.is_skipped(part));
        parts.map(|part| part.snapshot.get(key))
    }
}

type ScanOf<T> = for<'s> fn(&'s dyn Snapshot, &KeyRange) -> Scan<'s, T>;

impl Snapshot for ShardedSnapshot {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        match KeyHome::of(key) {
            KeyHome::Tenant(SYSTEM_TENANT) if *key == sequence_key() => {
                let sequences = self.values(key).map(|value| read_sequence(value?));
                Ok(write_sequence(sequences.sum::<Result<_, _>>()?).1)
            }
            KeyHome::Tenant(tenant) => self.of_tenant(tenant)?.get(key),
            KeyHome::AnyShard if *key == usage_key() => {
                usage::sum(self.values(key).collect::<Result<_, _>>()?)
            }
            KeyHome::AnyShard => self.values(key).find_map(Result::transpose).transpose(),
        }
    }

    fn has(&self, key: &Key) -> Result<bool, StoreError> {
        match KeyHome::of(key) {
            KeyHome::Tenant(tenant) => self.of_tenant(tenant)?.has(key),
            KeyHome::AnyShard => Ok(self.get(key)?.is_some()),
        }
    }

    fn rows(&self, range: &KeyRange) -> Scan<'_, Row> {
        let rows = self.scan(range, |snapshot, range| snapshot.rows(range));
        let usage = usage_key();
        if range.space != usage.space {
            return rows;
        }

        Box::new(rows.map(move |row| match row? {
            (key, _) if key == usage.bytes => Ok((key, self.get(&usage)?.unwrap_or_default())),
            row => Ok(row),
        }))
    }

    fn keys(&self, range: &KeyRange) -> Scan<'_, Bytes> {
        self.scan(range, |snapshot, range| snapshot.keys(range))
    }

    fn preload(&self, keys: &mut dyn Iterator<Item = Key>) {
        let mut by_shard = HashMap::<usize, Vec<Key>>::new();
        for key in keys {
            let shards = match KeyHome::of(&key) {
                KeyHome::Tenant(tenant) => self.shard_of(tenant).map_or(0..0, |shard| shard..shard + 1),
                KeyHome::AnyShard => self.set.indexes(),
            };
            shards.for_each(|shard| by_shard.entry(shard).or_default().push(key.clone()));
        }

        for (shard, keys) in by_shard {
            if let Ok(part) = self.part(shard) {
                part.snapshot.preload(&mut keys.into_iter());
            }
        }
    }

    fn skip_unavailable(&mut self) {
        self.skips_unavailable = true;
    }

    fn is_partial(&self) -> bool {
        self.parts.iter().any(|part| self.is_skipped(part))
    }

    fn check_available(&self) -> Result<(), StoreError> {
        if let Some(why) = self.failure.get() {
            return Err(why.clone());
        }
        self.parts
            .iter()
            .try_for_each(|part| part.snapshot.check_available())
    }
}

/// The tenant whose shard has all keys of a range, if there is one.
fn only_tenant(range: &KeyRange) -> Option<TenantId> {
    if range.space == Keyspace::Meta {
        return Some(SYSTEM_TENANT);
    }
    let (Bound::Included(start), _) = range.bounds() else {
        return None;
    };
    let tenant = tenant_of(start)?;

    let is_within = range.clone().within(&tenant.get().to_be_bytes()).bounds() == range.bounds();
    let may_be_anywhere = tenant == SYSTEM_TENANT && KeyHome::SPACES_OF_ANY_SHARD.contains(&range.space);
    (is_within && !may_be_anywhere).then_some(tenant)
}

/// The parts of a range around the keys of these tenants, which are in order.
fn without(range: &KeyRange, tenants: &[TenantId]) -> Vec<KeyRange> {
    let mut parts = Vec::new();
    let mut rest = Some(range.clone());
    for tenant in tenants {
        let Some(range) = rest.take() else { break };
        parts.push(range.clone().before(tenant.get().to_be_bytes().into()));

        let next = tenant.get().checked_add(1);
        rest = next.map(|next| range.starting(next.to_be_bytes().into()));
    }

    parts.extend(rest);
    parts.retain(|part| !part.is_empty());
    parts
}
