//! Cleans up. On every node it renews the certificate, raises the store's format, and ends what its earlier process has left in the
//! audit log. On the leader it ends interrupted transactions and moves, and discards abandoned uploads.
//!
//! Supervised by `/cluster` (permanent). Nothing is lost when it dies: each step follows from the current state.

use std::time::Duration;

use message::id::BlobId;
use operation_schema::Problem;
use runtime::cluster::Cluster as _;
use shards::{MAIN, Recovery};
use supervision::{Actor, ActorError, Context, Periodic, Tasks, Timer};
use tokio::time::sleep;

use crate::{LOG, authority, format, node::SharedNode};

const INTERVAL: Duration = Duration::from_millis(400);

/// The pause between two rounds of the slow clean-up work, and after a round has failed.
const CHORE_INTERVAL: Duration = Duration::from_hours(1);
const RETRY: Duration = Duration::from_secs(30);

/// The first round waits until the shards have owners.
const FIRST_CHORE: Duration = Duration::from_secs(5);

/// An upload that is older than this counts as abandoned: no client takes that long for a message.
const MAX_UPLOAD_TIME: Duration = Duration::from_hours(24);

pub(crate) struct Tick;

pub(crate) struct Keeper;

pub(crate) struct State {
    node: SharedNode,
    /// Ends interrupted transactions and moves. It is set only on the leader.
    recovery: Option<Recovery>,
    _tasks: Tasks,
    timer: Timer,
}

impl Actor for Keeper {
    const CLASS: &'static str = "shard_keeper";
    type Msg = Tick;
    type Args = SharedNode;
    type State = State;

    async fn pre_start(ctx: &Context<Tick>, node: SharedNode) -> Result<State, ActorError> {
        let mut tasks = ctx.tasks();
        tasks.spawn("clean-up", clean_up(node.clone()));
        tasks.spawn_periodic("format", Periodic::every(format::INTERVAL), {
            let node = node.clone();
            move || format::write_what_all_can_read(node.clone())
        });

        Ok(State {
            _tasks: tasks,
            node,
            recovery: None,
            timer: ctx.after(INTERVAL, Tick),
        })
    }

    async fn handle(ctx: &Context<Tick>, _: Tick, state: &mut State) -> Result<(), ActorError> {
        let shards = &state.node.shards;
        if shards.owned_epoch(MAIN).is_some() {
            state
                .recovery
                .get_or_insert_with(|| Recovery::new(shards.clone()))
                .round()
                .await;
        } else {
            state.recovery = None;
        }
        state.timer = ctx.after(INTERVAL, Tick);
        Ok(())
    }
}

async fn clean_up(node: SharedNode) {
    let mut pause = FIRST_CHORE;
    loop {
        sleep(pause).await;
        pause = CHORE_INTERVAL;

        for (what, result) in [
            ("renew the certificate", renew_certificate(&node).await),
            (
                "complete the audit log",
                runtime::unfinished::end(&node.node())
                    .await
                    .map_err(Problem::from),
            ),
            ("discard abandoned uploads", discard_uploads(&node).await),
        ] {
            if let Err(why) = result {
                tracing::warn!(target: LOG, %why, "cannot {what}");
                pause = RETRY;
            }
        }
    }
}

/// Issues a new certificate for this node, which costs less than keeping track of the old certificate's age.
async fn renew_certificate(node: &SharedNode) -> Result<(), Problem> {
    let authority = authority::read(&node.node).await?;
    let authority = authority.ok_or_else(|| Problem::failed("the authority of the nodes is missing"))?;
    Ok(node
        .peers
        .set_identity(&authority.issue(node.number(), node.node.clock.timestamp())?)?)
}

async fn discard_uploads(node: &SharedNode) -> Result<(), Problem> {
    if node.shards.owned_epoch(MAIN).is_none() {
        return Ok(());
    }

    let roster = node.roster();
    let now = node.node.clock.earliest();
    let is_abandoned = move |upload: BlobId| {
        let first_id = roster
            .member(upload.id().node())
            .and_then(|writer| writer.report.first_id);
        first_id.is_some_and(|first| upload.id() < first)
            || now.since(upload.id().timestamp()) > MAX_UPLOAD_TIME
    };

    let uploads = node
        .node
        .try_read(move |store| store.discard_uploads(is_abandoned))
        .await?;
    if uploads > 0 {
        tracing::info!(target: LOG, uploads, "discarding unfinished uploads");
    }
    Ok(())
}
