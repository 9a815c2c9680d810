//! The commands `cluster …`. `cluster recover` is in the program, with the others that need a stopped server.

mod enter;
mod members;
mod replicas;
mod status;

use operation_schema::Problem;
use runtime::admin::AdminContext;

pub use self::{
    enter::{ClusterInit, ClusterJoin, ClusterToken},
    members::{ClusterDrain, ClusterHandover, ClusterLeave, ClusterRemove, ClusterResume},
    replicas::{ClusterRebuild, ClusterVerify},
    status::{ClusterConcern, ClusterStatus, concerns, is_first_reachable},
};
use crate::member::ClusterNode;

/// The cluster of a running server.
pub(crate) fn cluster_of(context: &AdminContext) -> Result<ClusterNode, Problem> {
    if context.store.is_remote() {
        return Err(Problem::failed(
            "this node is not in a cluster of replicas, because its store is in PostgreSQL: see `shard list`",
        ));
    }

    let cluster = context.service::<ClusterNode>().cloned();
    cluster
        .map_err(|_| Problem::failed("this node is not in a cluster: see `cluster init` and `cluster join`"))
}
