//! The codes in the answer of `whatif`. Programs such as `adopt` decide by them, so the texts beside them can be reworded.

use config::{RouteConfig, RouteKind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smtp_server::direct::Refused;

/// Where the message for a recipient goes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "code", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum RouteCode {
    /// Into a mailbox on this server.
    Account {
        /// The main address of the account.
        address: String,
    },
    /// To another tenant of this server, which resolves the address.
    Tenant {
        /// The number of that tenant.
        number: u64,
    },
    /// To a mailing list.
    MailingList,
    /// To a webhook.
    Webhook,
    /// To the provider of a connected account.
    Provider,
    /// To the mail servers of the recipient's domain.
    Mx,
    /// To a smart host.
    SmartHost {
        /// A name or an IP address.
        host: String,
        /// The TCP port.
        port: u16,
    },
    /// To an LMTP server, over TCP.
    Lmtp {
        /// A name or an IP address.
        host: String,
        /// The TCP port.
        port: u16,
    },
    /// To an LMTP server, over a Unix socket.
    LmtpSocket {
        /// The path of the socket.
        path: String,
    },
    /// Into a Maildir.
    Maildir {
        /// The path as in the configuration, with its placeholders.
        path: Option<String>,
    },
    /// A route refuses the message.
    Reject,
    /// The message is accepted and deleted.
    Discard,
    /// What a reader gets for a code of a later version. The server never writes it.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

impl RouteCode {
    pub(super) fn of(route: &RouteConfig) -> Self {
        // The host is missing only for kinds of route that do not use a host, so the empty default is never shown.
        let host = route
            .host
            .as_ref()
            .map(|host| host.as_str().to_owned())
            .unwrap_or_default();
        let port = route.port;
        let path = route.path.as_ref().map(|path| path.display().to_string());
        match (route.kind, path) {
            (RouteKind::Mx, _) => Self::Mx,
            (RouteKind::SmartHost, _) => Self::SmartHost { host, port },
            (RouteKind::Lmtp, Some(path)) => Self::LmtpSocket { path },
            (RouteKind::Lmtp, None) => Self::Lmtp { host, port },
            (RouteKind::Maildir, path) => Self::Maildir { path },
            (RouteKind::Reject, _) => Self::Reject,
            (RouteKind::Discard, _) => Self::Discard,
        }
    }
}

/// Why a message is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct RefusalCode {
    /// What is refused.
    pub code: RefusedAt,
    /// The SMTP reply code, such as 550. From 500 on, another attempt would be refused too.
    pub status: Option<u16>,
}

/// The step of the SMTP dialogue at which a message is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum RefusedAt {
    /// MAIL FROM.
    Sender,
    /// RCPT TO.
    Recipient,
    /// Another command before the text of the message.
    Command,
    /// The text of the message.
    Message,
    /// The text of the message, because a scanner has failed.
    NotScanned,
    /// What a reader gets for a code of a later version. The server never writes it.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

impl RefusalCode {
    /// Builds a refusal whose status is the three-digit code at the start of the SMTP `reply`.
    #[must_use]
    pub fn new(code: RefusedAt, reply: &str) -> Self {
        let status = reply.get(..3).and_then(|digits| digits.parse().ok());
        Self { code, status }
    }

    pub(super) fn of(refused: &Refused) -> Self {
        let code = match refused.command.split(' ').next() {
            _ if refused.is_scanner_failure() => RefusedAt::NotScanned,
            _ if refused.is_of_text() => RefusedAt::Message,
            Some("MAIL") => RefusedAt::Sender,
            Some("RCPT") => RefusedAt::Recipient,
            _ => RefusedAt::Command,
        };
        Self::new(code, &refused.reply)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_kind_of_route_has_a_code() {
        for (kind, path, expected) in [
            (RouteKind::Mx, None, json!({"code": "mx"})),
            (
                RouteKind::SmartHost,
                None,
                json!({"code": "smart-host", "host": "next.example", "port": 24}),
            ),
            (
                RouteKind::Lmtp,
                None,
                json!({"code": "lmtp", "host": "next.example", "port": 24}),
            ),
            (
                RouteKind::Lmtp,
                Some("/run/lmtp"),
                json!({"code": "lmtp-socket", "path": "/run/lmtp"}),
            ),
            (
                RouteKind::Maildir,
                Some("/srv/{user}"),
                json!({"code": "maildir", "path": "/srv/{user}"}),
            ),
            (RouteKind::Reject, None, json!({"code": "reject"})),
            (RouteKind::Discard, None, json!({"code": "discard"})),
        ] {
            let route = RouteConfig {
                kind,
                host: config::Host::new("next.example"),
                port: 24,
                path: path.map(Into::into),
                ..RouteConfig::default()
            };
            assert_eq!(json!(RouteCode::of(&route)), expected);
        }
    }

    #[test]
    fn a_refused_command_has_a_code() {
        for (command, code) in [
            ("MAIL FROM:<>", "sender"),
            ("RCPT TO:<ann@example.org>", "recipient"),
            ("BDAT 2 LAST", "command"),
        ] {
            let refused = Refused {
                command: command.to_owned(),
                reply: "550 5.7.1 Xyzzy".to_owned(),
            };
            assert_eq!(
                json!(RefusalCode::of(&refused)),
                json!({"code": code, "status": 550})
            );
        }
    }
}
