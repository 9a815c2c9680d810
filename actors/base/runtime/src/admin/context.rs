//! What an operation may use.

use std::{
    any::{Any, TypeId, type_name},
    collections::HashMap,
    ops::Deref,
    sync::Arc,
};

use arc_swap::ArcSwapOption;
use config::{Config, Explained, SettingOrigin};
use futures_util::future::BoxFuture;
use message::{id::TenantId, time::Timestamp};
use operation_schema::Problem;
use store::store::Store;
use supervision::Running;

use crate::{
    blocking_pool::{AnyValue, unbox},
    clock::Clock,
    node::Node,
};

/// The store, the configuration and the services that an administration operation may use. Copies share everything.
#[derive(Clone)]
pub struct AdminContext {
    /// Store, clock, ids and threads.
    pub node: Node,
    /// When this process started.
    pub started: Timestamp,
    services: Arc<RunningServices>,
    config: Arc<Config>,
    running: Arc<ArcSwapOption<Running>>,
}

/// Handles of the services of a running server, one of each type. Each operation looks up its service by type, so that this crate
/// depends on none of them.
#[derive(Clone, Default)]
pub struct RunningServices(HashMap<TypeId, Arc<dyn Any + Send + Sync>>);

impl RunningServices {
    /// Adds a service, under its type.
    #[must_use]
    pub fn with<T: Send + Sync + 'static>(mut self, service: T) -> Self {
        self.0.insert(TypeId::of::<T>(), Arc::new(service));
        self
    }
}

impl AdminContext {
    /// The context of a store that no server has open.
    pub fn stopped(store: Store, config: Arc<Config>) -> Self {
        let node = Node::new(store, Clock::system(), &config);
        Self::new(node, config)
    }

    /// The context of a process. It has no services and no supervision tree yet.
    pub fn new(node: Node, config: Arc<Config>) -> Self {
        Self {
            started: node.clock.timestamp(),
            node,
            services: Arc::default(),
            config,
            running: Arc::default(),
        }
    }

    /// Returns this context with the services of a running server added.
    #[must_use]
    pub fn with(self, services: RunningServices) -> Self {
        Self {
            services: Arc::new(services),
            ..self
        }
    }

    /// Returns a copy of this context whose store shows only one tenant, or all tenants with `None`.
    #[must_use]
    pub fn of_tenant(&self, tenant: Option<TenantId>) -> Self {
        let mut context = self.clone();
        context.node.store = self.store.of_tenant(tenant);
        context
    }

    /// A service of the running server.
    ///
    /// # Errors
    /// When the server does not run, or has no such service.
    pub fn service<T: Send + Sync + 'static>(&self) -> Result<&T, Problem> {
        let service = self.services.0.get(&TypeId::of::<T>());
        service.and_then(|service| service.downcast_ref()).ok_or_else(|| {
            tracing::debug!(target: "angarium::admin", service = type_name::<T>(), "not running");
            Problem::failed("the server is not running")
        })
    }

    /// Sets where each value of the configuration comes from.
    pub fn explain(&self, values: Vec<Explained>) {
        self.node.explained.store(Arc::new(values));
    }

    /// The value of a setting and where it comes from: the default, a line of a file, an argument.
    pub fn origin(&self, key: &str) -> Option<String> {
        let explained = self.node.explained.load();
        let value = explained.iter().find(|value| value.key == key)?;
        let shown = value.value.as_deref().unwrap_or("none");
        Some(format!("{key} = {shown} ({})", value.origin))
    }

    /// Where the value of a setting comes from.
    pub fn source_of(&self, key: &str) -> SettingOrigin {
        let explained = self.node.explained.load();
        let value = explained.iter().find(|value| value.key == key);
        value.map_or(SettingOrigin::Default, |value| value.origin.clone())
    }

    /// Sets the supervision tree, once it is up.
    pub fn attach(&self, running: Running) {
        self.running.store(Some(Arc::new(running)));
    }

    /// Forgets the supervision tree. The tree holds this context, too, so without this neither would be dropped.
    pub fn detach(&self) {
        self.running.store(None);
    }

    /// The supervision tree.
    ///
    /// # Errors
    /// When the server is stopped or starting.
    pub fn running(&self) -> Result<Running, Problem> {
        match &*self.running.load() {
            Some(running) => Ok(Running::clone(running)),
            None => Err(Problem::failed("the server is not running, or still starting")),
        }
    }

    /// The settings in force.
    pub fn config(&self) -> Arc<Config> {
        match self.running() {
            Ok(running) => running.settings().shared_of::<Config>(),
            Err(_) => Arc::clone(&self.config),
        }
    }

    /// Reads from the store on a thread that may block.
    ///
    /// # Errors
    /// Fails if `read` fails or panics.
    pub fn read<T: Send + 'static, E: Into<Problem>>(
        &self,
        read: impl FnOnce(&Store) -> Result<T, E> + Send + 'static,
    ) -> BoxFuture<'_, Result<T, Problem>> {
        typed(self.read_boxed(Box::new(|store| Ok(Box::new(read(store).map_err(Into::into)?)))))
    }

    /// Runs a type-erased read. It is not generic, so that the binary contains this code once instead of once for each read.
    fn read_boxed(&self, read: BoxedRead) -> BoxFuture<'_, Result<AnyValue, Problem>> {
        Box::pin(async { self.node.read(read).await? })
    }
}

type BoxedRead = Box<dyn FnOnce(&Store) -> Result<AnyValue, Problem> + Send>;

fn typed<T: 'static>(read: BoxFuture<'_, Result<AnyValue, Problem>>) -> BoxFuture<'_, Result<T, Problem>> {
    Box::pin(async { Ok(unbox(read.await?)?) })
}

impl Deref for AdminContext {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}
