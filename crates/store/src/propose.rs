//! The answer that a caller gets after proposing a command to the store.

use serde::{Deserialize, Serialize};

use crate::apply::{Outcome, Rejected};

/// The answer to a proposed command: its outcome, or the reason why there is none.
pub type Answer = Result<Outcome, ProposeError>;

/// Why a command has no outcome.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ProposeError {
    /// Too many commands are waiting, the disk is too slow or full, or the cluster has no leader. Nothing was changed.
    #[error("the store is overloaded, its disk is full, or its cluster or database is unavailable")]
    Overloaded,
    /// The command was rejected. Nothing was changed.
    #[error(transparent)]
    Rejected(#[from] Rejected),
    /// A write failed. Whether the command was applied is known after a restart.
    #[error("the store has failed")]
    Poisoned,
    /// There was no answer: the store was closed, the leader was lost, or the caller stopped waiting. The command may have been
    /// applied.
    #[error("the store did not answer")]
    Unknown,
}
