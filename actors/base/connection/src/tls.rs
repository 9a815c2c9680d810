//! TLS of listeners: certificates, and the configuration that a listener makes of them. The main program reads the certificate
//! files.
//!
//! All cryptography is that of aws-lc.

mod certificate;
mod chain;
mod client;
mod handshake;
mod issued;
mod lazy;
mod listener;
mod mismatch;
mod offer;
mod tickets;

use std::sync::Arc;

pub use rustls::RootCertStore;
use rustls::{
    crypto::CryptoProvider,
    pki_types::{CertificateDer, pem::PemObject},
};

#[doc(hidden)]
pub use self::chain::{ChainFault, describe_worse_chain, find_chain_fault};
pub use self::{
    certificate::{Certificate, Validity},
    client::ClientIdentity,
    handshake::Handshake,
    issued::IssuedCertificates,
    listener::{Certificates, ListenerTls, TlsSettings},
    mismatch::log_failed_handshake,
    tickets::{TicketKeys, TicketSecrets},
};

/// Why TLS cannot be configured.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The certificate file is not valid PEM. The parser's error is left out: it may quote a line with a whole key.
    #[error("cannot read the certificate: it is not valid PEM")]
    Certificate,
    /// The first certificate cannot be parsed.
    #[error("the certificate is malformed")]
    Malformed,
    /// The file contains no certificate.
    #[error("there is no certificate in the file")]
    NoCertificate,
    /// The key file contains no readable private key.
    #[error("cannot read the key: there is no private key in valid PEM")]
    Key,
    /// The key has a passphrase.
    #[error("the key is encrypted with a passphrase; remove that with: openssl pkey -in FILE -out NEW.pem")]
    EncryptedKey,
    /// The key does not belong to the certificate.
    #[error("the key is not that of the first certificate in the file")]
    Mismatch,
    /// The type of the key is not supported, or the system has no random numbers.
    #[error("cannot use the certificate and its key")]
    Unusable(#[from] rustls::Error),
}

/// How a listener uses TLS.
#[derive(Clone)]
pub enum Security {
    /// Without TLS.
    Plain,
    /// TLS starts after a command of the client.
    StartTls(Arc<ListenerTls>),
    /// TLS starts with the connection.
    Implicit(Arc<ListenerTls>),
}

impl Security {
    /// Whether the listener offers STARTTLS.
    #[must_use]
    pub const fn is_starttls(&self) -> bool {
        matches!(self, Self::StartTls(_))
    }

    /// The TLS configuration, if there is one.
    #[must_use]
    pub const fn tls(&self) -> Option<&Arc<ListenerTls>> {
        match self {
            Self::Plain => None,
            Self::StartTls(tls) | Self::Implicit(tls) => Some(tls),
        }
    }
}

/// Reads certificates of authorities in PEM.
///
/// # Errors
/// Fails with [`TlsError`] if the input has no certificate, or a malformed one.
pub fn roots(pem: &[u8]) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(&config::text::regular_pem(pem)) {
        roots
            .add(certificate.map_err(|_| TlsError::Certificate)?)
            .map_err(|_| TlsError::Malformed)?;
    }
    if roots.is_empty() {
        return Err(TlsError::NoCertificate);
    }
    Ok(roots)
}

/// The cryptography provider for rustls. It is passed explicitly everywhere, because the process-wide default would panic if a
/// dependency enabled a second provider.
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}
