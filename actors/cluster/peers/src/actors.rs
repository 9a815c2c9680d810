//! The supervised actors of the network. Raft depends on none of them, so an actor's crash never takes a voter out of the cluster.
//!
//! ```text
//! peers/<number>   sends heartbeats to one node
//! acceptor         takes in new nodes: answers requests to join, and starts the actor of each node
//! gateway          runs the requests of other nodes to the services of this one
//! ```
//!
//! The requests that the acceptor or the gateway is working on end when that actor dies, and their callers get an error.

mod peer;

use std::{future::ready, pin::pin, time::Duration};

use supervision::{
    Actor, ActorError, Context, Dynamic, Inspection, Intensity, Periodic, Restart, Supervisor, Tasks,
    catching, permanent, report_panic,
};

use self::peer::PeerActor;
use crate::{handlers::Job, network::PeerNetwork};

/// The most nodes to which heartbeats are sent.
const MAX_PEERS: usize = 256;

/// The restart limit of a peer's actor. An actor that crashes more often is parked (not restarted any more).
const PEER_INTENSITY: Intensity = Intensity::new(10, Duration::from_secs(10));

/// How often the acceptor looks for nodes without an actor.
const START_INTERVAL: Duration = Duration::from_millis(250);

impl PeerNetwork {
    /// Adds the actors of the network to a supervisor.
    #[must_use]
    pub fn supervise(&self, supervisor: Supervisor) -> Supervisor {
        let peers = Dynamic::new("peers", MAX_PEERS, Restart::Transient, PEER_INTENSITY);
        let (acceptor, acceptor_address) =
            permanent::<NodeAcceptor>("acceptor", (self.clone(), peers.clone()));
        let (gateway, gateway_address) = permanent::<Gateway>("gateway", ());
        let mut handlers = self.handlers.0.lock();
        handlers.acceptor = Some(acceptor_address);
        handlers.gateway = Some(gateway_address);
        supervisor.child(&peers).child(acceptor).child(gateway)
    }
}

struct NodeAcceptor;

impl Actor for NodeAcceptor {
    const CLASS: &'static str = "cluster_acceptor";
    type Msg = Job;
    type Args = (PeerNetwork, Dynamic<PeerActor>);
    type State = Tasks;

    async fn pre_start(ctx: &Context<Job>, (network, peers): Self::Args) -> Result<Tasks, ActorError> {
        let mut tasks = ctx.tasks();
        tasks.spawn_periodic("peers", Periodic::every(START_INTERVAL), move || {
            start_peers(&network, &peers);
            ready(())
        });
        Ok(tasks)
    }

    async fn handle(ctx: &Context<Job>, job: Job, tasks: &mut Tasks) -> Result<(), ActorError> {
        tasks.spawn("join", answer(job, ctx.path()));
        Ok(())
    }
}

fn start_peers(network: &PeerNetwork, peers: &Dynamic<PeerActor>) {
    for node in network.addresses().into_keys() {
        let network = network.clone();
        // The start fails if the actor exists, and while its supervisor is restarted.
        let _ = peers.start(node.to_string(), move |_| (network.clone(), node));
    }
}

struct Gateway;

impl Actor for Gateway {
    const CLASS: &'static str = "cluster_gateway";
    type Msg = Job;
    type Args = ();
    type State = Tasks;

    async fn pre_start(ctx: &Context<Job>, (): ()) -> Result<Tasks, ActorError> {
        Ok(ctx.tasks())
    }

    async fn handle(ctx: &Context<Job>, job: Job, tasks: &mut Tasks) -> Result<(), ActorError> {
        tasks.spawn("request", answer(job, ctx.path()));
        Ok(())
    }

    fn inspect(tasks: &Tasks) -> Inspection {
        Inspection::default().with("tasks", tasks.len())
    }
}

/// Runs a request. A panic fails only this request and must not crash the actor, because the sender may repeat the request, and
/// anybody can ask to join.
async fn answer(job: Job, actor_path: String) {
    if let Err(panic) = catching(pin!(job.run())).await {
        report_panic(
            &actor_path,
            format!("a request of another node has caused a panic: {panic}"),
        );
    }
}
