use config::{Profile, Source, parse};
use dkim::Algorithm;
use message::time::Timestamp;
use store::record::directory::DkimKey;

use super::*;
use crate::dns::{reverse, smart_host_note};

const SETTINGS: [&str; 5] = [
    "server.hostname=mail.example.org",
    "listeners.mx.bind=0.0.0.0:25",
    "listeners.pop3.enabled=false",
    "listeners.submission.bind=[\"127.0.0.1:587\", \"192.0.2.1:587\"]",
    "listeners.submissions.bind=127.0.0.1:465",
];

fn records(settings: &[&str], algorithms: &[Algorithm]) -> Vec<Record> {
    let sources: Vec<_> = settings.iter().map(|line| Source::command_line(line)).collect();
    let key = |algorithm: &Algorithm| DkimKey {
        selector: "one".parse().unwrap(),
        private_key: SigningKey::generate(*algorithm).unwrap().into(),
        created: Timestamp::EPOCH,
    };
    let domain = Domain {
        name: "example.org".parse().unwrap(),
        catch_all: None,
        created: Timestamp::EPOCH,
        addresses: 0,
        dkim_keys: algorithms.iter().map(key).collect(),
    };
    needed_records(
        &domain,
        &parse(&sources, Profile::Development).unwrap(),
        Enforcement::default(),
    )
}

#[test]
fn records_are_lines_of_a_zone_file() {
    let lines: Vec<String> = records(&SETTINGS, &[]).iter().map(Record::to_string).collect();
    let expected = [
        "example.org. IN MX 10 mail.example.org.",
        "example.org. IN TXT \"v=spf1 a:mail.example.org -all\"",
        "mail.example.org. IN TXT \"v=spf1 a -all\"",
        "_dmarc.example.org. IN TXT \"v=DMARC1; p=none; rua=mailto:postmaster@example.org\"",
        "_submission._tcp.example.org. IN SRV 0 1 587 mail.example.org.",
        "_smtp._tls.example.org. IN TXT \"v=TLSRPTv1; rua=mailto:postmaster@example.org\"",
    ];
    assert_eq!(lines, expected);
    // Without an SMTP listener, the domain gets no mail here.
    let other = ["server.hostname=mail.example.net", "listeners.mx.enabled=false"];
    let lines: Vec<String> = records(&other, &[Algorithm::Rsa])
        .iter()
        .map(Record::to_string)
        .collect();
    let [spf, dkim, dmarc] = lines.as_slice() else {
        panic!("{lines:?}");
    };
    assert!(spf.contains("a:mail.example.net") && dmarc.starts_with("_dmarc."));
    let strings = dkim.strip_prefix("one._domainkey.example.org. IN TXT \"v=DKIM1; k=rsa; p=");
    let strings: Vec<&str> = strings.unwrap().split("\" \"").collect();
    assert!(
        strings.len() == 2 && strings.iter().all(|string| string.len() <= MAX_TXT_STRING_BYTES),
        "{dkim}"
    );
}

#[test]
fn published_records_are_compared() {
    let records = records(&SETTINGS, &[Algorithm::Ed25519]);
    let key = records[3].value.clone();
    let without_blanks = key.replace(' ', "");
    let other = records[3].value.replace("p=", "p=x");
    for (number, published, expected) in [
        (0, "", DnsState::Missing),
        (0, "20 mail.example.org.", DnsState::Published),
        (0, "10 mail.example.org.example.org.", DnsState::Different),
        (1, "v=spf1 mx include:other.example ~all", DnsState::Published),
        (1, "v=spf1 +a:mail.example.org ~all", DnsState::Published),
        (1, "v=spf1 ip4:192.0.2.1 include:mx -all", DnsState::Different),
        (3, &key, DnsState::Published),
        (3, &without_blanks, DnsState::Published),
        (3, &other, DnsState::Different),
        (4, "v=DMARC1;p=reject", DnsState::Published),
        (5, "5 5 587 mail.example.org.", DnsState::Published),
        (5, "0 1 465 mail.example.org.", DnsState::Different),
    ] {
        let published: Vec<String> = Some(published.to_owned())
            .filter(|it| !it.is_empty())
            .into_iter()
            .collect();
        let (found, _) = records[number].compare(&published);
        assert_eq!(found, expected, "{published:?}");
    }
}

#[test]
fn a_smart_host_needs_more_in_the_spf_record() {
    let route = Source::command_line("routes.\"from:example.org\".host=smtp.example.net");
    let config = parse(&[route], Profile::Development).unwrap();
    let note = |domain: &str| smart_host_note(&domain.parse().unwrap(), &config);
    assert!(note("example.org").unwrap().contains("through smtp.example.net"));
    assert_eq!(note("example.com"), None);
}

#[test]
fn managesieve_has_a_service_record() {
    let records = records(&[SETTINGS[0], "listeners.sieve.bind=0.0.0.0:4190"], &[]);
    let expected = "_sieve._tcp.example.org. IN SRV 0 1 4190 mail.example.org.";
    assert!(records.iter().any(|record| record.to_string() == expected));
}

#[test]
fn every_node_of_a_cluster_names_all_hosts() {
    for own in ["server.hostname=a.test", "server.hostname=b.test"] {
        let settings = [own, r#"cluster.hostnames=["b.test", "a.test"]"#];
        let values = Vec::from_iter(
            records(&settings, &[])
                .into_iter()
                .take(3)
                .map(|record| record.value),
        );
        assert_eq!(
            values,
            ["10 a.test.", "10 b.test.", "v=spf1 a:a.test a:b.test -all"]
        );
        let config = parse(&settings.map(Source::command_line), Profile::Development).unwrap();
        assert!(discovery::mta_sts_policy(&config).contains("mx: a.test\r\nmx: b.test\r\n"));
    }
}

#[test]
fn a_reverse_name_must_lead_back() {
    let address = "192.0.2.1".parse().unwrap();
    let other = "192.0.2.2".parse().unwrap();
    for (names, published, state, detail) in [
        (
            &["a.test", "mail.example.org"][..],
            address,
            DnsState::Published,
            "",
        ),
        (
            &[],
            address,
            DnsState::Missing,
            "the provider of the address 192.0.2.1 sets it",
        ),
        (
            &["a.test"],
            address,
            DnsState::Different,
            "the PTR record points to a.test;",
        ),
        (
            &["mail.example.org"],
            other,
            DnsState::Different,
            "the PTR record is right",
        ),
    ] {
        let names = Vec::from_iter(names.iter().map(|&name| name.into()));
        let found = reverse::compare("mail.example.org", address, &names, &[published]);
        assert_eq!(found.0, state);
        assert!(found.1.unwrap_or_default().starts_with(detail), "{names:?}");
    }
}

#[test]
fn what_is_shown_can_be_pasted_without_a_loss() {
    for (name, published, state, shown) in [
        (
            "_dmarc.example.org",
            "v=DMARC1; p=reject",
            DnsState::Published,
            "v=DMARC1; p=reject",
        ),
        (
            "example.org",
            "v=spf1 mx include:shop.example -all",
            DnsState::Published,
            "v=spf1 mx include:shop.example -all",
        ),
        (
            "example.org",
            "v=spf1 include:shop.example ~all",
            DnsState::Different,
            "v=spf1 a:mail.example.org include:shop.example ~all",
        ),
    ] {
        let is_meant = |record: &Record| record.name == name && matches!(record.kind, Kind::Txt(_));
        let mut record = records(&SETTINGS, &[]).into_iter().find(is_meant).unwrap();
        let published = [published.to_owned()];

        record.merge_published_value(&published);

        assert_eq!((record.compare(&published).0, &*record.value), (state, shown));
    }
}
