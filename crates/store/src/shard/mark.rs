//! A file for each shard, in the folder `marks` of the data directory, with the highest sequence number that this node has seen
//! in the shard. These files ("marks") reveal that a shard has lost commands.
//!
//! The file `mark` has the sum of the commands of all shards, which cannot be checked while one shard is down. With a file for
//! each shard, a node that starts during such an outage can check each shard separately.

use std::io;

use super::ShardLink;
use crate::{
    disk,
    layout::{Layout, SHARD_MARKS_FOLDER},
    mark::Mark,
};

/// The number of commands that this node has seen committed in one shard.
#[derive(Debug, Default)]
pub struct ShardMark {
    /// The open file in which the shard's sequence number is saved; `None` for a store without a data directory.
    file: Option<Mark>,
    sequence: u64,
}

impl ShardMark {
    /// The highest sequence number seen in the shard. If the shard now reports a lower number, it has lost data.
    #[must_use]
    pub const fn sequence(&self) -> u64 {
        self.sequence
    }

    /// Saves `sequence` if it is higher than the saved number. A failure is only logged. Blocks.
    pub fn advance(&mut self, sequence: u64) {
        if sequence <= self.sequence {
            return;
        }

        self.sequence = sequence;
        if let Some(file) = &mut self.file {
            file.update(|file| file.write(sequence));
        }
    }
}

impl ShardLink {
    /// Opens or creates the file in which this node saves the highest sequence number seen in the named shard. Blocks.
    pub fn open_mark(&self, shard: &str) -> io::Result<ShardMark> {
        let Some(data) = &self.0.keyring.dir else {
            return Ok(ShardMark::default());
        };

        let folder = data.join(SHARD_MARKS_FOLDER);
        disk::create_dir_all(&folder, 0o700)?;
        let (file, sequence) = Mark::open(&folder.join(shard))?;
        Ok(ShardMark {
            file: Some(file),
            sequence,
        })
    }

    /// Reads the sequence number that [`Self::save_sequence`] last wrote. Blocks.
    pub fn saved_sequence(&self) -> io::Result<u64> {
        match &self.0.keyring.dir {
            Some(data) => Mark::read(&Layout::of(data).mark),
            None => Ok(0),
        }
    }
}
