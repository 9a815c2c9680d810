//! Which protocol answers a request.

use std::{future::ready, sync::Arc};

use futures_util::future::BoxFuture;
use operation_schema::Problem;

use crate::{
    Site,
    http::{Request, Response},
    login::loading::wait_for_credential,
};

/// A protocol on the web listener, with all that it needs of the running server.
pub trait Route: Send + Sync {
    /// Whether the request is for this protocol.
    fn handles(&self, site: &Site, request: &Request) -> bool;

    /// Answers a request. The future is boxed, so that a request takes only the memory of its own protocol.
    fn respond<'a>(&'a self, site: &'a Site, request: Request) -> BoxFuture<'a, Result<Response, Problem>>;
}

/// The protocols of a listener. The first that handles a request answers it.
#[derive(Clone, Default)]
pub struct Router(Vec<Arc<dyn Route>>);

impl Router {
    /// Adds a protocol, which is tried after all earlier ones.
    #[must_use]
    pub fn with(mut self, route: impl Route + 'static) -> Self {
        self.0.push(Arc::new(route));
        self
    }

    /// Answers a request.
    pub fn respond<'a>(
        &'a self,
        site: &'a Site,
        request: Request,
    ) -> BoxFuture<'a, Result<Response, Problem>> {
        match self.0.iter().find(|route| route.handles(site, &request)) {
            Some(route) if site.logins.directory.snapshot().is_complete() => route.respond(site, request),
            Some(route) => Box::pin(async move {
                wait_for_credential(site, &request).await?;
                route.respond(site, request).await
            }),
            None => Box::pin(ready(Err(Problem::not_found("there is nothing at this path")))),
        }
    }
}
