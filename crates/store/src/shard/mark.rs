//! A mark for each shard, in the folder `marks` of the data directory.
//!
//! The file `mark` has the sum of the commands of all shards, which cannot be checked while one shard is down. These files let such a
//! start check each shard by itself.

use std::io;

use super::ShardLink;
use crate::{disk, open::Layout, sequence::Mark};

pub(crate) const SHARD_MARKS: &str = "marks";

/// The number of commands that this node has seen committed in one shard.
#[derive(Debug, Default)]
pub struct ShardMark {
    /// A store without a data directory has no file.
    file: Option<Mark>,
    sequence: u64,
}

impl ShardMark {
    /// A shard that has fewer commands has lost data.
    #[must_use]
    pub const fn sequence(&self) -> u64 {
        self.sequence
    }

    /// Saves a higher number, and logs a failure. Blocks.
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
    /// Opens or creates the mark of a shard. Blocks.
    pub fn open_mark(&self, shard: &str) -> io::Result<ShardMark> {
        let Some(data) = &self.0.keyring.dir else {
            return Ok(ShardMark::default());
        };

        let folder = data.join(SHARD_MARKS);
        disk::create_dir_all(&folder, 0o700)?;
        let (file, sequence) = Mark::open(&folder.join(shard))?;
        Ok(ShardMark {
            file: Some(file),
            sequence,
        })
    }

    /// What [`Self::save_sequence`] has written last. Blocks.
    pub fn saved_sequence(&self) -> io::Result<u64> {
        match &self.0.keyring.dir {
            Some(data) => Mark::read(&Layout::of(data).mark),
            None => Ok(0),
        }
    }
}
