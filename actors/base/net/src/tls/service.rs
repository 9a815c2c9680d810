//! Verifies the certificate of a service of the operator's own, such as a database or a directory.
//!
//! rustls follows the rules for public authorities. psql and ldapsearch also take what the usual `openssl` commands make: a
//! self-signed authority as the server's certificate, X.509 version 1, and a name only in the subject. So does this verifier, but
//! only under certificates that the operator has named.

mod chain;
mod names;

use std::{path::Path, sync::Arc};

use rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{CryptoProvider, aws_lc_rs, verify_tls13_signature_with_raw_key},
    pki_types::{CertificateDer, CertificateRevocationListDer, ServerName, UnixTime},
    server::ParsedCertificate,
};

use super::{public_roots, read_certificates, server_key};

/// What is checked of a certificate. Each level includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verification {
    /// Checks only that the server has the certificate's private key.
    None,
    /// Also checks that the certificate is trusted, or issued by a trusted authority.
    Authority,
    /// Also checks that the certificate names the host.
    Name,
}

/// A verifier for rustls that takes the certificates of private authorities as OpenSSL does.
#[derive(Debug)]
pub struct ServiceVerifier {
    level: Verification,
    trusted: Vec<CertificateDer<'static>>,
    revocation: Option<Arc<WebPkiServerVerifier>>,
    provider: Arc<CryptoProvider>,
}

impl ServiceVerifier {
    /// Trusts these certificates or, if there are none, the authorities that browsers trust.
    #[must_use]
    pub fn new(level: Verification, trusted: Vec<CertificateDer<'static>>) -> Self {
        Self {
            level,
            trusted,
            revocation: None,
            provider: Arc::new(aws_lc_rs::default_provider()),
        }
    }

    /// Trusts only the certificates in the PEM file that a setting names. Blocks.
    ///
    /// # Errors
    /// If the file cannot be read, or has no certificate.
    pub fn from_file(level: Verification, setting: &str, path: &Path) -> Result<Self, String> {
        let trusted = read_certificates(setting, path)?;
        if trusted.is_empty() {
            return Err(format!(
                "{setting}: {} has no certificate in PEM format",
                path.display()
            ));
        }
        Ok(Self::new(level, trusted))
    }

    /// Also refuses a chain with a certificate that these lists revoke, or for which none of them is current.
    ///
    /// # Errors
    /// If there is no list, or one cannot be parsed.
    pub fn with_revocation_lists(
        mut self,
        lists: Vec<CertificateRevocationListDer<'static>>,
    ) -> Result<Self, String> {
        if lists.is_empty() {
            return Err("there is no revocation list in PEM format".to_owned());
        }

        let roots = Arc::new(self.roots(UnixTime::now()));
        let verifier = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&self.provider))
            .with_crls(lists)
            .enforce_revocation_expiration()
            .build();
        self.revocation = Some(verifier.map_err(|error| error.to_string())?);
        Ok(self)
    }

    /// The trusted certificates that may issue others now. rustls would let any trusted certificate vouch for others, even a
    /// server's or an expired one.
    fn roots(&self, now: UnixTime) -> RootCertStore {
        if self.trusted.is_empty() {
            return public_roots();
        }

        let mut roots = RootCertStore::empty();
        for certificate in &self.trusted {
            if chain::parse(certificate).is_ok_and(|parsed| chain::may_issue(&parsed, now)) {
                roots.add_parsable_certificates([certificate.clone()]);
            }
        }
        roots
    }

    fn verify_authority(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        let parsed = chain::parse(certificate)?;
        chain::check_server(&parsed, now)?;

        let is_self_signed = parsed.subject().as_raw() == parsed.issuer().as_raw();
        if is_self_signed && self.trusted.iter().any(|trusted| **trusted == **certificate) {
            return Ok(());
        }
        if chain::is_irregular(&parsed) {
            return chain::verify(certificate, intermediates, &self.trusted, now, algorithms);
        }

        // rustls does not look at the key usage of an intermediate.
        let mut issuers = intermediates.to_vec();
        issuers.retain(|issuer| chain::parse(issuer).is_ok_and(|issuer| chain::may_issue(&issuer, now)));

        let parsed = ParsedCertificate::try_from(certificate)?;
        verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots(now), &issuers, now, algorithms.all)
    }

    fn verify_name(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
    ) -> Result<(), Error> {
        let error =
            match ParsedCertificate::try_from(certificate).map(|parsed| verify_server_name(&parsed, name)) {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(error)) => error,
                Err(_) => CertificateError::NotValidForName.into(),
            };

        // rustls applies name constraints only to alternative names, so a name in the subject would escape them.
        let is_constrained = self.trusted.iter().any(chain::constrains_names)
            || intermediates.iter().any(chain::constrains_names);
        if !self.trusted.is_empty() && !is_constrained && names::has_name(&chain::parse(certificate)?, name) {
            return Ok(());
        }
        Err(error)
    }
}

impl ServerCertVerifier for ServiceVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.level >= Verification::Authority {
            self.verify_authority(certificate, intermediates, now)?;
        }
        if self.level >= Verification::Name {
            self.verify_name(certificate, intermediates, name)?;
        }

        if let Some(revocation) = &self.revocation {
            match revocation.verify_server_cert(certificate, intermediates, name, ocsp, now) {
                // rustls looks at the name last, when the chain has passed.
                Ok(_) | Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext { .. })) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        server_key::verify_tls12_signature(message, &server_key::of(certificate)?, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature_with_raw_key(message, &server_key::of(certificate)?, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider
            .signature_verification_algorithms
            .supported_schemes()
    }
}
