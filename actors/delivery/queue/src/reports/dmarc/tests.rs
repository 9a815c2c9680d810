use sender_auth::{MessageVerifier, Spf, Zone, authenticate, report::ReceivedReport};
use testdns::DnsServer;

use super::*;
use crate::reports::{tests::*, *};

const RECORD: &str = "v=DMARC1; p=reject; rua=mailto:victim@b.plain,mailto:reports@c.plain";

async fn forged(domain: &str) -> Authentication {
    let zone = Zone::default().text(&format!("_dmarc.{domain}"), RECORD);
    let mut message = MessageVerifier::new();
    message.feed(format!("From: a@{domain}\r\n\r\n").as_bytes());
    authenticate(&zone, Spf::default(), message, Timestamp::EPOCH).await
}

#[tokio::test]
async fn counts_are_reported_to_those_who_agree() {
    let zone = format!("_dmarc.a IN TXT \"{RECORD}\"\na.plain._report._dmarc.c IN TXT \"v=DMARC1\"\n");
    let dns = DnsServer::start("", &zone).await;
    let (fixture, mut config, args) = reporter(DmarcCounter::default(), dns.address).await;
    let (client, checked) = ([192, 0, 2, 1].into(), forged("a.plain").await);
    for messages in [2, 1] {
        (0..messages).for_each(|_| args.kind.count(&checked, client, Policy::Reject));
        args.save_counts(1).await.unwrap();
    }
    let (mail, text) = first_report(&fixture, &config, &args).await;
    assert_eq!(mail.recipients[0].address.to_string(), "reports@c.plain");
    assert!(mail.signatures.starts_with(b"DKIM-Signature:"));
    assert!(
        text.contains("\"mail.example.org!a.plain!86400!172799.xml.gz\""),
        "{text}"
    );
    let report = ReceivedReport::parse(text.as_bytes()).unwrap();
    assert_eq!(
        (&*report.domain, report.sources),
        ("a.plain", [(client, (0, 3))].into())
    );

    config.outbound.dmarc_reports = false;
    let connector = args.pool.connector(&config).unwrap();
    assert!(
        DmarcCounter::addresses(&config, &connector, "a.plain")
            .await
            .is_err()
    );
}

#[tokio::test]
async fn floods_are_bounded_in_memory_and_in_the_store() {
    let (fixture, _, args) = reporter(DmarcCounter::default(), ([127, 0, 0, 1], 1).into()).await;
    let checked = forged("a.x").await;
    for number in 0..10_000_u128 {
        args.kind
            .count(&checked, number.to_be_bytes().into(), Policy::Reject);
    }
    assert!(args.kind.0.lock().domains["a.x"].rows.len() < 5000);
    args.save_counts(1).await.unwrap();
    for number in 0..2 * MAX_REPORTS_PER_INTERVAL {
        args.kind.count(
            &forged(&format!("d{number}.x")).await,
            [192, 0, 2, 1].into(),
            Policy::Reject,
        );
    }
    args.save_counts(1).await.unwrap();
    let saved = all_saved(&fixture.store.snapshot(), &DMARC_COUNTS, SYSTEM_TENANT, None, 999).unwrap();
    assert_eq!(saved.rows.len(), 1 + MAX_REPORTS_PER_INTERVAL);
}
