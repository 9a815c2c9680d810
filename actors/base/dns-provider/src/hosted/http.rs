//! Sends the requests of all hosted providers, and keeps to their request limits.

use std::time::Duration;

use bytes::Bytes;
use config::WebhookUrl;
use hyper::{Method, Request, Response, StatusCode, header};
use hyper_util::client::proxy::matcher::Matcher;
use message::time::Timestamp;
use net::{TlsClient, public_and_system_roots, request_on_socket, request_url_up_to};
use operation_schema::{Problem, ProblemKind};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use runtime::clock::Clock;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::proxy::{Failure, connect_through};

/// The time limit for one request.
const REQUEST_TIME: Duration = Duration::from_secs(30);
/// The largest answer, in bytes. An answer has at most one page of records.
const MAX_BODY: usize = 8 << 20;
/// The most that one throttled request pauses in total: enough for a limit per minute. A longer wait is left to the caller.
const MAX_PAUSES: Duration = Duration::from_secs(65);
/// The longest `Retry-After` that is honoured. No provider's request limit spans more than a day.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(24 * 60 * 60);
/// The characters that are percent-encoded: all but the unreserved ones, as AWS's signature requires. RFC 3986 §2.3
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// Proves to a provider who sends a request.
pub(super) trait Credentials: Send + Sync {
    /// Adds the credentials to a request. Called for each attempt, because a signature expires. The request has its path and its
    /// `Host`.
    fn authorise(&self, url: &str, request: &mut Request<Bytes>) -> Result<(), Problem>;
}

/// The whole value of the field `Authorization`.
pub(super) struct Token(pub(super) String);

impl Credentials for Token {
    fn authorise(&self, _: &str, request: &mut Request<Bytes>) -> Result<(), Problem> {
        request
            .headers_mut()
            .insert(header::AUTHORIZATION, self.0.parse()?);
        Ok(())
    }
}

pub(super) struct Api {
    /// The beginning of each URL, without a slash at its end.
    base: &'static str,
    credentials: Box<dyn Credentials>,
    tls: TlsClient,
    /// Chooses the proxy for a URL, by the environment variables `HTTPS_PROXY`, `ALL_PROXY` and `NO_PROXY`.
    proxies: Matcher,
}

impl Api {
    pub(super) fn new(base: &'static str, credentials: impl Credentials + 'static) -> Self {
        Self {
            base,
            credentials: Box::new(credentials),
            tls: TlsClient::new(public_and_system_roots()),
            proxies: Matcher::from_env(),
        }
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Problem> {
        parse(&self.send_json(Method::GET, path, None).await?)
    }

    pub(super) async fn send_json(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<Response<Bytes>, Problem> {
        let content = body.map(|body| ("application/json", body.to_string()));
        self.send(method, path, content).await
    }

    /// Sends a request, and returns the response only if its status is a success. The status 403 is an error of the kind
    /// `NotAllowed`, and 404 one of the kind `NotFound`.
    pub(super) async fn send(
        &self,
        method: Method,
        path: &str,
        content: Option<(&'static str, String)>,
    ) -> Result<Response<Bytes>, Problem> {
        let mut paused = Duration::ZERO;
        loop {
            let response = Box::pin(self.attempt(&method, path, content.as_ref())).await?;
            if response.status().is_success() {
                return Ok(response);
            }
            // Only a throttled request is retried: any other failed request may have taken effect.
            if !is_throttled(&response) {
                return Err(refusal(&response));
            }

            // If the provider sends no `Retry-After`, the pauses double.
            let pause = retry_after(&response)
                .unwrap_or(paused)
                .max(Duration::from_secs(1));
            paused += pause;
            if paused > MAX_PAUSES {
                let message = format!(
                    "the provider's request limit is reached; try again in {} seconds",
                    pause.as_secs()
                );
                return Err(Problem::too_many(message, pause));
            }
            sleep(pause).await;
        }
    }

    async fn attempt(
        &self,
        method: &Method,
        path: &str,
        content: Option<&(&'static str, String)>,
    ) -> Result<Response<Bytes>, Problem> {
        let text = format!("{}{path}", self.base);
        let url =
            WebhookUrl::new(&text).ok_or_else(|| Problem::failed(format!("{text} is not a valid URL")))?;
        let builder = Request::builder()
            .method(method.clone())
            .uri(&url.path)
            .header(header::HOST, &url.authority);
        let mut request = match content {
            Some((media_type, body)) => builder
                .header(header::CONTENT_TYPE, *media_type)
                .body(Bytes::from(body.clone()))?,
            // Some web servers refuse a POST without a length.
            None if method == Method::POST => {
                builder.header(header::CONTENT_LENGTH, "0").body(Bytes::new())?
            }
            None => builder.body(Bytes::new())?,
        };
        self.credentials.authorise(&text, &mut request)?;

        match timeout(REQUEST_TIME, self.exchange(&url, request)).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) => Err(Problem::failed(format!("{}: {error}", url.host))),
            Err(_) => Err(Problem::failed(format!("{} does not answer", url.host))),
        }
    }

    /// Sends a request directly, or through the proxy if the environment names one for this host.
    async fn exchange(&self, url: &WebhookUrl, request: Request<Bytes>) -> Result<Response<Bytes>, Failure> {
        let Some(proxy) = self.proxies.intercept(&self.base.parse()?) else {
            return Ok(request_url_up_to(url, &self.tls, request, MAX_BODY).await?);
        };

        let stream = Box::pin(connect_through(&proxy, url, &self.tls)).await?;
        Ok(request_on_socket(stream, url, request, MAX_BODY).await?)
    }
}

pub(super) fn parse<T: DeserializeOwned>(response: &Response<Bytes>) -> Result<T, Problem> {
    serde_json::from_slice(response.body())
        .map_err(|error| Problem::failed(format!("the provider's answer is not understood: {error}")))
}

/// Percent-encodes a value in a query, or a segment of a path.
pub(super) fn encoded(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// Whether the response reports a rate limit. Route 53 does so with the status 400 and an error code, instead of 429.
fn is_throttled(response: &Response<Bytes>) -> bool {
    if response.status() == StatusCode::TOO_MANY_REQUESTS {
        return true;
    }
    let code = xml_text::first(&String::from_utf8_lossy(response.body()), "Code");
    matches!(code.as_deref(), Some("Throttling" | "PriorRequestNotComplete"))
}

/// The pause that the field `Retry-After` asks for. RFC 9110 §10.2.3
fn retry_after(response: &Response<Bytes>) -> Option<Duration> {
    let value = response.headers().get(header::RETRY_AFTER)?.to_str().ok()?;
    let pause = match value.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => Timestamp::parse_rfc5322(value)?.since(Clock::system().timestamp()),
    };
    Some(pause.min(MAX_RETRY_AFTER))
}

fn refusal(response: &Response<Bytes>) -> Problem {
    let status = response.status();
    let kind = match status {
        StatusCode::FORBIDDEN => ProblemKind::NotAllowed,
        StatusCode::NOT_FOUND => ProblemKind::NotFound,
        _ => ProblemKind::Failed,
    };

    let body = String::from_utf8_lossy(response.body());
    let reason = xml_text::first(&body, "Message").unwrap_or_else(|| body.trim().to_owned());
    Problem::new(kind, format!("the provider answers {status}: {reason}"))
}

#[cfg(test)]
mod tests;
