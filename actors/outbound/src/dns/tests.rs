//! Lookups against a DNS server with a signed root zone.

use super::*;
use crate::testing::DnsServer;

const ROOT: &str = "
good. IN MX 10 MX.good.
good. IN MX 20 backup.good.
mx.good. IN A 192.0.2.1
mx.good. IN A 192.0.2.2
mx.good. IN AAAA 2001:db8::1
_25._tcp.mx.good. IN TLSA 3 1 1 00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff
null. IN MX 0 .
first. IN CNAME second.
second. IN CNAME mx.good.
text. IN TXT \"v=STSv1; \" \"id=1;\"
forged. IN MX 10 mx.good.
";

const PLAIN: &str = "
plain. IN MX 10 mx.plain.
mx.plain. IN A 192.0.2.3
alias.plain. IN CNAME mx.good.
";

fn domain(name: &str) -> DomainName {
    name.parse().unwrap()
}

fn shown_mx(answer: DnsAnswer<Mx>) -> (Vec<String>, bool, bool) {
    let mut records: Vec<_> = answer
        .records
        .iter()
        .map(|mx| format!("{} {}", mx.preference, mx.host))
        .collect();
    records.sort();
    (records, answer.is_secure, answer.name_exists)
}

#[tokio::test]
async fn answers_have_a_proof() {
    let server = DnsServer::start(ROOT, PLAIN).await;
    let dns = server.resolver();
    for (name, records, is_secure, name_exists) in [
        ("good", &["10 mx.good", "20 backup.good"][..], true, true),
        ("null", &["0 "], true, true),
        ("plain", &["10 mx.plain"], false, true),
        // Neither has MX records, but one of them exists.
        ("text", &[], false, true),
        ("nowhere", &[], false, false),
        ("nowhere.plain", &[], false, false),
    ] {
        let answer = shown_mx(dns.mx(&domain(name)).await.unwrap());
        let records = records.iter().map(|&record| record.to_owned()).collect();
        assert_eq!(answer, (records, is_secure, name_exists), "{name}");
    }
    for (name, count, alias_of, is_secure) in [
        ("mx.good", 3, None, true),
        ("first", 3, Some("mx.good"), true),
        ("mx.plain", 1, None, false),
        // The target is proven, but not that it is the target.
        ("alias.plain", 3, Some("mx.good"), false),
        ("backup.good", 0, None, false),
    ] {
        let answer = dns.addresses(name).await.unwrap();
        let seen = (answer.records.len(), answer.alias_of.as_deref(), answer.is_secure);
        assert_eq!(seen, (count, alias_of, is_secure), "{name}");
    }
    let tlsa = dns.tlsa("mx.good", 25).await.unwrap();
    assert!(tlsa.is_secure && tlsa.records.len() == 1, "{tlsa:?}");
    assert_eq!(dns.tlsa("mx.good", 26).await.unwrap().records, []);
    let txt = dns.txt("text", false).await.unwrap();
    assert_eq!(txt.records, ["v=STSv1; id=1;"]);
}

#[tokio::test]
async fn failures_are_not_absence() {
    let server = DnsServer::start(ROOT, "").await;
    let dns = server.resolver();
    let forged = dns.mx(&domain("forged")).await;
    assert_eq!(forged, Err(DnsError::Bogus("forged".into())));
    let failed = dns.mx(&domain("servfail")).await;
    assert!(matches!(failed, Err(DnsError::Unanswered { .. })), "{failed:?}");
    let silent = server.impatient_resolver().mx(&domain("silent")).await;
    assert!(matches!(silent, Err(DnsError::Unanswered { .. })), "{silent:?}");
}

#[tokio::test]
async fn removed_signatures_are_noticed() {
    let server = DnsServer::start(ROOT, "").await;
    assert_eq!(server.resolver().check_signatures().await, Ok(true));

    let server = DnsServer::without_signatures(ROOT).await;
    assert_eq!(server.resolver().check_signatures().await, Ok(false));
    // Without validation, such a server can be used.
    let plain = Resolver::new(&server.settings, false).unwrap();
    let answer = shown_mx(plain.mx(&domain("null")).await.unwrap());
    assert_eq!(answer, (vec!["0 ".to_owned()], false, true));

    let nobody = DnsSettings {
        servers: vec!["127.0.0.1:1".parse().unwrap()],
        timeout: Duration::from_millis(100),
        ..server.settings.clone()
    };
    let check = Resolver::new(&nobody, true).unwrap().check_signatures().await;
    assert!(check.is_err(), "{check:?}");
}

#[tokio::test]
async fn answers_are_kept() {
    let server = DnsServer::start(ROOT, "").await;
    let dns = server.resolver();
    for name in ["good", "nowhere"] {
        dns.mx(&domain(name)).await.unwrap();
    }
    dns.txt("text", false).await.unwrap();
    drop(server);
    assert_eq!(dns.mx(&domain("good")).await.unwrap().records.len(), 2);
    assert!(!dns.mx(&domain("nowhere")).await.unwrap().name_exists);
    assert!(dns.txt("text", false).await.is_ok());
    // Nobody can give a new answer.
    let answer = timeout(Duration::from_millis(100), dns.txt("text", true)).await;
    assert!(!matches!(answer, Ok(Ok(_))), "{answer:?}");
}

#[tokio::test]
async fn huge_answers_do_no_harm() {
    let records = |name: &str, count: u16| -> String {
        let lines = (0..count).map(|n| format!("{name}. IN MX {n} m{n}.{name}.\n"));
        lines.collect()
    };
    let zone = records("many", 1_000) + &records("toomany", 4_000);
    let server = DnsServer::start(&zone, "").await;
    let dns = server.resolver();
    assert_eq!(dns.mx(&domain("many")).await.unwrap().records.len(), 1_000);
    // They do not fit into a DNS message, so the server does not answer.
    let dns = server.impatient_resolver();
    assert!(dns.mx(&domain("toomany")).await.is_err());
}
