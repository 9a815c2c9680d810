//! Sends TLS reports (TLS-RPT) to other domains, about the TLS sessions of our deliveries to them. RFC 8460

use config::{Config, HttpsUrl};
use message::report::ReportTopic;
use mx::{Connector, add_counts};
use net::policy_tag;
use sender_auth::report::report_address;
use store::{
    key::{Table, outbound::TLS_COUNTS},
    record::outbound::TlsCounts,
};

use super::{ReportAddress, ReportHeader, ReportKind};
use crate::remote::pool::ConnectionPool;

/// The maximum number of a domain's published addresses to which its TLS report is sent.
const MAX_ADDRESSES: usize = 2;

/// The [`ReportKind`] for outgoing TLS reports. It has no state, because the connector counts the TLS sessions.
#[derive(Clone)]
pub struct TlsReports;

impl ReportKind for TlsReports {
    const CLASS: &'static str = "tls_reporter";
    const TOPIC: ReportTopic = ReportTopic::Tls;
    const TABLE: Table<String, TlsCounts> = TLS_COUNTS;
    type Counts = TlsCounts;

    async fn take(&self, pool: &ConnectionPool) -> Vec<(String, TlsCounts)> {
        let mut wanted = Vec::new();
        if let Some(connector) = pool.current_connector() {
            for (domain, counts) in connector.tls_results.take() {
                if !addresses(&connector, domain.as_str()).await.is_empty() {
                    wanted.push((domain.as_str().to_owned(), counts));
                }
            }
        }
        wanted
    }

    fn add(_: &str, counts: &mut TlsCounts, new: TlsCounts) {
        add_counts(counts, new);
    }

    async fn addresses(
        _: &Config,
        connector: &Connector,
        domain: &str,
    ) -> Result<Vec<ReportAddress>, String> {
        Ok(addresses(connector, domain).await)
    }

    fn file(report: &ReportHeader<'_>, counts: &TlsCounts) -> (String, Vec<u8>) {
        (report.file_name("json"), report.compose_tls(counts))
    }
}

/// Looks up the addresses that a domain has published for TLS reports. The list is empty if the domain wants no reports.
async fn addresses(connector: &Connector, domain: &str) -> Vec<ReportAddress> {
    let answer = connector
        .private_dns
        .txt(&format!("_smtp._tls.{domain}"), false)
        .await;
    // A failed DNS lookup counts as "no addresses". The domain is looked up again after the next connection to it.
    parse_addresses(&answer.map(|answer| answer.records).unwrap_or_default())
}

/// Parses the report addresses from a domain's TLSRPT records. Exactly one record must be valid. RFC 8460 §3
pub fn parse_addresses(records: &[String]) -> Vec<ReportAddress> {
    let uris = policy_tag(records, "v=TLSRPTv1", "rua").unwrap_or_default();
    let addresses = uris.split(',').filter_map(|uri| match report_address(uri) {
        Some(address) => Some(ReportAddress::Mail(address)),
        None => HttpsUrl::new(uri.trim()).map(ReportAddress::Web),
    });
    addresses.take(MAX_ADDRESSES).collect()
}

#[cfg(test)]
mod tests;
