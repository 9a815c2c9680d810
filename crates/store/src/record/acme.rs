//! Accounts, certificates and challenges of ACME (RFC 8555).

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The URL and the private key of an ACME account, in JSON.
#[derive(Clone, Serialize, Deserialize)]
pub struct AcmeAccount(pub String);

/// The response to an ACME challenge. RFC 8555 §8.1
#[derive(Clone, Serialize, Deserialize)]
pub struct KeyAuthorization(pub String);

/// The certificate of one host name, and the state of its renewal.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcmeCertificate {
    /// Whether the host name belongs to a hosted domain, rather than coming from the configuration.
    pub is_of_domain: bool,
    /// The private key in PEM. Renewals reuse this key.
    pub key: String,
    /// The certificate and its chain in PEM.
    pub chain: Option<String>,
    /// The ACME directory URL of the certificate authority that has issued the certificate.
    pub directory: String,
    /// When the certificate is due for renewal; `None` means at once.
    pub renew_at: Option<Timestamp>,
    /// The earliest time for the next ACME order.
    pub next_attempt: Timestamp,
    /// The number of ACME orders since the last successful order.
    pub attempts: u32,
    /// The error of the last failed order.
    pub error: Option<String>,
    /// The private key that is to replace `key`.
    pub next_key: Option<String>,
    /// Since when the DANE TLSA record for `next_key`, the certificate's future private key, has been published in DNS.
    pub next_key_published: Option<Timestamp>,
}
