//! The last `check store --accept-truncation` on a database.
//!
//! The command runs on one node, but the mark of every data directory promises the lost commands. So the database records the
//! acceptance, and each data directory keeps a copy of the last one that it has followed. An acceptance lowers a mark only once, so
//! a later loss is noticed again.

use std::{
    fs, io,
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

use serde::{Deserialize, Serialize};

use crate::{
    disk,
    engine::{Engine, Group, StoreError},
    key::{Key, Keyspace},
    rebuild::advance_counters,
    record::{self, Record},
    sequence::Mark,
    shard::SHARD_MARKS,
};

const FILE: &str = "accepted-loss";

/// The folder with the indexes for search and JMAP.
const INDEXES: &str = "search";

/// How far the clocks of two nodes may differ.
const CLOCK_SKEW: Duration = Duration::from_secs(60);

/// The default stands for a store that has never accepted a loss.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct AcceptedLoss {
    /// Milliseconds since 1970. A counter could not order acceptances, because a restore takes it back too.
    pub(super) at: u64,
    /// The newest command that was left.
    pub(super) sequence: u64,
    /// How often the UIDs have been advanced in all.
    advances: u32,
}

impl Record for AcceptedLoss {
    const NAME: &'static str = "accepted loss";
}

fn key() -> Key {
    Key::new(Keyspace::Meta, b"accepted loss")
}

impl AcceptedLoss {
    pub(super) fn of_database(engine: &dyn Engine) -> Result<Self, StoreError> {
        let Some(value) = engine.get(&key())? else {
            return Ok(Self::default());
        };
        record::decode(&value).map_err(|error| StoreError::Unreadable(error.to_string()))
    }

    pub(super) fn of_directory(dir: &Path) -> io::Result<Self> {
        let path = dir.join(FILE);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            read => read?,
        };

        // Like the mark, the file holds no mail, so its damage must not keep the server down.
        Ok(record::decode(&bytes).unwrap_or_else(|error| {
            tracing::warn!(path = %path.display(), %error, "ignoring a damaged file; a loss of data could go unnoticed at this start");
            Self::default()
        }))
    }

    /// Advances the UIDs, and only then lets the other nodes start. `followed` is the copy in this node's data directory.
    pub(super) fn accept(engine: &dyn Engine, followed: Self, sequence: u64) -> Result<Self, StoreError> {
        let recorded = Self::of_database(engine)?;
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
        let accepted = Self {
            at: now.max(recorded.at.max(followed.at) + 1),
            sequence,
            advances: recorded.advances.max(followed.advances) + 1,
        };

        // A restore may have undone earlier advances, whose UIDs clients have seen.
        for _ in recorded.advances..accepted.advances {
            advance_counters(engine, Duration::ZERO)?;
        }

        let value = record::encode(&accepted).map_err(|error| StoreError::Unreadable(error.to_string()))?;
        engine.write(Group::new(vec![(key(), Some(value))], true))?;
        Ok(accepted)
    }

    /// Whether a mark is from before this acceptance. A node that has committed since then did so in another copy of the database,
    /// and nobody has accepted the loss of that mail.
    pub(super) fn covers(self, mark: &Path) -> io::Result<bool> {
        let accepted_at = UNIX_EPOCH + Duration::from_millis(self.at);
        Ok(fs::metadata(mark)?.modified()? <= accepted_at + CLOCK_SKEW)
    }

    /// Makes a data directory forget the lost commands. The copy is written last, so that a start after a kill repeats this.
    pub(super) fn follow(self, dir: &Path, mark: &mut Mark) -> io::Result<()> {
        // The indexes have the words of lost mail, and lack mail whose deletion was lost. They are built again when needed.
        disk::remove_dir_all(&dir.join(INDEXES))?;
        disk::remove_dir_all(&dir.join(SHARD_MARKS))?;
        mark.reset(self.sequence)?;

        let bytes = record::encode(&self).map_err(io::Error::other)?;
        disk::write_file(&dir.join(FILE), 0o644, &bytes)
    }
}
