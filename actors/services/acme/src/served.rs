//! Judges the certificates that listeners present for the server's own host names, as a client would.

use std::net::IpAddr;

use config::{Config, Protocol, TlsMode};
use connection::{
    listener::table::ListenerTable,
    tls::{Certificate, ChainFault, IssuedCertificates, Validity, find_chain_fault},
};
use message::time::Timestamp;
use operation_schema::Problem;
use runtime::admin::AdminContext;

use crate::renewal::MAX_WARNING;

/// A certificate that the server presents for one of its host names, and that TLS clients reject or will soon reject.
#[doc(hidden)]
pub struct ServedCertificate {
    /// The host name that clients expect in the certificate.
    pub name: String,
    /// Whether clients send the host name in SNI. False for the default certificate, which clients without SNI get.
    pub is_asked_for: bool,
    /// What is wrong with the certificate.
    pub fault: ServedFault,
}

/// What is wrong with a certificate.
#[doc(hidden)]
#[derive(Debug, PartialEq, Eq)]
pub enum ServedFault {
    /// An authority has issued the certificate, but only for other names.
    OtherName,
    /// The certificate has expired, or is not valid yet.
    Outdated,
    /// A CA certificate of the chain expires soon, and before the server certificate. The text is the subject of that CA.
    ExpiringIssuer(String),
    /// TLS clients already reject the certificate chain, for this reason.
    Chain(ChainFault),
}

/// The faulty certificates among those that clients get for `server.hostname`, for the host of `web.url`, and without asking for a name.
///
/// # Errors
/// Fails when the server is not running.
#[doc(hidden)]
pub async fn faulty_served_certificates(context: &AdminContext) -> Result<Vec<ServedCertificate>, Problem> {
    let (listeners, config) = (context.service::<ListenerTable>()?, context.config());
    let Some(certificates) = listeners.certificates() else {
        return Ok(Vec::new());
    };

    let hostname = config.server.hostname.to_string();
    let mut clients = vec![(hostname.clone(), true)];
    clients.extend(
        web_host(&config)
            .filter(|host| *host != hostname)
            .map(|host| (host, true)),
    );
    clients.push((hostname, false));

    let (issued, now) = (listeners.issued().clone(), context.clock.timestamp());
    let judge = move |(name, is_asked_for): (String, bool)| {
        let asked = if is_asked_for {
            &name
        } else {
            IssuedCertificates::DEFAULT
        };
        let fault = find_fault(&certificates.served_for(asked, &issued)?, &name, now)?;
        Some(ServedCertificate {
            name,
            is_asked_for,
            fault,
        })
    };
    Ok(supervision::blocking(move || clients.into_iter().filter_map(judge).collect()).await)
}

/// The host name of `web.url`, if this server terminates TLS for it. `None` behind a reverse proxy, and for an IP address.
fn web_host(config: &Config) -> Option<String> {
    let mut listeners = config.listeners.values();
    let serves_https = listeners.any(|it| it.protocol == Protocol::Web && it.tls != TlsMode::None);
    let host = config.web.url.as_ref()?.host.to_ascii_lowercase();
    (serves_https && config.web.proxies.is_empty() && host.parse::<IpAddr>().is_err()).then_some(host)
}

/// Why a TLS client that connects to the host `name` rejects the certificate. Blocks the thread while it reads the system's CA store.
fn find_fault(certificate: &Certificate, name: &str, now: Timestamp) -> Option<ServedFault> {
    if certificate.is_self_signed() {
        return Some(ServedFault::Chain(ChainFault::SelfSigned));
    }
    if !certificate.covers(name) {
        return Some(ServedFault::OtherName);
    }
    if certificate.validity(now) != Validity::Valid {
        return Some(ServedFault::Outdated);
    }

    // Try the built-in root CAs first: they verify most certificates, and reading the system's CA store is slow.
    let (soon, public) = (now + MAX_WARNING, net::public_roots());
    if [now, soon]
        .into_iter()
        .all(|at| find_chain_fault(certificate, &public, at).is_none())
    {
        return None;
    }

    let roots = net::public_and_system_roots();
    match (
        find_chain_fault(certificate, &roots, now),
        find_chain_fault(certificate, &roots, soon),
    ) {
        (None | Some(ChainFault::UnknownIssuer(_)), Some(ChainFault::OutdatedIssuer(issuer))) => {
            Some(ServedFault::ExpiringIssuer(issuer))
        }
        (fault, _) => fault.map(ServedFault::Chain),
    }
}
