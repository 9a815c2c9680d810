//! The start of a node: [`start`], then the actors of [`branch`].

use std::{
    net::SocketAddr,
    sync::{Arc, OnceLock, atomic::AtomicBool},
    time::Duration,
};

use arc_swap::ArcSwap;
use bytes::Bytes;
use config::Config;
use operation_schema::Problem;
use parking_lot::Mutex;
use peers::PeerNetwork;
use runtime::{id_generator::IdGenerator, node::Node, share::WorkShare};
use shards::Shards;
use supervision::{Strategy, Supervisor, permanent};
use tokio::{net::TcpListener, sync::watch, time::Instant};

use crate::{
    LOG, authority,
    keeper::Keeper,
    monitor::Monitor,
    node::{NodeParts, Others, SERVICE, SharedNode, main_database},
    roster::NodeStage,
    settings::NodeSettings,
    shard::ShardActor,
};

/// Enters this node in the main shard, begins to follow all shards, and listens for the other nodes.
///
/// # Errors
/// Fails with the reason why the node must not start.
pub async fn start(mut node: Node, config: &Config) -> Result<SharedNode, Problem> {
    let (listener, address) = bind(config).await?;
    let process = rand::random();
    let number = node
        .try_read(move |store| Ok::<_, Problem>(main_database(store)?.register(address, process)?))
        .await?;
    node.ids = IdGenerator::new(node.clock, number);

    let others = Arc::new(Others {
        own: number,
        roster: ArcSwap::default(),
        peers: OnceLock::new(),
    });
    let shards = Shards::start(&node.store, number, others.clone(), &config.store.placement)?;

    let authority = authority::read_or_create(&node, &shards, config).await?;
    let identity = authority.issue(number, node.clock.timestamp())?;
    let peers = PeerNetwork::new(&identity, address, node.clock)?;
    answer_peers(&peers, &shards);
    peers.listen(listener);
    others.peers.get_or_init(|| peers.clone());

    let this = SharedNode(Arc::new(NodeParts {
        first_id: node.ids.id(),
        settings: Arc::new(NodeSettings::new(config)),
        node,
        shards,
        peers,
        others,
        address,
        process,
        hostname: config.server.hostname.to_string(),
        stage: Mutex::new(NodeStage::Running),
        is_handing_over: AtomicBool::new(false),
        is_format_raised: AtomicBool::new(false),
        led_at: Mutex::new(Instant::now()),
        state: watch::Sender::default(),
        share: watch::Sender::new(WorkShare::new(number, false, Vec::new())),
    }));
    this.exchange_reports().await?;
    this.publish();
    tracing::info!(target: LOG, number = number.get(), %address, "this node shares its databases");
    Ok(this)
}

/// Returns the socket, and the address at which the others reach it. Port 0 in the address is replaced by the socket's port.
async fn bind(config: &Config) -> Result<(TcpListener, SocketAddr), Problem> {
    let address = config.cluster.address;
    let mut address = address.ok_or_else(|| Problem::failed("cluster.address is not set"))?;

    let local = config.cluster.bind.unwrap_or(address);
    let bound = TcpListener::bind(local).await;
    let listener =
        bound.map_err(|why| Problem::failed(format!("cannot listen for other nodes on {local}: {why}")))?;
    if address.port() == 0 {
        address.set_port(listener.local_addr()?.port());
    }
    Ok((listener, address))
}

fn answer_peers(peers: &PeerNetwork, shards: &Shards) {
    // Heartbeats carry no report here, because the reports are in the database.
    peers.on_heartbeat(Bytes::new);

    let shards = shards.clone();
    peers.serve(
        SERVICE,
        Arc::new(move |_, request| {
            let shards = shards.clone();
            Box::pin(async move { shards.answer(&request).await })
        }),
    );
}

/// The supervisor `/cluster`.
#[must_use]
pub fn branch(node: &SharedNode) -> Supervisor {
    let mut shards = Supervisor::new("shards", Strategy::OneForOne).intensity(20, Duration::from_secs(10));
    for shard in node.shards.indexes() {
        shards = shards.child(permanent::<ShardActor>(
            node.shards.name(shard),
            (node.clone(), shard),
        ));
    }

    let branch = Supervisor::new("cluster", Strategy::OneForOne).intensity(20, Duration::from_secs(10));
    node.peers
        .supervise(branch)
        .child(permanent::<Monitor>("monitor", node.clone()))
        .child(shards)
        .child(permanent::<Keeper>("keeper", node.clone()))
}
