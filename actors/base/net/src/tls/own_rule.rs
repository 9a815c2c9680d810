//! TLS 1.3 between programs of our own, whose certificates no public authority has issued.

use std::fmt::Debug;

use rustls::{
    DigitallySignedStruct, Error, PeerIncompatible, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{self, WebPkiSupportedAlgorithms, aws_lc_rs::default_provider},
    pki_types::{CertificateDer, ServerName, UnixTime},
};

/// Decides whether a certificate is that of the right server.
pub trait CertificateRule: Debug + Send + Sync {
    /// Checks the server's certificate. `chain` has the further certificates that the server has sent.
    ///
    /// # Errors
    /// Fails with the reason why the certificate is refused.
    fn check(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Error>;
}

/// Accepts a server whose certificate meets a rule, and which proves with TLS 1.3 that it has the key.
#[derive(Debug)]
pub struct RuleVerifier<R> {
    rule: R,
    algorithms: WebPkiSupportedAlgorithms,
}

impl<R: CertificateRule> RuleVerifier<R> {
    /// Makes a verifier to pass to rustls' `with_custom_certificate_verifier`.
    pub fn new(rule: R) -> Self {
        Self {
            rule,
            algorithms: default_provider().signature_verification_algorithms,
        }
    }
}

impl<R: CertificateRule> ServerCertVerifier for RuleVerifier<R> {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.rule.check(certificate, chain, name, now)?;
        Ok(ServerCertVerified::assertion())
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
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
