//! The keeper: reads the edges from the store, and starts an actor for each.
//!
//! Supervised by `/edges` (permanent). If it dies, the links stay.

use std::{sync::Arc, time::Duration};

use operation_schema::Problem;
use runtime::admin::AdminContext;
use supervision::{
    Actor, ActorError, Context, Dynamic, Intensity, Restart, Strategy, Supervisor, Tasks, permanent,
};
use tokio::time::{sleep, timeout};

use super::{
    Edges, Reading,
    peer::{Args, Peer, PeerActor},
    records,
};
use crate::LOG;

/// The timeout for reading the edges from the store. It is shorter than the time that an actor may take to start.
const READ_TIME: Duration = Duration::from_secs(5);

/// How often the keeper looks for edges without an actor. A start can fail while the actor of a removed edge still has the same
/// name.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The restart limit for edge actors. The backoff between restarts keeps it out of reach, because without a link an administrator
/// may not reach this server.
const PEER_INTENSITY: Intensity = Intensity::new(20, Duration::from_secs(60));

/// The supervisor `/edges`. It must start before the queues, which would otherwise send directly from this server, and stop after them
/// and the listeners.
#[must_use]
pub fn branch(context: &AdminContext, edges: &Edges) -> Supervisor {
    let peers = Dynamic::new("peers", usize::MAX, Restart::Transient, PEER_INTENSITY);
    let args = (context.clone(), edges.clone(), peers.clone());
    Supervisor::new("edges", Strategy::RestForOne)
        .intensity(10, Duration::from_secs(10))
        .child(&peers)
        .child(permanent::<Keeper>("keeper", args))
}

struct Keeper;

impl Actor for Keeper {
    const CLASS: &'static str = "edge_keeper";
    type Msg = ();
    type Args = (AdminContext, Edges, Dynamic<PeerActor>);
    type State = Tasks;

    async fn pre_start(ctx: &Context<()>, (context, edges, actors): Self::Args) -> Result<Tasks, ActorError> {
        read_once(&context, &edges).await;

        let mut task = ctx.tasks();
        task.spawn("peers", start_actors(context, edges, actors));
        Ok(task)
    }

    async fn handle(_: &Context<()>, (): (), _: &mut Tasks) -> Result<(), ActorError> {
        Ok(())
    }
}

/// Reads the edges from the store. A failure does not crash the actor: the server must also run while its master key or its
/// database is missing.
async fn read_once(context: &AdminContext, edges: &Edges) {
    let _changing = edges.shared.changing.lock().await;
    let before = *edges.shared.reading.lock();
    if before == Reading::Done {
        return;
    }

    let read = timeout(READ_TIME, records::all(context)).await;
    let reading = match read.unwrap_or_else(|_| Err(Problem::failed("the store does not answer"))) {
        Ok(records) => {
            for record in records {
                let peer = Peer::new(record, context.clock.timestamp());
                edges.set_peer(peer.name(), Some(peer));
            }
            Reading::Done
        }
        Err(error) => {
            if before != Reading::Failed {
                tracing::error!(target: LOG, %error, "cannot read the edges; mail to other servers waits");
            }
            Reading::Failed
        }
    };
    *edges.shared.reading.lock() = reading;
}

async fn start_actors(context: AdminContext, edges: Edges, actors: Dynamic<PeerActor>) {
    if *edges.shared.reading.lock() == Reading::Failed {
        while *edges.shared.reading.lock() == Reading::Failed {
            sleep(CHECK_INTERVAL).await;
            read_once(&context, &edges).await;
        }
        // Signal the queue to retry the mail that has waited, even if there turns out to be no edge.
        edges.shared.connected.send_replace(());
    }

    let mut changes = edges.shared.peers.subscribe();
    loop {
        let peers = edges.peers();
        for peer in &peers {
            let name = peer.name().to_string();
            if actors.running(&name).is_none() {
                let args = Args {
                    context: context.clone(),
                    edges: edges.clone(),
                    peer: Arc::clone(peer),
                };
                // Starting fails if the actor is being restarted, or the server stops.
                drop(actors.start(name, move |_| args.clone()));
            }
        }

        if peers.is_empty() {
            drop(changes.changed().await);
        } else {
            drop(timeout(CHECK_INTERVAL, changes.changed()).await);
        }
    }
}
