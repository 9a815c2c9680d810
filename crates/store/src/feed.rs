//! The change feed: committed changes in commit order, for subscribers that may fall behind.

use std::sync::Arc;

use tokio::sync::broadcast::{
    self,
    error::{RecvError, TryRecvError},
};

use serde::{Deserialize, Serialize};

use crate::apply::Change;

/// How many groups of commands a subscriber may fall behind before it misses changes.
pub const MAX_FEED: usize = 1024;

/// A subscription to the change feed.
#[derive(Debug)]
pub struct Changes(pub(crate) broadcast::Receiver<Arc<Vec<Committed>>>);

/// The next item that a subscriber gets from the change feed.
#[derive(Clone, Debug)]
pub enum Feed {
    /// The changes of a group of commands that were committed together. Commands without changes are left out.
    Committed(Arc<Vec<Committed>>),
    /// The subscriber has missed this many groups of commands, for example because it was too slow. It must reload its state.
    Lagged(u64),
}

/// The changes that one committed command has made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Committed {
    /// The sequence number of the command, counted from 1.
    pub sequence: u64,
    /// The command's changes, such as new messages or changed flags.
    pub changes: Vec<Change>,
}

impl Feed {
    /// Converts a group of committed commands from the broadcast channel into an item of the change feed. An empty group signals
    /// that this node has missed changes or cannot decode them, so subscribers must reload their state.
    fn from_committed_group(group: Arc<Vec<Committed>>) -> Self {
        if group.is_empty() {
            return Self::Lagged(1);
        }
        Self::Committed(group)
    }
}

impl Changes {
    /// Waits for the next changes; `None` when the store was closed. Safe to cancel.
    pub async fn next(&mut self) -> Option<Feed> {
        match self.0.recv().await {
            Ok(group) => Some(Feed::from_committed_group(group)),
            Err(RecvError::Lagged(missed)) => Some(Feed::Lagged(missed)),
            Err(RecvError::Closed) => None,
        }
    }

    /// Returns the next changes without waiting, if there are any. Once a command has been answered, its changes are available
    /// here.
    pub fn ready(&mut self) -> Option<Feed> {
        match self.0.try_recv() {
            Ok(group) => Some(Feed::from_committed_group(group)),
            Err(TryRecvError::Lagged(missed)) => Some(Feed::Lagged(missed)),
            Err(TryRecvError::Empty | TryRecvError::Closed) => None,
        }
    }
}
