//! TLS with other mail servers. One verifier serves all policies: it checks a certificate in any case, notes the result,
//! and ends the handshake only if the policy requires a valid one.

mod known;
pub(crate) mod own_rule;
mod server_key;
pub(crate) mod service;
mod tlsa;

use std::{
    fmt, io,
    path::Path,
    sync::{Arc, OnceLock},
    time::Duration,
};

use config::TlsRequired;
use hickory_resolver::proto::rr::rdata::{
    TLSA,
    tlsa::{CertUsage, Matching, Selector},
};
use rustls::{
    AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, ProtocolVersion, RootCertStore,
    SignatureScheme,
    client::{
        Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{CryptoProvider, verify_tls13_signature_with_raw_key},
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject as _},
    server::ParsedCertificate,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::timeout,
};
use tokio_rustls::{TlsConnector, client::TlsStream};

use crate::{dns::DnsError, trust::TrustRoots};

/// How long a handshake may take.
const HANDSHAKE_TIME: Duration = Duration::from_secs(30);

/// Where a requirement comes from. RFC 8460 §4.2
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsPolicy {
    /// The domain has no policy.
    None,
    /// TLSA records of the host.
    Dane,
    /// The MTA-STS policy of the domain.
    MtaSts,
}

/// What TLS must prove for a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsRequirement {
    /// The name that is asked for (SNI), and that the certificate should have.
    pub name: ServerName<'static>,
    /// Another name that the certificate may have instead: with DANE, the domain of the recipient (RFC 7672 §3.2.2).
    pub other_name: Option<ServerName<'static>>,
    /// Where the requirement comes from.
    pub policy: TlsPolicy,
    /// What happens without TLS or with an invalid certificate. If TLS is optional and the handshake fails, the caller reconnects
    /// and sends in clear text.
    pub level: TlsRequired,
    /// What the certificate must match; if empty, a public authority must have issued it.
    pub tlsa: Vec<TLSA>,
    /// A failure that applies whatever certificate is presented: the MTA-STS policy, which is in testing mode, does not list the
    /// host.
    pub violation: Option<TlsFailure>,
    /// Whether DNSSEC or an MTA-STS policy proves that the domain uses this host, as REQUIRETLS demands (RFC 8689 §4.2.1).
    pub is_host_proven: bool,
}

impl fmt::Display for TlsRequirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.level {
            TlsRequired::None => "without TLS",
            TlsRequired::Optional => "TLS if possible",
            TlsRequired::Encrypted => "TLS with any certificate",
            TlsRequired::Verified if !self.tlsa.is_empty() => "TLS with the certificate of its TLSA records",
            TlsRequired::Verified => "TLS with a valid certificate",
        })?;
        match self.policy {
            TlsPolicy::None => Ok(()),
            TlsPolicy::Dane => f.write_str(" (DANE)"),
            TlsPolicy::MtaSts => f.write_str(" (MTA-STS)"),
        }
    }
}

impl TlsRequirement {
    /// Requires a valid certificate for this name. If `pinned` is given, requires exactly that certificate instead, whatever its
    /// names and dates.
    #[must_use]
    pub fn verified(name: ServerName<'static>, pinned: Option<CertificateDer<'_>>) -> Self {
        let pinned =
            pinned.map(|pinned| TLSA::new(CertUsage::DaneEe, Selector::Full, Matching::Raw, pinned.to_vec()));
        Self {
            tlsa: pinned.into_iter().collect(),
            ..Self::new(name, TlsPolicy::None, TlsRequired::Verified)
        }
    }

    /// Also accepts a certificate for the name that was issued by `authority`, if that is a CA certificate.
    #[must_use]
    pub fn or_issued_by(mut self, authority: &CertificateDer<'_>) -> Self {
        if known::is_authority(authority) {
            self.tlsa.push(TLSA::new(
                CertUsage::DaneTa,
                Selector::Full,
                Matching::Raw,
                authority.to_vec(),
            ));
        }
        self
    }

    /// Requires a certificate for this name from a public certificate authority.
    pub const fn new(name: ServerName<'static>, policy: TlsPolicy, level: TlsRequired) -> Self {
        Self {
            name,
            other_name: None,
            policy,
            level,
            tlsa: Vec::new(),
            violation: None,
            is_host_proven: false,
        }
    }
}

/// Why a connection is not secure: for reports to the domain (TLS-RPT) and for the administrator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlsFailure {
    /// The server does not offer STARTTLS. The SMTP client sets this failure, not the TLS code.
    #[error("the server does not offer STARTTLS")]
    NotOffered,
    /// No common version or cipher, a closed connection, a malformed certificate.
    #[error("the TLS handshake failed: {0}")]
    Handshake(Box<str>),
    /// The certificate is not valid for the host name.
    #[error("the certificate is for another host")]
    OtherHost,
    /// The certificate has expired, or is not valid yet.
    #[error("the certificate has expired or is not valid yet")]
    Expired,
    /// The certificate was not issued by a trusted authority.
    #[error("the certificate is not trusted: {0}")]
    Untrusted(Box<str>),
    /// The certificate matches none of the host's TLSA records (DANE).
    #[error("the certificate does not match the TLSA records of the host")]
    TlsaMismatch,
    /// A DNS lookup has failed, so it is unknown whether the host uses DANE.
    #[error("the TLSA records of the host are unavailable: {0}")]
    Dns(#[from] DnsError),
    /// The domain's MTA-STS policy does not list this host.
    #[error("the MTA-STS policy of the domain does not allow this host")]
    HostNotInPolicy,
    /// The MTA-STS policy is announced in DNS, but cannot be fetched.
    #[error("cannot fetch the MTA-STS policy of the domain: {0}")]
    PolicyUnavailable(Box<str>),
    /// The MTA-STS policy cannot be parsed.
    #[error("the MTA-STS policy of the domain is invalid: {0}")]
    PolicyMalformed(&'static str),
    /// The web server with the policy has no valid certificate.
    #[error("cannot fetch the MTA-STS policy of the domain securely: {0}")]
    PolicyUntrusted(Box<TlsFailure>),
}

impl TlsFailure {
    /// The result type in reports. RFC 8460 §4.3
    #[must_use]
    pub const fn result_type(&self) -> &'static str {
        match self {
            Self::NotOffered => "starttls-not-supported",
            Self::Handshake(_) | Self::HostNotInPolicy => "validation-failure",
            Self::OtherHost => "certificate-host-mismatch",
            Self::Expired => "certificate-expired",
            Self::Untrusted(_) | Self::TlsaMismatch => "certificate-not-trusted",
            Self::Dns(_) => "dnssec-invalid",
            Self::PolicyUnavailable(_) => "sts-policy-fetch-error",
            Self::PolicyMalformed(_) => "sts-policy-invalid",
            Self::PolicyUntrusted(_) => "sts-webpki-invalid",
        }
    }
}

impl From<rustls::Error> for TlsFailure {
    fn from(why: rustls::Error) -> Self {
        use CertificateError as C;
        match why {
            rustls::Error::InvalidCertificate(why) => match why {
                C::Expired | C::ExpiredContext { .. } | C::NotValidYet | C::NotValidYetContext { .. } => {
                    Self::Expired
                }
                C::NotValidForName | C::NotValidForNameContext { .. } => Self::OtherHost,
                C::UnknownIssuer | C::Other(_) => {
                    Self::Untrusted("it is self-signed, or its issuer is unknown".into())
                }
                why => Self::Untrusted(why.to_string().into()),
            },
            why => Self::Handshake(why.to_string().into()),
        }
    }
}

/// An encrypted connection.
#[derive(Debug)]
pub struct Secured<S> {
    /// The TLS stream, after the handshake.
    pub stream: TlsStream<S>,
    /// Whether the certificate is valid. It may be invalid if the requirement is less than [`TlsRequired::Verified`].
    pub verified: Result<(), TlsFailure>,
}

impl<S> Secured<S> {
    /// Keying material that binds a log-in to this connection; none before TLS 1.3. RFC 9266
    #[must_use]
    pub fn exporter(&self) -> Option<[u8; 32]> {
        let session = self.stream.get_ref().1;
        let is_safe = session.protocol_version() == Some(ProtocolVersion::TLSv1_3);
        let material = session.export_keying_material([0; 32], b"EXPORTER-Channel-Binding", Some(b""));
        material.ok().filter(|_| is_safe)
    }

    /// The version of TLS, and what proves that the certificate is valid.
    #[must_use]
    pub fn description(&self, requirement: &TlsRequirement) -> String {
        let version = self.stream.get_ref().1.protocol_version();
        let version = version.and_then(|version| version.as_str()).unwrap_or("TLS");
        let proof = match (&self.verified, requirement.tlsa.is_empty()) {
            (Ok(()), true) => "certificate of a trusted authority".to_owned(),
            (Ok(()), false) => "certificate proven by DANE".to_owned(),
            (Err(why), _) => format!("unverified: {why}"),
        };
        format!("{}, {proof}", version.replace('_', "."))
    }
}

/// Does TLS handshakes with other servers. Cheap to clone.
#[derive(Clone, Debug)]
pub struct TlsClient {
    roots: Arc<RootCertStore>,
    /// The certificates from a `ca_file`. A server may present one of them as its own certificate.
    known: Arc<[CertificateDer<'static>]>,
    provider: Arc<CryptoProvider>,
}

/// The authorities that browsers trust.
#[must_use]
pub fn public_roots() -> RootCertStore {
    TrustRoots::current().authorities.clone()
}

/// The authorities that browsers trust, and those of the system. Blocks.
#[must_use]
pub fn public_and_system_roots() -> RootCertStore {
    let mut roots = public_roots();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}

/// The authorities in the PEM file that a setting names. Blocks.
///
/// # Errors
/// Fails if the file cannot be read.
pub fn file_roots(setting: &str, path: &Path) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(read_certificates(setting, path)?);
    Ok(roots)
}

fn read_certificates(setting: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let pem = std::fs::read(path).map_err(|error| format!("{setting}: {error}"))?;
    let regular = config::text::regular_pem(&pem);
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&regular).collect();
    let found = found.map_err(|error| format!("{setting}: {error}"))?;

    if found.is_empty()
        && let Some(cause) = config::text::describe_not_pem(&pem)
    {
        return Err(format!("{setting}: {}: {cause}", path.display()));
    }
    Ok(found)
}

impl TlsClient {
    /// Trusts only the certificates in the PEM file that a setting names. Blocks.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or has no certificate.
    pub fn trusting_only(setting: &str, path: &Path) -> Result<Self, String> {
        Self::new(RootCertStore::empty()).trusting_also(setting, path)
    }

    /// Also trusts the certificates in the PEM file that a setting names. Blocks.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or has no certificate.
    pub fn trusting_also(mut self, setting: &str, path: &Path) -> Result<Self, String> {
        self.known = read_certificates(setting, path)?.into();
        let authorities = self.known.iter().filter(|it| known::is_authority(it));
        Arc::make_mut(&mut self.roots).add_parsable_certificates(authorities.cloned());
        if self.known.is_empty() {
            return Err(format!(
                "{setting}: {} has no certificate in PEM format",
                path.display()
            ));
        }
        Ok(self)
    }

    /// Makes a client that trusts these authorities for hosts without TLSA records.
    #[must_use]
    pub fn new(roots: RootCertStore) -> Self {
        // The key share of the first key exchange group goes into the ClientHello. A post-quantum share makes the ClientHello
        // longer than a packet, which old mail servers and firewalls drop. A server that prefers such a group can still ask for it.
        let mut provider = rustls::crypto::aws_lc_rs::default_provider();
        provider
            .kx_groups
            .sort_by_key(|group| group.name() == rustls::NamedGroup::X25519MLKEM768);

        Self {
            roots: Arc::new(roots),
            known: Arc::default(),
            provider: Arc::new(provider),
        }
    }

    /// Starts TLS on a connection.
    ///
    /// # Errors
    /// [`TlsFailure`] if the handshake failed or the requirement is not met. The connection is lost then.
    pub async fn handshake<S>(
        &self,
        stream: S,
        requirement: &TlsRequirement,
    ) -> Result<Secured<S>, TlsFailure>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let verifier = Arc::new(Verifier {
            client: self.clone(),
            requirement: requirement.clone(),
            result: OnceLock::new(),
        });
        let mut config = ClientConfig::builder_with_provider(self.provider.clone())
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone())
            .with_no_client_auth();
        // A resumed session would skip the verifier.
        config.resumption = Resumption::disabled();
        let connector = TlsConnector::from(Arc::new(config));
        let handshake = connector.connect(requirement.name.clone(), stream);
        let handshake = timeout(HANDSHAKE_TIME, handshake).await;
        let verified = verifier.result.get().cloned().unwrap_or(Ok(()));
        match handshake {
            Ok(Ok(stream)) => Ok(Secured { stream, verified }),
            Ok(Err(why)) => Err(match verified {
                // The verifier ended the handshake.
                Err(failure) if requirement.level == TlsRequired::Verified => failure,
                _ => TlsFailure::Handshake(explained(&why).into()),
            }),
            Err(_) => Err(TlsFailure::Handshake("the server does not answer".into())),
        }
    }
}

/// Formats a handshake error. If the server says that it shares no TLS parameters with this client, adds the usual cause.
fn explained(why: &io::Error) -> String {
    use AlertDescription::{HandshakeFailure, InsufficientSecurity, ProtocolVersion};
    match why.get_ref().and_then(|why| why.downcast_ref()) {
        Some(
            rustls::Error::AlertReceived(HandshakeFailure | InsufficientSecurity | ProtocolVersion)
            | rustls::Error::PeerIncompatible(_),
        ) => format!("{why} (the server may have only ciphers with CBC or without ECDHE, or TLS before 1.2)"),
        _ => why.to_string(),
    }
}

/// Verifies the certificate of one connection.
#[derive(Debug)]
struct Verifier {
    client: TlsClient,
    requirement: TlsRequirement,
    result: OnceLock<Result<(), TlsFailure>>,
}

impl Verifier {
    fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), TlsFailure> {
        if let Some(violation) = &self.requirement.violation {
            return Err(violation.clone());
        }
        let tlsa = &self.requirement.tlsa;
        if tlsa.is_empty() {
            // Known certificates are checked without a chain: OpenSSL marks a self-signed certificate as a CA, and rustls refuses a
            // CA as a server's certificate.
            if self.client.known.iter().any(|known| known == certificate) {
                return known::verify(certificate, &self.requirement.name, now);
            }
            return self.verify_chain(certificate, others, &self.client.roots, now);
        }
        // With a DANE-EE match, the certificate's names and dates are not checked. RFC 7672 §3.1.1
        if tlsa::matches(tlsa, CertUsage::DaneEe, certificate) {
            return Ok(());
        }
        let mut anchors = RootCertStore::empty();
        let sent = others
            .iter()
            .filter(|other| tlsa::matches(tlsa, CertUsage::DaneTa, other));
        // Certificates that cannot be parsed are left out.
        anchors.add_parsable_certificates(sent.cloned().chain(tlsa::anchors(tlsa)));
        if anchors.is_empty() {
            return Err(TlsFailure::TlsaMismatch);
        }
        self.verify_chain(certificate, others, &anchors, now)
    }

    fn verify_chain(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        roots: &RootCertStore,
        now: UnixTime,
    ) -> Result<(), TlsFailure> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.client.provider.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&parsed, roots, others, now, algorithms)?;
        let other_name = self.requirement.other_name.as_ref();
        if other_name.is_some_and(|name| verify_server_name(&parsed, name).is_ok()) {
            return Ok(());
        }
        Ok(verify_server_name(&parsed, &self.requirement.name)?)
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let result = self.verify(end_entity, intermediates, now);
        let is_accepted = result.is_ok() || self.requirement.level < TlsRequired::Verified;
        // The result is set only once, because each connection has its own verifier.
        let _ = self.result.set(result);
        match is_accepted {
            true => Ok(ServerCertVerified::assertion()),
            false => Err(CertificateError::ApplicationVerificationFailure.into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.client.provider.signature_verification_algorithms;
        server_key::verify_tls12_signature(message, &server_key::of(cert)?, dss, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.client.provider.signature_verification_algorithms;
        verify_tls13_signature_with_raw_key(message, &server_key::of(cert)?, dss, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.client
            .provider
            .signature_verification_algorithms
            .supported_schemes()
    }
}

#[cfg(test)]
mod tests;
