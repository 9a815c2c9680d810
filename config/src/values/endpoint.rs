//! Hosts to which something is sent.

use std::{
    fmt,
    net::{IpAddr, SocketAddr},
};

use crate::setting::text_setting;

/// The longest host name (RFC 1035 §2.3.4).
const MAX_NAME: usize = 253;

/// A host and a port. The sender resolves the name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Endpoint {
    /// An IP address.
    Address(SocketAddr),
    /// A host name.
    Name {
        /// The host name, which is not resolved yet.
        host: String,
        /// The port.
        port: u16,
    },
}

text_setting!(Endpoint: "a host and port", "\"127.0.0.1:8125\"", Self::new);

impl Endpoint {
    /// Reads `127.0.0.1:8125`, `[::1]:8125` or `statsd.example.org:8125`.
    pub fn new(text: &str) -> Option<Self> {
        if let Ok(address) = text.parse::<SocketAddr>() {
            return (address.port() != 0).then_some(Self::Address(address));
        }
        let (host, port) = text.rsplit_once(':')?;
        let port: u16 = port.parse().ok().filter(|port| *port != 0)?;
        is_name(host).then(|| Self::Name {
            host: host.to_owned(),
            port,
        })
    }
}

impl From<SocketAddr> for Endpoint {
    fn from(address: SocketAddr) -> Self {
        Self::Address(address)
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => address.fmt(f),
            Self::Name { host, port } => write!(f, "{host}:{port}"),
        }
    }
}

/// A host name or an IP address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Host(String);

text_setting!(Host: "a host name or IP address", "\"smtp.example.org\"", Self::new, |host| host.0.clone());

impl Host {
    /// Checks a name or an address.
    pub fn new(text: &str) -> Option<Self> {
        (text.parse::<IpAddr>().is_ok() || is_name(text)).then(|| Self(text.to_owned()))
    }

    /// The host name or IP address as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether the host is a loopback address of this machine.
    pub(crate) fn is_loopback(&self) -> bool {
        self.0.parse().is_ok_and(|address: IpAddr| address.is_loopback())
    }
}

/// Whether this can be a host name. Container networks have names with underscores. A last part of digits is a mistyped IP
/// address.
fn is_name(host: &str) -> bool {
    let is_valid = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.');
    let last = host.trim_end_matches('.').rsplit('.').next().unwrap_or_default();
    host.len() <= MAX_NAME
        && host.bytes().all(is_valid)
        && last.starts_with(|c: char| c.is_ascii_alphabetic())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_an_address_or_a_name_with_a_port() {
        for valid in [
            "127.0.0.1:8125",
            "[::1]:8125",
            "localhost:8125",
            "statsd.example.org.:8125",
            "statsd_exporter:1",
        ] {
            assert_eq!(Endpoint::new(valid).unwrap().to_string(), valid);
        }
        for invalid in [
            "",
            ":8125",
            "localhost",
            "localhost:",
            "localhost:0",
            "127.0.0.1:0",
            "localhost:65536",
            "127.0.0.1",
            "127.0.0.256:8125",
            "10.1:8125",
            "::1:8125",
            "a b:1",
            "a\n:1",
            "user@host:1",
            "http://host:1",
        ] {
            assert!(Endpoint::new(invalid).is_none(), "{invalid:?}");
        }
    }
}
