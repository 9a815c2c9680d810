//! The supervision tree of the server. An actor starts after those that it needs, and stops before them.
//!
//! ```text
//! /                                     one for one; too many restarts end the process
//! ├── cluster                           one for one; only on a member of a cluster
//! │   ├── peers/<number>                sends heartbeats to one node
//! │   ├── acceptor                      answers requests to join, starts the actors of peers
//! │   ├── gateway                       runs the requests of other nodes to services
//! │   ├── settings                      applies the shared settings
//! │   ├── monitor                       publishes whether this node is ready, and whether it leads
//! │   ├── keeper                        renews the certificate; on the leader, changes the members
//! │   └── replica_check                 compares the store with those of the other nodes
//! ├── cluster                           instead, on a node that shares its databases: peers, acceptor, gateway, and
//! │   ├── monitor                       reports to the other nodes, and publishes whether this one is ready and leads
//! │   ├── shards/<name>                 claims a shard, and commits the changes of all nodes while it owns it
//! │   └── keeper                        renews the certificate; on the leader, ends interrupted moves and transactions
//! ├── clock                             notices jumps of the system's clock, and saves the steady time
//! ├── secrets                           reads the secrets to which the configuration refers
//! ├── directory                         in-memory index of domains, accounts and aliases
//! ├── authenticator                     verifies passwords, slows down guessing
//! ├── store                             one for one
//! │   ├── sweeper                       removes deleted and expired data; in a cluster only on the leader
//! │   ├── finisher                      ends interrupted copies and moves of many messages; only on the leader
//! │   ├── encryptor                     encrypts what was stored before encryption was turned on
//! │   ├── indexer                       writes the search index
//! │   ├── maintenance                   checks, backups, reclaiming of disk space
//! │   └── offloader                     moves old mail to object storage, if bucket.url is set
//! ├── limits                            rate limits and bans
//! ├── memory                            admits as many connections as server.memory has room for
//! ├── refusals                          saves refused senders, recipients and messages, and removes old ones
//! ├── telemetry                         one for one
//! │   ├── sampler                       reads gauges at an interval
//! │   └── statsd                        sends metrics to StatsD
//! ├── reloader                          replaces the configuration
//! ├── http                              one for one
//! │   ├── readiness                     tests whether the store commits
//! │   └── acceptor                      health and metrics
//! ├── edges                             rest for one; not in a cluster
//! │   ├── peers/<address>               keeps the link to one edge
//! │   └── keeper                        starts an actor for each edge
//! ├── connections                       closes idle connections to other servers
//! ├── tls_reports                       reports to other domains how connections to them were secured
//! ├── dmarc_reports                     reports to other domains about the mail that came in their name
//! ├── certificates                      orders and renews certificates by ACME
//! ├── dns                               keeps records right at DNS providers; in a cluster only on the leader
//! ├── tenants/<name>                    rest for one; started on demand, ends when it is idle
//! │   ├── mailboxes/<account>.<mailbox> started on demand: publishes the view, wakes its watchers, grants the lock of POP3
//! │   ├── queues                        one for one; in a cluster only on the leader, but `local` on all nodes that share databases
//! │   │   ├── local                     one for all
//! │   │   │   ├── deliveries/<n>        started by the queue: append messages to mailboxes
//! │   │   │   └── queue                 assigns due recipients to deliveries
//! │   │   ├── remote/<domain>           started by the scheduler: sends the mail for a domain to other servers
//! │   │   └── scheduler                 finds domains with due mail
//! │   └── sources/<id>                  started by the fetcher: fetches the mail of a connected account
//! ├── feed                              notifies actors of committed changes
//! ├── web                               one for one
//! │   ├── events                        passes events to the streams that they concern
//! │   ├── streams/<id>                  sends events to one client
//! │   └── jmap_websockets/<id>          answers the requests of one WebSocket of JMAP, and pushes its changes
//! ├── dav_push                          tells DAV clients about changes; in a cluster only on the leader
//! ├── jmap_push                         the same for the push subscriptions of JMAP
//! ├── reminders                         sends the reminders of events by Web Push and mail; in a cluster only on the leader
//! ├── calendar_feeds                    refreshes subscribed calendars; in a cluster only on the leader
//! ├── renamed_meetings                  gives a renamed account's meetings its new address; in a cluster only on the leader
//! ├── outbox_timer                      releases held submissions and ends snoozes; in a cluster only on the leader
//! ├── routes                            retries waiting mail whose route has changed; in a cluster only on the leader
//! ├── otlp                              sends trails as traces; in a cluster only on the leader
//! ├── tenancy                           applies tiers, records usage, sends notices, erases deleted tenants
//! ├── synchroniser                      copies people and groups from LDAP directories; in a cluster only on the leader
//! ├── checks                            checks DNS records, mailboxes and the queue for `today`; sends alerts
//! ├── scanners/<name>                   has messages checked by another program
//! ├── fetcher                           starts the actors of connected accounts; in a cluster only on the leader
//! ├── shell                             the socket of administrators
//! ├── listeners/<name>                  one for one
//! │   ├── connections/<id>              a session actor beside the I/O task of its connection
//! │   └── acceptor
//! └── sendmail                          takes mail from programs of this machine, if server.sendmail is set
//!     ├── pickup                        sends the mail that waits in the spool
//!     ├── connections/<id>              an SMTP session
//!     ├── acceptor
//!     └── requests                      answers the sendmail command
//! ```

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]
// The futures of a session are nested deeply.
#![recursion_limit = "256"]

mod listeners;
mod sendmail;
mod web;

use std::{sync::Arc, time::Duration};

use acme::{CertificateKeeper, Renewals};
use alerts::routine::RoutineChecks;
use config::Config;
use connection::{
    listener::{connection_limit::ConnectionLimit, memory_guard::MemoryGuard, table::ListenerTable},
    trace::SessionTraces,
};
use directory::{
    self, Directory, DirectoryKeeper,
    authenticator::{self, Authenticator},
    history::LoginRecorder,
};
use edge::Edges;
use feed::ChangeFeed;
use groupware::{
    renames::RenamedMeetings,
    subscription::RefreshFeeds,
    timer::{CollectionJob, CollectionTimer},
};
use indexer::SearchIndex;
use jmap_groupware::reminders::SendReminders;
use limits::{
    Limits,
    actor::{self, LimitsActor},
};
use mailbox::{views::ViewCache, watchers::Watchers};
use maintenance::{maintenance::Maintenance, sweeper::ServerSweeper};
use membership::{
    member::ClusterNode,
    settings::{MemberSettings, SettingsFollower},
    stop::StopRequest,
};
use object_storage::Offloader;
use parking_lot::Mutex;
use postgres_cluster::SharedNode;
use queue::{
    admin::route_watcher::RouteWatcher,
    remote::pool::{ConnectionPool, keeper::PoolKeeper},
    reports::{self, DailyReporter, ReportKind, dmarc::DmarcCounter, tls::TlsReports},
};
use refusals::{RefusalKeeper, Refusals};
use runtime::{
    admin::{AdminContext, RunningServices, remote},
    clock::{self, Clock, keeper::ClockKeeper},
    log_levels::LogLevels,
    node::Node,
    reload::{
        ConfigSubscriber, Loader,
        reloader::{self, InUse, Reloader},
    },
    sampler::{self, Sampler},
};
use scanners::Scanners;
use shell::{
    server::{Args as ShellArgs, Shell},
    socket::LocalSocket,
};
use supervision::{Address, Child, Intensity, Restart, Strategy, Supervisor, child, permanent};
use telemetry::statsd::StatsdSender;
use tenancy::{
    branches::TenantBranches,
    keeper::{self, TenantKeeper},
};
use tokio::{runtime::Handle, time::Instant};

use self::web::WebProtocols;

/// A session that crashes more often than this is not restarted any more (parked), and its connection is closed.
const SESSION_INTENSITY: Intensity = Intensity::new(10, Duration::from_secs(60));

/// What belongs to the process and is used by the tree.
#[derive(Clone)]
pub struct ServerParts {
    /// Store, clock, ids and threads.
    pub node: Node,
    /// The settings at the start. Later ones reach the actors as messages.
    pub config: Arc<Config>,
    /// Listening sockets and their certificates.
    pub ports: ListenerTable,
    /// The cache of verified passwords, which need not be hashed again.
    pub passwords: authenticator::VerifiedPasswords,
    /// The limit of open connections over all listeners.
    pub connections: ConnectionLimit,
    /// Parts of the process, other than actors, that depend on the configuration.
    pub subscribers: Vec<ConfigSubscriber>,
    /// Reads configurations.
    pub loader: Arc<dyn Loader>,
    /// The configuration in use.
    pub in_use: Arc<Mutex<InUse>>,
    /// Traces of sessions.
    pub traces: SessionTraces,
    /// The context of administration operations.
    pub admin: AdminContext,
    /// The log levels, if this process writes a log.
    pub log: Option<Arc<dyn LogLevels>>,
    /// The socket of administrators.
    pub shell: LocalSocket,
    /// The socket of `server.sendmail`.
    pub sendmail: Option<LocalSocket>,
    /// The socket beside that of `server.sendmail`, for the requests of the `sendmail` command.
    pub sendmail_requests: Option<LocalSocket>,
    /// The runtime of the thread that serves `shell`.
    pub shell_runtime: Handle,
    /// The listening sockets for HTTP.
    pub http: health::HttpSockets,
    /// This node in its cluster, unless it is alone.
    pub cluster: Option<ClusterNode>,
    /// The settings that this node shares with its cluster.
    pub settings: Option<Arc<MemberSettings>>,
    /// Lets operations restart the process.
    pub stop: StopRequest,
}

/// The tree before it is started.
pub struct ServerTree {
    /// The root supervisor.
    pub root: Supervisor,
    /// The context of operations, with the services of the tree.
    pub admin: AdminContext,
    /// The actor that reloads the configuration.
    pub reloader: Address<reloader::Msg>,
}

/// Describes the whole tree. Nothing runs before it is started.
pub fn tree(parts: &ServerParts) -> ServerTree {
    tree_with(parts, None)
}

/// Like [`tree`], for a node that may share its databases with others.
pub fn tree_with(parts: &ServerParts, shared_node: Option<&SharedNode>) -> ServerTree {
    let directory = Directory::default();
    let args = directory::Args {
        node: parts.node.clone(),
        directory: directory.clone(),
    };
    let (directory_keeper, directory_address) = permanent::<DirectoryKeeper>("directory", args);
    let (authenticator, authenticator_address) = authenticator(parts, &directory);
    let pool = ConnectionPool::new(parts.node.clone());
    let limits = Limits::new(&parts.config, parts.node.clock);
    let fetch = fetching::FetchService::default();
    let sources = fetch.clone();
    let tenants = TenantBranches::new(&parts.node, &directory, &pool, &limits)
        .with_child(move |tenant| sources.supervisor(tenant));
    let dmarc = DmarcCounter::default();
    let (sweeper, sweeper_address) =
        permanent::<ServerSweeper>("sweeper", (parts.node.clone(), directory.clone()));
    let (indexer, index) = SearchIndex::of_node(&parts.node, &parts.config.server.data);
    let (reloader, reloader_address) = reloader(parts);
    let (maintenance, maintenance_address) = permanent::<Maintenance>("maintenance", parts.node.clone());
    let (limits_actor, limits_address) = limits_actor(parts, &limits);
    let watchers = Watchers::default();
    let feed_args = feed::Args {
        admin: parts.admin.clone(),
        node: parts.node.clone(),
        directory: directory.clone(),
        tenants: tenants.clone(),
        sweeper: sweeper_address,
        limits: limits_address,
        watchers: watchers.clone(),
    };
    let shared = SessionServices {
        dmarc: dmarc.clone(),
        index: index.clone(),
        clock: parts.node.clock,
        recorder: LoginRecorder::new(parts.node.clone()),
        directory: directory.clone(),
        directory_keeper: directory_address.clone(),
        authenticator: authenticator_address,
        tenants: tenants.clone(),
        limits,
        refusals: Refusals::new(&parts.config.server.data),
        views: Arc::new(ViewCache::new(
            tenants.open_mailboxes.clone(),
            tenants.find_mailbox(),
        )),
        scanners: Scanners::default(),
        edges: pool.edges().clone(),
        watchers,
    };
    let (web, event_streams) = rest::events::EventStreams::new(&parts.node);
    let jmap_websockets =
        http_listener::streams::Streams::<jmap_server::JmapWebSocket>::new("jmap_websockets");
    let web = web.child(&jmap_websockets);
    let checks = RoutineChecks::default();
    let groupware = listeners::groupware(parts, &shared);
    let push = permanent::<dav_server::PushSender>("dav_push", (groupware.clone(), pool.clone()));
    let timer_args = (parts.node.clone(), groupware.directory.clone());
    let outbox_timer = permanent::<jmap_submission::SubmissionTimer>("outbox_timer", timer_args);
    let mail = listeners::mail_service(parts, &shared);
    let protocols = WebProtocols::new(parts, &shared, &mail, &groupware, &pool, event_streams.clone());
    let services = protocols
        .add_to(RunningServices::default())
        .with(event_streams)
        .with(jmap_websockets)
        .with(fetch)
        .with(shared.scanners.clone())
        .with(shared.watchers.clone())
        .with(shared.refusals.clone())
        .with(shared.limits.audit_quota())
        .with(groupware.clone())
        .with(checks.clone())
        .with::<Arc<dyn zones::CheckObserver>>(Arc::new(checks.clone()))
        .with(directory_address)
        .with(directory.progress_service())
        .with(directory.clone())
        .with(pool.clone())
        .with(shared.edges.clone())
        .with(index)
        .with(tenants.spam_filter.clone())
        .with(listeners::listener_parts(parts, &shared))
        .with(mail)
        .with(parts.traces.clone())
        .with(reloader_address.clone())
        .with(parts.ports.clone())
        .with(Renewals::default())
        .with(zones::Publishing::default())
        .with(provisioning::Synchronisations::default())
        .with(otlp::OtlpReports::default())
        .with(parts.stop.clone())
        .with(maintenance_address);
    let services = parts
        .cluster
        .iter()
        .cloned()
        .fold(services, RunningServices::with);
    let services = shared_node
        .into_iter()
        .cloned()
        .fold(services, RunningServices::with);
    let admin = parts.admin.clone().with(match &parts.log {
        Some(log) => services.with(Arc::clone(log)),
        None => services,
    });
    serve_other_nodes(&admin, &directory);
    shared.refusals.serve(&admin);
    let parts = &ServerParts {
        admin: admin.clone(),
        ..parts.clone()
    };
    let store = Supervisor::new("store", Strategy::OneForOne)
        .intensity(10, Duration::from_secs(10))
        .child(parts.node.on_leader(sweeper))
        .child(maintenance::finisher::child(&parts.node))
        .child(maintenance::encryptor::child(&parts.node))
        .child(indexer)
        .child(maintenance);
    let store = match parts.node.store.bucket() {
        Some(_) => store.child(permanent::<Offloader>("offloader", parts.node.clone())),
        None => store,
    };
    let keeper_args = keeper::Args {
        context: admin.clone(),
        directory: directory.clone(),
    };
    let otlp = permanent::<otlp::OtlpExporter>("otlp", admin.clone());
    let root = root(parts, shared_node, &reloader_address)
        .child(clock_keeper(parts))
        .child(permanent::<secrets::SecretKeeper>("secrets", ()))
        .child(directory_keeper)
        .child(authenticator)
        .child(store)
        .child(limits_actor)
        .child(permanent::<MemoryGuard>("memory", parts.connections.clone()))
        .child(permanent::<RefusalKeeper>(
            "refusals",
            (shared.refusals.clone(), admin.clone()),
        ))
        .child(telemetry(parts))
        .child(reloader)
        .child(health::branch(&parts.admin, &parts.http));
    let root = match parts.node.cluster {
        Some(_) => root,
        None => root.child(edge::branch(&admin, &shared.edges)),
    };
    let root = root
        .child(
            parts
                .node
                .restarted_with_role(permanent::<PoolKeeper>("connections", pool.clone())),
        )
        .child(reporter("tls_reports", TlsReports, parts, &directory, &pool))
        .child(reporter("dmarc_reports", dmarc, parts, &directory, &pool))
        .child(
            parts
                .node
                .restarted_with_role(permanent::<CertificateKeeper>("certificates", admin.clone())),
        )
        .child(
            parts
                .node
                .on_leader(permanent::<zones::DnsPublisher>("dns", admin.clone())),
        )
        .child(&tenants)
        .child(permanent::<ChangeFeed>("feed", feed_args))
        .child(web)
        .child(parts.node.on_leader(push))
        .child(collection_timer::<SendReminders>(&admin))
        .child(collection_timer::<RefreshFeeds>(&admin))
        .child(admin.on_leader(permanent::<RenamedMeetings>("renamed_meetings", admin.clone())))
        .child(parts.node.on_leader(outbox_timer))
        .child(
            parts
                .node
                .on_leader(permanent::<RouteWatcher>("routes", admin.clone())),
        )
        .child(parts.node.on_leader(otlp))
        .child(parts.node.on_leader(permanent::<jmap_server::SubscriptionSender>(
            "jmap_push",
            admin.clone(),
        )))
        .child(
            parts
                .node
                .restarted_with_role(permanent::<TenantKeeper>("tenancy", keeper_args)),
        )
        .child(parts.node.on_leader(permanent::<provisioning::Synchroniser>(
            "synchroniser",
            admin.clone(),
        )))
        .child(permanent::<RoutineChecks>("checks", (checks, admin.clone())))
        .child(shared.scanners.supervisor())
        .child(parts.node.on_leader(permanent::<fetching::Fetcher>(
            "fetcher",
            (admin.clone(), tenants),
        )))
        // The shell starts before the listeners, so that administrators can watch the server start and drain.
        .child(shell(parts))
        .child(listeners::listeners(parts, &shared, protocols.router()));
    let root = match &parts.sendmail {
        Some(socket) => root.child(sendmail::branch(parts, &shared, socket)),
        None => root,
    };
    ServerTree {
        root,
        admin,
        reloader: reloader_address,
    }
}

fn collection_timer<J: CollectionJob>(admin: &AdminContext) -> Child {
    admin.on_leader(permanent::<CollectionTimer<J>>(J::CLASS, admin.clone()))
}

fn serve_other_nodes(admin: &AdminContext, directory: &Directory) {
    admin.serve_locks();
    queue::admin::other_nodes::serve(admin);
    directory::suspended::serve(admin, directory);
    remote::serve(admin, |context, call, name, request| {
        Box::pin(shell::table::execute_forwarded(context, call, name, request))
    });
}

/// The root supervisor. The cluster is its first child, because every write of the others may need it.
fn root(
    parts: &ServerParts,
    shared_node: Option<&SharedNode>,
    reloader: &Address<reloader::Msg>,
) -> Supervisor {
    let root = Supervisor::root(Strategy::OneForOne).intensity(5, Duration::from_secs(30));
    if let Some(node) = shared_node {
        return root.child(postgres_cluster::branch(node));
    }

    let (Some(cluster), Some(settings)) = (&parts.cluster, parts.settings.clone()) else {
        return root;
    };
    let follower = SettingsFollower {
        settings,
        reloader: reloader.clone(),
        context: parts.admin.clone(),
    };
    root.child(membership::start::branch(cluster).child(permanent::<SettingsFollower>("settings", follower)))
}

/// What the sessions of all protocols use.
#[derive(Clone)]
struct SessionServices {
    dmarc: DmarcCounter,
    index: SearchIndex,
    clock: Clock,
    recorder: LoginRecorder,
    directory: Directory,
    directory_keeper: Address<directory::Msg>,
    authenticator: Address<authenticator::Msg>,
    tenants: TenantBranches,
    limits: Limits,
    refusals: Refusals,
    views: Arc<ViewCache>,
    scanners: Scanners,
    edges: Edges,
    watchers: Watchers,
}

/// The supervisor `/telemetry`. Many restarts are allowed: no other part of the server depends on metrics.
fn telemetry(parts: &ServerParts) -> Supervisor {
    let args = sampler::Args {
        context: parts.admin.clone(),
        started: Instant::now(),
    };
    let (sampler, _) = permanent::<Sampler>("sampler", args);
    let (sender, _) = permanent::<StatsdSender>("statsd", ());
    Supervisor::new("telemetry", Strategy::OneForOne)
        .intensity(1_000, Duration::from_secs(60))
        .child(sampler)
        .child(sender)
}

fn clock_keeper(parts: &ServerParts) -> Child {
    let args = clock::keeper::Args {
        clock: parts.node.clock,
        data: parts.config.server.data.clone(),
    };
    permanent::<ClockKeeper>("clock", args).0
}

fn reloader(parts: &ServerParts) -> (Child, Address<reloader::Msg>) {
    let args = reloader::Args {
        loader: Arc::clone(&parts.loader),
        in_use: Arc::clone(&parts.in_use),
        subscribers: parts.subscribers.clone().into(),
        context: parts.admin.clone(),
    };
    permanent::<Reloader>("reloader", args)
}

fn authenticator(parts: &ServerParts, directory: &Directory) -> (Child, Address<authenticator::Msg>) {
    let args = authenticator::Args {
        clock: parts.node.clock,
        directory: directory.clone(),
        cache: parts.passwords.clone(),
    };
    permanent::<Authenticator>("authenticator", args)
}

fn reporter<K: ReportKind>(
    name: &'static str,
    kind: K,
    parts: &ServerParts,
    directory: &Directory,
    pool: &ConnectionPool,
) -> Child {
    let args = reports::Args {
        kind,
        node: parts.node.clone(),
        directory: directory.clone(),
        pool: pool.clone(),
    };
    permanent::<DailyReporter<K>>(name, args).0
}

fn limits_actor(parts: &ServerParts, limits: &Limits) -> (Child, Address<actor::Msg>) {
    let (node, limits) = (parts.node.clone(), limits.clone());
    child::<LimitsActor>("limits", Restart::Permanent, move |settings| actor::Args {
        node: node.clone(),
        limits: limits.clone(),
        config: settings.shared_of::<Config>(),
    })
}

fn shell(parts: &ServerParts) -> Child {
    let args = ShellArgs {
        socket: parts.shell.clone(),
        context: parts.admin.clone(),
        runtime: parts.shell_runtime.clone(),
    };
    permanent::<Shell>("shell", args).0
}
