//! Health checks and metrics over HTTP. Off unless `http.bind` has an address.
//!
//! [`branch`] starts the same acceptor as that of any listener, and the actor in `readiness`. Each connection is a task of
//! that acceptor, which runs `endpoints` and is cut if the acceptor dies. Bans and the connection limit of the server do not apply,
//! and the branch stops after the listeners, so a server that is overloaded or draining still answers.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod endpoints;
mod readiness;

use std::{net::SocketAddr, pin::pin, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use config::Config;
use connection::listener::{
    acceptor::{Acceptor, AcceptorConfig, Connect, MakeConfig},
    connection_limit::ConnectionLimit,
    proxy::Proxies,
    refusal::RefusalReplies,
    socket::ListeningSocket,
};
use parking_lot::Mutex;
use runtime::{admin::AdminContext, reload::Switch};
use supervision::{Restart, Strategy, Supervisor, Tasks, catching, child, report_panic};
use telemetry::{HTTP_CONNECTIONS_CUT, HTTP_CONNECTIONS_REFUSED};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use self::{endpoints::HealthEndpoints, readiness::Readiness};

/// The supervisor of the HTTP actors. Many restarts are allowed: no other part of the server depends on them.
#[must_use]
pub fn branch(context: &AdminContext, sockets: &HttpSockets) -> Supervisor {
    let node = context.node.clone();
    let (readiness, address) = child::<Readiness>("readiness", Restart::Permanent, move |_| node.clone());
    let endpoints = HealthEndpoints {
        context: context.clone(),
        readiness: address,
    };

    let sockets = sockets.clone();
    let limit = ConnectionLimit::new(0);
    let (acceptor, _) = child::<Acceptor>("acceptor", Restart::Permanent, move |_| {
        make_config(sockets.clone(), endpoints.clone(), limit.clone())
    });

    Supervisor::new("http", Strategy::OneForOne)
        .intensity(1_000, Duration::from_secs(60))
        .child(readiness)
        .child(acceptor)
}

/// The tasks of the open connections. The set is made at the first connection, inside a task of the acceptor, so that the
/// acceptor owns it.
type Connections = Arc<Mutex<Option<Tasks>>>;

/// The argument for one run of the acceptor. Connections outlast a reload, but not that run.
fn make_config(sockets: HttpSockets, endpoints: HealthEndpoints, limit: ConnectionLimit) -> MakeConfig {
    let connections = Connections::default();
    Arc::new(move |settings| {
        Some(AcceptorConfig {
            sockets: sockets.open(),
            connect: connect(
                Arc::clone(&connections),
                endpoints.clone(),
                limit.clone(),
                settings.of(),
            ),
            proxies: Proxies::in_networks(&[]),
            limits: None,
            replies: RefusalReplies::default(),
        })
    })
}

/// Starts the tasks of connections. When a reload replaces this function, its connections have `server.drain_deadline` left.
fn connect(
    connections: Connections,
    endpoints: HealthEndpoints,
    limit: ConnectionLimit,
    config: &Config,
) -> Connect {
    limit.resize(config.http.max_connections as usize);
    let (time_limit, drain_deadline) = (config.http.timeout, config.server.drain_deadline);
    let in_use = watch::Sender::new(());
    Arc::new(move |stream, _, _| {
        let Some(permit) = limit.acquire() else {
            HTTP_CONNECTIONS_REFUSED.count(1);
            return Ok(());
        };
        let (endpoints, mut in_use) = (endpoints.clone(), in_use.subscribe());
        let connection = async move {
            let drained = async {
                let _ = in_use.changed().await;
                sleep(drain_deadline).await;
            };
            let is_cut = tokio::select! {
                served = timeout(time_limit, endpoints.serve(stream)) => !matches!(served, Ok(Ok(()))),
                () = drained => true,
            };
            HTTP_CONNECTIONS_CUT.count(is_cut.into());
            drop(permit);
        };

        let mut connections = connections.lock();
        let tasks = connections.get_or_insert_with(Tasks::nested);
        tasks.spawn("health request", async move {
            // A request that causes a panic costs only its connection: anybody could repeat that request.
            if let Err(panic) = catching(pin!(connection)).await {
                report_panic("health request", panic);
            }
        });
        Ok(())
    })
}

/// The listen backlog: how many connections the kernel queues for the acceptor.
const BACKLOG: u32 = 64;

/// The listening sockets. They belong to the process, so a restarted acceptor uses the same ones. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct HttpSockets(Arc<ArcSwap<Vec<HttpSocket>>>);

#[derive(Clone, Debug)]
struct HttpSocket {
    /// The address in the configuration. Its port may be 0.
    configured: SocketAddr,
    socket: ListeningSocket,
}

impl HttpSockets {
    /// Binds the addresses of a configuration that are not bound yet.
    ///
    /// # Errors
    /// Fails when an address cannot be bound.
    pub fn prepare(&self, config: &Config) -> Result<Switch, Vec<String>> {
        let open = self.0.load();
        let bind = |address: &SocketAddr| match open.iter().find(|open| open.configured == *address) {
            Some(open) => Ok(open.clone()),
            None => match ListeningSocket::bind(*address, BACKLOG) {
                Ok(socket) => Ok(HttpSocket {
                    configured: *address,
                    socket,
                }),
                Err(why) => Err(vec![format!("cannot listen on {address} (http.bind): {why}")]),
            },
        };
        let next: Vec<HttpSocket> = config.http.bind.iter().map(bind).collect::<Result<_, _>>()?;
        let sockets = self.clone();
        Ok(Box::new(move || sockets.switch(next)))
    }

    fn switch(&self, next: Vec<HttpSocket>) {
        let next = Arc::new(next);
        let previous = self.0.swap(Arc::clone(&next));
        let is_kept = |open: &&HttpSocket| next.iter().any(|next| next.socket.is(&open.socket));
        let unused = previous.iter().filter(|open| !is_kept(open));
        unused.for_each(|open| open.socket.close());
    }

    fn open(&self) -> Vec<ListeningSocket> {
        self.0.load().iter().map(|open| open.socket.clone()).collect()
    }

    /// The addresses with their real ports.
    #[must_use]
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.0.load().iter().map(|open| open.socket.address()).collect()
    }
}
