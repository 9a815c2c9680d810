//! Follows the roster (the stored list of members). On every node it renews the certificate and cleans up after earlier processes. On the
//! leader it adds, promotes and removes members, raises the format level, and hands over when the node is not fit to lead.
//!
//! Supervised by `/cluster` (permanent). Nothing is lost when it dies: each step follows from the current state.

use std::time::Duration;

use message::id::BlobId;
use operation_schema::Problem;
use store::{record::cluster::MemberMode, store::Store};
use supervision::{Actor, ActorError, Context, Inspection, Timer};
use tokio::time::{Instant, timeout};

use crate::{
    LOG,
    files::{IdentityFile, Marker},
    member::{ClusterNode, HANDOVER_LIMIT},
    roster::{self, FORMAT_LEVEL},
    stop::StopReason,
    survey::Step,
};

const INTERVAL: Duration = Duration::from_millis(250);
/// The wait after a failure. A handover that fails interrupts deliveries, so it must not be repeated at once.
const RETRY: Duration = Duration::from_secs(5);

pub(crate) struct Tick;

pub(crate) struct Keeper;

pub(crate) struct State {
    cluster: ClusterNode,
    /// The node's identity, as it is saved on disk.
    file: IdentityFile,
    /// How many nodes had been removed at the last clean-up.
    cleaned: Option<usize>,
    /// Whether this actor has seen or set [`Marker::Encrypted`].
    is_encrypted: bool,
    failure: Option<(Instant, String)>,
    timer: Timer,
}

impl Actor for Keeper {
    const CLASS: &'static str = "cluster_keeper";
    type Msg = Tick;
    type Args = ClusterNode;
    type State = State;

    async fn pre_start(ctx: &Context<Tick>, cluster: ClusterNode) -> Result<State, ActorError> {
        let dir = cluster.dir.clone();
        Ok(State {
            file: cluster
                .node
                .read(move |_| dir.identity())
                .await?
                .map_err(ActorError::because)?,
            cluster,
            cleaned: None,
            is_encrypted: false,
            failure: None,
            timer: ctx.after(Duration::ZERO, Tick),
        })
    }

    async fn handle(ctx: &Context<Tick>, _: Tick, state: &mut State) -> Result<(), ActorError> {
        let cluster = state.cluster.clone();
        let refreshed = cluster.refresh().await;
        if let Err(why) = roster::check_level(&cluster.roster(), FORMAT_LEVEL) {
            cluster.stop.make(StopReason::failed(why));
            return Ok(());
        }
        let are_all_upgraded = cluster.roster().format_level >= roster::STORE_FORMAT_LEVEL;
        cluster.node.store.allow_newest_format(are_all_upgraded);

        if state.failure.as_ref().is_none_or(|(at, _)| at.elapsed() >= RETRY) {
            state.failure = None;
            for (what, result) in [
                ("read the members", refreshed),
                ("update the identity file", state.update_identity().await),
                ("change the members or the leader", lead(&cluster).await),
                ("clean up after earlier processes", state.clean_up().await),
                ("remove clear entries from the log", state.wipe_log().await),
            ] {
                if let Err(why) = result {
                    tracing::warn!(target: LOG, %why, "cannot {what}");
                    state.failure = Some((Instant::now(), format!("cannot {what}: {why}")));
                }
            }
        }
        state.timer = ctx.after(INTERVAL, Tick);
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        Inspection::default().with("failure", state.failure.as_ref().map(|(_, why)| why.clone()))
    }
}

impl State {
    /// Renews the node's certificate when it is due, and updates its identity file. Every node has the key of the cluster's CA in
    /// its store, so it can renew without a leader, and even after the certificate has expired.
    async fn update_identity(&mut self) -> Result<(), Problem> {
        let (cluster, now) = (&self.cluster, self.cluster.node.clock.timestamp());
        let (is_due, others) = (self.file.identity.needs_renewal(now)?, cluster.peers.addresses());
        let sealer = cluster.node.store.sealer()?;
        let is_exposed = sealer.is_some() && !self.file.is_sealed();
        if !is_due && !is_exposed && others == self.file.others {
            return Ok(());
        }
        let mut file = IdentityFile {
            others,
            ..self.file.clone()
        };
        if is_due {
            file.identity = roster::authority(&cluster.roster()).issue(cluster.number, now)?;
            cluster.peers.set_identity(&file.identity)?;
            tracing::info!(target: LOG, "certificate of this node renewed");
        }
        if let Some(sealer) = sealer {
            // Save the store's key file first: the next start needs it to decrypt the node's key.
            cluster.node.try_read(Store::save_key_file).await?;
            file.seal(sealer);
        }

        let dir = cluster.dir.clone();
        self.file = cluster
            .node
            .try_read(move |_| dir.write_identity(&file).map(|()| file))
            .await?;
        Ok(())
    }

    /// Removes the log entries from before encryption was turned on, once.
    async fn wipe_log(&mut self) -> Result<(), Problem> {
        let node = &self.cluster.node;
        if self.is_encrypted
            || !self.file.is_sealed()
            || !node.try_read(|store| store.snapshot().is_all_encrypted()).await?
        {
            return Ok(());
        }

        let dir = self.cluster.dir.clone();
        self.is_encrypted = dir.has(Marker::Encrypted);
        if !self.is_encrypted && self.cluster.consensus.wipe_log().await? {
            node.try_read(move |_| dir.mark(Marker::Encrypted)).await?;
        }
        Ok(())
    }

    /// Cleans up after earlier processes, as a single server does at its start. Runs as soon as there is a leader, and again when a
    /// node was removed.
    async fn clean_up(&mut self) -> Result<(), Problem> {
        let (node, roster, first) = (self.cluster.node(), self.cluster.roster(), self.cluster.first_id);
        let removed = usize::from(roster.last_number).saturating_sub(roster.members.len());
        if self.cleaned == Some(removed) || !self.cluster.consensus.status().is_current {
            return Ok(());
        }
        self.cluster.consensus.catch_up().await?;
        let is_abandoned = move |upload: BlobId| match upload.id().node() {
            writer if writer == first.node() => upload.id() < first,
            writer => roster.is_removed(writer),
        };
        let uploads = node
            .try_read(move |store| store.discard_uploads(is_abandoned))
            .await?;
        if uploads > 0 {
            tracing::info!(target: LOG, uploads, "discarding unfinished uploads");
        }
        runtime::unfinished::end(&node).await?;
        self.cleaned = Some(removed);
        Ok(())
    }
}

/// Takes the leader's next step, if there is one.
async fn lead(cluster: &ClusterNode) -> Result<(), Problem> {
    if cluster.survey().next_step().is_none() {
        return Ok(());
    }
    match cluster.fresh_survey().await.next_step() {
        Some(step) => timeout(HANDOVER_LIMIT, take(cluster, step)).await?,
        None => Ok(()),
    }
}

async fn take(cluster: &ClusterNode, step: Step) -> Result<(), Problem> {
    let (consensus, survey) = (&cluster.consensus, cluster.survey());
    match step {
        Step::HandOver => cluster.hand_over(None).await?,
        Step::AddLearner(node) => consensus.add_learner(node).await?,
        Step::SetVoters(voters) => consensus.set_voters(voters).await?,
        Step::Remove(node) => {
            if survey.raft.learners.contains(&node) {
                consensus.remove_learner(node).await?;
            }
            // Removing the member from the roster (the stored list of members) revokes its certificate.
            let removal = cluster.update(|roster| {
                roster
                    .members
                    .retain(|it| (it.number, it.mode) != (node, MemberMode::Leaving));
                Ok(())
            });
            removal.await?;
            tracing::info!(target: LOG, node = survey.name(node), "node removed");
        }
        Step::RaiseFormat(level) => {
            let raise = cluster.update(|roster| {
                if survey.supported_level(roster) < Some(level) {
                    return Err(Problem::failed(
                        "the members changed while the format level was raised",
                    ));
                }
                roster.format_level = roster.format_level.max(level);
                Ok(())
            });
            raise.await?;
            tracing::info!(target: LOG, level, "format level raised");
        }
    }
    Ok(())
}
