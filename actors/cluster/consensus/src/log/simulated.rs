//! A disk in memory, with the faults of a real one. A seed decides what a power cut keeps.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
};

use parking_lot::{Mutex, MutexGuard};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use super::{
    LogPosition,
    files::LogFiles,
    format::{VOTE, file_number},
    recovery,
};

/// The unit that is written atomically. It is smaller than on real disks, so that headers are torn too.
const SECTOR_OCTETS: usize = 32;

/// The directory of a log in tests. Clones share their files.
#[derive(Clone)]
pub struct SimulatedDisk(Arc<Mutex<Volume>>);

struct Volume {
    names: BTreeMap<String, Arc<Mutex<Inode>>>,
    durable_names: BTreeMap<String, Arc<Mutex<Inode>>>,
    /// How many more changes succeed before one fails.
    until_failure: Option<u32>,
    /// The value that `until_failure` gets when the next file is reused.
    after_reuse: Option<u32>,
    is_full: bool,
    random: StdRng,
}

#[derive(Default)]
struct Inode {
    cached: Vec<u8>,
    durable: Vec<u8>,
    /// The numbers of the sectors that were written since the last sync.
    dirty: Vec<std::ops::Range<usize>>,
}

impl SimulatedDisk {
    /// An empty disk.
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(Volume {
            names: BTreeMap::new(),
            durable_names: BTreeMap::new(),
            until_failure: None,
            after_reuse: None,
            is_full: false,
            random: StdRng::seed_from_u64(seed),
        })))
    }

    /// Lets the given number of writes, syncs and renames succeed, and fails the next one. `None` cancels the fault.
    pub fn fail_after(&self, changes: Option<u32>) {
        self.0.lock().until_failure = changes;
    }

    /// Like [`Self::fail_after`], but counts from the moment at which a purged file is reused.
    pub fn fail_after_reuse(&self, changes: Option<u32>) {
        self.0.lock().after_reuse = changes;
    }

    /// While the disk is full, no file can grow.
    pub fn set_full(&self, is_full: bool) {
        self.0.lock().is_full = is_full;
    }

    /// See [`Log::purge_damaged`](super::Log::purge_damaged).
    pub fn purge_damaged(&self, up_to: LogPosition) -> io::Result<()> {
        recovery::purge_damaged(self, up_to)
    }

    /// See [`Log::discard`](super::Log::discard).
    pub fn discard(&self) -> io::Result<()> {
        recovery::discard(self)
    }

    /// Loses a random part of the sectors and names that were not synced. The log must be opened again.
    pub fn cut_power(&self) {
        let Volume {
            names,
            durable_names,
            random,
            ..
        } = &mut *self.0.lock();
        let all: BTreeSet<String> = names.keys().chain(durable_names.keys()).cloned().collect();
        let mut kept = BTreeMap::new();
        for name in all {
            let version = if random.random() { &*names } else { &*durable_names };
            let Some(inode) = version.get(&name) else { continue };
            let mut inode = inode.lock();
            let share = random.random::<f64>().sqrt();
            inode.write_back(|| random.random_bool(share));
            let copy = Inode {
                cached: inode.durable.clone(),
                durable: inode.durable.clone(),
                dirty: Vec::new(),
            };
            kept.insert(name, Arc::new(Mutex::new(copy)));
        }
        (*names, *durable_names) = (kept.clone(), kept);
    }

    /// Inverts one bit of the byte at `offset` of a file.
    pub fn flip_bit(&self, name: &str, offset: usize) -> io::Result<()> {
        let mut volume = self.0.lock();
        let bit = 1u8 << volume.random.random_range(0..8u8);
        let Inode { cached, durable, .. } = &mut *volume.inode(name)?;
        for octet in cached.get_mut(offset).into_iter().chain(durable.get_mut(offset)) {
            *octet ^= bit;
        }
        Ok(())
    }

    /// Damages a file that has been on the disk for some time. The vote is spared, because no node can repair it.
    pub fn flip_any_bit(&self) -> io::Result<()> {
        let mut names = self.names()?;
        names.retain(|name| name != VOTE);
        let name = names
            .choose(&mut self.0.lock().random)
            .ok_or(io::ErrorKind::NotFound)?;
        let length = self.length(name)? as usize;
        self.0.lock().inode(name)?.write_back(|| true);
        let offset = self.0.lock().random.random_range(0..=length);
        self.flip_bit(name, offset)
    }

    /// Counts a change, and fails if that was requested.
    fn begin_change(&self) -> io::Result<MutexGuard<'_, Volume>> {
        let mut volume = self.0.lock();
        match volume.until_failure.take() {
            Some(0) => return Err(io::Error::other("simulated disk failure")),
            left => volume.until_failure = left.map(|left| left - 1),
        }
        Ok(volume)
    }
}

impl Volume {
    fn inode(&self, name: &str) -> io::Result<MutexGuard<'_, Inode>> {
        Ok(self.names.get(name).ok_or(io::ErrorKind::NotFound)?.lock())
    }
}

impl Inode {
    /// Marks all sectors clean, and makes those durable for which `succeeds` holds.
    fn write_back(&mut self, mut succeeds: impl FnMut() -> bool) {
        for sector in self.dirty.drain(..).flatten().filter(|_| succeeds()) {
            let octets = self.cached.chunks(SECTOR_OCTETS).nth(sector).unwrap_or_default();
            overwrite(&mut self.durable, sector * SECTOR_OCTETS, octets);
        }
    }
}

impl LogFiles for SimulatedDisk {
    fn names(&self) -> io::Result<Vec<String>> {
        Ok(self.0.lock().names.keys().cloned().collect())
    }

    fn length(&self, name: &str) -> io::Result<u64> {
        Ok(self.0.lock().inode(name)?.cached.len() as u64)
    }

    fn read(&self, name: &str, offset: u64, length: u64) -> io::Result<Vec<u8>> {
        let volume = self.0.lock();
        let inode = volume.inode(name)?;
        let rest = inode.cached.get(offset as usize..).unwrap_or_default();
        Ok(rest.get(..length as usize).unwrap_or(rest).to_vec())
    }

    fn create(&self, name: &str) -> io::Result<()> {
        self.begin_change()?.names.insert(name.to_owned(), Arc::default());
        Ok(())
    }

    fn write(&self, name: &str, offset: u64, octets: &[u8]) -> io::Result<()> {
        let volume = self.begin_change()?;
        let (mut inode, offset) = (volume.inode(name)?, offset as usize);
        let room = inode.cached.len().saturating_sub(offset);
        let is_short = volume.is_full && room < octets.len();
        let octets = octets.get(..room).filter(|_| is_short).unwrap_or(octets);
        overwrite(&mut inode.cached, offset, octets);
        inode
            .dirty
            .push(offset / SECTOR_OCTETS..(offset + octets.len()).div_ceil(SECTOR_OCTETS));
        match is_short {
            true => Err(io::Error::new(io::ErrorKind::StorageFull, "simulated full disk")),
            false => Ok(()),
        }
    }

    /// A failed sync writes some sectors. As on Linux, the others stay readable, and a later sync does not write them.
    fn sync(&self, name: &str) -> io::Result<()> {
        let result = self.begin_change().map(drop);
        let mut random = StdRng::from_rng(&mut self.0.lock().random);
        let share = random.random::<f64>().sqrt();
        self.0
            .lock()
            .inode(name)?
            .write_back(|| result.is_ok() || random.random_bool(share));
        result
    }

    fn make_durable(&self, name: &str) -> io::Result<()> {
        self.write(name, 0, &self.read(name, 0, u64::MAX)?)?;
        self.sync(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut volume = self.begin_change()?;
        let inode = volume.names.remove(from).ok_or(io::ErrorKind::NotFound)?;
        volume.names.insert(to.to_owned(), inode);
        if let Some(changes) = volume.after_reuse.take_if(|_| file_number(to).is_some()) {
            volume.until_failure = Some(changes);
        }
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.begin_change()?
            .names
            .remove(name)
            .ok_or(io::ErrorKind::NotFound)?;
        Ok(())
    }

    fn sync_directory(&self) -> io::Result<()> {
        let mut volume = self.begin_change()?;
        volume.durable_names = volume.names.clone();
        Ok(())
    }
}

fn overwrite(file: &mut Vec<u8>, offset: usize, octets: &[u8]) {
    match file.get_mut(offset..offset + octets.len()) {
        Some(existing) => existing.copy_from_slice(octets),
        None => {
            file.resize(offset, 0);
            file.extend_from_slice(octets);
        }
    }
}
