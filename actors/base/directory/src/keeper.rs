//! The actor that keeps the directory up to date with the store.
//!
//! Supervised by `/` (permanent). If the actor dies, the directory keeps its records, and the restarted actor [loads](loader) them
//! again.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use config::Config;
use runtime::node::Node;
use store::{apply::Change, engine::StoreError, feed::Changes};
use supervision::{Actor, ActorError, Address, Context, Inspection, Reply, Settings, Tasks};
use tokio::{sync::mpsc, time::sleep};

use crate::{
    Directory, DirectorySnapshot,
    credentials::connections,
    loader,
    publishing::{Msg, send_changes},
};

/// How long the actor's start may wait for the main database. The server cannot work without that database, so giving up sooner
/// would not help.
const START_LIMIT: Duration = Duration::from_secs(3600);

/// The delay before a read is retried after the database has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Arguments of the directory actor.
#[derive(Clone)]
pub struct Args {
    /// The node whose store the directory is read from.
    pub node: Node,
    /// The directory that the actor updates.
    pub directory: Directory,
}

/// The actor that keeps the directory up to date with the store.
pub struct DirectoryKeeper;

/// The state of the directory actor.
pub struct State {
    args: Args,
    /// The tasks that follow the store, load the directory, and watch the credentials of connections.
    _tasks: Tasks,
    /// Passes catch-up requests to the task that follows the store's changes. Each session has at most one request waiting, which
    /// bounds the channel.
    catching_up: mpsc::UnboundedSender<Reply<()>>,
    /// Keeps the weak reference in `Directory::writer` alive for as long as the actor runs.
    _writer: Arc<(Node, Address<Msg>)>,
}

impl Actor for DirectoryKeeper {
    const CLASS: &'static str = "directory";
    const START_LIMIT: Duration = START_LIMIT;
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        // Subscribe to changes before reading the directory, so that no change is missed.
        let changes = args.node.store.changes();
        // Load before the start is complete, because the listeners start after this actor and need the domains.
        start_loading(&args, ctx.settings()).await?;

        let mut tasks = ctx.tasks();
        let (catching_up, requests) = mpsc::unbounded_channel();
        tasks.spawn_fallible("changes", forward_changes(changes, requests, ctx.address()));
        tasks.spawn("loader", run_loader(args.clone()));
        tasks.spawn(
            "credentials",
            connections::watch_credentials(args.node.clone(), args.directory.clone()),
        );

        if args.node.cluster.is_some() {
            args.directory
                .member
                .get_or_init(|| (args.node.clone(), ctx.address()));
        }
        let writer = Arc::new((args.node.clone(), ctx.address()));
        *args.directory.writer.lock() = Arc::downgrade(&writer);

        Ok(State {
            _writer: writer,
            args,
            _tasks: tasks,
            catching_up,
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Changed(changes) => apply_changes(&state.args, changes).await?,
            Msg::Missed => start_loading(&state.args, ctx.settings()).await?,
            Msg::Publish(reply) => reply.send(()),
            Msg::CatchUp(reply) => drop(state.catching_up.send(reply)),
        }
        Ok(())
    }

    async fn configure(_: &Context<Msg>, settings: &Settings, state: &mut State) -> Result<(), ActorError> {
        let directory = &state.args.directory;
        let _turn = directory.loader.lock().await;
        let mut snapshot = DirectorySnapshot::clone(&directory.snapshot());
        snapshot.configure(settings.of::<Config>());
        directory.replace(snapshot);
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        let snapshot = state.args.directory.snapshot();
        Inspection::default()
            .with("tenants", snapshot.tenants().len())
            .with("domains", snapshot.domains())
            .with("accounts", snapshot.accounts())
            .with("unreadable", snapshot.unreadable())
            .with("visited", snapshot.visited_index_entries())
            .with("incomplete_tenants", snapshot.incomplete_tenants().count())
    }
}

/// Begins to read the whole directory, retrying while the database fails. A small directory is complete when this returns.
async fn start_loading(args: &Args, settings: Settings) -> Result<(), ActorError> {
    loop {
        let config = settings.shared_of::<Config>();
        let restarted = args.directory.edit(&args.node, move |backlog, store, snapshot| {
            backlog.restart(store, snapshot, &config)
        });
        if restarted.await?.is_ok() {
            return Ok(());
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Re-reads changed records into the snapshot, retrying while the database fails.
async fn apply_changes(args: &Args, changes: Vec<Change>) -> Result<(), ActorError> {
    let changes = Arc::new(changes);
    loop {
        let changes = Arc::clone(&changes);
        let applied = args.directory.edit(&args.node, move |backlog, store, snapshot| {
            backlog.apply_changes(store, snapshot, &changes)
        });
        if applied.await?.is_ok() {
            return Ok(());
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// The loader task: loads the next batch of records whenever the directory is incomplete. Runs until it is aborted.
async fn run_loader(Args { node, directory }: Args) {
    loop {
        while directory.snapshot().is_complete() {
            directory.loader.has_work.notified().await;
        }

        let loader = Arc::clone(&directory.loader);
        let step = directory.edit(&node, move |backlog, store, snapshot| {
            let started = Instant::now();
            Ok::<_, StoreError>(backlog.load_batches(store, snapshot, || loader.may_continue(started)))
        });
        match step.await {
            Ok(Ok(true)) => continue,
            // No tenant's records could be read. Nothing is logged here, because the store reports its own outages.
            Ok(_) => {}
            Err(error) => tracing::error!(target: "angarium::directory", %error, "cannot load the directory"),
        }
        sleep(loader::RETRY_PAUSE).await;
    }
}

/// Forwards the store's changes to the directory actor. This task never waits for the actor, which may be busy reading for a long
/// time, and so it does not fall behind the change feed.
async fn forward_changes(
    mut changes: Changes,
    mut requests: mpsc::UnboundedReceiver<Reply<()>>,
    keeper: Address<Msg>,
) -> Result<(), ActorError> {
    // Wait until the directory actor has started, because changes that are forwarded to it earlier would be lost.
    let _ = keeper.call(START_LIMIT, Msg::Publish).await;
    loop {
        tokio::select! {
            next = changes.next() => match next {
                Some(next) => send_changes(&keeper, next),
                None => return Err(ActorError::because("the store was closed")),
            },
            Some(reply) = requests.recv() => {
                while let Some(ready) = changes.ready() {
                    send_changes(&keeper, ready);
                }
                let _ = keeper.cast(Msg::Publish(reply));
            }
        }
    }
}
