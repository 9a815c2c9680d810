//! DMARC aggregate reports (RFC 9990): counts for the reports that this server sends, and summaries of the reports that it
//! receives.

use std::{collections::BTreeMap, net::IpAddr};

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Counts of one day's incoming messages that fell under the DMARC policy of a remote domain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DmarcCounts {
    /// The domain's DMARC policy as it was last seen, as XML.
    pub policy: String,
    /// The number of messages for each pair of client IP address and authentication results. The results are stored as the XML
    /// that the report will contain.
    pub rows: BTreeMap<(IpAddr, String), u64>,
}

/// The received DMARC reports about a local domain whose periods begin on the same day.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DmarcDay {
    /// When these reports are deleted.
    pub expires: Timestamp,
    /// The summaries of the reports, in the order of arrival.
    pub reports: Vec<DmarcSummary>,
}

/// The stored summary of a received DMARC aggregate report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DmarcSummary {
    /// The domain in the From field of the mail that carried the report.
    pub reporter: String,
    /// The id that the reporter gave the report.
    pub id: String,
    /// The IP addresses that sent mail, each with the numbers of messages that passed and failed DMARC. `None` stands for all
    /// other addresses.
    pub sources: Vec<(Option<IpAddr>, u64, u64)>,
}
