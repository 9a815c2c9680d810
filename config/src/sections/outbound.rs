//! The sections `outbound` and `routes`: mail to other servers.

use std::{
    borrow::Borrow,
    fmt,
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    time::Duration,
};

use message::DomainName;

use crate::{
    section::{Name, section},
    setting::{choices, text_setting},
    values::{
        duration::{DAY, HOUR, MINUTE},
        endpoint::Host,
        secret::SecretReference,
        url::HttpsUrl,
    },
};

const MAX_EXPIRE: Duration = Duration::from_hours(30 * 24);

choices! {
    /// A version of the Internet Protocol.
    pub enum IpVersion {
        /// IPv4.
        V4 = "ipv4",
        /// IPv6.
        V6 = "ipv6",
    }
}

choices! {
    /// Who validates the answers of DNS for outgoing mail (DNSSEC).
    pub enum Dnssec {
        /// A DNS server on loopback is trusted if it validates DNSSEC; otherwise this server validates.
        Auto = "auto",
        /// Any DNS server is trusted if it validates DNSSEC; otherwise this server validates.
        Trust = "trust",
        /// This server always validates DNSSEC itself.
        Validate = "validate",
        /// DNSSEC is not validated, so DANE is not used.
        Off = "off",
    }
}

choices! {
    /// What is required of TLS with other mail servers.
    pub enum TlsRequired {
        /// Never encrypted.
        None = "none",
        /// Encrypted if possible.
        Optional = "optional",
        /// Encrypted, with any certificate.
        Encrypted = "encrypted",
        /// Encrypted, with a valid certificate.
        Verified = "verified",
    }
}

section! {
    /// Mail to other servers. Only users who have logged in can send it.
    pub struct OutboundConfig: Shared {
        /// Names of this server in EHLO, each with the addresses of this machine from which mail is sent under it: at most one of
        /// each IP version. The address should have the name as its reverse DNS (PTR): many servers refuse mail otherwise. Messages
        /// are spread over the sources, and each message keeps its source. Without any, the name is server.hostname, and the system
        /// chooses.
        sources: Vec<MailSource> = Vec::new() => Node;

        /// Which addresses of a mail server are tried first: "ipv4" or "ipv6". Many servers refuse mail from IPv6 addresses
        /// without a name (PTR).
        prefer: IpVersion = IpVersion::V4 => Node;

        /// DNS servers with their ports, such as ["127.0.0.1:53"]. If there are none, those in /etc/resolv.conf are used.
        dns: Vec<SocketAddr> = Vec::new() => Node;

        /// Who validates DNSSEC, which DANE needs. "auto": a DNS server on loopback that validates is believed, and the answers
        /// of all others are validated here. "trust": every DNS server that validates is believed; the way to it must be
        /// secure. "validate": none is believed. "off": nothing is validated, and DANE is not used.
        dnssec: Dnssec = Dnssec::Auto => Node;

        /// What is required of TLS: "none", "optional", "encrypted" or "verified" (with a valid certificate). Domains with DANE
        /// or MTA-STS require more themselves.
        tls: TlsRequired = TlsRequired::Optional;

        /// A PEM file with authorities besides those that browsers trust: for mail servers, smart hosts, MTA-STS policies, TLS
        /// reports and token_url.
        ca_file: Option<PathBuf> = None;

        /// The name of a route to a smart host, such as "backup" for [routes.backup]. Mail that users submit takes it while the
        /// recipient's provider blocks the address of this server. Add that smart host to your SPF records.
        fallback: Option<String> = None;

        /// Whether aliases, catch-alls and the redirects of Sieve scripts forward junk to other servers. With false, it stays in the
        /// quarantine or in the account's Junk. Providers blame forwarded junk on this server, and then delay its other mail.
        forward_junk: bool = false;

        /// A domain on another server. "domain check" and the routine checks greet its mail server, to see whether port 25 is open.
        /// They send no mail.
        probe: Option<DomainName> = None;

        /// Whether domains that ask for it get a daily report about the mail that came in their name (DMARC).
        dmarc_reports: bool = true;

        /// The port of mail servers. Only tests need another one.
        port: u16 = 25, 1..=65_535;

        /// Whether mail servers may have private addresses. With true, anybody who can send mail can make this server connect
        /// to machines in its network. Smart hosts may always have them. Development: true.
        allow_private: bool = false;

        /// Connections at the same time to the servers of a provider, or to a smart host. There are two at first, one more after
        /// every 20 messages, and fewer when the servers want less mail.
        connections: u32 = 20, 1..=1000;

        /// Messages to the servers of other domains from a new address (see sources) on its first day; twice as many on each
        /// further day. The others are sent from an older address, or wait. Providers distrust new addresses that send much at
        /// once: 50 is careful. 0 means no limit.
        warm_up: u32 = 0, 0..=1_000_000;

        /// The time after which the sender is told that a message is delayed. It is still tried then.
        warn_after: Duration = 4 * HOUR, MINUTE..=MAX_EXPIRE;

        /// The time after which a message that could not be delivered is returned to its sender (RFC 5321 §4.5.4.1: at least
        /// 4 to 5 days).
        expire: Duration = 5 * DAY, MINUTE..=MAX_EXPIRE;
    }
}

choices! {
    /// What a route does with mail.
    pub enum RouteKind {
        /// Mail is sent to the mail servers of the recipient's domain.
        Mx = "mx",
        /// Mail is sent to another mail server, which passes it on.
        SmartHost = "smarthost",
        /// Mail is sent to a server that delivers it (LMTP, RFC 2033).
        Lmtp = "lmtp",
        /// Mail is written into directories that other software reads.
        Maildir = "maildir",
        /// Mail is refused.
        Reject = "reject",
        /// Mail is accepted and then deleted, to measure how fast mail is received.
        Discard = "discard",
    }
}

section! {
    /// Where mail goes that has no mailbox on this server. The first of these routes is used that exists:
    /// [routes."example.org"] for mail to this domain, [routes."from:example.org"] for mail from this domain,
    /// [routes."tenant:acme"] for mail of this tenant, [routes."mx:*.provider.example"] for mail to domains with such an
    /// MX record, [routes."*"] for the rest.
    pub struct RouteConfig: Shared {
        /// "smarthost" (send to another mail server, which passes it on), "mx" (send to the mail servers of the domain, as
        /// without a route), "lmtp" (send to a server that delivers it), "maildir" (write it into directories), "reject", or
        /// "discard" (accept from everybody and delete, for measurements).
        kind: RouteKind = RouteKind::SmartHost;

        /// Whether mail to the domain is accepted from everybody, as by a gateway or a backup MX. Otherwise only users who have
        /// logged in can send it. For a local domain, this is about the addresses that it does not have.
        relay: bool = false;

        /// The name or IP address of the smart host or LMTP server.
        host: Option<Host> = None;

        /// The port: 587, or 465 where TLS begins at once. LMTP servers often have 24.
        port: u16 = 587, 1..=65_535;

        /// The Unix socket of the LMTP server, or the Maildir, such as "/srv/mail/{domain}/{user}": the parts of the recipient's
        /// address in lower case. The Maildir is created if its parent directory exists.
        path: Option<PathBuf> = None;

        /// What is required of TLS: "none", "optional", "encrypted" or "verified" (with a valid certificate). If it is not set,
        /// smart hosts need "verified" and LMTP servers "optional"; for "mx" it is outbound.tls. With less than "verified", DANE and
        /// MTA-STS of the domain are ignored.
        tls: Option<TlsRequired> = None;

        /// Whether TLS begins at once on another port than 465, without STARTTLS.
        implicit_tls: bool = false;

        /// A PEM file with the authorities of the server's certificate, or with that certificate itself, instead of those that
        /// browsers trust.
        ca_file: Option<PathBuf> = None;

        /// The user name for the server. If it is not set, there is no log-in.
        user: Option<String> = None;

        /// Where the password is (see the section secrets). Never the password itself.
        password: Option<SecretReference> = None;

        /// The only way in which the password is used: "scram-sha-256", "plain", "login" or "cram-md5". If it is not set, those
        /// that the server offers are tried in this order.
        mechanism: Option<LoginMechanism> = None;

        /// Log in with OAuth 2.0 (XOAUTH2) instead of a password: the address that issues access tokens, such as
        /// `https://oauth2.googleapis.com/token`.
        token_url: Option<HttpsUrl> = None;

        /// The id of the application at token_url.
        client_id: Option<String> = None;

        /// Where the secret of the application is, if it has one.
        client_secret: Option<SecretReference> = None;

        /// Where the refresh token is. Later ones are kept in the store, encrypted with it. Without it, the application logs
        /// in as itself (client credentials).
        refresh_token: Option<SecretReference> = None;

        /// The scope of the tokens, if the server wants one: `https://outlook.office365.com/.default` for Exchange Online.
        scope: Option<String> = None;

        /// Whether the smart host gets both DKIM signatures of a message, RSA and Ed25519. Otherwise it gets only that of RSA:
        /// Amazon SES refuses a message with two.
        both_signatures: bool = false;

        /// Whether forwarded mail gets the forwarding address in From even if its author's signature would stay valid. Set it for
        /// a smart host that takes only verified authors, such as Amazon SES. The author goes into Reply-To.
        rewrite_from: bool = false;

        /// What domain publish adds to SPF records for the smart host, such as "include:spf.example.net". The provider of the smart
        /// host documents this value.
        spf: Option<String> = None;

        /// What the sender is told when mail is refused.
        text: Option<String> = None;

        /// Names and addresses from which this mail is sent, instead of outbound.sources.
        sources: Vec<MailSource> = Vec::new() => Node;
    }
}

impl RouteConfig {
    /// Whether TLS begins without STARTTLS. RFC 8314 §3.3
    pub const fn has_implicit_tls(&self) -> bool {
        self.implicit_tls || self.port == 465
    }

    /// What the sender of refused mail is told.
    pub fn refusal(&self) -> &str {
        self.text.as_deref().unwrap_or("This server sends no mail there")
    }
}

/// Describes where the route sends mail.
impl fmt::Display for RouteConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let host = self.host.as_ref().map(Host::as_str).unwrap_or_default();
        let path = self.path.as_ref().map(|path| path.display());
        match (self.kind, path) {
            (RouteKind::Mx, _) => f.write_str("mail servers of the domain"),
            (RouteKind::SmartHost, _) => write!(f, "smart host {host}, port {}", self.port),
            (RouteKind::Lmtp, Some(path)) => write!(f, "LMTP server at {path}"),
            (RouteKind::Lmtp, None) => write!(f, "LMTP server {host}, port {}", self.port),
            (RouteKind::Maildir, path) => {
                f.write_str("Maildir")?;
                path.map_or(Ok(()), |path| write!(f, " {path}"))
            }
            (RouteKind::Reject, _) => f.write_str("refused"),
            (RouteKind::Discard, _) => f.write_str("discarded"),
        }
    }
}

/// A SASL mechanism for the password of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct LoginMechanism(&'static str);

text_setting!(LoginMechanism: "a mechanism (scram-sha-256, plain, login or cram-md5)", "\"plain\"", Self::new);

impl LoginMechanism {
    /// Parses the name of a mechanism. Upper case is accepted too, as servers and their manuals write it.
    fn new(text: &str) -> Option<Self> {
        let mut known = ["scram-sha-256", "plain", "login", "cram-md5"].into_iter();
        known.find(|name| name.eq_ignore_ascii_case(text)).map(Self)
    }

    /// The name of the mechanism in lower case.
    pub const fn as_str(self) -> &'static str {
        self.0
    }
}

impl fmt::Display for LoginMechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

/// A name of this server in EHLO, and the addresses of this machine that have it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct MailSource {
    /// The host name that is sent in EHLO.
    pub name: DomainName,
    /// The source IP addresses, at most one of each IP version. Without any, the system chooses.
    pub addresses: Vec<IpAddr>,
}

text_setting!(MailSource: "a host name and addresses", "\"mail.example.org 192.0.2.1 2001:db8::1\"", Self::new);

impl MailSource {
    /// Reads a name and addresses with spaces between them.
    pub(crate) fn new(text: &str) -> Option<Self> {
        let mut words = text.split_ascii_whitespace();
        let name = words.next().filter(|name| name.parse::<IpAddr>().is_err())?;
        let addresses: Vec<IpAddr> = words.map(|word| word.parse().ok()).collect::<Option<_>>()?;
        let is_valid = match addresses.as_slice() {
            [] | [_] => true,
            [one, other] => one.is_ipv4() != other.is_ipv4(),
            _ => false,
        };
        let name = DomainName::parse_utf8(name).ok().filter(|_| is_valid)?;
        Some(Self { name, addresses })
    }
}

impl fmt::Display for MailSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.name)?;
        self.addresses
            .iter()
            .try_for_each(|address| write!(f, " {address}"))
    }
}

/// The mail that a route is for: `example.org`, `from:example.org`, `from:alice@example.org`, `tenant:acme`, `mx:*.example.net` or `*`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RouteName(String);

impl RouteName {
    /// The name of the default route, `*`, for mail that matches no other route.
    pub fn others() -> Self {
        Self("*".to_owned())
    }

    /// The domain of the recipients, if the route is for one.
    pub fn domain(&self) -> Option<DomainName> {
        DomainName::parse(self.0.as_bytes()).ok()
    }
}

impl AsRef<str> for RouteName {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

impl Borrow<str> for RouteName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl Name for RouteName {
    fn read(name: &str) -> Result<Self, &'static str> {
        let (kind, value) = name.split_once(':').unwrap_or(("", name));
        let name = match (kind, value) {
            ("", "*") => Some(value.to_owned()),
            ("mx", _) => {
                let host = value.trim_end_matches('.');
                let (wildcard, host) = host
                    .strip_prefix("*.")
                    .map_or(("", host), |parent| ("*.", parent));
                DomainName::parse_utf8(host)
                    .ok()
                    .map(|host| format!("mx:{wildcard}{host}"))
            }
            ("tenant", "") => None,
            ("tenant", _) => Some(name.to_owned()),
            ("", _) => DomainName::parse_utf8(value)
                .ok()
                .map(|domain| domain.to_string()),
            ("from", _) if value.contains('@') => message::EmailAddress::parse_utf8(value)
                .ok()
                .map(|address| format!("from:{}", address.lookup_key())),
            ("from", _) => DomainName::parse_utf8(value)
                .ok()
                .map(|domain| format!("from:{domain}")),
            _ => None,
        };
        name.map(Self).ok_or(
            "\"example.org\", \"from:example.org\", \"from:alice@example.org\", \"tenant:acme\", \"mx:*.example.net\" or \"*\"",
        )
    }
}
