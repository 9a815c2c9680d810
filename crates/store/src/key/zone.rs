//! Keys of the DNS records and mail policies that are published for local domains, and of received TLS reports.

use super::{Table, tables};
use crate::record::zone::{Enforcement, HostNameHistory, Publication, TlsDay};

tables! {
    /// For each local domain, whether its MTA-STS and DMARC policies were switched to strict mode.
    ENFORCEMENTS: Table<String, Enforcement> = (Spool, b'F');
    /// Summaries of received TLS reports, by day and domain.
    TLS_REPORTS: Table<String, TlsDay> = (Spool, b'T');
    /// The DNS records that the server maintains at a DNS provider, by domain. The name `.` stands for the server's own host
    /// names. All entries are in the system tenant, because only the operator can have DNS records published.
    PUBLICATIONS: Table<String, Publication> = (Spool, b'U');
    /// The history of the server's host names: one record with an empty name, in the system tenant.
    HOST_NAMES: Table<String, HostNameHistory> = (Spool, b'W');
}
