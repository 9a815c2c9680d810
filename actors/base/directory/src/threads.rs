//! Tells the thread pool which tenant each account belongs to, so that the pool can share its threads fairly among tenants.

use std::sync::Arc;

use runtime::node::Node;

use crate::Directory;

impl Directory {
    /// Makes the work of each account count towards its tenant's share of the node's thread pool.
    pub fn share_threads_by_tenant(&self, node: &Node) {
        // The closure captures only the snapshot. In a cluster, `Directory` holds the node, and the node holds this closure, so
        // capturing `self` would make a reference cycle.
        let snapshot = Arc::clone(&self.snapshot);
        node.find_tenants_with(move |account| snapshot.load().tenant(account));
    }
}
