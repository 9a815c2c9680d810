//! Requests to web servers of others: for the MTA-STS policies of domains, for tokens, and for reports.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use bytes::Bytes;
use config::{HttpsUrl, TlsRequired, WebhookUrl};
use http_body_util::{BodyExt as _, Full};
use hyper::{
    Method, Request, Response,
    client::conn::http1,
    header::{self, HeaderValue},
};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::{net::lookup_host, time::timeout};

use crate::{
    address::is_public,
    dial::{Socket, dial},
    dns::Resolver,
    tls::{TlsClient, TlsFailure, TlsPolicy, TlsRequirement},
};

/// Names this program in every request. Some firewalls in front of web servers refuse requests without a name.
pub const USER_AGENT: &str = "Angarium";

/// The largest response body, in bytes. RFC 8461 §3.3
const MAX_BODY: usize = 64 << 10;
/// The timeout for a whole request. RFC 8461 §3.3
const REQUEST_TIME: Duration = Duration::from_secs(60);
/// The most addresses of the web server that are tried.
const MAX_ADDRESSES: usize = 4;

/// Why there is no response.
#[derive(Debug, thiserror::Error)]
pub enum HttpsError {
    /// The web server cannot be reached, or does not answer properly.
    #[error("{0}")]
    Unavailable(Box<str>),
    /// The web server has no valid certificate.
    #[error(transparent)]
    Untrusted(TlsFailure),
}

fn unavailable(why: impl ToString) -> HttpsError {
    HttpsError::Unavailable(why.to_string().into())
}

/// An HTTPS client for web servers that belong to others.
#[derive(Clone, Copy)]
pub struct HttpsClient<'c> {
    /// Finds the web server.
    pub dns: &'c Resolver,
    /// Checks the web server's certificate.
    pub tls: &'c TlsClient,
    /// Whether the web server may have a private address.
    pub allow_private: bool,
}

impl HttpsClient<'_> {
    /// Fetches a page, or sends a body with the given media type. Redirects are not followed (RFC 8461 §3.3).
    pub async fn request(
        &self,
        url: &HttpsUrl,
        content: Option<(&str, Bytes)>,
    ) -> Result<Response<Bytes>, HttpsError> {
        let request = match content {
            None => Request::builder().body(Full::default()),
            Some((kind, body)) => {
                let request = Request::builder().method(Method::POST);
                request.header(header::CONTENT_TYPE, kind).body(Full::new(body))
            }
        };
        self.send(url, request.map_err(unavailable)?).await
    }

    /// Sends any request. Its target and its Host field are taken from the URL.
    ///
    /// # Errors
    /// Fails with [`HttpsError`] if there is no response. An HTTP error status is not a failure.
    pub async fn send(
        &self,
        url: &HttpsUrl,
        mut request: Request<Full<Bytes>>,
    ) -> Result<Response<Bytes>, HttpsError> {
        *request.uri_mut() = url.path.parse().map_err(unavailable)?;
        let authority = url.authority().parse().map_err(unavailable)?;
        request.headers_mut().insert(header::HOST, authority);
        let attempt = async {
            let mut addresses = match url.host.parse() {
                Ok(address) => vec![address],
                Err(_) => self.dns.addresses(&url.host).await.map_err(unavailable)?.records,
            };
            addresses.retain(|address| self.allow_private || is_public(*address));
            let stream = connect(&url.host, &addresses, url.port, Some(self.tls)).await?;
            exchange(stream, request, MAX_BODY + 1).await
        };
        match timeout(REQUEST_TIME, attempt).await {
            Err(_) => Err(unavailable("it takes too long")),
            Ok(Ok(response)) if response.body().len() > MAX_BODY => Err(unavailable("length limit exceeded")),
            Ok(answer) => answer,
        }
    }
}

/// Sends a request to a server that the operator has chosen: by http or https, at any address that the system's resolver finds.
/// Its target and its Host field are taken from the URL. The caller limits the time.
///
/// # Errors
/// Fails with [`HttpsError`] if there is no response. An HTTP error status is not a failure.
pub async fn request_url(
    url: &WebhookUrl,
    tls: &TlsClient,
    request: Request<Bytes>,
) -> Result<Response<Bytes>, HttpsError> {
    request_url_up_to(url, tls, request, MAX_BODY).await
}

/// As [`request_url`], for a response whose body may have up to `max_body` bytes.
///
/// # Errors
/// Fails with [`HttpsError`] if there is no response. An HTTP error status is not a failure.
pub async fn request_url_up_to(
    url: &WebhookUrl,
    tls: &TlsClient,
    request: Request<Bytes>,
    max_body: usize,
) -> Result<Response<Bytes>, HttpsError> {
    let addresses = lookup_host((&*url.host, url.port)).await.map_err(unavailable)?;
    let addresses: Vec<_> = addresses.map(|address| address.ip()).collect();
    let stream = connect(&url.host, &addresses, url.port, url.has_tls.then_some(tls)).await?;
    request_on_socket(stream, url, request, max_body).await
}

/// As [`request_url_up_to`], on a connection that the caller has opened and secured, such as a tunnel through a proxy.
///
/// # Errors
/// Fails with [`HttpsError`] if there is no response. An HTTP error status is not a failure.
pub async fn request_on_socket(
    stream: Socket,
    url: &WebhookUrl,
    mut request: Request<Bytes>,
    max_body: usize,
) -> Result<Response<Bytes>, HttpsError> {
    *request.uri_mut() = url.path.parse().map_err(unavailable)?;
    let authority = url.authority.parse().map_err(unavailable)?;
    request.headers_mut().insert(header::HOST, authority);

    match exchange(stream, request.map(Full::new), max_body + 1).await? {
        response if response.body().len() > max_body => Err(unavailable("length limit exceeded")),
        response => Ok(response),
    }
}

/// Connects to one of the addresses of a web server. With TLS, the server needs a valid certificate.
pub async fn connect(
    host: &str,
    addresses: &[IpAddr],
    port: u16,
    tls: Option<&TlsClient>,
) -> Result<Socket, HttpsError> {
    let name = ServerName::try_from(host.to_owned()).map_err(unavailable)?;
    let requirement = TlsRequirement::new(name, TlsPolicy::None, TlsRequired::Verified);
    let mut failure = unavailable(format!("{host} has no public address"));
    for address in addresses.iter().take(MAX_ADDRESSES) {
        match (dial(SocketAddr::new(*address, port), &[]).await, tls) {
            (Err(why), _) => failure = unavailable(why),
            (Ok(stream), None) => return Ok(stream),
            (Ok(stream), Some(tls)) => match tls.handshake(stream, &requirement).await {
                Err(why) => failure = HttpsError::Untrusted(why),
                Ok(secured) => return Ok(Box::new(secured.stream)),
            },
        }
    }
    Err(failure)
}

/// Sends a request, and reads the first `limit` bytes of the body of the response.
pub(crate) async fn exchange(
    stream: Socket,
    mut request: Request<Full<Bytes>>,
    limit: usize,
) -> Result<Response<Bytes>, HttpsError> {
    request
        .headers_mut()
        .entry(header::USER_AGENT)
        .or_insert(HeaderValue::from_static(USER_AGENT));

    let handshake = http1::handshake(TokioIo::new(stream)).await;
    let (mut sender, connection) = handshake.map_err(unavailable)?;
    let answer = async {
        let response = sender.send_request(request).await.map_err(unavailable)?;
        let (head, mut body) = response.into_parts();
        let mut octets = Vec::new();
        while octets.len() < limit
            && let Some(frame) = body.frame().await
        {
            octets.extend_from_slice(&frame.map_err(unavailable)?.into_data().unwrap_or_default());
        }
        octets.truncate(limit);
        Ok(Response::from_parts(head, octets.into()))
    };
    tokio::pin!(answer);
    tokio::select! {
        answer = &mut answer => answer,
        // The connection can end before the answer has been read from its buffer.
        _ = connection => answer.await,
    }
}
