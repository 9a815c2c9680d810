//! Why a handshake with an old client has failed, in words that an administrator can act on.
//!
//! The error of rustls is not enough: it reports "no cipher suites in common" also if only the kind of the certificate is wrong.
//! docs/reference/dns.md has the remedy for each cause.

use std::{collections::BTreeMap, fmt::Display, io, time::Duration};

use config::TlsVersion;
use parking_lot::Mutex;
use rustls::{AlertDescription, Error, PeerIncompatible, PeerMisbehaved, server::ClientHello};

use super::{Certificate, offer};
use crate::log_rate::LogRate;

/// The most log lines about one cause of failed handshakes in each [`LOG_PERIOD`].
const LINES_PER_CAUSE: u32 = 10;
const LOG_PERIOD: Duration = Duration::from_secs(60);

/// The rate limit of log lines for each cause of failed handshakes. The limits are separate, so that a flood with one cause does not hide
/// a device with another cause.
static LOG_RATES: Mutex<BTreeMap<Mismatch, LogRate>> = Mutex::new(BTreeMap::new());

/// The reason why a client and a listener cannot agree on TLS parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mismatch {
    Version,
    BelowMinimumVersion,
    Ciphers,
    Groups,
    SignatureAlgorithms,
    NeedsRsa,
    RsaLacksTlsaRecord,
    NeedsEcdsa,
    RejectedCertificate,
    InvalidServerName,
    Other,
}

impl Mismatch {
    /// Predicts from the ClientHello why a handshake with this certificate will fail; `None` if no mismatch is visible.
    pub(super) fn foresee(hello: &ClientHello<'_>, certificate: &Certificate) -> Option<Self> {
        if !offer::has_common_cipher(hello) {
            Some(Self::Ciphers)
        } else if !offer::has_common_group(hello) {
            Some(Self::Groups)
        } else if certificate.is_supported_by(hello) {
            None
        } else if offer::accepts_rsa(hello) {
            Some(Self::NeedsRsa)
        } else if offer::accepts_ecdsa(hello) {
            Some(Self::NeedsEcdsa)
        } else {
            Some(Self::SignatureAlgorithms)
        }
    }

    /// The mismatch that the error of rustls shows by itself.
    fn of_error(error: &io::Error) -> Option<Self> {
        match error.get_ref()?.downcast_ref::<Error>()? {
            Error::PeerIncompatible(lack) => Some(Self::of_lack(lack)),
            Error::PeerMisbehaved(PeerMisbehaved::ServerNameMustContainOneHostName) => {
                Some(Self::InvalidServerName)
            }
            Error::AlertReceived(
                AlertDescription::BadCertificate
                | AlertDescription::CertificateExpired
                | AlertDescription::CertificateRevoked
                | AlertDescription::CertificateUnknown
                | AlertDescription::UnknownCA
                | AlertDescription::UnsupportedCertificate,
            ) => Some(Self::RejectedCertificate),
            _ => None,
        }
    }

    const fn of_lack(lack: &PeerIncompatible) -> Self {
        match lack {
            // Clients without signature algorithms are older than TLS 1.2.
            PeerIncompatible::SignatureAlgorithmsExtensionRequired
            | PeerIncompatible::SupportedVersionsExtensionRequired
            | PeerIncompatible::Tls12NotOffered
            | PeerIncompatible::Tls12NotOfferedOrEnabled => Self::Version,
            PeerIncompatible::NoKxGroupsInCommon => Self::Groups,
            _ => Self::Other,
        }
    }

    const fn cause(self) -> &'static str {
        match self {
            Self::Version => "the client's version of TLS is too old",
            Self::BelowMinimumVersion => {
                "the client lacks TLS 1.3, which min_tls or tls.min_version requires"
            }
            Self::Ciphers => "the client has no cipher with ECDHE and GCM or ChaCha20, perhaps only CBC",
            Self::Groups => "the client has none of the groups X25519, P-256 and P-384",
            Self::SignatureAlgorithms => {
                "the client has no signature algorithm for an RSA or ECDSA certificate, perhaps only SHA-1"
            }
            Self::NeedsRsa => "the client needs an RSA certificate, and the server has none for this name",
            Self::RsaLacksTlsaRecord => {
                "the client needs the RSA certificate, which mail servers get only when the TLSA records have its key"
            }
            Self::NeedsEcdsa => {
                "the client needs an ECDSA certificate with P-256, and the server has none for this name"
            }
            Self::RejectedCertificate => "the client rejects the certificate of the server",
            Self::InvalidServerName => {
                "the client asks for a server name that is no host name, perhaps with a port"
            }
            Self::Other => "the client lacks a feature of TLS that is required",
        }
    }
}

/// The error of rustls, with the mismatch that has led to it.
#[derive(Debug, thiserror::Error)]
#[error("{error}")]
struct ExplainedError {
    error: io::Error,
    mismatch: Mismatch,
}

/// Adds the cause to the error of a handshake. `foreseen` is from [`Mismatch::foresee`].
pub(super) fn explain(error: io::Error, foreseen: Option<Mismatch>, min_version: TlsVersion) -> io::Error {
    // The version is agreed first, and nothing else matters without it.
    let mismatch = match Mismatch::of_error(&error) {
        Some(Mismatch::Version) if min_version == TlsVersion::Tls13 => Some(Mismatch::BelowMinimumVersion),
        Some(Mismatch::Version) => Some(Mismatch::Version),
        reported => foreseen.or(reported),
    };
    match mismatch {
        Some(mismatch) => io::Error::new(error.kind(), ExplainedError { error, mismatch }),
        None => error,
    }
}

/// Logs a failed handshake at a limited rate, and returns its cause. `None` if the error shows no mismatch.
pub fn log_failed_handshake(peer: &dyn Display, why: &io::Error) -> Option<&'static str> {
    let explained = why
        .get_ref()
        .and_then(|inner| inner.downcast_ref::<ExplainedError>());
    let mismatch = explained
        .map(|it| it.mismatch)
        .or_else(|| Mismatch::of_error(why));

    let cause = mismatch.map(Mismatch::cause);
    if let Some(count) = mismatch.and_then(admit_line) {
        tracing::info!(target: "angarium::security", %peer, %why, cause, count, "TLS handshake failed");
    } else {
        // Log at `debug` only: port scanners cause failures without a mismatch all day. Failures above the log's rate limit end up
        // here, too.
        tracing::debug!(target: "angarium::security", %peer, %why, cause, "TLS handshake failed");
    }
    cause
}

/// Counts a failed handshake. If the rate limit allows a log line, returns the number of failures with this cause since the previous
/// line.
fn admit_line(mismatch: Mismatch) -> Option<u64> {
    let new_rate = || LogRate::new(LINES_PER_CAUSE, LOG_PERIOD);
    LOG_RATES.lock().entry(mismatch).or_insert_with(new_rate).admit()
}
