//! Keys of DMARC aggregate reports.

use super::{Table, tables};
use crate::record::dmarc::{DmarcCounts, DmarcDay};

tables! {
    /// The message counts from which DMARC aggregate reports to other domains are built, by day and domain, in
    /// [`SYSTEM_TENANT`](super::SYSTEM_TENANT).
    DMARC_COUNTS: Table<String, DmarcCounts> = (Spool, b'D');
    /// Received DMARC reports about the domains of a tenant, by day and domain.
    DMARC_REPORTS: Table<String, DmarcDay> = (Spool, b'E');
}
