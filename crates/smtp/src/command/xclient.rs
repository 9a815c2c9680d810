//! Postfix's XCLIENT command, with which a proxy names the client on whose behalf it has connected.
//! <https://www.postfix.org/XCLIENT_README.html>

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use message::envelope::xtext;

/// The attributes of XCLIENT, which describe the client behind a proxy.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Xclient {
    /// The address of the client.
    pub address: Option<IpAddr>,
    /// The client's source port.
    pub port: Option<u16>,
    /// The name with which the client has logged in at the proxy.
    pub login: Option<String>,
}

impl Xclient {
    /// The line that offers XCLIENT in the reply to EHLO. Attributes other than ADDR, PORT and LOGIN are accepted but ignored.
    pub(crate) const EHLO_LINE: &str = "XCLIENT NAME ADDR PORT PROTO HELO LOGIN DESTADDR DESTPORT";

    pub(crate) fn parse(argument: &[u8]) -> Option<Self> {
        let mut client = Self::default();
        for word in argument.split(|byte| *byte == b' ') {
            let (name, value) = word.split_at(memchr::memchr(b'=', word)?);
            let value = String::from_utf8(xtext::decode(value.get(1..)?)?).ok()?;
            if value.contains(char::is_control) {
                return None;
            }

            let is_known = !matches!(&*value, "[UNAVAILABLE]" | "[TEMPUNAVAIL]");
            match &*name.to_ascii_uppercase() {
                b"ADDR" if is_known => client.address = Some(parse_address(&value)?),
                b"PORT" if is_known => client.port = Some(value.parse().ok()?),
                b"LOGIN" if is_known => client.login = Some(value),
                b"ADDR" | b"PORT" | b"LOGIN" | b"NAME" | b"HELO" | b"PROTO" | b"DESTADDR" | b"DESTPORT" => {}
                _ => return None,
            }
        }
        Some(client)
    }
}

fn parse_address(value: &str) -> Option<IpAddr> {
    match value.split_at_checked(5) {
        Some((tag, address)) if tag.eq_ignore_ascii_case("IPV6:") => {
            let address: Ipv6Addr = address.parse().ok()?;
            Some(address.to_canonical())
        }
        _ => value.parse::<Ipv4Addr>().ok().map(IpAddr::V4),
    }
}
