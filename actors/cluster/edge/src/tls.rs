//! TLS 1.3 on the link. Both sides have a self-signed certificate, which is known by its hash: names and dates mean nothing.

use std::{io, sync::Arc};

use net::{CertificateRule, RuleVerifier};
use rustls::{
    CertificateError, ClientConfig, ConnectionCommon, DigitallySignedStruct, DistinguishedName, Error,
    PeerIncompatible, ServerConfig, SignatureScheme,
    client::danger::HandshakeSignatureValid,
    crypto::{self, WebPkiSupportedAlgorithms, aws_lc_rs::default_provider},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject as _},
    server::danger::{ClientCertVerified, ClientCertVerifier},
    version::TLS13,
};
use store::record::edge::LinkKey;
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, client};

use crate::link::Protocol;

// The ALPN names of the link's protocols. A change that an older program cannot ignore needs a new name.
const PACED: &[u8] = b"angarium-edge/2";
const FIXED_WINDOWS: &[u8] = b"angarium-edge/1";

/// The name in all certificates. It is never looked up (RFC 6761 §6.4).
const NAME: &str = "edge.invalid";

/// The BLAKE3 hash of a certificate.
pub(crate) type Fingerprint = [u8; 32];

/// The secret in a join token, by which the mail server recognises a new edge.
pub(crate) type Secret = [u8; 16];

pub(crate) fn generate_key() -> io::Result<LinkKey> {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(io::Error::other)?;
    let certificate = rcgen::CertificateParams::new([NAME.to_owned()])
        .and_then(|parameters| parameters.self_signed(&key))
        .map_err(io::Error::other)?;
    Ok(LinkKey::new(key.serialize_pem(), certificate.pem()))
}

pub(crate) fn fingerprint(key: &LinkKey) -> io::Result<Fingerprint> {
    Ok(blake3::hash(&certificate(key)?).into())
}

/// The fingerprint of the other side's certificate.
pub(crate) fn peer_fingerprint<D>(tls: &ConnectionCommon<D>) -> Option<Fingerprint> {
    Some(blake3::hash(tls.peer_certificates()?.first()?).into())
}

/// The newest protocol that both sides speak.
pub(crate) fn protocol<D>(tls: &ConnectionCommon<D>) -> Protocol {
    match tls.alpn_protocol() {
        Some(PACED) => Protocol::Paced,
        _ => Protocol::FixedWindows,
    }
}

/// Computes the proof that the edge has the secret of a token. The proof is bound to this TLS connection, so a man in the middle
/// cannot reuse it. RFC 8446 §7.5
pub(crate) fn proof<D>(tls: &ConnectionCommon<D>, secret: &Secret) -> io::Result<blake3::Hash> {
    let key = tls
        .export_keying_material([0; 32], b"EXPERIMENTAL angarium edge join", None)
        .map_err(io::Error::other)?;
    Ok(blake3::keyed_hash(&key, secret))
}

/// Connects to whoever holds the key of the certificate that it shows. **The caller must check who that is**, by its fingerprint
/// or its proof. It is left to the caller so that a machine that is refused can be told why.
pub(crate) async fn connect(socket: TcpStream, key: &LinkKey) -> io::Result<client::TlsStream<TcpStream>> {
    let mut config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_protocol_versions(&[&TLS13])
        .map_err(io::Error::other)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(RuleVerifier::new(AnyEdge)))
        .with_client_auth_cert(vec![certificate(key)?], private_key(key)?)
        .map_err(io::Error::other)?;
    config.alpn_protocols = vec![PACED.to_vec(), FIXED_WINDOWS.to_vec()];
    config.enable_sni = false;

    let name = ServerName::try_from(NAME).map_err(io::Error::other)?;
    TlsConnector::from(Arc::new(config)).connect(name, socket).await
}

/// Accepts only the client with this fingerprint.
pub(crate) fn acceptor(key: &LinkKey, home: Fingerprint) -> io::Result<TlsAcceptor> {
    let mut config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_protocol_versions(&[&TLS13])
        .map_err(io::Error::other)?
        .with_client_cert_verifier(Arc::new(PinnedHome(home)))
        .with_single_cert(vec![certificate(key)?], private_key(key)?)
        .map_err(io::Error::other)?;
    config.alpn_protocols = vec![PACED.to_vec(), FIXED_WINDOWS.to_vec()];
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config).into())
}

fn certificate(key: &LinkKey) -> io::Result<CertificateDer<'static>> {
    CertificateDer::from_pem_slice(key.certificate.as_bytes()).map_err(io::Error::other)
}

fn private_key(key: &LinkKey) -> io::Result<PrivateKeyDer<'static>> {
    PrivateKeyDer::from_pem_slice(key.private_key.as_bytes()).map_err(io::Error::other)
}

fn algorithms() -> WebPkiSupportedAlgorithms {
    default_provider().signature_verification_algorithms
}

#[derive(Debug)]
struct AnyEdge;

impl CertificateRule for AnyEdge {
    fn check(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: UnixTime,
    ) -> Result<(), Error> {
        Ok(())
    }
}

#[derive(Debug)]
struct PinnedHome(Fingerprint);

impl ClientCertVerifier for PinnedHome {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if blake3::hash(certificate) != self.0 {
            return Err(CertificateError::ApplicationVerificationFailure.into());
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &algorithms())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        algorithms().supported_schemes()
    }
}
