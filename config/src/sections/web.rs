//! The sections `web` and `acme`.

use std::{path::PathBuf, time::Duration};

use message::DomainName;

use crate::{
    section::section,
    setting::choices,
    values::{
        duration::{DAY, HOUR, MINUTE, SECOND},
        network::{Network, loopback},
        secret::SecretReference,
        url::HttpsUrl,
    },
};

choices! {
    /// What other mail servers do when they cannot verify this one (RFC 8461 §5).
    pub enum MtaStsMode {
        /// Other servers forget the policy.
        None = "none",
        /// Other servers deliver anyway, and report the failure.
        Testing = "testing",
        /// Other servers do not deliver.
        Enforce = "enforce",
    }
}

section! {
    /// Listeners with protocol = "web": the console, the API, MTA-STS policies and the setup of mail programs.
    pub struct WebConfig: Shared {
        /// The address at which browsers reach this server, if it is not that of the listener: behind a reverse proxy, for
        /// example.
        url: Option<HttpsUrl> = None;

        /// Networks from which the console can be used; `["0.0.0.0/0", "::/0"]` opens it to all. The API is open to all.
        console: Vec<Network> = loopback();

        /// Networks of reverse proxies. They must add the address of their client to client_header, and set
        /// X-Forwarded-Proto.
        proxies: Vec<Network> = Vec::new();

        /// The header field in which reverse proxies name their client, such as "Forwarded", "X-Real-IP" or "CF-Connecting-IP". They
        /// must write it in every request, or clients can choose their address.
        client_header: String = "X-Forwarded-For".to_owned();

        /// The longest wait for a client: for the header of its next request, and for each 16 KiB that it sends or reads.
        timeout: Duration = MINUTE, SECOND..=HOUR;

        /// Whether JMAP is offered. The webmail needs it.
        jmap: bool = true;

        /// Whether AI assistants can connect at /mcp, with a token that a user has made for one. A tenant can turn it off with
        /// "angarium self-service set --assistants off".
        mcp: bool = false;

        /// Whether this server fetches the remote images of mail for the webmail. With false, browsers load them directly.
        image_proxy: bool = true;

        /// The file with root certificates (PEM) whose S/MIME signatures the webmail trusts, besides those of the system.
        smime_ca_file: Option<PathBuf> = None => Node;

        /// REST and JMAP requests a second with one token, session or password. Further ones get 429.
        token_rate: u32 = 10_000, 1..=1_000_000;

        /// REST and JMAP requests a second of one tenant.
        tenant_rate: u32 = 20_000, 1..=1_000_000;

        /// The mode of the MTA-STS policies of all domains: "testing" (other servers report failures of TLS), "enforce" (they
        /// do not deliver then) or "none". After a change of a policy, publish its new id: see "angarium domain dns".
        mta_sts: MtaStsMode = MtaStsMode::Testing;

        /// How long other servers remember an MTA-STS policy.
        mta_sts_max_age: Duration = 7 * DAY, DAY..=365 * DAY;

        /// Mail servers in MX records besides server.hostname, for MTA-STS policies.
        mta_sts_mx: Vec<DomainName> = Vec::new();

        /// For work on the pages: the directory from which their built files are read at each request (ui/dist).
        assets: Option<PathBuf> = None => Node;
    }
}

choices! {
    /// How control of a name is proven to the certificate authority.
    pub enum AcmeChallenge {
        /// By a certificate on port 443 (RFC 8737).
        TlsAlpn = "tls-alpn-01",
        /// By a page on port 80 (RFC 8555 §8.3).
        Http = "http-01",
        /// By a TXT record (RFC 8555 §8.4).
        Dns = "dns-01",
    }
}

fn lets_encrypt() -> HttpsUrl {
    HttpsUrl {
        host: "acme-v02.api.letsencrypt.org".to_owned(),
        port: 443,
        path: "/directory".to_owned(),
    }
}

fn subdomains() -> Vec<DomainName> {
    let labels = ["mail", "mta-sts", "autoconfig", "autodiscover", "openpgpkey"];
    labels.iter().filter_map(|label| label.parse().ok()).collect()
}

section! {
    /// Certificates by ACME, for all listeners and for names that no certificate file covers. See docs/start/dns.md.
    pub struct AcmeConfig: Shared {
        /// Whether certificates are ordered and renewed. With true you accept the terms of service of the authority.
        enabled: bool = false;

        /// The URL of the ACME directory of the certificate authority.
        directory: HttpsUrl = lets_encrypt();

        /// The file with further root certificates (PEM) for connections to the authority and to acme-dns.
        ca: Option<PathBuf> = None => Node;

        /// The email address that the authority is given when the account is created.
        contact: Option<String> = None;

        /// Further host names that get certificates, besides server.hostname and the host of web.url.
        names: Vec<DomainName> = Vec::new();

        /// Names below each domain. Each gets a certificate once it has an address of this server in DNS.
        subdomains: Vec<DomainName> = subdomains();

        /// The challenge: "tls-alpn-01" (port 443 must lead to a "web" listener with TLS), "http-01" (port 80 must lead to an
        /// "acme" or "web" listener, also through another web server) or "dns-01" (needs dns_command, dns_url or dns_providers).
        challenge: AcmeChallenge = AcmeChallenge::TlsAlpn;

        /// The program that changes TXT records. Its arguments are "present" or "cleanup", the name and the text.
        dns_command: Option<PathBuf> = None => Node;

        /// The address of /update of an acme-dns server, to which a CNAME record `_acme-challenge` of each name points.
        dns_url: Option<HttpsUrl> = None;

        /// The user name at acme-dns.
        dns_user: Option<String> = None;

        /// Where the password at acme-dns is.
        dns_password: Option<SecretReference> = None;

        /// The subdomain at acme-dns.
        dns_subdomain: Option<String> = None;

        /// How long a new TXT record needs to reach all name servers of its zone.
        dns_delay: Duration = MINUTE, Duration::ZERO..=HOUR;

        /// How long the TLSA record of a new key must be published before the key is used: at least twice its TTL.
        tlsa_delay: Duration = 2 * DAY, Duration::ZERO..=30 * DAY;
    }
}
