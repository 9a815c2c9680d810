//! Keys of the state of outbound delivery that survives a restart, by tenant and name.

use super::{Table, tables};
use crate::record::outbound::{
    RefreshToken, SiteLimit, SourceAddress, StsPolicyText, Suppression, TlsCounts,
};

tables! {
    /// Addresses to which a tenant sends no mail, by
    /// [`EmailAddress::lookup_key`](message::address::EmailAddress::lookup_key).
    SUPPRESSIONS: Table<String, Suppression> = (Spool, b's');
    /// The backoff state for destination mail providers ("sites"). A provider that has throttled this server is stored under its
    /// name, and one that blocks this server under `blocked/` and its name. These records belong to the whole server, so use
    /// [`SYSTEM_TENANT`](super::SYSTEM_TENANT).
    SITE_LIMITS: Table<String, SiteLimit> = (Spool, b'l');
    /// The local IP addresses from which mail was sent, in [`SYSTEM_TENANT`](super::SYSTEM_TENANT).
    SOURCE_ADDRESSES: Table<String, SourceAddress> = (Spool, b'w');
    /// The cached MTA-STS policies of remote domains, by domain.
    STS_POLICIES: Table<String, StsPolicyText> = (Spool, b'y');
    /// OAuth 2.0 refresh tokens, by a digest of the values from which each token was obtained.
    REFRESH_TOKENS: Table<String, RefreshToken> = (Spool, b't');
    /// Counts of successful and failed TLS connections for TLS reports, by day and domain.
    TLS_COUNTS: Table<String, TlsCounts> = (Spool, b'z');
}
