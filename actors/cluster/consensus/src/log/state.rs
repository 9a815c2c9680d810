//! The log as its callers see it, including the changes that are not yet written. No I/O happens here.

use std::{collections::VecDeque, ops::Range, time::Duration};

use bytes::Bytes;

use super::{
    Synced,
    format::{LogPosition, LogRecord, MAX_RECORD_OCTETS, stored_octets},
    manifest::{LogManifest, Sizes},
    writer::LogJob,
};

/// The number of recent syncs from which the percentile of sync times is computed.
const SYNC_SAMPLES: usize = 1000;

pub(super) struct LogState {
    pub manifest: LogManifest,
    pub vote: Option<Bytes>,
    pub jobs: Vec<LogJob>,
    pub unsynced_octets: u64,
    pub sync_times: VecDeque<Duration>,
    pub is_closed: bool,
    /// The index of the last record in the [retired](Self::retire_files) files, which are deleted after a purge instead of being reused.
    pub retired: Option<u64>,
    /// The newest records of the log, including at least all that are not synced.
    cache: VecDeque<LogRecord>,
    cache_octets: u64,
    sizes: Sizes,
}

impl LogState {
    pub(super) fn new(manifest: LogManifest, vote: Option<Bytes>, sizes: Sizes) -> Self {
        Self {
            manifest,
            vote,
            jobs: Vec::new(),
            unsynced_octets: 0,
            sync_times: VecDeque::new(),
            is_closed: false,
            retired: None,
            cache: VecDeque::new(),
            cache_octets: 0,
            sizes,
        }
    }

    pub(super) fn append(&mut self, records: Vec<LogRecord>, done: Synced) {
        if let Err(reason) = self.check(&records) {
            return self.jobs.push(LogJob::Refuse(done, reason));
        }
        for record in records {
            let octets = stored_octets(&record);
            if self.manifest.tail.offset + octets > self.sizes.file {
                self.manifest.begin_file();
                self.save_manifest();
            }
            self.manifest.push(&record, self.sizes);
            self.unsynced_octets += octets;
            self.cache_octets += octets;
            self.cache.push_back(record.clone());
            self.jobs.push(LogJob::Append(record));
        }
        self.jobs.push(LogJob::Confirm(done));
    }

    fn check(&self, records: &[LogRecord]) -> Result<(), String> {
        let mut previous = self.manifest.last().map(|last| last.index);
        for record in records {
            let index = record.position.index;
            if record.data.len() > MAX_RECORD_OCTETS {
                return Err(format!("entry {index} has more than {MAX_RECORD_OCTETS} octets"));
            }
            if index == u64::MAX || (previous.is_some() && previous != index.checked_sub(1)) {
                return Err(format!("entry {index} does not continue the log"));
            }
            previous = Some(index);
        }
        Ok(())
    }

    pub(super) fn save_vote(&mut self, vote: Bytes, done: Synced) {
        self.vote = Some(vote.clone());
        self.jobs.extend([LogJob::SaveVote(vote), LogJob::Confirm(done)]);
    }

    pub(super) fn truncate(&mut self, from: u64) {
        if from >= self.manifest.indexes().end {
            return;
        }
        while let Some(record) = self.cache.pop_back_if(|record| record.position.index >= from) {
            self.cache_octets -= stored_octets(&record);
        }
        self.manifest.truncate(from);
        self.save_manifest();
    }

    pub(super) fn purge(&mut self, up_to: LogPosition) {
        if self
            .manifest
            .purged
            .is_some_and(|purged| purged.index >= up_to.index)
        {
            return;
        }
        while let Some(record) = self
            .cache
            .pop_front_if(|record| record.position.index <= up_to.index)
        {
            self.cache_octets -= stored_octets(&record);
        }
        self.manifest.purge(up_to);
        self.save_manifest();
    }

    /// Continues in a new file, and marks the present files as retired: after a purge they are deleted instead of being reused. Only the
    /// first call has an effect.
    pub(super) fn retire_files(&mut self) {
        if self.retired.is_some() {
            return;
        }
        self.retired = self.manifest.last().map(|last| last.index);
        self.manifest.begin_file();
        self.jobs.push(LogJob::Retire(self.manifest.tail.file));
        self.save_manifest();
    }

    fn save_manifest(&mut self) {
        self.jobs.push(LogJob::SaveManifest(self.manifest.clone()));
    }

    /// Notes that the oldest `octets` of the unsynced records are durable, so that they may leave the cache.
    pub(super) fn synced(&mut self, octets: u64, sync_time: Option<Duration>) {
        self.unsynced_octets -= octets;
        let keep = self.sizes.cache.max(self.unsynced_octets);
        while let Some(record) = self
            .cache
            .pop_front_if(|record| self.cache_octets - stored_octets(record) >= keep)
        {
            self.cache_octets -= stored_octets(&record);
        }
        self.sync_times.extend(sync_time);
        if self.sync_times.len() > SYNC_SAMPLES {
            self.sync_times.pop_front();
        }
    }

    /// Splits the existing part of `range` into the indexes that are only on disk, and the cached records after them.
    pub(super) fn locate(&self, range: Range<u64>) -> (Range<u64>, impl Iterator<Item = &LogRecord>) {
        let existing = self.manifest.indexes();
        let end = range.end.min(existing.end);
        let start = range.start.max(existing.start).min(end);
        let first_cached = existing.end - self.cache.len() as u64;
        let in_cache = |index: u64| index.saturating_sub(first_cached) as usize;
        (
            start..end.min(first_cached),
            self.cache.range(in_cache(start)..in_cache(end)),
        )
    }
}
