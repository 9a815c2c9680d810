//! The sections `listeners`, `tls` and `certificates`.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use crate::{
    section::section,
    sections::inbound::InboundAction,
    setting::choices,
    values::{
        duration::{MINUTE, SECOND},
        network::Network,
    },
};

choices! {
    /// The protocol of a listener.
    pub enum Protocol {
        /// Mail from other servers (RFC 5321).
        Smtp = "smtp",
        /// Mail from users, who must log in (RFC 6409).
        Submission = "submission",
        /// Mail from a local mail server that has its own queue (RFC 2033).
        Lmtp = "lmtp",
        /// Access to mailboxes (RFC 1939).
        Pop3 = "pop3",
        /// Access to mailboxes with folders (RFC 3501, RFC 9051).
        Imap = "imap",
        /// Editing of Sieve scripts (RFC 5804).
        ManageSieve = "managesieve",
        /// HTTP: the console, the API, MTA-STS policies and the setup of mail programs.
        Web = "web",
        /// HTTP: only the challenges of ACME (RFC 8555 §8.3).
        Acme = "acme",
    }
}

impl Protocol {
    /// How TLS starts unless the listener says otherwise.
    pub(crate) const fn default_tls(self) -> TlsMode {
        match self {
            Self::Web => TlsMode::Implicit,
            Self::Acme => TlsMode::None,
            _ => TlsMode::Starttls,
        }
    }

    /// Whether the protocol runs over HTTP.
    pub const fn is_http(self) -> bool {
        matches!(self, Self::Web | Self::Acme)
    }

    /// Whether clients must log in.
    pub const fn wants_login(self) -> bool {
        matches!(
            self,
            Self::Submission | Self::Pop3 | Self::Imap | Self::ManageSieve
        )
    }
}

choices! {
    /// How TLS starts on a listener.
    pub enum TlsMode {
        /// There is no TLS.
        None = "none",
        /// TLS starts after the command STARTTLS or STLS.
        Starttls = "starttls",
        /// TLS starts as soon as the client connects.
        Implicit = "implicit",
    }
}

choices! {
    /// Who may send a password without TLS.
    pub enum PlaintextAuth {
        /// Nobody may send a password without TLS.
        Never = "never",
        /// Only clients on this machine (127.0.0.0/8 or ::1) may send a password without TLS.
        Loopback = "loopback",
        /// Every client may send a password without TLS.
        Always = "always",
    }
}

section! {
    /// A listener. Its name is in the log and in paths of actors (/listeners/mx).
    pub struct Listener: Node {
        /// Whether the listener is opened; false disables a listener of the profile.
        enabled: bool = true;

        /// The protocol: "smtp" (mail from other servers), "submission" (mail from users), "lmtp" (mail from a local mail
        /// server), "pop3", "imap", "managesieve" (Sieve scripts, usually on port 4190), "web" (console and API) or "acme"
        /// (only HTTP challenges of ACME). Required.
        protocol: Protocol = Protocol::Smtp;

        /// IP address and port, or a list; port 0 chooses a free port. An IPv6 address accepts no IPv4 connections: use
        /// `["0.0.0.0:25", "[::]:25"]` for all addresses. Required.
        bind: Vec<SocketAddr> = Vec::new();

        /// TLS: "none", "starttls" (STLS in POP3) or "implicit". The default is "implicit" for "web", and "none" for "acme".
        tls: TlsMode = TlsMode::Starttls;

        /// The lowest TLS version, "1.2" or "1.3", if it differs from tls.min_version.
        min_tls: Option<TlsVersion> = None;

        /// The file with the authorities (PEM) of client certificates, for log-ins with AUTH EXTERNAL. Certificates are
        /// optional, but one from another authority is refused.
        client_ca: Option<PathBuf> = None;

        /// Networks of proxies that use the PROXY protocol, version 1 or 2. It is then required from them, and refused from
        /// others.
        proxy_from: Vec<Network> = Vec::new();

        /// If this list is not empty, only clients in these networks are served; others get a temporary refusal. Behind proxy_from,
        /// the client's address counts.
        allow_from: Vec<Network> = Vec::new();

        /// One action for all mail that the section `inbound` would junk, quarantine or reject: "note", "junk", "quarantine" or
        /// "reject". The policy of a tenant overrides it.
        inbound_policy: Option<InboundAction> = None;

        /// Who may send a password without TLS: "never" (nobody), "loopback" (clients on this machine) or "always".
        plaintext_auth: PlaintextAuth = PlaintextAuth::Never;

        /// Networks of proxies that may use XCLIENT to set the address and the account of their client, without a password.
        xclient_from: Vec<Network> = Vec::new();

        /// Open connections; further clients get 421 (SMTP, LMTP), -ERR (POP3), BYE (IMAP, ManageSieve) or 503 (HTTP).
        max_connections: u32 = 16_384, 1..=1_000_000;

        /// The names of the scanners that check each message, in this order. Mail from the API and from sendmail is
        /// checked by those of the first submission listener that has any.
        scanners: Vec<String> = Vec::new();

        /// Connections that wait to be accepted; the system may have a lower limit (somaxconn).
        backlog: u32 = 1_024, 1..=65_535;
    }
}

impl Listener {
    /// Whether the listener is opened. Without TLS or AUTH some listeners would have no use.
    pub(crate) fn is_opened(&self, has_tls: bool, has_auth: bool) -> bool {
        let needs_tls = self.tls == TlsMode::Implicit;
        let needs_auth = self.protocol == Protocol::Submission;
        self.enabled && (has_tls || !needs_tls) && (has_auth || !needs_auth)
    }
}

choices! {
    /// A version of TLS.
    pub enum TlsVersion {
        /// TLS 1.2 (RFC 5246).
        Tls12 = "1.2",
        /// TLS 1.3 (RFC 8446).
        Tls13 = "1.3",
    }
}

section! {
    /// TLS on all listeners.
    pub struct TlsConfig: Shared {
        /// Whether TLS is available. With false there is no STARTTLS, and listeners with implicit TLS are not opened.
        enabled: bool = true;

        /// The file with the certificate and its chain (PEM). Clients that ask for a name in no other certificate get this
        /// one. Required in production without acme.enabled; otherwise a self-signed certificate is made.
        certificate: Option<PathBuf> = None => Node;

        /// The file with the private key of the certificate (PEM). Both this and certificate can also be references to
        /// secrets (see the section secrets).
        key: Option<PathBuf> = None => Node;

        /// The lowest version, "1.2" or "1.3". Older versions are insecure (RFC 8996).
        min_version: TlsVersion = TlsVersion::Tls12;

        /// The time limit for a TLS handshake.
        handshake_timeout: Duration = 30 * SECOND, SECOND..=5 * MINUTE;
    }
}

section! {
    /// A further certificate, used for clients that ask for one of its names (SNI). There may be one with an ECDSA key and
    /// one with an RSA key for the same names.
    pub struct CertificateConfig: Node {
        /// The file with the certificate and its chain (PEM). Required.
        certificate: Option<PathBuf> = None;

        /// The file with the private key of the certificate (PEM). Required. Both can also be references to secrets.
        key: Option<PathBuf> = None;
    }
}
