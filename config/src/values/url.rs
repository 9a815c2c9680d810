//! URLs.

use std::{fmt, net::Ipv6Addr};

use crate::{setting::text_setting, values::endpoint::Host};

/// The longest URL.
const MAX_URL: usize = 2048;

/// The URL of a webhook.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WebhookUrl {
    /// Whether the URL begins with `https`.
    pub has_tls: bool,
    /// Host and port as they are written.
    pub authority: String,
    /// A name or an IP address.
    pub host: String,
    /// The port.
    pub port: u16,
    /// Path and query. They may contain a secret.
    pub path: String,
}

text_setting!(confidential WebhookUrl: "a URL", "\"https://hooks.example.org/mail\"", Self::new);

impl WebhookUrl {
    /// Reads a URL with http or https, and without user and fragment.
    pub fn new(text: &str) -> Option<Self> {
        let is_valid = |octet: u8| octet.is_ascii_graphic() && !b"#<>`\"\\".contains(&octet);
        let (has_tls, usual_port, rest) = match text.split_once("://")? {
            _ if text.len() > MAX_URL || !text.bytes().all(is_valid) => return None,
            ("https", rest) => (true, 443, rest),
            ("http", rest) => (false, 80, rest),
            _ => return None,
        };
        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (host, port) = match authority.strip_prefix('[') {
            Some(rest) => rest
                .split_once(']')
                .filter(|(host, _)| host.parse::<Ipv6Addr>().is_ok())?,
            None => authority.split_at(authority.find(':').unwrap_or(authority.len())),
        };
        Host::new(host)?;
        Some(Self {
            has_tls,
            authority: authority.to_owned(),
            host: host.to_owned(),
            port: match port {
                "" => usual_port,
                port => port.strip_prefix(':')?.parse().ok().filter(|port| *port != 0)?,
            },
            path: format!("/{}", path.strip_prefix('/').unwrap_or(path)),
        })
    }
}

impl fmt::Display for WebhookUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.has_tls { "https" } else { "http" };
        write!(f, "{scheme}://{}{}", self.authority, self.path)
    }
}

/// A URL with https, and with a host name or an IPv4 address.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct HttpsUrl {
    /// The name of the web server.
    pub host: String,
    /// The port, usually 443.
    pub port: u16,
    /// The rest of the URL after the host and port. It begins with `/`.
    pub path: String,
}

text_setting!(HttpsUrl: "an address", "\"https://host.example.org\"", Self::new);

impl HttpsUrl {
    /// Reads an address that begins with `https://`.
    pub fn new(text: &str) -> Option<Self> {
        let url = WebhookUrl::new(text).filter(|url| url.has_tls && !url.host.contains(':'))?;
        let WebhookUrl { host, port, path, .. } = url;
        Some(Self { host, port, path })
    }

    /// The host, with the port if it is not the usual one.
    pub fn authority(&self) -> String {
        match self.port {
            443 => self.host.clone(),
            port => format!("{}:{port}", self.host),
        }
    }
}

impl fmt::Display for HttpsUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "https://{}{}", self.authority(), self.path)
    }
}

/// The URL of a bucket, or of a prefix in it. Its path ends with `/`, and needs no percent-encoding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketUrl(pub WebhookUrl);

text_setting!(BucketUrl: "a URL", "\"https://s3.example.org/bucket/prefix\"", Self::new);

impl BucketUrl {
    fn new(text: &str) -> Option<Self> {
        let url = WebhookUrl::new(&format!("{}/", text.trim_end_matches('/')))?;
        let is_plain = url
            .path
            .bytes()
            .all(|octet| octet.is_ascii_alphanumeric() || b"/-._".contains(&octet));
        (is_plain && !url.path.contains("//") && !url.path.contains("/.")).then_some(Self(url))
    }
}

impl fmt::Display for BucketUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
