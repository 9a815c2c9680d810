//! Advisory locks for the whole cluster. A node takes a lock in its own memory, then asks the others whether they have it, too.
//! So a lock survives elections, ends with its process, and needs no write and no renewal.
//!
//! The locks of a node that does not answer are ignored. A rule that must also hold during a network partition has to be enforced
//! by a store command.

use std::{collections::HashSet, future::ready, sync::Arc, time::Duration};

use operation_schema::Problem;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::Node;

const SERVICE: &str = "lock";

/// How long another node may take to answer. A node that has just failed delays each lock by this.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// How long [`Node::lock`] waits, and its longest pause between two attempts.
const WAIT_LIMIT: Duration = Duration::from_secs(30);
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// An advisory lock for the whole cluster, which is released when dropped.
#[derive(Debug)]
pub struct NamedLock {
    name: String,
    held: Arc<Mutex<HashSet<String>>>,
}

impl Drop for NamedLock {
    fn drop(&mut self) {
        self.held.lock().remove(&self.name);
    }
}

impl Node {
    /// Lets other nodes ask for the locks of this one.
    pub fn serve_locks(&self) {
        let held = Arc::clone(&self.locks);
        self.serve(SERVICE, move |name: String| ready(held.lock().contains(&name)));
    }

    /// Takes a lock without asking the other nodes, which is enough for a name that they cannot know yet.
    pub(crate) fn lock_here(&self, name: &str) -> Option<NamedLock> {
        let is_free = self.locks.lock().insert(name.to_owned());
        is_free.then(|| NamedLock {
            name: name.to_owned(),
            held: Arc::clone(&self.locks),
        })
    }

    /// Takes a lock, unless it is held or another node tries at the same moment. The store then has what its last holder wrote.
    ///
    /// # Errors
    /// Fails if this node cannot catch up with the cluster; see [`Self::catch_up`].
    pub async fn try_lock(&self, name: &str) -> Result<Option<NamedLock>, Problem> {
        let Some(lock) = self.lock_here(name) else {
            return Ok(None);
        };
        if self
            .ask_others(SERVICE, &name, ANSWER_LIMIT)
            .await
            .contains(&true)
        {
            return Ok(None);
        }
        self.catch_up().await?;
        Ok(Some(lock))
    }

    /// Waits for a lock that is seldom held.
    ///
    /// # Errors
    /// Fails if the wait times out, or if this node cannot catch up with the cluster; see [`Self::catch_up`].
    pub async fn lock(&self, name: &str) -> Result<NamedLock, Problem> {
        let deadline = Instant::now() + WAIT_LIMIT;
        while Instant::now() < deadline {
            if let Some(lock) = self.try_lock(name).await? {
                return Ok(lock);
            }
            sleep(MAX_PAUSE.mul_f64(rand::random())).await;
        }
        Err(Problem::unavailable("another node is making the same change"))
    }
}
