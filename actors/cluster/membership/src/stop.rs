//! Requests to end the process. Whether a store is replicated is decided when it is opened, so a node restarts to enter a
//! cluster or to replace its store.

use std::{io, time::Duration};

use operation_schema::Problem;
use tokio::sync::watch;

/// The time in which the operation that has made a request can still send its answer.
const ANSWER_TIME: Duration = Duration::from_secs(1);

/// Why the server has to stop.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StopReason {
    /// The server must restart.
    #[error("{0}")]
    Restart(String),
    /// The node is no longer a member of the cluster.
    #[error("this node was removed from its cluster; to use it again, begin with an empty data directory")]
    Removed,
    /// The server cannot continue.
    #[error("{0}")]
    Failed(String),
}

impl StopReason {
    pub(crate) fn failed(why: impl ToString) -> Self {
        Self::Failed(why.to_string())
    }
}

impl From<io::Error> for StopReason {
    fn from(why: io::Error) -> Self {
        Self::failed(why)
    }
}

impl From<Problem> for StopReason {
    fn from(why: Problem) -> Self {
        Self::failed(why)
    }
}

/// Passes the first request to stop on to the main program. Clones share it.
#[derive(Clone, Default)]
pub struct StopRequest(watch::Sender<Option<StopReason>>);

impl StopRequest {
    pub(crate) fn make(&self, reason: StopReason) {
        self.0.send_modify(|first| {
            first.get_or_insert(reason);
        });
    }

    pub(crate) fn is_removed(&self) -> bool {
        matches!(*self.0.borrow(), Some(StopReason::Removed))
    }

    /// Waits until a stop is requested, and returns the reason.
    pub async fn made(&self) -> StopReason {
        let mut requests = self.0.subscribe();
        let request = requests
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|it| it.clone());
        match request {
            Some(failed @ StopReason::Failed(_)) => failed,
            Some(reason) => {
                tokio::time::sleep(ANSWER_TIME).await;
                reason
            }
            None => std::future::pending().await,
        }
    }
}
