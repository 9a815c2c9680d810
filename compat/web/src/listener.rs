//! A web listener that has one function instead of a router.

use std::sync::Arc;

use arc_swap::ArcSwap;
use connection::{
    Security,
    listener::{acceptor::Connect, connection_limit::ConnectionLimit},
};
use futures_util::future::BoxFuture;
pub use http_listener::listener::{Msg, REFUSALS, State, WebConnection};
use http_listener::{
    Site,
    http::{Request, Response},
    router::{Route, Router},
};
use operation_schema::Problem;
use parking_lot::Mutex;
use supervision::Dynamic;
use tokio::sync::watch;

/// Answers requests.
pub type Handler = fn(&Site, Request) -> BoxFuture<'_, Result<Response, Problem>>;

/// What the connections of a listener share.
pub struct WebListener {
    /// The site that is passed to the handler. A replacement also applies to the next request of an open connection.
    pub site: ArcSwap<Site>,
    /// Answers the requests.
    pub handler: Handler,
    /// The supervisor of the connections, with the connection limit of the listener.
    pub connections: Dynamic<WebConnection>,
    /// The connection limit of the server.
    pub limit: ConnectionLimit,
    /// Unused.
    pub streams: Mutex<Option<watch::Receiver<()>>>,
}

impl WebListener {
    /// Returns the callback that the acceptor runs for each new connection.
    #[must_use]
    pub fn connect(self: Arc<Self>, security: Security) -> Connect {
        let listener = http_listener::listener::WebListener {
            site: self.site.load_full().into(),
            connections: self.connections.clone(),
            limit: self.limit.clone(),
            router: Router::default().with(OnlyHandler(self)),
        };
        Arc::new(listener).connect(security)
    }
}

struct OnlyHandler(Arc<WebListener>);

impl Route for OnlyHandler {
    fn handles(&self, _: &Site, _: &Request) -> bool {
        true
    }

    fn respond<'a>(&'a self, _: &'a Site, request: Request) -> BoxFuture<'a, Result<Response, Problem>> {
        let site = self.0.site.load_full();
        Box::pin(async move { (self.0.handler)(&site, request).await })
    }
}
