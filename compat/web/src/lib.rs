//! The old name of [`http_listener`], [`rest`] and [`pages`].

pub mod listener;

pub use http_listener::{Site, http, login, push};
pub use pages::discovery;

/// The REST API.
pub mod api {
    pub use http_listener::{
        mail_access::MailAccesses,
        request_limits::{Admission, RequestLimits},
    };
    pub use rest::{Api, PREFIX};
}

/// Streams of events.
pub mod events {
    pub use http_listener::websocket::{CLIENT_LIMIT, PING_INTERVAL, accept_websocket};
    pub use rest::events::EventStreams;
}

/// The handler of REST and the pages.
pub mod router {
    use http_listener::{
        Site,
        http::{Request, Response},
        router::Route as _,
    };
    use operation_schema::Problem;
    use pages::PagesContext;
    use rest::RestContext;

    /// Answers a request with the contexts of the running server.
    ///
    /// # Errors
    /// Fails with the reason if the request is refused.
    pub async fn respond(site: &Site, request: Request) -> Result<Response, Problem> {
        let rest = site.admin.service::<RestContext>()?;
        if rest.handles(site, &request) {
            return rest.respond(site, request).await;
        }

        site.admin.service::<PagesContext>()?.respond(site, request).await
    }
}
