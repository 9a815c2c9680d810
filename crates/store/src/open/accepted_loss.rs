//! The record that an administrator has accepted a loss of data in a remote database, with `check store --accept-truncation`.
//!
//! That command runs on one node, but the file `mark` (the newest durable sequence number) in every node's data directory still
//! counts the lost commands. So the database records the acceptance, and each data directory keeps a copy of the last acceptance
//! that it has applied. Each acceptance lowers a node's saved sequence number only once, so a later loss is noticed again.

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
    layout::SHARD_MARKS_FOLDER,
    mark::Mark,
    rebuild::advance_counters,
    record::{self, Record},
};

const ACCEPTED_LOSS_FILE: &str = "accepted-loss";

/// The folder in the data directory that holds the indexes for search and JMAP.
const SEARCH_INDEX_FOLDER: &str = "search";

/// The assumed maximum difference between the clocks of two nodes.
const CLOCK_SKEW: Duration = Duration::from_secs(60);

/// An administrator's acceptance of a loss of data. The default value stands for a store that has never accepted a loss.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct AcceptedLoss {
    /// The time at which the administrator accepted the data loss, in milliseconds since 1970. It tells which acceptance is
    /// newer. A counter could not do that, because restoring the database would roll the counter back too.
    pub(super) at: u64,
    /// The sequence number of the newest command that survived the loss.
    pub(super) sequence: u64,
    /// How often the store's IMAP UID counters have been moved forward in total. Each accepted data loss moves them once, so that
    /// no UID of a lost message is reused.
    advances: u32,
}

impl Record for AcceptedLoss {
    const NAME: &'static str = "accepted loss";
}

fn key() -> Key {
    Key::new(Keyspace::Meta, b"accepted loss")
}

impl AcceptedLoss {
    pub(super) fn read_from_database(engine: &dyn Engine) -> Result<Self, StoreError> {
        let Some(value) = engine.get(&key())? else {
            return Ok(Self::default());
        };
        record::decode(&value).map_err(|error| StoreError::Unreadable(error.to_string()))
    }

    pub(super) fn read_from_directory(dir: &Path) -> io::Result<Self> {
        let path = dir.join(ACCEPTED_LOSS_FILE);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            read => read?,
        };

        // Damage to the file with the last accepted data loss must not keep the server down, because that file holds no mail.
        Ok(record::decode(&bytes).unwrap_or_else(|error| {
            tracing::warn!(path = %path.display(), %error, "ignoring a damaged file; a loss of data could go unnoticed at this start");
            Self::default()
        }))
    }

    /// Records in the database that the administrator accepts a loss of data. The IMAP UIDs are advanced first, and only then is
    /// the record written that lets the other nodes start. `followed` is the last acceptance that this node's data directory has
    /// applied.
    pub(super) fn accept(engine: &dyn Engine, followed: Self, sequence: u64) -> Result<Self, StoreError> {
        let recorded = Self::read_from_database(engine)?;
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
        let accepted = Self {
            at: now.max(recorded.at.max(followed.at) + 1),
            sequence,
            advances: recorded.advances.max(followed.advances) + 1,
        };

        // Each accepted loss advances the IMAP UIDs. Restoring the database may have undone earlier advances, although clients
        // have seen the advanced UIDs, so those advances are repeated.
        for _ in recorded.advances..accepted.advances {
            advance_counters(engine, Duration::ZERO)?;
        }

        let value = record::encode(&accepted).map_err(|error| StoreError::Unreadable(error.to_string()))?;
        engine.write(Group::new(vec![(key(), Some(value))], true))?;
        Ok(accepted)
    }

    /// Whether this acceptance of a data loss applies to a node. It does if the node's file with the newest durable sequence
    /// number, at the path `mark`, was last written before the acceptance. A node that has committed commands since then did so
    /// in another copy of the database, and nobody has accepted the loss of that mail.
    pub(super) fn applies_to_node(self, mark: &Path) -> io::Result<bool> {
        let accepted_at = UNIX_EPOCH + Duration::from_millis(self.at);
        Ok(fs::metadata(mark)?.modified()? <= accepted_at + CLOCK_SKEW)
    }

    /// Applies this acceptance of a data loss to a node's data directory: lowers the saved sequence number, and deletes the
    /// search indexes and the saved sequence numbers of shards. The acceptance itself is saved last, so that a start after a kill
    /// repeats these steps.
    pub(super) fn apply_to_data_directory(self, dir: &Path, mark: &mut Mark) -> io::Result<()> {
        // The search indexes contain the words of lost mail, and lack mail whose deletion was lost. They are rebuilt when
        // needed.
        disk::remove_dir_all(&dir.join(SEARCH_INDEX_FOLDER))?;
        disk::remove_dir_all(&dir.join(SHARD_MARKS_FOLDER))?;
        mark.reset(self.sequence)?;

        let bytes = record::encode(&self).map_err(io::Error::other)?;
        disk::write_file(&dir.join(ACCEPTED_LOSS_FILE), 0o644, &bytes)
    }
}
