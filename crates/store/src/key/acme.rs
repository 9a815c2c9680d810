//! Keys of ACME. All are those of the whole server: use [`SYSTEM_TENANT`](super::SYSTEM_TENANT).

use super::{Table, tables};
use crate::record::acme::{AcmeAccount, AcmeCertificate, KeyAuthorization};

tables! {
    /// Accounts, by the URL of the authority's directory.
    ACME_ACCOUNTS: Table<String, AcmeAccount> = (Spool, b'A');
    /// Certificates, by host name.
    ACME_CERTIFICATES: Table<String, AcmeCertificate> = (Spool, b'C');
    /// Open challenges: those of HTTP by token, those of TLS by host name.
    ACME_CHALLENGES: Table<String, KeyAuthorization> = (Spool, b'H');
}
