//! The counters and measurements of a store, for metrics and status output.

use std::time::Duration;

use crate::engine::Compactions;

/// The store's measurements. They count from the opening of the store, unless a field says otherwise.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// The sequence number of the newest command, counted since the store was created.
    pub sequence: u64,
    /// The number of commands that were committed.
    pub commands: u64,
    /// The number of commands that were rejected.
    pub rejected: u64,
    /// The number of retried commands, which got the stored outcome of their first attempt.
    pub repeated: u64,
    /// The number of batches that were written and synced.
    pub syncs: u64,
    /// The number of batches that had only message data, and were therefore not synced.
    pub unsynced: u64,
    /// The bytes of keys and values that were written.
    pub octets: u64,
    /// The total time spent writing and syncing batches.
    pub write_time: Duration,
    /// The longest time that writing one batch took, including its sync.
    pub longest_write: Duration,
    /// A histogram of synced batches by their number of commands. Bucket n counts batches with up to 2ⁿ commands, and the last
    /// bucket also counts all larger batches.
    pub group_sizes: [u64; GROUP_SIZES],
    /// A histogram of synced batches by their duration. Bucket n counts batches that took up to 2ⁿ microseconds, and the last
    /// bucket also counts all slower batches.
    pub sync_times: [u64; SYNC_TIMES],
    /// How many tasks wait for the committer now.
    pub queued: usize,
    /// The total size in bytes of the tasks that wait for the committer now.
    pub queued_octets: usize,
    /// The free bytes of the file system at the last measurement; `None` for a store without a data directory.
    pub free_octets: Option<u64>,
    /// How often a read has found a damaged record.
    pub damaged_records: u64,
    /// Compactions that the engine started by itself.
    pub compactions: Compactions,
}

/// The number of buckets in the histogram [`Statistics::group_sizes`].
pub const GROUP_SIZES: usize = 11;

/// The number of buckets in the histogram [`Statistics::sync_times`].
pub const SYNC_TIMES: usize = 26;

impl Statistics {
    pub(crate) fn count_write(&mut self, commands: u64, octets: usize, took: Duration, sequence: u64) {
        self.octets += octets as u64;
        self.write_time += took;
        self.longest_write = self.longest_write.max(took);
        if commands == 0 {
            self.unsynced += 1;
            return;
        }
        self.syncs += 1;
        self.commands += commands;
        self.sequence = sequence;
        add_to_histogram(&mut self.group_sizes, commands);
        add_to_histogram(&mut self.sync_times, took.as_micros() as u64);
    }
}

fn add_to_histogram(classes: &mut [u64], value: u64) {
    let class = 64 - value.saturating_sub(1).leading_zeros() as usize;
    let last = classes.len() - 1;
    if let Some(count) = classes.get_mut(class.min(last)) {
        *count += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_counted_in_classes() {
        let mut classes = [0; 5];
        [0, 1, 2, 3, 4, 5, 8, 9, u64::MAX]
            .iter()
            .for_each(|&value| add_to_histogram(&mut classes, value));
        assert_eq!(classes, [2, 1, 2, 2, 2]);
    }
}
