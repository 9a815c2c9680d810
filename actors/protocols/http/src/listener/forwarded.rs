//! Finds the client behind a reverse proxy.
//!
//! Only the field that `web.client_header` names is read. A proxy passes other such fields on as the client wrote them.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use config::{Network, WebConfig};
use hyper::{HeaderMap, Version};

use crate::http::Request;

/// The address of a client that a proxy does not name. It is in no network but `0.0.0.0/0`.
const UNKNOWN: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// Fields that only a proxy sends.
const SIGNS_OF_A_PROXY: [&str; 6] = [
    "x-forwarded-for",
    "x-forwarded-proto",
    "x-forwarded-host",
    "forwarded",
    "x-real-ip",
    "via",
];

/// Replaces the address of a reverse proxy by that of its client.
pub(super) fn find_client(request: &mut Request, web: &WebConfig) {
    let headers = &request.head.headers;
    let mut client = request.peer.ip().to_canonical();
    let is_proxy = Network::any_contains(&web.proxies, client);
    let names_client = headers.contains_key(web.client_header.as_str());

    if is_proxy && names_client {
        client = named_client(headers, &web.client_header, &web.proxies);
    } else if is_proxy || client.is_loopback() {
        // If a proxy does not name its client, the client must not inherit the proxy's address. By default nginx adds no field, but
        // uses HTTP/1.0.
        let has_sign = names_client || SIGNS_OF_A_PROXY.iter().any(|name| headers.contains_key(*name));
        if has_sign || request.head.version == Version::HTTP_10 {
            client = UNKNOWN;
        }
    }

    request.is_secure |= is_proxy && was_encrypted(headers);
    request.peer = SocketAddr::new(client, request.peer.port());
}

/// Finds the client's address in a forwarding field. Each proxy appends the address of its peer; entries before the first proxy's
/// were written by the client, and are not trusted.
fn named_client(headers: &HeaderMap, field: &str, proxies: &[Network]) -> IpAddr {
    // The field is split as bytes, so that nothing in the client's part can make the proxy's part unreadable.
    let lines = headers.get_all(field).iter();
    let hops = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b','));

    let mut client = UNKNOWN;
    for hop in hops.rev() {
        let mut hop = str::from_utf8(hop).unwrap_or_default();
        if field.eq_ignore_ascii_case("forwarded") {
            hop = parameter(hop, "for").unwrap_or_default();
        }

        client = parse_address(hop.trim()).unwrap_or(UNKNOWN).to_canonical();
        if client == UNKNOWN || !Network::any_contains(proxies, client) {
            break;
        }
    }
    client
}

/// An address, perhaps with brackets, a zone or a port. Azure and IIS add the port.
fn parse_address(text: &str) -> Option<IpAddr> {
    let host = text.trim_start_matches('[').split([']', '%']).next()?;
    host.parse()
        .ok()
        .or_else(|| host.rsplit_once(':')?.0.parse().ok())
}

/// A parameter of one element of Forwarded. RFC 7239 §4
fn parameter<'e>(element: &'e str, name: &str) -> Option<&'e str> {
    let mut pairs = element.split(';').filter_map(|pair| pair.split_once('='));
    let (_, value) = pairs.find(|(key, _)| key.trim().eq_ignore_ascii_case(name))?;
    Some(value.trim().trim_matches('"'))
}

/// Whether the client has used TLS with the first proxy. A client that lies about it exposes only its own password.
fn was_encrypted(headers: &HeaderMap) -> bool {
    let scheme = first_element(headers, "x-forwarded-proto")
        .or_else(|| parameter(first_element(headers, "forwarded")?, "proto"))
        .or_else(|| first_element(headers, "cloudfront-forwarded-proto"));

    match scheme {
        // Traefik says wss for a WebSocket.
        Some(scheme) => scheme.eq_ignore_ascii_case("https") || scheme.eq_ignore_ascii_case("wss"),
        None => headers.contains_key("x-arr-ssl") || first_element(headers, "x-forwarded-ssl") == Some("on"),
    }
}

fn first_element<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    Some(headers.get(name)?.to_str().ok()?.split(',').next()?.trim())
}

#[cfg(test)]
mod tests {
    use hyper::header::HeaderValue;

    use super::*;

    fn field(name: &'static str, value: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert(name, HeaderValue::from_bytes(value.as_bytes()).unwrap());
        headers
    }

    #[test]
    fn the_client_is_the_last_hop() {
        for (name, value, client) in [
            ("x-forwarded-for", "192.0.2.7:51234", "192.0.2.7"),
            ("x-forwarded-for", "[2001:db8::7]:443", "2001:db8::7"),
            ("x-forwarded-for", "2001:db8::7:51234", "2001:db8::7"),
            ("x-forwarded-for", "fe80::7%eth0", "fe80::7"),
            ("x-forwarded-for", "::ffff:192.0.2.7", "192.0.2.7"),
            ("x-forwarded-for", "ü, 127.0.0.1,192.0.2.7", "192.0.2.7"),
            ("x-forwarded-for", "127.0.0.1, unknown", "0.0.0.0"),
            ("x-real-ip", "192.0.2.7", "192.0.2.7"),
            (
                "forwarded",
                r#"for="127.0.0.1, proto=https;For="[2001:db8::7]:4711""#,
                "2001:db8::7",
            ),
            ("forwarded", "for=127.0.0.1, proto=https", "0.0.0.0"),
        ] {
            assert_eq!(
                named_client(&field(name, value), name, &[]).to_string(),
                client,
                "{value}"
            );
        }
    }

    #[test]
    fn the_scheme_is_that_of_the_first_hop() {
        for (name, value, expected) in [
            ("x-forwarded-proto", "HTTPS", true),
            ("x-forwarded-proto", "wss", true),
            ("x-forwarded-proto", "https, http", true),
            ("x-forwarded-proto", "http,https", false),
            ("forwarded", "for=192.0.2.7;proto=https", true),
            ("x-forwarded-ssl", "on", true),
            ("x-forwarded-ssl", "off", false),
        ] {
            assert_eq!(was_encrypted(&field(name, value)), expected, "{value}");
        }
    }
}
