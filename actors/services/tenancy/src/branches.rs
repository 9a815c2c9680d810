//! The branches of the tenants in the tree: `/tenants/<name>` has the open mailboxes and the queues of a tenant. The first message or
//! log-in starts it, and its queue ends it when it is idle, so most tenants of a large server cost almost nothing.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use config::Config;
use directory::Directory;
use limits::Limits;
use mailbox::{FindMailbox, MailboxActor, open::OpenMailboxes};
use message::id::TenantId;
use parking_lot::{Mutex, MutexGuard};
use queue::{
    local::{self, LocalQueue, delivery::LocalDelivery},
    remote::{self, RemoteQueue, StartCursors, pool::ConnectionPool},
    scheduler::{self, MAX_QUEUES, Scheduler},
};
use runtime::{blocking_pool::BlockingPool, node::Node};
use spam::SpamFilter;
use supervision::{
    Address, Branches, Child, Dynamic, Intensity, REMOVAL_DEADLINE, Restart, Settings, Strategy, Supervisor,
    child, permanent,
};
use tokio::time::Instant;

/// Mailbox actors of a tenant that may run at once. Each takes about 8 KiB. Further mailboxes are read from the store for
/// each command, and POP3 cannot lock them.
const MAX_MAILBOXES: usize = 100_000;

/// The restart limit for deliveries. A single bad message can crash a delivery, so the limit is high.
const DELIVERY_INTENSITY: Intensity = Intensity::new(200, Duration::from_secs(10));

/// The restart limit for a tenant's branch. It allows more restarts than the growing delays between them make possible: a branch that
/// crashes again and again is restarted every 30 seconds, because the mail of a tenant must not wait for an administrator.
const BRANCH_INTENSITY: Intensity = Intensity::new(20, Duration::from_secs(60));

/// The supervision subtrees (branches) of all tenants. Clones of this handle share the same branches.
#[derive(Clone)]
pub struct TenantBranches {
    branches: Branches,
    node: Node,
    directory: Directory,
    pool: ConnectionPool,
    limits: Limits,
    /// The spam filter's models, which the tenants' deliveries use.
    pub spam_filter: SpamFilter,
    /// The table of open mailboxes, which the tenants' mailbox actors share with sessions and with the change feed.
    pub open_mailboxes: OpenMailboxes,
    /// The thread pool of the mailbox actors. The sessions' threads wait for these actors, so a shared pool could deadlock.
    mailbox_reads: BlockingPool,
    /// The actors of the tenants that were used since the server started.
    known: Arc<Mutex<HashMap<TenantId, Arc<TenantActors>>>>,
    make_extra: Option<Arc<dyn Fn(TenantId) -> ExtraChild + Send + Sync>>,
}

/// Tells whether a part of a branch has work, so that the branch must not end.
type IsUsed = Arc<dyn Fn() -> bool + Send + Sync>;

/// An additional actor or supervisor in each tenant's supervision subtree, supplied by a crate that depends on this one.
pub struct ExtraChild {
    /// The child to add to each tenant's branch. It runs only on the leader.
    pub child: Child,
    /// Returns true while the child has work, which keeps the branch from stopping as idle.
    pub is_used: IsUsed,
}

/// The actors of a tenant. They need not be running.
pub struct TenantActors {
    name: String,
    /// The tenant's local queue, which delivers to mailboxes.
    pub queue: Address<local::Msg>,
    /// The scheduler, which starts the queues for remote domains.
    pub scheduler: Address<scheduler::Msg>,
    /// The open mailboxes.
    pub mailboxes: Dynamic<MailboxActor>,
}

impl TenantBranches {
    /// Creates the handle. No branch is started until its tenant is used.
    pub fn new(node: &Node, directory: &Directory, pool: &ConnectionPool, limits: &Limits) -> Self {
        directory.share_threads_by_tenant(node);
        Self {
            branches: Branches::new("tenants", BRANCH_INTENSITY),
            node: node.clone(),
            directory: directory.clone(),
            pool: pool.clone(),
            limits: limits.clone(),
            spam_filter: SpamFilter::default(),
            open_mailboxes: OpenMailboxes::default(),
            mailbox_reads: BlockingPool::new(1).sharing_cpu_with(&node.reads),
            known: Arc::default(),
            make_extra: None,
        }
    }

    /// Adds one more child to each tenant's branch. Call this before the handle is cloned.
    #[must_use]
    pub fn with_child(mut self, make: impl Fn(TenantId) -> ExtraChild + Send + Sync + 'static) -> Self {
        self.make_extra = Some(Arc::new(make));
        self
    }

    /// The actors of a tenant.
    pub fn tenant(&self, id: TenantId) -> Arc<TenantActors> {
        let mut known = self.lock();
        if let Some(tenant) = known.get(&id) {
            return Arc::clone(tenant);
        }
        let snapshot = self.directory.snapshot();
        // Fall back to the tenant's number as its name: the record of the tenant may be unreadable, or deleted while the queue has
        // messages.
        let name = snapshot.tenants().get(&id);
        let name = name.map_or_else(|| id.get().to_string(), |tenant| tenant.name.clone());
        let is_other = |tenant: &Arc<TenantActors>| tenant.name != name;
        if !known.values().all(is_other) {
            // A branch of this name belongs to a tenant that was deleted, so remove that branch first.
            self.branches.remove(&name, Instant::now() + REMOVAL_DEADLINE);
            known.retain(|_, tenant| is_other(tenant));
        }
        let (branch, tenant) = self.branch(id, name);
        self.branches.add(branch);
        known.insert(id, Arc::clone(&tenant));
        tenant
    }

    /// Finds the actors of mailboxes. They need not be running.
    pub fn find_mailbox(&self) -> FindMailbox {
        let tenants = self.clone();
        Arc::new(move |key| tenants.tenant(key.tenant).mailboxes.address(&mailbox::name(key)))
    }

    /// The actors of a tenant, if it was used since the start.
    pub fn known(&self, id: TenantId) -> Option<Arc<TenantActors>> {
        self.lock().get(&id).cloned()
    }

    /// The actors of all tenants that were used since the start.
    pub fn all_known(&self) -> Vec<Arc<TenantActors>> {
        self.lock().values().cloned().collect()
    }

    /// Shuts down the branches of deleted tenants.
    pub fn remove_deleted(&self) {
        let snapshot = self.directory.snapshot();
        self.lock().retain(|id, tenant| {
            let is_there = snapshot.tenants().contains_key(id);
            if !is_there {
                self.branches
                    .remove(&tenant.name, Instant::now() + REMOVAL_DEADLINE);
            }
            is_there
        });
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<TenantId, Arc<TenantActors>>> {
        self.known.lock()
    }

    fn branch(&self, id: TenantId, name: String) -> (Supervisor, Arc<TenantActors>) {
        let mailboxes = self.mailboxes(id);
        let has_remote_mail = Arc::default();
        let extra = self.make_extra.as_ref().map(|make| make(id));
        let is_extra_used = extra.as_ref().map(|extra| Arc::clone(&extra.is_used));
        let (remote, scheduler, address) = self.remote_queues(id, Arc::clone(&has_remote_mail));
        let is_used = self.is_used(&mailboxes, &remote, has_remote_mail, is_extra_used);
        let (local, queue) = self.local_queue(id, is_used);

        let mut branch = Supervisor::new(&name, Strategy::RestForOne)
            .child(&mailboxes)
            .child(self.queues(local, &remote, scheduler));
        if let Some(extra) = extra {
            branch = branch.child(self.node.on_leader(extra.child));
        }
        let tenant = TenantActors {
            name,
            queue,
            scheduler: address,
            mailboxes,
        };
        (branch, Arc::new(tenant))
    }

    /// Only the leader sends to other servers, because the store cannot keep two nodes from sending the same message.
    fn queues(&self, local: Supervisor, remote: &Dynamic<RemoteQueue>, scheduler: Child) -> Child {
        let node = &self.node;
        let queues = Supervisor::new("queues", Strategy::OneForOne).child(local);
        if node.divides_work() {
            queues
                .child(node.on_leader(remote))
                .child(node.on_leader(scheduler))
                .into()
        } else {
            node.on_leader(queues.child(remote).child(scheduler))
        }
    }

    /// Builds the callback that tells a tenant's local queue whether the tenant's other actors have work, so that they must not be
    /// stopped as idle.
    fn is_used(
        &self,
        mailboxes: &Dynamic<MailboxActor>,
        remote: &Dynamic<RemoteQueue>,
        has_remote_mail: Arc<AtomicBool>,
        is_extra_used: Option<IsUsed>,
    ) -> IsUsed {
        let node = self.node.clone();
        let mailboxes = mailboxes.clone();
        let remote = remote.clone();
        Arc::new(move || {
            // Trust `has_remote_mail` only on the leader. On a former leader, the stopped scheduler has left the flag at its last value.
            let is_sending = if node.is_leading() {
                has_remote_mail.load(Relaxed)
            } else {
                remote.count() > 0
            };
            is_sending || mailboxes.count() > 0 || is_extra_used.as_ref().is_some_and(|is_used| is_used())
        })
    }

    fn mailboxes(&self, tenant: TenantId) -> Dynamic<MailboxActor> {
        let open = self.open_mailboxes.clone();
        let mut node = self.node.clone();
        node.reads = self.mailbox_reads.of_tenant(Some(tenant));

        let args = move |settings: &Settings, name: &str| {
            node.reads.resize(settings.of::<Config>().store.readers as usize);
            mailbox::Args {
                tenant,
                node: node.clone(),
                name: name.to_owned(),
                open: open.clone(),
            }
        };
        Dynamic::on_demand("mailboxes", MAX_MAILBOXES, Intensity::default(), args)
    }

    fn local_queue(&self, tenant: TenantId, is_branch_used: IsUsed) -> (Supervisor, Address<local::Msg>) {
        let deliveries: Dynamic<LocalDelivery> =
            Dynamic::new("deliveries", usize::MAX, Restart::Transient, DELIVERY_INTENSITY);
        let args = local::Args {
            tenant,
            node: self.node.clone(),
            directory: self.directory.clone(),
            limits: self.limits.clone(),
            spam_filter: self.spam_filter.clone(),
            deliveries: deliveries.clone(),
            is_branch_used,
        };
        // Local deliveries get their own thread pool: large messages and expensive scripts must not delay sessions or other tenants.
        let args = move |settings: &Settings| {
            let mut node = args.node.with_own_pool(settings.of());
            node.reads = node.reads.of_tenant(Some(tenant));
            local::Args { node, ..args.clone() }
        };
        let (queue, address) = child::<LocalQueue>("queue", Restart::Permanent, args);
        // The queue and its deliveries restart together, because the queue knows only the deliveries that it has started itself.
        let local = Supervisor::new("local", Strategy::OneForAll)
            .child(&deliveries)
            .child(queue);
        (local, address)
    }

    fn remote_queues(
        &self,
        tenant: TenantId,
        has_mail: Arc<AtomicBool>,
    ) -> (Dynamic<RemoteQueue>, Child, Address<scheduler::Msg>) {
        let args = remote::Args {
            tenant,
            domain: String::new(),
            starts: StartCursors::default(),
            node: self.node.clone(),
            directory: self.directory.clone(),
            pool: self.pool.clone(),
        };
        let starts = args.starts.clone();
        let args = move |_: &Settings, domain: &str| remote::Args {
            domain: domain.to_owned(),
            ..args.clone()
        };
        let queues = Dynamic::on_demand("remote", MAX_QUEUES, DELIVERY_INTENSITY, args);
        let args = scheduler::Args {
            tenant,
            node: self.node.clone(),
            queues: queues.clone(),
            starts,
            has_mail,
        };
        let (scheduler, address) = permanent::<Scheduler>("scheduler", args);
        (queues, scheduler, address)
    }
}

impl From<&TenantBranches> for Child {
    fn from(tenants: &TenantBranches) -> Self {
        Self::from(&tenants.branches)
    }
}
