//! The extensions that a server offers in its reply to EHLO or LHLO. RFC 5321 §4.1.1.1

use super::reply::ServerReply;

/// The extensions of a server. After HELO there are none.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ServerExtensions {
    /// Whether the server offers PIPELINING. RFC 2920
    pub pipelining: bool,
    /// The SIZE extension: the largest accepted message in bytes, or 0 if the server names no limit. RFC 1870
    pub size: Option<u64>,
    /// Whether the server offers 8BITMIME. RFC 6152
    pub eight_bit_mime: bool,
    /// Whether the server offers SMTPUTF8. RFC 6531
    pub utf8: bool,
    /// Whether the server offers DSN (delivery status notifications). If not, the sender of a message with `NOTIFY=SUCCESS` must
    /// be told that no delivery report will follow. RFC 3461 §5.2.2
    pub dsn: bool,
    /// Whether the server offers STARTTLS. RFC 3207
    pub start_tls: bool,
    /// Whether the server offers REQUIRETLS. RFC 8689
    pub require_tls: bool,
    /// The mechanisms of AUTH in upper case. RFC 4954
    pub mechanisms: Vec<String>,
}

impl ServerExtensions {
    pub(super) fn parse(reply: &ServerReply) -> Self {
        let mut offered = Self::default();
        // Skip the first line of the EHLO reply, which has the server's name and no extension.
        for line in reply.lines().skip(1) {
            let line = line.to_ascii_uppercase();
            // Split at `=` too, because old servers write `AUTH=LOGIN` instead of `AUTH LOGIN`.
            let mut words = line.split([' ', '=']).filter(|word| !word.is_empty());
            match words.next().unwrap_or_default() {
                "PIPELINING" => offered.pipelining = true,
                "SIZE" => offered.size = Some(words.next().and_then(|size| size.parse().ok()).unwrap_or(0)),
                "8BITMIME" => offered.eight_bit_mime = true,
                "SMTPUTF8" => offered.utf8 = true,
                "DSN" => offered.dsn = true,
                "STARTTLS" => offered.start_tls = true,
                "REQUIRETLS" => offered.require_tls = true,
                "AUTH" => offered.mechanisms.extend(words.map(str::to_owned)),
                _ => {}
            }
        }
        offered
    }

    pub(super) fn has_mechanism(&self, name: &str) -> bool {
        self.mechanisms.iter().any(|mechanism| mechanism == name)
    }
}
