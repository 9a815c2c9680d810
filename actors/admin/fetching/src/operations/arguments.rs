//! The values that users type for a source.

use std::{net::IpAddr, time::Duration};

use config::{WebhookUrl, parse_duration};
use message::EmailAddress;
use operation_schema::Problem;
use store::record::fetching::{FetchProtocol, ProviderServer};

/// The ports on which TLS usually begins with STARTTLS.
const STARTTLS_PORTS: [u16; 5] = [25, 110, 143, 587, 2525];
const MAX_HOST_BYTES: usize = 253;
/// The longest login name, and the longest password.
const MAX_CREDENTIAL_BYTES: usize = 512;

pub(super) fn fetch_server(text: &str, protocol: FetchProtocol) -> Result<ProviderServer, Problem> {
    let usual_port = match protocol {
        FetchProtocol::Imap => 993,
        FetchProtocol::Pop3 => 995,
    };
    parse_server(text, usual_port).ok_or_else(|| {
        Problem::usage("expected a server such as imap.example.net or imap.example.net:993").in_field("host")
    })
}

pub(super) fn send_server(text: &str) -> Result<Option<ProviderServer>, Problem> {
    if text == "none" {
        return Ok(None);
    }
    parse_server(text, 587).map(Some).ok_or_else(|| {
        Problem::usage("expected a server such as smtp.example.net or smtp.example.net:465")
            .in_field("send_through")
    })
}

/// Parses `HOST[:PORT][/tls|/starttls]`.
fn parse_server(text: &str, usual_port: u16) -> Option<ProviderServer> {
    let text = text.trim().to_ascii_lowercase();
    let mut parts = text.splitn(2, '/');
    let mut authority = parts.next()?.splitn(2, ':');
    let host = authority.next()?;
    let port = match authority.next() {
        Some(port) => port.parse().ok()?,
        None => usual_port,
    };
    let is_starttls = match parts.next() {
        None => STARTTLS_PORTS.contains(&port),
        Some("starttls") => true,
        Some("tls") => false,
        Some(_) => return None,
    };

    let url = WebhookUrl::new(&format!("https://{host}"))?;
    if url.host != host || host.len() > MAX_HOST_BYTES || port == 0 {
        return None;
    }
    Some(ProviderServer {
        host: host.to_owned(),
        port,
        is_starttls,
    })
}

/// Formats a server as the user would type it.
pub(super) fn print_server(server: &ProviderServer) -> String {
    if server.is_starttls == STARTTLS_PORTS.contains(&server.port) {
        server.to_string()
    } else if server.is_starttls {
        format!("{server}/starttls")
    } else {
        format!("{server}/tls")
    }
}

pub(super) fn delete_after(text: &str) -> Result<Option<Duration>, Problem> {
    if text == "never" {
        return Ok(None);
    }
    parse_duration(text)
        .map(Some)
        .ok_or_else(|| Problem::usage("expected a time such as 14d or 0s, or never").in_field("delete_after"))
}

/// The address that a login name stands for: `alice` at `imap.example.net` is `alice@example.net`.
pub(super) fn address_of_login(user: Option<&str>, server: &ProviderServer) -> Result<EmailAddress, Problem> {
    let mut address = user.unwrap_or_default().to_owned();
    if !address.contains('@') && server.host.parse::<IpAddr>().is_err() {
        let domain = match server.host.split_once('.') {
            Some((_, parent)) if parent.contains('.') => parent,
            _ => &server.host,
        };
        address = format!("{address}@{domain}");
    }
    EmailAddress::parse_utf8(&address)
        .map_err(|_| Problem::usage("the address at the provider is missing (`--source`)").in_field("source"))
}

/// Checks a login name or password for its length and for control characters. A control character could end a command to the provider,
/// and begin another.
pub(super) fn check_credential(field: &str, value: &[u8]) -> Result<(), Problem> {
    if value.is_empty() || value.len() > MAX_CREDENTIAL_BYTES || value.iter().any(u8::is_ascii_control) {
        let text =
            format!("the {field} must have 1 to {MAX_CREDENTIAL_BYTES} bytes, and no control characters");
        return Err(Problem::usage(text).in_field(field));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_decides_how_tls_begins() {
        for (text, port, is_starttls) in [
            (" IMAP.example.net", 993, false),
            ("imap.example.net:143", 143, true),
            ("imap.example.net:143/tls", 143, false),
            ("imap.example.net:1143/starttls", 1143, true),
        ] {
            let server = parse_server(text, 993).unwrap();
            assert_eq!((server.port, server.is_starttls), (port, is_starttls), "{text}");
            assert_eq!(parse_server(&print_server(&server), 1), Some(server));
        }
        for wrong in [
            "",
            "a.example:0",
            "a.example/none",
            "me:secret@a.example",
            "imaps://a.example",
            "a\r\n.example",
        ] {
            assert_eq!(parse_server(wrong, 993), None, "{wrong}");
        }
    }
}
