//! The trust anchors of DNSSEC and TLS.
//!
//! Only code can replace them, for tests of the whole server. With a setting, a mistake in the configuration could
//! disable DANE and MTA-STS.

use std::sync::OnceLock;

use hickory_resolver::proto::dnssec::TrustAnchors;
use rustls::RootCertStore;

/// The trust anchors of this process, for DNSSEC and TLS.
pub struct TrustRoots {
    /// Keys of the root zone of DNS.
    pub dns_keys: TrustAnchors,
    /// Authorities for certificates.
    pub authorities: RootCertStore,
}

static TRUST: OnceLock<TrustRoots> = OnceLock::new();

impl TrustRoots {
    /// Makes these the trust anchors of the process. Only for tests in an isolated network. It must be called before any trust
    /// anchor is used.
    ///
    /// # Errors
    /// Fails if the trust anchors are already set, and returns the rejected ones.
    pub fn begin(self) -> Result<(), Self> {
        TRUST.set(self)
    }

    /// The keys of the Internet and the authorities that browsers trust, unless a test has its own.
    pub(crate) fn current() -> &'static Self {
        TRUST.get_or_init(|| Self {
            dns_keys: TrustAnchors::default(),
            authorities: RootCertStore::from_iter(webpki_roots::TLS_SERVER_ROOTS.iter().cloned()),
        })
    }
}
