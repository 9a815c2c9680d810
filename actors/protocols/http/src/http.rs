//! Requests and responses, as handlers see them.

use std::{
    borrow::Cow,
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use bytes::{Bytes, BytesMut};
use futures_util::{StreamExt as _, TryStreamExt as _};
use http_body_util::{BodyExt as _, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    Method, StatusCode,
    body::Frame,
    header::{
        CONTENT_DISPOSITION, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderValue, IntoHeaderName, RETRY_AFTER,
        WWW_AUTHENTICATE,
    },
    http::request::Parts,
};
use operation_schema::{Problem, ProblemKind};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use runtime::admin::{ByteStream, Download};
use serde_json::{Value, json};
use store::{apply::Rejected, blob::BlobError, engine::remote::is_outage, propose::ProposeError};
use tokio::sync::{Mutex, watch};

/// The media type of JSON.
pub const JSON: &str = "application/json";
const EVENT_STREAM: &str = "text/event-stream";
/// The query parameter that chooses one of a browser's sessions. It works at any path.
pub(crate) const SLOT_PARAMETER: &str = "slot";

/// An HTTP request, as a handler gets it.
pub struct Request {
    /// Method, URI and header fields.
    pub head: Parts,
    /// The body. It ends with an error if the client is too slow. The mutex only makes the request `Sync`.
    pub body: Mutex<ByteStream>,
    /// The address of the client.
    pub peer: SocketAddr,
    /// Whether the client uses TLS.
    pub is_secure: bool,
    /// Becomes true when the connection is to end.
    pub(crate) is_draining: watch::Receiver<bool>,
    /// A flag that a handler sets if it may wait for minutes (long polling).
    pub waiting: WaitingMark,
}

/// Marks a request as long-polling. If its client leaves, the connection does not count as failed.
#[derive(Clone, Default)]
pub struct WaitingMark(Arc<AtomicBool>);

impl WaitingMark {
    /// Flags the request as long-polling. The flag stays set until the connection's next request.
    pub fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(crate) fn clear(&self) {
        self.0.store(false, Ordering::Relaxed);
    }

    pub(crate) fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// A response.
pub type Response = hyper::Response<UnsyncBoxBody<Bytes, io::Error>>;

impl Request {
    /// Returns when the connection is to end, so that a request that waits can be answered first.
    pub fn draining(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut is_draining = self.is_draining.clone();
        async move { drop(is_draining.wait_for(|is_draining| *is_draining).await) }
    }

    /// The value of a header field, if it is ASCII.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.head.headers.get(name)?.to_str().ok()
    }

    /// The host that the client asked for, perhaps with a port.
    #[must_use]
    pub fn authority(&self) -> Option<&str> {
        let of_uri = self.head.uri.authority().map(|authority| authority.as_str());
        of_uri.or_else(|| self.header("host"))
    }

    /// The names and values in the query, without `slot`, which belongs to the login.
    pub fn query(&self) -> impl Iterator<Item = (Cow<'_, str>, Cow<'_, str>)> {
        form_urlencoded::parse(self.head.uri.query().unwrap_or_default().as_bytes())
            .filter(|(name, _)| name != SLOT_PARAMETER)
    }

    /// The host without its port, in lower case.
    #[must_use]
    pub fn host(&self) -> String {
        let host = self.authority().and_then(|it| it.split(':').next());
        host.unwrap_or_default().to_ascii_lowercase()
    }

    /// Whether the method is GET or HEAD.
    #[must_use]
    pub fn is_read(&self) -> bool {
        matches!(self.head.method, Method::GET | Method::HEAD)
    }

    /// Checks the media type of the body.
    ///
    /// # Errors
    /// Fails if the body has another media type.
    pub fn require_type(&self, wanted: &str) -> Result<(), Problem> {
        let given = self.header("content-type").and_then(|it| it.split(';').next());
        if given.is_some_and(|given| given.trim().eq_ignore_ascii_case(wanted)) {
            return Ok(());
        }
        let why = format!("the body needs Content-Type: {wanted}");
        Err(Problem::new(ProblemKind::WrongType, why))
    }

    /// The length of the body, if the client has announced it.
    #[must_use]
    pub fn length(&self) -> Option<usize> {
        self.header("content-length")?.parse().ok()
    }

    /// Reads the body.
    ///
    /// # Errors
    /// Fails if the body has more than `limit` bytes, or is incomplete.
    pub async fn read(&mut self, limit: usize) -> Result<Bytes, Problem> {
        let too_large = || {
            Problem::new(
                ProblemKind::TooLarge,
                format!("the body may have at most {limit} bytes"),
            )
        };
        if self.length().is_some_and(|length| length > limit) {
            return Err(too_large());
        }
        let mut whole = BytesMut::new();
        while let Some(piece) = self.body.get_mut().next().await {
            let piece = piece.map_err(|why| Problem::malformed(format!("the body is incomplete: {why}")))?;
            if whole.len() + piece.len() > limit {
                return Err(too_large());
            }
            whole.extend_from_slice(&piece);
        }
        Ok(whole.freeze())
    }
}

/// A response with a body in memory.
#[must_use]
pub fn whole(status: StatusCode, content_type: &str, body: Bytes) -> Response {
    let mut response = Response::new(Full::new(body).map_err(|never| match never {}).boxed_unsync());
    *response.status_mut() = status;
    set(&mut response, CONTENT_TYPE, content_type);
    response
}

/// A response without a body.
#[must_use]
pub fn empty(status: StatusCode) -> Response {
    let mut response = Response::default();
    *response.status_mut() = status;
    response
}

/// A successful response whose body is sent as it is made.
#[must_use]
pub fn streamed(content_type: &str, body: ByteStream) -> Response {
    let mut response = Response::new(StreamBody::new(body.map_ok(Frame::data)).boxed_unsync());
    set(&mut response, CONTENT_TYPE, content_type);
    response
}

/// The response for a download. Its content is untrusted, so the headers make a browser save it and run nothing in it.
#[must_use]
pub fn file(download: Download) -> Response {
    let mut response = streamed(&download.content_type, download.content);
    let name = download.file_name.map(|name| {
        const ESCAPED: &percent_encoding::AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_');
        format!("; filename*=UTF-8''{}", utf8_percent_encode(&name, ESCAPED))
    });
    set(
        &mut response,
        CONTENT_DISPOSITION,
        &format!("attachment{}", name.unwrap_or_default()),
    );
    set(
        &mut response,
        CONTENT_SECURITY_POLICY,
        "default-src 'none'; sandbox",
    );
    response
}

/// A successful response with JSON.
#[must_use]
pub fn json(value: &Value) -> Response {
    whole(StatusCode::OK, JSON, value.to_string().into())
}

/// A response with server-sent events.
#[must_use]
pub fn event_stream(events: ByteStream) -> Response {
    let mut response = streamed(EVENT_STREAM, events);
    // Without this header, nginx would buffer the events.
    set(&mut response, "x-accel-buffering", "no");
    response
}

/// Sets a header field, unless the value has control characters.
pub fn set(response: &mut Response, name: impl IntoHeaderName, value: &str) {
    if let Ok(value) = HeaderValue::from_str(value) {
        response.headers_mut().insert(name, value);
    }
}

/// The error for a field of a request. `why` continues a sentence that begins with the field's name.
#[must_use]
pub fn invalid(name: &str, why: &str) -> Problem {
    Problem::usage(format!("{name} {why}")).in_field(name)
}

/// The response for an error (RFC 9457).
#[must_use]
pub fn problem(problem: &Problem) -> Response {
    problem_with(problem, None)
}

/// The JSON body of an error response (RFC 9457).
#[must_use]
pub fn problem_details(problem: &Problem) -> Value {
    let (status, name) = classify(problem);
    let detail = if status == StatusCode::INTERNAL_SERVER_ERROR {
        tracing::error!(target: "angarium::web", %problem, "a request failed");
        "internal error; the log of the server has the reason"
    } else {
        &problem.message
    };
    json!({
        "type": format!("urn:angarium:problem:{name}"),
        "title": status.canonical_reason(),
        "status": status.as_u16(),
        "detail": detail,
        "field": problem.field,
    })
}

/// The response for an error, with the answer of the operation that has failed.
#[must_use]
pub fn problem_with(problem: &Problem, answer: Option<Value>) -> Response {
    let ((status, _), mut body) = (classify(problem), problem_details(problem));
    if let (Value::Object(members), Some(answer)) = (&mut body, answer) {
        members.insert("answer".to_owned(), answer);
    }
    let mut response = whole(status, "application/problem+json", body.to_string().into());
    match problem.kind {
        ProblemKind::Unauthorized => set(&mut response, WWW_AUTHENTICATE, "Bearer"),
        ProblemKind::TooMany(seconds) => set(&mut response, RETRY_AFTER, &seconds.to_string()),
        _ => {}
    }
    response
}

/// The status of an error, and the name of its type.
fn classify(problem: &Problem) -> (StatusCode, &'static str) {
    const CONFLICT: (StatusCode, &str) = (StatusCode::CONFLICT, "conflict");
    const UNAVAILABLE: (StatusCode, &str) = (StatusCode::SERVICE_UNAVAILABLE, "unavailable");
    const INTERNAL: (StatusCode, &str) = (StatusCode::INTERNAL_SERVER_ERROR, "internal");
    match &problem.kind {
        ProblemKind::Malformed => (StatusCode::BAD_REQUEST, "malformed"),
        ProblemKind::Unauthorized => (StatusCode::UNAUTHORIZED, "unauthorized"),
        ProblemKind::NotAllowed => (StatusCode::FORBIDDEN, "forbidden"),
        ProblemKind::NotFound => (StatusCode::NOT_FOUND, "not-found"),
        ProblemKind::WrongMethod => (StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed"),
        ProblemKind::Failed => CONFLICT,
        ProblemKind::Outdated => (StatusCode::PRECONDITION_FAILED, "outdated"),
        ProblemKind::TooLarge => (StatusCode::PAYLOAD_TOO_LARGE, "too-large"),
        ProblemKind::WrongType => (StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported-media-type"),
        ProblemKind::Usage => (StatusCode::UNPROCESSABLE_ENTITY, "invalid"),
        ProblemKind::TooMany(_) => (StatusCode::TOO_MANY_REQUESTS, "rate-limit"),
        ProblemKind::Unavailable | ProblemKind::NoServer => UNAVAILABLE,
        ProblemKind::Error(error) => match error.downcast_ref() {
            Some(ProposeError::Rejected(
                Rejected::Damaged(_) | Rejected::Unreadable(_) | Rejected::Broken(_),
            )) => INTERNAL,
            Some(ProposeError::Rejected(_)) => CONFLICT,
            Some(ProposeError::Overloaded) => UNAVAILABLE,
            _ if is_outage(&**error) => UNAVAILABLE,
            _ if matches!(
                error.downcast_ref(),
                Some(BlobError::Bucket(_) | BlobError::Encryption(_))
            ) =>
            {
                UNAVAILABLE
            }
            _ => INTERNAL,
        },
    }
}
