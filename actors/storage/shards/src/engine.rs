//! The engine of a store with shards. It reads each key from the shard that has it.

mod lazy;
mod merge;
mod opening;
mod outdated;
mod snapshot;
mod unavailable;

use std::{collections::HashMap, sync::Arc};

use arc_swap::ArcSwap;
use bytes::Bytes;
use message::id::{NodeId, TenantId};
use parking_lot::RwLock;
use store::{
    engine::{
        DiskUse, Engine, Group, Snapshot, StoreError,
        remote::{RemoteEngine, StoreLink},
    },
    key::Key,
    shard::{KeyHome, mirrored_keys, read_sequence, sequence_key},
};

pub use self::lazy::LazyDatabase;
pub(crate) use self::snapshot::ShardedSnapshot;
use crate::{
    LOG, MAIN, ShardDatabase, SortedWrites,
    follower::Shard,
    placement::{Layout, Placement, Stage},
};

/// The databases of a store. [`Shards`](crate::Shards) commits to them.
pub struct ShardedEngine(pub(crate) Arc<ShardSet>);

/// What a node knows of all shards.
pub(crate) struct ShardSet {
    main: Shard,
    others: Vec<Shard>,
    pub(crate) placement: ArcSwap<Placement>,
    /// The values of the [`mirrored_keys`], so that no committer waits for the main shard.
    pub(crate) mirrored: RwLock<HashMap<Key, Option<Bytes>>>,
}

impl ShardedEngine {
    /// Reads where the tenants are. Each database comes with the name of its shard. Blocks.
    ///
    /// A shard other than the main one may be down. Its tenants are then unavailable until [`Shards`](crate::Shards) has opened it.
    ///
    /// # Errors
    /// If the main shard cannot be read, a database must not be used, or a tenant is in a shard that is not among the given ones.
    pub fn open(
        main: (String, Box<dyn ShardDatabase>),
        others: Vec<(String, Box<dyn ShardDatabase>)>,
    ) -> Result<Self, StoreError> {
        let set = Arc::new(ShardSet {
            placement: ArcSwap::from_pointee(Placement(vec![Layout::default(); 1 + others.len()])),
            main: Shard::new(main),
            others: others.into_iter().map(Shard::new).collect(),
            mirrored: RwLock::default(),
        });
        set.open_available()?;
        set.find_outdated();
        Ok(Self(set))
    }

    /// The database of the main shard, if it is of this type.
    #[must_use]
    pub fn main<D: ShardDatabase>(&self) -> Option<&D> {
        let database: &dyn std::any::Any = &*self.0.main.database;
        database.downcast_ref()
    }
}

impl ShardSet {
    pub(crate) fn indexes(&self) -> std::ops::Range<usize> {
        MAIN..1 + self.others.len()
    }

    /// The shard with one of the [`Self::indexes`].
    pub(crate) fn shard(&self, index: usize) -> &Shard {
        let other = index.checked_sub(1).and_then(|index| self.others.get(index));
        other.unwrap_or(&self.main)
    }

    pub(crate) fn index_of(&self, name: &str) -> Result<usize, StoreError> {
        let found = self.indexes().find(|index| self.shard(*index).name == name);
        found.ok_or_else(|| StoreError::Poisoned(format!("this node is not configured for the shard {name}")))
    }

    /// The shard that has a tenant, unless that has just moved.
    pub(crate) fn guess(&self, tenant: TenantId) -> usize {
        let placement = self.placement.load();
        let shard = placement.guess(tenant, |name| self.index_of(name).ok());

        // If the tenant was sent to another shard that is down, name that shard: it may have completed the move, and may have newer
        // records than the source.
        if let Some(Stage::Sent(target)) = placement.residence(shard, tenant).map(|it| &it.stage)
            && let Ok(target) = self.index_of(target)
            && self.check_available(target).is_err()
        {
            return target;
        }
        shard
    }

    /// Fails at once while a shard other than the main one is down. The main shard is always tried.
    pub(crate) fn check_available(&self, index: usize) -> Result<(), StoreError> {
        if index == MAIN {
            return Ok(());
        }

        let shard = self.shard(index);
        match &shard.health.lock().outage {
            Some(reason) => Err(StoreError::Unavailable(format!("shard {}: {reason}", shard.name))),
            None => Ok(()),
        }
    }

    /// Reloads from the database the state that a shard's log entries normally keep up to date. Blocks.
    pub(crate) fn reload(&self, index: usize) -> Result<(), StoreError> {
        let shard = self.shard(index);
        let snapshot = shard.database.snapshot();
        let layout = Layout::read(&*snapshot)?;
        for name in layout.residences.values().filter_map(|it| it.stage.other()) {
            self.index_of(name)?;
        }

        if index == MAIN {
            let values = mirrored_keys()
                .into_iter()
                .map(|key| Ok((key.clone(), snapshot.get(&key)?)));
            let values = values.collect::<Result<_, StoreError>>()?;
            *self.mirrored.write() = values;
        }
        let sequence = read_sequence(snapshot.get(&sequence_key())?)?;
        shard
            .position
            .send_modify(|position| position.sequence = sequence);
        self.change_layout(index, |known| known.clone_from(&layout));
        Ok(())
    }

    pub(crate) fn change_layout(&self, index: usize, change: impl Fn(&mut Layout)) {
        self.placement.rcu(|placement| {
            let mut placement = Placement::clone(placement);
            placement.0.get_mut(index).map(&change);
            placement
        });
    }
}

impl Engine for ShardedEngine {
    /// Reads one key. A key of a tenant that has just moved may seem absent. The store then looks in a snapshot, which follows
    /// moves.
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        match KeyHome::of(key) {
            KeyHome::Tenant(tenant) if *key != sequence_key() => {
                let index = self.0.guess(tenant);
                self.0.check_available(index)?;
                let shard = self.0.shard(index);
                let cached = shard.leased_writer().and_then(|writer| writer.cached(key));
                cached.map_or_else(|| shard.database.get(key), Ok)
            }
            KeyHome::Tenant(_) => {
                // A store reads its sequence number (the count of committed commands) when it starts, which must work while a shard is
                // down.
                let mut snapshot = self.snapshot();
                snapshot.skip_unavailable();
                snapshot.get(key)
            }
            KeyHome::AnyShard => self.snapshot().get(key),
        }
    }

    /// Writes directly, for repairs while no node runs. Such repairs must be repeatable, because the write is atomic only within
    /// each shard.
    fn write(&self, group: Group) -> Result<(), StoreError> {
        let placement = self.0.placement.load();
        let mut by_shard = HashMap::<usize, SortedWrites>::new();
        for write in group.writes {
            let KeyHome::Tenant(tenant) = KeyHome::of_write(&write) else {
                return Err(StoreError::Unavailable(
                    "only the committers write this record".to_owned(),
                ));
            };

            // After an interrupted move of the tenant, write to both shards: the source is still read, and the target is about to take
            // over.
            let shard = self.0.guess(tenant);
            if let Some(Stage::Sent(target)) = placement.residence(shard, tenant).map(|it| &it.stage) {
                by_shard
                    .entry(self.0.index_of(target)?)
                    .or_default()
                    .extend([write.clone()]);
            }
            by_shard.entry(shard).or_default().extend([write]);
        }

        for (shard, writes) in by_shard {
            let writer = self.0.shard(shard).database.claim(NodeId::new(0))?;
            let writer =
                writer.ok_or_else(|| StoreError::Unavailable("another process owns a shard".to_owned()))?;
            // An empty log entry makes the nodes that read it reload their state.
            writer
                .commit(writes, &[])
                .map_err(|why| StoreError::Unavailable(why.to_string()))?;
        }
        Ok(())
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        if self.0.others.is_empty() {
            return self.0.main.database.snapshot();
        }
        Box::new(ShardedSnapshot::new(Arc::clone(&self.0)))
    }

    fn remote(&self) -> Option<&dyn RemoteEngine> {
        Some(self)
    }

    fn disk_use(&self) -> DiskUse {
        let mut sum = DiskUse::default();
        for index in self.0.indexes() {
            let shard = self.0.shard(index);
            let used = self
                .0
                .check_available(index)
                .and_then(|()| shard.database.disk_use());
            let used = used.unwrap_or_else(|why| {
                tracing::warn!(target: LOG, shard = shard.name, %why, "cannot read the sizes of the tables");
                DiskUse::default()
            });
            for space in used.spaces {
                match sum.spaces.iter_mut().find(|it| it.space == space.space) {
                    Some(known) => known.octets += space.octets,
                    None => sum.spaces.push(space),
                }
            }
        }
        sum
    }
}

/// The store has no committer of its own, so nothing is cached here.
impl RemoteEngine for ShardedEngine {
    fn attach(&self, _: StoreLink) {}

    fn cached(&self, _: &Key) -> Option<Option<Bytes>> {
        None
    }

    fn load(&self, keys: &[Key]) -> Result<Vec<Option<Bytes>>, StoreError> {
        let snapshot = self.snapshot();
        snapshot.preload(&mut keys.iter().cloned());
        keys.iter().map(|key| snapshot.get(key)).collect()
    }

    fn clear(&self) -> Result<(), StoreError> {
        Err(StoreError::Unavailable(
            "a store with shards cannot be cleared".to_owned(),
        ))
    }

    /// The outage of the main shard, if any. Only that outage stops the node: without another shard, the node still serves the
    /// tenants of the rest.
    fn outage(&self) -> Option<String> {
        self.0.main.health.lock().outage.clone()
    }

    fn is_available(&self, tenant: TenantId) -> bool {
        self.0.check_available(self.0.guess(tenant)).is_ok()
    }

    fn shard_sequences(&self) -> Vec<(String, u64)> {
        let mut sequences = Vec::new();
        if self.0.others.is_empty() {
            return sequences;
        }

        for index in self.0.indexes() {
            if self.0.check_available(index).is_ok() {
                let shard = self.0.shard(index);
                sequences.push((shard.name.clone(), shard.position.borrow().sequence));
            }
        }
        sequences
    }

    fn outdated_shards(&self) -> Vec<String> {
        self.0.outdated_shards()
    }

    fn refusal(&self) -> Option<String> {
        let mut shards = self.0.indexes().map(|index| self.0.shard(index));
        shards.find_map(|shard| {
            Some(format!(
                "shard {}: {}",
                shard.name,
                shard.health.lock().refusal.as_ref()?
            ))
        })
    }
}
