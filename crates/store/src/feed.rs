//! The change feed: committed changes in commit order, for subscribers that may fall behind.

use std::sync::Arc;

use tokio::sync::broadcast::{
    self,
    error::{RecvError, TryRecvError},
};

use serde::{Deserialize, Serialize};

use crate::apply::Change;

/// How many groups a subscriber may be behind before it has missed changes.
pub const MAX_FEED: usize = 1024;

/// A subscription to the change feed.
#[derive(Debug)]
pub struct Changes(pub(crate) broadcast::Receiver<Arc<Vec<Committed>>>);

/// The next changes.
#[derive(Clone, Debug)]
pub enum Feed {
    /// The commands with changes that were committed together.
    Committed(Arc<Vec<Committed>>),
    /// The subscriber was too slow and has missed this many groups: it must read its state again.
    Lagged(u64),
}

/// The changes of one command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Committed {
    /// The number of the command, from 1.
    pub sequence: u64,
    /// Its changes.
    pub changes: Vec<Change>,
}

impl Feed {
    /// An empty group stands for changes that this node cannot decode.
    fn of(group: Arc<Vec<Committed>>) -> Self {
        match group.is_empty() {
            true => Self::Lagged(1),
            false => Self::Committed(group),
        }
    }
}

impl Changes {
    /// Waits for the next changes; `None` when the store was closed. Cancel safe.
    pub async fn next(&mut self) -> Option<Feed> {
        match self.0.recv().await {
            Ok(group) => Some(Feed::of(group)),
            Err(RecvError::Lagged(missed)) => Some(Feed::Lagged(missed)),
            Err(RecvError::Closed) => None,
        }
    }

    /// The next changes that are committed already. Those of a command are, once it was answered.
    pub fn ready(&mut self) -> Option<Feed> {
        match self.0.try_recv() {
            Ok(group) => Some(Feed::of(group)),
            Err(TryRecvError::Lagged(missed)) => Some(Feed::Lagged(missed)),
            Err(TryRecvError::Empty | TryRecvError::Closed) => None,
        }
    }
}
