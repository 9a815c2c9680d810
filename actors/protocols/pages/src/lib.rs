//! What the web listener serves without a login: the files of the console and the webmail (`assets`, from `ui/`), settings
//! for mail clients (`autoconfig`), what other servers ask for ([`discovery`]), and the links in mail of mailing lists (`lists`).
//! Only [`ImageProxy`], which loads the remote images of mail, needs a session.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod assets;
mod autoconfig;
pub mod discovery;
mod image_proxy;
mod lists;
mod web_keys;

use connection::listener::table::ListenerTable;
use futures_util::future::BoxFuture;
use http_listener::{
    Site,
    http::{Request, Response},
    router::Route,
};
use hyper::Method;
use operation_schema::Problem;

pub use self::image_proxy::ImageProxy;

/// What the pages need of the running server. It handles every path, so it is the last route.
#[derive(Clone)]
pub struct PagesContext {
    /// The ports that mail clients are told.
    pub ports: ListenerTable,
}

impl Route for PagesContext {
    fn handles(&self, _: &Site, _: &Request) -> bool {
        true
    }

    fn respond<'a>(&'a self, site: &'a Site, request: Request) -> BoxFuture<'a, Result<Response, Problem>> {
        Box::pin(respond(&self.ports, site, request))
    }
}

/// The only route of a listener with `protocol = "acme"`.
pub struct AcmeChallenges;

impl Route for AcmeChallenges {
    fn handles(&self, _: &Site, _: &Request) -> bool {
        true
    }

    fn respond<'a>(&'a self, site: &'a Site, request: Request) -> BoxFuture<'a, Result<Response, Problem>> {
        Box::pin(discovery::challenge(site, request))
    }
}

/// Routes a request. Paths are compared in lower case, because mail clients write them in any case.
async fn respond(ports: &ListenerTable, site: &Site, mut request: Request) -> Result<Response, Problem> {
    match request.head.uri.path().to_ascii_lowercase().as_str() {
        path if path.starts_with(discovery::CHALLENGES) => discovery::challenge(site, request).await,
        path if path.starts_with(directory::lists::LINK_PREFIX) => {
            Box::pin(lists::respond(site, request)).await
        }
        "/autodiscover/autodiscover.xml" if request.head.method == Method::POST => {
            autoconfig::outlook(ports, site, &mut request).await
        }
        _ if !request.is_read() => Err(assets::not_found()),
        "/autodiscover/autodiscover.xml" => Ok(autoconfig::invalid_request()),
        path if path.starts_with(web_keys::PREFIX) => web_keys::respond(site, &request, path).await,
        "/.well-known/mta-sts.txt" => discovery::mta_sts(site, &request).await,
        "/mail/config-v1.1.xml" | "/.well-known/autoconfig/mail/config-v1.1.xml" => {
            autoconfig::thunderbird(ports, site, &request).await
        }
        path if path.starts_with(autoconfig::OUTLOOK_JSON) => {
            autoconfig::outlook_json(ports, site, &request).await
        }
        "/mail/config.mobileconfig" => autoconfig::apple(ports, site, &request).await,
        _ => assets::respond(site, &request).await,
    }
}
