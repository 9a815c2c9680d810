//! Starts and stops a server: opens the store, binds the listeners, and starts the supervision tree.

use std::{
    collections::BTreeMap, fs, net::SocketAddr, os::unix::fs::DirBuilderExt as _, path::Path, sync::Arc,
    time::Duration,
};

use anyhow::{Context, anyhow};
use auth::Secret;
use config::{Config, Sourced};
use connection::{
    listener::{connection_limit::ConnectionLimit, socket, table::ListenerTable},
    trace::SessionTraces,
};
use directory::{accounts, authenticator::VerifiedPasswords, tenants};
use health::HttpSockets;
use membership::{
    member::ClusterNode,
    settings::MemberSettings,
    stop::{StopReason, StopRequest},
};
use message::address::EmailAddress;
use object_storage::S3Bucket;
use parking_lot::Mutex;
use postgres_cluster::SharedNode;
use postgres_engine::Sharing;
pub use runtime::clock::Clock;
use runtime::{
    admin::AdminContext,
    log_levels::LogLevels,
    node::Node,
    reload::{
        ConfigSubscriber, Loaded, Loader, Reloaded, follow,
        reloader::{self, ReloadRequest},
    },
    unfinished,
};
use shell::{
    role,
    server::ShellRuntime,
    socket::{LocalSocket, NAME as SHELL_NAME},
};
use store::{
    open::OpenReport,
    options::{Compression, Options},
    prefetch::PrefetchMethod,
    space::Space,
    store::Store,
};
use supervision::{Address, Essential, Running, Settings};
use tokio::time::Instant;
use tree::{ServerParts, tree_with};

use crate::{
    certificate,
    handover::{self, Inherited},
    limits, log, systemd,
};

/// The timeout for flushing the store before a stop. The flush is quick unless the store is compacting.
const FLUSH_LIMIT: Duration = Duration::from_secs(5);

/// The start of the error message for an encrypted store whose master key is missing or wrong.
pub(crate) const LOCKED: &str = "the store is encrypted and locked";

/// What a server needs to start, besides its store.
pub struct Setup {
    /// The configuration with which the server starts.
    pub loaded: Loaded,
    /// Reads the configuration again for a reload.
    pub loader: Arc<dyn Loader>,
    /// Further parts of the process, such as the log, that a reload must reconfigure.
    pub subscribers: Vec<ConfigSubscriber>,
    /// The source of time. Tests pass a clock that they can move.
    pub clock: Clock,
    /// The sockets and cached logins that systemd has passed to the process.
    pub inherited: Inherited,
}

impl Setup {
    /// The setup of a server that uses the system clock, and whose configuration cannot be reloaded.
    #[must_use]
    pub fn unchanging(config: Config) -> Self {
        Self {
            loaded: Loaded {
                contents: certificate::contents(&config),
                sourced: Sourced {
                    config,
                    values: Vec::new(),
                },
                warnings: Vec::new(),
            },
            loader: Arc::new(Unchanging),
            subscribers: Vec::new(),
            clock: Clock::system(),
            inherited: Inherited::default(),
        }
    }
}

struct Unchanging;

impl Loader for Unchanging {
    fn load(&self) -> Result<Loaded, Vec<String>> {
        Err(vec![
            "the configuration of this server cannot be reloaded".to_owned(),
        ])
    }
}

#[expect(
    clippy::disallowed_types,
    reason = "replication runs beside the tree, and the certificates belong to the process"
)]
type TasksBesideTree = tokio::task::JoinSet<()>;

/// A running server.
pub struct Server {
    /// The running supervision tree, which contains all actors.
    pub tree: Running,
    /// The open store with the mail and the accounts.
    pub store: Store,
    /// The addresses to which each listener was bound at the start, by the name of the listener.
    pub addresses: BTreeMap<String, Vec<SocketAddr>>,
    /// The protocol traces of client sessions, which the `trace` commands show.
    pub traces: SessionTraces,
    reloads: Reloads,
    admin: AdminContext,
    passwords: VerifiedPasswords,
    shell: LocalSocket,
    sendmail: Vec<LocalSocket>,
    cluster: Option<ClusterNode>,
    shared_node: Option<SharedNode>,
    stop: StopRequest,
    /// Background tasks that stop the server when replication fails, and that load renewed certificates.
    watching: TasksBesideTree,
    /// Held only so that the shell's thread stops when the server is dropped.
    _shell_runtime: ShellRuntime,
}

/// A handle for reloading the configuration of a running server.
#[derive(Clone)]
pub struct Reloads {
    reloader: Address<reloader::Msg>,
    ports: ListenerTable,
    http: HttpSockets,
}

impl Server {
    /// Starts a server whose configuration cannot be reloaded.
    ///
    /// # Errors
    /// Fails like [`Self::start_with`]: if an address or a certificate cannot be used, or an actor does not start.
    pub async fn start(config: Config, store: Store) -> anyhow::Result<Self> {
        Self::start_with(Setup::unchanging(config), store).await
    }

    /// Starts a server. When this function returns, the server accepts connections.
    ///
    /// # Errors
    /// Fails if an address or a certificate cannot be used, or an actor does not start.
    pub async fn start_with(mut setup: Setup, store: Store) -> anyhow::Result<Self> {
        // Load the clock record first: all code that reads the time must know whether the clock has jumped since the last run.
        let (clock, data) = (setup.clock, setup.loaded.sourced.config.server.data.clone());
        supervision::blocking(move || runtime::clock::record::resume(clock, &data)).await;

        let stop = StopRequest::default();
        let Prepared {
            admin,
            member,
            shared_node,
        } = prepare(&mut setup, store.clone(), &stop).await?;
        let (cluster, settings) = member.unzip();
        let (node, config) = (admin.node.clone(), admin.config());
        let ports = ListenerTable::new(Arc::new(certificate::tls_files));
        let passwords = setup.inherited.restore(&config, node.clock, &ports);
        bind(&config, &ports, setup.inherited).await?;
        let connections = ConnectionLimit::new(limits::connections(&config.server));
        let data = &config.server.data;
        let readers = role::readers(&config.shell).map_err(anyhow::Error::msg)?;
        let shell = LocalSocket::bind(data, readers)
            .with_context(|| format!("cannot listen on {}", data.join(SHELL_NAME).display()))?;
        let listen = |path: &Path| {
            LocalSocket::bind_for_all(path)
                .with_context(|| format!("cannot listen on {} (server.sendmail)", path.display()))
        };
        let path = config.server.sendmail.as_deref();
        let sendmail = path.map(listen).transpose()?;
        let sendmail_requests = path
            .map(|path| listen(&sendmail::request_socket(path)))
            .transpose()?;
        let shell_runtime = ShellRuntime::start().context("cannot start the thread for administration")?;
        let http = HttpSockets::default();
        http.prepare(&config).map_err(|why| anyhow!(why.join("\n")))?();
        admin.explain(setup.loaded.sourced.values.clone());
        let mut subscribers = subscribers(&ports, &http, &shell, &node, &connections);
        subscribers.extend(setup.subscribers);
        if let Some(node) = shared_node.clone() {
            subscribers.push(follow(move |config| {
                node.configure(&options(config, false));
                node.announce_settings(config);
            }));
        }
        let parts = ServerParts {
            node,
            config: Arc::clone(&config),
            ports: ports.clone(),
            passwords: passwords.clone(),
            connections,
            subscribers,
            loader: setup.loader,
            in_use: Arc::new(Mutex::new(setup.loaded.into())),
            traces: SessionTraces::default(),
            admin: admin.clone(),
            log: log::levels().map(|levels| levels as Arc<dyn LogLevels>),
            shell: shell.clone(),
            sendmail: sendmail.clone(),
            sendmail_requests: sendmail_requests.clone(),
            shell_runtime: shell_runtime.handle.clone(),
            http: http.clone(),
            cluster: cluster.clone(),
            settings,
            stop: stop.clone(),
        };
        let planned = tree_with(&parts, shared_node.as_ref());
        let tree = supervision::start(planned.root, Settings::shared(config))
            .await
            .context("cannot start the supervision tree")?;
        admin.attach(tree.clone());

        let mut watching = TasksBesideTree::new();
        if let Some(cluster) = cluster.clone() {
            watching.spawn(async move {
                let _essential = Essential::new("the watcher of replication");
                cluster.watch().await;
            });
        }
        let reloader = planned.reloader.clone();
        let files = certificate::FileFollower {
            admin: planned.admin.clone(),
            in_use: parts.in_use.clone(),
            member: parts.settings.clone(),
            reloader: reloader.clone(),
        };
        watching.spawn(files.run());
        watching.spawn(certificate::follow_secrets(
            admin,
            ports.clone(),
            parts.in_use,
            reloader,
        ));

        Ok(Self {
            addresses: ports.addresses(),
            traces: parts.traces,
            tree,
            store,
            reloads: Reloads {
                reloader: planned.reloader,
                ports,
                http,
            },
            admin: planned.admin,
            passwords,
            shell,
            sendmail: sendmail.into_iter().chain(sendmail_requests).collect(),
            watching,
            cluster,
            shared_node,
            stop,
            _shell_runtime: shell_runtime,
        })
    }

    /// The line for standard output: `ready mx=127.0.0.1:2525 pop3=127.0.0.1:2110`. Several addresses of a listener are
    /// separated by commas.
    #[must_use]
    pub fn ready_line(&self) -> String {
        self.reloads.ready_line()
    }

    /// Creates a one-time login link for the web console. Returns `None` if there is no web listener.
    ///
    /// # Errors
    /// Fails if the store cannot be written.
    pub async fn login_link(&self) -> anyhow::Result<Option<String>> {
        let Some(origin) = access::link::origin(&self.admin) else {
            return Ok(None);
        };
        let created = access::link::create(self.admin.clone(), origin, "developer".to_owned()).await;
        Ok(Some(created.map_err(|why| anyhow!(why.message))?.link))
    }

    /// Returns a handle for reloading the server's configuration.
    #[must_use]
    pub fn reloads(&self) -> Reloads {
        self.reloads.clone()
    }

    /// The table with the sockets of the server's listeners.
    #[must_use]
    pub const fn ports(&self) -> &ListenerTable {
        &self.reloads.ports
    }

    /// The bound addresses of `http.bind`, the plain HTTP endpoint for monitoring.
    #[must_use]
    pub fn http(&self) -> Vec<SocketAddr> {
        self.reloads.http.addresses()
    }

    /// Waits until the server cannot continue, and returns the reason.
    pub async fn failed(&self) -> anyhow::Error {
        tokio::select! {
            why = self.store.poisoned() => anyhow!("the store cannot be written: {why}"),
            ended = self.tree.ended() => match ended {
                Err(collapsed) => anyhow!("the supervision tree has failed: {collapsed}"),
                Ok(()) => anyhow!("the supervision tree has ended"),
            },
        }
    }

    /// Waits until the cluster code asks the server to stop, and returns the reason.
    pub fn stop_requested(&self) -> impl Future<Output = StopReason> + use<> {
        let stop = self.stop.clone();
        async move { stop.made().await }
    }

    /// Stops the server: closes the listeners, ends sessions and deliveries, and closes the store.
    ///
    /// # Errors
    /// Fails if the actors did not stop before the deadline, or the last writes to the store failed.
    pub async fn stop(self) -> anyhow::Result<()> {
        self.ports().close();
        self.drain().await
    }

    /// Stops the server for a restart. It flushes the store so that the next process starts fast. Under systemd, the next process also
    /// inherits the listening sockets and the cache of verified passwords.
    ///
    /// # Errors
    /// Fails if the actors did not stop before the deadline, or the last writes to the store failed.
    pub async fn hand_over(self) -> anyhow::Result<()> {
        if let Err(why) = self.flush().await {
            tracing::warn!(target: "angarium", %why, "cannot flush the store; the next start will take longer");
        }
        if !systemd::is_listening() {
            return self.stop().await;
        }
        let passwords = self.passwords.lock().export(self.admin.node.clock.tick());
        if let Err(why) = handover::pass_on(self.ports(), passwords) {
            tracing::warn!(target: "angarium", %why, "cannot pass sockets and log-ins on to systemd");
            return self.stop().await;
        }
        // The listening sockets stay open, so new clients wait in the kernel's backlog for the next process.
        self.drain().await
    }

    /// Flushes the store, so that the next start has little of the journal to replay. Clients are still served during the flush.
    async fn flush(&self) -> anyhow::Result<()> {
        anyhow::ensure!(matches!(self.store.space(0), Space::Enough), "the disk is full");
        let store = self.store.clone();
        let flush = supervision::blocking(move || store.flush());
        Ok(tokio::time::timeout(FLUSH_LIMIT, flush).await??)
    }

    async fn drain(mut self) -> anyhow::Result<()> {
        if let Some(cluster) = &self.cluster {
            cluster.begin_shutdown().await;
        }
        if let Some(node) = &self.shared_node {
            node.begin_shutdown().await;
        }
        let deadline = self.tree.settings().of::<Config>().server.drain_deadline;
        let drained = self.tree.drain(Instant::now() + deadline).await;
        self.shell.remove();
        self.sendmail.iter().for_each(LocalSocket::remove);
        self.admin.detach();
        if let Some(cluster) = &self.cluster {
            cluster.shutdown().await;
        }
        if let Some(node) = &self.shared_node {
            node.shutdown().await;
        }
        // These tasks have clones of the store, which keep its files open.
        self.watching.shutdown().await;
        let store = self.store.clone();
        let closed = supervision::blocking(move || store.close()).await;
        drained.context("cannot stop the supervision tree")?;
        closed.context("cannot close the store")
    }
}

impl Reloads {
    /// Reads the configuration again and applies it. `who` names the requester for the audit log.
    ///
    /// # Errors
    /// Fails if the reloader actor is not running or does not answer.
    pub async fn reload(&self, who: &str) -> anyhow::Result<Reloaded> {
        self.request(ReloadRequest {
            who: who.to_owned(),
            line: "reload".to_owned(),
            reason: None,
            is_plan: false,
        })
        .await
    }

    /// Sends a request to the reloader actor, and waits for the result.
    ///
    /// # Errors
    /// Fails if the reloader actor is not running or does not answer.
    pub async fn request(&self, request: ReloadRequest) -> anyhow::Result<Reloaded> {
        let reloaded = reloader::request(&self.reloader, request).await;
        reloaded.map_err(|why| anyhow!(why.message))
    }

    /// The line `ready NAME=ADDRESS …` with the current addresses of the listeners; see [`Server::ready_line`].
    #[must_use]
    pub fn ready_line(&self) -> String {
        let listeners = self.ports.addresses().into_iter();
        let http = Some(self.http.addresses()).filter(|addresses| !addresses.is_empty());
        let all = listeners.chain(http.map(|addresses| ("http".to_owned(), addresses)));
        let mut words = vec!["ready".to_owned()];
        words.extend(all.map(|(name, addresses)| format!("{name}={}", socket::join_addresses(addresses))));
        words.join(" ")
    }
}

/// The parts of a server that exist before its supervision tree starts.
struct Prepared {
    admin: AdminContext,
    member: Option<(ClusterNode, Arc<MemberSettings>)>,
    shared_node: Option<SharedNode>,
}

/// Prepares the node for its mode. A node that shares PostgreSQL databases begins to follow their changes. A member of a Raft cluster
/// starts replication, and puts the cluster's shared settings into `setup`. A single node makes its initial writes to the store.
async fn prepare(setup: &mut Setup, store: Store, stop: &StopRequest) -> anyhow::Result<Prepared> {
    let config = &setup.loaded.sourced.config;
    // Refuse a locked store, because actors would mistake records that they cannot decrypt for missing records.
    store.sealer().context(LOCKED)?;

    let node = Node::new(store, setup.clock, config);
    if node.store.is_replica() && node.store.is_remote() {
        let shared = postgres_cluster::start(node, config)
            .await
            .map_err(|why| anyhow!(why.message))?;
        return Ok(Prepared {
            admin: AdminContext::new(shared.node(), Arc::new(config.clone())),
            member: None,
            shared_node: Some(shared),
        });
    }
    if node.store.is_replica() {
        let cluster = membership::start::start(node, config, stop.clone()).await?;
        let settings = MemberSettings::start(cluster.clone(), Arc::clone(&setup.loader), &mut setup.loaded);
        setup.loader = settings.clone();
        return Ok(Prepared {
            admin: AdminContext::new(cluster.node(), Arc::new(setup.loaded.sourced.config.clone())),
            member: Some((cluster, settings)),
            shared_node: None,
        });
    }

    let admin = AdminContext::new(node, Arc::new(config.clone()));
    tenants::prepare(&admin)
        .await
        .map_err(|why| anyhow!(why.message))?;
    unfinished::end(&admin).await?;
    Ok(Prepared {
        admin,
        member: None,
        shared_node: None,
    })
}

/// Binds the listeners, or uses the sockets that systemd has passed.
async fn bind(config: &Arc<Config>, ports: &ListenerTable, inherited: Inherited) -> anyhow::Result<()> {
    let release = inherited.offer(ports)?;
    let (unbound, wanted) = (ports.clone(), Arc::clone(config));
    let prepared = supervision::blocking(move || {
        secrets::read_certificates(&wanted).map_err(|why| vec![why.to_string()])?;
        unbound.prepare(&wanted)
    });
    prepared.await.map_err(|errors| anyhow!(errors.join("\n")))?();
    release();
    for address in ports.unused() {
        tracing::warn!(target: "angarium", %address, "no listener has the address of this socket from systemd");
    }
    Ok(())
}

/// The callbacks with which a reload reconfigures the parts of the process that are not actors.
fn subscribers(
    ports: &ListenerTable,
    http: &HttpSockets,
    shell: &LocalSocket,
    node: &Node,
    connections: &ConnectionLimit,
) -> Vec<ConfigSubscriber> {
    let (ports, http, shell) = (ports.clone(), http.clone(), shell.clone());
    let (node, connections) = (node.clone(), connections.clone());
    vec![
        Arc::new(move |config| ports.prepare(config)),
        Arc::new(move |config| http.prepare(config)),
        Arc::new(move |config| shell.prepare(config)),
        follow(move |config| {
            node.reads.resize(config.store.readers as usize);
            connections.resize(limits::connections(&config.server));
            node.store.configure(&options(config, false));
            node.store.set_prefetch_method(prefetch_method(config));
        }),
    ]
}

/// Adds an account to the store of a stopped server.
///
/// # Errors
/// Fails if the address is in use or invalid, or the store cannot be written.
pub async fn add_account(
    config: &Config,
    store: &Store,
    address: EmailAddress,
    password: &str,
) -> anyhow::Result<()> {
    let context = AdminContext::stopped(store.clone(), Arc::new(config.clone()));
    let added = accounts::add(&context, address, Secret::new(password)).await;
    added.map(drop).map_err(|why| anyhow!(why.message))
}

/// Opens the store in the data directory, and creates the directory if it is missing. Blocks the thread.
///
/// # Errors
/// Fails if the directory cannot be created or the store cannot be opened.
pub fn open_store(config: &Config, accept_truncation: bool) -> anyhow::Result<(Store, OpenReport)> {
    open_store_as(config, accept_truncation, Sharing::Alone)
}

/// Opens the store for a [`Server`]. If `cluster.address` is set, other nodes can use the same PostgreSQL databases at the same time.
/// Blocks the thread.
///
/// # Errors
/// Fails if the directory cannot be created or the store cannot be opened.
pub fn open_store_to_serve(config: &Config) -> anyhow::Result<(Store, OpenReport)> {
    open_store_as(config, false, Sharing::WithNodes)
}

fn open_store_as(
    config: &Config,
    accept_truncation: bool,
    sharing: Sharing,
) -> anyhow::Result<(Store, OpenReport)> {
    let data = &config.server.data;
    // Mode 0700, because other Unix users must not read mail.
    let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(data);
    created.with_context(|| format!("cannot create the data directory {}", data.display()))?;
    crate::old_data::convert(config, accept_truncation)?;
    let bucket = S3Bucket::open(config)?;
    let (store, report) = crate::database::open(config, options(config, accept_truncation), sharing)?;
    if let Some(bucket) = bucket {
        store.set_bucket(Arc::new(bucket));
    }
    store.set_prefetch_method(prefetch_method(config));
    maintenance::encryption::set_master_key(&store, config);
    if store.sealer().is_err() {
        // The store is locked. The caller decides whether to wait for the master key, to recover the key, or to fail.
        return Ok((store, report));
    }
    if sharing == Sharing::Alone {
        crate::database::start_committers(config, &store)?;
    }
    let lost = |what| eprintln!("angarium: lost in the salvage: {what}");
    store.finish_salvage(&lost).context("cannot finish the salvage")?;

    // A master key that comes from an external program or service has not been fetched yet, so only a local key can be checked here.
    let is_known = config
        .encryption
        .master_key
        .as_ref()
        .is_none_or(config::SecretReference::is_local);
    if is_known && let Err(why) = store.snapshot().check_unlocked() {
        tracing::error!(target: "angarium::store", %why, "mail is encrypted, and can be neither read nor accepted for now; nothing is lost");
    }
    Ok((store, report))
}

/// Whether the data directory has a store, or the configuration names a database.
pub(crate) fn has_store(config: &Config) -> bool {
    config.store.postgres.is_some() || config.server.data.join("format").exists()
}

fn prefetch_method(config: &Config) -> PrefetchMethod {
    if !config.store.io_uring {
        return PrefetchMethod::SystemCalls;
    }
    PrefetchMethod::io_uring().unwrap_or_else(|why| {
        tracing::warn!(target: "angarium::store", %why, "cannot use io_uring (store.io_uring); reading without it");
        PrefetchMethod::SystemCalls
    })
}

/// Translates the settings of `[store]` into the options for opening the store.
pub(crate) fn options(config: &Config, accept_truncation: bool) -> Options {
    let store = &config.store;
    Options {
        chunk_octets: store.chunk_size.as_usize(),
        compression: match store.compression_level {
            0 => Compression::None,
            level => Compression::Zstd(level),
        },
        cache_octets: store.cache.as_bytes(),
        max_group: store.max_group as usize,
        max_group_octets: store.max_group_size.as_usize(),
        max_queue: store.max_waiting as usize,
        max_queue_octets: store.max_waiting_size.as_usize(),
        reserve_octets: store.reserve.as_bytes(),
        reserve_file_octets: store.reserve_file.as_bytes(),
        accept_truncation,
        backup_age: None,
    }
}
