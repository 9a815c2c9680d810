//! The fetcher: starts an actor for each active source, in the branch of its tenant.
//!
//! Supervised by `/` (permanent), only on the leader. If the fetcher dies, the actors of all sources end, and its successor starts
//! them again from the store. Nothing is lost.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use directory::Directory;
use message::id::{Id, TenantId};
use net::WebClients;
use operation_schema::Problem;
use parking_lot::Mutex;
use runtime::admin::AdminContext;
use store::{
    apply::Change,
    feed::{Changes, Feed},
    read::fetching::all_connected_accounts,
    record::{
        fetching::{ConnectedAccount, SourceState},
        organisation::SelfService,
    },
};
use supervision::{Actor, ActorError, Context, Dynamic, HeldTasks, Intensity, Restart, StartError};
use tenancy::branches::{ExtraChild, TenantBranches};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout_at},
};

use crate::{
    actor::{Args, SourceActor},
    operations::LoginAttempts,
    sources::{Owner, Sources},
};

/// How often the actors are compared with the sources, in memory. This check notices suspensions, restarted branches, and that an
/// organisation has turned connected accounts off or on.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after the store could not be read.
const RETRY: Duration = Duration::from_secs(5);
/// The restart limit for the actors of sources. It allows more restarts than the growing delays between them make possible, so that no
/// source waits for an administrator.
const SOURCE_INTENSITY: Intensity = Intensity::new(20, Duration::from_secs(60));

/// What the operations and actors of connected accounts share on one node.
#[derive(Clone, Default)]
pub struct FetchService {
    pub(crate) web: WebClients,
    pub(crate) attempts: LoginAttempts,
    supervisors: Arc<Mutex<HashMap<TenantId, Dynamic<SourceActor>>>>,
}

impl FetchService {
    /// Makes the supervisor `/tenants/<name>/sources`.
    #[must_use]
    pub fn supervisor(&self, tenant: TenantId) -> ExtraChild {
        let sources = Dynamic::new("sources", usize::MAX, Restart::Transient, SOURCE_INTENSITY);
        self.supervisors.lock().insert(tenant, sources.clone());
        ExtraChild {
            child: (&sources).into(),
            is_used: Arc::new(move || sources.count() > 0),
        }
    }
}

/// The actor that starts an actor for each active source. Any message crashes this actor, as in earlier releases; the server sends
/// none.
pub struct Fetcher;

impl Actor for Fetcher {
    const CLASS: &'static str = "fetcher";
    type Msg = String;
    type Args = (AdminContext, TenantBranches);
    type State = HeldTasks;

    async fn pre_start(
        ctx: &Context<String>,
        (context, tenants): Self::Args,
    ) -> Result<HeldTasks, ActorError> {
        let changes = context.store.changes();
        let roster = Roster {
            service: context
                .service::<FetchService>()
                .map_err(ActorError::because)?
                .clone(),
            directory: context
                .service::<Directory>()
                .map_err(ActorError::because)?
                .clone(),
            context,
            tenants,
            active: HashMap::new(),
            started: HashMap::new(),
        };

        let mut task = ctx.tasks();
        task.spawn("roster", roster.run(changes));
        Ok(task.hold())
    }

    async fn handle(_: &Context<String>, error: String, _: &mut HeldTasks) -> Result<(), ActorError> {
        Err(ActorError::because(error))
    }
}

/// The connected accounts (sources) that are to be fetched, and the actors that were started for them.
struct Roster {
    context: AdminContext,
    service: FetchService,
    directory: Directory,
    tenants: TenantBranches,
    /// The active sources of each account. This includes the sources of suspended and deleted accounts, which may come back.
    active: HashMap<Owner, Vec<ConnectedAccount>>,
    /// The channel to the actor of each started source. The actor of a source follows its channel, and ends when the sender is dropped.
    /// A restored account has a new id, but its sources keep theirs.
    started: HashMap<(Owner, Id), watch::Sender<ConnectedAccount>>,
}

impl Roster {
    async fn run(mut self, mut changes: Changes) {
        while let Err(error) = self.follow(&mut changes).await {
            tracing::error!(target: "angarium::queue", %error, "cannot read the connected accounts");
            sleep(RETRY).await;
        }
    }

    /// Keeps the actors of the sources in step with the store. Returns when the store is closed.
    async fn follow(&mut self, changes: &mut Changes) -> Result<(), Problem> {
        self.read_all().await?;

        let mut next_check = Instant::now();
        loop {
            if next_check <= Instant::now() {
                self.start_and_stop();
                next_check = Instant::now() + CHECK_INTERVAL;
            }

            let next = if self.active.is_empty() && self.started.is_empty() {
                Ok(changes.next().await)
            } else {
                timeout_at(next_check, changes.next()).await
            };
            match next {
                Ok(Some(Feed::Committed(group))) => {
                    for committed in group.iter() {
                        if self.read_changed(&committed.changes).await? {
                            next_check = Instant::now();
                        }
                    }
                }
                Ok(Some(Feed::Lagged(_))) => self.read_all().await?,
                Ok(None) => return Ok(()),
                Err(_) => {}
            }
        }
    }

    async fn read_all(&mut self) -> Result<(), Problem> {
        // Skip shards that are down. When a shard returns, the change feed reports a gap, and its accounts are read then.
        let all = self
            .context
            .read(|store| all_connected_accounts(&store.snapshot().skip_unavailable()))
            .await?;
        self.active.clear();
        for (tenant, account, sources) in all {
            self.replace(Owner { tenant, account }, sources.0);
        }
        Ok(())
    }

    /// Reads the sources of the accounts that have changed. Returns whether an active source has changed.
    async fn read_changed(&mut self, changes: &[Change]) -> Result<bool, Problem> {
        let mut has_changed = false;
        for change in changes {
            if let &Change::Outbox { tenant, account } = change {
                let sources = Sources::read(&self.context, Owner { tenant, account }).await?;
                has_changed |= self.replace(sources.owner, sources.list);
            }
        }
        Ok(has_changed)
    }

    /// Replaces the active sources of an account. Returns whether they differ from the previous ones.
    fn replace(&mut self, owner: Owner, mut sources: Vec<ConnectedAccount>) -> bool {
        sources.retain(|source| source.state == SourceState::Active);
        let has_changed = self.active.remove(&owner).unwrap_or_default() != sources;
        if !sources.is_empty() {
            self.active.insert(owner, sources);
        }
        has_changed
    }

    fn start_and_stop(&mut self) {
        let directory = self.directory.snapshot();
        let mut wanted = HashSet::new();

        for (owner, sources) in &self.active {
            if directory.address(owner.account).is_none() || directory.is_suspended(owner.account) {
                continue;
            }
            // While a tenant is loading, its accounts can be known before its self-service rule, which may turn connected accounts off.
            if !directory.is_loaded(owner.tenant)
                || !directory.allows(owner.tenant, SelfService::ConnectedAccounts)
            {
                continue;
            }
            for source in sources {
                wanted.insert((*owner, source.id));
                let channel = self
                    .started
                    .entry((*owner, source.id))
                    .or_insert_with(|| watch::Sender::new(source.clone()));
                if *channel.borrow() != *source {
                    channel.send_replace(source.clone());
                }
                // The supervisor keeps a receiver of this channel for as long as it would restart the actor. So a closed channel means
                // that a new actor is needed.
                if channel.is_closed() {
                    let receiver = channel.subscribe();
                    self.start(*owner, receiver);
                }
            }
        }
        self.started.retain(|key, _| wanted.contains(key));
    }

    /// Starts the actor of a source. If the actor cannot start now, the next check tries again.
    fn start(&self, owner: Owner, source: watch::Receiver<ConnectedAccount>) {
        // This call creates the tenant's supervision subtree, with its supervisor for connected accounts, if it does not exist.
        let branch = self.tenants.tenant(owner.tenant);
        let Some(supervisor) = self.service.supervisors.lock().get(&owner.tenant).cloned() else {
            return;
        };

        let name = source.borrow().id.to_string();
        let args = Args {
            context: self.context.clone(),
            owner,
            source,
        };
        if let Err(StartError::Down | StartError::Draining) = supervisor.start(name, move |_| args.clone()) {
            branch.queue.start();
        }
    }
}
