//! The actor that keeps the directory up to date with the store.
//!
//! Supervised by `/` (permanent). If it dies, the directory stays as it is until its successor has read the store.

use std::{sync::Arc, time::Duration};

use config::Config;
use operation_schema::Problem;
use runtime::{condition::Condition, node::Node};
use store::{
    apply::Change,
    command::Command,
    feed::{Changes, Feed},
    propose::Answer,
    view::View,
};
use supervision::{Actor, ActorError, Address, Context, Inspection, Reply, Settings, boxed};
use tokio::{sync::mpsc, task::JoinSet, time::Instant};

use crate::{Directory, DirectorySnapshot};

/// How long the first reading may take. Without it the server cannot work, so it is not tried again sooner. 100,000 accounts took 98 s
/// in an unoptimised build on a busy machine.
const START_LIMIT: Duration = Duration::from_secs(3600);

/// How long an operation waits until sessions see its change.
const PUBLISH_LIMIT: Duration = Duration::from_secs(5);

/// Messages to the directory actor.
pub enum Msg {
    /// These records of the directory were changed.
    Changed(Vec<Change>),
    /// Changes were missed.
    Missed,
    /// Reply when sessions see the changes of all messages before this one.
    Publish(Reply<()>),
    /// Reply when sessions see all changes that the store has now.
    CatchUp(Reply<()>),
}

/// Arguments of the directory actor.
#[derive(Clone)]
pub struct Args {
    /// Store, clock, ids and threads.
    pub node: Node,
    /// The directory that it updates.
    pub directory: Directory,
}

/// The directory actor.
pub struct DirectoryKeeper;

/// Its state.
pub struct State {
    args: Args,
    /// The task that follows the store.
    follower: JoinSet<()>,
    /// Requests to that task, at most one for each session.
    catching_up: mpsc::UnboundedSender<Reply<()>>,
    /// The directory has a weak reference to it.
    _writer: Arc<(Node, Address<Msg>)>,
}

impl Actor for DirectoryKeeper {
    const CLASS: &'static str = "directory";
    const START_LIMIT: Duration = START_LIMIT;
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        // Before the directory is read, so that no change is missed.
        let changes = args.node.store.changes();
        // The listeners start after this actor and need the directory.
        read(&args, ctx.settings()).await?;
        let mut follower = JoinSet::new();
        let (catching_up, requests) = mpsc::unbounded_channel();
        follower.spawn(boxed(follow(changes, requests, ctx.address())));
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
            follower,
            catching_up,
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Changed(changes) => update(&state.args, changes).await?,
            Msg::Missed => read(&state.args, ctx.settings()).await?,
            Msg::Publish(reply) => reply.send(()),
            Msg::CatchUp(reply) => drop(state.catching_up.send(reply)),
        }
        if state.follower.try_join_next().is_some() {
            return Err(ActorError::because("the task that follows the store has ended"));
        }
        Ok(())
    }

    async fn configure(_: &Context<Msg>, settings: &Settings, state: &mut State) -> Result<(), ActorError> {
        let directory = &state.args.directory;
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
    }
}

/// Reads the whole directory.
async fn read(args: &Args, settings: Settings) -> Result<(), ActorError> {
    let started = Instant::now();
    let store = args.node.store.clone();
    let read = move |view: &View| DirectorySnapshot::read_with(view, Some(&store), settings.of::<Config>());
    let snapshot = args.node.read_until_available(read).await?;
    tracing::info!(
        target: "angarium::directory", domains = snapshot.domains(), accounts = snapshot.accounts(), took = ?started.elapsed(),
        "read the directory",
    );
    if !snapshot.has_postmaster() {
        tracing::warn!(target: "angarium::directory", "mail for postmaster is refused until there is an account");
    }
    args.directory.replace(snapshot);
    Ok(())
}

/// Reads changed records.
async fn update(args: &Args, changes: Vec<Change>) -> Result<(), ActorError> {
    let before = args.directory.snapshot();
    let read = move |view: &View| {
        let mut snapshot = DirectorySnapshot::clone(&before);
        snapshot.update(view, &changes);
        snapshot
    };
    args.directory
        .replace(args.node.read_until_available(read).await?);
    Ok(())
}

/// Tells the actor of all changes. It does not wait for the actor, which may be reading for long, and so misses nothing.
async fn follow(
    mut changes: Changes,
    mut requests: mpsc::UnboundedReceiver<Reply<()>>,
    keeper: Address<Msg>,
) {
    // Until the actor can be reached, messages would be lost.
    let _ = keeper.call(START_LIMIT, Msg::Publish).await;
    loop {
        tokio::select! {
            next = changes.next() => match next {
                Some(next) => tell(&keeper, next),
                None => return,
            },
            Some(reply) = requests.recv() => {
                while let Some(ready) = changes.ready() {
                    tell(&keeper, ready);
                }
                let _ = keeper.cast(Msg::Publish(reply));
            }
        }
    }
}

/// See [`Directory::catch_up`].
pub(crate) async fn catch_up(node: &Node, keeper: &Address<Msg>) -> Result<(), Problem> {
    node.catch_up().await?;
    let published = keeper.call(PUBLISH_LIMIT, Msg::CatchUp).await;
    published.map_err(|_| Problem::unavailable("the directory of this node is not up to date"))
}

/// Tells the actor what was changed.
fn tell(keeper: &Address<Msg>, feed: Feed) {
    let message = match feed {
        Feed::Committed(group) => {
            let changes = group.iter().flat_map(|committed| &committed.changes);
            let changes: Vec<Change> = changes
                .filter(|change| is_of_directory(change))
                .cloned()
                .collect();
            if changes.is_empty() {
                return;
            }
            Msg::Changed(changes)
        }
        Feed::Lagged(_) => Msg::Missed,
    };
    // An actor that is being restarted reads everything.
    let _ = keeper.cast(message);
}

const fn is_of_directory(change: &Change) -> bool {
    matches!(
        change,
        Change::Tenant(_)
            | Change::Domain(..)
            | Change::Account(..)
            | Change::Address(..)
            | Change::Access(_)
    )
}

/// [`crate::commit`] outside of an operation.
///
/// # Errors
/// Why the store rejected the command.
pub async fn publish(node: &Node, keeper: Option<&Address<Msg>>, command: Command) -> Answer {
    publish_if(node, keeper, None, command).await
}

/// The same as [`publish`], under a condition if there is one.
///
/// # Errors
/// Why the store rejected the command.
pub async fn publish_if(
    node: &Node,
    keeper: Option<&Address<Msg>>,
    condition: Option<&Condition>,
    command: Command,
) -> Answer {
    let mut changes = node.store.changes();
    let outcome = node.propose_if(condition, command).await?;
    if let Some(keeper) = keeper {
        while let Some(ready) = changes.ready() {
            tell(keeper, ready);
        }
        let _ = keeper.call(PUBLISH_LIMIT, Msg::Publish).await;
    }
    Ok(outcome)
}
