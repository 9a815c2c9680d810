//! Commits for a process that has all databases to itself, such as a command while no node runs.

use std::{io, sync::Arc, sync::mpsc, thread, time::Duration};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use message::id::NodeId;
use store::{engine::StoreError, store::Store};
use tokio::runtime::Builder;

use crate::{OtherNodes, Recovery, Shards};

/// Owns all shards of a store on a thread of its own, until the store is closed. Returns when interrupted changes are ended. Blocks.
///
/// # Errors
/// If a shard cannot be claimed.
pub fn commit_alone(store: &Store, placement: &[String]) -> Result<(), StoreError> {
    let failed = |why: io::Error| StoreError::Unavailable(why.to_string());
    let runtime = Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(failed)?;
    let shards = {
        let _entered = runtime.enter();
        Shards::start(store, NodeId::new(0), Arc::new(NoOtherNodes), placement)
    };

    let (report, started) = mpsc::channel();
    let commit = move || {
        let shards = match shards {
            Ok(shards) => shards,
            Err(why) => return drop(report.send(Err(why))),
        };
        runtime.block_on(async {
            let owned = own_all(&shards).await;
            drop(report.send(owned.clone()));

            if owned.is_ok() {
                drop(shards.lanes.is_finished.subscribe().wait_for(|it| *it).await);
            }
            shards.shutdown().await;
        });
    };

    #[expect(
        clippy::disallowed_methods,
        reason = "only commands that have no actors commit alone"
    )]
    let thread = thread::Builder::new().name("committer".to_owned()).spawn(commit);
    store.set_committer(thread.map_err(failed)?);
    started.recv().map_err(|why| failed(io::Error::other(why)))?
}

/// Claims every shard, and commits its changes until the shutdown.
async fn own_all(shards: &Shards) -> Result<(), StoreError> {
    for shard in shards.indexes() {
        let taken =
            || StoreError::Unavailable(format!("another process owns the shard {}", shards.name(shard)));
        let mut owner = shards.claim(shard).await?.ok_or_else(taken)?;

        let link = shards.link.clone();
        shards.spawn(async move {
            loop {
                if let Err(why) = owner.step().await {
                    return link.poison(why.to_string());
                }
            }
        });
    }

    Recovery::new(shards.clone()).round_after(Duration::ZERO).await;
    Ok(())
}

/// The empty set of other nodes, for a process that is alone.
pub struct NoOtherNodes;

impl OtherNodes for NoOtherNodes {
    fn all(&self) -> Vec<NodeId> {
        Vec::new()
    }

    fn is_reachable(&self, _: NodeId) -> bool {
        false
    }

    fn lacking(&self, _: &str) -> Option<String> {
        None
    }

    fn call(&self, _: NodeId, _: Bytes, _: Duration) -> BoxFuture<'static, io::Result<Bytes>> {
        Box::pin(async { Err(io::ErrorKind::NotConnected.into()) })
    }
}
