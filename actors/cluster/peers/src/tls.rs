//! TLS 1.3 between nodes. Sessions are not resumed, so every connection shows a certificate that is valid now.

use std::{
    io,
    sync::{Arc, LazyLock},
    time::Duration,
};

use net::{CertificateRule, RuleVerifier};
use runtime::clock::Clock;
use rustls::{
    CertificateError, ClientConfig, Error, RootCertStore, ServerConfig,
    client::{WebPkiServerVerifier, danger::ServerCertVerifier as _},
    crypto::{self, CryptoProvider},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject as _},
    server::WebPkiClientVerifier,
    time_provider::TimeProvider,
    version::TLS13,
};

use crate::{
    certificates::{NodeIdentity, der},
    stream::Purpose,
};

static PROVIDER: LazyLock<Arc<CryptoProvider>> =
    LazyLock::new(|| Arc::new(crypto::aws_lc_rs::default_provider()));

/// Both sides of TLS for one identity.
pub(crate) struct NodeTls {
    /// The server's TLS configuration. It also accepts clients without a certificate, which may only ask to join.
    pub(crate) server: Arc<ServerConfig>,
    pub(crate) client: ClientConfig,
}

impl NodeTls {
    pub(crate) fn new(identity: &NodeIdentity, clock: Clock) -> io::Result<Self> {
        let authority = der(&identity.authority)?;
        let roots = roots(&authority).map_err(io::Error::other)?;
        let chain = vec![der(&identity.certificate)?, authority];
        let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes()).map_err(io::Error::other)?;
        let clients = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&PROVIDER));
        let clients = clients
            .allow_unauthenticated()
            .build()
            .map_err(io::Error::other)?;
        let build = || -> Result<Self, Error> {
            let mut server =
                ServerConfig::builder_with_details(Arc::clone(&PROVIDER), Arc::new(NodeTime(clock)))
                    .with_protocol_versions(&[&TLS13])?
                    .with_client_cert_verifier(clients)
                    .with_single_cert(chain.clone(), key.clone_key())?;
            server.alpn_protocols = Purpose::ALL.map(|purpose| purpose.alpn().to_vec()).into();
            server.send_tls13_tickets = 0;
            let client = ClientConfig::builder_with_details(Arc::clone(&PROVIDER), Arc::new(NodeTime(clock)))
                .with_protocol_versions(&[&TLS13])?
                .with_root_certificates(roots)
                .with_client_auth_cert(chain, key)?;
            let server = Arc::new(server);
            Ok(Self { server, client })
        };
        build().map_err(io::Error::other)
    }
}

/// A client without a certificate, which knows only the fingerprint of the authority.
pub(crate) fn joining_client(fingerprint: [u8; 32]) -> io::Result<ClientConfig> {
    Ok(ClientConfig::builder_with_provider(Arc::clone(&PROVIDER))
        .with_protocol_versions(&[&TLS13])
        .map_err(io::Error::other)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(RuleVerifier::new(PinnedAuthority(fingerprint))))
        .with_no_client_auth())
}

fn roots(authority: &CertificateDer<'_>) -> Result<Arc<RootCertStore>, Error> {
    let mut roots = RootCertStore::empty();
    roots.add(authority.clone())?;
    Ok(Arc::new(roots))
}

#[derive(Debug)]
struct NodeTime(Clock);

impl TimeProvider for NodeTime {
    fn current_time(&self) -> Option<UnixTime> {
        let seconds = self.0.timestamp().as_secs();
        Some(UnixTime::since_unix_epoch(Duration::from_secs(seconds)))
    }
}

/// Finds the authority in the server's chain by its fingerprint, and verifies the server's certificate with it.
#[derive(Debug)]
struct PinnedAuthority([u8; 32]);

impl CertificateRule for PinnedAuthority {
    fn check(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let authority = chain.iter().find(|it| blake3::hash(it) == self.0);
        let roots = roots(authority.ok_or(CertificateError::UnknownIssuer)?)?;
        WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&PROVIDER))
            .build()
            .map_err(|why| Error::General(why.to_string()))?
            .verify_server_cert(certificate, &[], name, &[], now)?;
        Ok(())
    }
}
