//! The requests that share a commit. Each sees the writes of those before it.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::{Arc, OnceLock},
    time::Instant,
};

use bytes::Bytes;
use message::id::TenantId;
use parking_lot::Mutex;
use serde::Serialize;
use store::{
    engine::{StoreError, Write},
    feed::Committed,
    key::{Key, SYSTEM_TENANT},
    shard::{KeyHome, Task, TaskEffect, is_announced, usage_key, write_sequence},
};

use super::{committer::Memory, usage};
use crate::{
    MAIN, ShardWriter, Shards, SortedWrites,
    log::{Entry, encode},
    placement::Stage,
    records::{ChangedKeys, LockMode, changed_key},
    request::{Batch, PreparedKey, Request, Response},
};

/// A group takes no further request when it has this many bytes.
const ENOUGH_BYTES: usize = 8 << 20;

pub(super) struct Group<'c> {
    pub(super) shards: &'c Shards,
    pub(super) shard: usize,
    writer: &'c dyn ShardWriter,
    pub(super) memory: Memory,
    pub(super) now: Instant,
    pub(super) entry: Entry,
    writes: SortedWrites,
    bytes: usize,
    commands: u64,
    changes: Vec<Committed>,
    /// The keys that this group has written of each tenant that is leaving the shard.
    pub(super) changed: BTreeMap<TenantId, ChangedKeys>,
    /// The first failed read. It stops the whole group, because commands would take a failed read for damaged data.
    failure: OnceLock<StoreError>,
    usage_key: Key,
}

/// A group that can be committed.
pub(super) struct FinishedGroup {
    pub(super) writes: SortedWrites,
    pub(super) entry: Entry,
    pub(super) memory: Memory,
    pub(super) commands: u64,
    pub(super) bytes: usize,
}

/// Whether a shard may write a key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Own,
    /// The key's tenant is about to leave the shard, so its writes are held.
    Held,
    Foreign,
}

/// What the participants of a transaction have locked. Empty for a task within one shard.
pub(super) type PreparedKeys<'l> = HashMap<&'l Key, &'l PreparedKey>;

impl<'c> Group<'c> {
    pub(super) fn new(shards: &'c Shards, shard: usize, writer: &'c dyn ShardWriter, memory: Memory) -> Self {
        let entry = Entry {
            number: writer.commits() + 1,
            epoch: writer.epoch(),
            owner: shards.node,
            sequence: 0,
            answers: Vec::new(),
            changes: Vec::new(),
            announced: Vec::new(),
            residences: Vec::new(),
            layout_version: 0,
        };
        Self {
            shards,
            shard,
            writer,
            memory,
            now: Instant::now(),
            entry,
            writes: SortedWrites::new(),
            bytes: 0,
            commands: 0,
            changes: Vec::new(),
            changed: BTreeMap::new(),
            failure: OnceLock::new(),
            usage_key: usage_key(),
        }
    }

    pub(super) const fn is_full(&self) -> bool {
        self.bytes >= ENOUGH_BYTES
    }

    /// Fills the cache with what these requests will read.
    pub(super) fn load_for<'r>(&self, requests: impl Iterator<Item = &'r Arc<Request>>) {
        let cached = |key: &Key| match self.access(KeyHome::of(key)) {
            Access::Own => self.writer.cached(key),
            Access::Held | Access::Foreign => Some(self.mirrored(key).flatten()),
        };
        let tasks = requests.filter_map(|request| Some(&**request.task()?));
        self.shards
            .link
            .load_for(tasks, &cached, &|keys| self.load(keys).map(drop));
    }

    /// Evaluates the requests of a batch until the group is full.
    pub(super) fn add(&mut self, batch: &Batch) {
        let mut responses = Vec::new();
        let mut turned_away = HashSet::new();
        for request in &batch.requests {
            if self.is_full() {
                break;
            }
            let response = self.perform(request, &mut turned_away);
            responses.push(response.unwrap_or_else(|why| self.fail(why)));
        }

        match encode(&responses) {
            Ok(responses) => self.entry.answers.push((batch.origin, responses)),
            Err(why) => drop(self.fail(why)),
        }
    }

    fn fail(&self, why: StoreError) -> Response {
        self.failure.get_or_init(|| why);
        Response::Busy
    }

    /// Performs one request. A task must not overtake an earlier task of its tenant that was turned away.
    fn perform(
        &mut self,
        request: &Request,
        turned_away: &mut HashSet<TenantId>,
    ) -> Result<Response, StoreError> {
        match request {
            Request::Task(task) => {
                let tenant = task.tenant().unwrap_or(SYSTEM_TENANT);
                let response = match self.access(KeyHome::Tenant(tenant)) {
                    Access::Foreign => Response::Elsewhere,
                    Access::Own if !turned_away.contains(&tenant) => self.run(task, tenant)?,
                    Access::Own | Access::Held => Response::Busy,
                };
                if matches!(response, Response::Busy) {
                    turned_away.insert(tenant);
                }
                Ok(response)
            }
            Request::Local(task) => self.run(task, SYSTEM_TENANT),
            Request::Prepare(id, lock) => self.prepare(*id, lock),
            Request::Decide {
                id,
                epoch,
                task,
                prepared,
            } => self.decide(*id, *epoch, task, prepared),
            Request::Finish(id, writes) => Ok(self.finish_prepared(*id, writes)),
            Request::Resolve(id) => self.resolve(*id),
            Request::Forget(id) => self.forget(*id),
            Request::Move(tenant, number, step) => self.move_step(*tenant, *number, step),
        }
    }

    fn run(&mut self, task: &Task, tenant: TenantId) -> Result<Response, StoreError> {
        let effect = match self.evaluate(task, &PreparedKeys::new()) {
            Ok(effect) => effect,
            Err(response) => return Ok(*response),
        };

        for write in effect.writes {
            self.write_for(tenant, write)?;
        }
        let sequence = self.count(effect.is_command);
        if !effect.changes.is_empty() {
            let changes = effect.changes;
            self.changes.push(Committed { sequence, changes });
        }
        Ok(Response::Reply(effect.reply))
    }

    /// What a task does, or why it cannot be done here and now.
    pub(super) fn evaluate(
        &self,
        task: &Task,
        prepared: &PreparedKeys<'_>,
    ) -> Result<TaskEffect, Box<Response>> {
        let obstacle = Mutex::new(None);
        let values = |key: &Key| {
            if let Some(locked) = prepared.get(key) {
                return Ok(locked.value.clone());
            }
            match self.obstacle(key, KeyHome::of(key), LockMode::Read) {
                None if *key == self.usage_key => usage::shown_to_commands(),
                None => self.get(key),
                Some(found) => Ok(self.mirrored(key).unwrap_or_else(|| {
                    obstacle.lock().get_or_insert(found);
                    None
                })),
            }
        };
        let effect = self.shards.link.evaluate(task, &values);

        let of_write = |write: &Write| match prepared.get(&write.0) {
            Some(locked) => (locked.mode != LockMode::Write).then_some(Response::Spans),
            None => self.obstacle(&write.0, KeyHome::of_write(write), LockMode::Write),
        };
        match obstacle
            .into_inner()
            .or_else(|| effect.writes.iter().find_map(of_write))
        {
            Some(response) => Err(Box::new(response)),
            None => Ok(effect),
        }
    }

    fn obstacle(&self, key: &Key, home: KeyHome, mode: LockMode) -> Option<Response> {
        match self.access(home) {
            Access::Foreign => Some(Response::Spans),
            Access::Own if self.memory.locks.allow(key, mode) => None,
            Access::Own | Access::Held => Some(Response::Busy),
        }
    }

    pub(super) fn access(&self, home: KeyHome) -> Access {
        let KeyHome::Tenant(tenant) = home else {
            return Access::Own;
        };
        match self.memory.layout.get(tenant).map(|it| &it.stage) {
            None if self.shard == MAIN => Access::Own,
            Some(Stage::Leaving(_)) if self.is_held(tenant) => Access::Held,
            Some(Stage::Here | Stage::Leaving(_)) => Access::Own,
            _ => Access::Foreign,
        }
    }

    /// The cached value of a key that is mirrored from the main shard. `None` on the main shard, which has these keys itself, and
    /// where they may be locked.
    fn mirrored(&self, key: &Key) -> Option<Option<Bytes>> {
        if self.shard == MAIN {
            return None;
        }
        self.shards.set.mirrored.read().get(key).cloned()
    }

    pub(super) fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        if let Some(value) = self.writes.get(key).cloned().or_else(|| self.writer.cached(key)) {
            return Ok(value);
        }
        Ok(self.load(std::slice::from_ref(key))?.pop().flatten())
    }

    /// Reads and caches the values from before this group.
    pub(super) fn load(&self, keys: &[Key]) -> Result<Vec<Option<Bytes>>, StoreError> {
        if let Some(why) = self.failure.get() {
            return Err(why.clone());
        }
        self.writer
            .load(keys)
            .map_err(|why| self.failure.get_or_init(|| why).clone())
    }

    /// Makes a write of a command of this tenant.
    pub(super) fn write_for(&mut self, tenant: TenantId, write: Write) -> Result<(), StoreError> {
        if write.0 == self.usage_key {
            let sum = usage::add_change(self.get(&write.0)?, write.1)?;
            self.write((write.0, sum));
            return Ok(());
        }

        self.note(tenant, &write);
        self.write(write);
        Ok(())
    }

    /// Passes a write on to those who need it: to all nodes through the log entry if they keep this key in memory, and to the list of
    /// changed keys if its tenant is being moved.
    pub(super) fn note(&mut self, tenant: TenantId, write: &Write) {
        if is_announced(&write.0) {
            self.entry.announced.push(write.clone());
        }
        if self.memory.layout.unsettled.is_empty() {
            return;
        }

        let tenant = match KeyHome::of_write(write) {
            KeyHome::Tenant(tenant) => tenant,
            KeyHome::AnyShard => tenant,
        };
        if let Some(Stage::Leaving(_)) = self.memory.layout.get(tenant).map(|it| &it.stage) {
            let changed = self.changed.entry(tenant).or_default();
            changed.keys.push(write.0.clone());
            changed.bytes += bytes_of(write);
        }
    }

    pub(super) fn write(&mut self, write: Write) {
        self.bytes += bytes_of(&write);
        self.writes.insert(write.0, write.1);
    }

    pub(super) fn put(&mut self, key: Key, record: &impl Serialize) -> Result<(), StoreError> {
        self.write((key, Some(encode(record)?)));
        Ok(())
    }

    /// Counts a request if it is a command, and returns the sequence number of the last command.
    pub(super) fn count(&mut self, is_command: bool) -> u64 {
        self.commands += u64::from(is_command);
        self.memory.sequence += u64::from(is_command);
        self.memory.sequence
    }

    pub(super) fn finish(mut self) -> Result<FinishedGroup, StoreError> {
        if let Some(why) = self.failure.take() {
            return Err(why);
        }

        for (tenant, changed) in std::mem::take(&mut self.changed) {
            self.put(changed_key(tenant, self.entry.number), &changed)?;
        }
        if self.commands > 0 {
            self.write(write_sequence(self.memory.sequence));
        }
        if !self.changes.is_empty() {
            self.entry
                .changes
                .push(self.shards.link.encode_changes(&self.changes)?);
        }
        self.entry.sequence = self.memory.sequence;
        self.entry.layout_version = self.memory.layout.version;

        Ok(FinishedGroup {
            writes: self.writes,
            entry: self.entry,
            memory: self.memory,
            commands: self.commands,
            bytes: self.bytes,
        })
    }
}

fn bytes_of((key, value): &Write) -> usize {
    key.bytes.len() + value.as_ref().map_or(0, Bytes::len)
}
