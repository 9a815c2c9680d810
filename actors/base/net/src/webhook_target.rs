//! Requests to webhooks: signed as in Standard Webhooks, and only to addresses that are safe against server-side request forgery.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    time::Duration,
};

use aws_lc_rs::hmac;
use base64ct::{Base64, Encoding as _};
use bytes::Bytes;
use config::{Config, Network, WebhookUrl};
use http_body_util::Full;
use hyper::{Method, Request, Response, header, http::request::Builder};
use message::{id::Id, time::Timestamp};
use tokio::{net::lookup_host, time::timeout};

use crate::{
    address::is_public,
    https::{connect, exchange},
    tls::{TlsClient, file_roots, public_roots},
    web_client::WebAccess,
};

/// How long an attempt may take, from the DNS query to the response.
const ATTEMPT_TIME: Duration = Duration::from_secs(15);

/// The most bytes that are read of a webhook's response.
const MAX_RESPONSE: usize = 1024;

/// Where cloud providers give credentials to machines, besides link-local addresses: Alibaba, Azure, Oracle, AWS, Google.
const METADATA: [IpAddr; 5] = [
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
    IpAddr::V4(Ipv4Addr::new(168, 63, 129, 16)),
    IpAddr::V4(Ipv4Addr::new(192, 0, 0, 192)),
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)),
];

/// The web server of a webhook or of another URL that a user has named, with the rules for which addresses it may have.
pub struct WebhookTarget<'t> {
    /// The URL to which requests are sent.
    pub url: &'t WebhookUrl,
    /// Whether an operator has allowed http and private addresses.
    pub is_private: bool,
    /// The settings.
    pub config: &'t Config,
}

impl WebhookTarget<'_> {
    /// Checks the parts of the URL that need no DNS lookup. Each request checks the resolved addresses.
    ///
    /// # Errors
    /// Fails with the reason why the URL is refused.
    pub fn check(&self) -> Result<(), String> {
        if !self.url.has_tls && !self.is_private {
            return Err("the URL must begin with https://".to_owned());
        }
        self.check_host()
    }

    fn check_host(&self) -> Result<(), String> {
        let last_label = self.url.host.trim_end_matches('.').rsplit('.').next();
        let is_local = last_label.is_some_and(|label| label.eq_ignore_ascii_case("localhost"));
        let address = self
            .url
            .host
            .parse()
            .ok()
            .or(is_local.then_some(Ipv4Addr::LOCALHOST.into()));
        self.check_addresses(address.as_slice(), &[])
    }

    /// Sends an event, with a signature for each key. Returns the status and the beginning of the response.
    ///
    /// # Errors
    /// Fails if the target is not allowed, cannot be reached, or does not answer in time.
    pub async fn post(
        &self,
        client: &dyn WebAccess,
        (id, body): (Id, String),
        keys: &[Vec<u8>],
        now: Timestamp,
    ) -> Result<(u16, String), String> {
        let request = Request::builder()
            .method(Method::POST)
            .header(header::CONTENT_TYPE, "application/json")
            .header("webhook-id", id.to_string())
            .header("webhook-timestamp", now.as_secs())
            .header(
                "webhook-signature",
                signatures(keys, &format!("{id}.{}.{body}", now.as_secs())),
            );
        let response = self.send(client, request, body.into(), (MAX_RESPONSE, ATTEMPT_TIME));
        let response = response.await?;
        let text = String::from_utf8_lossy(response.body());
        Ok((response.status().as_u16(), text.replace(char::is_control, " ")))
    }

    /// Sends any request to the URL, and reads the first `limit` bytes of the response within `time`.
    ///
    /// # Errors
    /// Fails if the target is not allowed, cannot be reached, or does not answer in time.
    pub async fn send(
        &self,
        client: &dyn WebAccess,
        request: Builder,
        body: Bytes,
        limits: (usize, Duration),
    ) -> Result<Response<Bytes>, String> {
        self.check()?;
        self.send_guarded(client, request, body, limits).await
    }

    /// Reads a public file, with the limits of [`send`](Self::send). The request has no secret, so the URL may have http.
    ///
    /// # Errors
    /// Fails if the target is not allowed, cannot be reached, or does not answer in time.
    pub async fn download(
        &self,
        client: &dyn WebAccess,
        accepted_types: &str,
        limits: (usize, Duration),
    ) -> Result<Response<Bytes>, String> {
        self.check_host()?;
        let request = Request::builder().header(header::ACCEPT, accepted_types);
        self.send_guarded(client, request, Bytes::new(), limits).await
    }

    async fn send_guarded(
        &self,
        client: &dyn WebAccess,
        request: Builder,
        body: Bytes,
        (limit, time): (usize, Duration),
    ) -> Result<Response<Bytes>, String> {
        let WebhookUrl {
            has_tls,
            authority,
            host,
            port,
            path,
        } = self.url;
        let request = request
            .uri(path)
            .header(header::HOST, authority)
            .header(header::USER_AGENT, "Angarium")
            .body(Full::new(body))
            .map_err(|why| why.to_string())?;
        let attempt = async {
            // The name is not resolved again, so its owner cannot change the answer after the check.
            let addresses = self.resolve(client).await?;
            let own_tls = self.own_authorities()?;
            let tls = own_tls.as_ref().unwrap_or(client.tls());
            let stream = connect(host, &addresses, *port, has_tls.then_some(tls)).await;
            let response = exchange(stream.map_err(|why| why.to_string())?, request, limit).await;
            response.map_err(|why| why.to_string())
        };
        timeout(time, attempt)
            .await
            .map_err(|_| format!("no response within {time:?}"))?
    }

    /// The addresses of the host. Connect only to these: its owner can give another answer to the next query.
    ///
    /// # Errors
    /// When the DNS fails, or an address is not allowed.
    pub async fn resolve(&self, client: &dyn WebAccess) -> Result<Vec<IpAddr>, String> {
        let (host, dns) = (self.url.host.as_str(), client.resolver());
        let addresses = match host.parse() {
            Ok(address) => vec![address],
            // The resolver of the system also knows the hosts file and search domains.
            Err(_) if self.is_private => {
                let found = lookup_host((host, 0)).await.map_err(|why| why.to_string())?;
                found.map(|address| address.ip()).collect()
            }
            Err(_) => dns.addresses(host).await.map_err(|why| why.to_string())?.records,
        };
        // Behind NAT, only the DNS knows the public address of this server, if it has one.
        let own = match addresses.iter().all(|address| self.is_exempt(*address)) {
            true => None,
            false => dns.addresses(self.config.server.hostname.as_str()).await.ok(),
        };
        self.check_addresses(&addresses, &own.map_or_else(Vec::new, |own| own.records))?;
        Ok(addresses)
    }

    /// A client that also trusts `webhooks.ca_file`, if that is set and the URL has https.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn own_authorities(&self) -> Result<Option<TlsClient>, String> {
        let Some(path) = self.config.webhooks.ca_file.as_ref().filter(|_| self.url.has_tls) else {
            return Ok(None);
        };
        let mut roots = public_roots();
        roots.extend(file_roots("webhooks.ca_file", path)?.roots);
        Ok(Some(TlsClient::new(roots)))
    }

    fn is_exempt(&self, address: IpAddr) -> bool {
        self.is_private || Network::any_contains(&self.config.webhooks.allowed_networks, address)
    }

    /// Refuses the host if any of its addresses is not allowed. The error does not reveal the address, because the host name may be
    /// an internal one.
    fn check_addresses(&self, addresses: &[IpAddr], own: &[IpAddr]) -> Result<(), String> {
        let is_allowed = |&address: &IpAddr| {
            let is_elsewhere =
                || is_public(address) && !own.contains(&address) && !is_of_this_machine(address);
            !is_never_allowed(address) && (self.is_exempt(address) || is_elsewhere())
        };
        match addresses.iter().all(is_allowed) {
            true => Ok(()),
            false => Err(format!(
                "{} has an address that is private, reserved or of this server",
                self.url.host
            )),
        }
    }
}

/// Metadata services, and IPv6 addresses that can hide one: mapped, NAT64, Teredo and 6to4.
fn is_never_allowed(address: IpAddr) -> bool {
    METADATA.contains(&address)
        || match address {
            IpAddr::V4(v4) => v4.is_link_local(),
            IpAddr::V6(v6) => {
                let hides = matches!(
                    v6.segments(),
                    [0, 0, 0, 0, 0, 0xffff, ..] | [0x64, 0xff9b, ..] | [0x2001, 0, ..] | [0x2002, ..]
                );
                hides || v6.is_unicast_link_local()
            }
        }
}

/// Whether the address belongs to this machine: the system would then choose it as the source for sending to it. No packet is sent.
fn is_of_this_machine(address: IpAddr) -> bool {
    let any: IpAddr = match address {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let source = UdpSocket::bind(SocketAddr::new(any, 0)).and_then(|socket| {
        socket.connect(SocketAddr::new(address, 9))?;
        socket.local_addr()
    });
    source.is_ok_and(|source| source.ip() == address)
}

fn signatures(keys: &[Vec<u8>], content: &str) -> String {
    let sign = |key: &Vec<u8>| {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), content.as_bytes());
        format!("v1,{}", Base64::encode_string(tag.as_ref()))
    };
    keys.iter().map(sign).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_public_addresses_of_others_are_allowed() {
        let mut config = Config::default();
        config.webhooks.allowed_networks = ["10.1.0.0/16", "169.254.0.0/16"]
            .map(|it| it.parse().unwrap())
            .into();
        let config = &config;
        // Whether it is allowed for a tenant, and for an operator.
        for (text, allowed) in [
            ("https://hooks.example.org?a=b", [true, true]),
            ("https://8.8.8.8:8443/", [true, true]),
            ("https://[2606:4700::1]/", [true, true]),
            ("https://10.1.2.3/", [true, true]),
            ("http://10.1.2.3/", [false, true]),
            ("https://10.2.2.3/", [false, true]),
            ("https://a.LOCALHOST./", [false, true]),
            ("https://0.0.0.0/", [false, true]),
            ("https://[::1]:1/", [false, true]),
            ("https://[fd00::1]/", [false, true]),
            ("https://169.254.169.254/", [false, false]),
            ("https://168.63.129.16/", [false, false]),
            ("https://[::ffff:8.8.8.8]/", [false, false]),
            ("https://[64:ff9b::a9fe:a9fe]/", [false, false]),
            ("https://[2002:7f00:1::]/", [false, false]),
            ("https://2130706433/", [false, false]),
            ("https://0x7f.1/", [false, false]),
            ("https://example.org@127.0.0.1/", [false, false]),
            ("https://example.org/a\r\nb", [false, false]),
            ("file:///etc/passwd", [false, false]),
        ] {
            let is_allowed = |is_private| {
                WebhookUrl::new(text).is_some_and(|url| {
                    WebhookTarget {
                        url: &url,
                        is_private,
                        config,
                    }
                    .check()
                    .is_ok()
                })
            };
            assert_eq!([false, true].map(is_allowed), allowed, "{text}");
        }
        let url = &WebhookUrl::new("https://example.org").unwrap();
        let target = WebhookTarget {
            url,
            is_private: false,
            config,
        };
        let [public, loopback] = ["8.8.8.8", "127.0.0.1"].map(|it| it.parse().unwrap());
        assert!(target.check_addresses(&[public, loopback], &[]).is_err());
        assert!(target.check_addresses(&[public], &[public]).is_err());
        assert!(is_of_this_machine(loopback));
    }
}
