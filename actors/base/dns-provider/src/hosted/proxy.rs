//! Reaches the API of a provider through the proxy that `HTTPS_PROXY` or `ALL_PROXY` names.
//!
//! The proxy only opens a tunnel (RFC 9110 §9.3.6). TLS runs through the tunnel to the provider, so the proxy sees no credentials.

use std::error::Error;

use config::{TlsRequired, WebhookUrl};
use hyper::{Request, client::conn::http1, header};
use hyper_util::{client::proxy::matcher::Intercept, rt::TokioIo};
use net::{ServerName, Socket, TlsClient, TlsPolicy, TlsRequirement, USER_AGENT, connect_http};
use tokio::net::lookup_host;

pub(super) type Failure = Box<dyn Error + Send + Sync>;

/// Returns a connection to the host of `url`, whose certificate has been verified.
pub(super) async fn connect_through(
    proxy: &Intercept,
    url: &WebhookUrl,
    tls: &TlsClient,
) -> Result<Socket, Failure> {
    // The library has removed user and password from the URI.
    let tunnel = open_tunnel(proxy, url, tls)
        .await
        .map_err(|error| format!("the proxy {}: {error}", proxy.uri()))?;

    let name = ServerName::try_from(url.host.clone())?;
    let requirement = TlsRequirement::new(name, TlsPolicy::None, TlsRequired::Verified);
    Ok(Box::new(tls.handshake(tunnel, &requirement).await?.stream))
}

async fn open_tunnel(proxy: &Intercept, url: &WebhookUrl, tls: &TlsClient) -> Result<Socket, Failure> {
    let proxy_url =
        WebhookUrl::new(&proxy.uri().to_string()).ok_or("only proxies with http and https are supported")?;
    let found = lookup_host((proxy_url.host.as_str(), proxy_url.port)).await?;
    let addresses = Vec::from_iter(found.map(|address| address.ip()));
    let proxy_tls = proxy_url.has_tls.then_some(tls);
    let stream = connect_http(&proxy_url.host, &addresses, proxy_url.port, proxy_tls).await?;

    let target = format!("{}:{}", url.host, url.port);
    let mut request = Request::connect(&target)
        .header(header::HOST, &target)
        .header(header::USER_AGENT, USER_AGENT);
    if let Some(login) = proxy.basic_auth() {
        request = request.header(header::PROXY_AUTHORIZATION, login);
    }
    let request = request.body(String::new())?;

    // Some proxies understand header names only in title case.
    let (mut sender, connection) = http1::Builder::new()
        .title_case_headers(true)
        .handshake(TokioIo::new(stream))
        .await?;
    let permission = async {
        let status = sender.send_request(request).await?.status();
        if !status.is_success() {
            return Err(Failure::from(format!("the tunnel is refused with {status}")));
        }
        Ok(())
    };
    let released = async { connection.without_shutdown().await.map_err(Failure::from) };

    // No byte of the provider is left in hyper's buffer, because in TLS the client speaks first.
    let ((), parts) = tokio::try_join!(permission, released)?;
    Ok(parts.io.into_inner())
}
