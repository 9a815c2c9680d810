//! Keys of ACME records. They belong to the whole server, so use [`SYSTEM_TENANT`](super::SYSTEM_TENANT).

use super::{Table, tables};
use crate::record::acme::{AcmeAccount, AcmeCertificate, KeyAuthorization};

tables! {
    /// ACME accounts, by the URL of the certificate authority's directory.
    ACME_ACCOUNTS: Table<String, AcmeAccount> = (Spool, b'A');
    /// Certificates, by host name.
    ACME_CERTIFICATES: Table<String, AcmeCertificate> = (Spool, b'C');
    /// Open ACME challenges: HTTP challenges by token, and TLS challenges by host name.
    ACME_CHALLENGES: Table<String, KeyAuthorization> = (Spool, b'H');
}
