//! Work that only the leader does. A node alone always leads.

use std::{future::pending, sync::Arc, time::Duration};

use supervision::Child;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use super::Node;
use crate::cluster::Cluster;

/// How long a node that stops leading waits for other servers to confirm the messages that they have received completely.
const FINISH_LIMIT: Duration = Duration::from_secs(10);

/// How often a delivery checks whether an expired lease was renewed.
const LEASE_POLL: Duration = Duration::from_millis(20);

impl Node {
    /// Whether this node does the work that only one node may do.
    pub fn is_leading(&self) -> bool {
        self.cluster_state(|state| state.leading.is_some())
            .unwrap_or(true)
    }

    /// Wraps a supervised actor so that it runs only on the leader. The actor may outlast the leadership by some seconds, so its commands
    /// must be safe to repeat, and effects outside the store need a [`SendPermit`].
    pub fn on_leader(&self, child: impl Into<Child>) -> Child {
        self.depending_on_role(child.into(), false)
    }

    /// Wraps a supervised actor so that it runs on all nodes, and restarts whenever [`Self::is_leading`] has changed.
    pub fn restarted_with_role(&self, child: impl Into<Child>) -> Child {
        self.depending_on_role(child.into(), true)
    }

    fn depending_on_role(&self, child: Child, runs_on_followers: bool) -> Child {
        let Some(cluster) = &self.cluster else {
            return child;
        };
        let (node, state) = (self.clone(), cluster.state());
        child.only_while(move || {
            let (node, mut state, was_leading) = (node.clone(), state.clone(), node.is_leading());
            let changed = async move {
                while state
                    .wait_for(|state| state.leading.is_some() != was_leading)
                    .await
                    .is_ok()
                {
                    if was_leading {
                        node.finish_sending().await;
                    }
                    // This node may have regained its previous role, leader or not, during the wait.
                    if node.is_leading() != was_leading {
                        return;
                    }
                }
                pending().await
            };
            (was_leading || runs_on_followers, changed)
        })
    }

    /// Waits until this node leads. Read the mail to send only after this returns.
    pub async fn send_permit(&self) -> SendPermit {
        let mut term = None;
        if let Some(cluster) = &self.cluster {
            let mut state = cluster.state();
            let leading = state.wait_for(|state| state.leading.is_some()).await;
            term = leading.ok().and_then(|state| state.leading);
        }
        SendPermit {
            cluster: self.cluster.clone(),
            term,
            sending: self.sending.clone(),
            confirmed: None,
        }
    }

    /// Waits until the deliveries in their final step have ended (all confirmed [`SendPermit`]s are dropped), for ten seconds at most. If
    /// this is called between the end of `leading` and a handover, the next leader sends no message a second time.
    pub async fn finish_sending(&self) {
        if timeout(FINISH_LIMIT, self.sending.closed()).await.is_err() {
            tracing::warn!(target: "angarium::queue", "deliveries have not ended with the leadership; their messages may be sent again");
        }
    }
}

/// The right to send mail to other servers during one term. It is kept until the results are in the store.
pub struct SendPermit {
    cluster: Option<Arc<dyn Cluster>>,
    /// The election term for which the permit is valid; `None` once the permit has expired.
    term: Option<u64>,
    sending: watch::Sender<()>,
    confirmed: Option<watch::Receiver<()>>,
}

impl SendPermit {
    /// Whether a step that cannot be undone, such as the final dot, may be taken now. Waits while the leader has no lease.
    pub async fn confirm(&mut self) -> bool {
        let Some(cluster) = &self.cluster else { return true };
        // Subscribe before reading the state: then either a handover waits for this permit, or this method notices the handover.
        self.confirmed = Some(self.sending.subscribe());
        while self.term.is_some() && cluster.state().borrow().leading == self.term {
            if cluster.has_lease() {
                return true;
            }
            sleep(LEASE_POLL).await;
        }
        self.term = None;
        false
    }

    /// Whether this permit to send mail is no longer valid, because [`Self::confirm`] has failed.
    pub const fn has_expired(&self) -> bool {
        self.cluster.is_some() && self.term.is_none()
    }
}
