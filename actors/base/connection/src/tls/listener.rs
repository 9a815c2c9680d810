//! The TLS configuration of a listener.
//!
//! The certificate is chosen before the handshake, and each has a rustls configuration of its own. If rustls chose,
//! channel binding would not know which one was used, and a session ticket would be valid for all of them.

use std::{collections::HashMap, io, sync::Arc, time::Duration};

use config::{Protocol, TlsVersion};
use parking_lot::Mutex;
use rustls::{
    RootCertStore, ServerConfig, SupportedProtocolVersion,
    server::{ClientHello, NoServerSessionStorage, WebPkiClientVerifier},
    sign::SingleCertAndKey,
    version::{TLS12, TLS13},
};
use tokio::net::TcpStream;
use tokio_rustls::{StartHandshake, server::TlsStream};

use super::{
    Certificate, IssuedCertificates, TicketKeys, TlsError,
    certificate::wildcard_for,
    lazy::LazyCertificate,
    mismatch::{Mismatch, explain},
    offer, provider,
};

/// All certificates of the server, found by host name.
#[derive(Clone, Debug)]
pub struct Certificates {
    all: Vec<Certificate>,
    by_name: HashMap<Box<str>, Vec<usize>>,
    /// Indexes of the certificates for unknown host names: the first certificate, and those that share a name with it but may have
    /// another type of key.
    fallback: Vec<usize>,
    /// An RSA certificate that is generated on demand, for clients that would get the first certificate, but can use only RSA.
    lazy_rsa: Option<LazyCertificate>,
}

/// Whether both have the same certificates in the same order.
impl PartialEq for Certificates {
    fn eq(&self, other: &Self) -> bool {
        self.all == other.all
    }
}

impl Certificates {
    /// The first certificate is also used for unknown names. If several are valid for a name, the first one that the
    /// client supports is used.
    #[must_use]
    pub fn new(first: Certificate, others: impl IntoIterator<Item = Certificate>) -> Self {
        let mut by_name: HashMap<Box<str>, Vec<usize>> = HashMap::new();
        let mut fallback = Vec::new();
        let all: Vec<Certificate> = std::iter::once(first.clone()).chain(others).collect();
        for (index, certificate) in all.iter().enumerate() {
            for name in certificate.names() {
                by_name.entry(name.clone()).or_default().push(index);
            }
            if index == 0 || first.names().iter().any(|name| certificate.covers(name)) {
                fallback.push(index);
            }
        }
        Self {
            all,
            by_name,
            fallback,
            lazy_rsa: None,
        }
    }

    /// Makes the first certificate the last choice for each host name that another certificate covers too. The server uses this when its
    /// first certificate is self-signed.
    #[doc(hidden)]
    #[must_use]
    pub fn with_first_as_last_resort(mut self) -> Self {
        self.by_name.retain(|name, indexes| {
            if self.all.iter().skip(1).any(|other| other.covers(name)) {
                indexes.retain(|index| *index != 0);
            }
            !indexes.is_empty()
        });
        self.fallback.rotate_left(1);
        self
    }

    /// Adds an RSA certificate beside the first one. `make` is called when the first client needs the certificate. `read` finds
    /// a certificate that `make` has stored earlier. Both functions may block.
    #[must_use]
    pub fn with_rsa_on_demand(
        self,
        read: impl Fn() -> Option<Certificate> + Send + Sync + 'static,
        make: impl Fn() -> Option<Certificate> + Send + Sync + 'static,
    ) -> Self {
        Self {
            lazy_rsa: Some(LazyCertificate::new(read, make)),
            ..self
        }
    }

    /// The RSA certificate that is made on demand, if a client has ever needed it.
    pub async fn existing_rsa_on_demand(&self) -> Option<Certificate> {
        self.lazy_rsa.as_ref()?.existing().await
    }

    /// All certificates. The first is the default for unknown host names.
    #[must_use]
    pub fn all(&self) -> &[Certificate] {
        &self.all
    }

    /// The certificate that the server presents to a client that sends `name` in SNI, and supports every key type. `name` is empty for
    /// a client without SNI. `issued` has the certificates from ACME.
    #[doc(hidden)]
    #[must_use]
    pub fn served_for(&self, name: &str, issued: &IssuedCertificates) -> Option<Certificate> {
        match self.issued_for(name, issued) {
            Some((_, certificate)) => Some(certificate),
            None => self.all.get(*self.for_name(name).first()?).cloned(),
        }
    }

    /// The ACME certificate to present for a host name, with its key in `issued`. `None` means that a certificate from a file is used.
    ///
    /// The order of preference is: the ACME certificate of that name, a certificate file that covers the name, and the default ACME
    /// certificate.
    fn issued_for<'a>(&self, name: &'a str, issued: &IssuedCertificates) -> Option<(&'a str, Certificate)> {
        if let Some(certificate) = issued.get(name) {
            return Some((name, certificate));
        }
        if self.valid_for(name).is_some() {
            return None;
        }
        let default = IssuedCertificates::DEFAULT;
        Some((default, issued.get(default)?))
    }

    /// The certificates for a host name, best first. An exact name is preferred to a wildcard. An unknown name is no
    /// reason to end the handshake: mail servers that do not verify certificates ask for any name (RFC 6066 §3, RFC
    /// 7672 §8.1).
    fn for_name(&self, name: &str) -> &[usize] {
        self.valid_for(name).unwrap_or(&self.fallback)
    }

    fn valid_for(&self, name: &str) -> Option<&Vec<usize>> {
        let exact = self.by_name.get(name);
        exact.or_else(|| self.with_wildcard_for(name))
    }

    fn with_wildcard_for(&self, name: &str) -> Option<&Vec<usize>> {
        self.by_name.get(wildcard_for(name)?.as_str())
    }

    /// The index of the best certificate for a host name that the client supports, or else of the best one.
    fn choose(&self, name: &str, hello: &ClientHello<'_>) -> Option<usize> {
        let is_supported = |index: &&usize| self.all.get(**index).is_some_and(|it| it.is_supported_by(hello));
        let candidates = self.for_name(name);
        let supported = candidates.iter().find(is_supported);
        let supported = supported.or_else(|| self.with_wildcard_for(name)?.iter().find(is_supported));
        supported.or(candidates.first()).copied()
    }
}

/// The TLS settings of a listener.
#[derive(Clone, Debug)]
pub struct TlsSettings {
    /// The lowest allowed version.
    pub min_version: TlsVersion,
    /// Protocol names for ALPN. A client that offers only others is refused: it expects another protocol (RFC 7301
    /// §3.2), or is the victim of a cross-protocol attack. Clients need not use ALPN.
    pub protocols: &'static [&'static str],
    /// The authorities of client certificates. Clients need not have one.
    pub client_roots: Option<Arc<RootCertStore>>,
    /// The longest time for a handshake.
    pub handshake_limit: Duration,
}

impl PartialEq for TlsSettings {
    fn eq(&self, other: &Self) -> bool {
        let roots = |settings: &Self| settings.client_roots.as_ref().map(|roots| roots.roots.clone());
        self.min_version == other.min_version
            && self.protocols == other.protocols
            && self.handshake_limit == other.handshake_limit
            && roots(self) == roots(other)
    }
}

/// The TLS configuration of a listener.
#[derive(Debug)]
pub struct ListenerTls {
    certificates: Certificates,
    listener: String,
    tickets: TicketKeys,
    /// One rustls configuration for each certificate.
    configs: Vec<Arc<ServerConfig>>,
    settings: TlsSettings,
    issued: IssuedCertificates,
    /// Whether the clients are other mail servers, which may compare the certificate with TLSA records.
    serves_senders: bool,
    /// The rustls configurations of certificates that are issued or generated after the start. Each is made at its first handshake.
    later_configs: Mutex<HashMap<Slot, ConfiguredCertificate>>,
}

type ConfiguredCertificate = (Certificate, Arc<ServerConfig>);

/// The cache key for the rustls configuration of a certificate that is added after the start. A renewed certificate has the same cache
/// key as the old one.
#[derive(Debug, PartialEq, Eq, Hash)]
enum Slot {
    Issued(String),
    IssuedRsa(String),
    LazyRsa,
}

impl ListenerTls {
    /// Combines certificates and settings for the listener of this name.
    ///
    /// # Errors
    /// [`TlsError::Unusable`] if the client authorities cannot be used.
    pub fn new(
        listener: &str,
        certificates: Certificates,
        settings: TlsSettings,
        tickets: TicketKeys,
    ) -> Result<Self, TlsError> {
        let configs = certificates
            .all
            .iter()
            .map(|one| server_config(one, &settings, listener, &tickets));
        Ok(Self {
            configs: configs.collect::<Result<_, _>>()?,
            certificates,
            listener: listener.to_owned(),
            tickets,
            settings,
            issued: IssuedCertificates::default(),
            serves_senders: false,
            later_configs: Mutex::default(),
        })
    }

    /// Adds the issued certificates, which can be replaced while the listener is in use.
    pub(crate) fn with(self, issued: IssuedCertificates, protocol: Protocol) -> Self {
        Self {
            issued,
            serves_senders: protocol == Protocol::Smtp,
            ..self
        }
    }

    /// The longest time for a handshake.
    pub const fn handshake_limit(&self) -> Duration {
        self.settings.handshake_limit
    }

    /// Completes a handshake with the certificate that suits the client, and returns that certificate, too.
    ///
    /// # Errors
    /// When the handshake fails. [`log_failed_handshake`](super::log_failed_handshake) finds the cause in the error.
    pub async fn accept(
        &self,
        start: StartHandshake<TcpStream>,
    ) -> io::Result<(TlsStream<TcpStream>, Certificate)> {
        let hello = start.client_hello();
        let Some((mut certificate, mut config)) = self.choose(&hello) else {
            return Err(io::Error::other("there is no certificate"));
        };

        let mut foreseen = Mismatch::foresee(&hello, &certificate);
        if foreseen == Some(Mismatch::NeedsRsa) {
            if self.withholds_rsa(&hello) {
                foreseen = Some(Mismatch::RsaLacksTlsaRecord);
            } else if let Some(rsa) = self.lazy_rsa_beside(&certificate).await {
                (certificate, config) = rsa;
                foreseen = None;
            }
        }

        match start.into_stream(config).await {
            Ok(stream) => Ok((stream, certificate)),
            Err(error) => Err(explain(error, foreseen, self.settings.min_version)),
        }
    }

    /// Chooses the certificate for a client by host name, then by the types of keys that it supports.
    pub fn choose(&self, hello: &ClientHello<'_>) -> Option<(Certificate, Arc<ServerConfig>)> {
        let name = hello.server_name().unwrap_or_default().to_ascii_lowercase();
        if let Some((issued_name, certificate)) = self.certificates.issued_for(&name, &self.issued) {
            // The client's preferences are ignored: a client that can use the usual certificate always gets it, so the key that it
            // sees never changes.
            if !certificate.is_supported_by(hello)
                && offer::accepts_rsa(hello)
                && let Some(rsa) = self.issued_rsa_for(issued_name)
            {
                return Some(rsa);
            }
            return self.configure(Slot::Issued(issued_name.to_owned()), certificate);
        }

        let index = self.certificates.choose(&name, hello)?;
        Some((
            self.certificates.all.get(index)?.clone(),
            Arc::clone(self.configs.get(index)?),
        ))
    }

    fn issued_rsa_for(&self, name: &str) -> Option<ConfiguredCertificate> {
        if self.serves_senders && !self.issued.rsa_passes_dane(name) {
            return None;
        }

        // Not every host name has an RSA certificate. Fall back to that of the server's own name, which suits the many devices that
        // do not check names.
        [name, IssuedCertificates::DEFAULT].into_iter().find_map(|name| {
            let certificate = self.issued.get_rsa(name)?;
            self.configure(Slot::IssuedRsa(name.to_owned()), certificate)
        })
    }

    /// Whether there is an RSA certificate for the client, which the client does not get because of DANE.
    fn withholds_rsa(&self, hello: &ClientHello<'_>) -> bool {
        let name = hello.server_name().unwrap_or_default().to_ascii_lowercase();
        let issued = self.certificates.issued_for(&name, &self.issued);
        self.serves_senders && issued.is_some_and(|(name, _)| self.issued.get_rsa(name).is_some())
    }

    /// The self-signed RSA certificate that is generated on demand, for a client that cannot use `chosen`. `None` unless `chosen` is one of
    /// the default certificates, which clients get for unknown host names.
    ///
    /// TLSA records are not consulted: the client cannot use the chosen certificate, so its handshake would fail without this one.
    async fn lazy_rsa_beside(&self, chosen: &Certificate) -> Option<ConfiguredCertificate> {
        let Certificates { all, fallback, .. } = &self.certificates;
        if !fallback.iter().any(|index| all.get(*index) == Some(chosen)) {
            return None;
        }
        let certificate = self.certificates.lazy_rsa.as_ref()?.get().await?;
        self.configure(Slot::LazyRsa, certificate)
    }

    fn configure(&self, slot: Slot, certificate: Certificate) -> Option<ConfiguredCertificate> {
        let mut configs = self.later_configs.lock();
        if let Some(known) = configs.get(&slot).filter(|(known, _)| *known == certificate) {
            return Some(known.clone());
        }

        let config = server_config(&certificate, &self.settings, &self.listener, &self.tickets).ok()?;
        configs.insert(slot, (certificate.clone(), Arc::clone(&config)));
        Some((certificate, config))
    }
}

fn server_config(
    certificate: &Certificate,
    settings: &TlsSettings,
    listener: &str,
    tickets: &TicketKeys,
) -> Result<Arc<ServerConfig>, TlsError> {
    let versions: &[&SupportedProtocolVersion] = match settings.min_version {
        TlsVersion::Tls12 => &[&TLS13, &TLS12],
        TlsVersion::Tls13 => &[&TLS13],
    };
    let builder = ServerConfig::builder_with_provider(provider()).with_protocol_versions(versions)?;
    let builder = match &settings.client_roots {
        None => builder.with_no_client_auth(),
        Some(roots) => {
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(roots), provider())
                .allow_unauthenticated()
                .build()
                .map_err(|why| rustls::Error::General(why.to_string()))?;
            builder.with_client_cert_verifier(verifier)
        }
    };
    let resolver = SingleCertAndKey::from(Arc::clone(certificate.certified_key()));
    let mut config = builder.with_cert_resolver(Arc::new(resolver));
    let protocols = settings.protocols.iter();
    config.alpn_protocols = protocols.map(|name| name.as_bytes().to_vec()).collect();
    // Prefer the server's order of cipher suites. It begins with AES, which server CPUs accelerate.
    config.ignore_client_order = true;
    // Sessions are stored in tickets by the clients, so the server needs no memory for them.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    if settings.client_roots.is_none() {
        config.ticketer = tickets.ticketer(listener, certificate.der());
        // One ticket is enough, because mail clients open one connection at a time.
        config.send_tls13_tickets = 1;
    } else {
        // A resumed session would accept the client's certificate after it has expired.
        config.send_tls13_tickets = 0;
    }
    Ok(Arc::new(config))
}

#[cfg(test)]
mod tests;
