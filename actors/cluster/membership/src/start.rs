//! The start of a member: [`prepare_store`], [`start`], then the actors of [`branch`]. Only the copying of a store waits for
//! other nodes, so administration and health checks work without a majority.

use std::{collections::BTreeSet, io::ErrorKind, net::SocketAddr, path::Path, sync::Arc, time::Duration};

use bytes::Bytes;
use config::Config;
use consensus::{Consensus, RaftFailure, RaftSettings, log::Log, make_sole_voter};
use operation_schema::Problem;
use peers::PeerNetwork;
use runtime::{clock::Clock, id_generator::IdGenerator, node::Node};
use store::{
    blob::{EncryptionError, MasterKeySource},
    open::OpenError,
    options::Options,
    record::cluster::Roster,
    sealing::key_file,
};
use supervision::{Strategy, Supervisor, permanent};
use tokio::{net::TcpListener, task::block_in_place, time::Instant};

use crate::{
    LOG,
    files::{ClusterDir, Marker},
    join,
    keeper::Keeper,
    member::{Changing, ClusterNode, HANDOVER_SERVICE, MemberParts, prepare_rebuild},
    monitor::Monitor,
    replica_check::ReplicaCheck,
    roster::{self, FORMAT_LEVEL},
    setup::{open_with_key, require_unused},
    snapshot,
    stop::{StopReason, StopRequest},
};

/// Whether a data directory belongs to a member of a cluster.
pub fn is_member(data: &Path) -> bool {
    ClusterDir::of(data).exists()
}

/// To be called before the store of a member is opened. If the node is new, too far behind or damaged, it copies the store
/// of another one, however long it has to wait for that.
///
/// # Errors
/// Fails with the reason why the node must not start.
pub async fn prepare_store(data: &Path, options: Options, clock: Clock) -> Result<(), StopReason> {
    prepare_store_with_key(data, options, clock, None).await
}

/// Checks that a member which has to copy a store can open its own key. Blocks.
///
/// # Errors
/// When that key is sealed, and the master key is missing or wrong.
pub fn check_key_for_copy(data: &Path, master_key: Option<&MasterKeySource>) -> Result<(), EncryptionError> {
    let dir = ClusterDir::of(data);
    if dir.has(Marker::Rebuild) && dir.identity().is_ok_and(|file| file.is_sealed()) {
        key_file::sealer(data, master_key)?;
    }
    Ok(())
}

/// [`prepare_store`] for a store that may be encrypted.
///
/// # Errors
/// Fails with the reason why the node must not start.
pub async fn prepare_store_with_key(
    data: &Path,
    options: Options,
    clock: Clock,
    master_key: Option<&MasterKeySource>,
) -> Result<(), StopReason> {
    let dir = ClusterDir::of(data);
    if dir.has(Marker::Removed) {
        return Err(StopReason::Removed);
    }
    if dir.has(Marker::Recover) {
        return Err(StopReason::failed(
            "`cluster recover --force` was interrupted: run it again",
        ));
    }
    if dir.has(Marker::Join) {
        // Check again that the store is unused: the server may have kept running after `cluster join`.
        block_in_place(|| require_unused(&open_with_key(data, options.clone(), master_key)?, true)).map_err(
            |why| {
                StopReason::Failed(format!(
                    "cannot finish joining: {why}; to run alone again, delete {}/cluster",
                    data.display()
                ))
            },
        )?;
        Log::open(&dir.log())?;
        dir.mark(Marker::Rebuild)?;
        dir.unmark(Marker::Join)?;
    }
    if !dir.has(Marker::Init) && !Log::exists(&dir.log())? {
        // With a new log the node would vote as if it had never voted, nor confirmed an entry.
        return Err(StopReason::failed(
            "the file cluster/log/vote is missing; if it is lost, remove this node from the cluster and join it again",
        ));
    }
    if dir.has(Marker::Rebuild) {
        match block_in_place(|| snapshot::examine(data, options)) {
            Some(old) if old.is_repaired => {}
            old => rebuild(data, &dir, clock, old.map(|old| old.checkpoint), master_key).await?,
        }
        dir.unmark(Marker::Rebuild)?;
    }
    Ok(())
}

/// If the store of a member cannot be opened because it is damaged, prepares to replace it at the next start. Blocks.
pub fn replace_if_damaged(data: &Path, error: &OpenError) -> Option<StopReason> {
    let (OpenError::Damaged { path, why } | OpenError::Truncated { path, why }) = error else {
        return None;
    };
    Some(prepare_rebuild(
        &ClusterDir::of(data),
        format!("{} is damaged: {why}", path.display()),
    ))
}

async fn rebuild(
    data: &Path,
    dir: &ClusterDir,
    clock: Clock,
    checkpoint: Option<u64>,
    master_key: Option<&MasterKeySource>,
) -> Result<(), StopReason> {
    let file = dir.identity()?;
    let peers = PeerNetwork::new(&file.unsealed(data, master_key)?, file.address, clock)?;
    peers.set_members(file.others, BTreeSet::new());
    tracing::info!(target: LOG, "copying the store from another node");
    let result = tokio::select! {
        rebuilt = snapshot::rebuild(data, &peers, checkpoint) => rebuilt.map_err(StopReason::failed),
        () = peers.removed() => Err(StopReason::Removed),
    };
    peers.close();
    result
}

/// Starts replication, and listens for the other nodes. Blocks while it reads the log.
///
/// # Errors
/// When the node must not start, or must start again.
pub async fn start(mut node: Node, config: &Config, stop: StopRequest) -> Result<ClusterNode, StopReason> {
    let (dir, clock, store) = (ClusterDir::of(&config.server.data), node.clock, &node.store);
    let file = dir.identity()?;
    let number = file.identity.node()?;
    let roster = roster::read(store).map_err(|why| prepare_rebuild(&dir, why.message))?;
    if roster.authority != file.identity.authority {
        return Err(StopReason::failed(
            "the store and the file cluster/identity belong to different clusters",
        ));
    }
    roster::check_level(&roster, FORMAT_LEVEL)?;
    let log = Log::open(&dir.log()).map_err(|why| match why.kind() {
        ErrorKind::InvalidData => prepare_rebuild(&dir, format!("the log is damaged: {why}")),
        _ => StopReason::Failed(format!("cannot open {}: {why}", dir.log().display())),
    })?;
    if dir.has(Marker::Init) {
        block_in_place(|| make_sole_voter(number, store, &log))?;
        dir.unmark(Marker::Init)?;
    }
    let listener = bind(config, file.address).await?;
    let identity = file.unsealed(&config.server.data, store.master_key().as_ref())?;
    let peers = PeerNetwork::new(&identity, file.address, clock)?;
    let settings = RaftSettings {
        heartbeat: config.cluster.heartbeat,
        election: config.cluster.election_timeout,
        log_retention: config.cluster.log_retention.as_bytes(),
        now: Arc::new(move || clock.timestamp()),
    };
    let consensus =
        match Consensus::start(number, store, log.clone(), Arc::new(peers.clone()), settings).await {
            Ok(consensus) => consensus,
            Err(RaftFailure::NeedsSnapshot(why)) => return Err(prepare_rebuild(&dir, why)),
            Err(RaftFailure::Fatal(why)) => return Err(StopReason::Failed(why)),
        };
    node.ids = IdGenerator::new(clock, number);
    let cluster = ClusterNode(Arc::new(MemberParts {
        first_id: node.ids.id(),
        node,
        number,
        consensus,
        peers,
        log,
        dir,
        stop,
        changing: Changing::default(),
    }));
    hold_log_until_heard(&cluster, &roster);
    cluster.refresh().await?;
    cluster.publish();
    answer_peers(&cluster);
    cluster.peers.listen(listener);
    tracing::info!(target: LOG, cluster = roster::cluster_id(&roster)?, number = number.get(), address = %file.address, "replication started");
    Ok(cluster)
}

/// Keeps the whole log until the other nodes have reported, so that a restart does not purge entries that were held for a copy.
fn hold_log_until_heard(cluster: &ClusterNode, roster: &Roster) {
    let purged = cluster.log.purged().map_or(0, |position| position.index);
    cluster.consensus.hold_log_after(Some(purged));

    let members = roster.members.iter().map(|member| member.number);
    let others = members.filter(|node| *node != cluster.number);
    let mut holds = cluster.changing.log_holds.lock();
    holds.await_reports(others, purged, Instant::now());
}

/// Listens on `cluster.bind`, or else on the address of this node.
pub(crate) async fn bind(config: &Config, address: SocketAddr) -> Result<TcpListener, Problem> {
    let address = config.cluster.bind.unwrap_or(address);
    let bound = TcpListener::bind(address).await;
    bound.map_err(|why| Problem::failed(format!("cannot listen for other nodes on {address}: {why}")))
}

fn answer_peers(cluster: &ClusterNode) {
    let (peers, consensus) = (&cluster.peers, cluster.consensus.clone());
    peers.on_raft(Arc::new(move |from, request| {
        let consensus = consensus.clone();
        Box::pin(async move { consensus.handle(from, request).await })
    }));
    snapshot::serve(cluster);
    let this = cluster.clone();
    peers.on_heartbeat(move || {
        let report = this.report(&this.consensus.status());
        serde_json::to_vec(&report).unwrap_or_default().into()
    });
    let this = cluster.clone();
    peers.on_join(move |from, request| Box::pin(join::answer(this.clone(), from, request)));
    let this = cluster.clone();
    peers.serve(
        HANDOVER_SERVICE,
        Arc::new(move |_, request| {
            let this = this.clone();
            Box::pin(async move {
                this.hand_over(serde_json::from_slice(&request)?)
                    .await
                    .map(|()| Bytes::new())
            })
        }),
    );
}

/// The supervisor `/cluster`.
pub fn branch(cluster: &ClusterNode) -> Supervisor {
    let branch = Supervisor::new("cluster", Strategy::OneForOne).intensity(20, Duration::from_secs(10));
    cluster
        .peers
        .supervise(branch)
        .child(permanent::<Monitor>("monitor", cluster.clone()))
        .child(permanent::<Keeper>("keeper", cluster.clone()))
        .child(permanent::<ReplicaCheck>("replica_check", cluster.clone()))
}
