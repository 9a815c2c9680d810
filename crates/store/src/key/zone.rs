//! Keys of what a local domain asks of other servers, and of their reports about TLS.

use super::{Table, tables};
use crate::record::zone::{Enforcement, TlsDay};

tables! {
    /// By domain.
    ENFORCEMENTS: Table<String, Enforcement> = (Spool, b'F');
    /// By day and domain.
    TLS_REPORTS: Table<String, TlsDay> = (Spool, b'T');
}
