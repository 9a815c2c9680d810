use store::{command::Save, record::outbound::PolicyCounts};
use testdns::DnsServer;

use super::*;
use crate::reports::{tests::*, *};

#[test]
fn addresses_are_read() {
    let read = |records: &[&str]| {
        let records: Vec<_> = records.iter().map(ToString::to_string).collect();
        let found = parse_addresses(&records);
        let shown = found.iter().map(|address| match address {
            ReportAddress::Mail(address) => address.to_string(),
            ReportAddress::Web(url) => url.to_string(),
        });
        shown.collect::<Vec<_>>().join(" ")
    };
    for (records, expected) in [
        (&["v=TLSRPTv1; rua=mailto:a@a.example"][..], "a@a.example"),
        (
            &[
                "v=TLSRPTv1;rua=https://a.example/r , mailto:b@a.example?x=y,mailto:c@a.example",
                "v=spf1 -all",
            ],
            "https://a.example/r b@a.example",
        ),
        (&["v=TLSRPTv1; rua=http://a.example"], ""),
        (&["v=TLSRPTv2; rua=mailto:a@a.example"], ""),
        (
            &[
                "v=TLSRPTv1; rua=mailto:a@a.example",
                "v=TLSRPTv1; rua=mailto:b@a.example",
            ],
            "",
        ),
        (&["v=TLSRPTv1; rua=mailto:a%21b@a.example"], "a!b@a.example"),
        (&[], ""),
    ] {
        assert_eq!(read(records), expected, "{records:?}");
    }
}

#[tokio::test]
async fn a_domain_that_asks_gets_a_signed_report() {
    // The first address is refused, because it is not public. The second must still get the report.
    let zone = "_smtp._tls.a IN TXT \"v=TLSRPTv1; rua=https://127.0.0.1/r,mailto:tls@example.net\"\n";
    let dns = DnsServer::start("", zone).await;
    let (fixture, config, args) = reporter(TlsReports, dns.address).await;
    let counts = TlsCounts(vec![PolicyCounts {
        policy: "no-policy-found".to_owned(),
        lines: Vec::new(),
        successes: 3,
        failures: Vec::new(),
    }]);
    let today = fixture.clock.timestamp().as_secs() / SECONDS_PER_DAY;
    for day in [today - 2, today] {
        let name = daily_record_name(day, "a.plain");
        let save = Save::new(&TLS_COUNTS, SYSTEM_TENANT, &name, &counts).unwrap();
        fixture.propose(Command::Save(save)).await.unwrap();
    }
    let (report, text) = first_report(&fixture, &config, &args).await;
    assert_eq!(report.recipients[0].address.to_string(), "tls@example.net");
    let signatures = String::from_utf8(report.signatures.to_vec()).unwrap();
    assert!(signatures.starts_with(TLS_OPTIONAL_FIELD) && signatures.contains("d=example.org;"));
    for expected in [
        "From: <postmaster@example.org>\r\n",
        "TLS-Report-Domain: a.plain\r\n",
        "Content-Type: application/tlsrpt+gzip\r\n",
    ] {
        assert!(text.contains(expected), "{text}");
    }
    // The counts of today stay.
    let left = all_saved(&fixture.store.snapshot(), &TLS_COUNTS, SYSTEM_TENANT, None, 9).unwrap();
    assert_eq!(left.rows, [(daily_record_name(today, "a.plain"), counts)]);
}
