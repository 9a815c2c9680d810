//! What is done for every request, before and after its handler.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use http_body_util::{BodyExt as _, BodyStream, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    Method, Version,
    body::{Body as _, Incoming},
    header::{self, HeaderName, HeaderValue},
};
use operation_schema::Problem;
use supervision::{Actor as _, ActorError, Address, CallError, catching, report_panic};
use telemetry::{WEB_REQUESTS_ANSWERED, WEB_REQUESTS_FAILED, WEB_REQUESTS_REFUSED, WEB_REQUESTS_TIME};
use tokio::time::{Instant, sleep};

use super::{
    GRACE, Msg, State, WebConnection,
    activity::{WatchedBody, with_time_limit},
    forwarded::find_client,
};
use crate::{
    Site,
    http::{self, Request, Response},
};

/// Header fields of all responses, unless the handler has set them.
static SECURITY_HEADERS: [(HeaderName, HeaderValue); 6] = [
    field(
        "content-security-policy",
        "default-src 'none'; frame-ancestors 'none'",
    ),
    field("x-content-type-options", "nosniff"),
    field("referrer-policy", "same-origin"),
    field("cross-origin-opener-policy", "same-origin"),
    field("cross-origin-resource-policy", "same-origin"),
    field("cache-control", "no-store"),
];

const fn field(name: &'static str, value: &'static str) -> (HeaderName, HeaderValue) {
    (HeaderName::from_static(name), HeaderValue::from_static(value))
}

pub(super) fn answer(
    request: hyper::Request<Incoming>,
    state: Arc<State>,
    actor: Address<Msg>,
) -> impl Future<Output = hyper::Response<WatchedBody>> {
    state.activity.waiting.clear();
    let site = state.listener.site.load_full();
    let (head, body) = request.into_parts();
    // Count the bytes of the body that the handler has not read. They matter only in HTTP/1.
    let length = body
        .size_hint()
        .exact()
        .filter(|_| head.version < Version::HTTP_2);
    let unread = Arc::new(AtomicU64::new(length.unwrap_or(0)));
    let counter = length.map(|_| Arc::clone(&unread));
    let body = body.into_data_stream().inspect_ok(move |data| {
        if let Some(unread) = &counter {
            unread.fetch_sub(data.len() as u64, Relaxed);
        }
    });
    let body = Box::pin(body.map_err(io::Error::other));
    let mut request = Request {
        head,
        body: with_time_limit(body, site.config.web.timeout).into(),
        peer: state.peer,
        is_secure: state.security.tls().is_some(),
        is_draining: state.activity.is_draining.subscribe(),
        waiting: state.activity.waiting.clone(),
    };
    find_client(&mut request, &site.config.web);
    // The request is boxed. Otherwise each nested future would reserve room for it for as long as the handler waits.
    respond(site, Box::new(request), unread, state, actor)
}

async fn respond(
    site: Arc<Site>,
    request: Box<Request>,
    unread: Arc<AtomicU64>,
    state: Arc<State>,
    actor: Address<Msg>,
) -> hyper::Response<WatchedBody> {
    let (open, began) = (state.activity.begin(), Instant::now());
    let (is_secure, is_head) = (request.is_secure, request.head.method == Method::HEAD);
    let is_chunked = request.head.headers.contains_key(header::TRANSFER_ENCODING);
    let handled = handle(&site, request, &state, &actor).await;
    let mut response = handled.unwrap_or_else(|problem| http::problem(&problem));
    for (name, value) in &SECURITY_HEADERS {
        response
            .headers_mut()
            .entry(name)
            .or_insert_with(|| value.clone());
    }
    // No HSTS in development, where it would apply to all ports of localhost.
    if is_secure && site.config.server.profile.is_public() {
        http::set(
            &mut response,
            header::STRICT_TRANSPORT_SECURITY,
            "max-age=31536000",
        );
    }
    // Close the connection after a chunked body: a proxy may see its end elsewhere, so nothing after it may count as a request (RFC
    // 9112 §6.1). Also announce the close if the body is unread: hyper would close without saying so, and the client's next request
    // would fail.
    if is_chunked || unread.load(Relaxed) > 0 {
        http::set(&mut response, header::CONNECTION, "close");
    }
    WEB_REQUESTS_ANSWERED.count(1);
    WEB_REQUESTS_REFUSED.count(response.status().is_client_error().into());
    WEB_REQUESTS_FAILED.count(response.status().is_server_error().into());
    WEB_REQUESTS_TIME.took(began.elapsed());
    shorten(response, is_head, &state).map(|body| open.answer(body))
}

async fn handle(
    site: &Site,
    request: Box<Request>,
    state: &State,
    actor: &Address<Msg>,
) -> Result<Response, Problem> {
    check_header(&request)?;
    if site.logins.limits.is_banned(request.peer.ip()) {
        return Err(Problem::not_allowed("your address is banned"));
    }
    // A request that waits for mail must not delay a shutdown. A request that changes something is allowed to finish.
    let is_read = request.head.method.is_safe();
    let mut handler = state.listener.router.respond(site, *{ request });
    let handled = tokio::select! {
        biased;
        handled = catching(handler.as_mut()) => handled,
        () = state.activity.draining().then(|()| sleep(GRACE)), if is_read => {
            return Err(Problem::unavailable("the listener is closing"));
        }
    };
    let panic = match handled {
        Ok(response) => return response,
        Err(panic) => panic,
    };

    // Use a call, not a cast, because the actor may still be starting. The actor crashes instead of answering.
    let message = |reply| Msg::Panicked(panic.clone(), reply);
    if let Err(CallError::Unavailable) = actor.call(WebConnection::START_LIMIT, message).await {
        // The actor was parked after earlier panics, or has ended.
        report_panic("web request", panic.clone());
    }
    Err(ActorError::because(panic).into())
}

/// Refuses what hyper accepts, but a proxy may understand differently. RFC 9112 §3.2, §6.1
fn check_header(request: &Request) -> Result<(), Problem> {
    let headers = &request.head.headers;
    let hosts = headers.get_all(header::HOST).iter().count();
    if hosts > 1 || (hosts == 0 && request.head.version == Version::HTTP_11) {
        return Err(Problem::malformed("there must be one Host field"));
    }
    let mut codings = headers.get_all(header::TRANSFER_ENCODING).iter();
    let is_other = |coding: &HeaderValue| !coding.as_bytes().eq_ignore_ascii_case(b"chunked");
    if codings.next().is_some_and(is_other) || codings.next().is_some() {
        return Err(Problem::malformed("the only transfer coding is chunked"));
    }
    Ok(())
}

/// Removes the body for HEAD, and makes a stream of events end with the listener.
fn shorten(mut response: Response, is_head: bool, state: &State) -> Response {
    if is_head {
        if let Some(length) = response.body().size_hint().exact() {
            response
                .headers_mut()
                .entry(header::CONTENT_LENGTH)
                .or_insert(length.into());
        }
        return response.map(|_| UnsyncBoxBody::default());
    }
    let kind = response.headers().get(header::CONTENT_TYPE);
    if !kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream")) {
        return response;
    }
    response.map(|body| {
        StreamBody::new(BodyStream::new(body).take_until(state.activity.draining())).boxed_unsync()
    })
}
