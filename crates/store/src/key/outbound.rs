//! Keys of what sending to other servers remembers over a restart: by tenant and name.

use super::{Table, tables};
use crate::record::outbound::{
    RefreshToken, SiteLimit, SourceAddress, StsPolicyText, Suppression, TlsCounts,
};

tables! {
    /// Addresses to which a tenant sends no mail, by
    /// [`EmailAddress::lookup_key`](message::address::EmailAddress::lookup_key).
    SUPPRESSIONS: Table<String, Suppression> = (Spool, b's');
    /// Sites that have wanted less mail, by name, and those that block this server, by `blocked/` and name.
    /// They are those of the whole server: use [`SYSTEM_TENANT`](super::SYSTEM_TENANT).
    SITE_LIMITS: Table<String, SiteLimit> = (Spool, b'l');
    /// Addresses of this machine from which mail was sent; also with [`SYSTEM_TENANT`](super::SYSTEM_TENANT).
    SOURCE_ADDRESSES: Table<String, SourceAddress> = (Spool, b'w');
    /// MTA-STS policies, by domain.
    STS_POLICIES: Table<String, StsPolicyText> = (Spool, b'y');
    /// Refresh tokens, by a digest of what they were made from.
    REFRESH_TOKENS: Table<String, RefreshToken> = (Spool, b't');
    /// How connections were secured, by day and domain.
    TLS_COUNTS: Table<String, TlsCounts> = (Spool, b'z');
}
