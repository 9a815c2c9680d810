//! JMAP on the web listener (RFC 8620): session, method calls, blobs and push. It knows no data type: the crates above it each have a
//! [`Capability`], whose methods get a [`JmapCall`].
//!
//! A restricted credential can call only the methods that are marked with [`JmapMethod::for_restricted`].
//!
//! [`JmapContext`] checks the `login` and passes the request to `session`, `api`, `transfer` or `push`. The actors are
//! [`SubscriptionSender`], and one for each [`JmapWebSocket`].

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod api;
mod blobs;
mod call;
mod condition;
mod error;
mod login;
mod push;
mod repetition;
mod service;
mod session;
mod transfer;
mod upload_owner;

use std::sync::Arc;

use futures_util::{FutureExt as _, future::BoxFuture};
use http_listener::{
    Site,
    http::{self, Request, Response},
    router::Route,
};
use hyper::{
    StatusCode,
    header::{self, HeaderValue},
};
use jmap::{COLLATIONS, MAX_CALLS_IN_REQUEST, MAX_OBJECTS_IN_GET, MAX_OBJECTS_IN_SET, MAX_SIZE_REQUEST};
use operation_schema::{Problem, ProblemKind, Scope};
use serde_json::json;

pub use runtime::memo::Memo;
pub use store::read::condition::AccountPart;

pub use self::{
    blobs::OpenBlob,
    call::{BlobSource, Capability, JmapCall, JmapMethod, account_id, parse_account_id},
    error::{MAX_ATTEMPTS, Result, explain, retry_stale},
    push::{devices::PushDevice, sender::SubscriptionSender, websocket::JmapWebSocket},
    repetition::REPEAT_WINDOW,
    service::{Jmap, JmapContext},
};
use self::{
    login::JmapLogin,
    push::{event_source, subscriptions, websocket},
    transfer::OCTET_STREAM,
};

const WELL_KNOWN: &str = "/.well-known/jmap";

static CORE: Capability = Capability {
    uri: session::CORE_URI,
    session: |call| {
        json!({
            "maxSizeUpload": call.max_upload(),
            "maxConcurrentUpload": service::MAX_UPLOADS,
            "maxSizeRequest": MAX_SIZE_REQUEST,
            "maxConcurrentRequests": service::MAX_REQUESTS,
            "maxCallsInRequest": MAX_CALLS_IN_REQUEST,
            "maxObjectsInGet": MAX_OBJECTS_IN_GET,
            "maxObjectsInSet": MAX_OBJECTS_IN_SET,
            "collationAlgorithms": COLLATIONS,
        })
    },
    is_shared: true,
    methods: &[
        JmapMethod::read("Core/echo", |_, args| Box::pin(async { Ok(args.members.into()) }))
            .without_account()
            .for_restricted(),
        JmapMethod::write("Blob/copy", |call, args| Box::pin(blobs::copy(call, args))).for_restricted(),
        JmapMethod::read("PushSubscription/get", |call, args| {
            Box::pin(subscriptions::get(call, args))
        })
        .without_account()
        .for_restricted(),
        JmapMethod::change(
            "PushSubscription/set",
            |call, args| Box::pin(subscriptions::set(call, args)),
            Scope::MailRead,
        )
        .without_account()
        .for_restricted(),
    ],
    blobs: Some(('U', blobs::find_upload)),
    ..Capability::EMPTY
};

impl Jmap {
    /// The service with these capabilities besides the core.
    pub fn new(capabilities: impl IntoIterator<Item = &'static Capability>) -> Self {
        Self {
            capabilities: [&CORE].into_iter().chain(capabilities).collect(),
            ..Self::default()
        }
    }
}

/// Whether a request is one of JMAP.
#[must_use]
pub fn handles(request: &Request) -> bool {
    let path = request.head.uri.path();
    path.starts_with("/jmap/") || path.trim_end_matches('/') == WELL_KNOWN
}

impl Route for JmapContext {
    fn handles(&self, _: &Site, request: &Request) -> bool {
        handles(request)
    }

    fn respond<'a>(&'a self, site: &'a Site, request: Request) -> BoxFuture<'a, Result<Response>> {
        telemetry::JMAP_REQUESTS.count(1);
        Box::pin(answer(self, site, request).map(Ok))
    }
}

/// Answers a request with the [`JmapContext`] of the running server.
///
/// # Errors
/// When the server is not running.
pub async fn respond(site: &Site, request: Request) -> Result<Response> {
    site.admin.service::<JmapContext>()?.respond(site, request).await
}

/// Answers a request, with CORS headers. Pages of any origin may read the response, also an error: with `*`, browsers allow that
/// only if they have sent no cookie.
async fn answer(context: &JmapContext, site: &Site, request: Request) -> Response {
    let mut response = if request.head.method == "OPTIONS" {
        preflight()
    } else {
        let answer = route(context, site, request).await;
        answer.unwrap_or_else(|why| http::problem(&why))
    };

    http::set(&mut response, header::ACCESS_CONTROL_ALLOW_ORIGIN, "*");
    response
}

fn preflight() -> Response {
    let mut response = http::empty(StatusCode::NO_CONTENT);
    // The CORS wildcard `*` does not include Authorization, so that header is named explicitly.
    http::set(
        &mut response,
        header::ACCESS_CONTROL_ALLOW_HEADERS,
        "authorization, *",
    );
    http::set(&mut response, header::ACCESS_CONTROL_ALLOW_METHODS, "GET, POST");
    http::set(&mut response, header::ACCESS_CONTROL_MAX_AGE, "86400");
    response
}

async fn route(context: &JmapContext, site: &Site, mut request: Request) -> Result<Response> {
    if !site.config.web.jmap {
        return Err(Problem::not_found("JMAP is turned off: see web.jmap"));
    }
    let path = request
        .head
        .uri
        .path()
        .strip_prefix("/jmap/")
        .unwrap_or("session")
        .to_owned();
    let (resource, rest) = path.split_once('/').unwrap_or((&path, ""));
    let media = request.header("content-type").unwrap_or(OCTET_STREAM).to_owned();
    let may_be_forged = transfer::may_be_forged(&request);
    let (is_read, is_post) = (request.is_read(), request.head.method == "POST");
    let headers = &mut request.head.headers;
    match (resource, rest) {
        ("session", "") | ("download", _) if is_read => {}
        // A browser reopens a stream by itself, so the request is marked as background and does not keep the session alive.
        ("events" | "ws", "") if is_read => {
            _ = headers.insert(http_listener::login::BACKGROUND, HeaderValue::from_static("1"))
        }
        ("api", "") if is_post => {}
        ("upload", _) if is_post && may_be_forged => {
            return Err(Problem::not_allowed(
                "a page of another origin needs a token for this upload, or a type such as application/octet-stream",
            ));
        }
        // An upload may have any media type, so the CSRF check on the type is bypassed. With a cookie, the request must still come
        // from our own page.
        ("upload", _) if is_post => {
            _ = headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(OCTET_STREAM))
        }
        ("session" | "events" | "ws" | "api", "") | ("download" | "upload", _) => {
            return Err(Problem::new(
                ProblemKind::WrongMethod,
                "this path takes another method",
            ));
        }
        _ => return Err(Problem::not_found("there is nothing at this path")),
    }
    let login = match Box::pin(JmapLogin::of(site, &request)).await {
        Ok(login) => login,
        Err(refusal) => return Ok(refusal),
    };
    let admission = login.admit(context, &site.admin)?;
    let call = &JmapCall::new(context, &site.admin, Arc::clone(&site.config), login);
    let response = match resource {
        "session" => Box::pin(session::respond(call, &request)).await,
        "api" => Box::pin(api::respond(call, request, &admission)).await,
        "upload" => Box::pin(transfer::upload(call, request, rest, &media, &admission)).await,
        "download" => Box::pin(transfer::download(call, &request, rest, &admission)).await,
        // Streams have a limit of their own.
        "events" => return Box::pin(event_source::respond(call, request)).await,
        _ => return websocket::respond(call, request),
    };
    Ok(admission.attach(response?))
}
