//! Sends DMARC aggregate reports to the domains in whose name mail has arrived here. RFC 9990

use std::{collections::HashMap, net::IpAddr, sync::Arc};

use config::Config;
use message::report::ReportTopic;
use mx::{Connector, gzip};
use parking_lot::Mutex;
use sender_auth::{
    Authentication, Policy,
    report::{ReportEntry, ReportMetadata, destinations},
};
use store::{
    key::{Table, dmarc::DMARC_COUNTS},
    record::dmarc::DmarcCounts,
};

use super::{MAX_REPORTS_PER_INTERVAL, ReportAddress, ReportHeader, ReportKind};
use crate::{remote::pool::ConnectionPool, text_resolver::TextResolver};

/// The limit for the XML of the DMARC rows that are held in memory between two saves. Beyond this size, no rows are added, and only
/// the counts of existing rows grow.
const MAX_UNSAVED_BYTES: usize = 2 << 20;
/// The limit for the XML rows in one domain's DMARC report, which is about 500 rows. With their addresses and counts, the rows must
/// fit into one store record.
const MAX_REPORT_BYTES: usize = 200 << 10;

/// Counts incoming messages in memory for DMARC reports, until the reporter saves the counts. Clones share the counts.
#[derive(Clone, Default)]
pub struct DmarcCounter(Arc<Mutex<UnsavedCounts>>);

#[derive(Default)]
struct UnsavedCounts {
    domains: HashMap<String, DmarcCounts>,
    octets: usize,
    dropped: u64,
}

impl DmarcCounter {
    /// Counts an incoming message if its From domain wants DMARC reports. `applied` is the disposition that this server applied
    /// because of DMARC.
    pub fn count(&self, checked: &Authentication, client: IpAddr, applied: Policy) {
        let Some(entry) = ReportEntry::of(checked, applied) else {
            return;
        };
        let octets = entry.policy.len() + entry.results.len();
        let row = (client.to_canonical(), entry.results);

        let mut unsaved = self.0.lock();
        let known_counts = unsaved.domains.get(&entry.domain);
        let is_known_row = known_counts.is_some_and(|counts| counts.rows.contains_key(&row));
        if !is_known_row {
            if unsaved.octets >= MAX_UNSAVED_BYTES {
                unsaved.dropped += 1;
                return;
            }
            unsaved.octets += octets;
        }

        let counts = unsaved.domains.entry(entry.domain).or_default();
        counts.policy = entry.policy;
        *counts.rows.entry(row).or_default() += 1;
    }
}

impl ReportKind for DmarcCounter {
    const CLASS: &'static str = "dmarc_reporter";
    const TOPIC: ReportTopic = ReportTopic::Dmarc;
    const TABLE: Table<String, DmarcCounts> = DMARC_COUNTS;
    /// Any sender can make up From domains, so each save of the counts may add only this many new domains. Otherwise they could
    /// fill the store faster than reports are sent.
    const MAX_NEW: usize = MAX_REPORTS_PER_INTERVAL;
    type Counts = DmarcCounts;

    async fn take(&self, _: &ConnectionPool) -> Vec<(String, DmarcCounts)> {
        let unsaved = std::mem::take(&mut *self.0.lock());
        if unsaved.dropped > 0 {
            tracing::info!(target: "angarium::outbound", messages = unsaved.dropped, "too many senders: not counted for DMARC reports");
        }
        unsaved.domains.into_iter().collect()
    }

    fn add(domain: &str, counts: &mut DmarcCounts, new: DmarcCounts) {
        counts.policy = new.policy;

        let mut octets: usize = counts.rows.keys().map(|(_, results)| results.len()).sum();
        let mut dropped = 0;
        for (row, messages) in new.rows {
            if let Some(known) = counts.rows.get_mut(&row) {
                *known += messages;
            } else if octets < MAX_REPORT_BYTES {
                octets += row.1.len();
                counts.rows.insert(row, messages);
            } else {
                dropped += messages;
            }
        }

        if dropped > 0 {
            tracing::info!(target: "angarium::outbound", domain, messages = dropped, "DMARC report is full: new rows left out");
        }
    }

    async fn addresses(
        config: &Config,
        connector: &Connector,
        domain: &str,
    ) -> Result<Vec<ReportAddress>, String> {
        if !config.outbound.dmarc_reports {
            return Err("outbound.dmarc_reports is false".to_owned());
        }

        let found = destinations(&TextResolver(&connector.private_dns), domain).await;
        let found = found.or(Err("the DNS lookup of its addresses has failed"))?;
        Ok(found.into_iter().map(ReportAddress::Mail).collect())
    }

    fn file(report: &ReportHeader<'_>, counts: &DmarcCounts) -> (String, Vec<u8>) {
        let metadata = ReportMetadata {
            submitter: report.submitter.as_str(),
            contact: report.contact,
            id: &report.id(),
            begin: report.begin,
            end: report.end,
        };
        let xml = metadata.compose(&counts.policy, &counts.rows);
        (report.file_name("xml"), gzip(xml.as_bytes()))
    }
}

#[cfg(test)]
mod tests;
